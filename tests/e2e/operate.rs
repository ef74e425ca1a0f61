//! The first year of the README's cluster, with a worker and an application: right and wrong edits, reboots, workers, outages and
//! new keys.

mod changes;
mod effects;
mod first_day;
pub mod keys;
mod kms;
pub mod metrics;
pub mod network;
pub mod outages;
mod reboots;
mod rollbacks;
mod runtime;
mod slips;
pub mod stolen;
mod workers;

use testbed::build::{self, NEXT_CONTAINERD};

use crate::journey::Journey;
use crate::site::{Steps, on_servers};
use crate::workloads::{checked, found};

const STEPS: Steps = steps![
    first_day::interrupted_founding,
    first_day::self_management,
    slips::protections,
    slips::deleted_keys,
    slips::kubectl_and_up,
    slips::stale_file,
    slips::stopped_operator,
    changes::argument_and_certificates,
    changes::files_and_kubelets,
    network::load_balancers,
    network::unenforced_policies,
    network::broken_version,
    rollbacks::wrong_argument,
    rollbacks::wrong_kubelet_setting,
    rollbacks::wrong_file,
    effects::replaced_issuer,
    effects::other_audience,
    effects::late_crash,
    effects::no_rbac,
    effects::always_pull_images,
    effects::change_that_stops_the_operator,
    reboots::all_machines,
    workers::lost_credentials,
    workers::second_worker,
    runtime::wrong_runtime,
    runtime::new_containerd,
    outages::frozen_holder,
    outages::dead_server,
    outages::power_cut,
    // Faults F42 to F47 of tests/offline/docs/faults.md.
    keys::all_keys_with_faults,
    keys::old_copies,
    // What these change cannot be taken back.
    kms::forgotten_secrets,
    kms::kms_recipe,
    effects::issuer_recipe,
    changes::agent_images,
];

#[test]
fn journey() {
    // Built first, because a cluster that runs would slow this down.
    build::containerd_of(NEXT_CONTAINERD).unwrap();
    Journey::default()
        .leg(STEPS, |steps| {
            on_servers(5, "10.0.0.10", |site| {
                if !steps.begin_with("interrupted_founding") {
                    found(site)?;
                }
                steps.run(|step| checked(site, step))
            })
        })
        .end();
}
