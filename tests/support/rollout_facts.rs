//! The facts that a reconcile of a ControlPlane concludes from what it sees, for `membership_search`: [`facts`] stands in for
//! the function of this name in `src/controllers/control_plane/plan/rollout.rs`, whose tests compare both.

use seedbed::crd::{RolloutStatus, RolloutStep, RolloutStrategy};
use seedbed::machine::RestartProgress;
use seedbed::objects::names;
use seedbed::rollout::{Facts, InPlace, Running, Serving};

/// Most machines of an inventory.
pub const MACHINES: usize = 6;

/// What a reconcile sees of the machines in an inventory and of their EtcdCluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Sight {
    /// The first `count` ones are the inventory.
    pub machines: [Seen; MACHINES],
    pub count: u8,
    /// Revision of the published machine configs.
    pub wanted: u8,
    /// They are of the next minor release.
    pub is_minor: bool,
    /// The EtcdCluster is settled. It is healthy if all machines with a member are ready.
    pub is_settled: bool,
    /// The machine whose window is open, and what for.
    pub open_window: Option<(u8, Change)>,
}

/// A machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Seen {
    /// Whether its member has started; `None` without a slot in the ledger.
    pub member: Option<bool>,
    /// Whether that member leads.
    pub leads: bool,
    /// Whether that member is healthy and the API server beside it ready.
    pub is_ready: bool,
    /// Whether its Node can be read.
    pub has_node: bool,
    /// Revision of its static pods.
    pub pods: u8,
    /// Revision of its kubelet.
    pub kubelet: u8,
    /// `None`: it does not answer.
    pub agent: Option<Agent>,
    pub release_requested: bool,
    /// The change that it requests a window for.
    pub window: Option<Change>,
}

/// What an agent reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Agent {
    /// Whether somebody has edited a file.
    pub has_drift: bool,
    /// The last change that it was given.
    pub last: Option<(Change, Progress)>,
}

/// A change that restarts something.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Change {
    /// The change of the machine on record.
    Recorded,
    Earlier,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Progress {
    AtWork,
    Done,
    /// The old files are back.
    Failed,
}

/// Name of a machine.
pub fn name(machine: u8) -> String {
    format!("m{machine}")
}

/// Revision of a machine config, as Nodes have it.
pub fn revision(number: u8) -> String {
    format!("{number:016x}")
}

/// Name of a change. Stands in for the function in `crates/core/src/rollout/window.rs`.
pub fn change_name(change: Change, recorded: &RolloutStatus) -> String {
    let plan = recorded.plan.as_ref().map(|plan| plan.hash.as_str());
    let since = recorded.since.as_deref().unwrap_or_default();
    let (of, plan) = (names::ROLLOUT_WINDOW, plan.unwrap_or_default());
    let what = match recorded.step {
        Some(RolloutStep::Kubelet) => names::KUBELET_WINDOW,
        _ => "",
    };
    match change {
        Change::Recorded => format!("{of}{plan}{what} since {since}"),
        Change::Earlier => format!("{of}0 since 2026-01-01T00:00:00Z"),
    }
}

/// The facts about the machines with this strategy. Leaves out approvals, the time, and all other fields of the spec.
pub fn facts(sight: &Sight, recorded: RolloutStatus, strategy: RolloutStrategy) -> Facts {
    let inventory = (0..sight.count).zip(&sight.machines);
    let mut facts = Facts {
        strategy,
        ..Facts::default()
    };
    let mut is_whole = sight.is_settled;
    for (machine, seen) in inventory {
        if let Some(has_booted) = seen.member {
            facts.machines.push(Serving {
                name: name(machine),
                wanted: revision(sight.wanted),
                lasting: revision(sight.wanted),
                running: match seen.agent {
                    _ if !seen.has_node => Running::Nothing,
                    None if seen.pods != sight.wanted => Running::Unknown,
                    _ => Running::Revision(revision(seen.pods)),
                },
                has_booted,
                leads: seen.leads,
                is_ready: seen.is_ready,
                is_emergency: false,
                in_place: in_place(sight, seen, &recorded),
            });
        } else {
            facts.free_spares += usize::from(!seen.release_requested);
        }
        if seen.release_requested {
            is_whole &= recorded.machine == Some(name(machine));
            facts.requested.insert(name(machine));
        }
        if let Some(window) = seen.window {
            let window = change_name(window, &recorded);
            facts.windows.insert(name(machine), window);
        }
    }
    is_whole &= lacks_nothing(&facts);
    let open = sight.open_window;
    facts.open_window =
        open.map(|(machine, change)| (name(machine), change_name(change, &recorded)));
    facts.unsettled = (!is_whole).then(|| "something is missing".to_owned());
    facts.recorded = recorded;
    facts
}

/// Whether all machines serve. One may be missing if it answers and can get new files in place.
fn lacks_nothing(facts: &Facts) -> bool {
    let is_missing = |one: &&Serving| !one.is_ready || one.running == Running::Nothing;
    let mut missing = facts.machines.iter().filter(is_missing);
    let (Some(first), None) = (missing.next(), missing.next()) else {
        return !facts.machines.iter().any(|one| is_missing(&one));
    };
    let gets_files = |found: &InPlace| !found.steps.is_empty() && found.obstacle.is_none();
    facts.strategy == RolloutStrategy::InPlace
        && first.running != Running::Nothing
        && first.in_place.as_ref().is_ok_and(gets_files)
}

fn in_place(sight: &Sight, seen: &Seen, recorded: &RolloutStatus) -> Result<InPlace, String> {
    let agent = seen.agent.ok_or("nothing listens")?;
    let steps = |runs: u8, step: &str| match runs == sight.wanted {
        true => Vec::new(),
        false => vec![step.to_owned()],
    };
    let last = agent.last.map(|(change, progress)| RestartProgress {
        name: change_name(change, recorded),
        step: (progress == Progress::AtWork).then(|| "restart etcd".to_owned()),
        failed: (progress == Progress::Failed).then(|| "etcd has not answered".to_owned()),
    });
    // Only a Node says which kubelet its machine has.
    let kubelet = if seen.has_node {
        seen.kubelet
    } else {
        sight.wanted
    };
    let is_at_work = last.as_ref().is_some_and(|last| last.step.is_some());
    let is_at_once = sight.is_minor && kubelet != sight.wanted && (seen.is_ready || is_at_work);
    let pods = if is_at_once { sight.wanted } else { seen.pods };
    Ok(InPlace {
        steps: steps(pods, "restart kube-apiserver"),
        kubelet: steps(kubelet, "restart kubelet"),
        obstacle: agent.has_drift.then(|| "take that back first".to_owned()),
        last,
        ..InPlace::default()
    })
}
