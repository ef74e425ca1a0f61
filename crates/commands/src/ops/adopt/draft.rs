//! Writes the manifest of a running cluster. It begins with kubeadm's defaults, renders them, and adds what the machines have
//! beyond that: as fields where all machines agree, and otherwise as patches. `review` checks the result like any other manifest.

mod kubeadm;
mod patches;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use seedbed_clients::workload::addons;
use seedbed_core::domain::{ControlPlane, elements, failed_check, is_below, show};
use seedbed_core::machine::{KUBELET_CONFIG, MachinePod, MachineSpec, NodeFile};
use seedbed_core::objects::names::ANNOTATION_PROTECTED;
use seedbed_core::pki::Leaf;
use seedbed_core::pki::inventory::leaf_spec;
use seedbed_core::versions;
use seedbed_core::yaml::to_block_yaml;
use serde_json::{Value, json};

use super::Result;
use super::api::{Addon, Stored, Workload};
use super::found::Found;
use super::keys::Keys;
use super::meaning::{Pod, document, values};
use super::review;
use crate::ops::import::translate;
use crate::ops::machines::Rendered;
use crate::ops::manifest::{self, Manifest};
use crate::ops::told;

/// The field of the spec for each pod.
const COMPONENTS: [(MachinePod, &str); 4] = [
    (MachinePod::Etcd, "etcd"),
    (MachinePod::ApiServer, "apiServer"),
    (MachinePod::ControllerManager, "controllerManager"),
    (MachinePod::Scheduler, "scheduler"),
];

/// Kinds of files that have no secret. The manifest refers to all others.
const PUBLIC: [&str; 4] = [
    "AuthenticationConfiguration",
    "AuthorizationConfiguration",
    "KubeSchedulerConfiguration",
    "Policy",
];

pub(super) struct Draft<'a> {
    name: &'a str,
    machines: &'a [Found],
    /// Those of the control plane, in the order of the spec.
    serving: Vec<&'a Found>,
    /// The ControlPlane, and then the NodePools. A field that is null is left out.
    objects: Vec<Value>,
    pub notes: Vec<String>,
}

impl<'a> Draft<'a> {
    /// `machines` have passed [`of_machines`](super::obstacles::of_machines).
    pub(super) fn new(
        name: &'a str,
        namespace: &str,
        machines: &'a [Found],
        stored: &Stored,
    ) -> Result<Self> {
        let mut serving: Vec<&Found> = machines.iter().filter(|found| found.serves()).collect();
        // Seedbed gives this file to the first machine.
        serving.sort_by_key(|it| {
            (
                !it.files.contains_key("/etc/kubernetes/super-admin.conf"),
                &it.name,
            )
        });
        let mut translated = translate(
            kubeadm::configuration(&serving, stored).as_bytes(),
            Some(name),
        )?;
        translated.notes.retain(|note| {
            !note.starts_with("spec.kubeProxy:") && !note.starts_with("spec.etcd.external:")
        });
        let mut draft = Self {
            name,
            machines,
            serving,
            objects: vec![json!(translated.control_plane)],
            notes: translated.notes,
        };
        for (index, found) in draft.serving.clone().into_iter().enumerate() {
            json_patch::merge(
                &mut draft.spec()["machines"][index],
                &kubeadm::machine(found, stored),
            );
        }
        draft.spec()["kubelet"]["source"] = json!({"manual": {}});
        draft.etcd();
        draft.unused_arguments(&stored.cluster);
        draft.pools(stored);
        for object in &mut draft.objects {
            object["metadata"]["namespace"] = namespace.into();
            object["spec"]["agent"] = json!({"enabled": true});
            object["metadata"]["annotations"][ANNOTATION_PROTECTED] = "true".into();
            object["spec"]["rollout"] =
                json!({"strategy": "InPlace", "approval": "Manual", "onDrainTimeout": "Wait"});
            object["spec"]["machineConfig"] = json!({"format": "Script"});
        }
        Ok(draft)
    }

    fn spec(&mut self) -> &mut Value {
        &mut self.objects[0]["spec"]
    }

    fn etcd(&mut self) {
        let (first, secret) = (self.serving[0], format!("{}-etcd-client", self.name));
        let (own, api_server) = (
            first.pod(MachinePod::Etcd),
            first.pod(MachinePod::ApiServer),
        );
        let ((repository, tag), (usual, version)) = (own.image(), api_server.image());
        if first.has(MachinePod::Etcd) {
            let release = version
                .parse()
                .ok()
                .and_then(|it| versions::release(it).ok());
            if repository != usual {
                self.spec()["etcd"]["imageRepository"] = repository.into();
            }
            if release.is_some_and(|release| release.default_etcd_tag() != tag) {
                self.spec()["etcd"]["imageTag"] = tag.into();
                self.notes.push("spec.etcd.imageTag: keeps the etcd that runs; remove it after the adoption, so that etcd gets its fixes and follows spec.version".to_owned());
            }
        } else if api_server.flag("etcd-cafile").is_some() {
            self.spec()["etcd"]["external"]["secretName"] = secret.into();
        }
    }

    fn unused_arguments(&mut self, stored: &Value) {
        for (pod, field) in COMPONENTS {
            let given = stored[field].get("local").unwrap_or(&stored[field]);
            let running = self.serving[0].pod(pod).flags;
            for flag in elements(&given["extraArgs"]) {
                let [name, value] =
                    ["name", "value"].map(|key| flag[key].as_str().unwrap_or_default());
                if !values(&running, name).contains(&value) {
                    let (name, pod) = (show(name), pod.name());
                    self.notes.push(format!("ConfigMap kubeadm-config: {pod} does not run with its value of {name}, which is left out"));
                }
            }
        }
    }

    /// One pool for each version of the kubelet.
    fn pools(&mut self, stored: &Stored) {
        let mut by_version = BTreeMap::<_, Vec<_>>::new();
        for found in self.machines.iter().filter(|found| !found.serves()) {
            let version = found.facts.kubelet_version.as_deref().unwrap_or_default();
            by_version
                .entry(version)
                .or_default()
                .push(kubeadm::machine(found, stored));
        }
        for (version, machines) in by_version {
            let own = Some(version).filter(|it| self.spec()["version"] != *it);
            let end = own.map_or_else(String::new, |it| format!("-{}", it.replace('.', "-")));
            self.objects.push(json!({
                "apiVersion": "seedbed.dev/v1alpha1",
                "kind": "NodePool",
                "metadata": {"name": format!("{}-workers{end}", self.name)},
                "spec": {"controlPlaneRef": {"name": self.name}, "version": own, "machines": machines},
            }));
        }
    }

    pub(super) fn manifest(&self) -> Result<Manifest> {
        let text: String = self
            .objects
            .iter()
            .map(|one| format!("---\n{}\n", without_nulls(one)))
            .collect();
        Ok(manifest::parse([Ok((
            "the manifest".to_owned(),
            text.into_bytes(),
        ))])?)
    }

    pub(super) fn text(&self) -> Result<String> {
        let manifest = self.manifest()?;
        let mut text = to_block_yaml(&manifest.control_planes[0])?;
        for pool in &manifest.node_pools {
            text = text + "---\n" + &to_block_yaml(pool)?;
        }
        Ok(text)
    }

    fn resolved(&self) -> Result<ControlPlane> {
        let mut objects = review::resolve(&mut self.manifest()?, self.machines)?;
        Ok(objects.control_planes.remove(0))
    }

    fn render(&self, keys: &Keys) -> Result<Vec<Rendered>> {
        let objects = review::resolve(&mut self.manifest()?, self.machines)?;
        review::render(
            &objects,
            keys,
            &review::founding(&objects.control_planes[0], None),
        )
    }

    /// Repeats a step while it fails a named check, and ignores that one: the machines show that the settings work.
    fn lenient<T>(&mut self, step: impl Fn(&Self) -> Result<T>) -> Result<T> {
        loop {
            let error = match step(self) {
                Err(error) => error,
                done => return done,
            };
            let (said, list) = (told(&*error), &self.objects[0]["spec"]["ignoreChecks"]);
            let mut ignored: Vec<Value> = elements(list).cloned().collect();
            let new = said.lines().find_map(|line| {
                let check = json!(failed_check(line)?);
                (!ignored.contains(&check)).then_some((check, line.trim()))
            });
            let (check, why) = new.ok_or(error)?;
            ignored.push(check);
            self.spec()["ignoreChecks"] = ignored.into();
            self.notes.push(format!(
                "spec.ignoreChecks: lets this pass, because it runs: {why}"
            ));
        }
    }

    /// Adds what the machines have beyond the defaults.
    pub(super) fn fit(&mut self, now: Timestamp) -> Result<()> {
        let plain = self.lenient(Self::resolved)?;
        let mut keys = Keys::of(&plain, self.machines)?;
        self.names(&plain, &keys)?;
        keys.complete(&self.resolved()?, now)?;

        let rendered = self.lenient(|it| it.render(&keys))?;
        let wanted = self
            .serving
            .iter()
            .filter_map(|found| review::wanted(&rendered, found));
        let wanted: Vec<&MachineSpec> = wanted.collect();
        for (pod, field) in COMPONENTS {
            self.component(pod, field, &wanted);
        }
        self.files(&wanted);
        let rendered = self.lenient(|it| it.render(&keys))?;
        for object in &mut self.objects {
            patch(&mut object["spec"], self.machines, &rendered);
        }
        self.lenient(|it| it.render(&keys)).map(drop)
    }

    /// The names in certificates that kubeadm does not add by itself.
    fn names(&mut self, plain: &ControlPlane, keys: &Keys) -> Result<()> {
        let state = keys.state(plain);
        for (leaf, component, field) in [
            (Leaf::ApiServer, "apiServer", "certSANs"),
            (Leaf::EtcdServer, "etcd", "serverCertSANs"),
            (Leaf::EtcdPeer, "etcd", "peerCertSANs"),
        ] {
            let mut names = BTreeSet::new();
            for machine in &plain.machines {
                let Some(stored) = state.leaf(&machine.name, leaf) else {
                    continue;
                };
                let (own, usual) = (&stored.certificate, leaf_spec(plain, machine, leaf)?);
                names.extend(
                    own.dns_names
                        .iter()
                        .filter(|it| !usual.dns_names.contains(it))
                        .cloned(),
                );
                let addresses = own
                    .ip_addresses
                    .iter()
                    .filter(|it| !usual.ip_addresses.contains(it));
                names.extend(addresses.map(ToString::to_string));
            }
            if !names.is_empty() {
                self.spec()[component][field] = json!(names);
            }
        }
        Ok(())
    }

    /// The arguments, variables and volumes that a pod has on all machines. As fields, they also reach kubeadm's ConfigMap.
    fn component(&mut self, pod: MachinePod, field: &str, wanted: &[&MachineSpec]) {
        let pairs = self.serving.iter().zip(wanted);
        let pairs = pairs.map(|(found, wanted)| {
            (
                found.pod(pod),
                Pod::new(pod, content(wanted, &pod.manifest())),
            )
        });
        let pairs: Vec<(Pod, Pod)> = pairs.collect();
        let Some((first, _)) = pairs.first() else {
            return;
        };
        let is_extra = |name: &str| {
            let own = values(&first.flags, name);
            pairs
                .iter()
                .all(|(found, _)| values(&found.flags, name) == own)
                && pairs
                    .iter()
                    .any(|(_, plain)| values(&plain.flags, name) != own)
        };
        let args = first
            .flags
            .iter()
            .filter(|flag| is_extra(&flag.name))
            .map(|flag| json!(flag));
        let shared = |of: fn(&Pod) -> Vec<Value>| {
            let mut all = of(first);
            all.retain(|one| {
                pairs
                    .iter()
                    .all(|(found, plain)| of(found).contains(one) && !of(plain).contains(one))
            });
            all
        };
        let envs = shared(|pod| elements(&pod.container()["env"]).cloned().collect());
        let volumes = if pod == MachinePod::Etcd {
            Vec::new()
        } else {
            shared(volumes)
        };
        for (name, list) in [
            ("extraArgs", args.collect()),
            ("extraEnvs", envs),
            ("extraVolumes", volumes),
        ] {
            if !list.is_empty() {
                self.spec()[field][name] = list.into();
            }
        }
    }

    /// The files that pods read, and the other static pods, if all machines have the same.
    fn files(&mut self, wanted: &[&MachineSpec]) {
        let (first, inputs) = (self.serving[0], self.serving[0].inputs());
        let is_read = |file: &&NodeFile| {
            inputs.iter().any(|input| is_below(&file.path, input))
                || first.other_pods().any(|it| it == *file)
        };
        let is_shared = |file: &&NodeFile| {
            self.serving
                .iter()
                .all(|found| found.files.get(&file.path) == Some(file))
                && wanted
                    .iter()
                    .flat_map(|it| &it.files)
                    .all(|it| it.path != file.path)
        };
        let entry = |file: &NodeFile| {
            let kind = &document(&file.content)["kind"];
            let text = str::from_utf8(&file.content)
                .ok()
                .filter(|_| PUBLIC.iter().any(|it| kind == it));
            let key = file.path[1..].replace(
                |c: char| !c.is_ascii_alphanumeric() && !".-".contains(c),
                "_",
            );
            let source =
                json!({"secretKeyRef": {"name": format!("{}-files", self.name), "key": key}});
            json!({
                "path": file.path,
                "permissions": format!("{:04o}", file.mode),
                "owner": (file.owner != "root:root").then_some(&file.owner),
                "content": text,
                "contentFrom": text.is_none().then_some(source),
            })
        };
        let files: Vec<Value> = first
            .files
            .values()
            .filter(is_read)
            .filter(is_shared)
            .map(entry)
            .collect();
        if !files.is_empty() {
            self.spec()["machineConfig"]["files"] = files.into();
        }
    }

    /// Keeps Seedbed from writing to an addon, if that would restart its pods or change what they do.
    pub(super) async fn spare(&mut self, addon: Addon, workload: Option<&Workload>) -> Result<()> {
        let mut why = "cannot be looked at while the API is down".to_owned();
        // Without settings in the spec, those that people have written stay.
        for keeps_config in [true, false] {
            let Some(workload) = workload else { break };
            if !keeps_config {
                self.spec()[addon.field] = Value::Null;
            }
            match workload
                .disturbed(addon, &addons(&self.resolved()?)?)
                .await?
            {
                Some(difference) => why = difference,
                None => return Ok(()),
            }
        }
        self.spec()[addon.field] = json!({"disabled": true});
        self.notes.push(format!(
            "spec.{}: is disabled, so Seedbed leaves {} alone: {why}",
            addon.field, addon.name
        ));
        Ok(())
    }
}

/// Gives the machines in a spec their patches. Those that all have go into the spec itself.
fn patch(spec: &mut Value, machines: &[Found], rendered: &[Rendered]) {
    let of_machine = |machine: &Value| {
        let found = machines.iter().find(|it| machine["name"] == it.name)?;
        let wanted = review::wanted(rendered, found)?;
        let pods = MachinePod::ALL
            .into_iter()
            .filter(|pod| found.serves() && found.has(*pod));
        let pods = pods.flat_map(|pod| {
            patches::of_pod(
                pod,
                content(wanted, &pod.manifest()),
                found.content(&pod.manifest()),
            )
        });
        let kubelet = patches::of_kubelet(
            content(wanted, KUBELET_CONFIG),
            found.content(KUBELET_CONFIG),
        );
        Some(pods.chain(kubelet).collect::<Vec<_>>())
    };
    let all: Vec<Vec<Value>> = elements(&spec["machines"])
        .map(|it| of_machine(it).unwrap_or_default())
        .collect();
    let shared = all
        .first()
        .into_iter()
        .flatten()
        .filter(|one| all.iter().all(|own| own.contains(one)));
    let shared: Vec<&Value> = shared.collect();
    for (index, own) in all.iter().enumerate() {
        let own: Vec<&Value> = own.iter().filter(|one| !shared.contains(one)).collect();
        spec["machines"][index]["patches"] = json!((!own.is_empty()).then_some(own));
    }
    spec["patches"] = json!((!shared.is_empty()).then_some(shared));
}

fn content<'a>(machine: &'a MachineSpec, path: &str) -> &'a [u8] {
    let file = machine.files.iter().find(|file| file.path == path);
    file.map_or(&[], |file| &file.content)
}

/// The folders and files of the machine that a pod mounts, as entries of `extraVolumes`.
fn volumes(pod: &Pod) -> Vec<Value> {
    let entry = |mount: &Value| {
        let host = pod.volume(mount["name"].as_str()?).get("hostPath")?;
        Some(json!({
            "name": mount["name"],
            "hostPath": host["path"],
            "mountPath": mount["mountPath"],
            "readOnly": mount["readOnly"],
            "pathType": host["type"],
        }))
    };
    elements(&pod.container()["volumeMounts"])
        .filter_map(entry)
        .collect()
}

fn without_nulls(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let given = fields.iter().filter(|(_, value)| !value.is_null());
            given
                .map(|(name, value)| (name.clone(), without_nulls(value)))
                .collect()
        }
        Value::Array(list) => list.iter().map(without_nulls).collect(),
        other => other.clone(),
    }
}
