//! The order of a move, in which at most one operator writes at any time, wherever it is interrupted:
//!
//! 1. Everything is checked, with dry runs of the writes.
//! 2. The target gets the object, held, and its operator confirms that.
//! 3. The source is held, its operator confirms that, and the capsule is read again.
//! 4. The target gets the capsule as the copy from which an operator takes a cluster back. Then its hold is lifted.
//! 5. The source loses its own copy, or an object that GitOps creates again would take the cluster back there.

pub(crate) mod check;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::ResourceExt;
use seedbed_clients::capsule::{Capsule, Owner};
use seedbed_clients::kube_ext::owner::{controller_reference, is_controlled_by};
use seedbed_clients::own_image::HasAgent;
use seedbed_core::conditions::{MACHINE_CONFIGS_PUBLISHED, READY, Reason, is_true};
use seedbed_core::crd::{ControlPlane, EtcdCluster, NodePool};
use seedbed_core::objects::hold::Hold;
use seedbed_core::objects::kept::{self, Kept, Keyed};
use seedbed_core::objects::names::{
    self, ANNOTATION_HOSTED_IN, ANNOTATION_MOVED_TO, ANNOTATION_MOVING,
};
use serde_json::{Value, json};

use self::check::{Place, conditions};
use super::manifest::Manifest;
use super::seed::{Kind, Run, Seed};
use super::{Result, review};

/// The seed that has the cluster.
#[derive(Clone, Copy)]
pub(crate) struct Source<'a> {
    pub seed: &'a Seed,
    /// The user has confirmed that its operator does not run.
    pub is_off: bool,
}

/// Where a capsule is from.
#[derive(Clone, Copy)]
pub(crate) enum Origin<'a> {
    Seed(Source<'a>),
    /// A directory, a backup or the machines, with the manifest that has given it objects.
    Stored(Option<&'a Manifest>),
}

/// A kind that moves with its keys.
trait Movable: Kind + Keyed + HasAgent {
    fn in_capsule(capsule: &Capsule) -> Option<&Self>;
    fn paused(&self) -> Option<bool>;
    fn pause(&mut self);
}

macro_rules! movable {
    ($($kind:ident),+) => {$(
        impl Movable for $kind {
            fn in_capsule(capsule: &Capsule) -> Option<&Self> {
                let Owner::$kind(object) = &capsule.owner else { return None };
                Some(object)
            }

            fn paused(&self) -> Option<bool> {
                self.spec.paused
            }

            fn pause(&mut self) {
                self.spec.paused = Some(true);
            }
        }
    )+};
}

movable!(ControlPlane, EtcdCluster);

/// Gives `target` the cluster. Returns what to tell the user.
pub(crate) async fn transfer(
    capsule: Capsule,
    origin: Origin<'_>,
    target: &Seed,
) -> Result<String> {
    check::is_complete(&capsule)?;
    let name = capsule.owner.metadata().name.clone().unwrap_or_default();
    let transfer = Transfer {
        name,
        capsule,
        target,
    };
    match transfer.capsule.owner {
        Owner::ControlPlane(_) => Box::pin(transfer.run::<ControlPlane>(origin)).await,
        Owner::EtcdCluster(_) => Box::pin(transfer.run::<EtcdCluster>(origin)).await,
    }
}

struct Transfer<'a> {
    name: String,
    capsule: Capsule,
    target: &'a Seed,
}

impl Transfer<'_> {
    async fn run<K: Movable>(mut self, origin: Origin<'_>) -> Result<String> {
        let (name, target) = (self.name.clone(), self.target);
        let found = target.get::<K>(&name).await?;
        let copy = self.copy_of(found.as_ref()).await?;
        let place = self.place(found.as_ref(), copy.as_ref()).await?;
        let source = self.check_origin(origin, found.as_ref(), place).await?;
        let mut said = String::new();
        if place != Place::Arrived {
            self.check(found.as_ref(), place).await?;
            // Only a copy that the operator there has written has its image.
            let is_own = |copy: &Kept| {
                found.as_ref().is_some_and(|it| {
                    it.lacks_agent_image() && it.uid().as_ref() == Some(&copy.summary.uid)
                })
            };
            let usual = copy.filter(is_own).and_then(|it| it.summary.agent_image);
            let held = target
                .context
                .step("hold it in the target", self.hold::<K>(found.is_some()))
                .await?;
            if let Some(source) = source {
                let to = format!("{target}, UID {}", held.uid().unwrap_or_default());
                target
                    .context
                    .step("hold it in the source", source.hold::<K>(&name, &to))
                    .await?;
                self.capsule = source.seed.capsule(&name).await?;
            }
            said = target
                .context
                .step("bring the keys", self.bring(&held, place, usual.as_deref()))
                .await?;
        }
        let is_back = |object: &K| {
            let said = conditions(object);
            if object.paused() == Some(true) || is_true(&said, MACHINE_CONFIGS_PUBLISHED) {
                return Ok(());
            }
            let ready = said.into_iter().find(|one| one.type_ == READY);
            Err(ready.map_or("see that the operator runs".to_owned(), |it| it.message))
        };
        target
            .context
            .step(
                "wait for the target's operator",
                target.until(&name, is_back),
            )
            .await?;
        if let Some(Source { seed, .. }) = source
            && let Some(old) = seed.get::<K>(&name).await?
        {
            seed.delete_copies(&old).await?;
            said += &format!(
                "Its objects in {seed} are held, and still have the keys. Delete them once Git no longer has them.\n"
            );
        }
        let is = if place == Place::Arrived {
            "already"
        } else {
            "now"
        };
        let namespace = &target.namespace;
        Ok(format!(
            "{name} is {is} managed in {target}. See there: seedbed status {name} -n {namespace}\n{said}"
        ))
    }

    /// Returns the seed that has the cluster now, if one does.
    async fn check_origin<'o, K: Movable>(
        &self,
        origin: Origin<'o>,
        found: Option<&K>,
        place: Place,
    ) -> Result<Option<Source<'o>>> {
        match origin {
            Origin::Seed(source) => {
                source.check::<K>(&self.name, found, place).await?;
                return Ok(Some(source));
            }
            // Nothing is written to a cluster that has arrived, so success would be that of an earlier run.
            Origin::Stored(Some(given)) if place == Place::Arrived => {
                let (mut own, name) = (given.clone(), &self.name);
                own.control_planes.retain(|it| it.name_any() == *name);
                own.etcd_clusters.retain(|it| it.name_any() == *name);
                own.node_pools
                    .retain(|it| it.spec.control_plane_ref.name == *name);
                own.set_namespace(&self.target.namespace);
                let differences = Box::pin(review::unapplied(&self.target.client(), &own)).await?;
                if !differences.is_empty() {
                    return Err(format!(
                        "{name} is in {} already, with other values than this manifest has:\n\n{differences}Run this command \
                         with the earlier manifest to finish, and then apply the new one.",
                        self.target
                    )
                    .into());
                }
            }
            Origin::Stored(_) => {}
        }
        Ok(None)
    }

    /// The object as it is to be in the target.
    fn object<K: Movable>(&self) -> Result<K> {
        let object = K::in_capsule(&self.capsule);
        let mut object = object.ok_or("the object has changed its kind")?.clone();
        let hosted = self.capsule.hosted_in.clone();
        let hosted = hosted.map(|namespace| (ANNOTATION_HOSTED_IN.to_owned(), namespace));
        object.annotations_mut().extend(hosted);
        Ok(object)
    }

    fn copy_name(&self) -> String {
        format!("{}-kept-moved", self.name)
    }

    /// The copy of the keys that an object in the target has, or is about to take back.
    async fn copy_of<K: Movable>(&self, found: Option<&K>) -> Result<Option<Kept>> {
        let Some(found) = found else { return Ok(None) };
        let own = found.kept().and_then(|kept| kept.secret_name.clone());
        for name in [self.copy_name()].into_iter().chain(own) {
            let copy = self.target.get::<Secret>(&name).await?;
            if let Some(copy) = copy.filter(|copy| kept::is_held_by(copy, found)) {
                return Ok(Kept::read(&copy));
            }
        }
        Ok(None)
    }

    async fn place<K: Movable>(&self, found: Option<&K>, copy: Option<&Kept>) -> Result<Place> {
        let (capsule, target) = (&self.capsule, self.target);
        let Some(found) = found else {
            return Ok(Place::Free);
        };
        let authorities = &capsule.summary.authorities;
        // An earlier run has brought it, and the operator has yet to take it back.
        let mut is_same = copy.is_some_and(|copy| {
            copy.summary.uid.is_empty() && copy.summary.authorities == *authorities
        });
        if let Some(name) = authorities.keys().next()
            && let Some(ca) = target.get::<Secret>(name).await?
            && let Some(identity) = kept::identity(&ca)
            && capsule.secret(name).and_then(kept::identity) == Some(identity)
        {
            // The CA alone does not tell: the user may have brought it for a new founding.
            let ledger = target
                .get::<ConfigMap>(&names::etcd_ledger(&self.name))
                .await?;
            let is_back = found.kept().is_some_and(|kept| kept.taken_back.is_some());
            is_same |= is_back
                || found.has_run()
                || ledger.is_some_and(|it| check::has_founding(&it, capsule));
        }
        let place = check::place(found, found.paused(), is_same);
        Ok(place.map_err(|why| self.refusal::<K>(&self.name, &why))?)
    }

    fn refusal<K: Kind>(&self, name: &str, why: &str) -> String {
        format!("{} {name} in {} {why}", K::kind(&()), self.target)
    }

    /// Refuses an object with a name that is needed, unless `owner` has it.
    async fn is_free<K: Kind>(&self, name: &str, owner: Option<&impl Kind>) -> Result<()> {
        let is_its = |found: &K| owner.is_some_and(|owner| is_controlled_by(found.meta(), owner));
        match self.target.get::<K>(name).await? {
            Some(found) if !is_its(&found) => {
                Err(self.refusal::<K>(name, "is in the way; delete it").into())
            }
            _ => Ok(()),
        }
    }

    async fn check<K: Movable>(&self, found: Option<&K>, place: Place) -> Result<()> {
        let (name, capsule, target) = (&self.name, &self.capsule, self.target);
        let object = self.object::<K>()?;
        if let Some(changed) = capsule.summary.refused(&object, "").first() {
            let path = &changed.path;
            return Err(format!(
                "{path} differs from the running cluster's, and cannot change; put it back"
            )
            .into());
        }
        let users: Vec<String> = capsule.user_secrets.iter().map(Secret::name_any).collect();
        let own = capsule.secrets.iter().map(Secret::name_any);
        for secret in own.filter(|secret| !users.contains(secret)) {
            self.is_free::<Secret>(&secret, found).await?;
        }
        if capsule.ledger.is_some() {
            (self.is_free::<ConfigMap>(&names::etcd_ledger(name), found)).await?;
        }
        if let Some(object) = ControlPlane::in_capsule(capsule) {
            if object.spec.has_stacked_etcd() {
                self.is_free::<EtcdCluster>(name, found).await?;
            } else if let Some(etcd) = object.spec.etcd_cluster(name) {
                let there = target.get::<EtcdCluster>(etcd).await?;
                if there.is_none_or(|there| Hold::of_move(&there).is_some()) {
                    return Err(self
                        .refusal::<EtcdCluster>(etcd, "is missing or held; move it first")
                        .into());
                }
            }
        }
        for pool in &capsule.node_pools {
            let there = target.get::<NodePool>(&pool.name_any()).await?;
            if there.is_some_and(|there| there.spec.control_plane_ref.name != *name) {
                let why = "belongs to another ControlPlane; choose another namespace";
                return Err(self.refusal::<NodePool>(&pool.name_any(), why).into());
            }
            target.put(pool, Run::Dry).await?;
        }
        target.put(&object, Run::Dry).await?;
        self.bring_users(place, Run::Dry).await
    }

    /// Holds what the target has of the cluster, or creates its object held. Returns that once the operator has confirmed it.
    async fn hold<K: Movable>(&self, exists: bool) -> Result<K> {
        let (name, target) = (&self.name, self.target);
        self.target
            .context
            .say(name, &format!("preparing {target}"));
        // A new value makes the operator confirm the hold again: an interrupted run may have emptied the status.
        let now = self.target.context.clock.now().to_string();
        let moving = (ANNOTATION_MOVING, &*now);
        if exists {
            target.annotate::<K>(name, moving, Run::Real).await?;
        } else {
            let mut object = self.object::<K>()?;
            // An operator that does not know the annotation would begin a new cluster.
            object.pause();
            (object.annotations_mut()).insert(ANNOTATION_MOVING.to_owned(), now.clone());
            target.put(&object, Run::Real).await?;
        }
        hold_all(target, name, moving, Some(Reason::Moving), "").await
    }

    /// Writes the capsule, and lifts the hold. Returns notes for the user. `usual` is the image that agents had by default when the
    /// cluster was here before.
    async fn bring<K: Movable>(
        &self,
        held: &K,
        place: Place,
        usual: Option<&str>,
    ) -> Result<String> {
        let (name, capsule, target) = (&self.name, &self.capsule, self.target);
        self.bring_users(place, Run::Real).await?;
        // Its status has an earlier ledger. The ControlPlane creates it again.
        if target.stacked_etcd(held).await?.is_some() {
            target.delete::<EtcdCluster>(name).await?;
        }
        if place == Place::Stale {
            target.delete_copies(held).await?;
        }

        let mut kept = Kept {
            summary: capsule.summary.clone(),
            ledger: capsule.ledger.clone(),
            secrets: capsule.secrets.clone(),
        };
        // With the object's own UID, the operator would think that it has taken this copy back already.
        kept.summary.uid = String::new();
        let owner = controller_reference(held).ok_or("the object has no UID")?;
        let mut copy = kept::unsealed(held, owner, kept.data()?);
        copy.metadata.name = Some(self.copy_name());
        let copy = kept::sealed(target.put(&copy, Run::Real).await?, held);
        target.put(&copy, Run::Real).await?;

        let mut object = self.object::<K>()?;
        let image = capsule.summary.agent_image.as_deref();
        let mut is_pinned = pin(&mut object, image, usual);
        // They wait for their ControlPlane.
        for mut pool in capsule.node_pools.iter().cloned() {
            is_pinned |= pin(&mut pool, image, usual);
            let pool = target.put(&pool, Run::Real).await?;
            let is_its = |secret: &&Secret| {
                secret.labels().get(names::LABEL_NODE_POOL) == pool.metadata.name.as_ref()
            };
            for mut secret in capsule.worker_secrets.iter().filter(is_its).cloned() {
                // The pool's status names a Secret of somebody else.
                if (self
                    .is_free::<Secret>(&secret.name_any(), Some(&pool))
                    .await)
                    .is_ok()
                {
                    secret.metadata.owner_references =
                        controller_reference(&pool).map(|it| vec![it]);
                    target.put(&secret, Run::Real).await?;
                }
            }
        }
        let protected = held
            .annotations()
            .get_key_value(names::ANNOTATION_PROTECTED);
        let protected = protected.map(|(key, value)| (key.clone(), value.clone()));
        object.annotations_mut().extend(protected);
        target.forget_status::<K>(name).await?;
        target.put(&object, Run::Real).await?;
        let pinned = image.filter(|_| is_pinned).map(|image| {
            format!("Agents keep {image}. Remove spec.agent.image to give them the image of this operator.\n")
        });
        Ok(pinned.unwrap_or_default())
    }

    /// Brings the user's Secrets and ConfigMaps. Those that exist keep their other keys.
    async fn bring_users(&self, place: Place, run: Run) -> Result<()> {
        for secret in &self.capsule.user_secrets {
            self.bring_user(secret, place, run).await?;
        }
        for config_map in &self.capsule.user_config_maps {
            self.bring_user(config_map, place, run).await?;
        }
        Ok(())
    }

    async fn bring_user<K: Kind>(&self, object: &K, place: Place, run: Run) -> Result<()> {
        let name = object.name_any();
        let Some(found) = self.target.get::<K>(&name).await? else {
            return self.target.put(object, run).await.map(drop);
        };
        let (found, wanted, mut patch) = (json!(found), json!(object), json!({}));
        for field in ["data", "binaryData"] {
            for (key, value) in wanted[field].as_object().into_iter().flatten() {
                match &found[field][key] {
                    same if same == value => {}
                    other if *other == Value::Null || place == Place::Stale => {
                        patch[field][key] = value.clone();
                    }
                    _ => {
                        let why = format!(
                            "has another value under {key}; delete it, or make both the same"
                        );
                        return Err(self.refusal::<K>(&name, &why).into());
                    }
                }
            }
        }
        match patch == json!({}) {
            true => Ok(()),
            false => self.target.merge::<K>(&name, patch, run).await,
        }
    }
}

/// Writes the `image` that agents have by default into the spec. Takes the `usual` one out again, so that they follow their
/// operator as before. Returns whether the spec has got an image.
fn pin(object: &mut impl HasAgent, image: Option<&str>, usual: Option<&str>) -> bool {
    let lacked = object.lacks_agent_image();
    image.inspect(|image| object.default_agent_image(image));
    if let Some(agent) = object.agent_mut() {
        agent.image.take_if(|image| Some(&**image) == usual);
    }
    lacked && !object.lacks_agent_image()
}

impl Source<'_> {
    async fn check<K: Movable>(&self, name: &str, target: Option<&K>, place: Place) -> Result<()> {
        let seed = self.seed;
        let refusal = |why: String| format!("{} {name} in {seed} {why}", K::kind(&()));
        let object = seed.get::<K>(name).await?;
        let object = object.ok_or_else(|| refusal("is gone".to_owned()))?;
        check::source(&object, target, place).map_err(refusal)?;
        if !self.is_off && Hold::of(&object, object.paused()).is_none() {
            let pools = pools_of::<K>(seed, name).await?;
            let all: Vec<Value> = pools
                .iter()
                .map(|it| json!(it))
                .chain([json!(object)])
                .collect();
            let etcd = seed.get::<EtcdCluster>(name).await?;
            check::is_at_rest(&all, etcd.as_ref()).map_err(refusal)?;
        }
        seed.annotate::<K>(name, (ANNOTATION_MOVED_TO, ""), Run::Dry)
            .await
    }

    async fn hold<K: Movable>(&self, name: &str, to: &str) -> Result<()> {
        let (seed, moved) = (self.seed, (ANNOTATION_MOVED_TO, to));
        self.seed
            .context
            .say(name, &format!("holding it in {seed}"));
        seed.annotate::<K>(name, moved, Run::Real).await?;
        let confirmed = (!self.is_off).then_some(Reason::Moved);
        let or_else = ", or stop it for good and give --source-is-off";
        hold_all::<K>(seed, name, moved, confirmed, or_else)
            .await
            .map(drop)
    }
}

async fn pools_of<K: Movable>(seed: &Seed, name: &str) -> Result<Vec<NodePool>> {
    match K::LABEL == names::LABEL_CONTROL_PLANE {
        true => seed.pools(name).await,
        false => Ok(Vec::new()),
    }
}

/// Gives the pools of an object the annotation that holds it, and returns the object once the operator has confirmed every
/// hold with this reason. `None`: there is no operator.
async fn hold_all<K: Movable>(
    seed: &Seed,
    name: &str,
    annotation: (&str, &str),
    confirmed: Option<Reason>,
    or_else: &str,
) -> Result<K> {
    let pools = pools_of::<K>(seed, name).await?;
    let pools: Vec<String> = pools.iter().map(ResourceExt::name_any).collect();
    for pool in &pools {
        (seed.annotate::<NodePool>(pool, annotation, Run::Real)).await?;
    }
    let Some(reason) = confirmed else {
        return seed.until(name, |_| Ok(())).await;
    };
    let object = seed.held::<K>(name, reason, or_else).await?;
    // The ControlPlane has paused it by now.
    if seed.stacked_etcd(&object).await?.is_some() {
        (seed.held::<EtcdCluster>(name, Reason::Paused, or_else)).await?;
    }
    for pool in &pools {
        seed.held::<NodePool>(pool, reason, or_else).await?;
    }
    Ok(object)
}
