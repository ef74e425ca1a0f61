//! What Seedbed reports about an object that the API server accepts.

use seedbed::crd::{ControlPlane, EtcdCluster, NodePool};
use seedbed::domain::{Problem, unknown_fields};
use seedbed::resolve::fields::ReferencedData;
use seedbed::resolve::{control_plane, etcd_cluster, node_pool};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::{minimal, render};

/// The problems of its spec, each with the path of the field.
pub fn problems(kind: &str, object: &Value) -> Vec<String> {
    match kind {
        "ControlPlane" => of(object, |object: ControlPlane| {
            let resolved = control_plane::resolve(&object, &control_plane::Inputs::default());
            resolved.map(drop).map_err(texts)
        }),
        "EtcdCluster" => of(object, |object: EtcdCluster| {
            let resolved = etcd_cluster::resolve(&object, &ReferencedData::default());
            resolved.map(drop).map_err(texts)
        }),
        _ => of(object, |object: NodePool| {
            let agent = json!({"enabled": true, "image": "registry.example.net/seedbed:0.1.0"});
            let control_plane = minimal::control_plane(json!({"spec": {"agent": agent}}));
            let inputs = node_pool::Inputs {
                control_plane: Some(&control_plane),
                ..node_pool::Inputs::default()
            };
            node_pool::resolve(&object, &inputs)
                .map(drop)
                .map_err(texts)
        }),
    }
}

/// Whether every machine of a ControlPlane can be published.
pub fn is_published_whole(object: &Value) -> bool {
    let object: ControlPlane = serde_json::from_value(object.clone()).expect("a ControlPlane");
    render::render(&object).is_ok_and(|machines| machines.len() == 3)
}

fn of<T: DeserializeOwned + Serialize>(
    object: &Value,
    check: impl Fn(T) -> Result<(), Vec<String>>,
) -> Vec<String> {
    let read: T = match serde_json::from_value(object.clone()) {
        Ok(read) => read,
        Err(error) => return vec![format!("unreadable: {error}")],
    };
    // serde takes a list for a struct. Commands find that in this way when they read a manifest.
    let unknown = unknown_fields("", object, &json!(read));
    match unknown.iter().find(|field| field.is_list) {
        Some(list) => vec![format!("unreadable: {} is a list", list.path)],
        None => check(read).err().unwrap_or_default(),
    }
}

fn texts(problems: Vec<Problem>) -> Vec<String> {
    problems.iter().map(ToString::to_string).collect()
}

/// Whether a problem names this field, or one inside or around it, and has a fix.
pub fn names(problems: &[String], field: &str) -> bool {
    let field = without_keys(field);
    problems.iter().any(|problem| {
        let (path, message) = problem.split_once(": ").unwrap_or_default();
        let path = without_keys(path);
        let is_inside = |inner: &str, outer: &str| {
            let rest = inner.strip_prefix(outer);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        message.contains("; ") && (is_inside(&path, &field) || is_inside(&field, &path))
    })
}

/// Turns `spec.machines[cp-1].labels{}` into `spec.machines.labels`.
fn without_keys(path: &str) -> String {
    let mut inside = false;
    let outside = |c: &char| {
        let was_inside = inside;
        inside = matches!(c, '[' | '{') || inside && !matches!(c, ']' | '}');
        !was_inside && !inside
    };
    path.chars().filter(outside).collect()
}
