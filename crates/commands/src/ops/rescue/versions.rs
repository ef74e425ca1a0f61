//! The releases that machines run. Neither a backup nor a manifest from before an upgrade may lead them back. Pure.

use seedbed_core::crd::ControlPlane;
use seedbed_core::domain::KubeVersion;
use seedbed_core::versions::newer_etcd;

use super::survey::Survey;

/// Raises the versions in the spec and in the status of `object` to those of the machines.
pub(super) fn raise(object: &mut ControlPlane, survey: &Survey) {
    let wanted = object.spec.version.parse::<KubeVersion>().ok();
    let servers = survey.own_servers().filter_map(|facts| facts.api_server);
    // No kubelet is ahead of an API server. A worker may claim anything, so it counts only as far as the manifest goes.
    let workers = survey.machines.iter().filter_map(|one| one.own()?.kubelet);
    let workers = workers.filter(|runs| Some(*runs) <= wanted).max();
    let (oldest, newest) = (
        servers.clone().min().max(workers),
        servers.max().max(workers),
    );
    let status = object.status.get_or_insert_default();
    for version in [&mut status.version, &mut status.api_server_version]
        .into_iter()
        .flatten()
    {
        at_least(version, oldest);
    }
    at_least(&mut object.spec.version, newest);
    let Some(published) = &mut status.published else {
        return;
    };
    at_least(&mut published.version, newest);
    at_least(&mut object.spec.version, published.version.parse().ok());
    if let Some(tag) = &mut published.etcd_image_tag {
        let tags = survey
            .own_servers()
            .filter_map(|facts| facts.etcd_tag.as_deref());
        *tag = tags.fold(tag.as_str(), newer_etcd).to_owned();
    }
}

fn at_least(version: &mut String, least: Option<KubeVersion>) {
    if let Some(least) =
        least.filter(|least| version.parse().is_ok_and(|own: KubeVersion| own < *least))
    {
        *version = least.to_string();
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::minimal;
    use crate::ops::rescue::survey::tests::{own, survey};

    #[test]
    fn a_backup_and_a_manifest_from_before_an_upgrade_downgrade_nothing() {
        let status = json!({"version": "v1.36.8", "published": {"version": "v1.36.8", "etcdImageTag": "3.6.5-0"}});
        let mut object =
            minimal::three_machines(json!({"spec": {"version": "v1.36.8"}, "status": status}));
        let upgraded = || own(&["@api-server v1.37.1", "@etcd 3.7.0-0"]);
        raise(
            &mut object,
            &survey([
                upgraded(),
                upgraded(),
                own(&["@api-server v1.36.8", "@kubelet v1.99.0"]),
            ]),
        );
        assert_eq!(object.spec.version, "v1.37.1");
        let status = json!(object.status);
        assert_eq!(
            status["version"], "v1.36.8",
            "one machine has yet to follow"
        );
        assert_eq!(
            status["published"],
            json!({"version": "v1.37.1", "etcdImageTag": "3.7.0-0"})
        );
    }
}
