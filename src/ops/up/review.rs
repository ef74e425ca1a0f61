//! What a manifest means for the machines of a cluster that runs. Pure.

use std::collections::BTreeSet;

use kube::ResourceExt;

use crate::crd::{ControlPlane, NodePool};
use crate::ops::manifest::Manifest;

/// Machines by their names.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Review {
    /// Those that the manifest adds, and that are going to be set up.
    pub added: BTreeSet<String>,
    /// Those that the cluster has, and the manifest no longer.
    pub removed: BTreeSet<String>,
}

fn servers(object: &ControlPlane) -> BTreeSet<String> {
    object
        .spec
        .machines
        .iter()
        .map(|one| one.name.clone())
        .collect()
}

fn workers<'a>(pools: impl Iterator<Item = &'a NodePool>) -> BTreeSet<String> {
    pools
        .flat_map(|pool| pool.spec.machines.iter().flatten())
        .map(|one| one.name.clone())
        .collect()
}

/// A pool that the manifest does not have stays as it is.
pub(super) fn review(manifest: &Manifest, stored: &ControlPlane, pools: &[NodePool]) -> Review {
    let object = &manifest.control_planes[0];
    let (old, new) = (servers(stored), servers(object));
    let mut review = Review {
        removed: &old - &new,
        ..Review::default()
    };
    // Otherwise they are spares, which may be off.
    if usize::try_from(object.spec.replicas).is_ok_and(|wanted| (&old & &new).len() < wanted) {
        review.added = &new - &old;
    }
    for given in &manifest.node_pools {
        let old = workers(
            pools
                .iter()
                .filter(|pool| pool.name_any() == given.name_any()),
        );
        review.removed.extend(&old - &workers([given].into_iter()));
    }
    review
        .added
        .extend(&workers(manifest.node_pools.iter()) - &workers(pools.iter()));
    review
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ops::manifest;

    #[test]
    fn spares_are_not_set_up_and_pools_outside_the_manifest_lose_nothing() {
        let text = concat!(
            include_str!("../../../examples/ha.yaml"),
            "\n---\n",
            include_str!("../../../examples/workers.yaml")
        );
        let read = |text: &str| manifest::parse([Ok((String::new(), text.into()))]).unwrap();
        let stored = read(text);
        let of = |given: &Manifest| {
            let Review { added, removed } =
                review(given, &stored.control_planes[0], &stored.node_pools);
            [added, removed].map(|names| Vec::from_iter(names).join(" "))
        };
        assert_eq!(of(&read(&text.replace("w-12", "w-14"))), ["w-14", "w-12"]);
        let mut given = stored.clone();
        given.node_pools.clear();
        let machines = &mut given.control_planes[0].spec.machines;
        machines.truncate(3);
        machines.push(crate::crd::Machine {
            name: "new".to_owned(),
            ..machines[0].clone()
        });
        assert_eq!(of(&given)[0], "");
        let gone = given.control_planes[0].spec.machines.remove(0).name;
        let [added, removed] = of(&given);
        assert!(
            added == "new" && removed.contains(&gone) && !removed.contains("w-"),
            "{removed}"
        );
    }
}
