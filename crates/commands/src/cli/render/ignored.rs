//! What the checks of `spec.ignoreChecks` would have refused.

use std::collections::BTreeSet;
use std::error::Error;

use seedbed_clients::kube_ext::call::with_causes;
use seedbed_core::crd::Check;
use seedbed_core::domain::ProblemReason;

use crate::ops::manifest::Manifest;
use crate::ops::objects::{self, Objects};

/// For each ignored check, what stops the manifest if that one applies: problems of specs, or else the first fault of a patched
/// file. `fault` renders objects, and returns why that fails.
pub(super) fn warnings(
    manifest: &Manifest,
    fault: impl Fn(&Objects) -> Option<Box<dyn Error>>,
) -> Vec<String> {
    let checks: BTreeSet<Check> = lists(&mut manifest.clone())
        .flatten()
        .map(|check| *check)
        .collect();
    let mut lines = Vec::new();
    for check in checks {
        let mut strict = manifest.clone();
        lists(&mut strict).for_each(|list| list.retain(|other| *other != check));
        match objects::resolve(&strict) {
            Ok(objects) => lines.extend(fault(&objects).map(|error| with_causes(&*error))),
            Err(unresolved) => {
                for (object, problems) in unresolved.0 {
                    // A pool repeats the problem of its ControlPlane, as a missing input.
                    let own = problems
                        .iter()
                        .filter(|one| one.reason == ProblemReason::InvalidSpec);
                    lines.extend(own.map(|problem| format!("{object}: {problem}")));
                }
            }
        }
    }
    lines
}

/// `ignoreChecks` of each object that has it.
fn lists(manifest: &mut Manifest) -> impl Iterator<Item = &mut Vec<Check>> {
    let etcd_clusters = manifest.etcd_clusters.iter_mut();
    let control_planes = manifest.control_planes.iter_mut();
    let node_pools = manifest.node_pools.iter_mut();
    etcd_clusters
        .map(|of| &mut of.spec.ignore_checks)
        .chain(control_planes.map(|of| &mut of.spec.ignore_checks))
        .chain(node_pools.map(|of| &mut of.spec.ignore_checks))
        .flatten()
}
