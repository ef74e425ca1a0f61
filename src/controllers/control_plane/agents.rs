//! Asks the agents of a control plane for their reports.

use super::plan::removal::awaited;
use super::plan::rollout::restarts;
use super::published::Published;
use crate::controllers::agents::Agents;
use crate::machine::Accounts;

/// Asks the agents of all serving machines, if the control plane has agents. Uses no cached reports while something restarts.
pub async fn ask(published: &Published<'_>) -> Accounts {
    match published.agents() {
        None => Accounts::new(),
        Some(agents) => {
            let (wanted, kept) = (&published.found.wanted, &published.found.accounts);
            let restarts = restarts(published.object) || awaited(published.etcd).is_some();
            agents.ask(wanted, kept, restarts).await
        }
    }
}

impl Published<'_> {
    /// The agents of the control plane; `None` if it has none.
    pub fn agents(&self) -> Option<Agents<'_>> {
        let control_plane = &self.resolved.control_plane;
        Some(Agents {
            agent: control_plane.agent.as_ref()?,
            trust: self.found.agents.as_ref()?,
            namespace: &control_plane.namespace,
            machines: &control_plane.machines,
            memory: &self.context.memory.agents,
            context: self.context,
        })
    }
}
