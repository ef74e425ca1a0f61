//! Arguments and settings as people write them for kubeadm.

use serde_json::{Value, json};

use crate::resolve::control_plane::{Inputs, resolve};
use crate::resolve::fields::ReferencedData;
use crate::resolve::{etcd_cluster, node_pool};
use crate::{crd, minimal};

/// All problems of three machines with this spec, one per line.
fn said(spec: &Value) -> String {
    let object: crd::ControlPlane = minimal::three_machines(json!({"spec": spec}));
    let problems = resolve(&object, &Inputs::default())
        .err()
        .unwrap_or_default();
    problems
        .iter()
        .map(|problem| format!("{problem}\n"))
        .collect()
}

/// `extraArgs` from words such as `v=2`.
fn args(words: &str) -> Value {
    let pairs = words.split(' ').filter_map(|word| word.split_once('='));
    pairs
        .map(|(name, value)| json!({"name": name, "value": value}))
        .collect()
}

fn with(component: &str, words: &str) -> Value {
    json!({component: {"extraArgs": args(words)}})
}

#[test]
fn a_reserved_argument_may_repeat_what_seedbed_sets() {
    for (component, word) in [
        ("apiServer", "secure-port=6443"),
        ("apiServer", "service-cluster-ip-range=10.96.0.0/12"),
        ("apiServer", "etcd-servers=https://127.0.0.1:2379"),
        ("apiServer", "etcd-cafile=/etc/kubernetes/pki/etcd/ca.crt"),
        ("controllerManager", "secure-port=10257"),
        ("scheduler", "secure-port=10259"),
        ("etcd", "data-dir=/var/lib/etcd"),
        ("etcd", "peer-key-file=/etc/kubernetes/pki/etcd/peer.key"),
        ("kubelet", "kubeconfig=/etc/kubernetes/kubelet.conf"),
    ] {
        assert_eq!(said(&with(component, word)), "", "{word}");
        let other = said(&with(component, &format!("{word} {word}0")));
        assert!(
            other.contains("[1]: ") && !other.contains("[0]: "),
            "{other}"
        );
        let mut wrong = with(component, word);
        wrong["replicas"] = json!(2);
        assert!(!said(&wrong).contains("must not be set"), "{word}");
    }
    // These are right for only one machine, or for workers.
    for (component, word) in [
        ("apiServer", "advertise-address=198.18.0.11"),
        ("kubelet", "hostname-override=cp-1"),
        (
            "kubelet",
            "bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf",
        ),
    ] {
        assert!(
            said(&with(component, word)).contains("must not be set"),
            "{word}"
        );
    }
}

#[test]
fn workers_and_etcd_machines_may_repeat_their_arguments_too() {
    let control_plane = minimal::control_plane(json!({}));
    let inputs = node_pool::Inputs {
        control_plane: Some(&control_plane),
        ..node_pool::Inputs::default()
    };
    let of_worker = |words: &str| {
        let machines = [
            json!({"name": "w-1", "kubeletExtraArgs": args(words)}),
            json!({"name": "w-2"}),
        ];
        let pool = minimal::node_pool(json!({"spec": {"machines": machines}}));
        node_pool::resolve(&pool, &inputs).is_ok()
    };
    assert!(of_worker(
        "hostname-override=w-1 bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf"
    ));
    assert!(!of_worker("hostname-override=w-2"));
    let of_member = |words: &str| {
        let object = minimal::etcd_cluster(json!({"spec": {"extraArgs": args(words)}}));
        etcd_cluster::resolve(&object, &ReferencedData::default()).is_ok()
    };
    assert!(of_member("data-dir=/var/lib/etcd") && !of_member("data-dir=/srv/etcd"));
}

#[test]
fn arguments_of_a_kubelet_are_checked_without_their_quotes() {
    assert_eq!(
        said(&with(
            "kubelet",
            "provider-id=lab://'7' max-pods=\"50\" hairpin-mode='none'"
        )),
        ""
    );
    let found = said(&with("kubelet", "image-gc-high-threshold='50'"));
    assert!(found.contains("(50 by argument"), "{found}");
}

#[test]
fn a_digest_may_follow_an_image_tag() {
    let pinned = |tag: &str| json!({"imageTag": format!("{tag}@sha256:{}", "5e".repeat(32))});
    let spec = json!({"etcd": pinned("3.6.9"), "coreDNS": pinned("v1.14.0")});
    let object: crd::ControlPlane = minimal::three_machines(json!({"spec": spec}));
    let resolved = resolve(&object, &Inputs::default()).unwrap();
    let images = resolved.images();
    assert_eq!(
        images
            .iter()
            .filter(|image| image.ends_with("5e5e"))
            .count(),
        2
    );
    assert_eq!(
        resolved.control_plane.etcd.stacked().unwrap().tag(),
        "3.6.9"
    );
    assert!(said(&json!({"etcd": pinned("3.5.9")})).contains("is older than etcd 3.6"));
    for tag in [pinned(""), json!({"imageTag": "v1@sha256:5e"})] {
        assert!(said(&json!({"coreDNS": tag})).contains("is not an image tag"));
    }
}

#[test]
fn settings_of_tls_with_which_a_server_does_not_start_are_refused() {
    let (strong, needed) = (
        "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305",
        "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
    );
    let suites = format!("tls-cipher-suites={strong}");
    for component in ["apiServer", "controllerManager", "scheduler", "kubelet"] {
        assert!(
            said(&with(component, &suites)).contains("HTTP/2 needs"),
            "{component}"
        );
        for more in [
            "tls-min-version=VersionTLS13",
            &format!("tls-cipher-suites={needed}"),
        ] {
            assert_eq!(said(&with(component, &format!("{more} {suites}"))), "");
        }
    }
    assert_eq!(
        said(&with(
            "scheduler",
            &format!("{suites} disable-http2-serving=true")
        )),
        ""
    );
    let kubelet = |config: Value| json!({"kubelet": {"config": config}});
    for (spec, words) in [
        (
            with("etcd", &format!("cipher-suites={strong}")),
            "HTTP/2 needs",
        ),
        (
            with(
                "etcd",
                &format!("cipher-suites={needed} tls-min-version=TLS1.3"),
            ),
            "cannot stand beside",
        ),
        (
            with("etcd", "tls-min-version=TLS1.3 tls-max-version=TLS1.2"),
            "is below",
        ),
        (
            kubelet(json!({"tlsCipherSuites": [strong]})),
            "HTTP/2 needs",
        ),
        (
            kubelet(json!({"tlsCipherSuites": [needed, "AES"]})),
            "\"AES\" is not a cipher suite",
        ),
        (
            kubelet(json!({"tlsMinVersion": "1.2"})),
            "tlsMinVersion: \"1.2\" is not a version",
        ),
    ] {
        assert!(said(&spec).contains(words), "{spec}: {}", said(&spec));
    }
}

/// Installers list every Node with several names.
#[test]
fn many_names_fit_into_a_certificate_unless_they_are_too_long_together() {
    let with_names = |domain: &str| {
        let names: Vec<String> = (0..500)
            .map(|n| format!("node-{n}.{domain}.example.net"))
            .collect();
        said(&json!({"apiServer": {"certSANs": names}}))
    };
    assert_eq!(with_names("rack"), "");
    assert!(with_names(&"a".repeat(60)).contains("32768 fit into a certificate"));
}
