//! etcd fills up, or one member fails.

use std::thread::sleep;
use std::time::Duration;

use anyhow::{Result, ensure};
use testbed::progress::say;

use super::QUOTA_MIB;
use crate::edits;
use crate::site::incidents::eventually;
use crate::site::{Site, UP};

pub const ETCD_CLUSTER: &str =
    "kubectl -n clusters get etcdclusters.seedbed.dev prod --request-timeout 10s";
const WRITE: &str = "kubectl annotate --overwrite --request-timeout 5s service web written=$RANDOM";
/// Stores `$2` bytes as ConfigMap `$1`. `kubectl apply` would take seconds to parse a large one.
const STORE: &str = r#"store() {
    printf '{"metadata": {"name": "%s", "labels": {"incident": "etcd"}}, "data": {"a": "%s"}}' $1 $(base64 -w 0 /dev/urandom | head -c $2) >large.json
    all=/api/v1/namespaces/default/configmaps
    if [ $1 = "$last" ]; then kubectl replace --validate=false --raw $all/$1 -f large.json; else kubectl create --raw $all -f large.json; fi >/dev/null && last=$1
}"#;
const LARGE_BYTES: u32 = 900_000;
const SMALL_BYTES: u32 = 90_000;
/// With one request, so that the operator's next compaction frees them all.
const DELETE: &str = "kubectl delete --raw '/api/v1/namespaces/default/configmaps?labelSelector=incident' >/dev/null";

/// Stores ConfigMaps until etcd refuses. Their `name` may contain `$n`.
fn fill(site: &Site, name: &str, bytes: u32) -> Result<()> {
    let output = site.run(&format!("{STORE}; for n in $(seq 600); do store {name} {bytes} 2>refusal || ! grep 'space exceeded' refusal || break; done"))?;
    ensure!(!output.is_empty(), "it has not filled up");
    Ok(())
}

/// F35.
pub fn full_of_history(site: &Site) -> Result<()> {
    fill(site, "large", LARGE_BYTES)?;
    let advice = site.finds_first("DatabaseFull", None)?;
    site.until("writes", WRITE)?;
    site.follow(&advice)?;
    site.run("kubectl delete configmap large").map(drop)
}

/// Stores objects until the database takes 82% of its quota.
fn nearly_fill(site: &Site) -> Result<()> {
    site.run(&format!(
        "{STORE}; for n in $(seq 200); do store large-$n {LARGE_BYTES} || exit; \
         ssh ubuntu@10.0.0.11 curl -s localhost:2381/metrics | awk '/^etcd_mvcc_db_total_size_in_bytes/ {{ size = $2 }} \
         /^etcd_server_quota_backend_bytes/ {{ exit size < 0.82 * $2 }}' && break; done"
    ))
    .map(drop)
}

/// Fills the rest until no compaction helps, and `up` says so. Large objects would leave up to 9% of the file unused, so close to
/// the tenth at which Seedbed clears the alarm that a few expiring keys could free it.
fn fill_with_objects(site: &Site) -> Result<()> {
    for round in 0..3 {
        fill(site, &format!("small-{round}-$n"), SMALL_BYTES)?;
        if let Ok(output) = site.fails(UP) {
            say(&output);
            ensure!(output.contains("raise quota-backend-bytes"), "{output}");
            return Ok(());
        }
    }
    anyhow::bail!("up has found room each time")
}

pub fn full_of_objects(site: &Site) -> Result<()> {
    nearly_fill(site)?;
    site.finds_first("DatabaseFilling", None)?;
    fill_with_objects(site)?;
    // For longer than a Lease lasts.
    site.run("for _ in $(seq 15); do kubectl get service web --request-timeout 10s || exit; sleep 2; done")?;
    site.fails(WRITE)?;
    let advice = site.finds_first("DatabaseFull", None)?;
    site.run(DELETE)?;
    site.until("writes", WRITE)?;
    site.follow(&advice).map(drop)
}

pub fn raised_quota(site: &Site) -> Result<()> {
    nearly_fill(site)?;
    fill_with_objects(site)?;
    site.change(&edits::quota(2 * QUOTA_MIB))?;
    site.repairs("DatabaseFull", None)?;
    site.run(&format!("{WRITE} && {DELETE}")).map(drop)
}

pub fn member_cut_off(site: &Site) -> Result<()> {
    site.may_lose(&[3]);
    site.clients_leave(3, || site.block(3, &["tcp dport 2380"]))?;
    site.run(WRITE)?;
    site.repairs("MemberUnhealthy", Some(3))?;
    site.unblock(3)
}

pub fn wrong_argument(site: &Site) -> Result<()> {
    site.may_lose(&[2]);
    let manifest = "/etc/kubernetes/manifests/etcd.yaml";
    site.on(
        2,
        &format!(
            "cp -p {manifest} . && sed -i 's/^    - etcd$/&\\n    - --no-such-flag/' {manifest}"
        ),
    )?;
    let log = site.follow(&is_not_replaced(site, 2, "MemberDown")?)?;
    ensure!(
        log.contains("no-such-flag"),
        "the log does not show the cause"
    );
    site.on(2, &format!("mv etcd.yaml {manifest}")).map(drop)
}

/// The copy lacks the room that etcd has reserved for its log, so the next write fails.
pub fn full_disk(site: &Site) -> Result<()> {
    site.may_lose(&[3]);
    site.on(3,
        "kill -STOP $(pidof etcd) && cd /var/lib && mkdir -p etcd-before && mount --bind etcd etcd-before && mount --make-private etcd-before && \
         mount -t tmpfs -o size=1500m,mode=700 small etcd && cp -a --sparse=always etcd-before/. etcd && umount etcd-before && rm -f etcd/member/wal/*.tmp && \
         ! head -c 1500M /dev/zero >etcd/filler && kill -KILL $(pidof etcd)"
    )?;
    let advice = is_not_replaced(site, 3, "DiskFull")?;
    site.on(3, "rm /var/lib/etcd/filler")?;
    site.follow(&advice).map(drop)
}

/// Waits for a finding, and then for longer than `nodeLoss.timeout`. Returns the advised command.
pub fn is_not_replaced(site: &Site, server: u8, reason: &str) -> Result<String> {
    let members = || {
        eventually("the members", || {
            site.run(&format!(
                "{ETCD_CLUSTER} -o jsonpath={{.status.ledger.slots[*].memberID}} | grep ."
            ))
        })
    };
    let before = members()?;
    let advice = site.finds_first(reason, Some(server))?;
    sleep(Duration::from_secs(75));
    ensure!(members()? == before, "a member was replaced");
    Ok(advice)
}
