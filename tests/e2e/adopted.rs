//! `seedbed adopt` of clusters that the real kubeadm has made, their life afterwards, and the way back.

mod keys;
pub mod one_server;
pub mod seed;
pub mod three_servers;
mod upgrade;

use anyhow::Result;
use serde_json::json;
use testbed::by_kubeadm;

use crate::manifest::{Base, Edit};
use crate::outcome::{Manager, Observed};
use crate::site::{PLANS, Site, on_servers};

pub use self::upgrade::upgrade_after_adoption;

const LOOK: &str = "seedbed adopt ubuntu@10.0.0.11 >cluster.yaml";
const ADOPT: &str = "seedbed adopt -f cluster.yaml --yes";
const PLAN: &str = "seedbed plan prod -n clusters";
const ADMIN: &str = "kubectl --kubeconfig admin.conf";

/// While kubeadm manages it.
pub fn observed<'a>(site: &'a Site) -> Observed<'a> {
    site.observed_with("/root/admin.conf", Manager::Kubeadm)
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
