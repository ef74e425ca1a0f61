//! A component's configuration without kubeadm's hash belongs to people, unless it came from the spec.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::PostParams;
use kube::{Api, Client};
use seedbed::workload::apply;
use serde_json::json;

use super::{assert_settled, edit, objects, of_the_seed};

const OWN: &str = "mode: ipvs";

/// Begins with a configuration of kube-proxy that came from the spec.
pub(super) async fn a_replaced_configuration_stays(client: &Client) {
    let objects = objects(&of_the_seed());
    let maps: Api<ConfigMap> = Api::namespaced(client.clone(), "kube-system");
    assert!(apply(client, &objects).await.in_place);
    let mut map = maps.get("kube-proxy").await.unwrap();
    let data = map.data.as_mut().unwrap();
    assert!(!data["config.conf"].contains("mode: nftables"));
    assert!(map.metadata.annotations.is_some());

    data.insert("config.conf".to_owned(), OWN.to_owned());
    map.metadata.annotations = None;
    map.metadata.managed_fields = None;
    let params = PostParams {
        field_manager: Some("kubectl-replace".to_owned()),
        ..PostParams::default()
    };
    maps.replace("kube-proxy", &params, &map).await.unwrap();
    assert_settled(&apply(client, &objects).await);

    // It also stays when the object is written for another reason, and after that.
    let broken = json!({"data": {"kubeconfig.conf": "broken"}});
    edit(&maps, "kube-proxy", broken).await;
    assert_eq!(apply(client, &objects).await.written, 1);
    assert_settled(&apply(client, &objects).await);
    let data = maps.get("kube-proxy").await.unwrap().data.unwrap();
    assert_eq!(data["config.conf"], OWN);
}
