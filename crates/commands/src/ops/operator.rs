//! Installs the operator as the chart does, so that Helm can take the installation over.
//!
//! `operator.yaml` is what Helm renders from `values.yaml`. A test writes it, and fails if it is out of date.

mod proxy;

use std::error::Error;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::{Deployment, ReplicaSet};
use k8s_openapi::api::core::v1::{Namespace, Node, Pod, Secret};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use seedbed_clients::kube_ext::call::reason;
use seedbed_clients::own_image;
use seedbed_clients::runtime::own_cluster::OwnCluster;
use seedbed_clients::workload::restarts::has_no_old_pods;
use seedbed_core::crd::{self, all_crds};
use seedbed_core::domain::{ControlPlane, HostPort, elements, show};
use seedbed_core::objects::names;
use seedbed_core::resolve::control_plane::endpoint::{Endpoints, for_nodes};
use seedbed_core::yaml;
use serde_json::{Value, json};

use self::proxy::{Proxy, SECRET_VERSION};
pub(crate) use super::observe::operator::{NAMESPACE, RELEASE};
use crate::deliver::Program;
use crate::ops::cluster::Cluster;
use crate::ops::files::FileError;
use crate::ops::state::State;
use crate::ops::wait::{Wait, Waiter};

const VERSION: &str = "app.kubernetes.io/version";

/// How long its pods take to start in a sound cluster.
const START: Duration = Duration::from_mins(2);

/// On the namespace: the time of the commit that the operator was built from.
const COMMITTED: &str = "seedbed.dev/committed";

#[derive(Clone)]
pub(crate) struct Operator<'a> {
    control_plane: &'a ControlPlane,
    program: &'a Program,
    dns_policy: &'static str,
    /// Where it reaches the API.
    endpoint: HostPort,
    /// How many machines it can run on.
    machines: usize,
    /// It takes the place even of a newer build.
    pub replaces_newer: bool,
}

/// How the operator in a cluster compares with this one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Installed {
    /// Or missing.
    Outdated,
    Same,
    /// It is newer, or Helm has taken it over.
    Kept,
}

impl<'a> Operator<'a> {
    pub(crate) fn new(
        control_plane: &'a ControlPlane,
        object: &crd::ControlPlane,
        program: &'a Program,
    ) -> Self {
        let bucket = object
            .spec
            .backup
            .as_ref()
            .and_then(|backup| backup.s3.as_ref()?.endpoint.as_ref());
        let is_service =
            bucket.is_some_and(|url| url.split(['.', ':', '/']).any(|part| part == "svc"));
        // Otherwise it keeps the machine's resolver, which works while CoreDNS does not.
        let dns_policy = if is_service {
            "ClusterFirstWithHostNet"
        } else {
            "ClusterFirst"
        };
        Self {
            control_plane,
            program,
            dns_policy,
            endpoint: for_nodes(&Endpoints::of(object).wanted),
            machines: control_plane.machines.len(),
            replaces_newer: false,
        }
    }

    /// The same with the endpoint and the machines that a running cluster has. Those of the manifest may be wrong, or yet to come.
    pub(crate) fn of_running(&self, stored: Option<&crd::ControlPlane>) -> Self {
        let published = stored.map(|stored| for_nodes(&Endpoints::of(stored).published));
        let rows = stored
            .and_then(|it| it.status.as_ref())
            .map(|status| status.machines.iter());
        let joined = rows.map(|rows| rows.filter(|row| row.kubelet_version.is_some()).count());
        Self {
            machines: joined.filter(|joined| *joined > 0).unwrap_or(self.machines),
            endpoint: published.unwrap_or_else(|| self.endpoint.clone()),
            ..self.clone()
        }
    }

    /// The proxy of the machines, for backups, and the way to the API servers.
    fn variables(&self) -> Vec<Value> {
        let mut variables = Proxy::of(self.control_plane).env();
        variables.extend(OwnCluster::variables(self.control_plane));
        variables
    }

    /// The chart's values, which Helm needs to take over.
    fn values(&self) -> String {
        let (usual, variables) = (
            self.filled(include_str!("values.yaml")),
            json!(self.variables()),
        );
        format!(
            "{usual}\n# For backups to a Service.\ndnsPolicy: {}\n# For a proxy, and to reach the API servers without the endpoint.\nextraEnv: {variables}\n",
            self.dns_policy
        )
    }

    /// What the chart makes of those. The Deployment is the last: its presence says that everything else is there.
    async fn objects(&self, cluster: &Cluster<'_>) -> Result<Vec<Value>, Box<dyn Error>> {
        let proxy = Proxy::of(self.control_plane);
        let proxy_version = if proxy.secret().is_some() {
            let read = async |client| Ok(proxy.secret_version(client).await?);
            Some(cluster.wait(RELEASE, read).await?)
        } else {
            None
        };
        let mut objects =
            yaml::documents(&self.filled(include_str!("operator.yaml")), yaml::bounded())?;
        objects.retain(Value::is_object);
        objects.sort_by_key(|object| object["kind"] == "Deployment");
        let template = &mut objects.last_mut().ok_or("the chart is empty")?["spec"]["template"];
        if let Some(version) = proxy_version {
            template["metadata"]["annotations"][SECRET_VERSION] = version.into();
        }
        let pod = &mut template["spec"];
        pod["dnsPolicy"] = self.dns_policy.into();
        pod["containers"][0]["env"]
            .as_array_mut()
            .into_iter()
            .for_each(|all| all.extend(self.variables()));
        Ok(objects)
    }

    /// All of these are names, addresses or numbers that `resolve` has checked, and stand in quotes.
    fn filled(&self, text: &str) -> String {
        let HostPort { host, port } = &self.endpoint;
        let tag = self.program.image.rsplit(':').next().unwrap_or_default();
        let replicas = self.machines.min(2);
        text.replace("replicas: 2", &format!("replicas: {replicas}"))
            .replace("61234", &port.to_string())
            .replace("the-tag", tag)
            .replace("the.host", host)
            .replace("namespace: the-namespace", "namespace: \"the-namespace\"")
            .replace("the-namespace", &self.control_plane.namespace)
    }

    pub(crate) async fn installed(
        &self,
        cluster: &Cluster<'_>,
    ) -> Result<Installed, Box<dyn Error>> {
        let wanted = self.objects(cluster).await?.pop().unwrap_or_default();
        let look = async |client: Client| {
            let releases = ListParams::default().labels(&format!("owner=helm,name={RELEASE}"));
            let secrets = Api::<Secret>::namespaced(client.clone(), NAMESPACE);
            if !secrets
                .list_metadata(&releases.limit(1))
                .await?
                .items
                .is_empty()
            {
                return Ok(Installed::Kept);
            }
            let api = Api::<Deployment>::namespaced(client.clone(), NAMESPACE);
            let Some(installed) = api.get_opt(RELEASE).await? else {
                return Ok(Installed::Outdated);
            };
            let namespace = Api::<Namespace>::all(client)
                .get_metadata(NAMESPACE)
                .await?;
            let committed = namespace
                .annotations()
                .get(COMMITTED)
                .and_then(|time| time.parse().ok());
            let version = installed.labels().get(VERSION).map_or("", String::as_str);
            if let Some(why) =
                newer(version, committed, self.program.committed).filter(|_| !self.replaces_newer)
            {
                cluster.ssh.context.say(RELEASE, &why);
                return Ok(Installed::Kept);
            }
            Ok(if settings(&json!(installed)) == settings(&wanted) {
                Installed::Same
            } else {
                Installed::Outdated
            })
        };
        Ok(cluster.wait(RELEASE, look).await?)
    }

    pub(crate) fn save_values(&self, state: &State) -> Result<(), FileError> {
        state.write("values.yaml", self.values().as_bytes())
    }

    /// Makes the namespaces and the definitions, and saves the values. The machines have the image by now.
    pub(crate) async fn prepare(
        &self,
        cluster: &Cluster<'_>,
        state: &State,
    ) -> Result<(), Box<dyn Error>> {
        cluster
            .ssh
            .context
            .say(RELEASE, &format!("installing {}", self.program.image));
        self.save_values(state)?;
        let namespace = |name: &str, labels: Value| json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}});
        // Its pods are in the machines' network.
        let privileged = json!({"pod-security.kubernetes.io/enforce": "privileged"});
        let mut namespaces = [
            namespace(&self.control_plane.namespace, json!({})),
            namespace(NAMESPACE, privileged),
        ];
        if let Some(time) = self.program.committed {
            namespaces[1]["metadata"]["annotations"][COMMITTED] = time.to_string().into();
        }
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
        let upgrade = async |client| self.upgrade_deliveries(client).await;
        cluster.wait(RELEASE, upgrade).await?;
        if let Some(secret) = Proxy::of(self.control_plane).secret() {
            cluster.apply("seedbed/up", [secret]).await?;
        }
        let objects = self.objects(cluster).await?;
        cluster
            .apply("helm", objects.into_iter().map(of_release))
            .await
    }

    /// The user has applied them from the chart. They need this binary, to bring the agents' image to machines.
    async fn upgrade_deliveries(&self, client: Client) -> Result<(), Wait> {
        let api = Api::<Deployment>::namespaced(client, NAMESPACE);
        let deliveries = ListParams::default().labels("app.kubernetes.io/name=seedbed-delivery");
        let image = self.program.image.replace(':', "-delivery:");
        let containers = json!([{"name": "delivery", "image": image}]);
        let patch =
            Patch::Strategic(json!({"spec": {"template": {"spec": {"containers": containers}}}}));
        for delivery in api.list_metadata(&deliveries).await? {
            api.patch(&delivery.name_any(), &PatchParams::default(), &patch)
                .await?;
        }
        Ok(())
    }

    /// The same, and waits until only this build runs.
    pub(crate) async fn install(&self, cluster: &Cluster<'_>) -> Result<(), Box<dyn Error>> {
        self.apply(cluster).await?;
        Ok(cluster.wait(RELEASE, runs).await?)
    }

    /// The same for a cluster in which the operator may be unable to start until the manifest is rolled out. Returns whether it runs.
    pub(crate) async fn try_install(&self, cluster: &Cluster<'_>) -> Result<bool, Box<dyn Error>> {
        self.apply(cluster).await?;
        let attempt = async || runs(cluster.ready().await?).await;
        let waiter = Waiter::new(&cluster.ssh.context, RELEASE, START);
        Ok(waiter.until(attempt).await.is_ok())
    }
}

async fn runs(client: Client) -> Result<(), Wait> {
    let api = Api::<Deployment>::namespaced(client, NAMESPACE);
    let found = api.get(RELEASE).await?;
    let is_new = has_no_old_pods(&found);
    let status = found.status.unwrap_or_default();
    let waiting = || {
        Wait::For(format!(
            "the operator to start; see kubectl -n {NAMESPACE} describe pods"
        ))
    };
    (is_new && status.available_replicas > Some(0))
        .then_some(())
        .ok_or_else(waiting)
}

/// Replaces the operator's pods, and waits for new ones. Those that a wrong setting has admitted, or given tokens, keep its effect.
pub(crate) async fn restart(cluster: &Cluster<'_>) -> Result<(), Box<dyn Error>> {
    let delete = async |client| {
        let pods = Api::<Pod>::namespaced(client, NAMESPACE);
        Ok(pods
            .delete_collection(&DeleteParams::default(), &own_objects())
            .await
            .map(drop)?)
    };
    cluster.wait(RELEASE, delete).await?;
    Ok(cluster.wait(RELEASE, runs).await?)
}

/// The image that the installed operator gives to agents. An error says why this build must not do that operator's work.
pub(crate) async fn image_to_stand_in_for(client: Client) -> Result<String, String> {
    let installed = Api::<Deployment>::namespaced(client, NAMESPACE)
        .get(RELEASE)
        .await;
    let installed =
        installed.map_err(|error| format!("its Deployment cannot be read: {}", reason(&error)))?;
    // An earlier release could drop what a later one has stored, and a later one would bring files that those agents do not know.
    let version = installed.labels().get(VERSION).map_or("", String::as_str);
    if version != env!("CARGO_PKG_VERSION") {
        return Err(format!(
            "only Seedbed {} can stand in for it; run this with that release",
            show(version)
        ));
    }
    let containers = installed
        .spec
        .template
        .spec
        .into_iter()
        .flat_map(|pod| pod.containers);
    let mut variables = containers.flat_map(|container| container.env.into_iter().flatten());
    let image = variables
        .find(|variable| variable.name == own_image::VARIABLE)
        .and_then(|variable| variable.value);
    image.ok_or_else(|| {
        format!(
            "its Deployment lacks the variable {}; install it again",
            own_image::VARIABLE
        )
    })
}

fn own_objects() -> ListParams {
    ListParams::default().labels(&format!(
        "app.kubernetes.io/instance={RELEASE},app.kubernetes.io/name=seedbed"
    ))
}

/// The parts of its Deployment that differ between clusters and builds.
fn settings(deployment: &Value) -> Value {
    let pod = &deployment["spec"]["template"]["spec"];
    let is_ours = |name: &str| name.starts_with("KUBERNETES_SERVICE_") || name.ends_with("_PROXY");
    let variables = elements(&pod["containers"][0]["env"])
        .filter(|one| one["name"].as_str().is_some_and(is_ours));
    json!([
        deployment["spec"]["replicas"],
        deployment["spec"]["template"]["metadata"]["annotations"][SECRET_VERSION],
        pod["dnsPolicy"],
        pod["containers"][0]["image"],
        variables.collect::<Vec<_>>()
    ])
}

/// What to say if the cluster's operator, of this `version` and with this time of its commit, is newer than `ours`.
fn newer(version: &str, committed: Option<Timestamp>, ours: Option<Timestamp>) -> Option<String> {
    let numbers = |version: &str| {
        version
            .split('.')
            .filter_map(|part| part.parse().ok())
            .collect::<Vec<u32>>()
    };
    if numbers(version) > numbers(env!("CARGO_PKG_VERSION")) {
        return Some(format!("the cluster keeps the later release {version}"));
    }
    let (theirs, ours) = committed.zip(ours).filter(|(theirs, ours)| theirs > ours)?;
    Some(format!(
        "the cluster keeps its build of {theirs}, which is newer than this one of {ours}. To go back, first run: kubectl annotate \
         namespace {NAMESPACE} {COMMITTED}-"
    ))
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

/// Deletes the operator's Deployment with all that belongs to it, without waiting for the garbage collector.
pub(crate) async fn remove(client: Client) -> Result<(), Wait> {
    let ours = own_objects();
    let now = DeleteParams::background().grace_period(0);
    Api::<Deployment>::namespaced(client.clone(), NAMESPACE)
        .delete_collection(&now, &ours)
        .await?;
    Api::<ReplicaSet>::namespaced(client.clone(), NAMESPACE)
        .delete_collection(&now, &ours)
        .await?;
    Api::<Pod>::namespaced(client, NAMESPACE)
        .delete_collection(&now, &ours)
        .await?;
    Ok(())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_release_or_commit_is_kept() {
        let [old, new] = [1, 2].map(|second| Timestamp::from_second(second).ok());
        let own = env!("CARGO_PKG_VERSION");
        assert!(newer("9.0.0", None, new).is_some() && newer(own, new, old).is_some());
        assert_eq!(
            [
                newer(own, old, new),
                newer(own, new, new),
                newer(own, None, new),
                newer("0.0.9", new, None)
            ],
            [None, None, None, None]
        );
    }
}
