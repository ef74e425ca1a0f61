//! Resolves a NodePool together with its ControlPlane: applies every default, or reports every problem. Pure.

mod rollout;
mod version;
mod workers;

use std::collections::BTreeSet;
use std::time::Duration;

use kube::ResourceExt;

pub use workers::is_control_plane;

use crate::crd::{self, Check};
use crate::domain::{self, ControlPlane, Problem, UserFile, show};
use crate::machine::virtual_ip::FORWARDER;
use crate::machine::{binding, keys};
use crate::manifests::{ArgOwner, parse_go_bool, repeats, unpatched_faults, worker_clash};
use crate::objects::names;
use crate::resolve::fields::{Checker, ContentRef, ReferencedData, content_references};
use crate::resolve::{control_plane, fields};
use crate::workload::kube_proxy_daemon_set;

/// Bounds of `spec.token.ttl`.
const TTL: (Duration, Duration) = (Duration::from_secs(60), Duration::from_secs(24 * 3600));
/// Default of `spec.drain.timeout`.
pub const DRAIN_TIMEOUT: &str = "10m";
/// Bounds of `spec.drain.timeout`.
const DRAIN: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(24 * 3600));

/// What [`resolve`] needs besides the object.
#[derive(Default)]
pub struct Inputs<'a> {
    /// The ControlPlane that the pool refers to; `None`: it does not exist.
    pub control_plane: Option<&'a crd::ControlPlane>,
    /// Contents of the keys that [`references`] lists, without those that do not exist.
    pub contents: ReferencedData,
}

/// The keys of Secrets and ConfigMaps to read before [`resolve`].
pub fn references(spec: &crd::NodePoolSpec) -> BTreeSet<ContentRef> {
    content_references(spec.machine_config.as_ref())
}

/// Applies every default and checks every value.
///
/// # Errors
/// Every problem of the spec, never an empty list.
pub fn resolve(
    object: &crd::NodePool,
    inputs: &Inputs<'_>,
) -> Result<domain::NodePool, Vec<Problem>> {
    let mut checker = Checker::default();
    checker.ignore(object.spec.ignore_checks.as_ref());
    // The pool inherits the kubelet's settings, and with them what is wrong with these.
    let inherited = inputs.control_plane.map(|found| &found.spec);
    checker.ignore(inherited.and_then(|spec| spec.ignore_checks.as_ref()));
    let has_yet_to_follow = |spec: &&crd::ControlPlaneSpec| {
        spec.preset.is_some() && object.spec.supplied == crd::Supplied::default()
    };
    let followed = inherited
        .filter(has_yet_to_follow)
        .map(|spec| object.following(spec));
    let resolved = node_pool(&mut checker, followed.as_ref().unwrap_or(object), inputs);
    checker.accept_repeats("spec", |_, arg| repeats::worker_has(arg));
    if let Some(pool) = &resolved {
        check_kubelets(&mut checker, pool);
    }
    Ok(checker.conclude(resolved)?.0)
}

/// Checks that kubelets start with the settings of the control plane, the pool and their machine together.
fn check_kubelets(checker: &mut Checker, pool: &domain::NodePool) {
    let workers = match &pool.workers {
        domain::Workers::Listed(workers) => workers.as_slice(),
        domain::Workers::Open { worker, .. } => std::slice::from_ref(worker),
    };
    for fault in unpatched_faults(&pool.cluster, workers) {
        checker.fails(
            Check::Settings,
            format!("spec{}", fault.part),
            fault.to_string(),
        );
    }
    if let Some((path, fault)) = worker_clash(&pool.cluster, workers, kube_proxy_daemon_set) {
        checker.fails(Check::Ports, path, fault);
    }
}

fn node_pool(
    checker: &mut Checker,
    object: &crd::NodePool,
    inputs: &Inputs<'_>,
) -> Option<domain::NodePool> {
    let spec = &object.spec;
    let name = fields::object_name(checker, object.metadata.name.as_deref());
    let cluster = cluster(checker, object, inputs);
    let version = cluster
        .as_ref()
        .and_then(|(cluster, serving)| version::kubelet(checker, spec, cluster.version, *serving));
    let (kubelet, kubelet_source) =
        fields::node_kubelet(checker, spec.kubelet.as_ref(), spec.has_agent());
    let agent = rollout::agent(checker, spec, inputs.control_plane);
    let workers = workers::workers(
        checker,
        &name,
        spec,
        cluster.as_ref().map(|(cluster, _)| cluster),
    );
    let ttl = spec.token.as_ref().and_then(|token| token.ttl.clone());
    let ttl = checker.or_default("spec.token.ttl", ttl, names::TOKEN_TTL.to_owned());
    let ttl = fields::duration(checker, "spec.token.ttl", &ttl, TTL.0, TTL.1);
    let drain = spec.drain.as_ref().and_then(|drain| drain.timeout.clone());
    let drain = checker.or_default("spec.drain.timeout", drain, DRAIN_TIMEOUT.to_owned());
    let drain = fields::duration(checker, "spec.drain.timeout", &drain, DRAIN.0, DRAIN.1);
    let (rollout, max_unavailable) = rollout::rollout(checker, spec);
    let config = fields::machine_config(
        checker,
        "spec.machineConfig",
        spec.machine_config.as_ref(),
        &inputs.contents,
    );
    let mut cluster = cluster?.0;
    cluster.version = version?;
    fields::inherited_kubelet(checker, "spec.version", &cluster.kubelet, &kubelet);
    fields::lay_over(&mut cluster.kubelet, kubelet);
    let server_tls_bootstrap =
        server_tls_bootstrap(&mut cluster.kubelet, spec.server_tls_bootstrap);
    let source = kubelet_source.or(cluster.kubelet_source.take());
    let given = spec.machine_config.as_ref();
    let installation = fields::installation(checker, given, source.as_ref(), cluster.version);
    cluster.kubelet_source = source.filter(|_| agent.is_some());
    cluster.agent = agent;
    cluster.user_data_format = config.format;
    follow_endpoint(checker, &mut cluster);
    cluster
        .files
        .extend(keys(inputs).filter(|_| cluster.agent.is_some()));
    cluster.files.extend(config.files);
    cluster.files.extend(installation);
    cluster.pre_commands = config.pre_commands;
    cluster.post_commands = config.post_commands;
    cluster.os_preparation = config.os_preparation;
    cluster.size_budget_bytes = config.size_budget_bytes;
    Some(domain::NodePool {
        name,
        namespace: object.namespace().unwrap_or_else(|| "default".to_owned()),
        cluster,
        workers: workers?,
        token_ttl: ttl?,
        drain_timeout: drain?,
        rollout,
        max_unavailable,
        server_tls_bootstrap,
    })
}

/// Workers follow a step of a rotation once all machines of the control plane have made it.
fn keys(inputs: &Inputs<'_>) -> Option<UserFile> {
    let published = inputs.control_plane?.status.as_ref()?.published.as_ref()?;
    let keys = keys::Keys {
        steps: published.keys.clone()?,
        encrypts_with: None,
    };
    Some(UserFile::derived_json(keys::PATH, &keys))
}

/// Keeps those files of the control plane that workers have, too.
fn follow_endpoint(checker: &mut Checker, cluster: &mut ControlPlane) {
    let has_agent = cluster.agent.is_some();
    if !has_agent && cluster.node_endpoint() != cluster.public_endpoint() {
        let message = "is not set, but the ControlPlane has endpoint.nodeLocal, whose forwarder the agent runs; set it";
        checker.invalid("spec.agent.enabled", message);
    }
    let is_shared = |path: &str| path == binding::PATH || (path == FORWARDER && has_agent);
    cluster.files.retain(|file| is_shared(&file.path));
}

/// The control plane, and the version that all its API servers run, if known.
fn cluster(
    checker: &mut Checker,
    object: &crd::NodePool,
    inputs: &Inputs<'_>,
) -> Option<(ControlPlane, Option<domain::KubeVersion>)> {
    let path = "spec.controlPlaneRef.name";
    let name = &object.spec.control_plane_ref.name;
    let Some(found) = inputs.control_plane else {
        let message = format!(
            "there is no ControlPlane {} in namespace {}; create it, or make a pool for another one",
            show(name),
            show(&object.namespace().unwrap_or_default())
        );
        checker.missing(path, message);
        return None;
    };
    accepts_tokens(checker, object, found);
    // The pool needs neither the control plane's files and commands nor its etcd, so what they refer to need not be read.
    let mut found = found.clone();
    found.spec.machine_config = None;
    found.spec.etcd = None;
    // Without these, it is unknown whether the arguments of API servers are right. The ControlPlane says so itself.
    if let Some(api_server) = &mut found.spec.api_server {
        api_server.extra_args = None;
        api_server.extra_volumes = None;
    }
    // The same goes for the keys that controller managers sign with.
    let manager = found.spec.controller_manager.as_mut();
    if let Some(args) = manager.and_then(|manager| manager.extra_args.as_mut()) {
        args.retain(|arg| !arg.value.ends_with("/ca.key"));
    }
    match control_plane::resolve(&found, &control_plane::Inputs::default()) {
        Ok(resolved) => Some((resolved.control_plane, control_plane::known_version(&found))),
        Err(problems) => {
            let first = problems.first().map(ToString::to_string);
            let message = format!(
                "ControlPlane {} cannot be used: {}",
                show(name),
                first.unwrap_or_default()
            );
            checker.missing(path, message);
            None
        }
    }
}

/// Checks that API servers accept the tokens that workers join with. A pool that has Nodes goes on looking after them.
fn accepts_tokens(checker: &mut Checker, pool: &crd::NodePool, control_plane: &crd::ControlPlane) {
    const FLAG: &str = "enable-bootstrap-token-auth";
    let api_server = control_plane.spec.api_server.iter();
    let mut args = api_server.flat_map(|settings| settings.extra_args.iter().flatten());
    let last = args.rfind(|arg| ArgOwner::ApiServer.flag_name(&arg.name) == FLAG);
    let is_off = last.and_then(|arg| parse_go_bool(&arg.value)) == Some(false);
    let joined = pool
        .status
        .as_ref()
        .and_then(|status| status.joined_replicas);
    if is_off && joined.unwrap_or_default() == 0 {
        let message = format!(
            "ControlPlane {} has {FLAG}=false, so no worker can join; remove that from its spec.apiServer.extraArgs",
            show(&pool.spec.control_plane_ref.name)
        );
        checker.missing("spec.controlPlaneRef.name", message);
    }
}

/// Whether kubelets request serving certificates. The pool's own field overrides the kubelet's configuration.
fn server_tls_bootstrap(kubelet: &mut domain::Kubelet, given: Option<bool>) -> bool {
    const FIELD: &str = "serverTLSBootstrap";
    if let Some(given) = given {
        kubelet.config.insert(FIELD.to_owned(), given.into());
    }
    kubelet.config.get(FIELD) == Some(&true.into())
}

#[cfg(test)]
mod tests;
