//! Judges whether machines can run what their scripts set up, as kubeadm's preflight does. Pure.

use std::fmt;
use std::net::IpAddr;

use clap::ValueEnum;
use seedbed_core::builtin::POLICY_MODULE;
use seedbed_core::domain::show;

use super::facts::{Facts, ListeningPort, Release};
use super::{Program, Target};

#[cfg(test)]
mod tests;

/// A check that `--ignore` or `seedbed.dev/ignore-preflight` can name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Check {
    Systemd,
    Address,
    Hostname,
    MachineId,
    Clock,
    Swap,
    Cgroups,
    Modules,
    Memory,
    Disk,
    Ports,
    Programs,
    Containerd,
    Kubelet,
    ResolvConf,
    Firewall,
    VirtualIp,
    Network,
    Downloads,
    Images,
    Leftovers,
}

/// What is wrong with a machine, and the fix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Finding {
    pub machine: String,
    /// `None`: it cannot be ignored.
    pub check: Option<Check>,
    pub text: String,
    pub is_warning: bool,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.check.and_then(|check| check.to_possible_value()) {
            Some(name) => write!(f, "[{}] {}", name.get_name(), self.text),
            None => f.write_str(&self.text),
        }
    }
}

/// How far a machine has come, as its script would decide it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Blank,
    /// The script runs, or has ended before any step that may not be repeated.
    UnderWay,
    Failed,
    Done,
    OtherCluster,
}

/// Certificates are valid from five minutes before they were issued, and etcd warns of far less.
const SKEW_SECONDS: i64 = 30;
/// kubeadm's minimum for a control plane, in KiB.
const MEMORY: u64 = 1700 << 10;
/// Room for programs, images and etcd's first log, in KiB.
const DISK: u64 = 2 << 20;
/// By default, a kubelet evicts pods while less than this share of its disk is free.
const EVICTION_PERCENT: u64 = 15;

pub(crate) const READ_ONLY_USR: &str = "its /usr is read-only, so nothing can be installed; add containerd and the kubelet with a system \
                                        extension, or boot it with machineConfig.format: Ignition";

pub(super) fn stage(target: &Target, facts: &Facts) -> Stage {
    match (facts.identity.as_deref(), facts.progress.as_deref()) {
        (Some(found), _) if found != target.needs.identity.sha256 => Stage::OtherCluster,
        _ if facts.is_delivering => Stage::UnderWay,
        // `up` was interrupted while it erased a founder that never ran.
        (None, Some(_))
            if facts
                .founding_note
                .as_ref()
                .is_some_and(|note| note.starts_with(&target.needs.identity.sha256)) =>
        {
            Stage::UnderWay
        }
        (_, Some("preparing")) => Stage::UnderWay,
        (Some(_), Some("begun")) => Stage::Failed,
        (Some(_), _) => Stage::Done,
        (None, _) if facts.has_kubernetes => Stage::OtherCluster,
        (None, _) => Stage::Blank,
    }
}

/// Checks all machines. `program` is for those that lack Seedbed's image. With `again`, a script that has failed may run.
pub(super) fn check(
    machines: &[(&Target, &Facts)],
    program: Option<&Program>,
    again: bool,
) -> Vec<Finding> {
    let is_running = |(target, facts): &(&Target, &Facts)| stage(target, facts) != Stage::Blank;
    let any_runs = machines.iter().any(is_running);
    let mut findings = Vec::new();
    for (index, (target, facts)) in machines.iter().enumerate() {
        let mut machine = Machine {
            target,
            facts,
            findings: &mut findings,
        };
        machine.is_the_one(&machines[..index]);
        machine.takes_image(program);
        match stage(target, facts) {
            Stage::Done => continue,
            Stage::OtherCluster => {
                let text = "has files of another cluster; if seedbed up has made it, give the same --state as then. If kubeadm has, \
                            seedbed adopt takes it over. Otherwise choose another machine";
                machine.note(None, false, text);
                continue;
            }
            Stage::Failed if !again => {
                let text = "an earlier run has failed, as /run/seedbed-deliver/log may say; solve that, and add --again to run \
                            all commands once more";
                machine.note(None, false, text);
            }
            Stage::Blank => {
                machine.has_room(any_runs);
                machine.leftovers();
            }
            Stage::UnderWay | Stage::Failed => {}
        }
        machine.system();
        machine.programs();
        machine.network();
    }
    findings
}

struct Machine<'a> {
    target: &'a Target,
    facts: &'a Facts,
    findings: &'a mut Vec<Finding>,
}

impl Machine<'_> {
    fn note(&mut self, check: Option<Check>, is_warning: bool, text: impl Into<String>) {
        self.findings.push(Finding {
            machine: self.target.host.name.clone(),
            check,
            text: text.into(),
            is_warning,
        });
    }

    fn fail(&mut self, check: Check, text: impl Into<String>) {
        self.note(Some(check), false, text);
    }

    /// For what the user's `preCommands` may put right.
    fn lacks(&mut self, check: Check, text: impl Into<String>) {
        self.note(Some(check), self.target.needs.has_commands, text);
    }

    /// Whether the destination leads to the machine that the spec means, and to none of those `before`.
    fn is_the_one(&mut self, before: &[(&Target, &Facts)]) {
        let (host, facts) = (&self.target.host, self.facts);
        if let Some(address) = host.address
            && !facts.own_addresses.contains(&address)
        {
            let own: Vec<_> = facts.networks().map(|own| own.addr().to_string()).collect();
            let text = format!(
                "{} has {}, and not {address}; correct address or ssh.destination",
                host.destination,
                own.join(", ")
            );
            self.fail(Check::Address, text);
        }
        let found = &facts.hostname;
        if let Some(given) = host
            .hostname
            .as_ref()
            .filter(|it| !it.eq_ignore_ascii_case(found))
        {
            let text = format!("is called {}, not {given}; correct hostname", show(found));
            self.fail(Check::Hostname, text);
        }
        let (id, mut twins) = (&facts.machine_id, before.iter());
        if let Some((twin, _)) = twins.find(|(_, other)| !id.is_empty() && other.machine_id == *id)
        {
            let text = format!(
                "has the machine ID of {}; correct ssh.destination, or on a clone run: rm -f /etc/machine-id /var/lib/dbus/machine-id && systemd-machine-id-setup",
                twin.host.name
            );
            self.fail(Check::MachineId, text);
        }
    }

    fn takes_image(&mut self, program: Option<&Program>) {
        let lacking = self.target.lacking_image(self.facts);
        let Some((image, program)) = lacking.zip(program) else {
            return;
        };
        let other = (program.image != image).then(|| {
            format!(
                "needs image {}, and the binary makes {}; give --binary with the one that seedbed up has used, or run seedbed up with this one",
                show(image),
                program.image
            )
        });
        let unfit = self.target.unfit_for(program, self.facts);
        if let Some(text) = unfit.or(other) {
            self.note(None, false, text);
        }
    }

    /// What only holds before anything is installed. The virtual IP is taken if `any_runs`, or if this is a replacement.
    fn has_room(&mut self, any_runs: bool) {
        let (facts, needs) = (self.facts, &self.target.needs);
        if let Some(object) = &self.target.joined {
            let text = format!(
                "is blank, but the cluster still counts on what it had; first run: seedbed reset {object} {} --return",
                self.target.host.name
            );
            self.note(None, false, text);
        }
        let is_used = |port: &&u16| facts.ports.contains(&ListeningPort(**port));
        for port in needs.ports.iter().filter(is_used) {
            let text = format!("port {port} is in use; stop what `ss -ltnp sport = {port}` shows");
            self.fail(Check::Ports, text);
        }
        let evicts = !needs.sets_eviction && !facts.sets_eviction;
        for disk in facts.disks.iter().take(3) {
            let (reserve, why) = if evicts {
                let why = ", because the kubelet evicts pods below 15% free";
                (disk.size / 100 * EVICTION_PERCENT, why)
            } else {
                (0, "")
            };
            if disk.free < DISK + reserve {
                let text = format!(
                    "has {} MiB free in {}; make room for {} MiB{why}",
                    disk.free >> 10,
                    show(&disk.mount_point),
                    (DISK + reserve) >> 10
                );
                self.fail(Check::Disk, text);
            }
        }
        let is_taken = !any_runs && !needs.joins && facts.virtual_ip_answers;
        if let Some(shared) = needs.virtual_ip.filter(|_| is_taken) {
            let text =
                format!("something in its network has {shared} already; choose a free address");
            self.fail(Check::VirtualIp, text);
        }
    }

    /// What earlier uses of the machine have left, and its script would not put right.
    fn leftovers(&mut self) {
        let (facts, needs) = (self.facts, &self.target.needs);
        if let Some(path) = &facts.etcd_data
            && needs.ports.contains(&2380)
            && !needs.joins
        {
            self.fail(Check::Leftovers, format!("has the data of an earlier etcd; if nothing needs it, run: mv {path} {path}.old"));
        }
        // One that is stopped uses no port, and comes back at the next boot.
        if let Some(unit) = facts.other_kubernetes_unit.as_deref().map(show) {
            let text = format!(
                "starts another Kubernetes at boot; uninstall that, or run: systemctl disable --now {unit}"
            );
            self.fail(Check::Leftovers, text);
        }
        // Only a warning, because it may be that of this cluster.
        if facts.has_kubelet_certificate {
            let text = "has the certificate of an earlier kubelet, which the new one would use; run: rm -r /var/lib/kubelet/pki";
            self.note(Some(Check::Leftovers), true, text);
        }
        if let Some(file) = facts.cni_files.first()
            && !self.target.network.has_plugin()
        {
            let text = format!(
                "has {}, which may win over the network plugin that you install; remove it if it is an old one",
                show(file)
            );
            self.note(Some(Check::Leftovers), true, text);
        }
        // Removing its links or programs can cut the machine off. Another Cilium takes them over.
        let plugin = &self.target.network;
        if facts.has_cilium && !plugin.images.iter().any(|it| it.contains("cilium")) {
            let text = "still has the links and programs of an earlier Cilium, which break any other network plugin; reboot it";
            self.note(Some(Check::Leftovers), !plugin.has_plugin(), text);
        }
        if let Some(root) = &facts.other_containerd_root
            && needs.configures_containerd
        {
            let text = format!(
                "its containerd keeps its data in {}, and would get settings that do not; mount that at /var/lib/containerd and remove \
                 the setting, or give your own /etc/containerd/config.toml in spec.machineConfig.files",
                show(root)
            );
            self.fail(Check::Leftovers, text);
        }
        if facts.has_read_only_usr && needs.installs && !facts.has_kubelet {
            self.fail(Check::Programs, READ_ONLY_USR);
        }
    }

    fn system(&mut self) {
        let (facts, needs) = (self.facts, &self.target.needs);
        if !facts.has_systemd {
            self.fail(
                Check::Systemd,
                "does not run systemd; use a system that does",
            );
        }
        if facts.skew.saturating_abs() > SKEW_SECONDS {
            let text = format!(
                "its clock differs from this computer's by {} s; on the one that is wrong, run: timedatectl set-ntp true",
                facts.skew
            );
            self.fail(Check::Clock, text);
        }
        if facts.has_swap && !needs.allows_swap {
            let text = "has swap; run swapoff -a and remove it from /etc/fstab, or set failSwapOn: false in spec.kubelet.config";
            self.lacks(Check::Swap, text);
        }
        let takes_v1 = needs.allows_cgroup_v1 || needs.version.is_some_and(|it| it.minor < 35);
        if facts.has_cgroup_v1 && !takes_v1 {
            let text = "has cgroup v1; boot it with systemd.unified_cgroup_hierarchy=1, or set failCgroupV1: false in \
                        spec.kubelet.config";
            self.fail(Check::Cgroups, text);
        }
        for controller in facts.missing_controllers.iter().take(4) {
            let text = format!(
                "lacks the cgroup controller {}; enable it on the kernel's command line, as with cgroup_enable=memory, and reboot",
                show(controller)
            );
            self.fail(Check::Cgroups, text);
        }
        for module in facts.missing_modules.iter().take(4) {
            let text = format!(
                "its kernel lacks {}; install the kernel's extra modules, or reboot if the kernel was just upgraded",
                show(module)
            );
            if module == "vxlan" && !self.target.network.uses_vxlan {
                self.note(Some(Check::Modules), true, text + ". Flannel needs it");
            } else {
                self.lacks(Check::Modules, text);
            }
        }
        // Only a warning, because a rescue must not stop for this.
        if self.target.network.enforces_policies && facts.lacks_nft_queue {
            let text = format!(
                "its kernel lacks {POLICY_MODULE}, so it enforces no NetworkPolicies; install the kernel's extra modules"
            );
            self.note(Some(Check::Modules), true, text);
        }
        let memory = facts.memory_kib.filter(|memory| *memory < MEMORY);
        if let Some(memory) = memory.filter(|_| needs.serves) {
            let text = format!("has {} MiB of memory; give it 2 GiB", memory >> 10);
            self.fail(Check::Memory, text);
        }
    }

    fn programs(&mut self) {
        let (facts, needs) = (self.facts, &self.target.needs);
        let has = |program: &&str| facts.programs.contains(*program);
        let mut wanted = vec![&["ip"][..]];
        // The guard of etcd's data asks the other members with it, and agents download kubelets.
        if needs.ports.contains(&2380) || needs.downloads_kubelets {
            wanted.push(&["curl"]);
        } else if needs.installs {
            wanted.push(&["curl", "wget"]);
        }
        if needs.installs {
            wanted.extend([&["tar"][..], &["gzip"]]);
        } else if self.target.lacking_image(facts).is_some() {
            wanted.push(&["tar"]);
        }
        for any in wanted.into_iter().filter(|any| !any.iter().any(has)) {
            let program = any[0];
            let (deb, rpm) = match program {
                "ip" => ("iproute2", "iproute"),
                same => (same, same),
            };
            let text = format!("lacks {program}; run apt-get install {deb}, or dnf install {rpm}");
            self.fail(Check::Programs, text);
        }
        if facts.lacks_packet_filter && !needs.has_commands {
            let text = "has neither iptables nor nft, so no pod with a hostPort starts there; install the package nftables";
            self.note(Some(Check::Programs), true, text);
        }
        if facts.confines_curl && needs.installs {
            let text = "its AppArmor may keep curl from saving downloads in /var/lib; if they fail, run: aa-complain curl";
            self.note(Some(Check::Programs), true, text);
        }
        const INSTALL: &str = "install it, or set spec.machineConfig.installation: {}";
        match facts.containerd {
            Some(Release(..2, _)) if needs.configures_containerd => {
                let text = "has containerd 1, and gets settings for containerd 2; upgrade it, or let spec.machineConfig.installation \
                            install that after: apt-get remove containerd containerd.io, or dnf remove containerd.io";
                self.lacks(Check::Containerd, text);
            }
            None if facts.runtime_sockets.is_empty()
                && !(needs.installs && needs.configures_containerd) =>
            {
                self.lacks(
                    Check::Containerd,
                    format!("has no container runtime; {INSTALL}"),
                );
            }
            _ => {}
        }
        match (facts.kubelet, needs.version) {
            (None, _) if !needs.installs => {
                self.lacks(
                    Check::Kubelet,
                    format!("has no /usr/bin/kubelet; {INSTALL}"),
                );
            }
            (Some(Release(_, minor)), Some(version)) if minor != version.minor => {
                let text = format!(
                    "has the kubelet of 1.{minor}, and needs that of {version}; replace /usr/bin/kubelet, or remove it and set \
                     spec.machineConfig.installation: {{}}"
                );
                self.lacks(Check::Kubelet, text);
            }
            _ => {}
        }
    }

    fn network(&mut self) {
        let (host, facts, needs) = (&self.target.host, self.facts, &self.target.needs);
        if facts.nameservers.iter().any(IpAddr::is_loopback) || facts.lacks_resolv_conf {
            let other = match facts.runs_resolved {
                true => "/run/systemd/resolve/resolv.conf",
                false => "a file with servers that pods can reach",
            };
            let text = format!(
                "the kubelet's resolv.conf is missing or names this machine itself; set resolvConf to {other}"
            );
            self.lacks(Check::ResolvConf, text);
        }
        let mut addresses = facts.addresses.iter();
        if addresses.any(|own| own.is_leased && Some(own.network.addr()) == host.address) {
            let text = "its address is leased; reserve it in your DHCP server, because it has to stay for life";
            self.note(Some(Check::Address), true, text);
        }
        let is_near = |shared: &IpAddr| facts.networks().any(|own| own.contains(shared));
        if let Some(shared) = needs.virtual_ip.filter(|shared| !is_near(shared)) {
            let text = format!(
                "is in no network with {shared}; choose a free address beside its own, or use a load balancer"
            );
            self.fail(Check::VirtualIp, text);
        }
    }
}
