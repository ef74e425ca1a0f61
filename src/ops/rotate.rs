//! Requests a rotation, and follows it to its end.

use k8s_openapi::NamespaceResourceScope;
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, Client, Resource, ResourceExt};
use serde_json::{Value, json};

use super::Result;
use super::cluster::{Cluster, TIMEOUT};
use super::site::Site;
use super::wait::{Wait, Waiter, milestone, of_status};
use crate::conditions::{STALLED, is_true};
use crate::context::Context;
use crate::crd::NodePool;
use crate::crd::{ControlPlane, ControlPlaneStatus, RolloutPhase, RotationPhase, RotationStatus};
use crate::kube_ext::call::send;
use crate::machine::keys;
use crate::objects::names::ANNOTATION_APPROVE;
use crate::report::diagnosis::rollout_step;
use crate::report::view::rotation_step;

pub(crate) struct Request<'a> {
    pub context: &'a Context,
    pub namespace: &'a str,
    pub name: &'a str,
    /// What to merge into `spec.certificates`.
    pub certificates: Value,
    pub has_agreed: bool,
}

/// Where the ControlPlane is.
pub(crate) enum Place<'a> {
    Seed(Client),
    /// In its own cluster, whose kubeconfig changes on the way.
    Itself(&'a Site, Box<Cluster<'a>>),
}

/// What ends a wait.
enum Turn {
    Phase(RotationPhase),
    Question(Question),
    Refused(String),
    Done,
}

/// The rotation's own, or that of one of its rollouts.
struct Question {
    text: String,
    hash: String,
    /// `None`: the ControlPlane asks.
    pool: Option<String>,
}

pub(crate) async fn rotate(mut place: Place<'_>, request: &Request<'_>) -> Result<()> {
    let name = request.name;
    let before = place
        .wait(request, async |api| Ok(api.get(name).await?))
        .await?;
    let status = before.status.clone().unwrap_or_default();
    if status.self_hosted == Some(true) && matches!(place, Place::Seed(_)) {
        return Err(format!("{name} manages itself; give its manifest as -f, so that its kubeconfig and keys.age get the new keys").into());
    }
    let mut unchanged = Some(version(&status));
    if under_way(&status).is_some_and(|it| it.phase > RotationPhase::Pending) {
        request
            .context
            .say(name, "a rotation is under way; following that");
        unchanged = None;
    } else {
        place
            .merge::<ControlPlane>(
                request,
                name,
                json!({"spec": {"certificates": request.certificates}}),
            )
            .await?;
    }
    let (mut phase, mut approved) = (None, Vec::new());
    loop {
        let next = async |api: Api<ControlPlane>| {
            let object = api.get(name).await?;
            let pools = Api::namespaced(api.into_client(), request.namespace)
                .list(&ListParams::default())
                .await?;
            let question = questions(&object, &pools.items)
                .into_iter()
                .find(|it| !approved.contains(&it.hash));
            turn(&object, unchanged, phase, question).map_err(|wait| {
                wait.at((
                    milestone(&object),
                    Vec::from_iter(pools.iter().map(milestone)),
                ))
            })
        };
        let turn = place.wait(request, next).await?;
        place.save_keys().await?;
        match turn {
            Turn::Phase(next) => {
                request.context.say(name, rotation_step(next));
                phase = Some(next);
            }
            Turn::Question(question) => {
                place.ask(request, &question).await?;
                approved.push(question.hash);
            }
            Turn::Refused(why) => {
                let old = before.spec.certificates.unwrap_or_default();
                let rotation = old
                    .rotation
                    .map(|it| json!({"after": it.after, "keys": it.keys}));
                let old = json!({"rotation": rotation, "extendCAsAfter": old.extend_cas_after});
                place
                    .merge::<ControlPlane>(request, name, json!({"spec": {"certificates": old}}))
                    .await?;
                return Err(format!("nothing was changed: {why}").into());
            }
            Turn::Done => return Ok(()),
        }
    }
}

/// `unchanged` is the version of the keys before the request.
fn turn(
    object: &ControlPlane,
    unchanged: Option<i64>,
    phase: Option<RotationPhase>,
    question: Option<Question>,
) -> Result<Turn, Wait> {
    let status = of_status(object, |status| {
        (under_way(status).is_some() || Some(version(status)) != unchanged).then(|| status.clone())
    })?;
    let Some(rotation) = under_way(&status) else {
        return Ok(Turn::Done);
    };
    let awaited = Wait::Because(rollout_step(&status).unwrap_or_else(|| rotation.message.clone()));
    match question {
        _ if rotation.phase == RotationPhase::Refused => {
            Ok(Turn::Refused(rotation.message.clone()))
        }
        _ if phase != Some(rotation.phase) => Ok(Turn::Phase(rotation.phase)),
        Some(question) => Ok(Turn::Question(question)),
        None => of_status(object, |_| {
            (!is_true(&status.conditions, STALLED)).then_some(())
        })
        .and(Err(awaited)),
    }
}

/// A change that has failed is not tried again from here.
fn questions(object: &ControlPlane, pools: &[NodePool]) -> Vec<Question> {
    let asks = |phase, failure: &Option<String>| {
        phase == RolloutPhase::AwaitingApproval && failure.is_none()
    };
    let question = |text: Option<&String>, hash: &String, pool| {
        let text = text?.split("; approve with").next()?.to_owned();
        let hash = hash.clone();
        Some(Question { text, hash, pool })
    };
    let status = object.status.as_ref();
    let own = status
        .and_then(under_way)
        .and_then(|it| question(Some(&it.message), it.hash.as_ref()?, None));
    let of_servers = status.and_then(|status| {
        let rollout = status.rollout.as_ref()?;
        let plan = rollout
            .plan
            .as_ref()
            .filter(|plan| asks(rollout.phase, &plan.failure))?;
        question(rollout.message.as_ref(), &plan.hash, None)
    });
    let pools = pools
        .iter()
        .filter(|pool| pool.spec.control_plane_ref.name == object.name_any());
    let of_workers = pools.filter_map(|pool| {
        let rollout = pool.status.as_ref()?.rollout.as_ref()?;
        let plan = rollout
            .plan
            .as_ref()
            .filter(|plan| asks(rollout.phase, &plan.failure))?;
        question(rollout.message.as_ref(), &plan.hash, Some(pool.name_any()))
    });
    of_servers
        .into_iter()
        .chain(of_workers)
        .chain(own)
        .collect()
}

pub(crate) fn under_way(status: &ControlPlaneStatus) -> Option<&RotationStatus> {
    status.certificates.as_ref()?.rotation.as_ref()
}

/// A number that grows with every step that its machines have made.
pub(crate) fn version(status: &ControlPlaneStatus) -> i64 {
    let steps = status.published.as_ref().and_then(|it| it.keys.as_ref());
    steps.map_or(0, keys::version)
}

impl Place<'_> {
    async fn wait<T>(
        &self,
        request: &Request<'_>,
        step: impl AsyncFn(Api<ControlPlane>) -> Result<T, Wait>,
    ) -> Result<T, String> {
        let step = async |client| step(Api::namespaced(client, request.namespace)).await;
        match self {
            Self::Seed(client) => {
                Waiter::new(request.context, request.name, TIMEOUT)
                    .diagnosing(client, request.namespace, request.name)
                    .until(async || step(client.clone()).await)
                    .await
            }
            Self::Itself(_, cluster) => cluster.wait(request.name, step).await,
        }
    }

    async fn ask(&self, request: &Request<'_>, question: &Question) -> Result<(), String> {
        let name = question.pool.as_deref().unwrap_or(request.name);
        request.context.say(name, &question.text);
        request
            .context
            .confirm(
                &format!("Go on with the rotation of {}?", request.name),
                request.has_agreed,
            )
            .map_err(|why| format!("{why}. The rotation waits; run the same command to go on"))?;
        let approval = json!({"metadata": {"annotations": {ANNOTATION_APPROVE: question.hash}}});
        match question.pool {
            Some(_) => self.merge::<NodePool>(request, name, approval).await,
            None => self.merge::<ControlPlane>(request, name, approval).await,
        }
    }

    async fn merge<K>(&self, request: &Request<'_>, name: &str, patch: Value) -> Result<(), String>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone,
    {
        let (params, patch) = (PatchParams::default(), Patch::Merge(patch));
        let merge = async |api: Api<ControlPlane>| {
            let api = Api::<K>::namespaced(api.into_client(), request.namespace);
            match send(&api, |to| to.patch(name, &params, &patch)).await {
                Err(kube::Error::Api(status)) if matches!(status.code, 403 | 422) => {
                    Err(Wait::Failed(status.message))
                }
                other => Ok(other?),
            }
        };
        self.wait(request, merge).await
    }

    /// Brings the state directory up to date, and goes on with its new kubeconfig.
    async fn save_keys(&mut self) -> Result<()> {
        if let Self::Itself(site, cluster) = self {
            let save = async |client| {
                site.state
                    .refresh(&client, site.name(), site.namespace())
                    .await
            };
            cluster.wait(site.name(), save).await?;
            **cluster = site.connect().await?.1;
        }
        Ok(())
    }
}
