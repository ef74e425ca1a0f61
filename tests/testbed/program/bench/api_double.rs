//! A fake API server of a healthy workload cluster, which stores what clients write.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result};
use bytes::Bytes;
use http::{Method, Request, Response, StatusCode};
use http_body_util::Full;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::version::Info;
use kube::core::Status;
use serde::Serialize;
use serde_json::{Value, json};
use testbed::agent;

use super::machine_double::Booted;
use crate::minimal::VERSION;

const PODS: &str = "/api/v1/namespaces/kube-system/pods";
const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/";

/// The objects of a workload cluster as JSON, by their API path.
pub struct Cluster(Mutex<BTreeMap<String, Bytes>>);

impl Cluster {
    /// A cluster with a ready Node for each machine, and a ready pod of the pod check there.
    pub fn new(machines: &[Booted]) -> Result<Self> {
        let version = encoded(&Info {
            git_version: VERSION.to_owned(),
            ..Info::default()
        })?;
        let mut objects = BTreeMap::from([
            ("/readyz".to_owned(), Bytes::from_static(b"ok")),
            ("/version".to_owned(), version),
        ]);
        let (ready, now) = (
            json!([{"type": "Ready", "status": "True"}]),
            Timestamp::now(),
        );
        for (index, (name, address, _)) in machines.iter().enumerate() {
            let node = json!({
                "apiVersion": "v1",
                "kind": "Node",
                "metadata": {"name": name, "uid": address, "resourceVersion": "1"},
                "status": {"conditions": ready, "nodeInfo": {"kubeletVersion": VERSION}},
            });
            objects.insert(format!("/api/v1/nodes/{name}"), encoded(&node)?);
            let probe = json!({
                "metadata": {
                    "name": name, "uid": address, "creationTimestamp": now,
                    "labels": {"seedbed.dev/pod-check": "probe"},
                },
                "spec": {"nodeName": name, "containers": [{"name": "probe", "image": agent::IMAGE}]},
                "status": {
                    "phase": "Running", "conditions": ready,
                    "hostIP": address, "podIP": format!("10.244.{index}.2"),
                    "containerStatuses": [{"name": "probe", "state": {"running": {"startedAt": now}}}],
                },
            });
            objects.insert(format!("{PODS}/{name}"), encoded(&probe)?);
        }
        Ok(Self(Mutex::new(objects)))
    }

    /// Applies every write. A new pod succeeds at once, Leases were just renewed, and only the list of the pod check has items.
    pub fn answer(&self, request: &Request<Bytes>) -> Result<Response<Full<Bytes>>> {
        let (path, query) = (
            request.uri().path(),
            request.uri().query().unwrap_or_default(),
        );
        let mut objects = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let answer = match *request.method() {
            Method::PATCH => {
                let before = objects.get(path).map(|text| serde_json::from_slice(text));
                let mut object: Value = before.transpose()?.unwrap_or_default();
                json_patch::merge(&mut object, &serde_json::from_slice(request.body())?);
                objects.insert(path.to_owned(), encoded(&object)?);
                objects.get(path).cloned()
            }
            Method::POST if path == PODS => {
                let mut pod: Value = serde_json::from_slice(request.body())?;
                let name = format!(
                    "start-{}",
                    pod["spec"]["nodeName"].as_str().context("no Node")?
                );
                let metadata =
                    json!({"name": name, "uid": name, "creationTimestamp": Timestamp::now()});
                let ended = json!({"metadata": metadata, "status": {"phase": "Succeeded"}});
                json_patch::merge(&mut pod, &ended);
                objects.insert(format!("{PODS}/{name}"), encoded(&pod)?);
                Some(request.body().clone())
            }
            Method::POST if query.contains("dryRun") => Some(request.body().clone()),
            Method::DELETE => objects.remove(path),
            _ if path.starts_with(LEASES) => Some(encoded(&json!({
                "metadata": {},
                "spec": {"renewTime": Timestamp::now(), "leaseDurationSeconds": 15},
            }))?),
            _ if query.contains("limit=") => {
                let has_items = path == PODS && query.contains("pod-check");
                let pods = objects
                    .iter()
                    .filter(|(path, _)| has_items && path.starts_with(PODS));
                let items = Vec::from_iter(pods.map(|(_, pod)| String::from_utf8_lossy(pod)));
                Some(format!(r#"{{"metadata":{{}},"items":[{}]}}"#, items.join(",")).into())
            }
            _ => objects.get(path).cloned(),
        };
        Ok(answer.map_or_else(|| refusal(404, path), |text| Response::new(Full::new(text))))
    }
}

fn encoded(value: &impl Serialize) -> Result<Bytes> {
    Ok(serde_json::to_vec(value)?.into())
}

pub fn body(value: &impl Serialize) -> Result<Full<Bytes>> {
    encoded(value).map(Full::new)
}

pub fn refusal(code: u16, message: &str) -> Response<Full<Bytes>> {
    let reason = match code {
        404 => "NotFound",
        _ => "BadRequest",
    };
    let status = Status::failure(message, reason).with_code(code);
    let mut response = Response::new(body(&status).unwrap_or_default());
    *response.status_mut() = StatusCode::from_u16(code).unwrap_or_default();
    response
}
