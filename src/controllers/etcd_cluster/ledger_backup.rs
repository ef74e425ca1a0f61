//! The ledger ConfigMap: a second copy of who founded the cluster and who belongs to it, in case the status is lost.

use std::sync::Arc;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, ResourceExt};
use seedbed_clients::kube_ext::owner::{controller_of, is_controlled_by_uid};
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_core::bounds::Bound;
use seedbed_core::crd::EtcdCluster;
use seedbed_core::objects::etcd_cluster::controller;
use seedbed_core::objects::names;

use super::observed::LedgerBackup;
use crate::context::Context;
use crate::error::Error;

/// Reads the ledger ConfigMap.
pub async fn backup(cluster: &EtcdCluster, context: &Context) -> Result<LedgerBackup, Error> {
    let api: Api<ConfigMap> = context.api(cluster);
    let name = names::etcd_ledger(&cluster.name_any());
    let found = get_opt(&api, &name)
        .await
        .map_err(Error::api("reading the ledger ConfigMap"))?;
    let Some(config_map) = found else {
        return Ok(LedgerBackup::Missing);
    };
    Ok(of_config_map(&config_map, &controller(cluster), &name))
}

/// Reads the ledger from a ConfigMap with its name. Only trusts one that `ours` controls, because anybody can create another.
pub fn of_config_map(config_map: &ConfigMap, ours: &str, name: &str) -> LedgerBackup {
    let metadata = &config_map.metadata;
    if !is_controlled_by_uid(metadata, ours) {
        if controller_of(metadata).is_some_and(|theirs| theirs.uid != ours) {
            return LedgerBackup::LeftOver;
        }
        return LedgerBackup::Unreadable(format!(
            "ConfigMap {name} has no owner reference to this cluster's object, so that anybody may have made \
             it; {}",
            seedbed_core::objects::reclaim::ADVICE
        ));
    }
    let text = config_map
        .data
        .as_ref()
        .and_then(|data| data.get(names::LEDGER_KEY));
    let limit = Bound::LedgerBytes.limit();
    if let Some(text) = text.filter(|text| text.len() > limit) {
        let bytes = text.len();
        return LedgerBackup::Unreadable(format!(
            "ConfigMap {name} has {bytes} bytes, {limit} are read"
        ));
    }
    match text.map(|text| serde_json::from_str(text)) {
        Some(Ok(record)) => LedgerBackup::Read(Arc::new(record)),
        Some(Err(error)) => LedgerBackup::Unreadable(format!("ConfigMap {name}: {error}")),
        None => {
            LedgerBackup::Unreadable(format!("ConfigMap {name} has no key {}", names::LEDGER_KEY))
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn read(owner: Value, text: &str) -> LedgerBackup {
        let owner = match owner {
            Value::Null => json!([]),
            uid => json!([{"apiVersion": "seedbed.dev/v1alpha1", "kind": "ControlPlane",
                "name": "prod", "uid": uid, "controller": true,
                "blockOwnerDeletion": true}]),
        };
        let map = json!({"metadata": {"name": "prod-etcd-ledger", "ownerReferences": owner},
            "data": {names::LEDGER_KEY: text}});
        of_config_map(
            &serde_json::from_value(map).unwrap(),
            "u",
            "prod-etcd-ledger",
        )
    }

    const RECORD: &str = r#"{"founding": {"token": "t", "members": []}}"#;

    #[test]
    fn only_a_ledger_with_our_owner_reference_is_believed() {
        assert!(!matches!(read(json!("u"), RECORD), LedgerBackup::LeftOver));
        let LedgerBackup::Unreadable(why) = read(Value::Null, RECORD) else {
            panic!("it is believed");
        };
        assert!(why.contains("no owner reference"), "{why}");
        assert!(matches!(
            read(json!("another"), RECORD),
            LedgerBackup::LeftOver
        ));
    }

    /// Whether a ledger of this many bytes is read, for the table of bounds.
    pub fn is_read(bytes: usize) -> bool {
        let text = format!("{RECORD}{}", " ".repeat(bytes - RECORD.len()));
        !matches!(read(json!("u"), &text), LedgerBackup::Unreadable(why) if why.contains("are read"))
    }
}
