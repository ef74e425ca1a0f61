//! The commands of scripts. `<x>` stands for a word, and `<kind>` for a kind of the seed, such as `Secret`.
//!
//! Objects:
//! - `apply <name>` applies a file from `tests/scenarios/objects`, and `apply <<END` the YAML until `END`
//! - `set <kind> <name> <path>=<YAML>`, with `spec.machines.3` for an item and `spec.machines.+` for a new one;
//!   `unset <kind> <name> <path>`, `annotate <kind> <name> <key>=<text>` or `<key>-`
//! - `approve <name>` approves the plan of the ControlPlane, or else the EtcdCluster, NodePool or EtcdRestore, with this name
//! - `delete <kind> <name>`, `lose status of <kind> <name>`
//! - `restore <kind> <name>` restores a deleted object without its owner reference, `... with its owner` with it
//! - `restore the seed` creates every object anew, without its owner and its status
//! - `bring ca <secret>`, `bring broken ca <secret>`, `bring keys <secret>`, `bring client of etcd <secret>` create what users can
//!   provide
//! - `bring certificate of ca <secret>` keeps the CA's key out of the seed; `sign requests of <secret>` signs with it
//! - `create <kind> <name> <key>=<text>`, `show <kind> <name> <path>`, `list secrets`
//! - `garbage collector stops`, `garbage collector works`
//!
//! Machines, several separated by commas:
//! - `machine <m> boots` reinstalls it with its published machine config, `... boots from <secret>` with another one
//! - `machine <m> loses power`, `comes back`, `is cut off`, `is reached again`; its disk `is full`, `is emptied`;
//!   `is patched`, and asks for a reboot
//! - `agent on <m> stops`, `starts`; `file <path> on <m> is edited`; `agents take <time>` sets how long the agents on
//!   machines of EtcdClusters take to answer
//! - `agent on <m> does not listen after its update`, until the old one `starts`. No machine can pull an image with `typo` in
//!   its name
//! - `static pods on <m> do not start with new files`, `... start with new files`; `kubelet on <m> does not start ...`
//! - `kubelet <version> is installed on <m>` by a person, and does not run yet
//! - `API server on <m> ends at its start`, until it gets other files
//! - `etcd on <m> stops`, until it gets another manifest; `starts`, `is corrupt`, `answers for another cluster`,
//!   `has damaged data`, `has damaged data again`, `has a full disk`
//! - `etcd of <cluster> lists a stranger`, `loses member <name>`, `has revision <n>`, `refuses changes`, `takes changes`,
//!   `is restored from a snapshot`, `lists a learner that never starts`
//! - `pod <namespace/name> runs on <node>`, `... runs on <node> and may not be evicted`, `pod <p> ends`;
//!   `kube-proxy crashes on <node>`
//! - `kubelet asks for <node> with <token id>`, `node <n> of <control plane> is deleted`;
//!   `... joins with <version>` by hand, or gets another version
//! - `node <n> of <control plane> is declared gone` by Kubernetes' taint; `kubelet on <m> stops`, `starts`
//! - `volume <name> is <robustness>`, as Longhorn reports it
//! - `node <n> is locked out`: the certificate of its kubelet has expired
//!
//! Time: `reconcile` reconciles everything until nothing is left to do now, and `reconcile <kind> <name> once` stops after one
//! reconcile of that object. `run 5m` lets the operator work for five minutes, and `wait 5m` lets them pass without it.
//! `operator restarts`.

mod machines;
mod objects;

use std::time::Duration;

use seedbed::domain::parse_go_duration;

use crate::simulation::Simulation;

/// The lines of a command's transcript, or why the script is wrong.
type Told = Result<Vec<String>, String>;

/// Carries out one command. `input` has its lines up to `END`.
pub async fn carry_out(simulation: &mut Simulation, line: &str, input: &str) -> Told {
    let words: Vec<&str> = line.split_whitespace().collect();
    let mut told = Vec::new();
    match words[..] {
        ["reconcile"] => {
            simulation.make_all_due();
            told = simulation.run(Duration::ZERO).await;
            if told.is_empty() {
                told.push("nothing is written".to_owned());
            }
            told.push(simulation.outlook());
        }
        ["reconcile", kind, name, "once"] => told = simulation.step(kind, name).await?,
        ["run", time] => {
            told = simulation.run(duration(time)?).await;
            told.push(simulation.outlook());
        }
        ["wait", time] => simulation.world.lock().clock.advance(duration(time)?),
        ["agents", "take", time] => simulation.world.lock().agents_take = duration(time)?,
        ["operator", "restarts"] => simulation.restart(),
        [
            "agent" | "API" | "static" | "file" | "machine" | "machines" | "etcd" | "pod"
            | "kubelet" | "kube-proxy" | "node" | "volume",
            ..,
        ] => {
            let mut world = simulation.world.lock();
            told = machines::carry_out(&mut world, &words, line)?;
            world.settle();
        }
        _ => told = objects::carry_out(&mut simulation.world.lock(), &words, line, input)?,
    }
    Ok(told)
}

fn duration(text: &str) -> Result<Duration, String> {
    parse_go_duration(text).map_err(|error| error.to_string())
}
