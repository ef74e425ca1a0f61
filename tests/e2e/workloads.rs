//! The README's cluster with a worker and an application, and what healthy means.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use anyhow::{Result, ensure};
use testbed::application::Since;
use testbed::wait::block_until;

use crate::manifest::Edit;
use crate::manual::commands_of_the_readme;
use crate::outcome::RECOVERY_LIMIT;
use crate::site::Site;
use crate::stage::{SEED_LIMIT, tell};

/// The README's first command, with a worker.
pub fn init_with_a_worker() -> Result<String> {
    let [init, _] = commands_of_the_readme()?;
    let init = init.replace(" >", " --worker ubuntu@10.0.0.14 >");
    Ok(format!("{init} && fit-to-testbed cluster.yaml"))
}

pub fn found(site: &Site) -> Result<()> {
    site.run(&init_with_a_worker()?)?;
    come_up(site)
}

pub fn found_with(site: &Site, edit: &Edit) -> Result<()> {
    site.run(&init_with_a_worker()?)?;
    site.change(edit)?;
    come_up(site)
}

fn come_up(site: &Site) -> Result<()> {
    let [_, up] = commands_of_the_readme()?;
    tell("workloads", &site.run(&format!("time {up}"))?);
    is_spread(site)?;
    start_application(site)?;
    // `up` does not wait for the pods of the pod check, and a step would count their start as a restart.
    site.observed().check()
}

pub fn start_application(site: &Site) -> Result<()> {
    site.observed().start_application()
}

pub fn application_works(site: &Site) -> Result<()> {
    site.observed().awaits_application()
}

/// Runs a step on a cluster that is its own seed, and then the shared check.
pub fn checked(site: &Site, step: impl FnOnce(&Site) -> Result<()>) -> Result<()> {
    site.with_one_holder(|| {
        step(site)?;
        awaits_status(site)?;
        site.observed().check()
    })
}

/// Checks that every call of the application succeeds meanwhile.
pub fn without_failed_calls<T>(site: &Site, work: impl FnOnce() -> Result<T>) -> Result<()> {
    let since = Since::now();
    work()?;
    since.calls(&site.servers.servers)?.check_none_failed()
}

/// CoreDNS and the operator each run on two machines.
fn is_spread(site: &Site) -> Result<()> {
    for pods in ["kube-system -l k8s-app=kube-dns", "seedbed-system"] {
        let nodes = site.run(&format!("kubectl get pods -n {pods} -o jsonpath={{.items[*].spec.nodeName}} | xargs -n 1 | sort -u"))?;
        ensure!(nodes.lines().count() > 1, "{pods} is only on {nodes}");
    }
    Ok(())
}

pub fn is_healthy(site: &Site) -> Result<()> {
    awaits_status(site)?;
    site.observed().awaits_health()
}

/// `seedbed status` also looks at the operator, and from the laptop.
fn awaits_status(site: &Site) -> Result<()> {
    block_until("a healthy status", RECOVERY_LIMIT, || {
        let status = site.json("seedbed status prod -o json")?;
        ensure!(status["health"] == "Healthy", "{}", status["findings"]);
        is_spread(site)
    })
}

/// The IDs of etcd's members.
pub fn members(site: &Site) -> Result<String> {
    site.run(
        "kubectl -n clusters get etcdclusters.seedbed.dev prod -o jsonpath={.status.members[*].id}",
    )
}

/// What runs: the processes that listen on the servers, such as `server-1 etcd`, and the containers of pods that are not static.
/// Each has its ID.
pub struct Running(BTreeSet<(String, String)>);

impl Running {
    pub fn on(site: &Site) -> Result<Self> {
        let mut lines = site.run(
            r#"kubectl get pods -A -l tier!=control-plane,seedbed.dev/pod-check!=start -o 'jsonpath={range .items[*]}{.metadata.name},{..containerStatuses[*].containerID}{"\n"}{end}'"#,
        )?;
        for server in site.servers.servers.iter().filter(|it| it.is_on()) {
            let name = server.name();
            lines += &server.shell_output(&format!(
                r#"echo; ss -Hltnp | sed -n 's/.*(("\([^"]*\)",pid=\([0-9]*\).*/{name} \1,\2/p'"#
            ))?;
        }
        let pairs = lines.lines().filter_map(|line| line.split_once(','));
        Ok(Self(
            pairs
                .map(|(name, id)| (name.to_owned(), id.to_owned()))
                .collect(),
        ))
    }

    /// The names of a program on the servers with these numbers.
    pub fn of_each(program: &str, servers: RangeInclusive<u8>) -> Vec<String> {
        servers
            .map(|number| format!("server-{number} {program}"))
            .collect()
    }

    /// Checks that the `expected` processes have restarted since, and no other ones, unless their names begin as is `allowed`.
    /// Controller managers and schedulers may restart with an API server: a leader exits if its API server is away for too long.
    pub fn check_restarted(
        &self,
        site: &Site,
        expected: &[String],
        allowed: &[&str],
    ) -> Result<()> {
        let now = block_until("everything to run", SEED_LIMIT, || {
            let now = Self::on(site)?;
            let runs = |name: &String| now.0.iter().any(|(other, _)| other == name);
            ensure!(expected.iter().all(runs), "one of {expected:?} does not");
            Ok(now)
        })?;
        let may_restart = |name: &str| {
            let (machine, program) = name.split_once(' ').unwrap_or_default();
            let follows = ["kube-controller", "kube-scheduler"].contains(&program);
            allowed.iter().any(|start| name.starts_with(start))
                || follows && expected.contains(&format!("{machine} kube-apiserver"))
        };
        let ended = self.0.difference(&now.0).map(|(name, _)| name);
        let ended = BTreeSet::from_iter(ended.filter(|name| !may_restart(name)));
        ensure!(
            ended == BTreeSet::from_iter(expected),
            "restarted: {ended:?}"
        );
        Ok(())
    }
}
