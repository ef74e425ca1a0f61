//! Faults of etcd as a whole.

use std::sync::Arc;

use anyhow::{Context, Result};
use serde_json::json;

use crate::cluster::soon;
use crate::etcd::etcdctl;
use crate::faults::trial::Trial;

/// A peer URL at which there is no machine.
const NOWHERE: &str = "https://198.18.0.99:2380";
const PKI: &str = "/etc/kubernetes/pki/etcd";

/// F31.
pub fn learner_never_starts(trial: &mut Trial<'_>) -> Result<String> {
    let machine = Arc::clone(&trial.machines[0]);
    let url = format!("--peer-urls={NOWHERE}");
    // etcd refuses that for some seconds after a member has connected.
    let added = soon(|| etcdctl(&machine, &["member", "add", "other", "--learner", &url]))?;
    let id = added["member"]["ID"].as_u64().context("no ID")?;
    trial.wait_false("EtcdHealthy")?;
    let seen = trial.check_held(&["etcd: ", NOWHERE])?;
    etcdctl(&machine, &["member", "remove", &format!("{id:x}")])?;
    Ok(seen)
}

/// F35.
pub fn database_is_full(trial: &mut Trial<'_>) -> Result<String> {
    let machine = Arc::clone(&trial.machines[0]);
    let list = etcdctl(&machine, &["member", "list"])?;
    let id = list["header"]["member_id"].as_u64().context("no ID")?;
    // The request that a member makes when it reaches its quota. etcdctl has no command for it.
    let alarm = json!({"action": "ACTIVATE", "memberID": id.to_string(), "alarm": "NOSPACE"});
    machine.shell_output(&format!(
        "curl --silent --show-error --fail --cacert {PKI}/ca.crt --cert {PKI}/server.crt --key {PKI}/server.key \
         --data '{alarm}' https://127.0.0.1:2379/v3/maintenance/alarm"
    ))?;
    let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "disarmed"}});
    soon(|| trial.cluster.apply(&json!([object])))?;
    Ok("etcd takes writes again".to_owned())
}
