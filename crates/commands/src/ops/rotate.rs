//! Requests a rotation, and follows it to its end.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, Client, Resource, ResourceExt};
use seedbed_clients::kube_ext::call::send;
use seedbed_core::conditions::{STALLED, is_true};
use seedbed_core::crd::{
    ControlPlane, ControlPlaneStatus, EtcdCluster, NodePool, RolloutPhase, RotationKey,
    RotationPhase, RotationStatus,
};
use seedbed_core::domain::rfc3339;
use seedbed_core::machine::keys;
use seedbed_core::objects::names::{ANNOTATION_APPROVE, ANNOTATION_BACKUP_REQUESTED};
use seedbed_core::pki::rotation::{Record, secret};
use seedbed_core::rollout::question_in;
use seedbed_diagnosis::joined;
use seedbed_diagnosis::view::rotation_step;
use seedbed_diagnosis::{Shell, rollout_step};
use serde_json::{Value, json};

use super::Result;
use super::cluster::{Cluster, TIMEOUT};
use super::site::Site;
use super::state::recipients;
use super::wait::{Wait, Waiter, milestone, of_status};
use crate::context::Context;

pub(crate) struct Request<'a> {
    pub context: &'a Context,
    pub namespace: &'a str,
    pub name: &'a str,
    pub wanted: Wanted<'a>,
    pub has_agreed: bool,
}

#[derive(Clone, Copy)]
pub(crate) enum Wanted<'a> {
    /// Empty: all that the cluster has.
    Keys(&'a [RotationKey]),
    Extension,
}

impl Wanted<'_> {
    /// What to merge into `spec.certificates`. It always has `keys`, or those of an earlier request would stay.
    pub(crate) fn certificates(self, now: Timestamp) -> Value {
        match self {
            Self::Extension => json!({"extendCAsAfter": rfc3339(now)}),
            Self::Keys(keys) => {
                json!({"rotation": {"after": rfc3339(now), "keys": (!keys.is_empty()).then_some(keys)}})
            }
        }
    }

    /// Whether a rotation that is under way does all of this.
    fn is_covered_by(self, rotation: &RotationStatus, object: &ControlPlane) -> bool {
        let asked = object
            .spec
            .certificates
            .as_ref()
            .and_then(|it| it.rotation.as_ref());
        match self {
            _ if rotation.phase == RotationPhase::Extending => matches!(self, Self::Extension),
            Self::Extension => false,
            // Encryption begins with a rotation of its own.
            Self::Keys([]) => {
                let has_all = RotationKey::ALL
                    .iter()
                    .all(|key| rotation.keys.contains(key));
                has_all
                    || (asked.is_some_and(|it| it.keys.is_none())
                        && rotation.keys.contains(&RotationKey::ClusterCa))
            }
            Self::Keys(keys) => keys.iter().all(|key| rotation.keys.contains(key)),
        }
    }
}

pub(crate) struct Rotated {
    pub keys: BTreeSet<RotationKey>,
    /// The backup that was taken at the end.
    pub backup: Option<String>,
}

/// Where the ControlPlane is.
pub(crate) enum Place<'a> {
    Seed(Client),
    /// In its own cluster, whose kubeconfig changes on the way.
    Itself(&'a Site, Box<Cluster<'a>>),
}

/// What ends a wait.
enum Turn {
    Phase(RotationPhase, Vec<RotationKey>),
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

pub(crate) async fn rotate(mut place: Place<'_>, request: &Request<'_>) -> Result<Rotated> {
    let name = request.name;
    let read = async |place: &Place<'_>| {
        place
            .wait(request, async |api| Ok(api.get(name).await?))
            .await
    };
    let mut before = read(&place).await?;
    let status = before.status.clone().unwrap_or_default();
    if status.self_hosted == Some(true) && matches!(place, Place::Seed(_)) {
        return Err(format!("{name} manages itself; give its manifest as -f, so that its kubeconfig and keys.age get the new keys").into());
    }
    place.check_recipients(request, &before)?;
    if let Some(rotation) = under_way(&status).filter(|it| it.phase > RotationPhase::Pending) {
        let is_same = request.wanted.is_covered_by(rotation, &before)
            && !place.is_cleaning(request, &before, rotation).await?;
        let keys = joined(rotation.keys.iter().map(|key| key.as_str())).unwrap_or_default();
        request.context.say(
            name,
            &match is_same {
                true => format!("this is under way for {keys}; following it"),
                false => format!(
                    "other work is under way for {keys}; your request follows once that has ended"
                ),
            },
        );
        let keys = follow(&mut place, request, &before, None).await?;
        if is_same {
            return place.end(request, keys).await;
        }
        // Only keys from before the time in a request are replaced, and that has whole seconds.
        tokio::time::sleep(Duration::from_secs(1)).await;
        before = read(&place).await?;
    }
    let certificates = request.wanted.certificates(request.context.clock.now());
    let patch = json!({"spec": {"certificates": certificates}});
    place.merge::<ControlPlane>(request, name, patch).await?;
    let unchanged = before.status.as_ref().map_or(0, version);
    let keys = follow(&mut place, request, &before, Some(unchanged)).await?;
    place.end(request, keys).await
}

/// Returns the keys that the rotation was about. `unchanged` is their version `before` a request of this command.
async fn follow(
    place: &mut Place<'_>,
    request: &Request<'_>,
    before: &ControlPlane,
    unchanged: Option<i64>,
) -> Result<BTreeSet<RotationKey>> {
    let (name, mut keys) = (request.name, BTreeSet::new());
    let (mut phase, mut approved) = (None, Vec::new());
    loop {
        let next = async |api: Api<ControlPlane>| {
            let object = api.get(name).await?;
            if recipients(&object) != recipients(before) {
                let why = "somebody has changed spec.backup.recipients meanwhile; check that, and run the same command again";
                return Err(Wait::Failed(why.to_owned()));
            }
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
            Turn::Phase(next, its_keys) => {
                keys.extend(its_keys);
                request.context.say(name, rotation_step(next));
                phase = Some(next);
            }
            Turn::Question(question) => {
                place.ask(request, &question).await?;
                approved.push(question.hash);
            }
            Turn::Refused(why) => {
                let old = before.spec.certificates.clone().unwrap_or_default();
                let rotation = old
                    .rotation
                    .map(|it| json!({"after": it.after, "keys": it.keys}));
                let old = json!({"rotation": rotation, "extendCAsAfter": old.extend_cas_after});
                place
                    .merge::<ControlPlane>(request, name, json!({"spec": {"certificates": old}}))
                    .await?;
                return Err(format!("nothing was changed: {why}").into());
            }
            Turn::Done => return Ok(keys),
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
        _ if phase != Some(rotation.phase) => {
            Ok(Turn::Phase(rotation.phase, rotation.keys.clone()))
        }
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
        let text = question_in(text?).to_owned();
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

    /// Shows who is going to be able to read the new keys. This command does not apply the manifest, so that has to agree.
    fn check_recipients(&self, request: &Request<'_>, stored: &ControlPlane) -> Result<()> {
        let Self::Itself(site, _) = self else {
            for key in recipients(stored) {
                request.context.say(
                    request.name,
                    &format!("its backups are encrypted for {key}"),
                );
            }
            return Ok(());
        };
        if recipients(site.object()) != recipients(stored) {
            let up = Shell::without_api(&site.flags).up().unwrap_or_default();
            return Err(format!(
                "nothing was changed: spec.backup.recipients in the manifest is not the cluster's list, for which the new keys would \
                 be encrypted. Update the manifest, or apply it first: {up}"
            )
            .into());
        }
        site.state.lock()?;
        site.state
            .add_recipients(request.context, &[], &site.manifest)?;
        let has_own = site.state.show_recipients(request.context, stored)?;
        let question = "Encrypt the new keys for these recipients?";
        Ok(request
            .context
            .confirm_in_terminal(question, request.has_agreed || !has_own)?)
    }

    /// Whether the operator only removes traces of old keys from restored data. Its status is the same as at the end of a rotation.
    async fn is_cleaning(
        &self,
        request: &Request<'_>,
        object: &ControlPlane,
        rotation: &RotationStatus,
    ) -> Result<bool, String> {
        let name = request.name;
        let key = rotation
            .keys
            .first()
            .filter(|_| rotation.phase == RotationPhase::Retiring);
        let Some((key, etcd)) = key.zip(object.spec.etcd_cluster(name)) else {
            return Ok(false);
        };
        let read = async |api: Api<ControlPlane>| {
            let client = api.into_client();
            let etcd = Api::<EtcdCluster>::namespaced(client.clone(), request.namespace)
                .get(etcd)
                .await?;
            let stored = Api::<Secret>::namespaced(client, request.namespace)
                .get(&secret(*key).name(name))
                .await;
            let cleaned = match stored {
                // A new rotation does no harm.
                Err(kube::Error::Api(status)) if status.code == 403 => return Ok(true),
                stored => stored?.data.and_then(|data| Record::read(&data)?.cleaned),
            };
            Ok(cleaned.is_some() && cleaned != etcd.status.and_then(|status| status.cluster_id))
        };
        self.wait(request, read).await
    }

    /// Waits for the backup that the operator has requested at the end.
    async fn end(&self, request: &Request<'_>, keys: BTreeSet<RotationKey>) -> Result<Rotated> {
        let taken = async |api: Api<ControlPlane>| {
            let spec = api.get(request.name).await?.spec;
            if spec.backups().is_none() {
                return Ok(None);
            }
            let api = Api::<EtcdCluster>::namespaced(api.into_client(), request.namespace);
            let etcd = api.get(request.name).await?;
            let row = etcd
                .status
                .as_ref()
                .and_then(|status| status.backup.clone());
            let row = row.filter(|row| {
                row.request.as_ref() == etcd.annotations().get(ANNOTATION_BACKUP_REQUESTED)
            });
            row.map(Some)
                .ok_or_else(|| Wait::For("a backup with the new keys".to_owned()))
        };
        let row = self.wait(request, taken).await?.unwrap_or_default();
        if let Some(why) = &row.failure {
            let text = format!(
                "warning: the last backup has failed: {why}; solve that, and run seedbed backup now"
            );
            request.context.say(request.name, &text);
        }
        let backup = row.last.filter(|_| row.failure.is_none());
        Ok(Rotated { keys, backup })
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
            site.save(cluster).await?;
            **cluster = site.connect().await?.1;
        }
        Ok(())
    }
}
