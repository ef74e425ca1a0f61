//! How far a reconcile of a ControlPlane got, with what it knew by then. Pure.

use seedbed_core::crd::{ControlPlane, EtcdCluster};
use seedbed_core::domain::{NodeName, Problem};
use seedbed_core::objects::hold::Hold;
use seedbed_core::resolve::control_plane::Resolved;
use seedbed_core::rollout::{Closed, Decision, Upgrade};

use super::live::Live;
use super::observe::Observed;
use crate::machine_secrets::plan::Blocked;
use crate::machines::rollout_status::Standing;
use crate::published_spec::{Refused, is_about_the_spec};

/// The stage at which a reconcile has ended. The status keeps what it says about later ones.
pub enum Progress<'a> {
    /// The object is paused or held, so nothing was checked.
    Paused(Hold),
    /// The spec cannot be resolved.
    Invalid(&'a Observed, &'a [Problem]),
    /// Some machine configs are missing or out of date.
    Blocked(&'a Observed, &'a Resolved, &'a Blocked),
    /// The machine configs are published, and the machines have been probed.
    Probed(&'a Observed, &'a Resolved, Box<Probed>),
}

/// Why the machine configs of a spec are not published.
pub enum Halt {
    Invalid(Vec<Problem>),
    Blocked(Box<Resolved>, Blocked),
}

impl Halt {
    /// What is wrong with the spec of `object`. `None`: the spec is not to blame.
    pub fn refused(&self, object: &ControlPlane) -> Option<Refused> {
        let problems = match self {
            Self::Invalid(problems) => problems,
            Self::Blocked(_, Blocked::Stalled(problems)) if is_about_the_spec(problems) => problems,
            Self::Blocked(..) => return None,
        };
        Some(Refused {
            generation: object.metadata.generation,
            problems: problems.clone(),
        })
    }

    /// The progress of a reconcile that ends here.
    pub fn progress<'a>(&'a self, observed: &'a Observed) -> Progress<'a> {
        match self {
            Self::Invalid(problems) => Progress::Invalid(observed, problems),
            Self::Blocked(resolved, blocked) => Progress::Blocked(observed, resolved, blocked),
        }
    }
}

/// What the machines have answered, and what follows from that.
pub struct Probed {
    pub live: Live,
    /// Machines that serve although their release is requested.
    pub held: Vec<NodeName>,
    /// `None`: the status keeps what it says.
    pub rollout: Option<Box<Next>>,
}

/// The next step of a rollout, and of an upgrade to a later minor release.
pub struct Next {
    pub decision: Decision,
    pub standing: Standing,
    pub upgrade: Option<Upgrade>,
    pub closed: Option<Closed>,
}

impl Progress<'_> {
    /// What was read from the seed, if the reconcile got that far.
    pub fn observed(&self) -> Option<&Observed> {
        match self {
            Self::Paused(_) => None,
            Self::Invalid(observed, _)
            | Self::Blocked(observed, ..)
            | Self::Probed(observed, ..) => Some(observed),
        }
    }

    /// The resolved spec, if the reconcile got that far.
    pub fn resolved(&self) -> Option<&Resolved> {
        match self {
            Self::Paused(_) | Self::Invalid(..) => None,
            Self::Blocked(_, resolved, _) | Self::Probed(_, resolved, _) => Some(resolved),
        }
    }

    /// The EtcdCluster of the control plane, if it was read and exists.
    pub fn etcd(&self) -> Option<&EtcdCluster> {
        self.observed()?.etcd.as_ref()
    }
}

impl Probed {
    /// What is left of an upgrade to a later minor release.
    pub fn upgrade(&self) -> Option<&Upgrade> {
        self.rollout.as_ref()?.upgrade.as_ref()
    }
}
