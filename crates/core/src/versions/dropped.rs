//! What to do about a flag, feature gate or other name that a release has dropped, according to its deprecation text or the
//! release notes.

/// The program as `flags.txt` has it, names that it has dropped, and the fix. Not listed: names that only lost their
/// `experimental-`, APIs with a newer version, and feature gates that were locked.
pub(super) const ADVICE: [(&str, &[&str], &str); 19] = [
    (
        "admission-plugin",
        &["JobValidation"],
        "remove it: it only acted with the alpha feature gates GenericWorkload or WorkloadWithJob",
    ),
    (
        "admission-plugin",
        &["PodGroupWorkloadExists"],
        "remove it: a PodGroup is no longer checked against its Workload",
    ),
    (
        "api",
        &["autoscaling/v2beta1", "autoscaling/v2beta2"],
        "remove it: autoscaling/v2 is on by default, and has the same objects",
    ),
    (
        "controller",
        &[
            "cloud-node-lifecycle",
            "cloud-node-lifecycle-controller",
            "node-route-controller",
            "route",
            "service",
            "service-lb-controller",
        ],
        "remove it: it did nothing here, and runs in your provider's cloud controller manager",
    ),
    (
        "etcd",
        &["discovery", "discovery-proxy"],
        "remove it: Seedbed tells each member who the others are",
    ),
    (
        "gate",
        &[
            "GangScheduling",
            "PodGroupPreemptionPolicy",
            "WorkloadAwarePreemption",
        ],
        "write GenericWorkload instead, which now includes it",
    ),
    (
        "gate",
        &["InPlacePodVerticalScalingAllocatedStatus"],
        "remove it: it has had no effect since v1.33",
    ),
    (
        "gate",
        &["InTreePluginPortworxUnregister"],
        "remove it: Portworx volumes always use their CSI driver",
    ),
    (
        "gate",
        &["PreventStaticPodAPIReferences"],
        "remove it, and give static pods files on the machine: they can no longer refer to Secrets, ConfigMaps or \
         other API objects",
    ),
    (
        "gate",
        &["UserNamespacesPodSecurityStandards"],
        "remove it: Pod Security always relaxes its rules for pods with hostUsers: false",
    ),
    (
        "gate",
        &["WindowsHostNetwork"],
        "remove it: it had no effect",
    ),
    (
        "kube-controller-manager",
        &["concurrent-service-syncs"],
        "remove it: it has had no effect since v1.31, and is now a flag of cloud controller managers only",
    ),
    (
        "kubeadm-gate",
        &["PublicKeysECDSA"],
        "remove it: certificates.keyAlgorithm decides the kind of keys",
    ),
    (
        "kubelet",
        &["pod-infra-container-image"],
        "remove it, and set the sandbox image in the container runtime's configuration, where the kubelet looks it up",
    ),
    (
        "kubelet",
        &["containerd", "containerd-namespace"],
        "remove it: the built-in cAdvisor now always asks /run/containerd/containerd.sock; if your socket is elsewhere, \
         link it there",
    ),
    (
        "kubelet",
        &["global-housekeeping-interval"],
        "remove it: of the built-in cAdvisor's flags, only housekeeping-interval is left",
    ),
    (
        "kubelet",
        &["application-metrics-count-limit", "enable-load-reader"],
        "remove it: the kubelet no longer collects these metrics; run cAdvisor by itself if you need them",
    ),
    (
        "kubelet",
        &[
            "storage-driver-buffer-duration",
            "storage-driver-db",
            "storage-driver-host",
            "storage-driver-password",
            "storage-driver-secure",
            "storage-driver-table",
            "storage-driver-user",
        ],
        "remove it: it was a flag of the built-in cAdvisor; to store metrics, scrape the kubelet's /metrics/cadvisor",
    ),
    (
        "kubelet",
        &[
            "boot-id-file",
            "container-hints",
            "event-storage-age-limit",
            "event-storage-event-limit",
            "log-cadvisor-usage",
            "machine-id-file",
        ],
        "remove it: it was a flag of the built-in cAdvisor that the kubelet had by mistake, and nothing replaces it",
    ),
];

const NO_TLS: &str = "remove it: nothing is served without TLS since v1.24";
const SERVERS: &[&str] = &["kube-controller-manager", "kube-scheduler"];

/// Programs, flags that they had dropped before the oldest supported release but that guides still have, and the fix.
const LONG_GONE: [(&[&str], &[&str], &str); 9] = [
    (
        &["kube-apiserver"],
        &["address", "insecure-bind-address", "insecure-port", "port"],
        NO_TLS,
    ),
    (
        &["kube-apiserver"],
        &["kubelet-https"],
        "remove it: kubelets are only asked over TLS since v1.22",
    ),
    (
        &["kube-apiserver"],
        &["service-account-api-audiences"],
        "write api-audiences instead, its only name since v1.25",
    ),
    (SERVERS, &["port"], NO_TLS),
    (
        SERVERS,
        &["address"],
        "write bind-address instead, or remove it: nothing is served without TLS since v1.24",
    ),
    (
        &["kube-controller-manager"],
        &["pod-eviction-timeout"],
        "remove it: since v1.27, the API server's default-not-ready-toleration-seconds and default-unreachable-toleration-seconds take its place",
    ),
    (
        &["kubelet"],
        &["cni-bin-dir", "cni-conf-dir", "network-plugin"],
        "remove it: only the container runtime sets up the network of pods since v1.24",
    ),
    (
        &["kubelet"],
        &["container-runtime"],
        "remove it: every runtime is a remote one since v1.24, and criSocket names it",
    ),
    (
        &[
            "kube-apiserver",
            "kube-controller-manager",
            "kube-scheduler",
            "kubelet",
        ],
        &["alsologtostderr", "log-dir", "log-file", "logtostderr"],
        "remove it: logs only go to standard error since v1.26",
    ),
];

/// The fix for a flag that no supported release has, if it is a well-known old one.
pub(super) fn long_gone(program: &str, name: &str) -> Option<&'static str> {
    let mut entries = LONG_GONE.iter();
    let entry = entries.find(|(of, names, _)| of.contains(&program) && names.contains(&name));
    entry.map(|(_, _, fix)| *fix)
}

/// The fix for a dropped name. `locked` is the value that a feature gate was locked to in the last release that had it.
pub(super) fn advice(program: &str, name: &str, locked: Option<bool>) -> Option<&'static str> {
    let mut entries = ADVICE.iter();
    let entry = entries.find(|(of, names, _)| *of == program && names.contains(&name));
    entry.map(|(_, _, fix)| *fix).or(match locked {
        Some(true) => Some("remove it: the feature is always on"),
        Some(false) => Some("remove it: the feature is always off"),
        None => None,
    })
}
