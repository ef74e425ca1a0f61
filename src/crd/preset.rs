//! Presets: named sets of defaults for a complete cluster.
//!
//! A preset is expanded when a spec is read, as Kubernetes defaults an object when it decodes it, so no reader can forget that.
//! Writing the spec leaves out what the preset has supplied, so the stored spec stays the user's.

mod expansion;
#[cfg(test)]
mod tests;

use schemars::JsonSchema;
use serde::de::Error as _;
use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Value, json};

use self::expansion::Expansion;
pub use self::expansion::Supplied;
use super::control_plane::is_unset;
use super::{ControlPlaneSpec, NodePool, NodePoolSpec};

/// The range of pods of every preset. A cluster keeps it for life, so no later preset may have another.
pub const POD_CIDR: &str = "10.244.0.0/16";
/// `replicas` of every preset. It does not follow the number of machines, or listing a spare would add a member.
pub const REPLICAS: i32 = 3;
/// The kubelet's `resolvConf`: a link to the file with the machine's real name servers.
pub const RESOLV_CONF: &str = "/run/seedbed-resolv.conf";
/// Where Debian and Ubuntu keep the certificates that `/etc/ssl/certs` links to.
pub const CA_DIRECTORIES: [&str; 3] = [
    "/etc/ca-certificates",
    "/usr/local/share/ca-certificates",
    "/usr/share/ca-certificates",
];

/// A set of defaults. The oldest comes first.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
#[non_exhaustive]
pub enum Preset {
    /// The preset of Seedbed 0.4.
    #[serde(rename = "v0.4")]
    V0_4,
}

impl Preset {
    /// The one for new clusters.
    pub const NEWEST: Self = Self::V0_4;

    /// The name as the API spells it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::V0_4 => "v0.4",
        }
    }
}

/// Running clusters get what changes here, so a released preset takes fixes only. Other choices need another preset.
fn v0_4(spec: &mut Expansion) {
    spec.supply("/replicas", REPLICAS);
    spec.supply("/network/podCIDRs", [POD_CIDR]);
    // Three servers are a whole cluster, so they take pods and the traffic of load balancers.
    spec.supply("/taints", json!([]));
    spec.supply("/excludeFromLoadBalancers", false);
    spec.supply("/encryption/enabled", true);
    spec.supply("/kubelet/config/serverTLSBootstrap", true);
    // Debian's installer makes a swap partition. Pods still do not use it.
    spec.supply("/kubelet/config/failSwapOn", false);

    spec.supply("/agent/enabled", true);
    let machines = spec.items("/machines").len();
    if spec.get("/agent/enabled") == true {
        spec.supply("/fastFailover/enabled", true);
        spec.supply("/kubelet/source", json!({"url": {}}));
        spec.supply("/rollout/strategy", "InPlace");
        // By default, CoreDNS would go down with a tainted machine. The pods of an only machine have nowhere to go.
        let drain = if machines > 1 { "Minor" } else { "Never" };
        spec.supply("/rollout/drain", drain);
    }
    spec.supply("/rollout/onDrainTimeout", "Wait");

    spec.supply("/machineConfig/format", "Script");
    if spec.get("/machineConfig/osPreparation") != false {
        spec.supply("/machineConfig/installation/containerd/version", "2.3.9");
        spec.supply("/machineConfig/installation/runc/version", "1.4.5");
        spec.supply("/machineConfig/installation/cniPlugins/version", "1.9.1");
    }
    link_resolv_conf(spec);
    for index in 0..machines {
        spec.supply(&format!("/machines/{index}/caDirectories"), CA_DIRECTORIES);
        // Not in `kubelet.config`, which is also for Nodes that kubeadm joins, and those lack the link.
        if !spec.has("/kubelet/config/resolvConf") {
            spec.supply(&format!("/machines/{index}/resolvConf"), RESOLV_CONF);
        }
    }

    // Seedbed's forwarders notice within a second that an API server stops, and so does kube-proxy. The old pod then ends before
    // the kubelet first tries to start the new one. A load balancer needs the default of 15 s.
    if spec.has("/endpoint/virtualIP") || spec.has("/endpoint/nodeLocal") {
        let delay = json!({"name": "shutdown-delay-duration", "value": "5s"});
        spec.supply_item("/apiServer/extraArgs", "name", delay);
    }

    supply_addon(spec, "network", "flannel", "v0.29.0");
    // Other network plugins enforce policies themselves.
    if has_builtin(spec, "flannel") {
        supply_addon(spec, "policies", "network-policies", "v1.2.0");
    }
    supply_addon(spec, "metrics", "metrics-server", "v0.9.2");
}

/// What a pool takes from its ControlPlane, beside the kubelet's settings, which every pool inherits.
fn v0_4_pool(pool: &mut Expansion, control_plane: &Expansion) {
    let inherit = |pool: &mut Expansion, pointer: &str| {
        if control_plane.has(pointer) {
            pool.supply(pointer, control_plane.get(pointer));
        }
    };
    let is_listed = pool.has("/machines");
    if is_listed {
        inherit(pool, "/agent/enabled");
    }
    if pool.get("/agent/enabled") == true {
        inherit(pool, "/agent/image");
        pool.supply("/rollout/strategy", "InPlace");
    }
    pool.supply("/rollout/onDrainTimeout", "Wait");
    // Nobody could deliver a script to the unknown machines of an open pool.
    if is_listed || control_plane.get("/machineConfig/format") != "Script" {
        inherit(pool, "/machineConfig/format");
    }
    if pool.get("/machineConfig/osPreparation") != false {
        for program in ["containerd", "runc", "cniPlugins"] {
            let pointer = format!("/machineConfig/installation/{program}");
            // Checksums fit only one release.
            if !pool.has(&format!("{pointer}/version")) {
                inherit(pool, &format!("{pointer}/version"));
                inherit(pool, &format!("{pointer}/sha256"));
            }
            inherit(pool, &format!("{pointer}/template"));
        }
    }
    link_resolv_conf(pool);
    if !control_plane.has("/kubelet/config/resolvConf") {
        pool.supply("/kubelet/config/resolvConf", RESOLV_CONF);
    }
}

/// kubeadm looks for systemd-resolved, whose own address in `/etc/resolv.conf` no pod can reach. Seedbed cannot see the machine,
/// so the kubelet's unit looks.
fn link_resolv_conf(spec: &mut Expansion) {
    let content = format!(
        "[Unit]\nAfter=systemd-resolved.service\n[Service]\nExecStartPre=/bin/sh -c 'file=/run/systemd/resolve/resolv.conf; \
         systemctl is-active -q systemd-resolved && [ -e $$file ] || file=/etc/resolv.conf; ln -sfn $$file {RESOLV_CONF}'\n"
    );
    let path = "/etc/systemd/system/kubelet.service.d/15-seedbed-resolv-conf.conf";
    let file = json!({"path": path, "content": content});
    spec.supply_item("/machineConfig/files", "path", file);
}

fn has_builtin(spec: &Expansion, builtin: &str) -> bool {
    let mut addons = spec.items("/addons").iter();
    addons.any(|addon| addon["builtin"]["name"] == builtin && addon["disabled"] != true)
}

/// An entry of the user wins if it has this name, or the same built-in addon.
fn supply_addon(spec: &mut Expansion, name: &str, builtin: &str, version: &str) {
    if !has_builtin(spec, builtin) {
        let addon = json!({"name": name, "builtin": {"name": builtin, "version": version}});
        spec.supply_item("/addons", "name", addon);
    }
}

impl<'de> Deserialize<'de> for ControlPlaneSpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let written = Self::deserialize(deserializer)?;
        let expand = match written.preset {
            Some(Preset::V0_4) => v0_4,
            None if is_unset(&written.replicas) => return Err(D::Error::missing_field("replicas")),
            None => return Ok(written),
        };
        let mut expansion = Expansion::of(json!(written));
        expand(&mut expansion);
        let (fields, supplied) = expansion.finish();
        let expanded = Self::deserialize(&fields).map_err(D::Error::custom)?;
        Ok(Self {
            supplied,
            ..expanded
        })
    }
}

impl NodePool {
    /// Gives the pool what it takes from a ControlPlane with a preset. Whoever reads a pool has to call this.
    #[doc(hidden)]
    pub fn follow(&mut self, control_plane: &ControlPlaneSpec) {
        let expand = match control_plane.preset {
            Some(Preset::V0_4) => v0_4_pool,
            None => return,
        };
        let mut expansion = Expansion::of(json!(self.spec));
        expand(
            &mut expansion,
            &Expansion::of(json!(control_plane.expanded())),
        );
        let (fields, supplied) = expansion.finish();
        // Only fields of the same types were added.
        if let Ok(expanded) = NodePoolSpec::deserialize(&fields) {
            self.spec = NodePoolSpec {
                supplied,
                ..expanded
            };
        }
    }

    /// The same for a copy.
    #[doc(hidden)]
    #[must_use]
    pub fn following(&self, control_plane: &ControlPlaneSpec) -> Self {
        let mut pool = self.clone();
        pool.follow(control_plane);
        pool
    }
}

impl<'de> Deserialize<'de> for NodePoolSpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::deserialize(deserializer)
    }
}

macro_rules! written_without_preset {
    ($($spec:ty),+) => {$(
        impl $spec {
            /// The same spec with all that the preset supplies written out.
            #[must_use]
            pub fn expanded(&self) -> Self {
                Self {
                    supplied: Supplied::default(),
                    ..self.clone()
                }
            }
        }

        impl Serialize for $spec {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                if self.supplied.is_empty() {
                    return Self::serialize(self, serializer);
                }
                let fields = Self::serialize(self, serde_json::value::Serializer);
                let mut fields: Value = fields.map_err(S::Error::custom)?;
                self.supplied.remove_from(&mut fields);
                fields.serialize(serializer)
            }
        }
    )+};
}

written_without_preset!(ControlPlaneSpec, NodePoolSpec);
