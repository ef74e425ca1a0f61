//! `seedbed agent`, which the agent's static pod runs, and the commands that the agent has systemd run.

use std::error::Error;

use crate::agent::{self, Settings};
use crate::runtime::telemetry::{self, LogFormat};
use crate::runtime::{executor, shutdown};
use crate::virtual_ip;

/// Serves the operator's requests until a signal comes.
pub(super) fn agent(settings: &Settings) -> Result<(), Box<dyn Error>> {
    super::choose_crypto();
    telemetry::init(LogFormat::Text, "info")?;
    executor()?.block_on(async {
        let shutdown = shutdown::on_signal()?;
        Ok(agent::run(settings, shutdown).await?)
    })
}

/// Makes the change that the agent has recorded.
pub(super) fn restart_kubelet(settings: &Settings) -> Result<(), Box<dyn Error>> {
    super::choose_crypto();
    telemetry::init(LogFormat::Text, "info")?;
    executor()?.block_on(agent::restart_kubelet(settings));
    Ok(())
}

/// Carries out the task of a restore that the agent has recorded.
pub(super) fn restore_etcd(settings: &Settings) -> Result<(), Box<dyn Error>> {
    telemetry::init(LogFormat::Text, "info")?;
    Ok(agent::restore_etcd(settings)?)
}

/// Competes for the shared address until a signal comes.
pub(super) fn virtual_ip(machine: &virtual_ip::Machine) -> Result<(), Box<dyn Error>> {
    super::choose_crypto();
    // The client would log each answer of an API server that is not ready.
    telemetry::init(LogFormat::Text, "info,kube_client::client::builder=off")?;
    executor()?.block_on(async { Ok(virtual_ip::run(machine, shutdown::on_signal()?).await?) })
}
