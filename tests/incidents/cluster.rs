//! The cluster that the steps share, and what healthy means. Machines are found by their records, so another process may have
//! started them.

use std::fs;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::{Value, json};
use testbed::application::{self, Since};
use testbed::machine::command_inside;
use testbed::progress::say;
use testbed::servers::Servers;
use testbed::wait::block_until;
use testbed::{StateDir, checkout, process};

pub const UP: &str = "seedbed up -f cluster.yaml";
/// After deletions, the warning about the quota stays until a compaction and a defragmentation, for up to 15 minutes.
const LIMIT: Duration = Duration::from_mins(16);
const MACHINES: [&str; 4] = ["server-1", "server-2", "server-3", "server-4"];
/// A database that fills quickly, and the shortest wait for a lost member.
const ETCD: &str = r#"  etcd:\n    nodeLoss: {timeout: 1m}\n    extraArgs: [{name: quota-backend-bytes, value: "67108864"}]\n"#;

pub struct Cluster {
    /// `None`: they outlive this test.
    _servers: Option<Servers>,
    state: StateDir,
}

impl Cluster {
    /// Founds the cluster, unless the `testbed` has it.
    pub fn open(testbed: Option<&str>) -> Result<Self> {
        let cluster = match testbed {
            None => {
                let state = StateDir::for_test("incidents")?;
                Self {
                    _servers: Some(Servers::start(&state, 4)?),
                    state,
                }
            }
            Some(name) => {
                if !process::recorded(&StateDir::named(name)?)?
                    .iter()
                    .any(|it| it.running)
                {
                    testbed::up::servers(name, 4, false)?;
                }
                Self {
                    _servers: None,
                    state: StateDir::existing(name)?.context("no such testbed")?,
                }
            }
        };
        if cluster.run("test -e application.json").is_err() {
            cluster.found()?;
        }
        cluster.is_healthy()?;
        Ok(cluster)
    }

    fn found(&self) -> Result<()> {
        let readme = fs::read_to_string(checkout().join("README.md"))?;
        let init = readme
            .lines()
            .find(|line| line.starts_with("seedbed init "));
        let init = init
            .context("no seedbed init")?
            .replace(" >", " --worker ubuntu@10.0.0.14 >");
        self.run(&format!(
            "test -e cluster.yaml || {{ {init} && fit-to-testbed cluster.yaml; }}"
        ))?;
        self.run(&format!(
            "grep -q '^  etcd:' cluster.yaml || sed -i 's/^  addons:/{ETCD}&/' cluster.yaml"
        ))?;
        self.up()?;
        let objects = application::objects();
        self.run(&format!(
            "tee application.json <<'END' | kubectl apply -f -\n{objects}\nEND"
        ))
        .map(drop)
    }

    fn attempt(&self, machine: &str, script: &str) -> Result<(bool, String)> {
        let all = process::recorded(&self.state)?;
        let record = all
            .iter()
            .find(|it| it.running && it.name == format!("machine-{machine}"));
        let script =
            format!("cd; export KUBECONFIG=/root/prod.seedbed/kubeconfig; exec 2>&1; {script}");
        let done =
            command_inside(record.context("it is off")?, &["bash", "-c", &script])?.output()?;
        Ok((
            done.status.success(),
            String::from_utf8_lossy(done.stdout.trim_ascii()).into_owned(),
        ))
    }

    fn succeeds(&self, machine: &str, script: &str) -> Result<String> {
        let (has_succeeded, said) = self.attempt(machine, script)?;
        ensure!(has_succeeded, "on {machine}, {script}:\n{said}");
        Ok(said)
    }

    /// Runs bash on the server with this number. Returns all that it has printed.
    pub fn on(&self, server: u8, script: &str) -> Result<String> {
        self.succeeds(&format!("server-{server}"), script)
    }

    /// The same on the laptop.
    pub fn run(&self, script: &str) -> Result<String> {
        self.succeeds("laptop", script)
    }

    pub fn fails(&self, script: &str) -> Result<String> {
        let (has_succeeded, said) = self.attempt("laptop", script)?;
        ensure!(!has_succeeded, "{script} has succeeded:\n{said}");
        say(&said);
        Ok(said)
    }

    pub fn up(&self) -> Result<()> {
        say(&self.run(UP)?);
        Ok(())
    }

    /// Waits until the first finding of a plain `seedbed status` has this `reason` and `server`. Returns the advised command.
    pub fn finds(&self, reason: &str, server: Option<u8>) -> Result<String> {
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
        self.run(command).inspect(|said| say(said))
    }

    /// For an incident that needs nothing but the advised command.
    pub fn repairs(&self, reason: &str, server: Option<u8>) -> Result<()> {
        self.follow(&self.finds(reason, server)?).map(drop)
    }

    fn status(&self) -> Result<Value> {
        let (_, said) = self.attempt("laptop", "seedbed status prod -o json")?;
        serde_json::from_str(&said).context(said)
    }

    /// Waits until a script succeeds on the laptop.
    pub fn awaits(&self, what: &str, script: &str) -> Result<()> {
        eventually(what, || self.run(script)).map(drop)
    }

    /// Has a server drop the packets that match any of these nftables expressions, in both directions.
    pub fn block(&self, server: u8, matches: &[&str]) -> Result<()> {
        let rules = matches.join(" drop; ");
        let [input, output] = ["input", "output"].map(|hook| {
            format!("chain {hook} {{ type filter hook {hook} priority 0; {rules} drop; }}")
        });
        self.on(
            server,
            &format!("nft 'table inet incident {{ {input}; {output}; }}'"),
        )
        .map(drop)
    }

    pub fn unblock(&self, server: u8) -> Result<()> {
        self.on(server, "nft delete table inet incident").map(drop)
    }

    /// The servers that have the virtual IP.
    pub fn holders(&self) -> Vec<u8> {
        let has_it = |server: &u8| {
            self.on(*server, "ip address show to 10.0.0.10")
                .is_ok_and(|said| !said.is_empty())
        };
        (1..=3).filter(has_it).collect()
    }

    /// Waits until the forwarder of the virtual IP has taken its clients from a `sick` server, on which it may have had none.
    pub fn clients_leave(&self, sick: u8, mut fault: impl FnMut() -> Result<()>) -> Result<()> {
        // Connections go to the API servers in turn, and an idle watch never ends by itself.
        self.run("for _ in 1 2 3 4 5 6; do timeout 60 kubectl get --raw '/api/v1/limitranges?watch=1' >/dev/null 2>&1 & sleep 0.3; done; sleep 1")?;
        let holder = self.holders().pop().context("nobody has the address")?;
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

    /// Checks that no Node but the `sick` ones turns NotReady during a step, and that two machines never hold the virtual IP.
    pub fn watched(&self, sick: &[u8], step: impl FnOnce() -> Result<()> + Send) -> Result<()> {
        let healthy: Vec<String> = (1..=4)
            .filter(|it| !sick.contains(it))
            .map(|it| format!("server-{it}"))
            .collect();
        let ready_since = format!(
            r#"kubectl get nodes {} -o 'jsonpath={{.items[*].status.conditions[?(@.type=="Ready")].lastTransitionTime}}'"#,
            healthy.join(" ")
        );
        let before = self.run(&ready_since)?;
        let mut most_holders = 0;
        scope(|scope| {
            let running = scope.spawn(step);
            while !running.is_finished() {
                most_holders = most_holders.max(self.holders().len());
                sleep(Duration::from_secs(1));
            }
            running
                .join()
                .map_err(|_| anyhow!("the step has panicked"))?
        })?;
        ensure!(most_holders < 2, "two machines had the virtual IP");
        let after = self.run(&ready_since)?;
        ensure!(
            healthy.is_empty() || before == after,
            "{healthy:?} were Ready since {before}, and now since {after}"
        );
        Ok(())
    }

    pub fn is_healthy(&self) -> Result<()> {
        block_until("a healthy cluster", LIMIT, || {
            self.without_failed_calls(|| {
                sleep(Duration::from_secs(5));
                let status = self.status()?;
                ensure!(status["health"] == "Healthy", "{}", status["findings"]);
                let pods = self.run("kubectl get pods -A --no-headers --field-selector status.phase!=Failed,status.phase!=Succeeded")?;
                let unready: Vec<&str> = pods.lines().filter(|pod| !pod.contains(" 1/1 ")).collect();
                ensure!(unready.is_empty(), "{unready:?}");
                Ok(())
            })
        })
    }

    /// Checks that every call of the application succeeds meanwhile.
    pub fn without_failed_calls(&self, work: impl FnOnce() -> Result<()>) -> Result<()> {
        let since = Since::now();
        work()?;
        let log = |machine| {
            self.succeeds(machine, &format!("tail -n 20000 {}", application::LOG))
                .unwrap_or_default()
        };
        since
            .calls_in(MACHINES.into_iter().map(|it| (it, log(it))))?
            .check_none_failed()
    }

    /// Takes back whatever a failed step may have left.
    pub fn clean_up(&self) -> Result<()> {
        for machine in MACHINES {
            self.attempt(machine, "nft delete table inet incident; rm -f /var/lib/etcd/filler; mv etcd.yaml /etc/kubernetes/manifests")?;
        }
        self.attempt("laptop", "kubectl delete validatingwebhookconfiguration,configmap,node -l incident --request-timeout 30s")?;
        self.up()?;
        self.is_healthy()
    }
}

/// Waits until `look` succeeds, and says how long that took.
pub fn eventually<T>(what: &str, look: impl FnMut() -> Result<T>) -> Result<T> {
    let began = Instant::now();
    let found = block_until(what, LIMIT, look)?;
    say(&format!("waited {:.0?} for {what}", began.elapsed()));
    Ok(found)
}
