//! Debian's registry of images, in a test's network. It answers for every host name that leads to it.

use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::images::content;
use super::process::{Process, Spawn};
use super::rootfs::{self, Software};
use super::state::StateDir;
use super::wait::{LIMIT, block_until};
use super::{netns, packages, progress};

/// It stops when it is dropped.
pub struct Registry {
    namespace: String,
    address: Ipv4Addr,
    _process: Process,
}

impl Registry {
    /// Starts one with the images of the Kubernetes in use.
    pub fn start(
        state: &StateDir,
        namespace: &str,
        address: Ipv4Addr,
        tls: &[PathBuf; 2],
    ) -> Result<Self> {
        let registry = Self::empty(state, namespace, address, tls)?;
        let software = Software::built()?;
        let archive = state.join("images.tar");
        rootfs::write_images(&software, &archive)?;
        for image in content::images(&software.tags) {
            registry.push("docker-archive", &archive, &image.reference)?;
        }
        Ok(registry)
    }

    pub fn empty(
        state: &StateDir,
        namespace: &str,
        address: Ipv4Addr,
        [certificate, key]: &[PathBuf; 2],
    ) -> Result<Self> {
        packages::ensure(&packages::REGISTRY)?;
        let config = serde_json::json!({
            "version": "0.1",
            "storage": {"filesystem": {"rootdirectory": state.join("registry")}},
            "http": {"addr": format!("{address}:443"), "tls": {"certificate": certificate, "key": key}},
        });
        fs::write(state.join("registry.yaml"), config.to_string())?;
        let mut serve = Command::new("docker-registry");
        serve.arg("serve").arg(state.join("registry.yaml"));
        let inside = Spawn {
            netns: Some(namespace.to_owned()),
            ..Spawn::default()
        };
        let process = Process::spawn(state, "registry", &serve, &inside)?;
        block_until("the registry", LIMIT, || {
            process.check()?;
            ensure!(process.log_tail().contains("listening on"));
            Ok(())
        })?;
        Ok(Self {
            namespace: namespace.to_owned(),
            address,
            _process: process,
        })
    }

    /// Uploads one image from an archive or folder. `transport` is skopeo's name for its format.
    pub fn push(&self, transport: &str, source: &Path, reference: &str) -> Result<()> {
        let (_, path) = reference.split_once('/').context("no registry")?;
        let mut skopeo = netns::command(Some(&self.namespace), "skopeo");
        skopeo
            .args("copy --quiet --dest-tls-verify=false --dest-compress-level=1".split(' '))
            .arg(format!("{transport}:{}:{reference}", source.display()))
            .arg(format!("docker://{}/{path}", self.address));
        progress::output(&mut skopeo).map(drop)
    }
}
