//! Asks machines that were set up why Kubernetes does not come up. This needs no API server.

use futures::future::join_all;

use super::facts::Facts;
use super::{Host, Ssh};
use crate::domain::{HostPort, untrusted};
use crate::reporter::say;

/// Why something has not happened yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cause {
    /// The machine.
    pub machine: String,
    pub text: String,
    /// What the program itself has said last.
    pub quote: Vec<String>,
}

impl Cause {
    pub(crate) fn new<'a>(
        machine: &str,
        text: &str,
        quote: impl IntoIterator<Item = &'a str>,
    ) -> Self {
        Self {
            machine: machine.to_owned(),
            text: untrusted(text, 600),
            quote: quote
                .into_iter()
                .take(3)
                .map(|line| untrusted(line, 400))
                .collect(),
        }
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        let quote = self
            .quote
            .iter()
            .map(|line| format!("{}: > {line}", self.machine));
        [format!("{}: {}", self.machine, self.text)]
            .into_iter()
            .chain(quote)
            .collect()
    }

    pub(crate) fn report(&self) {
        say(&self.machine, &self.text);
        for line in &self.quote {
            say(&self.machine, &format!("> {line}"));
        }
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
pub(crate) async fn causes(ssh: &Ssh, hosts: &[Host], ports: &[Port], has_api: bool) -> Vec<Cause> {
    let arguments: Vec<String> = ports.iter().map(Port::argument).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let asked = hosts.iter().map(async |host| {
        let session = ssh.connected(&host.destination)?;
        let lines = session.run(include_str!("trouble.sh"), &arguments, &[]);
        let facts = Facts::parse(lines.await.ok()?.iter().map(String::as_str));
        Some((host.name.as_str(), facts))
    });
    let machines: Vec<_> = join_all(asked).await.into_iter().flatten().collect();
    judge(&machines, ports, has_api)
}

fn judge(machines: &[(&str, Facts)], ports: &[Port], has_api: bool) -> Vec<Cause> {
    let should_answer = |port: &&Port| match &port.machine {
        None => has_api,
        Some(owner) => machines.iter().any(|(name, facts)| {
            // The virtual IP has the API server's port, too.
            let places = [port.at.to_string(), format!("*:{}", port.at.port)];
            name == owner && places.iter().any(|at| facts.has("listens", at))
        }),
    };
    let mut causes = Vec::new();
    for (name, facts) in machines {
        for unit in ["containerd", "kubelet"]
            .into_iter()
            .filter(|it| facts.is(it))
        {
            let text = format!("{unit} keeps exiting");
            causes.push(Cause::new(name, &text, facts.all(unit)));
        }
        let pull = facts.one("pull");
        causes.extend(pull.map(|why| Cause::new(name, "an image cannot be pulled", [why])));
        let crashes = facts.all("crash").filter_map(|line| line.split_once(' '));
        let crashes: Vec<_> = crashes.filter(|_| !has_api).collect();
        for lines in crashes.chunk_by(|a, b| a.0 == b.0).take(8) {
            let text = format!("pod {} keeps crashing", lines[0].0);
            causes.push(Cause::new(name, &text, lines.iter().map(|line| line.1)));
        }
        let silent = ports
            .iter()
            .filter(|it| facts.has("silent", &it.argument()));
        for port in silent.filter(should_answer) {
            let text = match &port.machine {
                Some(owner) => format!(
                    "{owner} listens at {}, but does not answer this machine; open that port in the firewalls between them",
                    port.at
                ),
                None => format!(
                    "the endpoint {} does not answer, although an API server is ready; check the load balancer or virtual IP",
                    port.at
                ),
            };
            causes.push(Cause::new(name, &text, []));
        }
    }
    causes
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
            let a = Facts::parse(["@silent 10.0.0.2 2380", "@silent api 6443"]);
            let causes = judge(&[("a", a), ("b", Facts::parse([of_b]))], &ports, has_api);
            causes.into_iter().map(|it| it.text).collect::<String>()
        };
        assert_eq!(found("", false), "");
        assert_eq!(found("@listens 10.0.0.10:2380", false), "");
        assert!(found("@listens 10.0.0.2:2380", false).starts_with("b listens at 10.0.0.2:2380"));
        assert!(found("", true).starts_with("the endpoint api:6443"));
    }
}
