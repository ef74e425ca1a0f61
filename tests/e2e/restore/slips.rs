//! The wrong backup, a sick worker, and a rotation that begins on a bad day.

use anyhow::{Context, Result, ensure};
use testbed::progress::say;

use crate::site::Site;
use crate::site::incidents::eventually;

const RESTORE: &str = "seedbed restore -f cluster.yaml";
const SEEN: &str = "kubectl get configmap mark -o jsonpath={.data.mark}";

/// Returns the name of a backup that has the mark.
fn back_up(site: &Site, mark: &str) -> Result<String> {
    site.run(&format!(
        "kubectl create configmap mark --from-literal mark={mark} --dry-run=client -o yaml | kubectl apply -f - && seedbed backup now"
    ))?;
    site.run(
        "kubectl -n clusters get etcdclusters.seedbed.dev prod -o jsonpath={.status.backup.last}",
    )
}

/// Ends a restore once its data is staged.
fn interrupt(site: &Site, backup: &str) -> Result<()> {
    let output = site.fails(&format!(
        "printf '%s\\n' 'lock the machines' 'preparing the data on server-'{{1,2,3}} >steps && \
         SEEDBED_TEST_STEPS=steps {RESTORE} --backup {backup} --yes"
    ))?;
    ensure!(
        output.contains("stopped after the step: back up the old cluster"),
        "{output}"
    );
    ensure!(leftovers(site)?.contains("/var/lib/etcd/restore"));
    Ok(())
}

fn leftovers(site: &Site) -> Result<String> {
    let list = "ls -d /var/lib/etcd/restore* /var/lib/seedbed-restore.json 2>/dev/null; true";
    (1..=3).map(|server| site.on(server, list)).collect()
}

pub fn interrupted_restore(site: &Site) -> Result<()> {
    let wrong = back_up(site, "wrong")?;
    let right = back_up(site, "right")?;
    back_up(site, "present")?;
    interrupt(site, &wrong)?;
    site.repairs("RestoreLeftOver", None)?;
    ensure!(leftovers(site)?.is_empty());

    interrupt(site, &wrong)?;
    site.fails(&format!("{RESTORE} --backup {right} </dev/null"))?;
    ensure!(site.run(SEEN)? == "present");
    say(&site.run(&format!("echo prod | {RESTORE} --backup {right}"))?);
    ensure!(site.run(SEEN)? == "right" && leftovers(site)?.is_empty());
    Ok(())
}

/// Both lost servers return at once, and would have a quorum of the old cluster.
pub fn restore_beside_a_sick_worker(site: &Site) -> Result<()> {
    let lost = [2, 3].map(|number| site.server(number));
    site.on(4, "systemctl stop kubelet")?;
    lost.iter().try_for_each(|server| server.power_off())?;
    let output = site.run(&format!("{RESTORE} --yes"))?;
    say(&output);
    let mut lines = output.lines();
    ensure!(lines.any(|line| line.contains("Not back yet") && line.contains("server-4")));

    lost.iter().try_for_each(|server| server.boot())?;
    for server in [2, 3] {
        eventually("the guard's veto", || {
            site.on(
                server,
                "journalctl -b -u kubelet | grep 'has gone on without it'",
            )
        })?;
    }
    site.up()?;
    site.awaits("{.status.etcdMembers}", "3/3")
}

pub fn lost_quorum_in_a_rotation(site: &Site) -> Result<()> {
    const ROTATE: &str = "seedbed rotate -f cluster.yaml --key ClusterCA --key Encryption";
    site.run(&format!(
        "cp $KUBECONFIG stolen && {ROTATE} --print >rotation.yaml && \
         kubectl -n clusters patch controlplanes.seedbed.dev prod --type merge --patch-file rotation.yaml"
    ))?;
    let survivor = eventually("a server to have the new keys", || {
        let has_them = |server: &u8| site.on(*server, "test -e /etc/seedbed/keys.json").is_ok();
        (1..=3).find(has_them).context("none has")
    })?;
    let lost = || (1..=3).filter(|server| *server != survivor);
    lost().try_for_each(|server| site.block(server, &["iifname eth0", "oifname eth0"]))?;
    eventually("the restore", || {
        site.run(&format!("{RESTORE} --yes"))
            .inspect(|output| say(output))
    })?;
    for (server, count) in lost().zip([2, 3]) {
        site.unblock(server)?;
        let members = "kubectl -n clusters get controlplanes.seedbed.dev prod --request-timeout 5s -o jsonpath={.status.etcdMembers}";
        site.until("its member", &format!("{members} | grep ^{count}/"))?;
    }

    site.until(
        "the Nodes",
        "kubectl wait nodes --all --for condition=Ready --timeout 5s",
    )?;
    say(&site.run(&format!("time {ROTATE} --yes"))?);
    site.fails("kubectl --kubeconfig stolen get nodes")?;
    let marks = r"{.metadata.annotations.seedbed\.dev/purged} {.status.backup.request}";
    let marks = site.run(&format!(
        "kubectl -n clusters get etcdclusters.seedbed.dev prod -o 'jsonpath={marks}'"
    ))?;
    ensure!(marks.contains("Z rotated-"), "{marks}");
    Ok(())
}
