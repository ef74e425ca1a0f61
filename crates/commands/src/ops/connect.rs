//! The seed of the current kubeconfig, for commands that read its objects.

use std::collections::BTreeSet;
use std::error::Error;
use std::fmt::Debug;
use std::path::Path;
use std::sync::Arc;

use futures::stream::{FuturesUnordered, StreamExt};
use k8s_openapi::NamespaceResourceScope;
use kube::api::{ApiResource, DynamicObject, ListParams, ObjectMeta};
use kube::config::{InferConfigError, Kubeconfig, KubeconfigError};
use kube::{Api, Client, Resource};
use seedbed_clients::kube_ext::call::with_causes;
use seedbed_clients::kube_ext::guarded::Guarded;
use seedbed_clients::kube_ext::kubeconfig;
use seedbed_clients::workload::{Readiness, readyz};
use seedbed_core::crd::{ControlPlane, EtcdCluster, NodePool};
use seedbed_core::domain::show;
use serde::de::DeserializeOwned;

use crate::context::Context;

/// A hint for people who have forgotten the namespace.
const ELSEWHERE: &str = "give --namespace to look in another one";

/// A cluster that is its own seed has no status that could say this.
pub(crate) const RESCUE: &str =
    "If it manages itself, see what is wrong with: seedbed status -f cluster.yaml";

/// Why there is no client for the seed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConnectError {
    #[error("cannot tell which cluster to ask: {0}; set KUBECONFIG, or give --kubeconfig")]
    Config(String),
    #[error("cannot set up a client for the API server: {0}")]
    Client(String),
}

impl From<InferConfigError> for ConnectError {
    /// kube's own message is about pods first, and may quote a key.
    fn from(error: InferConfigError) -> Self {
        let why = load(None, None).err();
        Self::Config(why.unwrap_or_else(|| error.to_string()))
    }
}

pub(crate) fn load(
    file: Option<&Path>,
    context: Option<String>,
) -> Result<(kube::Config, Vec<(String, http::Uri)>), String> {
    let read = file.map_or_else(kubeconfig::read, Kubeconfig::read_from);
    let mut read = read.map_err(|error| match error {
        KubeconfigError::ReadConfig(why, file) => {
            format!("cannot read the kubeconfig {}: {why}", file.display())
        }
        // The parser's error may quote a key.
        KubeconfigError::Parse(_) => "the kubeconfig is malformed".to_owned(),
        other => other.to_string(),
    })?;
    let known: Vec<String> = read.contexts.iter().map(|one| show(&one.name)).collect();
    let known = match &known[..] {
        [] => "it has no contexts".to_owned(),
        known => format!("it has {}", known.join(", ")),
    };
    let name = context.or(read.current_context.take());
    let name = name.ok_or_else(|| format!("the kubeconfig has no current context ({known})"))?;
    let shown = show(&name);
    if read.contexts.iter().all(|one| one.name != name) {
        return Err(format!("the kubeconfig has no context {shown} ({known})"));
    }
    read.current_context = Some(name);
    kubeconfig::with_others(&read).ok_or_else(|| {
        format!("context {shown} has no cluster, or its server, CA or proxy cannot be read")
    })
}

/// A request that got no answer. kube's errors do not say where it went, and users have two clusters.
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot reach the seed at {server}: {why}; check that it is up, or choose another with --context or --kubeconfig. {RESCUE}"
)]
pub(crate) struct Unreachable {
    server: String,
    why: String,
}

impl Unreachable {
    fn or_else(server: String, error: kube::Error) -> kube::Error {
        if !matches!(error, kube::Error::Service(_) | kube::Error::HyperError(_)) {
            return error;
        }
        let why = with_causes(&error);
        kube::Error::Service(Box::new(Self { server, why }))
    }
}

/// The server of the kubeconfig that a command uses.
pub(crate) struct Reached {
    pub config: kube::Config,
    /// The server of the current context is not ready, so this is another one of the same cluster.
    pub is_fallback: bool,
    /// If the kubeconfig lists servers and none is ready: the answer of each, by the name of its machine.
    pub unready: Vec<(String, Readiness)>,
}

pub(crate) async fn reach(context: &Context) -> Result<Reached, ConnectError> {
    let (config, others) = match load(context.kubeconfig.as_deref(), context.kube_context.clone()) {
        Ok(loaded) => loaded,
        Err(why) if context.names_a_cluster() => {
            return Err(ConnectError::Config(why));
        }
        Err(_) => (kubeconfig::infer().await?, Vec::new()),
    };
    let mut reached = Reached {
        config: config.clone(),
        is_fallback: false,
        unready: Vec::new(),
    };
    let ask = async |(name, url): (String, http::Uri)| {
        let mut config = config.clone();
        config.cluster_url = url.clone();
        let readiness = match context.connector.client(config) {
            Ok(client) => readyz(&client).await,
            Err(error) => Readiness::Unreachable(super::reason(&error)),
        };
        (name, url, readiness)
    };
    if others.is_empty()
        || ask((String::new(), config.cluster_url.clone()))
            .await
            .2
            .is_ready()
    {
        return Ok(reached);
    }
    let mut answers: FuturesUnordered<_> = others.into_iter().map(&ask).collect();
    while let Some((name, url, readiness)) = answers.next().await {
        if readiness.is_ready() {
            reached.config.cluster_url = url;
            reached.is_fallback = true;
            reached.unready.clear();
            break;
        }
        reached.unready.push((name, readiness));
    }
    reached.unready.sort_by(|a, b| a.0.cmp(&b.0));
    Ok(reached)
}

impl Reached {
    /// Its host and port.
    pub(crate) fn server(&self) -> String {
        let authority = self
            .config
            .cluster_url
            .authority()
            .map_or("", |authority| authority.as_str());
        // Without a user and password.
        authority.rsplit('@').next().unwrap_or_default().to_owned()
    }

    pub(crate) fn client(&self, context: &Context) -> Result<Client, ConnectError> {
        let server = self.server();
        let client = context.connector.client(self.config.clone());
        let client = client.map_err(|error| ConnectError::Client(super::reason(&error)))?;
        let naming = tower::service_fn(move |request| {
            let (client, server) = (client.clone(), server.clone());
            async move {
                let answer = client.send(request).await;
                answer.map_err(|error| Unreachable::or_else(server, error))
            }
        });
        Ok(Client::new(naming, &self.config.default_namespace))
    }
}

/// A client, and the namespace to look in: the current context's unless one is given.
pub(crate) async fn connect(
    context: &Context,
    namespace: Option<String>,
) -> Result<(Client, String), ConnectError> {
    let reached = reach(context).await?;
    Ok((
        reached.client(context)?,
        namespace.unwrap_or(reached.config.default_namespace),
    ))
}

/// A client, and the namespace and name of the object that a command means. What is left out is taken from the only one that fits.
pub(crate) async fn choose(
    context: &Context,
    name: Option<&str>,
    namespace: Option<&str>,
) -> Result<(Client, String, String), Box<dyn Error>> {
    let client = reach(context).await?.client(context)?;
    let namespace = locate(&client, name, namespace).await;
    if let Some(name) = name {
        return Ok((client, namespace, name.to_owned()));
    }
    match &matching(&client, Some(&namespace), None).await.map_err(|error| super::reason(&error))?[..] {
        [only] => Ok((client, namespace, only.name.clone().unwrap_or_default())),
        _ => Err(format!("namespace {namespace:?} has no cluster, or several; name one of those that seedbed status -A lists").into()),
    }
}

/// The namespace to look in. If neither the user nor the context has chosen one, it is the only one with a cluster, or with an
/// object of this `name`.
pub(crate) async fn locate(client: &Client, name: Option<&str>, namespace: Option<&str>) -> String {
    let usual = namespace.unwrap_or(client.default_namespace()).to_owned();
    if namespace.is_some() || usual != "default" {
        return usual;
    }
    // Whoever may not list all namespaces gets the error of the next request.
    let found = matching(client, None, name).await.unwrap_or_default();
    let mut namespaces: BTreeSet<String> = found
        .into_iter()
        .filter_map(|object| object.namespace)
        .collect();
    let only = namespaces.pop_first().filter(|_| namespaces.is_empty());
    only.unwrap_or(usual)
}

/// The ControlPlanes with this name or with any, or else such EtcdClusters, or else the NodePools with this name.
async fn matching(
    client: &Client,
    namespace: Option<&str>,
    name: Option<&str>,
) -> kube::Result<Vec<ObjectMeta>> {
    let which = ListParams {
        field_selector: name.map(|name| format!("metadata.name={name}")),
        ..ListParams::default()
    };
    let kinds = [
        ApiResource::erase::<ControlPlane>(&()),
        ApiResource::erase::<EtcdCluster>(&()),
        ApiResource::erase::<NodePool>(&()),
    ];
    for kind in &kinds[..if name.is_some() { 3 } else { 2 }] {
        let api: Api<DynamicObject> = match namespace {
            Some(namespace) => Api::namespaced_with(client.clone(), namespace, kind),
            None => Api::all_with(client.clone(), kind),
        };
        let found = api.list_metadata(&which).await?.items;
        if !found.is_empty() {
            return Ok(found.into_iter().map(|object| object.metadata).collect());
        }
    }
    Ok(Vec::new())
}

/// The objects of a kind in one namespace, or in all.
pub(crate) fn api<K>(client: &Client, namespace: Option<&str>) -> Api<K>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
{
    match namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    }
}

/// The object that control-plane or etcd machines belong to.
pub(crate) enum Owner {
    ControlPlane(Arc<ControlPlane>),
    EtcdCluster(Arc<EtcdCluster>),
}

/// The ControlPlane of this name, or else the EtcdCluster, if there is one. The order matters,
/// because an EtcdCluster that a ControlPlane owns has no machines of its own.
pub(crate) async fn owner_of_machines(
    client: &Client,
    namespace: &str,
    name: &str,
) -> Result<Option<Owner>, Box<dyn Error>> {
    if let Some(found) = find(client, namespace, name).await? {
        return Ok(Some(Owner::ControlPlane(found)));
    }
    let found = find(client, namespace, name).await?;
    Ok(found.map(Owner::EtcdCluster))
}

/// The same for a command that needs one.
///
/// # Errors
/// There is neither.
pub(crate) async fn required_owner(
    client: &Client,
    namespace: &str,
    name: &str,
) -> Result<Owner, Box<dyn Error>> {
    let found = owner_of_machines(client, namespace, name).await?;
    let nothing = || {
        format!(
            "there is no ControlPlane {name:?} in namespace {namespace:?}, nor an EtcdCluster; {ELSEWHERE}"
        )
    };
    Ok(found.ok_or_else(nothing)?)
}

/// The message that no object of this name has machines.
pub(crate) fn nothing(name: &str, namespace: &str) -> String {
    format!(
        "there is no ControlPlane {name:?} in namespace {namespace:?}, nor an EtcdCluster or a NodePool; {ELSEWHERE}"
    )
}

/// A NodePool with what it takes from the preset of its ControlPlane, if the pool exists.
pub(crate) async fn find_pool(
    client: &Client,
    namespace: &str,
    name: &str,
) -> Result<Option<NodePool>, Box<dyn Error>> {
    let Some(pool) = find::<NodePool>(client, namespace, name).await? else {
        return Ok(None);
    };
    let mut pool = Arc::unwrap_or_clone(pool);
    // Somebody who may read only pools still gets the pool.
    let joined = find::<ControlPlane>(client, namespace, &pool.spec.control_plane_ref.name);
    if let Ok(Some(control_plane)) = joined.await {
        pool.follow(&control_plane.spec);
    }
    Ok(Some(pool))
}

/// An object, if it exists.
pub(crate) async fn find<K>(
    client: &Client,
    namespace: &str,
    name: &str,
) -> Result<Option<Arc<K>>, Box<dyn Error>>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    K: Clone + Debug + DeserializeOwned,
{
    let api: Api<Guarded<K>> = Api::namespaced(client.clone(), namespace);
    let found = api.get_opt(name).await;
    let found = found.map_err(|error| super::reason(&error))?;
    let object = found.map(|found| found.object).transpose();
    Ok(object.map_err(|unreadable| unreadable.error)?)
}
