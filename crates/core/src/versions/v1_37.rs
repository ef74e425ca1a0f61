//! Kubernetes 1.37.

use super::release::{ArgumentOrder, Minor, Release};

pub(super) const FIRST: Release = Release {
    etcd_tag: "3.7.0-0",
    core_dns_tag: "v1.14.6",
    pause_tag: "3.10.2",
    pause_flag: false,
    argument_order: ArgumentOrder::DefaultsFirst,
    flex_volumes: None,
    kubelet_client_group: None,
    etcd_http_endpoints: true,
    kube_proxy_mode: "iptables",
};

pub(super) const MINOR: Minor = Minor {
    minor: 37,
    newest_patch: 4,
    dropped_resources: &[
        ["podgroups", "v1alpha2", "scheduling.k8s.io"],
        ["workloads", "v1alpha2", "scheduling.k8s.io"],
    ],
    patches: &[(0, FIRST)],
};
