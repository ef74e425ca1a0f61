//! Writes the objects of a manifest as `kubectl apply` does, so that people can go on with that.

mod managers;

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{ApiResource, DynamicObject, Patch, PatchParams, PostParams};
use kube::{Api, Client, Resource, ResourceExt};
use seedbed_clients::kube_ext::call::{reason, send};
use seedbed_core::domain::{dns_subdomain, is_label_value, is_qualified_name, show};
use seedbed_core::json_text;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::manifest::{Manifest, title};
use super::seed::Run;
use super::wait::Wait;

pub(super) const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
/// All annotations of an object may have 256 KiB.
pub(crate) const NOTED_BYTES: usize = 200 << 10;
/// What an API server takes in one Secret or ConfigMap.
const DATA_BYTES: usize = 1 << 20;

/// An object without what only an API server writes.
pub(crate) struct Written {
    pub title: String,
    resource: ApiResource,
    metadata: ObjectMeta,
    value: Value,
}

/// What becomes of the fields of a spec that a manifest lacks, if no annotation says which of them were applied.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unnoted {
    /// As with `seedbed up`.
    Stay,
    /// As with an apply on the server's side.
    Go,
}

/// The Secrets and ConfigMaps of a manifest, which are applied first.
pub(crate) fn contents(manifest: &Manifest) -> Vec<Written> {
    let namespace = manifest.namespace().unwrap_or_default();
    let secrets = manifest
        .secrets
        .values()
        .map(|one| Written::of(one, &namespace));
    secrets
        .chain(
            manifest
                .config_maps
                .values()
                .map(|one| Written::of(one, &namespace)),
        )
        .collect()
}

/// Its ControlPlanes and NodePools.
pub(crate) fn own(manifest: &Manifest) -> Vec<Written> {
    let namespace = manifest.namespace().unwrap_or_default();
    let control_planes = manifest
        .control_planes
        .iter()
        .map(|one| Written::of(one, &namespace));
    control_planes
        .chain(
            manifest
                .node_pools
                .iter()
                .map(|one| Written::of(one, &namespace)),
        )
        .collect()
}

/// Gives each object the annotation of an apply, for a command that creates them in another way.
pub(crate) fn note(manifest: &mut Manifest) {
    fn note<K: Resource<DynamicType = ()> + Serialize>(object: &mut K, namespace: &str) {
        let text = Written::of(object, namespace).noted();
        object
            .annotations_mut()
            .extend(text.map(|text| (LAST_APPLIED.to_owned(), text)));
    }
    let namespace = manifest.namespace().unwrap_or_default();
    manifest
        .control_planes
        .iter_mut()
        .for_each(|one| note(one, &namespace));
    manifest
        .node_pools
        .iter_mut()
        .for_each(|one| note(one, &namespace));
    manifest
        .secrets
        .values_mut()
        .for_each(|one| note(one, &namespace));
    manifest
        .config_maps
        .values_mut()
        .for_each(|one| note(one, &namespace));
}

/// Gives the objects in `new` what they would have if those that are `given` were applied to the `old` ones.
pub(crate) fn simulate(given: &Manifest, old: &Manifest, new: &mut Manifest, unnoted: Unnoted) {
    fn each<'a, K>(
        [given, old]: [impl Iterator<Item = &'a K> + Clone; 2],
        new: impl Iterator<Item = &'a mut K>,
        unnoted: Unnoted,
    ) where
        K: Resource<DynamicType = ()> + Serialize + DeserializeOwned + 'a,
    {
        for object in new {
            let [given, old] = [&given, &old]
                .map(|side| side.clone().find(|it| it.meta().name == object.meta().name));
            if let Some((given, old)) = given.zip(old) {
                let written = Written::of(given, &old.namespace().unwrap_or_default());
                if let Ok(merged) = json_text::from_value(&written.merged(json!(old), unnoted)) {
                    *object = merged;
                }
            }
        }
    }
    let sides = [given, old];
    each(
        sides.map(|it| it.control_planes.iter()),
        new.control_planes.iter_mut(),
        unnoted,
    );
    each(
        sides.map(|it| it.etcd_clusters.iter()),
        new.etcd_clusters.iter_mut(),
        unnoted,
    );
    each(
        sides.map(|it| it.node_pools.iter()),
        new.node_pools.iter_mut(),
        unnoted,
    );
    each(
        sides.map(|it| it.secrets.values()),
        new.secrets.values_mut(),
        unnoted,
    );
    each(
        sides.map(|it| it.config_maps.values()),
        new.config_maps.values_mut(),
        unnoted,
    );
}

/// Refuses what an API server would, beyond the specs that `objects::resolve` checks.
pub(crate) fn check(manifest: &Manifest) -> Result<(), String> {
    let secrets = manifest
        .secrets
        .values()
        .map(|one| (title(one), sizes(one.data.as_ref(), |it| it.0.len())));
    let config_maps = manifest.config_maps.values().map(|one| {
        let binary = sizes(one.binary_data.as_ref(), |it| it.0.len());
        (
            title(one),
            [sizes(one.data.as_ref(), String::len), binary].concat(),
        )
    });
    for (title, sizes) in secrets.chain(config_maps) {
        let is_key = |key: &str| {
            (1..=253).contains(&key.len())
                && key
                    .bytes()
                    .all(|it| it.is_ascii_alphanumeric() || b"-_.".contains(&it))
        };
        if let Some((key, _)) = sizes.iter().find(|(key, _)| !is_key(key)) {
            return Err(format!(
                "{title} has the key {}; use only letters, digits, \"-\", \"_\" and \".\"",
                show(key)
            ));
        }
        let size: usize = sizes.iter().map(|(_, size)| size).sum();
        if size > DATA_BYTES {
            return Err(format!(
                "{title} has {size} bytes, and Kubernetes takes {DATA_BYTES}; split it, or if it is an addon, compress it with gzip \
                 and put it under binaryData, as seedbed init --cni FILE does"
            ));
        }
    }
    contents(manifest)
        .iter()
        .chain(&own(manifest))
        .try_for_each(Written::check_metadata)
}

fn sizes<T>(data: Option<&BTreeMap<String, T>>, size: impl Fn(&T) -> usize) -> Vec<(&str, usize)> {
    data.into_iter()
        .flatten()
        .map(|(key, value)| (&**key, size(value)))
        .collect()
}

impl Written {
    fn of<K: Resource<DynamicType = ()> + Serialize>(object: &K, namespace: &str) -> Self {
        let mut metadata = ObjectMeta {
            name: object.meta().name.clone(),
            namespace: Some(namespace.to_owned()),
            labels: object.meta().labels.clone(),
            annotations: object.meta().annotations.clone(),
            ..ObjectMeta::default()
        };
        metadata
            .annotations
            .as_mut()
            .and_then(|all| all.remove(LAST_APPLIED));
        let mut value = json!(object);
        value["metadata"] = json!(metadata);
        Self {
            title: title(object),
            resource: ApiResource::erase::<K>(&()),
            metadata,
            value,
        }
    }

    /// The text of the annotation. `None`: it is too large for one, and kubectl needs --server-side too.
    fn noted(&self) -> Option<String> {
        Some(format!("{}\n", self.value)).filter(|text| text.len() <= NOTED_BYTES)
    }

    fn check_metadata(&self) -> Result<(), String> {
        let ObjectMeta {
            name,
            namespace,
            labels,
            annotations,
            ..
        } = &self.metadata;
        let (title, namespace) = (&self.title, namespace.as_deref().unwrap_or_default());
        dns_subdomain(name.as_deref().unwrap_or_default())
            .map_err(|error| format!("{title}: metadata.name: {error}"))?;
        let mut keys = labels.iter().chain(annotations).flat_map(BTreeMap::keys);
        let wrong = if dns_subdomain(namespace).is_err()
            || namespace.contains('.')
            || namespace.len() > 63
        {
            format!(
                "metadata.namespace is {}; use at most 63 lower-case letters, digits and \"-\"",
                show(namespace)
            )
        } else if let Some(key) = keys.find(|key| !is_qualified_name(&key.to_lowercase())) {
            format!(
                "metadata has the key {}; write it as name or example.net/name, with at most 63 characters in the name",
                show(key)
            )
        } else if let Some((key, value)) = labels
            .iter()
            .flatten()
            .find(|(_, value)| !is_label_value(value))
        {
            format!(
                "label {key} is {}; use at most 63 letters, digits, \"-\", \"_\" and \".\", or an annotation",
                show(value)
            )
        } else {
            return Ok(());
        };
        Err(format!("{title}: {wrong}"))
    }

    /// Applies on the client's side where it can. The server would keep a machine that `kubectl apply` has added, and that the
    /// file no longer has.
    pub(crate) async fn apply(&self, client: Client, run: Run) -> Result<(), Wait> {
        let [name, namespace] = [&self.metadata.name, &self.metadata.namespace]
            .map(|it| it.as_deref().unwrap_or_default());
        let api = Api::<DynamicObject>::namespaced_with(client, namespace, &self.resource);
        let stored = api.get_opt(name).await?;
        let last = stored
            .as_ref()
            .and_then(|stored| serde_json::from_str(stored.annotations().get(LAST_APPLIED)?).ok());
        let (last, mut wanted, dry_run): (Value, _, _) = (
            last.unwrap_or_default(),
            self.value.clone(),
            run == Run::Dry,
        );
        let applied = if let Some(text) = self.noted() {
            wanted["metadata"]["annotations"][LAST_APPLIED] = text.into();
            let field_manager = Some(managers::KUBECTL.to_owned());
            if let Some(stored) = &stored {
                if let Some(entries) = managers::handed_over(&stored.metadata, &self.metadata) {
                    wanted["metadata"]["managedFields"] = json!(entries);
                }
                let (params, patch) = (
                    PatchParams {
                        dry_run,
                        field_manager,
                        ..PatchParams::default()
                    },
                    Patch::Merge(with_removals(wanted, &last)),
                );
                send(&api, |to| to.patch(name, &params, &patch)).await
            } else {
                send(&api, |to| {
                    to.create(
                        &PostParams {
                            dry_run,
                            field_manager,
                        },
                        wanted.to_string().into_bytes(),
                    )
                })
                .await
            }
        } else {
            let params = PatchParams {
                dry_run,
                ..PatchParams::apply("kubectl").force()
            };
            send(&api, |to| {
                to.patch_metadata(name, &params, &Patch::Apply(wanted))
            })
            .await
        };
        applied.map_err(|error| self.refusal(&error, run))?;
        Ok(())
    }

    /// What [`Self::apply`] makes of the `stored` object, without the annotation.
    fn merged(&self, mut stored: Value, unnoted: Unnoted) -> Value {
        let noted = stored["metadata"]["annotations"][LAST_APPLIED].as_str();
        let last = match noted.and_then(|text| serde_json::from_str(text).ok()) {
            Some(last) => last,
            None if unnoted == Unnoted::Go => json!({"spec": stored["spec"]}),
            None => Value::Null,
        };
        let mut wanted = self.value.clone();
        wanted["metadata"]["annotations"][LAST_APPLIED] = Value::Null;
        json_patch::merge(&mut stored, &with_removals(wanted, &last));
        stored
    }

    fn refusal(&self, error: &kube::Error, run: Run) -> Wait {
        let (title, kube::Error::Api(status)) = (&self.title, error) else {
            return Wait::Because(reason(error));
        };
        // The API server quotes values.
        let why = match &*self.resource.kind {
            "Secret" => format!(
                "{title} is refused as {}; kubectl apply --dry-run=server says more",
                status.reason
            ),
            _ => format!("{title}: {}", reason(error)),
        };
        if run == Run::Dry && status.code < 500 {
            Wait::Failed(why)
        } else {
            Wait::Blocked(why)
        }
    }
}

/// The merge patch that writes `wanted`, and removes what only the `last` version had.
fn with_removals(mut wanted: Value, last: &Value) -> Value {
    if let (Some(fields), Some(last)) = (wanted.as_object_mut(), last.as_object()) {
        for (name, last) in last {
            let field = fields.entry(name).or_insert(Value::Null);
            *field = with_removals(field.take(), last);
        }
    }
    wanted
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ops::manifest;

    #[test]
    fn a_field_that_has_left_the_file_goes_and_those_of_others_stay() {
        let last =
            json!({"rollout": {"drain": "Minor", "strategy": "InPlace"}, "machines": [1, 2]});
        let wanted = json!({"rollout": {"strategy": "InPlace"}, "machines": [1]});
        let mut stored = last.clone();
        stored["rollout"]["reboot"] = json!({});
        json_patch::merge(&mut stored, &with_removals(wanted, &last));
        let rollout = json!({"strategy": "InPlace", "reboot": {}});
        assert_eq!(stored, json!({"rollout": rollout, "machines": [1]}));
    }

    #[test]
    fn what_an_api_server_would_refuse_is_refused_without_one() {
        let checked = |metadata: Value, data: Value| {
            let config_map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data});
            let text = format!(
                "{}\n---\n{config_map}",
                include_str!("../../../../examples/ha.yaml")
            );
            check(&manifest::parse([Ok((String::new(), text.into()))]).unwrap())
        };
        let name = || json!({"name": "network"});
        assert_eq!(
            checked(name(), json!({"a.yaml": "x".repeat(DATA_BYTES)})),
            Ok(())
        );
        for (metadata, data, said) in [
            (
                name(),
                json!({"a.yaml": "x".repeat(DATA_BYTES), "b": "x"}),
                "compress it",
            ),
            (
                name(),
                json!({"cni/a.yaml": ""}),
                "has the key \"cni/a.yaml\"",
            ),
            (json!({"name": "My_Network"}), json!({}), "metadata.name"),
            (
                json!({"name": "a", "labels": {"team": "R & D"}}),
                json!({}),
                "label team",
            ),
            (
                json!({"name": "a", "annotations": {"a b": ""}}),
                json!({}),
                "has the key \"a b\"",
            ),
        ] {
            let error = checked(metadata, data).unwrap_err();
            assert!(error.contains(said), "{error}");
        }
    }
}
