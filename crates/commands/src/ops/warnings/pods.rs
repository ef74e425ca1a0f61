//! Warnings about rendered static pods. Another image, or the rest of the machine, may make such a pod work.

use seedbed_core::domain::{elements, show};
use seedbed_core::machine::{MachineSpec, STATIC_PODS};
use seedbed_core::yaml;
use serde_json::Value;

/// Each component, and the port at which it answers probes unless an argument names another.
const COMPONENTS: [(&str, u64); 4] = [
    ("etcd", 2381),
    ("kube-apiserver", 6443),
    ("kube-controller-manager", 10257),
    ("kube-scheduler", 10259),
];

/// The warnings about the components on one machine.
pub(crate) fn warnings(machine: &MachineSpec) -> Vec<String> {
    let mut found = Vec::new();
    for (name, port) in COMPONENTS {
        let pod = manifest(machine, name).unwrap_or_default();
        let spec = &pod["spec"];
        let Some(own) = elements(&spec["containers"]).find(|one| one["name"] == name) else {
            continue;
        };
        let of_patches = [user(spec, own), node_selector(spec), probe(spec, own, port)];
        for warning in of_patches.into_iter().flatten() {
            found.push(format!("patches of {name}: {warning}"));
        }
    }
    found
}

fn manifest(machine: &MachineSpec, name: &str) -> Option<Value> {
    let path = format!("{STATIC_PODS}/{name}.yaml");
    let file = machine.files.iter().find(|file| file.path == path)?;
    let text = std::str::from_utf8(&file.content).ok()?;
    yaml::documents(text, yaml::bounded()).ok()?.pop()
}

/// The command line.
fn words(container: &Value) -> impl Iterator<Item = &str> {
    let words = elements(&container["command"]).chain(elements(&container["args"]));
    words.filter_map(Value::as_str)
}

fn user(spec: &Value, container: &Value) -> Option<String> {
    // The container's settings take precedence.
    let (own, shared) = (&container["securityContext"], &spec["securityContext"]);
    let id = own["runAsUser"].as_u64().or(shared["runAsUser"].as_u64());
    let non_root = own["runAsNonRoot"]
        .as_bool()
        .or(shared["runAsNonRoot"].as_bool());
    match id {
        Some(id) if id != 0 => Some(format!(
            "runAsUser is {id}, but only root can read the keys that Seedbed writes; unless your commands give them to \
             this user, remove it"
        )),
        _ if non_root == Some(true) => Some(
            "runAsNonRoot is true, so the kubelet does not start the usual image, which runs as root; unless your image \
             has another user who can read the keys, remove it"
                .to_owned(),
        ),
        _ => None,
    }
}

fn node_selector(spec: &Value) -> Option<String> {
    let mut labels = spec["nodeSelector"].as_object()?.iter();
    let (key, _) = labels.find(|&(key, value)| key != "kubernetes.io/os" || *value != "linux")?;
    Some(format!(
        "nodeSelector has {}, and a kubelet rejects a static pod that does not match its Node; unless the kubelet sets \
         this label itself, as with node-labels, remove it",
        show(key)
    ))
}

/// A probe at a port that no argument names. A program outside of the pod may answer, because it is in the host's network.
fn probe(spec: &Value, container: &Value, default_port: u64) -> Option<String> {
    let all = elements(&spec["containers"]).chain(elements(&spec["initContainers"]));
    if all.count() > 1 || words(container).any(|word| word.contains("$(")) {
        return None;
    }
    let is_moved = words(container).any(|word| word.starts_with("--secure-port"));
    let is_named = |port: u64| {
        let mut numbers = words(container).flat_map(|word| word.split(['=', ':', ',', '/']));
        numbers.any(|number| number.parse::<u64>().ok() == Some(port))
    };
    let probes = ["livenessProbe", "readinessProbe", "startupProbe"];
    probes.into_iter().find_map(|probe| {
        let mut handlers = ["httpGet", "tcpSocket", "grpc"].into_iter();
        let given = handlers.find_map(|handler| container[probe][handler].get("port"))?;
        let by_name = elements(&container["ports"]).find(|port| port["name"] == *given);
        let port = by_name.map_or(given, |port| &port["containerPort"]).as_u64()?;
        let is_served = is_named(port) || (port == default_port && !is_moved);
        (!is_served).then(|| {
            format!(
                "{probe} asks at port {port}, where nothing of the pod listens; unless another program of the machine \
                 answers there, correct the port"
            )
        })
    })
}
