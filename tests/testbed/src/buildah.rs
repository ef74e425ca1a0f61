//! Builds the Dockerfile with buildah, from base images that are made on this machine.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use super::{cache, checkout, packages, progress, rootfs};

/// A store of images in the cache. It keeps layers and Cargo's target folder, so only changed sources are compiled again.
pub struct Buildah {
    store: PathBuf,
}

impl Buildah {
    pub fn with_base_images() -> Result<Self> {
        packages::ensure(&packages::IMAGE_BUILDER)?;
        let toolchain = fs::read_to_string(checkout().join("rust-toolchain.toml"))?;
        let rust = toolchain.split('"').nth(1).context("no channel")?;
        let store = rootfs::made_by("assets/build-base-images.sh", &[rust.as_ref()])?;
        Ok(Self { store })
    }

    /// Takes the arguments of `docker build`, and runs in the checkout.
    pub fn build(&self, arguments: &[&str]) -> Result<()> {
        let mut fetch = Command::new("cargo");
        progress::output(fetch.args(["fetch", "--locked"]).current_dir(checkout()))?;
        let cargo_home = std::env::var_os("CARGO_HOME")
            .map(PathBuf::from)
            .or_else(|| Some(std::env::home_dir()?.join(".cargo")))
            .context("set CARGO_HOME or HOME")?;
        let target = cache::cache_dir()?.join("dockerfile-target");
        fs::create_dir_all(&target)?;

        let mut build = self.command();
        build.current_dir(checkout());
        build.args(["build", "--layers", "--pull=never", "--isolation=chroot"]);
        for (outside, inside) in [
            (cargo_home.join("registry"), "/usr/local/cargo/registry"),
            (target.clone(), "/seedbed/target"),
        ] {
            build.arg(format!("--volume={}:{inside}", outside.display()));
        }
        build.args(arguments);
        let label = format!("buildah build {}", arguments.join(" "));
        progress::run(&label, &build, &target.with_extension("log"))
    }

    /// Writes an image as `docker save` does.
    pub fn save(&self, image: &str, archive: &Path) -> Result<()> {
        let destination = format!("docker-archive:{}:{image}", archive.display());
        progress::output(self.command().args(["push", image, &destination])).map(drop)
    }

    fn command(&self) -> Command {
        let mut buildah = Command::new("buildah");
        buildah.arg("--root").arg(self.store.join("images"));
        buildah.arg("--runroot").arg(self.store.join("run"));
        buildah
    }
}
