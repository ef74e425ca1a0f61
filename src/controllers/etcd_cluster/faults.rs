//! Asks agents why members are down although their machines run.

use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use seedbed_clients::etcd::EtcdApi;
use seedbed_core::crd::{EtcdCluster, MemberRole};
use seedbed_core::machine::member::MemberFault;
use seedbed_core::objects::etcd_cluster::owner;
use seedbed_core::objects::ledger;
use tokio::time::timeout;

use super::memory::Context;
use super::observed::Faults;
use super::probe;
use crate::backups::member_reports;

/// How long an answer stands in for those that fail. Otherwise one slow answer would restart `nodeLoss.timeout`.
const REMEMBERED: Duration = Duration::from_secs(60);

/// The faults of the voters that gave no answer in the last round. Runs beside the probes of this round.
pub async fn ask(cluster: &EtcdCluster, etcd: &dyn EtcdApi, context: &Context<'_>) -> Faults {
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
        let mut faults = Faults::new();
        let before = memory.get(now, REMEMBERED).unwrap_or_default();
        for (_, report) in own {
            let Some(fault) = report.fault else { continue };
            // The comparison reads whole databases, so it is made once.
            let counts = fault != MemberFault::Damaged
                || before.get(&report.member) == Some(&fault)
                || is_alone_at_fault(cluster, report.settings.as_ref(), etcd, context).await;
            faults.extend(counts.then_some((report.member, fault)));
        }
        memory.put(Arc::new(faults), context.clock.monotonic());
    }
    Faults::clone(
        &memory
            .get(context.clock.monotonic(), REMEMBERED)
            .unwrap_or_default(),
    )
}

/// Whether a new member would do better than one that keeps exiting with these `settings`: the healthy voters run the same, and
/// have the same data. etcd also refuses to start a sound member beside a corrupt one, whose data a new member might get.
async fn is_alone_at_fault(
    cluster: &EtcdCluster,
    settings: Option<&String>,
    etcd: &dyn EtcdApi,
    context: &Context<'_>,
) -> bool {
    let rows = cluster.status.iter().flat_map(|status| &status.members);
    let healthy =
        rows.filter(|row| row.role == Some(MemberRole::Voter) && row.healthy == Some(true));
    let peers = Vec::from_iter(healthy.filter_map(|row| row.machine.clone()));
    // Without a quorum, nothing is replaced, and a restore has to know which data is damaged.
    if peers.is_empty() {
        return true;
    }
    let reports = timeout(
        probe::CONNECT_TIMEOUT,
        member_reports(context, cluster, &peers),
    )
    .await;
    let mut others = reports.unwrap_or_default().into_values();
    // An agent of an earlier release has no settings to report, and only reports damage that etcd has named.
    if settings.is_some()
        && !others.any(|other| {
            other
                .settings
                .as_ref()
                .is_none_or(|other| Some(other) == settings)
        })
    {
        return false;
    }
    let members = ledger::founded(Some(cluster))
        .into_iter()
        .flat_map(ledger::members);
    let members = members.filter(|member| peers.contains(&member.slot.machine));
    let endpoints = Vec::from_iter(members.map(|member| probe::endpoint(&member.peer_url)));
    let hashes = async {
        let spaces = try_join_all(endpoints.iter().map(|member| etcd.space(member))).await?;
        let revision = spaces
            .iter()
            .map(|space| space.revision)
            .min()
            .unwrap_or_default();
        try_join_all(endpoints.iter().map(|member| etcd.hash(member, revision))).await
    };
    hashes
        .await
        .is_ok_and(|hashes| hashes.windows(2).all(|pair| pair[0] == pair[1]))
}
