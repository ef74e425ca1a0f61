//! Tries the bounds that commands enforce. `seedbed-clients` has the table of all bounds.

use seedbed_core::bounds::Bound;

#[test]
fn one_file_may_have_the_objects_of_many_clusters() {
    assert!(crate::ops::manifest::is_read(
        &"kind: Secret\n---\n".repeat(5000)
    ));
}

#[test]
fn every_bound_holds_at_its_edge_and_above() {
    Bound::ManifestBytes.assert_holds(|size| crate::ops::manifest::is_read(&" ".repeat(size)));
    Bound::ManifestNodes.assert_holds(|size| {
        let text = format!("[{}]", vec!["1"; size - 1].join(","));
        crate::ops::manifest::is_read(&text)
    });
    Bound::KubeadmConfigBytes.assert_holds(|size| {
        let mut text = "{apiVersion: kubeadm.k8s.io/v1beta4, kind: InitConfiguration}".to_owned();
        text += &" ".repeat(size - text.len());
        crate::cli::import::translate(text.as_bytes(), None).is_ok()
    });
}
