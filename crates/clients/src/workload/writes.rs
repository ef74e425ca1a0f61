//! Whether an API server accepts writes. It may be ready and refuse them all, for example by its own admission.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::PostParams;
use kube::{Api, Client};
use seedbed_core::bounds::Bound;
use seedbed_core::domain::untrusted;
use serde_json::json;

use super::client::{CALL_DEADLINE, post_params};
use crate::kube_ext::call::{send, within};

/// Creates a ConfigMap with `dryRun`, so that the API server checks it but does not store it.
///
/// # Errors
/// A message that says why the API server refuses it.
pub async fn takes_writes(client: &Client) -> Result<(), String> {
    let api: Api<ConfigMap> = Api::namespaced(client.clone(), "kube-system");
    let params = PostParams {
        dry_run: true,
        ..post_params()
    };
    let metadata = json!({"generateName": "seedbed-"});
    let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata});
    let object = object.to_string().into_bytes();
    let asked = send(&api, |to| to.create(&params, object));
    let asked = within(CALL_DEADLINE, asked).await;
    asked.map_err(|error| untrusted(&error.to_string(), Bound::RowMessage.limit()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::served;

    /// The result if an API server answers with this `status`.
    async fn asked(status: u16) -> Result<(), String> {
        let client = served(move |_, address| {
            assert!(address.contains("dryRun=All"), "{address}");
            let answer = json!({"kind": "Status", "apiVersion": "v1", "status": "Failure",
                "message": "denied the request", "reason": "Forbidden", "code": status});
            (status, answer)
        });
        takes_writes(&client).await
    }

    #[tokio::test]
    async fn nothing_is_stored_and_a_refusal_is_told() {
        assert_eq!(asked(201).await, Ok(()));
        let refused = asked(403).await.unwrap_err();
        assert!(refused.contains("denied the request"), "{refused}");
    }
}
