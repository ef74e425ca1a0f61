//! No machine has a CA key (`caKeysOnNodes: None`). Control-plane machines and workers can still join, because the operator
//! signs the certificates of their kubelets, and later renewals.

use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use testbed::machine::Machine;
use testbed::wait::block_until;

use crate::edits;
use crate::manifest::Edit;
use crate::membership::{boot_as, wait_members, with_machines};
use crate::stage::{MACHINES_LIMIT, MachineStage, soak, tell};
use crate::user_data;
use crate::{node_pools, renewal, worker};

const NAME: &str = "keyless";
const LISTED: (&str, Ipv4Addr) = ("w-11", Ipv4Addr::new(198, 18, 0, 21));
/// The Secret of the service-account key. Control-plane machines have that key, so the search has to find it.
const PRESENT: &str = "sa";

/// The last part of a Secret's name, and a piece of its key.
type Key = (&'static str, String);

pub fn no_ca_keys(stage: &MachineStage) -> Result<()> {
    let cluster = stage.apply_with(NAME, &keyless(NAME, soak())?)?;
    let founder = boot_as(&cluster, 1, "cp-1")?;
    cluster.wait_ready()?;

    let writer = cluster.writer()?;
    cluster.edit(&edits::replicas(3))?;
    let second = boot_as(&cluster, 2, "cp-2_1")?;
    let third = boot_as(&cluster, 3, "cp-3_2")?;
    wait_members(&cluster, &["cp-1", "cp-2_1", "cp-3_2"])?;
    writer.end()?.check_went_on()?;
    worker::wait_node(&cluster, &second)?;
    worker::wait_node(&cluster, &third)?;
    tell(NAME, "two control-plane machines have joined");

    let listed = node_pools::worker(stage, NAME, LISTED.0, LISTED.0, LISTED.1)?;
    listed.boot()?;
    node_pools::wait_pool(stage, "listed", "NodesReady")?;
    node_pools::wait_serving_certificate(&listed)?;
    let by_hand = worker::boot(stage)?;
    worker::join(&cluster, &by_hand)?;
    // The kubelet of a control plane requests a certificate with that of its kubeconfig once its own has expired.
    renewal::give_expired_certificate(&second)?;
    let expired = certificate(&second)?;
    second.exec(&["systemctl", "restart", "kubelet"])?;
    wait_renewed(&second, &expired)?;
    if soak() {
        let kubelets = [&listed, &by_hand, &second];
        let before = kubelets.map(|machine| certificate(machine));
        for (machine, before) in kubelets.into_iter().zip(before) {
            wait_renewed(machine, &before?)?;
        }
        tell(NAME, "kubelets have renewed their certificates");
    }

    check_no_ca_key(stage, &[&founder, &second, &third], &[&listed, &by_hand])
}

/// Switches the machines off, and searches their disks and the user data of the control plane.
fn check_no_ca_key(
    stage: &MachineStage,
    control_plane: &[&Machine],
    workers: &[&Machine],
) -> Result<()> {
    let mut keys = Vec::new();
    for secret in ["ca", "etcd", "proxy"] {
        keys.push((secret, piece_of_key(stage, secret)?));
    }
    // User data is encoded on the disk.
    for machine in control_plane {
        let given = user_data::parse(&stage.user_data(NAME, machine.name())?);
        for file in &given.write_files {
            let bytes = file.bytes();
            let has_key = keys.iter().any(|(_, piece)| contains(&bytes, piece));
            ensure!(!has_key, "{} is given a CA's key", file.path);
        }
    }
    let present = piece_of_key(stage, PRESENT)?;
    for worker in workers {
        fs::write(worker.file("/var/planted"), &present)?;
    }
    keys.push((PRESENT, present));
    for machine in control_plane.iter().chain(workers) {
        // Journal files may be compressed.
        machine.shell_output("journalctl --all --no-pager > /root/journal.txt")?;
        machine.power_off()?;
    }
    for machine in control_plane.iter().chain(workers) {
        let (name, mut found) = (machine.name(), Vec::new());
        for folder in machine.written() {
            search(&folder, &keys, &mut found)?;
        }
        ensure!(!found.is_empty(), "the search misses a key on {name}");
        found.retain(|(secret, _)| *secret != PRESENT);
        ensure!(found.is_empty(), "{name} has keys of CAs: {found:?}");
    }
    Ok(())
}

fn wait_renewed(machine: &Machine, before: &Path) -> Result<()> {
    block_until("a kubelet to renew", MACHINES_LIMIT, || {
        let now = certificate(machine)?;
        ensure!(now != before, "{} still has {now:?}", machine.name());
        Ok(())
    })
}

/// Path of the kubelet's current client certificate. Each one has a file of its own.
fn certificate(machine: &Machine) -> Result<PathBuf> {
    let current = machine.file("/var/lib/kubelet/pki/kubelet-client-current.pem");
    fs::read_link(&current).with_context(|| format!("read {}", current.display()))
}

/// A line from the middle of a key that the seed stores.
fn piece_of_key(stage: &MachineStage, secret: &str) -> Result<String> {
    let secret = stage.get("secret", &format!("{NAME}-{secret}"))?;
    let key = secret["data"]["tls.key"].as_str().context("no key")?;
    let key = String::from_utf8(STANDARD.decode(key)?)?;
    let line = key.lines().nth(2).context("a short key")?;
    Ok(line.to_owned())
}

/// Adds every file below a folder that contains one of the keys to `found`, with the key's Secret. Does not follow links.
fn search(folder: &Path, keys: &[Key], found: &mut Vec<(&'static str, PathBuf)>) -> Result<()> {
    for entry in fs::read_dir(folder).with_context(|| folder.display().to_string())? {
        let entry = entry?;
        let (path, kind) = (entry.path(), entry.file_type()?);
        if kind.is_dir() {
            search(&path, keys, found)?;
        } else if kind.is_file() {
            let bytes = fs::read(&path).with_context(|| path.display().to_string())?;
            let held = keys.iter().filter(|(_, piece)| contains(&bytes, piece));
            found.extend(held.map(|(secret, _)| (*secret, path.clone())));
        }
    }
    Ok(())
}

fn contains(bytes: &[u8], piece: &str) -> bool {
    memchr::memmem::find(bytes, piece.as_bytes()).is_some()
}

fn keyless(name: &str, is_short_lived: bool) -> Result<Edit> {
    let mut edit = with_machines(3, 1).spec(json!({"certificates": {"caKeysOnNodes": "None"}}));
    if is_short_lived {
        // Short enough that kubelets renew within five minutes.
        edit = edit.argument("controllerManager", "cluster-signing-duration", "6m");
    }
    let pool = json!({"machines": [{"name": LISTED.0}], "serverTLSBootstrap": true});
    Ok(edit.and(node_pools::pool(name, "listed", pool)?))
}

validate![keyless("demo", true)?];
