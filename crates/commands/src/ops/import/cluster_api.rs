//! Cluster API's KubeadmControlPlane: kubeadm's configurations, files and commands in one object.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use seedbed_core::crd::{
    ContentSource, KeySelector, MachineConfig, MachineConfigFormat, MachineFileSpec,
};
use seedbed_core::domain::show;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::documents::{CLUSTER, CONTROL_PLANE, Document, only};
use super::error::ImportError;

/// Fields of a Cluster, and where its controllers put them in the ClusterConfiguration.
const RANGES: [(&str, &str); 2] = [("pods", "podSubnet"), ("services", "serviceSubnet")];

/// What is left of a spec without kubeadm's configurations.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    version: Option<String>,
    replicas: Option<u8>,
    kubeadm_config_spec: ConfigSpec,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct ConfigSpec {
    files: Vec<File>,
    pre_kubeadm_commands: Option<Vec<String>>,
    post_kubeadm_commands: Option<Vec<String>>,
    format: Option<String>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct File {
    path: String,
    owner: Option<String>,
    permissions: Option<String>,
    encoding: Option<String>,
    append: bool,
    content: Option<String>,
    content_from: Option<FileSource>,
}

#[derive(Deserialize, Serialize)]
struct FileSource {
    secret: KeySelector,
}

/// Adds the configurations that Cluster API gives kubeadm for the KubeadmControlPlane among `documents`, if there is one: a
/// JoinConfiguration for each replica but the first. Returns its files and commands.
pub(super) fn unpack(
    documents: &mut Vec<Document>,
    notes: &mut Vec<String>,
) -> Result<Option<MachineConfig>, ImportError> {
    let Some(whole) = only(documents, CONTROL_PLANE)? else {
        return Ok(None);
    };
    let mut rest = Document {
        place: whole.place.clone(),
        kind: CONTROL_PLANE,
        fields: whole.fields["spec"].clone(),
    };
    let mut take = |name: &str| {
        let parent = rest
            .fields
            .get_mut("kubeadmConfigSpec")
            .and_then(Value::as_object_mut);
        let mut part = parent
            .and_then(|parent| parent.remove(name))
            .unwrap_or_else(|| json!({}));
        as_v1beta4(&mut part);
        part
    };
    let [mut cluster, mut init, mut join] = [
        "clusterConfiguration",
        "initConfiguration",
        "joinConfiguration",
    ]
    .map(&mut take);
    let spec: Spec = rest.read(notes)?;
    fill(&mut cluster, &["kubernetesVersion"], json!(spec.version));
    match only(documents, CLUSTER)? {
        Some(found) => {
            of_cluster(&found.fields, &mut cluster);
            let port = &found.fields["spec"]["clusterNetwork"]["apiServerPort"];
            fill(&mut init, &["localAPIEndpoint", "bindPort"], port.clone());
            fill(&mut join, &["controlPlane", "localAPIEndpoint", "bindPort"], port.clone());
        }
        None => notes.push(format!(
            "{}: its Cluster has the endpoint and the networks; add it to the file, or fill in spec.endpoint and spec.network",
            whole.place
        )),
    }
    let metadata = &whole.fields["metadata"];
    for name in [
        &metadata["labels"]["cluster.x-k8s.io/cluster-name"],
        &metadata["name"],
    ] {
        fill(&mut cluster, &["clusterName"], name.clone());
    }
    fill(&mut join, &["controlPlane"], json!({}));
    let joins = (1..spec.replicas.unwrap_or(1)).map(|_| ("JoinConfiguration", join.clone()));
    let parts = [
        ("ClusterConfiguration", cluster),
        ("InitConfiguration", init),
    ];
    documents.extend(
        parts
            .into_iter()
            .chain(joins)
            .map(|(kind, fields)| Document {
                place: format!("{}, {kind}", rest.place),
                kind,
                fields,
            }),
    );
    Ok(Some(machine_config(spec.kubeadm_config_spec, notes)))
}

/// Sets a field that is missing. A parent of another type stays, to be refused when it is read.
fn fill(fields: &mut Value, path: &[&str], value: Value) {
    let (Some(fields), [name, below @ ..], false) = (fields.as_object_mut(), path, value.is_null())
    else {
        return;
    };
    match below {
        [] => drop(fields.entry(*name).or_insert(value)),
        _ => fill(fields.entry(*name).or_insert(json!({})), below, value),
    }
}

/// v1beta1 may name the type of a configuration, and v1beta2 has durations as numbers.
fn as_v1beta4(part: &mut Value) {
    if let Some(fields) = part.as_object_mut() {
        fields.retain(|name, _| name != "apiVersion" && name != "kind");
    }
    for (parent, name, unit, seconds) in [
        ("", "certificateValidityPeriod", "Days", 86_400),
        ("", "caCertificateValidityPeriod", "Days", 86_400),
        (
            "/timeouts",
            "controlPlaneComponentHealthCheck",
            "Seconds",
            1,
        ),
    ] {
        let numbered = format!("{name}{unit}");
        if let Some(Value::Object(fields)) = part.pointer_mut(parent)
            && let Some(number) = fields.get(&numbered).and_then(Value::as_u64)
        {
            let duration = match number.saturating_mul(seconds) {
                all if all % 3600 == 0 => format!("{}h", all / 3600),
                all => format!("{all}s"),
            };
            fields.remove(&numbered);
            fields.insert(name.to_owned(), duration.into());
        }
    }
}

fn of_cluster(given: &Value, configuration: &mut Value) {
    let (network, endpoint) = (
        &given["spec"]["clusterNetwork"],
        &given["spec"]["controlPlaneEndpoint"],
    );
    fill(
        configuration,
        &["clusterName"],
        given["metadata"]["name"].clone(),
    );
    fill(
        configuration,
        &["networking", "dnsDomain"],
        network["serviceDomain"].clone(),
    );
    for (name, field) in RANGES {
        let ranges = network[name]["cidrBlocks"].as_array().into_iter().flatten();
        let ranges: Vec<&str> = ranges.filter_map(Value::as_str).collect();
        if !ranges.is_empty() {
            fill(
                configuration,
                &["networking", field],
                ranges.join(",").into(),
            );
        }
    }
    if let (Some(host), Some(port)) = (endpoint["host"].as_str(), endpoint["port"].as_u64()) {
        // The brackets are for IPv6, and are taken off again.
        fill(
            configuration,
            &["controlPlaneEndpoint"],
            format!("[{host}]:{port}").into(),
        );
    }
}

fn machine_config(given: ConfigSpec, notes: &mut Vec<String>) -> MachineConfig {
    let files: Vec<MachineFileSpec> = given
        .files
        .into_iter()
        .filter_map(|one| file(one, notes))
        .collect();
    if given.pre_kubeadm_commands.is_some() || given.post_kubeadm_commands.is_some() {
        let note = "spec.machineConfig: commands run before and after the kubelet starts, and one that fails ends the first \
                    boot; correct those that need kubeadm or its files";
        notes.push(note.to_owned());
    }
    MachineConfig {
        format: (given.format.as_deref() == Some("ignition"))
            .then_some(MachineConfigFormat::Ignition),
        files: (!files.is_empty()).then_some(files),
        pre_commands: given.pre_kubeadm_commands,
        post_commands: given.post_kubeadm_commands,
        ..MachineConfig::default()
    }
}

fn file(given: File, notes: &mut Vec<String>) -> Option<MachineFileSpec> {
    let mut leave_out = |why: &str| {
        notes.push(format!(
            "spec.machineConfig.files: {} is not taken over, {why}",
            show(&given.path)
        ))
    };
    if given.append {
        leave_out("it is appended to a file; do that in preCommands");
        return None;
    }
    let decoded = |text: &String| {
        let text: String = text.split_whitespace().collect();
        String::from_utf8(STANDARD.decode(text).ok()?).ok()
    };
    let content = match (
        given.encoding.as_deref(),
        given.content.as_ref().and_then(decoded),
    ) {
        // An empty string is a missing field by now.
        (None, _) => given
            .content
            .or(given.content_from.is_none().then(String::new)),
        (Some("base64"), Some(text)) => Some(text),
        _ => {
            leave_out(
                "it is compressed, binary or encoded in a Secret; put it into a Secret as it is, and name that in contentFrom",
            );
            return None;
        }
    };
    Some(MachineFileSpec {
        path: given.path,
        // cloud-init's default.
        permissions: given.permissions.or_else(|| Some("0644".to_owned())),
        owner: given.owner.map(|owner| {
            if owner.contains(':') {
                owner
            } else {
                owner + ":root"
            }
        }),
        content,
        content_from: given.content_from.map(|source| ContentSource {
            secret_key_ref: Some(source.secret),
            config_map_key_ref: None,
        }),
        restart: None,
    })
}
