//! Applies the objects of the workload cluster to a real API server. They are created once, restored, and otherwise left alone.
//! The testbed's seed stands for the workload cluster.

mod configurations;
mod drains;
mod marks;
mod patches;
mod refused;

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::sync::Arc;

use testbed::{Seed, StateDir, seed};

use crate::fixture::control_plane;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use configurations::a_replaced_configuration_stays;
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::api::rbac::v1::{ClusterRoleBinding, RoleBinding};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::config::Kubeconfig;
use kube::{Api, Client};
use marks::{marks_follow_the_spec, nodes_are_marked};
use patches::patched_addons_settle;
use refused::a_webhook_that_fails_is_noticed_early;
use secrecy::ExposeSecret as _;
use seedbed::domain::{ControlPlane, HostPort};
use seedbed::pki::KeyPair;
use seedbed::workload::{
    Applied, Desired, Readiness, Stage, apply, connect, desired_objects, readyz, takes_writes,
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

const CA: &str = "-----BEGIN CERTIFICATE-----\nMA==\n-----END CERTIFICATE-----\n";

/// A control plane whose DNS address is in the seed's service range.
fn of_the_seed() -> ControlPlane {
    let mut control_plane = control_plane();
    control_plane.service_cidrs = vec!["198.19.255.0/24".parse().unwrap()];
    control_plane
}

fn objects(control_plane: &ControlPlane) -> Vec<Desired> {
    desired_objects(control_plane, CA, true).unwrap()
}

#[tokio::test]
async fn objects_are_made_kept_and_otherwise_left_alone() {
    let state = StateDir::for_test("workload-apply").unwrap();
    let options = seed::Options {
        // Without it, nobody else applies or patches, so that our requests can be counted.
        controller_manager: false,
        ..seed::Options::default()
    };
    let seed = Seed::start(&state, options).await.unwrap();
    let client = client_of(&seed);
    assert_eq!(readyz(&client).await, Readiness::Ready);

    one_bad_object_does_not_stop_the_others(&client).await;
    everything_is_in_place_then_nothing_is_written(&client).await;
    identities_in_certificates_come_first(&client).await;
    what_is_taken_away_or_changed_comes_back(&client).await;
    tokens_signatures_survive(&client).await;
    what_is_the_peoples_own_stays(&client).await;
    a_write_that_is_only_checked_stores_nothing(&client).await;
    a_webhook_that_fails_is_noticed_early(&client).await;
    a_change_of_the_spec_is_applied(&client).await;
    a_replaced_configuration_stays(&client).await;
    patched_addons_settle(&client).await;
    nodes_are_marked(&client).await;
    marks_follow_the_spec(&client).await;
}

async fn one_bad_object_does_not_stop_the_others(client: &Client) {
    // The default service range is not the seed's, so kube-dns asks for an address that it cannot have.
    let objects = objects(&control_plane());
    let applied = apply(client, &objects).await;
    assert_eq!(applied.written, objects.len() - 1, "{applied:?}");
    assert!(!applied.in_place);
    let [problem] = &applied.problems[..] else {
        panic!("{applied:?}")
    };
    assert_eq!(problem.object, "Service kube-system/kube-dns");
    assert!(problem.message.contains("10.96.0.10"), "{problem:?}");
}

async fn everything_is_in_place_then_nothing_is_written(client: &Client) {
    let objects = objects(&of_the_seed());
    let applied = apply(client, &objects).await;
    assert!(applied.in_place, "{applied:?}");
    // kube-dns, and the two ConfigMaps with the service range: kubelet-config and kubeadm-config.
    assert_eq!(applied.written, 3, "{applied:?}");
    let (requests, versions) = (writes(client).await, versions(client).await);
    assert!(requests >= objects.len() as u64, "{requests} are counted");
    for _ in 0..3 {
        assert_settled(&apply(client, &objects).await);
    }
    assert_eq!(writes(client).await, requests);
    assert_eq!(self::versions(client).await, versions);
}

async fn identities_in_certificates_come_first(client: &Client) {
    let objects = objects(&of_the_seed());
    let versions = versions(client).await;
    let created = |object: &Desired| versions[&object.to_string()];
    let access: Vec<&Desired> = objects
        .iter()
        .filter(|object| object.stage == Stage::Access)
        .collect();
    assert_eq!(
        access
            .iter()
            .map(|object| object.name())
            .collect::<Vec<_>>(),
        ["kubeadm:cluster-admins", "kubeadm:apiserver-kubelet-client"]
    );
    let last_access = access.iter().map(|object| created(object)).max();
    for object in objects
        .iter()
        .filter(|object| object.stage != Stage::Access)
    {
        assert!(
            Some(created(object)) > last_access,
            "{object} came too early"
        );
    }
}

async fn what_is_taken_away_or_changed_comes_back(client: &Client) {
    let objects = objects(&of_the_seed());
    let bindings: Api<ClusterRoleBinding> = Api::all(client.clone());
    let before = versions(client).await;
    let name = "kubeadm:get-nodes";
    bindings
        .delete(name, &DeleteParams::default())
        .await
        .unwrap();
    let readers: Api<RoleBinding> = Api::namespaced(client.clone(), "kube-system");
    let patch = json!({"subjects": [{"kind": "Group", "name": "intruders", "apiGroup": "rbac.authorization.k8s.io"}]});
    edit(&readers, "kubeadm:kubelet-config", patch).await;

    let applied = apply(client, &objects).await;
    assert!(applied.in_place, "{applied:?}");
    assert_eq!(applied.written, 2);
    let after = versions(client).await;
    let changed: Vec<&String> = after
        .iter()
        .filter(|(name, version)| before.get(*name) != Some(version))
        .map(|(name, _)| name)
        .collect();
    assert_eq!(
        changed,
        [
            "ClusterRoleBinding kubeadm:get-nodes",
            "RoleBinding kube-system/kubeadm:kubelet-config"
        ]
    );
    assert_settled(&apply(client, &objects).await);
}

async fn tokens_signatures_survive(client: &Client) {
    let objects = objects(&of_the_seed());
    let maps: Api<ConfigMap> = Api::namespaced(client.clone(), "kube-public");
    // Like the bootstrap signer, which adds its signature with an update of its own.
    let patch = json!({"data": {"jws-kubeconfig-abcdef": "signature"}});
    edit(&maps, "cluster-info", patch).await;
    assert_settled(&apply(client, &objects).await);
    let patch = json!({"data": {"kubeconfig": "broken"}});
    edit(&maps, "cluster-info", patch).await;
    let applied = apply(client, &objects).await;
    assert_eq!(
        (applied.written, applied.in_place),
        (1, true),
        "{applied:?}"
    );
    let data = maps.get("cluster-info").await.unwrap().data.unwrap();
    assert_eq!(data["jws-kubeconfig-abcdef"], "signature");
    assert!(data["kubeconfig"].contains("api.prod.example.net"));
}

async fn what_is_the_peoples_own_stays(client: &Client) {
    let control_plane = of_the_seed();
    let maps: Api<ConfigMap> = Api::namespaced(client.clone(), "kube-system");
    edit(
        &maps,
        "coredns",
        json!({"data": {"Corefile": ".:53 {\n}\n"}}),
    )
    .await;
    let own = json!({"data": {"config.conf": "ipvs: {strictARP: true}"}});
    edit(&maps, "kube-proxy", own).await;
    let deployments: Api<Deployment> = Api::namespaced(client.clone(), "kube-system");
    let scaled = json!({"spec": {"replicas": 5}});
    edit(&deployments, "coredns", scaled).await;
    let sets: Api<DaemonSet> = Api::namespaced(client.clone(), "kube-system");
    let sidecar = json!({"spec": {"template": {
        "metadata": {"annotations": {"team": "net"}},
        "spec": {"containers": [{"name": "exporter", "image": "exporter"}]},
    }}});
    sets.patch(
        "kube-proxy",
        &PatchParams::default(),
        &Patch::Strategic(sidecar),
    )
    .await
    .unwrap();
    assert_settled(&apply(client, &objects(&control_plane)).await);

    // They also stay when the object is written for another reason.
    let mut other = control_plane.clone();
    other.core_dns.image_tag = Some("v1.14.7".to_owned());
    let applied = apply(client, &objects(&other)).await;
    // The tag is in kubeadm-config, too.
    assert_eq!(
        (applied.written, applied.in_place),
        (2, true),
        "{applied:?}"
    );
    let spec = deployments.get("coredns").await.unwrap().spec;
    assert_eq!(spec.replicas, Some(5));
    let image = spec.template.spec.unwrap().containers[0].image.clone();
    assert_eq!(
        image.as_deref(),
        Some("registry.k8s.io/coredns/coredns:v1.14.7")
    );
    let corefile = maps.get("coredns").await.unwrap().data.unwrap();
    assert_eq!(corefile["Corefile"], ".:53 {\n}\n");
    let spec = sets.get("kube-proxy").await.unwrap().spec;
    assert_eq!(spec.template.spec.unwrap().containers.len(), 2);
}

async fn a_write_that_is_only_checked_stores_nothing(client: &Client) {
    let maps: Api<ConfigMap> = Api::namespaced(client.clone(), "kube-system");
    let count = async || maps.list(&ListParams::default()).await.unwrap().items.len();
    let before = count().await;
    assert_eq!(takes_writes(client).await, Ok(()));
    assert_eq!(count().await, before);
}

async fn a_change_of_the_spec_is_applied(client: &Client) {
    let mut control_plane = of_the_seed();
    assert!(apply(client, &objects(&control_plane)).await.in_place);
    let config = json!({"mode": "nftables"});
    control_plane.kube_proxy.config = serde_json::from_value(config).unwrap();
    let applied = apply(client, &objects(&control_plane)).await;
    // The ConfigMap, and the DaemonSet, whose pods restart with it.
    assert_eq!(
        (applied.written, applied.in_place),
        (2, true),
        "{applied:?}"
    );
    let maps: Api<ConfigMap> = Api::namespaced(client.clone(), "kube-system");
    let map = maps.get("kube-proxy").await.unwrap();
    assert!(map.data.unwrap()["config.conf"].contains("mode: nftables"));
    // The annotation that marks a generated configuration is removed.
    assert_eq!(map.metadata.annotations, None);
    assert_settled(&apply(client, &objects(&control_plane)).await);
}

#[tokio::test]
async fn a_workload_cluster_that_does_not_answer_ends_the_pass() {
    // Accepts connections and stays silent, so that the TLS handshake hangs.
    let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
    let identity = seedbed_identity();
    let endpoint = HostPort {
        host: "127.0.0.1".to_owned(),
        port: listener.local_addr().unwrap().port(),
    };
    let client = connect(
        &endpoint,
        &identity.certificate_pem,
        &identity,
        Arc::new(|| true),
        "clusters",
    )
    .unwrap();
    let applied = apply(&client, &objects(&control_plane())).await;
    assert_eq!((applied.written, applied.in_place), (0, false));
    assert_eq!(applied.problems.len(), 1, "{applied:?}");
    drop(listener);
    let Readiness::Unreachable(why) = readyz(&client).await else {
        panic!("nobody listens")
    };
    // A connection that is still in its handshake may be reset instead.
    let is_gone = why.contains("refused") || why.contains("reset");
    assert!(is_gone, "{why}");
}

fn assert_settled(applied: &Applied) {
    assert_eq!(
        (applied.written, applied.in_place),
        (0, true),
        "{applied:?}"
    );
}

/// A client made as the operator makes it, from the parts of the administrator's kubeconfig.
fn client_of(seed: &Seed) -> Client {
    let kubeconfig = Kubeconfig::read_from(seed.admin_kubeconfig()).unwrap();
    let user = kubeconfig.auth_infos[0].auth_info.clone().unwrap();
    let cluster = kubeconfig.clusters[0].cluster.clone().unwrap();
    let text = |data: &str| String::from_utf8(STANDARD.decode(data).unwrap()).unwrap();
    let identity = KeyPair {
        certificate_pem: text(&user.client_certificate_data.unwrap()),
        key_pem: text(user.client_key_data.unwrap().expose_secret()).into(),
    };
    let ca = text(&cluster.certificate_authority_data.unwrap());
    let server = cluster.server.unwrap();
    let (host, port) = server
        .trim_start_matches("https://")
        .rsplit_once(':')
        .unwrap();
    let endpoint = HostPort {
        host: host.to_owned(),
        port: port.parse().unwrap(),
    };
    connect(&endpoint, &ca, &identity, Arc::new(|| true), "clusters").unwrap()
}

fn seedbed_identity() -> KeyPair {
    let made = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
    KeyPair {
        certificate_pem: made.cert.pem(),
        key_pem: made.signing_key.serialize_pem().into(),
    }
}

/// Changes an object as somebody else.
async fn edit<K>(api: &Api<K>, name: &str, patch: Value)
where
    K: Clone + DeserializeOwned + std::fmt::Debug,
{
    let params = PatchParams {
        field_manager: Some("someone-else".to_owned()),
        ..PatchParams::default()
    };
    api.patch(name, &params, &Patch::Merge(patch))
        .await
        .unwrap();
}

/// Server-side applies and patches that the API server has answered, by its own count.
async fn writes(client: &Client) -> u64 {
    let request = http::Request::get("/metrics").body(Vec::new()).unwrap();
    let metrics = client.request_text(request).await.unwrap();
    metrics
        .lines()
        .filter(|line| line.starts_with("apiserver_request_total{"))
        .filter(|line| line.contains("verb=\"APPLY\"") || line.contains("verb=\"PATCH\""))
        .map(|line| line.rsplit_once(' ').unwrap().1.parse::<f64>().unwrap() as u64)
        .sum()
}

/// The resource version of each of our objects that exists, by name.
async fn versions(client: &Client) -> BTreeMap<String, u64> {
    let mut versions = BTreeMap::new();
    for object in objects(&of_the_seed()) {
        let request = http::Request::get(path(&object)).body(Vec::new()).unwrap();
        if let Ok(live) = client.request::<Value>(request).await {
            let version = live["metadata"]["resourceVersion"].as_str().unwrap();
            versions.insert(object.to_string(), version.parse().unwrap());
        }
    }
    versions
}

fn path(object: &Desired) -> String {
    let group = match object.object["apiVersion"].as_str().unwrap() {
        "v1" => "/api/v1".to_owned(),
        group => format!("/apis/{group}"),
    };
    let namespace = object
        .namespace()
        .map(|namespace| format!("/namespaces/{namespace}"))
        .unwrap_or_default();
    let kind = object.kind().to_lowercase();
    format!("{group}{namespace}/{kind}s/{}", object.name())
}
