//! Pulls images of static pods before these restart with them: for each, a pod on the machine prints its version.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::try_join_all;
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, Toleration};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt as _};
use seedbed_core::bounds::Bound;
use seedbed_core::domain::{NodeName, untrusted};
use seedbed_core::machine::MachinePod;

use super::client::{CALL_DEADLINE, post_params};
use crate::kube_ext::call::{CallError, within};
use crate::kube_ext::delete::delete;
use crate::kube_ext::read::{get_opt, list};

/// The image that a pod was made for. Its own image may differ, because admission may rewrite it.
const ANNOTATION_IMAGE: &str = "seedbed.dev/image";
/// The static pod whose image a pod pulls.
const LABEL_PROGRAM: &str = "seedbed.dev/pulls-image-of";
/// How often pods that have failed are replaced. A kubelet refuses pods while its disk is full, or its machine shuts
/// down.
pub const PULL_RETRY: Duration = Duration::from_secs(300);

/// The image that a machine is to have for one of its static pods.
pub struct Pull<'a> {
    /// Name of its Node.
    pub machine: &'a NodeName,
    /// The static pod.
    pub pod: MachinePod,
    /// `None`: the pod keeps its image. A pod that pulls another one is deleted.
    pub image: Option<&'a str>,
}

/// The state of a pull.
enum Pulled {
    /// The image is there. Holds the pod that has run it.
    Done(Option<Box<Pod>>),
    /// What it waits for, for people.
    Waits(String),
}

/// Has kubelets pull images, and returns a message about the first that is pending. `None`: all are there. `retries`:
/// pods that have failed make room for others.
pub async fn prepull(
    client: &Client,
    pulls: &[Pull<'_>],
    retries: bool,
) -> Result<Option<String>, CallError> {
    let api: Api<Pod> = Api::namespaced(client.clone(), "kube-system");
    let mut done = Vec::new();
    let mut waits = None;
    for pulled in try_join_all(pulls.iter().map(|one| pull(&api, one, retries))).await? {
        match pulled {
            Pulled::Done(pod) => done.extend(pod),
            Pulled::Waits(what) => waits = waits.or(Some(what)),
        }
    }
    if waits.is_none() {
        try_join_all(done.iter().map(|pod| delete(&api, &**pod, CALL_DEADLINE))).await?;
    }
    Ok(waits)
}

async fn pull(api: &Api<Pod>, wanted: &Pull<'_>, retries: bool) -> Result<Pulled, CallError> {
    let (machine, program) = (wanted.machine, wanted.pod.name());
    // By machine, not by name: a kubelet may create pods of any name, but only on its own Node.
    let ours = ListParams::default()
        .labels(&format!("{LABEL_PROGRAM}={program}"))
        .fields(&format!("spec.nodeName={machine}"));
    let found = within(CALL_DEADLINE, list(api, &ours)).await?;
    if !found.is_whole {
        let why = "has a pod in kube-system that cannot be read, with the label";
        return Ok(Pulled::Waits(format!("{machine} {why} {LABEL_PROGRAM}")));
    }
    let image = match wanted.image {
        Some(image) if runs(api, &format!("{program}-{machine}"), image).await? => None,
        other => other,
    };
    let is_for_it = |found: &Pod| {
        let made_for = found.annotations().get(ANNOTATION_IMAGE);
        made_for.is_some_and(|made_for| image == Some(made_for.as_str()))
    };
    let (mut pulling, others): (Vec<Pod>, Vec<Pod>) = found.items.into_iter().partition(is_for_it);
    let kept = pulling.pop();
    // A request that has timed out may have made one more.
    for other in others.into_iter().chain(pulling) {
        delete(api, &other, CALL_DEADLINE).await?;
    }
    let Some(image) = image else {
        return Ok(Pulled::Done(None));
    };
    let pulls = format!("{machine} pulls {image}");
    // Its kubelet does not say whether the image is there. It is once the first machine has restarted.
    let waits = format!("making sure that {machine} has {image}");
    let Some(kept) = kept else {
        let pod = pod(machine, program, image);
        within(CALL_DEADLINE, api.create(&post_params(), &pod)).await?;
        return Ok(Pulled::Waits(waits));
    };
    let phase = kept
        .status
        .as_ref()
        .and_then(|status| status.phase.as_deref());
    if retries && phase == Some("Failed") {
        delete(api, &kept, CALL_DEADLINE).await?;
    }
    Ok(match has_ended(&kept) {
        Ok(true) => Pulled::Done(Some(Box::new(kept))),
        Ok(false) => Pulled::Waits(waits),
        Err(why) => Pulled::Waits(format!("{pulls}: {why}")),
    })
}

/// Whether a static pod runs this image already. A pod that pulls it has to pass admission, which may be what the change repairs.
async fn runs(api: &Api<Pod>, mirror: &str, image: &str) -> Result<bool, CallError> {
    let found = within(CALL_DEADLINE, get_opt(api, mirror)).await?;
    Ok(found.is_some_and(|pod| {
        let mut containers = pod.spec.iter().flat_map(|spec| &spec.containers);
        let is_running = pod
            .status
            .as_ref()
            .is_some_and(|status| status.phase.as_deref() == Some("Running"));
        is_running && containers.any(|container| container.image.as_deref() == Some(image))
    }))
}

/// A pod that needs neither a scheduler nor a pod network, and that tolerates all taints.
fn pod(machine: &NodeName, program: &str, image: &str) -> Pod {
    let container = Container {
        name: program.to_owned(),
        image: Some(image.to_owned()),
        image_pull_policy: Some("IfNotPresent".to_owned()),
        command: Some(vec![program.to_owned(), "--version".to_owned()]),
        ..Container::default()
    };
    let everything = Toleration {
        operator: Some("Exists".to_owned()),
        ..Toleration::default()
    };
    let spec = PodSpec {
        node_name: Some(machine.to_string()),
        host_network: Some(true),
        restart_policy: Some("Never".to_owned()),
        automount_service_account_token: Some(false),
        tolerations: Some(vec![everything]),
        containers: vec![container],
        ..PodSpec::default()
    };
    Pod {
        metadata: ObjectMeta {
            generate_name: Some(format!("seedbed-pull-{program}-{machine}-")),
            labels: Some(BTreeMap::from([(
                LABEL_PROGRAM.to_owned(),
                program.to_owned(),
            )])),
            annotations: Some(BTreeMap::from([(
                ANNOTATION_IMAGE.to_owned(),
                image.to_owned(),
            )])),
            ..ObjectMeta::default()
        },
        spec: Some(spec),
        ..Pod::default()
    }
}

/// Whether such a pod has run. An error says why it does not.
fn has_ended(pod: &Pod) -> Result<bool, String> {
    let Some(status) = &pod.status else {
        return Ok(false);
    };
    let containers = status.container_statuses.iter().flatten();
    let states = containers.filter_map(|container| container.state.as_ref());
    let said = |text: &str| untrusted(text, Bound::UntrustedMessage.limit());
    match status.phase.as_deref() {
        Some("Succeeded") => Ok(true),
        Some("Failed") => {
            let mut ended = states.filter_map(|state| state.terminated.as_ref());
            let ended = ended.find_map(|ended| ended.message.as_ref().or(ended.reason.as_ref()));
            let why = status.message.as_ref().or(status.reason.as_ref()).or(ended);
            let why = why.map_or("it has failed", String::as_str);
            let name = pod.name_any();
            let again = format!(
                "tried again every {} minutes, or when you delete pod {name} in kube-system",
                PULL_RETRY.as_secs() / 60
            );
            Err(format!("{}; {again}", said(why)))
        }
        _ => {
            let mut waiting = states.filter_map(|state| state.waiting.as_ref());
            let why = waiting.find_map(|waiting| waiting.message.as_deref());
            why.map_or(Ok(false), |why| Err(said(why)))
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use serde_json::{Value, json};

    use super::*;
    use crate::fixture::served;

    /// Otherwise the kubelet of a worker could hold up every upgrade, with a static pod of its own in kube-system.
    #[tokio::test]
    async fn only_pods_on_the_machine_itself_count() {
        let client = served(|_, address| {
            let is_of_machine = address.contains("fieldSelector=spec.nodeName%3Dcp-1");
            let answer = match is_of_machine {
                true => json!({"metadata": {}, "items": []}),
                false => json!({
                    "metadata": {"name": "a-pod", "annotations": {ANNOTATION_IMAGE: "etcd:1"}},
                    "spec": {"nodeName": "w-1", "containers": []},
                    "status": {"phase": "Succeeded"},
                }),
            };
            (200, answer)
        });
        let machine: NodeName = "cp-1".parse().unwrap();
        let wanted = Pull {
            machine: &machine,
            pod: MachinePod::Etcd,
            image: Some("etcd:1"),
        };
        let waits = prepull(&client, &[wanted], true).await;
        let said = "making sure that cp-1 has etcd:1";
        assert_eq!(waits.unwrap().as_deref(), Some(said));
    }

    /// Pulls an image on a machine that has two pods for that in this phase. Returns whether it waits, and how many
    /// pods are deleted.
    async fn pulled(phase: &'static str, retries: bool) -> (bool, usize) {
        let deleted = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&deleted);
        let client = served(move |method, _| {
            if method == "DELETE" {
                counted.fetch_add(1, Ordering::Relaxed);
            }
            let pods = ["a", "b"].map(|name| {
                json!({
                    "metadata": {"name": name, "annotations": {ANNOTATION_IMAGE: "etcd:1"}},
                    "spec": {"nodeName": "cp-1", "containers": []},
                    "status": {"phase": phase},
                })
            });
            (200, json!({"metadata": {}, "items": pods}))
        });
        let machine: NodeName = "cp-1".parse().unwrap();
        let wanted = Pull {
            machine: &machine,
            pod: MachinePod::Etcd,
            image: Some("etcd:1"),
        };
        let waits = prepull(&client, &[wanted], retries).await.unwrap();
        (waits.is_some(), deleted.load(Ordering::Relaxed))
    }

    /// Nobody looks for these pods again before the next change of an image.
    #[tokio::test]
    async fn no_pod_is_left_once_the_image_is_there() {
        assert_eq!(pulled("Succeeded", false).await, (false, 2));
    }

    /// For example, its disk was full. One of the two pods is one too many in any case.
    #[tokio::test]
    async fn a_machine_that_could_not_pull_an_image_tries_again() {
        assert_eq!(pulled("Pending", true).await, (true, 1));
        assert_eq!(pulled("Failed", false).await, (true, 1));
        assert_eq!(pulled("Failed", true).await, (true, 2));
    }

    fn ended(status: &Value) -> Result<bool, String> {
        let pod = json!({"metadata": {"name": "seedbed-pull-etcd-cp-1"}, "status": status});
        has_ended(&serde_json::from_value(pod).unwrap())
    }

    #[test]
    fn an_image_is_there_once_its_program_has_run() {
        let in_state = |phase: &str, state: Value| {
            let container = json!({"name": "etcd", "image": "", "imageID": "", "ready": false,
                "restartCount": 0, "state": state});
            ended(&json!({"phase": phase, "containerStatuses": [container]}))
        };
        assert_eq!(ended(&Value::Null), Ok(false));
        assert_eq!(ended(&json!({"phase": "Succeeded"})), Ok(true));
        let creating = json!({"waiting": {"reason": "ContainerCreating"}});
        assert_eq!(in_state("Pending", creating), Ok(false));
        let unknown = json!({"waiting": {"reason": "ImagePullBackOff", "message": "not\nfound"}});
        let said = in_state("Pending", unknown);
        assert_eq!(said, Err("not found".to_owned()));
        let other = json!({"terminated": {"exitCode": 128, "message": "exec format error"}});
        let said = in_state("Failed", other).unwrap_err();
        let again = "tried again every 5 minutes, or when you delete pod seedbed-pull-etcd-cp-1 in kube-system";
        assert_eq!(said, format!("exec format error; {again}"));
    }
}
