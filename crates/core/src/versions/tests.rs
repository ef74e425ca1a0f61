use std::collections::BTreeSet;

use super::releases::newest_known;
use super::*;
use crate::crd::rules::KUBERNETES_MINORS;
use crate::domain::KubeVersion;

fn version(text: &str) -> KubeVersion {
    text.parse().unwrap()
}

/// kubeadm's constants, from each release that changed one.
#[test]
fn tags_are_those_of_kubeadm() {
    for (text, etcd, core_dns, pause) in [
        ("v1.34.0", "3.6.4-0", "v1.12.1", "3.10.1"),
        ("v1.34.1", "3.6.4-0", "v1.12.1", "3.10.1"),
        ("v1.34.2", "3.6.5-0", "v1.12.1", "3.10.1"),
        ("v1.34.42", "3.6.5-0", "v1.12.1", "3.10.1"),
        ("v1.35.12", "3.6.6-0", "v1.13.1", "3.10.1"),
        ("v1.36.8", "3.6.8-0", "v1.14.2", "3.10.2"),
        ("v1.37.0", "3.7.0-0", "v1.14.6", "3.10.2"),
        ("v1.37.42", "3.7.0-0", "v1.14.6", "3.10.2"),
    ] {
        let release = release(version(text)).unwrap();
        let tags = (release.etcd_tag, release.core_dns_tag, release.pause_tag);
        assert_eq!(tags, (etcd, core_dns, pause), "{text}");
        assert_eq!(format!("{}-0", release.etcd_version()), etcd);
    }
}

#[test]
fn what_changes_inside_a_minor_changes_with_its_patch_release() {
    let is_sorted = |text| release(version(text)).unwrap().argument_order == ArgumentOrder::Sorted;
    for (before, after) in [("v1.34.3", "v1.34.4"), ("v1.35.0", "v1.35.1")] {
        assert!(is_sorted(before) && !is_sorted(after), "{after}");
    }
    let group = |text| release(version(text)).unwrap().kubelet_client_group;
    for (before, after) in [
        ("v1.34.7", "v1.34.8"),
        ("v1.35.4", "v1.35.5"),
        ("v1.36.0", "v1.36.1"),
    ] {
        assert_eq!(group(before), Some("kubeadm:cluster-admins"), "{before}");
        assert_eq!(group(after), None, "{after}");
    }
}

#[test]
fn a_newer_patch_counts_as_the_newest_that_is_known() {
    assert_eq!(newest_known(version("v1.37.4")), None);
    let known = newest_known(version("v1.37.5")).unwrap();
    assert_eq!(known, version("v1.37.4"));
    assert_eq!(release(version("v1.37.5")), release(known));
    assert_eq!(newest_known(version("v1.99.0")), None);
    for minor in supported_minors() {
        let later = version(&format!("v1.{minor}.99"));
        let known = newest_known(later).unwrap();
        assert_eq!(release(later), release(known), "{known}");
    }
}

#[test]
fn unknown_minors_are_refused_with_those_that_are_known() {
    for other in ["v1.33.9", "v1.99.0", "v2.37.0"] {
        let error = release(version(other)).unwrap_err().to_string();
        assert!(error.contains(other), "{error}");
        let known = "v1.34.x, v1.35.x, v1.36.x, v1.37.x, v1.38.x";
        assert!(error.contains(known), "{error}");
    }
    assert_eq!(release(DEFAULT_VERSION), Ok(newest()));
}

#[test]
fn the_schema_takes_exactly_what_is_supported() {
    assert_eq!(supported_minors(), KUBERNETES_MINORS);
}

/// Nobody can delete their objects after an upgrade.
#[test]
fn the_resources_of_every_api_that_a_release_drops_are_known() {
    let newest_minor = supported_minors().into_iter().max().unwrap();
    // Each row has a program, a name, a type, and the first and the last minor release.
    let rows = include_str!("flags.txt").lines();
    let rows = rows.map(|row| row.split(' ').collect::<Vec<_>>());
    let dropped = rows.filter(|row| row[0] == "api").filter_map(|row| {
        let last: u32 = row[4].parse().unwrap();
        (last < newest_minor).then(|| (last + 1, row[1].to_owned()))
    });
    // API servers know these versions of autoscaling, but have not served them since 1.26.
    let dropped = dropped.filter(|(_, api)| !api.starts_with("autoscaling/"));
    let known = supported_minors().into_iter().flat_map(|minor| {
        let resources = dropped_resources(minor).iter();
        resources.map(move |[_, version, group]| (minor, format!("{group}/{version}")))
    });
    let known: BTreeSet<(u32, String)> = known.collect();
    assert_eq!(known, BTreeSet::from_iter(dropped));
}

#[test]
fn everything_that_a_release_drops_has_a_successor_or_advice() {
    let (mut gone, mut without) = (BTreeSet::new(), Vec::new());
    for row in include_str!("flags.txt").lines() {
        let words: Vec<&str> = row.split(' ').collect();
        let (program, name) = (words[0], words[1]);
        let next = words[4].parse::<u32>().unwrap() + 1;
        // Nobody writes a dependency between gates.
        if program != "gate-needs"
            && let Err(unknown) = flag_type(program, next, name)
        {
            gone.insert((program, name));
            if unknown.instead.is_none() && unknown.advice.is_none() {
                without.push(row);
            }
        }
    }
    assert!(without.is_empty(), "add to dropped.rs: {without:#?}");
    for (program, names, _) in dropped::ADVICE {
        for name in names {
            assert!(gone.contains(&(program, *name)), "{name} was not dropped");
        }
    }
}

#[test]
fn no_release_of_kubernetes_gets_an_etcd_with_known_flaws() {
    for minor in 34..=38 {
        let release = release(newest_of(minor).unwrap()).unwrap();
        let tag = release.default_etcd_tag();
        assert!(etcd_keeps_users_apart(tag), "{tag}");
        assert_eq!(etcd_minor(tag), etcd_minor(release.etcd_tag));
    }
}

#[test]
fn only_patched_releases_of_etcd_keep_users_apart() {
    for version in ["3.6.18", "3.6.20", "3.7.5", "3.7.10", "3.8.0", "3.10.0"] {
        assert!(etcd_keeps_users_apart(version), "{version}");
    }
    for version in [
        "3.5.33",
        "3.6.0",
        "3.6.17",
        "3.7.4",
        "3.7.0-rc.0",
        "4.0.0",
        "",
        "3.7",
        "latest",
    ] {
        assert!(!etcd_keeps_users_apart(version), "{version}");
    }
}

#[test]
fn kubeadms_gates_are_those_of_each_release() {
    let knows = |name: &str| {
        let minors = supported_minors().into_iter();
        let known = minors.filter_map(|minor| Some((minor, kubeadm_gate_lock(minor, name).ok()?)));
        known.collect::<Vec<_>>()
    };
    assert_eq!(
        knows("NodeLocalCRISocket"),
        [(34, None), (35, None), (36, Some(true))]
    );
    assert_eq!(
        knows("ControlPlaneKubeletLocalMode"),
        [(34, None), (35, Some(true))]
    );
    assert_eq!(knows("RootlessControlPlane").len(), 5);
    let unknown = kubeadm_gate_lock(37, "PublicKeysECDSA").unwrap_err();
    assert_eq!(unknown.dropped_after, Some(36));
    // A feature gate of the components.
    assert!(knows("AllAlpha").is_empty());
}

#[test]
fn core_dns_has_a_folder_on_the_default_registry_only() {
    let release = release(version("v1.37.1")).unwrap();
    let image = |repository, own, tag| core_dns_image(repository, own, tag, release);
    assert_eq!(
        image(DEFAULT_REPOSITORY, None, None),
        "registry.k8s.io/coredns/coredns:v1.14.6"
    );
    assert_eq!(
        image("example.net/k8s", None, None),
        "example.net/k8s/coredns:v1.14.6"
    );
    assert_eq!(
        image("example.net/k8s", Some(DEFAULT_REPOSITORY), Some("v1.2.3")),
        "registry.k8s.io/coredns/coredns:v1.2.3"
    );
    assert_eq!(
        image(DEFAULT_REPOSITORY, Some("example.net/dns"), None),
        "example.net/dns/coredns:v1.14.6"
    );
    assert_eq!(
        image("example.net/k8s", Some(""), None),
        "example.net/k8s/coredns:v1.14.6"
    );
}

#[test]
fn other_images_follow_the_repository() {
    assert_eq!(
        kubernetes_image("example.net/k8s", "kube-proxy", version("v1.37.1")),
        "example.net/k8s/kube-proxy:v1.37.1"
    );
    assert_eq!(
        etcd_image("example.net/k8s", "3.7.3-0"),
        "example.net/k8s/etcd:3.7.3-0"
    );
    assert_eq!(
        pause_image(DEFAULT_REPOSITORY, release(version("v1.37.1")).unwrap()),
        "registry.k8s.io/pause:3.10.2"
    );
}

#[test]
fn every_release_has_an_image_with_etcdutl() {
    for (version, tag) in [
        ("v1.34.0", "3.6.5-0"),
        ("v1.34.1", "3.6.5-0"),
        ("v1.34.2", "3.6.5-0"),
        ("v1.37.1", "3.7.0-0"),
    ] {
        let own = super::release(version.parse().unwrap()).unwrap().etcd_tag;
        assert_eq!(
            super::image_with_etcdutl(&format!("mirror:5000/etcd:{own}")),
            format!("mirror:5000/etcd:{tag}")
        );
    }
}
