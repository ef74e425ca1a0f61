//! Commands that a machine runs at its first boot.
//!
//! cloud-init writes files early and runs `runcmd` late, as one shell script that continues after a failed line. An image
//! that enables the kubelet would start it in between, before the user's commands, so `bootcmd` disables it first. The
//! script stops at the first failure, so that only a successful boot writes the success marker.
//!
//! Ignition disables the kubelet with a preset, and stops a machine whose files it cannot write.

use super::{Contents, boot_drop_in, guard};
use crate::machine::notes::FIRST_BOOT_SUMS;
use crate::machine::{
    AGENT_MANIFEST, AGENT_STATE_FOLDER, BOOTSTRAP_KUBECONFIG, Folder, NodeFile, SERVICES, metadata,
};

/// Written only after every step has succeeded (Cluster API's bootstrap contract).
pub const SUCCESS_MARKER: &str = "/run/cluster-api/bootstrap-success.complete";

/// With Ignition: the folder with the first-boot script, and with a file that marks it as begun.
pub const FIRST_BOOT_FOLDER: &str = "/etc/seedbed/first-boot";
/// With Ignition: the unit that runs the script, and its file.
pub(super) const FIRST_BOOT_UNIT: &str = "seedbed-first-boot.service";
pub(super) const FIRST_BOOT_UNIT_FILE: &str = "/etc/systemd/system/seedbed-first-boot.service";

/// With Ignition: a drop-in that keeps the kubelet waiting, and its file. The script removes it.
pub(super) const HOLD: &str = "00-seedbed-first-boot.conf";
pub(super) const HOLD_FILE: &str =
    "/etc/systemd/system/kubelet.service.d/00-seedbed-first-boot.conf";

/// User and group that may own a folder instead of root. The first boot creates them if they are missing.
pub(super) const ETCD_USER: &str = "etcd:etcd";

/// The setuid, setgid and sticky bits of a mode. Ignition 3.1 does not set them, and cloud-init loses them, because it
/// changes a file's owner after its mode.
pub(super) const SPECIAL_BITS: u32 = 0o7000;

/// kube-proxy exits unless this module is loaded. It has a file of its own, because one more line in `kubernetes.conf` would
/// make every running machine outdated. With SELinux, systemd may only read the file once it has the label of its path.
const LOAD_CONNTRACK: &str = "echo nf_conntrack >/etc/modules-load.d/seedbed.conf; restorecon -R /etc/modules-load.d 2>/dev/null || true";

/// Commands by the stage at which cloud-init runs them.
pub(super) struct Boot {
    /// `bootcmd`: before files are written, on every boot.
    pub before_files: Vec<Command>,
    /// `runcmd`: once, at the end of the first boot.
    pub at_the_end: Vec<Command>,
}

/// An entry of `bootcmd` or `runcmd`, or a step of Ignition's script.
pub(super) enum Command {
    /// A line of shell.
    Line(String),
    /// A program with its arguments, unquoted.
    Program(Vec<String>),
}

/// Commands for cloud-init. They first make sure that every file is there, with the right owner and mode, because cloud-init
/// only logs what fails. It writes the `given` files, and the line `copying` the others.
pub(super) fn boot(
    contents: &Contents,
    given: &[&NodeFile],
    copying: Option<String>,
    optional: Vec<Command>,
) -> Boot {
    let mut files: Vec<Command> = owners(contents).into_iter().collect();
    files.extend(special_modes(contents));
    files.extend(all_files_written(given));
    files.extend(copying.map(Command::Line));
    files.extend(optional);
    files.extend(installation(contents));
    let mut before_files = vec![hold_kubelet()];
    before_files.extend(remove_links(contents));
    Boot {
        before_files,
        at_the_end: run(contents, files, None),
    }
}

/// Commands for Ignition's script. By then, Ignition has disabled the kubelet, and written all files but those of `copying`.
pub(super) fn script(
    contents: &Contents,
    copying: Option<String>,
    optional: Vec<Command>,
) -> Vec<Command> {
    let hidden = contents.machine.files.iter().filter_map(unhide);
    let files = hidden.chain(special_modes(contents));
    let files = files.chain(copying.map(Command::Line));
    let files = files.chain(optional).chain(installation(contents));
    let release = program(["rm", "-f", HOLD_FILE]);
    run(contents, files.collect(), Some(release))
}

/// Commands for the format `Script`, once it has written all files. All steps before the line `begun` can be repeated.
pub(super) fn shell(contents: &Contents, mut first: Vec<Command>, begun: &str) -> Vec<Command> {
    first.extend(installation(contents));
    first.push(line(begun));
    run(contents, first, None)
}

fn installation(contents: &Contents) -> Option<Command> {
    let mut services = contents.machine.services.iter();
    let runtime = services.find(|service| *service == "containerd");
    let runtime = runtime.map_or("other", String::as_str);
    let script = contents.installation.as_deref()?;
    Some(program(["/bin/sh", "-c", script, "sh", runtime]))
}

fn has_agent(contents: &Contents) -> bool {
    let mut files = contents.machine.files.iter();
    files.any(|file| file.path == AGENT_MANIFEST)
}

/// Steps that make a machine better, and that are left out where the size budget has no room for them.
pub(super) fn optional(contents: &Contents) -> Vec<Command> {
    let drop_in = contents
        .boot_drop_in
        .as_deref()
        .map(|text| write_drop_in(text, boot_drop_in::PATH));
    // The agent starts after the commands, and could not tell what they have edited.
    let sums = (has_agent(contents) && !contents.machine.pre_commands.is_empty()).then(|| {
        Command::Line(format!(
            "find /etc/kubernetes /var/lib/kubelet -maxdepth 3 -type f -exec sha256sum {{}} + >{FIRST_BOOT_SUMS} || true"
        ))
    });
    let mut services = contents.machine.services.iter();
    let loads_modules = services.any(|service| service == "systemd-modules-load");
    let modules = loads_modules.then(|| line(LOAD_CONNTRACK));
    let drop_ins = drop_in.into_iter().chain(block_metadata(contents));
    drop_ins.chain(modules).chain(sums).collect()
}

/// The last of the [`optional`] steps to be left out.
pub(super) fn block_metadata(contents: &Contents) -> Option<Command> {
    let step = || write_drop_in(&metadata::drop_in(&metadata::ADDRESSES), metadata::DROP_IN);
    contents.blocks_metadata.then(step)
}

fn write_drop_in(text: &str, path: &str) -> Command {
    let write = "umask 077 && printf %s \"$1\" > \"$2\"";
    program(["/bin/sh", "-c", write, "sh", text, path])
}

/// Where Ignition puts a file that belongs below a mount point of the booted system. The mount would hide it there, so the
/// script moves it into place later.
pub(super) fn waiting_place(file: &NodeFile) -> Option<String> {
    let mounted = ["/dev/", "/proc/", "/run/", "/sys/", "/tmp/", "/var/run/"];
    let is_hidden = mounted.iter().any(|folder| file.path.starts_with(folder));
    is_hidden.then(|| format!("{FIRST_BOOT_FOLDER}/files{}", file.path))
}

fn unhide(file: &NodeFile) -> Option<Command> {
    let put = "mkdir -p \"${2%/*}\" && (umask 077 && cat \"$1\" > \"$2\") && chown \"$3\" \"$2\" && \
               chmod \"$4\" \"$2\" && rm \"$1\"";
    let (from, mode) = (waiting_place(file)?, format!("{:o}", file.mode));
    let words = [put, "sh", &from, &file.path, &file.owner, &mode];
    let shell = argv(["/bin/sh", "-c"]).into_iter();
    Some(Command::Program(shell.chain(argv(words)).collect()))
}

/// Sets modes that have special bits, and a mode of 0, which cloud-init does not set either.
fn special_modes(contents: &Contents) -> impl Iterator<Item = Command> {
    let special = contents.machine.files.iter();
    let special = special.filter(|file| file.mode & SPECIAL_BITS != 0 || file.mode == 0);
    special.map(|file| program(["chmod", &format!("{:o}", file.mode), &file.path]))
}

/// Disables the kubelet, once per instance. It may not be installed yet, so this never fails.
fn hold_kubelet() -> Command {
    program([
        "cloud-init-per",
        "instance",
        "seedbed-hold-kubelet",
        "/bin/sh",
        "-c",
        "systemctl disable --now kubelet || true",
    ])
}

/// Removes links of the image where files go directly into `/etc`, such as `resolv.conf` on Ubuntu. cloud-init would write to
/// their targets, often in `/run`, where a file is gone after a reboot. Ignition replaces links.
fn remove_links(contents: &Contents) -> Option<Command> {
    let remove = "for file; do [ ! -L \"$file\" ] || rm \"$file\"; done";
    let paths = contents.machine.files.iter().map(|file| file.path.clone());
    let is_in_etc = |path: &String| {
        path.strip_prefix("/etc/")
            .is_some_and(|name| !name.contains('/'))
    };
    let mut in_etc = paths.filter(is_in_etc).peekable();
    in_etc.peek()?;
    let once = argv(["cloud-init-per", "instance", "seedbed-links"]).into_iter();
    let shell = argv(["/bin/sh", "-c", remove, "sh"]);
    Some(Command::Program(once.chain(shell).chain(in_etc).collect()))
}

/// All steps. `release` lets the kubelet start, if something holds it.
fn run(contents: &Contents, first: Vec<Command>, release: Option<Command>) -> Vec<Command> {
    let machine = &contents.machine;
    let mut run = vec![
        line("set -e"),
        line(
            "trap 'test $? = 0 || echo \"seedbed: the first boot failed at the step above\" >&2' EXIT",
        ),
    ];
    run.extend(first);
    let has_agent = has_agent(contents);
    user_commands(&mut run, "preCommands", &machine.pre_commands);
    // A disk that was kept may have the notes of an earlier installation's agent about the same paths.
    if has_agent {
        run.push(program(["rm", "-rf", AGENT_STATE_FOLDER]));
    }
    // After the user's commands, which may have mounted a disk for etcd.
    if machine.files.iter().any(|file| file.path == guard::SCRIPT) {
        run.push(program(["/bin/sh", guard::SCRIPT, "boot"]));
    }
    folders(&mut run, &machine.folders);
    run.extend(release);
    run.push(program(["systemctl", "daemon-reload"]));
    run.extend(machine.services.iter().map(|service| restart(service)));
    // RPM packages leave containerd disabled. After a reboot, the kubelet would have no runtime.
    if machine
        .services
        .iter()
        .any(|service| service == "containerd")
    {
        run.push(program(["systemctl", "enable", "containerd"]));
    }
    run.push(program(["systemctl", "enable", "kubelet"]));
    run.push(program(["systemctl", "restart", "kubelet"]));
    user_commands(&mut run, "postCommands", &machine.post_commands);
    run.extend(contents.joins.then(|| joined(has_agent)));
    run.push(program(["mkdir", "-p", "/run/cluster-api"]));
    run.push(Command::Line(format!("echo success > {SUCCESS_MARKER}")));
    run
}

/// Restarts a service that has to read a new file. Those of systemd fail for any wrong line of the image, such as a module
/// that its kernel lacks. That must not end the boot, so their program then reads our file alone.
fn restart(service: &str) -> Command {
    let known = SERVICES.iter().find(|(_, name)| *name == service);
    let shared = known.filter(|(_, name)| name.starts_with("systemd-"));
    let Some((file, _)) = shared else {
        return program(["systemctl", "restart", service]);
    };
    let either = "systemctl restart \"$1\" || \"/usr/lib/systemd/$1\" \"$2\"";
    program(["/bin/sh", "-c", either, "sh", service, file])
}

fn folders(run: &mut Vec<Command>, folders: &[Folder]) {
    if folders.iter().any(|folder| folder.owner == ETCD_USER) {
        run.push(program(["systemd-sysusers", "--inline", "u etcd -"]));
    }
    for alike in folders.chunk_by(|a, b| (a.mode, &a.owner) == (b.mode, &b.owner)) {
        let mode = format!("{:04o}", alike[0].mode);
        let mut install = argv(["install", "-d", "-m", &mode]);
        if let Some((user, group)) = alike[0].owner.split_once(':')
            && user != "root"
        {
            install.extend(argv(["-o", user, "-g", group]));
        }
        install.extend(alike.iter().map(|folder| folder.path.clone()));
        run.push(Command::Program(install));
    }
}

/// Waits until the kubelet has its own certificate and then deletes the bootstrap kubeconfig, as `kubeadm join` does. There
/// is no timeout, because the bootstrap token stays valid until then.
///
/// With an agent, it deletes only the token. Without the file, a kubelet does not start once its certificate has expired
/// (`LoadClientConfig`), nor does the agent that would bring the next one.
///
/// Where the certificate is depends on the kubelet's argument `cert-dir`. `kubelet.conf`, which the kubelet writes, names it.
fn joined(has_agent: bool) -> Command {
    let wait = "until test -f \"$(sed -n 's/^ *client-certificate: //p' /etc/kubernetes/kubelet.conf 2>/dev/null)\"; \
                do sleep 1; done";
    let delete = match has_agent {
        true => "sed -i '/^ *token: /d'",
        false => "rm -f",
    };
    let both = format!("{wait}; {delete} {BOOTSTRAP_KUBECONFIG}");
    program(["/bin/sh", "-c", &both])
}

/// Sets the owners of files once more, and fails if a user or group does not exist: cloud-init only logs that and leaves the
/// file to root. (Ignition stops the machine.)
fn owners(contents: &Contents) -> Option<Command> {
    let give = "while [ $# != 0 ]; do [ ! -e \"$2\" ] || chown \"$1\" \"$2\" || { echo \"seedbed: $2 cannot belong to \
                $1; the image needs this user and group\" >&2; exit 1; }; shift 2; done";
    let files = contents.machine.files.iter();
    let of_others = files.filter(|file| is_deferred(file));
    let mut words = of_others
        .flat_map(|file| [file.owner.clone(), file.path.clone()])
        .peekable();
    words.peek()?;
    let program = argv(["/bin/sh", "-c", give, "sh"]).into_iter();
    Some(Command::Program(program.chain(words).collect()))
}

/// The files in the order of user data, in which cloud-init also writes them.
pub(super) fn in_order<'a>(files: &[&'a NodeFile]) -> Vec<&'a NodeFile> {
    let mut files = files.to_vec();
    files.sort_by_cached_key(|file| group(file));
    files
}

/// Groups similar files, because compression finds only repetitions within 32 KiB, and has one code per stretch of text:
/// certificates and keys, kubeconfigs that embed them, the YAML of static pods, that of the kubelet, and then scripts and units.
fn group(file: &NodeFile) -> u8 {
    let name = file.path.strip_prefix("/etc/kubernetes/");
    match (file.path.rsplit('.').next(), name) {
        (Some("crt" | "key" | "pem" | "pub"), _) => 0,
        (_, Some(name)) if !name.contains('/') => 1,
        (_, Some(_)) => 2,
        _ if file.path.starts_with("/var/lib/kubelet/") => 3,
        _ => 4,
    }
}

/// Checks that cloud-init has written all files. If it cannot write one, for example on a full disk, it only logs that and
/// skips the rest. So it is enough to look for the last file of each of its two passes.
fn all_files_written(files: &[&NodeFile]) -> Option<Command> {
    let last = |deferred| {
        let files = files.iter().filter(|file| is_deferred(file) == deferred);
        // Of equal elements, `max_by_key` returns the last.
        files.max_by_key(|file| group(file))
    };
    let last = [last(false), last(true)];
    let last: Vec<_> = last
        .into_iter()
        .flatten()
        .map(|file| file.path.clone())
        .collect();
    let check = "for file; do test -f \"$file\" || \
                 { echo \"seedbed: cloud-init did not write all files, $file is missing\" >&2; \
                 exit 1; }; done";
    let mut check = argv(["/bin/sh", "-c", check, "sh"]);
    check.extend(last.iter().cloned());
    (!last.is_empty()).then_some(Command::Program(check))
}

/// Whether cloud-init has to write the file after it has created users and groups.
pub(super) fn is_deferred(file: &NodeFile) -> bool {
    file.owner != "root:root"
}

/// Runs each command in a shell of its own, so that `exit`, `cd` or an unclosed quote does not affect the next. A command
/// that fails ends the boot.
fn user_commands(run: &mut Vec<Command>, field: &str, commands: &[String]) {
    for (index, command) in commands.iter().enumerate() {
        run.push(Command::Line(format!("echo 'seedbed: {field}[{index}]'")));
        run.push(program(["/bin/sh", "-c", command]));
    }
}

fn line(text: &str) -> Command {
    Command::Line(text.to_owned())
}

fn program<const N: usize>(words: [&str; N]) -> Command {
    Command::Program(argv(words))
}

fn argv<const N: usize>(words: [&str; N]) -> Vec<String> {
    words.map(str::to_owned).to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::lasting;

    /// Images often name modules and settings that the kernel of a cloud does not have.
    #[test]
    fn a_wrong_setting_of_the_image_does_not_end_the_boot() {
        let Command::Program(words) = restart("systemd-sysctl") else {
            panic!("a program");
        };
        assert_eq!(words[5], "/etc/sysctl.d/99-kubernetes.conf");
        let boots = |all_files: &str, our_file: &str| {
            let words = words.iter().map(|word| {
                let word = word.replace("systemctl", all_files);
                word.replace("/usr/lib/systemd/$1", our_file)
            });
            let words: Vec<String> = words.collect();
            let mut shell = std::process::Command::new(&words[0]);
            shell.args(&words[1..]).status().unwrap().success()
        };
        assert!(boots("true", "false"));
        assert!(boots("false", "true"));
        assert!(!boots("false", "false"));
    }

    /// With its argument `cert-dir`, a kubelet has its certificate in another folder than usual.
    #[test]
    fn a_worker_has_joined_once_the_certificate_in_its_kubeconfig_is_there() {
        let token = "    token: abcdef.0123456789abcdef\n";
        let bootstrap = format!("users:\n- name: a\n  user:\n{token}");
        let without_token = bootstrap.replace(token, "").into_bytes();
        // Otherwise the agent would take the file for an edited one.
        let lasts = lasting(BOOTSTRAP_KUBECONFIG, bootstrap.as_bytes());
        assert_eq!(*lasts, *without_token);
        for (has_agent, left) in [(false, None), (true, Some(without_token))] {
            assert_eq!(joins(has_agent, &bootstrap), left);
        }
    }

    /// Joins with this bootstrap kubeconfig. Returns what is left of it.
    fn joins(has_agent: bool, bootstrap: &str) -> Option<Vec<u8>> {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        let Command::Program(words) = joined(has_agent) else {
            panic!("a program");
        };
        let own = folder.path().to_str().unwrap();
        let words = words
            .iter()
            .map(|word| word.replace("/etc/kubernetes", own));
        let words: Vec<_> = words.collect();
        let ends = || {
            let mut timeout = std::process::Command::new("timeout");
            timeout.arg("2").args(&words).status().unwrap().success()
        };
        std::fs::write(at("bootstrap-kubelet.conf"), bootstrap).unwrap();
        assert!(!ends(), "the kubelet has not begun");
        let certificate = at("kubelet-client-current.pem");
        let user = format!(
            "users:\n- name: default-auth\n  user:\n    client-certificate: {0}\n    client-key: {0}\n",
            certificate.display()
        );
        std::fs::write(at("kubelet.conf"), user).unwrap();
        assert!(!ends(), "the kubelet waits for its certificate");
        let now = || std::fs::read(at("bootstrap-kubelet.conf")).ok();
        assert_eq!(now().as_deref(), Some(bootstrap.as_bytes()));
        std::fs::write(certificate, "").unwrap();
        assert!(ends());
        now()
    }
}
