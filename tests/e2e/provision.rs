//! Clusters of a separate seed, whose machines boot from user data behind a load balancer.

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

use anyhow::Result;
use testbed::packages;

use crate::cluster::Cluster;
use crate::faults::trial::Trial;
use crate::faults::{Fault, addons, agents, kubelets, machines, operators, people, pods};
use crate::journey::{Journey, Remaining, Step};
use crate::stage::MachineStage;
use crate::{in_place, stage};

const NAME: &str = "seeded";

/// Each starts its own operator.
type Day = fn(&Cluster) -> Result<()>;

const WITHOUT_AGENTS: &[Step<Day>] = steps![
    bring_up::late_boot,
    bring_up::pods_and_kubeadm,
    bring_up::at_rest,
    bring_up::deleted,
    pools::node_pools,
    members::lost_machine,
    members::released_leader,
    members::five_and_back,
];
const WITH_AGENTS: &[Step<Day>] = steps![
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
const IN_A_ROLLOUT: &[Step<Fault>] = steps![
    machines::interruptions,
    agents::killed_before_its_note,
    agents::disk_is_full,
    agents::disk_is_read_only,
    pods::pod_never_answers,
    kubelets::node_is_not_ready,
    machines::api_server_is_silent,
    operators::two_at_once,
    pods::nobody_leads,
    machines::member_is_cut_off,
    kubelets::systemd_stands_still,
    pods::image_is_missing,
    pods::image_is_deleted,
    people::manifests_are_touched,
    pods::webhook_refuses,
    addons::corefile_is_edited,
    addons::kube_proxy_is_replaced,
    kubelets::nothing_runs_from_var,
    people::control_plane_is_deleted,
    // Last, because `spec.version` cannot go back once all machines have its static pods.
    kubelets::checksum_is_wrong,
    kubelets::release_is_wrong,
];

#[test]
fn journey() {
    packages::ensure(&[packages::BACKUPS, packages::PROMETHEUS].concat()).unwrap();
    Journey::default()
        .leg(WITHOUT_AGENTS, |steps| {
            on_new_cluster(steps, "late_boot", |stage| {
                let cluster = stage.apply(NAME)?;
                for machine in cluster.machines()? {
                    machine.boot()?;
                }
                cluster.wait_ready().map(drop)
            })
        })
        .leg(WITH_AGENTS, |steps| {
            on_new_cluster(steps, "first_report", |stage| {
                in_place::begin(stage, NAME).map(drop)
            })
        })
        .leg(IN_A_ROLLOUT, |steps| {
            stage::on_stage(|stage| {
                let mut trial = Trial::found(stage, "faults")?;
                trial.cluster.observed()?.start_application()?;
                steps.run(|fault| {
                    let writer = trial.cluster.writer()?;
                    fault(&mut trial)?;
                    trial.check_whole()?;
                    writer.end()?.check_went_on()?;
                    trial.cluster.observed()?.check()
                })
            })
        })
        .end();
}

/// Calls `found`, unless the next step is the `founding` one.
fn on_new_cluster(
    steps: &mut Remaining<'_, Day>,
    founding: &str,
    found: fn(&MachineStage) -> Result<()>,
) -> Result<()> {
    stage::on_stage(|stage| {
        let check = || {
            stage.with_operator(|stage| {
                let cluster = Cluster::new(stage, NAME);
                let observed = cluster.observed()?;
                observed.start_application()?;
                observed.check()
            })
        };
        if !steps.begin_with(founding) {
            stage.with_operator(found)?;
            check()?;
        }
        steps.run(|step| {
            step(&Cluster::new(stage, NAME))?;
            check()
        })
    })
}
