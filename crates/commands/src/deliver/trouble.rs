//! Asks machines that were set up why Kubernetes does not come up. This needs no API server.

use std::collections::BTreeSet;

use futures::future::join_all;
use seedbed_core::domain::HostPort;
use seedbed_diagnosis::probes::Symptom;

use super::output::script_output;
use super::{Host, Ssh};

const SCRIPT: &str = include_str!("trouble.sh");

script_output! {
    /// Logs are only there for what fails.
    struct Trouble from SCRIPT {
        containerd_log: Vec<String> = "containerd",
        kubelet_log: Vec<String> = "kubelet",
        pull_log: Vec<String> = "pull",
        /// Each line with its pod.
        crash_logs: Vec<(String, String)> = "crash",
        listeners: BTreeSet<String> = "listens",
        silent_arguments: BTreeSet<String> = "silent",
    }
}

/// A port that machines have to reach.
pub(crate) struct Port {
    /// The machine that is to listen there. `None`: it is the endpoint, which works once an API server is ready.
    pub machine: Option<String>,
    pub at: HostPort,
}

impl Port {
    fn argument(&self) -> String {
        format!("{} {}", self.at.host, self.at.port)
    }
}

/// Asks the machines that are connected already, so that nobody is prompted and a dead machine delays nothing. With
/// `has_api`, what the API tells better is left out.
pub(crate) async fn symptoms(
    ssh: &Ssh,
    hosts: &[Host],
    ports: &[Port],
    has_api: bool,
) -> Vec<(String, Symptom)> {
    let arguments: Vec<String> = ports.iter().map(Port::argument).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let asked = hosts.iter().map(async |host| {
        let session = ssh.connected(&host.destination)?;
        let lines = session.run(SCRIPT, &arguments, &[]).await.ok()?;
        Some((host.name.as_str(), Trouble::parse(lines)))
    });
    let machines: Vec<_> = join_all(asked).await.into_iter().flatten().collect();
    judge(&machines, ports, has_api)
}

fn judge(machines: &[(&str, Trouble)], ports: &[Port], has_api: bool) -> Vec<(String, Symptom)> {
    let should_answer = |port: &Port| match &port.machine {
        None => has_api,
        Some(owner) => machines.iter().any(|(name, trouble)| {
            // The virtual IP has the API server's port, too.
            let places = [port.at.to_string(), format!("*:{}", port.at.port)];
            name == owner && places.iter().any(|at| trouble.listeners.contains(at))
        }),
    };
    let mut symptoms = Vec::new();
    for (name, trouble) in machines {
        let mut add = |symptom| symptoms.push(((*name).to_owned(), symptom));
        for (unit, log) in [
            ("containerd", trouble.containerd_log.clone()),
            ("kubelet", trouble.kubelet_log.clone()),
        ] {
            if !log.is_empty() {
                add(Symptom::Exits { unit, log });
            }
        }
        if !trouble.pull_log.is_empty() {
            add(Symptom::CannotPull(trouble.pull_log.clone()));
        }
        let crashes: Vec<_> = trouble.crash_logs.iter().filter(|_| !has_api).collect();
        for lines in crashes.chunk_by(|a, b| a.0 == b.0).take(8) {
            add(Symptom::Crashes {
                pod: lines[0].0.to_owned(),
                log: lines.iter().map(|line| line.1.to_owned()).collect(),
            });
        }
        for port in ports {
            let is_silent = trouble.silent_arguments.contains(&port.argument());
            match (port.machine.clone(), is_silent) {
                (owner, true) if should_answer(port) => add(Symptom::Blocked {
                    owner,
                    at: port.at.clone(),
                }),
                (Some(owner), false) if machines.iter().all(|(asked, _)| *asked != owner) => {
                    add(Symptom::Reaches(owner))
                }
                _ => {}
            }
        }
    }
    symptoms
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_port_is_a_cause_only_if_something_should_answer_there() {
        let port = |machine: Option<&str>, host: &str, port| Port {
            machine: machine.map(str::to_owned),
            at: HostPort {
                host: host.to_owned(),
                port,
            },
        };
        let ports = [port(Some("b"), "10.0.0.2", 2380), port(None, "api", 6443)];
        let found = |of_b: &str, has_api| {
            let a = Trouble::parse(["@silent 10.0.0.2 2380", "@silent api 6443"]);
            let causes = judge(&[("a", a), ("b", Trouble::parse([of_b]))], &ports, has_api);
            causes.into_iter().map(|it| it.1).collect::<Vec<_>>()
        };
        let blocked = |port: &Port| {
            [Symptom::Blocked {
                owner: port.machine.clone(),
                at: port.at.clone(),
            }]
        };
        assert_eq!(found("", false), []);
        assert_eq!(found("@listens 10.0.0.10:2380", false), []);
        assert_eq!(found("@listens 10.0.0.2:2380", false), blocked(&ports[0]));
        assert_eq!(found("", true), blocked(&ports[1]));
    }
}
