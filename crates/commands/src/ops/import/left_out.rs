//! kubeadm's fields without a counterpart in a ControlPlane, and what to do about them.

use seedbed_core::domain::untrusted;
use serde_json::Value;

/// A field of kubeadm without a counterpart.
struct LeftOut {
    /// Path in its document. It covers the fields below it.
    field: &'static str,
    /// Whether its value is printed. Tokens and keys never are.
    is_shown: bool,
    /// Why it is not needed, or what to write instead.
    advice: &'static str,
}

const fn shown(field: &'static str, advice: &'static str) -> LeftOut {
    LeftOut {
        field,
        is_shown: true,
        advice,
    }
}

const fn secret(field: &'static str, advice: &'static str) -> LeftOut {
    LeftOut {
        field,
        is_shown: false,
        advice,
    }
}

const CERTIFICATE_KEY: &str = "not needed, each machine gets its keys in its user data";
/// kubeadm also writes the timeout into the startup probes of static pods.
const TIMEOUT: &str = "Seedbed waits until the machines have booted; only the timeout of static pods is taken over, as \
                       patches unless it is 4 minutes";

const OF_CLUSTER_API: &str = "not taken over, it tells Cluster API how to make and replace machines; see spec.machines and spec.rollout";
const OF_CLOUD_INIT: &str = "not taken over, Seedbed has only files and commands; do it in spec.machineConfig, or in the image";

const LEFT_OUT: &[LeftOut] = &[
    secret("machineTemplate", OF_CLUSTER_API),
    secret("machineNaming", OF_CLUSTER_API),
    secret("machineNamingStrategy", OF_CLUSTER_API),
    secret("remediation", OF_CLUSTER_API),
    secret("remediationStrategy", OF_CLUSTER_API),
    secret("rollout", OF_CLUSTER_API),
    secret("rolloutAfter", OF_CLUSTER_API),
    secret("rolloutBefore", OF_CLUSTER_API),
    secret("rolloutStrategy", OF_CLUSTER_API),
    secret("kubeadmConfigSpec.bootCommands", OF_CLOUD_INIT),
    secret("kubeadmConfigSpec.diskSetup", OF_CLOUD_INIT),
    secret("kubeadmConfigSpec.ignition", OF_CLOUD_INIT),
    secret("kubeadmConfigSpec.mounts", OF_CLOUD_INIT),
    secret("kubeadmConfigSpec.ntp", OF_CLOUD_INIT),
    secret("kubeadmConfigSpec.users", OF_CLOUD_INIT),
    shown(
        "kubeadmConfigSpec.verbosity",
        "not needed, kubeadm does not run",
    ),
    secret(
        "bootstrapTokens",
        "not needed, Seedbed makes its own tokens",
    ),
    secret("certificateKey", CERTIFICATE_KEY),
    secret("controlPlane.certificateKey", CERTIFICATE_KEY),
    secret(
        "discovery",
        "not needed, the user data of a machine names the cluster and its CA",
    ),
    shown(
        "caCertPath",
        "not needed, the CA is in certificates.directory",
    ),
    shown(
        "dryRun",
        "not needed, `seedbed render` writes every file without a cluster",
    ),
    shown(
        "skipPhases",
        "addon/coredns and addon/kube-proxy are taken over as coreDNS.disabled and kubeProxy.disabled; no other \
         phase can be skipped",
    ),
    shown("patches", "not read, the directory is on the machine"),
    shown("timeouts", TIMEOUT),
    shown("apiServer.timeoutForControlPlane", TIMEOUT),
    shown(
        "nodeRegistration.ignorePreflightErrors",
        "not needed, there are no preflight checks",
    ),
    shown(
        "nodeRegistration.imagePullPolicy",
        "not needed, the kubelet pulls the images that are not there",
    ),
    shown(
        "nodeRegistration.imagePullSerial",
        "not needed, the kubelet pulls the images; it has serializeImagePulls in spec.kubelet.config",
    ),
];

/// One line about a field that is not taken over. The value of an unknown field is not printed,
/// because it may be a token under a misspelt name.
pub(super) fn note(place: &str, field: &str, value: &Value) -> String {
    match LEFT_OUT.iter().find(|known| known.field == field) {
        Some(known) if known.is_shown => {
            let value = untrusted(&value.to_string(), 80);
            format!("{place}: {field} {value}: {}", known.advice)
        }
        Some(known) => format!("{place}: {field}: {}", known.advice),
        None => {
            format!("{place}: {field}: unknown and not taken over; check its spelling and place")
        }
    }
}
