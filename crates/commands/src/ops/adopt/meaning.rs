//! What the files of a machine say, whoever has written them and in which order. Pure.

use seedbed_core::crd::Arg;
use seedbed_core::domain::{elements, show};
use seedbed_core::machine::{KUBELET_CONFIG, KUBELET_FILES, KUBELET_FLAGS, MachinePod};
use seedbed_core::manifests::{MERGE_KEYS, canonical_quantity};
use seedbed_core::yaml;
use serde_json::{Value, json};

/// kubeadm's drop-in for the kubelet's unit where Seedbed has it, and where packages have it.
pub(super) const DROP_IN: &str = KUBELET_FILES[0];
pub(super) const PACKAGED_DROP_IN: &str =
    "/usr/lib/systemd/system/kubelet.service.d/10-kubeadm.conf";

/// Flags of a kubelet that say what other fields say, or that it ignores.
pub(super) const IMPLIED_FLAGS: [&str; 3] = [
    "container-runtime-endpoint",
    "hostname-override",
    "pod-infra-container-image",
];

/// A static pod of kubeadm.
pub(super) struct Pod {
    name: &'static str,
    /// Of its component, without those that only the first start reads.
    pub flags: Vec<Arg>,
    /// All else, with its lists sorted.
    pub rest: Value,
}

impl Pod {
    pub(super) fn new(pod: MachinePod, manifest: &[u8]) -> Self {
        let (name, mut rest, mut flags) = (pod.name(), document(manifest), Vec::new());
        let containers = rest
            .pointer_mut("/spec/containers")
            .and_then(Value::as_array_mut);
        if let Some(own) = containers
            .into_iter()
            .flatten()
            .find(|it| it["name"] == name)
        {
            let (command, args) = (own["command"].take(), own["args"].take());
            let mut words = elements(&command)
                .chain(elements(&args))
                .filter_map(Value::as_str);
            own["command"] = json!([words.next()]);
            flags = self::flags(words);
        }
        flags.retain(|flag| pod != MachinePod::Etcd || !flag.name.starts_with("initial-cluster"));
        tidy(&mut rest, "");
        Self { name, flags, rest }
    }

    pub(super) fn flag(&self, name: &str) -> Option<String> {
        value_of(&self.flags, name)
    }

    /// That of its component.
    pub(super) fn container(&self) -> &Value {
        named(&self.rest["spec"]["containers"], self.name)
    }

    pub(super) fn volume(&self, name: &str) -> &Value {
        named(&self.rest["spec"]["volumes"], name)
    }

    /// Repository and tag of its image.
    pub(super) fn image(&self) -> (&str, &str) {
        let image = self.container()["image"].as_str().unwrap_or_default();
        let image = image.split('@').next().unwrap_or_default();
        let (name, tag) = image.rsplit_once(':').unwrap_or_default();
        (name.rsplit_once('/').unwrap_or_default().0, tag)
    }
}

fn named<'a>(list: &'a Value, name: &str) -> &'a Value {
    let found = elements(list).find(|one| one["name"] == name);
    found.unwrap_or(&Value::Null)
}

/// The object in a YAML file; null if there is none.
pub(super) fn document(text: &[u8]) -> Value {
    let documents = yaml::documents(&String::from_utf8_lossy(text), yaml::bounded());
    let mut documents = documents.into_iter().flatten();
    documents.find(Value::is_object).unwrap_or_default()
}

/// The flags in a command line, which may be `--a=b`, `--a b` or `--a`.
fn flags<'a>(words: impl Iterator<Item = &'a str>) -> Vec<Arg> {
    let (mut words, mut flags) = (words.peekable(), Vec::new());
    while let Some(word) = words.next() {
        let word = word.trim_start_matches('-');
        let (name, value) = word.split_once('=').unwrap_or_else(|| {
            let value = words.next_if(|next| !next.starts_with('-'));
            (word, value.unwrap_or("true"))
        });
        let (name, value) = (name.to_owned(), value.to_owned());
        flags.push(Arg { name, value });
    }
    flags
}

/// The flags in `kubeadm-flags.env`.
pub(super) fn kubelet_flags(file: &[u8]) -> Vec<Arg> {
    let text = String::from_utf8_lossy(file);
    let mut lines = text.lines().rev();
    let line = lines.find_map(|line| line.trim().strip_prefix("KUBELET_KUBEADM_ARGS="));
    let line = line.unwrap_or_default();
    let words =
        serde_json::from_str(line).unwrap_or_else(|_| line.trim_matches(['"', '\'']).to_owned());
    flags(words.split_whitespace())
}

/// A kubelet's configuration without what Go writes for fields that nobody has set.
pub(super) fn kubelet_config(file: &[u8]) -> Value {
    let mut config = document(file);
    tidy(&mut config, "");
    config
}

/// Removes what says nothing, sorts the lists whose order says nothing, and writes quantities in one way. `field` is the name of
/// the field that has this value.
fn tidy(value: &mut Value, field: &str) {
    match value {
        Value::Object(fields) => fields.retain(|name, value| {
            if matches!(field, "limits" | "requests") {
                let text = value
                    .as_str()
                    .map_or_else(|| value.to_string(), str::to_owned);
                *value = canonical_quantity(&text).unwrap_or(text).into();
            }
            tidy(value, name);
            !match value {
                Value::Null => true,
                Value::Bool(is_set) => name == "readOnly" && !*is_set,
                Value::String(text) => text.is_empty() && matches!(&**name, "type" | "value"),
                Value::Array(list) => list.is_empty(),
                Value::Object(fields) => fields.is_empty(),
                Value::Number(_) => false,
            }
        }),
        Value::Array(list) => {
            list.iter_mut().for_each(|element| tidy(element, ""));
            // These run in their order.
            if let Some(key) = merge_key(field).filter(|_| field != "initContainers") {
                list.sort_by_cached_key(|element| element[key].to_string());
            }
        }
        _ => {}
    }
}

/// The field that identifies the elements of a list with this name.
pub(super) fn merge_key(field: &str) -> Option<&'static str> {
    let found = MERGE_KEYS
        .iter()
        .find(|(list, key)| *list == field && !key.is_empty());
    found.map(|(_, key)| *key)
}

/// The value of the last flag with this name.
pub(super) fn value_of(flags: &[Arg], name: &str) -> Option<String> {
    let last = flags.iter().rfind(|flag| flag.name == name);
    last.map(|flag| flag.value.clone())
}

/// The values of all flags with this name, in order.
pub(super) fn values<'a>(flags: &'a [Arg], name: &str) -> Vec<&'a str> {
    let named = flags.iter().filter(|flag| flag.name == name);
    named.map(|flag| &*flag.value).collect()
}

/// Where the file at `path` says something else than the `wanted` one, without any value. `None`: nowhere.
pub fn difference(path: &str, found: &[u8], wanted: &[u8]) -> Option<String> {
    if let Some(pod) = MachinePod::ALL.into_iter().find(|it| it.manifest() == path) {
        let [found, wanted] = [found, wanted].map(|manifest| Pod::new(pod, manifest));
        return other_flag(&found.flags, &wanted.flags)
            .or_else(|| other_field(&found.rest, &wanted.rest));
    }
    match path {
        _ if found.trim_ascii() == wanted.trim_ascii() => None,
        KUBELET_CONFIG | "/var/lib/kubelet/instance-config.yaml" => {
            other_field(&kubelet_config(found), &kubelet_config(wanted))
        }
        KUBELET_FLAGS => {
            let [mut found, mut wanted] = [found, wanted].map(kubelet_flags);
            for flags in [&mut found, &mut wanted] {
                flags.retain(|flag| !IMPLIED_FLAGS.contains(&&*flag.name));
            }
            other_flag(&found, &wanted)
        }
        DROP_IN => {
            // A kubelet that has its certificate does not read that kubeconfig.
            const BOOTSTRAP: &str =
                "--bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf ";
            let [found, wanted] =
                [found, wanted].map(|text| String::from_utf8_lossy(text).replace(BOOTSTRAP, ""));
            let is_other = |line: &str| {
                !line.is_empty() && !line.starts_with('#') && !wanted.lines().any(|own| own == line)
            };
            let other = found.lines().map(str::trim).position(is_other);
            other.map(|index| format!("line {}", index + 1))
        }
        _ => Some("its content".to_owned()),
    }
}

fn other_flag(found: &[Arg], wanted: &[Arg]) -> Option<String> {
    let mut names = found.iter().chain(wanted).map(|flag| &flag.name);
    let other = names.find(|name| values(found, name) != values(wanted, name));
    other.map(|name| format!("flag {}", show(name)))
}

fn other_field(found: &Value, wanted: &Value) -> Option<String> {
    let first = json_patch::diff(wanted, found).0.into_iter().next();
    first.map(|operation| format!("field {}", show(operation.path().as_str())))
}
