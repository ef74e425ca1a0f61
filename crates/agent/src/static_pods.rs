//! Ends the static pods of a machine whose kubelet is stopped. Finds their processes by cgroup, with both values of
//! `cgroupDriver`.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

/// Mount point of the cgroups: one hierarchy, or one per controller with cgroup v1.
const CGROUPS: &str = "/sys/fs/cgroup";
/// Length of the UID of a static pod, a hexadecimal hash. The UIDs of other pods are longer, and have dashes.
const UID_LENGTH: usize = 32;

/// Interval between checks for processes that are left.
const PAUSE: Duration = Duration::from_millis(250);
/// Checks before these are killed: 30 seconds, as with a kubelet.
const LOOKS: u32 = 120;

const GENTLY: &[Signal] = &[Signal::TERM, Signal::KILL];

/// Ends all static pods.
///
/// # Errors
/// Some keep running.
pub(super) fn end() -> Result<(), String> {
    end_all(GENTLY, || processes(Path::new(CGROUPS)))
}

/// Ends the process of etcd, which the kubelet then starts again.
pub(super) fn end_etcd() -> Result<(), String> {
    end_named(GENTLY, &["etcd"])
}

/// Kills etcd and what has cached its data. Without etcd, an API server would take half a minute to end.
pub(super) fn kill_control_plane() -> Result<(), String> {
    // Linux keeps 15 characters of a name.
    let names = [
        "etcd",
        "kube-apiserver",
        "kube-controller",
        "kube-scheduler",
    ];
    end_named(&[Signal::KILL], &names)
}

fn end_named(signals: &[Signal], names: &[&str]) -> Result<(), String> {
    let is_named = |process: &i32| {
        let name = fs::read_to_string(format!("/proc/{process}/comm"));
        name.is_ok_and(|name| names.contains(&name.trim_end()))
    };
    let old = processes(Path::new(CGROUPS));
    end_all(signals, || old.iter().copied().filter(is_named).collect())
}

fn end_all(signals: &[Signal], left: impl Fn() -> BTreeSet<i32>) -> Result<(), String> {
    for signal in signals.iter().copied() {
        for process in left().into_iter().filter_map(Pid::from_raw) {
            // It may have ended meanwhile.
            let _ = kill_process(process, signal);
        }
        for _ in 0..LOOKS {
            if left().is_empty() {
                return Ok(());
            }
            sleep(PAUSE);
        }
    }
    Err("static pods have not ended".to_owned())
}

/// The processes in cgroups of static pods below this folder.
fn processes(cgroups: &Path) -> BTreeSet<i32> {
    let mut found = BTreeSet::new();
    let mut left = vec![(cgroups.to_owned(), false)];
    while let Some((folder, is_theirs)) = left.pop() {
        // A cgroup may be gone by now.
        for entry in fs::read_dir(&folder).into_iter().flatten().flatten() {
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                let is_theirs = is_theirs || is_static_pod(&entry.file_name().to_string_lossy());
                left.push((entry.path(), is_theirs));
            }
        }
        if is_theirs {
            let listed = fs::read_to_string(folder.join("cgroup.procs")).unwrap_or_default();
            let listed = listed.lines().filter_map(|line| line.parse::<i32>().ok());
            // A process of another PID namespace is listed as 0.
            found.extend(listed.filter(|process| *process > 0));
        }
    }
    found
}

/// Whether a static pod has this cgroup: `pod<UID>` with `cgroupfs`, `kubepods-burstable-pod<UID>.slice` with `systemd`.
fn is_static_pod(cgroup: &str) -> bool {
    let name = cgroup.strip_suffix(".slice").unwrap_or(cgroup);
    let uid = name.rsplit_once("pod").map(|(_, uid)| uid);
    uid.is_some_and(|uid| {
        uid.len() == UID_LENGTH && uid.bytes().all(|byte| byte.is_ascii_hexdigit())
    })
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::os::unix::process::ExitStatusExt;
    use std::process::Command;

    use super::*;

    /// A kubelet of another minor release would start them again, beside these, and end none until its API server answers.
    #[test]
    fn static_pods_are_found_whoever_makes_their_cgroups() {
        const ETCD: &str = "8f6a44fc62e8cb075753c843896568ca";
        const OTHER: &str = "1c9a2f0e-6b1d-4a5e-9c58-0f4f3f0b7a11";
        let folder = tempfile::tempdir().unwrap();
        let by_systemd = |uid: &str| {
            let uid = uid.replace('-', "_");
            format!("kubepods.slice/kubepods-pod{uid}.slice/cri-containerd-a.scope")
        };
        for (cgroup, listed) in [
            // With cgroup v1, each controller has them.
            (format!("pids/kubepods/burstable/pod{ETCD}/a"), "11\n12\n"),
            (format!("memory/kubepods/burstable/pod{ETCD}/a"), "11\n12\n"),
            (format!("kubepods/burstable/pod{ETCD}"), "0\n13\n"),
            (by_systemd(ETCD), "14\n"),
            (format!("kubepods/burstable/pod{OTHER}/a"), "21\n"),
            (by_systemd(OTHER), "22\n"),
            ("system.slice/kubelet.service".to_owned(), "23\n"),
        ] {
            let cgroup = folder.path().join(cgroup);
            fs::create_dir_all(&cgroup).unwrap();
            fs::write(cgroup.join("cgroup.procs"), listed).unwrap();
        }
        assert_eq!(processes(folder.path()), BTreeSet::from([11, 12, 13, 14]));
    }

    #[test]
    fn a_process_is_asked_to_end_and_waited_for() {
        let child = RefCell::new(Command::new("sleep").arg("3600").spawn().unwrap());
        let left = || -> BTreeSet<i32> {
            let mut running = child.borrow_mut();
            let has_ended = running.try_wait().unwrap().is_some();
            let process = i32::try_from(running.id()).unwrap();
            (!has_ended).then_some(process).into_iter().collect()
        };
        assert_eq!(end_all(GENTLY, left), Ok(()));
        let status = child.borrow_mut().wait().unwrap();
        assert_eq!(status.signal(), Some(15));
    }
}
