//! Adds the diagnosis to a status that is about to be written. It is the same that commands make of the stored objects.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use seedbed_core::conditions::EventSpec;
use seedbed_core::crd::{
    ControlPlane, ControlPlaneStatus, EtcdCluster, EtcdClusterStatus, FindingStatus, Health,
    NodePool, NodePoolStatus,
};
use seedbed_diagnosis::control_plane::Report;
use seedbed_diagnosis::probes::Probes;
use seedbed_diagnosis::published::{Stored, publish};
use seedbed_diagnosis::view::View;
use seedbed_diagnosis::{Facts, Finding, Flags, etcd_cluster, node_pool};

use crate::context::Context;

/// A kind with `status.health`.
pub trait Diagnosed: Clone {
    /// Its status.
    type Judged: Clone;
    /// The object that it depends on.
    type Related;

    /// The health and the findings of an object that has its new status.
    fn diagnose(self, related: Option<&Self::Related>, context: &Context)
    -> (Health, Vec<Finding>);

    fn status_mut(&mut self) -> &mut Option<Self::Judged>;

    fn verdict_fields(
        status: &mut Self::Judged,
    ) -> (
        &mut Vec<Condition>,
        &mut Option<Health>,
        &mut Vec<FindingStatus>,
    );
}

/// Completes the new `status` of an object, and adds the events about its conditions and findings.
pub fn add<K: Diagnosed>(
    object: &K,
    related: Option<&K::Related>,
    (status, events): &mut (K::Judged, Vec<EventSpec>),
    context: &Context,
) {
    let mut updated = object.clone();
    let mut before = updated.status_mut().replace(status.clone());
    let stored = before
        .as_mut()
        .map(K::verdict_fields)
        .map(|(conditions, _, findings)| Stored {
            conditions,
            findings,
        });
    let (worst, found) = updated.diagnose(related, context);
    let (conditions, health, findings) = K::verdict_fields(status);
    let published = publish(
        &found,
        conditions,
        &stored.unwrap_or_default(),
        context.clock.now(),
    );
    (*conditions, *health, *findings) = (published.conditions, Some(worst), published.findings);
    events.splice(..0, published.events);
}

macro_rules! accessors {
    () => {
        fn status_mut(&mut self) -> &mut Option<Self::Judged> {
            &mut self.status
        }

        fn verdict_fields(
            status: &mut Self::Judged,
        ) -> (
            &mut Vec<Condition>,
            &mut Option<Health>,
            &mut Vec<FindingStatus>,
        ) {
            (
                &mut status.conditions,
                &mut status.health,
                &mut status.findings,
            )
        }
    };
}

impl Diagnosed for ControlPlane {
    type Judged = ControlPlaneStatus;
    type Related = EtcdCluster;
    accessors!();

    fn diagnose(self, etcd: Option<&EtcdCluster>, context: &Context) -> (Health, Vec<Finding>) {
        let pools = context
            .known_pools
            .of(&self.namespace().unwrap_or_default(), &self.name_any());
        let pools = pools.iter().filter_map(|pool| pool.object.as_deref().ok());
        let pools = Vec::from_iter(pools.map(|pool| pool.following(&self.spec)));
        let view = View::new(self, Ok(etcd.cloned()), context.clock.now());
        let (probes, flags) = (Probes::default(), Flags::default());
        let report = Report::of(&Facts::new(&view, &pools, &probes, &flags));
        (report.health, report.findings)
    }
}

impl Diagnosed for EtcdCluster {
    type Judged = EtcdClusterStatus;
    type Related = ();
    accessors!();

    fn diagnose(self, _: Option<&()>, context: &Context) -> (Health, Vec<Finding>) {
        let verdict = etcd_cluster::verdict(
            &self,
            &Probes::default(),
            &Flags::default(),
            context.clock.now(),
        );
        (verdict.health, verdict.findings)
    }
}

impl Diagnosed for NodePool {
    type Judged = NodePoolStatus;
    type Related = ControlPlane;
    accessors!();

    fn diagnose(
        self,
        control_plane: Option<&ControlPlane>,
        context: &Context,
    ) -> (Health, Vec<Finding>) {
        let view =
            control_plane.map(|object| View::new(object.clone(), Ok(None), context.clock.now()));
        let (probes, flags) = (Probes::default(), Flags::default());
        let facts = view
            .as_ref()
            .map(|view| Facts::new(view, [], &probes, &flags));
        let verdict = node_pool::verdict(&self, facts.as_ref());
        (verdict.health, verdict.findings)
    }
}
