//! Common mistakes in patches are named with their own fix.

use super::patches::fault;
use crate::crd::{PatchTarget, PatchType};

fn of_container(kind: PatchType, fields: &str) -> String {
    let patch = format!("spec: {{containers: [{{name: kube-apiserver, {fields}}}]}}");
    fault(&[(PatchTarget::KubeApiserver, kind, patch.as_str())])
}

#[test]
fn memory_is_not_counted_in_thousandths() {
    for (resources, wanted) in [
        (
            "requests: {memory: 2GB}",
            "no quantity; write it as 512Mi or 2Gi",
        ),
        (
            "limits: {memory: 512m}",
            "limits memory to 512m, which is 0.512 bytes",
        ),
        ("limits: {memory: 2048m}", "limits memory to 2048m"),
        ("limits: {memory: '0'}", "nothing is wrong"),
        ("requests: {memory: 512m}", "nothing is wrong"),
    ] {
        let found = of_container(PatchType::Strategic, &format!("resources: {{{resources}}}"));
        assert!(found.contains(wanted), "{resources}: {found}");
    }
}

#[test]
fn a_merge_patch_of_containers_is_told_the_other_type() {
    let found = of_container(PatchType::Merge, "tty: true");
    assert!(found.ends_with("use type Strategic"), "{found}");
    let other = of_container(PatchType::Strategic, "image: null");
    assert!(
        other.ends_with("has no image; add it (check PatchedPods)"),
        "{other}"
    );
}

#[test]
fn a_flag_with_a_space_is_told_to_use_an_equals_sign() {
    let found = of_container(PatchType::Strategic, "args: ['--audit-log-maxage 30']");
    assert!(found.contains("write = instead of the space"), "{found}");
}
