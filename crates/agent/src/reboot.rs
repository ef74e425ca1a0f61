//! Reboots the machine, and tells when it has booted. Only systemd knows that: the agent's pod does not see `/run`.

use std::fs::{self, File};
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use jiff::Timestamp;

use super::clock::Clock;
use super::journal::Journal;
use super::{Settings, disk, host, on_host};
use crate::machine::host::HostReport;

/// Name of the file in the agent's state folder with the answer to [`QUESTION`].
const NOTE: &str = "booted";

/// Prints when systemd started, in seconds, and the path of the file with which Debian and Ubuntu ask for a reboot.
const QUESTION: &str = "date +%s -d \"$(TZ=UTC systemctl show -p UserspaceTimestamp --value)\"; ls /run/reboot-required 2>/dev/null";

/// Exists from the request for a reboot until the machine boots.
const REQUESTED: &str = "/run/seedbed-reboot";

/// How often an agent that has started asks, and the pause in between.
const TRIES: u32 = 12;
const PAUSE: Duration = Duration::from_secs(10);

/// How long a machine may take to shut down.
const SHUTDOWN: Duration = Duration::from_secs(600);

/// Asks systemd every few minutes, unless a change is under way (`is_busy`).
pub(super) fn report(settings: &Settings, is_busy: bool, now: Timestamp) -> HostReport {
    let said = host::noted(settings, NOTE, QUESTION, is_busy, now).unwrap_or_default();
    let mut words = said.split_whitespace();
    let seconds = words.next().and_then(|seconds| seconds.parse().ok());
    HostReport {
        booted: seconds.and_then(|seconds| Timestamp::from_second(seconds).ok()),
        reboot_required: words.next().is_some(),
        ..HostReport::default()
    }
}

/// Asks systemd once an agent has started, until it has answered. A busy machine answers too late for the first report that
/// wants to know, and would be missing from the plan that a person approves.
pub(super) fn learn(settings: &Settings) {
    for _ in 0..TRIES {
        let asked = disk::lock(&settings.state).map(|_lock| {
            let is_busy = Journal::read(&settings.state, &[]).restarting().is_some();
            report(settings, is_busy, Clock::system().now())
        });
        if asked.is_ok_and(|report| report.booted.is_some()) {
            return;
        }
        sleep(PAUSE);
    }
}

/// Forgets the answer, which may be of an earlier boot.
pub(super) fn forget(settings: &Settings) {
    if let Err(error) = disk::unless_missing(fs::remove_file(settings.state.join(NOTE))) {
        tracing::warn!(%error, "cannot forget when the machine has booted");
    }
}

/// Reboots, which ends this process. Returns at once when systemd has started it again after the boot.
pub(super) fn reboot(settings: &Settings) -> Result<(), String> {
    let begun = on_host::own(&settings.state, "rebooting");
    if begun.exists() && !Path::new(REQUESTED).exists() {
        forget(settings);
        return Ok(());
    }
    let noted = File::create(REQUESTED).and_then(|_| File::create(&begun));
    let noted = noted.and_then(|_| disk::settle([begun.as_path()]));
    noted.map_err(|error| format!("the reboot cannot be noted: {error}"))?;
    let requested = host::systemctl(&["reboot"]);
    // The shutdown may end systemctl before this process.
    sleep(requested.as_ref().map_or(SHUTDOWN / 10, |()| SHUTDOWN));
    requested.and(Err("the machine has not shut down".to_owned()))
}
