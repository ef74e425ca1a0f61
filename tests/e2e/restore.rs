//! The worst days of the README's cluster: its founding fails, it loses its quorum, its certificates, its backups and all servers.

mod backups;
mod credentials;
mod founding;
mod slips;

use crate::journey::Journey;
use crate::rescue;
use crate::site::{Steps, on_servers};
use crate::workloads::{checked, found};

const STEPS: Steps = steps![
    founding::failed_founding,
    // It counts the data that restores have set aside, so it is the first one.
    rescue::lost_quorum,
    credentials::expired_certificates,
    credentials::lost_state,
    backups::damaged_backup,
    slips::interrupted_restore,
    slips::restore_beside_a_sick_worker,
    slips::lost_quorum_in_a_rotation,
    // It leaves the first three servers off.
    backups::all_servers_lost,
];

#[test]
fn journey() {
    Journey::default()
        .leg(STEPS, |steps| {
            on_servers(7, "10.0.0.10", |site| {
                if !steps.begin_with("failed_founding") {
                    found(site)?;
                }
                steps.run(|step| checked(site, step))
            })
        })
        .end();
}
