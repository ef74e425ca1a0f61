//! Makes room in the etcd of the cluster that the operator runs in. Nobody can lead while that is full, so this is the one repair
//! that needs no Lease. It changes no object and no member.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use kube::api::ListParams;
use kube::{Api, ResourceExt};
use seedbed_clients::etcd::EtcdCredentials;
use seedbed_clients::etcd::room::{Room, lacks_room, relieve};
use seedbed_clients::kube_ext::events::Events;
use seedbed_clients::kube_ext::guarded::Guarded;
use seedbed_clients::kube_ext::read::get;
use seedbed_core::crd::{ControlPlane, EtcdCluster};
use seedbed_core::objects::ledger;
use seedbed_core::pki::Ca;
use seedbed_core::pki::inventory::OperatorIdentity;
use tokio::sync::Notify;
use tokio::time::sleep;
use tower::BoxError;

use super::{Reach, agents, endpoint, plan, why_idle};
use crate::context::Context;

const PAUSE: Duration = Duration::from_secs(5);

/// Looks at etcd after each of the `refusals` to write the Lease. `events` are not fenced. Never returns.
pub async fn first_aid(
    context: Arc<Context>,
    namespaces: Vec<String>,
    refusals: Arc<Notify>,
    events: Events,
) {
    // The UIDs of the clusters that were still full at the last attempt.
    let mut still_full = BTreeSet::new();
    loop {
        refusals.notified().await;
        for namespace in &namespaces {
            let api = Api::<Guarded<ControlPlane>>::namespaced(context.client.clone(), namespace);
            let listed = api
                .list(&ListParams::default())
                .await
                .map(|list| list.items);
            for object in listed.unwrap_or_default() {
                if let Ok(object) = object.into_object()
                    && object.is_self_hosted()
                    && object.spec.has_stacked_etcd()
                    && let Err(error) =
                        Box::pin(attempt(&object, &mut still_full, &context, &events)).await
                {
                    tracing::warn!(%error, "cannot make room in the cluster's own etcd");
                }
            }
        }
        sleep(PAUSE).await;
    }
}

async fn attempt(
    object: &ControlPlane,
    still_full: &mut BTreeSet<String>,
    context: &Context,
    events: &Events,
) -> Result<(), BoxError> {
    let cluster: EtcdCluster = get(&context.api(object), &object.name_any()).await?;
    let Some(recorded) = ledger::founded(Some(&cluster)).filter(|_| why_idle(&cluster).is_none())
    else {
        return Ok(());
    };
    let members: Vec<_> = ledger::members(recorded)
        .map(|member| endpoint(&member.peer_url))
        .collect();
    let reach = Reach::new(context);
    let (ca_pem, own) =
        agents::credentials(&reach, &cluster, Ca::Etcd, OperatorIdentity::EtcdClient).await?;
    let credentials = EtcdCredentials {
        ca_pem,
        certificate_pem: own.certificate_pem,
        key_pem: own.key_pem,
        namespace: cluster.namespace().unwrap_or_default(),
    };
    let etcd = reach.dialer.etcd(credentials, Arc::new(|| true));
    let uid = cluster.uid().unwrap_or_default();
    match relieve(&*etcd, &members, !still_full.contains(&uid)).await? {
        Some(Room::Made) => {
            still_full.remove(&uid);
            events.publish(&cluster, &plan::repaired(&cluster)).await;
        }
        Some(Room::Lacking(space)) if still_full.insert(uid) => {
            tracing::error!(
                "etcd is full, and was compacted; {}",
                lacks_room(true, space)
            );
        }
        _ => {}
    }
    Ok(())
}
