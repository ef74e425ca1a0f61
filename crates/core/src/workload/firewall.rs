//! The filter that keeps strangers out of Flannel's VXLAN, and the addresses on which that is not enough. Pure.
//!
//! A DaemonSet runs `firewall.sh` from Flannel's image, which is on every Node and has `nft`. The script takes the Nodes from
//! Flannel's own forwarding table. So it needs no token, and never shuts out a Node that Flannel could answer.

use std::net::IpAddr;

use serde_json::{Value, json};

use crate::builtin::{self, NAMESPACE};
use crate::crd::{BuiltinName, ControlPlaneSpec, NodePool};
use crate::domain::is_public;

/// Of the DaemonSet.
pub const NAME: &str = "seedbed-firewall";
/// On the DaemonSet and its pods.
pub const LABEL: &str = "seedbed.dev/firewall";
pub const SCRIPT: &str = include_str!("firewall.sh");
/// Succeeds while the kernel filters.
pub const READINESS: &str = r#"rule=$(nft list chain inet seedbed input) && end=${rule##*until } && [ "${end%%[!0-9]*}" -gt "$(date +%s)" ]"#;

/// Whether a cluster gets the filter.
pub fn is_wanted(spec: &ControlPlaneSpec) -> bool {
    let allowed = spec.firewall.unwrap_or_default();
    builtin::has(spec, BuiltinName::Flannel) && allowed.allow_any_vxlan_source != Some(true)
}

/// `None`: the cluster gets no filter.
pub fn daemon_set(spec: &ControlPlaneSpec) -> Option<Value> {
    let mut addons = builtin::all(spec).filter(|_| is_wanted(spec));
    let (_, flannel) = addons.find(|(_, addon)| addon.name == BuiltinName::Flannel)?;
    let labels = json!({LABEL: "vxlan"});
    // Kubernetes expands `$(NAME)` in a command, and takes `$$` for a plain dollar sign.
    let shell = |script: &str| json!(["/bin/sh", "-c", script.replace('$', "$$")]);
    let container = json!({
        "name": "firewall", "image": builtin::image(spec, flannel), "imagePullPolicy": "IfNotPresent",
        "command": shell(SCRIPT),
        "readinessProbe": {"exec": {"command": shell(READINESS)}, "periodSeconds": 20, "timeoutSeconds": 10},
        "resources": {"requests": {"cpu": "5m", "memory": "16Mi"}},
        "securityContext": {
            "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true,
            "capabilities": {"drop": ["ALL"], "add": ["NET_ADMIN"]},
        },
    });
    Some(json!({
        "apiVersion": "apps/v1", "kind": "DaemonSet",
        "metadata": {"name": NAME, "namespace": NAMESPACE, "labels": labels},
        "spec": {
            "selector": {"matchLabels": labels},
            // The rules outlast a restart, and one dead Node must not hold up an update.
            "updateStrategy": {"rollingUpdate": {"maxUnavailable": "34%"}},
            "revisionHistoryLimit": 1,
            "template": {
                "metadata": {"labels": labels},
                "spec": {
                    "hostNetwork": true, "priorityClassName": "system-node-critical",
                    "automountServiceAccountToken": false, "enableServiceLinks": false,
                    "terminationGracePeriodSeconds": 2,
                    "nodeSelector": {"kubernetes.io/os": "linux"}, "tolerations": [{"operator": "Exists"}],
                    "containers": [container],
                },
            },
        },
    }))
}

/// Whether the spec has Flannel, and does not accept public addresses for it.
pub fn refuses_public_addresses(spec: &ControlPlaneSpec) -> bool {
    let allowed = spec.firewall.unwrap_or_default();
    builtin::has(spec, BuiltinName::Flannel) && allowed.allow_public_addresses != Some(true)
}

/// Of the servers, and then of the listed machines of `pools`.
pub fn first_public_address<'a>(
    spec: &'a ControlPlaneSpec,
    pools: impl IntoIterator<Item = &'a NodePool>,
) -> Option<IpAddr> {
    let servers = spec.machines.iter().map(|machine| &machine.address);
    let workers = pools
        .into_iter()
        .flat_map(|pool| pool.spec.machines.iter().flatten())
        .flat_map(|machine| &machine.address);
    let mut addresses = servers.chain(workers).filter_map(|text| text.parse().ok());
    addresses.find(|address| is_public(*address))
}

/// Why Flannel is refused for a machine with this public `address`, and the ways out.
pub fn public_refusal(address: IpAddr) -> String {
    format!(
        "address {address} is public, where Flannel's traffic is not encrypted and can be forged; use a private network or a \
         plugin that encrypts, or set spec.firewall.allowPublicAddresses: true"
    )
}
