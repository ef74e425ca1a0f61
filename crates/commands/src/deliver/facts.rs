//! What a machine says about itself. It may say anything.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnet::IpNet;
use jiff::Timestamp;
use seedbed_core::crd::preset;
use seedbed_core::machine_config::script::{Needs, PROGRESS};

use super::output::{Value, script_output};
use super::{Session, SshError};

const SCRIPT: &str = include_str!("facts.sh");

script_output! {
    /// What a machine is like, and how far it is set up.
    pub struct Facts from SCRIPT {
        time: Option<i64> = "time",
        /// See [`skew`].
        skew: i64,
        hostname: String = "hostname",
        architecture: String = "architecture",
        machine_id: String = "machine-id",
        /// No check reads it.
        _cpus: Option<usize> = "cpus",
        memory_kib: Option<u64> = "memory",
        disks: Vec<Disk> = "disk",
        sets_eviction: bool = "sets-eviction",
        glibc: String = "glibc",
        has_systemd: bool = "systemd",
        has_cgroup_v1: bool = "cgroup-v1",
        missing_controllers: Vec<String> = "missing-controller",
        has_swap: bool = "swap",
        addresses: Vec<Address> = "address",
        /// Also those that others cannot reach.
        own_addresses: Vec<IpAddr> = "own",
        default_route_source: Option<IpAddr> = "source",
        ports: Vec<ListeningPort> = "port",
        routes: Vec<IpNet> = "route",
        filters_input: bool = "filters",
        ssh_ports: Vec<u16> = "ssh-port",
        prefers_firewalld: bool = "prefers-firewalld",
        proxies: Vec<String> = "proxy",
        no_proxy_lists: Vec<String> = "no-proxy",
        has_read_only_usr: bool = "read-only-usr",
        programs: BTreeSet<String> = "program",
        has_kubelet: bool = "kubelet",
        kubelet: Option<Release> = "kubelet",
        has_containerd: bool = "containerd",
        containerd: Option<Release> = "containerd",
        other_containerd_root: Option<String> = "containerd-root",
        cni_files: Vec<String> = "cni",
        has_cilium: bool = "cilium",
        etcd_data: Option<String> = "etcd-data",
        has_kubelet_certificate: bool = "kubelet-certificate",
        other_kubernetes_unit: Option<String> = "other-kubernetes",
        lacks_packet_filter: bool = "missing-packet-filter",
        confines_curl: bool = "confines-curl",
        runtime_sockets: Vec<String> = "socket",
        missing_modules: Vec<String> = "missing-module",
        lacks_nft_queue: bool = "missing-nft-queue",
        runs_resolved: bool = "resolved",
        nameservers: Vec<IpAddr> = "nameserver",
        lacks_resolv_conf: bool = "missing-resolv-conf",
        ca_directories: Vec<String> = "ca-directory",
        identity: Option<String> = "identity",
        progress: Option<String> = "progress",
        /// When its script has noted that, which tells one run from the next.
        progress_time: Option<u64> = "progress-time",
        founding_note: Option<String> = "founding",
        has_kubernetes: bool = "kubernetes",
        has_agent: bool = "agent",
        is_delivering: bool = "delivering",
        images: BTreeSet<String> = "image",
        virtual_ip_answers: bool = "virtual-ip-answers",
    }
}

impl Facts {
    /// The addresses that others may reach it at, each with its prefix.
    pub fn networks(&self) -> impl Iterator<Item = IpNet> {
        self.addresses.iter().map(|address| address.network)
    }
}

/// Asks a machine about itself, and about what a script `needs`.
pub(super) async fn ask(session: &Session, needs: &Needs) -> Result<Facts, SshError> {
    let resolv_conf = match needs.resolv_conf.as_deref() {
        // The link exists only once the kubelet has started.
        Some(preset::RESOLV_CONF) => "",
        Some("") => "/dev/null",
        given => given.unwrap_or("/etc/resolv.conf"),
    };
    let shared = needs.virtual_ip.map(|address| address.to_string());
    let arguments = [
        &needs.identity.path,
        PROGRESS,
        resolv_conf,
        &shared.unwrap_or_default(),
    ];
    let before = session.context.clock.now();
    let mut facts = Facts::parse(session.run(SCRIPT, &arguments, &[]).await?);
    facts.skew = skew(facts.time, before, session.context.clock.now());
    Ok(facts)
}

/// Seconds by which a machine's clock is at least ahead of ours, or behind, if it showed `time` between `before` and `after`.
pub(crate) fn skew(time: Option<i64>, before: Timestamp, after: Timestamp) -> i64 {
    let time = time.unwrap_or_default();
    time.saturating_sub(time.clamp(before.as_second(), before.max(after).as_second()))
}

/// A file system that the kubelet or the runtime uses. Sizes are in KiB.
#[derive(Clone, Debug)]
pub(crate) struct Disk {
    pub free: u64,
    pub size: u64,
    pub mount_point: String,
}

impl Value for Disk {
    fn parse(text: &str) -> Option<Self> {
        let mut words = text.split(' ');
        Some(Self {
            free: words.next()?.parse().ok()?,
            size: words.next()?.parse().ok()?,
            mount_point: words.next()?.to_owned(),
        })
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Address {
    pub network: IpNet,
    pub is_leased: bool,
}

impl Value for Address {
    fn parse(text: &str) -> Option<Self> {
        let (address, kind) = text.split_once(' ')?;
        // The address of a point-to-point link has no prefix.
        let alone = || address.parse::<IpAddr>().ok().map(IpNet::from);
        let (network, is_leased) = (address.parse().ok().or_else(alone)?, kind == "dynamic");
        Some(Self { network, is_leased })
    }
}

/// From `/proc/net/tcp`, where it is hexadecimal.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ListeningPort(pub u16);

impl Value for ListeningPort {
    fn parse(text: &str) -> Option<Self> {
        u16::from_str_radix(text, 16).ok().map(Self)
    }
}

/// Major and minor number of a release such as `v2.1.4` or `1.6.20~ds1`.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub(crate) struct Release(pub u32, pub u32);

impl Value for Release {
    fn parse(text: &str) -> Option<Self> {
        let mut numbers = text.trim_start_matches('v').split('.').map(str::parse);
        Some(Self(numbers.next()?.ok()?, numbers.next()?.ok()?))
    }
}
