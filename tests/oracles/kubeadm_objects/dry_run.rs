//! The objects that `kubeadm init --dry-run` would create, in a form that can be compared.

use std::collections::BTreeMap;
use std::path::Path;

use crate::file_differences::Files;
use crate::{kubeadm, kubeadm_config};
use anyhow::{Context as _, Result};
use seedbed::domain::ControlPlane;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

/// The result of `kubeadm init --dry-run` for a control plane.
pub struct DryRun {
    output: String,
    /// The CA that kubeadm made.
    pub ca: String,
    /// The files that it wrote.
    pub files: Files,
}

impl DryRun {
    /// Runs it for the first machine.
    pub fn run(program: &Path, control_plane: &ControlPlane) -> Result<Self> {
        let config = kubeadm_config::kubeadm_config(control_plane, &control_plane.machines[0]);
        Self::with(program, control_plane, &config)
    }

    /// The same with this configuration.
    pub fn with(program: &Path, control_plane: &ControlPlane, config: &str) -> Result<Self> {
        Self::after(program, control_plane, config, &Files::new())
    }

    /// The same on a machine that has these files.
    pub fn after(
        program: &Path,
        control_plane: &ControlPlane,
        config: &str,
        existing: &Files,
    ) -> Result<Self> {
        let folder = &control_plane.certificates_dir;
        Self::of(kubeadm::dry_run(program, config, folder, existing)?, folder)
    }

    /// Runs it for the first machine, with these environment variables.
    pub fn in_environment(
        program: &Path,
        control_plane: &ControlPlane,
        environment: &[(&str, &str)],
    ) -> Result<Self> {
        let config = kubeadm_config::kubeadm_config(control_plane, &control_plane.machines[0]);
        let folder = &control_plane.certificates_dir;
        let run = kubeadm::dry_run_in(environment, program, &config, folder, &Files::new())?;
        Self::of(run, folder)
    }

    /// `folder` has the certificates.
    fn of(run: kubeadm::DryRun, folder: &str) -> Result<Self> {
        let ca = run.files.get(&format!("{folder}/ca.crt"));
        let ca = ca.context("kubeadm made no CA")?.content.clone();
        Ok(Self {
            output: run.output,
            ca: String::from_utf8(ca)?,
            files: run.files,
        })
    }

    /// Every object that kubeadm would create.
    pub fn objects(&self) -> Result<BTreeMap<String, Value>> {
        let mut objects = BTreeMap::new();
        for action in self.output.split("[dryrun] Would perform action ").skip(1) {
            if !action.starts_with("CREATE ") {
                continue;
            }
            let (_, object) = action
                .split_once("Attached object:\n")
                .context("a created object is not printed")?;
            let yaml = object.split("\n\n").next().unwrap_or_default();
            let object: Value = serde_saphyr::from_str(yaml).with_context(|| yaml.to_owned())?;
            let text = |pointer| object.pointer(pointer).and_then(Value::as_str);
            let (kind, name) = (text("/kind"), text("/metadata/name"));
            let (kind, name) = kind.zip(name).context("an object without a name")?;
            let name = match text("/metadata/namespace") {
                Some(namespace) => format!("{kind} {namespace}/{name}"),
                None => format!("{kind} {name}"),
            };
            objects.insert(name, normal(object.clone()));
        }
        Ok(objects)
    }

    /// Labels and taints of the `[mark-control-plane]` lines.
    pub(super) fn marks(&self) -> (Vec<String>, Vec<String>) {
        let list = |what: &str| -> Vec<String> {
            self.output
                .lines()
                .filter(|line| line.starts_with("[mark-control-plane]"))
                .find_map(|line| line.split_once(what))
                .map(|(_, list)| list.trim_matches(['[', ']']).split(' '))
                .into_iter()
                .flatten()
                .map(str::to_owned)
                .collect()
        };
        (
            list("by adding the labels: "),
            list("by adding the taints "),
        )
    }
}

/// An object without its status and without the empty fields that Go writes. Configurations are parsed.
pub fn normal(mut object: Value) -> Value {
    fn prune(value: &mut Value) {
        match value {
            Value::Object(fields) => {
                fields.values_mut().for_each(prune);
                fields.retain(|_, field| match field {
                    Value::Null => false,
                    Value::Object(fields) => !fields.is_empty(),
                    Value::Array(elements) => !elements.is_empty(),
                    _ => true,
                });
            }
            Value::Array(elements) => elements.iter_mut().for_each(prune),
            _ => {}
        }
    }
    if let Some(fields) = object.as_object_mut() {
        fields.remove("status");
    }
    if let Some(metadata) = object["metadata"].as_object_mut() {
        // The dry run prints "0" for the DNS Service.
        metadata.remove("resourceVersion");
    }
    prune(&mut object);
    if object["kind"] == "ConfigMap" {
        check_hash(&mut object);
        for (key, value) in object["data"].as_object_mut().unwrap() {
            if key != "Corefile" {
                *value = serde_saphyr::from_str(value.as_str().unwrap()).unwrap();
            }
        }
    }
    object
}

/// Checks that the hash of a configuration matches its text, and then masks it, because the texts may differ in quotes.
fn check_hash(config_map: &mut Value) {
    let mut hash = Sha256::new();
    for value in config_map["data"].as_object().unwrap().values() {
        hash.update(value.as_str().unwrap());
    }
    let hex: String = hash.finalize().iter().map(|b| format!("{b:02x}")).collect();
    let pointer = "/metadata/annotations/kubeadm.kubernetes.io~1component-config.hash";
    if let Some(annotation) = config_map.pointer_mut(pointer) {
        assert_eq!(*annotation, format!("sha256:{hex}"));
        *annotation = json!("is right");
    }
}
