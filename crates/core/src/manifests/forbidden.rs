//! Arguments that users must not set, because they would break etcd membership, the Node's identity, or the probes,
//! kubeconfigs and certificates that Seedbed renders for the component.

use k8s_openapi::api::core::v1::EnvVar;

use super::flag_texts::tls_fault;
use super::{ArgOwner, parse_go_bool};
use crate::crd::{Arg, Check};
use crate::domain::show;
use crate::machine::STATIC_PODS;

/// An argument that is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForbiddenArg {
    /// The component it belongs to.
    pub owner: ArgOwner,
    /// Name of the flag without dashes.
    pub name: &'static str,
    /// For a boolean, the only value that is allowed.
    pub harmless: Option<bool>,
    /// What it would break, and what to set instead. Continues "must not be set: ".
    pub why: &'static str,
}

impl ForbiddenArg {
    /// The check that refuses it. `None`: it guards etcd's members and data, who a machine is, or the other tenants of an etcd
    /// that may be shared.
    pub(crate) fn check(&self, shares_etcd: bool) -> Option<Check> {
        let is_named = match self.owner {
            ArgOwner::ApiServer if self.name.starts_with("etcd-") => !shares_etcd,
            ArgOwner::ApiServer => !matches!(self.name, "advertise-address" | "secure-port"),
            ArgOwner::ControllerManager | ArgOwner::Scheduler => true,
            ArgOwner::Etcd => false,
            ArgOwner::Kubelet => self.name == "config-dir",
        };
        is_named.then_some(Check::ReservedFlags)
    }
}

const MEMBERSHIP: &str =
    "Seedbed writes it from the ledger of etcd members; change spec.machines instead";
const MEMBER_CERTIFICATES: &str = "members, API servers and Seedbed trust each other by certificates that Seedbed issues; \
                                   remove it, and give further names in serverCertSANs and peerCertSANs";
const DISCOVERY: &str = "Seedbed names the founding members itself; remove it";

const ETCD: &str = "where etcd is, and with which certificate, follows from spec.etcd; set that";
const PROBES: &str = "the kubelet probes the usual port; remove it";
const SERVICES: &str = "certificates and DNS follow network.serviceCIDRs; set that";
const KUBELET_CONFIG: &str = "the kubelet would not follow the file that Seedbed writes; set spec.kubelet.config, or patches \
                              with target kubeletconfiguration";
const KUBELET_IDENTITY: &str =
    "the kubelet is known to its cluster by what Seedbed writes; remove it";

const fn of(owner: ArgOwner, name: &'static str, why: &'static str) -> ForbiddenArg {
    ForbiddenArg {
        owner,
        name,
        harmless: None,
        why,
    }
}

const fn etcd(name: &'static str, why: &'static str) -> ForbiddenArg {
    of(ArgOwner::Etcd, name, why)
}

const fn etcd_bool(name: &'static str, harmless: bool, why: &'static str) -> ForbiddenArg {
    ForbiddenArg {
        owner: ArgOwner::Etcd,
        name,
        harmless: Some(harmless),
        why,
    }
}

pub(super) const FORBIDDEN: &[ForbiddenArg] = &[
    of(
        ArgOwner::ApiServer,
        "secure-port",
        "probes, kubeconfigs and other machines use machines[].bindPort; set that",
    ),
    of(
        ArgOwner::ApiServer,
        "advertise-address",
        "certificates and probes follow machines[].address; set that",
    ),
    of(ArgOwner::ApiServer, "service-cluster-ip-range", SERVICES),
    of(ArgOwner::ApiServer, "etcd-servers", ETCD),
    of(ArgOwner::ApiServer, "etcd-cafile", ETCD),
    of(ArgOwner::ApiServer, "etcd-certfile", ETCD),
    of(ArgOwner::ApiServer, "etcd-keyfile", ETCD),
    of(
        ArgOwner::ApiServer,
        "admission-control",
        "the API server does not take it beside enable-admission-plugins; set that",
    ),
    ForbiddenArg {
        owner: ArgOwner::ApiServer,
        name: "anonymous-auth",
        harmless: Some(true),
        why: "the kubelet's probes are anonymous and would fail; remove it, and give authentication-config a \
              file that allows anonymous requests only to /livez, /readyz, /healthz and, for kubeadm join, \
              /api/v1/namespaces/kube-public/configmaps/cluster-info",
    },
    of(ArgOwner::ControllerManager, "secure-port", PROBES),
    of(
        ArgOwner::ControllerManager,
        "cluster-cidr",
        "kube-proxy follows network.podCIDRs; set that",
    ),
    of(
        ArgOwner::ControllerManager,
        "service-cluster-ip-range",
        SERVICES,
    ),
    of(
        ArgOwner::ControllerManager,
        "cluster-name",
        "kubeconfigs follow clusterName; set that",
    ),
    of(ArgOwner::Scheduler, "secure-port", PROBES),
    etcd("name", "it is the machine's name; change machines[].name"),
    etcd("initial-cluster", MEMBERSHIP),
    etcd("initial-cluster-state", MEMBERSHIP),
    etcd("initial-cluster-token", MEMBERSHIP),
    etcd("initial-advertise-peer-urls", MEMBERSHIP),
    etcd("discovery", DISCOVERY),
    etcd("discovery-srv", DISCOVERY),
    etcd("discovery-token", DISCOVERY),
    etcd("discovery-endpoints", DISCOVERY),
    etcd(
        "data-dir",
        "only the folder that is mounted survives a restart; set etcd.dataDir",
    ),
    etcd(
        "wal-dir",
        "only etcd.dataDir is mounted and survives a restart; remove it, the log is in there",
    ),
    etcd(
        "config-file",
        "etcd ignores every flag then, those that keep membership safe included; set flags",
    ),
    etcd("cert-file", MEMBER_CERTIFICATES),
    etcd("key-file", MEMBER_CERTIFICATES),
    etcd("trusted-ca-file", MEMBER_CERTIFICATES),
    etcd("peer-cert-file", MEMBER_CERTIFICATES),
    etcd("peer-key-file", MEMBER_CERTIFICATES),
    etcd("peer-trusted-ca-file", MEMBER_CERTIFICATES),
    // etcd's own safety checks stay on (I19).
    etcd_bool(
        "strict-reconfig-check",
        true,
        "without the check a membership change can lose quorum; remove it",
    ),
    etcd_bool(
        "unsafe-no-fsync",
        false,
        "a power loss would lose acknowledged writes; remove it",
    ),
    etcd_bool(
        "force-new-cluster",
        false,
        "each restart would drop every other member; remove it",
    ),
    of(
        ArgOwner::Kubelet,
        "hostname-override",
        "the Node would not match its certificate; set machines[].name and machines[].hostname",
    ),
    of(ArgOwner::Kubelet, "config", KUBELET_CONFIG),
    of(ArgOwner::Kubelet, "config-dir", KUBELET_CONFIG),
    of(ArgOwner::Kubelet, "kubeconfig", KUBELET_IDENTITY),
    of(ArgOwner::Kubelet, "bootstrap-kubeconfig", KUBELET_IDENTITY),
];

/// Arguments that the API server does not accept together: one, the prefix of those that it excludes, and the fix.
const RIVALS: [(&str, &str, &str); 3] = [
    (
        "authentication-config",
        "oidc-",
        "write the issuer into that file and remove this flag",
    ),
    (
        "authorization-config",
        "authorization-mode",
        "write the modes into that file and remove this flag",
    ),
    (
        "authorization-config",
        "authorization-webhook-",
        "write the webhook into that file and remove this flag",
    ),
];

/// Admission plugins that are both on and off, with which the API server does not start: the index of the argument that
/// turns one off, and why it is refused.
fn plugins_on_and_off(args: &[Arg]) -> Vec<(usize, String)> {
    let lists = args.iter();
    let lists = lists.filter(|arg| arg.name == "enable-admission-plugins");
    let mut on: Vec<&str> = lists.flat_map(|arg| arg.value.split(',')).collect();
    if on.is_empty() {
        on.push("NodeRestriction");
    }
    let lists = args.iter().enumerate();
    let lists = lists.filter(|(_, arg)| arg.name == "disable-admission-plugins");
    let both = lists.filter_map(|(index, arg)| {
        let mut off = arg.value.split(',').filter(|plugin| !plugin.is_empty());
        let plugin = off.find(|plugin| on.contains(plugin))?;
        let why = format!(
            "has {plugin}, and so has enable-admission-plugins (by default NodeRestriction); take it out of one of the two"
        );
        Some((index, why))
    });
    both.collect()
}

/// Authorization modes that need a file, and the argument for it. The API server does not accept one without the other.
const FILES_OF_MODES: [(&str, &str); 2] = [
    ("ABAC", "authorization-policy-file"),
    ("Webhook", "authorization-webhook-config-file"),
];

/// Authorization modes without their file, and files without their mode.
fn modes_and_files(args: &[Arg]) -> Vec<(usize, String)> {
    // That file contains the modes.
    if args.iter().any(|arg| arg.name == "authorization-config") {
        return Vec::new();
    }
    let found = FILES_OF_MODES.iter().filter_map(|(mode, file)| {
        let has_mode = |arg: &Arg| {
            arg.name == "authorization-mode" && arg.value.split(',').any(|one| one == *mode)
        };
        let with_mode = args.iter().position(has_mode);
        let with_file = args
            .iter()
            .position(|arg| arg.name == *file && !arg.value.is_empty());
        match (with_mode, with_file) {
            (Some(index), None) => {
                let why = format!("has {mode}, which needs {file}; add it, or take {mode} out");
                Some((index, why))
            }
            (None, Some(index)) => {
                let why =
                    format!("needs {mode} in authorization-mode; add it, or remove this flag");
                Some((index, why))
            }
            _ => None,
        }
    });
    found.collect()
}

/// Modes of authorization, each with those who may do nothing without it.
const NEEDED_MODES: [(&str, &str); 2] = [("Node", "kubelets"), ("RBAC", "controllers")];

/// A list of authorization modes with which no Node registers, or no controller works. Other modes may allow that instead.
fn lacking_mode(args: &[Arg]) -> Option<(usize, String)> {
    let index = args
        .iter()
        .rposition(|arg| arg.name == "authorization-mode")?;
    let lists = args.iter().filter(|arg| arg.name == "authorization-mode");
    let modes: Vec<&str> = lists.flat_map(|arg| arg.value.split(',')).collect();
    let is_known = |mode: &&str| NEEDED_MODES.iter().any(|(needed, _)| needed == mode);
    let has_config = args.iter().any(|arg| arg.name == "authorization-config");
    if has_config || !modes.iter().all(is_known) {
        return None;
    }
    let mut needed = NEEDED_MODES.iter();
    let (missing, who) = needed.find(|(mode, _)| !modes.contains(mode))?;
    let why = format!("lacks {missing}, without which {who} may do nothing; write Node,RBAC");
    Some((index, why))
}

/// Arguments that a component does not accept together: the index of one, and why it is refused.
pub fn rival_args(owner: ArgOwner, args: &[Arg]) -> Vec<(usize, String)> {
    let has = |name: &str| args.iter().any(|arg| arg.name == name);
    let mut found: Vec<_> = tls_fault(owner, args).into_iter().collect();
    if owner != ArgOwner::ApiServer {
        return found;
    }
    let needed = ["oidc-issuer-url", "oidc-client-id"].into_iter();
    let missing: Vec<&str> = needed.filter(|name| !has(name)).collect();
    found.extend(plugins_on_and_off(args));
    found.extend(modes_and_files(args));
    found.extend(lacking_mode(args));
    for (index, arg) in args.iter().enumerate() {
        let mut rivals = RIVALS.iter();
        let rival = rivals.find(|(one, others, _)| arg.name.starts_with(others) && has(one));
        if let Some((one, _, fix)) = rival {
            found.push((index, format!("cannot stand beside {one}; {fix}")));
        } else if arg.name.starts_with("oidc-") && !missing.is_empty() {
            let missing = missing.join(" and ");
            found.push((
                index,
                format!("needs {missing}; add it, or remove this flag"),
            ));
        }
    }
    found
}

/// Why this argument is refused; `None`: it may be set. Its name is the program's ([`ArgOwner::flag_name`]).
pub fn forbidden_arg(owner: ArgOwner, arg: &Arg) -> Option<&'static ForbiddenArg> {
    // The name `a=b` would render as `--a=b=value`, and set flag `a`.
    let (name, value) = match arg.name.split_once('=') {
        Some((name, rest)) => (name, format!("{rest}={}", arg.value)),
        None => (arg.name.as_str(), arg.value.clone()),
    };
    refused(owner, name.trim_start_matches('-'), Some(&value))
}

/// Why this environment variable is refused. etcd also reads each flag from `ETCD_<FLAG>`.
pub fn forbidden_env(owner: ArgOwner, env: &EnvVar) -> Option<&'static ForbiddenArg> {
    let flag = match owner {
        ArgOwner::Etcd => env.name.strip_prefix("ETCD_")?,
        _ => return None,
    };
    let flag = flag.to_ascii_lowercase().replace('_', "-");
    refused(owner, &flag, env.value.as_deref())
}

fn refused(owner: ArgOwner, name: &str, value: Option<&str>) -> Option<&'static ForbiddenArg> {
    FORBIDDEN
        .iter()
        .filter(|entry| entry.owner == owner && entry.name == name)
        .find(|entry| match (entry.harmless, value) {
            (Some(harmless), Some(value)) => parse_go_bool(value) != Some(harmless),
            _ => true,
        })
}

/// Why the kubelet of a control-plane or etcd machine must not look for static pods at `path`; `None`: it may.
pub fn static_pods_fault(path: &str) -> Option<String> {
    let is_other = path.trim_end_matches('/') != STATIC_PODS;
    is_other.then(|| {
        format!(
            "{} is not {STATIC_PODS}, where Seedbed writes etcd and the control plane; remove it",
            show(path)
        )
    })
}
