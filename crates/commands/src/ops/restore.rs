//! Has a seed restore a cluster: creates an EtcdRestore, gets its plan approved, and follows it.

use std::path::Path;
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, Resource, ResourceExt};
use seedbed_clients::kube_ext::read::{get, get_opt, list};
use seedbed_core::conditions::READY;
use seedbed_core::crd::{
    EtcdRestore, EtcdRestoreSpec, RestorePhase, RestorePlan, RestoreSource, RestoredBackup,
    RestoredCluster, RestoredKind, Survivors,
};
use seedbed_core::objects::names::ANNOTATION_APPROVE;
use seedbed_operator::planners::restore::DEADLINE;
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};

use super::connect::{self, Owner};
use super::wait::{Wait, Waiter, milestone};
use super::{Result, identity, reason};
use crate::context::Context;

pub(crate) struct Request<'a> {
    pub context: &'a Context,
    /// A ControlPlane, or else an EtcdCluster.
    pub cluster: &'a str,
    /// Its name. `None`: the newest data.
    pub backup: Option<&'a str>,
    /// The file that opens a backup. `None`: the seed's own identity does.
    pub identity: Option<&'a Path>,
    pub lost: &'a [String],
    pub has_agreed: bool,
}

/// Returns what is left for people. `show` gets each plan before the user is asked.
pub(crate) async fn restore(
    client: &Client,
    namespace: &str,
    request: &Request<'_>,
    mut show: impl FnMut(&RestorePlan) -> Result<()>,
) -> Result<Vec<String>> {
    let api: Api<EtcdRestore> = Api::namespaced(client.clone(), namespace);
    let all = list(&api, &ListParams::default())
        .await
        .map_err(|error| reason(&error))?;
    let own = all
        .items
        .iter()
        .filter(|one| one.spec.cluster_ref.name == request.cluster);
    // One that never recovers must not keep the user from another backup.
    let is_followed = |one: &&EtcdRestore| {
        one.phase().is_under_way()
            || (one.phase() == RestorePhase::Recovering
                && request.backup.is_none()
                && request.lost.is_empty())
    };
    let name = if let Some(begun) = own.clone().find(is_followed) {
        let text = resume(begun, request.backup)?;
        request.context.say(request.cluster, &text);
        begun.name_any()
    } else {
        for earlier in own.filter(|one| has_own_identity(one)) {
            withdraw(client, namespace, &earlier.name_any()).await?;
        }
        let name = create(request, client, namespace).await?;
        withdraw_on_signal(client, namespace, &name)?;
        if let Err(error) = approve(&api, &name, request, &mut show).await {
            withdraw(client, namespace, &name).await?;
            return Err(error);
        }
        name
    };
    let has_completed = async || {
        let restore = get(&api, &name).await?;
        match restore.phase() {
            RestorePhase::Completed => Ok(restore.status.unwrap_or_default().to_do),
            _ => Err(Wait::Because(message(&restore)).at(milestone(&restore))),
        }
    };
    Ok(Waiter::new(request.context, request.cluster, DEADLINE)
        .diagnosing(client, namespace, request.cluster)
        .until(has_completed)
        .await?)
}

/// Describes a restore that has `begun`. Fails if the user asks for another `backup`.
fn resume(begun: &EtcdRestore, backup: Option<&str>) -> Result<String, String> {
    let (name, given) = (begun.name_any(), begun.spec.source.backup.as_ref());
    let plan = begun
        .status
        .as_ref()
        .and_then(|status| status.plan.as_ref());
    let source = plan.map(|plan| plan.source.as_str());
    let text = format!(
        "EtcdRestore {name} is under way, from {}",
        source.unwrap_or("an unknown source")
    );
    match backup {
        Some(backup) if given.is_none_or(|it| it.name != backup && source != Some(backup)) => {
            Err(format!(
                "nothing was restored from {backup}: {text}. Run this again once that has ended; without --backup, the command follows it"
            ))
        }
        _ => Ok(text),
    }
}

/// Whether this command has made it, with a Secret for the identity.
fn has_own_identity(restore: &EtcdRestore) -> bool {
    restore.spec.source.identity_secret_name() == Some(&format!("{}.identity", restore.name_any()))
}

/// Deletes a restore that has not begun, and its identity.
async fn withdraw(client: &Client, namespace: &str, name: &str) -> Result<(), String> {
    let (api, secrets) = (
        Api::<EtcdRestore>::namespaced(client.clone(), namespace),
        Api::<Secret>::namespaced(client.clone(), namespace),
    );
    let withdrawn = async {
        let is_open = |one: &EtcdRestore| !one.phase().has_begun();
        if get_opt(&api, name).await?.filter(is_open).is_none() {
            return Ok(());
        }
        let identity = format!("{name}.identity");
        if secrets.get_metadata_opt(&identity).await?.is_some() {
            secrets.delete(&identity, &DeleteParams::default()).await?;
        }
        api.delete(name, &DeleteParams::default()).await.map(drop)
    };
    withdrawn.await.map_err(|error| reason(&error))
}

/// From now on, Ctrl-C and its kin withdraw the restore before they end the command, unless it has begun.
#[expect(clippy::exit, reason = "the main thread may be waiting for an answer")]
fn withdraw_on_signal(client: &Client, namespace: &str, name: &str) -> std::io::Result<()> {
    let kinds = [
        SignalKind::interrupt(),
        SignalKind::terminate(),
        SignalKind::hangup(),
    ];
    for kind in kinds {
        let mut signal = signal(kind)?;
        let (client, namespace, name) = (client.clone(), namespace.to_owned(), name.to_owned());
        tokio::spawn(async move {
            signal.recv().await;
            // The operator deletes the identity later, if this fails.
            let _ = tokio::time::timeout(
                Duration::from_secs(10),
                withdraw(&client, &namespace, &name),
            )
            .await;
            std::process::exit(128 + kind.as_raw_value());
        });
    }
    Ok(())
}

/// Creates the EtcdRestore and the Secret that it owns. Returns its name.
async fn create(request: &Request<'_>, client: &Client, namespace: &str) -> Result<String> {
    let kind = match connect::required_owner(client, namespace, request.cluster).await? {
        Owner::ControlPlane(it) if it.is_self_hosted() => {
            let name = request.cluster;
            return Err(format!("{name} manages itself, so restore it over SSH, with its manifest: seedbed restore -f FILE").into());
        }
        Owner::ControlPlane(_) => RestoredKind::ControlPlane,
        Owner::EtcdCluster(_) => RestoredKind::EtcdCluster,
    };
    let identity = request.identity.map(identity::text).transpose()?;
    let now = request.context.clock.now().strftime("%Y%m%d-%H%M%S");
    let name = format!("{}-{now}", request.cluster);
    let secret_name = format!("{name}.identity");
    let identity_secret_name = identity.as_ref().map(|_| secret_name.clone());
    let backup = request.backup.map(|name| RestoredBackup {
        name: name.to_owned(),
        identity_secret_name: identity_secret_name.clone(),
    });
    let spec = EtcdRestoreSpec {
        cluster_ref: RestoredCluster {
            kind,
            name: request.cluster.to_owned(),
        },
        source: RestoreSource {
            survivors: backup.is_none().then_some(Survivors {
                identity_secret_name,
            }),
            backup,
        },
        lost_machines: request.lost.to_vec(),
    };
    let (api, params) = (
        Api::namespaced(client.clone(), namespace),
        PostParams::default(),
    );
    let created = api.create(&params, &EtcdRestore::new(&name, spec)).await;
    let created: EtcdRestore = created.map_err(|error| reason(&error))?;
    if let Some(identity) = identity {
        let mut secret = Secret {
            string_data: Some([("identity".to_owned(), (*identity).clone())].into()),
            ..Secret::default()
        };
        secret.metadata.name = Some(secret_name);
        secret.metadata.owner_references =
            Some(created.controller_owner_ref(&()).into_iter().collect());
        let secrets: Api<Secret> = Api::namespaced(client.clone(), namespace);
        secrets
            .create(&params, &secret)
            .await
            .map_err(|error| reason(&error))?;
    }
    Ok(name)
}

/// Asks for each plan that the operator proposes, until the restore has begun.
async fn approve(
    api: &Api<EtcdRestore>,
    name: &str,
    request: &Request<'_>,
    mut show: impl FnMut(&RestorePlan) -> Result<()>,
) -> Result<()> {
    let proposed = async || {
        let restore = get(api, name).await?;
        let (status, approved) = (
            restore.status.clone().unwrap_or_default(),
            restore.annotations().get(ANNOTATION_APPROVE),
        );
        match (status.phase, status.plan) {
            (None, _) => Err(Wait::Blocked(
                "an operator that watches this namespace".to_owned(),
            )),
            (Some(RestorePhase::Blocked), _) => Err(Wait::Blocked(message(&restore))),
            (Some(RestorePhase::AwaitingApproval), Some(plan)) if approved != Some(&plan.hash) => {
                Ok(Some(plan))
            }
            (Some(RestorePhase::AwaitingApproval | RestorePhase::Planning), _) => {
                Err(Wait::For("its plan".to_owned()))
            }
            _ => Ok(None),
        }
    };
    while let Some(plan) = Waiter::new(request.context, request.cluster, DEADLINE)
        .until(proposed)
        .await?
    {
        show(&plan)?;
        request
            .context
            .confirm_name("", request.cluster, request.has_agreed)?;
        let patch =
            Patch::Merge(json!({"metadata": {"annotations": {ANNOTATION_APPROVE: plan.hash}}}));
        api.patch(name, &PatchParams::default(), &patch)
            .await
            .map_err(|error| reason(&error))?;
    }
    Ok(())
}

fn message(restore: &EtcdRestore) -> String {
    let mut conditions = restore.status.iter().flat_map(|status| &status.conditions);
    conditions
        .find(|one| one.type_ == READY)
        .map(|ready| ready.message.clone())
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_restore_under_way_does_not_stand_for_another_backup() {
        let begun = |source, resolved: &str| {
            let spec =
                json!({"clusterRef": {"kind": "ControlPlane", "name": "prod"}, "source": source});
            let mut restore =
                EtcdRestore::new("prod-1", serde_json::from_value(spec).expect("a spec"));
            restore.status.get_or_insert_default().plan = Some(RestorePlan {
                source: resolved.to_owned(),
                ..RestorePlan::default()
            });
            restore
        };
        let backup = json!({"name": "latest", "identitySecretName": "identity"});
        let latest = begun(json!({"backup": backup}), "monday");
        for same in [None, Some("latest"), Some("monday")] {
            assert_eq!(
                resume(&latest, same).as_deref(),
                Ok("EtcdRestore prod-1 is under way, from monday")
            );
        }
        for other in [latest, begun(json!({"survivors": {}}), "cp-1")] {
            let error = resume(&other, Some("friday")).expect_err("another request");
            assert!(
                error.starts_with("nothing was restored from friday"),
                "{error}"
            );
        }
    }
}
