//! Defaults of the profiles, after the CIS benchmark for Kubernetes (`tests/offline/cis.rs`).
//!
//! They are added to the user's arguments, volumes and fields. So they reach the manifests as well as the configuration that
//! kubeadm keeps in the cluster for its upgrades.

use std::time::Duration;

use serde_json::json;

use crate::crd::{self, Arg, Check, HostPathMount, HostPathType};
use crate::domain::{Component, ControlPlane, Kubelet, Profile, parse_go_duration, show};
use crate::manifests::api_server_files::{
    ADMISSION, AUDIT_POLICY, AUTHENTICATION, ENCRYPTION, FOLDER, VOLUME,
};
use crate::manifests::{ArgOwner, scheduler_folder, serves_issued_certificate};
use crate::resolve::fields::{self, Checker, lay_over};

/// An argument that a profile sets.
struct Flag {
    /// The least strict profile that has it.
    from: Profile,
    name: &'static str,
    /// `{certificates}` stands for the folder of certificates.
    value: &'static str,
    /// Leave this argument out if the user sets one of these.
    unless: &'static [&'static str],
}

const fn flag(from: Profile, name: &'static str, value: &'static str) -> Flag {
    Flag {
        from,
        name,
        value,
        unless: &[],
    }
}

const fn hardened(name: &'static str, value: &'static str) -> Flag {
    flag(Profile::Hardened, name, value)
}

const NO_PROFILING: Flag = flag(Profile::Standard, "profiling", "false");

/// Cipher suites of TLS 1.2; those of 1.3 cannot be configured. All are in the benchmark's lists for API server and kubelet.
const CIPHER_SUITES: &str = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,\
                             TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384";
const LEAST_TLS: &str = "VersionTLS12";

/// How long an API server keeps serving after it is told to stop, so that load balancers and kube-proxies notice.
const SHUTDOWN_DELAY: &str = "15s";
/// How long it then takes to end its watches, so that clients do not all reconnect to the other API servers at once.
const WATCH_GRACE: &str = "10s";

/// Validity of certificates that the controller manager signs, mostly for kubelets. They cannot be revoked, so this limits
/// how long an old one stays usable. Kubelets renew theirs after 70 to 90 % of it, so a machine may be off for nine days.
const SIGNING_DURATION: &str = "2160h";

const AUDIT_FOLDER: &str = "/var/log/kubernetes/audit";

const KUBELET_CA: &str = "kubelet-certificate-authority";
/// An earlier kubelet serves the certificate that it has read at its start, even once that has expired.
const RELOADS_SERVING_CERTIFICATE: u32 = 36;

const PLUGINS: &str = "enable-admission-plugins";

/// Of flags with the same name, the first that the user's arguments allow is set.
const API_SERVER: &[Flag] = &[
    NO_PROFILING,
    hardened("admission-control-config-file", ADMISSION),
    // Days, files and megabytes.
    hardened("audit-log-maxage", "30"),
    hardened("audit-log-maxbackup", "10"),
    hardened("audit-log-maxsize", "100"),
    hardened("audit-log-path", "/var/log/kubernetes/audit/audit.log"),
    hardened("audit-policy-file", AUDIT_POLICY),
    // The API server does not start with both.
    Flag {
        unless: &["anonymous-auth", "oidc-issuer-url"],
        ..hardened("authentication-config", AUTHENTICATION)
    },
    // EventRateLimit needs a configuration, and only our own file has one.
    Flag {
        unless: &["admission-control-config-file"],
        ..hardened(
            PLUGINS,
            "NodeRestriction,DenyServiceExternalIPs,EventRateLimit",
        )
    },
    hardened(PLUGINS, "NodeRestriction,DenyServiceExternalIPs"),
    hardened("encryption-provider-config", ENCRYPTION),
    Flag {
        unless: &["encryption-provider-config"],
        ..hardened("encryption-provider-config-automatic-reload", "true")
    },
    hardened(KUBELET_CA, "{certificates}/ca.crt"),
    hardened("service-account-extend-token-expiration", "false"),
    hardened("service-account-lookup", "true"),
    flag(Profile::Standard, "shutdown-delay-duration", SHUTDOWN_DELAY),
    // After that delay, new requests are answered with 429 and Retry-After while earlier ones are finished.
    flag(Profile::Standard, "shutdown-send-retry-after", "true"),
    flag(
        Profile::Standard,
        "shutdown-watch-termination-grace-period",
        WATCH_GRACE,
    ),
    hardened("tls-cipher-suites", CIPHER_SUITES),
    hardened("tls-min-version", LEAST_TLS),
];

const CONTROLLER_MANAGER: &[Flag] = &[
    flag(
        Profile::Standard,
        "cluster-signing-duration",
        SIGNING_DURATION,
    ),
    NO_PROFILING,
    hardened("terminated-pod-gc-threshold", "1000"),
];

const SCHEDULER: &[Flag] = &[NO_PROFILING];

/// Resolves `spec.profile`.
pub fn profile(checker: &mut Checker, given: Option<crd::Profile>) -> Profile {
    match given {
        None => {
            checker.note_default("spec.profile", &"Standard");
            Profile::Standard
        }
        Some(crd::Profile::Kubeadm) => Profile::Kubeadm,
        Some(crd::Profile::Standard) => Profile::Standard,
        Some(crd::Profile::Hardened) => Profile::Hardened,
    }
}

/// How long API servers keep serving after they are told to stop, by their arguments. Zero: they close their port at once.
pub fn shutdown_delay(spec: &crd::ControlPlaneSpec) -> Duration {
    let mut checker = Checker::default();
    let api_server = spec.api_server.as_ref();
    let written = api_server.and_then(|given| given.extra_args.as_ref());
    let given = fields::args(&mut checker, "", ArgOwner::ApiServer, written);
    let profile = profile(&mut checker, spec.profile);
    let args = arguments(profile, API_SERVER, given, "");
    let mut args = args.iter().rev();
    let delay = args.find(|arg| arg.name == "shutdown-delay-duration");
    let delay = delay.and_then(|delay| parse_go_duration(&delay.value).ok());
    delay.unwrap_or_default()
}

/// Adds the settings of the control plane's profile. The user's take precedence.
pub fn complete(control_plane: &mut ControlPlane) {
    let (profile, folder) = (control_plane.profile, &control_plane.certificates_dir);
    let api_server = &mut control_plane.api_server.component;
    keep_plugins(profile, &mut api_server.extra_args);
    for (component, flags) in [
        (&mut *api_server, API_SERVER),
        (&mut control_plane.controller_manager, CONTROLLER_MANAGER),
        (&mut control_plane.scheduler, SCHEDULER),
    ] {
        let given = std::mem::take(&mut component.extra_args);
        component.extra_args = arguments(profile, flags, given, folder);
    }
    if profile >= Profile::Standard {
        let folder = scheduler_folder(folder);
        mount(
            &mut control_plane.scheduler,
            "scheduler-certs",
            &folder,
            true,
        );
    }
    if profile >= Profile::Hardened {
        mount(api_server, VOLUME, FOLDER, true);
        mount(api_server, "audit-log", AUDIT_FOLDER, false);
        let given = std::mem::take(&mut control_plane.kubelet);
        control_plane.kubelet = hardened_kubelet();
        lay_over(&mut control_plane.kubelet, given);
    }
}

/// Has API servers verify kubelets, if these have certificates of the cluster's CA. An empty argument of the user turns that off.
pub fn verify_kubelets(control_plane: &mut ControlPlane) {
    let is_decided = control_plane
        .api_server
        .component
        .extra_arg(KUBELET_CA)
        .is_some();
    let mut machines = control_plane.machines.iter().chain(&control_plane.spares);
    if is_decided
        || control_plane.version.minor < RELOADS_SERVING_CERTIFICATE
        || !control_plane.issues_kubelet_certificates()
        || !machines.all(|machine| serves_issued_certificate(control_plane, machine))
    {
        return;
    }
    let value = format!("{}/ca.crt", control_plane.certificates_dir);
    control_plane.api_server.component.extra_args.push(Arg {
        name: KUBELET_CA.to_owned(),
        value,
    });
}

/// Refuses arguments that would silently take away what profile `Hardened` promises. Call it after [`complete`].
pub fn check(checker: &mut Checker, control_plane: &ControlPlane) {
    if control_plane.profile < Profile::Hardened {
        return;
    }
    let path = "spec.apiServer.extraArgs";
    let given = |name: &str| control_plane.api_server.component.extra_arg(name);
    if given("encryption-provider-config").is_some_and(|arg| arg.value.is_empty()) {
        let message = "encryption-provider-config is empty, with which API servers neither encrypt Secrets nor read those \
                       that profile Hardened has encrypted; remove it, or name a file of your own";
        checker.fails(Check::FlagCombinations, path, message);
    }
    // Users who set one of these have decided about anonymous requests themselves.
    let is_decided = given("anonymous-auth").is_some() || given("authentication-config").is_some();
    if let Some(issuer) = given("oidc-issuer-url").filter(|_| !is_decided) {
        let message = format!(
            "oidc-issuer-url is {}, but API servers take no oidc-* argument beside the authentication-config with which \
             profile Hardened limits anonymous requests; write the issuer and these limits into a file of your own, and name \
             that in authentication-config instead",
            show(&issuer.value)
        );
        checker.fails(Check::FlagCombinations, path, message);
    }
}

/// Adds the profile's admission plugins to the user's list, which replaces the default. Without NodeRestriction, a kubelet
/// could write the labels by which the operator knows Nodes.
fn keep_plugins(profile: Profile, given: &mut [Arg]) {
    let last = given.iter().rposition(|arg| arg.name == PLUGINS);
    let Some(last) = last.filter(|_| profile >= Profile::Standard) else {
        return;
    };
    let is_given = |name: &&str| given.iter().any(|arg| arg.name == *name);
    let flag = API_SERVER.iter().find(|flag| {
        flag.name == PLUGINS && flag.from <= profile && !flag.unless.iter().any(is_given)
    });
    let missing = unmentioned(flag.map_or("NodeRestriction", |flag| flag.value), given);
    let list = &mut given[last].value;
    if !list.is_empty() && !missing.is_empty() {
        list.push(',');
    }
    list.push_str(&missing);
}

fn arguments(profile: Profile, flags: &[Flag], given: Vec<Arg>, folder: &str) -> Vec<Arg> {
    let is_given = |name: &&str| given.iter().any(|arg| arg.name == *name);
    let mut args: Vec<Arg> = Vec::new();
    for flag in flags.iter().filter(|flag| flag.from <= profile) {
        let is_set = args.iter().any(|arg| arg.name == flag.name);
        if !is_set && !is_given(&flag.name) && !flag.unless.iter().any(is_given) {
            let value = match flag.name {
                PLUGINS => unmentioned(flag.value, &given),
                _ => flag.value.replace("{certificates}", folder),
            };
            args.push(Arg {
                name: flag.name.to_owned(),
                value,
            });
        }
    }
    args.extend(given);
    args
}

/// The admission plugins that the user neither enables nor disables. The API server does not start with one that is both
/// enabled and disabled.
fn unmentioned(plugins: &str, given: &[Arg]) -> String {
    let args = given.iter();
    let lists = args.filter(|arg| arg.name == PLUGINS || arg.name == "disable-admission-plugins");
    let named: Vec<&str> = lists.flat_map(|arg| arg.value.split(',')).collect();
    let on = plugins.split(',').filter(|plugin| !named.contains(plugin));
    on.collect::<Vec<_>>().join(",")
}

/// Mounts a folder, unless the user mounts something there or uses the name.
fn mount(component: &mut Component, name: &str, path: &str, read_only: bool) {
    let mut given = component.extra_volumes.iter();
    if !given.any(|own| own.name == name || own.mount_path.trim_end_matches('/') == path) {
        component.extra_volumes.push(HostPathMount {
            name: name.to_owned(),
            host_path: path.to_owned(),
            mount_path: path.to_owned(),
            read_only: Some(read_only),
            path_type: Some(HostPathType::DirectoryOrCreate),
        });
    }
}

/// Settings of all kubelets, including those of workers. Kubelets request serving certificates, because API servers trust no
/// self-signed ones.
fn hardened_kubelet() -> Kubelet {
    let suites: Vec<&str> = CIPHER_SUITES.split(',').collect();
    let fields = [
        ("podPidsLimit", json!(4096)),
        ("seccompDefault", json!(true)),
        ("serverTLSBootstrap", json!(true)),
        ("tlsCipherSuites", json!(suites)),
        ("tlsMinVersion", json!(LEAST_TLS)),
    ];
    Kubelet {
        config: fields.map(|(name, value)| (name.to_owned(), value)).into(),
        extra_args: Vec::new(),
    }
}

#[cfg(test)]
mod tests;
