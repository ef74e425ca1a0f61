//! What a user of `seedbed up` has: servers with SSH and nothing else, a jump host in front of them, and a laptop with Seedbed.
//!
//! Beside the testbed's own addresses, the servers have those of the README, 10.0.0.11 and so on, and fd00:10::11 and so on. Like
//! the others, these exist only in the namespaces of this run.

use std::fs;
use std::net::Ipv4Addr;
use std::process::Command;
use std::time::Duration;

use anyhow::Result;

use super::build::{self, Component};
use super::machine::Machine;
use super::network::{self, Network};
use super::rootfs::{self, Software};
use super::state::StateDir;
use super::{checkout, netns, progress, stage};

const BOOT_LIMIT: Duration = Duration::from_secs(300);

/// Runs the command with which `seedbed plan` says to approve. Fails while there is none.
pub const APPROVE: &str =
    "seedbed plan | grep -o 'kubectl -n clusters annotate .*' >approval && bash approval";

const INSTALL: &str = "set -e; cd /srv/mirror; mkdir -p /opt/cni/bin
tar -xzf containerd -C /usr/local; tar -xzf cniPlugins -C /opt/cni/bin; cp runc /usr/sbin; cp kubelet /usr/bin";
const UNITS: [(&str, &str); 2] = [
    (
        "containerd",
        include_str!("../assets/node/usr/lib/systemd/system/containerd.service"),
    ),
    (
        "kubelet",
        include_str!("../assets/node/usr/lib/systemd/system/kubelet.service"),
    ),
];

pub struct Servers {
    /// Has seedbed, kubectl, helm, age, the chart in `/root/charts`, and `fit-to-testbed`. Root reaches the servers as `ubuntu`.
    pub laptop: Machine,
    /// Also the mirror of programs.
    pub jump: Machine,
    /// `server-1` at 10.0.0.11, and so on.
    pub servers: Vec<Machine>,
    pub network: Network,
}

impl Servers {
    /// Boots so many servers, the jump host and the laptop.
    pub fn start(state: &StateDir, count: u8) -> Result<Self> {
        let software = Software::built()?;
        let rootfs = rootfs::prepare(&software)?.of_servers(&software)?;
        let network = Network::create(state)?;
        let machine = |name: &str, number: u8| {
            let address = Ipv4Addr::new(198, 18, 0, number);
            let machine = Machine::create(state, &network, &rootfs, name, address, b"")?;
            for command in [
                format!("address add 10.0.0.{number}/24 dev eth0"),
                format!("address add fd00:10::{number}/64 dev eth0 nodad"),
                // Nothing is forwarded there, but a machine needs some route to reach the addresses of Services.
                format!("route add default via {}", network::SWITCH),
                "route add default via fd00:10::1".to_owned(),
            ] {
                let mut ip = netns::command(Some(machine.namespace()), "ip");
                progress::output(ip.args(command.split(' ')))?;
            }
            // They answer, and have no image that is not in the store.
            fs::write(
                machine.file("/etc/hosts"),
                "127.0.0.1 localhost\n::1 localhost\n198.18.0.3 registry.k8s.io ghcr.io quay.io\n",
            )?;
            anyhow::Ok(machine)
        };
        let servers = (1..=count).map(|number| machine(&format!("server-{number}"), 10 + number));
        let all = Self {
            servers: servers.collect::<Result<_>>()?,
            jump: machine("jump", 3)?,
            laptop: machine("laptop", 4)?,
            network,
        };
        all.furnish_laptop()?;
        let machines = || all.servers.iter().chain([&all.jump, &all.laptop]);
        machines().try_for_each(Machine::boot)?;
        machines().try_for_each(|machine| machine.wait_booted(BOOT_LIMIT))?;
        Ok(all)
    }

    /// Gives a server containerd and the kubelet, as their packages would.
    pub fn install_programs(server: &Machine) -> Result<()> {
        for (unit, text) in UNITS {
            fs::write(
                server.file(&format!("/usr/lib/systemd/system/{unit}.service")),
                text,
            )?;
        }
        let pause = Software::built()?.tags.pause_reference();
        fs::write(
            server.file("/etc/containerd/config.toml"),
            format!(
                "version = 3\n[plugins.'io.containerd.cri.v1.images'.pinned_images]\nsandbox = '{pause}'\n"
            ),
        )?;
        let start = "systemctl daemon-reload; systemctl enable -q --now containerd";
        server
            .shell_output(&format!("{INSTALL}; {start}"))
            .map(drop)
    }

    /// Installs packages of Debian on a machine, which has no way to them itself.
    pub fn install_packages(machine: &Machine, packages: &str) -> Result<()> {
        const DOWNLOAD: &str = r#"mount --bind /etc/resolv.conf "$0/etc/resolv.conf" && mount --bind /dev "$0/dev"
            chroot "$0" sh -ec "apt-get update -q && apt-get install -qy --download-only --no-install-recommends $1""#;
        let mut download = Command::new("unshare");
        download
            .args(["--mount", "sh", "-ec", DOWNLOAD])
            .arg(machine.file("/"))
            .arg(packages);
        progress::output(&mut download)?;
        let install = "DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-download --no-install-recommends -o Dpkg::Options::=--force-confold";
        machine
            .shell_output(&format!("{install} {packages}"))
            .map(drop)
    }

    fn furnish_laptop(&self) -> Result<()> {
        let folder = self.laptop.file("/usr/local/bin");
        // Two thirds of a debug build are symbols, which each server would get.
        let mut strip = Command::new("strip");
        progress::output(
            strip
                .arg("-o")
                .arg(folder.join("seedbed"))
                .arg(stage::program()?),
        )?;
        for (component, name) in [
            (Component::Kubernetes, "kubectl"),
            (Component::Helm, "helm"),
        ] {
            fs::copy(build::program(component, name)?, folder.join(name))?;
        }
        let mut copy = Command::new("cp");
        copy.arg("-rL").arg(checkout().join("charts"));
        progress::output(copy.arg(self.laptop.file("/root"))).map(drop)
    }
}
