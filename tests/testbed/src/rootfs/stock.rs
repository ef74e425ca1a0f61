//! Debian 13 as debootstrap makes it, with nothing of the testbed's in it: to build Seedbed, to run QEMU, and to boot it as a server.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use super::super::{cache, checkout, packages, progress};
use super::{cached, stamp};

const SCRIPT: &str = include_str!("../../assets/build-stock.sh");

/// Runs a line in a root, with this computer's Rust and crates, the checkout, and a folder for the build. The mounts end with it.
const IN_ROOT: &str = r#"
root=$1 line=$2
shift 2
mount -t proc proc "$root/proc"
mount --rbind /dev "$root/dev"
for place in rust cargo seedbed target; do
    mkdir -p "$root/$place"
    mount --bind "$1" "$root/$place"
    shift
done
exec chroot "$root" env -i PATH=/rust/bin:/usr/bin CARGO_HOME=/cargo CARGO_TARGET_DIR=/target \
    CARGO_NET_OFFLINE=true sh -c "cd /seedbed && $line"
"#;

/// The root as it comes.
pub fn plain() -> Result<PathBuf> {
    packages::ensure(&packages::MACHINES)?;
    cached("debian-13", &["ca-certificates"], |folder| {
        let mut debootstrap = Command::new("debootstrap");
        debootstrap
            .args(["--include=ca-certificates", "trixie"])
            .arg(folder);
        progress::run(
            "installing Debian 13",
            &debootstrap,
            &folder.with_extension("log"),
        )
    })
}

/// What a server has beside a kernel, SSH and an account.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum System {
    /// ifupdown, AppArmor, and a sudo that does not ask.
    Plain,
    /// netplan, systemd-resolved, AppArmor, and a sudo-rs that asks for the password `testbed`.
    Netplan,
    /// NetworkManager, firewalld, and SELinux with Debian's policy enforced.
    Selinux,
}

pub fn server(system: System) -> Result<PathBuf> {
    with(match system {
        System::Plain => "server",
        System::Netplan => "netplan",
        System::Selinux => "selinux",
    })
}

/// A command that runs Debian 13's QEMU in `folder`. Debian 12's takes twice as long to start a program.
pub fn qemu(folder: &Path) -> Result<Command> {
    let script = r#"mount --rbind /dev "$0/dev"; mount --bind "$1" "$0/mnt"; shift
        exec chroot "$0" env --chdir=/mnt qemu-system-x86_64 "$@""#;
    let mut unshare = Command::new("unshare");
    unshare.args(["--mount", "sh", "-euc", script]);
    unshare.arg(with("emulator")?).arg(folder);
    Ok(unshare)
}

fn with(part: &str) -> Result<PathBuf> {
    let plain = plain()?;
    cached(
        &format!("debian-13-{part}"),
        &[SCRIPT, &stamp(&plain.join("usr/lib/os-release"))?],
        |folder| {
            let mut build = Command::new("unshare");
            build.args(["--mount", "bash", "-c", SCRIPT, "build-stock.sh", part]);
            build.args([&plain, folder]);
            progress::run(
                &format!("preparing Debian 13 as the {part}"),
                &build,
                &folder.with_extension("log"),
            )
        },
    )
}

/// A command that runs a line of shell in the checkout, as seen from inside `root`.
pub fn inside(root: &Path, line: &str) -> Result<Command> {
    let crates = std::env::var_os("CARGO_HOME").map(PathBuf::from);
    let crates = crates.or_else(|| Some(std::env::home_dir()?.join(".cargo")));
    let mut unshare = Command::new("unshare");
    unshare
        .args(["--mount", "sh", "-euc", IN_ROOT, "sh"])
        .arg(root)
        .arg(line);
    unshare.arg(in_checkout("rustc", &["--print", "sysroot"])?.trim());
    unshare.arg(crates.context("there is no home directory")?);
    unshare.arg(checkout()).arg(target()?);
    Ok(unshare)
}

fn in_checkout(program: &str, arguments: &[&str]) -> Result<String> {
    progress::output(
        Command::new(program)
            .args(arguments)
            .current_dir(checkout()),
    )
}

fn target() -> Result<PathBuf> {
    let folder = cache::cache_dir()?.join("debian-13-target");
    fs::create_dir_all(&folder)?;
    Ok(folder)
}

/// The binary that `make build` makes of the checkout on Debian 13.
pub fn program() -> Result<PathBuf> {
    // The root has no way to download these.
    let platform = format!("{}-unknown-linux-musl", std::env::consts::ARCH);
    let libraries = in_checkout(
        "rustc",
        &["--print", "target-libdir", "--target", &platform],
    )?;
    if !Path::new(libraries.trim()).exists() {
        in_checkout("rustup", &["target", "add", &platform])?;
    }
    in_checkout("cargo", &["fetch", "--locked"])?;
    let make = inside(&with("builder")?, "make build")?;
    progress::run(
        "make build on Debian 13",
        &make,
        &target()?.with_extension("log"),
    )?;
    Ok(target()?.join("release/seedbed"))
}
