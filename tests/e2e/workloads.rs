//! The README's cluster with a worker and an application, and what healthy means.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::{Result, ensure};
use testbed::application::{self, Journal, Since};
use testbed::wait::block_until;

use crate::site::{Site, commands_of_the_readme};
use crate::stage::{MACHINES_LIMIT, SEED_LIMIT, tell};

/// The README's first command, with a worker.
pub fn init_with_a_worker() -> Result<String> {
    let [init, _] = commands_of_the_readme()?;
    let init = init.replace(" >", " --worker ubuntu@10.0.0.14 >");
    Ok(format!("{init} && fit-to-testbed cluster.yaml"))
}

pub fn found(site: &Site) -> Result<()> {
    let ([_, up], init) = (commands_of_the_readme()?, init_with_a_worker()?);
    tell("workloads", &site.run(&format!("{init} && time {up}"))?);
    is_spread(site)?;
    start_application(site)
}

pub fn start_application(site: &Site) -> Result<()> {
    site.run(&format!(
        "kubectl apply -f - <<'END'\n{}\nEND",
        application::objects()
    ))?;
    application_works(site)?;
    // A call that began before the Service had its pods hangs until its timeout, and would count against what comes next.
    block_until("both clients to get through", MACHINES_LIMIT, || {
        let (since, mut working) = (Since::now(), 0);
        std::thread::sleep(Duration::from_secs(3));
        for server in &site.servers.servers {
            let calls = since.calls([server])?;
            working += usize::from(calls.count > calls.failed.len());
        }
        ensure!(working == 2, "{working} of 2");
        Ok(())
    })
}

/// Waits until its Deployments are ready, and all calls succeed for some seconds. Its StatefulSet must never have had two writers.
pub fn application_works(site: &Site) -> Result<()> {
    block_until("the application", MACHINES_LIMIT, || {
        let ready = site.run("kubectl get deployments web client --request-timeout=5s -o jsonpath={.items[*].status.readyReplicas}")?;
        ensure!(ready == "2 2", "ready: {ready}");
        let since = Since::now();
        std::thread::sleep(Duration::from_secs(5));
        since.calls(&site.servers.servers)?.check_none_failed()
    })?;
    Journal::read(site.state).check_one_writer()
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
    block_until("a healthy cluster", MACHINES_LIMIT, || {
        let status = site.json("seedbed status prod -o json")?;
        ensure!(status["health"] == "Healthy", "{}", status["findings"]);
        let cordoned =
            site.run("kubectl get nodes -o name --field-selector spec.unschedulable=true")?;
        ensure!(cordoned.is_empty(), "cordoned: {cordoned}");
        is_spread(site)
    })?;
    application_works(site)
}

/// Checks that the pod check runs, and has not blamed a Node within the lifetime of events.
pub fn no_pod_was_blamed(site: &Site) -> Result<()> {
    site.awaits(
        r#"{.status.conditions[?(@.type=="PodsWorking")].status}"#,
        "True",
    )?;
    let reasons = [
        "PodsCannotStart",
        "PodsCutOff",
        "ServicesUnreachable",
        "NamesUnresolved",
        "ServicesStale",
        "NamesStale",
    ];
    let events = site.run("kubectl -n clusters get events")?;
    let blamed = Vec::from_iter(
        events
            .lines()
            .filter(|event| reasons.iter().any(|reason| event.contains(reason))),
    );
    ensure!(blamed.is_empty(), "{blamed:#?}");
    Ok(())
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
