use std::convert::Infallible;

use clap::Parser as _;
use kube::client::Body;
use serde_json::{Value, json};

use super::*;
use crate::runtime::health::Readiness;

#[derive(clap::Parser)]
struct Operator {
    #[command(flatten)]
    settings: Settings,
}

/// A seed of an earlier release: it has no EtcdRestore, and lets the operator delete only Secrets. It grants all other permissions
/// but those in one namespace.
fn seed(without: &'static str) -> Client {
    let server = tower::service_fn(move |request: http::Request<Body>| async move {
        let answer = if request.method() == http::Method::GET {
            let resource = |name: &str| {
                json!({"name": name, "singularName": "", "namespaced": true, "kind": "",
                    "verbs": []})
            };
            let resources = ["controlplanes", "etcdclusters", "nodepools"].map(resource);
            json!({"kind": "APIResourceList", "apiVersion": "v1",
                "groupVersion": "seedbed.dev/v1alpha1", "resources": resources})
        } else {
            let body = request.into_body().collect_bytes().await.unwrap();
            let mut review: Value = serde_json::from_slice(&body).unwrap();
            let asked = &review["spec"]["resourceAttributes"];
            let is_allowed = asked["namespace"] != without
                && (asked["verb"] != "delete" || asked["resource"] == "secrets");
            review["status"] = json!({"allowed": is_allowed});
            review
        };
        let body = Body::from(answer.to_string().into_bytes());
        Ok::<_, Infallible>(http::Response::new(body))
    });
    Client::new(server, "default")
}

/// The owner of a namespace can delete its RoleBinding, or the namespace itself.
#[tokio::test(start_paused = true)]
async fn only_a_namespace_without_rights_has_to_wait() {
    for (without, watched, begins) in [
        ("gone", "clusters,gone", true),
        ("none", "clusters", true),
        ("gone", "gone", false),
        ("seedbed-system", "clusters,gone", false),
    ] {
        let args = [
            "operator",
            "--namespace=seedbed-system",
            "--watch-namespaces",
            watched,
        ];
        let Operator { settings } = Operator::parse_from(args);
        let readiness = Readiness::default();
        let (client, gate) = (seed(without), readiness.gate("start-up check"));
        let shutdown = CancellationToken::new();
        let met = wait_until_met(&client, &settings, &gate, &shutdown);
        let met = tokio::time::timeout(Duration::from_secs(600), met).await;
        assert_eq!(met.is_ok(), begins, "{watched} without {without}");
        assert_eq!(readiness.closed().is_empty(), begins);
    }
}

#[test]
fn every_kind_of_ours_is_asked_for() {
    let names: Vec<_> = kinds().into_iter().map(|kind| Some(kind.name)).collect();
    let crds: Vec<_> = seedbed_core::crd::all_crds()
        .into_iter()
        .map(|crd| crd.metadata.name)
        .collect();
    assert_eq!(names, crds);
}

#[test]
fn messages_name_the_thing_and_the_fix() {
    let crd = Missing::Crd {
        name: "nodepools.seedbed.dev".to_owned(),
        group_version: "seedbed.dev/v1alpha1".to_owned(),
    };
    assert!(
        crd.to_string()
            .contains("nodepools.seedbed.dev is not installed")
    );
    let verbs = |group| Missing::Verbs {
        place: Place::Watched,
        namespace: "clusters".to_owned(),
        group,
        resource: "secrets",
        verbs: vec!["list", "watch"],
    };
    assert!(
        verbs("")
            .to_string()
            .starts_with("RBAC does not allow list, watch on secrets in namespace clusters:")
    );
    assert!(
        verbs("a.b")
            .to_string()
            .contains("secrets.a.b in namespace")
    );
}

#[test]
fn a_subresource_is_asked_for_as_such() {
    let permission = PERMISSIONS
        .iter()
        .find(|permission| permission.resource == "controlplanes/status")
        .unwrap();
    let attributes = review("clusters", permission, "patch")
        .spec
        .resource_attributes
        .unwrap();
    assert_eq!(attributes.resource.as_deref(), Some("controlplanes"));
    assert_eq!(attributes.subresource.as_deref(), Some("status"));
}
