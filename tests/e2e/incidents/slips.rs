//! The wrong backup, an old copy of the file, and a rotation that begins on a bad day.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use testbed::progress::say;

use super::cluster::{Cluster, eventually};
use crate::manifest::{Base, Edit};

const RESTORE: &str = "seedbed restore -f cluster.yaml";
const SEEN: &str = "kubectl get configmap mark -o jsonpath={.data.mark}";

/// Returns the name of a backup that has the mark.
fn back_up(cluster: &Cluster, mark: &str) -> Result<String> {
    cluster.run(&format!(
        "kubectl create configmap mark --from-literal mark={mark} --dry-run=client -o yaml | kubectl apply -f - && seedbed backup now"
    ))?;
    cluster.run(
        "kubectl -n clusters get etcdclusters.seedbed.dev prod -o jsonpath={.status.backup.last}",
    )
}

/// Ends a restore once its data is staged.
fn interrupt(cluster: &Cluster, backup: &str) -> Result<()> {
    let said = cluster.fails(&format!(
        "printf '%s\\n' 'lock the machines' 'preparing the data on server-'{{1,2,3}} >steps && \
         SEEDBED_TEST_STEPS=steps {RESTORE} --backup {backup} --yes"
    ))?;
    ensure!(
        said.contains("stopped after the step: back up the old cluster"),
        "{said}"
    );
    ensure!(leftovers(cluster)?.contains("/var/lib/etcd/restore"));
    Ok(())
}

fn leftovers(cluster: &Cluster) -> Result<String> {
    let list = "ls -d /var/lib/etcd/restore* /var/lib/seedbed-restore.json 2>/dev/null; true";
    (1..=3).map(|server| cluster.on(server, list)).collect()
}

pub fn interrupted_restore(cluster: &Cluster) -> Result<()> {
    cluster.may_lose(&[1, 2, 3, 4]);
    let (wrong, right) = (back_up(cluster, "wrong")?, back_up(cluster, "right")?);
    back_up(cluster, "present")?;
    interrupt(cluster, &wrong)?;
    cluster.repairs("RestoreLeftOver", None)?;
    ensure!(leftovers(cluster)?.is_empty());

    interrupt(cluster, &wrong)?;
    cluster.fails(&format!("{RESTORE} --backup {right} </dev/null"))?;
    ensure!(cluster.run(SEEN)? == "present");
    say(&cluster.run(&format!("echo prod | {RESTORE} --backup {right}"))?);
    ensure!(cluster.run(SEEN)? == "right" && leftovers(cluster)?.is_empty());
    Ok(())
}

/// Both lost servers return at once, and would have a quorum of the old cluster.
pub fn restore_beside_a_sick_worker(cluster: &Cluster) -> Result<()> {
    cluster.may_lose(&[1, 2, 3, 4]);
    let lost = [2, 3].map(|number| cluster.server(number));
    cluster.on(4, "systemctl stop kubelet")?;
    lost.iter().try_for_each(|server| server.power_off())?;
    let output = cluster.run(&format!("{RESTORE} --yes"))?;
    say(&output);
    let mut lines = output.lines();
    ensure!(lines.any(|line| line.contains("Not back yet") && line.contains("server-4")));

    lost.iter().try_for_each(|server| server.boot())?;
    for server in [2, 3] {
        eventually("the guard's veto", || {
            cluster.on(
                server,
                "journalctl -b -u kubelet | grep 'has gone on without it'",
            )
        })?;
    }
    cluster.up()?;
    cluster.awaits("{.status.etcdMembers}", "3/3")
}

pub fn stale_file(cluster: &Cluster) -> Result<()> {
    const LAST: &str = "kubectl -n clusters get controlplanes.seedbed.dev prod -o jsonpath={.spec.backup.retention.last}";
    let colleague = "mkdir -p colleague && cd colleague";
    cluster.run(&format!(
        "{colleague} && cp ../cluster.yaml . && seedbed kubeconfig -f cluster.yaml"
    ))?;
    cluster.change(&longer_retention())?;
    cluster.run("seedbed up")?;

    let said = cluster.fails(&format!(
        "{colleague} && echo n | script -qec 'seedbed up' /dev/null"
    ))?;
    ensure!(
        said.contains("undoes a change that was made elsewhere") && cluster.run(LAST)? == "30",
        "{said}"
    );
    let refusal = cluster.fails(&format!("{colleague} && seedbed up </dev/null"))?;
    ensure!(
        refusal.contains("add --yes") && cluster.run(LAST)? == "30",
        "{refusal}"
    );
    let said = cluster.run(&format!("{colleague} && seedbed up --yes </dev/null"))?;
    ensure!(
        said.contains("undoes a change") && cluster.run(LAST)?.is_empty(),
        "{said}"
    );
    cluster
        .run("mv colleague/cluster.yaml . && rm -r colleague")
        .map(drop)
}

pub fn lost_quorum_in_a_rotation(cluster: &Cluster) -> Result<()> {
    const ROTATE: &str = "seedbed rotate -f cluster.yaml --key ClusterCA --key Encryption";
    cluster.may_lose(&[1, 2, 3, 4]);
    cluster.run(&format!(
        "cp $KUBECONFIG stolen && {ROTATE} --print >rotation.yaml && \
         kubectl -n clusters patch controlplanes.seedbed.dev prod --type merge --patch-file rotation.yaml"
    ))?;
    let survivor = eventually("a server to have the new keys", || {
        let has_them = |server: &u8| {
            cluster
                .on(*server, "test -e /etc/seedbed/keys.json")
                .is_ok()
        };
        (1..=3).find(has_them).context("none has")
    })?;
    let lost = || (1..=3).filter(|server| *server != survivor);
    lost().try_for_each(|server| cluster.block(server, &["iifname eth0", "oifname eth0"]))?;
    eventually("the restore", || {
        cluster
            .run(&format!("{RESTORE} --yes"))
            .inspect(|said| say(said))
    })?;
    for (server, count) in lost().zip([2, 3]) {
        cluster.unblock(server)?;
        let members = "kubectl -n clusters get controlplanes.seedbed.dev prod --request-timeout 5s -o jsonpath={.status.etcdMembers}";
        cluster.until("its member", &format!("{members} | grep ^{count}/"))?;
    }

    cluster.until(
        "the Nodes",
        "kubectl wait nodes --all --for condition=Ready --timeout 5s",
    )?;
    say(&cluster.run(&format!("time {ROTATE} --yes"))?);
    cluster.fails("kubectl --kubeconfig stolen get nodes")?;
    let marks = r"{.metadata.annotations.seedbed\.dev/purged} {.status.backup.request}";
    let marks = cluster.run(&format!(
        "kubectl -n clusters get etcdclusters.seedbed.dev prod -o 'jsonpath={marks}'"
    ))?;
    ensure!(marks.contains("Z rotated-"), "{marks}");
    Ok(())
}

fn longer_retention() -> Edit {
    Edit::of(Base::Init).spec(json!({"backup": {"retention": {"last": 30}}}))
}

validate![longer_retention()];
