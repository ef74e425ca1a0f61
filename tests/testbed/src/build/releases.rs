//! Builds other releases of its programs than the testbed's own.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use super::super::rootfs::cached;
use super::super::{cache, progress};
use super::{Component, go_build, source};

/// The newest available patch release of each older minor release.
pub const OLDER_RELEASES: [&str; 3] = ["1.34.12", "1.35.12", PREVIOUS_RELEASE];
/// The one from which a minor upgrade leads to the testbed's own release.
pub const PREVIOUS_RELEASE: &str = "1.36.8";

/// The minor release after the testbed's own. Its release candidate is built, and reports this version.
pub const NEXT_RELEASE: &str = "1.38.0";
/// The Go that it needs.
pub(super) const NEXT_GO: &str = "go1.27.3";

/// A later release than the testbed's own containerd.
pub const NEXT_CONTAINERD: &str = "2.4.4";

/// The path of a program of any Kubernetes release, such as `1.36.8`. All programs of a release are one binary, which takes
/// minutes to build if it is missing.
pub fn of_release(program: &str, version: &str) -> Result<PathBuf> {
    let folder = folder_of(version)?;
    let _lock = cache::lock(&folder.join("lock"), &format!("build kubernetes {version}"))?;
    build(&folder, version, "kubernetes", ".")?;
    let named = folder.join(program);
    if !named.exists() {
        std::os::unix::fs::symlink("kubernetes", &named)?;
    }
    Ok(named)
}

/// The path of kubeadm of any Kubernetes release. Builds only kubeadm, and nothing if [`of_release`] has built that release.
pub fn kubeadm_of(version: &str) -> Result<PathBuf> {
    if folder_of(version)?.join("kubernetes").exists() {
        return of_release("kubeadm", version);
    }
    alone("kubeadm", version)
}

/// The path of the kubelet of any release on its own. [`of_release`] is too large for an agent to download.
pub fn kubelet_of(version: &str) -> Result<PathBuf> {
    alone("kubelet", version)
}

fn alone(program: &str, version: &str) -> Result<PathBuf> {
    let folder = folder_of(version)?;
    let _lock = cache::lock(&folder.join("lock"), &format!("build {program} {version}"))?;
    let package = format!("k8s.io/kubernetes/cmd/{program}");
    build(&folder, version, &format!("{program}-alone"), &package)
}

/// A folder with the programs of a later release of etcd, CoreDNS or containerd.
pub fn programs_of(component: Component, version: &str) -> Result<PathBuf> {
    let folder = cached("later", &[component.name(), version], |folder| {
        let mut copy = Command::new("cp");
        progress::output(copy.arg("-r").arg(component.source()).arg(folder))?;
        let flags = component.linker_flags(version)?;
        for (name, package) in component.binaries() {
            // Each program of etcd is a module of its own.
            let module = match component {
                Component::Etcd => package,
                _ => component.module(),
            };
            let mut require = Command::new("go");
            require.args(["mod", "edit", "-require", &format!("{module}@v{version}")]);
            progress::output(require.current_dir(folder))?;
            let mut go = go_build(folder, &flags, &folder.join("bin").join(name));
            go.args(["-mod=mod", package]);
            let log = folder.with_extension("log");
            progress::run(&format!("build {name} {version}"), &go, &log)?;
        }
        Ok(())
    })?;
    Ok(folder.join("bin"))
}

/// The path of an archive with a later release of containerd, packed as its makers do.
pub fn containerd_of(version: &str) -> Result<PathBuf> {
    const PACK: &str = r#"mkdir "$1"; tar -cf - -C "$0/.." bin | gzip -1 >"$1/containerd.tar.gz""#;
    let programs = programs_of(Component::Containerd, version)?;
    let folder = cached("packed", &[PACK, version], |folder| {
        let mut pack = Command::new("sh");
        progress::output(pack.args(["-ec", PACK]).args([&programs, folder])).map(drop)
    })?;
    Ok(folder.join("containerd.tar.gz"))
}

/// The version of the Go module from which a release of Kubernetes is built.
pub fn published(version: &str) -> String {
    let suffix = if version == NEXT_RELEASE { "-rc.0" } else { "" };
    format!("{version}{suffix}")
}

fn folder_of(version: &str) -> Result<PathBuf> {
    let folder = cache::cache_dir()?
        .join("bin/kubernetes-of-releases")
        .join(version);
    std::fs::create_dir_all(&folder)?;
    Ok(folder)
}

/// Builds a Go package as `name`, unless that exists. The caller holds the folder's lock.
fn build(folder: &Path, version: &str, name: &str, package: &str) -> Result<PathBuf> {
    let built = folder.join(name);
    if !built.exists() {
        let main = Component::Kubernetes.source().join("main.go");
        std::fs::copy(main, folder.join("main.go"))?;
        std::fs::write(folder.join("go.mod"), release_module(&published(version))?)?;
        let flags = Component::Kubernetes.linker_flags(version)?;
        let fresh = folder.join("new");
        let mut go = go_build(folder, &flags, &fresh);
        go.args(["-mod=mod", package]);
        if version == NEXT_RELEASE {
            go.env("GOTOOLCHAIN", NEXT_GO);
        }
        let log = folder.join("build.log");
        progress::run(&format!("build {name} {version}"), &go, &log)?;
        std::fs::rename(&fresh, &built)?;
    }
    Ok(built)
}

/// A `go.mod` that requires a release of Kubernetes. Kubernetes itself requires its staging modules as v0.0.0 and replaces them
/// with folders. Everybody else has to require their published versions.
fn release_module(version: &str) -> Result<String> {
    let kubernetes = format!("k8s.io/kubernetes v{version}");
    let own = source(&kubernetes.replace(' ', "@"))?;
    let own = std::fs::read_to_string(Path::new(&own).join("go.mod"))?;
    let number = version.strip_prefix("1.").context("a release of 1")?;
    let staged = own
        .lines()
        .filter_map(|line| line.trim().strip_suffix(" v0.0.0"));
    let staged: String = staged
        .map(|module| format!("\t{module} v0.{number}\n"))
        .collect();
    Ok(format!(
        "module seedbed.dev/testbed/release\n\ngo 1.26.0\n\nrequire (\n\t{kubernetes}\n{staged})\n"
    ))
}
