//! `rotate -f` beside other work on the keys, and who can read the new ones.

use seedbed::machine::keys;
use serde_json::json;

use crate::machine::Machine;
use crate::user::{Answers, UP, User, VERSION, assert_says, with_cluster, with_user};

const ROTATE: &str = "rotate -f FILE --state STATE";

impl User {
    fn steps_of(&self, key: &str) -> i64 {
        let steps = self.status("ControlPlane", "/published/keys");
        steps[key].as_i64().unwrap_or(0)
    }

    fn servers_have_new_keys(&self) -> bool {
        let world = self.world();
        world
            .machines
            .values()
            .any(|it| it.disk.file(keys::PATH).is_some())
    }

    async fn rotates_from_git(&mut self) {
        let now = self.world().clock.now();
        self.script(&[&format!(
            "set ControlPlane prod spec.certificates={{rotation: {{after: '{now}'}}}}"
        )])
        .await;
    }
}

#[test]
fn another_rotation_ends_first_and_each_ends_with_a_clean_backup() {
    with_cluster(async |user| {
        let (has_worked, _) = user
            .tries(&format!("{ROTATE} --key ServiceAccount"), Answers::Nobody)
            .await;
        assert!(!has_worked, "it waits for an approval");
        let command = user.looks().await["findings"][0]["command"].take();
        assert!(
            command.as_str().unwrap().ends_with("--key ServiceAccount"),
            "{command}"
        );

        let (_, said) = user
            .tries(&format!("{ROTATE} --key ClusterCA --yes"), Answers::Yes)
            .await;
        assert_eq!(
            ["ServiceAccount", "ClusterCA"].map(|key| user.steps_of(key)),
            [3, 3],
            "{said}"
        );
        let last = user.status("EtcdCluster", "/backup/last");
        assert_says(
            &said,
            &[
                "has new keys: ClusterCA.",
                &format!("Backup {} has them", last.as_str().unwrap()),
            ],
        );
        let (_, end) = said.rsplit_once("step 3 of 3").unwrap();
        let (before, _) = end.rsplit_once("is in the store").unwrap();
        assert_eq!(before.matches("Defragmented").count(), 3, "{end}");

        // After a restore, the operator is in the last step again.
        user.interrupts(
            "restore -f FILE --state STATE --backup latest",
            "record the new cluster",
        )
        .await;
        user.script(&["reconcile"]).await;
        assert_eq!(
            user.status("ControlPlane", "/certificates/rotation/phase"),
            "Retiring"
        );
        user.succeeds(&format!("{ROTATE} --key ClusterCA --yes"))
            .await;
        assert_eq!(user.steps_of("ClusterCA"), 6);
    });
}

#[test]
#[expect(deprecated, reason = "commands take the classic keys of age")]
fn new_keys_are_not_encrypted_for_a_replaced_recipient() {
    with_cluster(async |user| {
        let leaked = user.recipient.clone();
        // As an earlier release has left it.
        std::fs::write(user.file("STATE").join("recipients.txt"), &leaked).unwrap();
        user.edit(
            &leaked,
            &age::x25519::Identity::generate().to_public().to_string(),
        );
        let error = user.runs(&format!("{ROTATE} --yes")).await.unwrap_err();
        assert_says(&error, &["nothing was changed: spec.backup.recipients"]);

        assert_says(&user.succeeds(UP).await, &["changes who can open"]);
        let (has_worked, said) = user
            .tries(&format!("{ROTATE} --key AgentCA --yes"), Answers::Yes)
            .await;
        assert!(
            has_worked && said.contains("encrypted for age1") && !said.contains(&leaked),
            "{said}"
        );
        std::fs::remove_file(user.file("STATE").join("kubeconfig")).unwrap();
        for line in [
            "kubeconfig -f FILE --state STATE",
            "backup verify -f FILE --identity IDENTITY",
        ] {
            assert_says(
                &user.runs(line).await.unwrap_err(),
                &["give one whose public key was"],
            );
        }
    });
}

#[test]
fn a_single_server_keeps_its_new_keys_through_a_restore() {
    with_user(async |user| {
        let init = format!("init 198.18.0.11 --kubernetes-version {VERSION} --recipient KEY");
        let manifest = user.succeeds(&init).await;
        user.save(&manifest);
        user.succeeds(UP).await;
        user.succeeds("backup now --output OFFSITE").await;
        user.succeeds(&format!("{ROTATE} --key ClusterCA --yes"))
            .await;
        user.succeeds("restore -f FILE --state STATE --backup OFFSITE")
            .await;
        user.waits(120).await;
        assert_eq!(user.looks().await["health"], "Healthy", "{}", user.said());
        assert_eq!(user.steps_of("ClusterCA"), 3);
    });
}

#[test]
fn no_machine_gets_keys_that_are_not_saved() {
    with_cluster(async |user| {
        user.script(&["unset ControlPlane prod spec.backup"]).await;
        user.rotates_from_git().await;
        user.waits(180).await;
        assert!(!user.servers_have_new_keys());
        assert_ne!(user.looks().await["health"], "Healthy");
        assert_says(&user.succeeds("status").await, &["seedbed kubeconfig -f"]);

        user.copies("STATE", "OTHER");
        user.succeeds("kubeconfig -f FILE --state STATE").await;
        for _ in 0..300 {
            user.waits((!user.servers_have_new_keys()).into()).await;
        }
        let has_keys = |name: &&str| user.world().machines[*name].disk.file(keys::PATH).is_some();
        let mut lost = Vec::from(["cp-1", "cp-2", "cp-3"]);
        lost.remove(lost.iter().position(has_keys).unwrap());
        user.script(&[&format!("machines {} loses power", lost.join(", "))])
            .await;
        // Machines still accept the keys in the older directory.
        user.succeeds("restore -f FILE --state OTHER").await;
    });
}

#[test]
fn a_cluster_whose_encryption_key_was_rotated_can_move_to_its_own_configuration() {
    with_cluster(async |user| {
        user.succeeds(&format!("{ROTATE} --key Encryption --yes"))
            .await;
        let step = user.steps_of("Encryption");
        let keys = {
            let world = user.world();
            let secret = world.seed.get("Secret", "prod-encryption").unwrap();
            ["key1", "key2"]
                .map(|name| json!({"name": name, "secret": secret.text(&format!("/data/{name}"))}))
        };
        let path = "/etc/kubernetes/kube-apiserver/own.yaml";
        let content = json!({
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
            "resources": [{"resources": ["secrets", "configmaps"], "providers": [{"secretbox": {"keys": keys}}, {"identity": {}}]}],
        });
        let files = json!([{"path": path, "content": content.to_string()}]);
        let arguments = json!([{"name": "encryption-provider-config", "value": path}]);
        user.script(&[
            &format!(
                "set ControlPlane prod spec.machineConfig={}",
                json!({"files": files})
            ),
            &format!(
                "set ControlPlane prod spec.apiServer={}",
                json!({"extraArgs": arguments})
            ),
        ])
        .await;
        user.waits(300).await;

        let status = user.status("ControlPlane", "");
        assert_eq!(status["health"], "Healthy", "{}", status["findings"]);
        assert_eq!(user.steps_of("Encryption"), step);
        let has_the_file = |machine: &Machine| machine.disk.file(path).is_some();
        let world = user.world();
        assert_eq!(
            world
                .machines
                .values()
                .filter(|one| has_the_file(one))
                .count(),
            3
        );
    });
}
