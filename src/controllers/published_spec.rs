//! Keeps the spec that was last published, with the contents that it refers to, in a Secret of its object.
//!
//! While the spec in the object is wrong, the operator goes on with this one, so that a typo stops no probe, repair or
//! renewal. During a rollout the Secret also has the previous spec, which machines still run. A machine that boots before the
//! plan is approved gets that one.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::core::object::HasSpec;
use kube::{Resource, ResourceExt};
use seedbed_clients::kube_ext::owner::{controller_reference, is_controlled_by};
use seedbed_core::crd::{
    ControlPlane, ControlPlaneSpec, ControlPlaneStatus, MachineStatus, NodePool, PublishedVersions,
    Rollout, RolloutApproval, RolloutPhase, RolloutStatus, RolloutStrategy,
};
use seedbed_core::domain::{Problem, ProblemReason};
use seedbed_core::json_text;
use seedbed_core::objects::names;
use seedbed_core::objects::secrets::{in_place, owned_secret};
use seedbed_core::pki::state::SecretData;
use seedbed_core::resolve::fields::{Content, ContentKind, ContentRef, ReferencedData};
use seedbed_core::rollout::approved;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::context::Context;
use super::error::Error;
use super::owned_secrets::{OwnedSecrets, owner_reference};

/// Key of the spec that machine configs were last rendered from.
const PUBLISHED: &str = "published";
/// Key of the last spec that all machines ran. Only there during a rollout.
const PREVIOUS: &str = "previous";
/// The API server's limit on the data of a Secret.
const SECRET_BYTES: usize = 1 << 20;

/// The inputs of an object's machine configs, apart from keys and certificates. Stored as JSON.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Snapshot<S> {
    generation: Option<i64>,
    pub spec: S,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    contents: Vec<ReferencedKey>,
    /// The versions that machines got. During an upgrade they are not those of the spec.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub versions: Option<PublishedVersions>,
    /// For a NodePool: its ControlPlane, whose settings the workers inherit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub control_plane: Option<Box<Snapshot<ControlPlaneSpec>>>,
}

/// A key of a Secret or ConfigMap, with its value.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct ReferencedKey {
    is_secret: bool,
    name: String,
    key: String,
    value: ByteString,
}

impl<S> Snapshot<S> {
    /// The `spec` of this object, with the `contents` that it refers to.
    pub fn new(object: &impl Resource, spec: S, contents: &ReferencedData) -> Self {
        let found = |(reference, content): (&ContentRef, &Content)| match content {
            Content::Found(value) => Some(ReferencedKey {
                is_secret: reference.kind == ContentKind::Secret,
                name: reference.name.clone(),
                key: reference.key.clone(),
                value: ByteString(value.to_vec()),
            }),
            Content::Refused(_) => None,
        };
        Self {
            generation: object.meta().generation,
            spec,
            contents: contents.iter().filter_map(found).collect(),
            versions: None,
            control_plane: None,
        }
    }

    /// The object with this spec, and the contents that it refers to. It has the generation of that spec too, because
    /// rollouts tell by it whether somebody has asked for a change.
    pub fn restore<K>(self, object: &K) -> (K, ReferencedData)
    where
        K: Resource + HasSpec<Spec = S> + Clone,
    {
        let mut restored = object.clone();
        *restored.spec_mut() = self.spec;
        restored.meta_mut().generation = self.generation;
        let content = |found: ReferencedKey| {
            let reference = ContentRef {
                kind: match found.is_secret {
                    true => ContentKind::Secret,
                    false => ContentKind::ConfigMap,
                },
                name: found.name,
                key: found.key,
            };
            (reference, Content::Found(Zeroizing::new(found.value.0)))
        };
        (restored, self.contents.into_iter().map(content).collect())
    }
}

/// A spec that the operator does not follow. It goes on with the last published one.
#[derive(Debug)]
pub struct Refused {
    /// Generation of the wrong spec, which the status is about.
    pub generation: Option<i64>,
    pub problems: Vec<Problem>,
}

/// Whether a plan has stalled on the spec. Others, such as a lost CA, would stall the last published spec just the same.
pub fn is_about_the_spec(problems: &[Problem]) -> bool {
    problems.iter().all(|problem| match problem.reason {
        ProblemReason::InvalidSpec
        | ProblemReason::NotYetSupported
        | ProblemReason::UnreachableRelease => true,
        ProblemReason::MissingInput | ProblemReason::FoundingHalted => false,
    })
}

/// How far machines are with what was last published, according to the status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Uptake {
    /// Seedbed changes no running machine.
    OnBoot,
    /// All machines run it.
    Complete,
    /// All machines run it, but the status is about an earlier generation.
    Unobserved,
    /// Some machines have yet to get it.
    Partial,
    /// The same, and the plan is not approved. Has the revision that each machine runs, where that is known.
    Unapproved(BTreeMap<String, String>),
}

/// What [`Uptake`] needs to know of a plan with machines.
struct PendingPlan<'a> {
    phase: RolloutPhase,
    hash: &'a str,
    /// It needs approval for another reason than `approval: Manual`.
    is_risky: bool,
}

impl Uptake {
    /// For the machines of a ControlPlane, according to its stored status.
    pub fn of_control_plane(object: &ControlPlane) -> Self {
        Self::by_status(object, object.status.as_ref())
    }

    /// The same according to this `status`.
    pub fn by_status(object: &ControlPlane, status: Option<&ControlPlaneStatus>) -> Self {
        let mut record = status.and_then(|status| status.rollout.clone());
        // A machine that replaces another must not boot with a change that has yet to soak.
        let awaits_leader = status.is_some_and(|status| {
            status
                .wave
                .as_ref()
                .is_some_and(|wave| wave.waiting.is_some())
        });
        let waits = |record: &&mut RolloutStatus| {
            awaits_leader
                && matches!(
                    record.phase,
                    RolloutPhase::AwaitingWindow | RolloutPhase::Held
                )
        };
        if let Some(record) = record.as_mut().filter(waits) {
            record.phase = RolloutPhase::AwaitingApproval;
        }
        Self::of_machines(
            object,
            object.spec.rollout.as_ref(),
            status.and_then(|status| status.observed_generation),
            record.as_ref(),
            status.map_or(&[], |status| &status.machines),
        )
    }

    /// For the machines of a ControlPlane or an EtcdCluster.
    pub fn of_machines(
        object: &impl ResourceExt,
        spec: Option<&Rollout>,
        observed_generation: Option<i64>,
        record: Option<&RolloutStatus>,
        rows: &[MachineStatus],
    ) -> Self {
        let plan = record.and_then(|record| {
            let plan = record.plan.as_ref()?;
            (!plan.machines.is_empty()).then(|| PendingPlan {
                phase: record.phase,
                hash: &plan.hash,
                is_risky: plan.taken_back.is_some() || plan.without_spare.is_some(),
            })
        });
        let running = |row: &MachineStatus| Some((row.name.clone(), row.running_revision.clone()?));
        let policy = spec.map_or((None, None), |spec| (spec.strategy, spec.approval));
        let running = rows.iter().filter_map(running);
        Self::new(object, policy, observed_generation, plan, running)
    }

    /// For the workers of a pool. Their Nodes say what they run.
    pub fn of_workers(pool: &NodePool) -> Self {
        let status = pool.status.as_ref();
        let record = status.and_then(|status| status.rollout.as_ref());
        let plan = record.and_then(|record| {
            let plan = record.plan.as_ref()?;
            Some(PendingPlan {
                phase: record.phase,
                hash: &plan.hash,
                is_risky: plan.taken_back.is_some(),
            })
        });
        let spec = pool.spec.rollout.as_ref();
        let policy = spec.map_or((None, None), |spec| (spec.strategy, spec.approval));
        let observed_generation = status.and_then(|status| status.observed_generation);
        Self::new(pool, policy, observed_generation, plan, std::iter::empty())
    }

    fn new(
        object: &impl ResourceExt,
        (strategy, approval): (Option<RolloutStrategy>, Option<RolloutApproval>),
        observed_generation: Option<i64>,
        plan: Option<PendingPlan<'_>>,
        running: impl Iterator<Item = (String, String)>,
    ) -> Self {
        if strategy.unwrap_or_default() == RolloutStrategy::OnBoot {
            return Self::OnBoot;
        }
        let Some(plan) = plan else {
            return match observed_generation < object.meta().generation {
                true => Self::Unobserved,
                false => Self::Complete,
            };
        };
        let needs_approval = match plan.phase {
            RolloutPhase::AwaitingApproval | RolloutPhase::Failed => true,
            // A lost machine holds the plan, just when its spare is about to boot.
            RolloutPhase::Held => plan.is_risky || approval == Some(RolloutApproval::Manual),
            RolloutPhase::Idle | RolloutPhase::AwaitingWindow | RolloutPhase::Rolling => false,
        };
        match needs_approval && approved(object).as_deref() != Some(plan.hash) {
            true => Self::Unapproved(running.collect()),
            false => Self::Partial,
        }
    }
}

/// The spec that machines run while a plan awaits approval, resolved.
pub struct Previous<T> {
    pub resolved: T,
    /// The revision that each machine runs, where that is known.
    running: BTreeMap<String, String>,
}

impl<T> Previous<T> {
    /// Whether a machine boots from its config of the previous spec, which has this `revision`. It keeps that config until it
    /// is seen to run it, because a machine is labelled with the revision that is published when it joins.
    pub fn is_for(
        &self,
        machine: &str,
        has_booted: bool,
        config: Option<&Secret>,
        revision: &str,
    ) -> bool {
        let published =
            config.and_then(|found| found.annotations().get(names::ANNOTATION_REVISION));
        let is_it = |known: Option<&String>| known.is_some_and(|known| known == revision);
        !has_booted || (is_it(published) && !is_it(self.running.get(machine)))
    }
}

/// The Secret with the published spec of an object, as it was read.
pub struct PublishedSpec<'a, K> {
    object: &'a K,
    stored: Option<&'a Secret>,
}

impl<'a, K> PublishedSpec<'a, K>
where
    K: Resource<DynamicType = ()> + HasSpec<Spec: DeserializeOwned>,
{
    /// Finds it among the `secrets` of the object.
    pub fn of(object: &'a K, secrets: &'a BTreeMap<String, Secret>) -> Self {
        let stored = secrets.get(&names::published_spec(&K::kind(&()), &object.name_any()));
        let stored = stored.filter(|found| is_controlled_by(&found.metadata, object));
        Self { object, stored }
    }

    /// The spec that was last published. `None`: there is none yet, or it was too large to keep.
    pub fn last(&self) -> Option<Snapshot<K::Spec>> {
        json_text::from_slice(&self.value(PUBLISHED)?.0).ok()
    }

    /// The spec for machines that boot now, if that is not the current one. `None` also if `resolve` refuses it.
    pub fn previous<T>(
        &self,
        uptake: &Uptake,
        resolve: impl FnOnce(Snapshot<K::Spec>) -> Option<T>,
    ) -> Option<Previous<T>> {
        let Uptake::Unapproved(running) = uptake else {
            return None;
        };
        let snapshot = json_text::from_slice(&self.value(PREVIOUS)?.0).ok()?;
        Some(Previous {
            resolved: resolve(snapshot)?,
            running: running.clone(),
        })
    }

    /// Whether the spec has changed since all machines were up to date, once the Secret is as `desired`. If it is too large to
    /// keep, it may have.
    pub fn has_changed(&self, desired: Option<&Secret>) -> bool {
        let data = desired
            .or(self.stored)
            .and_then(|secret| secret.data.as_ref());
        data.is_none_or(|data| data.contains_key(PREVIOUS))
    }

    /// The Secret to write once `snapshot` is published, and the stored one. `None`: it is up to date.
    pub fn update(
        &self,
        snapshot: &Snapshot<impl Serialize>,
        uptake: &Uptake,
        labels: BTreeMap<String, String>,
    ) -> Option<(Secret, Option<Secret>)> {
        let published = ByteString(serde_json::to_vec(snapshot).ok()?);
        let (last, previous) = (self.value(PUBLISHED), self.value(PREVIOUS));
        let is_new = last != Some(&published);
        let previous = match (uptake, is_new) {
            (Uptake::OnBoot, _) | (Uptake::Complete, false) => None,
            (Uptake::Complete | Uptake::Unobserved, true) => last,
            (Uptake::Partial | Uptake::Unapproved(_), true) => previous.or(last),
            (Uptake::Unobserved | Uptake::Partial | Uptake::Unapproved(_), false) => previous,
        };
        // What does not fit is left out. An outdated spec would take machines back.
        let mut left = SECRET_BYTES;
        let entries = [(PUBLISHED, Some(published)), (PREVIOUS, previous.cloned())];
        let entries = entries.into_iter().map_while(|(key, value)| {
            let value = value?;
            left = left.checked_sub(value.0.len())?;
            Some((key.to_owned(), value))
        });
        let data: SecretData = entries.collect();
        let name = names::published_spec(&K::kind(&()), &self.object.name_any());
        let (namespace, owner) = (self.object.namespace()?, controller_reference(self.object)?);
        let mut desired = owned_secret(&namespace, name, labels, &owner, data);
        desired.data.take_if(|data| data.is_empty());
        let is_stored = self.stored.is_some_and(|stored| in_place(stored, &desired));
        (!is_stored).then(|| (desired, self.stored.cloned()))
    }

    fn value(&self, key: &str) -> Option<&'a ByteString> {
        self.stored?.data.as_ref()?.get(key)
    }
}

/// Writes the result of [`PublishedSpec::update`], and adds it to the `secrets` of the object.
pub async fn store<K: Resource<DynamicType = ()>>(
    object: &K,
    update: Option<(Secret, Option<Secret>)>,
    secrets: &mut BTreeMap<String, Secret>,
    context: &Context,
) -> Result<(), Error> {
    let Some((desired, stored)) = update else {
        return Ok(());
    };
    let owned = OwnedSecrets {
        api: context.api(object),
        owner: &owner_reference(object)?,
    };
    match owned.create_or_replace(desired, stored).await {
        Ok(written) => drop(secrets.insert(written.name_any(), written)),
        // The cluster runs without it, so whoever has taken the name must not stall it.
        Err(error @ (Error::Occupied { .. } | Error::LeftOver { .. })) => {
            tracing::warn!(%error, "the published spec cannot be kept");
        }
        Err(error) => return Err(error),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use seedbed_core::crd::ControlPlane;
    use serde_json::json;

    use super::*;
    use crate::minimal;

    fn object(generation: i64) -> ControlPlane {
        let metadata = json!({"uid": "u", "namespace": "clusters", "generation": generation});
        minimal::control_plane(json!({ "metadata": metadata }))
    }

    fn password(bytes: usize) -> ReferencedData {
        let reference = ContentRef {
            kind: ContentKind::Secret,
            name: "login".to_owned(),
            key: "password".to_owned(),
        };
        [(reference, Content::Found(vec![b'x'; bytes].into()))].into()
    }

    /// Publishes a generation, and returns the generations of the last and the previous spec.
    fn publish(
        secrets: &mut BTreeMap<String, Secret>,
        generation: i64,
        uptake: &Uptake,
        contents: &ReferencedData,
    ) -> [Option<i64>; 2] {
        let object = object(generation);
        let snapshot = Snapshot::new(&object, &object.spec, contents);
        let update = PublishedSpec::of(&object, secrets).update(&snapshot, uptake, BTreeMap::new());
        secrets.extend(update.map(|(secret, _)| (secret.name_any(), secret)));
        let stored = PublishedSpec::of(&object, secrets);
        let previous = stored.previous(&Uptake::Unapproved(BTreeMap::new()), |old| old.generation);
        [
            stored.last().and_then(|last| last.generation),
            previous.map(|previous| previous.resolved),
        ]
    }

    #[test]
    fn the_previous_spec_is_the_last_that_all_machines_ran() {
        let mut secrets = BTreeMap::new();
        for (generation, uptake, expected) in [
            (1, Uptake::Unobserved, [Some(1), None]),
            (2, Uptake::Unobserved, [Some(2), Some(1)]),
            (3, Uptake::Partial, [Some(3), Some(1)]),
            (3, Uptake::Partial, [Some(3), Some(1)]),
            (3, Uptake::Complete, [Some(3), None]),
            (4, Uptake::OnBoot, [Some(4), None]),
        ] {
            let kept = publish(&mut secrets, generation, &uptake, &password(8));
            assert_eq!(kept, expected, "{generation} {uptake:?}");
        }
    }

    #[test]
    fn a_spec_that_is_too_large_to_keep_leaves_no_older_one() {
        let mut secrets = BTreeMap::new();
        let mut with = |generation, bytes| {
            publish(&mut secrets, generation, &Uptake::Partial, &password(bytes))
        };
        assert_eq!(with(1, 500_000), [Some(1), None]);
        assert_eq!(with(2, 500_000), [Some(2), None]);
        assert_eq!(with(3, 1_000_000), [None, None]);
    }

    #[test]
    fn only_the_objects_own_secret_is_believed() {
        let mut secrets = BTreeMap::new();
        publish(&mut secrets, 1, &Uptake::OnBoot, &password(8));
        let mut namesake = object(2);
        let last = PublishedSpec::of(&namesake, &secrets).last().unwrap();
        let (restored, contents) = last.restore(&namesake);
        assert_eq!(restored, object(1));
        assert_eq!(format!("{contents:?}"), format!("{:?}", password(8)));
        namesake.metadata.uid = Some("other".to_owned());
        assert!(PublishedSpec::of(&namesake, &secrets).last().is_none());
    }
}
