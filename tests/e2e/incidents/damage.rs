//! The data of one member is damaged. etcd's last words differ each time, and none of them matters.

use anyhow::Result;

use super::cluster::Cluster;
use super::etcd::{ETCD_CLUSTER, is_not_replaced};

const ZEROES: &str = "dd if=/dev/zero of=snap/db bs=1M count=1 conv=notrunc";
/// Prints the offsets of the value that [`is_replaced`] has stored.
const OFFSETS: &str = "grep -abo intact-value snap/db | cut -d: -f1";

pub fn truncated_database(cluster: &Cluster) -> Result<()> {
    is_replaced(cluster, 1, "truncate -s 600K snap/db")
}

pub fn random_bytes_in_a_page(cluster: &Cluster) -> Result<()> {
    let write =
        "dd if=/dev/urandom of=snap/db bs=16 count=200 seek=$((at / 4096 * 256 + 1)) conv=notrunc";
    is_replaced(
        cluster,
        2,
        &format!("for at in $({OFFSETS}); do {write}; done"),
    )
}

pub fn empty_log(cluster: &Cluster) -> Result<()> {
    is_replaced(cluster, 3, "truncate -s 0 wal/*.wal")
}

pub fn altered_value(cluster: &Cluster) -> Result<()> {
    let write = "printf broken | dd of=snap/db bs=1 seek=$at conv=notrunc";
    is_replaced(
        cluster,
        1,
        &format!("for at in $({OFFSETS}); do {write}; done"),
    )
}

/// The first time, the member is replaced. The second time, that takes a person.
pub fn damaged_again(cluster: &Cluster) -> Result<()> {
    is_replaced(cluster, 2, ZEROES)?;
    cluster.is_healthy()?;
    cluster.clients_leave(2, || damage(cluster, 2, ZEROES))?;
    let advice = is_not_replaced(cluster, 2, "MemberDamagedAgain")?;
    cluster.follow(&format!("echo server-2 | {advice}"))?;
    cluster.repairs("AwaitingMachines", Some(2))
}

fn is_replaced(cluster: &Cluster, server: u8, script: &str) -> Result<()> {
    cluster.may_lose(&[server]);
    // Otherwise the damage of an earlier step would make this disk suspect.
    cluster.on(server, "rm -f /var/lib/seedbed/agent/etcd-damaged")?;
    cluster.run("kubectl annotate --overwrite service web mark=intact-value-$RANDOM && sleep 2")?;
    let member = format!(
        r#"{ETCD_CLUSTER} -o 'jsonpath={{.status.members[?(@.machine=="server-{server}")].id}}'"#
    );
    let old = cluster.run(&member)?;
    damage(cluster, server, script)?;
    cluster.finds("MemberDamaged", Some(cluster.server(server.into())))?;
    cluster.until("a new member", &format!("{member} | grep -v {old}"))?;
    cluster
        .on(server, "ls /var/lib/etcd/member.*/snap/db")
        .map(drop)
}

fn damage(cluster: &Cluster, server: u8, script: &str) -> Result<()> {
    let script = format!(
        "etcd=$(pidof etcd) && kill -STOP $etcd && cd /var/lib/etcd/member && {script} && kill -KILL $etcd"
    );
    cluster.on(server, &script).map(drop)
}
