//! Bad days on the README's cluster, with a worker and an application. Each step breaks something, checks the first finding of
//! `seedbed status`, follows its advice, and has to end healthy.
//!
//! `STEPS="a b"` runs only those steps. `TESTBED=NAME` uses that testbed, starts it if need be, and leaves it running.
#![allow(
    clippy::disallowed_methods,
    clippy::unwrap_used,
    reason = "a test fails by panicking, and waits for real processes"
)]

#[path = "../support/steps.rs"]
mod steps;

mod changes;
mod cluster;
mod endpoint;
mod etcd;
mod machines;
mod slips;

use anyhow::{Result, ensure};
use testbed::progress::say;

use self::cluster::Cluster;

struct Step {
    name: &'static str,
    /// The numbers of the machines whose Nodes may turn NotReady.
    sick: &'static [u8],
    run: fn(&Cluster) -> Result<()>,
}

macro_rules! steps {
    ($($module:ident::$name:ident $sick:expr,)+) => {
        &[$(Step { name: stringify!($name), sick: &$sick, run: $module::$name },)+]
    };
}

const STEPS: &[Step] = steps![
    machines::stopped_services [2, 4],
    machines::hung_services [2, 4],
    machines::hung_agent [],
    machines::missing_programs [4],
    machines::missing_image [],
    machines::changed_hostname [4],
    machines::deleted_server_node [2],
    machines::deleted_worker_node [4],
    machines::hung_api_server_and_member [3],
    machines::hung_controllers [],
    machines::dead_server [3],
    etcd::full_of_history [],
    etcd::full_of_objects [],
    etcd::raised_quota [],
    etcd::member_cut_off [3],
    etcd::wrong_argument [2],
    etcd::full_disk [3],
    etcd::damaged_database [1],
    endpoint::deleted_operator [],
    endpoint::dead_webhook [],
    endpoint::hung_virtual_ip [],
    endpoint::deleted_virtual_ip [4],
    changes::new_argument [],
    changes::new_keys [],
    slips::stale_file [],
    slips::interrupted_restore [1, 2, 3, 4],
    slips::lost_quorum_in_a_rotation [1, 2, 3, 4],
    // It leaves the cluster without a virtual IP.
    endpoint::lost_endpoint [4],
];

#[test]
fn every_incident_ends_healthy() -> Result<()> {
    let steps = steps::chosen(STEPS, |step| step.name)?;
    let cluster = Cluster::open(std::env::var("TESTBED").ok().as_deref())?;
    let mut failed = Vec::new();
    for Step { name, sick, run } in steps {
        let step = || run(&cluster).and_then(|()| cluster.is_healthy());
        if !steps::has_passed(name, || cluster.watched(sick, step)) {
            failed.push(name);
            if let Err(error) = cluster.clean_up() {
                say(&format!(
                    "the next step begins on a broken cluster: {error:#}"
                ));
            }
        }
    }
    ensure!(failed.is_empty(), "failed: {failed:?}");
    Ok(())
}
