//! What all machines share, built once and cached: a small Debian (`base`), what a Kubernetes node adds to it (`node`), and a
//! containerd store with all images (`containerd`). A machine puts its own disk on top of the first two, and gets a copy of the
//! third.
//!
//! Nothing here may contain what a user's machine gets from Seedbed: kubelet drop-in, kubelet config, manifests, certificates.
//! The files of a node are in `assets/node`.
pub mod addons;
mod server;
pub mod stock;
mod store;

use std::{
    ffi::OsStr,
    fs,
    os::unix::fs::{PermissionsExt, symlink},
    path::{Path, PathBuf},
    process::Command,
    time::UNIX_EPOCH,
};

use anyhow::{Context, Result};
use sha2::{Digest, Sha256};

pub use self::server::downloads;
use super::{
    build::{self, Component},
    cache, checkout,
    images::{archive::hex, content},
    packages, progress, state,
};

/// Paths of the programs that go onto a machine or into its images.
#[derive(Clone, Debug)]
pub struct Software {
    /// containerd, its runc shim and ctr.
    pub containerd: PathBuf,
    pub containerd_shim: PathBuf,
    pub ctr: PathBuf,
    /// What goes into images; the kubelet comes from the same release.
    pub images: content::Programs,
    pub tags: content::Tags,
}

impl Software {
    /// The pinned versions, built if they are missing. Images have the tags that `kubeadm config images list` of the same
    /// release prints.
    pub fn built() -> Result<Self> {
        let kubeadm = build::program(Component::Kubernetes, "kubeadm")?;
        Self::of(&kubeadm, Component::etcd()?)
    }

    /// The same for an older release of Kubernetes, such as `1.36.8`, whose build takes many minutes.
    pub fn of_release(version: &str) -> Result<Self> {
        Self::of(&build::of_release("kubeadm", version)?, Component::Etcd36)
    }

    /// The same for [`build::NEXT_RELEASE`], with the CoreDNS that its kubeadm names.
    pub fn next() -> Result<Self> {
        let kubeadm = build::of_release("kubeadm", build::NEXT_RELEASE)?;
        let mut next = Self::of(&kubeadm, Component::Etcd)?;
        let (images, tags) = (&mut next.images, &next.tags);
        let dns = build::programs_of(Component::Coredns, tags.coredns.trim_start_matches('v'))?;
        images.coredns = dns.join("coredns");
        Ok(next)
    }

    /// With the Kubernetes in the folder of this kubeadm.
    fn of(kubeadm: &Path, etcd: Component) -> Result<Self> {
        use Component::{Containerd, Coredns};
        let images = content::Programs {
            etcd: build::program(etcd, "etcd")?,
            etcdctl: build::program(etcd, "etcdctl")?,
            etcdutl: build::program(etcd, "etcdutl")?,
            coredns: build::program(Coredns, "coredns")?,
            pause: pause()?,
            kubernetes: kubeadm.parent().context("it has no folder")?.to_owned(),
        };
        let etcd_tag = format!("{}-0", etcd.pinned_version()?);
        Ok(Self {
            containerd: build::program(Containerd, "containerd")?,
            containerd_shim: build::program(Containerd, "containerd-shim-runc-v2")?,
            ctr: build::program(Containerd, "ctr")?,
            tags: content::Tags::of_kubeadm(kubeadm, &etcd_tag)?,
            images,
        })
    }
}

/// The cached folders that machines are made from.
#[derive(Clone, Debug)]
pub struct Rootfs {
    pub(super) base: PathBuf,
    pub(super) node: PathBuf,
    pub(super) containerd: PathBuf,
}

/// Files of a node besides its programs: path, content, mode.
const NODE_FILES: [(&str, &str, u32); 11] = [
    (
        "usr/lib/systemd/system/kubelet.service",
        include_str!("../../assets/node/usr/lib/systemd/system/kubelet.service"),
        0o644,
    ),
    (
        "usr/lib/systemd/system/containerd.service",
        include_str!("../../assets/node/usr/lib/systemd/system/containerd.service"),
        0o644,
    ),
    (
        "usr/lib/systemd/system/testbed-machine.service",
        include_str!("../../assets/node/usr/lib/systemd/system/testbed-machine.service"),
        0o644,
    ),
    (
        "usr/local/sbin/testbed-machine",
        include_str!("../../assets/node/usr/local/sbin/testbed-machine"),
        0o755,
    ),
    (
        "etc/containerd/config.toml",
        include_str!("../../assets/node/etc/containerd/config.toml"),
        0o644,
    ),
    (
        "etc/containerd/testbed.toml",
        include_str!("../../assets/node/etc/containerd/testbed.toml"),
        0o644,
    ),
    (
        "etc/default/kubelet",
        include_str!("../../assets/node/etc/default/kubelet"),
        0o644,
    ),
    (
        "etc/cloud/cloud.cfg.d/95_testbed.cfg",
        include_str!("../../assets/node/etc/cloud/cloud.cfg.d/95_testbed.cfg"),
        0o644,
    ),
    (
        "etc/cloud/ds-identify.cfg",
        include_str!("../../assets/node/etc/cloud/ds-identify.cfg"),
        0o644,
    ),
    (
        "etc/systemd/system.conf.d/testbed.conf",
        include_str!("../../assets/node/etc/systemd/system.conf.d/testbed.conf"),
        0o644,
    ),
    (
        "etc/systemd/journald.conf.d/testbed.conf",
        include_str!("../../assets/node/etc/systemd/journald.conf.d/testbed.conf"),
        0o644,
    ),
];

/// Links of a node: path, target. The kubelet is not enabled: the machine config does that.
const NODE_LINKS: [(&str, &str); 2] = [
    (
        "etc/systemd/system/multi-user.target.wants/containerd.service",
        "/usr/lib/systemd/system/containerd.service",
    ),
    (
        "etc/systemd/system/sysinit.target.wants/testbed-machine.service",
        "/usr/lib/systemd/system/testbed-machine.service",
    ),
];

const BUILD_SCRIPT: &str = include_str!("../../assets/build-rootfs.sh");
const IGNITION_SCRIPT: &str = r#"
mkdir "$1"
cd "$1"
apt-get -q download ignition || { apt-get -q update; apt-get -q download ignition; }
dpkg -x ignition_*.deb .
rm ignition_*.deb
"#;
const PAUSE_SOURCE: &str = include_str!("../../assets/pause.c");

/// Builds what is missing in the cache, which takes some minutes the first time. Needs root.
pub fn prepare(software: &Software) -> Result<Rootfs> {
    packages::ensure(&packages::MACHINES)?;
    let base = base()?;
    let node = node(software)?;
    let containerd = store::build(&base, software)?;
    Ok(Rootfs {
        base,
        node,
        containerd,
    })
}

/// Writes an archive with all images of a release, for machines that run another one.
pub fn write_images(software: &Software, archive: &Path) -> Result<()> {
    content::write(archive, &base()?, &software.images, &software.tags)
}

/// Compiles the program of pod sandboxes. There is a C compiler, because Rust needs it to link.
pub fn pause() -> Result<PathBuf> {
    let folder = cached("pause", &[PAUSE_SOURCE], |folder| {
        fs::create_dir_all(folder)?;
        let source = folder.join("pause.c");
        fs::write(&source, PAUSE_SOURCE)?;
        let mut compiler = Command::new("cc");
        compiler
            .args(["-Os", "-static", "-s", "-o"])
            .arg(folder.join("pause"))
            .arg(source);
        progress::output(&mut compiler).map(drop)
    })?;
    Ok(folder.join("pause"))
}

/// The files of Debian's package `ignition`. It is not installed, because it would add Ignition to an initramfs that dracut
/// makes for this computer.
pub fn ignition() -> Result<PathBuf> {
    cached("ignition", &[IGNITION_SCRIPT], |folder| {
        let _lock = packages::lock()?;
        let mut get = Command::new("sh");
        get.args(["-ec", IGNITION_SCRIPT, "sh"]).arg(folder);
        let label = "get Debian's package ignition";
        progress::run(label, &get, &folder.with_extension("log"))
    })
}

pub(crate) fn base() -> Result<PathBuf> {
    cached("rootfs", &[BUILD_SCRIPT], |folder| {
        let script = folder.with_extension("sh");
        fs::write(&script, BUILD_SCRIPT)?;
        let mut build = Command::new("bash");
        build.arg(&script).arg(folder);
        let label = "building the machines' root filesystem";
        progress::run(label, &build, &folder.with_extension("log"))?;
        fs::remove_file(script).context("remove the build script")
    })
}

fn node(software: &Software) -> Result<PathBuf> {
    let names = ["kubelet", "kubectl", "kubeadm"];
    let (mut programs, links) = software.images.kubernetes_files(&names);
    programs.extend([
        ("containerd", software.containerd.clone()),
        ("containerd-shim-runc-v2", software.containerd_shim.clone()),
        ("ctr", software.ctr.clone()),
    ]);
    let mut key = vec![software.tags.pause_reference()];
    for (path, content, _) in NODE_FILES {
        key.extend([path.to_owned(), content.to_owned()]);
    }
    key.extend(
        NODE_LINKS
            .iter()
            .map(|(path, target)| format!("{path} -> {target}")),
    );
    for (_, source) in &programs {
        key.push(stamp(source)?);
    }
    let key: Vec<&str> = key.iter().map(String::as_str).collect();
    cached("node", &key, |folder| {
        for (path, content, mode) in NODE_FILES {
            let content = content.replace("@PAUSE@", &software.tags.pause_reference());
            let file = parent_made(folder, path)?;
            fs::write(&file, content)?;
            fs::set_permissions(&file, fs::Permissions::from_mode(mode))?;
        }
        for (path, target) in NODE_LINKS {
            symlink(target, parent_made(folder, path)?)?;
        }
        for name in links {
            let link = parent_made(folder, &format!("usr/bin/{name}"))?;
            symlink(content::MULTI_CALL, link)?;
        }
        for (name, source) in &programs {
            let file = parent_made(folder, &format!("usr/bin/{name}"))?;
            fs::copy(source, &file).with_context(|| format!("copy {}", source.display()))?;
            fs::set_permissions(&file, fs::Permissions::from_mode(0o755))?;
        }
        Ok(())
    })
}

fn parent_made(folder: &Path, path: &str) -> Result<PathBuf> {
    let file = folder.join(path);
    if let Some(parent) = file.parent() {
        fs::create_dir_all(parent)?;
    }
    Ok(file)
}

/// Identifies a file without reading it, by path, size and modification time.
fn stamp(path: &Path) -> Result<String> {
    let metadata = fs::metadata(path).with_context(|| format!("{} is missing", path.display()))?;
    let changed = metadata.modified()?.duration_since(UNIX_EPOCH)?.as_nanos();
    Ok(format!("{} {} {changed}", path.display(), metadata.len()))
}

/// The folder `<cache>/<name>-<hash of key>`. If it is missing, `build` creates it under another name first, so that a folder
/// with the final name is complete. Other runs wait meanwhile.
pub(crate) fn cached(
    name: &str,
    key: &[&str],
    build: impl FnOnce(&Path) -> Result<()>,
) -> Result<PathBuf> {
    let mut hash = Sha256::new();
    for part in key {
        hash.update((part.len() as u64).to_le_bytes());
        hash.update(part.as_bytes());
    }
    let short = &hex(&hash.finalize())[..12];
    let folder = cache::cache_dir()?.join(format!("{name}-{short}"));
    if folder.is_dir() {
        return Ok(folder);
    }
    let _lock = cache::lock(&folder.with_extension("lock"), name)?;
    if folder.is_dir() {
        return Ok(folder);
    }
    let partial = folder.with_extension("partial");
    remove_tree(&partial)?;
    build(&partial).with_context(|| format!("making {}", folder.display()))?;
    fs::rename(&partial, &folder)?;
    Ok(folder)
}

/// The folder that a script of the testbed fills, unless it is in the cache. The script gets the folder, and then `arguments`.
pub fn made_by(script: &str, arguments: &[&OsStr]) -> Result<PathBuf> {
    let path = checkout().join("tests/testbed").join(script);
    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    let (text, given) = (fs::read_to_string(&path)?, format!("{arguments:?}"));
    cached(&name, &[&text, &given], |folder| {
        let mut make = Command::new(&path);
        make.arg(folder).args(arguments);
        let log = folder.with_extension("log");
        progress::run(&format!("{script} {given}"), &make, &log)
    })
}

/// Removes what an interrupted build left, after unmounting what it mounted there.
fn remove_tree(folder: &Path) -> Result<()> {
    for point in state::mounts_below(folder)?.iter().rev() {
        progress::output(Command::new("umount").args(["--lazy", point]))?;
    }
    match fs::remove_dir_all(folder) {
        Err(e) if e.kind() != std::io::ErrorKind::NotFound => {
            Err(e).with_context(|| format!("cannot remove {}", folder.display()))
        }
        _ => Ok(()),
    }
}
