//! Real etcd and real API servers, run with the machine configs that the operator publishes.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::{Namespace, Node, Secret};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Api, Client, Config};
use seedbed::crd::{EtcdCluster, KeyAlgorithm};
use seedbed::pki::inventory::{OperatorIdentity, operator_client};
use seedbed::pki::{issue, state};
use seedbed::runtime::clock::Clock;
use serde_json::{Value, json};
use testbed::process::{Process, Spawn};
use testbed::wait::until;
use testbed::{Component, StateDir, build, netns};

use crate::minimal;
use crate::seed_stage::Space;
use crate::user_data;

/// An address in the seed's network namespace.
pub fn address(number: u8) -> String {
    format!("198.18.3.{number}")
}

/// An EtcdCluster with one machine. It compacts every few seconds, so that a test sees it.
pub fn etcd_cluster() -> EtcdCluster {
    minimal::etcd_cluster(json!({"spec": {
        "version": "3.6.18",
        "machines": [{"name": "e-1", "address": address(9)}],
        "extraArgs": [
            {"name": "auto-compaction-mode", "value": "periodic"},
            {"name": "auto-compaction-retention", "value": "5s"},
        ],
    }}))
}

/// A ControlPlane with one machine that uses this EtcdCluster.
pub fn control_plane(name: &str, number: u8) -> Value {
    minimal::control_plane(json!({
        "metadata": {"name": name},
        "spec": {
            "endpoint": {"host": address(number)},
            "machines": [{"name": format!("{name}-m"), "address": address(number)}],
            "etcd": {"clusterRef": {"name": "state"}},
        },
    }))
}

/// The process of a static pod, with its published files below `folder`.
pub struct Machine {
    pub process: Process,
    pub folder: PathBuf,
    netns: String,
    program: PathBuf,
    arguments: Vec<String>,
}

impl Machine {
    /// Runs `component` with the files and arguments in the machine config of `machine`.
    pub async fn boot(
        space: &Space<'_>,
        owner: &str,
        machine: &str,
        component: &str,
        address: String,
    ) -> Result<Self> {
        let secret = space
            .api::<Secret>()
            .get(&format!("{owner}-{machine}"))
            .await?;
        let data = secret.data.context("no data")?;
        let config = user_data::parse(&data.get("value").context("no user data")?.0);
        let state = space.stage.seed.state();
        let name = format!("{component}-{}", address.replace('.', "-"));
        let folder = state.join(&name);
        let below = |path: &str| folder.join(path.trim_start_matches('/'));
        for file in &config.write_files {
            let path = below(&file.path);
            fs::create_dir_all(path.parent().context("no folder")?)?;
            fs::write(&path, file.bytes())?;
            fs::set_permissions(&path, fs::Permissions::from_mode(file.mode()))?;
        }
        let manifest = below(&format!("/etc/kubernetes/manifests/{component}.yaml"));
        let pod: Value = serde_saphyr::from_str(&fs::read_to_string(manifest)?)?;
        let command = pod["spec"]["containers"][0]["command"].as_array().cloned();
        // Members share the network namespace. The address that stands in for loopback is not in their certificates.
        let local = match component {
            "etcd" => address.replacen("198", "127", 1),
            _ => address.clone(),
        };
        let here = |argument: &Value| {
            let text = argument.as_str().unwrap_or_default();
            text.replace(
                "=/etc/kubernetes",
                &format!("={}/etc/kubernetes", folder.display()),
            )
            .replace(
                "=/var/lib/etcd",
                &format!("={}/var/lib/etcd", folder.display()),
            )
            .replace("//127.0.0.1:23", &format!("//{local}:23"))
        };
        let mut arguments: Vec<String> = command.context("no command")?.iter().map(here).collect();
        ensure!(arguments.remove(0) == component);
        let what = match component {
            "etcd" => {
                // In one network namespace, a connection comes from the address that it goes to.
                arguments.push("--peer-skip-client-san-verification".to_owned());
                Component::Etcd36
            }
            _ => {
                // API servers share the network namespace, so each one binds only its own address.
                arguments.push(format!("--bind-address={address}"));
                Component::Kubernetes
            }
        };
        let program = build::program(what, component)?;
        let netns = space.stage.seed.netns().context("no netns")?.to_owned();
        Ok(Self {
            process: spawn(state, &name, &program, &arguments, &netns)?,
            folder,
            netns,
            program,
            arguments,
        })
    }

    /// Starts the process again with the files that it has, after it was killed.
    pub fn start_again(&mut self) -> Result<()> {
        let (state, name) = (
            self.process.state(),
            format!("{}-again", self.process.name()),
        );
        self.process = spawn(state, &name, &self.program, &self.arguments, &self.netns)?;
        Ok(())
    }

    pub fn flag(&self, name: &str) -> Option<String> {
        let prefix = format!("--{name}=");
        let mut all = self.arguments.iter();
        all.find_map(|argument| argument.strip_prefix(&prefix).map(str::to_owned))
    }

    pub fn log(&self) -> Result<String> {
        let log = self.process.state().log(self.process.name());
        Ok(fs::read_to_string(log)?)
    }

    /// An administrator's client, once the API server is ready.
    pub async fn client(&self, space: &Space<'_>, owner: &str) -> Result<Client> {
        let secret = space
            .api::<Secret>()
            .get(&format!("{owner}-kubeconfig"))
            .await?;
        let data = secret.data.context("no data")?;
        let text = String::from_utf8(data.get("value").context("no kubeconfig")?.0.clone())?;
        let kubeconfig = Kubeconfig::from_yaml(&text)?;
        let options = KubeConfigOptions::default();
        let config = Config::from_custom_kubeconfig(kubeconfig, &options).await?;
        let client = Client::try_from(config)?;
        let ready = until("the API server", async || {
            self.process.check()?;
            Api::<Node>::all(client.clone())
                .list(&Default::default())
                .await?;
            let namespaces = Api::<Namespace>::all(client.clone());
            Ok(namespaces.get("default").await?)
        });
        ready.await.with_context(|| self.process.log_tail())?;
        Ok(client)
    }

    /// A client with the certificate of the API server on this machine.
    pub async fn etcd_client(&self) -> Result<etcd_client::Client> {
        let pki = self.folder.join("etc/kubernetes/pki");
        let file = |name: &str| fs::read_to_string(pki.join(name));
        let certificate = file("apiserver-etcd-client.crt")?;
        let key = file("apiserver-etcd-client.key")?;
        let tls = etcd_client::TlsOptions::new()
            .ca_certificate(etcd_client::Certificate::from_pem(file("etcd/ca.crt")?))
            .identity(etcd_client::Identity::from_pem(certificate, key));
        let options = etcd_client::ConnectOptions::new().with_tls(tls);
        let url = format!("https://{}:2379", address(9));
        Ok(etcd_client::Client::connect([url], Some(options)).await?)
    }

    /// Runs a transaction in the syntax of `etcdctl txn`. Returns whether it succeeded, and the output.
    pub fn txn(&self, text: &str) -> Result<(bool, String)> {
        let file = self.folder.join("txn");
        fs::write(&file, text)?;
        let pki = self.folder.join("etc/kubernetes/pki");
        let mut command = netns::command(Some(&self.netns), "sh");
        command
            .args(["-c", "exec \"$1\" --endpoints=\"$2\" --cacert=\"$3/etcd/ca.crt\" \
                    --cert=\"$3/apiserver-etcd-client.crt\" --key=\"$3/apiserver-etcd-client.key\" txn <\"$4\"", "sh"])
            .arg(build::program(Component::Etcd36, "etcdctl")?)
            .arg(format!("https://{}:2379", address(9)))
            .args([&pki, &file]);
        let output = command.output()?;
        let said = [output.stdout, output.stderr].concat();
        Ok((
            output.status.success(),
            String::from_utf8_lossy(&said).into_owned(),
        ))
    }

    /// Runs etcdctl with the certificate of the API server on this machine. Returns whether it succeeded, and the output.
    pub fn etcdctl(&self, arguments: &[&str]) -> Result<(bool, String)> {
        let pki = self.folder.join("etc/kubernetes/pki");
        let (certificate, key) = ("apiserver-etcd-client.crt", "apiserver-etcd-client.key");
        etcdctl(
            &self.netns,
            &pki.join("etcd/ca.crt"),
            &pki.join(certificate),
            &pki.join(key),
            arguments,
        )
    }

    /// Sends an HTTPS request to a port of etcd, with the same certificate. Returns whether it succeeded, and the output.
    pub fn ask(&self, port: u16, path: &str) -> Result<(bool, String)> {
        let pki = self.folder.join("etc/kubernetes/pki");
        let mut command = netns::command(Some(&self.netns), "curl");
        command
            .args(["-fsS", "-m", "10", "--noproxy", "*", "--cacert"])
            .arg(pki.join("etcd/ca.crt"))
            .arg("--cert")
            .arg(pki.join("apiserver-etcd-client.crt"))
            .arg("--key")
            .arg(pki.join("apiserver-etcd-client.key"))
            .arg(format!("https://{}:{port}{path}", address(9)));
        let output = command.output()?;
        let said = [output.stdout, output.stderr].concat();
        let said = String::from_utf8_lossy(&said).into_owned();
        Ok((output.status.success(), said))
    }
}

fn spawn(
    state: &StateDir,
    name: &str,
    program: &Path,
    arguments: &[String],
    netns: &str,
) -> Result<Process> {
    let how = Spawn {
        netns: Some(netns.to_owned()),
        ..Spawn::default()
    };
    Process::spawn(state, name, Command::new(program).args(arguments), &how)
}

fn etcdctl(
    namespace: &str,
    ca: &Path,
    certificate: &Path,
    key: &Path,
    arguments: &[&str],
) -> Result<(bool, String)> {
    let mut command = netns::command(
        Some(namespace),
        build::program(Component::Etcd36, "etcdctl")?,
    );
    command
        .arg(format!("--endpoints=https://{}:2379", address(9)))
        .arg(format!("--cacert={}", ca.display()))
        .arg(format!("--cert={}", certificate.display()))
        .arg(format!("--key={}", key.display()))
        .args(["--command-timeout=10s"])
        .args(arguments);
    let output = command.output()?;
    let said = [output.stdout, output.stderr].concat();
    Ok((
        output.status.success(),
        String::from_utf8_lossy(&said).into_owned(),
    ))
}

/// A certificate in files that makes etcdctl root in this etcd, like the operator.
pub struct Root {
    netns: String,
    folder: PathBuf,
}

impl Root {
    pub async fn of(space: &Space<'_>) -> Result<Self> {
        let secret = space.api::<Secret>().get("state-etcd").await?;
        let ca = state::ca("state-etcd", &secret.data.context("no data")?)?;
        let ca = ca.pair().context("no key")?;
        let spec = operator_client(OperatorIdentity::EtcdRoot);
        let day = Duration::from_secs(24 * 3600);
        let now = Clock::system().now();
        let own = issue::issue_leaf(&spec, &ca, KeyAlgorithm::EcdsaP256, day, now)?;
        let folder = space.stage.seed.state().join("etcd-root");
        fs::create_dir_all(&folder)?;
        fs::write(folder.join("ca.crt"), &ca.certificate_pem)?;
        fs::write(folder.join("tls.crt"), &own.certificate_pem)?;
        fs::write(folder.join("tls.key"), own.key_pem.as_bytes())?;
        let netns = space.stage.seed.netns().context("no netns")?.to_owned();
        Ok(Self { netns, folder })
    }

    pub fn etcdctl(&self, arguments: &[&str]) -> Result<String> {
        let file = |name: &str| self.folder.join(name);
        let (done, said) = etcdctl(
            &self.netns,
            &file("ca.crt"),
            &file("tls.crt"),
            &file("tls.key"),
            arguments,
        )?;
        ensure!(done, "{arguments:?}: {said}");
        Ok(said)
    }

    fn keys(&self) -> Result<Vec<String>> {
        let said = self.etcdctl(&["get", "", "--from-key", "--keys-only"])?;
        let keys = said.lines().filter(|line| !line.is_empty());
        Ok(keys.map(str::to_owned).collect())
    }

    /// Number of keys with this prefix.
    pub fn count(&self, prefix: &str) -> Result<usize> {
        let under = format!("{prefix}/");
        let keys = self.keys()?;
        Ok(keys.iter().filter(|key| key.starts_with(&under)).count())
    }

    /// Checks that every key has one of these prefixes.
    pub fn nothing_outside(&self, prefixes: &[&str]) -> Result<()> {
        let under = |key: &&String| {
            prefixes
                .iter()
                .any(|prefix| key.starts_with(&format!("{prefix}/")))
        };
        let keys = self.keys()?;
        let outside: Vec<_> = keys.iter().filter(|key| !under(key)).collect();
        ensure!(outside.is_empty(), "{outside:?}");
        Ok(())
    }

    /// Waits until etcd has compacted the first revision by itself.
    pub async fn compacts(&self) -> Result<()> {
        until("a compaction", async || {
            self.etcdctl(&["put", "/compaction", "x"])?;
            let read = self.etcdctl(&["get", "/compaction", "--rev=1"]);
            let error = read.err().context("the first revision is there")?;
            ensure!(error.to_string().contains("compacted"), "{error}");
            Ok(())
        })
        .await
    }
}
