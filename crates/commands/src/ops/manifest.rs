//! Reads objects of Seedbed's kinds from files, and the Secrets and ConfigMaps that they refer to.

mod keys;
mod network_plugin;
mod repeated;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::core::ObjectMeta;
use kube::core::object::{HasSpec, HasStatus};
use kube::{Resource, ResourceExt};
use seedbed_clients::own_image::{self, HasAgent as _};
use seedbed_core::bounds::Bound;
use seedbed_core::builtin;
use seedbed_core::crd::{Addon, ControlPlane, ControlPlaneSpec, EtcdCluster, NodePool};
use seedbed_core::domain::{list_items, show, unknown_fields, untrusted};
use seedbed_core::json_text;
use seedbed_core::objects::referenced::contents_of;
use seedbed_core::resolve::fields::{Content, source_references};
use seedbed_core::resolve::fields::{ContentKind, ContentRef, ReferencedData};
use seedbed_core::resolve::{control_plane, etcd_cluster, node_pool};
use seedbed_core::yaml;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use self::repeated::Repeated;
use super::input;

pub(crate) const API_VERSION: &str = "seedbed.dev/v1alpha1";

const KINDS: [&str; 4] = ["ControlPlane", "EtcdCluster", "NodePool", "EtcdRestore"];

/// Stands for the operator's image where that is unknown. No registry can have this name.
pub(crate) const UNKNOWN_IMAGE: &str = "seedbed.invalid/image-of-the-operator";

/// Why files cannot be used. Never quotes them, because they may contain Secrets.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ManifestError {
    #[error("{0} cannot be read")]
    Read(String, #[source] std::io::Error),
    #[error("{0} has more than {limit} bytes; split it into several files", limit = Bound::ManifestBytes.limit())]
    TooLarge(String),
    #[error("{0} is neither UTF-8 nor UTF-16")]
    NotText(String),
    #[error("{0} is not YAML")]
    NotYaml(String, #[source] Box<serde_saphyr::Error>),
    #[error(
        "{file}, line {again}: {key} stands twice with different values, first in line {first}; merge the two, or add the \"- \" or \"---\" that is missing"
    )]
    Repeated {
        file: String,
        key: String,
        first: usize,
        again: usize,
    },
    #[error(
        "{0} holds no ControlPlane, EtcdCluster or NodePool of {API_VERSION}; give at least one"
    )]
    Nothing(String),
    #[error(
        "{0} holds a kubeadm configuration; turn it into a ControlPlane with `seedbed import -f FILE`"
    )]
    Kubeadm(String),
    #[error("{given} is no kind of Seedbed; write kind {nearest} and apiVersion {API_VERSION}")]
    UnknownKind {
        given: String,
        nearest: &'static str,
    },
    #[error("there are two objects {0}; remove one")]
    Twice(String),
    #[error(
        "the objects are of several namespaces: {0}; give those of one, because no reference leaves its namespace"
    )]
    Namespaces(String),
    #[error("{kind} {name:?}: {fault}")]
    Type {
        kind: String,
        name: String,
        fault: String,
    },
    #[error("{kind} {name:?}: unknown field {field}; check its spelling and place")]
    UnknownField {
        kind: String,
        name: String,
        field: String,
    },
}

/// Objects of one namespace.
#[derive(Clone, Default)]
pub(crate) struct Manifest {
    pub(crate) control_planes: Vec<ControlPlane>,
    pub(crate) etcd_clusters: Vec<EtcdCluster>,
    pub(crate) node_pools: Vec<NodePool>,
    pub(crate) secrets: BTreeMap<String, Secret>,
    pub(crate) config_maps: BTreeMap<String, ConfigMap>,
    /// What the files have beside these, with the reason and the fix.
    pub(crate) skipped: Vec<String>,
    /// The skipped documents that stand for Secrets, by the name of the Secret.
    pub(crate) promised_secrets: BTreeMap<String, String>,
}

/// Reads files; `-` is standard input. Leaves out the status of objects, which only the operator writes.
pub(crate) fn read(paths: &[PathBuf]) -> Result<Manifest, ManifestError> {
    let mut manifest = as_written(paths)?;
    manifest.default_agent_images();
    Ok(manifest)
}

/// The same without the image that agents get by default.
pub(crate) fn as_written(paths: &[PathBuf]) -> Result<Manifest, ManifestError> {
    let file = |path: &PathBuf| match input::read(path, Bound::ManifestBytes) {
        Ok(text) => Ok((input::name(path), text)),
        Err(error) => Err(ManifestError::Read(input::name(path), error)),
    };
    parse(paths.iter().map(file))
}

/// Parses files, each with what to call it.
pub(crate) fn parse(
    files: impl IntoIterator<Item = Result<(String, Vec<u8>), ManifestError>>,
) -> Result<Manifest, ManifestError> {
    let (mut all, mut paths) = (Vec::new(), Vec::new());
    for file in files {
        let (name, text) = file?;
        all.extend(documents(&name, text)?);
        paths.push(name);
    }
    of_documents(all, &paths)
}

/// The documents in a file; `-` is standard input.
pub(crate) fn documents_in(path: &Path) -> Result<Vec<Value>, ManifestError> {
    let text = input::read(path, Bound::ManifestBytes);
    let name = input::name(path);
    documents(
        &name,
        text.map_err(|error| ManifestError::Read(name.clone(), error))?,
    )
}

/// Parses the documents of the files with these names.
pub(crate) fn of_documents(
    documents: Vec<Value>,
    paths: &[String],
) -> Result<Manifest, ManifestError> {
    let (mut manifest, mut others) = (Manifest::default(), Vec::new());
    for document in documents {
        if document["apiVersion"] == API_VERSION {
            let known: ObjectMeta =
                json_text::from_value(&document["metadata"]).unwrap_or_default();
            manifest.skip_unknown(&document, &json!({"metadata": known}), "metadata");
        }
        match (&document["apiVersion"], document["kind"].as_str()) {
            (version, Some("ControlPlane")) if version == API_VERSION => {
                manifest.control_planes.push(own(&document)?);
            }
            (version, Some("EtcdCluster")) if version == API_VERSION => {
                manifest.etcd_clusters.push(own(&document)?);
            }
            (version, Some("NodePool")) if version == API_VERSION => {
                manifest.node_pools.push(own(&document)?);
            }
            _ => {
                is_foreign(&document)?;
                others.push(document);
            }
        }
    }
    let names = manifest.names();
    if names.is_empty() {
        let is_kubeadm = |one: &Value| text(one, "/apiVersion").starts_with("kubeadm.k8s.io/");
        if others.iter().any(is_kubeadm) {
            return Err(ManifestError::Kubeadm(paths.join(", ")));
        }
        return Err(ManifestError::Nothing(paths.join(", ")));
    }
    if let Some(pair) = names.windows(2).find(|pair| pair[0] == pair[1]) {
        return Err(ManifestError::Twice(pair[0].clone()));
    }
    manifest.settle_namespace()?;
    manifest.follow_presets();
    manifest.add_contents(&others)?;
    Ok(manifest)
}

/// Checks that a document is not meant to be one of Seedbed's objects. It would be skipped, as if it had been deleted.
pub(crate) fn is_foreign(document: &Value) -> Result<(), ManifestError> {
    let [version, kind] =
        ["/apiVersion", "/kind"].map(|field| untrusted(&text(document, field), 64));
    let distance = |own: &&str| strsim::osa_distance(&own.to_lowercase(), &kind.to_lowercase());
    let nearest = KINDS.into_iter().min_by_key(distance).unwrap_or_default();
    let group = version.split_once('/').map(|(group, _)| group);
    let is_ours = match group {
        Some(group) => {
            group.starts_with("seedbed.") || strsim::osa_distance(group, "seedbed.dev") <= 2
        }
        // Other projects have kinds of these names, but in a group.
        None => distance(&nearest) == 0,
    };
    if !is_ours || (version == API_VERSION && kind == nearest) {
        return Ok(());
    }
    let given = format!("{kind:?} of {version:?}");
    Err(ManifestError::UnknownKind { given, nearest })
}

impl Manifest {
    /// Kind and name of each of Seedbed's objects, sorted.
    pub(crate) fn names(&self) -> Vec<String> {
        let mut names = Vec::new();
        names.extend(self.control_planes.iter().map(title));
        names.extend(self.etcd_clusters.iter().map(title));
        names.extend(self.node_pools.iter().map(title));
        names.sort();
        names
    }

    /// Gives agents without an image the operator's, as far as this command knows it.
    pub(crate) fn default_agent_images(&mut self) {
        let image = own_image::from_environment();
        self.give_agents(image.as_deref().unwrap_or(UNKNOWN_IMAGE));
    }

    /// Gives each pool what it takes from the preset of its ControlPlane.
    pub(crate) fn follow_presets(&mut self) {
        for pool in &mut self.node_pools {
            let is_joined = |it: &&ControlPlane| it.name_any() == pool.spec.control_plane_ref.name;
            if let Some(control_plane) = self.control_planes.iter().find(is_joined) {
                pool.follow(&control_plane.spec);
            }
        }
    }

    /// The same objects with all that presets supply written out.
    pub(crate) fn expanded(&self) -> Self {
        let mut expanded = self.clone();
        for object in &mut expanded.control_planes {
            object.spec = object.spec.expanded();
        }
        for object in &mut expanded.node_pools {
            object.spec = object.spec.expanded();
        }
        expanded
    }

    /// Gives agents without an image this one.
    pub(crate) fn give_agents(&mut self, image: &str) {
        self.follow_presets();
        for object in &mut self.control_planes {
            object.default_agent_image(image);
        }
        for object in &mut self.etcd_clusters {
            object.default_agent_image(image);
        }
        for object in &mut self.node_pools {
            object.default_agent_image(image);
        }
    }

    /// The namespace that the objects name, if any does.
    pub(crate) fn namespace(&self) -> Option<String> {
        let mut objects = self.metadata();
        objects.find_map(|metadata| metadata.namespace.clone())
    }

    /// Puts all objects into one namespace.
    pub(crate) fn set_namespace(&mut self, namespace: &str) {
        let control_planes = self.control_planes.iter_mut().map(Resource::meta_mut);
        let etcd_clusters = self.etcd_clusters.iter_mut().map(Resource::meta_mut);
        let node_pools = self.node_pools.iter_mut().map(Resource::meta_mut);
        for metadata in control_planes.chain(etcd_clusters).chain(node_pools) {
            metadata.namespace = Some(namespace.to_owned());
        }
    }

    fn metadata(&self) -> impl Iterator<Item = &ObjectMeta> {
        let control_planes = self.control_planes.iter().map(Resource::meta);
        let etcd_clusters = self.etcd_clusters.iter().map(Resource::meta);
        let node_pools = self.node_pools.iter().map(Resource::meta);
        control_planes.chain(etcd_clusters).chain(node_pools)
    }

    /// Puts objects without a namespace into that of the others.
    fn settle_namespace(&mut self) -> Result<(), ManifestError> {
        let given = self.metadata().filter_map(|one| one.namespace.as_deref());
        let given: BTreeSet<&str> = given.collect();
        if given.len() > 1 {
            let given: Vec<_> = given.into_iter().collect();
            return Err(ManifestError::Namespaces(given.join(", ")));
        }
        if let Some(namespace) = self.namespace() {
            self.set_namespace(&namespace);
        }
        Ok(())
    }

    /// Adds the Secrets and ConfigMaps of the same namespace, and notes the other documents.
    fn add_contents(&mut self, documents: &[Value]) -> Result<(), ManifestError> {
        let own = self.namespace();
        for document in documents {
            let given = document.pointer("/metadata/namespace");
            let given = given.and_then(Value::as_str);
            let is_elsewhere = given.is_some() && own.is_some() && given != own.as_deref();
            let kind = text(document, "/kind");
            let why = if document["apiVersion"] == API_VERSION {
                "apply it with kubectl"
            } else if document["apiVersion"] != "v1" || !["Secret", "ConfigMap"].contains(&&*kind) {
                "put it into spec.addons, or apply it with kubectl"
            } else if !document["sops"].is_null() {
                // It is readable in the seed only, and not what machines get.
                "SOPS has encrypted it, so give the output of sops -d"
            } else if is_elsewhere {
                "give it the namespace of the ControlPlane, or put it into spec.addons"
            } else {
                self.add_content(document)?;
                continue;
            };
            let promised = keys::promised_secret(document).filter(|_| !is_elsewhere);
            self.promised_secrets
                .extend(promised.map(|name| (name, named(document))));
            self.skipped
                .push(format!("{} is skipped; {why}", named(document)));
        }
        Ok(())
    }

    /// Adds those Secrets among `documents` that the objects refer to, and that the files lack.
    pub(crate) fn add_missing_secrets(&mut self, documents: &[Value]) -> Result<(), ManifestError> {
        let references = self.references();
        for document in documents.iter().filter(|one| one["kind"] == "Secret") {
            let name = text(document, "/metadata/name");
            let is_wanted =
                |source: &ContentRef| source.kind == ContentKind::Secret && source.name == name;
            if references.iter().any(is_wanted) && !self.secrets.contains_key(&name) {
                self.add_content(document)?;
            }
        }
        Ok(())
    }

    fn add_content(&mut self, document: &Value) -> Result<(), ManifestError> {
        let replaces = if document["kind"] == "Secret" {
            let mut secret: Secret = typed(&unwrapped(document, "data"))?;
            self.skip_unknown(document, &json!(secret), "");
            // As the API server merges them.
            let text = secret.string_data.take().unwrap_or_default().into_iter();
            let text = text.map(|(key, text)| (key, ByteString(text.into_bytes())));
            secret.data.get_or_insert_default().extend(text);
            let earlier = self.secrets.insert(secret.name_any(), secret.clone());
            earlier.is_some_and(|earlier| earlier != secret)
        } else {
            let config_map: ConfigMap = typed(&unwrapped(document, "binaryData"))?;
            self.skip_unknown(document, &json!(config_map), "");
            let earlier = self
                .config_maps
                .insert(config_map.name_any(), config_map.clone());
            earlier.is_some_and(|earlier| earlier != config_map)
        };
        let twice = || {
            format!(
                "{} stands twice, and the first is skipped; keep one",
                named(document)
            )
        };
        self.skipped.extend(replaces.then(twice));
        Ok(())
    }

    /// Notes the fields that are not `known`, if their path begins with `below`.
    fn skip_unknown(&mut self, document: &Value, known: &Value, below: &str) {
        let unknown = unknown_fields("", document, known).into_iter();
        for field in unknown.filter(|field| field.path.starts_with(below)) {
            self.skipped.push(format!(
                "{}: unknown field {} is skipped; check its spelling and place",
                named(document),
                show(&field.path)
            ));
        }
    }

    /// The keys of Secrets and ConfigMaps that all objects refer to.
    pub(crate) fn references(&self) -> BTreeSet<ContentRef> {
        let control_planes = self.control_planes.iter();
        let control_planes = control_planes.flat_map(|one| control_plane::references(&one.spec));
        let etcd_clusters = self.etcd_clusters.iter();
        let etcd_clusters = etcd_clusters.flat_map(|one| etcd_cluster::references(&one.spec));
        let node_pools = self.node_pools.iter();
        let node_pools = node_pools.flat_map(|one| node_pool::references(&one.spec));
        control_planes
            .chain(etcd_clusters)
            .chain(node_pools)
            .collect()
    }

    /// The contents that `references` name, as the operator reads them. Missing ones are left out.
    pub(crate) fn contents(&self, references: BTreeSet<ContentRef>) -> ReferencedData {
        contents_of(references, &self.secrets, &self.config_maps)
    }

    /// Fails for a built-in addon that cannot be rendered, which [`Self::addons`] leaves out, or that would be a second network plugin.
    pub(crate) fn check_builtins(&self) -> std::result::Result<(), String> {
        for spec in self.control_planes.iter().map(|one| &one.spec) {
            for (addon, builtin) in builtin::all(spec) {
                builtin::render(spec, builtin)
                    .map_err(|why| format!("spec.addons[{}] {why}", addon.name))?;
            }
            self.check_network_plugin(spec)?;
        }
        Ok(())
    }

    /// Name and content of each addon. Content that is not in the manifest may come later.
    pub(crate) fn addons(&self) -> impl Iterator<Item = (&str, Vec<u8>)> {
        let specs = self.control_planes.iter().map(|one| &one.spec);
        let all = specs.flat_map(|spec| spec.enabled_addons().map(move |it| (spec, it)));
        all.filter_map(|(spec, addon)| Some((&*addon.name, self.addon_content(spec, addon)?)))
    }

    fn addon_content(&self, spec: &ControlPlaneSpec, addon: &Addon) -> Option<Vec<u8>> {
        if let Some(builtin) = &addon.builtin {
            return Some(builtin::render(spec, builtin).ok()?.text.into_bytes());
        }
        let references = addon.content_from.iter().flat_map(source_references);
        let read = self.contents(references.collect());
        match (&addon.content, read.values().next()) {
            (Some(text), _) => Some(text.clone().into_bytes()),
            (None, Some(Content::Found(bytes))) => Some(bytes.to_vec()),
            (None, _) => None,
        }
    }
}

/// `ControlPlane prod`.
pub(crate) fn title<K: Resource<DynamicType = ()>>(object: &K) -> String {
    format!("{} {}", K::kind(&()), object.name_any())
}

/// The same for any document.
fn named(document: &Value) -> String {
    match ["/kind", "/metadata/name"].map(|field| untrusted(&text(document, field), 253)) {
        [kind, _] if kind.is_empty() => "a document without a kind".to_owned(),
        [kind, name] => format!("{kind} {name}"),
    }
}

/// The documents of a file; `name` is what to call it.
fn documents(name: &str, text: Vec<u8>) -> Result<Vec<Value>, ManifestError> {
    if text.len() > Bound::ManifestBytes.limit() {
        return Err(ManifestError::TooLarge(name.to_owned()));
    }
    let text = input::text(text).ok_or_else(|| ManifestError::NotText(name.to_owned()))?;
    let mut options = yaml::bounded();
    if let Some(budget) = &mut options.budget {
        // An inventory has more nodes than a patch, and Kustomize prints a whole repository into one file.
        budget.max_nodes = Bound::ManifestNodes.limit();
        budget.max_documents = Bound::ManifestNodes.limit();
    }
    let documents = yaml::documents(&text, options)
        .map_err(|error| ManifestError::NotYaml(name.to_owned(), Box::new(error)))?;
    if let Some(Repeated {
        key,
        lines: [first, again],
    }) = repeated::first(&text)
    {
        let (file, key) = (name.to_owned(), show(&key));
        return Err(ManifestError::Repeated {
            file,
            key,
            first,
            again,
        });
    }
    let documents = documents.into_iter().filter(|one| !one.is_null());
    Ok(documents.flat_map(list_items).collect())
}

/// A Secret or ConfigMap without the line breaks in the base64 of this `field`. Kustomize writes them, and Kubernetes skips them.
fn unwrapped(document: &Value, field: &str) -> Value {
    let mut document = document.clone();
    let values = document.get_mut(field).and_then(Value::as_object_mut);
    for value in values.into_iter().flat_map(|values| values.values_mut()) {
        if let Value::String(base64) = value {
            base64.retain(|character| !matches!(character, '\n' | '\r'));
        }
    }
    document
}

fn typed<T: DeserializeOwned>(document: &Value) -> Result<T, ManifestError> {
    serde_path_to_error::deserialize(document).map_err(|error| ManifestError::Type {
        kind: text(document, "/kind"),
        name: text(document, "/metadata/name"),
        fault: with_fix(&error),
    })
}

/// The error, and the fix if the value has a type that is usual with kubeadm.
fn with_fix(error: &serde_path_to_error::Error<serde_json::Error>) -> String {
    let (path, fault) = (error.path().to_string(), error.inner().to_string());
    let Some(found) = fault.strip_prefix("invalid type: ") else {
        return error.to_string();
    };
    let scalars = ["integer", "floating point", "boolean"];
    let is_scalar = scalars.iter().any(|scalar| found.starts_with(*scalar));
    let fix = match path.rsplit('.').next() {
        Some("extraArgs" | "kubeletExtraArgs") => {
            "write a list of name and value, as in [{name: v, value: \"2\"}]"
        }
        Some("endpoint") => "write host and port, as in {host: api.example.net, port: 6443}",
        Some("patch") => "write it as a block string, below `patch: |`",
        _ if is_scalar && found.ends_with("expected a string") => "put it in quotes",
        _ => return error.to_string(),
    };
    format!("{error}; {fix}")
}

pub(crate) fn text(document: &Value, pointer: &str) -> String {
    let text = document.pointer(pointer).and_then(Value::as_str);
    text.unwrap_or_default().to_owned()
}

/// Parses an object of a Seedbed kind. Fails on unknown fields, because a misspelt one would silently do nothing.
fn own<K>(document: &Value) -> Result<K, ManifestError>
where
    K: DeserializeOwned + HasSpec<Spec: Serialize> + HasStatus,
{
    let mut object: K = typed(document)?;
    *object.status_mut() = None;
    let known = serde_json::to_value(object.spec()).unwrap_or_default();
    let unknown = unknown_fields("spec", &document["spec"], &known);
    if let Some(list) = unknown.iter().find(|field| field.is_list) {
        return Err(ManifestError::Type {
            kind: text(document, "/kind"),
            name: text(document, "/metadata/name"),
            fault: format!(
                "{}: is a list, but it has fields; write them by name",
                list.path
            ),
        });
    }
    // A field of the spec that lacks its indentation.
    let beside = document
        .as_object()
        .into_iter()
        .flat_map(|fields| fields.keys());
    let beside = beside.filter(|name| {
        !["apiVersion", "kind", "metadata", "spec", "status", "sops"].contains(&name.as_str())
    });
    match unknown
        .into_iter()
        .map(|unknown| unknown.path)
        .chain(beside.cloned())
        .next()
    {
        None => Ok(object),
        Some(field) => Err(ManifestError::UnknownField {
            kind: text(document, "/kind"),
            name: text(document, "/metadata/name"),
            field,
        }),
    }
}

/// Whether a manifest can be read, for tests of bounds.
#[cfg(test)]
pub(crate) fn is_read(text: &str) -> bool {
    documents("it", text.as_bytes().to_vec()).is_ok()
}
