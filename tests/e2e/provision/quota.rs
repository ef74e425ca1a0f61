//! A full etcd gets a larger quota from its manifest alone.

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::wait::block_until;

use crate::cluster::Cluster;
use crate::edits;
use crate::reprovision::wait_idle;
use crate::stage::MACHINES_LIMIT;

pub fn full_of_objects(cluster: &Cluster) -> Result<()> {
    cluster.stage.with_operator(|stage| {
        let set_quota = |mebibytes: u64| {
            cluster.edit(&edits::quota(mebibytes))?;
            wait_idle(cluster, MACHINES_LIMIT)
        };
        let store = |number: u32| {
            let metadata = json!({"name": format!("large-{number}"), "labels": {"test": "quota"}});
            let (object, file) = (
                json!({"metadata": metadata, "data": {"a": "a".repeat(900_000)}}),
                stage.state.join("large.json"),
            );
            std::fs::write(&file, object.to_string())?;
            let all = "/api/v1/namespaces/default/configmaps";
            cluster.kubectl(&["create", "--raw", all, "-f", &file.to_string_lossy()])
        };
        set_quota(24)?;
        let (members, mut stored) = (cluster.member_ids()?, 0);
        block_until(
            "a database that no compaction helps",
            MACHINES_LIMIT,
            || {
                while stored < 100 && store(stored).is_ok() {
                    stored += 1;
                }
                let findings = cluster.status()?["findings"].to_string();
                ensure!(findings.contains("of the quota of"), "{findings}");
                Ok(())
            },
        )?;
        set_quota(256)?;
        store(stored)?;
        ensure!(cluster.member_ids()? == members, "etcd has other members");
        cluster
            .kubectl(&["delete", "configmaps", "-l", "test=quota"])
            .map(drop)
    })
}
