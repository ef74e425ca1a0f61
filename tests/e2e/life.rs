//! The first year of the README's cluster, with a worker and an application.

mod changes;
mod first_day;
mod outages;
mod runtime;
mod slips;
mod workers;

use testbed::build::{self, NEXT_CONTAINERD};

use crate::site::{Steps, on_servers};
use crate::workloads::{found, is_healthy, no_pod_was_blamed};
use crate::{journey, rescue};

pub use self::outages::{frozen_holder, power_cut};

const STEPS: Steps = steps![
    first_day::interrupted_founding,
    first_day::self_management,
    slips::protections,
    slips::deleted_keys,
    slips::kubectl_and_up,
    slips::stopped_operator,
    changes::argument_and_certificates,
    changes::audit_log,
    changes::files_and_kubelets,
    changes::wrong_argument,
    changes::wrong_kubelet_setting,
    changes::wrong_file,
    changes::reboots,
    workers::lost_credentials,
    workers::second_worker,
    runtime::wrong_runtime,
    runtime::new_containerd,
    outages::frozen_holder,
    outages::dead_server,
    outages::power_cut,
    changes::agent_images,
];
/// Two servers die, and `restore -f` is interrupted after every step.
const RESCUE: Steps = steps![rescue::lost_quorum];

#[test]
fn journey() {
    // Built first, because a cluster that runs would slow this down.
    build::containerd_of(NEXT_CONTAINERD).unwrap();
    journey::run(&[
        (STEPS, |steps| {
            on_servers(5, "10.0.0.10", |site| {
                if !steps.begin_with("interrupted_founding") {
                    found(site)?;
                    // `up` does not wait for the pods of the check, and a step would count their start as a restart.
                    no_pod_was_blamed(site)?;
                }
                steps.run(|step| {
                    step(site)?;
                    is_healthy(site)?;
                    no_pod_was_blamed(site)
                })
            })
        }),
        (RESCUE, |steps| {
            on_servers(4, "10.0.0.10", |site| {
                found(site)?;
                steps.run(|step| step(site))
            })
        }),
    ]);
}
