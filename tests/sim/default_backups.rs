//! A cluster whose manifest has no line about backups gets its data back, and the newest that there is.

use std::convert::identity;

use serde_json::{Value, json};

use crate::command::carry_out;
use crate::delivery::Delivery;
use crate::incident::Incident::{HungAgent, LostQuorum};
use crate::store::Id;
use crate::user::{Answers, UP, User, assert_says, with_cluster, with_seed, with_user};

fn without_backup(manifest: String) -> String {
    let mut objects: Vec<Value> = serde_saphyr::from_multiple(&manifest).unwrap();
    let spec = objects
        .iter_mut()
        .find(|object| object["kind"] == "ControlPlane");
    let spec = spec.unwrap()["spec"].as_object_mut().unwrap();
    spec.remove("backup").unwrap();
    Vec::from_iter(objects.iter().map(Value::to_string)).join("\n---\n")
}

impl User {
    /// Applies an EtcdRestore, and returns its plan.
    async fn plans_restore(&mut self, source: Value) -> Value {
        let restore = json!({
            "apiVersion": "seedbed.dev/v1alpha1", "kind": "EtcdRestore", "metadata": {"name": "prod"},
            "spec": {"clusterRef": {"kind": "ControlPlane", "name": "prod"}, "source": source},
        });
        let applied = carry_out(&mut self.simulation, "apply", &restore.to_string()).await;
        applied.unwrap();
        self.waits_for_restore("AwaitingApproval").await;
        self.status("EtcdRestore", "/plan")
    }

    async fn approves_restore(&mut self) {
        let hash = self.status("EtcdRestore", "/plan/hash");
        let hash = hash.as_str().unwrap();
        self.script(&[&format!(
            "annotate EtcdRestore prod seedbed.dev/approve={hash}"
        )])
        .await;
        self.waits_for_restore("Completed").await;
    }

    async fn waits_for_restore(&mut self, phase: &str) {
        for _ in 0..180 {
            self.waits(1).await;
            if self.status("EtcdRestore", "/phase") == phase {
                return;
            }
        }
        panic!(
            "{}\nit is not {phase}: {:#}",
            self.said(),
            self.status("EtcdRestore", "")
        );
    }

    fn to_do(&self) -> String {
        self.status("EtcdRestore", "/toDo").to_string()
    }

    /// cp-3's member falls behind, a backup has later writes, and the other servers die. Returns the name of that backup.
    async fn is_left_with_a_stale_survivor(&mut self) -> String {
        self.backs_up("early").await;
        self.script(&["etcd on cp-3 stops"]).await;
        self.waits(2).await;
        self.world().etcd().revision += 30;
        let backup = self.backs_up("late").await;
        LostQuorum(3).strike(&mut self.world());
        self.script(&["etcd on cp-3 starts"]).await;
        self.waits(30).await;
        backup
    }
}

#[test]
fn kubectl_is_enough_to_go_back_to_a_backup() {
    with_seed(without_backup, async |user| {
        user.boots().await;
        let wanted = user.backs_up("wanted").await;
        user.backs_up("present").await;
        let available = user.status("ControlPlane", "/backup/available");
        assert_eq!(available[1]["name"], wanted, "{available:#}");
        assert_eq!(available[1]["cause"], "Request");
        assert_eq!(available[2]["cause"], "Schedule");
        assert_eq!(user.status("ControlPlane", "/backup/needsSeed"), true);

        user.sets_kube_proxy().await;
        let plan = user
            .plans_restore(json!({"backup": {"name": wanted}}))
            .await;
        assert_says(&plan["expectedOutage"].to_string(), &["The API is down"]);
        user.world().warnings.clear();
        let start = user.said().len();
        user.approves_restore().await;

        let output = user.said().split_off(start);
        assert_eq!(user.mark(), "wanted");
        assert!(user.has_kube_proxy_setting(), "{output}");
        assert_eq!(user.status("ControlPlane", "/readyReplicas"), 3, "{output}");
        assert_eq!(
            output.matches("cp-4 restarts its kubelet").count(),
            1,
            "{}",
            user.to_do()
        );
        user.waits_until("Healthy", 30).await;
        let warnings = user.world().warnings.clone();
        assert_eq!(warnings, [""; 0], "{}", user.said().split_off(start));
        assert!(
            !output.contains("is Critical") && !output.contains("somebody"),
            "{output}"
        );

        assert_says(&user.to_do(), &["old data on cp-1, cp-2, cp-3"]);
        assert!(!user.said().contains("deletes its old etcd data"));
        user.script(&["annotate EtcdRestore prod seedbed.dev/delete-old-data=true"])
            .await;
        user.waits(10).await;
        assert_eq!(user.said().matches("deletes its old etcd data").count(), 3);
        assert!(!user.to_do().contains("old data"), "{}", user.to_do());
    });
}

impl User {
    /// Changes an object in the workload cluster through the spec.
    async fn sets_kube_proxy(&mut self) {
        self.script(&[
            "set ControlPlane prod spec.kubeProxy={config: {metricsBindAddress: '0.0.0.0:10249'}}",
        ])
        .await;
        self.waits(60).await;
        assert!(self.has_kube_proxy_setting());
    }

    fn has_kube_proxy_setting(&self) -> bool {
        let id = Id::new("ConfigMap", "kube-system", "kube-proxy");
        let stored = self.world().workload().store.get(&id).unwrap();
        stored.json().to_string().contains("0.0.0.0:10249")
    }
}

#[test]
fn a_worker_that_misses_the_restore_restarts_its_kubelet_later() {
    with_seed(without_backup, async |user| {
        user.boots().await;
        user.backs_up("with the worker").await;
        user.plans_restore(json!({"backup": {"name": "latest"}}))
            .await;
        HungAgent(4).strike(&mut user.world());
        user.approves_restore().await;
        assert_says(&user.to_do(), &["the agents on cp-4"]);

        user.script(&["agent on cp-4 starts"]).await;
        user.waits(90).await;
        assert_eq!(user.said().matches("cp-4 restarts its kubelet").count(), 1);
        assert!(!user.to_do().contains("cp-4"), "{}", user.to_do());
    });
}

#[test]
fn the_ssh_key_and_the_manifest_replace_a_lost_seed() {
    with_seed(without_backup, async |user| {
        let mut delivery = Delivery::founds(user).await;
        delivery.runs(user, 30).await;
        drop(delivery);
        assert_eq!(
            user.status("ControlPlane", "/backup/needsSeed"),
            Value::Null
        );
        let wanted = user.backs_up("wanted").await;
        user.backs_up("present").await;
        let keys = |user: &User| {
            ["prod-ca", "prod-etcd", "prod-agent", "prod.backup-identity"]
                .map(|name| user.world().seed.get("Secret", name).unwrap()["data"].clone())
        };
        let before = keys(user);

        user.loses_the_seed();
        let refusal = user
            .runs("move prod --from-backup -f FILE --yes --identity IDENTITY")
            .await;
        assert_says(&refusal.unwrap_err(), &["the delivery's SSH key"]);
        user.succeeds("move prod --from-backup -f FILE --yes --identity SSH_KEY")
            .await;
        user.waits_until("Healthy", 120).await;
        assert!(keys(user) == before);

        user.plans_restore(json!({"backup": {"name": wanted}}))
            .await;
        user.approves_restore().await;
        assert_eq!(user.mark(), "wanted");
    });
}

#[test]
fn a_deleted_identity_is_not_replaced() {
    with_seed(without_backup, async |user| {
        user.boots().await;
        let wanted = user.backs_up("wanted").await;
        user.script(&["delete Secret prod.backup-identity"]).await;
        user.backs_up("present").await;
        user.plans_restore(json!({"backup": {"name": wanted}}))
            .await;
        user.approves_restore().await;
        assert_eq!(user.mark(), "wanted");
    });
}

#[test]
fn a_seed_prefers_a_backup_to_a_stale_survivor() {
    with_seed(without_backup, async |user| {
        user.boots().await;
        let backup = user.is_left_with_a_stale_survivor().await;
        let plan = user.plans_restore(json!({"survivors": {}})).await;
        assert_eq!(plan["source"], backup, "{plan:#}");
        user.approves_restore().await;
        assert_eq!(user.mark(), "late");
    });
}

#[test]
fn a_seed_that_cannot_open_the_newer_backup_says_what_is_lost() {
    with_seed(identity, async |user| {
        user.boots().await;
        let backup = user.is_left_with_a_stale_survivor().await;
        let plan = user.plans_restore(json!({"survivors": {}})).await;
        assert_eq!(plan["source"], "cp-3");
        let loss = plan["expectedLoss"].to_string();
        assert_says(
            &loss,
            &["at least 30 revisions", &backup, "identitySecretName"],
        );

        user.script(&["delete EtcdRestore prod"]).await;
        let key = std::fs::read_to_string(user.file("IDENTITY")).unwrap();
        user.script(&[&format!("create Secret mine identity={key}")])
            .await;
        let source = json!({"survivors": {"identitySecretName": "mine"}});
        assert_eq!(user.plans_restore(source).await["source"], backup);
        user.approves_restore().await;
        assert_eq!(user.mark(), "late");
        assert!(user.world().seed.get("Secret", "mine").is_some());
    });
}

#[test]
fn the_identity_that_the_command_has_uploaded_leaves_the_seed() {
    with_seed(identity, async |user| {
        user.boots().await;
        let wanted = user.backs_up("wanted").await;
        let key = std::fs::read_to_string(user.file("IDENTITY")).unwrap();
        user.script(&[&format!("create Secret prod.identity identity={key}")])
            .await;
        let source = json!({"backup": {"name": wanted, "identitySecretName": "prod.identity"}});
        user.plans_restore(source).await;
        // As `seedbed restore` writes it. That command listens for signals, which the simulator lacks.
        let restore = user.world().seed.get("EtcdRestore", "prod").unwrap();
        let owner = json!({
            "apiVersion": "seedbed.dev/v1alpha1", "kind": "EtcdRestore", "name": "prod",
            "uid": restore["metadata"]["uid"], "controller": true,
        });
        user.script(&[&format!(
            "set Secret prod.identity metadata.ownerReferences=[{owner}]"
        )])
        .await;
        user.approves_restore().await;
        assert!(user.world().seed.get("Secret", "prod.identity").is_none());
    });
}

#[test]
fn a_rescue_prefers_a_backup_to_a_stale_survivor() {
    with_cluster(async |user| {
        let backup = user.is_left_with_a_stale_survivor().await;
        let restore = "restore -f FILE --state STATE";
        let (_, said) = user.tries(restore, Answers::No).await;
        assert_says(
            &said,
            &[&format!("Source: backup {backup}"), "30 revisions"],
        );
        user.succeeds(restore).await;
        assert_eq!(user.mark(), "late");
    });
}

#[test]
fn the_keys_of_a_state_directory_open_default_backups() {
    with_user(async |user| {
        user.init().await;
        user.save(&without_backup(
            std::fs::read_to_string(user.file("FILE")).unwrap(),
        ));
        user.succeeds(&format!("{UP} --recipient KEY")).await;
        user.waits(120).await;
        let wanted = user.backs_up("wanted").await;
        user.backs_up("present").await;
        user.succeeds(&format!("restore -f FILE --state STATE --backup {wanted}"))
            .await;
        assert_eq!(user.mark(), "wanted");
    });
}
