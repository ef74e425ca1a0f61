//! What the status says about `spec.addons`. Pure.

use crate::conditions::{ADDONS_APPLIED, Conditions, RECONCILING, Reason, State};
use crate::crd::{Addon, AddonStatus, ControlPlane};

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
    object.spec.addons.iter().flatten().map(row).collect()
}

/// Whether an addon with which nothing is wrong waits for the next reconcile.
pub fn is_pending(rows: &[AddonStatus]) -> bool {
    rows.iter()
        .any(|row| row.message.as_deref() == Some(PENDING))
}

/// Sets `AddonsApplied`, and `Reconciling` if nothing more urgent has.
pub fn set_conditions(conditions: &mut Conditions, rows: &[AddonStatus]) {
    let said = |row: &AddonStatus| Some(format!("addon {}: {}", row.name, row.message.as_ref()?));
    let text = rows.iter().filter_map(said).collect::<Vec<_>>().join("; ");
    let mut messages = rows.iter().filter_map(|row| row.message.as_deref());
    let reason = match messages.any(|message| message != PENDING) {
        true => Reason::AddonFailed,
        false if text.is_empty() => Reason::AsDesired,
        false => Reason::WorkloadPending,
    };
    if !text.is_empty() && conditions.state(RECONCILING) == Some(State::False) {
        conditions.set(RECONCILING, true, reason, text.clone());
    }
    if !rows.is_empty() {
        conditions.set(ADDONS_APPLIED, text.is_empty(), reason, text);
    }
}
