//! Which machines of a control plane, an etcd cluster or a node pool change and in which order, what clients notice, and what the
//! rollout waits for. Also for a manifest that is not applied yet. Pure.

mod applied;
mod leaving;
mod noticed;
mod pool;
mod prediction;
mod serving;
mod spec;
mod text;

use jiff::Timestamp;
use kube::ResourceExt;
use seedbed_core::domain::show;
use seedbed_core::objects::kept::Keyed;

use self::applied::applied;
pub(crate) use self::serving::resolved;
pub(crate) use self::text::{NO_WAY_BACK, Progress, Rollout, View, exit_code, outcome, text};
use super::Result;
use super::manifest::{Manifest, title};

/// The rollouts that the `new` objects would begin: those of the object with this `name`, or else of those with the `given` titles.
pub(crate) fn predict(
    [old, new]: [&Manifest; 2],
    given: &[String],
    name: Option<&str>,
    now: Timestamp,
) -> Result<Vec<View>> {
    let mut views = Vec::new();
    let is_meant = |own: String, by_default: bool| name.map_or(by_default, |name| name == own);
    for object in &new.control_planes {
        if is_meant(object.name_any(), given.contains(&title(object))) {
            check_immutable(object, &old.control_planes)?;
            views.push(serving::control_plane(object, old, new, now)?);
        }
    }
    // A name means the ControlPlane first.
    if name.is_none() || views.is_empty() {
        for object in &new.etcd_clusters {
            if is_meant(object.name_any(), given.contains(&title(object))) {
                check_immutable(object, &old.etcd_clusters)?;
                views.push(serving::etcd_cluster(object, old, new, now)?);
            }
        }
    }
    let new = &once_upgraded(new);
    for object in &new.node_pools {
        // A pool changes with its ControlPlane.
        if is_meant(object.name_any(), true) {
            views.push(applied(object, old, new, now)?);
        }
    }
    Ok(views)
}

/// The objects once each control plane runs its version, which is when its workers follow.
pub(crate) fn once_upgraded(manifest: &Manifest) -> Manifest {
    let mut upgraded = manifest.clone();
    for object in &mut upgraded.control_planes {
        let status = object.status.as_mut();
        if let Some(version) = status.and_then(|status| status.version.as_mut()) {
            version.clone_from(&object.spec.version);
        }
    }
    upgraded
}

/// A change that the API server refuses has no plan.
fn check_immutable<K: Keyed>(new: &K, stored: &[K]) -> Result<(), String> {
    let old = stored.iter().find(|old| old.name_any() == new.name_any());
    let before = old.map(Keyed::immutable).unwrap_or_default();
    let changed = new.immutable().into_iter().find_map(|(path, value)| {
        let had = before.get(&path).filter(|had| **had != value)?;
        let (value, had) = (show(&value), show(had));
        Some(format!(
            "spec.{path} is {value}, but cannot change once the object exists; keep {had}"
        ))
    });
    changed.map_or(Ok(()), Err)
}

#[cfg(test)]
mod tests {
    use seedbed_core::crd::ControlPlane;
    use serde_json::json;

    use super::*;
    use crate::minimal;

    #[test]
    fn a_change_that_the_api_server_refuses_has_no_plan() {
        let with = |range: &str| -> ControlPlane {
            minimal::three_machines(json!({"spec": {"network": {"serviceCIDRs": [range]}}}))
        };
        let stored = [minimal::three_machines(json!({}))];
        assert_eq!(check_immutable(&with("10.96.0.0/12"), &stored), Ok(()));
        assert_eq!(check_immutable(&with("10.112.0.0/12"), &[]), Ok(()));
        let why = check_immutable(&with("10.112.0.0/12"), &stored).unwrap_err();
        assert!(why.starts_with("spec.network.serviceCIDRs is "), "{why}");
    }
}
