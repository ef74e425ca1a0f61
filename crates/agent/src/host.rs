//! Work that no pod can do: another process of this program restarts the kubelet, on the host.
//!
//! The agent puts a copy of its program and a script into its state folder. `etcd-guard` has set up a systemd path unit that
//! runs the script when it appears, and again until it is gone, even after a crash or a power cut. The journal says what to do.

use std::env;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, SystemTime};

use jiff::{SignedDuration, Timestamp};

use super::changes::ChangeError;
use super::journal::Journal;
use super::{Settings, checkpoints, disk, program};
use crate::bounds::Bound;
use crate::domain::{KubeVersion, shell_word, untrusted};

/// Name of the script in the agent's state folder. `etcd-guard` has its full path.
const SCRIPT: &str = "kubelet";
/// Name of the copy of this program that the script runs.
const PROGRAM: &str = "seedbed";

/// Seconds that the script waits after the program has failed. Without them, systemd would reach its start limit, five starts
/// in ten seconds, and ignore this path until the machine boots.
const PAUSE: u32 = 5;

/// Name of the file with the release of the kubelet that somebody has installed.
const INSTALLED: &str = "installed";
/// How long a noted release is trusted.
const NOTED: SignedDuration = SignedDuration::from_mins(5);
/// Interval and number of checks for a new note. The operator does not wait long for a report.
const GLANCE: Duration = Duration::from_millis(50);
const GLANCES: u32 = 20;

/// A drop-in that keeps the kubelet from starting while static pods end. A unit with `Upholds=kubelet.service`, as in Flatcar's
/// extension for Kubernetes, starts a stopped kubelet again at once.
const HOLD: &str = "/run/systemd/system/kubelet.service.d/00-seedbed-hold.conf";

const STOP: [&str; 2] = ["stop", "kubelet"];

/// Timeout of `systemctl`. systemd kills a service that does not stop within 90 seconds.
const PATIENCE: Duration = Duration::from_secs(120);
/// Exit code of `timeout` if it had to stop the program.
const TIMED_OUT: i32 = 124;

/// Has systemd start the process on the host if a change waits for it. Returns whether one does.
pub(super) fn call(settings: &Settings) -> Result<bool, ChangeError> {
    let journal = Journal::read(&settings.state, &[]);
    let waits = journal.waits_for_host();
    if waits {
        summon(settings, "restart-kubelet")?;
    }
    Ok(waits)
}

/// Has systemd run a `command` of this program, unless something else waits for it.
pub(super) fn summon(settings: &Settings, command: &str) -> io::Result<()> {
    match has_order(settings) {
        true => Ok(()),
        false => install(settings, &env::current_exe()?, command),
    }
}

/// Installs the program for systemd, or leaves nothing behind: a partial copy could fill the disk of the journal and of etcd.
fn install(settings: &Settings, program: &Path, command: &str) -> io::Result<()> {
    let left = leave(settings, program, command);
    if left.is_err() {
        dismiss(settings)?;
    }
    left
}

fn leave(settings: &Settings, program: &Path, command: &str) -> io::Result<()> {
    let [script, copy] = [SCRIPT, PROGRAM].map(|name| settings.state.join(name));
    disk::stage_with(&copy, 0o700, |file| {
        io::copy(&mut File::open(program)?, file).map(drop)
    })?;
    disk::put(&copy)?;
    let words = [
        copy.display().to_string(),
        command.to_owned(),
        format!("--machine={}", settings.machine),
        format!("--listen={}", settings.listen),
        format!("--certificates-dir={}", settings.certificates_dir),
        format!("--state={}", settings.state.display()),
    ];
    let words = words.map(|word| shell_word(&word)).join(" ");
    let text = format!("{words} || sleep {PAUSE}\n");
    disk::stage(&script, 0o700, text.as_bytes())?;
    disk::settle([script.as_path()])?;
    disk::put(&script)?;
    disk::settle([script.as_path()])
}

/// Abandons a change that the process on the host has not picked up.
pub(super) fn give_up(settings: &Settings, why: &str) -> Result<(), ChangeError> {
    let mut journal = Journal::read(&settings.state, &[]);
    if journal.waits_for_host() {
        tracing::warn!(%why, "the kubelet does not restart");
        journal.give_up(&settings.state, why)?;
        dismiss(settings)?;
    }
    Ok(())
}

/// Release of the kubelet that somebody has installed. `None`: it is unknown, or `kubelet.source` is not `manual`. A pod does
/// not see that file, so systemd asks for its version every few minutes, unless a change is under way (`is_busy`).
pub(super) fn installed_kubelet(
    settings: &Settings,
    is_busy: bool,
    now: Timestamp,
) -> Option<KubeVersion> {
    if !program::is_manual() {
        return None;
    }
    let command = format!("timeout 20 {} --version", program::KUBELET);
    program::release(&noted(settings, INSTALLED, &command, is_busy, now)?)
}

/// What a shell `command` has printed on the host, on one line. The answer is kept in the file `name` for some minutes, and for as
/// long as a change is under way (`is_busy`).
pub(super) fn noted(
    settings: &Settings,
    name: &str,
    command: &str,
    is_busy: bool,
    now: Timestamp,
) -> Option<String> {
    let note = settings.state.join(name);
    let noted = || {
        fs::read_to_string(&note)
            .ok()
            .filter(|text| !text.is_empty())
    };
    let before = noted();
    let written = written(&note).and_then(|at| Timestamp::try_from(at).ok());
    let is_recent = written.is_some_and(|at| now.duration_since(at).abs() < NOTED);
    if !is_busy
        && !is_recent
        && let Err(error) = ask(settings, &note, command)
    {
        tracing::warn!(%error, name, "cannot ask the host");
    }
    noted().or(before)
}

/// When a note was written. `None`: it is missing or empty.
fn written(note: &Path) -> Option<SystemTime> {
    let found = fs::metadata(note).ok()?;
    found.modified().ok().filter(|_| found.len() > 0)
}

/// Has systemd restart the kubelet, which holds a static pod back. Other pods keep running.
pub(super) fn free_pod(settings: &Settings) -> io::Result<()> {
    order(settings, "systemctl --no-block restart kubelet").map(drop)
}

/// Whether an order is waiting, such as a restart of the kubelet.
pub(super) fn has_order(settings: &Settings) -> bool {
    settings.state.join(SCRIPT).exists()
}

/// Fails while an order is waiting, which another one would replace.
pub(super) fn ensure_idle(settings: &Settings) -> Result<(), ChangeError> {
    if has_order(settings) {
        let why = "systemd is busy with another task of the agent";
        return Err(ChangeError::Later(why.to_owned()));
    }
    Ok(())
}

/// Leaves a script for systemd that runs one command. It deletes itself first: the next one may be that of a change.
pub(super) fn order(settings: &Settings, command: &str) -> io::Result<PathBuf> {
    let script = settings.state.join(SCRIPT);
    let own = shell_word(&script.to_string_lossy());
    let text = format!("rm {own}\n{command}\n");
    disk::stage(&script, 0o700, text.as_bytes())?;
    disk::put(&script)?;
    Ok(script)
}

/// Has systemd write a new `note`, and waits for that briefly. The old one stays until then.
pub(super) fn ask(settings: &Settings, note: &Path, command: &str) -> io::Result<()> {
    let before = written(note);
    if has_order(settings) {
        return Ok(());
    }
    let to = shell_word(&note.to_string_lossy());
    let script = order(
        settings,
        &format!("set -f; echo $(set +f; {command}) >{to}"),
    )?;
    for _ in 0..GLANCES {
        if written(note).is_some_and(|now| Some(now) != before) {
            return Ok(());
        }
        sleep(GLANCE);
    }
    disk::unless_missing(fs::remove_file(script))
}

/// Deletes the script and the program, so that systemd does not run them again.
pub(super) fn dismiss(settings: &Settings) -> io::Result<()> {
    let paths = [SCRIPT, PROGRAM].map(|name| settings.state.join(name));
    let with_staged = |path: &PathBuf| disk::with_ours(&path.to_string_lossy());
    for path in paths.iter().flat_map(with_staged) {
        disk::unless_missing(fs::remove_file(path))?;
    }
    Ok(())
}

/// Restarts the kubelet. If it `ends_pods`, calls `end_pods` while it is stopped.
pub(super) fn restart(
    ends_pods: bool,
    end_pods: impl Fn() -> Result<(), String>,
) -> Result<(), String> {
    let tidily = |arguments: &[&str]| {
        systemctl(arguments)?;
        if arguments == STOP {
            checkpoints::remove_stale();
        }
        Ok(())
    };
    restart_kubelet(ends_pods, Path::new(HOLD), tidily, end_pods)
}

/// Restarts the kubelet whatever else fails: without it, nothing starts again, not even with the old files.
fn restart_kubelet(
    ends_pods: bool,
    hold: &Path,
    systemctl: impl Fn(&[&str]) -> Result<(), String>,
    end_pods: impl Fn() -> Result<(), String>,
) -> Result<(), String> {
    // Most machines need no hold, so the restart goes on without one.
    if ends_pods && let Err(error) = write_hold(hold).and_then(|()| systemctl(&["daemon-reload"])) {
        tracing::warn!(%error, "cannot keep the kubelet stopped");
    }
    // Waits for the old one to end, so that whatever answers afterwards is the new one.
    let stopped = systemctl(&STOP);
    let ended = stopped.and_then(|()| if ends_pods { end_pods() } else { Ok(()) });
    if let Err(error) = disk::unless_missing(fs::remove_file(hold)) {
        tracing::warn!(%error, "the kubelet waits until this process ends");
    }
    let reloaded = systemctl(&["daemon-reload"]);
    // `--no-block`, because `etcd-guard` may delay the start of the kubelet for long.
    let started = systemctl(&["--no-block", "restart", "kubelet"]);
    ended.and(reloaded).and(started)
}

/// The hold ends with this process, so that no crash leaves a machine without its kubelet.
fn write_hold(hold: &Path) -> Result<(), String> {
    let wait = format!(
        "while [ -e /proc/{} ]; do sleep 1; done",
        std::process::id()
    );
    let text = format!("[Service]\nExecStartPre=/bin/sh -c '{wait}'\n");
    let made = hold.parent().map_or(Ok(()), fs::create_dir_all);
    let written = made.and_then(|()| fs::write(hold, text));
    written.map_err(|error| format!("{}: {error}", hold.display()))
}

pub(super) fn systemctl(arguments: &[&str]) -> Result<(), String> {
    run(PATIENCE, &[&["systemctl"][..], arguments].concat()).map(drop)
}

/// Runs `ctr images` in the namespace of the kubelet's images. Returns what it prints.
pub(super) fn ctr(arguments: &[&str]) -> Result<String, String> {
    let words = [&["ctr", "-n", "k8s.io", "images"][..], arguments].concat();
    run(Bound::KubeletMilliseconds.time(), &words)
}

/// Runs a program with a time limit. Returns what it prints.
pub(super) fn run(limit: Duration, words: &[&str]) -> Result<String, String> {
    let seconds = limit.as_secs_f64().to_string();
    let done = Command::new("timeout")
        .arg(&seconds)
        .args(words)
        .envs(program::proxy())
        .output();
    let done = done.map_err(|error| format!("timeout cannot be started: {error}"))?;
    let said = String::from_utf8_lossy(&done.stderr);
    // `ctr` warns of deprecated features before it names the error.
    let is_error = |line: &&str| !line.contains("level=warning");
    let said: Vec<&str> = said.lines().filter(is_error).collect();
    let words = words.join(" ");
    match done.status.code() {
        Some(0) => Ok(String::from_utf8_lossy(&done.stdout).into_owned()),
        Some(TIMED_OUT) => Err(format!("{words} has not ended within {seconds} s")),
        _ => Err(format!(
            "{words}: {}",
            untrusted(&said.join("\n"), Bound::RowMessage.limit())
        )),
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::fs::Permissions;
    use std::net::Ipv6Addr;
    use std::os::unix::fs::PermissionsExt as _;
    use std::thread::{self, JoinHandle};

    use clap::Parser as _;
    use tempfile::TempDir;

    use super::*;
    use crate::clock::Clock;
    use crate::disk::machine::{Trouble, comes_after, is_in};
    use crate::machine::{AGENT_STATE_FOLDER, KUBELET_SOURCE};

    /// The command that the script runs.
    #[derive(clap::Parser)]
    enum Cli {
        RestartKubelet(Settings),
    }

    /// A machine on which an agent has installed its program for systemd.
    fn installed() -> (TempDir, Settings) {
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("program");
        fs::write(&program, "this one").unwrap();
        let settings = Settings {
            machine: "cp-1".to_owned(),
            listen: (Ipv6Addr::LOCALHOST, 10270).into(),
            certificates_dir: "/srv/somebody's *".to_owned(),
            identity: folder.path().to_owned(),
            state: folder.path().join("state"),
        };
        fs::create_dir(&settings.state).unwrap();
        install(&settings, &program, "restart-kubelet").unwrap();
        (folder, settings)
    }

    #[test]
    fn systemd_starts_what_an_agent_leaves_for_it() {
        let guard = include_str!("../../core/src/machine_config/etcd-guard.sh");
        let script = format!("{AGENT_STATE_FOLDER}/{SCRIPT}");
        assert!(guard.contains(&format!("PathExists={script} /bin/sh {script} ")));

        let (_folder, settings) = installed();
        let copy = settings.state.join(PROGRAM);
        assert_eq!(fs::read_to_string(&copy).unwrap(), "this one");
        let text = fs::read_to_string(settings.state.join(SCRIPT)).unwrap();
        let told = format!("printf '%s\\n' {text}");
        let told = Command::new("/bin/sh").args(["-c", &told]).output();
        let told = String::from_utf8(told.unwrap().stdout).unwrap();
        let words: Vec<&str> = told.lines().collect();
        assert_eq!(Path::new(words[0]), copy);
        assert_eq!(words[4], "--certificates-dir=/srv/somebody's *");
        assert!(Cli::try_parse_from(&words).is_ok(), "{words:?}");

        dismiss(&settings).unwrap();
        assert_eq!(fs::read_dir(&settings.state).unwrap().count(), 0);
        dismiss(&settings).unwrap();
    }

    /// Runs the script once it appears, as systemd does. `kubelet --version` prints `says`.
    fn run_script(settings: &Settings, says: &'static str) -> JoinHandle<()> {
        let script = settings.state.join(SCRIPT);
        thread::spawn(move || {
            while !script.exists() {
                sleep(GLANCE / 10);
            }
            let mut shell = Command::new("/bin/sh");
            let kubelet = format!("timeout() {{ echo {says}; }}; . \"$0\"");
            let done = shell.args(["-c", &kubelet]).arg(&script).status();
            assert!(done.unwrap().success());
            assert!(!script.exists(), "it would run again");
        })
    }

    #[test]
    fn a_kubelet_that_somebody_installs_is_noticed_where_that_is_to_be() {
        let (folder, settings) = installed();
        dismiss(&settings).unwrap();
        is_in(folder.path());
        let now = Clock::system().now();
        let found = |is_busy: bool, minutes: i64| {
            let now = now + SignedDuration::from_mins(minutes);
            let found = installed_kubelet(&settings, is_busy, now);
            found.map(|version| version.to_string())
        };
        assert_eq!(found(false, 0), None, "nobody is to install it");
        let source = folder.path().join(&KUBELET_SOURCE[1..]);
        fs::create_dir_all(source.parent().unwrap()).unwrap();
        fs::write(source, r#""manual""#).unwrap();
        assert_eq!(found(true, 0), None, "nobody has looked yet");

        let systemd = run_script(&settings, "Kubernetes v1.37.1");
        let first = Some("v1.37.1".to_owned());
        assert_eq!(found(false, 0), first);
        systemd.join().unwrap();
        assert_eq!(found(false, 1), first, "that is recent");
        assert_eq!(found(true, 10), first, "the script is that of a change");
        // If systemd does nothing, the last known version counts, and the script is deleted.
        for _ in 0..2 {
            assert_eq!(found(false, 10), first);
            assert!(!settings.state.join(SCRIPT).exists());
        }
        let systemd = run_script(&settings, "Kubernetes v1.37.2");
        assert_eq!(found(false, 10).as_deref(), Some("v1.37.2"));
        systemd.join().unwrap();
    }

    /// Otherwise the disk would stay full, and not even the journal could note that the change is abandoned.
    #[test]
    fn a_program_for_which_there_is_no_room_takes_none() {
        for steps in 0.. {
            let (folder, settings) = installed();
            dismiss(&settings).unwrap();
            comes_after(Some(steps), Trouble::FullDisk);
            let is_left =
                install(&settings, &folder.path().join("program"), "restart-kubelet").is_ok();
            comes_after(None, Trouble::FullDisk);
            let left = fs::read_dir(&settings.state).unwrap().count();
            assert_eq!(left, 2 * usize::from(is_left), "{steps}");
            if is_left {
                break;
            }
        }
    }

    /// For example because `/var` is mounted `noexec`.
    #[test]
    fn a_program_that_does_not_start_never_reaches_the_start_limit_of_systemd() {
        let (_folder, settings) = installed();
        let nobody = Permissions::from_mode(0o600);
        fs::set_permissions(settings.state.join(PROGRAM), nobody).unwrap();
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", r#"sleep() { echo "$1"; }; . "$0""#]);
        let told = shell.arg(settings.state.join(SCRIPT)).output().unwrap();
        let told = String::from_utf8(told.stdout).unwrap();
        let seconds: u32 = told.trim().parse().unwrap();
        assert!(5 * seconds > 10, "it is started again after {seconds} s");
    }

    #[test]
    fn a_kubelet_is_started_again_whatever_systemd_does_not_do() {
        let folder = tempfile::tempdir().unwrap();
        let hold = folder.path().join("kubelet.service.d/hold.conf");
        for ends_pods in [false, true] {
            for failing in ["nothing", "stop", "pods", "daemon-reload", "--no-block"] {
                let asked = RefCell::new(Vec::new());
                let ask = |arguments: &[&str]| {
                    asked.borrow_mut().push(arguments.join(" "));
                    match arguments[0] == failing {
                        true => Err(failing.to_owned()),
                        false => Ok(()),
                    }
                };
                let done = restart_kubelet(ends_pods, &hold, ask, || ask(&["pods"]));
                let asked = asked.into_inner();
                assert_eq!(asked[usize::from(ends_pods)], "stop kubelet");
                assert!(!hold.exists());
                assert_eq!(asked.last().unwrap(), "--no-block restart kubelet");
                let is_asked = asked.iter().any(|words| words.starts_with(failing));
                assert_eq!(done.is_err(), is_asked, "{failing}");
            }
        }
    }

    #[test]
    fn a_kubelet_that_systemd_upholds_does_not_start_while_pods_end() {
        let folder = tempfile::tempdir().unwrap();
        let hold = folder.path().join("kubelet.service.d/hold.conf");
        // systemd knows of a drop-in only from the last reload.
        let (is_held, asked) = (RefCell::new(false), RefCell::new(Vec::new()));
        let ask = |arguments: &[&str]| {
            match arguments {
                ["daemon-reload"] => *is_held.borrow_mut() = hold.exists(),
                _ => asked
                    .borrow_mut()
                    .push((arguments[0].to_owned(), *is_held.borrow())),
            }
            Ok(())
        };
        restart_kubelet(true, &hold, ask, || ask(&["pods"])).unwrap();
        let wanted = [("stop", true), ("pods", true), ("--no-block", false)];
        assert_eq!(
            asked.take(),
            wanted.map(|(step, is_held)| (step.to_owned(), is_held))
        );
    }

    /// If D-Bus hangs, the old files of a kubelet still have to come back.
    #[test]
    fn systemd_is_not_waited_for_without_end() {
        let said = run(Duration::from_millis(50), &["sleep", "3600"]);
        assert_eq!(said.unwrap_err(), "sleep 3600 has not ended within 0.05 s");
        assert_eq!(
            run(PATIENCE, &["echo", "it is so"]),
            Ok("it is so\n".to_owned())
        );
        let said = run(PATIENCE, &["ls", "/nowhere"]).unwrap_err();
        assert!(said.starts_with("ls /nowhere: "), "{said}");
    }
}
