//! The operator, installed with the chart. Its replicas have the arguments, environment variables and service account of the
//! Deployment. A seed has no nodes, so they are processes in its network namespace instead of pods.

use std::collections::BTreeMap;
use std::net::{Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::process::{Process, Spawn};
use super::seed_access::Access;
use super::state::StateDir;
use super::{Component, build, checkout, netns, progress};

/// Namespace of the release.
pub const NAMESPACE: &str = "seedbed-system";
const NAME: &str = "seedbed";
/// The CustomResourceDefinitions that the chart installs.
const DEFINITIONS: [&str; 4] = [
    "crd/controlplanes.seedbed.dev",
    "crd/etcdclusters.seedbed.dev",
    "crd/etcdrestores.seedbed.dev",
    "crd/nodepools.seedbed.dev",
];
/// Port of the first replica. Each has its own port, because they share an address, unlike pods.
const FIRST_PORT: u16 = 8080;
/// Longest wait for an answer of a replica's health endpoints.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// An installed chart.
pub struct Release {
    access: Access,
    deployment: Value,
    kubeconfig: PathBuf,
    next_port: AtomicU16,
}

impl Release {
    /// Deletes the release's namespace, `namespaces` and the CustomResourceDefinitions together with the state folder, for a
    /// seed that stays.
    ///
    /// # Errors
    /// One of them exists already: it would be deleted with everything that people have in it.
    pub fn remove_later(access: &Access, namespaces: &[&str]) -> Result<()> {
        let namespaces = [&[NAMESPACE][..], namespaces].concat();
        let namespaces = namespaces.iter().map(|name| format!("namespace/{name}"));
        let namespaces: Vec<String> = namespaces.collect();
        let namespaces: Vec<&str> = namespaces.iter().map(String::as_str).collect();
        let mut get = access.kubectl()?;
        get.args(["get", "--ignore-not-found", "--output=name"])
            .args(&namespaces)
            .args(DEFINITIONS);
        let found = progress::output(&mut get)?;
        let found: Vec<&str> = found.split_whitespace().collect();
        ensure!(
            found.is_empty(),
            "the seed of KUBECONFIG already has {}, and would lose them at the end; unset KUBECONFIG, or use another seed",
            found.join(", ")
        );
        let kubectl = access.kubectl()?;
        let program = kubectl
            .get_program()
            .to_str()
            .context("the path is not UTF-8")?;
        let kubeconfig = access.admin_kubeconfig();
        let kubeconfig = kubeconfig.to_str().context("the path is not UTF-8")?;
        let delete = |what: &[&str]| {
            let how = [
                program,
                "--kubeconfig",
                kubeconfig,
                "delete",
                "--ignore-not-found",
            ];
            access.state().undo_later(&[&how[..], what].concat())
        };
        // The command that is recorded last runs first.
        delete(&DEFINITIONS)?;
        delete(&namespaces)
    }

    /// Installs the chart for existing namespaces. `values` are more arguments for helm.
    pub fn install(access: &Access, watched: &[&str], values: &[&str]) -> Result<Self> {
        // Never pulled, because the replicas are processes.
        let image = ["--set", "image.repository=registry.example.net/seedbed"];
        let chart = checkout().join("charts/seedbed");
        Self::install_from(access, &chart, watched, &[&image, values].concat())
    }

    /// The same with any chart, and its own image.
    pub fn install_from(
        access: &Access,
        chart: &Path,
        watched: &[&str],
        values: &[&str],
    ) -> Result<Self> {
        let watched = format!("watchNamespaces={{{}}}", watched.join(","));
        let mut helm = helm(access, "install", chart)?;
        helm.args(["--create-namespace", "--set", &watched])
            .args(values);
        progress::output(&mut helm)?;
        Self::read(access, FIRST_PORT)
    }

    /// Upgrades the release to this chart, or takes it back to it. `values` are more arguments for helm.
    pub fn upgrade(&self, chart: &Path, values: &[&str]) -> Result<Self> {
        progress::output(helm(&self.access, "upgrade", chart)?.args(values))?;
        // Replicas of both run at the same time.
        let first_port = self.next_port.fetch_add(8, Ordering::Relaxed);
        Self::read(&self.access, first_port)
    }

    fn read(access: &Access, first_port: u16) -> Result<Self> {
        let mut get = access.kubectl()?;
        get.args(["-n", NAMESPACE, "get", "deployment", NAME, "-o", "json"]);
        let deployment: Value = serde_json::from_str(&progress::output(&mut get)?)?;
        let account = deployment["spec"]["template"]["spec"]["serviceAccountName"]
            .as_str()
            .context("the Deployment names no service account")?;
        let kubeconfig = netns::run(access.netns(), async || {
            let kubeconfig = access.kubeconfig_for_service_account(NAMESPACE, account);
            Box::pin(kubeconfig).await
        })?;
        Ok(Self {
            access: access.clone(),
            deployment,
            kubeconfig,
            next_port: AtomicU16::new(first_port),
        })
    }

    /// The operator's user name in the seed.
    pub fn user(&self) -> String {
        let account = &self.deployment["spec"]["template"]["spec"]["serviceAccountName"];
        let account = account.as_str().unwrap_or_default();
        format!("system:serviceaccount:{NAMESPACE}:{account}")
    }

    /// Starts `program` as the replica `pod` of the Deployment. Appends to the log of this name.
    pub fn start(&self, program: &Path, pod: &str) -> Result<Replica> {
        let container = &self.deployment["spec"]["template"]["spec"]["containers"][0];
        let variables = variables(container, pod)?;
        let port = self.next_port.fetch_add(1, Ordering::Relaxed);
        let health = SocketAddr::from((Ipv6Addr::LOCALHOST, port));
        let mut command = Command::new(program);
        for argument in container["args"].as_array().context("no arguments")? {
            let argument = argument.as_str().context("an argument is not a string")?;
            command.arg(match argument.strip_prefix("--health-address=") {
                Some(_) => format!("--health-address=[::]:{port}"),
                None => expanded(argument, &variables),
            });
        }
        for of_this_process in ["RUST_LOG", "POD_NAMESPACE"] {
            command.env_remove(of_this_process);
        }
        command.envs(&variables).env("KUBECONFIG", &self.kubeconfig);
        let how = Spawn {
            netns: self.access.netns().map(str::to_owned),
            // The operator ends only after its running reconciles.
            grace: Duration::from_secs(75),
        };
        let process = Process::spawn(self.access.state(), pod, &command, &how)?;
        Ok(Replica {
            process,
            health,
            netns: self.access.netns().map(str::to_owned),
        })
    }

    /// The state folder of its seed.
    pub fn state(&self) -> &StateDir {
        self.access.state()
    }
}

/// `helm install` or `helm upgrade` of the release.
fn helm(access: &Access, verb: &str, chart: &Path) -> Result<Command> {
    let mut helm = netns::command(access.netns(), build::program(Component::Helm, "helm")?);
    for (variable, folder) in [
        ("HELM_CACHE_HOME", "helm/cache"),
        ("HELM_CONFIG_HOME", "helm/config"),
        ("HELM_DATA_HOME", "helm/data"),
    ] {
        helm.env(variable, access.state().join(folder));
    }
    helm.env_remove("HELM_NAMESPACE")
        .env("KUBECONFIG", access.admin_kubeconfig())
        .args([verb, NAME])
        .arg(chart)
        .args(["--namespace", NAMESPACE]);
    Ok(helm)
}

/// The container's variables, as a kubelet would set them.
fn variables(container: &Value, pod: &str) -> Result<BTreeMap<String, String>> {
    let mut variables = BTreeMap::new();
    for variable in container["env"].as_array().into_iter().flatten() {
        let name = variable["name"]
            .as_str()
            .context("a variable has no name")?;
        let field = variable["valueFrom"]["fieldRef"]["fieldPath"].as_str();
        let value = match (variable["value"].as_str(), field) {
            (Some(value), _) => value,
            (None, Some("metadata.name")) => pod,
            (None, Some("metadata.namespace")) => NAMESPACE,
            (None, _) => bail!("the testbed does not know where {name} comes from: {variable}"),
        };
        variables.insert(name.to_owned(), value.to_owned());
    }
    Ok(variables)
}

/// `$(NAME)` becomes the variable's value, as in a container.
fn expanded(argument: &str, variables: &BTreeMap<String, String>) -> String {
    variables
        .iter()
        .fold(argument.to_owned(), |text, (name, value)| {
            text.replace(&format!("$({name})"), value)
        })
}

/// One running replica. Dropping it kills it, unless its state outlives this program.
pub struct Replica {
    process: Process,
    health: SocketAddr,
    netns: Option<String>,
}

impl Replica {
    /// Its process, to stop or kill it, or to see its log.
    pub fn process(&self) -> &Process {
        &self.process
    }

    /// Where it serves its health endpoints, in the seed's network namespace.
    pub fn health(&self) -> SocketAddr {
        self.health
    }

    /// What one of its endpoints (`/healthz`, `/readyz`, `/metrics`) answers; an error unless the
    /// status is 200.
    pub fn get(&self, path: &str) -> Result<String> {
        self.process.check()?;
        netns::run(self.netns.as_deref(), async || {
            tokio::time::timeout(ANSWER_LIMIT, get(self.health, path)).await?
        })
    }

    /// Sum of the series whose name and labels begin with `prefix`; 0 without any.
    pub fn metric(&self, prefix: &str) -> Result<f64> {
        let text = self.get("/metrics")?;
        let values = text
            .lines()
            .filter(|line| line.starts_with(prefix))
            .filter_map(|line| line.rsplit_once(' ')?.1.parse::<f64>().ok());
        Ok(values.sum())
    }

    /// Whether it holds the Lease.
    pub fn leads(&self) -> Result<bool> {
        Ok(self.metric("seedbed_leader")? > 0.0)
    }

    /// Number of finished reconciles of a kind.
    pub fn reconciles(&self, kind: &str) -> Result<f64> {
        self.metric(&format!(
            "seedbed_reconcile_duration_seconds_count{{kind=\"{kind}\"}}"
        ))
    }
}

async fn get(address: SocketAddr, path: &str) -> Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    let request = format!("GET {path} HTTP/1.1\r\nHost: seedbed\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    let (head, body) = answer.split_once("\r\n\r\n").context("no HTTP answer")?;
    ensure!(head.split(' ').nth(1) == Some("200"), "{path}: {answer}");
    Ok(body.to_owned())
}
