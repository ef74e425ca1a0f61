//! The range of pod addresses that the controller manager allocates to each node.

use crate::crd::Check;
use crate::domain::{Cidr, Component};
use crate::manifests::node_mask_faults;
use crate::resolve::fields::Checker;

/// Checks that nodes can be given parts of the `ranges` at `path`.
pub fn node_masks(checker: &mut Checker, manager: &Component, path: &str, ranges: &[Cidr]) {
    for (range, message) in node_mask_faults(&manager.extra_args, ranges) {
        let path = match range {
            Some(index) => format!("{path}[{index}]"),
            None => "spec.controllerManager.extraArgs".to_owned(),
        };
        checker.fails(Check::FlagCombinations, path, message);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crd::Arg;

    #[test]
    fn where_nodes_are_given_no_ranges_none_has_to_fit() {
        let problems = |allocates: &str| {
            let arg = Arg {
                name: "allocate-node-cidrs".to_owned(),
                value: allocates.to_owned(),
            };
            let manager = Component {
                extra_args: vec![arg],
                ..Component::default()
            };
            // Half of what a node gets by default.
            let pods: Cidr = "10.1.0.0/25".parse().unwrap();
            let mut checker = Checker::default();
            node_masks(&mut checker, &manager, "spec.network.podCIDRs", &[pods]);
            checker.finish().0.len()
        };
        assert_eq!(problems("true"), 1);
        for off in ["false", "False", "F", "0"] {
            assert_eq!(problems(off), 0, "{off}");
        }
    }
}
