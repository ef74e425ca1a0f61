//! Probes all members of etcd, and if one is silent, its machine and the connections of the others.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use seedbed_clients::dialer::Dialer;
use seedbed_clients::etcd::{EtcdApi, MemberEndpoint};
use seedbed_core::crd::{Ledger, Machine};
use seedbed_core::domain::{HostPort, MemberId, client_url};
use seedbed_core::membership::{MemberView, MemberViews};

use crate::machines::served::KUBELET_PORT;

/// How long a machine may take to accept a connection.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The same for a machine that did not answer the last probe.
pub const SILENT_TIMEOUT: Duration = Duration::from_millis(500);

/// A member to probe: one in the ledger, or a founder that may already run.
#[derive(Clone, Debug)]
pub struct Expected {
    pub name: String,
    pub machine: String,
    pub peer_url: String,
}

/// The members of the ledger, in its order.
pub fn members(ledger: &Ledger) -> Vec<Expected> {
    let members = seedbed_core::objects::ledger::members(ledger);
    let expected = members.map(|member| Expected {
        machine: member.slot.machine.clone(),
        name: member.name,
        peer_url: member.peer_url,
    });
    expected.collect()
}

/// Probes all members in parallel, each with its own deadline.
pub async fn views(etcd: &Arc<dyn EtcdApi>, expected: &[Expected]) -> MemberViews {
    let probes = expected.iter().map(|member| async move {
        let endpoint = endpoint(&member.peer_url);
        MemberView {
            name: member.name.clone(),
            machine: member.machine.clone(),
            peer_url: member.peer_url.clone(),
            answer: etcd
                .probe(&endpoint)
                .await
                .map_err(|error| error.to_string()),
        }
    });
    MemberViews {
        members: join_all(probes).await,
    }
}

/// The client endpoint of the member with this peer URL.
pub fn endpoint(peer_url: &str) -> MemberEndpoint {
    MemberEndpoint {
        client_url: client_url(peer_url),
    }
}

/// The peers that each answering member is connected to. Only asked for while another member is silent.
pub async fn active_peers(
    etcd: &Arc<dyn EtcdApi>,
    views: &MemberViews,
) -> BTreeMap<MemberId, BTreeSet<MemberId>> {
    if views.answers().count() == views.members.len() {
        return BTreeMap::new();
    }
    let asked = views.answers().map(|(view, answer)| async move {
        let seen = etcd.active_peers(&endpoint(&view.peer_url)).await;
        // A missing answer is no evidence that another member is down.
        seen.ok().map(|peers| (answer.member_id, peers))
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Which of these machines answer within `limit`, by name.
pub async fn machines(
    asked: &[Machine],
    alone: bool,
    limit: Duration,
    dialer: &dyn Dialer,
) -> BTreeMap<String, bool> {
    let answers = asked.iter().map(|machine| async move {
        let answer = answers(machine, alone, limit, dialer).await;
        (machine.name.clone(), answer)
    });
    join_all(answers).await.into_iter().collect()
}

/// Whether a machine answers. With a stacked member, its kubelet or API server has to accept connections. If
/// it runs etcd `alone`, its kubelet listens on loopback only. Then a refused connection is enough, because
/// the machine itself sends the refusal.
async fn answers(machine: &Machine, alone: bool, limit: Duration, dialer: &dyn Dialer) -> bool {
    let bind_port = machine.bind_port.and_then(|port| u16::try_from(port).ok());
    let ports = [KUBELET_PORT, bind_port.unwrap_or(6443)];
    let tries = ports.map(|port| async move {
        let at = HostPort {
            host: machine.address.clone(),
            port,
        };
        match tokio::time::timeout(limit, dialer.connect(&at)).await {
            Ok(Ok(())) => true,
            Ok(Err(error)) => alone && error.kind() == ErrorKind::ConnectionRefused,
            Err(_) => false,
        }
    });
    join_all(tries).await.contains(&true)
}
