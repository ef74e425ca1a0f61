//! `seedbed report`: an archive for a bug report. This file collects, and `redact` takes out what may be secret.

mod redact;

use std::error::Error;
use std::fmt::Debug;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use clap::Args;
use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::Timestamp;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::{Event, Pod};
use kube::api::{ListParams, LogParams};
use kube::{Api, Client, Resource, ResourceExt};
use seedbed_clients::kube_ext::guarded::Guarded;
use seedbed_core::crd::{ControlPlane, EtcdCluster, EtcdRestore, NodePool};
use seedbed_core::yaml::to_yaml;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use self::redact::Redactor;
use super::status::nothing_in;
use super::{printable, reason, seed};
use crate::context::Context;
use crate::ops::observe::Reader;

const MOST_EVENTS: u32 = 5_000;
const MOST_PODS: u32 = 8;
const LOG_LINES: i64 = 5_000;
const LOG_BYTES: i64 = 8 << 20;

/// Write an archive for a bug report, without keys or tokens.
///
/// It has versions, Seedbed's objects with their status, their events, and the end of the operator's log. What you may not
/// read is left out and named.
///
/// No Secret or ConfigMap is read. File contents, commands, patches, and values of arguments and variables are removed from
/// specs. Names and addresses stay, and the log covers all namespaces, so look through the archive before you share it.
#[derive(Args)]
pub(super) struct Report {
    #[command(flatten)]
    scope: seed::Scope,

    /// Namespace of the operator's pods.
    #[arg(long, value_name = "NAMESPACE", default_value = "seedbed-system")]
    operator_namespace: String,

    /// File to create. Default: seedbed-report-TIME.tar.gz.
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
}

pub(super) async fn report(
    context: &Context,
    args: Report,
    out: &mut impl Write,
) -> Result<(), Box<dyn Error>> {
    let client = seed::reach(context).await?.client(context)?;
    let namespace = args.scope.namespace(&client, None).await;
    let now = context.clock.now();
    let mut bundle = Bundle::new(client)?;
    bundle
        .collect(context, namespace.as_deref(), &args.operator_namespace)
        .await?;
    let named = || format!("seedbed-report-{}.tar.gz", now.strftime("%Y%m%dT%H%M%SZ")).into();
    let (path, missing) = (args.output.unwrap_or_else(named), bundle.missing.clone());
    let shown = path.display();
    write(&path, &bundle.files()?, now)
        .map_err(|why| format!("cannot write {shown}: {why}; choose another --output"))?;
    for what in missing {
        writeln!(out, "Left out: {}", printable(&what))?;
    }
    Ok(writeln!(
        out,
        "Wrote {shown}. It has names and addresses: look through it before you share it."
    )?)
}

struct Bundle {
    client: Client,
    redactor: Redactor,
    /// By the name of their file. A string is written as it is, anything else as YAML.
    parts: Vec<(String, Value)>,
    missing: Vec<String>,
}

impl Bundle {
    fn new(client: Client) -> Result<Self, regex::Error> {
        Ok(Self {
            client,
            redactor: Redactor::new()?,
            parts: Vec::new(),
            missing: Vec::new(),
        })
    }

    /// Fails only if the control planes cannot be read.
    async fn collect(
        &mut self,
        context: &Context,
        namespace: Option<&str>,
        of_operator: &str,
    ) -> Result<(), Box<dyn Error>> {
        let fleet = Reader::new(context, self.client.clone())
            .fleet(namespace)
            .await?;
        if fleet.is_empty() {
            self.missing.push(nothing_in(namespace));
        }
        self.add("status.yaml", json!(fleet.overviews()));
        let seed = self.client.apiserver_version().await;
        let seed = self
            .noted("the seed's version", seed)
            .map(|seed| seed.git_version);
        let own = env!("CARGO_PKG_VERSION");
        self.add(
            "versions.yaml",
            json!({"seedbed": own, "architecture": std::env::consts::ARCH, "seed": seed}),
        );
        self.objects::<ControlPlane>(namespace).await;
        self.objects::<EtcdCluster>(namespace).await;
        self.objects::<NodePool>(namespace).await;
        self.objects::<EtcdRestore>(namespace).await;
        self.events(namespace).await;
        self.operator(of_operator).await;
        Ok(())
    }

    fn add(&mut self, file: &str, content: Value) {
        self.parts.push((file.to_owned(), content));
    }

    fn noted<T>(&mut self, what: &str, answer: kube::Result<T>) -> Option<T> {
        let note = |error| self.missing.push(format!("{what}: {}", reason(&error)));
        answer.map_err(note).ok()
    }

    async fn objects<K>(&mut self, namespace: Option<&str>)
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
        K: Clone + Debug + DeserializeOwned + Serialize,
    {
        let api: Api<Guarded<K>> = seed::api(&self.client, namespace);
        let (plural, listed) = (K::plural(&()), api.list(&ListParams::default()).await);
        let mut objects = Vec::new();
        for found in self.noted(&plural, listed).into_iter().flatten() {
            let name = found.name_any();
            match found.object {
                Ok(object) => objects.push(self.redactor.object(json!(*object))),
                Err(unreadable) => self
                    .missing
                    .push(format!("{plural}/{name}: {}", unreadable.error)),
            }
        }
        self.add(&format!("{plural}.yaml"), objects.into());
    }

    async fn events(&mut self, namespace: Option<&str>) {
        let api: Api<Event> = seed::api(&self.client, namespace);
        let ours = format!(
            "involvedObject.apiVersion={}",
            ControlPlane::api_version(&())
        );
        let listed = api
            .list(&ListParams::default().fields(&ours).limit(MOST_EVENTS))
            .await;
        let Some(mut listed) = self.noted("events", listed) else {
            return;
        };
        if listed
            .metadata
            .continue_
            .is_some_and(|token| !token.is_empty())
        {
            self.missing.push(format!("events beyond {MOST_EVENTS}"));
        }
        listed.items.sort_by_key(ResourceExt::creation_timestamp);
        let row = |event: Event| {
            let object = event.involved_object;
            json!({
                "time": event.metadata.creation_timestamp, "series": event.series, "type": event.type_,
                "kind": object.kind, "namespace": object.namespace, "name": object.name,
                "reason": event.reason, "message": event.message,
            })
        };
        self.add("events.yaml", listed.items.into_iter().map(row).collect());
    }

    /// Of its pods only the status, because their variables may hold credentials.
    async fn operator(&mut self, namespace: &str) {
        let api: Api<Pod> = Api::namespaced(self.client.clone(), namespace);
        let ours = ListParams::default().labels("app.kubernetes.io/name=seedbed");
        let listed = api.list(&ours.limit(MOST_PODS)).await;
        let Some(pods) = self.noted("the operator's log", listed) else {
            return;
        };
        if pods.items.is_empty() {
            self.missing.push(format!(
                "the operator's log: it has no pod in namespace {namespace:?}; give --operator-namespace"
            ));
        }
        for pod in pods {
            let name = pod.name_any();
            let mut containers = pod
                .status
                .iter()
                .flat_map(|one| one.container_statuses.iter().flatten());
            let has_restarted = containers.any(|container| container.restart_count > 0);
            self.add(
                &format!("operator/{name}.yaml"),
                json!({"status": pod.status}),
            );
            for previous in [false].into_iter().chain(has_restarted.then_some(true)) {
                let params = LogParams {
                    previous,
                    tail_lines: Some(LOG_LINES),
                    limit_bytes: Some(LOG_BYTES),
                    ..LogParams::default()
                };
                let file = format!(
                    "operator/{name}{}.log",
                    if previous { ".previous" } else { "" }
                );
                if let Some(log) = self.noted(&file, api.logs(&name, &params).await) {
                    self.add(&file, log.into());
                }
            }
        }
    }

    /// Only now is everything known that messages must not quote.
    fn files(mut self) -> Result<Vec<(String, String)>, Box<dyn Error>> {
        self.add("missing.yaml", json!(self.missing));
        let mut files = Vec::new();
        for (name, mut content) in self.parts {
            self.redactor.scrub(&mut content);
            let text = match content {
                Value::String(text) => text,
                other => to_yaml(&other)?,
            };
            files.push((name, printable(&text)));
        }
        Ok(files)
    }
}

fn write(path: &Path, files: &[(String, String)], now: Timestamp) -> io::Result<()> {
    let file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    let mut archive = tar::Builder::new(GzEncoder::new(file, Compression::default()));
    for (name, text) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(now.as_second().unsigned_abs());
        archive.append_data(
            &mut header,
            format!("seedbed-report/{name}"),
            text.as_bytes(),
        )?;
    }
    archive.into_inner()?.finish().map(drop)
}

#[cfg(test)]
mod tests {
    use seedbed_clients::fixture;

    use super::*;

    /// The seeds of the other tests have no kubelet to serve a log.
    #[tokio::test]
    async fn the_logs_of_a_restarted_operator_are_there_without_tokens() {
        let pod = json!({
            "metadata": {"name": "seedbed-1"},
            "spec": {"containers": [{"name": "seedbed", "env": [{"name": "KEY", "value": "hunter2"}]}]},
            "status": {"containerStatuses": [{"name": "seedbed", "image": "seedbed:1", "imageID": "", "ready": true, "restartCount": 1}]},
        });
        let client = fixture::served(move |_, address| match address {
            _ if address.contains("previous=true") => (200, json!("panicked")),
            _ if address.contains("/log?") => (200, json!("joined with abcdef.0123456789abcdef")),
            _ => (200, json!({"metadata": {}, "items": [pod]})),
        });
        let mut bundle = Bundle::new(client).unwrap();
        bundle.operator("seedbed-system").await;
        let files: std::collections::BTreeMap<_, _> = bundle.files().unwrap().into_iter().collect();
        assert!(files["operator/seedbed-1.log"].contains("joined with REDACTED"));
        assert!(files["operator/seedbed-1.previous.log"].contains("panicked"));
        let pod = &files["operator/seedbed-1.yaml"];
        assert!(
            pod.contains("seedbed:1") && !pod.contains("hunter2"),
            "{pod}"
        );
    }
}
