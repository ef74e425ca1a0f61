//! Events: about conditions that flip, and about what no condition shows. Pure.
//!
//! A new event is the last row of [`EVENTS`]; docs/events.md is written from that table.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{
    AVAILABLE, Conditions, ETCD_HEALTHY, MACHINE_CONFIGS_PUBLISHED, PAUSED, QUORUM_HEALTHY, READY,
    Reason, STALLED, State, TOKENS_VALID,
};

/// An event to publish.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventSpec {
    /// Whether the event's type is Warning; else it is Normal.
    pub warning: bool,
    /// Why, in UpperCamelCase; docs/events.md lists all.
    pub reason: &'static str,
    /// What was being done, in UpperCamelCase, for example `Founding`.
    pub action: &'static str,
    /// The sentence a person reads. Never holds key material.
    pub note: String,
}

enum EventType {
    Normal,
    Warning,
}

macro_rules! events {
    ($($(#[doc = $doc:literal])+ $name:ident = $type:ident $action:literal on $kinds:literal)+) => {
        /// Why an event that is not about a condition was published. The spelling is part of the API.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum EventReason { $($(#[doc = $doc])+ $name,)+ }

        impl EventReason {
            /// An event with this reason. `note` is the sentence that a person reads.
            pub fn event(self, note: String) -> EventSpec {
                let (type_, reason, action) = match self {
                    $(Self::$name => (EventType::$type, stringify!($name), $action),)+
                };
                let warning = matches!(type_, EventType::Warning);
                EventSpec { warning, reason, action, note }
            }
        }

        /// Every such reason, the kinds it is published on, and its meaning.
        pub const EVENTS: &[(EventReason, &str, &str)] =
            &[$((EventReason::$name, $kinds, concat!($($doc,)+)),)+];
    };
}

// New ones go last, because programs can see the number of each.
events! {
    /// The operator uses a CA, service-account keys or encryption keys that it did not create. Whoever created them controls
    /// the cluster.
    KeysAdopted = Normal "Adopting" on "ControlPlane, EtcdCluster"
    /// Certificates have to be signed externally, as the key of their CA is not in the seed. The note names the Secret
    /// with the requests, or what is wrong with a certificate.
    SigningRequested = Normal "Requesting" on "ControlPlane"
    /// A machine has no etcd member and no Node any more. You may take it away.
    MachineReleased = Normal "Releasing" on "ControlPlane, EtcdCluster, NodePool"
    /// A machine got new certificates or other files through its agent. The note names them, and says whether static pods or
    /// the kubelet restart for them.
    FilesReplaced = Normal "Renewing" on "ControlPlane, EtcdCluster, NodePool"
    /// The agent of a machine stops its API server, because its etcd member is about to be removed.
    ApiServerStopped = Normal "Stopping" on "ControlPlane"
    /// Files of a machine were edited, and its agent gets Seedbed's again, as `rollout.driftPolicy` says. The note names
    /// the files.
    EditsOverwritten = Normal "Restoring" on "ControlPlane, EtcdCluster, NodePool"
    /// Nodes had other taints than the spec says. The operator gave them those of the spec. The note names the field to change
    /// instead.
    TaintsRestored = Normal "Restoring" on "ControlPlane, NodePool"
    /// Nodes lacked labels of the spec, or had other values for them. The operator gave them those of the spec. The
    /// note names the field to change instead.
    LabelsRestored = Normal "Restoring" on "ControlPlane, NodePool"
    /// Objects that kubeadm creates in a new cluster, such as kube-proxy, were changed or deleted. The operator has restored
    /// them. The note names the objects, and the fields that turn addons off.
    ObjectsRestored = Normal "Restoring" on "ControlPlane"
    /// The spec of an EtcdCluster that a ControlPlane owns was edited. The operator changed it back.
    FollowsControlPlane = Normal "Restoring" on "EtcdCluster"
    /// The operator starts or has finished a change of etcd members.
    MembershipChanging = Normal "ChangingMembership" on "EtcdCluster"
    /// A change of etcd members is not safe yet. The note says why, and `seedbed explain` names the rule.
    StepHeld = Normal "ChangingMembership" on "EtcdCluster"
    /// A ControlPlane is gone and its keys are left in etcd. The note says how to delete them.
    KeyspaceOrphaned = Warning "Sharing" on "EtcdCluster"
    /// The operator deleted the keys of a deleted ControlPlane, after you confirmed it.
    KeyspaceRemoved = Normal "Sharing" on "EtcdCluster"
    /// A backup is in the store. The note names it.
    BackupTaken = Normal "BackingUp" on "EtcdCluster"
    /// The store cannot be read, or a backup has failed. The note says why.
    BackupNotTaken = Warning "BackingUp" on "EtcdCluster"
    /// The operator has defragmented the database of a member.
    Defragmented = Normal "Defragmenting" on "EtcdCluster"
    /// etcd's database had reached its quota. There is room again, and the operator has disarmed the alarm.
    DatabaseRepaired = Warning "Defragmenting" on "EtcdCluster"
    /// A compaction or defragmentation has failed. The note says why.
    UpkeepFailed = Warning "Defragmenting" on "EtcdCluster"
    /// The operator approved the CertificateSigningRequest of a machine.
    JoinGranted = Normal "Approving" on "NodePool"
    /// The operator denied a CertificateSigningRequest. The note says why.
    JoinRefused = Warning "Denying" on "NodePool"
    /// The operator deleted a Node that was drained, or whose machine was declared gone.
    NodeDeleted = Normal "Draining" on "ControlPlane, NodePool"
    /// The agent of a machine that has left stopped its containers, and was told to delete the cluster's keys.
    MachineErased = Normal "Releasing" on "ControlPlane, NodePool"
    /// A pool from an earlier version of Seedbed was deleted before the operator had taken over its Nodes. They stay as they
    /// are. The note says how to find them.
    NodesLeft = Warning "Deleting" on "NodePool"
    /// The operator has taken over a running cluster with a copy of its keys and membership record: from `seedbed up`, another
    /// seed, or a deleted object with the same name.
    TakenBack = Normal "Restoring" on "ControlPlane, EtcdCluster"
    /// Somebody has deleted the Secret of a CA or key. The operator has recreated it from the kept copy.
    KeyRecovered = Warning "Restoring" on "ControlPlane, EtcdCluster"
    /// Clients get another endpoint. The note names the Nodes that cannot follow, because they have no agent.
    EndpointChanged = Normal "Publishing" on "ControlPlane"
    /// A rotation or an extension of keys has reached its next phase, or its end.
    KeysRotated = Normal "Rotating" on "ControlPlane"
    /// All pods of CoreDNS ran on one Node. The operator has evicted one, so that DNS outlives that machine.
    DnsSpread = Normal "Restoring" on "ControlPlane"
    /// A machine that serves has no Node. Its agent restarts the kubelet, which registers a new one.
    NodeMissing = Warning "Restoring" on "ControlPlane"
}

/// Types of conditions that get an event when they flip.
pub const ANNOUNCED: [&str; 8] = [
    STALLED,
    PAUSED,
    MACHINE_CONFIGS_PUBLISHED,
    QUORUM_HEALTHY,
    TOKENS_VALID,
    ETCD_HEALTHY,
    AVAILABLE,
    READY,
];

impl Conditions {
    /// Events about conditions that have flipped since they were stored. A condition that is false at the first reconcile
    /// gets no event.
    pub fn events(&self, stored: &[Condition]) -> Vec<EventSpec> {
        let flip = |condition: &'static str| {
            let (state, reason, message) = self.0.get(condition)?;
            let before = stored.iter().find(|old| old.type_ == condition);
            let was = before.map_or("Unknown", |old| old.status.as_str());
            let flipped = match state {
                State::True => was != "True",
                State::False => was == "True",
                State::Unknown => false,
            };
            let good = (*state == State::True) != matches!(condition, STALLED | PAUSED);
            let note = if message.is_empty() {
                format!("{condition} is {}", state.as_str())
            } else {
                format!("{condition} is {}: {message}", state.as_str())
            };
            flipped.then_some(EventSpec {
                warning: !good,
                reason: if good && *reason == Reason::AsDesired {
                    condition
                } else {
                    reason.as_str()
                },
                action: "Reconciling",
                note,
            })
        };
        ANNOUNCED.into_iter().filter_map(flip).collect()
    }
}
