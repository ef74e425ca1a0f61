//! `seedbed status -f` and `seedbed restore -f` on the README's cluster, after it has changed, with an application on it.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::{SignedDuration, Timestamp};
use seedbed::pki::issue::extend;
use seedbed::pki::{KeyPair, certificates_in_der, is_issued_by};
use testbed::checkout;
use testbed::machine::Machine;
use testbed::wait::block_until;

use crate::site::{Site, commands_of_the_readme, on_servers};
use crate::stage::{MACHINES_LIMIT, tell};
use crate::workloads::{application_works, found};

const BACKUPS: &str = "/var/lib/seedbed/agent/backups";

#[test]
fn one_command_repairs_a_lost_quorum() -> Result<()> {
    on_servers(4, "10.0.0.10", |site| {
        let [status, restore] = commands_of_the_manual()?;
        let restore = format!("{restore} --yes");
        found(site)?;
        refuses(site, &restore, "etcd has a quorum")?;
        refuses(site, "seedbed restore", "prod manages itself")?;
        replace_a_member(site)?;
        site.run("kubectl create configmap acknowledged")?;
        let [first, second, survivor, _] = &site.servers.servers[..] else {
            unreachable!()
        };
        // A follower writes its database within 100 ms.
        std::thread::sleep(Duration::from_secs(1));
        first.power_off()?;
        second.shell_output("systemctl stop kubelet && kill -KILL $(pidof etcd)")?;

        with_only_ssh(site, || {
            refuses(
                site,
                &format!("{restore} --lost server-2"),
                "still reach server-2",
            )?;
            second.power_off()?;
            let said = site.run(&format!("{status}; echo $?"))?;
            tell("rescue", &said);
            ensure!(
                said.contains("has lost its quorum")
                    && said.contains("seedbed restore -f")
                    && said.ends_with('2'),
                "{said}"
            );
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
            refuses(
                site,
                &format!("{restore} --state other --identity other/identity"),
                "other keys",
            )?;
            site.run("cp -r prod.seedbed colleague")?;
            interrupted(
                site,
                &format!("{restore} --lost server-1 --lost server-2"),
                |step| match step {
                    "lock the machines" => others_see_the_restore(site, &status, &restore),
                    "tell the agents of new certificates" => advises(site, &status, "Continue it:"),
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
        is_whole(site, &status)
    })
}

#[test]
fn backups_bring_back_old_data_and_a_cluster_that_has_lost_all_servers() -> Result<()> {
    on_servers(7, "10.0.0.10", |site| {
        let [status, restore] = commands_of_the_manual()?;
        found(site)?;
        ensure!(site.run(&status)?.contains("no backup is off the machines"));
        let newest = site.run(
            "kubectl create configmap saved >/dev/null && seedbed backup now 2>/dev/null | cut -d' ' -f2",
        )?;
        for server in &site.servers.servers[..3] {
            server.shell_output(&format!("test -s {BACKUPS}/{newest}/manifest.json"))?;
        }
        site.run("kubectl delete configmap saved")?;
        site.servers.servers[0].shell_output(&format!("for file in {BACKUPS}/*/snapshot*; do printf rot | dd of=$file bs=1 seek=999 conv=notrunc status=none; done"))?;

        with_only_ssh(site, || {
            timed(
                site,
                &format!("rm -r prod.seedbed && {restore} --backup latest --yes"),
            )
        })?;
        let ready = site.run("kubectl -n clusters get controlplanes.seedbed.dev prod -o jsonpath={.status.machines[*].apiServerReady}")?;
        ensure!(ready == "true true true", "API servers: {ready}");
        site.run("kubectl get configmap saved && seedbed backup verify prod --directory prod.seedbed/backups --backup $(ls prod.seedbed/backups)")?;
        is_whole(site, &status)?;

        with_only_ssh(site, || {
            site.run("seedbed backup now -f cluster.yaml --output offsite")
                .map(drop)
        })?;
        ensure!(
            site.run(&status)?
                .contains("the newest backup off the machines")
        );
        site.servers.servers[..3]
            .iter()
            .try_for_each(Machine::power_off)?;
        site.run(r"sed -i 's/10\.0\.0\.11/10.0.0.15/; s/10\.0\.0\.12/10.0.0.16/; s/10\.0\.0\.13/10.0.0.17/; s/server-1$/server-5/; s/server-2$/server-6/; s/server-3$/server-7/' cluster.yaml")?;
        with_only_ssh(site, || {
            refuses(site, &format!("{restore} --yes"), "--backup")?;
            interrupted(site, &format!("{restore} --backup offsite --yes"), |_| {
                Ok(())
            })
        })?;
        let nodes = site.run("kubectl get configmap saved >/dev/null && kubectl get nodes -o jsonpath={.items[*].metadata.name}")?;
        ensure!(nodes == "server-4 server-5 server-6 server-7", "{nodes}");
        is_whole(site, &status)
    })
}

#[test]
fn certificates_that_have_expired_while_the_cluster_was_off_are_renewed() -> Result<()> {
    on_servers(4, "10.0.0.10", |site| {
        let [status, restore] = commands_of_the_manual()?;
        found(site)?;
        let id =
            "kubectl -n clusters get etcdclusters.seedbed.dev prod -o jsonpath={.status.clusterID}";
        let (before, servers) = (site.run(id)?, &site.servers.servers);
        let mut cas = Vec::new();
        for name in ["ca", "etcd", "proxy"] {
            let get = format!("kubectl -n clusters get secret prod-{name} -o");
            let read = |end| {
                site.run(&format!(
                    r"{get} 'jsonpath={{.data.tls\.{end}}}' | base64 -d"
                ))
            };
            cas.push(KeyPair {
                certificate_pem: read("crt")?,
                key_pem: read("key")?.into(),
            });
        }
        for server in servers {
            let files = server.shell_output(
                "readlink -e /etc/kubernetes/*.conf /var/lib/kubelet/pki/*-current.pem $(find /etc/kubernetes /etc/seedbed -name '*.pem' -o -name '*.crt' ! -name '*ca.crt' ! -name 'ca-*'); true",
            )?;
            server.power_off()?;
            files
                .lines()
                .try_for_each(|file| expire(&server.file(file), &cas))?;
        }
        expire(
            &site.servers.laptop.file("/root/prod.seedbed/kubeconfig"),
            &cas,
        )?;
        servers.iter().try_for_each(Machine::boot)?;
        servers
            .iter()
            .try_for_each(|server| server.wait_booted(MACHINES_LIMIT))?;

        with_only_ssh(site, || {
            refuses(
                site,
                &status,
                "certificates have expired on server-1, server-2, server-3, server-4",
            )?;
            interrupted(site, &format!("{restore} --yes"), |_| Ok(()))
        })?;
        ensure!(site.run(id)? == before, "etcd was restored");
        is_whole(site, &status)?;
        nobody_is_locked_out(site, &cas)
    })
}

fn nobody_is_locked_out(site: &Site, cas: &[KeyPair]) -> Result<()> {
    let [_, up] = commands_of_the_readme()?;
    let opens = "age -d -i .config/seedbed/identity.txt prod.seedbed/keys.age >/dev/null";
    site.run(&format!("age-keygen -o ada 2>/dev/null && {up} --recipient $(age-keygen -y ada) && XDG_CONFIG_HOME=/root/b {up}"))?;
    site.run(&format!(
        "{opens} && age -d -i ada prod.seedbed/keys.age >/dev/null"
    ))?;
    expire(
        &site.servers.laptop.file("/root/prod.seedbed/kubeconfig"),
        cas,
    )?;
    site.fails("kubectl get nodes")?;
    for loss in [
        "true",
        "rm prod.seedbed/kubeconfig",
        "rm prod.seedbed/keys.age",
        "rm -r prod.seedbed",
    ] {
        site.run(&format!("{loss} && {up} && kubectl get nodes && {opens}"))?;
    }
    let said = site.fails(&format!("XDG_CONFIG_HOME=/root/b {up} --state empty"))?;
    ensure!(
        said.contains("--state") && !said.contains("reset"),
        "{said}"
    );
    ensure!(
        !site.servers.laptop.file("/root/empty/pki").exists(),
        "new keys were made"
    );
    Ok(())
}

/// Has the first certificate in a file end a minute ago, if one of `cas` has issued it.
fn expire(path: &std::path::Path, cas: &[KeyPair]) -> Result<()> {
    let text = fs::read_to_string(path)?;
    let embedded = text
        .split_once("client-certificate-data: ")
        .and_then(|(_, rest)| rest.lines().next());
    let pem = match embedded {
        Some(encoded) => String::from_utf8(STANDARD.decode(encoded)?)?,
        None => text
            .split_inclusive("-----END CERTIFICATE-----\n")
            .next()
            .unwrap_or_default()
            .to_owned(),
    };
    let der = certificates_in_der(&pem)?
        .into_iter()
        .next()
        .unwrap_or_default();
    let Some(ca) = cas
        .iter()
        .find(|ca| is_issued_by(&der, ca.certificate_pem.as_bytes()))
    else {
        return Ok(());
    };
    let expired = extend(
        ca,
        &der,
        Duration::from_secs(60),
        Timestamp::now() - SignedDuration::from_mins(2),
    )?;
    Ok(fs::write(
        path,
        match embedded {
            Some(encoded) => text.replace(encoded, &STANDARD.encode(expired)),
            None => text.replace(&pem, &expired),
        },
    )?)
}

/// The two lines that `docs/disaster-recovery.md` begins with.
fn commands_of_the_manual() -> Result<[String; 2]> {
    let page = fs::read_to_string(checkout().join("docs/disaster-recovery.md"))?;
    let block = page.split("```").nth(1).context("no commands")?;
    let lines = block
        .lines()
        .skip(1)
        .filter_map(|line| Some(line.split('#').next()?.trim().to_owned()));
    lines
        .collect::<Vec<_>>()
        .try_into()
        .ok()
        .context("not two commands")
}

/// So that the cluster has a past.
fn replace_a_member(site: &Site) -> Result<()> {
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

pub fn is_whole(site: &Site, status: &str) -> Result<()> {
    let up_to_date = r#"{.status.conditions[?(@.type=="UpToDate")].status}"#;
    site.awaits(
        &format!("{{.status.readyMachines}} {{.status.etcdMembers}} {up_to_date}"),
        "3/3 3/3 True",
    )?;
    block_until("a status without a fault", MACHINES_LIMIT, || {
        site.run(status)
    })?;
    application_works(site)?;
    let said = site.run("seedbed backup now")?;
    ensure!(!said.contains("missing"), "{said}");
    Ok(())
}

/// The laptop reaches the servers only through the jump host meanwhile.
fn with_only_ssh(site: &Site, work: impl FnOnce() -> Result<()>) -> Result<()> {
    site.run("ip address delete 10.0.0.4/24 dev eth0")?;
    let done = work();
    site.run("ip address add 10.0.0.4/24 dev eth0")?;
    done
}

fn refuses(site: &Site, line: &str, cause: &str) -> Result<()> {
    let said = site.fails(line)?;
    tell("rescue", &said);
    ensure!(said.contains(cause), "{line}:\n{said}");
    Ok(())
}

fn advises(site: &Site, status: &str, next: &str) -> Result<()> {
    let said = site.fails(status)?;
    ensure!(said.contains(next), "{said}");
    Ok(())
}

/// While a restore is interrupted that has stopped nothing. A running one would hold the lock on the state directory.
fn others_see_the_restore(site: &Site, status: &str, restore: &str) -> Result<()> {
    advises(site, status, "has lost its quorum")?;
    advises(
        site,
        &format!("flock prod.seedbed {status}"),
        "Wait for it.",
    )?;
    refuses(
        site,
        &format!("{restore} --state colleague"),
        "has been restoring",
    )
}

fn timed(site: &Site, line: &str) -> Result<()> {
    let began = Instant::now();
    tell(
        "rescue",
        &format!("{}\nafter {:.0?}", site.run(line)?, began.elapsed()),
    );
    Ok(())
}

/// Runs a command again and again, and has it end after one more step each time. `between` gets the name of that step.
fn interrupted(site: &Site, line: &str, between: impl Fn(&str) -> Result<()>) -> Result<()> {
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
