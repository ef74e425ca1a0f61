//! Quotes the line with which a service or a static pod has ended, so that nobody has to log in to learn why.

use std::fs;
use std::time::Duration;

use super::{Settings, disk, host};
use crate::domain::untrusted;
use crate::machine::MachinePod;

/// Most characters of a line. The rest of the message has to fit into a status, too.
const LONGEST: usize = 240;

/// Timeout for reading a log.
const PATIENCE: Duration = Duration::from_secs(10);

/// Adds the last error of a systemd service to `why`. Only for the process on the host.
pub(super) fn of_service(service: &str, why: &str) -> String {
    let unit = format!("_SYSTEMD_UNIT={service}.service");
    let log = host::run(PATIENCE, &["journalctl", &unit, "-n", "200", "-o", "cat"]);
    quoting(why, last_error(&log.unwrap_or_default()))
}

/// Adds the last line of a static pod's newest container to `why`. The agent's pod does not see logs, so it asks the host.
pub(super) fn of_pod(settings: &Settings, pod: MachinePod, on_host: bool, why: &str) -> String {
    let name = pod.name();
    // The runtime puts time, stream and a flag before each line.
    let command = format!(
        "tail -qn 1 $(ls -t /var/log/pods/kube-system_{name}-*/{name}/*.log | head -n 1) </dev/null | cut -d' ' -f4- | head -c 4096"
    );
    let note = settings.state.join("last-line");
    let line = match on_host {
        true => host::run(PATIENCE, &["sh", "-c", &command]).ok(),
        false => host::ask(settings, &note, &command)
            .and_then(|()| fs::read_to_string(&note))
            .ok(),
    };
    if let Err(error) = disk::unless_missing(fs::remove_file(note)) {
        tracing::warn!(%error, "cannot delete a quoted line");
    }
    quoting(why, line.as_deref())
}

/// The line with which a process has given up, or else the last one. A kubelet logs other errors until the very end, and the
/// next one may be starting by now.
fn last_error(log: &str) -> Option<&str> {
    let ends = [
        "command failed",
        "Failed to start",
        "Error: ",
        "containerd: ",
    ];
    let is_end =
        |line: &&str| line.starts_with("panic") || ends.iter().any(|end| line.contains(end));
    log.lines()
        .rfind(is_end)
        .or_else(|| log.lines().next_back())
}

fn quoting(why: &str, line: Option<&str>) -> String {
    // klog begins a line with its level, time, thread and place in the source, up to a bracket.
    let line = line.map(|line| match line.split_once("] ") {
        Some((head, text)) if head.contains(".go:") => text,
        _ => line,
    });
    match line.map(str::trim).filter(|line| !line.is_empty()) {
        Some(line) => format!("{why}, last with: {}", untrusted(line, LONGEST)),
        None => why.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_with_which_a_kubelet_gave_up_is_quoted_without_its_header() {
        let log = "E0101 00:00:01.0 7 kubelet.go:1] \"Failed to start ContainerManager\" err=\"no reserved CPU\"\n\
                   I0101 00:00:11.0 8 server.go:2] \"Kubelet version\"\n";
        assert_eq!(
            quoting("kubelet has ended", last_error(log)),
            "kubelet has ended, last with: \"Failed to start ContainerManager\" err=\"no reserved CPU\""
        );
        assert_eq!(quoting("it has ended", last_error("")), "it has ended");
    }
}
