//! Images that machines pull before static pods restart with them.

use std::sync::Arc;
use std::time::Duration;

use seedbed_clients::workload;
use seedbed_clients::workload::{PULL_RETRY, Pull};
use seedbed_core::crd::RolloutStep;
use seedbed_core::domain::NodeName;
use seedbed_core::machine::MachinePod;

use super::live::Live;
use super::memory::InOrder;
use super::plan::rollout::step;
use super::published::Published;

/// How long a machine counts as having an image that it has pulled. Not longer, because a kubelet that lacks room deletes unused
/// images.
const KEPT: Duration = Duration::from_secs(300);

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
    let pulls = pulls(published.found, live);
    let image = |pull: &Pull<'_>| Some((pull.machine.clone(), pull.image?.to_owned()));
    let images: Vec<(NodeName, String)> = pulls.iter().filter_map(image).collect();
    let known = context.memory.pulled.get(now, KEPT);
    if known.is_some_and(|known| images.iter().all(|image| known.contains(image))) {
        return None;
    }
    let retries = memory.get(now, PULL_RETRY).is_none();
    if retries {
        memory.put(Arc::new(()), now);
    }
    // Pods may be left from now on, which only the next call deletes.
    context.memory.pulled.forget();
    let waits = workload::prepull(&client, &pulls, retries).await;
    let waits = waits.unwrap_or_else(|error| Some(format!("pulling images: {error}")));
    if waits.is_none() {
        context.memory.pulled.put(Arc::new(images), now);
    }
    waits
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
