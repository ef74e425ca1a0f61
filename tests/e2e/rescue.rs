//! `seedbed status -f` and `seedbed restore -f` on the README's cluster, after it has changed, with an application on it.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use testbed::checkout;
use testbed::machine::Machine;
use testbed::wait::block_until;

use crate::manual::commands_of_the_rescue;
use crate::operate::metrics;
use crate::site::{Site, json_in};
use crate::stage::{MACHINES_LIMIT, tell};
use crate::workloads::application_works;

const ADVISED: &str = "seedbed restore -f cluster.yaml";

pub fn lost_quorum(site: &Site) -> Result<()> {
    let [status, restore] = commands_of_the_rescue()?;
    let restore = format!("{restore} --yes");
    replace_a_member(site)?;
    site.run("kubectl create configmap acknowledged")?;
    let [first, second, survivor, ..] = &site.servers.servers[..] else {
        unreachable!()
    };
    // A follower writes its database within 100 ms.
    std::thread::sleep(Duration::from_secs(1));
    first.power_off()?;
    second.shell_output("systemctl stop kubelet && kill -KILL $(pidof etcd)")?;

    with_only_ssh(site, || {
        site.refuses(
            &format!("{restore} --lost server-2"),
            &["still reach server-2"],
        )?;
        second.power_off()?;
        site.run(&format!("{status}; test $? = 2"))?;
        let foreign = checkout().join("tests/formats/3");
        fs::create_dir(site.servers.laptop.file("/root/other"))?;
        for (from, to) in [
            ("prod.seedbed/keys.age", "keys.age"),
            ("identity.txt", "identity"),
        ] {
            fs::copy(
                foreign.join(from),
                site.servers.laptop.file(&format!("/root/other/{to}")),
            )?;
        }
        site.refuses(
            &format!("{restore} --state other --identity other/identity"),
            &["other keys"],
        )?;
        site.run("cp -r prod.seedbed colleague")?;
        interrupted(
            site,
            &format!("{restore} --lost server-1 --lost server-2"),
            |step| match step {
                "lock the machines" => others_see_the_restore(site, &status, &restore),
                "tell the agents of new certificates" => {
                    first_finding(site, &status, "Restoring", ADVISED)
                }
                _ => Ok(()),
            },
        )
    })?;
    ensure!(
        survivor
            .shell_output("ls -d /var/lib/etcd/member.* | wc -l")?
            .trim()
            == "1",
        "etcd was founded more than once"
    );
    site.run("kubectl get configmap acknowledged")?;
    turn_on_together(&site.servers.servers[..2])?;
    is_whole(site, &status)?;
    metrics::are_served(site)
}

/// Checks that a `status` command fails, the reason of its first finding, and what that advises: a command, or else a sentence.
fn first_finding(site: &Site, status: &str, reason: &str, advice: &str) -> Result<()> {
    let first = &json_in(&site.fails(&format!("{status} -o json"))?)?["findings"][0];
    let advised = first["command"].as_str().or(first["advice"].as_str());
    ensure!(
        first["reason"] == reason && advised == Some(advice),
        "{first}"
    );
    Ok(())
}

/// So that the cluster has a past.
pub fn replace_a_member(site: &Site) -> Result<()> {
    site.run("echo server-3 | seedbed reset server-3 --return && seedbed deliver prod server-3 -n clusters --yes")?;
    site.awaits("{.status.readyMachines} {.status.etcdMembers}", "3/3 3/3")?;
    Ok(())
}

/// Two lost servers are a majority of the old cluster. Until Seedbed has stopped it, its API may answer, with a status from before
/// the loss in which all is well.
pub fn turn_on_together(lost: &[Machine]) -> Result<()> {
    lost.iter().try_for_each(Machine::boot)?;
    block_until("the old data to be moved aside", MACHINES_LIMIT, || {
        let is_aside = |server: &Machine| {
            server
                .shell_output("ls -d /var/lib/etcd/member.*")
                .map(drop)
        };
        lost.iter().try_for_each(is_aside)
    })
}

pub fn serves_again(site: &Site, status: &str) -> Result<()> {
    let up_to_date = r#"{.status.conditions[?(@.type=="UpToDate")].status}"#;
    site.awaits(
        &format!("{{.status.readyMachines}} {{.status.etcdMembers}} {up_to_date}"),
        "3/3 3/3 True",
    )?;
    block_until("a status without a fault", MACHINES_LIMIT, || {
        site.run(status)
    })?;
    application_works(site)
}

/// It serves again, and every server takes a backup.
pub fn is_whole(site: &Site, status: &str) -> Result<()> {
    serves_again(site, status)?;
    let said = site.run("seedbed backup now")?;
    ensure!(!said.contains("missing"), "{said}");
    Ok(())
}

/// The laptop reaches the servers only through the jump host meanwhile.
pub fn with_only_ssh(site: &Site, work: impl FnOnce() -> Result<()>) -> Result<()> {
    site.run("ip address delete 10.0.0.4/24 dev eth0")?;
    let done = work();
    site.run("ip address add 10.0.0.4/24 dev eth0")?;
    done
}

/// While a restore is interrupted that has stopped nothing. A running one would hold the lock on the state directory.
fn others_see_the_restore(site: &Site, status: &str, restore: &str) -> Result<()> {
    first_finding(site, status, "LostQuorum", ADVISED)?;
    first_finding(
        site,
        &format!("flock prod.seedbed {status}"),
        "Restoring",
        "wait for it",
    )?;
    site.refuses(
        &format!("{restore} --state colleague"),
        &["has been restoring"],
    )
}

/// Runs a command again and again, and has it end after one more step each time. `between` gets the name of that step.
pub fn interrupted(site: &Site, line: &str, between: impl Fn(&str) -> Result<()>) -> Result<()> {
    site.run("rm -f steps")?;
    for run in 0..32 {
        let (has_ended, said) = site.attempt(&format!("SEEDBED_TEST_STEPS=steps {line}"))?;
        tell("rescue", &said);
        if has_ended {
            ensure!(run > 3, "it was interrupted only {run} times");
            return Ok(());
        }
        between(
            said.rsplit_once("stopped after the step: ")
                .with_context(|| said.clone())?
                .1,
        )?;
    }
    anyhow::bail!("{line} does not end")
}
