//! The kubelet on machines with a Node: its settings, and the source of new releases for running machines.

use std::collections::BTreeMap;

use super::{Checker, absolute_path, kubelet};
use crate::crd;
use crate::crd::{KubeletImage, KubeletUrl, NodeKubelet};
use crate::domain::{Kubelet, KubeletSource, show};

/// Download URL of the official releases.
pub(super) const OFFICIAL: &str =
    "https://dl.k8s.io/release/{version}/bin/linux/{architecture}/kubelet";

/// Path of the kubelet in images, and on machines.
const PROGRAM: &str = "/usr/bin/kubelet";

const PATH: &str = "spec.kubelet.source";

/// Checks `spec.kubelet`: the settings, and the source of new kubelets for running machines. `None`: the spec does not name
/// one, or there is no agent to restart the kubelet.
pub fn node_kubelet(
    checker: &mut Checker,
    given: Option<&NodeKubelet>,
    has_agent: bool,
) -> (Kubelet, Option<KubeletSource>) {
    let settings = given.map(NodeKubelet::settings);
    let settings = kubelet(checker, settings.as_ref());
    let source = given.and_then(|given| given.source.as_ref());
    let source = source.and_then(|given| source_of(checker, given, has_agent));
    (settings, source)
}

fn source_of(
    checker: &mut Checker,
    given: &crd::KubeletSource,
    has_agent: bool,
) -> Option<KubeletSource> {
    let source = match (&given.url, &given.image, &given.manual) {
        (Some(url), None, None) => web_server(checker, url),
        (None, Some(image), None) => registry(checker, image),
        (None, None, Some(_)) => return has_agent.then_some(KubeletSource::Manual),
        _ => {
            checker.invalid(
                PATH,
                "needs exactly one of url, image and manual; keep one of them",
            );
            return None;
        }
    };
    if !has_agent {
        let message = "needs an agent on each machine; set agent.enabled, too";
        checker.invalid(PATH, message);
    }
    Some(source)
}

fn web_server(checker: &mut Checker, given: &KubeletUrl) -> KubeletSource {
    let at = format!("{PATH}.url.template");
    let template = checker.or_default(&at, given.template.clone(), OFFICIAL.to_owned());
    let sha256 = given.sha256.clone().unwrap_or_default();
    check_download(checker, &format!("{PATH}.url"), &template, &sha256);
    KubeletSource::Url { template, sha256 }
}

/// Checks the fields `template` and `sha256` of the object at `path`.
pub(super) fn check_download(
    checker: &mut Checker,
    path: &str,
    template: &str,
    sha256: &BTreeMap<String, String>,
) {
    let rest = template.strip_prefix("https://").unwrap_or_default();
    if rest.is_empty() || !rest.bytes().all(|byte| byte.is_ascii_graphic()) {
        let message = format!("{} is no URL; write it as {OFFICIAL}", show(template));
        checker.invalid(format!("{path}.template"), message);
    }
    let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    for hash in sha256.values() {
        if hash.len() != 64 || !hash.bytes().all(is_digit) {
            let message = format!("{} is no SHA-256; write it as sha256sum does", show(hash));
            checker.invalid(format!("{path}.sha256"), message);
        }
    }
}

fn registry(checker: &mut Checker, given: &KubeletImage) -> KubeletSource {
    let reference = given.reference.clone();
    let may_be = |byte: u8| byte.is_ascii_alphanumeric() || b"._:/@{}-".contains(&byte);
    let (host, image) = reference.split_once('/').unwrap_or_default();
    let has_host = host == "localhost" || host.contains(['.', ':']);
    if !has_host || image.is_empty() || !reference.bytes().all(may_be) {
        let message = format!(
            "{} is not the whole reference of an image; write it as registry.example.net/kubelet:{{version}}",
            show(&reference)
        );
        checker.invalid(format!("{PATH}.image.ref"), message);
    }
    let at = format!("{PATH}.image.path");
    let path = checker.or_default(&at, given.path.clone(), PROGRAM.to_owned());
    absolute_path(checker, &at, &path);
    KubeletSource::Image { reference, path }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::minimal;

    fn resolved(source: &Value, has_agent: bool) -> (Option<KubeletSource>, Vec<String>) {
        let object: crd::ControlPlane = minimal::three_machines(json!({"spec": {
            "agent": {"enabled": has_agent, "image": "registry.example.net/seedbed:0.1.0"},
            "kubelet": {"source": source},
        }}));
        let mut checker = Checker::default();
        let (_, source) = node_kubelet(&mut checker, object.spec.kubelet.as_ref(), has_agent);
        let (problems, _) = checker.finish();
        let problems = problems.iter().map(ToString::to_string);
        (source, problems.collect())
    }

    #[test]
    fn a_kubelet_comes_from_a_web_server_an_image_or_somebody_else() {
        let version = "v1.37.2".parse().unwrap();
        let official = "https://dl.k8s.io/release/v1.37.2/bin/linux/arm64/kubelet";
        let mirror = json!({"template": "https://mirror.example.net/{architecture}/{version}"});
        let image = json!({"ref": "localhost:5000/kubelet:{version}-{architecture}"});
        for (source, expected) in [
            (json!({"url": {}}), Some(official)),
            (
                json!({"url": mirror}),
                Some("https://mirror.example.net/arm64/v1.37.2"),
            ),
            (
                json!({"image": image}),
                Some("localhost:5000/kubelet:v1.37.2-arm64"),
            ),
            (json!({"manual": {}}), None),
        ] {
            let (found, problems) = resolved(&source, true);
            assert_eq!(problems, [""; 0]);
            let address = found.unwrap().address(version, "arm64");
            assert_eq!(address.as_deref(), expected);
        }
        // Whoever installs a kubelet also restarts it.
        assert_eq!(resolved(&json!({"manual": {}}), false), (None, Vec::new()));
    }

    #[test]
    fn a_wrong_source_of_kubelets_is_refused_with_the_fix() {
        let image = |reference: &str| json!({"image": {"ref": reference}});
        let relative = json!({"image": {"ref": "a.net/b", "path": "kubelet"}});
        for (source, has_agent, says) in [
            (json!({"url": {}}), false, "set agent.enabled"),
            (image("a.net/b"), false, "set agent.enabled"),
            (json!({}), true, "keep one of them"),
            (json!({"url": {}, "manual": {}}), true, "keep one of them"),
            (json!({"url": {"template": "http://a"}}), true, "is no URL"),
            (
                json!({"url": {"template": "https://a b"}}),
                true,
                "is no URL",
            ),
            (
                json!({"url": {"sha256": {"amd64": "0123"}}}),
                true,
                "is no SHA-256",
            ),
            (image("kubelet:v1"), true, "whole reference"),
            (image("me/kubelet:v1"), true, "whole reference"),
            (image("a.net/b c"), true, "whole reference"),
            (relative, true, "is not an absolute path"),
        ] {
            let (_, problems) = resolved(&source, has_agent);
            let is_said = problems.len() == 1 && problems[0].contains(says);
            assert!(is_said, "{source}: {problems:?}");
        }
    }
}
