//! The images of the built-in addons, with programs from their makers' source.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::Result;

use super::super::images::archive::{Image, Layer, write_archive};
use super::super::images::{content, userland};
use super::made_by;

#[derive(Clone, Copy)]
pub struct AddonImage {
    name: &'static str,
    pub version: &'static str,
    module: &'static str,
    package: &'static str,
    /// Where the official image has the program.
    path: &'static str,
}

pub const FLANNEL: AddonImage = AddonImage {
    name: "ghcr.io/flannel-io/flannel",
    version: "v0.29.0",
    module: "github.com/flannel-io/flannel",
    package: ".",
    path: "opt/bin/flanneld",
};
/// The one that `seedbed init` named until 0.2.
pub const OLD_FLANNEL: AddonImage = AddonImage {
    version: "v0.28.4",
    ..FLANNEL
};
pub const METRICS_SERVER: AddonImage = AddonImage {
    name: "registry.k8s.io/metrics-server/metrics-server",
    version: "v0.9.2",
    module: "sigs.k8s.io/metrics-server",
    package: "./cmd/metrics-server",
    path: "metrics-server",
};
/// The release after the one that `seedbed init` names, whose source not every Go proxy has.
pub const NETWORK_POLICIES: AddonImage = AddonImage {
    name: "registry.k8s.io/networking/kube-network-policies",
    version: "v1.2.0",
    module: "sigs.k8s.io/kube-network-policies",
    package: "./cmd/kube-network-policies/standard",
    path: "bin/netpol",
};

impl AddonImage {
    pub fn reference(&self) -> String {
        format!("{}:{}", self.name, self.version)
    }

    /// Builds it, unless it is in the cache.
    pub fn program(&self) -> Result<PathBuf> {
        let release = format!("{}@{}", self.module, self.version);
        Ok(made_by("go/addon.sh", &[release.as_ref(), self.package.as_ref()])?.join("program"))
    }

    /// Writes an archive with the image. As with the official images, only Flannel's has a shell, iproute2, nft and iptables.
    pub fn write(&self, archive: &Path) -> Result<()> {
        let (mut layers, mut own) = (BTreeMap::new(), Layer::default());
        if self.name == FLANNEL.name {
            let base = &super::base()?;
            layers.insert("packet-filter".to_owned(), content::packet_filter(base)?);
            let tools = userland::layer(
                base,
                &["/usr/bin/busybox", "/usr/sbin/ip", "/usr/sbin/bridge"],
                &[],
            )?;
            let link =
                |layer: Layer, applet| layer.symlink(&format!("usr/bin/{applet}"), "busybox");
            own = ["sh", "cat", "date", "mv", "sleep"]
                .into_iter()
                .fold(tools, link);
        }
        let own = own
            .directory("tmp", 0o1777)
            .file(self.path, self.program()?);
        layers.insert("program".to_owned(), own);
        let image = Image {
            reference: self.reference(),
            layers: layers.keys().cloned().collect(),
            entrypoint: vec![format!("/{}", self.path)],
            user: String::new(),
        };
        write_archive(archive, &layers, &[image])
    }
}
