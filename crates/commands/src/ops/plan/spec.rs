//! Whether a rollout is about the current spec. Pure.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use seedbed_core::conditions::{PAUSED, STALLED, UP_TO_DATE, is_stalled_outside_rollout};
use seedbed_core::crd::RolloutPhase;

use super::text::{Status, phase_in_words};

impl Status {
    /// Corrects what is shown if the status is about an earlier spec, or if the operator does
    /// nothing for this one. `seen` is the generation that the operator has observed.
    pub(super) fn of_this_spec(
        mut self,
        metadata: &ObjectMeta,
        seen: Option<i64>,
        conditions: &[Condition],
    ) -> Self {
        let is_outdated = |found: &&Condition| found.type_ == UP_TO_DATE && found.status == "False";
        let outdated = conditions.iter().find(is_outdated);
        let stopping = match is_stalled_outside_rollout(conditions) {
            true => STALLED,
            false => PAUSED,
        };
        let mut conditions = conditions.iter();
        let stops = conditions.find(|found| found.type_ == stopping && found.status == "True");
        if seen < metadata.generation {
            (self.phase, self.is_up_to_date) = (None, false);
            self.headline = "the changed spec is not reconciled yet".to_owned();
            self.messages.clear();
        } else if let Some(stops) = stops {
            self.phase = Some(RolloutPhase::Held);
            self.headline = phase_in_words(RolloutPhase::Held, false).to_owned();
            let why = format!("{}: {}", stops.type_, stops.message);
            self.messages = vec![why];
        } else if let Some(outdated) = outdated.filter(|_| self.phase == Some(RolloutPhase::Idle)) {
            // No rollout brings what is missing, such as another kubelet.
            self.machines.retain(|(_, state)| state.is_some());
            (self.phase, self.headline) = (None, "not up to date".to_owned());
            self.messages = vec![outdated.message.clone()];
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use seedbed_core::crd::ControlPlane;
    use serde_json::json;

    use crate::minimal;
    use crate::ops::plan::text::{View, exit_code, text};

    #[test]
    fn a_spec_that_nobody_acts_on_is_not_up_to_date() {
        let told = |kind: &str, seen: i64| {
            let condition = json!({"type": kind, "status": "True", "reason": "Any", "message": "why",
                "lastTransitionTime": "2027-01-01T00:00:00Z"});
            let mut object: ControlPlane =
                minimal::control_plane(json!({"status": {"rollout": {"phase": "Idle"}}}));
            object.metadata.generation = Some(2);
            let status = object.status.as_mut().unwrap();
            status.observed_generation = Some(seen);
            status.conditions = vec![serde_json::from_value(condition).unwrap()];
            let view = View::from(&object);
            (exit_code(&view), text(&view))
        };
        assert_eq!(told("Available", 2).0, 0);
        assert_eq!(told("Available", 1).0, 1);
        for kind in ["Stalled", "Paused"] {
            let (code, text) = told(kind, 2);
            assert_eq!(code, 2, "{text}");
            assert!(text.ends_with(&format!("\n{kind}: why\n")), "{text}");
        }
    }

    #[test]
    fn what_no_rollout_brings_is_told() {
        let why = "the kubelet of cp-1 is v1.36.8";
        let condition = json!({"type": "UpToDate", "status": "False", "reason": "Outdated", "message": why,
            "lastTransitionTime": "2027-01-01T00:00:00Z"});
        let object: ControlPlane = minimal::control_plane(json!({
            "metadata": {"namespace": "clusters"},
            "status": {
                "conditions": [condition],
                "machines": [{"name": "cp-1"}],
                "rollout": {"phase": "Idle"},
            },
        }));
        let view = View::from(&object);
        let expected = format!("ControlPlane clusters/prod: not up to date\n{why}\n");
        assert_eq!((exit_code(&view), text(&view)), (1, expected));
    }
}
