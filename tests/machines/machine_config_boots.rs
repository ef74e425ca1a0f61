//! Boots real machines from rendered machine configs, and checks their files, the order of steps, and the success marker. The
//! end-to-end tests check what runs on machines afterwards.

use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use testbed::machine::Machine;
use testbed::network::Network;
use testbed::rootfs::{self, Software};
use testbed::wait::block_until;
use testbed::{StateDir, progress};

use crate::{ignition, user_data};
use anyhow::{Context, Result, bail, ensure};

const BOOT: Duration = Duration::from_secs(180);
const MARKER: &str = "/run/cluster-api/bootstrap-success.complete";

/// Renders a machine with this `spec.machineConfig`, and returns its user data.
fn rendered(folder: &Path, machine_config: &str) -> Result<Vec<u8>> {
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/support/manifests/single.yaml");
    let extra = format!(
        "spec:\n  kubelet: {{config: {{cgroupDriver: cgroupfs, failCgroupV1: false, \
         failSwapOn: false}}}}\n  machineConfig:\n{machine_config}"
    );
    let manifest = std::fs::read_to_string(example)?.replacen("spec:\n", &extra, 1);
    let release = testbed::Component::Kubernetes.version()?;
    let manifest = manifest.replace("version: v1.37.1", &format!("version: v{release}"));
    let file = folder.join("manifest.yaml");
    std::fs::write(&file, manifest)?;
    let mut render = Command::new(env!("CARGO_BIN_EXE_seedbed"));
    render
        .arg("render")
        .arg("-f")
        .arg(&file)
        .arg("-o")
        .arg(folder.join("out"));
    progress::output(&mut render)?;
    Ok(std::fs::read(folder.join("out/lab-1.user-data"))?)
}

/// A machine whose image enables the kubelet, as the Kubernetes packages do.
fn machine(
    state: &StateDir,
    network: &Network,
    name: &str,
    last: u8,
    user_data: &[u8],
) -> Result<Machine> {
    let rootfs = rootfs::prepare(&Software::built()?)?;
    let address = [198, 18, 0, last].into();
    let machine = Machine::create(state, network, &rootfs, name, address, user_data)?;
    let wants = machine.file("/etc/systemd/system/multi-user.target.wants");
    std::fs::create_dir_all(&wants)?;
    let link = wants.join("kubelet.service");
    if !link.is_symlink() {
        symlink("/usr/lib/systemd/system/kubelet.service", link)?;
    }
    Ok(machine)
}

#[test]
fn a_machine_boots_from_its_machine_config() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let user_data = rendered(
        folder.path(),
        "    sizeBudgetBytes: 14336\n    \
         files: [{path: /etc/example/of-a-user, owner: 'systemd-network:adm', content: mine}]\n    \
         preCommands: ['systemctl is-active kubelet > /root/before || true', \
         'ps -C kubelet > /root/processes || true']\n    \
         postCommands: ['systemctl is-active kubelet > /root/after']\n",
    )?;
    ensure!(
        user_data.starts_with(b"MIME-Version"),
        "the user data is not compressed"
    );
    let state = StateDir::for_test("machine-config-boots")?;
    let network = Network::create(&state)?;
    let machine = machine(&state, &network, "lab-1", 21, &user_data)?;
    machine.boot()?;
    machine.wait_booted(BOOT)?;

    for entry in user_data::parse(&user_data).write_files {
        let shown = machine.exec(&["stat", "-c", "%a %U:%G %s", &entry.path])?;
        let wanted = format!("{:o} {} {}", entry.mode(), entry.owner, entry.bytes().len());
        ensure!(
            shown.trim() == wanted,
            "{}: {shown}, not {wanted}",
            entry.path
        );
        let there = std::fs::read(machine.file(&entry.path))?;
        ensure!(there == entry.bytes(), "{} has other bytes", entry.path);
    }
    for private in [
        "/etc/kubernetes/manifests",
        "/var/lib/kubelet",
        "/var/lib/etcd",
    ] {
        let mode = machine.exec(&["stat", "-c", "%a", private])?;
        ensure!(mode.trim() == "700", "{private}: {mode}");
    }
    let note = |path: &str| machine.exec(&["cat", path]);
    ensure!(
        note("/root/before")?.trim() == "inactive",
        "{}",
        note("/root/before")?
    );
    ensure!(
        !note("/root/processes")?.contains("kubelet"),
        "the kubelet ran too early"
    );
    ensure!(
        note("/root/after")?.trim() == "active",
        "{}",
        note("/root/after")?
    );
    ensure!(note(MARKER)?.trim() == "success");
    ensure!(
        machine
            .exec(&["systemctl", "is-enabled", "kubelet"])?
            .trim()
            == "enabled"
    );
    Ok(())
}

#[test]
fn a_failed_command_leaves_the_kubelet_down_for_good() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let user_data = rendered(
        folder.path(),
        "    preCommands: ['mount /dev/disk/by-label/etcd /var/lib/etcd', 'touch /root/too-far']\n",
    )?;
    let state = StateDir::for_test("machine-config-fails")?;
    let network = Network::create(&state)?;
    let machine = machine(&state, &network, "lab-2", 22, &user_data)?;
    machine.boot()?;
    let Err(error) = machine.wait_booted(BOOT) else {
        bail!("a failed command has to fail cloud-init");
    };
    ensure!(format!("{error:#}").contains("cloud-final"), "{error:#}");
    let log = machine.exec(&["cat", "/var/log/cloud-init-output.log"])?;
    ensure!(log.contains("seedbed: preCommands[0]"), "{log}");
    ensure!(
        log.contains("the first boot failed at the step above"),
        "{log}"
    );
    // cloud-init runs once per instance, so the next boot is an ordinary one.
    stays_down(&machine)
}

/// Checks that no later step, no marker and no kubelet follow a failed first boot, nor another boot after it.
fn stays_down(machine: &Machine) -> Result<()> {
    let down = |when: &str| {
        machine.exec(&["test", "!", "-e", "/root/too-far"])?;
        machine.exec(&["test", "!", "-e", MARKER])?;
        let state = machine.exec(&["sh", "-c", "systemctl is-active kubelet || true"])?;
        ensure!(state.trim() == "inactive", "{when}: the kubelet is {state}");
        Ok(())
    };
    down("after the failure")?;
    machine.power_off()?;
    machine.boot()?;
    machine.wait_booted(BOOT).context("second boot")?;
    down("after another boot")
}

/// Has Ignition write a machine's disk, and enables units by its presets, as systemd does at a first boot.
fn ignite(machine: &Machine, user_data: &[u8]) -> Result<()> {
    let root = machine.file("/");
    ignition::write(user_data, &root);
    let mut preset = Command::new("chroot");
    preset.arg(root);
    preset.args(["systemctl", "preset", "--preset-mode=enable-only"]);
    let units = ignition::parse(user_data).units;
    let names = units.iter().map(|(name, _, _)| name);
    progress::output(preset.args(names)).map(drop)
}

/// Boots a machine that Ignition has set up. Its cloud-init has nothing to do.
fn ignited(
    state: &StateDir,
    network: &Network,
    name: &str,
    last: u8,
    machine_config: &str,
) -> Result<Machine> {
    let folder = tempfile::tempdir()?;
    let machine_config = format!("    format: Ignition\n{machine_config}");
    let user_data = rendered(folder.path(), &machine_config)?;
    let machine = machine(state, network, name, last, b"#cloud-config\n{}\n")?;
    ignite(&machine, &user_data)?;
    machine.boot()?;
    Ok(machine)
}

#[test]
fn a_machine_boots_from_an_ignition_config_once() -> Result<()> {
    let state = StateDir::for_test("ignition-boots")?;
    let network = Network::create(&state)?;
    let config = "    preCommands: ['systemctl is-active kubelet > /root/before || true', \
                  'echo once >> /root/runs']\n    \
                  postCommands: ['systemctl is-active kubelet > /root/after']\n";
    let machine = ignited(&state, &network, "lab-1", 23, config)?;
    machine.wait_booted(BOOT)?;
    let note =
        |path: &str| -> Result<String> { Ok(machine.exec(&["cat", path])?.trim().to_owned()) };
    ensure!(note(MARKER)? == "success");
    ensure!(note("/root/before")? == "inactive");
    ensure!(note("/root/after")? == "active");
    let mode = machine.exec(&["stat", "-c", "%a", "/var/lib/kubelet"])?;
    ensure!(mode.trim() == "700", "{mode}");
    machine.shutdown(BOOT)?;
    machine.boot()?;
    machine.wait_booted(BOOT).context("second boot")?;
    ensure!(note("/root/runs")? == "once");
    machine.exec(&["systemctl", "is-active", "kubelet"])?;
    machine.exec(&["test", "!", "-e", MARKER])?;
    never_without_its_data(&machine)
}

/// Checks the guard of etcd's data, which systemd runs before each start of the kubelet, and when etcd's log appears or
/// vanishes.
fn never_without_its_data(machine: &Machine) -> Result<()> {
    let shell = |script: &str| machine.exec(&["sh", "-ec", script]);
    let wait = |what: &str| block_until(what, BOOT, || shell(what));
    let manifest = "test -e /etc/kubernetes/manifests/etcd.yaml";
    let log = "mkdir -p /var/lib/etcd/member/wal; : >/var/lib/etcd/member/wal/0-0.wal";
    shell(manifest)?;
    shell(log)?;
    wait("grep -q \" 0-0.wal\" /var/lib/seedbed/etcd-member")?;
    machine.shutdown(BOOT)?;
    machine.boot()?;
    machine.wait_booted(BOOT).context("with its data")?;
    shell(manifest)?;
    // Delete the data while the machine runs.
    shell("cp -a /var/lib/etcd/member /var/lib/etcd/kept; rm -r /var/lib/etcd/member")?;
    wait("test ! -e /etc/kubernetes/manifests/etcd.yaml")?;
    machine.shutdown(BOOT)?;
    machine.boot()?;
    machine.wait_booted(BOOT).context("without its data")?;
    wait("systemctl is-active kubelet")?;
    ensure!(
        shell(manifest).is_err(),
        "etcd would start without its data"
    );
    let said = machine.journal("kubelet")?;
    ensure!(
        said.contains("is not started: /var/lib/etcd is empty"),
        "{said}"
    );
    shell("mv /var/lib/etcd/kept /var/lib/etcd/member")?;
    wait(manifest).context("its data is back")?;
    machine.shutdown(BOOT)?;
    machine.boot()?;
    machine.wait_booted(BOOT).context("with its data again")?;
    shell(manifest).map(drop)
}

#[test]
fn with_ignition_a_failed_command_leaves_the_kubelet_down_for_good() -> Result<()> {
    let state = StateDir::for_test("ignition-fails")?;
    let network = Network::create(&state)?;
    let config = "    preCommands: ['mount /dev/disk/by-label/etcd /var/lib/etcd', \
                  'touch /root/too-far']\n";
    let machine = ignited(&state, &network, "lab-2", 24, config)?;
    let Err(error) = machine.wait_booted(BOOT) else {
        bail!("a failed command has to fail the unit");
    };
    let error = format!("{error:#}");
    ensure!(error.contains("seedbed-first-boot"), "{error}");
    let log = machine.journal("seedbed-first-boot")?;
    for words in [
        "seedbed: preCommands[0]",
        "the first boot failed at the step above",
    ] {
        ensure!(log.contains(words), "{log}");
    }
    stays_down(&machine)
}
