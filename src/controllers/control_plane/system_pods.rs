//! Looks at the pods that applications depend on, and spreads those of CoreDNS.

use std::sync::Arc;
use std::time::Duration;

use kube::{Client, ResourceExt};
use seedbed_clients::runtime::lease;
use seedbed_clients::workload::{self, CrowdedDns, SystemPods};
use seedbed_core::builtin;
use seedbed_core::conditions::EventReason;
use seedbed_core::crd::BuiltinName::MetricsServer;
use seedbed_core::crd::ControlPlane;

use super::live::Live;
use super::memory::{Context, InOrder};

/// How long to trust that system pods run, while all Nodes are Ready.
const PERIOD: Duration = Duration::from_secs(60);
/// The pause after an eviction. It doubles with each, because the scheduler may have its reasons.
const FIRST_PAUSE: Duration = Duration::from_secs(30);

/// Empty if they cannot be read, since no decision depends on them.
pub async fn look_after(
    object: &ControlPlane,
    found: &InOrder,
    client: &Client,
    live: &Live,
    context: &Context<'_>,
) -> SystemPods {
    let (memory, now) = (&context.memory, context.clock.monotonic());
    if let Some(known) = memory
        .system
        .get(now, PERIOD)
        .filter(|_| live.nodes.iter().all(|node| node.ready))
    {
        return (*known).clone();
    }
    // The chart names the Lease as it names the Deployment.
    let operator = lease::OWN.get().and_then(|name| name.split_once('/'));
    let operator = operator.filter(|_| context.dialer().is_own_cluster(&found.trust.ca_pem));
    let metrics = Some((builtin::NAMESPACE, MetricsServer.as_str()));
    let metrics = metrics.filter(|_| builtin::has(&object.spec, MetricsServer));
    let Ok((system, crowded)) = workload::system_pods(client, [operator, metrics]).await else {
        return SystemPods::default();
    };
    let is_ours = object.spec.core_dns.as_ref().and_then(|dns| dns.disabled) != Some(true);
    let movable = crowded.filter(|crowded| is_ours && crowded.is_newer_than(&object.metadata));
    memory.system.forget();
    match movable {
        Some(crowded) => spread(object, &crowded, client, context).await,
        None if system.are_ready() => {
            memory.dns_evictions.forget();
            memory.system.put(Arc::new(system.clone()), now);
        }
        None => {}
    }
    system
}

async fn spread(
    object: &ControlPlane,
    crowded: &CrowdedDns,
    client: &Client,
    context: &Context<'_>,
) {
    let (evictions, now) = (&context.memory.dns_evictions, context.clock.monotonic());
    let count = evictions.get(now, Duration::MAX).map_or(0, |count| *count);
    if evictions
        .get(now, FIRST_PAUSE * (1 << count.saturating_sub(1).min(12)))
        .is_some()
    {
        return;
    }
    evictions.put(Arc::new(count + 1), now);
    let (pod, node) = (crowded.pod.name_any(), &crowded.node);
    match crowded.evict(client).await {
        Ok(()) => {
            let note = format!("evicted pod {pod}, because all pods of CoreDNS ran on {node}");
            context
                .events
                .publish(object, &EventReason::DnsSpread.event(note))
                .await;
        }
        Err(error) => tracing::warn!(pod, %error, "cannot evict a pod of CoreDNS"),
    }
}
