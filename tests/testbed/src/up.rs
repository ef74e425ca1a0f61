//! Bringing up a testbed that outlives the command that started it.

use std::future::Future;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use anyhow::{Context, Error, Result, anyhow, bail};
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};

use super::build::Component;
use super::by_kubeadm;
use super::machine::Machine;
use super::network::Network;
use super::process;
use super::progress::Progress;
use super::rootfs::{self, Software};
use super::seed::{Options, Seed};
use super::servers::Servers;
use super::state::StateDir;

/// Most machines that `up` starts. More would not fit into the memory of an ordinary computer.
pub const MACHINES_MAX: u8 = 9;

/// Address of the seed on the machines' network.
const SEED: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 10);
const BOOT_LIMIT: Duration = Duration::from_secs(300);
/// User data that does nothing.
const EMPTY_USER_DATA: &[u8] = b"#cloud-config\n{}\n";

/// Starts a seed, and with `machines` also a network with that many empty machines: `m-1` at 198.18.0.11 and so on. A failure
/// or an interrupt leaves nothing running.
pub fn up(name: &str, machines: u8) -> Result<()> {
    if machines > MACHINES_MAX {
        bail!("--machines {machines}: at most {MACHINES_MAX}");
    }
    let state = fresh(name)?;
    until_interrupted(&state, || {
        if machines == 0 {
            return Seed::start_blocking(&state, &Options::default()).map(drop);
        }
        with_machines(&state, machines)
    })
}

/// Starts plain servers with SSH instead, and no seed. With `by_kubeadm`, the first three or the first one become a control plane,
/// and the others its workers.
pub fn servers(name: &str, count: u8, by_kubeadm: bool) -> Result<()> {
    let state = fresh(name)?;
    until_interrupted(&state, || {
        let servers = Servers::start(&state, count)?;
        if by_kubeadm {
            let version = format!("v{}", Component::Kubernetes.version()?);
            let serving = if count < 3 { 1 } else { 3 };
            let workers = servers.servers.len() - serving;
            by_kubeadm::cluster(&state, &servers, [serving, workers], &version)?;
        }
        Ok(())
    })
}

fn fresh(name: &str) -> Result<StateDir> {
    let state = StateDir::named(name)?;
    if process::recorded(&state)?.iter().any(|p| p.running) {
        bail!("the testbed {name:?} is already running; `testbed down` stops it");
    }
    // Removes old logs, and what a crash or a reboot left behind.
    state.remove()?;
    drop(state);
    StateDir::named(name)
}

fn with_machines(state: &StateDir, count: u8) -> Result<()> {
    let rootfs = rootfs::prepare(&Software::built()?)?;
    let network = Network::create(state)?;
    let netns = network.attach("seed", SEED)?;
    let progress = Progress::start(&format!("boot {count} machines"));
    let machines = (1..=count)
        .map(|number| {
            let name = format!("m-{number}");
            let address = Ipv4Addr::new(198, 18, 0, 10 + number);
            let machine =
                Machine::create(state, &network, &rootfs, &name, address, EMPTY_USER_DATA)?;
            machine.boot()?;
            Ok(machine)
        })
        .collect::<Result<Vec<_>>>()?;
    let options = Options {
        listen: IpAddr::V4(SEED),
        netns: Some(netns),
        ..Options::default()
    };
    Seed::start_blocking(state, &options)?;
    machines
        .iter()
        .try_for_each(|machine| machine.wait_booted(BOOT_LIMIT))?;
    progress.done();
    Ok(())
}

/// Does blocking `work` on `state`. If it fails or this program is asked to end, takes everything down.
pub fn until_interrupted(state: &StateDir, work: impl FnOnce() -> Result<()> + Send) -> Result<()> {
    let runtime = Runtime::new()?;
    let result = std::thread::scope(|scope| {
        let (finished, outcome) = tokio::sync::oneshot::channel();
        scope.spawn(move || {
            // The receiver is gone only after an interrupt, when the outcome no longer matters.
            let _ = finished.send(work());
        });
        let result = runtime.block_on(async {
            let interrupt = interrupted()?;
            tokio::select! {
                result = outcome => result.context("the work panicked").flatten(),
                signal = interrupt => Err(signal),
            }
        });
        if result.is_err() {
            // Ends the processes that `work` waits for, so that it fails soon and its thread ends.
            process::refuse_new();
            state.down()?;
        }
        result
    });
    if result.is_err() {
        // Again, for what `work` was just starting the first time.
        state.down()?;
    }
    result.context("nothing is left running")
}

/// Completes when this program gets SIGINT or SIGTERM. After this call, these signals no longer end the program.
pub fn interrupted() -> Result<impl Future<Output = Error>> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        anyhow!("interrupted")
    })
}
