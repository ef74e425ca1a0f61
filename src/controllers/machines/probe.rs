//! Asks machines what they have and what they serve.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kube::Resource;
use seedbed_core::bounds::Bound;
use seedbed_core::domain::KubeVersion;
use seedbed_core::domain::{HostPort, NodeName, untrusted};
use seedbed_core::machine::{Account, Accounts, DeviationKind, MachinePod, Wanted};
use seedbed_core::rollout::group::{GroupMachine, MachineGroup, Role};
use seedbed_core::rollout::{ANSWER_PERIOD, MachineAnswers, ServedCertificates, TlsServer};

use super::agents::server;
use super::served::{self, ETCD_PORTS, Installation, KUBELET_PORT, Port, Question};
use super::status::told;
use super::{Driver, MachineMemory};
use crate::node_steps::until_deadline;

/// How long the report of an agent is used if there is no time to ask for another one.
const REPORT_PERIOD: Duration = Duration::from_secs(3600);

/// What the agent of each machine should find; empty without agents. Every rendering makes a new `Arc`.
pub type Desired = Arc<BTreeMap<NodeName, Wanted>>;

/// What agents have reported, compared with what their machines should have had then.
pub(super) struct Reports {
    desired: Desired,
    accounts: Accounts,
}

/// What the roles of machines do not tell about their TLS servers.
#[derive(Default)]
pub struct Servers<'a> {
    /// The certificates of the CAs of API servers and of etcd members.
    pub cluster_ca: Option<&'a str>,
    pub etcd_ca: Option<&'a str>,
    /// Further servers that can be reached from outside, with their ports.
    pub exposed: Vec<(TlsServer, u16)>,
    /// No server is asked, and what the status says of its certificate stands.
    pub are_put_off: bool,
}

impl MachineMemory {
    /// How long ago all agents were asked.
    pub fn age_of_reports(&self, now: Duration) -> Duration {
        self.asked.age(now)
    }
}

impl<K: Resource<DynamicType = ()> + Sync> Driver<'_, K> {
    /// Compares what agents report with the `desired` files. Asks those of machines that are `changing`, or Ready without an answer,
    /// each time, and all others once per [`ANSWER_PERIOD`]. Does not know yet what machines serve.
    pub async fn ask_agents(
        &self,
        group: &MachineGroup<'_>,
        desired: &Desired,
        changing: &(dyn Fn(&NodeName) -> bool + Sync),
    ) -> MachineAnswers {
        let (memory, now) = (self.memory, self.context.clock.monotonic());
        let mut answers = MachineAnswers {
            attempts: (*memory.attempts(now)).clone(),
            watched: memory.watched.note(now),
            ..MachineAnswers::default()
        };
        let Some(trust) = self.trust else {
            return answers;
        };
        let before = memory.reports.get(now, REPORT_PERIOD);
        let before = before.filter(|reports| Arc::ptr_eq(&reports.desired, desired));
        let before = before.as_ref().map(|reports| &reports.accounts);
        let is_recent = before.is_some() && memory.asked.get(now, ANSWER_PERIOD).is_some();
        let (mut calls, mut asks_all) = (Vec::new(), true);
        for machine in &group.machines {
            // Only its Node has the address of a worker.
            let is_there = machine.role != Role::Worker || machine.has_joined();
            let Some(wanted) = machine.desired.filter(|_| is_there) else {
                continue;
            };
            let (name, is_changing) = (machine.name, changing(machine.name));
            let last = before.and_then(|before| before.get(name));
            answers
                .agents
                .extend(last.map(|last| (name.clone(), last.clone())));
            // Its agent is probably about to start.
            let is_awaited =
                !last.is_some_and(Result::is_ok) && machine.node.is_some_and(|node| node.is_ready);
            if is_recent && !is_changing && !is_awaited {
                asks_all = false;
                continue;
            }
            let has_answered = !is_changing && last.is_some_and(Result::is_ok);
            calls.push(async move {
                let report = async {
                    let (agent, context) = (server(group, machine)?, self.context);
                    let asked = trust.account(&agent, has_answered, name, wanted, group, context);
                    asked.await
                };
                (name.clone(), as_kept(machine, report.await))
            });
        }
        if calls.is_empty() && is_recent {
            return answers;
        }
        let new = until_deadline(calls, &self.context.clock).await;
        answers.agents.extend(new);
        let reports = Reports {
            desired: Arc::clone(desired),
            accounts: answers.agents.clone(),
        };
        memory.reports.put(Arc::new(reports), now);
        if asks_all {
            memory.asked.put(Arc::new(()), now);
        }
        answers
    }

    /// The oldest release of the API servers whose agents have answered, whether or not these servers run. `None`: one does not
    /// say, or has the manifest that it should have.
    pub async fn other_api_server_version(&self, group: &MachineGroup<'_>) -> Option<KubeVersion> {
        let manifest = MachinePod::ApiServer.manifest();
        let mut versions = Vec::new();
        for (machine, account) in group
            .machines
            .iter()
            .filter_map(|one| Some((one, one.account()?)))
        {
            account
                .deviations
                .iter()
                .find(|file| file.path == manifest)?;
            let agent = server(group, machine).ok()?;
            let client = self
                .trust?
                .client(&agent, true, group.namespace, self.context);
            let report = client.await.ok()?.report().await.ok()?;
            versions.push(report.host?.api_server_version?);
        }
        versions.into_iter().min()
    }

    /// When the certificates that machines serve expire, as far as that is known.
    pub async fn served_certificates(
        &self,
        group: &MachineGroup<'_>,
        servers: &Servers<'_>,
    ) -> ServedCertificates {
        let (mut questions, mut others) = (Vec::new(), Vec::new());
        for machine in &group.machines {
            let (question, ports) = ports(group, machine, servers);
            questions.extend(question);
            others.extend(ports);
        }
        let kind = match group.role {
            Role::ControlPlane => "ControlPlane",
            Role::Etcd => "EtcdCluster",
            Role::Worker => "NodePool",
        };
        let (of, kept) = ((kind, self.object), &self.memory.served);
        served::expiries(of, questions, others, kept, self.context).await
    }
}

/// The ports of a machine that the next reload waits for, and all others.
fn ports<'a>(
    group: &MachineGroup<'_>,
    machine: &GroupMachine<'a>,
    servers: &Servers<'a>,
) -> (Option<Question<'a>>, Vec<Port<'a>>) {
    let Some(address) = machine.address else {
        return (None, Vec::new());
    };
    let at = |port| HostPort {
        host: address.to_string(),
        port,
    };
    // A reinstalled machine has a new Node, or another member.
    let installation = match machine.role {
        Role::ControlPlane | Role::Worker => machine.node.and_then(|node| node.uid),
        Role::Etcd => machine.member.and_then(|member| member.id),
    };
    let api_server = machine.api_server.zip(servers.cluster_ca);
    let api_server = api_server.map(|(server, ca)| (TlsServer::ApiServer, server.port, ca));
    let etcd = servers.etcd_ca.into_iter();
    let etcd = etcd.flat_map(|ca| ETCD_PORTS.map(|(server, port)| (server, port, ca)));
    let issued = api_server.into_iter().chain(etcd);
    // The kubelet of an etcd machine listens on loopback only.
    let kubelet = (machine.role != Role::Etcd).then_some((TlsServer::Kubelet, KUBELET_PORT));
    let agent = group.agent.map(|agent| (TlsServer::Agent, agent.port));
    let others = kubelet.into_iter().chain(agent);
    let others = others.chain(servers.exposed.iter().copied());
    let mut others: Vec<_> = others.map(|(server, port)| (server, port, None)).collect();
    // Without agents, etcd machines get no new certificates while they run, so nothing waits for what they serve.
    let is_awaited = match machine.role {
        Role::ControlPlane => true,
        Role::Etcd => group.agent.is_some(),
        Role::Worker => false,
    };
    let mut question = None;
    if is_awaited && !servers.are_put_off {
        let api_server = machine.api_server;
        let serves = api_server.map_or(machine.has_joined(), |server| server.serves_certificate);
        let asked = issued.filter(|_| serves);
        question = Some(Question {
            machine: machine.name,
            installation: installation.map(Installation::new),
            newest: machine.newest_certificate,
            has_newest: machine.account().is_some_and(Account::has_reloaded),
            ports: asked
                .map(|(server, port, ca)| (server, at(port), ca))
                .collect(),
        });
    } else {
        others.extend(issued.map(|(server, port, ca)| (server, port, Some(ca))));
    }
    let others = others.into_iter().map(|(server, port, ca_pem)| {
        let is_up = server != TlsServer::Agent || machine.account().is_some();
        let is_asked = is_up && machine.has_joined() && !servers.are_put_off;
        let installation = installation.filter(|_| is_asked);
        Port {
            machine: machine.name,
            server,
            at: at(port),
            ca_pem,
            installation: installation.map(Installation::new),
            told: told(machine.recorded_certificates, server),
        }
    });
    (question, others.collect())
}

/// A report as it is kept until the next one.
fn as_kept(machine: &GroupMachine<'_>, report: Result<Account, String>) -> Result<Account, String> {
    match (machine.role, machine.node) {
        (Role::Worker, Some(node)) => {
            shortened(report.map(|of| with_locked_out(of, node.is_ready)))
        }
        _ => report,
    }
}

/// Adds the bootstrap kubeconfig to what a worker lacks, if its kubelet is locked out. While its Node `is_ready`, the kubelet has
/// a valid certificate in another folder.
pub fn with_locked_out(mut account: Account, is_ready: bool) -> Account {
    let file = account.locked_out.take().filter(|_| !is_ready);
    account.lacking.extend(file);
    account
}

/// Shortens the report of a worker: a pool may have hundreds, and hostile ones fill their reports up to the limit.
pub fn shortened(report: Result<Account, String>) -> Result<Account, String> {
    let short = |text: &str| short(Role::Worker, text);
    let mut account = report.map_err(|why| short(&why))?;
    if let Some(last) = &mut account.last_restart {
        last.name = short(&last.name);
        last.step = last.step.as_deref().map(short);
        // Once a change is over, the status quotes only one worker, so the quoted error and the names of the files fit.
        if last.step.is_some() {
            last.failed = last.failed.as_deref().map(short);
        }
    }
    // The first foreign file says enough.
    let mut foreign = 0;
    account.deviations.retain(|file| {
        let is_foreign = file.kind == DeviationKind::Foreign && file.is_edited;
        foreign += usize::from(is_foreign);
        !is_foreign || foreign == 1
    });
    let lacking = [
        &mut account.lacking,
        &mut account.restarting,
        &mut account.of_kubelet,
    ];
    for file in lacking.into_iter().flatten() {
        // No SHA-256 has other characters. Without a hash, the agent refuses to replace the file.
        file.from = file.from.take().filter(|hash| hash.is_ascii());
    }
    Ok(account)
}

/// The beginning of a text from an agent.
pub(super) fn short(role: Role, text: &str) -> String {
    let bound = match role {
        Role::ControlPlane | Role::Etcd => Bound::RowMessage,
        Role::Worker => Bound::WorkerMessage,
    };
    untrusted(text, bound.limit())
}

#[cfg(test)]
mod tests {
    use seedbed_core::crd::{RolloutApproval, RolloutStrategy, ServedCertificate};
    use seedbed_core::domain::Rollout;
    use seedbed_core::machine::{Deviation, Impact, LackingFile, RestartProgress};
    use seedbed_core::pki::fixture;
    use seedbed_core::rollout::group::NodeState;

    use super::*;

    #[test]
    fn who_listens_is_asked_once_its_machine_has_joined() {
        let spec = fixture::with_agents(1);
        let rollout = Rollout {
            strategy: RolloutStrategy::OnBoot,
            approval: RolloutApproval::Manual,
            windows: Vec::new(),
            drain: None,
            overwrites_edits: false,
        };
        let group = MachineGroup::control_plane(&spec, &rollout, spec.version, Vec::new());
        let servers = Servers {
            exposed: vec![(TlsServer::Scheduler, 10_259)],
            ..Servers::default()
        };
        let asked = |machine: &GroupMachine<'_>| -> Vec<(TlsServer, u16, bool, bool)> {
            let (_, ports) = ports(&group, machine, &servers);
            let ports = ports.into_iter().map(|port| {
                let is_asked = port.installation.is_some();
                (port.server, port.at.port, is_asked, port.told.is_some())
            });
            ports.collect()
        };
        let expected = |is_asked| {
            [
                (TlsServer::Kubelet, 10_250, is_asked, true),
                (TlsServer::Agent, 10_270, is_asked, false),
                (TlsServer::Scheduler, 10_259, is_asked, false),
            ]
        };
        let listed = GroupMachine {
            recorded_certificates: &[ServedCertificate {
                name: "kubelet".to_owned(),
                expires: "2027-01-01T00:00:00Z".to_owned(),
            }],
            ..GroupMachine::listed(&spec.machines[0], Role::ControlPlane)
        };
        assert_eq!(asked(&listed), expected(false));
        let joined = GroupMachine {
            node: Some(NodeState {
                uid: Some("a"),
                ..NodeState::default()
            }),
            report: Some(&Ok(Account::default())),
            ..listed
        };
        assert_eq!(asked(&joined), expected(true));

        let put_off = Servers {
            etcd_ca: Some("a CA"),
            are_put_off: true,
            ..Servers::default()
        };
        let (question, recorded) = ports(&group, &joined, &put_off);
        assert!(question.is_none());
        let recorded = recorded.into_iter().map(|port| {
            (
                port.at.port,
                port.installation.is_some(),
                port.told.is_some(),
            )
        });
        let expected = [10_250, 10_270, 2379, 2380].map(|port| (port, false, port == 10_250));
        assert_eq!(Vec::from_iter(recorded), expected);
    }

    /// As much as is read of an answer, or more.
    fn long() -> String {
        "é".repeat(Bound::RowMessage.limit())
    }

    #[test]
    fn of_what_the_agent_of_a_worker_says_little_is_kept() {
        let foreign = |number: usize| Deviation {
            path: format!("/etc/kubernetes/manifests/{number}"),
            kind: DeviationKind::Foreign,
            impact: Impact::StaticPod,
            is_edited: true,
        };
        let changed = Deviation::changed("/etc/kubernetes/manifests/0", Impact::StaticPod, true);
        let lacking = LackingFile::old("/etc/seedbed/agent/tls.crt");
        let unreadable = LackingFile {
            from: Some(long()),
            ..lacking.clone()
        };
        let answer = Account {
            deviations: vec![changed.clone(), foreign(1), foreign(2)],
            lacking: vec![lacking, unreadable],
            last_restart: Some(RestartProgress {
                name: long(),
                step: Some(long()),
                failed: Some(long()),
            }),
            ..Account::default()
        };
        let account = shortened(Ok(answer)).unwrap();
        assert_eq!(account.deviations, [changed, foreign(1)]);
        let hashes: Vec<Option<&str>> = account
            .lacking
            .iter()
            .map(|file| file.from.as_deref())
            .collect();
        assert_eq!(hashes, [Some(&*"0".repeat(64)), None]);
        let last = account.last_restart.unwrap();
        let silent = shortened(Err(long())).unwrap_err();
        for text in [last.name, last.step.unwrap(), last.failed.unwrap(), silent] {
            assert_eq!(text.chars().count(), Bound::WorkerMessage.limit());
        }
    }

    #[test]
    fn why_a_worker_has_gone_back_keeps_the_names_of_its_files() {
        let why = format!("{}; its new files: config.yaml", "x".repeat(280));
        let answer = Account {
            last_restart: Some(RestartProgress {
                name: "a change".to_owned(),
                step: None,
                failed: Some(why.clone()),
            }),
            ..Account::default()
        };
        let last = shortened(Ok(answer)).unwrap().last_restart.unwrap();
        assert_eq!(last.failed, Some(why));
    }

    /// Otherwise the operator would not recognize its own change.
    #[test]
    fn the_name_of_a_change_is_kept_whole() {
        let name = format!(
            "node pool {} since 2027-01-01T00:00:00.123456789Z",
            "x".repeat(63)
        );
        assert_eq!(short(Role::Worker, &name), name);
    }
}
