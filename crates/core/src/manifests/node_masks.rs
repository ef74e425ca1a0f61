//! The sizes of nodes' pod ranges with which a controller manager starts, be they in `extraArgs` or in a patch.

use super::args::last_value;
use super::parse_go_bool;
use crate::crd::Arg;
use crate::domain::{Cidr, show};

/// Prefix length of a node's range if there is only one pod range, of either family.
const ANY: &str = "node-cidr-mask-size";
const IPV4: &str = "node-cidr-mask-size-ipv4";
const IPV6: &str = "node-cidr-mask-size-ipv6";

/// Why nodes cannot be given ranges: pod prefix <= node prefix <= pod prefix + 16 (kubeadm `ValidatePodSubnetNodeMask`). Each
/// fault has the index of its range, or `None` if an argument is wrong.
pub(crate) fn node_mask_faults(args: &[Arg], ranges: &[Cidr]) -> Vec<(Option<usize>, String)> {
    if last_value(args, "allocate-node-cidrs").and_then(parse_go_bool) == Some(false) {
        return Vec::new();
    }
    let mut faults = unfitting_flags(args, ranges);
    for (index, range) in ranges.iter().enumerate() {
        let pod_prefix = range.address_bits() - range.host_bits();
        match node_prefix(args, range) {
            Err(message) => faults.push((None, message)),
            Ok(prefix) if (pod_prefix..=pod_prefix.saturating_add(16)).contains(&prefix) => {}
            Ok(prefix) => {
                let message = format!(
                    "{range} cannot be cut into ranges of /{prefix} for nodes; use a prefix of \
                     /{} to /{prefix}, or set {} in controllerManager.extraArgs",
                    prefix.saturating_sub(16),
                    flag(range)
                );
                faults.push((Some(index), message));
            }
        }
    }
    faults
}

fn flag(range: &Cidr) -> &'static str {
    if range.is_ipv6() { IPV6 } else { IPV4 }
}

/// The controller manager does not start with a size for a family that has no range. It takes [`ANY`] only if there is one
/// range, and not beside a size for its family (`setNodeCIDRMaskSizes`).
fn unfitting_flags(args: &[Arg], ranges: &[Cidr]) -> Vec<(Option<usize>, String)> {
    let fitting: Vec<&str> = ranges.iter().map(flag).collect();
    let mut faults = Vec::new();
    for name in [ANY, IPV4, IPV6] {
        let fits = match (name, fitting.as_slice()) {
            (_, []) => true,
            (ANY, [only]) => last_value(args, only).is_none(),
            (ANY, _) => false,
            _ => fitting.contains(&name),
        };
        if !fits && last_value(args, name).is_some() {
            let message = format!(
                "{name} ends the controller manager of these podCIDRs; remove it, and give {}",
                fitting.join(" and ")
            );
            faults.push((None, message));
        }
    }
    faults
}

fn node_prefix(args: &[Arg], range: &Cidr) -> Result<u8, String> {
    let mut names = [flag(range), ANY].into_iter();
    let Some((name, value)) = names.find_map(|name| Some((name, last_value(args, name)?))) else {
        return Ok(if range.is_ipv6() { 64 } else { 24 });
    };
    let most = range.address_bits();
    let prefix = value.parse::<u8>().ok().filter(|prefix| *prefix <= most);
    prefix.ok_or_else(|| {
        format!(
            "{} is not a prefix length; give {name} a number of 0 to {most}",
            show(value)
        )
    })
}
