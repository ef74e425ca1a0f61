//! The documents of one side of a commit, by namespace and cluster.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use seedbed_core::domain::untrusted;
use serde_json::Value;

use crate::ops::Result;
use crate::ops::manifest::{self, API_VERSION, Manifest, text};

/// A repository has fewer, and a link that leads back up would have no end.
const MOST_FILES: usize = 100_000;
const KUSTOMIZATIONS: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];

/// Identifies an object. That of a ControlPlane or an EtcdCluster also stands for its cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    namespace: String,
    name: String,
    kind: String,
}

impl Key {
    fn beside(&self, kind: &str, name: String) -> Self {
        Self {
            namespace: self.namespace.clone(),
            kind: kind.to_owned(),
            name,
        }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let slash = if self.namespace.is_empty() { "" } else { "/" };
        f.write_str(&untrusted(
            &format!("{} {}{slash}{}", self.kind, self.namespace, self.name),
            200,
        ))
    }
}

#[derive(Default)]
pub(crate) struct Documents {
    /// Seedbed's objects, Secrets and ConfigMaps.
    objects: BTreeMap<Key, Value>,
    /// The objects of each cluster.
    clusters: BTreeMap<Key, Vec<Key>>,
}

/// Reads files, and the YAML and JSON files in directories and below.
pub(crate) fn read(paths: &[PathBuf]) -> Result<Vec<Value>> {
    let (mut left, mut documents) = (Vec::from_iter(paths.iter().rev().cloned()), Vec::new());
    for _ in 0..MOST_FILES {
        match left.pop() {
            Some(folder) if folder.is_dir() => left.extend(entries(&folder)?.into_iter().rev()),
            Some(file) => documents.extend(manifest::documents_in(&file)?),
            None => return Ok(documents),
        }
    }
    Err(
        format!("the directories have more than {MOST_FILES} files; name only those with clusters")
            .into(),
    )
}

fn entries(folder: &Path) -> Result<Vec<PathBuf>> {
    let shown = folder.display();
    if KUSTOMIZATIONS.iter().any(|name| folder.join(name).exists()) {
        return Err(format!("{shown} is a Kustomization, whose files are only parts of objects; give the output of: kubectl kustomize {shown}").into());
    }
    let entries = fs::read_dir(folder).and_then(|all| all.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> =
        entries.map_err(|error| format!("{shown} cannot be read: {error}"))?;
    paths.retain(|path| {
        let is_manifest = path
            .extension()
            .is_some_and(|end| ["yaml", "yml", "json"].iter().any(|known| end == *known));
        !path
            .file_name()
            .is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
            && (is_manifest || path.is_dir())
    });
    paths.sort();
    Ok(paths)
}

impl Documents {
    /// Objects without a namespace are in that of Seedbed's others, if those have only one.
    pub(crate) fn new(documents: &[Value]) -> Result<Self> {
        let ours = documents
            .iter()
            .filter(|document| document["apiVersion"] == API_VERSION);
        let mut namespaces = ours.filter_map(|document| document["metadata"]["namespace"].as_str());
        let only = namespaces
            .next()
            .filter(|first| namespaces.all(|other| other == *first));
        let mut all = Self::default();
        for document in documents {
            manifest::is_foreign(document)?;
            let key = Key {
                namespace: document["metadata"]["namespace"]
                    .as_str()
                    .or(only)
                    .unwrap_or_default()
                    .to_owned(),
                name: text(document, "/metadata/name"),
                kind: text(document, "/kind"),
            };
            let cluster = match (document["apiVersion"].as_str(), &*key.kind) {
                (Some(API_VERSION), "ControlPlane" | "EtcdCluster") => Some(key.clone()),
                (Some(API_VERSION), "NodePool") => {
                    Some(key.beside("ControlPlane", text(document, "/spec/controlPlaneRef/name")))
                }
                (Some("v1"), "Secret" | "ConfigMap") => None,
                _ => continue,
            };
            let is_twice = all.objects.insert(key.clone(), document.clone()).is_some();
            match cluster {
                Some(_) if is_twice => {
                    return Err(format!(
                        "there are two objects {key}; remove one, or give them different namespaces"
                    )
                    .into());
                }
                Some(cluster) => all.clusters.entry(cluster).or_default().push(key),
                None => {}
            }
        }
        Ok(all)
    }

    pub(crate) fn clusters(&self) -> impl Iterator<Item = &Key> {
        self.clusters.keys()
    }

    pub(super) fn get(&self, key: &Key) -> Option<&Value> {
        self.objects.get(key)
    }

    /// The ControlPlane that a cluster follows.
    pub(super) fn leader_of(&self, cluster: &Key) -> Option<Key> {
        let name = self.get(cluster)?.pointer("/spec/rollout/follows/name")?;
        Some(cluster.beside("ControlPlane", name.as_str()?.to_owned()))
    }

    /// Seedbed's objects of one cluster.
    pub(crate) fn objects_of(&self, cluster: &Key) -> impl Iterator<Item = &Key> + use<'_> {
        self.clusters.get(cluster).into_iter().flatten()
    }

    /// The name of each cluster, and its objects with all Secrets and ConfigMaps of its namespace. EtcdClusters come first,
    /// because ControlPlanes may need them.
    pub(crate) fn manifests(&self) -> Result<Vec<(String, Manifest)>> {
        let mut clusters = Vec::from_iter(
            self.clusters()
                .filter(|cluster| self.get(cluster).is_some()),
        );
        clusters.sort_by_key(|cluster| cluster.kind != "EtcdCluster");
        let manifest = |cluster: &Key| {
            let contents = self.objects.iter().filter(|(key, document)| {
                key.namespace == cluster.namespace && document["apiVersion"] == "v1"
            });
            let documents = self
                .objects_of(cluster)
                .filter_map(|key| self.get(key))
                .chain(contents.map(|(_, document)| document));
            Ok((
                cluster.name.clone(),
                manifest::of_documents(documents.cloned().collect(), &[])?,
            ))
        };
        clusters.into_iter().map(manifest).collect()
    }

    /// The objects of one cluster with what they refer to. An EtcdCluster comes from `etcd_side`, if that has it.
    pub(super) fn of_cluster(&self, cluster: &Key, etcd_side: &Self) -> Vec<Value> {
        let mut documents = Vec::from_iter(
            self.objects_of(cluster)
                .filter_map(|key| self.get(key))
                .cloned(),
        );
        let etcd = self
            .get(cluster)
            .map(|own| cluster.beside("EtcdCluster", text(own, "/spec/etcd/clusterRef/name")));
        documents.extend(
            etcd.and_then(|etcd| etcd_side.get(&etcd).or(self.get(&etcd)))
                .cloned(),
        );
        let references =
            manifest::of_documents(documents.clone(), &[]).map(|manifest| manifest.references());
        let mut keys = Vec::from_iter(
            references
                .into_iter()
                .flatten()
                .map(|to| cluster.beside(&format!("{:?}", to.kind), to.name)),
        );
        keys.dedup();
        documents.extend(keys.iter().filter_map(|key| self.get(key)).cloned());
        documents
    }
}
