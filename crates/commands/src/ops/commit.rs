//! What a commit does to the clusters of a repository, from the files before and after it. Needs no cluster and no credential.
//!
//! `documents` reads both sides and sorts them into clusters, `refusals` has what a seed would not take, and `assumed` makes up
//! healthy machines for the prediction. The rest is the [`Review`] that `up` shows.

mod assumed;
pub(crate) mod documents;
pub(crate) mod refusals;

use std::collections::BTreeSet;
use std::iter::successors;

use clap::ValueEnum;
use jiff::Timestamp;
use seedbed_core::resolve::control_plane::futile;
use serde::Serialize;

use self::documents::{Documents, Key};
use super::manifest::Manifest;
use super::plan::{self, View};
use super::review::{Change, Review, Seen};
use super::{objects, told, warnings};

/// What a pipeline can fail on. The names are in JSON and in flags, so they never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, ValueEnum)]
#[value(rename_all = "verbatim")]
pub(crate) enum ChangeKind {
    /// A field, an entry of a list, a machine or a whole object goes.
    Removal,
    /// A whole object goes.
    Deletion,
    /// A version or an image goes back.
    Downgrade,
    /// The endpoint changes.
    Endpoint,
    /// The recipients of backups change.
    Recipients,
    /// Something restarts on a running machine.
    Restart,
}

/// A ControlPlane with its NodePools, or an EtcdCluster, that the commit changes.
#[derive(Default)]
pub(crate) struct Cluster {
    /// Its kind, namespace and name.
    pub title: String,
    pub is_new: bool,
    /// The titles of the objects that go.
    pub deleted: Vec<String>,
    pub review: Review,
    /// Those in which a machine changes.
    pub rollouts: Vec<View>,
    /// Sentences about addons, waves, and what is not known.
    pub notes: Vec<String>,
    /// Why the seed would not take the change.
    pub refusals: Vec<String>,
}

impl Cluster {
    pub(crate) fn kinds(&self) -> BTreeSet<ChangeKind> {
        let marks = self
            .review
            .marks()
            .filter_map(|mark| ChangeKind::from_str(&format!("{mark:?}"), false).ok());
        let mut kinds = BTreeSet::from_iter(marks);
        if !self.deleted.is_empty() {
            kinds.extend([ChangeKind::Removal, ChangeKind::Deletion]);
        }
        kinds.extend(
            self.rollouts
                .iter()
                .any(View::restarts)
                .then_some(ChangeKind::Restart),
        );
        kinds
    }

    fn is_unchanged(&self) -> bool {
        !self.is_new
            && self.deleted.is_empty()
            && self.review.is_empty()
            && self.refusals.is_empty()
    }
}

/// The clusters that change, and how many do not.
pub(crate) fn clusters(old: &Documents, new: &Documents, now: Timestamp) -> (Vec<Cluster>, usize) {
    let keys = BTreeSet::from_iter(old.clusters().chain(new.clusters()));
    let all = keys.iter().map(|key| cluster(key, [old, new], now));
    let changed = Vec::from_iter(all.filter(|cluster| !cluster.is_unchanged()));
    let unchanged = keys.len() - changed.len();
    (changed, unchanged)
}

fn cluster(key: &Key, [old, new]: [&Documents; 2], now: Timestamp) -> Cluster {
    let mut cluster = Cluster {
        title: key.to_string(),
        ..Cluster::default()
    };
    // An EtcdCluster that a ControlPlane refers to has its own entry, so it is the same on both sides here.
    let [before, after] = [old, new].map(|side| side.of_cluster(key, new));
    if before == after {
        return cluster;
    }
    cluster.refusals = refusals::of_objects(old, new, new.objects_of(key));
    let (before, after) = match [before, after].map(assumed::manifest) {
        [_, Err(error)] => {
            cluster.refusals.push(told(&error));
            return cluster;
        }
        [Err(error), Ok(after)] => {
            cluster.notes.push(format!(
                "The old files are wrong, so only the new ones are checked: {}",
                told(&error)
            ));
            cluster.is_new = true;
            (Manifest::default(), after)
        }
        [Ok(before), Ok(after)] => (before, after),
    };
    let given = after.names();
    cluster.deleted = Vec::from_iter(
        before
            .names()
            .into_iter()
            .filter(|title| !given.contains(title)),
    );
    cluster.is_new |= old.objects_of(key).next().is_none();
    let change = assumed::running(before, after, given);
    if cluster.refusals.is_empty() {
        cluster.refusals = of_operator(&change);
    }
    // The machines of a deleted cluster keep running.
    if !cluster.is_new && !change.given.is_empty() {
        cluster.review = change.review(&Seen::default());
        cluster.refusals.extend(cluster.review.held.clone());
        predict(&mut cluster, &change, now);
    }
    cluster
        .notes
        .extend(wave_note(key, new, !cluster.rollouts.is_empty()));
    cluster
}

/// What the API server takes, and the operator does not.
fn of_operator(Change { old, new, .. }: &Change) -> Vec<String> {
    let futile = |manifest| {
        objects::resolve(manifest).map(|objects| warnings::futile(manifest, &objects, None))
    };
    match (new.check_builtins(), futile(new)) {
        (Err(why), _) => vec![why],
        (_, Err(unresolved)) => vec![unresolved.to_string()],
        (_, Ok(found)) => Vec::from_iter(
            futile::introduces(found, || futile(old).unwrap_or_default())
                .iter()
                .map(ToString::to_string),
        ),
    }
}

fn predict(cluster: &mut Cluster, change: &Change, now: Timestamp) {
    if !cluster.refusals.is_empty() || cluster.review.is_empty() {
        return;
    }
    match change.rollouts(None, now) {
        Ok(views) => cluster
            .rollouts
            .extend(views.into_iter().filter(|view| plan::exit_code(view) != 0)),
        Err(error) => cluster
            .notes
            .push(format!("What restarts is not known: {}", told(&*error))),
    }
    cluster
        .notes
        .extend(change.addons().map(|line| line.trim_end().to_owned()));
}

/// What the wave means for a cluster that follows another one.
fn wave_note(key: &Key, new: &Documents, has_rollouts: bool) -> Option<String> {
    let leader = new.leader_of(key)?;
    let chain = successors(Some(leader.clone()), |follower| new.leader_of(follower));
    if chain
        .take(new.clusters().count())
        .any(|other| other == *key)
    {
        Some(format!(
            "It follows {leader}, and so in the end itself. Its rollouts wait until you remove one spec.rollout.follows."
        ))
    } else if new.get(&leader).is_none() {
        Some(format!(
            "It follows {leader}, which is not in these files. Unless the seed has that, its rollouts wait for your approval."
        ))
    } else {
        has_rollouts.then(|| format!("It follows {leader}. Shared settings wait until that has run them for the soak, or until you approve them."))
    }
}
