//! `seedbed agent`, which the agent's static pod runs, and the commands that the agent has systemd run.

use std::error::Error;
use std::io;
use std::net::IpAddr;

use seedbed_agent::{self as agent, Settings};
use seedbed_clients::runtime::telemetry::{self, LogFormat};
use seedbed_clients::runtime::{executor, shutdown};
use seedbed_clients::virtual_ip;

/// kube's client would log each answer of a pod that is not ready as an error, twice a second in every restart.
const LOG_FILTER: &str = "info,kube_client::client::builder=off";

#[derive(clap::Subcommand)]
pub(super) enum Command {
    /// Run the agent of a machine, as its static pod does.
    #[command(hide = true)]
    Agent(Settings),
    /// Restart the kubelet for a change that the agent has recorded, as systemd does.
    #[command(hide = true)]
    RestartKubelet(Settings),
    /// Carry out the task of a restore that the agent has recorded, as systemd does.
    #[command(hide = true)]
    RestoreEtcd(Settings),
    /// Compete for the virtual IP and forward its connections, as systemd does.
    #[command(hide = true)]
    VirtualIp(virtual_ip::Machine),
    /// Check the network of a Node from a pod, as the DaemonSet seedbed-pod-check does.
    #[command(hide = true)]
    PodCheck {
        /// A name to resolve.
        #[arg(long)]
        resolve: Option<String>,
        /// Only try whether a NetworkPolicy protects the probe at this address.
        #[arg(long)]
        knock: Option<IpAddr>,
    },
}

pub(super) fn run(command: &Command) -> Result<(), Box<dyn Error>> {
    super::choose_crypto();
    telemetry::init(LogFormat::Text, LOG_FILTER)?;
    match command {
        Command::Agent(settings) => {
            executor()?.block_on(async { Ok(agent::run(settings, shutdown::on_signal()?).await?) })
        }
        Command::RestartKubelet(settings) => {
            executor()?.block_on(agent::restart_kubelet(settings));
            Ok(())
        }
        Command::PodCheck {
            knock: Some(probe), ..
        } => Ok(executor()?.block_on(agent::pod_check::knock(*probe))?),
        Command::PodCheck { resolve, .. } => Ok(check_pods(resolve.as_deref())?),
        Command::RestoreEtcd(settings) => Ok(agent::restore_etcd(settings)?),
        Command::VirtualIp(machine) => executor()?
            .block_on(async { Ok(virtual_ip::run(machine, shutdown::on_signal()?).await?) }),
    }
}

/// The first process of a container ignores SIGTERM unless it has a handler, and systemd then holds up each reboot for 90 s.
fn check_pods(name: Option<&str>) -> io::Result<()> {
    let executor = executor()?;
    let ended = executor.block_on(async {
        let stop = shutdown::on_signal()?;
        let check = stop.run_until_cancelled(agent::pod_check::run(name));
        check.await.unwrap_or(Ok(()))
    });
    // A lookup cannot be cancelled, and nothing answers it on a machine that shuts down.
    executor.shutdown_background();
    ended
}
