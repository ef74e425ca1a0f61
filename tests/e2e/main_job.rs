//! What Seedbed is for, as the one test on machines of `make test`.

use anyhow::{Result, ensure};

use crate::leaving::cluster::Cluster;
use crate::leaving::planned::replaced_server;
use crate::site::on_servers;

/// `up` makes a seed of one server, and a manifest makes a cluster. A healthy server is replaced under an application, and listed
/// again as a spare. Then another one dies, and three voters return.
#[test]
fn a_cluster_from_a_manifest_outlives_a_server() -> Result<()> {
    on_servers(5, "10.0.0.10", |site| {
        let cluster = Cluster::found(site, 5)?;
        replaced_server(&cluster)?;
        cluster.list(&["cp-1", "cp-2", "cp-3", "cp-4"], 3)?;
        cluster.observed().check()?;
        cluster.kubectl("create configmap acknowledged")?;

        site.server(1).unplug()?;
        site.server(1).power_off()?;
        cluster.awaits_voters(&["cp-2", "cp-3", "cp-4"])?;
        cluster.kubectl("get configmap acknowledged")?;
        let marked = cluster.kubectl(
            "get events --field-selector reason=MachineSilent -o jsonpath={..involvedObject.name}",
        )?;
        ensure!(
            marked.split(' ').all(|node| node == "cp-1"),
            "the pods of {marked:?} were marked as not ready"
        );
        Ok(())
    })
}
