//! The agent on machines.

use super::Checker;
use crate::crd;
use crate::crd::rules::{AGENT_PORT, ports_of_others};
use crate::domain::{Agent, Machine, show};

/// Checks `spec.agent`. The port must not be that of an API server on `machines`. `None`: there is no agent, or its settings
/// are wrong.
pub fn agent(
    checker: &mut Checker,
    given: Option<&crd::Agent>,
    machines: &[Machine],
) -> Option<Agent> {
    let given = given?;
    let port = match given.port {
        Some(port) => port_of(checker, port, machines),
        None => Some(AGENT_PORT),
    };
    let image = given.image.as_deref();
    let image = image.filter(|image| is_image(checker, image));
    if given.enabled != Some(true) {
        return None;
    }
    if given.image.is_none() {
        let message = "is missing, and the operator does not know its own; set it, or image.repository in the chart";
        checker.invalid("spec.agent.image", message);
    }
    if given.port.is_none() {
        checker.note_default("spec.agent.port", &AGENT_PORT);
    }
    Some(Agent {
        image: image?.to_owned(),
        port: port?,
    })
}

/// Refuses what cannot be an image. Only the registry knows which images exist.
fn is_image(checker: &mut Checker, text: &str) -> bool {
    let may_be = |byte: u8| byte.is_ascii_alphanumeric() || b"._:/@-".contains(&byte);
    let ok = text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.bytes().all(may_be)
        && text.len() <= 512;
    if !ok {
        let message = format!(
            "{} is not an image; write it as registry.example.net/seedbed:0.1.0",
            show(text)
        );
        checker.invalid("spec.agent.image", message);
    }
    ok
}

fn port_of(checker: &mut Checker, port: i32, machines: &[Machine]) -> Option<u16> {
    let path = "spec.agent.port";
    let port = checker.port(path, port)?;
    let of_an_api_server = machines.iter().any(|machine| machine.bind_port == port);
    if of_an_api_server || port == 6443 || ports_of_others().any(|other| other == port) {
        let message =
            format!("{port} is taken by another component; use {AGENT_PORT} or a free port");
        checker.invalid(path, message);
        return None;
    }
    Some(port)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::pki::fixture::control_plane;

    /// The resolved agent, and the problems.
    fn resolved(given: Value) -> (Option<Agent>, Vec<String>) {
        let given = serde_json::from_value(given).unwrap();
        let mut machines = control_plane(2).machines;
        machines[1].bind_port = 7443;
        let mut checker = Checker::default();
        let agent = agent(&mut checker, Some(&given), &machines);
        let (problems, _) = checker.finish();
        let problems = problems.iter().map(ToString::to_string);
        (agent, problems.collect())
    }

    #[test]
    fn an_agent_has_an_image_and_a_port_of_its_own() {
        let image = "registry.example.net:5000/seedbed@sha256:0123";
        let (agent, problems) = resolved(json!({"enabled": true, "image": image}));
        assert_eq!(problems, [""; 0]);
        let agent = agent.unwrap();
        assert_eq!((agent.image.as_str(), agent.port), (image, 10270));
        assert_eq!(resolved(json!({"image": image})), (None, Vec::new()));

        for (given, says) in [
            (json!({"enabled": true}), "spec.agent.image: is missing"),
            (json!({"image": "a b"}), "is not an image"),
            (json!({"image": "--privileged"}), "is not an image"),
            (json!({"image": "\u{1b}[2J"}), "is not an image"),
            (json!({"port": 0}), "spec.agent.port: 0 is out of range"),
            (json!({"port": 2379}), "2379 is taken"),
            (json!({"port": 6443}), "6443 is taken"),
            (json!({"port": 7443}), "7443 is taken"),
        ] {
            let (agent, problems) = resolved(given.clone());
            assert_eq!((agent, problems.len()), (None, 1), "{given}: {problems:?}");
            assert!(
                problems[0].contains(says) && problems[0].contains("; "),
                "{problems:?}"
            );
        }
    }
}
