//! Less common clusters. Each needs machines of its own, so this suite is in the release group.

mod addons;
mod buckets;
mod dedicated_etcd;
mod field_cases;
mod flux;
mod hardened;
mod ip_families;
mod keyless;
mod programs;
mod refusals;
mod rented;
mod stock_kubeadm;
mod subnets;
mod waves;

use anyhow::Result;
use testbed::build::{self, Component};

use crate::adopted::{self, one_server};
use crate::cluster::Cluster;
use crate::external_etcd::STATE;
use crate::journey::{Journey, Remaining, Step};
use crate::kills;
use crate::operate::outages;
use crate::site::{self, OnSite, on_servers};
use crate::stage::{self, MachineStage};
use crate::upgrade::last_release;
use crate::workloads::checked;

pub use self::stock_kubeadm::check_reads;

/// Only the last of these founds a cluster.
const USED_SERVERS: site::Steps = steps![
    refusals::released_virtual_ip,
    refusals::port_in_use,
    refusals::hundred_logins,
    refusals::refusing_registry,
    refusals::stopped_k3s_and_requiretty,
    refusals::firewalls_and_a_proxy,
];
const ROUTED: site::Steps = steps![
    subnets::dead_endpoint,
    outages::power_cut,
    // It leaves the first three servers off.
    subnets::replaced_servers,
];
const IPV6: site::Steps = steps![outages::frozen_holder, subnets::helm_takes_over];
const ADOPTED_SERVER: site::Steps = steps![
    one_server::expired_certificates,
    // Unlike the other step, it does not give the cluster back to kubeadm.
    one_server::growth,
];
// Each of these founds its cluster.
const PRIVATE: site::Steps = steps![rented::private_network];
const PUBLIC: site::Steps = steps![rented::only_public_addresses];
const WITHOUT_A_PRESET: site::Steps = steps![addons::without_a_preset];
const DUAL_STACK: site::Steps = steps![addons::dual_stack];
const WITH_A_BUCKET: site::Steps = steps![buckets::locked_bucket_and_service];
const UNKNOWN_RELEASES: site::Steps = steps![programs::checksum_files];
const NOT_YET_UPGRADED: site::Steps = steps![last_release::restore_by_new_seedbed];

type OnFollower = fn(&Cluster) -> Result<()>;
type Steps = &'static [Step<fn(&MachineStage) -> Result<()>>];

const DEDICATED_ETCD: Steps = steps![
    dedicated_etcd::only_etcd,
    dedicated_etcd::new_etcd_argument,
    // The spare keeps the place of the lost machine.
    dedicated_etcd::lost_etcd_machine,
];
const HARDENED_DUAL_STACK: Steps = steps![hardened::encrypts_and_logs, ip_families::both_families];
/// These test how a cluster is founded, so they share only the seed.
const FOUNDINGS: Steps = steps![
    keyless::no_ca_keys,
    stock_kubeadm::kubeadm_joins,
    field_cases::advice_for_kube_vip,
    ip_families::only_ipv6,
];
/// It installs Flux and the admission policy in its seed.
const FLUX: Steps = steps![flux::gitops];
/// Two clusters of one server. The second one follows the first.
const IN_WAVES: &[Step<OnFollower>] =
    steps![waves::wrong_changes, waves::sound_change, waves::argo_cd];

#[test]
fn journey() {
    from_user_data(with_ssh(Journey::default())).end();
}

fn with_ssh(journey: Journey) -> Journey {
    journey
        .leg(USED_SERVERS, on_plain_servers(4, "10.0.0.10"))
        .leg(ROUTED, |steps| {
            on_servers(7, "", |site| {
                subnets::found_routed(site)?;
                steps.run(|step| checked(site, step))
            })
        })
        .leg(IPV6, |steps| {
            on_servers(3, "fd00:10::10", |site| {
                subnets::found_with_ipv6(site)?;
                steps.run(|step| checked(site, step))
            })
        })
        .leg(ADOPTED_SERVER, |steps| {
            adopted::on_cluster(1, &stage::version()?, |site| steps.run(|step| step(site)))
        })
        .leg(PRIVATE, on_plain_servers(3, ""))
        .leg(PUBLIC, on_plain_servers(3, ""))
        .leg(WITHOUT_A_PRESET, |steps| {
            on_servers(4, "10.0.0.10", |site| steps.run(|step| checked(site, step)))
        })
        .leg(DUAL_STACK, on_plain_servers(2, ""))
        .leg(WITH_A_BUCKET, |steps| {
            build::ensure(Component::S3)?;
            on_plain_servers(1, "")(steps)
        })
        .leg(UNKNOWN_RELEASES, on_plain_servers(1, ""))
        .leg(NOT_YET_UPGRADED, |steps| {
            on_servers(4, "10.0.0.10", |site| steps.run(|step| checked(site, step)))
        })
}

fn from_user_data(journey: Journey) -> Journey {
    journey
        .leg(DEDICATED_ETCD, |steps| {
            stage::on_stage(|stage| {
                kills::with_an_operator(stage, STATE, |stage| {
                    dedicated_etcd::found(stage)?;
                    steps.run(|step| step(stage))
                })
            })
        })
        .leg(HARDENED_DUAL_STACK, |steps| {
            with_operator(|stage| {
                let _endpoint = hardened::found(stage)?;
                steps.run(|step| step(stage))
            })
        })
        .leg(FOUNDINGS, |steps| {
            with_operator(|stage| steps.run(|step| step(stage).and_then(|()| stage.clear())))
        })
        .leg(FLUX, |steps| {
            testbed::flux::programs()?;
            with_operator(|stage| steps.run(|step| step(stage)))
        })
        .leg(IN_WAVES, |steps| {
            with_operator(|stage| {
                let follower = waves::found(stage)?;
                steps.run(|step| step(&follower))
            })
        })
}

/// For steps that leave no cluster with the application.
fn on_plain_servers(
    count: u8,
    virtual_ip: &str,
) -> impl Fn(&mut Remaining<'_, OnSite>) -> Result<()> {
    move |steps| on_servers(count, virtual_ip, |site| steps.run(|step| step(site)))
}

fn with_operator(test: impl FnOnce(&MachineStage) -> Result<()>) -> Result<()> {
    stage::on_stage(|stage| stage.with_operator(test))
}
