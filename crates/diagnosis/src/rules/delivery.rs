//! What the delivery in the seed reports of machines.

use seedbed_core::builtin::POLICY_MODULE;
use seedbed_core::domain::NodeName;
use seedbed_core::objects::delivery::{self, State as Delivery};
use seedbed_core::objects::names::{ANNOTATION_DELIVER_AGAIN, ANNOTATION_IGNORE_PREFLIGHT};

use super::finding::{Cause, Finding};
use super::machine::{Machine, State};
use super::shell::Shell;
use crate::joined;

/// The findings about the `machines` of one `object`, which kubectl calls so. Those that are broken have their own.
pub(super) fn of_machines(
    machines: &[Machine<'_>],
    object: &str,
    shell: &Shell<'_>,
) -> Vec<Finding> {
    let is_set_up = |machine: &&Machine<'_>| {
        machine.state == State::Unprovisioned
            && machine.delivery_state() == Some(Delivery::SettingUp)
    };
    let names = joined(
        machines
            .iter()
            .filter(is_set_up)
            .map(|machine| machine.name),
    );
    let working =
        names.map(|names| Finding::new(Cause::Joining, format!("the seed is setting up {names}")));
    let requests = machines
        .iter()
        .filter_map(|machine| match machine.delivery_state()? {
            Delivery::ScriptFailed(run) => Some(delivery::request_to_repeat(machine.name, run)),
            _ => None,
        });
    // Founders are set up together, so one request is for all.
    let again = format!(
        "{ANNOTATION_DELIVER_AGAIN}={}",
        Vec::from_iter(requests).join(",")
    );
    let again = shell.kubectl_in_namespace(&["annotate", "--overwrite", object, &again]);
    let failures = machines
        .iter()
        .filter_map(|machine| of_machine(machine, &again));
    failures.chain(working).collect()
}

/// `again` is the command that has failed scripts repeated.
fn of_machine(machine: &Machine<'_>, again: &str) -> Option<Finding> {
    let (name, report) = (machine.name, machine.delivery.as_ref()?);
    name.parse::<NodeName>().ok()?;
    let mut mend =
        "do what the evidence says, and the seed tries again within two minutes".to_owned();
    if report.lines.iter().any(|line| line.starts_with('[')) {
        mend += &format!(
            ". To skip a check in brackets, list it in annotation {ANNOTATION_IGNORE_PREFLIGHT}"
        );
    }
    let finding = match (machine.state, report.state) {
        (State::Unprovisioned, Delivery::Failed) => {
            Finding::new(Cause::DeliveryFailed, format!("{name} cannot be set up")).advise(mend, None)
        }
        (_, Delivery::ScriptFailed(_)) => {
            Finding::new(Cause::DeliveryFailed, format!("the script that sets up {name} has failed")).advise(
                "read /run/seedbed-deliver/log there, and solve that. Then have all commands run once more",
                again.to_owned(),
            )
        }
        (State::Spare | State::Queued, Delivery::Failed) => {
            Finding::new(Cause::SpareUnfit, format!("the spare {name} could not be set up")).advise(mend, None)
        }
        (State::Serving, Delivery::LacksPolicyModule) => {
            Finding::new(Cause::PoliciesNotEnforced, format!("{name} enforces no NetworkPolicies"))
                .because([format!("its kernel lacks {POLICY_MODULE}")])
                .advise("install the kernel's extra modules, or disable the addon in spec.addons", None)
        }
        _ => return None,
    };
    Some(finding.on(name).because(&report.lines))
}

/// Adds to the `finding` of a broken machine why the delivery has not repaired it.
pub(super) fn explain(finding: Finding, machine: &Machine<'_>) -> Finding {
    let Some(report) = &machine.delivery else {
        return finding;
    };
    match report.state {
        Delivery::Failed => finding.because(
            report
                .lines
                .iter()
                .map(|line| format!("the seed cannot repair it: {line}")),
        ),
        Delivery::Masked => finding.because(&report.lines).advise(
            "the seed repairs the machine once you unmask that with systemctl",
            None,
        ),
        _ => finding,
    }
}

impl Machine<'_> {
    fn delivery_state(&self) -> Option<Delivery> {
        Some(self.delivery.as_ref()?.state)
    }

    /// Whether the delivery has taken on its set-up, so that nobody else has to.
    pub(super) fn is_delivered(&self) -> bool {
        matches!(
            self.delivery_state(),
            Some(
                Delivery::SettingUp | Delivery::Held | Delivery::Failed | Delivery::ScriptFailed(_)
            )
        )
    }
}
