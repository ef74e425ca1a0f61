//! The way back to kubeadm. The operator is held first, and its objects go last, so the command can be repeated.

use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use k8s_openapi::api::core::v1::{Node, Secret};
use kube::api::{
    ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams,
};
use kube::{Api, Client, ResourceExt};
use seedbed_clients::kube_ext::call::reason;
use seedbed_clients::workload::{node_label_policy, node_pool_objects};
use seedbed_core::conditions::Reason;
use seedbed_core::crd::{ControlPlane, EtcdCluster, NodePool, all_crds};
use seedbed_core::objects::names::{self, ANNOTATION_MOVED_TO};
use seedbed_core::pki::Ca;
use seedbed_core::pki::secret_names;
use serde_json::{Map, Value, json};

use super::api::{Workload, nodes};
use super::survey::{AT_ONCE, Survey, inventories};
use super::{Request, Result, obstacles};
use crate::context::Context;
use crate::deliver::Ssh;
use crate::ops::manifest::Manifest;
use crate::ops::operator::{self, NAMESPACE, RELEASE};
use crate::ops::seed::{Run, Seed};
use crate::ops::transfer::check::is_at_rest;
use crate::ops::wait::{Wait, Waiter};

const GIVEN_BACK: (&str, &str) = (ANNOTATION_MOVED_TO, "kubeadm, by seedbed adopt --undo");
const DELETION: Duration = Duration::from_secs(120);

/// Returns what to tell the user.
pub(crate) async fn undo(args: &Request<'_>, manifest: &Manifest, ssh: &Ssh) -> Result<String> {
    obstacles::of_manifest(manifest)?;
    let (name, namespace) = (
        manifest.control_planes[0].name_any(),
        manifest.namespace().unwrap_or_default(),
    );
    let survey = Survey::of(manifest, ssh).await?;
    // Among these are keys that kubeadm would lack, and an upgrade that is half done.
    obstacles::of_machines(&survey.machines)?;
    let workload = survey.workload(ssh).await?;
    let workload = workload.ok_or("no API server is ready; repair the cluster first")?;
    let seed = match args.seed {
        Some(path) => Seed::of(&ssh.context, path, "--seed", &namespace)?,
        None => Seed::over(&ssh.context, workload.client.clone(), &namespace),
    };
    let object = match args.seed.is_some() || workload.has_kinds().await? {
        true => seed.get::<ControlPlane>(&name).await?,
        false => None,
    };
    let objects = Box::pin(stored(&seed, &name, object, &survey, &workload)).await?;
    let installed = Api::<Deployment>::namespaced(workload.client.clone(), NAMESPACE)
        .get_opt(RELEASE)
        .await?;
    let uninstalls = args.seed.is_none() && !is_shared(&workload.client, &name, &namespace).await?;
    let count = survey.machines.len();
    ssh.context.confirm(
        &format!("Remove Seedbed from {count} machines, and {name} with its keys from {seed}?"),
        args.has_agreed,
    )?;

    if let Some((_, pools)) = &objects {
        let runs =
            args.seed.is_some() || installed.and_then(|it| it.status?.available_replicas) > Some(0);
        hold(&seed, &name, pools, runs).await?;
    }
    let data_dir = &inventories(manifest)[0].folders[1];
    let arguments = [
        &**data_dir,
        if uninstalls || args.seed.is_some() {
            "images"
        } else {
            ""
        },
    ];
    let all = survey.each().map(|(found, session)| async move {
        ssh.context.say(&found.name, "removing the agent");
        let done = session.run(include_str!("undo.sh"), &arguments, &[]).await;
        done.map(drop)
            .map_err(|error| format!("{}: {error}\nThen run the same command again.", found.name))
    });
    stream::iter(all)
        .buffer_unordered(AT_ONCE)
        .try_collect::<()>()
        .await?;
    unmark(&ssh.context, &workload.client).await?;
    if let Some((object, pools)) = objects {
        seed.delete_copies(&object).await?;
        for secret in ["files", "etcd-client"] {
            delete(&ssh.context, &seed.client(), &json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": format!("{name}-{secret}"), "namespace": namespace}})).await?;
        }
        // It is held, or it would drain the Nodes of a pool that is gone.
        for one in pools.iter().map(|pool| json!(pool)).chain([json!(object)]) {
            delete(&ssh.context, &seed.client(), &one).await?;
        }
    }
    if uninstalls {
        uninstall(&ssh.context, &workload.client, &namespace).await?;
    }
    Ok(format!(
        "{name} is kubeadm's again. Renew its certificates and upgrade it with kubeadm.\n"
    ))
}

/// Removes the operator that watches this namespace, and its definitions.
async fn uninstall(context: &Context, client: &Client, namespace: &str) -> Result<()> {
    context.say(RELEASE, "removing the operator");
    let own = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}});
    let definitions = all_crds().into_iter().map(|definition| json!(definition));
    for object in operator::objects(namespace)?
        .into_iter()
        .chain(definitions)
        .chain([own])
    {
        delete(context, client, &object).await?;
    }
    Ok(())
}

/// The objects in the seed, if they are those of this cluster, and may go now. `None`: an earlier run has deleted them.
async fn stored(
    seed: &Seed,
    name: &str,
    object: Option<ControlPlane>,
    survey: &Survey,
    workload: &Workload,
) -> Result<Option<(ControlPlane, Vec<NodePool>)>> {
    let Some(object) = object else {
        let has_agent = survey
            .machines
            .iter()
            .any(|it| it.files.contains_key(seedbed_core::machine::AGENT_MANIFEST));
        if has_agent {
            seed.context.say(
                name,
                &format!(
                    "warning: {seed} does not have it; if another seed manages it, give that as --seed"
                ),
            );
        }
        return Ok(None);
    };
    let ca = seed
        .get::<Secret>(&secret_names::ca(name, Ca::Cluster))
        .await?;
    let ca = ca
        .as_ref()
        .and_then(seedbed_core::objects::kept::certificate);
    if ca.is_some_and(|ca| ca.trim() != workload.ca_pem.trim()) {
        return Err(format!(
            "{name} in {seed} is another cluster than these machines run; give the right --seed"
        )
        .into());
    }
    let live = Manifest {
        control_planes: vec![object.clone()],
        node_pools: seed.pools(name).await?,
        ..Manifest::default()
    };
    obstacles::of_manifest(&live).map_err(|why| format!("{name} in {seed}: {why}"))?;
    let mut hosts = inventories(&live).into_iter().flat_map(|it| it.hosts);
    if let Some(host) = hosts.find(|host| survey.machines.iter().all(|it| it.name != host.name)) {
        return Err(format!(
            "{name} has the machine {}, which the file lacks; give the present manifest",
            host.name
        )
        .into());
    }
    let all: Vec<Value> = live
        .node_pools
        .iter()
        .map(|it| json!(it))
        .chain([json!(object)])
        .collect();
    let etcd = seed.get::<EtcdCluster>(name).await?;
    is_at_rest(&all, etcd.as_ref()).map_err(|why| format!("{name} {why}"))?;
    Ok(Some((object, live.node_pools)))
}

/// Whether the operator in the cluster has other work, or belongs to Helm.
async fn is_shared(client: &Client, name: &str, namespace: &str) -> Result<bool> {
    let some = ListParams::default().limit(2);
    for kind in [
        ApiResource::erase::<ControlPlane>(&()),
        ApiResource::erase::<EtcdCluster>(&()),
    ] {
        let listed = unless_missing(
            Api::<DynamicObject>::all_with(client.clone(), &kind)
                .list_metadata(&some)
                .await,
        )?;
        let mut objects = listed.into_iter().flatten();
        if objects.any(|it| it.name_any() != name || it.namespace().as_deref() != Some(namespace)) {
            return Ok(true);
        }
    }
    let releases = some.labels("owner=helm");
    let secrets = Api::<Secret>::namespaced(client.clone(), NAMESPACE);
    Ok(!secrets.list_metadata(&releases).await?.items.is_empty())
}

/// Keeps the operator from writing, and waits until it says so if it `runs`.
async fn hold(seed: &Seed, name: &str, pools: &[NodePool], runs: bool) -> Result<()> {
    seed.annotate::<ControlPlane>(name, GIVEN_BACK, Run::Real)
        .await?;
    for pool in pools {
        seed.annotate::<NodePool>(&pool.name_any(), GIVEN_BACK, Run::Real)
            .await?;
        if runs {
            seed.held::<NodePool>(&pool.name_any(), Reason::Moved, "")
                .await?;
        }
    }
    if runs {
        seed.held::<ControlPlane>(name, Reason::Moved, "").await?;
    }
    Ok(())
}

/// Removes Seedbed's marks from the Nodes and kube-proxy, and the tokens and rights of its pools.
async fn unmark(context: &Context, client: &Client) -> Result<()> {
    let api = Api::<Node>::all(client.clone());
    for node in nodes(client).await? {
        let is_ours = |label: &&String| {
            label.starts_with("seedbed.dev/") || label.starts_with(names::OWN_NODE_LABELS)
        };
        let labels: Map<_, _> = node
            .labels()
            .keys()
            .filter(is_ours)
            .map(|it| (it.clone(), Value::Null))
            .collect();
        if !labels.is_empty() {
            let patch = Patch::Merge(json!({"metadata": {"labels": labels}}));
            api.patch_metadata(&node.name_any(), &PatchParams::default(), &patch)
                .await?;
        }
    }
    let proxy = Api::<DaemonSet>::namespaced(client.clone(), "kube-system");
    let patch =
        Patch::Merge(json!({"metadata": {"annotations": {"seedbed.dev/config-hash": null}}}));
    unless_missing(
        proxy
            .patch_metadata("kube-proxy", &PatchParams::default(), &patch)
            .await,
    )?;
    let tokens = ListParams::default().labels(names::TOKEN_LABEL_CONTROL_PLANE);
    let secrets = Api::<Secret>::namespaced(client.clone(), "kube-system");
    secrets
        .delete_collection(&DeleteParams::default(), &tokens)
        .await?;
    for rights in node_pool_objects().into_iter().chain(node_label_policy()) {
        delete(context, client, &rights.object).await?;
    }
    Ok(())
}

/// Deletes an object, and waits until it is gone. One of Seedbed's kinds goes only after the Secrets that it owns.
async fn delete(context: &Context, client: &Client, object: &Value) -> Result<()> {
    let text = |pointer: &str| {
        object
            .pointer(pointer)
            .and_then(Value::as_str)
            .unwrap_or_default()
    };
    let (group, version) = text("/apiVersion")
        .rsplit_once('/')
        .unwrap_or(("", text("/apiVersion")));
    let (kind, name) = (text("/kind"), text("/metadata/name"));
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
    let api: Api<DynamicObject> = match text("/metadata/namespace") {
        "" => Api::all_with(client.clone(), &resource),
        namespace => Api::namespaced_with(client.clone(), namespace, &resource),
    };
    let mut params = DeleteParams::background();
    if group == "seedbed.dev" {
        let unprotected =
            Patch::Merge(json!({"metadata": {"annotations": {names::ANNOTATION_PROTECTED: null}}}));
        unless_missing(
            api.patch_metadata(name, &PatchParams::default(), &unprotected)
                .await,
        )?;
        params = DeleteParams::foreground();
    }
    unless_missing(api.delete(name, &params).await)?;
    let is_gone = async || match api.get_metadata_opt(name).await? {
        Some(_) => Err(Wait::For("its deletion".to_owned())),
        None => Ok(()),
    };
    let hint = "See its finalizers, and run the same command again.";
    Ok(Waiter::new(context, &format!("{kind} {name}"), DELETION)
        .hint(hint)
        .until(is_gone)
        .await?)
}

fn unless_missing<T>(answer: kube::Result<T>) -> Result<Option<T>> {
    match answer {
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(None),
        answer => Ok(Some(answer.map_err(|error| reason(&error))?)),
    }
}
