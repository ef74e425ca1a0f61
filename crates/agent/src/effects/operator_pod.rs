//! Whether the operator of a cluster that manages itself could start again.

use std::time::Duration;

use http::Method;
use kube::Client;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::patiently;
use crate::api_server::{ApiServer, Failure, call, get};
use crate::bounds::Bound;
use crate::domain::{elements, sha256_hex, untrusted};

const DEPLOYMENTS: &str =
    "/apis/apps/v1/deployments?labelSelector=app.kubernetes.io/name=seedbed&limit=1";
/// The controller that creates the operator's pods.
const CREATOR: &str = "replicaset-controller";
/// The kubelet may wait a minute before it tries its API server again.
const LOOKS: u32 = 90;
const PAUSE: Duration = Duration::from_secs(1);

/// The operator's pod as it was admitted before a change.
#[derive(Deserialize, Serialize)]
pub(super) struct OperatorPod {
    admitted: String,
}

impl OperatorPod {
    /// `None`: the operator runs elsewhere, or its pod is not admitted now.
    pub(super) async fn find(server: &ApiServer) -> Option<Self> {
        let (pods, pod) = template(&server.client).await.ok()??;
        let admitted = admit(&server.as_controller(CREATOR).await.ok()?, &pods, &pod)
            .await
            .ok()?;
        Some(Self { admitted })
    }

    /// A dry run is enough if admission makes the same of the pod as before. Otherwise only a start on this `node` can tell.
    pub(super) async fn starts(&self, server: &ApiServer, node: &str) -> Result<(), String> {
        let again = || async {
            let admitted = async {
                let Some((pods, pod)) = template(&server.client).await? else {
                    return Ok(None);
                };
                let creator = server.as_controller(CREATOR).await?;
                let is_changed = admit(&creator, &pods, &pod).await? != self.admitted;
                Ok::<_, Failure>(is_changed.then_some((creator, pods, pod)))
            };
            match admitted.await {
                Err(failure) if failure.is_unauthenticated() => Ok(None),
                other => other.map_err(refused),
            }
        };
        let Some((creator, pods, pod)) = patiently(again).await? else {
            return Ok(());
        };
        let made = call(&creator, Method::POST, &pods, Some(&trial(pod, node)))
            .await
            .map_err(refused)?;
        let name = made["metadata"]["name"].as_str().unwrap_or_default();
        let outcome = watch(
            &server.client,
            &format!("{pods}?fieldSelector=metadata.name={name}"),
        )
        .await;
        if let Err(failure) = call(
            &creator,
            Method::DELETE,
            &format!("{pods}/{name}?gracePeriodSeconds=0"),
            None,
        )
        .await
        {
            tracing::warn!(
                name,
                why = failure.message,
                "the trial of the operator's pod stays"
            );
        }
        outcome.map_err(|why| {
            let why = untrusted(&why, Bound::RowMessage.limit() / 4);
            format!("changes the operator's pod so that it cannot start ({why})")
        })
    }
}

fn refused(failure: Failure) -> String {
    format!("does not admit the operator's pod ({})", failure.message)
}

/// The path of the pods in the operator's namespace, and the pod that its Deployment would make.
async fn template(client: &Client) -> Result<Option<(String, Value)>, Failure> {
    let mut deployments = get(client, DEPLOYMENTS).await?;
    let Some(deployment) = deployments["items"].get_mut(0) else {
        return Ok(None);
    };
    let namespace = deployment["metadata"]["namespace"]
        .as_str()
        .unwrap_or_default();
    let pods = format!("/api/v1/namespaces/{namespace}/pods");
    let mut pod = deployment["spec"]["template"].take();
    pod["metadata"]["generateName"] = "seedbed-trial-".into();
    Ok(Some((pods, pod)))
}

/// The hash of what admission makes of the pod's spec.
async fn admit(client: &Client, pods: &str, pod: &Value) -> Result<String, Failure> {
    let spec = &call(
        client,
        Method::POST,
        &format!("{pods}?dryRun=All"),
        Some(pod),
    )
    .await?["spec"];
    // The volume of its token has a random name.
    let mut names = elements(&spec["volumes"]).filter_map(|volume| volume["name"].as_str());
    let random = names.find(|name| name.starts_with("kube-api-access-"));
    Ok(sha256_hex(
        spec.to_string()
            .replace(random.unwrap_or("kube-api-access-"), ""),
    ))
}

/// The same pod, but it ends at once, takes no port, and belongs to no ReplicaSet.
fn trial(mut pod: Value, node: &str) -> Value {
    pod["metadata"]["labels"]["app.kubernetes.io/name"] = "seedbed-trial".into();
    let spec = &mut pod["spec"];
    spec["nodeName"] = node.into();
    spec["restartPolicy"] = "Never".into();
    let mut container = spec["containers"][0].take();
    container["args"] = json!(["--version"]);
    for field in [
        "ports",
        "livenessProbe",
        "readinessProbe",
        "startupProbe",
        "resources",
    ] {
        container[field] = Value::Null;
    }
    spec["containers"] = json!([container]);
    pod
}

/// `list` is the path of a list that has only that pod.
async fn watch(client: &Client, list: &str) -> Result<(), String> {
    for _ in 0..LOOKS {
        sleep(PAUSE).await;
        let found = get(client, list).await.unwrap_or_default();
        let status = &found["items"][0]["status"];
        let state = &status["containerStatuses"][0]["state"];
        let messages = [
            &state["waiting"]["message"],
            &state["terminated"]["message"],
            &status["message"],
        ];
        match (
            status["phase"].as_str(),
            messages.into_iter().find_map(Value::as_str),
        ) {
            (Some("Succeeded"), _) => return Ok(()),
            (_, Some(message)) => return Err(message.to_owned()),
            (Some("Failed"), _) => return Err("it has failed".to_owned()),
            _ => {}
        }
    }
    Err(format!("it has not run within {LOOKS} s"))
}
