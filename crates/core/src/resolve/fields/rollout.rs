//! How changes reach running machines, and requests to renew certificates.

use jiff::Timestamp;
use kube::ResourceExt;

use super::{Checker, windows};
use crate::crd::{self, RolloutApproval, RolloutStrategy};
use crate::domain::{Rollout, show};
use crate::objects::names;

/// Checks `spec.rollout`, and applies its defaults. `has_agent`: each machine has an agent.
pub fn rollout(checker: &mut Checker, given: Option<&crd::Rollout>, has_agent: bool) -> Rollout {
    let given = given.cloned().unwrap_or_default();
    let path = "spec.rollout.strategy";
    let strategy = given.strategy.unwrap_or_else(|| {
        checker.note_default(path, &"OnBoot");
        RolloutStrategy::OnBoot
    });
    let approval = given.approval.unwrap_or_else(|| {
        checker.note_default("spec.rollout.approval", &"Automatic");
        RolloutApproval::Automatic
    });
    if given.drift_policy.is_none() {
        checker.note_default("spec.rollout.driftPolicy", &"Report");
    }
    if strategy == RolloutStrategy::InPlace && !has_agent {
        let message = "InPlace needs an agent on each machine; set agent.enabled, too";
        checker.invalid(path, message);
    }
    let after = given.reboot.as_ref().and_then(|it| it.after.as_ref());
    time(checker, "spec.rollout.reboot.after", after);
    super::wait_for::check(checker, given.wait_for.as_deref().unwrap_or_default());
    Rollout {
        strategy,
        approval,
        windows: windows(checker, given.windows.as_deref()),
        drain: given.drain,
        overwrites_edits: given.overwrites_edits(),
    }
}

/// Refuses a text that is no time.
pub(crate) fn time(checker: &mut Checker, path: &str, given: Option<&String>) {
    if let Some(text) = given.filter(|text| text.parse::<Timestamp>().is_err()) {
        checker.invalid(
            path,
            format!(
                "{} is not a time; write it as 2027-01-31T02:00:00Z",
                show(text)
            ),
        );
    }
}

/// When somebody last requested new certificates, by annotation. Any other text requests nothing: a typo must not stop a
/// cluster.
pub fn renewal_requested(object: &impl ResourceExt) -> Option<Timestamp> {
    let annotation = object.annotations().get(names::ANNOTATION_RENEW)?;
    annotation.trim().parse().ok()
}
