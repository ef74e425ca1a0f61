//! The data of one member is damaged. etcd's last words differ each time, and none of them matters.

use anyhow::Result;

use super::etcd::{ETCD_CLUSTER, is_not_replaced};
use crate::site::Site;
use crate::workloads::is_healthy;

const ZEROES: &str = "dd if=/dev/zero of=snap/db bs=1M count=1 conv=notrunc";
/// Prints the offsets of the value that [`is_replaced`] has stored.
const OFFSETS: &str = "grep -abo intact-value snap/db | cut -d: -f1";

pub fn truncated_database(site: &Site) -> Result<()> {
    is_replaced(site, 1, "truncate -s 600K snap/db")
}

pub fn random_bytes_in_a_page(site: &Site) -> Result<()> {
    let write =
        "dd if=/dev/urandom of=snap/db bs=16 count=200 seek=$((at / 4096 * 256 + 1)) conv=notrunc";
    is_replaced(
        site,
        2,
        &format!("for at in $({OFFSETS}); do {write}; done"),
    )
}

pub fn empty_log(site: &Site) -> Result<()> {
    is_replaced(site, 3, "truncate -s 0 wal/*.wal")
}

pub fn altered_value(site: &Site) -> Result<()> {
    let write = "printf broken | dd of=snap/db bs=1 seek=$at conv=notrunc";
    is_replaced(
        site,
        1,
        &format!("for at in $({OFFSETS}); do {write}; done"),
    )
}

/// The first time, the member is replaced. The second time, that takes a person.
pub fn damaged_again(site: &Site) -> Result<()> {
    is_replaced(site, 2, ZEROES)?;
    is_healthy(site)?;
    site.clients_leave(2, || damage(site, 2, ZEROES))?;
    let advice = is_not_replaced(site, 2, "MemberDamagedAgain")?;
    site.follow(&format!("echo server-2 | {advice}"))?;
    site.repairs("AwaitingMachines", Some(2))
}

fn is_replaced(site: &Site, server: u8, script: &str) -> Result<()> {
    site.may_lose(&[server]);
    // Otherwise the damage of an earlier step would make this disk suspect.
    site.on(server, "rm -f /var/lib/seedbed/agent/etcd-damaged")?;
    site.run("kubectl annotate --overwrite service web mark=intact-value-$RANDOM && sleep 2")?;
    let member = format!(
        r#"{ETCD_CLUSTER} -o 'jsonpath={{.status.members[?(@.machine=="server-{server}")].id}}'"#
    );
    let old = site.run(&member)?;
    damage(site, server, script)?;
    site.finds("MemberDamaged", Some(site.server(server.into())))?;
    site.until("a new member", &format!("{member} | grep -v {old}"))?;
    site.on(server, "ls /var/lib/etcd/member.*/snap/db")
        .map(drop)
}

fn damage(site: &Site, server: u8, script: &str) -> Result<()> {
    let script = format!(
        "etcd=$(pidof etcd) && kill -STOP $etcd && cd /var/lib/etcd/member && {script} && kill -KILL $etcd"
    );
    site.on(server, &script).map(drop)
}
