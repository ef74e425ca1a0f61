//! The objects of an entry of `spec.addons`, in the order in which they are applied. Pure.

use std::borrow::Cow;
use std::fmt;

use libdeflater::Decompressor;
use serde_json::Value;

use crate::bounds::Bound;
use crate::domain::elements;
use crate::domain::{list_items, show};
use crate::yaml;

/// Most bytes of one addon, uncompressed. The CRDs of large projects take one or two megabytes.
pub const BYTES: usize = 4 << 20;
/// Most objects of one addon.
const OBJECTS: usize = 1024;
/// Schemas in CRDs are nested far deeper than other objects.
const DEPTH: usize = 64;

/// An object of an addon. No `Debug`: it may be a Secret.
#[derive(Clone, PartialEq, Eq)]
pub struct AddonObject {
    /// Empty for the core group.
    pub group: String,
    pub version: String,
    pub kind: String,
    /// `None`: `default`, if the kind has namespaces.
    pub namespace: Option<String>,
    pub name: String,
    pub value: Value,
}

impl fmt::Display for AddonObject {
    /// `ConfigMap kube-system/coredns`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.namespace {
            Some(namespace) => write!(f, "{} {namespace}/{}", self.kind, self.name),
            None => write!(f, "{} {}", self.kind, self.name),
        }
    }
}

/// Why the content of an addon cannot be used. Never shows any of it but names.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AddonError {
    #[error("has more than {BYTES} bytes; split it into several addons")]
    TooLarge,
    #[error("is neither text nor text compressed with gzip; give what kubectl apply takes")]
    NotText,
    /// Holds the line.
    #[error(
        "is no YAML, or too large or too deeply nested, at line {0}; check it with kubectl apply --dry-run=client, or split it"
    )]
    NotYaml(u64),
    #[error("has no objects; give some, or remove the addon")]
    Empty,
    #[error("has {0} objects, {OBJECTS} are allowed; split it into several addons")]
    TooMany(usize),
    /// Holds the number of the object, and the field.
    #[error("object {0} has no {1}; add it")]
    Lacks(usize, &'static str),
    /// Holds the number of the object, the field and its value.
    #[error("object {0} has {1} {2}, which is no name; correct it")]
    Name(usize, &'static str, String),
}

/// Parses an addon. Namespaces come first, then CRDs, and admission webhooks last, because their servers do not run yet.
/// Leaves out Helm's hooks for deletion, rollback and tests.
pub fn objects(content: &[u8]) -> Result<Vec<AddonObject>, AddonError> {
    Ok(objects_and_hooks(content)?.0)
}

/// The [`objects`], and the hooks that they lack.
#[doc(hidden)]
pub fn objects_and_hooks(
    content: &[u8],
) -> Result<(Vec<AddonObject>, Vec<AddonObject>), AddonError> {
    let content = uncompressed(content)?;
    let text = std::str::from_utf8(&content).map_err(|_| AddonError::NotText)?;
    let mut options = yaml::bounded();
    if let Some(budget) = &mut options.budget {
        budget.max_nodes = Bound::ManifestNodes.limit();
        (budget.max_depth, budget.flow_nesting_limit) = (DEPTH, DEPTH);
        // Helm leaves an empty document for each template that is turned off.
        budget.max_documents = 4 * OBJECTS;
    }
    let documents = yaml::documents(text, options);
    let line = |error: serde_saphyr::Error| error.location().map_or(1, |at| at.line());
    let documents = documents.map_err(|error| AddonError::NotYaml(line(error)))?;
    let documents = documents.into_iter().filter(|one| !one.is_null());
    let values: Vec<Value> = documents.flat_map(list_items).collect();
    match values.len() {
        0 => return Err(AddonError::Empty),
        count if count > OBJECTS => return Err(AddonError::TooMany(count)),
        _ => {}
    }
    let objects = (1..).zip(values).map(|(number, one)| object(number, one));
    let mut objects = objects.collect::<Result<Vec<_>, _>>()?;
    objects.sort_by_key(|object| match object.kind.as_str() {
        "Namespace" => 0,
        "CustomResourceDefinition" => 1,
        "MutatingWebhookConfiguration" | "ValidatingWebhookConfiguration" => 3,
        _ => 2,
    });
    Ok(objects.into_iter().partition(is_for_installing))
}

/// `helm template` also prints what Helm runs only on other occasions, such as a Job that uninstalls the chart.
fn is_for_installing(object: &AddonObject) -> bool {
    let is_other = |hook: &str| {
        let hook = hook.trim().to_ascii_lowercase();
        hook.ends_with("-delete") || hook.ends_with("-rollback") || hook.starts_with("test")
    };
    let hooks = object.value["metadata"]["annotations"]["helm.sh/hook"].as_str();
    !hooks.is_some_and(|hooks| hooks.split(',').all(is_other))
}

fn uncompressed(content: &[u8]) -> Result<Cow<'_, [u8]>, AddonError> {
    // gzip ends with the size of what it holds.
    let stated = content.last_chunk().map(|size| u32::from_le_bytes(*size));
    let stated = stated.filter(|_| content.starts_with(&[0x1f, 0x8b]));
    let size = stated.map_or(Ok(content.len()), usize::try_from);
    let size = size.ok().filter(|size| *size <= BYTES);
    let size = size.ok_or(AddonError::TooLarge)?;
    if stated.is_none() {
        return Ok(content.into());
    }
    let mut text = vec![0; size];
    match Decompressor::new().gzip_decompress(content, &mut text) {
        Ok(written) if written == size => Ok(text.into()),
        _ => Err(AddonError::NotText),
    }
}

impl TryFrom<Value> for AddonObject {
    type Error = AddonError;

    fn try_from(value: Value) -> Result<Self, AddonError> {
        object(1, value)
    }
}

fn object(number: usize, value: Value) -> Result<AddonObject, AddonError> {
    // These go into URLs and messages.
    let checked = |field, text: &str| {
        let may_be = |byte: u8| byte.is_ascii_graphic() && !b"/%?#\"<>\\^`{|}".contains(&byte);
        let is_name = text.len() <= Bound::ObjectName.limit() && text.bytes().all(may_be);
        match is_name && !matches!(text, "" | "." | "..") {
            true => Ok(text.to_owned()),
            false => Err(AddonError::Name(number, field, show(text))),
        }
    };
    let text = |field: &'static str| {
        let found = value.pointer(&format!("/{}", field.replace('.', "/")));
        let found = found
            .and_then(Value::as_str)
            .filter(|text| !text.is_empty());
        found.ok_or(AddonError::Lacks(number, field))
    };
    let name = |field| checked(field, text(field)?);
    let api_version = text("apiVersion")?;
    let (group, version) = match api_version.split_once('/') {
        Some((group, version)) => (checked("apiVersion", group)?, version),
        None => (String::new(), api_version),
    };
    let namespace = "metadata.namespace";
    Ok(AddonObject {
        group,
        version: checked("apiVersion", version)?,
        kind: name("kind")?,
        namespace: text(namespace).ok().map(|_| name(namespace)).transpose()?,
        name: name("metadata.name")?,
        value,
    })
}

/// The images of the pods that an object makes.
pub fn images(object: &AddonObject) -> std::collections::BTreeSet<String> {
    let pods = [
        "/spec",
        "/spec/template/spec",
        "/spec/jobTemplate/spec/template/spec",
    ];
    let pods = pods
        .into_iter()
        .filter_map(|path| object.value.pointer(path));
    let containers =
        pods.flat_map(|pod| elements(&pod["initContainers"]).chain(elements(&pod["containers"])));
    containers
        .filter_map(|container: &Value| Some(container["image"].as_str()?.to_owned()))
        .collect()
}

#[cfg(test)]
mod tests {
    use libdeflater::{CompressionLvl, Compressor};

    use super::*;

    fn document(kind: &str, name: &str) -> String {
        format!("---\napiVersion: a.example/v1\nkind: {kind}\nmetadata:\n  name: {name}\n")
    }

    fn names(content: &[u8]) -> Result<Vec<String>, AddonError> {
        objects(content).map(|all| all.iter().map(ToString::to_string).collect())
    }

    fn gzip(text: &[u8]) -> Vec<u8> {
        let mut packed = vec![0; 2 * text.len() + 64];
        let size = Compressor::new(CompressionLvl::fastest()).gzip_compress(text, &mut packed);
        packed.truncate(size.unwrap());
        packed
    }

    #[test]
    fn what_others_need_comes_first_also_in_a_compressed_file() {
        let kinds = [
            "ValidatingWebhookConfiguration",
            "Thing",
            "CustomResourceDefinition",
            "Namespace",
        ];
        let text = kinds.map(|kind| document(kind, "a")).join("---\n# off\n");
        let wanted: Vec<_> = kinds.iter().rev().map(|kind| format!("{kind} a")).collect();
        assert_eq!(names(text.as_bytes()), Ok(wanted.clone()));
        assert_eq!(names(&gzip(text.as_bytes())), Ok(wanted));
    }

    #[test]
    fn hooks_that_helm_would_not_run_for_an_installation_are_left_out() {
        for (hooks, is_applied) in [
            ("pre-delete", false),
            ("post-delete, Pre-Rollback", false),
            ("test", false),
            ("test-success", false),
            ("pre-install,pre-delete", true),
            ("post-upgrade", true),
        ] {
            let text =
                document("Job", "a") + &format!("  annotations: {{helm.sh/hook: '{hooks}'}}");
            let found = objects(text.as_bytes()).map(|all| all.len());
            assert_eq!(found, Ok(usize::from(is_applied)), "{hooks}");
        }
    }

    #[test]
    fn bad_content_is_named_and_not_shown() {
        let many = document("Thing", "a").repeat(OBJECTS + 1);
        let name = AddonError::Name(1, "metadata.name", show("a/../b"));
        for (content, error) in [
            (
                b"a: b\npassword: hunter2: c\n".to_vec(),
                AddonError::NotYaml(2),
            ),
            (b"# nothing".to_vec(), AddonError::Empty),
            (b"hunter2".to_vec(), AddonError::Lacks(1, "apiVersion")),
            (vec![0xff; 8], AddonError::NotText),
            (document("Thing", "a/../b").into_bytes(), name),
            (many.into_bytes(), AddonError::TooMany(OBJECTS + 1)),
            (gzip(&vec![b' '; BYTES + 1]), AddonError::TooLarge),
        ] {
            assert_eq!(names(&content), Err(error));
        }
    }
}
