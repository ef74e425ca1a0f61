//! Somebody who runs commands on a laptop, while time passes in the simulated world. The operator runs only while it could lead.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use age::secrecy::ExposeSecret;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::future::BoxFuture;
use seedbed::cli::run_in;
use seedbed::context::transport::{SshOptions, Transport};
use seedbed::context::{Connector, Context, OperatorError, Reporter, StandIn};
use seedbed::controllers::Dialer;
use seedbed::domain::HostPort;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;

use crate::command::carry_out;
use crate::network::{admin_client, client_at};
use crate::own_seed::{VIRTUAL_IP, of_operator};
use crate::seed::{KINDS, NAMESPACE};
use crate::servers::Servers;
use crate::simulation::Simulation;
use crate::store::Id;
use crate::world::{Shared, World};

pub const VERSION: &str = "v1.37.1";
pub const SERVERS: &str = "198.18.0.11 198.18.0.12 198.18.0.13";
pub const UP: &str = "up -f FILE --state STATE";
/// The host of a separate seed.
const SEED: &str = "seed.example.net";
const SECOND: Duration = Duration::from_secs(1);
/// Simulated seconds that one run of a command may take.
const LONGEST: u32 = 1800;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Answers {
    #[default]
    Yes,
    No,
    /// A script runs the command.
    Nobody,
}

#[derive(Default)]
pub struct Terminal {
    answers: Mutex<Answers>,
    /// A command ends after the step whose name begins with this.
    last_step: Mutex<Option<String>>,
    /// What commands have said, and what the operator has done.
    lines: Mutex<String>,
    steps: Mutex<Option<Vec<String>>>,
}

impl Terminal {
    /// While this is set, a command ends after each step that is not in it yet.
    pub fn steps(&self) -> MutexGuard<'_, Option<Vec<String>>> {
        self.steps.lock().unwrap()
    }
}

impl Reporter for Terminal {
    fn say(&self, about: &str, text: &str) {
        self.lines.lock().unwrap().extend([about, ": ", text, "\n"]);
    }

    fn show(&self, about: &str, step: Option<&str>) {
        step.inspect(|step| self.say("progress", &format!("{about}: {step}")));
    }

    fn ask(&self, question: &str) -> io::Result<String> {
        self.say("question", question);
        if *self.answers.lock().unwrap() != Answers::Yes {
            return Ok(String::new());
        }
        let name = question
            .strip_suffix(" to go on:")
            .and_then(|it| it.rsplit(' ').next());
        Ok(name.unwrap_or("y").to_owned())
    }

    fn is_attended(&self) -> bool {
        *self.answers.lock().unwrap() != Answers::Nobody
    }

    fn finished(&self, step: &str, _: Duration) -> bool {
        let is_last = |last: &mut String| step.starts_with(&**last);
        if self.last_step.lock().unwrap().take_if(is_last).is_some() {
            return false;
        }
        let mut steps = self.steps();
        let lacking = steps
            .as_mut()
            .filter(|all| all.iter().all(|known| known != step));
        lacking.map(|all| all.push(step.to_owned())).is_none()
    }
}

struct Laptop {
    world: Shared,
    servers: Arc<Servers>,
}

impl Connector for Laptop {
    fn ssh(&self, _: SshOptions<'_>) -> io::Result<Arc<dyn Transport>> {
        Ok(self.servers.clone())
    }

    fn client(&self, config: kube::Config) -> kube::Result<kube::Client> {
        if config.cluster_url.host() == Some(SEED) {
            return Ok(admin_client(self.world.clone()));
        }
        let at = HostPort {
            host: config.cluster_url.host().unwrap().to_owned(),
            port: config.cluster_url.port_u16().unwrap(),
        };
        let pem = |der| {
            format!(
                "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
                STANDARD.encode(der)
            )
        };
        let trusted = Vec::from_iter(config.root_cert.iter().flatten().map(pem));
        Ok(client_at(&self.world, &at, &trusted.concat()))
    }

    fn dialer(&self) -> &dyn Dialer {
        &self.world
    }

    fn stand_in(
        &self,
        stand_in: StandIn,
        stop: CancellationToken,
    ) -> BoxFuture<'_, Result<(), OperatorError>> {
        Box::pin(async move {
            stand_in.leadership.set(Some(Duration::MAX));
            self.world.lock().has_stand_in = true;
            stop.cancelled().await;
            self.world.lock().has_stand_in = false;
            Ok(())
        })
    }
}

pub struct User {
    home: TempDir,
    pub recipient: String,
    pub terminal: Arc<Terminal>,
    pub servers: Arc<Servers>,
    pub simulation: Simulation,
    /// While this is set, it gets what `status` says every few seconds.
    pub watched: Option<Vec<Value>>,
}

#[expect(deprecated, reason = "commands take the classic keys of age")]
pub fn with_user(test: impl AsyncFnOnce(&mut User)) {
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    seedbed::own_image::set(crate::script::IMAGE.to_owned());
    let identity = age::x25519::Identity::generate();
    let simulation = Simulation::new(World {
        is_own_seed: true,
        ..World::new()
    });
    let mut user = User {
        home: tempfile::tempdir().unwrap(),
        recipient: identity.to_public().to_string(),
        terminal: Arc::default(),
        servers: Arc::new(Servers::new(simulation.world.clone())),
        simulation,
        watched: None,
    };
    std::fs::write(user.file("IDENTITY"), identity.to_string().expose_secret()).unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build();
    runtime.unwrap().block_on(Box::pin(test(&mut user)));
}

/// The same with `init`'s cluster of three servers and a worker.
pub fn with_cluster(test: impl AsyncFnOnce(&mut User)) {
    with_user(async |user| {
        user.init().await;
        user.succeeds(&format!("{UP} --recipient KEY")).await;
        user.waits(120).await;
        test(user).await;
    });
}

/// The same cluster in a separate seed, from a `manifest` that is made of `init`'s. Its machines boot from their user data.
pub fn with_seed(manifest: fn(String) -> String, test: impl AsyncFnOnce(&mut User)) {
    with_user(async |user| {
        user.init().await;
        user.gets_a_seed();
        let manifest = manifest(std::fs::read_to_string(user.file("FILE")).unwrap());
        user.save(&manifest);
        user.applies().await;
        user.waits(5).await;
        test(user).await;
    });
}

/// A separate seed without objects.
pub fn with_empty_seed(test: impl AsyncFnOnce(&mut User)) {
    with_user(async |user| {
        user.gets_a_seed();
        test(user).await;
    });
}

impl User {
    fn gets_a_seed(&self) {
        self.world().is_own_seed = false;
        let kubeconfig = json!({
            "current-context": "seed",
            "contexts": [{"name": "seed", "context": {"cluster": "seed", "user": "admin", "namespace": NAMESPACE}}],
            "clusters": [{"name": "seed", "cluster": {"server": format!("https://{SEED}:6443")}}],
            "users": [{"name": "admin", "user": {}}],
        });
        std::fs::write(self.file("SEED"), kubeconfig.to_string()).unwrap();
        let mut world = self.world();
        let now = world.clock.now();
        world.operators_store().put(
            &of_operator("Deployment"),
            json!({"kind": "Deployment"}),
            now,
        );
    }

    /// Replaces a separate seed with an empty one.
    pub fn loses_the_seed(&mut self) {
        let objects = Vec::from_iter(KINDS.into_iter().flat_map(|kind| {
            let world = self.world();
            Vec::from_iter(world.seed.store.all(kind).map(|object| object.id.clone()))
        }));
        for id in objects {
            self.world().seed.store.delete(&id);
        }
        self.simulation.restart();
    }

    /// Applies the manifest to a separate seed, as kubectl would.
    pub async fn applies(&mut self) {
        let manifest = std::fs::read_to_string(self.file("FILE")).unwrap();
        carry_out(&mut self.simulation, "apply", &manifest)
            .await
            .unwrap();
    }

    pub fn world(&self) -> MutexGuard<'_, World> {
        self.simulation.world.lock()
    }

    /// Stores an object in the cluster, as kubectl would.
    pub fn put(&self, id: &Id, mut object: Value) {
        let mut world = self.world();
        let now = world.clock.now();
        object["kind"] = id.kind.into();
        world.workload().store.put(id, object, now);
    }

    pub fn said(&self) -> String {
        self.terminal.lines.lock().unwrap().clone()
    }

    /// The place of one of the words in capitals that commands may contain.
    pub fn file(&self, word: &str) -> PathBuf {
        self.home.path().join(match word {
            "FILE" => "cluster.yaml",
            "STATE" => "prod.seedbed",
            "IDENTITY" => "identity.txt",
            "SSH_KEY" => "clusters-key",
            "OLD" => "old.yaml",
            "OTHER" => "other.seedbed",
            "OFFSITE" => "offsite",
            "SEED" => "seed.kubeconfig",
            "CONFIG" => ".config",
            _ => "",
        })
    }

    pub fn save(&self, manifest: &str) {
        std::fs::write(self.file("FILE"), manifest).unwrap();
    }

    /// Changes the manifest. Returns what it was before.
    pub fn edit(&self, from: &str, to: &str) -> String {
        let before = std::fs::read_to_string(self.file("FILE")).unwrap();
        assert!(before.contains(from), "no {from} in {before}");
        self.save(&before.replacen(from, to, 1));
        before
    }

    pub fn adds_an_argument(&self) {
        self.sets("apiServer:\n    extraArgs:\n    - {name: event-ttl, value: 2h}");
    }

    /// Adds a field to the spec of the ControlPlane. Returns what the manifest was before.
    pub fn sets(&self, field: &str) -> String {
        self.edit("\n  version: ", &format!("\n  {field}\n  version: "))
    }

    pub async fn init(&mut self) {
        let init = format!(
            "init {SERVERS} --worker 198.18.0.14 --virtual-ip {VIRTUAL_IP} --kubernetes-version {VERSION} --recipient KEY"
        );
        let manifest = self.succeeds(&init).await;
        self.save(&manifest);
    }

    pub async fn script(&mut self, lines: &[&str]) {
        for line in lines {
            carry_out(&mut self.simulation, line, "").await.unwrap();
        }
    }

    pub fn status(&self, kind: &'static str, pointer: &str) -> Value {
        let object = self.world().seed.get(kind, "prod").unwrap();
        object["status"]
            .pointer(pointer)
            .cloned()
            .unwrap_or_default()
    }

    /// The arguments of `seedbed`, with the files that a real user has in their default places.
    fn words(&self, line: &str) -> Vec<String> {
        let (command, has_file) = (line.split(' ').next().unwrap(), line.contains(" -f "));
        let mut defaults = String::new();
        if has_file && ["up", "restore", "adopt"].contains(&command) {
            defaults += " --binary /bin/true";
        }
        if has_file
            && ["up", "restore", "status", "kubeconfig"].contains(&command)
            && !line.contains("--identity")
        {
            defaults += " --identity IDENTITY";
        }
        let word = |word: &str| match word {
            "KEY" => self.recipient.clone(),
            "FILE" | "STATE" | "IDENTITY" | "SSH_KEY" | "OLD" | "OTHER" | "OFFSITE" => {
                self.file(word).display().to_string()
            }
            _ => word.to_owned(),
        };
        format!("seedbed {line}{defaults}")
            .split(' ')
            .map(word)
            .collect()
    }

    /// A command, which returns its output or its error.
    pub fn command(&self, line: &str) -> impl Future<Output = Result<String, String>> + use<> {
        let (words, terminal) = (self.words(line), Arc::clone(&self.terminal));
        // As if it were exported. The other commands refuse the flag, or have no use for it.
        let kubeconfig = if self.world().is_own_seed {
            self.file("STATE").join("kubeconfig")
        } else {
            self.file("SEED")
        };
        let has_seed = kubeconfig.exists()
            && (!line.contains(" -f ") || line.starts_with("plan ") || line.starts_with("move "));
        let context = Context {
            connector: Arc::new(Laptop {
                world: self.simulation.world.clone(),
                servers: Arc::clone(&self.servers),
            }),
            reporter: terminal,
            clock: self.world().clock.clone(),
            kubeconfig: has_seed.then_some(kubeconfig),
            kube_context: None,
            config_directory: Some(self.file("CONFIG")),
        };
        async move {
            let (words, mut out) = (Vec::from_iter(words.iter().map(String::as_str)), Vec::new());
            let reporter = Arc::clone(&context.reporter);
            let done = Box::pin(run_in(context, &words, &mut out)).await;
            let out = String::from_utf8(out).unwrap();
            if !["status", "init"].contains(&words[1]) {
                reporter.say("output", &out);
            }
            done.map(|_| out).map_err(|error| error.to_string())
        }
    }

    /// Runs a command while time passes.
    pub async fn runs(&mut self, line: &str) -> Result<String, String> {
        self.terminal.say("user", line);
        let mut command = Box::pin(self.command(line));
        for _ in 0..LONGEST {
            if let Ok(done) = tokio::time::timeout(SECOND, &mut command).await {
                return done.inspect_err(|error| self.terminal.say("error", error));
            }
            self.waits(1).await;
        }
        panic!("{line} does not end:\n{}", self.said());
    }

    pub async fn succeeds(&mut self, line: &str) -> String {
        let done = self.runs(line).await;
        done.unwrap_or_else(|_| panic!("{}", self.said()))
    }

    /// Whether a command succeeds if its questions get these `answers`, and all that it has said.
    pub async fn tries(&mut self, line: &str, answers: Answers) -> (bool, String) {
        *self.terminal.answers.lock().unwrap() = answers;
        let start = self.said().len();
        let done = self.runs(line).await;
        *self.terminal.answers.lock().unwrap() = Answers::Yes;
        (done.is_ok(), self.said().split_off(start))
    }

    /// Presses Ctrl-C after the step whose name begins with `step`.
    pub async fn interrupts(&mut self, line: &str, step: &str) {
        *self.terminal.last_step.lock().unwrap() = Some(step.to_owned());
        let done = self.runs(line).await;
        assert!(
            done.is_err_and(|it| it.starts_with("stopped after")),
            "{}",
            self.said()
        );
    }

    /// Copies a file, or the files of a directory.
    pub fn copies(&self, from: &str, to: &str) {
        let (from, to) = (self.file(from), self.file(to));
        let Ok(entries) = std::fs::read_dir(&from) else {
            return std::fs::copy(from, to).map(drop).unwrap();
        };
        std::fs::create_dir_all(&to).unwrap();
        for entry in entries.flatten().filter(|it| it.path().is_file()) {
            std::fs::copy(entry.path(), to.join(entry.file_name())).unwrap();
        }
    }

    /// The reasons of the findings of `seedbed status`.
    pub async fn finds(&self) -> Vec<String> {
        let findings = self.looks().await["findings"].take();
        let findings = findings.as_array().unwrap().iter();
        findings
            .map(|it| it["reason"].as_str().unwrap().to_owned())
            .collect()
    }

    /// The JSON of a plain `seedbed status`. No time passes in the world.
    pub async fn looks(&self) -> Value {
        let said = self.command("status prod -o json").await;
        said.unwrap_or_else(|error| panic!("{}\nstatus: {error}", self.said()))
            .parse()
            .unwrap()
    }

    pub async fn waits(&mut self, seconds: u32) {
        for _ in 0..seconds {
            let (has_operator, mut lines) = (self.world().tick(), Vec::new());
            if has_operator {
                lines = self.simulation.run(SECOND).await;
            } else {
                self.simulation.restart();
                self.world().clock.advance(SECOND);
            }
            lines.extend(self.world().log.take());
            lines
                .iter()
                .for_each(|line| self.terminal.say("cluster", line));
            if self.watched.is_some() && self.world().clock.now().as_second() % 3 == 0 {
                let seen = self.looks().await;
                self.watched.get_or_insert_default().push(seen);
            }
        }
    }
}

#[track_caller]
pub fn assert_says(said: &str, phrases: &[&str]) {
    for phrase in phrases {
        assert!(said.contains(phrase), "no {phrase:?} in:\n{said}");
    }
}
