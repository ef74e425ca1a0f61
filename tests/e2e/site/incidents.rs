//! What steps need to break something on the README's cluster, and to follow the advice of `seedbed status`.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::progress::say;
use testbed::wait::block_until;

use super::{CONTROL_PLANE, Site, UP, UP_AGREED};
use crate::outcome::RECOVERY_LIMIT;

impl Site<'_> {
    /// Allows the Nodes of these servers to turn NotReady in the present step, and their pods to fail.
    pub fn may_lose(&self, servers: &[u8]) {
        self.sick.lock().unwrap().extend(servers);
        self.history.breaks_pods();
    }

    /// Runs bash on the server with this number. Returns what it has printed.
    pub fn on(&self, server: u8, script: &str) -> Result<String> {
        let script = format!("cd; {script}");
        let output = self.server(server.into()).exec(&["bash", "-c", &script])?;
        Ok(output.trim().to_owned())
    }

    pub fn up(&self) -> Result<()> {
        say(&self.run(UP_AGREED)?);
        Ok(())
    }

    /// Waits until the first finding of a plain `seedbed status` has this `reason` and `server`. Returns the advised command.
    pub fn finds_first(&self, reason: &str, server: Option<u8>) -> Result<String> {
        let machine = json!(server.map(|number| format!("server-{number}")));
        let mut earlier = Value::Null;
        eventually(reason, || {
            let first = self.status()?["findings"][0].clone();
            if first["message"] != earlier {
                earlier = first["message"].clone();
                say(&format!("first finding: {first}"));
            }
            ensure!(
                first["reason"] == reason && first["machine"] == machine,
                "{earlier}"
            );
            Ok(first["command"].as_str().unwrap_or_default().to_owned())
        })
    }

    /// Runs an advised command as it is.
    pub fn follow(&self, command: &str) -> Result<String> {
        ensure!(!command.is_empty(), "no command was advised");
        // A person would answer its question.
        let command = if command == UP { UP_AGREED } else { command };
        self.run(command).inspect(|output| say(output))
    }

    /// For an incident that needs nothing but the advised command.
    pub fn repairs(&self, reason: &str, server: Option<u8>) -> Result<()> {
        self.follow(&self.finds_first(reason, server)?).map(drop)
    }

    fn status(&self) -> Result<Value> {
        self.json("seedbed status prod -o json")
    }

    /// Waits until a script succeeds on the laptop.
    pub fn until(&self, what: &str, script: &str) -> Result<()> {
        eventually(what, || self.run(script)).map(drop)
    }

    /// Has a server drop the packets that match any of these nftables expressions, in both directions.
    pub fn block(&self, server: u8, matches: &[&str]) -> Result<()> {
        self.block_at(server, &["input", "output"], matches)
    }

    pub fn block_at(&self, server: u8, hooks: &[&str], matches: &[&str]) -> Result<()> {
        let rules = matches.join(" drop; ");
        let chain =
            |hook| format!("chain {hook} {{ type filter hook {hook} priority 0; {rules} drop; }};");
        let chains = String::from_iter(hooks.iter().map(chain));
        self.on(server, &format!("nft 'table inet incident {{ {chains} }}'"))
            .map(drop)
    }

    pub fn unblock(&self, server: u8) -> Result<()> {
        self.on(server, "nft delete table inet incident").map(drop)
    }

    /// The numbers of the servers that have the virtual IP.
    pub fn holders(&self) -> Result<Vec<u8>> {
        let holders = self.with_virtual_ip()?.into_iter();
        holders
            .map(|server| Ok(server.name().trim_start_matches("server-").parse()?))
            .collect()
    }

    /// Waits until the forwarder of the virtual IP has taken its clients from a `sick` server, on which it may have had none.
    pub fn clients_leave(&self, sick: u8, mut fault: impl FnMut() -> Result<()>) -> Result<()> {
        // Connections go to the API servers in turn, and an idle watch never ends by itself.
        self.run("for _ in 1 2 3 4 5 6; do timeout 60 kubectl get --raw '/api/v1/limitranges?watch=1' >/dev/null 2>&1 & sleep 0.3; done; sleep 1")?;
        let holder = self.holders()?.pop().context("nobody has the address")?;
        let list = format!(
            "ss -Htnp state established dst 10.0.0.1{sick}:6443 | awk '/\"virtual-ip\"/ {{ print $3 }}'"
        );
        let before = self.on(holder, &list)?;
        fault()?;
        let began = Instant::now();
        eventually("clients to leave", || {
            // Its probes and its election keep a connection each.
            let left = self
                .on(holder, &list)?
                .lines()
                .filter(|one| before.contains(one))
                .count();
            ensure!(
                left <= 2 && left < before.lines().count(),
                "{left} are left"
            );
            Ok(())
        })?;
        ensure!(
            began.elapsed() < Duration::from_secs(40),
            "a Node would be NotReady by now"
        );
        Ok(())
    }

    /// Checks that only the Nodes that the `work` may lose turn NotReady.
    pub fn keeping_nodes_ready(&self, work: impl FnOnce() -> Result<()>) -> Result<()> {
        let ready_since = || {
            self.run(r#"kubectl get nodes server-{1,2,3,4} -o 'jsonpath={.items[*].status.conditions[?(@.type=="Ready")].lastTransitionTime}'"#)
        };
        let before = ready_since()?;
        work()?;
        let after = ready_since()?;
        let sick = std::mem::take(&mut *self.sick.lock().unwrap());
        for (server, (before, after)) in (1..).zip(before.split(' ').zip(after.split(' '))) {
            ensure!(
                before == after || sick.contains(&server),
                "server-{server} was Ready since {before}, and now since {after}"
            );
        }
        Ok(())
    }

    /// The status of a condition of the ControlPlane.
    pub fn condition(&self, name: &str) -> Result<String> {
        self.run(&format!(
            r#"kubectl -n clusters get {CONTROL_PLANE} -o 'jsonpath={{.status.conditions[?(@.type=="{name}")].status}}'"#
        ))
    }
}

/// Waits until `look` succeeds, and says how long that took.
pub fn eventually<T>(what: &str, look: impl FnMut() -> Result<T>) -> Result<T> {
    let began = Instant::now();
    let found = block_until(what, RECOVERY_LIMIT, look)?;
    say(&format!("waited {:.0?} for {what}", began.elapsed()));
    Ok(found)
}
