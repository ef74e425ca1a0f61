//! What the status says about `spec.addons`. Pure.

use seedbed_core::builtin;
use seedbed_core::conditions::{ADDONS_APPLIED, Conditions, RECONCILING, Reason, STALLED, State};
use seedbed_core::crd::{Addon, AddonStatus, ControlPlane};

/// The message of an addon with which nothing is wrong so far.
pub const PENDING: &str = "is not applied yet";

/// The stored row of each addon of the spec.
pub fn stored_rows(object: &ControlPlane) -> Vec<AddonStatus> {
    let stored = object.status.iter().flat_map(|status| &status.addons);
    let row = |addon: &Addon| {
        let row = stored.clone().find(|row| row.name == addon.name);
        row.cloned().unwrap_or_else(|| AddonStatus {
            name: addon.name.clone(),
            message: Some(PENDING.to_owned()),
            ..AddonStatus::default()
        })
    };
    object.spec.enabled_addons().map(row).collect()
}

/// Whether an addon with which nothing is wrong waits for the next reconcile.
pub fn is_pending(rows: &[AddonStatus]) -> bool {
    rows.iter().any(awaits_turn)
}

/// A stored row has only its message to tell this from a failure.
fn awaits_turn(row: &AddonStatus) -> bool {
    row.message.as_deref() == Some(PENDING)
}

/// Sets `AddonsApplied`, and `Reconciling` if nothing more urgent has. An optional addon that fails leaves `Reconciling` alone.
pub fn set_conditions(conditions: &mut Conditions, object: &ControlPlane, rows: &[AddonStatus]) {
    let is_awaited =
        |row: &&AddonStatus| awaits_turn(row) || !builtin::is_optional(&object.spec, &row.name);
    let (reason, text) = summary(rows.iter().filter(is_awaited));
    // Beside `Stalled`, kstatus would go by whichever comes first.
    let is_stalled = conditions.state(STALLED) == Some(State::True);
    if !text.is_empty() && !is_stalled && conditions.state(RECONCILING) == Some(State::False) {
        conditions.set(RECONCILING, true, reason, text);
    }
    if !rows.is_empty() {
        let (reason, text) = summary(rows.iter());
        conditions.set(ADDONS_APPLIED, text.is_empty(), reason, text);
    }
}

fn summary<'a>(rows: impl Iterator<Item = &'a AddonStatus> + Clone) -> (Reason, String) {
    let said = |row: &AddonStatus| Some(format!("addon {}: {}", row.name, row.message.as_ref()?));
    let text = Vec::from_iter(rows.clone().filter_map(said)).join("; ");
    let mut unapplied = rows.filter(|row| row.message.is_some());
    let reason = match unapplied.any(|row| !awaits_turn(row)) {
        true => Reason::AddonFailed,
        false if text.is_empty() => Reason::AsDesired,
        false => Reason::WorkloadPending,
    };
    (reason, text)
}
