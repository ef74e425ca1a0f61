//! Has systemd run `seedbed virtual-ip` from a copy of this program, on machines that share an address or have a forwarder.
//!
//! That process locks its program while it runs, and ends when the copy is replaced or its settings are gone.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use sha2::{Digest, Sha256};
use tokio::time::sleep;

use super::journal::Journal;
use super::{Agent, Settings, disk, host, leave};
use crate::domain::shell_word;
use crate::machine::leave::LeaveState;
use crate::machine::virtual_ip::{FORWARDER, SETTINGS};

/// Names in the agent's state folder: of the copy, and of what systemd has said to the last start.
const PROGRAM: &str = "virtual-ip";
const NOTE: &str = "virtual-ip.started";
const PERIOD: Duration = Duration::from_secs(2);

impl Agent {
    /// Starts that process whenever it does not run. Never returns.
    pub(super) async fn keep_virtual_ip(self: Arc<Self>) {
        let mut is_copied = false;
        // A new agent on trial has no port of its own.
        while self.settings.listen.port() != 0 {
            let copy = self.settings.state.join(PROGRAM);
            let has_work = [SETTINGS, FORWARDER]
                .iter()
                .any(|path| Path::new(path).exists());
            let is_leaving = leave::state(&self.settings) != LeaveState::Running;
            if has_work && !is_leaving && !(is_copied && runs(&copy)) {
                let start = move |settings: &Settings| start(settings, is_copied);
                match Arc::clone(&self).work(start).await {
                    Ok(()) => is_copied = true,
                    Err(error) => tracing::warn!(%error, "cannot start the virtual IP"),
                }
            }
            sleep(PERIOD).await;
        }
    }
}

fn runs(copy: &Path) -> bool {
    File::open(copy).is_ok_and(|copy| copy.try_lock().is_err())
}

fn start(settings: &Settings, is_copied: bool) -> io::Result<()> {
    let (own, copy) = (std::env::current_exe()?, settings.state.join(PROGRAM));
    if !copy.exists() || (!is_copied && hash(&own)? != hash(&copy)?) {
        let write = |file: &mut File| io::copy(&mut File::open(&own)?, file).map(drop);
        let staged = disk::stage_with(&copy, 0o700, write);
        if let Err(error) = staged.and_then(|()| disk::put(&copy)) {
            // A part of it could fill the disk of etcd.
            disk::discard(&copy)?;
            return Err(error);
        }
    }
    // A change may need systemd at any moment.
    if runs(&copy) || Journal::read(&settings.state, &[]).restarting().is_some() {
        return Ok(());
    }
    // Through `env`, because SELinux does not let systemd itself run a file of that folder.
    let command = format!(
        "systemd-run --collect --unit seedbed-virtual-ip -p After=network.target -p Restart=on-failure -p RestartSec=2 \
         -p OOMScoreAdjust=-998 /usr/bin/env {} virtual-ip --machine={} --address={} 2>&1",
        shell_word(&copy.to_string_lossy()),
        shell_word(&settings.machine),
        settings.listen.ip(),
    );
    host::ask(settings, &settings.state.join(NOTE), &command)
}

fn hash(path: &Path) -> io::Result<Vec<u8>> {
    use io::BufRead;
    let (mut file, mut hash) = (io::BufReader::new(File::open(path)?), Sha256::new());
    loop {
        let part = file.fill_buf()?;
        if part.is_empty() {
            return Ok(hash.finalize().to_vec());
        }
        hash.update(part);
        let length = part.len();
        file.consume(length);
    }
}
