//! The short-lived pods, which prove that a Node starts pods and enforces NetworkPolicies.

use std::collections::BTreeSet;

use futures::future::try_join_all;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{DeleteParams, ListParams};
use kube::{Api, Client};
use seedbed_core::bounds::Bound;
use seedbed_core::crd::MAX_FINDINGS;
use seedbed_core::domain::rfc3339;
use seedbed_core::workload::pod_check::{
    ANNOTATION_POLICY, ANNOTATION_STARTED, PORT_CLOSED, PORT_OPEN, start_pod,
};

use super::pod::{self, CheckPod, State};
use super::policies::any_may_open_port;
use super::{AT_ONCE, STARTING, annotate, has_other_policies, unless_gone};
use crate::kube_ext::call::{CallError, send};
use crate::workload::client::post_params;
use crate::workload::node;
use crate::workload::pages::pages;

/// How often each Node starts a pod, and how often while there is a reason to doubt it.
const PERIOD: SignedDuration = SignedDuration::from_mins(10);
const RETRY: SignedDuration = SignedDuration::from_mins(1);
/// In place of a result, for a Node that could not be tried.
const UNTRIED: &str = "untried";

pub(super) struct Round<'a> {
    pub api: &'a Api<Pod>,
    /// Those that run.
    pub probes: &'a [&'a CheckPod],
    pub starts: &'a [CheckPod],
    pub addons_hash: &'a str,
    pub now: Timestamp,
}

pub(super) struct Started {
    pub is_under_way: bool,
    pub unenforcing: Vec<String>,
}

impl Round<'_> {
    /// Collects the pods that have ended, and makes those that are due if it `may_start` them.
    pub(super) async fn run(&self, may_start: bool) -> Result<Started, CallError> {
        let client = self.api.clone().into_client();
        let ended = self
            .starts
            .iter()
            .filter(|pod| matches!(pod.state, State::Ended | State::Unfit(_)));
        let collected = try_join_all(Vec::from_iter(
            ended.take(AT_ONCE).map(|pod| self.collect(pod)),
        ))
        .await?;
        let is_waiting = |pod: &CheckPod| matches!(pod.state, State::Waiting(since) if self.now.duration_since(since) < STARTING);
        let doubted = self.doubted(&client).await?;
        let open = doubted
            .iter()
            .filter(|probe| probe.addons_hash == self.addons_hash);
        let mut started = Started {
            is_under_way: !collected.is_empty() || self.starts.iter().any(is_waiting),
            unenforcing: open.map(|probe| probe.node.clone()).collect(),
        };
        if !may_start || self.probes.is_empty() {
            return Ok(started);
        }
        let mut urgent = nodes_with_waiting_pods(&client, self.now).await?;
        urgent.extend(doubted.iter().map(|probe| probe.node.clone()));
        let due = self.probes.iter().filter(|probe| {
            let period = if urgent.contains(&probe.node) {
                RETRY
            } else {
                PERIOD
            };
            self.now.duration_since(probe.last_start).abs() >= period
                && self.starts.iter().all(|pod| pod.node != probe.node)
        });
        let creations = Vec::from_iter(due.take(AT_ONCE).map(|probe| self.create(&client, probe)));
        started.is_under_way |= !try_join_all(creations).await?.is_empty();
        Ok(started)
    }

    /// A few of the probes whose port was open, or has not been tried with these addons. None in a cluster without policies,
    /// or with one that may open the port.
    async fn doubted(&self, client: &Client) -> Result<Vec<&CheckPod>, CallError> {
        let probes = self.probes.iter().copied();
        let (tried, untried): (Vec<_>, Vec<_>) =
            probes.partition(|probe| probe.addons_hash == self.addons_hash);
        let open = tried
            .into_iter()
            .filter(|probe| probe.is_port_open == Some(true));
        let doubted = Vec::from_iter(open.chain(untried).take(MAX_FINDINGS));
        if doubted.is_empty()
            || !has_other_policies(client, false).await?
            || any_may_open_port(client).await?
        {
            return Ok(Vec::new());
        }
        Ok(doubted)
    }

    /// Keeps the result of a pod on the probe of its Node, and deletes the pod.
    async fn collect(&self, ended: &CheckPod) -> Result<(), CallError> {
        if let Some(probe) = self.probes.iter().find(|probe| probe.node == ended.node) {
            self.note(probe, ended.is_port_open).await?;
        }
        let params = DeleteParams::background();
        unless_gone(send(self.api, |to| to.delete(&ended.name, &params))).await
    }

    async fn note(&self, probe: &CheckPod, is_port_open: Option<bool>) -> Result<(), CallError> {
        if probe.is_port_open == is_port_open && probe.addons_hash == self.addons_hash {
            return Ok(());
        }
        let result = match is_port_open {
            Some(true) => PORT_OPEN,
            Some(false) => PORT_CLOSED,
            None => UNTRIED,
        };
        annotate(
            self.api,
            probe,
            ANNOTATION_POLICY,
            format!("{result} {}", self.addons_hash),
        )
        .await
    }

    async fn create(&self, client: &Client, probe: &CheckPod) -> Result<(), CallError> {
        annotate(self.api, probe, ANNOTATION_STARTED, rfc3339(self.now)).await?;
        let spec = node(client, &probe.node)
            .await?
            .map(|node| node.spec.unwrap_or_default());
        // A drain would wait for the pod.
        let is_schedulable = spec.is_some_and(|spec| spec.unschedulable != Some(true));
        let Some([_, address]) = probe.running().filter(|_| is_schedulable) else {
            return self.note(probe, None).await;
        };
        let pod =
            start_pod(&probe.image, &probe.node, &probe.name, &probe.uid, address).to_string();
        unless_gone(send(self.api, |to| {
            to.create(&post_params(), pod.into_bytes())
        }))
        .await
    }
}

/// A pod of a user may wait for a reason of its own, so it is only a reason to try one of ours.
async fn nodes_with_waiting_pods(
    client: &Client,
    now: Timestamp,
) -> Result<BTreeSet<String>, CallError> {
    let pending = ListParams::default().fields("status.phase=Pending,spec.nodeName!=");
    let node = |pod: Pod| {
        let since = pod::lacks_sandbox_since(&pod)?;
        pod.spec?
            .node_name
            .filter(|_| now.duration_since(since) >= STARTING / 3)
    };
    let (nodes, _) = pages(
        &Api::all(client.clone()),
        &pending,
        8 * AT_ONCE,
        Bound::KeptBytes,
        node,
    )
    .await?;
    Ok(nodes.into_iter().collect())
}
