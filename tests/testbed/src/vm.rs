//! A stock Debian 13 server with its own kernel, emulated by QEMU, in a network namespace with no way out.
//!
//! The test stands in for the internet there: Debian's registry has the images, and a web server the programs.

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use sha2::{Digest, Sha256};

use super::build::{self, Component};
use super::https::Authority;
use super::images::archive::hex;
use super::mirror::Mirror;
use super::process::{Process, Spawn};
use super::registry::Registry;
use super::rootfs::addons::{FLANNEL, NETWORK_POLICIES};
use super::rootfs::stock::{self, System};
use super::rootfs::{self, Software};
use super::state::StateDir;
use super::wait::block_until;
use super::{netns, packages, progress};

/// As in `build-stock.sh`.
pub const SERVER: &str = "admin@198.18.7.11";
const ROOT: &str = "root@198.18.7.11";
const REGISTRY: Ipv4Addr = Ipv4Addr::new(198, 18, 7, 1);
const DOWNLOADS: Ipv4Addr = Ipv4Addr::new(198, 18, 7, 2);

const BOOT_LIMIT: Duration = Duration::from_secs(600);

/// Without `tsc=reliable`, a busy guest may switch to a clock that QEMU has to emulate at every reading.
const KERNEL_ARGUMENTS: &str =
    "root=/dev/vda rw console=ttyS0 net.ifnames=0 mitigations=off highres=off tsc=reliable quiet";

/// QEMU forgets where its translated code is whenever the guest switches processes, and Go's short sleeps cause thousands of
/// switches per second. `highres=off` rounds these sleeps up to a tick. Requests would then wait for seconds, so the programs that
/// serve them get a real-time priority.
const FEWER_SWITCHES: &str = "set -e; cd /sys/kernel/debug/sched
    echo NO_WAKEUP_PREEMPTION >features; echo 20000000 >base_slice_ns
    systemd-run -q sh -c 'while sleep 30; do pidof etcd kube-apiserver virtual-ip | xargs -rn1 chrt -arp 1; done'";

/// Otherwise, statistics and Go's spinning threads leave so little CPU time that the virtual IP cannot renew its Lease. A
/// reboot would wait 90 seconds for the containers. The settings stay on the disk.
const LESS_IDLE_WORK: &str = concat!(
    r#"[ ! -e /etc/systemd/system.conf.d/testbed.conf ] || exit 0
    set -e; mkdir -p /etc/containerd/conf.d /etc/systemd/system.conf.d
    printf 'version = 3\n[plugins."io.containerd.cri.v1.runtime"]\nstats_collect_period = "2m"\n' >/etc/containerd/conf.d/testbed.toml
    echo KUBELET_EXTRA_ARGS=--housekeeping-interval=2m >/etc/default/kubelet
    cat >/etc/systemd/system.conf.d/testbed.conf <<'END'
"#,
    include_str!("../assets/node/etc/systemd/system.conf.d/testbed.conf"),
    "DefaultTimeoutStopSec=20\nEND\nsystemctl daemon-reload && sync"
);

pub struct Vm {
    state: StateDir,
    kernel_arguments: String,
    namespace: String,
    qemu: Option<Process>,
    /// `spec.machineConfig.installation` for the programs that can be had here, and `next` for a later containerd.
    pub installation: serde_json::Value,
    _registry: Registry,
    _downloads: Mirror,
}

impl Vm {
    /// Makes its disks and its network. `seedbed` is the program of the laptop.
    pub fn create(state: &StateDir, system: System, seedbed: &Path) -> Result<Self> {
        packages::ensure(&packages::VM)?;
        let (root, software) = (stock::server(system)?, Software::built()?);
        let namespace = format!("{}-vm", state.name());
        state.undo_later(&["ip", "netns", "delete", &namespace])?;
        progress::output(Command::new("ip").args(["netns", "add", &namespace]))?;
        for command in [
            "link set lo up",
            "tuntap add tap0 mode tap",
            &format!("address add {REGISTRY}/24 dev tap0"),
            &format!("address add {DOWNLOADS}/24 dev tap0"),
            "link set tap0 up",
        ] {
            progress::output(netns::command(Some(&namespace), "ip").args(command.split(' ')))?;
        }
        let disks = r#"mkfs.ext4 -q -d "$0" disk 12G && truncate -s 512M swap && mkswap -q swap &&
            cp "$0/vmlinuz" "$0/initrd.img" ."#;
        let mut shell = Command::new("sh");
        progress::output(
            shell
                .args(["-c", disks])
                .arg(&root)
                .current_dir(state.path()),
        )?;
        furnish_laptop(state, &root, seedbed)?;
        let programs = rootfs::downloads(&software)?;
        let (downloads, installation) = serve_downloads(&root, &namespace, &programs)?;
        Ok(Self {
            _registry: serve_images(state, &root, &namespace)?,
            _downloads: downloads,
            installation,
            state: state.clone(),
            kernel_arguments: match system {
                System::Selinux => format!("{KERNEL_ARGUMENTS} security=selinux"),
                System::Plain | System::Netplan => KERNEL_ARGUMENTS.to_owned(),
            },
            namespace,
            qemu: None,
        })
    }

    /// Turns it on, and waits for SSH.
    pub fn boot(&mut self) -> Result<()> {
        let mut qemu = stock::qemu(self.state.path())?;
        // The vector instructions of a later CPU save no time when they are emulated.
        qemu.args("-accel tcg,thread=multi,tb-size=2048 -cpu Nehalem -smp 2 -m 4096".split(' '))
            .args("-display none -monitor none -serial stdio -device virtio-rng-pci".split(' '))
            .args([
                "-nic",
                "tap,ifname=tap0,script=no,downscript=no,model=virtio-net-pci",
            ])
            .args("-kernel vmlinuz -initrd initrd.img -append".split(' '))
            .arg(&self.kernel_arguments);
        for disk in ["disk", "swap"] {
            qemu.args([
                "-drive",
                &format!("file={disk},format=raw,if=virtio,cache=unsafe"),
            ]);
        }
        let inside = Spawn {
            netns: Some(self.namespace.clone()),
            ..Spawn::default()
        };
        let qemu = Process::spawn(&self.state, "qemu", &qemu, &inside)?;
        block_until("the virtual machine", BOOT_LIMIT, || {
            qemu.check()?;
            self.on_server(FEWER_SWITCHES)
        })?;
        self.qemu = Some(qemu);
        self.on_server(LESS_IDLE_WORK).map(drop)
    }

    pub fn reboot(&self) -> Result<()> {
        self.on_server("touch /run/before && systemd-run -q --on-active=1 systemctl reboot")?;
        block_until("the reboot", BOOT_LIMIT, || {
            self.on_server(&format!("[ ! -e /run/before ] || exit; {FEWER_SWITCHES}"))
        })
        .map(drop)
    }

    /// What its kernel has not flushed is lost.
    pub fn cut_power(&mut self) -> Result<()> {
        self.qemu.take().context("it is off")?.kill()
    }

    /// A command that runs a line of bash on the laptop, which has `seedbed`, `kubectl` and `ssh`.
    pub fn laptop(&self, line: &str) -> Command {
        let home = self.state.join("laptop");
        let mut bash = netns::command(Some(&self.namespace), "bash");
        bash.args(["-c", line]).current_dir(&home).env_clear();
        bash.env("PATH", format!("{}/bin:/usr/bin:/bin", home.display()))
            .env("KUBECONFIG", home.join("prod.seedbed/kubeconfig"))
            .env("HOME", home);
        bash
    }

    /// Runs a script as root.
    pub fn on_server(&self, script: &str) -> Result<String> {
        let mut ssh = self.laptop(&format!(r#"ssh {ROOT} sh <<<"$0""#));
        progress::output(ssh.arg(script))
    }
}

fn furnish_laptop(state: &StateDir, root: &Path, seedbed: &Path) -> Result<()> {
    let bin = state.join("laptop/bin");
    fs::create_dir_all(&bin)?;
    fs::copy(seedbed, bin.join("seedbed"))?;
    fs::copy(
        build::program(Component::Kubernetes, "kubectl")?,
        bin.join("kubectl"),
    )?;
    // ssh reads the configuration of the real home directory, whatever HOME says.
    let keys = root.join("root").display().to_string();
    let ssh = format!(
        "#!/bin/sh\nexec /usr/bin/ssh -F none -o ConnectTimeout=30 -i '{keys}/key' -o 'UserKnownHostsFile={keys}/known_hosts' \"$@\"\n"
    );
    fs::write(bin.join("ssh"), ssh)?;
    progress::output(Command::new("chmod").arg("+x").arg(bin.join("ssh"))).map(drop)
}

/// The kubelet is at its official URL. The others need a `template`, because the checksums are not the official ones.
fn serve_downloads(
    root: &Path,
    namespace: &str,
    folder: &Path,
) -> Result<(Mirror, serde_json::Value)> {
    let (mut files, mut installation) = (BTreeMap::new(), serde_json::json!({}));
    let own = ["containerd", "runc", "cniPlugins", "kubelet"].map(|name| (name, folder.join(name)));
    let next = ("next", build::containerd_of(build::NEXT_CONTAINERD)?);
    for (name, file) in own.into_iter().chain([next]) {
        let content = Bytes::from(fs::read(file)?);
        if name != "kubelet" {
            installation[name] = serde_json::json!({
                "template": format!("https://downloads.test/{name}"),
                "sha256": {"amd64": hex(&Sha256::digest(&content))},
            });
        }
        files.insert(name.to_owned(), content);
    }
    let ca = Authority {
        certificate_pem: fs::read_to_string(
            root.join("usr/local/share/ca-certificates/testbed.crt"),
        )?,
        key_pem: fs::read_to_string(root.join("root/ca.key"))?,
    };
    let names = ["dl.k8s.io", "downloads.test"].map(str::to_owned).into();
    let mirror = Mirror::of_files(files, ca, names, Some(namespace), (DOWNLOADS, 443).into())?;
    Ok((mirror, installation))
}

fn serve_images(state: &StateDir, root: &Path, namespace: &str) -> Result<Registry> {
    let tls = ["crt", "key"].map(|ending| root.join("root/registry").with_extension(ending));
    let registry = Registry::start(state, namespace, REGISTRY, &tls)?;
    let archive = state.join("addon.tar");
    for addon in [FLANNEL, NETWORK_POLICIES] {
        addon.write(&archive)?;
        registry.push("docker-archive", &archive, &addon.reference())?;
    }
    Ok(registry)
}
