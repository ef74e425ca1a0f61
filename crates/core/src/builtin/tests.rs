use serde_json::Value;

use super::*;
use crate::crd::ControlPlane;
use crate::minimal;
use crate::workload::addon::{self, images};

fn rendered(builtin: &Value, mut spec: Value) -> Result<Rendered, String> {
    spec["addons"] = json!([{"name": "a", "builtin": builtin}]);
    let object: ControlPlane = minimal::three_machines(json!({"spec": spec}));
    render(&object.spec, all(&object.spec).next().unwrap().1)
}

/// Other inputs would restart the addon in every cluster that upgrades Seedbed.
#[test]
fn the_inputs_never_change() {
    for (name, inputs) in [
        (
            "flannel",
            "ghcr.io/flannel-io/flannel:v2.0.0 10.42.0.0/16,fd00::/56",
        ),
        (
            "network-policies",
            "registry.k8s.io/networking/kube-network-policies:v2.0.0 ",
        ),
        (
            "metrics-server",
            "registry.k8s.io/metrics-server/metrics-server:v2.0.0 2",
        ),
    ] {
        let spec = json!({"network": {"podCIDRs": ["10.42.0.0/16", "fd00::/56"]}});
        let found = rendered(&json!({"name": name, "version": "v2.0.0"}), spec).unwrap();
        assert_eq!(found.inputs, inputs);
    }
}

#[test]
fn images_come_from_the_mirror() {
    for (of_cluster, own, wanted) in [
        ("registry.k8s.io", None, "registry.k8s.io/metrics-server"),
        ("mirror.example:5000/k8s", None, "mirror.example:5000/k8s"),
        ("mirror.example", Some("other.example"), "other.example"),
    ] {
        let builtin =
            json!({"name": "metrics-server", "version": "v0.9.2", "imageRepository": own});
        let found = rendered(&builtin, json!({"imageRepository": of_cluster})).unwrap();
        let objects = addon::objects(found.text.as_bytes()).unwrap();
        let found = Vec::from_iter(objects.iter().flat_map(images));
        assert_eq!(found, [format!("{wanted}/metrics-server:v0.9.2")]);
    }
}

#[test]
fn flannel_serves_the_families_of_the_pods() {
    let text = |ranges: Value| {
        let builtin = json!({"name": "flannel", "version": "v0.29.0"});
        rendered(&builtin, json!({"network": {"podCIDRs": ranges}})).map(|it| it.text)
    };
    let (four, six) = ("10.42.0.0/16", "fd00::/56");
    for ranges in [&[four][..], &[six], &[six, four]] {
        let text = text(json!(ranges)).unwrap();
        for (range, parts) in [
            (
                four,
                [
                    r#""Network":"10.42.0.0/16""#,
                    r#""EnableIPv4":true"#,
                    "0.0.0.0/0",
                ],
            ),
            (
                six,
                [
                    r#""IPv6Network":"fd00::/56""#,
                    r#""EnableIPv6":true"#,
                    "::/0",
                ],
            ),
        ] {
            assert_eq!(
                parts.map(|it| text.contains(it)),
                [ranges.contains(&range); 3],
                "{text}"
            );
        }
    }
    assert!(text(Value::Null).is_err_and(|it| it.contains("spec.network.podCIDRs")));
}
