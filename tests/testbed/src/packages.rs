//! Programs that come as Debian packages.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, bail};

use super::{cache, progress};

/// A program and the Debian package that holds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Program {
    /// What is called.
    pub name: &'static str,
    /// What to install.
    pub package: &'static str,
}

const fn program(name: &'static str, package: &'static str) -> Program {
    Program { name, package }
}

/// What machines and their network need.
pub const MACHINES: [Program; 9] = [
    program("debootstrap", "debootstrap"),
    program("systemd-nspawn", "systemd-container"),
    program("ip", "iproute2"),
    program("nft", "nftables"),
    program("iptables", "iptables"),
    program("haproxy", "haproxy"),
    program("runc", "runc"),
    program("cc", "gcc"),
    program("sysctl", "procps"),
];

/// What the virtual machine and its laptop need.
pub const VM: [Program; 2] = [
    program("mkfs.ext4", "e2fsprogs"),
    program("ssh", "openssh-client"),
];

/// What makes, uploads and serves images.
pub const REGISTRY: [Program; 3] = [
    program("umoci", "umoci"),
    program("skopeo", "skopeo"),
    program("docker-registry", "docker-registry"),
];

/// What builds the Dockerfile and its base images.
pub const IMAGE_BUILDER: [Program; 2] = [
    program("buildah", "buildah"),
    program("debootstrap", "debootstrap"),
];

/// What tests need to check a machine config without a machine.
pub const CLOUD_INIT: [Program; 1] = [program("cloud-init", "cloud-init")];

/// What fetches the release files of other projects.
pub const DOWNLOADS: [Program; 1] = [program("curl", "curl")];

/// What opens a backup without Seedbed.
pub const BACKUPS: [Program; 2] = [program("age", "age"), program("zstd", "zstd")];

/// What scrapes the operator and evaluates the chart's rules.
pub const PROMETHEUS: [Program; 2] = [
    program("prometheus", "prometheus"),
    program("promtool", "prometheus"),
];

/// What serves a repository to Flux.
pub const GIT_SERVER: [Program; 2] = [program("git", "git"), program("busybox", "busybox")];

/// What drives the page of `seedbed dashboard`, and checks the types of its script.
pub const BROWSER: [Program; 3] = [
    program("chromium", "chromium"),
    program("chromedriver", "chromium-driver"),
    program("tsc", "node-typescript"),
];

/// Installs the packages of missing `programs` if this is root on Debian. Otherwise, fails and names the packages.
pub fn ensure(programs: &[Program]) -> Result<()> {
    if missing(programs).is_empty() {
        return Ok(());
    }
    let _lock = lock()?;
    let packages = missing(programs);
    if packages.is_empty() {
        return Ok(());
    }
    let list = packages.join(" ");
    if !rustix::process::geteuid().is_root() {
        bail!("missing programs; as root, run: apt-get install {list}");
    }
    if find("apt-get").is_none() {
        bail!(
            "missing programs, and this is not Debian; install the programs of these Debian packages: {list}"
        );
    }
    if packages.contains(&"cloud-init") {
        disable_cloud_init()?;
    }
    for server in ["prometheus", "docker-registry"] {
        if packages.contains(&server) {
            mask(server)?;
        }
    }
    let log = cache::cache_dir()?.join("packages.log");
    progress::run("update the package lists", apt().arg("update"), &log)?;
    let mut install = apt();
    install
        .args(["install", "--yes", "--no-install-recommends"])
        .args(&packages);
    progress::run(&format!("install {list}"), &install, &log)?;
    let still = missing(programs);
    if !still.is_empty() {
        bail!(
            "these packages are installed, but their programs are still missing: {}",
            still.join(" ")
        );
    }
    Ok(())
}

/// Keeps everybody else from running apt-get, which fails if another one runs. Lasts until the returned file is dropped.
pub fn lock() -> Result<File> {
    let file = cache::cache_dir()?.join("packages.lock");
    cache::lock(&file, "install packages")
}

/// The packages of missing `programs`, sorted.
pub fn missing(programs: &[Program]) -> Vec<&'static str> {
    let mut packages: Vec<_> = programs
        .iter()
        .filter(|p| find(p.name).is_none())
        .map(|p| p.package)
        .collect();
    packages.sort_unstable();
    packages.dedup();
    packages
}

/// The path of `program`, from PATH or the system folders that an ordinary user's PATH lacks.
pub fn find(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .chain(["/usr/sbin", "/sbin"].map(PathBuf::from))
        .map(|dir| dir.join(program))
        .find(|file| file.is_file())
}

fn apt() -> Command {
    let mut apt = Command::new("apt-get");
    apt.env("DEBIAN_FRONTEND", "noninteractive").arg("-q");
    apt
}

// Otherwise, cloud-init would configure this computer at its next boot.
fn disable_cloud_init() -> Result<()> {
    let marker = Path::new("/etc/cloud/cloud-init.disabled");
    if !Path::new("/etc/cloud").exists() {
        std::fs::create_dir("/etc/cloud")?;
        std::fs::write(marker, "Installed only for its schema check.\n")?;
    }
    Ok(())
}

// Otherwise, the package would start a server that listens on every address of this computer.
fn mask(server: &str) -> Result<()> {
    let unit = PathBuf::from(format!("/etc/systemd/system/{server}.service"));
    if unit.symlink_metadata().is_err() {
        std::fs::create_dir_all("/etc/systemd/system")?;
        std::os::unix::fs::symlink("/dev/null", unit)?;
    }
    Ok(())
}
