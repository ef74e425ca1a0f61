//! `up`, `adopt` and `restore -f` end after each of their steps in turn, and are run again. The operator runs once the command has
//! installed it, and only while the cluster has an API. `tests/seed` does the same to `move`.

use crate::seed::Seed;
use crate::user::{Answers, SERVERS, UP, User, assert_says, with_user};

#[test]
fn up_and_then_restore_go_on_after_any_step() {
    with_user(async |user| {
        user.init().await;
        let steps = user
            .is_interrupted("up -f FILE --state STATE --recipient KEY")
            .await;
        assert!(steps >= 7, "{steps}");
        assert_eq!(user.servers.deliveries(), [1; 4]);
        assert_eq!(user.status("ControlPlane", "/etcdMembers"), "3/3");
        assert!(!user.file("STATE").join("pki").exists());
        assert_eq!(user.said().matches("Keep a copy of").count(), 1);
        assert_eq!(user.succeeds(UP).await, "prod is ready.\n");
        let old = user.status("EtcdCluster", "/clusterID");

        user.script(&["machines cp-1, cp-2 loses power"]).await;
        let steps = user
            .is_interrupted("restore -f FILE --state STATE --yes")
            .await;
        assert!(steps >= 10, "{steps}");
        assert_eq!(
            user.said()
                .matches("aside, and starts the new cluster")
                .count(),
            1,
            "etcd is founded once"
        );
        assert_ne!(user.status("EtcdCluster", "/clusterID"), old);
        user.script(&["machines cp-1, cp-2 comes back", "run 15m"])
            .await;
        assert_eq!(user.status("ControlPlane", "/etcdMembers"), "3/3");
    });
}

#[test]
fn adopt_goes_on_after_any_step() {
    with_user(async |user| {
        // With this profile, machines have kubeadm's files; `tests/oracles` compares them.
        let founding = [
            "apply ha",
            "unset ControlPlane prod spec.machines.3",
            "set ControlPlane prod spec.profile=Kubeadm",
            "reconcile",
        ];
        user.script(&founding).await;
        user.script(&["machines cp-1, cp-2, cp-3 boots", "run 1m"])
            .await;
        let old = user.status("EtcdCluster", "/clusterID");
        user.forgets_the_seed();

        let manifest = user.runs(&format!("adopt {SERVERS}")).await.unwrap();
        user.save(&manifest);
        let (_, said) = user
            .tries(
                "adopt -f FILE --state STATE --recipient KEY",
                Answers::Nobody,
            )
            .await;
        assert_says(&said, &["nothing was done"]);
        let steps = user
            .is_interrupted("adopt -f FILE --state STATE --recipient KEY --yes")
            .await;
        assert!(steps >= 9, "{steps}");
        assert_eq!(user.servers.deliveries(), [1; 3]);
        assert_eq!(user.status("EtcdCluster", "/clusterID"), old);
        assert!(!user.said().contains("restarts "), "{}", user.said());

        user.edit(
            "  replicas: 3",
            "  replicas: 3\n  backup: {machines: {}, recipients: [RECIPIENT]}"
                .replace("RECIPIENT", &user.recipient)
                .as_str(),
        );
        let error = user
            .runs("adopt -f FILE --state STATE --yes")
            .await
            .unwrap_err();
        assert_says(
            &error,
            &[
                "with other values than this manifest",
                "+ spec.backup.machines",
            ],
        );
    });
}

impl User {
    /// Leaves machines as kubeadm would have made them.
    fn forgets_the_seed(&mut self) {
        self.simulation.restart();
        let mut world = self.simulation.world.lock();
        world.seed = Seed::default();
        for machine in world.machines.values_mut() {
            for file in machine
                .disk
                .clone()
                .files()
                .filter(|file| file.path.contains("seedbed"))
            {
                machine.disk.remove(&file.path);
            }
        }
    }

    /// Runs a command again until it ends by itself. Returns how often it was interrupted.
    async fn is_interrupted(&mut self, line: &str) -> usize {
        self.terminal.steps().replace(Vec::new());
        while let Err(error) = self.runs(line).await {
            assert!(
                error.starts_with("stopped after"),
                "{}\n{error}",
                self.said()
            );
        }
        self.terminal.steps().take().unwrap().len()
    }
}
