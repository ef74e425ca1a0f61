//! The bad [`days`] of a cluster in a separate seed. Its user reads the objects, and `tests/golden/days` has what they say.

use std::convert::identity;

use jiff::SignedDuration;
use serde_json::{Value, json};

use crate::days::{self, Day, as_typed};
use crate::golden::check_text;
use crate::incident::Incident::{self, *};
use crate::incident::faults;
use crate::kstatus::{Verdict, verdict};
use crate::status_rules::health as argo_cd;
use crate::store::Id;
use crate::user::{User, assert_says, with_seed};

/// The operator looks every 55 seconds, and a check has to fail for another 20.
const NOTICED: u32 = 90;

fn without_agents(manifest: String) -> String {
    let kept = ["apiVersion", "kind", "metadata"];
    let mut object: Value = serde_saphyr::from_multiple::<Value>(&manifest)
        .unwrap()
        .into_iter()
        .find(|object| object["kind"] == "ControlPlane")
        .unwrap();
    let spec = object["spec"].take();
    object
        .as_object_mut()
        .unwrap()
        .retain(|key, _| kept.contains(&key.as_str()));
    object["spec"] = json!({
        "version": spec["version"], "replicas": 3, "machines": spec["machines"], "endpoint": {"host": "api.prod.example.net"},
    });
    object.to_string()
}

fn restore_from_survivors() -> Value {
    json!({
        "apiVersion": "seedbed.dev/v1alpha1", "kind": "EtcdRestore", "metadata": {"name": "prod"},
        "spec": {"clusterRef": {"kind": "ControlPlane", "name": "prod"}, "source": {"survivors": {}}, "lostMachines": ["cp-2", "cp-3"]},
    })
}

impl User {
    fn object(&self, kind: &'static str) -> Value {
        self.world().seed.store.all(kind).next().unwrap().json()
    }

    pub fn first_finding(&self) -> Value {
        self.status("ControlPlane", "/findings/0")
    }

    pub fn condition(&self, kind: &'static str, type_: &str) -> String {
        let conditions = self.status(kind, "/conditions");
        let found = conditions
            .as_array()
            .unwrap()
            .iter()
            .find(|condition| condition["type"] == type_)
            .unwrap();
        format!(
            "{} {}",
            found["status"].as_str().unwrap(),
            found["reason"].as_str().unwrap()
        )
    }

    /// Boots the machines that have user data, and waits until the object is healthy.
    pub async fn boots(&mut self) {
        self.script(&["machines cp-1, cp-2, cp-3 boot"]).await;
        self.waits(30).await;
        if self.world().seed.store.all("NodePool").next().is_some() {
            self.script(&["machine cp-4 boots"]).await;
        }
        self.waits_until("Healthy", 300).await;
        // The operator looks least often once nothing has changed for five minutes.
        self.waits(330).await;
    }

    /// Waits until the first finding of the ControlPlane has this reason, or else its health is this.
    pub async fn waits_until(&mut self, wanted: &str, seconds: u32) {
        for _ in 0..seconds {
            if self.first_finding()["reason"] == wanted
                || self.status("ControlPlane", "/health") == wanted
            {
                return;
            }
            self.waits(1).await;
        }
        panic!(
            "{}\nit is not {wanted}: {:#}",
            self.said(),
            self.status("ControlPlane", "/findings")
        );
    }

    /// Waits for a finding. Returns its text, once the command is seen to agree and an event has told it.
    async fn suffers(&mut self, incidents: &[Incident], reason: &str) -> String {
        self.world().warnings.clear();
        incidents
            .iter()
            .for_each(|incident| incident.strike(&mut self.world()));
        self.waits_until(reason, NOTICED).await;
        let (mut stored, status) = (self.first_finding(), self.looks().await);
        let mut printed: Value = as_typed(self, &status["findings"][0].to_string())
            .parse()
            .unwrap();
        printed
            .as_object_mut()
            .unwrap()
            .retain(|_, value| !value.is_null() && *value != json!([]));
        stored.as_object_mut().unwrap().remove("since").unwrap();
        let stored: Value = as_typed(self, &stored.to_string()).parse().unwrap();
        assert_eq!(
            (&stored, &self.status("ControlPlane", "/health")),
            (&printed, &status["health"])
        );
        let warnings = self.world().warnings.join("\n");
        assert_says(
            &warnings,
            &[&format!(
                "{reason}: {}",
                stored["message"].as_str().unwrap()
            )],
        );
        let ready = self.condition("ControlPlane", "Ready");
        format!(
            "# {incidents:?}: Ready is {ready}\n{}\n",
            serde_saphyr::to_string(&stored).unwrap()
        )
    }

    /// Takes away the causes, as their findings advise, and waits until the world and the object are healthy.
    async fn repairs(&mut self) {
        {
            let world = &mut *self.world();
            (world.is_endpoint_down, world.is_scheduler_down) = (false, false);
            world.workload().store.delete(&crate::incident::webhook());
            for (name, machine) in &mut world.machines {
                let has_node = world.workloads["prod"]
                    .store
                    .all("Node")
                    .any(|node| node.id.name == *name);
                (
                    machine.is_on,
                    machine.is_cut_off,
                    machine.is_kubelet_stopped,
                ) = (true, false, false);
                machine.is_forwarding_off = false;
                (machine.etcd_fault, machine.is_registered) = (None, has_node);
                machine
                    .agent
                    .iter_mut()
                    .for_each(|agent| agent.is_stopped = false);
            }
        }
        self.waits_until("Healthy", 600).await;
        assert_eq!(faults(&mut self.world()), [""; 0], "{}", self.said());
    }
}

fn check_days(name: &str, days: &[Day]) {
    with_seed(identity, async |user| {
        user.boots().await;
        let mut transcript = String::new();
        // Nobody writes that into the object.
        for (incidents, reason) in days.iter().filter(|(_, reason)| *reason != "OperatorDown") {
            transcript += &user.suffers(incidents, reason).await;
            user.repairs().await;
        }
        check_text(&format!("days/seed-{name}"), &transcript);
    });
}

#[test]
fn a_broken_machine_is_in_the_object() {
    check_days("machines", days::MACHINES);
}

#[test]
fn what_stops_the_cluster_is_in_the_object() {
    check_days("cluster", days::CLUSTER);
}

#[test]
fn a_full_etcd_is_relieved_while_a_member_is_down_and_gets_a_larger_quota() {
    with_seed(identity, async |user| {
        user.boots().await;
        for incident in [PowerCut(3), FullOfHistory] {
            incident.strike(&mut user.world());
        }
        user.waits(NOTICED).await;
        assert!(user.world().takes_writes(), "{}", user.said());
        user.repairs().await;

        user.world().etcd().fill_with_objects();
        user.waits(2 * NOTICED).await;
        assert!(!user.world().takes_writes());
        assert_says(
            &user.first_finding().to_string(),
            &["raise quota-backend-bytes"],
        );
        user.sets("etcd: {extraArgs: [{name: quota-backend-bytes, value: '4294967296'}]}");
        user.applies().await;
        user.waits_until("Healthy", 900).await;
        assert_eq!(user.said().matches("raises etcd's quota").count(), 3);
    });
}

#[test]
fn after_a_restore_the_addons_are_those_of_the_spec() {
    with_seed(identity, async |user| {
        user.boots().await;
        let id = Id::new("DaemonSet", "kube-system", "flannel");
        let mut earlier = user.world().workload().store.get(&id).unwrap().json();
        earlier["spec"]["template"]["spec"]["containers"][0]["image"] = "flannel:old".into();
        user.put(&id, earlier);
        LostQuorum(1).strike(&mut user.world());
        let mut restore = restore_from_survivors();
        restore["metadata"]["name"] = "rescue".into();
        user.save(&restore.to_string());
        user.applies().await;
        user.waits(NOTICED).await;
        user.script(&["approve rescue"]).await;
        user.waits(NOTICED).await;
        user.repairs().await;
        let restored = user.world().workload().store.get(&id).unwrap().json();
        assert!(
            !restored.to_string().contains("flannel:old"),
            "{}",
            user.said()
        );
    });
}

#[test]
fn a_new_setting_that_cannot_work_reaches_no_machine() {
    with_seed(identity, async |user| {
        user.boots().await;
        let before = user.status("ControlPlane", "/machines/0");
        user.sets("apiServer: {extraArgs: [{name: audit-log-path, value: '-'}]}");
        user.applies().await;
        user.waits_until("Stalled", NOTICED).await;
        assert_says(
            &user.first_finding().to_string(),
            &["without audit-policy-file"],
        );
        // It serves, and is repaired with the last spec.
        assert_eq!(user.status("ControlPlane", "/health"), "Warning");
        assert_eq!(user.status("ControlPlane", "/machines/0"), before);

        let refused = user.sets("ignoreChecks: [FlagCombinations]");
        user.applies().await;
        user.waits_until("RollingOut", NOTICED).await;
        user.waits_until("Healthy", 300).await;
        // A cluster that runs with the setting, as after a move, does not stall.
        user.script(&["delete Secret prod.controlplane-spec"]).await;
        user.save(&refused);
        user.applies().await;
        user.waits(NOTICED).await;
        assert_eq!(user.finds().await, [""; 0]);
    });
}

#[test]
fn only_the_command_can_tell_that_no_operator_runs() {
    with_seed(identity, async |user| {
        user.boots().await;
        DeletedOperator.strike(&mut user.world());
        // The simulated operator has no Lease to name.
        user.script(&["set ControlPlane prod status.operatorLease=seedbed-system/seedbed"])
            .await;
        user.waits(30).await;
        assert_eq!(user.finds().await, ["OperatorDown"]);
    });
}

#[test]
fn a_new_control_plane_says_that_its_machines_must_be_set_up() {
    with_seed(identity, async |user| {
        let finding = user.first_finding();
        assert_eq!(finding["message"], "cp-1, cp-2 and cp-3 must be set up");
        assert_eq!(
            finding["command"],
            "seedbed deliver prod cp-1 cp-2 cp-3 -n clusters"
        );
    });
}

#[test]
fn each_kind_has_the_findings_about_its_own_machines() {
    with_seed(identity, async |user| {
        user.boots().await;
        [StoppedKubelet(4), DamagedDatabase(2)]
            .iter()
            .for_each(|incident| incident.strike(&mut user.world()));
        user.waits(NOTICED).await;
        let causes = |kind| {
            let findings = user.object(kind)["status"]["findings"].take();
            let findings = findings.as_array().unwrap().iter();
            Vec::from_iter(findings.map(|finding| {
                [&finding["reason"], &finding["machine"]]
                    .map(|text| text.as_str().unwrap_or_default())
                    .join(" ")
            }))
        };
        assert_eq!(causes("EtcdCluster"), ["MemberDamaged cp-2"]);
        assert_eq!(causes("NodePool"), ["KubeletDown cp-4"]);
        assert_eq!(
            causes("ControlPlane"),
            ["MemberDamaged cp-2", "KubeletDown cp-4"]
        );
    });
}

#[test]
fn pipelines_stop_waiting_for_a_lost_quorum() {
    with_seed(identity, async |user| {
        user.boots().await;
        let told = user
            .suffers(&[PowerCut(1), PowerCut(2)], "LostQuorum")
            .await;
        check_text("days/seed-quorum", &told);
        let pipelines = |user: &User| {
            ["ControlPlane", "EtcdCluster"]
                .map(|kind| (argo_cd(&user.object(kind)), verdict(&user.object(kind))))
        };
        let both = |argo_cd: &str, flux| [(); 2].map(|()| (argo_cd.to_owned(), flux));
        assert_eq!(pipelines(user), both("Degraded", Verdict::InProgress));
        user.waits(330).await;
        assert_eq!(pipelines(user), both("Degraded", Verdict::Failed));
        assert_eq!(user.finds().await, ["LostQuorum"]);
        let version = user.world().seed.store.version();
        user.waits(120).await;
        let written = user
            .world()
            .seed
            .store
            .all("ControlPlane")
            .next()
            .unwrap()
            .text("/metadata/resourceVersion")
            .unwrap()
            .parse::<usize>();
        assert!(written.unwrap() <= version, "{}", user.said());
        user.script(&["set ControlPlane prod spec.paused=true"])
            .await;
        user.waits(10).await;
        assert_eq!(pipelines(user), both("Suspended", Verdict::InProgress));
        user.script(&["unset ControlPlane prod spec.paused"]).await;
        user.repairs().await;
        assert_eq!(pipelines(user), both("Healthy", Verdict::Current));
    });
}

#[test]
fn unreachable_is_not_down() {
    with_seed(identity, async |user| {
        user.boots().await;
        let mut transcript = user
            .suffers(&[CutOff(2), CutOff(3)], "UnreachableFromSeed")
            .await;
        assert_eq!(
            user.condition("EtcdCluster", "QuorumHealthy"),
            "True AsDesired"
        );
        user.save(&restore_from_survivors().to_string());
        user.applies().await;
        user.waits(30).await;
        let status = user.status("EtcdRestore", "");
        assert_says(&status.to_string(), &["a restore would split the cluster"]);
        assert_eq!(status["plan"], Value::Null);
        user.script(&["delete EtcdRestore prod"]).await;
        transcript += &user.suffers(&[CutOff(1)], "StateUnknown").await;
        assert_eq!(
            user.condition("EtcdCluster", "QuorumHealthy"),
            "Unknown StateUnknown"
        );
        check_text("days/seed-cut-off", &transcript);
        user.repairs().await;
        assert_eq!(user.world().etcds.len(), 1);
    });
}

#[test]
fn a_planned_change_is_no_warning_and_a_dead_endpoint_does_not_hold_it_up() {
    with_seed(identity, async |user| {
        user.boots().await;
        user.world().warnings.clear();
        user.adds_an_argument();
        user.applies().await;
        user.waits_until("RollingOut", 30).await;
        user.waits_until("Healthy", 300).await;
        assert_eq!(user.world().warnings, [""; 0]);

        user.suffers(&[DeadEndpoint], "EndpointDown").await;
        user.waits(330).await;
        assert_eq!(
            user.condition("ControlPlane", "Stalled"),
            "True EndpointDown"
        );
        user.edit("value: 2h", "value: 3h");
        user.applies().await;
        user.waits(1).await;
        let end = user.world().clock.now() + SignedDuration::from_mins(5);
        while user
            .condition("ControlPlane", "UpToDate")
            .starts_with("False")
        {
            assert_eq!(
                user.condition("ControlPlane", "Stalled"),
                "False NotStalled"
            );
            assert!(user.world().clock.now() < end, "{}", user.said());
            user.waits(1).await;
        }
        assert_eq!(
            user.condition("ControlPlane", "UpToDate"),
            "True AsDesired",
            "{}",
            user.said()
        );
    });
}

#[test]
fn without_agents_the_seed_sees_a_stopped_kubelet_and_an_endpoint_that_it_has_lost() {
    with_seed(without_agents, async |user| {
        user.boots().await;
        StoppedKubelet(2).strike(&mut user.world());
        // Kubernetes has to notice it first.
        user.waits(50).await;
        user.waits_until("KubeletDown", NOTICED).await;
        assert_eq!(user.condition("ControlPlane", "Ready"), "False KubeletDown");
        user.suffers(&[DeadEndpoint], "EndpointDown").await;
    });
}

#[test]
fn what_cannot_be_checked_is_unknown_and_leaves_the_cluster_ready() {
    with_seed(without_agents, async |user| {
        DeadEndpoint.strike(&mut user.world());
        user.boots().await;
        assert_eq!(
            user.condition("ControlPlane", "EndpointReachable"),
            "Unknown NotObserved"
        );
        assert_eq!(user.condition("ControlPlane", "Ready"), "True AsDesired");
        assert_says(
            &user.succeeds("status prod").await,
            &["? Unknown: the seed does not reach the endpoint"],
        );
    });
}

#[test]
fn a_seed_without_a_route_to_the_endpoint_does_not_blame_it_when_the_agents_fall_silent() {
    with_seed(identity, async |user| {
        user.world().is_endpoint_cut_off = true;
        user.boots().await;
        assert_eq!(
            user.condition("ControlPlane", "EndpointReachable"),
            "True AsDesired"
        );
        (1..=3).for_each(|server| HungAgent(server).strike(&mut user.world()));
        user.waits(2 * NOTICED).await;
        assert_eq!(
            user.condition("ControlPlane", "EndpointReachable"),
            "Unknown NotObserved"
        );
        assert_eq!(user.condition("ControlPlane", "Ready"), "True AsDesired");
    });
}
