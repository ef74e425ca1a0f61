//! `seedbed virtual-ip`: the process on each control-plane machine that competes for the shared address, and forwards its
//! connections.
//!
//! Moving an address resets its connections, so it stays where it is while API servers restart. `servers` knows which of them are
//! ready, `forward` sends new connections there, `address` holds the address for as long as this machine holds a Lease, and
//! `announce` tells the network. systemd runs this process, not the kubelet, whose pods end with each minor upgrade. The agent
//! starts it again whenever it has ended.

mod address;
mod announce;
mod forward;
mod servers;

use std::fs::{self, File};
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use tokio::process::Command;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use self::servers::Servers;
use crate::machine::virtual_ip::{SETTINGS, Settings};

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

/// Runs until `shutdown`, until the address changes, or until the agent has replaced this program.
pub async fn run(machine: &Machine, shutdown: CancellationToken) -> io::Result<()> {
    // Tells the agent that this process runs.
    let program = std::env::current_exe()?;
    let locked = File::open(&program)?;
    locked.lock()?;
    let Some(settings) = settings()? else {
        return Ok(());
    };
    let servers = Arc::new(Servers::new(machine.address));
    let following = async {
        follow(&settings, &servers, &program).await;
        shutdown.cancel();
        // The holder still needs a server to release its Lease.
        std::future::pending().await
    };
    tokio::select! {
        () = following => Ok(()),
        () = forward::serve(settings.endpoint, &servers) => Ok(()),
        held = address::compete(machine, &settings, &servers, &shutdown) => held,
    }
}

/// Keeps `servers` up to date. Returns when this process has to make way for another one.
async fn follow(first: &Settings, servers: &Servers, program: &Path) {
    let is_same =
        |now: &Settings| (now.endpoint, &now.interface) == (first.endpoint, &first.interface);
    while !is_replaced(program).await {
        let listed = match settings() {
            Ok(Some(now)) if is_same(&now) => now.servers,
            Ok(_) => return,
            Err(_) => first.servers.clone(),
        };
        let credentials = fs::read_to_string(CREDENTIALS).map_err(Into::into);
        let updated = match credentials {
            Ok(credentials) => servers.update(&listed, &credentials).await,
            Err(error) => Err(error),
        };
        if let Err(error) = updated {
            tracing::warn!(%error, "cannot use {CREDENTIALS}");
        }
        sleep(PERIOD).await;
    }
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

/// `None`: the cluster has no virtual IP any more.
fn settings() -> io::Result<Option<Settings>> {
    match fs::read(SETTINGS) {
        Ok(text) => Ok(Some(serde_json::from_slice(&text)?)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}
