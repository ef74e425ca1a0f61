//! Asks agents why members are down although their machines run.

use std::sync::Arc;
use std::time::Duration;

use seedbed_core::crd::{EtcdCluster, MemberRole};
use seedbed_core::objects::etcd_cluster::owner;
use tokio::time::timeout;

use super::memory::Context;
use super::observed::Faults;
use super::probe;
use crate::backups::member_reports;

/// How long an answer stands in for those that fail. Otherwise one slow answer would restart `nodeLoss.timeout`.
const REMEMBERED: Duration = Duration::from_secs(60);

/// The faults of the voters that gave no answer in the last round. Runs beside the probes of this round.
pub async fn ask(cluster: &EtcdCluster, context: &Context<'_>) -> Faults {
    let rows = cluster.status.iter().flat_map(|status| &status.members);
    let down: Vec<_> = rows
        .filter(|row| row.role == Some(MemberRole::Voter) && row.id.is_none())
        .collect();
    if down.is_empty() {
        return Faults::new();
    }
    let member_on = |machine: &String| {
        Some(
            &down
                .iter()
                .find(|row| row.machine.as_ref() == Some(machine))?
                .name,
        )
    };
    let mut machines = cluster.spec.machines.clone();
    machines.retain(|machine| member_on(&machine.name).is_some());
    let dialer = &**context.dialer();
    let answers = probe::machines(
        &machines,
        owner(cluster).is_none(),
        probe::SILENT_TIMEOUT,
        dialer,
    )
    .await;
    let running: Vec<String> = answers
        .into_iter()
        .filter_map(|(name, runs)| runs.then_some(name))
        .collect();
    let reports = match running.is_empty() {
        true => None,
        false => timeout(
            probe::CONNECT_TIMEOUT,
            member_reports(context, cluster, &running),
        )
        .await
        .ok(),
    };
    let (memory, now) = (&context.memory.faults, context.clock.monotonic());
    if let Some(reports) = reports.filter(|reports| !reports.is_empty()) {
        // An agent only speaks for the member of its own machine.
        let own = reports
            .into_iter()
            .filter(|(machine, report)| member_on(machine) == Some(&report.member));
        let faults = own.filter_map(|(_, report)| Some((report.member, report.fault?)));
        memory.put(Arc::new(faults.collect()), now);
    }
    Faults::clone(&memory.get(now, REMEMBERED).unwrap_or_default())
}
