//! The start-up check: are Seedbed's kinds installed, and does the operator have its permissions?
//!
//! Without it, a missing CustomResourceDefinition or RBAC verb would only show as a watch that silently retries
//! for ever. If only some namespaces lack permissions, the operator logs that and starts for the others.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt};
use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec,
};
use kube::api::PostParams;
use kube::{Api, Client, Resource};
use seedbed_core::crd::{ControlPlane, EtcdCluster, EtcdRestore, NodePool};
use tokio_util::sync::CancellationToken;

use super::health::Gate;
use super::permissions::{PERMISSIONS, Permission, Place};
use super::settings::Settings;

/// Longest pause between two checks.
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// How long one check may take.
const DEADLINE: Duration = Duration::from_secs(60);
/// Access reviews that run at the same time.
const CONCURRENT_REVIEWS: usize = 8;

/// A missing prerequisite of the operator.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Missing {
    /// A CustomResourceDefinition is not installed, or lacks the version that the operator uses.
    Crd {
        /// Name of the definition, such as `controlplanes.seedbed.dev`.
        name: String,
        /// Group and version it must serve, such as `seedbed.dev/v1alpha1`.
        group_version: String,
    },
    /// Verbs on a resource are not granted.
    Verbs {
        /// Whether that is a watched namespace, or the operator's own.
        place: Place,
        /// Namespace in which they are needed.
        namespace: String,
        /// API group; empty for the core group.
        group: &'static str,
        /// Plural name, with the subresource after a slash.
        resource: &'static str,
        /// The verbs that are not granted.
        verbs: Vec<&'static str>,
    },
}

impl Missing {
    /// Earlier releases had no EtcdRestore. An upgrade that forgets it must not stop everything else.
    fn is_for_restores(&self) -> bool {
        match self {
            Self::Crd { name, .. } => name.starts_with("etcdrestores"),
            Self::Verbs { resource, .. } => resource.starts_with("etcdrestores"),
        }
    }
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Crd {
                name,
                group_version,
            } => write!(
                f,
                "CustomResourceDefinition {name} is not installed with version {group_version}: \
                 install it with the chart, or with `seedbed crds | kubectl apply -f -`"
            ),
            Self::Verbs {
                place: _,
                namespace,
                group,
                resource,
                verbs,
            } => {
                let dot = if group.is_empty() { "" } else { "." };
                let verbs = verbs.join(", ");
                write!(
                    f,
                    "RBAC does not allow {verbs} on {resource}{dot}{group} in namespace \
                     {namespace}: bind a Role that does (the chart makes one in each of \
                     watchNamespaces)"
                )
            }
        }
    }
}

/// Why the check itself failed.
#[derive(Debug, thiserror::Error)]
pub enum PreflightError {
    /// API discovery failed.
    #[error("cannot list the resources of {group_version}")]
    Discovery {
        /// The group and version that were asked for.
        group_version: String,
        /// Error from the client or the API server.
        #[source]
        source: Box<kube::Error>,
    },
    /// A SelfSubjectAccessReview failed.
    #[error("cannot ask the API server about our own permissions")]
    Review(#[source] Box<kube::Error>),
    /// The API server was too slow; holds the deadline of the whole check.
    #[error("the check did not end within {0:?}")]
    TimedOut(Duration),
}

/// Repeats the check until the operator can start (true) or `shutdown` comes (false), and opens
/// `gate` before it starts. Logs what is missing whenever that changes.
pub async fn wait_until_met(
    client: &Client,
    settings: &Settings,
    gate: &Gate,
    shutdown: &CancellationToken,
) -> bool {
    let mut pause = Duration::from_secs(1);
    let mut reported = Vec::new();
    loop {
        let check = async {
            match tokio::time::timeout(DEADLINE, missing(client, settings)).await {
                Ok(found) => found,
                Err(_) => Err(PreflightError::TimedOut(DEADLINE)),
            }
        };
        let found = tokio::select! {
            () = shutdown.cancelled() => return false,
            found = check => found,
        };
        match found {
            Ok(missing) => {
                let begins = can_begin(&missing, settings);
                if missing.is_empty() {
                    tracing::info!("all kinds are installed and all permissions are granted");
                } else if missing != reported {
                    for one in &missing {
                        let what = match (begins, one.is_for_restores()) {
                            (true, true) => "starting without restores",
                            (true, false) => "starting without a namespace",
                            (false, _) => "cannot start",
                        };
                        tracing::error!("{what}: {one}");
                    }
                }
                if begins {
                    gate.set(true);
                    return true;
                }
                reported = missing;
            }
            Err(error) => {
                let cause = std::error::Error::source(&error).map(ToString::to_string);
                tracing::error!(%error, cause, "cannot check the prerequisites");
            }
        }
        tokio::select! {
            () = shutdown.cancelled() => return false,
            () = tokio::time::sleep(pause) => {}
        }
        pause = (pause * 2).min(LONGEST_PAUSE);
    }
}

/// Whether the operator can use its kinds, the Lease and at least one namespace. The owner of a
/// namespace can remove the operator's permissions there, or delete the namespace, and that must
/// not stop the others. Watches there keep retrying.
fn can_begin(missing: &[Missing], settings: &Settings) -> bool {
    let mut incomplete = BTreeSet::new();
    for one in missing.iter().filter(|one| !one.is_for_restores()) {
        let Missing::Verbs {
            place: Place::Watched,
            namespace,
            ..
        } = one
        else {
            return false;
        };
        incomplete.insert(namespace);
    }
    let watched = settings.watched();
    watched
        .iter()
        .any(|namespace| !incomplete.contains(namespace))
}

/// All prerequisites that are missing now.
pub async fn missing(client: &Client, settings: &Settings) -> Result<Vec<Missing>, PreflightError> {
    let mut missing = missing_crds(client).await?;
    missing.extend(missing_verbs(client, settings).await?);
    Ok(missing)
}

async fn missing_crds(client: &Client) -> Result<Vec<Missing>, PreflightError> {
    let mut served: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut missing = Vec::new();
    for Kind {
        name,
        group_version,
        plural,
    } in kinds()
    {
        if !served.contains_key(&group_version) {
            let resources = served_resources(client, &group_version).await?;
            served.insert(group_version.clone(), resources);
        }
        if !served[&group_version].contains(&plural) {
            missing.push(Missing::Crd {
                name,
                group_version,
            });
        }
    }
    Ok(missing)
}

struct Kind {
    name: String,
    group_version: String,
    plural: String,
}

/// Seedbed's kinds, without their schemas, which take memory and are not needed here.
fn kinds() -> [Kind; 4] {
    fn kind<K: Resource<DynamicType = ()>>() -> Kind {
        let plural = K::plural(&()).into_owned();
        Kind {
            name: format!("{plural}.{}", K::group(&())),
            group_version: format!("{}/{}", K::group(&()), K::version(&())),
            plural,
        }
    }
    [
        kind::<ControlPlane>(),
        kind::<EtcdCluster>(),
        kind::<NodePool>(),
        kind::<EtcdRestore>(),
    ]
}

/// Plural names of the resources in a group and version; none if that is unknown.
async fn served_resources(
    client: &Client,
    group_version: &str,
) -> Result<Vec<String>, PreflightError> {
    match client.list_api_group_resources(group_version).await {
        Ok(list) => Ok(list.resources.into_iter().map(|found| found.name).collect()),
        // For an unknown group the API server answers in plain text, so the status has no reason.
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(Vec::new()),
        Err(source) => Err(PreflightError::Discovery {
            group_version: group_version.to_owned(),
            source: Box::new(source),
        }),
    }
}

async fn missing_verbs(
    client: &Client,
    settings: &Settings,
) -> Result<Vec<Missing>, PreflightError> {
    let watched = settings.watched();
    let needs = PERMISSIONS.iter().flat_map(|permission| {
        let namespaces = match permission.place {
            Place::Watched => watched.as_slice(),
            Place::Own => std::slice::from_ref(&settings.namespace),
        };
        namespaces
            .iter()
            .map(move |namespace| (namespace.clone(), permission))
    });
    let reviews: Vec<Option<Missing>> = futures::stream::iter(needs)
        .map(|(namespace, permission)| denied(client.clone(), namespace, permission))
        .buffered(CONCURRENT_REVIEWS)
        .try_collect()
        .await?;
    Ok(reviews.into_iter().flatten().collect())
}

/// The verbs of one permission that are not granted in a namespace.
async fn denied(
    client: Client,
    namespace: String,
    permission: &Permission,
) -> Result<Option<Missing>, PreflightError> {
    let api: Api<SelfSubjectAccessReview> = Api::all(client);
    let mut verbs = Vec::new();
    for verb in permission.verbs {
        if permission.is_only_for_reclaim(verb) {
            continue;
        }
        let review = review(&namespace, permission, verb);
        let answer = api
            .create(&PostParams::default(), &review)
            .await
            .map_err(|source| PreflightError::Review(Box::new(source)))?;
        if !answer.status.is_some_and(|status| status.allowed) {
            verbs.push(*verb);
        }
    }
    Ok((!verbs.is_empty()).then_some(Missing::Verbs {
        place: permission.place,
        namespace,
        group: permission.group,
        resource: permission.resource,
        verbs,
    }))
}

fn review(namespace: &str, permission: &Permission, verb: &str) -> SelfSubjectAccessReview {
    let (resource, subresource) = match permission.resource.split_once('/') {
        Some((resource, subresource)) => (resource, Some(subresource)),
        None => (permission.resource, None),
    };
    SelfSubjectAccessReview {
        spec: SelfSubjectAccessReviewSpec {
            resource_attributes: Some(ResourceAttributes {
                namespace: Some(namespace.to_owned()),
                group: Some(permission.group.to_owned()),
                resource: Some(resource.to_owned()),
                subresource: subresource.map(str::to_owned),
                verb: Some(verb.to_owned()),
                ..ResourceAttributes::default()
            }),
            ..SelfSubjectAccessReviewSpec::default()
        },
        ..SelfSubjectAccessReview::default()
    }
}

#[cfg(test)]
mod tests;
