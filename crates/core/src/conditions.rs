//! Conditions: which types there are, what their reasons mean, and how a new set takes the place of
//! an old one. Pure.
//!
//! `Reconciling` and `Stalled` are abnormal-true, as kstatus wants them; `Ready` is never set by
//! hand but follows from the others. Every type is present from the first reconcile on, as
//! `Unknown` where nothing is known. A new reason is the last row of [`REASONS`], from which
//! docs/conditions.md is generated.

mod backed_up;
mod events;
mod shared;

use std::collections::BTreeMap;
use std::fmt;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

#[doc(hidden)]
pub use self::backed_up::set_backed_up;
pub use self::events::{ANNOUNCED, EVENTS, EventReason, EventSpec};
pub use self::shared::{Cause, ca_ends_first, first_to_expire, warns_of_ca};

macro_rules! types {
    ($($(#[doc = $doc:literal])+ $name:ident = $text:literal)+) => {
        $($(#[doc = $doc])+ pub const $name: &str = $text;)+

        /// Every type with what it means when it is true.
        pub const TYPES: &[(&str, &str)] = &[$(($name, concat!($($doc,)+)),)+];
    };
}

types! {
    /// Everything works as the spec says. With strategy InPlace or Reprovision, that includes the last machine of a rollout.
    READY = "Ready"
    /// The operator is working on the object, or waits for something.
    RECONCILING = "Reconciling"
    /// The operator cannot continue until you act.
    STALLED = "Stalled"
    /// The API server, or etcd, serves requests, whatever the spec and a rollout wait for.
    AVAILABLE = "Available"
    /// Every certificate is stored and valid. The message names the Secrets of CAs and keys that the operator uses and
    /// did not create.
    CERTIFICATES_VALID = "CertificatesValid"
    /// Every voter answers and follows the leader, and etcd takes writes.
    ETCD_HEALTHY = "EtcdHealthy"
    /// etcd has a quorum, which one healthy voter proves. Unknown if nothing answers.
    QUORUM_HEALTHY = "QuorumHealthy"
    /// The number of voters is odd.
    ODD_MEMBERS = "OddMembers"
    /// The etcd cluster exists: one of its initial members has answered.
    FOUNDED = "Founded"
    /// The members are as wanted, and no change is in progress. Otherwise the message names the step in
    /// progress, and why others have to wait.
    MEMBERSHIP_SETTLED = "MembershipSettled"
    /// Every ControlPlane that uses the EtcdCluster has its own keys there and cannot access others. The
    /// message also lists keys of deleted ControlPlanes.
    KEYSPACES_READY = "KeyspacesReady"
    /// The machine config of every machine is published.
    MACHINE_CONFIGS_PUBLISHED = "MachineConfigsPublished"
    /// Every machine runs its current machine config.
    UP_TO_DATE = "UpToDate"
    /// The agent of every machine answers. Only with `spec.agent.enabled`.
    AGENTS_CONNECTED = "AgentsConnected"
    /// Every machine that may join has a valid bootstrap token.
    TOKENS_VALID = "TokensValid"
    /// Every machine of the pool has joined and its Node is Ready.
    NODES_READY = "NodesReady"
    /// The object is paused.
    PAUSED = "Paused"
    /// Every entry of `spec.addons` is applied to the workload cluster. Only with addons.
    ADDONS_APPLIED = "AddonsApplied"
    /// The store holds a backup that is as recent as the schedule wants, and the last attempt has not failed. Only for
    /// a cluster with backups. `Ready` does not depend on it.
    BACKED_UP = "BackedUp"
    /// The endpoint leads to an API server of the cluster, from the seed or from a machine. Unknown if neither can tell.
    ENDPOINT_REACHABLE = "EndpointReachable"
    /// A controller manager and a scheduler renew their Leases. Unknown without leader election.
    CONTROLLERS_RUNNING = "ControllersRunning"
    /// No unanswered admission webhook blocks writes or new pods, as dry runs show.
    WRITES_ACCEPTED = "WritesAccepted"
    /// On each Node, pods start, reach pods on other Nodes, and reach and resolve old and new Services. Unknown where that
    /// cannot be checked. `Ready` does not depend on it.
    PODS_WORKING = "PodsWorking"
    /// The filter for Flannel and the rules for the metadata service are in place. Unknown where neither can be checked.
    /// `Ready` does not depend on it.
    FIREWALL_APPLIED = "FirewallApplied"
    /// API servers accept the certificates of the kubelets that were tried. Unknown unless the spec has them verify kubelets.
    /// `Ready` does not depend on it.
    KUBELETS_TRUSTED = "KubeletsTrusted"
}

/// Longest message that metav1 allows, in bytes.
const MESSAGE_LIMIT: usize = 32_768;

macro_rules! reasons {
    ($($(#[doc = $doc:literal])+ $name:ident)+) => {
        /// Why a condition has its status. The spelling is part of the API.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Reason { $($(#[doc = $doc])+ $name,)+ }

        impl Reason {
            /// The reason as a condition spells it.
            pub fn as_str(self) -> &'static str {
                match self { $(Self::$name => stringify!($name),)+ }
            }
        }

        /// Every reason with its meaning.
        pub const REASONS: &[(Reason, &str)] = &[$((Reason::$name, concat!($($doc,)+)),)+];
    };
}

reasons! {
    /// The operator has not checked this yet, or cannot check it now.
    NotObserved
    /// Everything is as it should be.
    AsDesired
    /// There is nothing to do.
    Idle
    /// Nothing blocks the operator.
    NotStalled
    /// `spec.paused` is not set.
    NotPaused
    /// `spec.paused` is set. The operator changes nothing until you remove it.
    Paused
    /// Another seed manages the cluster, so the operator changes nothing. The message says how to bring it back.
    Moved
    /// `seedbed move` or `seedbed adopt` is bringing the cluster here. If it has stopped, run it again.
    Moving
    /// The spec has an invalid value. The message names the field and the fix.
    InvalidSpec
    /// The spec uses a feature that this version of Seedbed does not have.
    NotYetSupported
    /// A required Secret, ConfigMap or key is missing or unusable. The message names it.
    MissingInput
    /// The object cannot be parsed. The message has the parser's error.
    InvalidObject
    /// The operator is issuing certificates.
    IssuingCertificates
    /// The operator is recording the initial members of the etcd cluster.
    AwaitingFounding
    /// The EtcdCluster of the ControlPlane does not exist or is not ready to be used.
    AwaitingEtcdCluster
    /// The operator is creating or removing users and roles in etcd, or cannot do so yet. The message says
    /// why.
    KeyspacesPending
    /// Two ControlPlanes have the same keys, or the record of keys is wrong. The message names them.
    KeyspaceConflict
    /// An earlier object with the same name left objects that still have to be deleted.
    AwaitingDeletion
    /// Machine configs are published, but no machine answers yet.
    AwaitingMachines
    /// Some machines answer, but not all of them yet.
    MachinesStarting
    /// Machines run another cluster, most often this one as an earlier seed made it. The message says how to keep it.
    MachinesInUse
    /// Objects in the workload cluster do not exist yet or are out of date.
    WorkloadPending
    /// Some Nodes are not Ready. Often the network plugin is missing.
    NodesNotReady
    /// An API server, voter or Node that worked before is unreachable or unhealthy.
    Degraded
    /// No API server answers.
    NoApiServer
    /// Machines answer, but no voter is healthy. The operator changes nothing.
    QuorumLost
    /// etcd's database has reached its quota, so etcd takes no writes until there is space. The operator compacts and defragments it.
    /// If that frees too little, the message names the quota to raise.
    DatabaseFull
    /// etcd has found the data of a member corrupt, and takes no writes until that member is replaced and you have disarmed
    /// the alarm.
    DataCorrupt
    /// The operator is adding, promoting or removing etcd members, or is about to. Or it leaves them as they are while a
    /// machine restarts.
    MembershipChanging
    /// A change of etcd members is not safe yet. The message says why, and `seedbed explain` names the rule.
    StepHeld
    /// The number of voters is even, which survives no more failures than one voter less.
    EvenMembers
    /// Members of different etcd clusters answer. The operator changes nothing.
    SplitBrain
    /// A member has another ID than recorded, or the cluster has an unknown member. The operator changes
    /// nothing.
    IdentityMismatch
    /// etcd's data is older than before. The operator changes nothing until you accept this.
    RolledBack
    /// The record of the initial members is missing or contradictory, or the ControlPlane of the EtcdCluster was deleted
    /// without it. The operator does not bootstrap the cluster again.
    FoundingHalted
    /// The agents of some machines do not answer. The message names them.
    AgentSilent
    /// A certificate expires soon or has expired.
    CertificatesExpiring
    /// The ControlPlane does not exist, or none of its API servers is ready.
    AwaitingControlPlane
    /// The operator drains Nodes before it deletes them. The message names the remaining pods.
    Draining
    /// A bootstrap token expired before its machine joined.
    TokensExpired
    // Of several causes, `Cause::joined` takes the first reason from here to `Outdated`.
    /// Something on a machine answers neither with its new files nor with its old ones. The message has both reasons,
    /// and says where the old files are. No other machine changes.
    RollbackFailed
    /// There is a manifest among a machine's static pods that is not from its machine config, such as a backup copy.
    /// Nothing restarts until you remove it. The message names it.
    UnexpectedManifest
    /// A machine's disk is almost full, and nothing restarts there. The rollout resumes once you free space.
    DiskPressure
    /// The kubelet of the next version would not start on a machine. The message says what to do.
    MachineUnfit
    /// A machine runs another version or an older machine config, has edited files, does not take new ones,
    /// or has a wrong clock.
    Outdated
    /// Another problem blocks this one.
    Blocked
    /// The machines run the cluster of an earlier object with the same name, whose keys the operator has just restored.
    TakingBack
    /// A change is on its way to the machines. The message says what happens now.
    RollingOut
    /// A change reaches the next machine when a maintenance window opens.
    AwaitingWindow
    /// A change reaches no machine until you approve its plan. The message has the command.
    AwaitingApproval
    /// A change cannot reach a machine until you act. The message says how.
    RolloutHeld
    /// A change has failed on a machine, and reaches no other one until you change the spec or try again.
    RolloutFailed
    /// An addon cannot be read, or the workload cluster refuses one of its objects. The operator keeps trying, and goes on
    /// with everything else.
    AddonFailed
    /// The store holds no backup of this cluster yet.
    NoBackup
    /// The store cannot be read, or the last backup has failed. The message says why. The operator keeps trying.
    BackupFailed
    /// The newest backup in the store is older than the schedule allows, by more than 30 minutes.
    BackupOverdue
    /// An EtcdRestore is at work. The message says what happens now.
    Restoring
    /// An EtcdRestore cannot go on until you act. The message says how.
    RestoreHeld
    /// Clients are moving to another endpoint. The message says what that waits for.
    EndpointChanging
    /// `spec.endpoint` does not lead to this cluster, or not for every Node. Clients keep the one before.
    EndpointUnreachable
    /// A machine has newer keys than the seed, which has come back from an old copy. Its files are left alone.
    KeysOutdated
    /// etcd has a quorum, but the seed reaches only a minority of its members. The operator changes no member.
    UnreachableFromSeed
    /// No member and no machine answers the seed. They may be off, or serve as usual behind a broken network.
    StateUnknown
    /// API servers are ready, but the endpoint does not lead to them.
    EndpointDown
    /// No controller manager or no scheduler leads.
    ControllerDown
    /// An admission webhook does not answer, so writes fail.
    WebhookDown
    /// The kubelet of a server does not answer.
    KubeletDown
    /// The pod check has failed, as `status.nodeFaults` says.
    PodCheckFailed
    /// A change reaches machines once the cluster in `rollout.follows` has run it, and has stayed healthy.
    AwaitingLeader
    /// The filter for Flannel, or a rule for the metadata service, is not in place.
    FirewallFailed
    /// API servers refuse the certificate of a kubelet.
    KubeletUntrusted
}

impl Reason {
    /// The reason that a stored condition has; `None` if this release does not know it.
    pub fn of(condition: &Condition) -> Option<Self> {
        let mut reasons = REASONS.iter().map(|(reason, _)| *reason);
        reasons.find(|reason| reason.as_str() == condition.reason)
    }

    /// Whether this is about the progress of a rollout, and says nothing about the health of the cluster.
    #[doc(hidden)]
    pub fn is_of_rollout(self) -> bool {
        matches!(
            self,
            Self::RollingOut
                | Self::AwaitingWindow
                | Self::AwaitingLeader
                | Self::AwaitingApproval
                | Self::RolloutHeld
                | Self::RolloutFailed
        )
    }

    /// Whether the diagnosis has set `Stalled` for this. That only tells others to stop waiting: the operator goes on.
    #[doc(hidden)]
    pub fn is_of_outage(self) -> bool {
        self.stops_writes()
            || matches!(
                self,
                Self::MachinesInUse
                    | Self::StateUnknown
                    | Self::NoApiServer
                    | Self::EndpointDown
                    | Self::ControllerDown
                    | Self::WebhookDown
            )
    }

    /// Whether etcd takes no writes until a person helps.
    pub fn stops_writes(self) -> bool {
        matches!(
            self,
            Self::QuorumLost | Self::DatabaseFull | Self::DataCorrupt
        )
    }
}

/// A message that says several things, such as each step of etcd's membership that is held back. It is stored as one line.
#[derive(Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct Clauses(pub Vec<String>);

impl Clauses {
    const SEPARATOR: &str = "; ";

    /// A clause that has the separator in it comes back as two.
    pub fn parse(message: &str) -> Self {
        Self(message.split(Self::SEPARATOR).map(str::to_owned).collect())
    }
}

impl fmt::Display for Clauses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.join(Self::SEPARATOR))
    }
}

/// Status of a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The condition holds.
    True,
    /// The condition does not hold.
    False,
    /// Nothing has been observed yet.
    Unknown,
}

impl State {
    fn as_str(self) -> &'static str {
        match self {
            Self::True => "True",
            Self::False => "False",
            Self::Unknown => "Unknown",
        }
    }
}

impl From<bool> for State {
    fn from(value: bool) -> Self {
        if value { Self::True } else { Self::False }
    }
}

/// Type, status and reason of a stored condition, as labels of a metric; `None` if this release does not know one of them.
pub fn metric_labels(condition: &Condition) -> Option<[&'static str; 3]> {
    let mut types = TYPES.iter().map(|(known, _)| *known);
    let mut states = [State::True, State::False, State::Unknown].into_iter();
    Some([
        types.find(|known| *known == condition.type_)?,
        states
            .find(|state| state.as_str() == condition.status)?
            .as_str(),
        Reason::of(condition)?.as_str(),
    ])
}

/// The wanted conditions of one object, by type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Conditions(BTreeMap<&'static str, (State, Reason, String)>);

impl Conditions {
    /// All of `types` as Unknown.
    pub fn unknown(types: &[&'static str]) -> Self {
        let unknown = || (State::Unknown, Reason::NotObserved, String::new());
        Self(
            types
                .iter()
                .map(|condition| (*condition, unknown()))
                .collect(),
        )
    }

    /// Those of the `stored` conditions whose types this release knows.
    #[doc(hidden)]
    pub fn of(stored: &[Condition]) -> Self {
        let types = TYPES.iter().map(|(known, _)| *known);
        let types: Vec<_> = types
            .filter(|known| stored.iter().any(|old| old.type_ == *known))
            .collect();
        let mut conditions = Self::unknown(&types);
        conditions.keep(stored);
        conditions
    }

    /// Takes over the types of another set.
    pub fn extend(&mut self, others: Self) {
        self.0.extend(others.0);
    }

    /// Takes over stored conditions of types that this set knows.
    pub fn keep(&mut self, stored: &[Condition]) {
        let types: Vec<&'static str> = self.0.keys().copied().collect();
        for condition in types {
            if let Some(old) = stored.iter().find(|old| old.type_ == condition) {
                self.adopt(condition, old);
            }
        }
    }

    /// Takes over stored conditions where nothing is known yet.
    pub fn keep_unknown(&mut self, stored: &[Condition]) {
        let mut kept = Self(self.0.clone());
        kept.keep(stored);
        for (condition, known) in &mut self.0 {
            if known.0 == State::Unknown
                && let Some(before) = kept.0.remove(condition)
            {
                *known = before;
            }
        }
    }

    /// Takes over a condition of another object.
    pub fn adopt(&mut self, condition: &'static str, said: &Condition) {
        let state = match said.status.as_str() {
            "True" => State::True,
            "False" => State::False,
            _ => State::Unknown,
        };
        let reason = Reason::of(said).unwrap_or(Reason::NotObserved);
        self.set(condition, state, reason, said.message.clone());
    }

    /// Sets one condition.
    pub fn set(
        &mut self,
        condition: &'static str,
        state: impl Into<State>,
        reason: Reason,
        message: impl Into<String>,
    ) {
        self.0
            .insert(condition, (state.into(), reason, message.into()));
    }

    /// The state of a condition.
    pub fn state(&self, condition: &str) -> Option<State> {
        self.0.get(condition).map(|(state, _, _)| *state)
    }

    /// Sets `Ready` from the others: false while stalled, reconciling or paused, or while one of
    /// `needed` is not true, with that one's reason and message.
    pub fn set_ready(&mut self, needed: &[&'static str]) {
        let abnormal = [STALLED, PAUSED, RECONCILING];
        let abnormal = abnormal
            .iter()
            .filter(|c| self.state(c) == Some(State::True));
        let missing = needed.iter().filter(|c| self.state(c) != Some(State::True));
        let objection = abnormal.chain(missing).find_map(|c| self.0.get(c).cloned());
        match objection {
            Some((_, reason, message)) => self.set(READY, State::False, reason, message),
            None => self.set(READY, State::True, Reason::AsDesired, String::new()),
        }
    }

    /// The conditions to store, sorted by type. `lastTransitionTime` changes only when a status flips. Stored types that
    /// are not in this set are dropped.
    pub fn merged(
        self,
        stored: &[Condition],
        generation: Option<i64>,
        now: Timestamp,
    ) -> Vec<Condition> {
        let merge = |(condition, (state, reason, message)): (&str, (State, Reason, String))| {
            let before = stored.iter().find(|old| old.type_ == condition);
            let since = before
                .filter(|old| old.status == state.as_str())
                .map_or(Time(now), |old| old.last_transition_time.clone());
            Condition {
                type_: condition.to_owned(),
                status: state.as_str().to_owned(),
                reason: reason.as_str().to_owned(),
                message: shortened(message),
                observed_generation: generation,
                last_transition_time: since,
            }
        };
        self.0.into_iter().map(merge).collect()
    }
}

fn shortened(mut message: String) -> String {
    message.truncate(message.floor_char_boundary(MESSAGE_LIMIT));
    message
}

/// Whether a stored condition is true.
pub fn is_true(stored: &[Condition], condition: &str) -> bool {
    stored
        .iter()
        .any(|found| found.type_ == condition && found.status == "True")
}

/// The reason of a stored condition that is true.
#[doc(hidden)]
pub fn true_reason(stored: &[Condition], condition: &str) -> Option<Reason> {
    let mut all = stored.iter();
    Reason::of(all.find(|found| found.type_ == condition && found.status == "True")?)
}

/// Whether an object is stalled by something other than its rollout, which has a phase to say that, or an outage.
#[doc(hidden)]
pub fn is_stalled_outside_rollout(stored: &[Condition]) -> bool {
    let reason = true_reason(stored, STALLED);
    is_true(stored, STALLED)
        && !reason.is_some_and(|reason| reason.is_of_rollout() || reason.is_of_outage())
}

/// The stored conditions that still hold after a reconcile that has asked no machine. The others become `Unknown`.
#[doc(hidden)]
pub fn without_probes(stored: &[Condition]) -> Vec<Condition> {
    let holds = |old: &&Condition| match old.type_.as_str() {
        AVAILABLE | ETCD_HEALTHY | QUORUM_HEALTHY | MEMBERSHIP_SETTLED | AGENTS_CONNECTED
        | NODES_READY | ENDPOINT_REACHABLE | CONTROLLERS_RUNNING | WRITES_ACCEPTED
        | PODS_WORKING | FIREWALL_APPLIED | KUBELETS_TRUSTED => false,
        STALLED => !Reason::of(old).is_some_and(Reason::is_of_outage),
        // Machines get nothing new meanwhile.
        UP_TO_DATE => old.status == "False",
        _ => true,
    };
    stored.iter().filter(holds).cloned().collect()
}

/// Whether an API server of a ControlPlane is ready although the seed finds no quorum of its etcd, which therefore has one.
#[doc(hidden)]
pub fn serves_unseen(stored: &[Condition]) -> bool {
    let health = stored
        .iter()
        .find(|found| found.type_ == ETCD_HEALTHY)
        .and_then(Reason::of);
    is_true(stored, AVAILABLE) && matches!(health, Some(Reason::QuorumLost | Reason::StateUnknown))
}

#[cfg(test)]
mod tests;
