//! etcd fills up, or one member fails.

use std::thread::sleep;
use std::time::Duration;

use anyhow::{Result, ensure};

use super::cluster::{Cluster, QUOTA_MIB, eventually};
use crate::edits;
use crate::site::UP;

pub const ETCD_CLUSTER: &str =
    "kubectl -n clusters get etcdclusters.seedbed.dev prod --request-timeout 10s";
const WRITE: &str = "kubectl annotate --overwrite --request-timeout 5s service web written=$RANDOM";
/// Stores 900 kB as ConfigMap `$1`. `kubectl apply` would take seconds to parse that.
const STORE: &str = r#"store() {
    printf '{"metadata": {"name": "%s", "labels": {"incident": "etcd"}}, "data": {"a": "%s"}}' $1 $(head -c 675000 /dev/urandom | base64 -w 0) >large.json
    all=/api/v1/namespaces/default/configmaps
    if [ $1 = "$last" ]; then kubectl replace --validate=false --raw $all/$1 -f large.json; else kubectl create --raw $all -f large.json; fi >/dev/null && last=$1
}"#;
/// With one request, so that the operator's next compaction frees them all.
const DELETE: &str = "kubectl delete --raw '/api/v1/namespaces/default/configmaps?labelSelector=incident' >/dev/null";

/// Stores ConfigMaps until etcd refuses. Their `name` may contain `$n`.
fn fill(cluster: &Cluster, name: &str) -> Result<()> {
    let said = cluster.run(&format!("{STORE}; for n in $(seq 600); do store {name} 2>refusal || ! grep 'space exceeded' refusal || break; done"))?;
    ensure!(!said.is_empty(), "it has not filled up");
    Ok(())
}

/// F35.
pub fn full_of_history(cluster: &Cluster) -> Result<()> {
    fill(cluster, "large")?;
    let advice = cluster.finds_first("DatabaseFull", None)?;
    cluster.until("writes", WRITE)?;
    cluster.follow(&advice)?;
    cluster.run("kubectl delete configmap large").map(drop)
}

/// Fills it until no compaction helps, and `up` says so.
fn fill_with_objects(cluster: &Cluster) -> Result<()> {
    for round in 0..3 {
        fill(cluster, &format!("large-{round}-$n"))?;
        if let Ok(said) = cluster.fails(UP) {
            ensure!(said.contains("raise quota-backend-bytes"), "{said}");
            return Ok(());
        }
    }
    anyhow::bail!("up has found room each time")
}

pub fn full_of_objects(cluster: &Cluster) -> Result<()> {
    cluster.run(&format!(
        "{STORE}; for n in $(seq 200); do store early-$n || exit; \
         ssh ubuntu@10.0.0.11 curl -s localhost:2381/metrics | awk '/^etcd_mvcc_db_total_size_in_bytes/ {{ size = $2 }} \
         /^etcd_server_quota_backend_bytes/ {{ exit size < 0.82 * $2 }}' && break; done"
    ))?;
    cluster.finds_first("DatabaseFilling", None)?;
    fill_with_objects(cluster)?;
    // For longer than a Lease lasts.
    cluster.run("for _ in $(seq 15); do kubectl get service web --request-timeout 10s || exit; sleep 2; done")?;
    cluster.fails(WRITE)?;
    let advice = cluster.finds_first("DatabaseFull", None)?;
    cluster.run(DELETE)?;
    cluster.until("writes", WRITE)?;
    cluster.follow(&advice).map(drop)
}

pub fn raised_quota(cluster: &Cluster) -> Result<()> {
    fill_with_objects(cluster)?;
    cluster.change(&edits::quota(2 * QUOTA_MIB))?;
    cluster.repairs("DatabaseFull", None)?;
    cluster.run(&format!("{WRITE} && {DELETE}")).map(drop)
}

pub fn member_cut_off(cluster: &Cluster) -> Result<()> {
    cluster.may_lose(&[3]);
    cluster.clients_leave(3, || cluster.block(3, &["tcp dport 2380"]))?;
    cluster.run(WRITE)?;
    cluster.repairs("MemberUnhealthy", Some(3))?;
    cluster.unblock(3)
}

pub fn wrong_argument(cluster: &Cluster) -> Result<()> {
    cluster.may_lose(&[2]);
    let manifest = "/etc/kubernetes/manifests/etcd.yaml";
    cluster.on(
        2,
        &format!(
            "cp -p {manifest} . && sed -i 's/^    - etcd$/&\\n    - --no-such-flag/' {manifest}"
        ),
    )?;
    let log = cluster.follow(&is_not_replaced(cluster, 2, "MemberDown")?)?;
    ensure!(
        log.contains("no-such-flag"),
        "the log does not show the cause"
    );
    cluster.on(2, &format!("mv etcd.yaml {manifest}")).map(drop)
}

/// The copy lacks the room that etcd has reserved for its log, so the next write fails.
pub fn full_disk(cluster: &Cluster) -> Result<()> {
    cluster.may_lose(&[3]);
    cluster.on(3,
        "kill -STOP $(pidof etcd) && cd /var/lib && mkdir -p etcd-before && mount --bind etcd etcd-before && mount --make-private etcd-before && \
         mount -t tmpfs -o size=1500m,mode=700 small etcd && cp -a --sparse=always etcd-before/. etcd && umount etcd-before && rm -f etcd/member/wal/*.tmp && \
         ! head -c 1500M /dev/zero >etcd/filler && kill -KILL $(pidof etcd)"
    )?;
    let advice = is_not_replaced(cluster, 3, "DiskFull")?;
    cluster.on(3, "rm /var/lib/etcd/filler")?;
    cluster.follow(&advice).map(drop)
}

/// Waits for a finding, and then for longer than `nodeLoss.timeout`. Returns the advised command.
pub fn is_not_replaced(cluster: &Cluster, server: u8, reason: &str) -> Result<String> {
    let members = || {
        eventually("the members", || {
            cluster.run(&format!(
                "{ETCD_CLUSTER} -o jsonpath={{.status.ledger.slots[*].memberID}} | grep ."
            ))
        })
    };
    let before = members()?;
    let advice = cluster.finds_first(reason, Some(server))?;
    sleep(Duration::from_secs(75));
    ensure!(members()? == before, "a member was replaced");
    Ok(advice)
}
