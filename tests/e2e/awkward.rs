//! Servers that are hard to set up, and the worst days of the README's cluster.

mod backups;
mod buckets;
mod credentials;
mod founding;
mod programs;
mod refusals;

use testbed::build::{self, Component};

use crate::journey;
use crate::site::{Steps, on_servers};
use crate::workloads::{found, is_healthy};

/// Only the last of these founds a cluster.
const USED_SERVERS: Steps = steps![
    refusals::released_virtual_ip,
    refusals::port_in_use,
    refusals::hundred_logins,
    refusals::refusing_registry,
    refusals::stopped_k3s_and_requiretty,
    refusals::firewalls_and_a_proxy,
];
const BAD_DAYS: Steps = steps![
    founding::failed_founding,
    credentials::expired_certificates,
    credentials::lost_state,
    backups::damaged_backup,
    // It leaves the first three servers off.
    backups::all_servers_lost,
];
const ONE_SERVER: Steps = steps![buckets::locked_bucket_and_service];
const UNKNOWN_RELEASES: Steps = steps![programs::checksum_files];

#[test]
fn journey() {
    journey::run(&[
        (USED_SERVERS, |steps| {
            on_servers(4, "10.0.0.10", |site| steps.run(|step| step(site)))
        }),
        (BAD_DAYS, |steps| {
            on_servers(7, "10.0.0.10", |site| {
                if !steps.begin_with("failed_founding") {
                    found(site)?;
                }
                steps.run(|step| step(site).and_then(|()| is_healthy(site)))
            })
        }),
        (ONE_SERVER, |steps| {
            build::ensure(Component::S3)?;
            on_servers(1, "", |site| steps.run(|step| step(site)))
        }),
        (UNKNOWN_RELEASES, |steps| {
            on_servers(1, "", |site| steps.run(|step| step(site)))
        }),
    ]);
}
