//! Stops and erases a machine that leaves its cluster. systemd runs both scripts on the host.

use std::fs;
use std::io;
use std::path::PathBuf;

use seedbed_core::machine_config::script::PROGRESS;

use super::changes::ChangeError;
use super::{Settings, disk, host, rejoin};
use crate::domain::shell_word;
use crate::machine::leave::{ERASE, LeaveOrder, LeaveReport, LeaveState, LeaveStep, STOP};
use crate::machine::{Refusal, backups};

/// Name of a file in the state folder. It is empty while the machine stops, and has [`STOPPED`] afterwards.
const NOTE: &str = "leaving";
const STOPPED: &str = "stopped";
/// Keeps the kubelet from starting. A reboot removes it, and so does the erasure.
const HOLD: &str = "/run/systemd/system/kubelet.service.d/00-seedbed-stopped.conf";
/// Seconds that containers get to shut down: Kubernetes' default.
const GRACE: u32 = 30;
/// In place of a data directory of etcd that is to be deleted.
const NO_DATA: &str = "/nonexistent";

fn note(settings: &Settings) -> PathBuf {
    settings.state.join(NOTE)
}

pub(super) fn state(settings: &Settings) -> LeaveState {
    match fs::read_to_string(note(settings)) {
        Ok(text) if text.trim_end() == STOPPED => LeaveState::Stopped,
        Ok(_) => LeaveState::Stopping,
        Err(_) => LeaveState::Running,
    }
}

/// For an agent that starts: only a kubelet can have started it, so the machine runs again.
pub(super) fn forget(settings: &Settings) -> io::Result<()> {
    disk::unless_missing(fs::remove_file(note(settings)))
}

pub(super) fn report(settings: &Settings) -> LeaveReport {
    LeaveReport {
        machine: settings.machine.clone(),
        member: rejoin::own_member(),
        state: state(settings),
    }
}

pub(super) fn take(settings: &Settings, order: &LeaveOrder) -> Result<(), ChangeError> {
    if order.machine != settings.machine {
        return Err(Refusal::OtherMachine(settings.machine.clone()).into());
    }
    match (&order.step, state(settings)) {
        (LeaveStep::Stop { at_once }, LeaveState::Running) => stop(settings, *at_once),
        (LeaveStep::Stop { .. }, _) => Ok(()),
        (LeaveStep::Erase { etcd_data }, LeaveState::Stopped) => {
            erase(settings, etcd_data.as_deref())
        }
        (LeaveStep::Erase { .. }, _) => {
            Err(ChangeError::Later("the machine has not stopped".to_owned()))
        }
    }
}

fn stop(settings: &Settings, at_once: bool) -> Result<(), ChangeError> {
    let grace = if at_once { 0 } else { GRACE };
    let path = shell_word(&note(settings).to_string_lossy());
    let script = shell_word(STOP);
    // Without the note, the operator repeats the order.
    let command = format!(
        "if sh -c {script} stop {HOLD} {grace}; then echo {STOPPED} >{path}; else rm {path}; fi"
    );
    host::ensure_idle(settings)?;
    tracing::info!(
        "stopping the kubelet and all containers, because the machine leaves its cluster"
    );
    fs::write(note(settings), "")?;
    if let Err(error) = host::order(settings, &command) {
        forget(settings)?;
        return Err(error.into());
    }
    Ok(())
}

fn erase(settings: &Settings, etcd_data: Option<&str>) -> Result<(), ChangeError> {
    let kept = settings.state.join(backups::FOLDER);
    let arguments = [
        &settings.certificates_dir,
        etcd_data.unwrap_or(NO_DATA),
        PROGRESS,
        &kept.to_string_lossy(),
    ];
    let arguments = arguments.map(shell_word).join(" ");
    let script = shell_word(&format!("set -- {arguments}\n{ERASE}"));
    host::ensure_idle(settings)?;
    tracing::info!("erasing the machine, because it has left its cluster");
    // In a unit of its own, because it stops the one that runs orders. Through a file, because systemd expands `$` in arguments.
    let command = format!(
        "printf %s {script} >/run/seedbed-erase && systemd-run --collect --unit seedbed-erase /bin/sh /run/seedbed-erase"
    );
    Ok(host::order(settings, &command).map(drop)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(state: &std::path::Path) -> Settings {
        Settings {
            machine: "cp-1".to_owned(),
            listen: ([127, 0, 0, 1], 0).into(),
            certificates_dir: "/etc/kubernetes/pki".to_owned(),
            identity: state.to_owned(),
            state: state.to_owned(),
        }
    }

    fn order(machine: &str, step: LeaveStep) -> LeaveOrder {
        let machine = machine.to_owned();
        LeaveOrder { machine, step }
    }

    #[test]
    fn only_the_named_machine_stops_and_only_a_stopped_one_is_erased() {
        let folder = tempfile::tempdir().unwrap();
        let settings = settings(folder.path());
        let stop = LeaveStep::Stop { at_once: false };
        let erase = order("cp-1", LeaveStep::Erase { etcd_data: None });
        assert!(take(&settings, &order("cp-2", stop.clone())).is_err());
        assert!(take(&settings, &erase).is_err());
        assert!(!host::has_order(&settings));

        take(&settings, &order("cp-1", stop)).unwrap();
        assert_eq!(state(&settings), LeaveState::Stopping);
        host::dismiss(&settings).unwrap();
        assert!(take(&settings, &erase).is_err());

        fs::write(note(&settings), "stopped\n").unwrap();
        take(&settings, &erase).unwrap();
        assert!(host::has_order(&settings));
        forget(&settings).unwrap();
        assert_eq!(state(&settings), LeaveState::Running);
    }
}
