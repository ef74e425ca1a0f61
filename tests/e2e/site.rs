//! Plain servers with SSH, and a laptop from which a user runs Seedbed and kubectl.

pub mod incidents;

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::{Value, json};
use testbed::clients::{Load, Work};
use testbed::machine::Machine;
use testbed::servers::Servers;
use testbed::stage::check_up_to_date;
use testbed::wait::{Hopeless, block_until};
use testbed::{StateDir, netns, progress};

use crate::journey::Step;
use crate::manifest::{Edit, Manifest};
use crate::outcome::{CallLog, History, Manager, Observed};
use crate::stage::{MACHINES_LIMIT, tell};

pub const UP: &str = "seedbed up -f cluster.yaml";
/// For a manifest with removals or other marked changes. These tests have no terminal.
pub const UP_AGREED: &str = "seedbed up -f cluster.yaml --yes";
pub const PLANS: &str = "seedbed plan prod -n clusters && seedbed plan prod-workers -n clusters";
pub const KUBECONFIG: &str = "/root/prod.seedbed/kubeconfig";
/// The objects of `init`'s manifest, as kubectl names them.
pub const CONTROL_PLANE: &str = "controlplanes.seedbed.dev/prod";
pub const POOL: &str = "nodepools.seedbed.dev/prod-workers";

pub type OnSite = fn(&Site) -> Result<()>;
pub type Steps = &'static [Step<OnSite>];

pub struct Site<'a> {
    pub state: &'a StateDir,
    pub servers: Servers,
    pub history: History,
    virtual_ip: &'a str,
    /// The numbers of the servers whose Nodes may turn NotReady in the present step.
    sick: Mutex<BTreeSet<u8>>,
}

/// Runs a test on new servers. An error has their logs.
pub fn on_servers(
    count: u8,
    virtual_ip: &str,
    test: impl FnOnce(&Site) -> Result<()>,
) -> Result<()> {
    let state = &StateDir::for_test("servers")?;
    let site = Site {
        state,
        servers: Servers::start(state, count)?,
        history: History::default(),
        virtual_ip,
        sick: Mutex::default(),
    };
    test(&site).map_err(|error| anyhow!("{error:#}\n{}", site.report()))
}

/// The JSON that a command has printed. Notes on standard error come first.
pub fn json_in(said: &str) -> Result<Value> {
    let start = said.find("{\n").unwrap_or_default();
    serde_json::from_str(&said[start..]).with_context(|| said.to_owned())
}

impl Site<'_> {
    /// The server with this number, from 1.
    pub fn server(&self, number: usize) -> &Machine {
        &self.servers.servers[number - 1]
    }

    pub fn named(&self, name: &str) -> Result<&Machine> {
        let mut servers = self.servers.servers.iter();
        let found = servers.find(|server| server.name() == name);
        found.with_context(|| format!("there is no server {name:?}"))
    }

    /// Runs a line of bash on the laptop. Returns all that it has printed.
    pub fn run(&self, line: &str) -> Result<String> {
        let (has_succeeded, said) = self.attempt(line)?;
        ensure!(has_succeeded, "{line}:\n{said}");
        Ok(said)
    }

    pub fn fails(&self, line: &str) -> Result<String> {
        let (has_succeeded, said) = self.attempt(line)?;
        ensure!(!has_succeeded, "{line} has succeeded:\n{said}");
        Ok(said)
    }

    /// Checks that a command fails, and names each of these causes.
    pub fn refuses(&self, line: &str, names: &[&str]) -> Result<()> {
        let said = self.fails(line)?;
        let has_all = names.iter().all(|name| said.contains(name));
        ensure!(has_all, "{line} does not name {names:?}:\n{said}");
        Ok(())
    }

    pub fn attempt(&self, line: &str) -> Result<(bool, String)> {
        let script = format!("cd; export KUBECONFIG={KUBECONFIG}; exec 2>&1; {line}");
        let laptop = &self.servers.laptop;
        let done = laptop.command(&["bash", "-c", &script])?.output()?;
        let said = String::from_utf8_lossy(done.stdout.trim_ascii()).into_owned();
        Ok((done.status.success(), said))
    }

    /// What a command prints as JSON, whatever its exit code.
    pub fn json(&self, line: &str) -> Result<Value> {
        json_in(&self.attempt(line)?.1)
    }

    pub fn get(&self, object: &str) -> Result<Value> {
        self.json(&format!(
            "kubectl -n clusters get {object} --request-timeout=5s -o json"
        ))
    }

    /// A file in the laptop's working directory.
    pub fn home(&self, name: &str) -> PathBuf {
        self.servers.laptop.file("/root").join(name)
    }

    /// Writes an edited copy of `cluster.yaml`.
    pub fn write_manifest(&self, name: &str, edit: &Edit) -> Result<()> {
        let manifest = Manifest::read(&self.home("cluster.yaml"))?;
        manifest.edited(edit)?.write(&self.home(name))
    }

    /// Edits `cluster.yaml`.
    pub fn change(&self, edit: &Edit) -> Result<()> {
        self.write_manifest("cluster.yaml", edit)
    }

    /// Edits `cluster.yaml`, and applies it with kubectl.
    pub fn edit(&self, edit: &Edit) -> Result<()> {
        self.change(edit)?;
        self.run("kubectl apply -f cluster.yaml").map(drop)
    }

    /// Edits an object in the seed, and leaves the manifest as it is.
    pub fn patch(&self, object: &str, edit: &Edit) -> Result<()> {
        self.patch_in(KUBECONFIG, object, edit)
    }

    pub fn patch_in(&self, kubeconfig: &str, object: &str, edit: &Edit) -> Result<()> {
        let kubectl = format!("kubectl --kubeconfig {kubeconfig} -n clusters");
        let stored = self.json(&format!("{kubectl} get {object} -o json"))?;
        fs::write(self.home("patch.json"), edit.patch_for(&stored)?)?;
        self.run(&format!(
            "{kubectl} patch {object} --type json --patch-file patch.json"
        ))
        .map(drop)
    }

    /// Waits until these fields of the ControlPlane are as `wanted`.
    pub fn awaits(&self, fields: &str, wanted: &str) -> Result<()> {
        block_until(&format!("{fields} to be {wanted}"), MACHINES_LIMIT, || {
            let found = self.run(&format!(
                "kubectl -n clusters get {CONTROL_PLANE} --request-timeout=5s -o 'jsonpath={fields}'"
            ))?;
            ensure!(found == wanted, "{found}");
            Ok(())
        })
    }

    /// Waits until all machines of these objects run what their present specs say.
    pub fn awaits_rollouts(&self, objects: &[&str]) -> Result<()> {
        block_until("the rollouts", MACHINES_LIMIT, || {
            objects
                .iter()
                .try_for_each(|object| check_up_to_date(&self.get(object)?))
        })
    }

    /// Waits until three servers and a worker run this release of the kubelet, and `plan` has nothing left to do.
    pub fn awaits_kubelets(&self, version: &str) -> Result<()> {
        block_until("the upgrade", 2 * MACHINES_LIMIT, || {
            let found = self.run("kubectl get nodes -o jsonpath={..nodeInfo.kubeletVersion}")?;
            ensure!(found == [version; 4].join(" "), "{found}");
            self.run(PLANS).map(drop)
        })
    }

    /// Waits until the API servers and the addons have this release, too.
    pub fn awaits_release(&self, version: &str) -> Result<()> {
        self.awaits_kubelets(version)?;
        block_until("the API servers and the addons", MACHINES_LIMIT, || {
            self.run(&format!(
                "set -e; for n in 1 2 3; do kubectl --server https://10.0.0.1$n:6443 get --raw /version | grep {version}; done
                 kubectl -n kube-system get configmap kubeadm-config -o yaml | grep 'kubernetesVersion: {version}'
                 kubectl -n kube-system get daemonset kube-proxy -o wide | grep kube-proxy:{version}
                 kubectl -n kube-system rollout status daemonset/kube-proxy deployment/coredns --timeout 5s"
            ))
        })
        .map(drop)
    }

    /// Waits until the rollout of an object has failed. Returns the machine that got its old files back, and the cause.
    pub fn awaits_failure(&self, object: &str) -> Result<(&Machine, String)> {
        let plan = block_until("the rollout to fail", MACHINES_LIMIT, || {
            let mut found = self.get(object)?;
            let is_current =
                found["status"]["observedGeneration"] == found["metadata"]["generation"];
            // A pool keeps its generation when it inherits a setting, so it is up to date at first.
            ensure!(
                object == POOL || check_up_to_date(&found).is_err(),
                Hopeless("it has succeeded".to_owned())
            );
            let rollout = &mut found["status"]["rollout"];
            ensure!(is_current && rollout["phase"] == "Failed", "{rollout}");
            Ok(rollout["plan"].take())
        })?;
        let text = |field: &str| plan[field].as_str().with_context(|| plan.to_string());
        tell(text("takenBack")?, text("failure")?);
        Ok((self.named(text("takenBack")?)?, text("failure")?.to_owned()))
    }

    /// Waits until `seedbed status` has a finding with this reason, about this machine or none. Returns the advised command.
    pub fn finds(&self, reason: &str, machine: Option<&Machine>) -> Result<String> {
        let machine = json!(machine.map(Machine::name));
        block_until(&format!("the finding {reason}"), MACHINES_LIMIT, || {
            let findings = self.json("seedbed status prod -o json")?["findings"].take();
            let mut all = findings.as_array().into_iter().flatten();
            let found = all.find(|it| it["reason"] == reason && it["machine"] == machine);
            let found = found.with_context(|| findings.to_string())?;
            Ok(found["command"].as_str().unwrap_or_default().to_owned())
        })
    }

    /// Starts clients of the API on the laptop.
    pub fn load(&self, work: &[Work]) -> Result<Load> {
        let laptop = &self.servers.laptop;
        Load::begin(
            self.state,
            &laptop.file(KUBECONFIG),
            Some(laptop.namespace()),
            work,
        )
    }

    /// The README's cluster, which is its own seed.
    pub fn observed(&self) -> Observed<'_> {
        self.observed_with(KUBECONFIG, self.seedbed("prod"))
    }

    /// The seed that kubectl reaches, for a ControlPlane with a preset.
    pub fn seedbed<'a>(&self, control_plane: &'a str) -> Manager<'a> {
        Manager::Seedbed {
            seed: self.servers.laptop.file(KUBECONFIG),
            control_plane,
            has_preset: true,
        }
    }

    /// `kubeconfig` is a path on the laptop.
    pub fn observed_with<'a>(&'a self, kubeconfig: &str, manager: Manager<'a>) -> Observed<'a> {
        let laptop = &self.servers.laptop;
        Observed {
            state: self.state,
            history: &self.history,
            netns: Some(laptop.namespace()),
            kubeconfig: laptop.file(kubeconfig),
            manager,
            call_logs: self.servers.servers.iter().map(CallLog::of).collect(),
        }
    }

    /// The machines that are on, and have the virtual IP.
    fn with_virtual_ip(&self) -> Result<Vec<&Machine>> {
        let mut holders = Vec::new();
        for server in self.servers.servers.iter().filter(|server| server.is_on()) {
            let mut ip = netns::command(Some(server.namespace()), "ip");
            let shown = progress::output(ip.args(["address", "show", "to", self.virtual_ip]))?;
            holders.extend((!shown.trim().is_empty()).then_some(server));
        }
        Ok(holders)
    }

    /// The machine that has the virtual IP. Two are a failure.
    pub fn holder(&self) -> Result<&Machine> {
        let mut holders = self.with_virtual_ip()?;
        ensure!(
            holders.len() < 2,
            Hopeless("two machines have the address".to_owned())
        );
        holders.pop().context("no machine has the address")
    }

    /// Checks that two machines never have the virtual IP meanwhile.
    pub fn with_one_holder(&self, work: impl FnOnce() -> Result<()>) -> Result<()> {
        if self.virtual_ip.is_empty() {
            return work();
        }
        let (working, done) = mpsc::channel::<()>();
        std::thread::scope(|scope| {
            let watching = scope.spawn(move || {
                while done.recv_timeout(Duration::from_secs(1)) == Err(RecvTimeoutError::Timeout) {
                    // Twice, because the address can move from one machine to the next during a look.
                    let holders = self.with_virtual_ip()?;
                    let names = Vec::from_iter(holders.iter().map(|holder| holder.name()));
                    ensure!(
                        names.len() < 2 || self.with_virtual_ip()?.len() < 2,
                        "{names:?} had the virtual IP at once"
                    );
                }
                Ok(())
            });
            let result = work();
            drop(working);
            result.and(watching.join().expect("the watcher does not panic"))
        })
    }

    /// Waits until the API answers at the virtual IP on another machine.
    pub fn moves_away_from(&self, machine: &Machine) -> Result<()> {
        let began = Instant::now();
        block_until("another holder", MACHINES_LIMIT, || {
            ensure!(self.holder()?.name() != machine.name(), "it is still there");
            self.run("kubectl get --raw /readyz --request-timeout=2s")
        })?;
        tell(
            "servers",
            &format!("the API answers after {:.0?}", began.elapsed()),
        );
        Ok(())
    }

    /// What a person would look at after a failure.
    fn report(&self) -> String {
        let look = format!(
            "seedbed status; kubectl -n clusters get {CONTROL_PLANE} --request-timeout=5s -o jsonpath={{.status}}; \
             kubectl get pods -A -o wide --request-timeout=5s; kubectl -n seedbed-system logs deployment/seedbed --tail=150 --request-timeout=5s"
        );
        let mut text = self.attempt(&look).unwrap_or_default().1;
        for server in &self.servers.servers {
            for unit in ["kubelet", "seedbed-virtual-ip"] {
                let (name, tail) = (server.name(), server.journal_tail(unit));
                text += &format!("\n--- {unit} of {name}\n{tail}");
            }
        }
        text
    }
}
