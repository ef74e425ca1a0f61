//! The seed: a real etcd, kube-apiserver and kube-controller-manager, without nodes. Seedbed runs in this cluster, and people
//! create its objects there.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Deref;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, bail};

use super::process::{Process, Spawn};
use super::progress::Progress;
use super::seed_access::Access;
use super::seed_commands::{Programs, api_server, controller_manager, etcd, file};
use super::seed_pki::Files;
use super::state::StateDir;
use super::{Component, build, netns};

/// How long the seed may take to become ready. This is for busy machines.
const START_LIMIT: Duration = Duration::from_secs(180);

const AUDIT_LOG: &str = "logs/audit.jsonl";
// Logs each request when it has been answered, and a watch also when it begins.
const AUDIT_POLICY: &str = r#"{
  "apiVersion": "audit.k8s.io/v1", "kind": "Policy",
  "omitStages": ["RequestReceived"], "rules": [{"level": "Metadata"}]
}"#;

/// How to run the seed.
#[derive(Clone, Debug)]
pub struct Options {
    /// The address that etcd and the API server listen on.
    pub listen: IpAddr,
    /// The network namespace to run in; `None` is that of this process.
    pub netns: Option<String>,
    /// Whether to run kube-controller-manager. Without it, nothing is garbage-collected, namespaces are never deleted, and get
    /// no default service account.
    pub controller_manager: bool,
    /// Whether the API server logs every answered request to [`Seed::audit_log`].
    pub audit_log: bool,
    /// Whether machines can join it like a cluster made by kubeadm: the API server accepts bootstrap tokens, and the controller
    /// manager handles them.
    pub joinable: bool,
    /// Whether the controller manager of a joinable seed signs kubelets' certificates.
    pub signs: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            listen: IpAddr::V4(Ipv4Addr::LOCALHOST),
            netns: None,
            controller_manager: true,
            audit_log: false,
            joinable: false,
            signs: true,
        }
    }
}

/// A running seed. Dropping it kills it, unless its state outlives this program. [`Access`] is for talking to it.
pub struct Seed {
    access: Access,
    programs: Programs,
    options: Options,
    api_server_command: Command,
    // Fields are dropped in this order: clients before servers.
    controller_manager: Option<Process>,
    api_server: Mutex<Option<Process>>,
    etcd: Process,
}

impl Deref for Seed {
    type Target = Access;

    fn deref(&self) -> &Access {
        &self.access
    }
}

impl Seed {
    /// Builds what is missing, starts the seed in `state`, and returns once it is ready. Deletes the data of an earlier seed in
    /// the same folder.
    pub async fn start(state: &StateDir, options: Options) -> Result<Self> {
        let state = state.clone();
        tokio::task::spawn_blocking(move || Self::start_blocking(&state, &options)).await?
    }

    /// Like [`Seed::start`], for code that is not async.
    pub fn start_blocking(state: &StateDir, options: &Options) -> Result<Self> {
        let programs = Programs {
            kubernetes: build::ensure(Component::Kubernetes)?,
            etcd: build::ensure(Component::etcd()?)?,
        };
        let progress = Progress::start("start the seed");
        // Another program may take a free port before it is used here.
        let mut attempt = 1;
        loop {
            match Self::try_start(state, options, &programs) {
                Ok(started) => {
                    progress.done();
                    let (access, api_server_command, etcd, api_server) = started;
                    let mut seed = Self {
                        access,
                        programs,
                        options: options.clone(),
                        api_server_command,
                        controller_manager: None,
                        api_server: Mutex::new(Some(api_server)),
                        etcd,
                    };
                    seed.start_controller_manager()?;
                    return Ok(seed);
                }
                Err(e) if attempt < 4 && format!("{e:#}").contains("address already in use") => {
                    attempt += 1;
                }
                Err(e) => return Err(e).context("the seed does not start"),
            }
        }
    }

    fn try_start(
        state: &StateDir,
        options: &Options,
        programs: &Programs,
    ) -> Result<(Access, Command, Process, Process)> {
        let [client, peer, api] = free_ports(options)?;
        let how = spawn(options);
        let data = state.join("etcd");
        if data.exists() {
            std::fs::remove_dir_all(&data)
                .with_context(|| format!("cannot remove {}", data.display()))?;
        }
        let address = |port: u16| SocketAddr::new(options.listen, port);
        let etcd_url = format!("http://{}", address(client));
        let command = etcd(
            programs,
            &data,
            &etcd_url,
            &format!("http://{}", address(peer)),
        );
        let etcd = Process::spawn(state, "etcd", &command, &how)?;

        let server = format!("https://{}", address(api));
        let files = Files::in_dir(state.join("seed"));
        files.create(options.listen, &server)?;
        let mut command = api_server(programs, &files, &etcd_url, address(api));
        if options.audit_log {
            let policy = state.join("seed/audit-policy.json");
            std::fs::write(&policy, AUDIT_POLICY)
                .with_context(|| format!("cannot write {}", policy.display()))?;
            command.args([
                file("audit-policy-file", &policy),
                file("audit-log-path", &state.join(AUDIT_LOG)),
            ]);
        }
        if options.joinable {
            command.arg("--enable-bootstrap-token-auth");
        }
        let api_server = Process::spawn(state, "kube-apiserver", &command, &how)?;
        let access = Access::new(state.clone(), server, options.netns.clone());
        access.save()?;
        access.wait_ready(START_LIMIT, || {
            etcd.check()?;
            api_server.check()
        })?;
        Ok((access, command, etcd, api_server))
    }

    fn start_controller_manager(&mut self) -> Result<()> {
        let options = &self.options;
        if !options.controller_manager {
            return Ok(());
        }
        let files = Files::in_dir(self.state().join("seed"));
        let command = controller_manager(&self.programs, &files, options.joinable, options.signs);
        let how = spawn(options);
        let process = Process::spawn(self.state(), "kube-controller-manager", &command, &how)?;
        // Exists once the controller manager works, in every cluster.
        let made = "/api/v1/namespaces/default/serviceaccounts/default";
        self.wait_for(made, START_LIMIT, || process.check())?;
        self.controller_manager = Some(process);
        Ok(())
    }

    /// Stops the API server cleanly. Safe to call from several tasks.
    pub async fn stop_api_server(&self) -> Result<()> {
        let stopped = self.api_server().take();
        tokio::task::spawn_blocking(move || stopped.map_or(Ok(()), |p| p.stop())).await?
    }

    /// Kills the API server at once, as a crash of its machine would.
    pub fn kill_api_server(&self) -> Result<()> {
        let stopped = self.api_server().take();
        stopped.map_or(Ok(()), |process| process.kill())
    }

    /// Starts the API server again, at the same address and with the same data; returns once it
    /// is ready.
    pub async fn start_api_server(&self) -> Result<()> {
        let process = {
            let mut slot = self.api_server();
            if slot.is_some() {
                bail!("the seed's API server runs already");
            }
            let command = &self.api_server_command;
            let how = spawn(&self.options);
            slot.insert(Process::spawn(
                self.state(),
                "kube-apiserver",
                command,
                &how,
            )?)
            .pid()
        };
        let access = self.access.clone();
        let checked =
            tokio::task::spawn_blocking(move || access.wait_ready(START_LIMIT, || Ok(()))).await?;
        checked.with_context(|| {
            let log = self.state().log("kube-apiserver");
            let tail = super::progress::tail(&log, super::progress::TAIL_LINES);
            format!("kube-apiserver ({process}) does not come back; end of its log:\n{tail}")
        })
    }

    /// `stop_api_server`, then `start_api_server`.
    pub async fn restart_api_server(&self) -> Result<()> {
        self.stop_api_server().await?;
        self.start_api_server().await
    }

    /// Kills everything. The data stays in the state folder.
    pub fn kill(&mut self) -> Result<()> {
        if let Some(process) = self.controller_manager.take() {
            process.kill()?;
        }
        self.kill_api_server()?;
        self.etcd.kill()
    }

    /// The log of requests, with [`Options::audit_log`]: one event of audit.k8s.io/v1 per line, with level Metadata. A line is
    /// there before the client has the whole answer, or shortly after.
    pub fn audit_log(&self) -> PathBuf {
        self.state().join(AUDIT_LOG)
    }

    /// The client URL of its etcd, which needs no credentials.
    pub fn etcd_url(&self) -> Result<&str> {
        let mut arguments = self.api_server_command.get_args();
        let url = arguments.find_map(|argument| argument.to_str()?.strip_prefix("--etcd-servers="));
        url.context("the API server has no etcd")
    }

    /// Certificate and key of the seed's CA, in PEM.
    pub fn ca(&self) -> Result<(String, String)> {
        let files = Files::in_dir(self.state().join("seed"));
        let read = |path: PathBuf| {
            std::fs::read_to_string(&path)
                .with_context(|| format!("cannot read {}", path.display()))
        };
        Ok((read(files.ca())?, read(files.ca_key())?))
    }

    /// The last log lines of every part, for the message of a failed test.
    pub fn log_tails(&self) -> String {
        super::seed_access::log_tails(self.state())
    }

    fn api_server(&self) -> MutexGuard<'_, Option<Process>> {
        self.api_server
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

fn spawn(options: &Options) -> Spawn {
    Spawn {
        netns: options.netns.clone(),
        ..Spawn::default()
    }
}

// Below the range from which the kernel takes ports for outgoing connections.
fn free_ports<const N: usize>(options: &Options) -> Result<[u16; N]> {
    netns::inside_or_here(options.netns.as_deref(), || {
        let mut held = Vec::new();
        for _ in 0..1000 {
            let port = rand::random_range(20_000..32_000);
            if let Ok(listener) = TcpListener::bind((options.listen, port)) {
                held.push((port, listener));
            }
            if let Some((ports, [])) = held.split_first_chunk::<N>() {
                return Ok(std::array::from_fn(|i| ports[i].0));
            }
        }
        bail!("no free ports at {}", options.listen)
    })
}
