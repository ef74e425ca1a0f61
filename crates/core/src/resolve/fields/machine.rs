//! Machines: names, addresses, labels, taints.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use k8s_openapi::api::core::v1::Taint;

use super::text::qualified_name;
use super::{Checker, absolute_path, label_value};
use crate::crd::{Arg, rules};
use crate::domain::{NodeName, show};

/// Socket of the container runtime on machines that name none.
pub const CRI_SOCKET: &str = "unix:///run/containerd/containerd.sock";

/// Checks the name of a machine. Its Node has the same name, and the names of its Secrets contain it.
///
/// Some names are reserved for other Secrets: `prod-ca` belongs to the ControlPlane `prod` itself, and names that end with
/// `-certs` or `-csr` are for certificates and certificate requests.
pub fn machine_name(checker: &mut Checker, path: &str, text: &str) -> Option<NodeName> {
    let (taken, ends) = (rules::RESERVED_MACHINE_NAMES, rules::RESERVED_MACHINE_ENDS);
    if taken.contains(&text) || ends.iter().any(|end| text.ends_with(end)) {
        let message = format!(
            "{} would give a Secret of the machine a name that Seedbed uses for another Secret; \
             choose a name other than {} and not ending with {}",
            show(text),
            taken.join(", "),
            ends.join(" or ")
        );
        checker.invalid(path, message);
    }
    checker.take(path, text.parse::<NodeName>())
}

/// Checks an address at which other machines reach this one.
///
/// kubeadm's rule for `advertiseAddress` (`VerifyAPIServerBindAddress`): a concrete unicast address.
pub fn address(checker: &mut Checker, path: &str, text: &str) -> Option<IpAddr> {
    let Ok(address) = text.parse::<IpAddr>() else {
        let message = format!(
            "{} is not an IP address; write one such as 192.168.10.11 or fd00::11",
            show(text)
        );
        checker.invalid(path, message);
        return None;
    };
    let kind = if address.is_unspecified() {
        Some("the unspecified address")
    } else if address.is_loopback() {
        Some("a loopback address")
    } else if address.is_multicast() || address == IpAddr::V4(Ipv4Addr::BROADCAST) {
        Some("a multicast or broadcast address")
    } else if is_link_local(address) {
        Some("a link-local address")
    } else if matches!(address, IpAddr::V6(v6) if v6.to_ipv4_mapped().is_some()) {
        Some("an IPv4-mapped address")
    } else {
        None
    };
    if let Some(kind) = kind {
        let message = format!("{text} is {kind}; give the address at which others reach it");
        checker.invalid(path, message);
        return None;
    }
    // It is compared as text with etcd members and certificates.
    if address.to_string() != text {
        let message = format!("{text} is not in its short form; write {address}");
        checker.invalid(path, message);
        return None;
    }
    Some(address)
}

fn is_link_local(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(v4) => v4.is_link_local(),
        IpAddr::V6(v6) => v6.is_unicast_link_local(),
    }
}

/// Checks the socket of a machine's container runtime, and applies its default.
pub fn cri_socket(checker: &mut Checker, path: &str, given: Option<&str>) -> String {
    let Some(socket) = given else {
        checker.note_default("machines[].criSocket", &CRI_SOCKET);
        return CRI_SOCKET.to_owned();
    };
    match socket.strip_prefix("unix://") {
        Some(file) => {
            absolute_path(checker, path, file);
        }
        None => {
            let message = format!("{} is not a socket; write it as {CRI_SOCKET}", show(socket));
            checker.invalid(path, message);
        }
    }
    socket.to_owned()
}

/// Has a kubelet with these arguments of its own report `address`, unless they name one.
pub(crate) fn default_node_ip(args: &mut Vec<Arg>, address: IpAddr) {
    if !has_arg(args, "node-ip") {
        args.push(Arg {
            name: "node-ip".to_owned(),
            value: address.to_string(),
        });
    }
}

/// Checks a machine's `providerID`, and adds it to the arguments of its kubelet.
pub(crate) fn provider_id(
    checker: &mut Checker,
    path: &str,
    given: Option<&str>,
    args: &mut Vec<Arg>,
) {
    let Some(id) = given else { return };
    let may_be = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:/=+@()".contains(&byte);
    if id.is_empty() || !id.bytes().all(may_be) {
        let message = format!(
            "{} is no provider ID; write it as aws:///eu-west-1a/i-0abc",
            show(id)
        );
        checker.invalid(path, message);
    }
    if has_arg(args, "provider-id") {
        let message = "is also set by provider-id in kubeletExtraArgs; remove that";
        checker.invalid(path, message);
    }
    args.push(Arg {
        name: "provider-id".to_owned(),
        value: id.to_owned(),
    });
}

/// Kubelets take `_` for `-` in names.
fn has_arg(args: &[Arg], name: &str) -> bool {
    args.iter().any(|arg| arg.name.replace('_', "-") == name)
}

/// Checks labels of a Node.
pub fn labels(
    checker: &mut Checker,
    path: &str,
    given: Option<&BTreeMap<String, String>>,
) -> BTreeMap<String, String> {
    let given = given.cloned().unwrap_or_default();
    for (key, value) in &given {
        qualified_name(checker, path, key);
        label_value(checker, &format!("{path}[{key}]"), value);
    }
    given
}

/// Checks taints of a Node by the rules of core/v1: no two have the same key and effect.
pub fn taints(checker: &mut Checker, path: &str, given: &[Taint]) -> Vec<Taint> {
    let mut seen = BTreeSet::new();
    for (index, taint) in given.iter().enumerate() {
        let at = format!("{path}[{index}]");
        qualified_name(checker, &format!("{at}.key"), &taint.key);
        if let Some(value) = &taint.value {
            label_value(checker, &format!("{at}.value"), value);
        }
        if !["NoSchedule", "PreferNoSchedule", "NoExecute"].contains(&taint.effect.as_str()) {
            let message = format!(
                "{} is not an effect; use NoSchedule, PreferNoSchedule or NoExecute",
                show(&taint.effect)
            );
            checker.invalid(format!("{at}.effect"), message);
        }
        if taint.time_added.is_some() {
            checker.invalid(
                format!("{at}.timeAdded"),
                "is set by Kubernetes; leave it out",
            );
        }
        if !seen.insert((&taint.key, &taint.effect)) {
            let message = format!(
                "{} has the effect {} twice; keep one",
                show(&taint.key),
                show(&taint.effect)
            );
            checker.invalid(&at, message);
        }
    }
    given.to_vec()
}
