//! New keys on the README's cluster, and what the old ones still open afterwards.

mod adopted;
mod keys;
mod stolen;

use crate::journey;
use crate::site::{Steps, on_servers};
use crate::workloads::{found, is_healthy, no_pod_was_blamed};

const STEPS: Steps = steps![
    // Faults F42 to F47 of tests/offline/docs/faults.md.
    keys::all_keys_with_faults,
    keys::old_copies,
];

#[test]
fn journey() {
    journey::run(&[(STEPS, |steps| {
        on_servers(5, "10.0.0.10", |site| {
            found(site)?;
            site.run("kubectl create secret generic old --from-literal=it=readable && seedbed backup now --output first")?;
            stolen::steal(site)?;
            steps.run(|step| {
                step(site)?;
                is_healthy(site)?;
                no_pod_was_blamed(site)
            })
        })
    })]);
}
