//! Files that arguments tell a static pod to write, such as an audit log. Outside a volume, they are lost with the container.

use std::path::{Component, Path};

use serde_json::{Value, json};

use super::ArgOwner;
use crate::domain::elements;

/// A folder that overlaps one of these is never mounted unasked: it would hide the image's program, or let the component write
/// where the machine takes orders from.
const KEPT_APART: [&str; 10] = [
    "/bin",
    "/etc/kubernetes/manifests",
    "/etc/seedbed",
    "/lib",
    "/run",
    "/sys",
    "/usr",
    "/var/lib/kubelet",
    "/var/lib/seedbed",
    "/var/run",
];

/// A file that a component writes outside its volumes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Unmounted {
    pub flag: &'static str,
    pub path: String,
}

impl Unmounted {
    /// The folder of the machine that may be mounted for it.
    fn folder(&self) -> Option<&Path> {
        let path = Path::new(&self.path);
        let is_plain =
            path.is_absolute() && path.components().all(|part| part != Component::ParentDir);
        let folder = path.parent().filter(|_| is_plain)?;
        let overlaps =
            |other: &str| folder.starts_with(other) || Path::new(other).starts_with(folder);
        (!KEPT_APART.into_iter().any(overlaps)).then_some(folder)
    }
}

/// The flags of a component that name files for it to write.
pub(super) fn flags(owner: ArgOwner) -> &'static [&'static str] {
    match owner {
        ArgOwner::ApiServer => &["audit-log-path", "debug-socket-path"],
        ArgOwner::Etcd => &["log-outputs"],
        ArgOwner::ControllerManager | ArgOwner::Scheduler | ArgOwner::Kubelet => &[],
    }
}

/// What the component in this `pod` writes outside its volumes.
pub(super) fn unmounted(pod: &Value, owner: ArgOwner) -> Vec<Unmounted> {
    let mut containers = elements(&pod["spec"]["containers"]);
    let Some(container) = containers.find(|one| one["name"] == owner.program()) else {
        return Vec::new();
    };
    let is_mounted = |path: &str| {
        let mounts = elements(&container["volumeMounts"]);
        let mut places = mounts.filter_map(|mount| mount["mountPath"].as_str());
        // The kubelet takes a relative path to start at the root, which is also the working directory.
        places.any(|place| {
            Path::new("/")
                .join(path)
                .starts_with(Path::new("/").join(place))
        })
    };
    let mut found = Vec::new();
    for flag in flags(owner) {
        let value = last_value(container, owner, flag).unwrap_or_default();
        let paths = value.split(|c| c == ',' && owner == ArgOwner::Etcd);
        let lost = paths.filter(|path| is_file(owner, path) && !is_mounted(path));
        found.extend(lost.map(|path| Unmounted {
            flag,
            path: path.to_owned(),
        }));
    }
    found
}

/// Mounts the machine's folders for what the component writes. Call it after the patches, which may add arguments or volumes.
pub(super) fn mount_folders(pod: &mut Value, owner: ArgOwner) {
    let mut mounted = Vec::new();
    for file in unmounted(pod, owner) {
        let Some(folder) = file.folder().map(Path::to_owned) else {
            continue;
        };
        if mounted.contains(&folder) {
            continue;
        }
        let name = format!("seedbed-{}-{}", file.flag, mounted.len());
        let spec = &mut pod["spec"];
        let source = json!({"path": folder, "type": "DirectoryOrCreate"});
        push(
            &mut spec["volumes"],
            json!({"name": name, "hostPath": source}),
        );
        let containers = spec["containers"].as_array_mut().into_iter().flatten();
        for container in containers.filter(|one| one["name"] == owner.program()) {
            push(
                &mut container["volumeMounts"],
                json!({"name": name, "mountPath": folder}),
            );
        }
        mounted.push(folder);
    }
}

fn push(list: &mut Value, item: Value) {
    match list {
        Value::Array(items) => items.push(item),
        absent => *absent = json!([item]),
    }
}

fn last_value<'a>(container: &'a Value, owner: ArgOwner, flag: &str) -> Option<&'a str> {
    let words = elements(&container["command"]).chain(elements(&container["args"]));
    let given = words.filter_map(|word| word.as_str()?.strip_prefix("--")?.split_once('='));
    let values = given.filter(|(name, _)| owner.flag_name(name) == flag);
    values.last().map(|(_, value)| value)
}

/// Whether a value names a file, and not a stream. Only the kubelet knows what a variable stands for.
fn is_file(owner: ArgOwner, value: &str) -> bool {
    let streams: &[&str] = match owner {
        ArgOwner::Etcd => &["", "default", "stdout", "stderr", "systemd/journal"],
        _ => &["", "-"],
    };
    let is_device = value.starts_with("/dev/") || value.starts_with("/proc/");
    !streams.contains(&value) && !is_device && !value.contains("$(")
}
