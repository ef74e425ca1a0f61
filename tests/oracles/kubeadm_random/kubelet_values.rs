//! Values for those flags of the kubelet that take fewer than their type has.

/// Values with which a kubelet starts, whatever else a random spec has; `None`: any value of the flag's type.
pub fn of(flag: &str) -> Option<&'static [&'static str]> {
    let values: &'static [&'static str] = match flag {
        "authorization-mode" => &["Webhook", "AlwaysAllow"],
        "cgroups-per-qos" => &["true"],
        "container-log-max-files" => &["2", "42"],
        "cpu-cfs-quota-period" => &["100ms"],
        "cpu-manager-policy" | "hairpin-mode" | "topology-manager-policy" => &["none"],
        "enforce-node-allocatable" => &["pods"],
        "eviction-hard" => &["memory.available<5%"],
        "eviction-minimum-reclaim" => &["memory.available=1Mi"],
        "eviction-soft" | "reserved-cpus" | "system-cgroups" => &[""],
        "eviction-soft-grace-period" => &["memory.available=1m"],
        "healthz-port" => &["10248", "0"],
        "image-gc-high-threshold" => &["90", "100"],
        "kube-reserved" | "system-reserved" => &["cpu=100m", "cpu=1,memory=1Gi"],
        "memory-manager-policy" => &["None"],
        "port" => &["10250"],
        "runonce" => &["false"],
        "topology-manager-scope" => &["container", "pod"],
        _ => return None,
    };
    Some(values)
}
