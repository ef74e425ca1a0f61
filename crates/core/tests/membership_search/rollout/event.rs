//! What can happen during a rollout, with the texts for traces.

use std::fmt;

use super::state::{Act, Late, Revision, Trouble};
use crate::state::Op;
use crate::world::Event as Cluster;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// An event of the model of members.
    Cluster(Cluster),
    /// A machine's agent stops its static pods, including etcd.
    Stops(u8),
    /// They run with their new files.
    Finishes(u8),
    /// They do not start, and get their old files back.
    GoesBack(u8),
    Trouble(u8, Trouble),
    /// A person reverts an edit, frees disk space, or repairs an agent.
    Mended(u8),
    /// A person removes the request for a window.
    Withdraws(u8),
    /// A person marks a spare, so that it is not free any more.
    Marks(u8),
    /// A person removes the release request of a machine that still has its member.
    TakesBack(u8),
    /// A machine has been reimaged, and may boot again.
    GivesBack(u8),
    Approves,
    Spec(Revision),
    Strategy {
        is_in_place: bool,
    },
    /// Some minutes pass while a machine is on record.
    Waits,
    /// The window has been open for 15 minutes.
    WindowEnds,
    /// The operator takes its next action, if there is one, and writes its status.
    Tells(Option<Act>),
    /// The operator takes this action, and dies before it writes its status.
    Dies(Act),
    /// The operator's write is delayed, and another operator takes over.
    Sends(Act),
    Arrives(Late),
    /// The delayed write never arrives.
    Vanishes,
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster(event) => cluster(event, f),
            Self::Stops(machine) => write!(f, "the agent of m{machine} stops its pods"),
            Self::Finishes(machine) => write!(f, "m{machine} runs with its new files"),
            Self::GoesBack(machine) => write!(f, "m{machine} goes back to its old files"),
            Self::Trouble(machine, Trouble::Silent) => {
                write!(f, "the agent of m{machine} is silent")
            }
            Self::Trouble(machine, Trouble::Edited) => {
                write!(f, "somebody edits a file on m{machine}")
            }
            Self::Trouble(machine, Trouble::Full) => write!(f, "the disk of m{machine} is full"),
            Self::Trouble(machine, Trouble::Unready) => {
                write!(f, "the API server of m{machine} is not ready")
            }
            Self::Mended(machine) | Self::Trouble(machine, Trouble::None) => {
                write!(f, "nothing is wrong with m{machine} any more")
            }
            Self::Withdraws(machine) => {
                write!(f, "somebody removes the request for a window of m{machine}")
            }
            Self::Marks(machine) => write!(f, "somebody takes m{machine} out of the spares"),
            Self::TakesBack(machine) => write!(f, "somebody takes the release of m{machine} back"),
            Self::GivesBack(machine) => write!(f, "m{machine} may boot again"),
            Self::Approves => f.write_str("a person approves the plan"),
            Self::Spec(revision) => write!(f, "the spec changes to revision {revision}"),
            Self::Strategy { is_in_place: true } => f.write_str("the spec says InPlace"),
            Self::Strategy { is_in_place: false } => f.write_str("the spec says Reprovision"),
            Self::Waits => f.write_str("some minutes pass"),
            Self::WindowEnds => f.write_str("the window is open for 15 minutes"),
            Self::Tells(None) => f.write_str("the operator writes its status"),
            Self::Tells(Some(act)) => write!(f, "the operator {act} and writes its status"),
            Self::Dies(act) => write!(f, "the operator {act} and dies"),
            Self::Sends(act) => write!(f, "the operator {act}, which is delayed, and dies"),
            Self::Arrives(late) => write!(f, "late, the operator {}", late.act),
            Self::Vanishes => f.write_str("what was delayed never arrives"),
        }
    }
}

impl fmt::Display for Act {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Release(machine) => write!(f, "asks for the release of m{machine}"),
            Self::AskForWindow(machine) => write!(f, "asks for a window of m{machine}"),
            Self::Restart(machine) => write!(f, "gives the agent of m{machine} new files"),
            Self::CloseWindow(machine) => write!(f, "gives the window of m{machine} back"),
        }
    }
}

fn cluster(event: &Cluster, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match event {
        Cluster::Crash(machine, _) => write!(f, "m{machine} loses power"),
        Cluster::Lose(machine) => write!(f, "m{machine} is lost for good"),
        Cluster::CutFromSeed(machine) => write!(f, "the seed does not reach m{machine}"),
        Cluster::BootAgain(machine) => write!(f, "m{machine} boots again"),
        Cluster::Heal(machine) => write!(f, "the seed reaches m{machine} again"),
        Cluster::Start(machine) => write!(f, "m{machine} boots from its Secret"),
        Cluster::Quiet => f.write_str("half a minute passes"),
        Cluster::Record(Op::Window(machine)) => {
            write!(f, "etcd's operator opens the window of m{machine}")
        }
        Cluster::Verified(Op::Window(machine)) => {
            write!(f, "etcd's operator closes the window of m{machine}")
        }
        other => write!(f, "{other}"),
    }
}
