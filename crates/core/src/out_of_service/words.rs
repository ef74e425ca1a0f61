//! What conditions, findings and plans say about a machine that leaves.

use crate::crd::{LeavingStage as Stage, OutOfService};

/// What happens to a machine at a `stage`, to follow its name. `None`: Seedbed is not at work on it.
pub fn doing(stage: Stage) -> Option<&'static str> {
    Some(match stage {
        Stage::Waiting => "is about to leave",
        Stage::Draining => "is being drained",
        Stage::Drained => "is drained",
        Stage::Stopping => "is being stopped",
        Stage::Stopped | Stage::Deleting => "is being removed",
        Stage::Unreachable | Stage::Deleted | Stage::Left => return None,
    })
}

/// The same with what it waits for.
pub fn in_words(row: &OutOfService) -> Option<String> {
    let details = row.message.iter().flat_map(|message| [": ", message]);
    Some([doing(row.stage)?].into_iter().chain(details).collect())
}
