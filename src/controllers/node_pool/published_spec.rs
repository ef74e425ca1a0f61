//! The spec that was last published for a NodePool, and the previous one. Both include the spec of its ControlPlane. Pure.

use std::sync::Arc;

use k8s_openapi::api::core::v1::Secret;
use seedbed_clients::own_image::HasAgent as _;
use seedbed_core::conditions::{Reason, STALLED, true_reason};
use seedbed_core::crd::{ControlPlane, PublishedVersions};
use seedbed_core::domain::NodePool;
use seedbed_core::objects::names;
use seedbed_core::resolve::fields::ReferencedData;
use seedbed_core::resolve::node_pool::{Inputs, resolve};

use super::observe::Observed;
use crate::published_spec::{Previous, PublishedSpec, Snapshot, Uptake};
use crate::references::digest;

impl Observed {
    /// The image that a wave has released to the pool's agents.
    pub fn released_image(&self) -> Option<&str> {
        seedbed_core::rollout::wave::agent_image(
            self.control_plane.as_ref()?,
            self.object.metadata.name.as_deref(),
        )
    }

    /// Goes on with the last published spec of the ControlPlane while that refuses its current one, so that its mistake stops
    /// no change of the pool.
    pub fn skip_refused_control_plane(&mut self) {
        let refused = self
            .control_plane
            .as_ref()
            .filter(|found| is_refused(found));
        if let Some(control_plane) = refused
            && let Some(last) = PublishedSpec::of(&*self.object, &self.secrets).last()
            && let Some(last) = last.control_plane
        {
            self.control_plane = Some(last.restore(control_plane).0);
        }
    }

    /// Goes on with the last published specs of the pool and its ControlPlane. `None`: there are none.
    pub fn fall_back(&mut self) -> Option<()> {
        let mut last = PublishedSpec::of(&*self.object, &self.secrets).last()?;
        let control_plane = last.control_plane.take()?;
        self.control_plane = Some(control_plane.restore(self.control_plane.as_ref()?).0);
        let (object, contents) = last.restore(&*self.object);
        self.object = Arc::new(object);
        self.contents_digest = digest(&contents);
        self.contents = contents;
        Some(())
    }

    /// The pool as its workers run it, with the current list of machines, while the plan for the current spec is not approved.
    pub fn resolve_previous(&self) -> Option<Previous<NodePool>> {
        let object = &*self.object;
        let uptake = Uptake::of_workers(object);
        PublishedSpec::of(object, &self.secrets).previous(&uptake, |mut snapshot| {
            let (versions, cluster) = (snapshot.versions.take()?, snapshot.control_plane.take()?);
            let (mut control_plane, _) = cluster.restore(self.control_plane.as_ref()?);
            // Its API servers may run a later release by now, for which that spec would be a downgrade.
            control_plane.status = None;
            let (mut previous, contents) = snapshot.restore(object);
            previous.spec.machines.clone_from(&object.spec.machines);
            previous.spec.version = Some(versions.version);
            let control_plane = control_plane.with_own_image();
            let inputs = Inputs {
                control_plane: Some(&control_plane),
                contents,
            };
            resolve(&previous.with_image(self.released_image()), &inputs).ok()
        })
    }

    /// Whether these specs differ from the last ones that all workers ran.
    pub fn spec_has_changed(&self, pool: &NodePool) -> bool {
        let update = self.spec_update(pool);
        let stored = PublishedSpec::of(&*self.object, &self.secrets);
        stored.has_changed(update.as_ref().map(|(desired, _)| desired))
    }

    /// The write that records the observed specs as published, if they are not on record yet.
    pub fn spec_update(&self, pool: &NodePool) -> Option<(Secret, Option<Secret>)> {
        let (object, control_plane) = (&*self.object, self.control_plane.as_ref()?);
        let mut inherited = control_plane.spec.clone();
        // Workers get none of its files, which may be large.
        inherited.machine_config = None;
        let inherited = Snapshot::new(control_plane, inherited, &ReferencedData::new());
        let mut snapshot = Snapshot::new(object, object.spec.expanded(), &self.contents);
        snapshot.control_plane = Some(Box::new(inherited));
        snapshot.versions = Some(PublishedVersions {
            version: pool.cluster.version.to_string(),
            ..PublishedVersions::default()
        });
        let labels = names::pool_labels(&pool.cluster.name, &pool.name, None, names::CONTENT_SPEC);
        let uptake = Uptake::of_workers(object);
        PublishedSpec::of(object, &self.secrets).update(&snapshot, &uptake, labels)
    }
}

/// Whether a ControlPlane says that its spec is wrong.
fn is_refused(control_plane: &ControlPlane) -> bool {
    let conditions = control_plane
        .status
        .as_ref()
        .map(|status| &status.conditions[..]);
    matches!(
        true_reason(conditions.unwrap_or_default(), STALLED),
        Some(Reason::InvalidSpec | Reason::NotYetSupported)
    )
}
