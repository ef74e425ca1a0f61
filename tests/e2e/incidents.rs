//! Bad days on the README's cluster, with a worker and an application. Each step breaks something, checks the first finding of
//! `seedbed status`, follows its advice, and has to end healthy.

mod changes;
mod cluster;
mod damage;
mod effects;
mod endpoint;
mod etcd;
mod failover;
mod kms;
mod machines;
mod pods;
mod slips;

use anyhow::Result;

use self::cluster::Cluster;
use crate::journey::{self, Remaining, Step};
use crate::site::on_servers;

type Incident = fn(&Cluster) -> Result<()>;

const FAULTS: &[Step<Incident>] = steps![
    pods::no_forwarding,
    pods::missing_plugins,
    pods::deleted_flannel,
    pods::blocked_service,
    pods::dropped_large_packets,
    pods::blocked_dns,
    pods::frozen_kube_proxy,
    pods::stale_dns,
    pods::webhook_for_pods,
    pods::flushed_firewall,
    failover::stopped_kubelet,
    failover::silent_worker,
    failover::failover_turned_off,
    machines::stopped_services,
    machines::hung_services,
    machines::hung_agent,
    machines::missing_programs,
    machines::missing_image,
    machines::changed_hostname,
    machines::deleted_server_node,
    machines::deleted_worker_node,
    machines::hung_api_server_and_member,
    machines::hung_controllers,
    machines::dead_server,
    etcd::full_of_history,
    etcd::full_of_objects,
    etcd::raised_quota,
    etcd::member_cut_off,
    etcd::wrong_argument,
    etcd::full_disk,
    damage::truncated_database,
    damage::random_bytes_in_a_page,
    damage::empty_log,
    damage::altered_value,
    damage::damaged_again,
    endpoint::deleted_operator,
    endpoint::dead_webhook,
    endpoint::hung_virtual_ip,
    endpoint::deleted_virtual_ip,
    changes::new_argument,
    changes::new_keys,
    slips::stale_file,
    slips::interrupted_restore,
    slips::restore_beside_a_sick_worker,
    slips::lost_quorum_in_a_rotation,
    // It leaves the cluster without a virtual IP.
    endpoint::lost_endpoint,
];
/// Changes after which an API server is ready, and may yet be of no use.
const CHANGES: &[Step<Incident>] = steps![
    effects::replaced_issuer,
    effects::other_audience,
    effects::late_crash,
    effects::no_rbac,
    effects::always_pull_images,
    effects::change_that_stops_the_operator,
    effects::issuer_recipe,
    kms::forgotten_secrets,
    kms::kms_recipe,
];

#[test]
fn journey() {
    journey::run(&[(FAULTS, on_new_cluster), (CHANGES, on_new_cluster)]);
}

fn on_new_cluster(steps: &mut Remaining<'_, Incident>) -> Result<()> {
    on_servers(4, "10.0.0.10", |site| {
        let cluster = Cluster::found(site)?;
        steps.run(|step| cluster.watched(|| step(&cluster).and_then(|()| cluster.is_healthy())))
    })
}
