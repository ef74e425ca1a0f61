//! `seedbed adopt` of clusters that the real kubeadm has made, their life afterwards, and the way back.

mod one_server;
mod seed;
mod three_servers;
mod upgrade;

use anyhow::Result;
use serde_json::json;
use testbed::by_kubeadm;

use crate::journey;
use crate::manifest::{Base, Edit};
use crate::site::{PLANS, Site, Steps, on_servers};
use crate::stage::version;

pub use self::upgrade::upgrade_after_adoption;

const LOOK: &str = "seedbed adopt ubuntu@10.0.0.11 >cluster.yaml";
const ADOPT: &str = "seedbed adopt -f cluster.yaml --yes";
const PLAN: &str = "seedbed plan prod -n clusters";
const ADMIN: &str = "kubectl --kubeconfig admin.conf";

const THREE_SERVERS: Steps = steps![
    three_servers::refusals,
    three_servers::no_restart,
    seed::separate_seed,
];
const ONE_SERVER: Steps = steps![
    one_server::expired_certificates,
    // Unlike the other steps, it does not give the cluster back to kubeadm.
    one_server::growth,
];

#[test]
fn journey() {
    journey::run(&[
        (THREE_SERVERS, |steps| {
            on_cluster(3, &version()?, |site| steps.run(|step| step(site)))
        }),
        (ONE_SERVER, |steps| {
            on_cluster(1, &version()?, |site| steps.run(|step| step(site)))
        }),
    ]);
}

/// Of four servers, so many get the control plane, and the next one is a worker.
pub fn on_cluster(
    serving: usize,
    version: &str,
    test: impl FnOnce(&Site) -> Result<()>,
) -> Result<()> {
    on_servers(4, "", |site| {
        let _balancer = by_kubeadm::cluster(site.state, &site.servers, [serving, 1], version)?;
        test(site)
    })
}

/// `adopt` has every plan wait for an approval.
fn without_approvals(kind: &'static str) -> Edit {
    Edit::of(Base::Adopted).spec_of(kind, json!({"rollout": {"approval": "Automatic"}}))
}

validate![
    without_approvals("ControlPlane"),
    without_approvals("NodePool")
];
