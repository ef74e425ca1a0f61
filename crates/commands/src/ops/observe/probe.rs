//! Looks at the ports, Nodes and system pods of a cluster. Whatever cannot be read in time is left out.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::time::Duration;

use futures::future::join_all;
use http::StatusCode;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{ListParams, LogParams};
use kube::client::Body;
use kube::{Api, Client, ResourceExt};
use seedbed_clients::dialer::Dialer;
use seedbed_clients::workload::failure;
use seedbed_clients::workload::pages::pages;
use seedbed_core::bounds::Bound;
use seedbed_core::crd::rules::AGENT_PORT;
use seedbed_core::crd::{Agent, ControlPlane, FailingPod, NodePool};
use seedbed_core::domain::{HostPort, untrusted};
use seedbed_core::resolve::control_plane::endpoint::{Endpoints, for_people};
use seedbed_diagnosis::probes::{self, Port, Probes, Service};
use tokio::time::timeout;

/// This allows for one lost packet.
const CONNECT: Duration = Duration::from_millis(1200);
const ANSWER: Duration = Duration::from_secs(4);
const RELAYED: Duration = Duration::from_secs(3);
/// Most machines whose ports are tried. For further workers, the operator's word has to do.
const MACHINES: usize = 64;
/// As many as Kubernetes supports.
const NODES: usize = 5000;

async fn port(dialer: &dyn Dialer, at: HostPort) -> Port {
    match timeout(CONNECT, dialer.connect(&at)).await {
        // A kubelet that has no serving certificate yet answers with an error.
        Ok(Ok(())) => timeout(ANSWER, dialer.certificate(&at))
            .await
            .map_or(Port::Hangs, |_| Port::Answers),
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => Port::Refuses,
        _ => Port::Silent,
    }
}

/// A load balancer without a backend accepts connections too, so only a certificate counts.
pub(super) async fn endpoint(dialer: &dyn Dialer, object: Option<&ControlPlane>) -> Option<Port> {
    let at = for_people(&Endpoints::of(object?).published);
    Some(match timeout(ANSWER / 2, dialer.certificate(&at)).await {
        Ok(Some(_)) => Port::Answers,
        _ => Port::Silent,
    })
}

pub(super) async fn ports(
    dialer: &dyn Dialer,
    object: &ControlPlane,
    pools: &[NodePool],
) -> BTreeMap<(String, Service), Port> {
    let spec = &object.spec;
    let servers = spec.machines.iter().map(|it| {
        let ports = [
            (Service::Etcd, spec.has_stacked_etcd().then_some(2379)),
            (Service::ApiServer, it.bind_port.or(Some(6443))),
            (Service::Kubelet, kubelet_port(&spec.kubelet)),
            (Service::Agent, agent_port(spec.agent.as_ref())),
        ];
        (&it.name, &it.address, ports.to_vec())
    });
    let workers = pools.iter().flat_map(|pool| {
        let ports = [
            (Service::Kubelet, kubelet_port(&pool.spec.kubelet)),
            (Service::Agent, agent_port(pool.spec.agent.as_ref())),
        ];
        let listed = pool.spec.machines.iter().flatten();
        listed.filter_map(move |it| Some((&it.name, it.address.as_ref()?, ports.to_vec())))
    });
    let mut asked = Vec::new();
    for (name, host, ports) in servers.chain(workers).take(MACHINES) {
        for (service, number) in ports {
            if let Some(number) = number.and_then(|it| it.try_into().ok()) {
                let at = HostPort {
                    host: host.clone(),
                    port: number,
                };
                asked.push(async move { ((name.clone(), service), port(dialer, at).await) });
            }
        }
    }
    join_all(asked).await.into_iter().collect()
}

fn agent_port(agent: Option<&Agent>) -> Option<i32> {
    let enabled = agent.filter(|it| it.enabled == Some(true))?;
    enabled.port.or(Some(AGENT_PORT.into()))
}

/// Asks an API server to try the kubelets that are silent here, but whose Nodes are still Ready. A Node turns NotReady only a
/// minute after its machine has died, and this computer may merely lack a route.
pub(super) async fn unreached(client: &Client, probes: &Probes) -> BTreeSet<String> {
    let nodes = probes.nodes.iter().flatten();
    let suspects = nodes.filter(|(name, node)| {
        let port = probes.ports.get(&((*name).clone(), Service::Kubelet));
        node.unready.is_none() && port == Some(&Port::Silent)
    });
    let asked = suspects.map(async |(name, _)| {
        let request = http::Request::get(format!("/api/v1/nodes/{name}/proxy/healthz"));
        let answer = client.send(request.body(Body::empty()).ok()?);
        match timeout(RELAYED, answer).await {
            Ok(answer) => {
                (answer.ok()?.status() == StatusCode::SERVICE_UNAVAILABLE).then(|| name.clone())
            }
            Err(_) => Some(name.clone()),
        }
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// `None`: its `settings` have it listen elsewhere.
fn kubelet_port(settings: &impl serde::Serialize) -> Option<i32> {
    let config = &serde_json::json!(settings)["config"];
    (config["port"].is_null() && config["address"].is_null()).then_some(10250)
}

pub(crate) async fn nodes(client: &Client) -> Option<BTreeMap<String, probes::Node>> {
    let slim = |node: Node| {
        let conditions = node
            .status
            .iter()
            .flat_map(|it| it.conditions.iter().flatten());
        let find = |type_| conditions.clone().find(|it| it.type_ == type_);
        let why = find("Ready")
            .and_then(|it| it.message.as_deref())
            .unwrap_or_default();
        let is_true = |type_| find(type_).is_some_and(|it| it.status == "True");
        Some((
            node.name_any(),
            probes::Node {
                created: node.creation_timestamp().map(|it| it.0),
                unready: (!is_true("Ready")).then(|| untrusted(why, 400)),
                has_disk_pressure: is_true("DiskPressure"),
            },
        ))
    };
    let (api, all) = (Api::all(client.clone()), ListParams::default());
    let (nodes, are_all) = pages(&api, &all, NODES, Bound::KeptBytes, slim)
        .await
        .ok()?;
    are_all.then(|| nodes.into_iter().collect())
}

/// Those of the control plane that fail. The status does not list them.
pub(super) async fn static_pods(client: &Client) -> Vec<(FailingPod, Vec<String>)> {
    let api = Api::namespaced(client.clone(), "kube-system");
    failing(
        client,
        &api,
        ListParams::default().labels("tier=control-plane"),
    )
    .await
}

/// All failing pods that a cluster needs. Static pods, kube-proxy, network plugins and the operator are in the machines' network.
pub(crate) async fn system_pods(client: &Client) -> Vec<(FailingPod, Vec<String>)> {
    let api = Api::all(client.clone());
    let found = futures::join!(
        failing(
            client,
            &api,
            ListParams::default().fields("spec.hostNetwork=true")
        ),
        failing(
            client,
            &api,
            ListParams::default().labels("k8s-app=kube-dns")
        ),
    );
    [found.0, found.1].concat()
}

async fn failing(
    client: &Client,
    api: &Api<Pod>,
    which: ListParams,
) -> Vec<(FailingPod, Vec<String>)> {
    let (pods, _) = pages(api, &which, 8, Bound::KeptBytes, |pod: Pod| failure(&pod))
        .await
        .unwrap_or_default();
    join_all(pods.into_iter().map(|pod| async move {
        let log = last_lines(client, &pod).await.unwrap_or_default();
        (pod, log.lines().map(str::to_owned).collect())
    }))
    .await
}

async fn last_lines(client: &Client, pod: &FailingPod) -> Option<String> {
    let which = LogParams {
        container: Some(pod.crashing_container.clone()?),
        tail_lines: Some(3),
        limit_bytes: Some(16 << 10),
        ..LogParams::default()
    };
    let pods = Api::<Pod>::namespaced(client.clone(), &pod.namespace);
    timeout(ANSWER / 2, pods.logs(&pod.name, &which))
        .await
        .ok()?
        .ok()
}
