//! Brings the desired objects into the workload cluster.

use futures::{StreamExt as _, stream};
use jiff::Timestamp;
use k8s_openapi::api::admissionregistration::v1::{
    ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding,
};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use k8s_openapi::api::core::v1::{ConfigMap, Service, ServiceAccount};
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, Role, RoleBinding};
use kube::Client;
use kube::core::ApiResource;
use seedbed_core::bounds::Bound;
use serde_json::Value;

use super::client::CALL_DEADLINE;
use super::config_maps::{is_kept, keep_without_hash};
use super::desired::{Desired, Stage};
use super::difference::{difference, has_left_over};
use super::pages::Weighed;
use super::{FIELD_MANAGER, keep_running_pods, restarts, running_config};
use crate::kube_ext::apply::{dry_run, live, server_side_apply};
use crate::kube_ext::call::CallError;

/// Annotation with which people keep a role or binding as it is. API servers respect it for their default roles.
const KEPT: &str = "rbac.authorization.kubernetes.io/autoupdate";

/// Requests in flight to one workload cluster.
pub(super) const CALLS_AT_ONCE: usize = 8;

/// What a pass over the workload cluster did and found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// Writes that were made; 0 once everything is in place.
    pub written: usize,
    /// Objects that were written, such as `ConfigMap kube-system/kubeadm-config`, without Nodes.
    pub objects: Vec<String>,
    /// Everything is in the workload cluster as desired.
    pub in_place: bool,
    /// Objects that could not be brought in place.
    pub problems: Vec<ApplyProblem>,
    /// An object could not be read in time, which ended the pass.
    is_unanswered: bool,
    /// CoreDNS stays as it is until kube-proxy has started.
    #[doc(hidden)]
    pub awaits_kube_proxy: bool,
}

/// An object that could not be brought in place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApplyProblem {
    /// `ConfigMap kube-system/kubeadm-config`.
    pub object: String,
    /// Error message for people.
    pub message: String,
}

impl ApplyProblem {
    pub(super) fn new(object: String, message: &impl ToString) -> Self {
        Self {
            object,
            message: message.to_string(),
        }
    }
}

impl Applied {
    pub(super) fn settled() -> Self {
        Self {
            written: 0,
            objects: Vec::new(),
            in_place: true,
            problems: Vec::new(),
            is_unanswered: false,
            awaits_kube_proxy: false,
        }
    }

    /// Whether the pass ended because an object could not be read in time, and had found nothing out of place.
    pub fn is_cut_short(&self) -> bool {
        self.is_unanswered && self.written == 0 && self.problems.len() == 1
    }

    pub(super) fn fail(&mut self, problem: ApplyProblem) {
        self.in_place = false;
        self.problems.push(problem);
    }
}

/// Why one object is not in place.
#[derive(Debug, thiserror::Error)]
enum ObjectError {
    #[error(transparent)]
    Unread(CallError),
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("is written, but the server keeps another value at {0}")]
    KeptOtherwise(String),
    #[error("objects of kind {0} are not applied by this module")]
    UnknownKind(String),
}

/// What a pass has done with one object.
enum Brought {
    Unchanged,
    Written,
    AwaitsKubeProxy,
}

impl ObjectError {
    fn is_unreachable(&self) -> bool {
        match self {
            Self::Unread(error) | Self::Call(error) => error.is_unreachable(),
            Self::KeptOtherwise(_) | Self::UnknownKind(_) => false,
        }
    }
}

/// Reads every object and writes those that differ, stage by stage. An object that fails does not
/// stop the others; a workload cluster that does not answer ends the pass.
pub async fn apply(client: &Client, desired: &[Desired]) -> Applied {
    pass(client, desired, None).await
}

/// The same for a cluster with applications: CoreDNS is not updated while kube-proxy restarts.
#[doc(hidden)]
pub async fn apply_in_turn(client: &Client, desired: &[Desired], now: Timestamp) -> Applied {
    pass(client, desired, Some(now)).await
}

/// Without `now`, nothing waits.
async fn pass(client: &Client, desired: &[Desired], now: Option<Timestamp>) -> Applied {
    let mut applied = Applied::settled();
    for stage in Stage::ALL {
        // Gathered first: a lazy closure over references keeps callers from being `Send`.
        let calls: Vec<_> = desired
            .iter()
            .filter(|object| object.stage == stage)
            .map(|object| async move { (object, bring_in_place(client, object, now).await) })
            .collect();
        // kube-proxy comes first, and CoreDNS has to see that it has changed.
        let at_once = if stage == Stage::Addons {
            1
        } else {
            CALLS_AT_ONCE
        };
        let mut outcomes = stream::iter(calls).buffered(at_once);
        while let Some((object, outcome)) = outcomes.next().await {
            match outcome {
                Ok(Brought::Unchanged) => {}
                Ok(Brought::AwaitsKubeProxy) => {
                    applied.in_place = false;
                    applied.awaits_kube_proxy = true;
                }
                Ok(Brought::Written) => {
                    applied.written += 1;
                    applied.objects.push(object.to_string());
                }
                Err(error) => {
                    applied.fail(ApplyProblem::new(object.to_string(), &error));
                    if error.is_unreachable() {
                        applied.is_unanswered = matches!(error, ObjectError::Unread(_));
                        return applied;
                    }
                }
            }
        }
    }
    applied
}

/// Writes the object if it differs.
async fn bring_in_place(
    client: &Client,
    desired: &Desired,
    now: Option<Timestamp>,
) -> Result<Brought, ObjectError> {
    let resource = resource(desired)?;
    let (namespace, name) = (desired.namespace(), desired.name());
    let live = live(client, &resource, namespace, name, CALL_DEADLINE).await;
    let live = live.map_err(ObjectError::Unread)?;
    Weighed::up_to(Bound::KeptBytes).add(&live)?;
    let object = with_live_values(desired, live.as_ref());
    let is_in_place = |live: &Value| {
        live["metadata"]["annotations"][KEPT] == "false"
            || (difference(&object, live).is_none() && !has_left_over(&object, live, FIELD_MANAGER))
    };
    if live.as_ref().is_some_and(is_in_place) {
        return Ok(Brought::Unchanged);
    }
    let replaces_dns = live.is_some() && (desired.kind(), name) == ("Deployment", "coredns");
    // Free the memory before the next call: others decide how large the live object is.
    drop(live);
    if let Some(now) = now.filter(|_| replaces_dns)
        && restarts::holds_dns(client, now).await?
    {
        return Ok(Brought::AwaitsKubeProxy);
    }
    let stored =
        server_side_apply(client, &resource, &object, FIELD_MANAGER, CALL_DEADLINE).await?;
    match difference(&object, &stored) {
        None => Ok(Brought::Written),
        Some(path) => Err(ObjectError::KeptOtherwise(path)),
    }
}

/// Why [`apply`] would write an object that it has never written; `None`: it would not.
#[doc(hidden)]
pub async fn would_write(client: &Client, desired: &Desired) -> Result<Option<String>, String> {
    let failed = |error: &dyn ToString| format!("{desired}: {}", error.to_string());
    let resource = resource(desired).map_err(|error| failed(&error))?;
    let live = live(
        client,
        &resource,
        desired.namespace(),
        desired.name(),
        CALL_DEADLINE,
    )
    .await;
    let Some(mut live) = live.map_err(|error| failed(&error))? else {
        return Ok(Some("is missing".to_owned()));
    };
    // `seedbed adopt` says so before there is an operator.
    if let Some(patch) = running_config(&desired.object) {
        json_patch::merge(&mut live, &patch);
    }
    let differs = difference(&with_live_values(desired, Some(&live)), &live);
    let differs = differs.filter(|_| live["metadata"]["annotations"][KEPT] != "false");
    Ok(differs.map(|path| format!("differs in {path}")))
}

/// Names the first workload of these, such as kube-proxy, that an API server would not store now, with the reason: most
/// often, an admission webhook fails. `None`: it would store all of them.
///
/// # Errors
/// It does not answer.
pub async fn refused_workload(
    client: &Client,
    objects: &[Desired],
) -> Result<Option<String>, CallError> {
    for desired in objects {
        let has_pods = desired.object.pointer("/spec/template").is_some();
        let Some(resource) = resource(desired).ok().filter(|_| has_pods) else {
            continue;
        };
        let (namespace, name) = (desired.namespace(), desired.name());
        let live = live(client, &resource, namespace, name, CALL_DEADLINE).await?;
        let object = with_live_values(desired, live.as_ref());
        match dry_run(client, &resource, &object, FIELD_MANAGER, CALL_DEADLINE).await {
            Ok(()) => {}
            // The object was read in time. The API server names a silent webhook only after its timeout, usually 10 s.
            Err(error @ CallError::Deadline(_)) => {
                return Ok(Some(format!(
                    "{desired}: {error}, probably because of an admission webhook: list them with kubectl get \
                     mutatingwebhookconfigurations,validatingwebhookconfigurations"
                )));
            }
            Err(error) if error.is_unreachable() => return Err(error),
            Err(error) => return Ok(Some(format!("{desired}: {error}"))),
        }
    }
    Ok(None)
}

/// The desired object, with the live values of fields that people may edit. They have to be in the body: an apply removes
/// fields that an earlier one had and this one leaves out.
fn with_live_values(desired: &Desired, live: Option<&Value>) -> Value {
    let mut object = desired.object.clone();
    let Some(live) = live.filter(|live| is_kept(desired, live)) else {
        return object;
    };
    for pointer in desired.live_wins {
        if let (Some(field), Some(live)) = (object.pointer_mut(pointer), live.pointer(pointer)) {
            field.clone_from(live);
        }
    }
    keep_without_hash(&mut object, live);
    keep_running_pods(&mut object, live);
    object
}

fn resource(desired: &Desired) -> Result<ApiResource, ObjectError> {
    Ok(match desired.kind() {
        "ClusterRole" => ApiResource::erase::<ClusterRole>(&()),
        "ClusterRoleBinding" => ApiResource::erase::<ClusterRoleBinding>(&()),
        "ConfigMap" => ApiResource::erase::<ConfigMap>(&()),
        "DaemonSet" => ApiResource::erase::<DaemonSet>(&()),
        "Deployment" => ApiResource::erase::<Deployment>(&()),
        "Role" => ApiResource::erase::<Role>(&()),
        "RoleBinding" => ApiResource::erase::<RoleBinding>(&()),
        "Service" => ApiResource::erase::<Service>(&()),
        "ServiceAccount" => ApiResource::erase::<ServiceAccount>(&()),
        "ValidatingAdmissionPolicy" => ApiResource::erase::<ValidatingAdmissionPolicy>(&()),
        "ValidatingAdmissionPolicyBinding" => {
            ApiResource::erase::<ValidatingAdmissionPolicyBinding>(&())
        }
        other => return Err(ObjectError::UnknownKind(other.to_owned())),
    })
}

#[cfg(test)]
mod tests {
    use http::{Method, Request, Response};
    use kube::client::Body;
    use seedbed_core::domain::ControlPlane;
    use seedbed_core::pki::fixture::control_plane;
    use serde_json::json;
    use tower::BoxError;

    use super::*;
    use crate::fixture::served;
    use crate::workload::addons;

    fn of_kube_proxy(control_plane: &ControlPlane) -> Desired {
        let mut objects = addons(control_plane).unwrap().into_iter();
        let is_it = |object: &Desired| object.to_string() == "ConfigMap kube-system/kube-proxy";
        objects.find(is_it).unwrap()
    }

    /// What is said of an API server that does not take CoreDNS, which somebody has scaled. `is_silent`: a webhook
    /// keeps it from answering.
    async fn refused(is_silent: bool) -> String {
        let server = tower::service_fn(move |request: Request<Body>| async move {
            let (head, body) = request.into_parts();
            let is_read = head.method == Method::GET;
            let query = head.uri.query().unwrap_or_default();
            assert!(is_read || query.contains("dryRun=All"), "{query}");
            let (code, answer) = if is_read || !head.uri.path().ends_with("/coredns") {
                let stored = json!({"metadata": {"name": "stored"}, "spec": {"replicas": 5}});
                (200_u16, stored)
            } else {
                let sent: Value = serde_json::from_slice(&body.collect_bytes().await?)?;
                assert_eq!(sent["spec"]["replicas"], 5);
                if is_silent {
                    std::future::pending::<()>().await;
                }
                let status = json!({"kind": "Status", "apiVersion": "v1", "status": "Failure",
                    "message": "a webhook fails", "reason": "InternalError", "code": 500});
                (500, status)
            };
            let answer = Body::from(answer.to_string().into_bytes());
            Ok::<_, BoxError>(Response::builder().status(code).body(answer).unwrap())
        });
        let (client, objects) = (Client::new(server, "default"), addons(&control_plane(1)));
        let refused = refused_workload(&client, &objects.unwrap()).await;
        refused.unwrap().unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_workload_that_would_be_refused_is_named_and_nothing_is_stored() {
        let expected = "Deployment kube-system/coredns: a webhook fails";
        assert_eq!(refused(false).await, expected);
        let said = refused(true).await;
        let expected = "Deployment kube-system/coredns: no answer within 5 s, probably because of an admission webhook";
        assert!(said.starts_with(expected), "{said}");
    }

    /// Whether an outdated CoreDNS waits, this long after Seedbed has updated kube-proxy, whose pods keep being replaced.
    async fn dns_waits(seconds: i64) -> bool {
        let now = Timestamp::from_second(seconds).unwrap();
        let client = served(move |method, address| {
            let writes = json!([
                {"manager": FIELD_MANAGER, "time": Timestamp::UNIX_EPOCH},
                {"manager": "kube-controller-manager", "time": now},
            ]);
            let status = json!({"desiredNumberScheduled": 99, "updatedNumberScheduled": 1});
            match (method, address.contains("/daemonsets/")) {
                ("GET", true) => (
                    200,
                    json!({"metadata": {"managedFields": writes}, "status": status}),
                ),
                _ => (200, json!({"metadata": {"name": "outdated"}})),
            }
        });
        let mut objects = addons(&control_plane(1)).unwrap();
        objects.retain(|object| object.kind() == "Deployment");
        let applied = apply_in_turn(&client, &objects, now).await;
        assert!(!applied.in_place);
        // After a write, the answer still differs.
        assert_eq!(applied.problems.is_empty(), applied.awaits_kube_proxy);
        applied.awaits_kube_proxy
    }

    #[tokio::test]
    async fn core_dns_is_updated_after_kube_proxy_but_does_not_wait_for_ever() {
        assert!(dns_waits(0).await && dns_waits(299).await);
        assert!(!dns_waits(300).await);
    }

    /// Guides to network plugins and load balancers tell people to edit it, and kubeadm keeps that, too.
    #[test]
    fn an_edited_configuration_of_a_component_stays_unless_the_spec_has_one() {
        let mut control_plane = control_plane(1);
        let generated = of_kube_proxy(&control_plane);
        let mut edited = generated.object.clone();
        edited["data"]["config.conf"] = json!("ipvs: {strictARP: true}");
        assert_eq!(with_live_values(&generated, Some(&edited)), edited);
        control_plane.version = "v1.36.8".parse().unwrap();
        let other = of_kube_proxy(&control_plane);
        assert_ne!(other.object, generated.object);
        let applied = with_live_values(&other, Some(&generated.object));
        assert_eq!(applied, other.object, "nobody has edited it");

        control_plane.kube_proxy.config = [("mode".to_owned(), json!("nftables"))].into();
        let given = of_kube_proxy(&control_plane);
        assert_eq!(with_live_values(&given, Some(&edited)), given.object);
    }

    #[test]
    fn the_pods_of_an_adopted_kube_proxy_restart_only_for_another_configuration() {
        let daemon_set = |control_plane: &ControlPlane| {
            let mut objects = addons(control_plane).unwrap().into_iter();
            objects.find(|it| it.kind() == "DaemonSet").unwrap()
        };
        let mut control_plane = control_plane(1);
        let desired = daemon_set(&control_plane);
        let mut live = desired.object.clone();
        let of_kubeadm = json!({"spec": {"template": {"metadata": {"annotations": null}}}});
        json_patch::merge(&mut live, &of_kubeadm);
        let restarts =
            |desired, live: &Value| with_live_values(desired, Some(live))["spec"] != live["spec"];
        assert!(restarts(&desired, &live));
        json_patch::merge(&mut live, &running_config(&desired.object).unwrap());
        assert!(!restarts(&desired, &live));
        control_plane.kube_proxy.config = [("mode".to_owned(), json!("nftables"))].into();
        let other = daemon_set(&control_plane);
        assert!(restarts(&other, &live));
    }

    #[test]
    fn a_configuration_without_a_hash_stays_unless_it_was_that_of_the_spec() {
        let mut control_plane = control_plane(1);
        let generated = of_kube_proxy(&control_plane);
        control_plane.kube_proxy.config = [("mode".to_owned(), json!("nftables"))].into();
        let without_hash = of_kube_proxy(&control_plane).object;
        let applied = |managers: &[&str]| {
            let fields = json!({"f:data": {"f:config.conf": {}}});
            let entry = |manager: &&str| json!({"manager": manager, "fieldsV1": fields});
            let mut live = without_hash.clone();
            live["metadata"]["managedFields"] = managers.iter().map(entry).collect();
            with_live_values(&generated, Some(&live))
        };
        assert_eq!(applied(&[FIELD_MANAGER]), generated.object);
        assert_eq!(applied(&["kubectl-replace"]), without_hash);
        // Seedbed has applied it since, for another field.
        assert_eq!(applied(&[FIELD_MANAGER, "kubectl-replace"]), without_hash);
        assert_eq!(applied(&[]), without_hash);
    }
}
