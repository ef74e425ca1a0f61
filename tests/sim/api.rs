//! The Kubernetes API over a [`Store`], as far as the operator uses it: selectors, pages, watches, preconditions, the status
//! subresource, merge patches and server-side apply.
//!
//! Validation, defaults and admission are left out: `tests/seed` has a real API server for them.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use futures::channel::mpsc;
use http::Method;
use http_body::Frame;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use jiff::Timestamp;
use seedbed::runtime::permissions::{PERMISSIONS, Permission};
use serde_json::{Map, Value, json};

use crate::store::{Change, Id, Object, Store, items};

const KINDS: [&str; 31] = [
    "APIService",
    "CertificateSigningRequest",
    "ClusterRole",
    "ClusterRoleBinding",
    "ConfigMap",
    "ControlPlane",
    "CustomResourceDefinition",
    "DaemonSet",
    "Deployment",
    "EndpointSlice",
    "EtcdCluster",
    "EtcdRestore",
    "Event",
    "Lease",
    "MutatingWebhookConfiguration",
    "Namespace",
    "NetworkPolicy",
    "Node",
    "NodePool",
    "Pod",
    "PodDisruptionBudget",
    "ReplicaSet",
    "Role",
    "RoleBinding",
    "Secret",
    "Service",
    "ServiceAccount",
    "ValidatingAdmissionPolicy",
    "ValidatingAdmissionPolicyBinding",
    "ValidatingWebhookConfiguration",
    "Volume",
];

fn plural(kind: &str) -> String {
    (kind.to_lowercase() + "s").replace("policys", "policies")
}

/// The answer to a request for the kinds of an API group. `None`: it asks for something else.
pub fn discovery(path: &str) -> Option<Response> {
    let version = path
        .strip_prefix("/api/")
        .filter(|rest| !rest.contains('/'));
    let version = version.or(path
        .strip_prefix("/apis/")
        .filter(|rest| rest.matches('/').count() == 1))?;
    let resources = KINDS.map(|kind| {
        let is_global = ["API", "Certificate", "Cluster", "Custom", "Namespace", "Validating"].iter().any(|start| kind.starts_with(start));
        json!({"name": plural(kind), "singularName": "", "kind": kind, "namespaced": !is_global && kind != "Node", "verbs": []})
    });
    Some(respond(
        200,
        json!({"groupVersion": version, "resources": resources}).to_string(),
    ))
}

pub type Response = http::Response<UnsyncBoxBody<Bytes, Infallible>>;

pub fn respond(code: u16, body: impl Into<Bytes>) -> Response {
    let response = http::Response::builder().status(code);
    response
        .body(Full::new(body.into()).boxed_unsync())
        .unwrap()
}

/// Why an API server rejects a request: the HTTP status, the reason, and a message.
pub struct Failure(pub u16, pub &'static str, pub String);

impl Failure {
    pub fn response(self) -> Response {
        let Self(code, reason, message) = self;
        let status =
            json!({"status": "Failure", "code": code, "reason": reason, "message": message});
        respond(code, status.to_string())
    }
}

/// A request for objects.
pub struct Request {
    pub method: Method,
    /// Without a name for lists and watches.
    pub id: Id,
    pub subresource: Option<String>,
    pub body: Value,
    query: BTreeMap<String, String>,
    is_apply: bool,
    only_metadata: bool,
}

impl Request {
    pub fn parse(request: &http::Request<Bytes>) -> Result<Self, Failure> {
        let parts: Vec<&str> = request.uri().path().split('/').skip(1).collect();
        let below_version = &parts[if parts[0] == "api" { 2 } else { 3 }..];
        let (namespace, rest) = match below_version {
            ["namespaces", namespace, rest @ ..] if !rest.is_empty() => (*namespace, rest),
            rest => ("", rest),
        };
        let Some(kind) = KINDS
            .into_iter()
            .find(|kind| rest.first() == Some(&&*plural(kind)))
        else {
            let message = "the server could not find the requested resource";
            return Err(Failure(404, "NotFound", message.to_owned()));
        };
        let body = match std::str::from_utf8(request.body()).unwrap() {
            "" => Value::Null,
            text => text.parse().unwrap(),
        };
        let name = rest.get(1).copied().or(body["metadata"]["name"].as_str());
        let pairs = request.uri().query().unwrap_or_default().split('&');
        let pairs = pairs.filter_map(|pair| pair.split_once('='));
        let header = |name| {
            request
                .headers()
                .get(name)
                .map_or("", |value| value.to_str().unwrap())
        };
        Ok(Self {
            method: request.method().clone(),
            id: Id::new(kind, namespace, name.unwrap_or_default()),
            subresource: rest.get(2).map(|name| (*name).to_owned()),
            query: pairs
                .map(|(key, value)| (key.to_owned(), decoded(value)))
                .collect(),
            is_apply: header("content-type").contains("apply-patch"),
            only_metadata: header("accept").contains("as=PartialObjectMetadata"),
            body,
        })
    }

    /// Whether it is meant to change the store.
    pub fn writes(&self) -> bool {
        self.method != Method::GET && !self.query.contains_key("dryRun")
    }

    pub fn is_apply(&self) -> bool {
        self.is_apply
    }

    /// Carries out the request. Returns the object for the answer, and what has changed.
    pub fn write(&self, store: &mut Store, now: Timestamp) -> Result<Change, Failure> {
        let (id, written) = self.outcome(store)?;
        let before = store.get(&id);
        let after = written.map(|written| store.put(&id, written, now));
        if after.is_none() {
            store.delete(&id);
        }
        Ok(Change { before, after })
    }

    /// The answer to a write that was made.
    pub fn written(&self, change: &Change) -> Response {
        let object = change.after.as_ref().or(change.before.as_ref()).unwrap();
        respond(200, object.bytes(self.only_metadata))
    }

    /// The operator only logs some refusals, so a request that its Role does not allow fails the test.
    pub fn check_permission(&self) {
        let verb = match self.method {
            Method::GET if self.query.contains_key("watch") => "watch",
            Method::GET if self.id.name.is_empty() => "list",
            Method::GET => "get",
            Method::POST => "create",
            Method::PUT => "update",
            Method::PATCH => "patch",
            _ => "delete",
        };
        let parts = [plural(self.id.kind)]
            .into_iter()
            .chain(self.subresource.clone());
        let resource = Vec::from_iter(parts).join("/");
        let allows = |it: &Permission| it.resource == resource && it.verbs.contains(&verb);
        assert!(
            PERMISSIONS.iter().any(allows),
            "the operator may not {verb} {resource}"
        );
    }

    /// Answers a request that does not write.
    pub fn read(&self, store: &mut Store) -> Result<Response, Failure> {
        if self.method != Method::GET {
            let (_, would_be) = self.outcome(store)?;
            return Ok(respond(200, would_be.unwrap_or_default().to_string()));
        }
        if !self.id.name.is_empty() {
            return Ok(respond(200, self.stored(store)?.bytes(self.only_metadata)));
        }
        Ok(match self.query.contains_key("watch") {
            // After a restore, the watcher has seen changes that the store has not had.
            true if self.query["resourceVersion"].parse::<usize>().unwrap() > store.version() => {
                return Err(Failure(
                    410,
                    "Expired",
                    "too old resource version".to_owned(),
                ));
            }
            true => self.watch(store),
            false => self.list(store),
        })
    }

    fn stored(&self, store: &Store) -> Result<Arc<Object>, Failure> {
        store
            .get(&self.id)
            .ok_or_else(|| self.failure(404, "NotFound", "not found"))
    }

    fn failure(&self, code: u16, reason: &'static str, what: &str) -> Failure {
        Failure(
            code,
            reason,
            format!("{} {:?} {what}", self.id.kind, self.id.name),
        )
    }

    /// The object that a write concerns, and what it would become. `None`: it is deleted.
    fn outcome(&self, store: &Store) -> Result<(Id, Option<Value>), Failure> {
        let (mut id, mut body) = (self.id.clone(), self.body.clone());
        if self.method == Method::POST {
            if let Some(prefix) = body["metadata"]["generateName"].as_str() {
                id.name = format!("{prefix}{}", store.version());
            }
            if store.get(&id).is_some() {
                return Err(self.failure(409, "AlreadyExists", "already exists"));
            }
            body["status"] = Value::Null;
            return Ok((id, Some(body)));
        }
        let stored = match self.stored(store) {
            Err(_) if self.is_apply => json!({}),
            stored => stored?.json(),
        };
        let is_delete = self.method == Method::DELETE;
        let expected = &body[if is_delete {
            "preconditions"
        } else {
            "metadata"
        }];
        for field in ["uid", "resourceVersion"] {
            if !expected[field].is_null() && expected[field] != stored["metadata"][field] {
                return Err(self.failure(409, "Conflict", &format!("has another {field}")));
            }
        }
        let mut whole = stored.clone();
        match self.method {
            Method::DELETE => return Ok((id, None)),
            Method::PUT => whole = body,
            _ if self.is_apply => apply(&mut whole, &body, &self.query["fieldManager"]),
            _ if body.is_array() => {
                let patch: json_patch::Patch = serde_json::from_value(body).unwrap();
                json_patch::patch(&mut whole, &patch).unwrap();
            }
            _ => json_patch::merge(&mut whole, &body),
        }
        // A subresource changes only the status, and the resource itself everything else.
        let (mut written, mut of_status) = match self.subresource {
            Some(_) => (stored, whole),
            None => (whole, stored),
        };
        written["status"] = of_status["status"].take();
        Ok((id, Some(written)))
    }

    fn selector(&self) -> Selector {
        let terms = |parameter: &str, pointer: fn(&str) -> String| {
            let all = self.query.get(parameter).map_or("", String::as_str);
            let all = all.split(',').filter(|term| !term.is_empty());
            all.map(|term| Term::parse(term, pointer))
                .collect::<Vec<_>>()
        };
        let label = |key: &str| format!("/metadata/labels/{}", key.replace('/', "~1"));
        let mut all = terms("labelSelector", label);
        all.extend(terms("fieldSelector", |path| {
            format!("/{}", path.replace('.', "/"))
        }));
        Selector {
            of: self.id.clone(),
            terms: all,
        }
    }

    /// Deletes what a request without a name selects. `None`: it is another request.
    pub fn delete_collection(&self, store: &mut Store) -> Option<Response> {
        if self.method != Method::DELETE || !self.id.name.is_empty() {
            return None;
        }
        let (answer, selector) = (self.list(store), self.selector());
        let selected = store
            .all(self.id.kind)
            .filter(|object| selector.matches(object));
        for object in selected.cloned().collect::<Vec<_>>() {
            store.delete(&object.id);
        }
        Some(answer)
    }

    fn list(&self, store: &Store) -> Response {
        let selector = self.selector();
        let place = |object: &Object| format!("{}/{}", object.id.namespace, object.id.name);
        let after = self
            .query
            .get("continue")
            .and_then(|token| token.split_once('/'));
        let after = after.map(|(namespace, name)| Id::new(self.id.kind, namespace, name));
        let mut selected = store.all(self.id.kind).filter(|object| {
            after.as_ref().is_none_or(|after| object.id > *after) && selector.matches(object)
        });
        let limit = self
            .query
            .get("limit")
            .map_or(usize::MAX, |limit| limit.parse().unwrap());
        let page: Vec<&Arc<Object>> = selected.by_ref().take(limit).collect();
        let next = selected.next().and(page.last()).map(|last| place(last));
        let metadata = json!({"resourceVersion": store.version().to_string(), "continue": next});
        let objects: Vec<Bytes> = page
            .iter()
            .map(|one| one.bytes(self.only_metadata))
            .collect();
        let head = format!(r#"{{"apiVersion":"v1","kind":"List","metadata":{metadata},"items":["#);
        respond(200, [head.as_bytes(), &objects.join(&b','), b"]}"].concat())
    }

    fn watch(&self, store: &mut Store) -> Response {
        let (selector, only_metadata) = (self.selector(), self.only_metadata);
        let (sender, receiver) = mpsc::unbounded::<Bytes>();
        let watcher = move |change: &Change| {
            let selected =
                |side: &Option<Arc<Object>>| side.clone().filter(|one| selector.matches(one));
            let (verb, object) = match (selected(&change.before), selected(&change.after)) {
                (None, None) => return !sender.is_closed(),
                (None, Some(after)) => ("ADDED", after),
                (Some(_), Some(after)) => ("MODIFIED", after),
                (Some(before), None) => ("DELETED", change.after.clone().unwrap_or(before)),
            };
            let head = format!(r#"{{"type":"{verb}","object":"#);
            let line = [head.as_bytes(), &object.bytes(only_metadata), b"}\n"].concat();
            sender.unbounded_send(line.into()).is_ok()
        };
        store.watch(
            self.query["resourceVersion"].parse().unwrap(),
            Box::new(watcher),
        );
        let events = StreamBody::new(receiver.map(|line| Ok(Frame::data(line))));
        http::Response::new(events.boxed_unsync())
    }
}

/// Which objects a list or a watch has.
struct Selector {
    of: Id,
    terms: Vec<Term>,
}

impl Selector {
    fn matches(&self, object: &Object) -> bool {
        let is_here = self.of.namespace.is_empty() || self.of.namespace == object.id.namespace;
        let holds = |term: &Term| {
            let value = object.text(&term.pointer);
            let is_equal = term
                .value
                .as_deref()
                .map_or(value.is_some(), |wanted| value == Some(wanted));
            is_equal != term.is_negated
        };
        object.id.kind == self.of.kind && is_here && self.terms.iter().all(holds)
    }
}

/// `key`, `!key`, `key=value` or `key!=value`.
struct Term {
    pointer: String,
    value: Option<String>,
    is_negated: bool,
}

impl Term {
    fn parse(term: &str, pointer: fn(&str) -> String) -> Self {
        assert!(
            !term.contains('('),
            "selectors with sets are not simulated: {term}"
        );
        let (key, value) = term
            .split_once('=')
            .map_or((term, None), |(key, value)| (key, Some(value)));
        Self {
            pointer: pointer(key.trim_matches('!')),
            value: value.map(str::to_owned),
            is_negated: key.contains('!'),
        }
    }
}

/// Decodes a value in the query of a URL.
fn decoded(value: &str) -> String {
    let value = value.replace('+', " ");
    let mut parts = value.split('%');
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (code, rest) = part.split_at(2);
        text.push(char::from(u8::from_str_radix(code, 16).unwrap()));
        text.push_str(rest);
    }
    text
}

/// A forced server-side apply, in which every list is atomic. Removes what `manager` has applied before and now leaves out.
fn apply(object: &mut Value, applied: &Value, manager: &str) {
    fn fields_of(value: &Value) -> Value {
        let fields = value.as_object().into_iter().flatten();
        let fields = fields.map(|(name, below)| (format!("f:{name}"), fields_of(below)));
        Value::Object(fields.collect::<Map<_, _>>())
    }
    fn remove_left_over(object: &mut Value, applied: &Value, owned: &Value) {
        for (field, below) in owned.as_object().into_iter().flatten() {
            let name = &field["f:".len()..];
            match object.get_mut(name) {
                Some(value) if value.is_object() => remove_left_over(value, &applied[name], below),
                Some(value) if applied[name].is_null() => *value = Value::Null,
                _ => {}
            }
        }
    }
    let entries = items(&object["metadata"]["managedFields"]).iter().cloned();
    let (own, mut entries): (Vec<Value>, Vec<Value>) =
        entries.partition(|entry| entry["manager"] == manager);
    for entry in own {
        remove_left_over(object, applied, &entry["fieldsV1"]);
    }
    json_patch::merge(object, applied);
    entries.push(json!({"manager": manager, "operation": "Apply", "fieldsV1": fields_of(applied)}));
    object["metadata"]["managedFields"] = entries.into();
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(store: &mut Store, method: &str, path: &str, body: &Value) -> Result<Value, u16> {
        let mut request = http::Request::builder().method(method);
        if path.contains("fieldManager") {
            request = request.header("content-type", "application/apply-patch+yaml");
        }
        let request = request
            .uri(format!("/api/v1/{path}"))
            .body(body.to_string().into());
        let written = Request::parse(&request.unwrap())
            .and_then(|request| request.write(store, Timestamp::UNIX_EPOCH));
        written
            .map(|change| change.after.unwrap().json())
            .map_err(|failure| failure.0)
    }

    #[test]
    fn a_write_over_a_newer_version_is_a_conflict() {
        let (mut store, node) = (Store::default(), json!({"metadata": {"name": "a"}}));
        let mut read = write(&mut store, "POST", "nodes", &node).unwrap();
        assert_eq!(write(&mut store, "POST", "nodes", &node), Err(409));
        read["spec"] = json!({"unschedulable": true});
        read["status"] = json!({"phase": "Running"});
        let written = write(&mut store, "PUT", "nodes/a/status", &read).unwrap();
        assert_eq!(
            (&written["spec"], &written["status"]),
            (&Value::Null, &read["status"])
        );
        assert_eq!(write(&mut store, "PUT", "nodes/a", &read), Err(409));
    }

    #[test]
    fn an_apply_removes_only_what_its_manager_has_left_out() {
        let mut store = Store::default();
        let mut apply = |manager: &str, label: &str| {
            let body = json!({"metadata": {"labels": {label: ""}}});
            write(
                &mut store,
                "PATCH",
                &format!("nodes/a?fieldManager={manager}"),
                &body,
            )
            .unwrap()
        };
        apply("ours", "old");
        apply("theirs", "other");
        assert_eq!(
            apply("ours", "new")["metadata"]["labels"],
            json!({"new": "", "other": ""})
        );
    }
}
