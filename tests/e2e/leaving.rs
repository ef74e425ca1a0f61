//! Machines go out of service under an application, with nothing but the delivery and kubectl. No call may fail in a planned
//! removal, and the StatefulSet never has two writers.

pub mod cluster;
mod faults;
pub mod planned;

use anyhow::Result;

use self::cluster::Cluster;
use crate::journey::{self, Step};
use crate::site::on_servers;

type Departure = fn(&Cluster<'_>) -> Result<()>;

/// Servers 1 to 5 are `cp-1` to `cp-5`, 6 is the worker, and 7 the seed.
const STEPS: &[Step<Departure>] = steps![
    planned::replaced_server,
    planned::five_to_three,
    faults::cut_off_server,
    faults::server_declared_gone,
    planned::removed_worker,
    planned::reboots,
];

#[test]
fn journey() {
    journey::run(&[(STEPS, |steps| {
        on_servers(7, "10.0.0.10", |site| {
            let cluster = Cluster::found(site, 7)?;
            steps.run(|step| step(&cluster).and_then(|()| cluster.is_healthy()))
        })
    })]);
}
