//! No machine has a CA key (`caKeysOnNodes: None`). Control plane and workers can still join, because the operator signs the
//! certificates of their kubelets, and later renewals.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use testbed::machine::Machine;
use testbed::wait::block_until;

use crate::e2e::scan::{Seen, WORKER_FOLDERS, search};
use crate::e2e::stage::{self, MACHINES_LIMIT, MachineStage, soak, tell};
use crate::e2e::{node_pools, renewal, worker};
use crate::user_data;

const NAME: &str = "keyless";
const LISTED: (&str, Ipv4Addr) = ("w-11", Ipv4Addr::new(198, 18, 0, 21));

#[test]
#[ignore = "takes long: make soak"]
fn machines_join_and_no_ca_key_is_on_any_disk() {
    stage::run(founded);
}

fn founded(stage: &MachineStage) -> Result<()> {
    let operator = stage.operator("seedbed-0")?;
    let cluster = stage.apply_with(NAME, |object| {
        object["spec"]["certificates"] = json!({"caKeysOnNodes": "None"});
        if soak() {
            // Short enough that kubelets renew within five minutes.
            let duration = json!({"name": "cluster-signing-duration", "value": "6m"});
            object["spec"]["controllerManager"] = json!({"extraArgs": [duration]});
        }
    })?;
    let pool = json!({"machines": [{"name": LISTED.0}], "serverTLSBootstrap": true});
    node_pools::pool(stage, NAME, "listed", pool)?;
    let mut machines = cluster.machines()?;
    for machine in &machines {
        machine.boot()?;
    }
    cluster.wait_ready()?;

    let listed = node_pools::worker(stage, NAME, LISTED.0, LISTED.0, LISTED.1)?;
    listed.boot()?;
    node_pools::wait_pool(stage, "listed", "NodesReady")?;
    node_pools::wait_serving_certificate(&listed)?;
    let by_hand = worker::boot(stage)?;
    worker::join(&cluster, &by_hand)?;
    // The kubelet of a control plane requests a certificate with that of its kubeconfig once its own has expired.
    renewal::give_expired_certificate(&machines[0])?;
    let expired = certificate(&machines[0])?;
    machines[0].exec(&["systemctl", "restart", "kubelet"])?;
    wait_renewed(&machines[0], &expired)?;
    if soak() {
        let kubelets = [&listed, &by_hand, &machines[0]];
        let before = kubelets.map(|machine| certificate(machine));
        for (machine, before) in kubelets.into_iter().zip(before) {
            wait_renewed(machine, &before?)?;
        }
        tell(NAME, "kubelets have renewed their certificates");
    }

    let keys = ["ca", "etcd", "proxy"].map(|ca| piece_of_key(stage, ca));
    let keys = keys.into_iter().collect::<Result<Vec<_>>>()?;
    for machine in &machines {
        machine.wait_booted(MACHINES_LIMIT)?;
        let given = user_data::parse(&stage.user_data(NAME, machine.name())?);
        for file in &given.write_files {
            let text = String::from_utf8_lossy(&file.bytes()).into_owned();
            let has_key = keys.iter().any(|key| text.contains(key));
            ensure!(!has_key, "{} is given a CA's key", file.path);
        }
        // Check that the same search finds a key that has to be there.
        let other = piece_of_key(stage, "sa")?;
        let found = search_disk(machine, &[other]);
        ensure!(found.is_err(), "{}: nothing was searched", machine.name());
    }
    machines.extend([listed, by_hand]);
    for machine in &machines {
        search_disk(machine, &keys)?;
    }
    operator.process().stop()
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
    std::fs::read_link(&current).with_context(|| format!("read {}", current.display()))
}

/// A line from the middle of a key that the seed stores.
fn piece_of_key(stage: &MachineStage, secret: &str) -> Result<String> {
    let secret = stage.get("secret", &format!("{NAME}-{secret}"))?;
    let key = secret["data"]["tls.key"].as_str().context("no key")?;
    let key = String::from_utf8(STANDARD.decode(key)?)?;
    let line = key.lines().nth(2).context("a short key")?;
    Ok(line.to_owned())
}

/// Fails if a file on the machine contains one of these pieces.
fn search_disk(machine: &Arc<Machine>, pieces: &[String]) -> Result<()> {
    let etcd = Some("/var/lib/etcd").filter(|folder| machine.file(folder).exists());
    let others = etcd.into_iter().chain(["/var/log"]);
    for folder in WORKER_FOLDERS.iter().copied().chain(others) {
        let mut seen = Seen::default();
        search(&machine.file(folder), &mut seen, &|_, text| {
            let has_key = pieces.iter().any(|piece| text.contains(piece));
            ensure!(!has_key, "holds a key");
            Ok(())
        })
        .with_context(|| format!("on {}", machine.name()))?;
    }
    Ok(())
}
