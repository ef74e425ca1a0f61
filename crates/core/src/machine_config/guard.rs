//! Keeps an etcd member that has started from starting again with less data than it had (I9, I10). One script does this. It
//! runs at the first boot, at every start and stop of the kubelet, and whenever segments of the write-ahead log come or go.

use std::sync::LazyLock;

use crate::domain::{InitialCluster, InitialClusterState, Machine, shell_word};
use crate::machine::{ETCD_GUARD, KUBELET_DROP_IN, NodeFile};

/// Path of the script.
pub(super) const SCRIPT: &str = ETCD_GUARD;
const TEXT: &str = include_str!("etcd-guard.sh");
/// The line of [`TEXT`] in whose place the veto goes.
const VETO_PLACE: &str = "# etcd-veto.sh";

/// Runs the script at every start and stop of the kubelet. There is no timeout, because the script may have to wait until
/// other members answer.
const DROP_IN: &str = "[Service]
ExecStartPre=/bin/sh /etc/seedbed/etcd-guard start
ExecStopPost=-/bin/sh /etc/seedbed/etcd-guard stop
TimeoutStartSec=infinity
";

/// The guard's files for the etcd member on `machine`; empty if there is none. `api` is the URL of the API servers that use
/// this etcd. Only a machine that `has_agent` can be restored, and gets a new script without being reimaged.
pub(super) fn files(
    founding: &InitialCluster,
    machine: &Machine,
    data_dir: &str,
    certificates_dir: &str,
    api: Option<&str>,
    has_agent: bool,
) -> Vec<NodeFile> {
    let Some(member) = founding.member_of(&machine.name) else {
        return Vec::new();
    };
    let kind = match (member.started, member.added, founding.state) {
        (true, ..) => "started",
        (false, true, _) => "added",
        (false, false, InitialClusterState::Existing) => "existing",
        (false, false, InitialClusterState::New) => "new",
    };
    let members = founding.members.iter();
    let others = members.filter(|other| other.machine != member.machine);
    let others: Vec<String> = others.map(|other| shell_word(&other.peer_url)).collect();
    // Another cluster may use the same name, but never the same token.
    let identity = format!("{}@{}", member.name, founding.token);
    let script = format!(
        "#!/bin/sh\n\
         set -fu\n\
         mode=$1 root=\n\
         name={name} id={identity} kind={kind} peer={peer}\n\
         data={data} pki={pki} api={api}\n\
         set -- {others}\n{text}",
        text = SHORT_TEXTS[usize::from(has_agent)],
        name = shell_word(&member.name),
        identity = shell_word(&identity),
        peer = shell_word(&member.peer_url),
        data = shell_word(data_dir),
        pki = shell_word(&format!("{certificates_dir}/etcd")),
        // Only a member without others asks the API servers.
        api = shell_word(
            api.filter(|_| founding.members.len() == 1)
                .unwrap_or_default()
        ),
        others = others.join(" "),
    );
    vec![
        NodeFile::new(SCRIPT, 0o700, script),
        NodeFile::new(KUBELET_DROP_IN, 0o600, DROP_IN),
    ]
}

/// [`TEXT`] without the veto, and with it.
static SHORT_TEXTS: LazyLock<[String; 2]> =
    LazyLock::new(|| ["", &VETO].map(|veto| shortened(&TEXT.replacen(VETO_PLACE, veto, 1))));
static VETO: LazyLock<String> = LazyLock::new(|| shortened(include_str!("etcd-veto.sh")));

/// Without comments and indentation, because user data has little room.
fn shortened(script: &str) -> String {
    let lines = script.lines().map(str::trim_start);
    let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| format!("{line}\n")).collect()
}

/// The same `files` with a shorter guard, for user data that has no room for the veto. The agent brings that after the boot.
pub(super) fn without_veto(files: &[NodeFile]) -> Vec<NodeFile> {
    let shorten = |file: &NodeFile| match str::from_utf8(&file.content) {
        Ok(script) if file.path == SCRIPT => {
            NodeFile::new(SCRIPT, file.mode, script.replacen(&*VETO, "", 1))
        }
        _ => file.clone(),
    };
    files.iter().map(shorten).collect()
}

#[cfg(test)]
mod tests;
