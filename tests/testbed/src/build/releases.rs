//! Builds other releases of Kubernetes and containerd than the testbed's own.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use super::super::{cache, progress};
use super::{Component, go_build, source};

/// The newest available patch release of each older minor release.
pub const OLDER_RELEASES: [&str; 3] = ["1.34.12", "1.35.12", PREVIOUS_RELEASE];
/// The one from which a minor upgrade leads to the testbed's own release.
pub const PREVIOUS_RELEASE: &str = "1.36.8";

/// The patch release after the testbed's own containerd.
pub const NEXT_CONTAINERD: &str = "2.3.5";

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
    let folder = folder_of(version)?;
    if folder.join("kubernetes").exists() {
        return of_release("kubeadm", version);
    }
    let _lock = cache::lock(&folder.join("lock"), &format!("build kubeadm {version}"))?;
    let package = "k8s.io/kubernetes/cmd/kubeadm";
    build(&folder, version, "kubeadm-alone", package)
}

/// The path of an archive with any release of containerd, packed as its makers do.
pub fn containerd_of(version: &str) -> Result<PathBuf> {
    let (folder, containerd) = (
        folder_of(&format!("containerd-{version}"))?,
        Component::Containerd,
    );
    let _lock = cache::lock(&folder.join("lock"), &format!("build containerd {version}"))?;
    let archive = folder.join("containerd.tar.gz");
    if !archive.exists() {
        let module = format!(
            "module seedbed.dev/testbed/release\n\ngo 1.26.3\n\nrequire {} v{version}\n",
            containerd.module()
        );
        std::fs::write(folder.join("go.mod"), module)?;
        let mut go = go_build(
            &folder,
            &containerd.linker_flags(version)?,
            &folder.join("bin/"),
        );
        go.arg("-mod=mod")
            .args(containerd.binaries().iter().map(|(_, package)| package));
        progress::run(
            &format!("build containerd {version}"),
            &go,
            &folder.join("build.log"),
        )?;
        let mut pack = Command::new("sh");
        pack.args([
            "-ec",
            "tar -cf - bin | gzip -1 >new && mv new containerd.tar.gz",
        ]);
        progress::output(pack.current_dir(&folder))?;
    }
    Ok(archive)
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
        std::fs::write(folder.join("go.mod"), release_module(version)?)?;
        let flags = Component::Kubernetes.linker_flags(version)?;
        let fresh = folder.join("new");
        let mut go = go_build(folder, &flags, &fresh);
        go.args(["-mod=mod", package]);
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
