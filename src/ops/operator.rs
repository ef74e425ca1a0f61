//! Installs the operator as the chart does, so that Helm can take the installation over.
//!
//! `operator.yaml` is what Helm renders from `values.yaml`. A test writes it, and fails if it is out of date.

use std::error::Error;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Node, Secret};
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

use crate::crd::all_crds;
use crate::deliver::Program;
use crate::domain::{ControlPlane, HostPort};
use crate::objects::names;
use crate::ops::cluster::Cluster;
use crate::ops::state::State;
use crate::ops::wait::Wait;
use crate::reporter::say;
use crate::yaml;

/// Name and namespace of the Helm release.
pub(crate) const RELEASE: &str = "seedbed";
pub(crate) const NAMESPACE: &str = "seedbed-system";
const VERSION: &str = "app.kubernetes.io/version";

pub(crate) struct Operator<'a> {
    control_plane: &'a ControlPlane,
    program: &'a Program,
}

impl<'a> Operator<'a> {
    pub(crate) fn new(control_plane: &'a ControlPlane, program: &'a Program) -> Self {
        Self {
            control_plane,
            program,
        }
    }

    /// The chart's values, which Helm needs to take over.
    fn values(&self) -> String {
        self.filled(include_str!("values.yaml"))
    }

    fn endpoint(&self) -> HostPort {
        let machine = || self.control_plane.machines[0].api_endpoint();
        self.control_plane.endpoint.clone().unwrap_or_else(machine)
    }

    /// All of these are names, addresses or numbers that `resolve` has checked, and stand in quotes.
    fn filled(&self, text: &str) -> String {
        let HostPort { host, port } = self.endpoint();
        let tag = self.program.image.rsplit(':').next().unwrap_or_default();
        let replicas = self.control_plane.machines.len().min(2);
        text.replace("replicas: 2", &format!("replicas: {replicas}"))
            .replace("61234", &port.to_string())
            .replace("the-tag", tag)
            .replace("the.host", &host)
            .replace("namespace: the-namespace", "namespace: \"the-namespace\"")
            .replace("the-namespace", &self.control_plane.namespace)
    }

    /// Whether the cluster lacks this build, and is to get it from here.
    pub(crate) async fn is_due(&self, cluster: &Cluster<'_>) -> Result<bool, String> {
        let due = async |client: Client| {
            let releases = ListParams::default().labels(&format!("owner=helm,name={RELEASE}"));
            let secrets = Api::<Secret>::namespaced(client.clone(), NAMESPACE);
            if !secrets
                .list_metadata(&releases.limit(1))
                .await?
                .items
                .is_empty()
            {
                return Ok(false);
            }
            let api = Api::<Deployment>::namespaced(client, NAMESPACE);
            let Some(installed) = api.get_opt(RELEASE).await? else {
                return Ok(true);
            };
            let numbers = |version: &str| -> Vec<u32> {
                version
                    .split('.')
                    .filter_map(|part| part.parse().ok())
                    .collect()
            };
            let version = installed.labels().get(VERSION).map_or("", String::as_str);
            if numbers(version) > numbers(env!("CARGO_PKG_VERSION")) {
                say(
                    RELEASE,
                    &format!("the cluster keeps the later release {version}"),
                );
                return Ok(false);
            }
            let container = json!(installed.spec)["template"]["spec"]["containers"][0].take();
            // The only machine of a cluster without an endpoint may have been restored onto another address.
            let has_moved = !container.to_string().contains(&self.endpoint().host);
            Ok(container["image"] != self.program.image || has_moved)
        };
        cluster.wait(RELEASE, due).await
    }

    /// Makes the namespaces and the definitions, and saves the values. The machines have the image by now.
    pub(crate) async fn prepare(
        &self,
        cluster: &Cluster<'_>,
        state: &State,
    ) -> Result<(), Box<dyn Error>> {
        say(RELEASE, &format!("installing {}", self.program.image));
        state.write("values.yaml", self.values().as_bytes())?;
        let namespace = |name: &str, labels: Value| json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}});
        // Its pods are in the machines' network.
        let privileged = json!({"pod-security.kubernetes.io/enforce": "privileged"});
        let namespaces = [
            namespace(&self.control_plane.namespace, json!({})),
            namespace(NAMESPACE, privileged),
        ];
        cluster.apply("seedbed/up", namespaces).await?;
        let definitions = all_crds().into_iter().map(|definition| {
            let mut definition = of_release(json!(definition));
            definition["metadata"]["annotations"]["helm.sh/resource-policy"] = "keep".into();
            definition
        });
        cluster.apply("helm", definitions).await
    }

    /// Starts the operator.
    pub(crate) async fn apply(&self, cluster: &Cluster<'_>) -> Result<(), Box<dyn Error>> {
        let text = self.filled(include_str!("operator.yaml"));
        let mut objects = yaml::documents(&text, yaml::bounded())?;
        objects.retain(Value::is_object);
        // Its presence says that everything else is there.
        objects.sort_by_key(|object| object["kind"] == "Deployment");
        cluster
            .apply("helm", objects.into_iter().map(of_release))
            .await
    }

    /// The same, and waits until only this build runs.
    pub(crate) async fn install(&self, cluster: &Cluster<'_>) -> Result<(), Box<dyn Error>> {
        self.apply(cluster).await?;
        let runs = async |client: Client| {
            let api = Api::<Deployment>::namespaced(client, NAMESPACE);
            let found = api.get(RELEASE).await?;
            let status = found.status.unwrap_or_default();
            let is_new = status.observed_generation == found.metadata.generation
                && status.updated_replicas == status.replicas;
            let waiting = || {
                Wait::For(format!(
                    "its pods; see kubectl -n {NAMESPACE} describe pods"
                ))
            };
            (is_new && status.available_replicas > Some(0))
                .then_some(())
                .ok_or_else(waiting)
        };
        Ok(cluster.wait(RELEASE, runs).await?)
    }
}

/// The objects of an operator that watches this namespace, to delete them by their names.
pub(crate) fn objects(namespace: &str) -> Result<Vec<Value>, Box<dyn Error>> {
    let text = include_str!("operator.yaml")
        .replace("namespace: the-namespace", "namespace: \"the-namespace\"")
        .replace("the-namespace", namespace);
    let mut objects = yaml::documents(&text, yaml::bounded())?;
    objects.retain(Value::is_object);
    Ok(objects)
}

/// Lets the operator start on a Node.
pub(crate) async fn label_founder(client: &Client, node: &str) -> Result<(), Wait> {
    let label = Patch::Merge(json!({"metadata": {"labels": {names::NODE_LABEL_FOUNDER: ""}}}));
    let api = Api::<Node>::all(client.clone());
    let labelled = api
        .patch_metadata(node, &PatchParams::default(), &label)
        .await;
    labelled
        .map(drop)
        .map_err(|_| Wait::For("its Node".to_owned()))
}

/// An object with the marks by which Helm knows those of its release.
fn of_release(mut object: Value) -> Value {
    let metadata = &mut object["metadata"];
    metadata["labels"]["app.kubernetes.io/managed-by"] = "Helm".into();
    metadata["annotations"]["meta.helm.sh/release-name"] = RELEASE.into();
    metadata["annotations"]["meta.helm.sh/release-namespace"] = NAMESPACE.into();
    object
}
