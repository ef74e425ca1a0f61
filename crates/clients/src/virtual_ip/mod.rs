//! `seedbed virtual-ip`: the process that forwards connections to ready API servers. On a control-plane machine, it competes for
//! the shared address and forwards that. For `endpoint.nodeLocal`, it forwards a port of loopback on every machine.
//!
//! Moving an address resets its connections, so it stays where it is while API servers restart. `servers` knows which of them
//! are ready, `forward` sends new connections there, `health` decides when to close old ones, `own_cluster` does the same
//! inside the operator, `address` holds the address for as long as this machine holds a Lease, and `announce` tells the
//! network. systemd runs this process, not the kubelet, whose pods end with each minor upgrade. The agent starts it again
//! whenever it has ended.

mod address;
mod announce;
mod forward;
mod health;
pub mod own_cluster;
mod servers;

use std::fs::{self, File};
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use seedbed_core::machine::virtual_ip::{FORWARDER, Forwarder, NODE_LOCAL, SETTINGS, Settings};
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::process::Command;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use self::servers::Servers;

/// How often files are read again, and API servers are asked whether they are ready.
const PERIOD: Duration = Duration::from_secs(1);

/// The scheduler may write any Lease in `kube-system`, so the election needs no role that would have to exist first.
const CREDENTIALS: &str = "/etc/kubernetes/scheduler.conf";

/// The machine that this process runs on.
#[derive(Args, Clone, Debug)]
pub struct Machine {
    /// Its name.
    #[arg(long = "machine")]
    pub name: String,
    /// Its own address.
    #[arg(long)]
    pub address: IpAddr,
}

/// Runs until `shutdown`, until there is nothing to forward, or until the agent has replaced this program. Either task may begin,
/// change or end without a reset of the other's connections.
pub async fn run(machine: &Machine, shutdown: CancellationToken) -> io::Result<()> {
    // Tells the agent that this process runs.
    let program = std::env::current_exe()?;
    let locked = File::open(&program)?;
    locked.lock()?;
    let ending = async {
        while has_work() && !is_replaced(&program).await {
            sleep(PERIOD).await;
        }
        shutdown.cancel();
    };
    let sharing = async {
        while !shutdown.is_cancelled() {
            if let Err(error) = share(machine, &shutdown.child_token()).await {
                tracing::warn!(%error, "cannot compete for the address");
            }
            shutdown.run_until_cancelled(sleep(PERIOD)).await;
        }
    };
    let forwarding = async {
        loop {
            forward_locally(machine).await;
            sleep(PERIOD).await;
        }
    };
    tokio::join!(
        sharing,
        shutdown.run_until_cancelled(ending),
        shutdown.run_until_cancelled(forwarding)
    );
    Ok(())
}

/// Competes for the address until `end`, or until its settings change.
async fn share(machine: &Machine, end: &CancellationToken) -> io::Result<()> {
    let Some(first) = read::<Settings>(SETTINGS)? else {
        return Ok(());
    };
    let servers = Arc::new(Servers::new(machine.address));
    let is_same =
        |now: &Settings| (now.endpoint, &now.interface) == (first.endpoint, &first.interface);
    let following = async {
        while let Some(now) = read(SETTINGS)
            .unwrap_or(Some(first.clone()))
            .filter(is_same)
        {
            servers
                .follow(&now.servers, fs::read_to_string(CREDENTIALS))
                .await;
        }
        end.cancel();
        // The holder still needs a server to release its Lease.
        std::future::pending().await
    };
    tokio::select! {
        () = following => Ok(()),
        () = forward::serve_shared(first.endpoint, &servers) => Ok(()),
        held = address::compete(machine, &first, &servers, end) => held,
    }
}

/// Forwards for as long as the machine has the settings. A worker that is joining has no credentials, and `/readyz` needs none.
async fn forward_locally(machine: &Machine) {
    let Ok(Some(first)) = read::<Forwarder>(FORWARDER) else {
        return;
    };
    let servers = Servers::new(machine.address);
    let following = async {
        while let Some(now) = read(FORWARDER).unwrap_or(Some(first.clone())) {
            let ca = fs::read_to_string(&now.ca_file);
            servers
                .follow(&now.servers, ca.map(|ca| anonymous(&ca)))
                .await;
        }
    };
    tokio::select! {
        () = following => {}
        () = forward::serve_local(NODE_LOCAL, &servers) => {}
    }
}

/// A kubeconfig that only has a CA.
fn anonymous(ca_pem: &str) -> String {
    let cluster = json!({"server": "https://localhost", "certificate-authority-data": STANDARD.encode(ca_pem)});
    let contexts = json!([{"name": "-", "context": {"cluster": "-"}}]);
    json!({"clusters": [{"name": "-", "cluster": cluster}], "contexts": contexts, "current-context": "-"}).to_string()
}

fn has_work() -> bool {
    [SETTINGS, FORWARDER]
        .iter()
        .any(|path| Path::new(path).exists())
}

/// Whether another program is in the place of this one, and runs on this machine. The agent has only been tried in its pod, and
/// one that needs a later C library would end this process on every machine in turn.
async fn is_replaced(program: &Path) -> bool {
    if std::env::current_exe().is_ok_and(|own| own == program) {
        return false;
    }
    let tried = Command::new(program).arg("--version").output().await;
    tried.is_ok_and(|tried| tried.status.success())
}

/// `None`: the machine has no such file.
fn read<T: DeserializeOwned>(path: &str) -> io::Result<Option<T>> {
    match fs::read(path) {
        Ok(text) => Ok(Some(serde_json::from_slice(&text)?)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}
