//! `restore -f` after an interruption, and with a manifest or keys that are out of date.

use serde_json::json;

use crate::own_seed::of_operator;
use crate::store::Id;
use crate::user::{Answers, UP, User, assert_says, with_cluster};

const RESTORE: &str = "restore -f FILE --state STATE";

impl User {
    /// Writes a ConfigMap, and takes a backup that has it. Returns the backup's name.
    pub async fn backs_up(&mut self, mark: &str) -> String {
        let now = self.world().clock.now();
        let id = Id::new("ConfigMap", "default", "mark");
        self.world()
            .workload()
            .store
            .put(&id, json!({"data": {"mark": mark}}), now);
        self.succeeds("backup now").await;
        self.waits(5).await;
        self.status("EtcdCluster", "/backup/last")
            .as_str()
            .unwrap()
            .to_owned()
    }

    pub fn mark(&self) -> String {
        let stored = self
            .world()
            .workload()
            .store
            .get(&Id::new("ConfigMap", "default", "mark"));
        stored.unwrap().text("/data/mark").unwrap().to_owned()
    }

    fn has_staged_data(&self) -> bool {
        let world = self.world();
        let mut agents = world.machines.values().filter_map(|it| it.agent.as_ref());
        agents.any(|agent| agent.restore.staged.is_some())
    }

    fn loses_all_servers(&self) {
        self.world().machines.retain(|name, _| name == "cp-4");
    }
}

#[test]
fn a_healthy_cluster_is_not_restored_without_a_backup() {
    with_cluster(async |user| {
        for (line, refusal) in [
            (RESTORE, "etcd has a quorum"),
            ("restore", "prod manages itself"),
        ] {
            assert_says(&user.runs(line).await.unwrap_err(), &[refusal]);
        }
    });
}

#[test]
fn an_approval_covers_one_backup() {
    with_cluster(async |user| {
        let wrong = format!("{RESTORE} --backup {}", user.backs_up("wrong").await);
        let right = format!("{RESTORE} --backup {}", user.backs_up("right").await);
        user.backs_up("present").await;
        user.waits(60).await;

        user.interrupts(&wrong, "preparing the data").await;
        assert!(user.has_staged_data() && user.servers.has_restore_lock());
        assert_eq!(
            user.finds().await,
            ["RestoreLeftOver"],
            "{:#}",
            user.looks().await["findings"]
        );
        user.succeeds(&format!("{RESTORE} --abort")).await;
        assert!(!user.has_staged_data() && !user.servers.has_restore_lock());
        assert_eq!(user.finds().await, [""; 0]);

        // Nothing has stopped, so not even the same command goes on unasked.
        user.interrupts(&wrong, "preparing the data").await;
        let (has_worked, said) = user.tries(&wrong, Answers::Nobody).await;
        assert!(
            !has_worked && user.mark() == "present" && !user.servers.has_restore_lock(),
            "{said}"
        );

        for step in [
            "lock the machines",
            "stopping etcd",
            "tidy the new cluster",
            "wait for the operator",
        ] {
            user.interrupts(&wrong, step).await;
            if step != "lock the machines" {
                let error = user.runs(&format!("{RESTORE} --abort")).await.unwrap_err();
                assert_says(&error, &["cannot be withdrawn"]);
            }
            let (has_worked, said) = user.tries(&right, Answers::Nobody).await;
            assert!(!has_worked && user.mark() != "right", "{step}: {said}");
            user.succeeds(&right).await;
            assert_eq!(user.mark(), "right", "{step}");
            user.waits(120).await;
            assert_eq!(user.finds().await, [""; 0], "{step}: {}", user.said());
            user.backs_up("present").await;
        }
    });
}

#[test]
fn an_old_manifest_is_reviewed_and_its_endpoint_proven() {
    with_cluster(async |user| {
        let backup = user.backs_up("old").await;
        let first = user.edit("host: 198.18.0.10", "host: 198.18.0.12");
        user.edit("virtualIP: {}", "nodeLocal: {}");
        user.succeeds(UP).await;
        user.waits(300).await;
        assert!(!user.world().has_endpoint(), "{}", user.said());

        user.save(
            &first
                .replace("cp-4", "cp-5")
                .replace("198.18.0.14", "198.18.0.15"),
        );
        let restore = format!("{RESTORE} --backup {backup}");
        let (has_worked, said) = user.tries(&restore, Answers::No).await;
        assert!(!has_worked);
        assert_says(
            &said,
            &[
                "! changes the endpoint",
                "- cp-4 is drained, stopped and erased",
            ],
        );

        user.save(&first);
        user.interrupts(&restore, "bring the objects up to date")
            .await;
        let published = user.status("ControlPlane", "/published/endpoint");
        assert!(published["nodeLocal"].is_object(), "{published}");
        user.succeeds(&restore).await;
        user.waits(300).await;
        assert!(user.world().has_endpoint(), "{}", user.said());
    });
}

#[test]
fn revoked_keys_only_return_with_a_warning() {
    with_cluster(async |user| {
        const BACK_UP: &str = "backup now -f FILE --state STATE --output OFFSITE";
        user.succeeds(BACK_UP).await;
        let old = std::fs::read_dir(user.file("OFFSITE"))
            .unwrap()
            .next()
            .unwrap()
            .unwrap()
            .path();
        user.copies("STATE", "OTHER");
        user.succeeds("rotate -f FILE --state STATE --key ClusterCA --yes")
            .await;
        user.succeeds(BACK_UP).await;
        let ca = |user: &User, name: &str| {
            let world = user.world();
            world.machines[name]
                .disk
                .text("/etc/kubernetes/pki/ca.crt")
                .unwrap()
                .to_owned()
        };
        let new = ca(user, "cp-1");
        user.loses_all_servers();

        // Alone in its directory, the old backup is all that there is.
        let alone = user.file("").join("alone").join(old.file_name().unwrap());
        std::fs::create_dir_all(&alone).unwrap();
        for file in std::fs::read_dir(&old).unwrap().flatten() {
            std::fs::copy(file.path(), alone.join(file.file_name())).unwrap();
        }
        let restore = |backup: &std::path::Path| {
            format!(
                "restore -f FILE --state OTHER --backup {}",
                backup.display()
            )
        };
        let (_, said) = user.tries(&restore(&alone), Answers::No).await;
        assert_says(&said, &["REVOKED KEYS RETURN", "as cp-4 can tell"]);

        user.succeeds(&restore(&old)).await;
        assert_eq!(
            ca(user, "cp-1"),
            new,
            "the newer backup beside it has the keys"
        );
    });
}

#[test]
fn blank_servers_get_the_build_that_restores_them() {
    with_cluster(async |user| {
        let now = user.world().clock.now();
        let deployment = of_operator("Deployment");
        // As a later build would have left it.
        let mut later = user
            .world()
            .workload()
            .store
            .get(&deployment)
            .unwrap()
            .json();
        later["metadata"]["labels"]["app.kubernetes.io/version"] = "99.0.0".into();
        later["spec"]["template"]["spec"]["containers"][0]["image"] =
            "seedbed.invalid/seedbed:later".into();
        user.world().workload().store.put(&deployment, later, now);
        user.succeeds("backup now -f FILE --state STATE --output OFFSITE")
            .await;
        user.loses_all_servers();
        user.succeeds(&format!("{RESTORE} --backup OFFSITE")).await;
        let installed = user.world().workload().store.get(&deployment).unwrap();
        assert_ne!(
            installed.text("/spec/template/spec/containers/0/image"),
            Some("seedbed.invalid/seedbed:later")
        );
    });
}

#[test]
fn servers_rejoin_before_they_get_another_agent() {
    with_cluster(async |user| {
        let backup = user.backs_up("old").await;
        user.sets("agent: {image: registry.example.net/seedbed:next}");
        user.succeeds(&format!("{RESTORE} --backup {backup}")).await;
        user.waits(300).await;
        assert_eq!(user.finds().await, [""; 0], "{}", user.said());
    });
}

#[test]
fn the_operator_of_a_backup_makes_way_for_this_build() {
    with_cluster(async |user| {
        let now = user.world().clock.now();
        let [deployment, replica_set, pod] = ["Deployment", "ReplicaSet", "Pod"].map(of_operator);
        let stored = |user: &User, id| user.world().workload().store.get(id).map(|it| it.json());
        let mut earlier = stored(user, &deployment).unwrap();
        earlier["spec"]["template"]["spec"]["containers"][0]["image"] =
            "seedbed.invalid/seedbed:earlier".into();
        let metadata = json!({"labels": earlier["spec"]["selector"]["matchLabels"]});
        let on_founder = json!({"metadata": metadata, "spec": {"nodeName": "cp-1"}});
        for (id, object) in [
            (&deployment, earlier),
            (&replica_set, json!({"metadata": metadata})),
            (&pod, on_founder),
        ] {
            user.world().workload().store.put(id, object, now);
        }
        let backup = user.backs_up("old").await;

        user.succeeds(&format!("{RESTORE} --backup {backup}")).await;
        let left = [&replica_set, &pod].map(|id| stored(user, id));
        assert_eq!(left, [None, None]);
    });
}
