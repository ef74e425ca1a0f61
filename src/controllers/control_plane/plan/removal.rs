//! Stops the API server of a machine before its etcd member is removed. Without a member, it would let requests hang.
//!
//! The EtcdCluster records the removal, and waits for [`delay`] before it calls etcd. It does not wait for the agent: no
//! machine can keep its member by refusing.

use std::time::Duration;

use seedbed_core::crd::{self, EtcdCluster};
use seedbed_core::domain::ControlPlane;
use seedbed_core::resolve::control_plane::shutdown_delay;

use crate::control_plane::live::Live;
use crate::machines::{Action, Step};

/// Time for the request to reach agent and kubelet, and for the last requests of clients to finish.
const MARGIN: Duration = Duration::from_secs(15);

/// How long an API server takes to stop once the removal of its member is on record. `None`: no agent could stop it.
pub fn delay(spec: &crd::ControlPlaneSpec, resolved: &ControlPlane) -> Option<Duration> {
    let has_agents = resolved.agent.is_some();
    has_agents.then(|| shutdown_delay(spec).saturating_add(MARGIN))
}

/// The machine whose member waits for its API server to stop, and since when. `etcd` is the control plane's own.
pub fn awaited(etcd: Option<&EtcdCluster>) -> Option<(&str, &str)> {
    let pending = etcd?.status.as_ref()?.pending_operation.as_ref()?;
    let machine = pending.machine.as_deref().filter(|_| pending.is_delayed());
    Some((machine?, &pending.started_at))
}

/// The name by which an agent knows the pause for a removal that was recorded at this time.
pub fn change_name(since: &str) -> String {
    format!("removal since {since}")
}

/// The step for that machine. `None`: its agent has got it, is busy or silent, or no other API server could serve its clients.
pub fn pause(etcd: Option<&EtcdCluster>, live: &Live) -> Option<Action> {
    let (machine, since) = awaited(etcd)?;
    let name = change_name(since);
    let account = live.answers.account(&machine.parse().ok()?)?;
    let last = account.last_restart.as_ref();
    let is_told = last.is_some_and(|last| last.name == name) || account.is_restarting();
    let mut others = live.api_servers.keys();
    let is_spared = others.any(|other| other.as_str() != machine && live.is_ready(other));
    (is_spared && !is_told).then(|| Action::new(machine, Step::PauseApiServer { change: name }))
}
