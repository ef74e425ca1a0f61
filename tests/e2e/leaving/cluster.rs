//! `examples/ha.yaml` in a seed with the delivery, and the application on it.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::application::Journal;
use testbed::checkout;
use testbed::machine::Machine;
use testbed::stage::condition_of;
use testbed::wait::block_until;

use crate::edits;
use crate::manifest::{Base, Edit, Manifest};
use crate::outcome::Observed;
use crate::separate_seed::{add_the_delivery, make_seed};
use crate::site::{POOL, Site};
use crate::stage::{MACHINES_LIMIT, SEED_LIMIT};

pub const WORKER: &str = "w-6";

pub struct Cluster<'a> {
    pub site: &'a Site<'a>,
}

/// The entry of a machine in a spec. Its name ends with the number of its server.
pub fn entry(name: &str) -> Value {
    json!({"name": name, "address": format!("10.0.0.1{}", number(name))})
}

fn number(name: &str) -> usize {
    let (_, number) = name.rsplit_once('-').expect("a name with a number");
    number.parse().expect("a number")
}

impl<'a> Cluster<'a> {
    /// Makes a seed of the server with this number, and in it a cluster of `cp-1` to `cp-3`.
    pub fn found(site: &'a Site<'a>, seed: u8) -> Result<Self> {
        make_seed(site, seed)?;
        add_the_delivery(site)?;
        let manifest = site.servers.laptop.file("/root/cluster.yaml");
        fs::copy(checkout().join("examples/ha.yaml"), manifest)?;
        site.run("fit-to-testbed cluster.yaml")?;
        let cluster = Self { site };
        site.edit(&edits::short_loss_timeout())?;
        cluster.awaits_voters(&["cp-1", "cp-2", "cp-3"])?;
        site.awaits("{.status.health}", "Healthy")?;
        site.run("kubectl -n clusters get secret prod-kubeconfig -o jsonpath={.data.value} | base64 -d >prod.kubeconfig")?;
        cluster.observed().start_application()?;
        cluster.observed().check()?;
        Ok(cluster)
    }

    /// Does nothing if the worker is there. Steps with five servers go without it, because two cores are hardly enough for those.
    pub fn add_worker(&self) -> Result<()> {
        Manifest::default()
            .edited(&with_worker())?
            .write(&self.site.home("pool.yaml"))?;
        self.site.run("kubectl apply -f pool.yaml")?;
        self.awaits_health(POOL)
    }

    pub fn machine(&self, name: &str) -> &'a Machine {
        self.site.server(number(name))
    }

    /// Runs kubectl in the cluster.
    pub fn kubectl(&self, arguments: &str) -> Result<String> {
        self.site.run(&format!(
            "kubectl --kubeconfig prod.kubeconfig --request-timeout=10s {arguments}"
        ))
    }

    pub fn apply(&self, object: &Value) -> Result<()> {
        self.kubectl(&format!("apply -f - <<'END'\n{object}\nEND"))
            .map(drop)
    }

    pub fn list(&self, servers: &[impl AsRef<str>], replicas: usize) -> Result<()> {
        self.site.edit(&with_servers(servers, replicas))
    }

    /// The machines of etcd's voters, in the order of their names.
    pub fn voters(&self) -> Result<Vec<String>> {
        let voters = self.site.run(
            r#"kubectl -n clusters get etcdclusters.seedbed.dev prod -o 'jsonpath={.status.members[?(@.role=="Voter")].machine}'"#,
        )?;
        let mut voters = Vec::from_iter(voters.split(' ').map(str::to_owned));
        voters.sort();
        Ok(voters)
    }

    /// The first server that does not vote.
    pub fn free_server(&self) -> Result<String> {
        let voters = self.voters()?;
        let mut names = (1..).map(|number| format!("cp-{number}"));
        names
            .find(|name| !voters.contains(name))
            .context("no server is free")
    }

    /// Waits until exactly these machines vote, and their API servers are ready.
    pub fn awaits_voters(&self, machines: &[impl AsRef<str>]) -> Result<()> {
        let mut wanted = Vec::from_iter(machines.iter().map(AsRef::as_ref));
        wanted.sort_unstable();
        block_until(&format!("{wanted:?} to vote"), MACHINES_LIMIT, || {
            let voters = self.voters()?;
            ensure!(voters == wanted, "{voters:?}");
            Ok(())
        })?;
        let count = wanted.len();
        self.site.awaits(
            "{.status.readyMachines} {.status.etcdMembers}",
            &format!("{count}/{count} {count}/{count}"),
        )
    }

    /// Waits until the row of a machine in `status.outOfService` of an object passes a `check`.
    pub fn awaits_row(
        &self,
        object: &str,
        name: &str,
        what: &str,
        check: impl Fn(&Value) -> bool,
    ) -> Result<()> {
        block_until(&format!("{name} to be {what}"), MACHINES_LIMIT, || {
            let status = self.site.get(object)?["status"].take();
            let mut rows = status["outOfService"].as_array().into_iter().flatten();
            ensure!(
                rows.any(|row| row["name"] == name && check(row)),
                "{} {}",
                status["outOfService"],
                status["findings"]
            );
            Ok(())
        })
    }

    /// Waits until a machine has left, and checks that it has no Node, runs nothing, and has no key.
    pub fn awaits_quiet(&self, object: &str, name: &str) -> Result<()> {
        self.awaits_row(object, name, "gone", |row| row["stage"] == "Left")?;
        ensure!(
            self.kubectl(&format!("get node {name} --ignore-not-found"))?
                .is_empty()
        );
        block_until(&format!("{name} to be quiet"), SEED_LIMIT, || {
            let left = self.machine(name).shell_output(
                "systemctl is-active kubelet seedbed-virtual-ip seedbed-erase | grep -x active
                 find /sys/fs/cgroup -path '*kubepods*' -name cgroup.procs -exec cat {} +
                 find /etc/kubernetes /etc/seedbed /var/lib/kubelet /var/lib/seedbed -type f ! -path '*/agent/backups/*'; true",
            )?;
            ensure!(left.trim().is_empty(), "{left}");
            Ok(())
        })
    }

    /// Waits until the StatefulSet writes on a Node that passes a `check`.
    pub fn awaits_writer(&self, check: impl Fn(&str) -> bool) -> Result<()> {
        block_until("the writer", MACHINES_LIMIT, || {
            let journal = Journal::read(self.site.state);
            ensure!(
                journal.last_writer().is_some_and(&check),
                "it is on {:?}",
                journal.last_writer()
            );
            Ok(())
        })
    }

    pub fn move_writer_to(&self, node: &str) -> Result<()> {
        let others = format!("-l kubernetes.io/hostname!={node}");
        self.kubectl(&format!("cordon {others}"))?;
        self.kubectl("delete pod writer-0 --wait=false")?;
        block_until("the writer's new pod", SEED_LIMIT, || {
            let found = self.kubectl(
                "get pod writer-0 -o jsonpath={.spec.nodeName}{.metadata.deletionTimestamp}",
            )?;
            ensure!(found == node, "{found}");
            Ok(())
        })?;
        self.kubectl(&format!("uncordon {others}"))?;
        self.awaits_writer(|writer| writer == node)
    }

    pub fn awaits_health(&self, object: &str) -> Result<()> {
        block_until(&format!("{object} to be healthy"), MACHINES_LIMIT, || {
            let found = self.site.get(object)?;
            let status = &found["status"];
            let is_current = status["observedGeneration"] == found["metadata"]["generation"];
            let is_well =
                condition_of(&found, "Ready") == Some("True") && status["health"] == "Healthy";
            ensure!(is_current && is_well, "{}", status["findings"]);
            Ok(())
        })
    }

    pub fn observed(&self) -> Observed<'a> {
        self.site
            .observed_with("/root/prod.kubeconfig", self.site.seedbed("prod"))
    }

    pub fn is_healthy(&self) -> Result<()> {
        self.observed().awaits_health()
    }
}

pub fn with_worker() -> Edit {
    Edit::of(Base::Example).with_object(json!({
        "apiVersion": "seedbed.dev/v1alpha1", "kind": "NodePool", "metadata": {"name": "prod-workers", "namespace": "clusters"},
        "spec": {"controlPlaneRef": {"name": "prod"}, "machines": [entry(WORKER)]},
    }))
}

fn with_servers(servers: &[impl AsRef<str>], replicas: usize) -> Edit {
    let machines = Vec::from_iter(servers.iter().map(|name| entry(name.as_ref())));
    Edit::of(Base::Example).spec(json!({"machines": machines, "replicas": replicas}))
}

validate![
    with_worker(),
    with_servers(&["cp-1", "cp-2", "cp-3", "cp-4"], 3)
];
