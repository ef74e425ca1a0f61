//! Clusters of a separate seed, whose machines boot from user data behind a load balancer. Each step starts its own operator.

mod agent;
mod alerts;
mod bring_up;
mod deletion;
mod findings;
mod members;
mod moves;
mod pools;
mod quota;
mod restore;
mod rollouts;
mod scan;
mod waves;

use anyhow::Result;
use testbed::packages;

use crate::cluster::Cluster;
use crate::journey::{self, Step};
use crate::{in_place, stage};

const NAME: &str = "seeded";

type Steps = &'static [Step<fn(&Cluster) -> Result<()>>];

const WITHOUT_AGENTS: Steps = steps![
    bring_up::late_boot,
    bring_up::pods_and_kubeadm,
    bring_up::at_rest,
    bring_up::deleted,
    pools::node_pools,
    members::lost_machine,
    members::released_leader,
    members::five_and_back,
];
const WITH_AGENTS: Steps = steps![
    agent::first_report,
    moves::lost_seed,
    rollouts::reboots,
    quota::full_of_objects,
    restore::lost_quorum,
    restore::from_backup,
    restore::everything_lost,
    rollouts::reimaged,
    findings::with_kubectl,
];

/// Two clusters of one server. The second one follows the first.
const IN_WAVES: Steps = steps![waves::wrong_changes, waves::sound_change, waves::argo_cd,];

#[test]
fn journey() {
    packages::ensure(&[packages::BACKUPS, packages::PROMETHEUS].concat()).unwrap();
    journey::run(&[
        (WITHOUT_AGENTS, |steps| {
            stage::on_stage(|stage| {
                if !steps.begin_with("late_boot") {
                    let (operator, cluster) = (stage.operator("seedbed-0")?, stage.apply(NAME)?);
                    cluster.machines()?.iter().try_for_each(|it| it.boot())?;
                    cluster.wait_ready()?;
                    operator.process().stop()?;
                }
                steps.run(|step| step(&Cluster::new(stage, NAME)))
            })
        }),
        (WITH_AGENTS, |steps| {
            stage::on_stage(|stage| {
                if !steps.begin_with("first_report") {
                    let operator = stage.operator("seedbed-0")?;
                    in_place::begin(stage, NAME)?;
                    operator.process().stop()?;
                }
                steps.run(|step| step(&Cluster::new(stage, NAME)))
            })
        }),
        (IN_WAVES, |steps| {
            stage::on_stage(|stage| {
                stage.with_operator(|stage| {
                    let follower = waves::found(stage)?;
                    steps.run(|step| step(&follower))
                })
            })
        }),
    ]);
}
