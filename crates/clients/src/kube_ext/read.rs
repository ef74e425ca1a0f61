//! Reads objects that others write as well. Whatever somebody writes into one object, the others can still be read.
//!
//! Kubernetes accepts more than the types here can hold. Whoever creates an object may write anything into its managed
//! fields, and a kubelet may report the last day of the year 9999, which is too late for a [`Timestamp`].

use std::borrow::Cow;

use futures::{Stream, StreamExt as _, TryStreamExt as _, future, stream};
use jiff::Timestamp;
use k8s_openapi::api::certificates::v1::CertificateSigningRequest;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ManagedFieldsEntry, ObjectMeta};
use kube::api::{GetParams, ListParams};
use kube::core::{ObjectList, PartialObjectMeta, PartialObjectMetaExt as _, Request};
use kube::{Api, Resource};
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{ControlPlane, EtcdCluster, NodePool};
use seedbed_core::json_text;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use serde_json::value::RawValue;

use super::bounded::TooMuch;

/// Objects per page. The next size is tried if a page is too large.
const SIZES: [u32; 3] = [32, 8, 1];

/// Objects that one caller reads at the same time. All namespaces share the client's queue, and wait for whatever is in it.
const READS_AT_ONCE: usize = 8;

/// A kind whose objects others write as well.
pub trait Foreign: Resource + Clone + DeserializeOwned {
    /// The field manager whose managed fields are read. Those of others are dropped.
    const MANAGER: Option<&'static str> = None;

    /// An object with only its name, because everything else is too large to be read. `None`: that is not enough.
    fn of_name(_name: String) -> Option<Self> {
        None
    }
}

impl Foreign for CertificateSigningRequest {}
impl Foreign for ConfigMap {}
impl Foreign for ControlPlane {}
impl Foreign for EtcdCluster {}
impl Foreign for seedbed_core::crd::EtcdRestore {}
impl Foreign for Lease {}
impl Foreign for NodePool {}
impl Foreign for Pod {}
impl Foreign for Secret {}
impl<K: Resource + Clone + DeserializeOwned> Foreign for PartialObjectMeta<K> {
    fn of_name(name: String) -> Option<Self> {
        let metadata = ObjectMeta {
            name: Some(name),
            ..ObjectMeta::default()
        };
        Some(metadata.into_response_partial())
    }
}

/// A page of a list.
#[derive(Clone, Debug)]
pub struct Page<K> {
    /// The objects that can be read. Of metadata that is too large, there is the name.
    pub items: Vec<K>,
    /// Token of the next page; `None` on the last page.
    pub next: Option<String>,
    /// Every object was read.
    pub is_whole: bool,
}

/// Reads an object; `None` if it does not exist.
pub async fn get_opt<K: Foreign>(api: &Api<K>, name: &str) -> kube::Result<Option<K>> {
    match get(api, name).await {
        Ok(object) => Ok(Some(object)),
        Err(kube::Error::Api(status)) if status.is_not_found() => Ok(None),
        Err(error) => Err(error),
    }
}

/// Reads the objects with these names, in order, and leaves out those that do not exist.
#[doc(hidden)]
pub fn get_each<K: Foreign>(
    api: Api<K>,
    names: Vec<String>,
) -> impl Stream<Item = kube::Result<K>> {
    let reads = stream::iter(names).map(move |name| {
        let api = api.clone();
        async move { get_opt(&api, &name).await }
    });
    reads.buffered(READS_AT_ONCE).try_filter_map(future::ok)
}

/// Reads an object, or only its metadata for a [`PartialObjectMeta`].
pub async fn get<K: Foreign>(api: &Api<K>, name: &str) -> kube::Result<K> {
    let (request, params) = (Request::new(api.resource_url()), GetParams::default());
    let request = if K::metadata_api() {
        request.get_metadata(name, &params)
    } else {
        request.get(name, &params)
    };
    let request = request.map_err(kube::Error::BuildRequest)?;
    let client = api.clone().into_client();
    let text = client.request_text(request).await?;
    object(&text).map_err(kube::Error::SerdeError)
}

/// Reads one page of a list, with fewer objects than `params` ask for if they are too large together. An object that is
/// too large by itself, or cannot be read, is skipped, so that its author cannot hide the others.
pub async fn list<K: Foreign>(api: &Api<K>, params: &ListParams) -> kube::Result<Page<K>> {
    let most = params.limit.unwrap_or(SIZES[0]);
    let mut sizes = [most]
        .into_iter()
        .chain(SIZES.into_iter().filter(|size| *size < most));
    loop {
        let limit = sizes.next().unwrap_or(1);
        let params = ListParams {
            limit: Some(limit),
            ..params.clone()
        };
        let error = match list_once(api, &params).await {
            Ok(list) => return Ok(Page::from(list)),
            Err(error) => error,
        };
        match TooMuch::of(&error) {
            Some(_) if limit > 1 => {}
            Some(TooMuch {
                next: Some(next),
                first,
                ..
            }) => {
                let name = first.clone().filter(|name| is_plain(name));
                return Ok(Page {
                    items: name.and_then(K::of_name).into_iter().collect(),
                    next: Some(next.clone()).filter(|next| !next.is_empty()),
                    is_whole: false,
                });
            }
            _ => return Err(error),
        }
    }
}

async fn list_once<K: Foreign>(
    api: &Api<K>,
    params: &ListParams,
) -> kube::Result<ObjectList<Readable<K>>> {
    let request = Request::new(api.resource_url());
    let request = if K::metadata_api() {
        request.list_metadata(params)
    } else {
        request.list(params)
    };
    let request = request.map_err(kube::Error::BuildRequest)?;
    let client = api.clone().into_client();
    client.request(request).await
}

/// An object of a list; `None` if it cannot be read.
#[derive(Clone)]
struct Readable<K>(Option<K>);

impl<'de, K: Foreign> Deserialize<'de> for Readable<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // Skipping over the text of an object never fails, however deep it is nested.
        let text = <&RawValue>::deserialize(deserializer)?;
        Ok(Self(object(text.get()).ok()))
    }
}

impl<K: Foreign> From<ObjectList<Readable<K>>> for Page<K> {
    fn from(list: ObjectList<Readable<K>>) -> Self {
        let count = list.items.len();
        let items: Vec<K> = list.items.into_iter().filter_map(|item| item.0).collect();
        Self {
            is_whole: items.len() == count,
            next: list.metadata.continue_.filter(|next| !next.is_empty()),
            items,
        }
    }
}

/// Parses an object from JSON, whatever others have written into it. Fails if no URL or message could have its name or
/// namespace.
pub fn object<K: Foreign>(text: &str) -> serde_json::Result<K> {
    #[derive(Deserialize)]
    struct Outline<'a> {
        #[serde(borrow, default)]
        metadata: Option<Metadata<'a>>,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Metadata<'a> {
        #[serde(borrow, default)]
        managed_fields: Option<&'a RawValue>,
    }
    let outline: Outline<'_> = serde_json::from_str(text)?;
    let managed = outline.metadata.and_then(|found| found.managed_fields);
    let managed = managed.map_or("", RawValue::get);
    let mut object: K = parse(&without(text, managed))?;
    let names = [&object.meta().name, &object.meta().namespace];
    if names.into_iter().flatten().any(|name| !is_plain(name)) {
        return Err(serde_json::Error::custom(
            "its name or namespace is too long or has unusual characters",
        ));
    }
    object.meta_mut().managed_fields = K::MANAGER.map(|manager| managed_by(manager, managed));
    Ok(object)
}

/// Whether a name means itself in a URL, an event and a status, and fits into them. Most names that Kubernetes accepts do, but
/// whoever requests a certificate may give the request any name, and a hostile API server may send any.
fn is_plain(name: &str) -> bool {
    let mut bytes = name.bytes();
    let is_usual = |byte: u8| byte.is_ascii_alphanumeric() || b"-._:".contains(&byte);
    name.len() <= Bound::ObjectName.limit() && bytes.all(is_usual)
}

/// Replaces `part`, a value in this JSON `text` and a slice of it, with null. In managed fields, a megabyte of `"f:a":{}`
/// would become a dozen in memory.
pub(super) fn without<'a>(text: &'a str, part: &str) -> Cow<'a, str> {
    if part.is_empty() {
        return Cow::Borrowed(text);
    }
    let start = part.as_ptr().addr() - text.as_ptr().addr();
    let (before, after) = (&text[..start], &text[start + part.len()..]);
    Cow::Owned(format!("{before}null{after}"))
}

/// The managed fields of one manager, as far as they can be read.
fn managed_by(manager: &str, managed: &str) -> Vec<ManagedFieldsEntry> {
    #[derive(Deserialize)]
    struct Head {
        manager: Option<String>,
    }
    let entries: Vec<&RawValue> = serde_json::from_str(managed).unwrap_or_default();
    let is_ours = |entry: &&RawValue| {
        let head = serde_json::from_str(entry.get());
        head.is_ok_and(|head: Head| head.manager.as_deref() == Some(manager))
    };
    let ours = entries.into_iter().filter(is_ours);
    ours.filter_map(|entry| parse(entry.get()).ok()).collect()
}

/// Parses a value. A time that only Go can represent becomes [`Timestamp::MAX`].
fn parse<T: DeserializeOwned>(text: &str) -> serde_json::Result<T> {
    let error = match serde_json::from_str(text) {
        Err(error) => error,
        parsed => return parsed,
    };
    let Ok(mut value) = serde_json::from_str(text) else {
        return Err(error);
    };
    bring_times_into_range(&mut value);
    json_text::from_value(&value).map_err(|_| error)
}

fn bring_times_into_range(value: &mut Value) {
    match value {
        Value::String(text) if is_out_of_range(text) => *text = Timestamp::MAX.to_string(),
        Value::Array(items) => items.iter_mut().for_each(bring_times_into_range),
        Value::Object(fields) => fields.values_mut().for_each(bring_times_into_range),
        _ => {}
    }
}

/// Whether this is a time as Go writes it, but with a year that a [`Timestamp`] cannot have.
fn is_out_of_range(text: &str) -> bool {
    let is_time = |text: &str| text.parse::<Timestamp>().is_ok();
    let mut parts = text.rsplitn(3, '-');
    let (Some(rest), Some(month), Some(year)) = (parts.next(), parts.next(), parts.next()) else {
        return false;
    };
    year.parse::<i64>().is_ok() && is_time(&format!("2000-{month}-{rest}")) && !is_time(text)
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Node;
    use serde_json::json;

    use super::*;

    #[test]
    fn times_that_only_go_reads_are_the_latest_there_is() {
        for year in ["9999", "10000", "292277026596", "-0001"] {
            let time = format!("{year}-12-31T23:59:59Z");
            let text =
                json!({"status": {"conditions": [{"type": "Ready", "lastHeartbeatTime": time}]}});
            assert!(
                serde_json::from_value::<Node>(text.clone()).is_err(),
                "{year}"
            );
            let node: Node = parse(&text.to_string()).unwrap();
            let conditions = node.status.unwrap().conditions.unwrap();
            let time = conditions[0].last_heartbeat_time.as_ref().unwrap();
            assert_eq!(
                (conditions[0].type_.as_str(), time.0),
                ("Ready", Timestamp::MAX)
            );
        }
        for text in [
            "9999-12-30T00:00:00Z",
            "9999-12-31",
            "a-12-31T23:59:59Z",
            "x",
            "",
        ] {
            assert!(!is_out_of_range(text), "{text}");
        }
    }

    /// A hostile API server may send any. The status of a pool names the pods that it waits for.
    #[test]
    fn only_plain_names_and_namespaces_are_read() {
        for (name, is_read) in [("kube-system", true), ("\u{1b}[2J", false), ("a/b", false)] {
            for field in ["name", "namespace"] {
                let pod = json!({"metadata": {field: name}}).to_string();
                assert_eq!(object::<Pod>(&pod).is_ok(), is_read, "{field} {name:?}");
            }
        }
    }

    /// Whoever creates an object can write anything into them.
    #[test]
    fn managed_fields_hide_nothing() {
        let deep = format!("{}1{}", r#"{"f:a":"#.repeat(5_000), "}".repeat(5_000));
        let text = format!(
            r#"{{"metadata":{{"name":"a","managedFields":[{{"manager":"x","time":"9999-12-31T23:59:59Z"}},
            {{"manager":"x","fieldsV1":{deep}}},{{"manager":7}},{{"manager":"me","operation":"Apply"}}]}}}}"#
        );
        let secret: Secret = object(&text).unwrap();
        assert_eq!(secret.metadata.name.as_deref(), Some("a"));
        assert!(secret.metadata.managed_fields.is_none());
        let entry = format!("[{}", text.split_once('[').unwrap().1);
        let entries = managed_by("me", entry.strip_suffix("}}").unwrap());
        assert_eq!(entries.len(), 1);
        assert_eq!(entries[0].operation.as_deref(), Some("Apply"));
    }
}
