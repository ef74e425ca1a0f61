//! Machines: Debian systems that boot with systemd in their own containers and network namespaces, from the user data that
//! Seedbed wrote.
//!
//! A machine's disk (an overlay over the shared root, and a containerd store) lives until `reimage` or `destroy`. `power_off`
//! and `boot` keep it, like pulling the plug of a real machine.
//!
//! Nothing here may read Seedbed's Secrets or change user data. `disk` creates and wipes disks, `cgroup` contains the
//! processes, and `kubeadm` is the baseline for benchmarks.
mod cgroup;
mod disk;
pub mod kubeadm;

use std::{
    fs,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    process::Command,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};

use self::disk::Disk;
use super::{
    netns,
    network::Network,
    process::{Process, Recorded, Spawn},
    progress,
    rootfs::Rootfs,
    state::StateDir,
    wait::{Hopeless, block_until},
};

/// Longest wait until a machine that boots has imported images.
const IMAGES_LIMIT: Duration = Duration::from_secs(300);

/// A folder that all machines of a test share, like a network file system that fences nobody.
pub const SHARED: &str = "/mnt/shared";

/// Where [`SHARED`] is on the host.
pub fn shared_folder(state: &StateDir) -> PathBuf {
    state.join("shared")
}

/// One machine. Dropping it does not destroy it: it goes away with its state folder.
pub struct Machine {
    name: String,
    address: Ipv4Addr,
    namespace: String,
    cgroup: String,
    network: Network,
    state: StateDir,
    disk: Disk,
    process: Mutex<Option<Process>>,
}

impl Machine {
    /// Creates the machine `name` at `address` on the network, with a new disk and this user data (cloud-config, gzip or not,
    /// exactly as in the Secret). It is off.
    pub fn create(
        state: &StateDir,
        network: &Network,
        rootfs: &Rootfs,
        name: &str,
        address: Ipv4Addr,
        user_data: &[u8],
    ) -> Result<Self> {
        let namespace = network.attach(name, address)?;
        let cgroup = format!("{}-{name}", state.name());
        let folder = state.join("machines").join(name);
        state.undo_later(&["umount", "--lazy", &folder.join("root").to_string_lossy()])?;
        let undo = cgroup::removal(&cgroup);
        state.undo_later(&undo.iter().map(String::as_str).collect::<Vec<_>>())?;
        let disk = Disk::create(folder, rootfs, name, user_data)?;
        let state = state.clone();
        let name = name.to_owned();
        Ok(Self {
            name,
            address,
            namespace,
            cgroup,
            network: network.clone(),
            state,
            disk,
            process: Mutex::default(),
        })
    }

    /// The machine's host name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Its address on the switch.
    pub fn address(&self) -> Ipv4Addr {
        self.address
    }

    /// The full name of its network namespace.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// A file on its disk, as a path on this machine. Valid whether it is on or off, but not for
    /// what is mounted inside, such as `/run`.
    pub fn file(&self, path: &str) -> PathBuf {
        self.disk.root().join(path.trim_start_matches('/'))
    }

    /// The folders on this machine that hold everything that it has written to its disk. Only for reading.
    pub fn written(&self) -> [PathBuf; 2] {
        self.disk.written()
    }

    /// Whether it is switched on.
    pub fn is_on(&self) -> bool {
        self.process().as_ref().is_some_and(Process::is_running)
    }

    /// Switches it on; returns at once (see [`Machine::wait_booted`]).
    pub fn boot(&self) -> Result<()> {
        let mut process = self.process();
        ensure!(
            !process.as_ref().is_some_and(Process::is_running),
            "{} is switched on already",
            self.name
        );
        self.network.link_up(&self.name)?;
        cgroup::create(&self.cgroup)?;
        self.disk.add_hosts(&self.network.attached())?;
        let mut command = Command::new("sh");
        command.args([
            "-c",
            &cgroup::enter_and_exec(&self.cgroup),
            "sh",
            "systemd-nspawn",
        ]);
        command.args([
            "--quiet",
            "--boot",
            "--register=no",
            "--keep-unit",
            "--capability=all",
        ]);
        command.args([
            "--system-call-filter=add_key keyctl bpf perf_event_open",
            "--resolv-conf=off",
        ]);
        command.args(["--timezone=off", "--link-journal=no", "--bind=/dev/kmsg"]);
        command.arg(format!(
            "--bind={}:/var/lib/containerd",
            self.disk.containerd().display()
        ));
        let shared = shared_folder(&self.state);
        std::fs::create_dir_all(&shared)?;
        command.arg(format!("--bind={}:{SHARED}", shared.display()));
        command.arg(format!("--machine={}", self.cgroup));
        command.arg(format!("--hostname={}", self.name));
        command.arg(format!("--directory={}", self.disk.root().display()));
        // The clean-up kills the cgroup anyway, so it need not wait for an orderly shutdown.
        let how = Spawn {
            netns: Some(self.namespace.clone()),
            grace: Duration::ZERO,
        };
        let log_name = format!("machine-{}", self.name);
        *process = Some(Process::spawn(&self.state, &log_name, &command, &how)?);
        Ok(())
    }

    /// Waits until systemd says that all units have started and cloud-init has done its work.
    /// An error names the units that failed and carries the end of their journals.
    pub fn wait_booted(&self, timeout: Duration) -> Result<()> {
        block_until(&format!("{} to boot", self.name), timeout, || {
            self.check_on()?;
            self.leader()?;
            // The list of jobs shows what systemd waits for.
            let said = "systemctl is-system-running || systemctl list-jobs --no-pager";
            let said = self.shell_output(said)?;
            match said.lines().next() {
                Some("running") => Ok(()),
                Some("degraded") => {
                    let failed = self.failed_units()?;
                    bail!(Hopeless(format!("units failed:\n{failed}")))
                }
                _ => bail!("{said}\nend of the console:\n{}", self.console_tail()),
            }
        })
    }

    /// Pulls the plug: kills every process at once, without a clean shutdown.
    pub fn power_off(&self) -> Result<()> {
        let mut process = self.process();
        let Some(running) = process.take() else {
            return Ok(());
        };
        if let Ok(leader) = leader_of(running.pid()) {
            // The kernel kills all other processes of the machine together with its first one.
            let _ = kill_process(leader, Signal::KILL);
        }
        running.kill()?;
        self.forget_kernel_state()?;
        cgroup::remove(&self.cgroup)
    }

    /// Pulls its network cable: connections to its address time out instead of being refused, as if it had no power.
    /// [`Machine::boot`] plugs it in again.
    pub fn unplug(&self) -> Result<()> {
        self.network.link_down(&self.name)
    }

    /// Removes what a real machine loses without power, but a network namespace keeps: packet filters and the pods' links.
    fn forget_kernel_state(&self) -> Result<()> {
        let inside = |program: &str| netns::command(Some(&self.namespace), program);
        progress::output(inside("nft").args(["flush", "ruleset"]))?;
        for link in ["cni0", "cilium_host", "cilium_vxlan"] {
            if progress::output(inside("ip").args(["link", "show", link])).is_ok() {
                progress::output(inside("ip").args(["link", "delete", link]))?;
            }
        }
        Ok(())
    }

    /// Shuts it down cleanly, as a person would before maintenance. Waits up to `timeout`.
    pub fn shutdown(&self, timeout: Duration) -> Result<()> {
        {
            let process = self.process();
            let Some(running) = process.as_ref() else {
                return Ok(());
            };
            running.signal(Signal::TERM)?;
            block_until(&format!("{} to shut down", self.name), timeout, || {
                // This may fail, because cgroups come and go meanwhile.
                let _ = cgroup::thaw(&self.cgroup);
                ensure!(!running.is_running(), "{}", running.log_tail());
                Ok(())
            })?;
        }
        self.power_off()
    }

    /// Wipes its disk and gives it new user data, as a provisioning system does. It is off afterwards.
    pub fn reimage(&self, user_data: &[u8]) -> Result<()> {
        self.reimage_with(self.disk.rootfs(), user_data)
    }

    /// The same with other software on the disk, until it is wiped again.
    pub fn reimage_with(&self, rootfs: &Rootfs, user_data: &[u8]) -> Result<()> {
        self.power_off()?;
        self.disk.wipe()?;
        self.disk.fill(rootfs, user_data)
    }

    /// Applies user data to a running machine, as its first boot would: for benchmarks that start with booted machines.
    pub fn provision(&self, user_data: &[u8]) -> Result<()> {
        self.disk.write_seed(user_data)?;
        self.shell_output(
            "set -e; cloud-init clean --logs; cloud-init init --local; cloud-init init; \
             cloud-init modules --mode=config; cloud-init modules --mode=final",
        )
        .map(drop)
    }

    /// Switches it off and removes its disk.
    pub fn destroy(self) -> Result<()> {
        self.power_off()?;
        self.disk.wipe()
    }

    /// Runs a command inside and returns what it printed; its stderr becomes the error.
    pub fn exec(&self, argv: &[&str]) -> Result<String> {
        progress::output(&mut self.command(argv)?)
            .with_context(|| format!("on machine {}", self.name))
    }

    /// The same with a script.
    pub fn shell_output(&self, script: &str) -> Result<String> {
        self.exec(&["sh", "-c", script])
    }

    /// Imports the images of an archive into its container runtime, so that no registry is needed. Waits until it runs.
    pub fn import_images(&self, archive: &Path) -> Result<()> {
        let inside = "/root/images.tar";
        fs::copy(archive, self.file(inside))?;
        let import = ["ctr", "-n", "k8s.io", "images", "import", inside];
        let what = format!("images on {}", self.name);
        block_until(&what, IMAGES_LIMIT, || self.exec(&import))?;
        fs::remove_file(self.file(inside)).context("remove the archive")
    }

    /// Adds another name to an image in its container runtime.
    pub fn tag_image(&self, image: &str, name: &str) -> Result<()> {
        self.exec(&["ctr", "-n", "k8s.io", "images", "tag", image, name])
            .map(drop)
    }

    /// Sends a signal to systemd. `Signal::STOP` freezes only systemd, and everything else goes on.
    pub fn signal_systemd(&self, signal: Signal) -> Result<()> {
        Ok(kill_process(self.leader()?, signal)?)
    }

    /// A command that runs inside, for callers that want its streams.
    pub fn command(&self, argv: &[&str]) -> Result<Command> {
        self.check_on()?;
        Ok(enter(self.leader()?, argv))
    }

    /// The journal of one unit, whether the machine is on or off.
    pub fn journal(&self, unit: &str) -> Result<String> {
        let mut journalctl = Command::new("journalctl");
        journalctl
            .arg("--directory")
            .arg(self.file("/var/log/journal"));
        journalctl.args(["--no-pager", "--output=short-precise", "--unit", unit]);
        progress::output(&mut journalctl)
    }

    /// The last lines of one unit's journal, or why there are none.
    pub fn journal_tail(&self, unit: &str) -> String {
        match self.journal(unit) {
            Ok(text) => {
                let lines: Vec<&str> = text.lines().collect();
                lines[lines.len().saturating_sub(progress::TAIL_LINES)..].join("\n")
            }
            Err(e) => format!("(no journal of {unit}: {e:#})"),
        }
    }

    /// The last lines of its console.
    pub fn console_tail(&self) -> String {
        let log = self.state.log(&format!("machine-{}", self.name));
        progress::tail(&log, progress::TAIL_LINES)
    }

    fn process(&self) -> MutexGuard<'_, Option<Process>> {
        self.process.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn check_on(&self) -> Result<()> {
        match self.process().as_ref() {
            Some(process) => process.check(),
            None => bail!(Hopeless(format!("{} is switched off", self.name))),
        }
    }

    fn leader(&self) -> Result<Pid> {
        let pid = self.process().as_ref().map(Process::pid);
        leader_of(pid.with_context(|| format!("{} is switched off", self.name))?)
    }

    fn failed_units(&self) -> Result<String> {
        let units = self.exec(&[
            "systemctl",
            "list-units",
            "--failed",
            "--plain",
            "--no-legend",
        ])?;
        let mut text = units.clone();
        for unit in units
            .lines()
            .filter_map(|line| line.split_whitespace().next())
        {
            text.push_str(&self.journal_tail(unit));
            text.push('\n');
        }
        Ok(text)
    }
}

/// A command that runs in the machine with the record `process`, for programs that did not start it themselves.
pub fn command_inside(process: &Recorded, argv: &[&str]) -> Result<Command> {
    ensure!(process.running, "{} is switched off", process.name);
    Ok(enter(leader_of(process.pid)?, argv))
}

fn enter(leader: Pid, argv: &[&str]) -> Command {
    let mut command = Command::new("nsenter");
    command
        .arg("--target")
        .arg(leader.as_raw_nonzero().to_string());
    command.args([
        "--mount", "--uts", "--ipc", "--net", "--pid", "--cgroup", "--root", "--wd",
    ]);
    command.arg("--").args(argv).env_clear();
    command.env(
        "PATH",
        "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
    );
    command.envs([("HOME", "/root"), ("LANG", "C.UTF-8"), ("TERM", "xterm")]);
    command
}

/// The first process of a container, by its ID on the host. `manager` is the process ID of systemd-nspawn.
fn leader_of(manager: i32) -> Result<Pid> {
    let children = fs::read_to_string(format!("/proc/{manager}/task/{manager}/children"))
        .context("the machine's process is gone")?;
    for child in children.split_whitespace() {
        let status = fs::read_to_string(format!("/proc/{child}/status")).unwrap_or_default();
        let inner = status.lines().find_map(|line| line.strip_prefix("NSpid:"));
        let ids: Vec<&str> = inner.unwrap_or_default().split_whitespace().collect();
        // It is process 1 of an inner namespace, and called systemd once it has executed that.
        if ids.len() > 1 && ids.last() == Some(&"1") && status.starts_with("Name:\tsystemd\n") {
            return child
                .parse()
                .ok()
                .and_then(Pid::from_raw)
                .context("process ID out of range");
        }
    }
    bail!("systemd has not started yet")
}
