//! A cause, with its evidence and what to do about it. Its texts are for people, and nothing decides by them.

use std::fmt;

use seedbed_core::conditions::Reason;
use seedbed_core::domain::untrusted;
use serde::Serialize;

use crate::Tone;

/// Most lines of evidence for one finding.
const EVIDENCE: usize = 6;

macro_rules! causes {
    ($($name:ident,)+) => {
        /// The worst comes first. The names are the `reason` in a status and in JSON, so they never change.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
        pub enum Cause { $($name,)+ }

        impl Cause {
            pub fn as_str(self) -> &'static str {
                match self { $(Self::$name => stringify!($name),)+ }
            }
        }
    };
}

causes! {
    // The cluster does not serve, or nothing repairs it.
    Restoring,
    Foreign,
    Unreachable,
    Expired,
    StillOn,
    LostQuorum,
    NoContact,
    NoSurvivor,
    StateUnknown,
    NoApi,
    DataCorrupt,
    DatabaseFull,
    WebhookDown,
    WritesDenied,
    EndpointDown,
    OperatorDown,
    ControllerDown,
    MachinesInUse,
    Stalled,
    // Machines are broken.
    UnreachableFromSeed,
    MachineDown,
    DiskFull,
    MemberDamagedAgain,
    MemberDamaged,
    ServiceFailing,
    KubeletDown,
    PortBlocked,
    MemberDown,
    MemberUnhealthy,
    ApiServerDown,
    NodeMissing,
    ImageMissing,
    PodFailing,
    NodeNotReady,
    AgentDown,
    PodsCannotStart,
    PodsCutOff,
    ServicesUnreachable,
    NamesUnresolved,
    ServicesStale,
    NamesStale,
    PodsBlocked,
    // The control plane waits for a person.
    Paused,
    Moved,
    AwaitingApproval,
    LeaderMissing,
    DrainBlocked,
    DeliveryFailed,
    AwaitingMachines,
    AwaitingRestart,
    NoNetwork,
    AddonFailed,
    Degraded,
    CertificatesExpiring,
    Outdated,
    // The rest of the cluster needs care.
    PoolStalled,
    DatabaseFilling,
    BackupFailing,
    SpareUnfit,
    ComponentUnready,
    AddonUnready,
    PoliciesNotEnforced,
    FirewallFailed,
    PodNetworkPublic,
    KubeletUntrusted,
    DnsCrowded,
    OperatorAlone,
    EndpointHostGone,
    EndpointChanging,
    CaExpiring,
    KubeconfigExpiring,
    KubeconfigNotFilled,
    RestoreLeftOver,
    KeysNotSaved,
    Unprotected,
    // This ends by itself.
    OperatorLate,
    Leaving,
    AwaitingTurn,
    AwaitingRecovery,
    RollingOut,
    Rotating,
    Joining,
    AwaitingLeader,
    Working,
}

impl Cause {
    pub fn tone(self) -> Tone {
        match self {
            _ if self <= Self::Stalled => Tone::Critical,
            _ if self < Self::OperatorLate => Tone::Warning,
            _ => Tone::Progressing,
        }
    }

    /// Whether the pod check has found it.
    pub fn is_of_pods(self) -> bool {
        (Self::PodsCannotStart..=Self::NamesStale).contains(&self)
    }

    /// Whether it is wrong even on a machine that is still starting. A command that waits reports only these at first.
    pub fn is_definite(self) -> bool {
        matches!(
            self,
            Self::DataCorrupt
                | Self::DatabaseFull
                | Self::WebhookDown
                | Self::WritesDenied
                | Self::DiskFull
                | Self::MemberDamagedAgain
                | Self::MemberDamaged
                | Self::ServiceFailing
                | Self::PortBlocked
                | Self::ImageMissing
                | Self::PodFailing
        )
    }
}

#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    #[serde(rename = "reason")]
    pub cause: Cause,
    pub severity: Tone,
    pub machine: Option<String>,
    /// The cause in a few words.
    pub message: String,
    pub evidence: Vec<String>,
    /// What to do, as a sentence without its last mark. The command follows it.
    pub advice: Option<String>,
    /// A whole line for a shell.
    pub command: Option<String>,
    /// It is about something else than the object itself, such as its backups or workers. JSON lists those as `concerns`.
    #[serde(skip)]
    pub is_concern: bool,
}

impl Finding {
    pub(super) fn new(cause: Cause, message: impl AsRef<str>) -> Self {
        Self {
            cause,
            severity: cause.tone(),
            machine: None,
            message: untrusted(message.as_ref(), 600),
            evidence: Vec::new(),
            advice: None,
            command: None,
            is_concern: (Cause::PoolStalled..Cause::OperatorLate).contains(&cause),
        }
    }

    pub(super) fn on(mut self, machine: &str) -> Self {
        self.machine = Some(machine.to_owned());
        self
    }

    pub(super) fn because(mut self, evidence: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        // A line break from a machine could pass for a command of ours.
        for line in evidence
            .into_iter()
            .map(|line| untrusted(line.as_ref(), 4096))
        {
            if !line.is_empty() && !self.evidence.contains(&line) && self.evidence.len() < EVIDENCE
            {
                self.evidence.push(line);
            }
        }
        self
    }

    pub(super) fn advise(
        mut self,
        advice: impl AsRef<str>,
        command: impl Into<Option<String>>,
    ) -> Self {
        self.advice = Some(untrusted(advice.as_ref(), 1024));
        self.command = command.into();
        self
    }

    /// The reason of `Ready`, if this makes it false although the operator has nothing left to do.
    pub(crate) fn unready_reason(&self) -> Option<Reason> {
        match self.cause {
            Cause::EndpointDown => Some(Reason::EndpointDown),
            Cause::ControllerDown => Some(Reason::ControllerDown),
            Cause::WebhookDown => Some(Reason::WebhookDown),
            Cause::KubeletDown if !self.is_concern => Some(Reason::KubeletDown),
            _ => None,
        }
    }

    /// The reason of `Stalled`, if this lasts. The operator can end none of these.
    pub(crate) fn stalled_reason(&self) -> Option<Reason> {
        match self.cause {
            Cause::LostQuorum => Some(Reason::QuorumLost),
            Cause::StateUnknown => Some(Reason::StateUnknown),
            Cause::DataCorrupt => Some(Reason::DataCorrupt),
            Cause::DatabaseFull => Some(Reason::DatabaseFull),
            Cause::MachinesInUse => Some(Reason::MachinesInUse),
            _ if self.severity != Tone::Critical => None,
            cause if cause.tone() == Tone::Warning => Some(Reason::NoApiServer),
            _ => self.unready_reason(),
        }
    }

    /// The cause and what to do, for lists.
    pub fn in_one_line(&self) -> String {
        let advice = self.advice.iter().flat_map(|advice| ["; ", advice]);
        let command = self.command.iter().flat_map(|command| [": ", command]);
        [&*self.message]
            .into_iter()
            .chain(advice)
            .chain(command)
            .collect()
    }

    /// The advice as it stands above the command.
    pub fn advice_in_full(&self) -> Option<String> {
        let mark = if self.command.is_some() { ":" } else { "." };
        Some(capitalized(self.advice.as_ref()?) + mark)
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{} {}", self.severity.sign(), self.message)?;
        for line in self.evidence.iter().chain(&self.advice_in_full()) {
            writeln!(f, "  {line}")?;
        }
        self.command
            .iter()
            .try_for_each(|command| writeln!(f, "    {command}"))
    }
}

/// As a sentence, unless it begins with a name such as etcd or cp-1.
pub fn capitalized(text: &str) -> String {
    let word = text.split(' ').next().unwrap_or_default();
    if word.starts_with("etcd") || word.contains(|c: char| c.is_ascii_digit()) {
        return text.to_owned();
    }
    let mut characters = text.chars();
    let first = characters.next().into_iter().flat_map(char::to_uppercase);
    first.chain(characters).collect()
}
