//! The settings that a kubelet or kube-proxy ends up with: its own defaults, then its file, then its arguments.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use serde_json::{Value, json};

use super::args::kubelet_value;
use super::flag_values::{pairs, whole};
use super::parse_go_bool;
use crate::crd::Arg;
use crate::domain::{elements, parse_go_duration, untrusted};
use crate::versions::ArgumentOrder;

/// The programs' own defaults that rules depend on. They are the same in all supported releases.
static DEFAULTS: LazyLock<Value> = LazyLock::new(|| {
    json!({
        "enforceNodeAllocatable": ["pods"],
        "imageGCHighThresholdPercent": 85,
        "imageGCLowThresholdPercent": 80,
        "imageMinimumGCAge": "2m",
        "iptables": {"minSyncPeriod": "1s", "syncPeriod": "30s"},
        "ipvs": {"syncPeriod": "30s"},
        "nftables": {"minSyncPeriod": "1s", "syncPeriod": "30s"},
    })
});

/// How a flag writes the value of its field.
#[derive(Clone, Copy)]
enum Form {
    Bool,
    List,
    Number,
    /// A mapping, with this between each key and its value.
    Pairs(char),
    Text,
}

/// Flags of the kubelet, each with the field that it overrides. Only those that a rule reads.
#[rustfmt::skip]
const FLAGS: &[(&str, &str, Form)] = &[
    ("address", "address", Form::Text),
    ("authorization-mode", "authorization.mode", Form::Text),
    ("cgroup-root", "cgroupRoot", Form::Text),
    ("cgroups-per-qos", "cgroupsPerQOS", Form::Bool),
    ("container-log-max-files", "containerLogMaxFiles", Form::Number),
    ("cpu-cfs-quota-period", "cpuCFSQuotaPeriod", Form::Text),
    ("cpu-manager-policy", "cpuManagerPolicy", Form::Text),
    ("enable-server", "enableServer", Form::Bool),
    ("enforce-node-allocatable", "enforceNodeAllocatable", Form::List),
    ("event-burst", "eventBurst", Form::Number),
    ("event-qps", "eventRecordQPS", Form::Number),
    ("eviction-hard", "evictionHard", Form::Pairs('<')),
    ("eviction-minimum-reclaim", "evictionMinimumReclaim", Form::Pairs('=')),
    ("eviction-soft", "evictionSoft", Form::Pairs('<')),
    ("eviction-soft-grace-period", "evictionSoftGracePeriod", Form::Pairs('=')),
    ("hairpin-mode", "hairpinMode", Form::Text),
    ("healthz-bind-address", "healthzBindAddress", Form::Text),
    ("healthz-port", "healthzPort", Form::Number),
    ("image-gc-high-threshold", "imageGCHighThresholdPercent", Form::Number),
    ("image-gc-low-threshold", "imageGCLowThresholdPercent", Form::Number),
    ("kube-api-burst", "kubeAPIBurst", Form::Number),
    ("kube-api-qps", "kubeAPIQPS", Form::Number),
    ("kube-reserved", "kubeReserved", Form::Pairs('=')),
    ("kube-reserved-cgroup", "kubeReservedCgroup", Form::Text),
    ("max-open-files", "maxOpenFiles", Form::Number),
    ("max-pods", "maxPods", Form::Number),
    ("memory-manager-policy", "memoryManagerPolicy", Form::Text),
    ("minimum-image-ttl-duration", "imageMinimumGCAge", Form::Text),
    ("node-status-max-images", "nodeStatusMaxImages", Form::Number),
    ("oom-score-adj", "oomScoreAdj", Form::Number),
    ("pods-per-core", "podsPerCore", Form::Number),
    ("port", "port", Form::Number),
    ("read-only-port", "readOnlyPort", Form::Number),
    ("registry-burst", "registryBurst", Form::Number),
    ("registry-qps", "registryPullQPS", Form::Number),
    ("reserved-cpus", "reservedSystemCPUs", Form::Text),
    ("reserved-memory", "reservedMemory", Form::Text),
    ("runonce", "runOnce", Form::Bool),
    ("serialize-image-pulls", "serializeImagePulls", Form::Bool),
    ("system-cgroups", "systemCgroups", Form::Text),
    ("system-reserved", "systemReserved", Form::Pairs('=')),
    ("system-reserved-cgroup", "systemReservedCgroup", Form::Text),
    ("tls-cipher-suites", "tlsCipherSuites", Form::List),
    ("tls-min-version", "tlsMinVersion", Form::Text),
    ("topology-manager-policy", "topologyManagerPolicy", Form::Text),
    ("topology-manager-scope", "topologyManagerScope", Form::Text),
];

/// Per field that arguments override: the name of the flag, and the value as a file would have it.
pub(super) type Overrides = BTreeMap<&'static str, (&'static str, Value)>;

/// What these arguments of a kubelet override. A repeated flag adds to a list or a mapping, and replaces anything else. A
/// value that the flag does not take becomes null: `known_flags` reports it.
pub(super) fn overrides(args: &[Arg], order: ArgumentOrder) -> Overrides {
    let mut args: Vec<&Arg> = args.iter().collect();
    if order == ArgumentOrder::Sorted {
        args.sort_by(|a, b| a.value.cmp(&b.value));
    }
    let mut found = Overrides::new();
    for arg in args {
        let Some(&(flag, field, form)) = FLAGS.iter().find(|(flag, ..)| *flag == arg.name) else {
            continue;
        };
        let (_, value) = found.entry(field).or_insert((flag, Value::Null));
        let text = kubelet_value(&arg.value).unwrap_or_default();
        match (value, parsed(form, &text)) {
            (Value::Array(list), Value::Array(more)) => list.extend(more),
            (Value::Object(mapping), Value::Object(more)) => mapping.extend(more),
            (value, new) => *value = new,
        }
    }
    found
}

fn parsed(form: Form, text: &str) -> Value {
    match form {
        Form::Bool => parse_go_bool(text).into(),
        Form::List => pairs(text).collect(),
        Form::Number => whole(text)
            .and_then(|number| i32::try_from(number).ok())
            .into(),
        Form::Pairs(between) => pairs(text)
            .filter_map(|pair| pair.split_once(between))
            .map(|(key, value)| (key.trim(), value.trim()))
            .collect(),
        Form::Text => text.into(),
    }
}

/// The settings of one program. A field is named by its path in the file, such as `authorization.mode`.
pub(super) struct Settings<'a> {
    /// Its configuration file.
    pub(super) file: &'a Value,
    /// What its arguments override. Later ones win.
    pub(super) overrides: &'a [&'a Overrides],
}

impl Settings<'_> {
    /// The flag that overrides a field, and its value. No default is applied after a flag.
    pub(super) fn flag(&self, field: &str) -> Option<&(&'static str, Value)> {
        let mut layers = self.overrides.iter().rev();
        layers.find_map(|layer| layer.get(field))
    }

    /// The default of a field that the file leaves out. Go cannot tell a zero duration from a missing one.
    fn defaulted(&self, field: &str) -> Option<&'static Value> {
        let (given, default) = (at(self.file, field), at(&DEFAULTS, field));
        let is_left_out = given.is_null() || given.as_str() == Some("0s");
        (is_left_out && !default.is_null()).then_some(default)
    }

    /// The value that takes effect; null if nothing sets it and no rule needs its default.
    pub(super) fn get(&self, field: &str) -> &Value {
        match (self.flag(field), self.defaulted(field)) {
            (Some((_, value)), _) => value,
            (None, Some(default)) => default,
            (None, None) => at(self.file, field),
        }
    }

    /// The field's text; empty if it has none.
    pub(super) fn text(&self, field: &str) -> &str {
        self.get(field).as_str().unwrap_or_default()
    }

    /// The texts in the field's list.
    pub(super) fn list(&self, field: &str) -> Vec<&str> {
        let entries = elements(self.get(field));
        entries.filter_map(Value::as_str).collect()
    }

    /// The entries of the field's mapping whose values are texts.
    pub(super) fn entries(&self, field: &str) -> Vec<(&str, &str)> {
        let entries = self.get(field).as_object().into_iter().flatten();
        let texts = entries.filter_map(|(key, value)| Some((key.as_str(), value.as_str()?)));
        texts.collect()
    }

    /// Whether the field is set to this value.
    pub(super) fn is(&self, field: &str, wanted: bool) -> bool {
        self.get(field).as_bool() == Some(wanted)
    }

    /// Whether the field has a text or a list that is not empty.
    pub(super) fn has(&self, field: &str) -> bool {
        let list = self.get(field).as_array();
        !self.text(field).is_empty() || list.is_some_and(|list| !list.is_empty())
    }

    /// The field's duration, zero if it has none. `None`: it has a sign, a fraction or a unit below `ms`, and is not judged.
    pub(super) fn duration(&self, field: &str) -> Option<Duration> {
        match self.text(field) {
            text if is_zero(text) => Some(Duration::ZERO),
            text => parse_go_duration(text).ok(),
        }
    }

    /// The field with its value and where that comes from, for a message.
    pub(super) fn describe(&self, field: &str) -> String {
        let value = untrusted(&self.get(field).to_string(), 80);
        match (self.flag(field), self.defaulted(field)) {
            (Some((flag, _)), _) => format!("{field} ({value} by argument {flag})"),
            (None, Some(_)) => format!("{field} ({value} by default)"),
            (None, None) if self.get(field).is_null() => format!("{field} (not set)"),
            (None, None) => format!("{field} ({value})"),
        }
    }
}

/// Whether a duration or a quantity is zero or empty.
pub(super) fn is_zero(text: &str) -> bool {
    !text.bytes().any(|byte| matches!(byte, b'1'..=b'9'))
}

fn at<'a>(file: &'a Value, field: &str) -> &'a Value {
    field.split('.').fold(file, |value, name| &value[name])
}
