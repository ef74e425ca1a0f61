//! Bad days on the README's cluster, with a worker and an application. Each step breaks something, checks the first finding of
//! `seedbed status`, follows its advice, and has to end healthy.

mod damage;
mod endpoint;
mod etcd;
mod failover;
mod machines;
mod pods;

use crate::edits;
use crate::journey::Journey;
use crate::site::{Steps, on_servers};
use crate::workloads::{checked, found_with};

/// A database that fills quickly.
const QUOTA_MIB: u64 = 64;

const STEPS: Steps = steps![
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
    // It leaves the cluster without a virtual IP.
    endpoint::lost_endpoint,
];

#[test]
fn journey() {
    Journey::default()
        .leg(STEPS, |steps| {
            on_servers(4, "10.0.0.10", |site| {
                found_with(
                    site,
                    &edits::quota(QUOTA_MIB).and(edits::short_loss_timeout()),
                )?;
                steps.run(|step| site.keeping_nodes_ready(|| checked(site, step)))
            })
        })
        .end();
}
