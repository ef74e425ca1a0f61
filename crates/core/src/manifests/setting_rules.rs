//! Settings of the right type with which a kubelet or kube-proxy does not start.
//!
//! Each rule holds in every supported release, whatever its feature gates are. What depends on a gate or on the machine is
//! not here: a wrong refusal is worse than a missing one. `tests/oracles/setting_rules.rs` asks the real programs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;

use super::ArgOwner;
use super::faults::Fault;
use super::flag_texts::{lacks_http2, unfit_text};
use super::settings::{Settings, is_zero};
use crate::domain::show;
use crate::versions::field_range;

/// A field that takes only some texts, and these.
type Choice = (&'static str, &'static [&'static str]);

#[rustfmt::skip]
const KUBELET_CHOICES: &[Choice] = &[
    ("authorization.mode", &["Webhook", "AlwaysAllow"]),
    ("configMapAndSecretChangeDetectionStrategy", &["Watch", "Cache", "Get"]),
    ("cpuManagerPolicy", &["none", "static"]),
    ("hairpinMode", &["promiscuous-bridge", "hairpin-veth", "none"]),
    ("memoryManagerPolicy", &["None", "Static"]),
    ("memorySwap.swapBehavior", &["NoSwap", "LimitedSwap"]),
    ("topologyManagerPolicy", &["none", "best-effort", "restricted", "single-numa-node"]),
    ("topologyManagerScope", &["container", "pod"]),
];

#[rustfmt::skip]
const PROXY_CHOICES: &[Choice] = &[
    ("detectLocalMode", &["ClusterCIDR", "NodeCIDR", "BridgeInterface", "InterfaceNamePrefix"]),
    ("mode", &["iptables", "ipvs", "nftables"]),
];

/// Durations of the kubelet: the milliseconds that it refuses below and above, and what to write.
#[rustfmt::skip]
const DURATIONS: [(&str, u128, u128, &str); 3] = [
    ("containerLogMonitorInterval", 3_000, u128::MAX, "3s or more"),
    ("cpuCFSQuotaPeriod", 1, 1_000, "1ms to 1s"),
    ("crashLoopBackOff.maxContainerRestartPeriod", 1_000, 300_000, "1s to 5m"),
];

const ENFORCED: &str = "enforceNodeAllocatable";

const ENFORCEMENTS: &[&str] = &[
    "pods",
    "system-reserved",
    "system-reserved-compressible",
    "kube-reserved",
    "kube-reserved-compressible",
    "none",
];

const RESOURCES: &[&str] = &["cpu", "memory", "ephemeral-storage", "pid"];

const SIGNALS: &[&str] = &[
    "memory.available",
    "allocatableMemory.available",
    "nodefs.available",
    "nodefs.inodesFree",
    "imagefs.available",
    "imagefs.inodesFree",
    "containerfs.available",
    "containerfs.inodesFree",
    "pid.available",
];

/// Mappings of the kubelet, and the keys that they may have.
const KEYS: [Choice; 6] = [
    ("evictionHard", SIGNALS),
    ("evictionMinimumReclaim", SIGNALS),
    ("evictionSoft", SIGNALS),
    ("evictionSoftGracePeriod", SIGNALS),
    ("kubeReserved", RESOURCES),
    ("systemReserved", RESOURCES),
];

/// A rule between two fields.
struct Rule {
    /// The message: a field, the words between, and the other field.
    says: [&'static str; 3],
    /// Gets the names of both fields.
    is_broken: fn(&Settings<'_>, &str, &str) -> bool,
    fix: &'static str,
}

const SET_THE_SECOND: &str = "set the second, or remove the first";
const KEEP_ONE: &str = "keep one of the two";
const LOWER_THE_FIRST: &str = "lower the first, or raise the second";

#[rustfmt::skip]
const KUBELET_RULES: &[Rule] = &[
    Rule {
        says: ["imageGCLowThresholdPercent", "is not below", "imageGCHighThresholdPercent"],
        is_broken: |settings, low, high| {
            // A value out of range has its own message.
            let percent = |field: &str| settings.get(field).as_f64().filter(|n| (0.0..=100.0).contains(n));
            percent(low).zip(percent(high)).is_some_and(|(low, high)| low >= high)
        },
        fix: LOWER_THE_FIRST,
    },
    Rule {
        says: ["imageMinimumGCAge", "is not below", "imageMaximumGCAge"],
        is_broken: |settings, least, most| {
            let ages = settings.duration(least).zip(settings.duration(most));
            ages.is_some_and(|(least, most)| !most.is_zero() && least >= most)
        },
        fix: LOWER_THE_FIRST,
    },
    Rule {
        says: ["shutdownGracePeriodCriticalPods", "is longer than", "shutdownGracePeriod"],
        is_broken: is_longer,
        fix: "the second includes the first: raise it",
    },
    Rule {
        says: ["shutdownGracePeriodByPodPriority", "cannot stand beside", "shutdownGracePeriod"],
        is_broken: |settings, list, period| settings.has(list) && !is_zero(settings.text(period)),
        fix: KEEP_ONE,
    },
    Rule {
        says: ["maxParallelImagePulls", "cannot stand beside", "serializeImagePulls"],
        is_broken: |settings, count, serial| {
            settings.is(serial, true) && settings.get(count).as_f64().is_some_and(|count| count > 1.0)
        },
        fix: KEEP_ONE,
    },
    Rule {
        says: ["enableSystemLogQuery", "needs", "enableSystemLogHandler"],
        is_broken: |settings, query, handler| settings.is(query, true) && settings.is(handler, false),
        fix: "set the second to true, or remove the first",
    },
    Rule {
        says: ["systemCgroups", "needs", "cgroupRoot"],
        is_broken: |settings, one, other| settings.has(one) && !settings.has(other),
        fix: "set the second, for example to /, or remove the first",
    },
    Rule {
        says: ["reservedSystemCPUs", "cannot stand beside", "systemReservedCgroup"],
        is_broken: has_both,
        fix: KEEP_ONE,
    },
    Rule {
        says: ["reservedSystemCPUs", "cannot stand beside", "kubeReservedCgroup"],
        is_broken: has_both,
        fix: KEEP_ONE,
    },
    Rule {
        says: [ENFORCED, "needs", "systemReservedCgroup"],
        is_broken: |settings, _, cgroup| enforces(settings, "system-reserved") && !settings.has(cgroup),
        fix: "name that cgroup, or do not enforce system-reserved",
    },
    Rule {
        says: [ENFORCED, "needs", "kubeReservedCgroup"],
        is_broken: |settings, _, cgroup| enforces(settings, "kube-reserved") && !settings.has(cgroup),
        fix: "name that cgroup, or do not enforce kube-reserved",
    },
    Rule {
        says: [ENFORCED, "needs", "cgroupsPerQOS"],
        is_broken: |settings, list, cgroups| {
            settings.is(cgroups, false) && settings.list(list).iter().any(|entry| *entry != "none")
        },
        fix: "set the second to true, or the first to [none]",
    },
    Rule {
        says: ["cpuManagerPolicy", "needs CPUs for the system, such as", "reservedSystemCPUs"],
        is_broken: |settings, policy, cpus| {
            settings.text(policy) == "static" && !settings.has(cpus) && !reserves_cpu(settings)
        },
        fix: "set the second, or cpu in kubeReserved or systemReserved",
    },
    Rule {
        says: ["memoryManagerPolicy", "needs", "reservedMemory"],
        is_broken: |settings, policy, memory| settings.text(policy) == "Static" && !settings.has(memory),
        fix: SET_THE_SECOND,
    },
];

#[rustfmt::skip]
const PROXY_RULES: &[Rule] = &[
    Rule {
        says: ["iptables.minSyncPeriod", "is longer than", "iptables.syncPeriod"],
        is_broken: |settings, least, usual| {
            matches!(settings.text("mode"), "" | "iptables") && is_longer(settings, least, usual)
        },
        fix: LOWER_THE_FIRST,
    },
    Rule {
        says: ["ipvs.minSyncPeriod", "is longer than", "ipvs.syncPeriod"],
        is_broken: |settings, least, usual| settings.text("mode") == "ipvs" && is_longer(settings, least, usual),
        fix: LOWER_THE_FIRST,
    },
    Rule {
        says: ["nftables.minSyncPeriod", "is longer than", "nftables.syncPeriod"],
        is_broken: |settings, least, usual| settings.text("mode") == "nftables" && is_longer(settings, least, usual),
        fix: LOWER_THE_FIRST,
    },
    Rule {
        says: ["detectLocalMode", "needs", "detectLocal.bridgeInterface"],
        is_broken: |settings, mode, name| settings.text(mode) == "BridgeInterface" && !settings.has(name),
        fix: SET_THE_SECOND,
    },
    Rule {
        says: ["detectLocalMode", "needs", "detectLocal.interfaceNamePrefix"],
        is_broken: |settings, mode, name| settings.text(mode) == "InterfaceNamePrefix" && !settings.has(name),
        fix: SET_THE_SECOND,
    },
];

fn has_both(settings: &Settings<'_>, one: &str, other: &str) -> bool {
    settings.has(one) && settings.has(other)
}

fn is_longer(settings: &Settings<'_>, one: &str, other: &str) -> bool {
    let both = settings.duration(one).zip(settings.duration(other));
    both.is_some_and(|(one, other)| one > other)
}

/// Whether the kubelet enforces a reservation, in full or only its CPU.
fn enforces(settings: &Settings<'_>, reservation: &str) -> bool {
    let list = settings.list(ENFORCED);
    list.iter().any(|entry| entry.starts_with(reservation))
}

fn reserves_cpu(settings: &Settings<'_>) -> bool {
    let cpu = |field: &str| settings.get(field)["cpu"].as_str().unwrap_or_default();
    !is_zero(cpu("kubeReserved")) || !is_zero(cpu("systemReserved"))
}

/// Why a kubelet does not start with these settings.
pub(super) fn kubelet_faults(settings: &Settings<'_>) -> Vec<Fault> {
    let mut faults = flags_out_of_range(settings);
    faults.extend(broken(settings, KUBELET_CHOICES, KUBELET_RULES));
    for (field, least, most, wanted) in DURATIONS {
        let given = settings.duration(field).filter(|_| settings.has(field));
        let millis = given.as_ref().map(Duration::as_millis);
        if millis.is_some_and(|millis| !(least..=most).contains(&millis)) {
            let fix = format!("write {wanted}");
            faults.push(fault(settings, field, "is out of range", &fix));
        }
    }
    for (field, keys) in KEYS {
        let mut entries = settings.entries(field).into_iter();
        if let Some((key, _)) = entries.find(|(key, _)| !keys.contains(key)) {
            let what = format!("has the unknown key {}", show(key));
            faults.push(fault(settings, field, &what, &one_of(keys)));
        }
    }
    faults.extend(soft_eviction_without_period(settings));
    faults.extend(wrong_enforcement(settings));
    faults.extend(wrong_tls(settings));
    if settings.is("runOnce", true) {
        let what = "is a mode that kubelets no longer have";
        faults.push(fault(settings, "runOnce", what, "remove it"));
    }
    faults
}

/// Why kube-proxy does not start with these fields in its configuration.
pub(crate) fn kube_proxy_faults(config: &BTreeMap<String, Value>) -> Vec<Fault> {
    let file: Value = config.clone().into_iter().collect();
    let settings = Settings {
        file: &file,
        overrides: &[],
    };
    broken(&settings, PROXY_CHOICES, PROXY_RULES)
}

fn broken(settings: &Settings<'_>, choices: &[Choice], rules: &[Rule]) -> Vec<Fault> {
    let mut faults = Vec::new();
    for &(field, texts) in choices {
        let text = settings.text(field);
        // Only in a file does an empty text stand for the default.
        let is_given = !text.is_empty() || settings.flag(field).is_some();
        if is_given && !texts.contains(&text) {
            faults.push(fault(settings, field, "is unknown", &one_of(texts)));
        }
    }
    for rule in rules {
        let [one, words, other] = rule.says;
        if (rule.is_broken)(settings, one, other) {
            let what = format!("{words} {}", settings.describe(other));
            faults.push(fault(settings, one, &what, rule.fix));
        }
    }
    faults
}

/// Numbers in the file are checked together with their types.
fn flags_out_of_range(settings: &Settings<'_>) -> Vec<Fault> {
    let layers = settings.overrides.iter();
    let fields: BTreeSet<&str> = layers.flat_map(|layer| layer.keys().copied()).collect();
    let faults = fields.into_iter().filter_map(|field| {
        let (least, most) = field_range(field)?;
        // Only in a file does port 0 stand for the default.
        let least = if field == "port" { 1 } else { least };
        let fits = (least..=most).contains(&settings.get(field).as_i64()?);
        let fix = format!("give a value of {least} to {most}");
        (!fits).then(|| fault(settings, field, "is out of range", &fix))
    });
    faults.collect()
}

fn soft_eviction_without_period(settings: &Settings<'_>) -> Option<Fault> {
    let periods = settings.get("evictionSoftGracePeriod");
    let mut thresholds = settings.entries("evictionSoft").into_iter();
    // The kubelet ignores these two thresholds.
    let (signal, _) = thresholds.find(|&(signal, threshold)| {
        !matches!(threshold, "0%" | "100%") && periods[signal].is_null()
    })?;
    let what = format!("has no grace period for {}", show(signal));
    let fix = "give it one in evictionSoftGracePeriod, such as 1m30s";
    Some(fault(settings, "evictionSoft", &what, fix))
}

fn wrong_enforcement(settings: &Settings<'_>) -> Option<Fault> {
    let list = settings.list(ENFORCED);
    if let Some(entry) = list.iter().find(|entry| !ENFORCEMENTS.contains(entry)) {
        let what = format!("has the unknown entry {}", show(entry));
        return Some(fault(settings, ENFORCED, &what, &one_of(ENFORCEMENTS)));
    }
    if list.len() > 1 && list.contains(&"none") {
        let what = "has none beside other entries";
        let fix = "remove none, or the others";
        return Some(fault(settings, ENFORCED, what, fix));
    }
    let mut seen = BTreeSet::new();
    let mut subjects = list
        .iter()
        .map(|entry| entry.trim_end_matches("-compressible"));
    let twice = subjects.find(|subject| !seen.insert(*subject))?;
    let what = format!("has two entries for {twice}");
    Some(fault(settings, ENFORCED, &what, KEEP_ONE))
}

/// Unknown names in arguments are reported with the other values of flags.
fn wrong_tls(settings: &Settings<'_>) -> Option<Fault> {
    let (version, field) = (settings.text("tlsMinVersion"), "tlsCipherSuites");
    let suites = settings.list(field);
    for (field, flag, value) in [
        ("tlsMinVersion", "tls-min-version", version),
        (field, "tls-cipher-suites", &suites.join(",")),
    ] {
        if let Some(unfit) = unfit_text(ArgOwner::Kubelet, 0, flag, value) {
            return settings.flag(field).is_none().then(|| unfit.of(field));
        }
    }
    let (what, fix) = lacks_http2(&suites).filter(|_| version != "VersionTLS13")?;
    Some(fault(settings, field, what, &fix))
}

fn one_of(texts: &[&str]) -> String {
    format!("write one of {}", texts.join(", "))
}

fn fault(settings: &Settings<'_>, field: &str, what: &str, fix: &str) -> Fault {
    Fault::new("", format!("{} {what}", settings.describe(field)), fix)
}
