//! `seedbed agent`, which the agent's static pod runs, and the commands that the agent has systemd run.

use std::error::Error;

use crate::agent::{self, Settings};
use crate::runtime::telemetry::{self, LogFormat};
use crate::runtime::{executor, shutdown};
use crate::virtual_ip;

/// kube's client would log each answer of a pod that is not ready as an error, twice a second in every restart.
const LOG_FILTER: &str = "info,kube_client::client::builder=off";

/// Serves the operator's requests until a signal comes.
pub(super) fn agent(settings: &Settings) -> Result<(), Box<dyn Error>> {
    super::choose_crypto();
    telemetry::init(LogFormat::Text, LOG_FILTER)?;
    executor()?.block_on(async {
        let shutdown = shutdown::on_signal()?;
        Ok(agent::run(settings, shutdown).await?)
    })
}

/// Makes the change that the agent has recorded.
pub(super) fn restart_kubelet(settings: &Settings) -> Result<(), Box<dyn Error>> {
    super::choose_crypto();
    telemetry::init(LogFormat::Text, LOG_FILTER)?;
    executor()?.block_on(agent::restart_kubelet(settings));
    Ok(())
}

/// Carries out the task of a restore that the agent has recorded.
pub(super) fn restore_etcd(settings: &Settings) -> Result<(), Box<dyn Error>> {
    telemetry::init(LogFormat::Text, LOG_FILTER)?;
    Ok(agent::restore_etcd(settings)?)
}

/// Competes for the shared address until a signal comes.
pub(super) fn virtual_ip(machine: &virtual_ip::Machine) -> Result<(), Box<dyn Error>> {
    super::choose_crypto();
    telemetry::init(LogFormat::Text, LOG_FILTER)?;
    executor()?.block_on(async { Ok(virtual_ip::run(machine, shutdown::on_signal()?).await?) })
}
