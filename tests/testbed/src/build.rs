//! Builds the real binaries from pinned Go modules, and caches them by a hash of their sources.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};
use sha2::{Digest, Sha256};

use super::{cache, progress};

mod ready_made;
mod releases;

pub use ready_made::{Offer, Source, first_available, prefer_ready_made};
pub use releases::{
    NEXT_CONTAINERD, NEXT_RELEASE, OLDER_RELEASES, PREVIOUS_RELEASE, containerd_of, kubeadm_of,
    kubelet_of, of_release, programs_of, published,
};

/// Binaries that are built from a Go module under `tests/testbed/go/`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Component {
    /// kube-apiserver, kube-controller-manager, kube-scheduler, kube-proxy, kubelet, kubeadm and
    /// kubectl: names for one multi-call binary, `kubernetes`.
    Kubernetes,
    /// etcd, etcdctl, etcdutl.
    Etcd,
    /// The same of the previous minor release, for older Kubernetes releases.
    #[value(name = "etcd-3.6")]
    Etcd36,
    /// containerd, containerd-shim-runc-v2, ctr.
    Containerd,
    /// coredns.
    Coredns,
    /// helm.
    Helm,
    /// versitygw, an S3 server.
    #[value(name = "versitygw")]
    S3,
    /// Only the kubelet, as in official releases. Built from the same module as `Kubernetes`.
    Kubelet,
}

/// The programs in the `kubernetes` binary, which runs the one it is called as.
pub const KUBERNETES_NAMES: [&str; 7] = [
    "kube-apiserver",
    "kube-controller-manager",
    "kube-proxy",
    "kube-scheduler",
    "kubeadm",
    "kubectl",
    "kubelet",
];

impl Component {
    /// All of them, the quickest build first.
    pub const ALL: [Self; 8] = [
        Self::Etcd,
        Self::Etcd36,
        Self::Containerd,
        Self::S3,
        Self::Helm,
        Self::Coredns,
        Self::Kubernetes,
        Self::Kubelet,
    ];

    /// The name of the component.
    pub fn name(self) -> &'static str {
        match self {
            Self::Kubernetes => "kubernetes",
            Self::Etcd => "etcd",
            Self::Etcd36 => "etcd-3.6",
            Self::Containerd => "containerd",
            Self::Coredns => "coredns",
            Self::Helm => "helm",
            Self::S3 => "versitygw",
            Self::Kubelet => "kubelet",
        }
    }

    /// Minutes that its first build takes on two cores.
    fn minutes(self) -> u32 {
        match self {
            Self::Kubernetes => 15,
            Self::Helm => 5,
            Self::Etcd | Self::Coredns => 3,
            Self::Containerd | Self::Kubelet | Self::S3 => 2,
            Self::Etcd36 => 1,
        }
    }

    /// The Go module whose version is that of the component.
    fn module(self) -> &'static str {
        match self {
            Self::Kubernetes | Self::Kubelet => "k8s.io/kubernetes",
            Self::Etcd | Self::Etcd36 => "go.etcd.io/etcd/server/v3",
            Self::Containerd => "github.com/containerd/containerd/v2",
            Self::Coredns => "github.com/coredns/coredns",
            Self::Helm => "helm.sh/helm/v4",
            Self::S3 => "github.com/versity/versitygw",
        }
    }

    /// The binaries to build: name and Go package.
    fn binaries(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::Kubernetes => &[("kubernetes", ".")],
            Self::Etcd | Self::Etcd36 => &[
                ("etcd", "go.etcd.io/etcd/server/v3"),
                ("etcdctl", "go.etcd.io/etcd/etcdctl/v3"),
                ("etcdutl", "go.etcd.io/etcd/etcdutl/v3"),
            ],
            Self::Containerd => &[
                (
                    "containerd",
                    "github.com/containerd/containerd/v2/cmd/containerd",
                ),
                (
                    "containerd-shim-runc-v2",
                    "github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2",
                ),
                ("ctr", "github.com/containerd/containerd/v2/cmd/ctr"),
            ],
            Self::Coredns => &[("coredns", ".")],
            Self::Helm => &[("helm", "helm.sh/helm/v4/cmd/helm")],
            Self::S3 => &[("versitygw", "github.com/versity/versitygw/cmd/versitygw")],
            Self::Kubelet => &[("kubelet", "k8s.io/kubernetes/cmd/kubelet")],
        }
    }

    /// Other names of the first binary, as symbolic links beside it.
    fn links(self) -> &'static [&'static str] {
        match self {
            Self::Kubernetes => &KUBERNETES_NAMES,
            _ => &[],
        }
    }

    /// The names by which its programs are called.
    fn programs(self) -> Vec<&'static str> {
        match self.links() {
            [] => self.binaries().iter().map(|(name, _)| *name).collect(),
            links => links.to_vec(),
        }
    }

    /// The etcd that goes with the Kubernetes in use.
    pub fn etcd() -> Result<Self> {
        let minor =
            |of: Self| Ok::<_, anyhow::Error>(of.version()?.split('.').nth(1).map(str::to_owned));
        // The kubelet alone is always built, from the release that the newer etcd is pinned for.
        let is_own = minor(Self::Kubernetes)? == minor(Self::Kubelet)?;
        Ok(if is_own { Self::Etcd } else { Self::Etcd36 })
    }

    /// The version as in its go.mod, or of what was taken ready-made, without the `v`: for example `1.37.1`.
    pub fn version(self) -> Result<String> {
        if let Some((version, _)) = ready_made::taken(self)? {
            return Ok(version.to_owned());
        }
        self.pinned_version()
    }

    /// The version in its go.mod, which is also Seedbed's default.
    pub fn pinned_version(self) -> Result<String> {
        let file = self.source().join("go.mod");
        let text = std::fs::read_to_string(&file)
            .with_context(|| format!("cannot read {}", file.display()))?;
        let found = text.lines().find_map(|line| {
            let line = line.trim().strip_prefix("require ").unwrap_or(line.trim());
            line.strip_prefix(self.module())?
                .strip_prefix(" v")?
                .split(' ')
                .next()
        });
        let version = found
            .with_context(|| format!("{} does not require {}", file.display(), self.module()))?;
        Ok(version.to_owned())
    }

    // Sets the version that the programs report.
    fn linker_flags(self, version: &str) -> Result<String> {
        let mut flags = String::from("-s -w");
        let mut set = |variable: &str, value: &str| {
            flags.push_str(&format!(" -X {variable}={value}"));
        };
        let release = format!("v{version}");
        match self {
            Self::Kubernetes | Self::Kubelet => {
                let mut numbers = version.split('.');
                let (Some(major), Some(minor)) = (numbers.next(), numbers.next()) else {
                    bail!("Kubernetes version {version:?} has no minor");
                };
                let package = "k8s.io/component-base/version";
                set(&format!("{package}.gitVersion"), &release);
                set(&format!("{package}.gitMajor"), major);
                set(&format!("{package}.gitMinor"), minor);
                set(&format!("{package}.gitTreeState"), "clean");
            }
            Self::Containerd => {
                set(
                    "github.com/containerd/containerd/v2/version.Version",
                    &release,
                );
            }
            Self::Helm => set("helm.sh/helm/v4/internal/version.version", &release),
            Self::Etcd | Self::Etcd36 | Self::Coredns | Self::S3 => {}
        }
        Ok(flags)
    }

    fn source(self) -> PathBuf {
        let modules = Path::new(env!("CARGO_MANIFEST_DIR")).join("go");
        modules.join(match self {
            Self::Kubelet => "kubernetes",
            other => other.name(),
        })
    }

    /// The folder of this build in the cache, which may not exist yet.
    pub fn folder(self) -> Result<PathBuf> {
        if let Some((_, folder)) = ready_made::taken(self)? {
            return Ok(folder);
        }
        let version = self.version()?;
        let key = self.key(&version)?;
        Ok(cache::cache_dir()?
            .join("bin")
            .join(self.name())
            .join(format!("{version}-{key}")))
    }

    // A hash of everything that goes into the build, apart from the Go toolchain and the settings of `go.sh`: programs do
    // the same with any of them.
    fn key(self, version: &str) -> Result<String> {
        let mut hash = Sha256::new();
        let mut add = |bytes: &[u8]| {
            hash.update(bytes.len().to_le_bytes());
            hash.update(bytes);
        };
        for text in [std::env::consts::ARCH, &self.linker_flags(version)?] {
            add(text.as_bytes());
        }
        for name in self
            .binaries()
            .iter()
            .flat_map(|(a, b)| [a, b])
            .chain(self.links())
        {
            add(name.as_bytes());
        }
        let mut files: Vec<PathBuf> = std::fs::read_dir(self.source())?
            .map(|entry| entry.map(|e| e.path()))
            .collect::<std::io::Result<_>>()?;
        files.sort();
        for file in files {
            add(file.file_name().unwrap_or_default().as_encoded_bytes());
            add(&std::fs::read(&file).with_context(|| format!("read {}", file.display()))?);
        }
        Ok(hash
            .finalize()
            .iter()
            .take(6)
            .map(|b| format!("{b:02x}"))
            .collect())
    }
}

/// The folder with the binaries of `component`. Builds them first if they are missing. A second run at the same time waits, and
/// uses the result of the first.
pub fn ensure(component: Component) -> Result<PathBuf> {
    let target = component.folder()?;
    if target.is_dir() {
        return Ok(target);
    }
    let parent = target.parent().context("the cache folder has no parent")?;
    std::fs::create_dir_all(parent)?;
    let _lock = cache::lock(&parent.join("lock"), &format!("build {}", component.name()))?;
    if target.is_dir() {
        return Ok(target);
    }
    remove_interrupted_builds(parent)?;
    // Below the same parent, because only a rename within one file system is atomic.
    let fresh = tempfile::Builder::new()
        .prefix(".build-")
        .tempdir_in(parent)?;
    build_into(component, fresh.path(), &parent.join("build.log"))?;
    let fresh = fresh.keep();
    std::fs::rename(&fresh, &target)
        .with_context(|| format!("cannot move the build to {}", target.display()))?;
    Ok(target)
}

/// Builds the components that are missing. Says before each one how much is left.
pub fn ensure_all(components: &[Component]) -> Result<()> {
    let mut left = Vec::new();
    for component in components {
        if !component.folder()?.is_dir() {
            left.push(*component);
        }
    }
    for (done, component) in left.iter().enumerate() {
        let names: Vec<&str> = left[done..].iter().map(|one| one.name()).collect();
        let minutes: u32 = left[done..].iter().map(|one| one.minutes()).sum();
        progress::say(&format!(
            "left to build, only the first time: {} (about {minutes} min on two cores)",
            names.join(", ")
        ));
        ensure(*component)?;
    }
    Ok(())
}

const UNFINISHED: &str = ".build-";

// The caller holds the lock, so nobody else is building here.
fn remove_interrupted_builds(parent: &Path) -> Result<()> {
    for entry in std::fs::read_dir(parent)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with(UNFINISHED) {
            std::fs::remove_dir_all(entry.path())
                .with_context(|| format!("cannot remove {}", entry.path().display()))?;
        }
    }
    Ok(())
}

/// The path of `program` in the build of `component`, building it when missing.
pub fn program(component: Component, program: &str) -> Result<PathBuf> {
    let path = ensure(component)?.join(program);
    if !path.exists() {
        bail!("{} has no program {program}", component.name());
    }
    Ok(path)
}

/// The kubelet of the Kubernetes in use, as a program of its own.
pub fn kubelet() -> Result<PathBuf> {
    match ready_made::taken(Component::Kubernetes)? {
        Some((_, folder)) => Ok(folder.join("kubelet")),
        None => program(Component::Kubelet, "kubelet"),
    }
}

/// The folder with the source of a module that Kubernetes requires, such as `k8s.io/api`, or of any `module@version`.
pub fn source(module: &str) -> Result<PathBuf> {
    let go = Command::new("go")
        .current_dir(Component::Kubernetes.source())
        .env("GOFLAGS", "")
        // An older Go refuses even to download the modules of the next release.
        .env("GOTOOLCHAIN", releases::NEXT_GO)
        .args(["mod", "download", "-json", module])
        .output()
        .context("cannot run go")?;
    let answer: serde_json::Value = serde_json::from_slice(&go.stdout)
        .with_context(|| String::from_utf8_lossy(&go.stderr).into_owned())?;
    let folder = answer["Dir"].as_str().context("go names no folder")?;
    Ok(folder.into())
}

/// `go build` in the folder of a module, with the testbed's settings. The caller adds the package.
fn go_build(module: &Path, linker_flags: &str, output: &Path) -> Command {
    let mut go = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/go/go.sh"));
    go.current_dir(module)
        .args(["build", "-ldflags", linker_flags, "-o"])
        .arg(output);
    go
}

fn build_into(component: Component, dir: &Path, log: &Path) -> Result<()> {
    use std::os::unix::fs::{PermissionsExt, symlink};

    let version = component.version()?;
    let flags = component.linker_flags(&version)?;
    for (name, package) in component.binaries() {
        let mut go = go_build(&component.source(), &flags, &dir.join(name));
        go.arg(package);
        progress::run(&format!("build {name} {version}"), &go, log)?;
    }
    if let [(first, _), ..] = component.binaries() {
        for link in component.links() {
            symlink(first, dir.join(link))?;
        }
    }
    // tempfile creates private folders, but machines and other users have to read this one.
    std::fs::set_permissions(dir, std::fs::Permissions::from_mode(0o755))?;
    Ok(())
}
