//! The rules of the API's validation that patches are likely to break. A kubelet ignores a static pod that breaks one.

use serde_json::Value;

use self::Rule::{Between, OneOf, Other};
use super::pod_spec::{HANDLERS, distinct};
use super::quantity::thousandths;
use crate::domain::{dns_subdomain, is_label_value, is_qualified_name, show, untrusted};

/// What a field may be. An empty text stands for the default, and passes.
enum Rule {
    OneOf(&'static [&'static str]),
    /// Both bounds are inclusive.
    Between(i64, i64),
    /// Returns what is wrong and the fix, which follow the field's path.
    Other(fn(&Value) -> Option<String>),
}

/// Rules by the path of their field. `*` stands for each element of a list.
type Rules = &'static [(&'static str, Rule)];

const PORT: Rule = Between(1, 65_535);
const NOT_NEGATIVE: Rule = Between(0, 2_147_483_647);
const RESTART_POLICY: Rule = OneOf(&["Always", "OnFailure", "Never"]);
const SECCOMP_TYPE: Rule = OneOf(&["RuntimeDefault", "Localhost", "Unconfined"]);
const HOST_PATH_TYPES: &[&str] = &[
    "DirectoryOrCreate",
    "Directory",
    "FileOrCreate",
    "File",
    "Socket",
    "CharDevice",
    "BlockDevice",
];

const POD: Rules = &[
    ("metadata.labels", Other(labels)),
    ("metadata.annotations", Other(annotations)),
    ("spec", Other(name_servers)),
    ("spec", Other(host_ports)),
    (
        "spec.dnsPolicy",
        OneOf(&["ClusterFirst", "ClusterFirstWithHostNet", "Default", "None"]),
    ),
    ("spec.nodeSelector", Other(labels)),
    ("spec.resources", Other(resources)),
    ("spec.restartPolicy", RESTART_POLICY),
    ("spec.securityContext.seccompProfile.type", SECCOMP_TYPE),
    (
        "spec.tolerations.*.effect",
        OneOf(&["NoSchedule", "PreferNoSchedule", "NoExecute"]),
    ),
    (
        "spec.tolerations.*.operator",
        OneOf(&["Equal", "Exists", "Lt", "Gt"]),
    ),
    ("spec.tolerations.*", Other(toleration)),
    ("spec.volumes.*.name", Other(dns_label)),
    ("spec.volumes.*.hostPath.type", OneOf(HOST_PATH_TYPES)),
    ("spec.containers.*", Other(container)),
    ("spec.initContainers.*", Other(container)),
];

const CONTAINER: Rules = &[
    ("name", Other(dns_label)),
    (
        "imagePullPolicy",
        OneOf(&["Always", "IfNotPresent", "Never"]),
    ),
    ("ports", Other(port_names)),
    ("ports.*.containerPort", PORT),
    ("ports.*.hostPort", PORT),
    ("ports.*.name", Other(port_name)),
    ("ports.*.protocol", OneOf(&["TCP", "UDP", "SCTP"])),
    ("resources", Other(resources)),
    ("restartPolicy", RESTART_POLICY),
    ("securityContext.seccompProfile.type", SECCOMP_TYPE),
    (
        "terminationMessagePolicy",
        OneOf(&["File", "FallbackToLogsOnError"]),
    ),
    (
        "volumeMounts.*.mountPropagation",
        OneOf(&["None", "HostToContainer", "Bidirectional"]),
    ),
    ("volumeMounts.*.subPath", Other(sub_path)),
    ("livenessProbe.successThreshold", Other(one_success)),
    ("startupProbe.successThreshold", Other(one_success)),
    ("livenessProbe", Other(probe)),
    ("readinessProbe", Other(probe)),
    ("startupProbe", Other(probe)),
];

const PROBE: Rules = &[
    ("failureThreshold", NOT_NEGATIVE),
    ("initialDelaySeconds", NOT_NEGATIVE),
    ("periodSeconds", NOT_NEGATIVE),
    ("successThreshold", NOT_NEGATIVE),
    ("timeoutSeconds", NOT_NEGATIVE),
    ("grpc.port", PORT),
    ("httpGet.port", Other(port_name)),
    ("httpGet.port", PORT),
    ("httpGet.scheme", OneOf(&["HTTP", "HTTPS"])),
    ("tcpSocket.port", Other(port_name)),
    ("tcpSocket.port", PORT),
];

/// Checks a pod or a template of pods, whose spec is normalized.
///
/// # Errors
/// The first field that is wrong, its value, and the fix.
pub(super) fn validate(pod: &Value) -> Result<(), String> {
    match broken(POD, pod) {
        None => Ok(()),
        Some(fault) => Err(fault.trim_start_matches('.').to_owned()),
    }
}

/// The first fault below `value`, after the path that leads to it.
fn broken(rules: Rules, value: &Value) -> Option<String> {
    rules
        .iter()
        .find_map(|(path, rule)| below(value, path, rule))
}

fn below(value: &Value, path: &str, rule: &Rule) -> Option<String> {
    let (step, rest) = path.split_once('.').unwrap_or((path, ""));
    match step {
        "" => rule.fault(value),
        "*" => elements(value).enumerate().find_map(|(index, element)| {
            let fault = below(element, rest, rule)?;
            // A merge moves elements, so that the index may not be that in the patch.
            let name = element["name"].as_str().map(|name| untrusted(name, 80));
            Some(format!(
                "[{}]{fault}",
                name.unwrap_or_else(|| index.to_string())
            ))
        }),
        field => below(value.get(field)?, rest, rule).map(|fault| format!(".{field}{fault}")),
    }
}

impl Rule {
    fn fault(&self, value: &Value) -> Option<String> {
        match self {
            OneOf(known) => {
                let given = text(value).filter(|given| !known.contains(given))?;
                Some(format!(
                    " is {}; write one of {}",
                    show(given),
                    known.join(", ")
                ))
            }
            Between(least, most) => {
                let given = value
                    .as_i64()
                    .filter(|given| given < least || given > most)?;
                Some(format!(" is {given}; give a value of {least} to {most}"))
            }
            Other(fault) => fault(value),
        }
    }
}

fn text(value: &Value) -> Option<&str> {
    value.as_str().filter(|text| !text.is_empty())
}

fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn container(value: &Value) -> Option<String> {
    broken(CONTAINER, value)
}

fn probe(value: &Value) -> Option<String> {
    if HANDLERS.iter().all(|handler| value[*handler].is_null()) {
        return Some(format!(
            " has none of {}; add one, or set the probe to null",
            HANDLERS.join(", ")
        ));
    }
    broken(PROBE, value)
}

fn one_success(value: &Value) -> Option<String> {
    let given = value.as_i64().filter(|given| *given > 1)?;
    Some(format!(
        " is {given}, but only readinessProbe may have more than 1; remove it"
    ))
}

fn is_dns_label(name: &str) -> bool {
    name.len() <= 63 && !name.contains('.') && dns_subdomain(name).is_ok()
}

fn dns_label(value: &Value) -> Option<String> {
    let name = text(value).filter(|name| !is_dns_label(name))?;
    Some(format!(
        " is {}; write at most 63 lower-case letters and digits, with - between them",
        show(name)
    ))
}

fn port_name(value: &Value) -> Option<String> {
    let name = text(value)?;
    let has_letter = name.contains(|c: char| c.is_ascii_lowercase());
    if name.len() <= 15 && has_letter && !name.contains("--") && is_dns_label(name) {
        return None;
    }
    let fix = match name.parse::<u16>() {
        Ok(_) => "a name needs a letter, and a number no quotes",
        Err(_) => "write at most 15 lower-case letters and digits, with single - between them",
    };
    Some(format!(
        " is {}, which is no name of a port; {fix}",
        show(name)
    ))
}

fn port_names(ports: &Value) -> Option<String> {
    distinct(
        ": name",
        elements(ports).filter_map(|port| text(&port["name"])),
    )
    .err()
}

fn host_ports(spec: &Value) -> Option<String> {
    if spec["hostNetwork"] != true {
        return None;
    }
    let mut ports = elements(&spec["containers"]).flat_map(|one| elements(&one["ports"]));
    ports.find_map(|port| {
        let (host, own) = (port.get("hostPort")?, &port["containerPort"]);
        (host != own).then(|| format!(" has hostPort {host} for containerPort {own}, but hostNetwork maps no ports; remove hostPort"))
    })
}

fn name_servers(spec: &Value) -> Option<String> {
    let lacks = spec["dnsPolicy"] == "None" && spec["dnsConfig"]["nameservers"][0].is_null();
    lacks.then(|| ".dnsPolicy is None, which needs dnsConfig.nameservers; add them".to_owned())
}

fn sub_path(value: &Value) -> Option<String> {
    let leaves = |path: &&str| path.starts_with('/') || path.split('/').any(|part| part == "..");
    let path = text(value).filter(leaves)?;
    Some(format!(
        " is {}; write a path within the volume, without / in front and without ..",
        show(path)
    ))
}

fn toleration(value: &Value) -> Option<String> {
    let exists = value["operator"] == "Exists";
    let fault = match (text(&value["key"]), text(&value["value"])) {
        (None, _) if !exists => " has no key; add one, or set operator to Exists",
        (_, Some(_)) if exists => " has a value, and operator is Exists; remove one of the two",
        _ => return None,
    };
    Some(fault.to_owned())
}

fn wrong_key(key: &str) -> String {
    format!(
        " has the key {}; write at most 63 letters and digits, with - _ . between them, after an optional domain and /",
        show(key)
    )
}

fn labels(value: &Value) -> Option<String> {
    value.as_object()?.iter().find_map(|(key, given)| {
        if !is_qualified_name(key) {
            return Some(wrong_key(key));
        }
        let given = text(given).filter(|given| !is_label_value(given))?;
        Some(format!(
            "[{key}] is {}; write at most 63 letters and digits, with - _ . between them",
            show(given)
        ))
    })
}

/// Unlike that of a label, the domain in the key of an annotation may have capitals.
fn annotations(value: &Value) -> Option<String> {
    let mut keys = value.as_object()?.keys();
    let key = keys.find(|key| !is_qualified_name(&key.to_lowercase()))?;
    Some(wrong_key(key))
}

fn resources(value: &Value) -> Option<String> {
    let (requests, limits) = (&value["requests"], &value["limits"]);
    let is_known = |name: &str| {
        let is_usual = ["cpu", "memory", "ephemeral-storage"].contains(&name);
        is_usual || name.starts_with("hugepages-") || name.contains('/')
    };
    let mut amounts = [requests, limits]
        .into_iter()
        .filter_map(Value::as_object)
        .flatten();
    if let Some((name, _)) = amounts.find(|(name, _)| !is_known(name)) {
        return Some(format!(
            " has {}, which is no resource; write cpu, memory or ephemeral-storage",
            show(name)
        ));
    }
    requests.as_object()?.iter().find_map(|(name, request)| {
        let (request, limit) = (request.as_str()?, limits[name].as_str()?);
        (thousandths(request)? > thousandths(limit)?).then(|| {
            format!(
                " limits {} to {limit}, which is less than the request of {request}; raise the limit, or lower the request",
                show(name)
            )
        })
    })
}
