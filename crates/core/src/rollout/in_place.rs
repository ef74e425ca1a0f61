//! What an agent can change on its machine by restarts, according to its report, and what prevents it.

use serde_json::json;

use super::drain::Drain;
use super::facts::{InPlace, Kind};
use super::questions::short_hash;
use super::step::PlanStep;
use crate::bounds::Bound;
use crate::domain::untrusted;
use crate::machine::{Account, KubeletChange, LackingFile, RestartStep, restart_steps};

/// Files that were edited on a machine, and that restarts there overwrite.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Edits {
    /// The step that overwrites them, for people. For a worker whose host changes, all of its steps, one per line.
    pub step: String,
    /// One per file. It changes with the edit, and each time the file is overwritten.
    pub hashes: Vec<String>,
}

impl Edits {
    /// The edited ones of the files that a machine lacks. `None`: there are none.
    pub fn of<'a>(lacking: impl IntoIterator<Item = &'a LackingFile>) -> Option<Self> {
        let edited = lacking.into_iter().filter(|file| file.overwrites.is_some());
        let edit = |file: &'a LackingFile| {
            let content = json!([file.path, file.from, file.overwrites]);
            (file.path.clone(), short_hash(&content.to_string()))
        };
        let (paths, hashes): (Vec<String>, Vec<String>) = edited.map(edit).unzip();
        (!paths.is_empty()).then(|| Self {
            step: PlanStep::Overwrite(paths).to_string(),
            hashes,
        })
    }
}

/// The `steps` of an agent as a plan stores them, after that which overwrites `edits`.
pub(super) fn restart(edits: Option<&Edits>, steps: Vec<RestartStep>) -> Vec<String> {
    let overwrite = edits.map(|edits| edits.step.clone());
    let steps = PlanStep::write(steps.into_iter().map(PlanStep::Agent));
    overwrite.into_iter().chain(steps).collect()
}

impl InPlace {
    /// Reads the report of an agent on a machine of this `kind`. `kubelet` is what the kubelet restarts with. For the other
    /// arguments see [`Account::obstacle`].
    pub fn of(
        kind: Kind,
        account: &Account,
        kubelet: Option<&KubeletChange>,
        has_booted_so: Option<bool>,
        instead: &str,
    ) -> Self {
        let has_api_server = kind == Kind::ControlPlane;
        let (restarting, of_kubelet) = (&account.restarting, &account.of_kubelet);
        let paths = restarting.iter().map(|file| file.path.as_str());
        let told = |files: &[LackingFile], steps| restart(Edits::of(files).as_ref(), steps);
        let kubelet_steps = kubelet.map(|change| told(of_kubelet, change.steps(has_api_server)));
        let edits = Edits::of(restarting.iter().chain(of_kubelet));
        let is_kubeconfig = |file: &LackingFile| file.path.ends_with(".conf");
        let unfit = kubelet.and_then(|change| account.unfit_for(change));
        let obstacle = unfit.or_else(|| account.obstacle(has_booted_so, instead));
        Self {
            only_renews: kubelet.is_none() && restarting.iter().all(is_kubeconfig),
            steps: told(restarting, restart_steps(paths, has_api_server)),
            kubelet: kubelet_steps.unwrap_or_default(),
            edits: edits.map(|edits| edits.hashes).unwrap_or_default(),
            awaited_kubelet: None,
            obstacle: obstacle.map(|why| untrusted(&why.message, Bound::RowMessage.limit())),
            last: account.last_restart.clone(),
            drain: None,
        }
    }

    /// The same, if this happens to the Node before the kubelet restarts.
    pub fn after(self, drain: Option<Drain>) -> Self {
        let first = PlanStep::write(drain.map(PlanStep::Drain)).into_iter();
        Self {
            kubelet: first.chain(self.kubelet).collect(),
            drain,
            ..self
        }
    }
}
