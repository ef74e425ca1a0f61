//! What clients notice when a machine changes, and for how long. That depends on the spec, and on
//! what the plan restarts there. Pure.

use seedbed_core::crd::{
    ControlPlaneSpec, EtcdClusterSpec, NodePoolSpec, OnDrainTimeout, RolloutClass,
};
use seedbed_core::machine::{MachinePod, RestartStep};
use seedbed_core::membership::quorum;
use seedbed_core::resolve::control_plane::shutdown_delay;
use seedbed_core::resolve::node_pool::DRAIN_TIMEOUT;
use seedbed_core::rollout::{Drain, PlanStep};

/// How long an API server usually takes to answer again, in seconds: minimum and maximum.
const API_SERVER: (u32, u32) = (5, 20);
/// The same for an etcd member.
const ETCD: (u32, u32) = (3, 6);

/// Another member becomes etcd's leader before the leader's machine changes.
const LEADER_MOVES: &str =
    "wait for less than a second when etcd's leader moves; one that is under way then may fail";

const NO_DOWNTIME: &str = "no downtime";

const PODS_MOVE: &str = "move to other Nodes first, as PodDisruptionBudgets allow";

/// While a kubelet restarts.
const EXEC_FAILS: &str = "keep running; kubectl exec and logs fail there for some seconds";

/// The object whose machines change.
#[derive(Clone, Copy)]
pub(super) enum Served<'a> {
    ControlPlane(&'a ControlPlaneSpec),
    EtcdCluster(&'a EtcdClusterSpec),
    NodePool(&'a NodePoolSpec),
}

/// What restarts on a machine.
struct Restarts {
    class: RolloutClass,
    steps: Vec<PlanStep>,
}

/// What clients use, and what they notice about it.
type Notice = (&'static str, String);

/// What clients notice of a plan with this class and these steps. Empty without a class: nothing
/// restarts, or it is not known what.
pub(super) fn noticed<'a>(
    served: Served<'_>,
    class: Option<RolloutClass>,
    steps: impl Iterator<Item = &'a String>,
) -> String {
    let Some(class) = class else {
        return String::new();
    };
    let restarts = Restarts {
        class,
        steps: PlanStep::read(steps).collect(),
    };
    let notices = match served {
        Served::ControlPlane(spec) => of_control_plane(spec, &restarts),
        Served::EtcdCluster(spec) => of_etcd_cluster(spec, &restarts),
        Served::NodePool(spec) => vec![("pods", pods_of_worker(spec, &restarts))],
    };
    if notices.is_empty() {
        return "clients notice nothing\n".to_owned();
    }
    let width = notices.iter().map(|(what, _)| what.len()).max();
    let width = width.unwrap_or_default();
    let mut text = "for each machine, clients notice:\n".to_owned();
    for (what, how) in notices {
        text += &format!("  {what:width$}  {how}\n");
    }
    text
}

impl Restarts {
    /// Whether this pod is down for a while.
    fn ends(&self, pod: MachinePod) -> bool {
        let is_of_it = |step: &PlanStep| step.pod() == Some(pod);
        self.class >= RolloutClass::AllPods || self.steps.iter().any(is_of_it)
    }

    /// What happens to the pods on the machine, unless they keep running. A drain ends with `then` after its `timeout`.
    fn disruption(&self, timeout: &str, then: OnDrainTimeout) -> Option<String> {
        let is_drained = self.class == RolloutClass::Machine
            || self.steps.contains(&PlanStep::Drain(Drain::Evict));
        Some(match (is_drained.then_some(then), self.class) {
            (Some(OnDrainTimeout::Wait), _) => format!("{PODS_MOVE}; the rollout waits for them"),
            (Some(OnDrainTimeout::Delete), _) => {
                format!("{PODS_MOVE}; those that are left after {timeout} are deleted")
            }
            (None, RolloutClass::AllPods) => "restart on that machine".to_owned(),
            (None, _) => return None,
        })
    }

    /// How long the API server of a machine usually takes to answer again after it has closed its
    /// port, in seconds: minimum and maximum.
    fn api_server_away(&self, spec: &ControlPlaneSpec) -> (u32, u32) {
        let (least, most) = API_SERVER;
        match spec.has_stacked_etcd() && self.ends(MachinePod::Etcd) {
            true => (least + ETCD.0, most + ETCD.1),
            false => (least, most),
        }
    }
}

fn of_control_plane(spec: &ControlPlaneSpec, restarts: &Restarts) -> Vec<Notice> {
    let mut notices = Vec::new();
    if restarts.ends(MachinePod::ApiServer) {
        notices.push(("API", api(spec, restarts)));
    }
    if spec.has_stacked_etcd() && spec.replicas > 1 {
        notices.push(("writes", writes(spec.replicas, restarts)));
    }
    if restarts.class > RolloutClass::Kubelet {
        let text = "may pause for up to 20 s";
        notices.push(("controllers", text.to_owned()));
    }
    notices.extend(pods(spec, restarts).map(|text| ("pods", text)));
    notices
}

/// What happens to writes while machines with this many members of etcd change. Nobody has to approve the risk of a
/// restart, which takes a minute, so the plan says it.
fn writes(members: i32, restarts: &Restarts) -> String {
    let members = usize::try_from(members).unwrap_or_default();
    let restarts_member = restarts.ends(MachinePod::Etcd) && restarts.class < RolloutClass::Machine;
    let survives_loss = members.saturating_sub(2) >= quorum(members);
    match restarts_member && !survives_loss {
        true => format!("{LEADER_MOVES}; all stop if another member fails while one restarts"),
        false => LEADER_MOVES.to_owned(),
    }
}

/// What happens to requests while the API server of one machine is down.
fn api(spec: &ControlPlaneSpec, restarts: &Restarts) -> String {
    let delay = shutdown_delay(spec).as_secs();
    let (least, most) = restarts.api_server_away(spec);
    let is_elsewhere = !spec.has_stacked_etcd();
    let endpoint = spec.endpoint.as_ref();
    let is_forwarded =
        endpoint.is_some_and(|it| it.virtual_ip.is_some() || it.node_local.is_some());
    let has_agents = spec.agent.as_ref().and_then(|agent| agent.enabled) == Some(true);
    match (restarts.class, spec.replicas, delay) {
        (RolloutClass::Machine, 1, _) if is_elsewhere => {
            "away until the only machine has booted again".to_owned()
        }
        (RolloutClass::Machine, 2.., 1..) if is_forwarded && has_agents && !is_elsewhere => NO_DOWNTIME.to_owned(),
        (RolloutClass::Machine, 2.., _) | (_, 2.., 0) if is_forwarded => {
            "requests to that machine fail for a few seconds".to_owned()
        }
        (RolloutClass::Machine, ..) if is_elsewhere => {
            "requests fail until the load balancer has noticed that the machine is off".to_owned()
        }
        (RolloutClass::Machine, 2.., 1..) if has_agents => format!(
            "no request fails where an agent runs, if the load balancer asks /readyz, and notices within {delay} s"
        ),
        (RolloutClass::Machine, ..) => {
            "requests may hang for up to a minute when the etcd member has gone, until the load balancer has noticed"
                .to_owned()
        }
        (_, 1, _) => format!("away until the only API server is back, usually for {least} to {most} s"),
        (.., 0) => {
            "requests fail until the load balancer has noticed, because the API server closes its port at once".to_owned()
        }
        _ if endpoint.is_some_and(|it| it.node_local.is_some()) => format!("{NO_DOWNTIME}, except for clients outside the cluster that use this machine"),
        _ if is_forwarded => NO_DOWNTIME.to_owned(),
        _ => format!("no request fails if the load balancer asks /readyz, and notices within {delay} s"),
    }
}

/// What happens to pods on a control-plane machine, if anything.
fn pods(spec: &ControlPlaneSpec, restarts: &Restarts) -> Option<String> {
    if let Some(disruption) = restarts.disruption(DRAIN_TIMEOUT, spec.on_drain_timeout()) {
        return Some(disruption);
    }
    // The kubelet asks this API server whether a request is allowed.
    if restarts.ends(MachinePod::ApiServer) {
        let (_, most) = restarts.api_server_away(spec);
        return Some(format!(
            "keep running; kubectl exec and logs may fail there, usually for less than {most} s"
        ));
    }
    let mut steps = restarts.steps.iter();
    let has_kubelet =
        steps.any(|step| matches!(step, PlanStep::Agent(RestartStep::Kubelet { .. })));
    has_kubelet.then(|| EXEC_FAILS.to_owned())
}

fn of_etcd_cluster(spec: &EtcdClusterSpec, restarts: &Restarts) -> Vec<Notice> {
    let (least, most) = ETCD;
    match (spec.size, restarts.ends(MachinePod::Etcd)) {
        (1, false) => Vec::new(),
        (1, true) => {
            let text = format!(
                "away in every control plane on this etcd until its only member is back, usually for {least} to {most} s, and \
                 longer if it pulls another image"
            );
            vec![("API", text)]
        }
        _ => vec![("writes", writes(spec.size, restarts))],
    }
}

fn pods_of_worker(spec: &NodePoolSpec, restarts: &Restarts) -> String {
    let drain = spec.drain.as_ref();
    let timeout = drain.and_then(|drain| drain.timeout.as_deref());
    restarts
        .disruption(timeout.unwrap_or(DRAIN_TIMEOUT), spec.on_drain_timeout())
        .unwrap_or_else(|| EXEC_FAILS.to_owned())
}

#[cfg(test)]
mod tests {
    use seedbed_core::crd::{ControlPlane, EtcdCluster, NodePool};
    use serde_json::{Value, json};

    use super::*;
    use crate::minimal;

    fn told(served: Served<'_>, class: RolloutClass, steps: &[&str]) -> String {
        let steps: Vec<String> = steps.iter().map(|step| (*step).to_owned()).collect();
        noticed(served, Some(class), steps.iter())
    }

    /// What clients notice of a control plane with this spec, without the heading.
    fn of(replicas: u8, spec: Value, class: RolloutClass, steps: &[&str]) -> Vec<String> {
        let mut object: Value = minimal::three_machines(json!({"spec": {"replicas": replicas}}));
        json_patch::merge(&mut object, &json!({"spec": spec}));
        let object: ControlPlane = serde_json::from_value(object).unwrap();
        let text = told(Served::ControlPlane(&object.spec), class, steps);
        let lines = text.lines().skip(1);
        let lines = lines.map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
        lines.collect()
    }

    const API_SERVER_ONLY: [&str; 1] = ["restart kube-apiserver"];
    const WITH_ETCD: [&str; 3] = [
        "stop kube-apiserver",
        "restart etcd",
        "restart kube-apiserver",
    ];

    #[test]
    fn the_end_of_an_api_server_is_told_by_its_own_settings() {
        let delay = json!({"apiServer": {"extraArgs": [{"name": "shutdown-delay-duration", "value": "1m10s"}]}});
        let kubeadm = json!({"profile": "Kubeadm"});
        let cases: [(u8, Value, &[&str], &str); 5] = [
            (3, json!({}), &API_SERVER_ONLY, "notices within 15 s"),
            (3, delay, &API_SERVER_ONLY, "notices within 70 s"),
            (3, kubeadm, &API_SERVER_ONLY, "closes its port at once"),
            (1, json!({}), &API_SERVER_ONLY, "usually for 5 to 20 s"),
            (1, json!({}), &WITH_ETCD, "usually for 8 to 26 s"),
        ];
        for (replicas, spec, steps, says) in cases {
            let line = of(replicas, spec, RolloutClass::StaticPods, steps).remove(0);
            assert!(line.starts_with("API ") && line.ends_with(says), "{line}");
        }
    }

    #[test]
    fn an_api_server_whose_etcd_is_elsewhere_serves_until_its_machine_is_off() {
        let elsewhere = json!({"etcd": {"clusterRef": {"name": "state"}}});
        for (replicas, says) in [(1, "the only machine has booted again"), (3, "is off")] {
            let line = of(replicas, elsewhere.clone(), RolloutClass::Machine, &[]).remove(0);
            assert!(line.starts_with("API ") && line.ends_with(says), "{line}");
        }
    }

    #[test]
    fn only_what_restarts_is_told() {
        let elsewhere = json!({"etcd": {"clusterRef": {"name": "state"}}});
        let (own, kubelet) = (json!({}), ["restart kubelet"]);
        let all = ["API", "writes", "controllers", "pods"];
        let cases: [(&Value, RolloutClass, &[&str], &[&str]); 5] = [
            (&own, RolloutClass::Kubelet, &kubelet, &["writes", "pods"]),
            (&elsewhere, RolloutClass::Kubelet, &kubelet, &["pods"]),
            (
                &elsewhere,
                RolloutClass::StaticPods,
                &["restart kube-scheduler"],
                &["controllers"],
            ),
            (&own, RolloutClass::Etcd, &WITH_ETCD, &all),
            (&own, RolloutClass::Machine, &[], &all),
        ];
        for (spec, class, steps, expected) in cases {
            let lines = of(3, spec.clone(), class, steps);
            let what = lines.iter().map(|line| line.split(' ').next().unwrap());
            assert_eq!(what.collect::<Vec<_>>(), expected, "{class}");
        }
    }

    /// Three members are two while one restarts, which is just a quorum.
    #[test]
    fn who_changes_etcd_is_told_when_it_survives_no_other_failure() {
        let kubelet = ["restart kubelet and all static pods"];
        let cases: [(u8, RolloutClass, &[&str], bool); 5] = [
            (3, RolloutClass::StaticPods, &API_SERVER_ONLY, false),
            (3, RolloutClass::Etcd, &WITH_ETCD, true),
            (3, RolloutClass::AllPods, &kubelet, true),
            (3, RolloutClass::Machine, &[], false),
            (5, RolloutClass::Etcd, &WITH_ETCD, false),
        ];
        for (replicas, class, steps, is_told) in cases {
            let lines = of(replicas, json!({}), class, steps);
            let writes = lines.iter().find(|line| line.starts_with("writes "));
            let says = writes.unwrap().contains("if another member fails");
            assert_eq!(says, is_told, "{replicas} machines, {class}");
        }
    }

    #[test]
    fn etcd_clusters_and_workers_have_words_of_their_own() {
        let mut etcd: EtcdCluster = minimal::etcd_cluster(json!({}));
        let kubelet = told(
            Served::EtcdCluster(&etcd.spec),
            RolloutClass::Kubelet,
            &["restart kubelet"],
        );
        assert_eq!(kubelet, "clients notice nothing\n");
        let restart = |etcd: &EtcdCluster| {
            told(
                Served::EtcdCluster(&etcd.spec),
                RolloutClass::Etcd,
                &["restart etcd"],
            )
        };
        assert!(restart(&etcd).contains("its only member"));
        etcd.spec.size = 3;
        assert!(restart(&etcd).contains("etcd's leader moves"));
        let spec = json!({"drain": {"timeout": "30m"}, "rollout": {"onDrainTimeout": "Delete"}});
        let pool: NodePool = minimal::node_pool(json!({"spec": spec}));
        let text = told(
            Served::NodePool(&pool.spec),
            RolloutClass::AllPods,
            &["drain"],
        );
        assert!(text.contains("after 30m"), "{text}");
    }
}
