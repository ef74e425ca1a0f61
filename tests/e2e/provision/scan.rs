//! Searches for tokens and private keys everywhere but in the Secrets that hold them: in all objects of the seed and the
//! workload cluster, in all logs, and on the workers' disks.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use testbed::machine::Machine;

use crate::cluster::Cluster;
use crate::stage::tell;
use crate::user_data;

/// Number of characters of a key to search for.
const PIECE: usize = 40;
/// Number of characters of a token's secret half in base64 that do not depend on what follows.
const ENCODED_TOKEN: usize = 20;
/// Folders on a worker that may have rendered files, or files of programs that read those.
const WORKER_FOLDERS: &[&str] = &[
    "/etc",
    "/root",
    "/tmp",
    "/var/lib/cloud",
    "/var/lib/kubelet",
];
/// cloud-init keeps the user data here, including the token, readable only for root.
const OF_CLOUD_INIT: &str = "/var/lib/cloud/";
/// The testbed writes the user data here, as a provider would.
const SEED_OF_CLOUD_INIT: &str = "/var/lib/cloud/seed/";
/// Keys that the kubelet generates itself.
const OF_KUBELET: &str = "/var/lib/kubelet/pki/";
/// The only file with a token, until the kubelet has its certificate.
const BOOTSTRAP: &str = "/etc/kubernetes/bootstrap-kubelet.conf";
/// Units whose journals are read with journalctl, because journal files may be compressed.
const UNITS: &[&str] = &[
    "cloud-init-local",
    "cloud-init",
    "cloud-config",
    "cloud-final",
    "kubelet",
    "containerd",
];

/// What to search for: the secret halves of tokens, and pieces of keys.
#[derive(Default)]
pub struct Needles {
    tokens: BTreeSet<String>,
    keys: BTreeSet<String>,
}

/// How much was searched.
#[derive(Default)]
struct Seen {
    places: usize,
    bytes: usize,
}

impl Needles {
    /// Adds all tokens and keys that the seed and the workload cluster store now, and checks the user data of workers. Call it
    /// several times, because credentials are deleted after their use.
    pub fn gather(&mut self, cluster: &Cluster<'_>) -> Result<()> {
        let get = ["get", "secrets", "-A", "-o", "json"];
        for list in [cluster.stage.kubectl(&get)?, cluster.kubectl(&get)?] {
            let list: Value = serde_json::from_str(&list)?;
            let secrets = list["items"].as_array().context("no list of Secrets")?;
            for secret in secrets {
                self.secret(secret)?;
            }
            for secret in secrets {
                self.given_to_a_worker(secret)?;
            }
        }
        Ok(())
    }

    fn secret(&mut self, secret: &Value) -> Result<()> {
        for (key, value) in secret["data"].as_object().into_iter().flatten() {
            let bytes = STANDARD.decode(value.as_str().unwrap_or_default())?;
            let text = String::from_utf8_lossy(&bytes).into_owned();
            if key == "token-secret" {
                let encoded = STANDARD.encode(&text);
                self.tokens
                    .extend(encoded.get(..ENCODED_TOKEN).map(str::to_owned));
                self.tokens.insert(text);
            } else if text.contains("PRIVATE KEY") {
                let long = text.lines().filter(|line| line.len() > PIECE);
                self.keys.extend(long.map(|line| line[..PIECE].to_owned()));
                let encoded = STANDARD.encode(text);
                // The second half is the public key, which is in certificates, too.
                let start = encoded.len() / 4;
                let piece = encoded.get(start..start + PIECE);
                self.keys.extend(piece.map(str::to_owned));
            }
        }
        Ok(())
    }

    /// Checks that a worker's user data has no key, and a token only in the bootstrap kubeconfig.
    fn given_to_a_worker(&self, secret: &Value) -> Result<()> {
        let name = &secret["metadata"]["name"];
        if !secret["metadata"]["labels"]["seedbed.dev/node-pool"].is_string() {
            return Ok(());
        }
        let Some(value) = secret["data"]["value"].as_str() else {
            return Ok(());
        };
        let given = user_data::parse(&STANDARD.decode(value)?);
        for file in &given.write_files {
            let text = String::from_utf8_lossy(&file.bytes()).into_owned();
            let path = &file.path;
            ensure!(
                !self.has_key(&text),
                "{name} gives a worker a key in {path}"
            );
            let token = path != BOOTSTRAP && self.has_token(&text);
            ensure!(!token, "{name} gives a worker a token in {path}");
        }
        let commands = format!("{:?} {:?}", given.bootcmd, given.runcmd);
        let told = self.has_key(&commands) || self.has_token(&commands);
        ensure!(!told, "{name} has a credential in a command");
        Ok(())
    }

    fn has_key(&self, text: &str) -> bool {
        text.contains("PRIVATE KEY") || has_one_of(text, &self.keys)
    }

    fn has_token(&self, text: &str) -> bool {
        has_one_of(text, &self.tokens)
    }

    /// Searches all objects, the logs of all machines, and the disks of workers.
    pub fn check(
        &self,
        cluster: &Cluster<'_>,
        control_plane: &[Arc<Machine>],
        workers: &[&Arc<Machine>],
    ) -> Result<()> {
        ensure!(self.tokens.len() > 8, "only {} tokens", self.tokens.len());
        ensure!(self.keys.len() > 20, "only {} keys", self.keys.len());
        let mut seen = Seen::default();
        self.objects(cluster, &mut seen)?;
        let logs = cluster.stage.state.join("logs");
        let operators = seen.places;
        search(&logs, &mut seen, &|_, text| self.told(text))?;
        ensure!(seen.places > operators, "no logs");
        for machine in control_plane.iter().chain(workers.iter().copied()) {
            let name = machine.name();
            let of_this = seen.bytes;
            let about = || format!("on {name}");
            let log = machine.file("/var/log");
            search(&log, &mut seen, &|_, text| self.told(text)).with_context(about)?;
            for unit in UNITS {
                self.place(
                    &format!("journal of {unit}"),
                    &machine.journal(unit)?,
                    &mut seen,
                )
                .with_context(about)?;
            }
            ensure!(seen.bytes > of_this, "nothing was looked at on {name}");
        }
        for worker in workers {
            self.disk(worker, &mut seen)
                .with_context(|| format!("on {}", worker.name()))?;
        }
        let found = format!(
            "{} tokens and {} pieces of keys in {} places of {} bytes: none found",
            self.tokens.len(),
            self.keys.len(),
            seen.places,
            seen.bytes
        );
        tell(&cluster.name, &found);
        Ok(())
    }

    /// Searches all objects but Secrets, and the metadata of Secrets.
    fn objects(&self, cluster: &Cluster<'_>, seen: &mut Seen) -> Result<()> {
        let stage = &cluster.stage;
        let all = |kubectl: &dyn Fn(&[&str]) -> Result<String>| -> Result<String> {
            let kinds = kubectl(&["api-resources", "--verbs=list", "-o", "name"])?;
            let kinds: Vec<&str> = kinds.lines().filter(|kind| *kind != "secrets").collect();
            ensure!(kinds.contains(&"configmaps"), "{kinds:?}");
            kubectl(&["get", &kinds.join(","), "-A", "-o", "json"])
        };
        let secrets = "jsonpath={.items[*].metadata}";
        let secrets = ["get", "secrets", "-A", "-o", secrets];
        for (place, text) in [
            ("the seed", all(&|arguments| stage.kubectl(arguments))?),
            (
                "the workload cluster",
                all(&|arguments| cluster.kubectl(arguments))?,
            ),
            ("Secrets' metadata in the seed", stage.kubectl(&secrets)?),
            (
                "Secrets' metadata in the workload cluster",
                cluster.kubectl(&secrets)?,
            ),
        ] {
            ensure!(text.len() > 100, "{place} is empty: nothing was looked at");
            self.place(place, &text, seen)?;
        }
        Ok(())
    }

    fn place(&self, place: &str, text: &str, seen: &mut Seen) -> Result<()> {
        seen.places += 1;
        seen.bytes += text.len();
        // Without the text itself, because errors are logged as well.
        self.told(text).with_context(|| place.to_owned())
    }

    fn told(&self, text: &str) -> Result<()> {
        ensure!(!self.has_key(text), "contains a key");
        ensure!(!self.has_token(text), "contains a token");
        Ok(())
    }

    /// Searches a worker's disk.
    fn disk(&self, worker: &Machine, seen: &mut Seen) -> Result<()> {
        let root = worker.file("/");
        for folder in WORKER_FOLDERS {
            search(&worker.file(folder), seen, &|file, text| {
                let path = Path::new("/").join(file.strip_prefix(&root)?);
                let path = path.to_string_lossy();
                let stored = has_one_of(text, &self.keys);
                ensure!(!stored, "holds a key that is stored elsewhere");
                let own = path.starts_with(OF_KUBELET);
                ensure!(own || !text.contains("PRIVATE KEY"), "holds a key");
                if self.has_token(text) {
                    ensure!(path.starts_with(OF_CLOUD_INIT), "holds a token");
                    let mode = fs::metadata(file)?.permissions().mode();
                    let closed = mode & 0o077 == 0 || path.starts_with(SEED_OF_CLOUD_INIT);
                    ensure!(closed, "lets others read a token: mode {mode:o}");
                }
                Ok(())
            })?;
        }
        Ok(())
    }
}

/// `str::contains` is not optimized in tests, and would search dozens of megabytes for dozens of needles.
fn has_one_of(text: &str, needles: &BTreeSet<String>) -> bool {
    let find = |needle: &String| memchr::memmem::find(text.as_bytes(), needle.as_bytes());
    needles.iter().any(|needle| find(needle).is_some())
}

/// Checks every file below a folder. Does not follow links.
fn search(folder: &Path, seen: &mut Seen, check: &dyn Fn(&Path, &str) -> Result<()>) -> Result<()> {
    for entry in fs::read_dir(folder).with_context(|| folder.display().to_string())? {
        let entry = entry?;
        let (path, kind) = (entry.path(), entry.file_type()?);
        if kind.is_dir() {
            search(&path, seen, check)?;
        } else if kind.is_file() {
            // Skip a file that has been deleted meanwhile.
            let Ok(bytes) = fs::read(&path) else { continue };
            seen.places += 1;
            seen.bytes += bytes.len();
            check(&path, &String::from_utf8_lossy(&bytes))
                .with_context(|| path.display().to_string())?;
        }
    }
    Ok(())
}
