//! What an import cannot decide is hard to miss.

use super::imported;

/// What the notes list as to be filled in or corrected.
fn open(cluster: &str) -> String {
    let (_, notes) = imported(cluster);
    let open = notes.split_once("Fill in or correct");
    open.map_or("", |(_, open)| open).to_owned()
}

/// `quay.io/coreos/etcd` has no tags like kubeadm's `3.6.4-0`.
#[test]
fn an_old_etcd_of_another_repository_needs_a_tag() {
    let found = open("etcd: {local: {imageRepository: quay.io/coreos, imageTag: v3.5.24}}");
    assert!(found.contains("spec.etcd.imageTag: v3.5.24"), "{found}");
    assert!(found.contains("that \"quay.io/coreos\" has"), "{found}");
    let usual = "etcd: {local: {imageRepository: registry.k8s.io, imageTag: 3.5.24-0}}";
    assert_eq!(open(usual), "");
}

#[test]
fn a_directory_of_patches_has_to_be_filled_in() {
    let found = open(
        "---\napiVersion: kubeadm.k8s.io/v1beta3\nkind: JoinConfiguration\ncontrolPlane: {localAPIEndpoint: {bindPort: 6443}}\n\
         patches: {directory: /srv/patches}",
    );
    let said = "spec.patches: lacks the files in \"/srv/patches\"";
    assert!(found.contains(said), "{found}");
}

#[test]
fn a_misspelt_setting_is_kept_and_named() {
    let (manifest, notes) = imported(
        "---\napiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nmaxPod: 250",
    );
    assert!(manifest.contains("maxPod: 250"), "{manifest}");
    assert!(notes.contains("write maxPods instead"), "{notes}");
}
