//! Kubernetes' own end-to-end tests, and stand-ins for their images.

use std::fs;
use std::net::Ipv4Addr;

use anyhow::Result;

use super::build::{self, Component};
use super::registry::Registry;
use super::rootfs::made_by;
use super::servers::Servers;
use super::state::StateDir;

const LAPTOP: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 4);

/// Gives the laptop `ginkgo` and `e2e.test`, and makes it the servers' `registry.k8s.io`. Some tests always pull their image.
pub fn install(state: &StateDir, servers: &Servers) -> Result<Registry> {
    let (laptop, kubernetes) = (&servers.laptop, Component::Kubernetes.version()?);
    let programs = made_by("go/conformance.sh", &[kubernetes.as_ref()])?;
    for name in ["ginkgo", "e2e.test"] {
        fs::copy(
            programs.join(name),
            laptop.file("/usr/local/bin").join(name),
        )?;
    }
    let pair = laptop.file("/srv/mirror.pem");
    let registry = Registry::start(state, laptop.namespace(), LAPTOP, &[pair.clone(), pair])?;
    let source = build::source("k8s.io/kubernetes")?;
    let inputs = [programs.as_ref(), source.as_ref()];
    let images = made_by("assets/build-conformance-images.sh", &inputs)?;
    for reference in fs::read_to_string(images.join("references"))?.lines() {
        registry.push("oci", &images.join("oci"), reference)?;
    }
    for server in &servers.servers {
        // For hostPorts. Unlike the CNI plugins that Seedbed installs, Debian's cannot use nft.
        Servers::install_packages(server, "iptables")?;
        let hosts = server.file("/etc/hosts");
        let others = fs::read_to_string(&hosts)?.replace(" registry.k8s.io", "");
        fs::write(hosts, format!("{others}{LAPTOP} registry.k8s.io\n"))?;
    }
    Ok(registry)
}
