//! Replaces the Service with which probes try kube-proxy and CoreDNS. `seedbed_core::workload::pod_check::canary` has the design.

use std::net::SocketAddr;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ConfigMap, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{DeleteParams, DynamicObject, ListParams};
use kube::core::ApiResource;
use kube::{Api, Client, Resource, ResourceExt};
use seedbed_core::bounds::Bound;
use seedbed_core::workload::pod_check::canary::{
    KEY, PORT, ROLE, Target, endpoint_slice, service, service_name,
};
use seedbed_core::workload::pod_check::{LABEL, NAME, NAMESPACE};
use serde_json::Value;

use super::{AT_ONCE, unless_gone};
use crate::kube_ext::apply::server_side_apply;
use crate::kube_ext::call::{CallError, send, within};
use crate::kube_ext::read::get_opt;
use crate::workload::FIELD_MANAGER;
use crate::workload::client::CALL_DEADLINE;
use crate::workload::pages::pages;

/// What a new Service is made of.
pub struct Canary {
    /// Those that are ready.
    pub api_servers: Vec<SocketAddr>,
    /// `None`: the cluster may have no DNS.
    pub dns_domain: Option<String>,
}

/// Gives probes a new Service, if that is due.
pub async fn renew(client: &Client, canary: &Canary, now: Timestamp) -> Result<(), CallError> {
    let current = stored_target(client).await?;
    if current
        .as_ref()
        .is_some_and(|target| !target.is_outdated(now))
    {
        return Ok(());
    }
    // First, so that attempts that fail halfway leave no more than one behind.
    delete_services(client, current.map(|target| target.service).as_deref()).await?;
    let name = service_name(now);
    let stored = apply::<Service>(client, &service(&name)).await?;
    let uid = stored["metadata"]["uid"].as_str().unwrap_or_default();
    let address = stored["spec"]["clusterIP"]
        .as_str()
        .and_then(|text| text.parse().ok());
    // A Service has no endpoints of another family.
    let Some((address, slice)) = address.and_then(|address| {
        let address = SocketAddr::new(address, PORT);
        let mut servers = canary.api_servers.clone();
        servers.retain(|server| server.is_ipv4() == address.is_ipv4());
        Some((address, endpoint_slice(&name, uid, &servers)?))
    }) else {
        return Ok(());
    };
    apply::<EndpointSlice>(client, &slice).await?;
    let target = Target {
        name: (canary.dns_domain.as_ref())
            .map(|domain| format!("{name}.{NAMESPACE}.svc.{domain}.")),
        service: name,
        made: now,
        address,
    };
    apply::<ConfigMap>(client, &target.config_map())
        .await
        .map(drop)
}

pub async fn remove(client: &Client) -> Result<(), CallError> {
    if stored_target(client).await?.is_none() {
        return Ok(());
    }
    delete_services(client, None).await?;
    let maps = Api::<ConfigMap>::namespaced(client.clone(), NAMESPACE);
    unless_gone(send(&maps, |to| {
        to.delete(NAME, &DeleteParams::background())
    }))
    .await
}

async fn stored_target(client: &Client) -> Result<Option<Target>, CallError> {
    let maps = Api::<ConfigMap>::namespaced(client.clone(), NAMESPACE);
    let map = within(CALL_DEADLINE, get_opt(&maps, NAME)).await?;
    Ok(map.and_then(|map| serde_json::from_str(map.data?.get(KEY)?).ok()))
}

async fn delete_services(client: &Client, except: Option<&str>) -> Result<(), CallError> {
    let resource = ApiResource::erase::<Service>(&());
    let services = Api::<DynamicObject>::namespaced_with(client.clone(), NAMESPACE, &resource);
    let ours = ListParams::default().labels(&format!("{LABEL}={ROLE}"));
    let unwanted = |service: DynamicObject| {
        Some(service.name_any()).filter(|name| Some(name.as_str()) != except)
    };
    let (names, _) = pages(&services, &ours, AT_ONCE, Bound::KeptBytes, unwanted).await?;
    for name in names {
        unless_gone(send(&services, |to| {
            to.delete(&name, &DeleteParams::background())
        }))
        .await?;
    }
    Ok(())
}

async fn apply<K: Resource<DynamicType = ()>>(
    client: &Client,
    object: &Value,
) -> Result<Value, CallError> {
    let resource = ApiResource::erase::<K>(&());
    server_side_apply(client, &resource, object, FIELD_MANAGER, CALL_DEADLINE).await
}
