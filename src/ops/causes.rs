//! Why a cluster does not come up, by its pods and by its machines.

use k8s_openapi::api::core::v1::Pod;
use kube::api::{ListParams, LogParams};
use kube::{Api, Client};

use crate::bounds::Bound;
use crate::crd::FailingPod;
use crate::deliver::trouble::{self, Cause, Port};
use crate::deliver::{Host, Ssh};
use crate::domain::{ControlPlane, HostPort};
use crate::workload::failure;
use crate::workload::pages::pages;

/// The pods that a cluster needs: static pods, kube-proxy, network plugins and the operator are in the machines' network.
fn system_pods() -> [ListParams; 2] {
    [
        ListParams::default().fields("spec.hostNetwork=true"),
        ListParams::default().labels("k8s-app=kube-dns"),
    ]
}

/// Everything that looks wrong. `client` is for an API server that is ready.
pub(crate) async fn find(
    control_plane: &ControlPlane,
    client: Option<&Client>,
    ssh: &Ssh,
    hosts: &[Host],
) -> Vec<Cause> {
    let mut causes = trouble::causes(ssh, hosts, &ports(control_plane), client.is_some()).await;
    if let Some(client) = client {
        for which in system_pods() {
            let (pods, judge) = (Api::all(client.clone()), |pod: Pod| failure(&pod));
            let failing = pages(&pods, &which, 8, Bound::KeptBytes, judge).await;
            for pod in failing.unwrap_or_default().0 {
                let text = format!("pod {} {}", pod.name, pod.message);
                let log = last_lines(client, &pod).await.unwrap_or_default();
                causes.push(Cause::new(&pod.node, &text, log.lines()));
            }
        }
    }
    causes
}

fn ports(control_plane: &ControlPlane) -> Vec<Port> {
    let endpoint = control_plane.endpoint.clone();
    let mut ports = Vec::from_iter(endpoint.map(|at| Port { machine: None, at }));
    for machine in &control_plane.machines {
        let api = machine.api_endpoint();
        let peer = HostPort {
            port: 2380,
            ..api.clone()
        };
        ports.extend([peer, api].map(|at| Port {
            machine: Some(machine.name.to_string()),
            at,
        }));
    }
    ports
}

async fn last_lines(client: &Client, pod: &FailingPod) -> Option<String> {
    let which = LogParams {
        container: Some(pod.crashing_container.clone()?),
        tail_lines: Some(3),
        limit_bytes: Some(16 << 10),
        ..LogParams::default()
    };
    let pods = Api::<Pod>::namespaced(client.clone(), &pod.namespace);
    pods.logs(&pod.name, &which).await.ok()
}
