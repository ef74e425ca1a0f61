//! A seed is lost while the machines run, and `seedbed move` gives the cluster to an empty one.

use anyhow::{Result, ensure};
use testbed::progress;
use testbed::stage::{NAMESPACE, program};

use crate::deletion::keys;
use crate::renewal::{bring_up_with, containers, kubelets};
use crate::stage::{self, MACHINES_LIMIT, MachineStage};

#[test]
fn a_lost_seed_comes_back_from_a_directory_and_nothing_restarts() {
    stage::run(lost_seed);
}

fn lost_seed(stage: &MachineStage) -> Result<()> {
    let old = stage.operator("seedbed-0")?;
    let (cluster, machines) = bring_up_with(stage, "moved", |_| ())?;
    let state = || {
        let running = (containers(&cluster)?, kubelets(&machines)?);
        anyhow::Ok((running, cluster.member_ids()?, keys(&cluster)?))
    };
    let before = state()?;
    let home = tempfile::tempdir()?;
    let seedbed_move = |arguments: &[&str]| {
        let mut command = testbed::netns::command(stage.access().netns(), &program()?);
        command
            .args(["move", "moved", "-n", NAMESPACE])
            .args(arguments)
            .current_dir(home.path())
            .env("XDG_CONFIG_HOME", home.path())
            .env("KUBECONFIG", stage.access().admin_kubeconfig());
        progress::output(&mut command)
    };
    seedbed_move(&["--to-directory", "saved"])?;

    old.process().stop()?;
    let delete = |what: &[&str]| stage.kubectl(&[&["-n", NAMESPACE, "delete"], what].concat());
    delete(&["controlplane", "moved", "--cascade=foreground"])?;
    delete(&["secrets", "--selector=seedbed.dev/content=kept"])?;
    let _new = stage.operator("seedbed-1")?;
    seedbed_move(&["--from-directory", "saved", "--source-is-off"])?;

    cluster.wait_ready()?;
    for condition in ["AgentsConnected", "UpToDate"] {
        stage.wait_for_condition("moved", condition, MACHINES_LIMIT)?;
    }
    // Not printed, because it has keys.
    ensure!(state()? == before, "something has restarted, or is new");
    Ok(())
}
