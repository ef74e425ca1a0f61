//! One finding for each broken machine. Its failing pods and what it says over SSH become the evidence.

use kube::ResourceExt;
use seedbed_core::builtin;
use seedbed_core::conditions::AVAILABLE;
use seedbed_core::crd::{FailingPod, MachineConfig};
use seedbed_core::domain::NodeName;
use seedbed_core::objects::ledger::is_restored;

use super::facts::Facts;
use super::finding::{Cause, Finding};
use super::leaving::Owner;
use super::machine::{Machine, State};
use super::shell::{Shell, is_script};
use super::{addons, delivery, pods};
use crate::probes::Symptom;
use crate::probes::{Port, Probes, Service};
use crate::{Phase, Tone, is_false, joined};

const ETCD_LOG: &str = r#""sudo sh -c 'tail -n 40 /var/log/pods/*/etcd/*.log'""#;
const API_SERVER_LOG: &str = r#""sudo sh -c 'tail -n 40 /var/log/pods/*/kube-apiserver/*.log'""#;
const KUBELET_LOG: &str = "sudo journalctl -u kubelet -n 30";

pub(super) fn of_machines(facts: &Facts<'_>, machines: &[Machine<'_>]) -> Vec<Finding> {
    let mut loose = of_programs(facts);
    let mut found = Vec::new();
    for machine in machines {
        let mut own: Vec<_> = loose
            .extract_if(.., |it| it.machine.as_deref() == Some(machine.name))
            .collect();
        match machine.state {
            // A network plugin that fails keeps its Node from being Ready.
            State::Broken(Cause::NodeNotReady) if !own.is_empty() => found.append(&mut own),
            State::Broken(cause)
                if cause.is_of_pods() && own.iter().any(|it| it.cause == Cause::PodFailing) =>
            {
                found.append(&mut own);
            }
            State::Broken(cause) => {
                let evidence = own
                    .iter()
                    .flat_map(|it| [&it.message].into_iter().chain(&it.evidence));
                let finding = of_fault(&facts.shell, machine, cause);
                found.push(with_way_out(facts, machine, finding).because(evidence));
            }
            State::Unreachable => {
                let name = machine.name;
                let finding =
                    Finding::new(Cause::MachineDown, format!("{name} is down or cut off"));
                found.push(with_way_out(facts, machine, finding.on(name)));
            }
            State::Changing | State::Leaving if !facts.probes.is_overdue => {}
            State::Joining
                if facts.phase != Phase::Starting
                    && machine.member.is_some()
                    && !facts.probes.is_overdue =>
            {
                found.extend(own.into_iter().filter(|it| it.cause != Cause::PodFailing));
            }
            _ => found.append(&mut own),
        }
    }
    // A firewall on a broken machine also keeps it from reaching the others.
    if found.iter().any(|it| it.cause == Cause::MemberUnhealthy) {
        found.retain(|it| it.cause != Cause::PortBlocked);
    }
    found.extend(loose);
    if lacks_network(facts, machines) && found.iter().all(|it| it.cause == Cause::NodeNotReady) {
        let finding = Finding::new(Cause::NoNetwork, "no Node is Ready")
            .because(["spec.addons lists no network plugin"]);
        let advice =
            "install a network plugin (CNI). If the cluster has one, read the Nodes' conditions";
        found = vec![finding.advise(
            advice,
            facts.shell.kubectl_in_workload(&["describe", "nodes"]),
        )];
    }
    let groups = machines
        .chunk_by(|a, b| a.pool.map(|it| &it.metadata.name) == b.pool.map(|it| &it.metadata.name));
    found.extend(groups.flat_map(|group| of_blank_machines(facts, group)));
    let has_no_api = is_false(facts.view.conditions(), AVAILABLE) && facts.phase == Phase::Degraded;
    for finding in &mut found {
        let is_about = |machine: &&Machine<'_>| finding.machine.as_deref() == Some(machine.name);
        match machines.iter().find(is_about) {
            Some(machine) if !machine.is_server => finding.is_concern = true,
            Some(Machine {
                state: State::Broken(_),
                ..
            }) if has_no_api => finding.severity = Tone::Critical,
            _ => {}
        }
    }
    found
}

/// Says how to declare a machine gone, unless its agent shows that it is alive.
fn with_way_out(facts: &Facts<'_>, machine: &Machine<'_>, finding: Finding) -> Finding {
    let may_be_dead = finding.cause == Cause::MachineDown
        || (finding.cause == Cause::NodeNotReady && machine.agent.is_none());
    if !may_be_dead {
        return finding;
    }
    let owner = machine.pool.map_or_else(
        || Owner::of_control_plane(&facts.view.control_plane),
        Owner::of_pool,
    );
    owner.with_way_out(finding, machine, &facts.shell)
}

/// What is wrong with pods and services, whatever the state of their machines.
fn of_programs(facts: &Facts<'_>) -> Vec<Finding> {
    let reported = facts
        .view
        .status()
        .into_iter()
        .flat_map(|it| &it.failing_pods);
    let reported = reported.filter(|pod| {
        facts
            .probes
            .pods
            .iter()
            .all(|(seen, _)| seen.name != pod.name)
    });
    let seen = facts.probes.pods.iter().map(|(pod, log)| (pod, &log[..]));
    let mut found = of_symptoms(&facts.probes.symptoms);
    for (pod, log) in seen.chain(reported.map(|pod| (pod, &[][..]))) {
        let finding = of_pod(pod, log, &facts.shell);
        found.push(addons::attribute(facts, &pod.namespace, &pod.name, finding));
    }
    if facts.expects_restarts() {
        found.retain(|it| !matches!(it.cause, Cause::PodFailing | Cause::AddonUnready));
    }
    found
}

/// The `machines` are those of the control plane, or of one pool.
fn of_blank_machines(facts: &Facts<'_>, machines: &[Machine<'_>]) -> Vec<Finding> {
    let own = &facts.view.control_plane;
    let (resource, object, config, has_old_disks) = match machines[0].pool {
        Some(pool) => (
            "nodepools",
            pool.name_any(),
            &pool.spec.machine_config,
            false,
        ),
        None => (
            "controlplanes",
            own.name_any(),
            &own.spec.machine_config,
            is_restored(facts.view.etcd_cluster()),
        ),
    };
    let due = due_for_set_up(facts, machines);
    let mut found = delivery::of_machines(
        machines,
        &format!("{resource}.seedbed.dev/{object}"),
        &facts.shell,
    );
    found.extend(unprovisioned(
        due,
        &object,
        config.as_ref(),
        has_old_disks,
        &facts.shell,
    ));
    found
}

fn lacks_network(facts: &Facts<'_>, machines: &[Machine<'_>]) -> bool {
    !builtin::may_have_network(&facts.view.control_plane.spec)
        && machines.iter().all(|it| it.state != State::Serving)
        && machines
            .iter()
            .any(|it| it.state == State::Broken(Cause::NodeNotReady))
}

pub(super) fn of_fault(shell: &Shell<'_>, machine: &Machine<'_>, cause: Cause) -> Finding {
    let name = machine.name;
    let finding = match cause {
        Cause::MachineDown => {
            let parts = [
                machine.is_server.then_some("API server"),
                machine.member.map(|_| "etcd member"),
                machine.pool.map(|_| "kubelet"),
                machine.agent.map(|_| "agent"),
            ];
            let silent = joined(parts.into_iter().flatten());
            Finding::new(cause, format!("{name} is down or cut off"))
                .because(silent.map(|parts| format!("there is no answer from its {parts}")))
                .advise(
                    "bring back the machine or the route to it, or replace it in spec.machines and apply that",
                    shell.up(),
                )
        }
        _ if let Some(fault) = machine.node_fault.filter(|_| cause.is_of_pods()) => {
            pods::finding(shell, fault, Some(machine))
        }
        _ => {
            of_static_pods(shell, machine, cause).unwrap_or_else(|| of_host(shell, machine, cause))
        }
    };
    delivery::explain(finding.on(name), machine)
}

fn of_port(machine: &Machine<'_>, service: Service) -> Option<&'static str> {
    match machine.port(service)? {
        Port::Refuses => Some("its port refuses connections"),
        Port::Hangs => Some("it accepts connections, but does not answer"),
        Port::Answers | Port::Silent => None,
    }
}

/// A fault of etcd or the API server. `None`: the `cause` is another one.
fn of_static_pods(shell: &Shell<'_>, machine: &Machine<'_>, cause: Cause) -> Option<Finding> {
    let name = machine.name;
    let new = |message: String| Finding::new(cause, message);
    let ssh = |command| shell.ssh(machine.destination, command);
    let of_member = machine.member.and_then(|it| it.message.as_deref());
    let edits = machine
        .drift
        .iter()
        .map(|path| format!("{path} was edited on the machine"));
    Some(match cause {
        Cause::DiskFull => new(format!("the disk of {name} is full"))
            .because([of_member.unwrap_or("its Node reports DiskPressure")])
            .advise(
                "free some space, and then restart the kubelet",
                ssh("sudo systemctl restart kubelet"),
            ),
        Cause::MemberDamaged => new(format!("etcd's data on {name} is damaged"))
            .because(["etcd keeps exiting there, although its files are as rendered and its disk has room"])
            .because(of_member)
            .advise(
                "Seedbed replaces the member as etcd.nodeLoss allows. To follow that",
                shell.seedbed("explain"),
            ),
        Cause::MemberDamagedAgain => new(format!("etcd's data on {name} is damaged again"))
            .because(["Seedbed has replaced its member once within a week"])
            .advise(
                "check the disk. Then erase the machine, so that it can join again",
                shell.reset(name),
            ),
        Cause::MemberDown => new(format!("etcd on {name} does not answer"))
            .because(of_port(machine, Service::Etcd).or(of_member))
            .because(edits)
            .advise("read its log", ssh(ETCD_LOG)),
        Cause::MemberUnhealthy => new(format!("etcd on {name} is not healthy"))
            .because(of_member)
            .advise(
                "check that it reaches its peers at port 2380, and read its log",
                ssh(ETCD_LOG),
            ),
        Cause::ApiServerDown => new(format!("the API server on {name} is not ready"))
            .because(of_port(machine, Service::ApiServer).or(machine.message))
            .because(edits)
            .advise(
                "the kubelet restarts it. If that does not help, read its log",
                ssh(API_SERVER_LOG),
            ),
        _ => return None,
    })
}

/// A fault of the kubelet, its Node or the agent, which `seedbed up` repairs.
fn of_host(shell: &Shell<'_>, machine: &Machine<'_>, cause: Cause) -> Finding {
    let name = machine.name;
    let new = |message: String| Finding::new(cause, message);
    let finding = match cause {
        Cause::KubeletDown => new(format!("the kubelet on {name} is down")).because(
            of_port(machine, Service::Kubelet)
                .or(Some("the machine answers, but its kubelet does not")),
        ),
        Cause::NodeMissing => new(format!("{name} has no Node"))
            .because(["the Node was deleted, or the kubelet cannot register it"]),
        Cause::AgentDown => {
            let last_seen = machine.agent.and_then(|agent| agent.last_seen.as_ref());
            new(format!("the agent on {name} is down"))
                .because(of_port(machine, Service::Agent))
                .because(last_seen.map(|time| format!("the operator last reached it at {time}")))
        }
        _ => {
            let of_node = machine.node.and_then(|it| it.unready.as_deref());
            new(format!("Node {name} is not Ready")).because(of_node.or(machine.message))
        }
    };
    let is_over_ssh = machine
        .pool
        .is_none_or(|it| is_script(it.spec.machine_config.as_ref()));
    match shell.up().filter(|_| is_over_ssh) {
        _ if machine.is_cordoned => finding
            .because(["its Node is cordoned, so Seedbed leaves the machine alone"])
            .advise(
                "when your work on it is done",
                shell.kubectl_in_workload(&["uncordon", name]),
            ),
        Some(up) => finding.advise("repair the machine over SSH", up),
        None if matches!(cause, Cause::KubeletDown | Cause::NodeMissing) => finding.advise(
            "see why with journalctl -u kubelet, and restart the kubelet",
            shell.ssh(machine.destination, "sudo systemctl restart kubelet"),
        ),
        None => finding.advise(
            "read the kubelet's log",
            shell.ssh(machine.destination, KUBELET_LOG),
        ),
    }
}

/// One finding for the machines of one `object` that are `due` to be set up.
pub(super) fn unprovisioned<'a>(
    due: impl Iterator<Item = &'a Machine<'a>>,
    object: &str,
    config: Option<&MachineConfig>,
    has_old_disks: bool,
    shell: &Shell<'_>,
) -> Option<Finding> {
    // Others may have written the status, and these names end up in commands.
    let due =
        due.filter(|machine| machine.name.parse::<NodeName>().is_ok() && !machine.is_delivered());
    let (names, secrets): (Vec<_>, Vec<_>) =
        due.map(|machine| (machine.name, machine.secret)).unzip();
    let mut finding = Finding::new(
        Cause::AwaitingMachines,
        format!("{} must be set up", joined(names.iter().copied())?),
    );
    if let [only] = names[..] {
        finding = finding.on(only);
    }
    if !is_script(config) {
        let secrets = joined(secrets.into_iter().flatten());
        finding = finding.because(secrets.map(|names| format!("the user data is in {names}")));
    }
    let deliver = || shell.deliver(object, &names);
    let (how, command) = match is_script(config) {
        true if let Some(up) = shell.up() => ("do that over SSH", Some(up)),
        true => (
            "unless the seed has a delivery, do that over SSH",
            Some(deliver()),
        ),
        false => ("boot each machine with the user data in its Secret", None),
    };
    let first = match has_old_disks {
        true => {
            "a machine that has its disk from before the restore only has to be turned on. \
                 Otherwise, "
        }
        false => "",
    };
    Some(finding.advise(format!("{first}{how}"), command))
}

/// Machines that run another cluster are never named, not even one that is off.
pub(crate) fn due_for_set_up<'a>(
    facts: &Facts<'_>,
    machines: &'a [Machine<'a>],
) -> impl Iterator<Item = &'a Machine<'a>> + use<'a> {
    let takes_servers = matches!(
        facts.phase,
        Phase::AwaitingMachines
            | Phase::Starting
            | Phase::Changing
            | Phase::Degraded
            | Phase::Ready
    );
    machines.iter().filter(move |machine| {
        machine.state == State::Unprovisioned && (takes_servers || !machine.is_server)
    })
}

/// What pods and machines say themselves. That needs no status, so it also works while a cluster is founded.
pub fn of_probes(probes: &Probes, shell: &Shell<'_>) -> Vec<Finding> {
    let mut found = of_symptoms(&probes.symptoms);
    found.extend(probes.pods.iter().map(|(pod, log)| of_pod(pod, log, shell)));
    found
}

fn of_pod(pod: &FailingPod, log: &[String], shell: &Shell<'_>) -> Finding {
    let FailingPod {
        namespace,
        name,
        node,
        message,
        crashing_container,
    } = pod;
    let finding = Finding::new(Cause::PodFailing, format!("pod {name} on {node} {message}"))
        .on(node)
        .because(quoted(log));
    let pod = format!("pod/{name}");
    match crashing_container {
        Some(container) => finding.advise(
            "read its log",
            shell.kubectl_in_workload(&["-n", namespace, "logs", &pod, "-c", container]),
        ),
        None => finding.advise(
            "read its events",
            shell.kubectl_in_workload(&["-n", namespace, "describe", &pod]),
        ),
    }
}

pub(super) fn of_symptoms(symptoms: &[(String, Symptom)]) -> Vec<Finding> {
    let mut found: Vec<Finding> = Vec::new();
    for (name, symptom) in symptoms {
        let new = |cause, message: String, log: &[String]| {
            Finding::new(cause, message).on(name).because(quoted(log))
        };
        let finding = match symptom {
            Symptom::Exits { unit, log } => new(
                Cause::ServiceFailing,
                format!("{unit} keeps exiting on {name}"),
                log,
            ),
            Symptom::CannotPull(log) => new(
                Cause::ImageMissing,
                format!("{name} cannot pull an image"),
                log,
            ),
            Symptom::Crashes { pod, log } => new(
                Cause::PodFailing,
                format!("pod {pod} on {name} keeps crashing"),
                log,
            ),
            Symptom::Blocked {
                owner: Some(owner),
                at,
            } => Finding::new(
                Cause::PortBlocked,
                format!("{owner} listens at {at}, but does not answer {name}"),
            )
            .on(owner)
            .advise("open that port in the firewalls between them", None),
            Symptom::Blocked { owner: None, at } => Finding::new(
                Cause::PortBlocked,
                format!("the endpoint {at} does not answer {name}"),
            )
            .because(["an API server is ready"])
            .advise("check the load balancer or the virtual IP", None),
            Symptom::Reaches(_) => continue,
        };
        // Every machine reports the same closed port.
        if !found.iter().any(|it| {
            [it.cause, finding.cause] == [Cause::PortBlocked; 2] && it.machine == finding.machine
        }) {
            found.push(finding);
        }
    }
    found
}

fn quoted(log: &[String]) -> impl Iterator<Item = String> {
    log.iter()
        .take(3)
        .map(|line| format!("> {}", seedbed_core::domain::untrusted(line, 400)))
}
