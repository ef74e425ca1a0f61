use std::sync::Arc;

use k8s_openapi::api::core::v1::Node;
use kube::Api;
use kube::api::{DeleteParams, EvictParams, Patch};
use kube::client::Body;
use seedbed_core::crd::KeyAlgorithm;
use seedbed_core::pki::Ca;
use seedbed_core::pki::issue::issue_ca;
use zeroize::Zeroizing;

use super::*;
use crate::fixture::{listen, serve, tls_server};
use crate::runtime::clock::Clock;

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

/// An address where nothing listens, and a self-signed certificate to call it with.
fn nobody() -> (HostPort, KeyPair) {
    let key = rcgen::KeyPair::generate().unwrap();
    let parameters = rcgen::CertificateParams::new(vec!["x".to_owned()]).unwrap();
    let identity = KeyPair {
        certificate_pem: parameters.self_signed(&key).unwrap().pem(),
        key_pem: Zeroizing::new(key.serialize_pem()),
    };
    let server = HostPort {
        host: "127.0.0.1".to_owned(),
        port: 1,
    };
    (server, identity)
}

/// Even if both CAs have the same name, as those of all clusters do.
#[tokio::test]
async fn an_api_server_of_another_cluster_is_told_by_its_certificate() {
    let now = Clock::system().now();
    let ca = |ca, algorithm| issue_ca(ca, algorithm, YEAR, now).unwrap();
    let theirs = ca(Ca::Cluster, KeyAlgorithm::EcdsaP256);
    let server = tls_server(&theirs, YEAR, now).await;
    let asked = async |ours: &KeyPair| {
        let client = connect(
            &server,
            &ours.certificate_pem,
            &theirs,
            Arc::new(|| false),
            "clusters",
        );
        readyz(&client.unwrap()).await
    };
    for ours in [
        ca(Ca::Cluster, KeyAlgorithm::EcdsaP256),
        ca(Ca::Cluster, KeyAlgorithm::Rsa2048),
        ca(Ca::Etcd, KeyAlgorithm::EcdsaP256),
    ] {
        assert_eq!(asked(&ours).await, Readiness::OtherCluster);
    }
    let answer = asked(&theirs).await;
    assert!(matches!(answer, Readiness::Unreachable(_)), "{answer:?}");
}

/// It lists all of its checks, and `ping` is the first.
#[tokio::test]
async fn an_api_server_that_is_not_ready_says_which_check_fails() {
    let checks = "[+]ping ok\n[-]etcd failed: reason withheld\n[+]log ok\nreadyz check failed\n";
    let server = tower::service_fn(move |_: http::Request<Body>| {
        let answer = http::Response::builder().status(500);
        std::future::ready(answer.body(Body::from(checks.as_bytes().to_vec())))
    });
    let answer = readyz(&Client::new(server, "default")).await;
    let why = "[-]etcd failed: reason withheld".to_owned();
    assert_eq!(answer, Readiness::NotReady(why));
}

/// On a busy machine, it alone may take seconds.
#[tokio::test]
async fn a_handshake_may_take_as_long_as_its_call() {
    let (listener, server) = listen().await;
    let now = Clock::system().now();
    let ca = issue_ca(Ca::Cluster, KeyAlgorithm::EcdsaP256, YEAR, now).unwrap();
    let (ca_pem, may_write) = (&ca.certificate_pem, Arc::new(|| true));
    let client = connect(&server, ca_pem, &ca, may_write, "clusters").unwrap();
    let asked = tokio::spawn(async move { readyz(&client).await });
    let (begun, _) = listener.accept().await.unwrap();
    begun.readable().await.unwrap();
    // The server has to answer now. From here on, only time passes.
    tokio::time::pause();
    let late = CallError::Deadline(READYZ_DEADLINE).to_string();
    assert_eq!(asked.await.unwrap(), Readiness::Unreachable(late));
}

/// It is asked for years. Once it is gone, the status says the same as of one that has never answered.
#[tokio::test]
async fn an_api_server_that_was_ready_gets_no_connection_just_to_see_whether_it_listens() {
    let (listener, server) = listen().await;
    let now = Clock::system().now();
    let ca = issue_ca(Ca::Cluster, KeyAlgorithm::EcdsaP256, YEAR, now).unwrap();
    let (ca_pem, may_write) = (&ca.certificate_pem, Arc::new(|| false));
    let asked = Box::pin(ask(&server, true, ca_pem, &ca, may_write, "clusters"));
    let ends = async move {
        let (first, _) = listener.accept().await.unwrap();
        drop(listener);
        first.peek(&mut [0; 1]).await.unwrap()
    };
    let (answer, sent) = tokio::join!(asked, ends);
    assert_eq!(sent, 1, "the first connection begins a handshake");
    assert!(answer.unwrap().is_none());
}

/// Kubelets report the addresses of their machines themselves, and all agents have certificates from the same CA.
#[tokio::test]
async fn a_machine_does_not_answer_for_another_one() {
    let now = Clock::system().now();
    let ca = issue_ca(Ca::Agent, KeyAlgorithm::EcdsaP256, YEAR, now).unwrap();
    let names = vec!["worker-1.agent".to_owned()];
    let server = serve(&ca, names, Vec::new(), YEAR, now).await;
    let is_refused = async |name: Option<&str>| {
        let trusted = &ca.certificate_pem;
        let client = connect_to(&server, name, trusted, &ca, Arc::new(|| true), "clusters");
        let request = http::Request::get("/v1/report").body(Vec::new()).unwrap();
        // The server hangs up, even if its name is right.
        let error = client.unwrap().request_text(request).await.unwrap_err();
        let why = certificate_error(&error);
        matches!(why, Some(CertificateError::NotValidForNameContext { .. }))
    };
    assert!(!is_refused(Some("worker-1.agent")).await);
    assert!(is_refused(Some("worker-2.agent")).await);
    assert!(is_refused(None).await);
}

/// Kubernetes does the same. A user may store the revocation list of a CA in the same file.
#[tokio::test]
async fn only_the_certificates_of_a_ca_are_trusted() {
    let (server, identity) = nobody();
    let list = "-----BEGIN X509 CRL-----\nMAA=\n-----END X509 CRL-----\n";
    let ca = format!("{}{list}", identity.certificate_pem);
    let client = connect(&server, &ca, &identity, Arc::new(|| false), "a");
    assert!(client.is_ok(), "{:?}", client.err());
    let client = connect(&server, list, &identity, Arc::new(|| false), "a");
    assert!(matches!(client, Err(ClientError::Ca)));
}

/// Nothing listens on this port. Reads fail for that reason, but writes fail before that, because of the lease.
#[tokio::test]
async fn without_the_lease_nothing_is_written_in_a_workload_cluster() {
    let (server, identity) = nobody();
    let client = connect(
        &server,
        &identity.certificate_pem,
        &identity,
        Arc::new(|| false),
        "a",
    )
    .unwrap();
    let nodes: Api<Node> = Api::all(client.clone());
    let pods: Api<k8s_openapi::api::core::v1::Pod> = Api::namespaced(client, "default");
    let (node, patch) = (Node::default(), serde_json::json!({}));
    let (patch, apply) = (Patch::Merge(&patch), PatchParams::default());
    let refused = [
        nodes.create(&PostParams::default(), &node).await.err(),
        nodes
            .replace("a", &PostParams::default(), &node)
            .await
            .err(),
        nodes.patch("a", &apply, &patch).await.err(),
        nodes.patch_status("a", &apply, &patch).await.err(),
        nodes.delete("a", &DeleteParams::default()).await.err(),
        pods.evict("a", &EvictParams::default()).await.err(),
    ];
    for error in refused {
        let error = error.expect("a write without the lease").to_string();
        assert!(error.contains("does not hold the lease"), "{error}");
    }
    let read = nodes
        .get("a")
        .await
        .expect_err("nobody listens")
        .to_string();
    assert!(!read.contains("lease"), "{read}");
}
