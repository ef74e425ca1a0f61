//! A seed is lost while the machines run, and `seedbed move` gives the cluster to an empty one.

use anyhow::{Result, ensure};
use testbed::progress;
use testbed::stage::{NAMESPACE, program};

use super::NAME;
use super::deletion::keys;
use crate::cluster::Cluster;
use crate::renewal::{containers, kubelets};
use crate::stage::MACHINES_LIMIT;

pub fn lost_seed(cluster: &Cluster) -> Result<()> {
    let (stage, machines) = (cluster.stage, cluster.serving()?);
    let old = stage.operator("seedbed-0")?;
    let state = || {
        let running = (containers(cluster)?, kubelets(&machines)?);
        anyhow::Ok((running, cluster.member_ids()?, keys(cluster)?))
    };
    let before = state()?;
    let home = tempfile::tempdir()?;
    let seedbed_move = |arguments: &[&str]| {
        let mut command = testbed::netns::command(stage.access().netns(), &program()?);
        command
            .args(["move", NAME, "-n", NAMESPACE])
            .args(arguments)
            .current_dir(home.path())
            .env("XDG_CONFIG_HOME", home.path())
            .env("KUBECONFIG", stage.access().admin_kubeconfig());
        progress::output(&mut command)
    };
    seedbed_move(&["--to-directory", "saved"])?;

    old.process().stop()?;
    let delete = |what: &[&str]| stage.kubectl(&[&["-n", NAMESPACE, "delete"], what].concat());
    delete(&["controlplane", NAME, "--cascade=foreground"])?;
    delete(&["secrets", "--selector=seedbed.dev/content=kept"])?;
    let new = stage.operator("seedbed-1")?;
    seedbed_move(&["--from-directory", "saved", "--source-is-off"])?;

    cluster.wait_ready()?;
    for condition in ["AgentsConnected", "UpToDate"] {
        stage.wait_for_condition(NAME, condition, MACHINES_LIMIT)?;
    }
    // Not printed, because it has keys.
    ensure!(state()? == before, "something has restarted, or is new");
    new.process().stop()
}
