//! The two images of the Dockerfile, built as the quickstart says, and a registry that only the seed and the laptop can find.

use std::net::Ipv4Addr;

use anyhow::{Result, ensure};
use testbed::buildah::Buildah;
use testbed::registry::Registry;

use super::SEED;
use crate::manual;
use crate::site::Site;

/// The jump host's address among the servers.
pub const REGISTRY: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 3);

pub struct Images {
    buildah: Buildah,
    pushed: Vec<String>,
}

impl Images {
    /// Runs the quickstart's `docker build` commands with buildah.
    pub fn build() -> Result<Self> {
        let buildah = Buildah::with_base_images()?;
        let mut pushed = Vec::new();
        for line in manual::BUILD_IMAGES.block()?.lines() {
            match Vec::from_iter(line.split_whitespace()).as_slice() {
                ["docker", "build", arguments @ ..] => buildah.build(arguments)?,
                ["docker", "push", image] => pushed.push((*image).to_owned()),
                _ => {}
            }
        }
        ensure!(pushed.len() == 2, "the quickstart pushes {pushed:?}");
        Ok(Self { buildah, pushed })
    }

    pub fn publish(&self, site: &Site) -> Result<Registry> {
        let jump = &site.servers.jump;
        let pair = jump.file("/srv/mirror.pem");
        let registry = Registry::empty(
            site.state,
            jump.namespace(),
            REGISTRY,
            &[pair.clone(), pair],
        )?;
        for (number, image) in self.pushed.iter().enumerate() {
            let archive = site.state.join(format!("pushed-{number}.tar"));
            self.buildah.save(image, &archive)?;
            registry.push("docker-archive", &archive, image)?;
        }
        for machine in [site.server(SEED.into()), &site.servers.laptop] {
            machine.shell_output(&format!(
                "echo {REGISTRY} registry.example.net >>/etc/hosts"
            ))?;
        }
        Ok(registry)
    }
}
