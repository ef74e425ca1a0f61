//! The status of an object that cannot be read.

use kube::api::{Patch, PatchParams};
use kube::core::Request;
use kube::{Resource, ResourceExt};
use seedbed_clients::kube_ext::guarded::{Guarded, Unreadable};
use seedbed_core::conditions::{Conditions, READY, RECONCILING, Reason, STALLED};
use seedbed_core::crd::Health;
use seedbed_core::domain::{rfc3339, untrusted};
use serde_json::json;

use super::context::Context;
use super::error::Error;
use super::write_status::count_conditions;

/// Reports in the conditions that an object cannot be read. The rest of its status stays as it is, because it may hold records
/// such as a ledger. The response is not parsed: it is the same object.
pub async fn write_status<K>(
    guarded: &Guarded<K>,
    unreadable: &Unreadable,
    context: &Context,
) -> Result<(), Error>
where
    K: Resource<DynamicType = ()> + Clone,
{
    let before = &unreadable.conditions;
    let mut conditions = Conditions::unknown(&[READY, RECONCILING, STALLED]);
    conditions.set(STALLED, true, Reason::InvalidObject, &unreadable.error);
    conditions.set(RECONCILING, false, Reason::Blocked, "");
    conditions.set_ready(&[]);
    let events = conditions.events(before);
    let generation = unreadable.metadata.generation;
    let after = conditions.merged(before, generation, context.clock.now());
    if *before != after || unreadable.observed_generation != generation {
        // Earlier findings would pass for current ones. An EtcdRestore has neither field, so there they are dropped.
        let finding = json!({
            "reason": "Stalled", "severity": Health::Critical, "message": "the object cannot be read",
            "evidence": [untrusted(&unreadable.error, 1024)], "advice": "fix the spec", "since": rfc3339(context.clock.now()),
        });
        let body = json!({"status": {
            "observedGeneration": generation, "conditions": after, "health": Health::Critical, "findings": [finding],
        }});
        let namespace = guarded.namespace().unwrap_or_default();
        let request = Request::new(K::url_path(&(), Some(&namespace)))
            .patch_subresource(
                "status",
                &guarded.name_any(),
                &PatchParams::default(),
                &Patch::Merge(body),
            )
            .map_err(|error| Error::Bug(error.to_string()))?;
        let written = context.client.request_text(request).await;
        written.map_err(Error::api("saying that an object cannot be read"))?;
    }
    count_conditions(guarded, &after, context);
    for event in &events {
        context.events.publish(guarded, event).await;
    }
    Ok(())
}
