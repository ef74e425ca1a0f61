//! `up`, `adopt` and `restore -f` end after each of their steps in turn, and are run again. The operator runs once the command has
//! installed it, and only while the cluster has an API. `tests/seed` does the same to `move`.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use age::secrecy::ExposeSecret;
use seedbed::cli::{Reporter, run_over};
use seedbed::runtime::clock::Clock;
use serde_json::Value;
use tempfile::TempDir;

use crate::command::carry_out;
use crate::seed::Seed;
use crate::servers::Servers;
use crate::simulation::Simulation;
use crate::world::World;

pub const VERSION: &str = "v1.37.1";
const SERVERS: &str = "198.18.0.11 198.18.0.12 198.18.0.13";
const SECOND: Duration = Duration::from_secs(1);
/// Simulated seconds that one run of a command may take.
const LONGEST: u32 = 600;

#[test]
fn up_and_then_restore_go_on_after_any_step() {
    with_user(async |user| {
        let init = format!(
            "init {SERVERS} --worker 198.18.0.14 --virtual-ip 198.18.0.10 --kubernetes-version {VERSION} --recipient KEY"
        );
        let manifest = user.runs(&init).await.unwrap();
        // The simulated agents keep no backups.
        let (before, backup) = manifest.split_once("  backup:\n").unwrap();
        user.save(&format!(
            "{before}{}",
            &backup[backup.find("  addons:").unwrap()..]
        ));
        let steps = user
            .is_interrupted("up -f FILE --state STATE --recipient KEY --binary /bin/true")
            .await;
        assert!(steps >= 7, "{steps}");
        assert_eq!(user.servers.deliveries(), [1; 4]);
        assert_eq!(user.status("ControlPlane", "/etcdMembers"), "3/3");
        assert!(!user.home.path().join("state/pki").exists());
        let old = user.status("EtcdCluster", "/clusterID");

        user.script(&["machines cp-1, cp-2 loses power"]).await;
        let steps = user
            .is_interrupted(
                "restore -f FILE --state STATE --identity IDENTITY --binary /bin/true --yes",
            )
            .await;
        assert!(steps >= 10, "{steps}");
        assert_eq!(
            user.log
                .lines
                .borrow()
                .matches("starts the new cluster")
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
        let steps = user
            .is_interrupted("adopt -f FILE --state STATE --recipient KEY --binary /bin/true --yes")
            .await;
        assert!(steps >= 9, "{steps}");
        assert_eq!(user.servers.deliveries(), [1; 3]);
        assert_eq!(user.status("EtcdCluster", "/clusterID"), old);
        assert!(
            !user.log.lines.borrow().contains("restarts "),
            "{}",
            user.log.lines.borrow()
        );
    });
}

#[derive(Default)]
struct Log {
    /// What commands have said, and what the operator has done.
    lines: RefCell<String>,
    steps: RefCell<Vec<String>>,
}

impl Reporter for Log {
    fn say(&self, about: &str, text: &str) {
        self.lines.borrow_mut().extend([about, ": ", text, "\n"]);
    }

    fn ask(&self, _: &str) -> io::Result<String> {
        Ok(String::new())
    }

    fn is_attended(&self) -> bool {
        false
    }

    fn finished(&self, step: &str) -> bool {
        let mut steps = self.steps.borrow_mut();
        let is_known = steps.iter().any(|known| known == step);
        steps.extend((!is_known).then(|| step.to_owned()));
        is_known
    }
}

struct User {
    home: TempDir,
    recipient: String,
    log: Rc<Log>,
    servers: Arc<Servers>,
    simulation: Simulation,
}

#[expect(deprecated, reason = "commands take the classic keys of age")]
fn with_user(test: impl AsyncFnOnce(&mut User)) {
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    seedbed::own_image::set(crate::script::IMAGE.to_owned());
    let (home, identity) = (
        tempfile::tempdir().unwrap(),
        age::x25519::Identity::generate(),
    );
    std::fs::write(
        home.path().join("identity"),
        identity.to_string().expose_secret(),
    )
    .unwrap();
    // Commands sign certificates by the real clock.
    let clock = Clock::manual(Clock::system().now());
    let simulation = Simulation::new(World {
        clock,
        is_own_seed: true,
        ..World::new()
    });
    let mut user = User {
        servers: Arc::new(Servers::new(simulation.world.clone())),
        recipient: identity.to_public().to_string(),
        log: Rc::default(),
        simulation,
        home,
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build();
    runtime.unwrap().block_on(test(&mut user));
}

impl User {
    fn save(&self, manifest: &str) {
        std::fs::write(self.home.path().join("file"), manifest).unwrap();
    }

    async fn script(&mut self, lines: &[&str]) {
        for line in lines {
            carry_out(&mut self.simulation, line, "").await.unwrap();
        }
    }

    fn status(&self, kind: &'static str, pointer: &str) -> Value {
        let object = self.simulation.world.lock().seed.get(kind, "prod").unwrap();
        object["status"]
            .pointer(pointer)
            .cloned()
            .unwrap_or_default()
    }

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
        self.log.steps.take();
        while let Err(error) = self.runs(line).await {
            assert!(
                error.starts_with("stopped after"),
                "{}\n{error}",
                self.log.lines.borrow()
            );
            self.log.say("user", &error);
        }
        self.log.steps.borrow().len()
    }

    /// Runs a command while time passes. Words in capitals stand for the user's files and key.
    async fn runs(&mut self, line: &str) -> Result<String, String> {
        let word = |word: &str| match word {
            "KEY" => self.recipient.clone(),
            "FILE" | "STATE" | "IDENTITY" => self
                .home
                .path()
                .join(word.to_lowercase())
                .display()
                .to_string(),
            _ => word.to_owned(),
        };
        let words: Vec<String> = ["seedbed"]
            .into_iter()
            .chain(line.split(' '))
            .map(word)
            .collect();
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let mut command = Box::pin(run_over(self.servers.clone(), self.log.clone(), &words));
        for _ in 0..LONGEST {
            if let Ok(done) = tokio::time::timeout(SECOND, &mut command).await {
                return done.map_err(|error| error.to_string());
            }
            self.passes_a_second().await;
        }
        let status = self.status("ControlPlane", "/conditions");
        panic!(
            "{line} does not end:\n{}\n{status:#}",
            self.log.lines.borrow()
        );
    }

    async fn passes_a_second(&mut self) {
        let has_operator = {
            let world = &mut *self.simulation.world.lock();
            world.settle();
            let has_api = world
                .machines
                .values()
                .any(|machine| world.is_ready(machine));
            let nodes = world
                .machines
                .iter()
                .filter(|(_, machine)| machine.is_on)
                .map(|(name, _)| name.as_str());
            has_api
                && world
                    .workloads
                    .get_mut("prod")
                    .unwrap()
                    .run_deployments(nodes, world.clock.now())
        };
        let mut lines = Vec::new();
        if has_operator {
            lines = self.simulation.run(SECOND).await;
        } else {
            self.simulation.restart();
            self.simulation.world.lock().clock.advance(SECOND);
        }
        lines.extend(self.simulation.world.lock().log.take());
        lines.iter().for_each(|line| self.log.say("cluster", line));
    }
}
