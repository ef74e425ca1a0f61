//! Whatever Seedbed makes of a patch, a real API server accepts. The cases are valid patches, each with one thing changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, ensure};
use futures::{StreamExt as _, stream};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use k8s_openapi::api::core::v1::Pod;
use kube::Client;
use kube::api::{Api, Patch as Write, PatchParams, PostParams};
use seedbed::crd::PatchTarget;
use seedbed::domain::{ControlPlane, Patch, PatchChange};
use seedbed::manifests::{patched_daemon_set, patched_deployment};
use seedbed::workload::desired_objects;
use serde_json::{Value, json};

use super::static_pods::mirrored;
use crate::{fixture, render};

const STATIC_POD: PatchTarget = PatchTarget::KubeScheduler;
const COREDNS: PatchTarget = PatchTarget::CoreDnsDeployment;
const KUBE_PROXY: PatchTarget = PatchTarget::KubeProxyDaemonSet;

/// The targets of each section of the file with valid patches. Only the first one gets other values, which saves time.
const SECTIONS: [(&str, &[PatchTarget]); 4] = [
    ("pods", &[STATIC_POD, COREDNS, KUBE_PROXY]),
    ("templates", &[COREDNS, KUBE_PROXY]),
    ("coredns", &[COREDNS]),
    ("kube-proxy", &[KUBE_PROXY]),
];

const NAMESPACE: &str = "kube-system";
const CA: &str = "-----BEGIN CERTIFICATE-----\nMA==\n-----END CERTIFICATE-----\n";

/// By the name of a field, the values with a capital that valid patches give it. One may not fit another's neighbours.
type Choices = BTreeMap<String, BTreeSet<String>>;

struct Case {
    target: PatchTarget,
    patch: Value,
    /// The place of the valid patch in the file, and what is changed.
    name: String,
    is_valid: bool,
}

/// Every value below `value`, with its JSON pointer.
fn nodes<'a>(value: &'a Value, pointer: &str) -> Vec<(String, &'a Value)> {
    let fields = value.as_object().into_iter().flatten();
    let fields = fields.map(|(name, field)| (name.replace('/', "~1"), field));
    let elements = value.as_array().into_iter().flatten().enumerate();
    let mut found = Vec::new();
    for (step, child) in fields.chain(elements.map(|(index, one)| (index.to_string(), one))) {
        let below = format!("{pointer}/{step}");
        found.extend(nodes(child, &below));
        found.push((below, child));
    }
    found
}

fn last_step(pointer: &str) -> &str {
    pointer.rsplit('/').next().unwrap_or_default()
}

fn choices(valid: &Value) -> Choices {
    let mut found = Choices::new();
    for (pointer, value) in nodes(valid, "") {
        if let Some(word) = value.as_str()
            && word.len() > 1
            && word.starts_with(char::is_uppercase)
        {
            let known = found.entry(last_step(&pointer).to_owned()).or_default();
            known.insert(word.to_owned());
        }
    }
    found
}

/// Boundaries and nonsense of the type of `leaf`.
fn other_values(leaf: &Value, words: Option<&BTreeSet<String>>) -> Vec<Value> {
    match leaf {
        Value::Bool(given) => vec![json!(!given)],
        Value::Number(_) => [-1_i64, 0, 2, 101, 512, 65_536, 1 << 31, 1 << 33]
            .map(Value::from)
            .to_vec(),
        Value::String(given) => {
            let mut texts = vec![String::new(), format!("{given} "), "../A_=".to_owned()];
            match words {
                Some(known) if given.starts_with(char::is_uppercase) => {
                    texts.extend(known.iter().cloned())
                }
                _ if given.starts_with(|c: char| c.is_ascii_digit()) => {
                    let amounts = ["0", "-1", "1500m", "3Gi", "0%", "101%", "01.1.1.1"];
                    texts.extend(amounts.map(String::from));
                }
                _ => {
                    texts.extend(["/a", "a.b", "a_b", "1"].map(String::from));
                    texts.extend(["a".repeat(64), "a".repeat(254)]);
                }
            }
            texts.into_iter().map(Value::from).collect()
        }
        _ => Vec::new(),
    }
}

/// JSON patches that change one thing in `patch`. Without `choices`, they leave values as they are.
fn changes(patch: &Value, choices: Option<&Choices>) -> Vec<Value> {
    let mut found = Vec::new();
    for (path, node) in nodes(patch, "") {
        let step = last_step(&path);
        let remove = json!({"op": "remove", "path": path});
        let add = json!({"op": "add", "path": path, "value": node});
        if step.parse::<usize>().is_ok() {
            found.push(json!([add]));
        }
        let Some(known) = choices else { continue };
        found.push(json!([remove]));
        let values = match node {
            Value::Array(_) => vec![json!([])],
            Value::Object(_) => vec![json!({})],
            leaf => other_values(leaf, known.get(step)),
        };
        let replace = |value: Value| json!([{"op": "replace", "path": path, "value": value}]);
        found.extend(values.into_iter().map(replace));
        // The keys of labels, annotations and resources are free, too.
        if let Some((parent, _)) = path.rsplit_once('/')
            && step.contains("~1")
        {
            for key in ["A b", "a~1b~1c", "requests.a~1b", "hugepages-3"] {
                let renamed =
                    json!({"op": "add", "path": format!("{parent}/{key}"), "value": node});
                found.push(json!([remove, renamed]));
            }
        }
    }
    found
}

fn cases() -> Result<Vec<Case>> {
    let valid: Value = serde_saphyr::from_str(include_str!("patched_objects.yaml"))?;
    let words = choices(&valid);
    let mut found = Vec::new();
    for (section, targets) in SECTIONS {
        let patches = valid[section].as_array().context(section)?;
        for (index, patch) in patches.iter().enumerate() {
            for &target in targets {
                let is_template = targets.len() > 1 && target != STATIC_POD;
                let mut all = vec![json!([])];
                all.extend(changes(patch, (target == targets[0]).then_some(&words)));
                for change in all {
                    let operations: json_patch::Patch = serde_json::from_value(change.clone())?;
                    let mut changed = patch.clone();
                    json_patch::patch(&mut changed, &operations)?;
                    if is_template {
                        changed = json!({"spec": {"template": changed}});
                    }
                    found.push(Case {
                        target,
                        patch: changed,
                        name: format!("{} with {section}[{index}] {change}", target.as_str()),
                        is_valid: operations.is_empty(),
                    });
                }
            }
        }
    }
    Ok(found)
}

/// What the patches are applied to.
struct Unpatched {
    control_plane: ControlPlane,
    deployment: Value,
    daemon_set: Value,
}

impl Unpatched {
    fn new() -> Result<Self> {
        let mut control_plane = fixture::control_plane();
        control_plane.machines.truncate(1);
        let objects = desired_objects(&control_plane, CA, true)?;
        let of_kind = |kind: &str| {
            let found = objects.iter().find(|one| one.object["kind"] == kind);
            found.map(|one| one.object.clone()).context("no such addon")
        };
        Ok(Self {
            deployment: of_kind("Deployment")?,
            daemon_set: of_kind("DaemonSet")?,
            control_plane,
        })
    }

    /// The patched manifest or object as text, or why Seedbed refuses the patch.
    fn patched(&self, case: &Case) -> Result<String> {
        let patches = vec![Arc::new(Patch {
            path: "spec.patches[0]".to_owned(),
            target: case.target,
            change: PatchChange::Strategic(case.patch.clone()),
        })];
        let minor = self.control_plane.version.minor;
        if case.target == COREDNS {
            return Ok(patched_deployment(self.deployment.clone(), minor, &patches)?.to_string());
        }
        if case.target == KUBE_PROXY {
            return Ok(patched_daemon_set(self.daemon_set.clone(), minor, &patches)?.to_string());
        }
        let mut control_plane = self.control_plane.clone();
        control_plane.machines[0].patches = patches;
        let machines = render::contents_of(&control_plane).map_err(|error| anyhow!(error))?;
        let mut files = machines.iter().flat_map(|machine| &machine.machine.files);
        let file = files.find(|file| file.path.ends_with("/manifests/kube-scheduler.yaml"));
        Ok(std::str::from_utf8(&file.context("no scheduler")?.content)?.to_owned())
    }
}

/// Writes the object as the kubelet or Seedbed would, without storing it.
async fn dry_run(client: &Client, target: PatchTarget, text: &str) -> Result<()> {
    if target == STATIC_POD {
        let dry = PostParams {
            dry_run: true,
            ..PostParams::default()
        };
        let api: Api<Pod> = Api::namespaced(client.clone(), NAMESPACE);
        api.create(&dry, &mirrored(text)?).await?;
        return Ok(());
    }
    let object = Write::Apply(serde_json::from_str::<Value>(text)?);
    let dry = PatchParams::apply("test").dry_run();
    if target == COREDNS {
        let api: Api<Deployment> = Api::namespaced(client.clone(), NAMESPACE);
        api.patch("coredns", &dry, &object).await?;
    } else {
        let api: Api<DaemonSet> = Api::namespaced(client.clone(), NAMESPACE);
        api.patch("kube-proxy", &dry, &object).await?;
    }
    Ok(())
}

/// One line if the API server refuses what Seedbed has rendered.
async fn disagreement(client: &Client, case: &Case, text: &str) -> Option<String> {
    let error = dry_run(client, case.target, text).await.err()?;
    let message = match error.downcast_ref::<kube::Error>() {
        Some(kube::Error::Api(status)) => status.message.replace('\n', " "),
        _ => format!("{error:#}"),
    };
    // Admission looks up the classes of this cluster, which is no part of validation. The kubelet runs such a pod.
    let is_admission = message.contains("is forbidden: ") && message.contains("PriorityClass");
    (case.is_valid || !is_admission).then(|| format!("{}: {message}", case.name))
}

pub async fn are_valid(client: &Client) -> Result<()> {
    let (unpatched, all) = (Unpatched::new()?, cases()?);
    let mut failures = Vec::new();
    // Many changes give the same object, which is sent once.
    let mut accepted: BTreeMap<String, &Case> = BTreeMap::new();
    for case in &all {
        match unpatched.patched(case) {
            Ok(text) if case.is_valid || !accepted.contains_key(&text) => {
                accepted.insert(text, case);
            }
            Err(error) if case.is_valid => {
                failures.push(format!("{}: Seedbed says {error}", case.name));
            }
            _ => {}
        }
    }
    let answers: Vec<Option<String>> = stream::iter(&accepted)
        .map(|(text, case)| disagreement(client, case, text))
        .buffer_unordered(8)
        .collect()
        .await;
    failures.extend(answers.into_iter().flatten());
    failures.sort();
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    // Otherwise Seedbed could pass by refusing every change.
    let (sent, count) = (accepted.len(), all.len());
    ensure!(sent > count / 10, "Seedbed accepts {sent} of {count}");
    Ok(())
}
