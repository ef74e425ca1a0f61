//! Finds out whether a new endpoint leads to the cluster, and who still uses the old one. `plan::endpoint` decides.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::apps::v1::DaemonSet;
use kube::{Api, Client};
use seedbed_clients::kube_ext::call::within;
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_clients::runtime::own_cluster::OwnCluster;
use seedbed_clients::workload::client::CALL_DEADLINE;
use seedbed_clients::workload::{Readiness, network_plugin, restarts};
use seedbed_core::conditions::{Cause, EventReason};
use seedbed_core::domain::HostPort;
use seedbed_core::machine::host::Reach;
use seedbed_core::resolve::control_plane::endpoint::{
    Endpoints, for_nodes, for_people, is_accepted,
};

use super::live::Live;
use super::plan::endpoint::{Facts, Unproven, next};
use super::published::Published;
use crate::following::{self, Workers};

/// API servers reload a certificate, and forwarders start, within this time.
const START: Duration = Duration::from_secs(45);

/// The endpoints for the status, and what they wait for. `None`: nothing changes.
pub async fn follow(published: &Published<'_>, live: &Live) -> Option<(Endpoints, Option<Cause>)> {
    let (object, context) = (published.object, published.context);
    let all = Endpoints::of(object);
    if !all.is_changing() && all.leaving().is_none() {
        return None;
    }
    let client = live.client(published);
    let workers = async { following::workers(object, client.as_ref()?, context).await };
    let unproven = match all.is_changing() {
        true => unproven(published, live, &all).await,
        false => None,
    };
    let (since, now) = (&context.memory.unreachable, context.clock.monotonic());
    match unproven {
        Some(Unproven::Failed(_)) if since.get(now, Duration::MAX).is_some() => {}
        Some(Unproven::Failed(_)) => since.put(Arc::new(()), now),
        _ => since.forget(),
    }
    let pinned = match (&client, all.leaving()) {
        (Ok(client), Some(old)) => network_plugin::pinned_to(client, &for_nodes(old))
            .await
            .ok(),
        _ => None,
    };
    let api_server = object.spec.api_server.as_ref();
    let facts = Facts {
        has_kept_failing: since.age(now) > START,
        is_accepted: is_accepted(object, &all.wanted),
        workers: workers.await.unwrap_or_else(|why| Workers {
            awaited: Some(why),
            left_out: None,
        }),
        has_kube_proxy_moved: match &client {
            Ok(client) => live.objects_in_place && pinned.is_some() && is_rolled_out(client).await,
            Err(_) => false,
        },
        operator: own_server().filter(|_| live.is_self_hosted),
        pinned: pinned.unwrap_or_default(),
        cert_sans: api_server
            .and_then(|it| it.cert_sans.as_deref())
            .unwrap_or_default(),
        unproven,
    };
    let (after, waits) = next(all.clone(), &facts);
    if after.published != all.published {
        let left = facts.workers.left_out.map(|nodes| {
            format!(
                "; these Nodes have no agent, so reimage them or edit their kubelet.conf: {nodes}"
            )
        });
        let note = format!(
            "clients get {}{}",
            for_people(&after.published),
            left.unwrap_or_default()
        );
        context
            .events
            .publish(&**object, &EventReason::EndpointChanged.event(note))
            .await;
    }
    Some((after, waits))
}

/// Machines that are down do not count: one of them may be why the endpoint changes. Without agents, the operator tries it.
async fn unproven(published: &Published<'_>, live: &Live, all: &Endpoints) -> Option<Unproven> {
    let spec = &published.resolved.control_plane;
    let serving: Vec<_> = spec
        .machines
        .iter()
        .filter(|machine| live.is_ready(&machine.name))
        .collect();
    // An API server that does not serve the new host yet, or does not share its port with the virtual IP, would fail requests.
    let needs_all = spec.agent.is_none() || all.wanted.virtual_ip.is_some();
    let behind = serving
        .iter()
        .find(|machine| needs_all && !live.machine(machine).is_current());
    if let Some(machine) = behind {
        return Some(Unproven::Preparing(format!(
            "{} has yet to get its new machine config",
            machine.name
        )));
    } else if serving.is_empty() {
        return Some(Unproven::Preparing("no API server is ready".to_owned()));
    } else if spec.agent.is_none() {
        return from_the_seed(published, &for_people(&all.wanted))
            .await
            .map(Unproven::Failed);
    }
    serving.iter().find_map(|machine| {
        let unasked = Err("its agent was not asked yet".to_owned());
        let report = live.answers.agents.get(&machine.name).unwrap_or(&unasked);
        let why = format!(
            "{}: {}",
            machine.name,
            following::lacks(report, &all.trials(false))?
        );
        let has_tried = report
            .as_ref()
            .is_ok_and(|it| it.has_followed() && it.reach() != Some(Reach::Reached));
        Some(if has_tried {
            Unproven::Failed(why)
        } else {
            Unproven::Preparing(why)
        })
    })
}

async fn from_the_seed(published: &Published<'_>, at: &HostPort) -> Option<String> {
    let (context, namespace) = (
        published.context,
        &published.resolved.control_plane.namespace,
    );
    let server = published.found.trust.server(at, namespace);
    let reach = match context
        .dialer()
        .readiness(&server, false, context.leadership.fence())
        .await
    {
        Ok(Some((Readiness::Ready | Readiness::NotReady(_), _))) => Reach::Reached,
        Ok(Some(_)) => Reach::Foreign,
        Ok(None) | Err(_) => Reach::Silent,
    };
    reach
        .fault()
        .map(|fault| format!("the operator {fault} at {at}"))
}

async fn is_rolled_out(client: &Client) -> bool {
    let api = Api::<DaemonSet>::namespaced(client.clone(), "kube-system");
    let Ok(found) = within(CALL_DEADLINE, get_opt(&api, "kube-proxy")).await else {
        return false;
    };
    found.as_ref().is_none_or(restarts::is_rolled_out)
}

/// The endpoint that this process depends on.
fn own_server() -> Option<HostPort> {
    if OwnCluster::from_environment().is_some() {
        return None;
    }
    Some(HostPort {
        host: std::env::var("KUBERNETES_SERVICE_HOST").ok()?,
        port: std::env::var("KUBERNETES_SERVICE_PORT")
            .ok()?
            .parse()
            .ok()?,
    })
}
