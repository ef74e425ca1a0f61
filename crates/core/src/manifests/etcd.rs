//! An etcd member, stacked or on a machine of its own (kubeadm `GetEtcdPodSpec`).
//!
//! Where we differ from kubeadm on purpose: kubeadm starts a cluster of one and adds members, Seedbed
//! founds all at once, so `--initial-cluster` lists every founder and the token keeps two foundings
//! apart. `--strict-reconfig-check` stays at its default, true. Except with profile `Kubeadm`, a member
//! counts as started before it is ready.

use http::Uri;
use k8s_openapi::api::core::v1::Pod;

use super::ManifestError;
use super::args::{BaseArgs, command_args, last_value};
use super::pod::{Probes, StaticPod, merge_envs};
use super::volumes::Volumes;
use crate::crd::Arg;
use crate::domain::{
    EtcdMembers, HostPort, InitialCluster, InitialClusterState, Machine, Member, Profile,
};
use crate::versions::{self, ArgumentOrder};

/// Annotation by which kubeadm finds a member's client URL.
const CLIENT_URLS_ANNOTATION: &str = "kubeadm.kubernetes.io/etcd.advertise-client-urls";

/// Port of metrics and probes.
const METRICS_PORT: u16 = 2381;

/// The member's static pod on one machine.
pub(super) fn pod(
    etcd: &EtcdMembers,
    certificates_dir: &str,
    machine: &Machine,
    founding: &InitialCluster,
    order: ArgumentOrder,
    profile: Profile,
) -> Result<Pod, ManifestError> {
    let member = membership(machine, founding)?;
    let volumes = volumes(etcd, certificates_dir);
    // kubeadm sorts the volumes and lists the mounts in the other order.
    let mut mounts = volumes.mounts();
    mounts.reverse();
    let base = base_args(etcd, certificates_dir, machine, member, founding);
    let pod = StaticPod {
        name: "etcd",
        image: etcd.image.clone(),
        args: command_args(order, base, etcd.extra_args.iter()),
        annotation: Some((CLIENT_URLS_ANNOTATION, machine.client_url())),
        envs: merge_envs(&etcd.extra_envs),
        probes: probes(&etcd.extra_args, &machine.loopback().to_string(), profile),
        requests: &[("cpu", "100m"), ("memory", "100Mi")],
        volumes: volumes.volumes(),
        mounts,
    };
    Ok(pod.into_pod())
}

/// What of the machine a member sees.
pub(super) fn volumes(etcd: &EtcdMembers, certificates_dir: &str) -> Volumes {
    Volumes::default()
        .folder("etcd-certs", &format!("{certificates_dir}/etcd"), false)
        .folder("etcd-data", &etcd.data_dir, false)
}

/// Minor release of the members, if the tag of their image says it.
pub(super) fn minor(etcd: &EtcdMembers) -> Option<u32> {
    versions::etcd_minor(etcd.tag())
}

/// A member that does not find itself in `--initial-cluster`, under the URL that it advertises,
/// does not start.
fn membership<'a>(
    machine: &Machine,
    founding: &'a InitialCluster,
) -> Result<&'a Member, ManifestError> {
    let name = machine.name.as_str();
    let Some(member) = founding.member_of(&machine.name) else {
        return Err(ManifestError::NotAMember {
            machine: name.to_owned(),
        });
    };
    if member.peer_url != machine.peer_url() {
        return Err(ManifestError::PeerUrlChanged {
            machine: name.to_owned(),
            recorded: member.peer_url.clone(),
            actual: machine.peer_url(),
        });
    }
    Ok(member)
}

fn base_args(
    etcd: &EtcdMembers,
    certificates_dir: &str,
    machine: &Machine,
    member: &Member,
    founding: &InitialCluster,
) -> BaseArgs {
    let local = |port| HostPort {
        host: machine.loopback().to_string(),
        port,
    };
    let members: Vec<String> = founding
        .members
        .iter()
        .map(|member| format!("{}={}", member.name, member.peer_url))
        .collect();
    let state = match founding.state {
        InitialClusterState::New => "new",
        InitialClusterState::Existing => "existing",
    };
    let mut args = vec![
        ("advertise-client-urls", machine.client_url()),
        ("client-cert-auth", "true".to_owned()),
        ("feature-gates", "InitialCorruptCheck=true".to_owned()),
        ("initial-advertise-peer-urls", machine.peer_url()),
        ("initial-cluster", members.join(",")),
        ("initial-cluster-state", state.to_owned()),
        ("initial-cluster-token", founding.token.clone()),
        (
            "listen-client-urls",
            format!("https://{},{}", local(2379), machine.client_url()),
        ),
        (
            "listen-metrics-urls",
            format!("http://{}", local(METRICS_PORT)),
        ),
        ("listen-peer-urls", machine.peer_url()),
        ("name", member.name.clone()),
        ("peer-client-cert-auth", "true".to_owned()),
        ("snapshot-count", "10000".to_owned()),
        ("watch-progress-notify-interval", "5s".to_owned()),
    ];
    args.extend(file_args(etcd, certificates_dir));
    args
}

/// The arguments with a member's files, which are the same on all machines.
pub(super) fn file_args(etcd: &EtcdMembers, certificates_dir: &str) -> BaseArgs {
    let file = |name: &str| format!("{certificates_dir}/etcd/{name}");
    vec![
        ("cert-file", file("server.crt")),
        ("data-dir", etcd.data_dir.clone()),
        ("key-file", file("server.key")),
        ("peer-cert-file", file("peer.crt")),
        ("peer-key-file", file("peer.key")),
        ("peer-trusted-ca-file", file("ca.crt")),
        ("trusted-ca-file", file("ca.crt")),
    ]
}

/// Probes go to the first of `listen-metrics-urls`, taken as it stands, or to loopback
/// (kubeadm `GetEtcdProbeEndpoint`).
fn probes(extra_args: &[Arg], loopback: &str, profile: Profile) -> Probes {
    let url = last_value(extra_args, "listen-metrics-urls")
        .and_then(|urls| urls.split(',').next())
        .and_then(|url| url.parse::<Uri>().ok())
        .filter(|url| url.scheme_str().is_some());
    let host = url
        .as_ref()
        .and_then(Uri::host)
        .map(|host| host.trim_start_matches('[').trim_end_matches(']'))
        .filter(|host| !host.is_empty())
        .unwrap_or(loopback);
    let https = url
        .as_ref()
        .and_then(Uri::scheme_str)
        .is_some_and(|scheme| scheme.eq_ignore_ascii_case("https"));
    Probes {
        host: Some(host.to_owned()),
        port: url
            .as_ref()
            .and_then(Uri::port_u16)
            .filter(|port| *port != 0)
            .unwrap_or(METRICS_PORT),
        scheme: if https { "HTTPS" } else { "HTTP" },
        liveness: "/livez",
        readiness: Some("/readyz"),
        // A learner is not ready, nor is a member without a quorum. With kubeadm's probe, the kubelet restarts them again and
        // again.
        startup: match profile {
            Profile::Kubeadm => "/readyz",
            Profile::Standard | Profile::Hardened => "/livez",
        },
    }
}
