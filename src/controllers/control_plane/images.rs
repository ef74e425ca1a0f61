//! Images that machines pull before static pods restart with them.

use std::sync::Arc;

use super::live::Live;
use super::memory::InOrder;
use super::plan::rollout::step;
use super::published::Published;
use crate::crd::RolloutStep;
use crate::domain::NodeName;
use crate::machine::MachinePod;
use crate::workload;
use crate::workload::{PULL_RETRY, Pull};

/// In the rollout step `Pull`, has all machines pull the images that their static pods restart with. Returns what it waits for,
/// for people.
pub async fn pull(published: &Published<'_>, live: &Live) -> Option<String> {
    if step(published.object) != Some(RolloutStep::Pull) {
        return None;
    }
    let client = match live.client(published) {
        Ok(client) => client,
        Err(why) => return Some(why),
    };
    // By this clock, because the times in a pod come from another one.
    let context = published.context;
    let (memory, now) = (&context.memory.pulls, context.clock.monotonic());
    let retries = memory.get(now, PULL_RETRY).is_none();
    if retries {
        memory.put(Arc::new(()), now);
    }
    let pulled = workload::prepull(&client, &pulls(published.found, live), retries).await;
    pulled.unwrap_or_else(|error| Some(format!("pulling images: {error}")))
}

fn pulls<'a>(found: &'a InOrder, live: &Live) -> Vec<Pull<'a>> {
    let restarts = |machine: &NodeName, pod: MachinePod| {
        // A kubelet gets its pods from the API server of its own machine, which therefore has to be ready.
        let account = live.answers.account(machine);
        let account = account.filter(|_| live.is_ready(machine));
        let mut files = account.into_iter().flat_map(|account| &account.restarting);
        files.any(|file| file.path == pod.manifest())
    };
    let machines = found.wanted.iter().flat_map(|(machine, wanted)| {
        MachinePod::ALL.map(|pod| {
            let image = wanted.images.get(&pod).map(String::as_str);
            Pull {
                machine,
                pod,
                image: image.filter(|_| restarts(machine, pod)),
            }
        })
    });
    machines.collect()
}
