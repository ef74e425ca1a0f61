//! Hands the fields that earlier commands have written to kubectl's field manager. Pure.
//!
//! Flux and `kubectl apply --server-side` take over what kubectl owns. A field that another manager owns too would stay when its
//! line is deleted.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{FieldsV1, ManagedFieldsEntry, ObjectMeta};
use serde_json::json;

pub(super) const KUBECTL: &str = "kubectl-client-side-apply";
/// That of `up` until 0.3, which named none, and that of `move` and `adopt`.
const EARLIER: [&str; 2] = ["unknown", "seedbed"];

/// The managed fields that a `stored` object should have. `None`: it has them. Seedbed's annotations stay with their manager,
/// unless the manifest has `given` them: commands write those, and no tool may remove them.
pub(super) fn handed_over(
    stored: &ObjectMeta,
    given: &ObjectMeta,
) -> Option<Vec<ManagedFieldsEntry>> {
    let is_update_by = |entry: &ManagedFieldsEntry, managers: &[&str]| {
        entry.operation.as_deref() == Some("Update")
            && entry.subresource.is_none()
            && entry
                .manager
                .as_deref()
                .is_some_and(|name| managers.contains(&name))
    };
    let stays = |field: &str| {
        let key = field.trim_start_matches("f:");
        key.contains("seedbed.dev/")
            && given
                .annotations
                .iter()
                .all(|given| !given.contains_key(key))
    };
    let mut entries = stored.managed_fields.clone()?;
    let (mut moved, mut pattern) = (json!({}), None);
    for entry in entries
        .iter_mut()
        .filter(|entry| is_update_by(entry, &EARLIER))
    {
        let mut fields = entry
            .fields_v1
            .take()
            .map(|fields| fields.0)
            .unwrap_or_default();
        let annotations = fields["f:metadata"]["f:annotations"]
            .as_object()
            .cloned()
            .unwrap_or_default();
        let (staying, others): (serde_json::Map<_, _>, _) =
            annotations.into_iter().partition(|(field, _)| stays(field));
        let kept = json!({"f:metadata": {"f:annotations": staying}});
        if fields != kept {
            // A merge leaves out what is null.
            fields["f:metadata"]["f:annotations"] =
                json!(Some(others).filter(|others| !others.is_empty()));
            json_patch::merge(&mut moved, &fields);
            pattern = Some(entry.clone());
        }
        entry.fields_v1 = (!staying.is_empty()).then_some(FieldsV1(kept));
    }
    let pattern = pattern?;
    for entry in entries.extract_if(.., |entry| is_update_by(entry, &[KUBECTL])) {
        entry
            .fields_v1
            .inspect(|fields| json_patch::merge(&mut moved, &fields.0));
    }
    entries.retain(|entry| entry.fields_v1.is_some());
    entries.push(ManagedFieldsEntry {
        manager: Some(KUBECTL.to_owned()),
        fields_v1: Some(FieldsV1(moved)),
        ..pattern
    });
    Some(entries)
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn entry(manager: &str, fields: &Value) -> Value {
        json!({"manager": manager, "operation": "Update", "fieldsV1": fields})
    }

    #[test]
    fn all_but_the_annotations_of_commands_goes_to_kubectl_once() {
        let of_commands =
            json!({"f:metadata": {"f:annotations": {"f:seedbed.dev/keys-saved": {}}}});
        let mut of_up = json!({"f:metadata": {"f:annotations": {"f:seedbed.dev/protected": {}}}, "f:spec": {"f:version": {}}});
        let mut of_both = of_up.clone();
        json_patch::merge(&mut of_both, &of_commands);
        let mut of_operator = entry("seedbed", &json!({"f:status": {}}));
        of_operator["subresource"] = "status".into();
        let of_kubectl = json!({"f:spec": {"f:paused": {}}});
        let entries = [
            entry("unknown", &of_both),
            entry(KUBECTL, &of_kubectl),
            of_operator.clone(),
        ];
        let mut stored: ObjectMeta =
            serde_json::from_value(json!({"managedFields": entries})).unwrap();
        let given =
            serde_json::from_value(json!({"annotations": {"seedbed.dev/protected": "true"}}))
                .unwrap();

        stored.managed_fields = handed_over(&stored, &given);
        json_patch::merge(&mut of_up, &of_kubectl);
        let wanted = [
            entry("unknown", &of_commands),
            of_operator,
            entry(KUBECTL, &of_up),
        ];
        assert_eq!(json!(stored.managed_fields), json!(wanted));
        assert_eq!(handed_over(&stored, &given), None);
    }
}
