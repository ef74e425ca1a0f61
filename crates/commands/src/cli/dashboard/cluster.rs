//! The page of one control plane.

use std::collections::BTreeMap;

use jiff::Timestamp;
use maud::{Markup, html};
use seedbed_core::crd::{Machine, MachineStatus, MemberStatus, RolloutPhase, ServedCertificate};
use seedbed_core::domain::size_in_words;
use seedbed_core::membership::quorum;
use seedbed_diagnosis::State;
use seedbed_diagnosis::span;
use seedbed_diagnosis::view::Backups;
use seedbed_operator::planners::{SMALL_DB_BYTES, decision_in_words};

use super::drawings::{Lane, member_tone, ring, timeline};
use super::frame::{Frame, badge, bar, capitalized, class};
use crate::cli::output::Tone;
use crate::cli::status::overview::{Overview, Pool};
use crate::cli::status::render::boot_commands;
use crate::ops::plan::Rollout;

pub(super) fn page(frame: &Frame, one: &Overview<'_>) -> Markup {
    let content = html! {
        nav { a #back href="/" { "← Fleet" } }
        section.hero {
            h1 { (badge(one.report.health)) span { span.muted { (one.title.namespace) "/" } (one.title.name) } }
            p.figures { span { (one.versions()) } @if let Some(endpoint) = one.endpoint { span { (endpoint) } } }
        }
        (summary(one))
        div.panels {
            @if let Some(found) = &one.rollout { section.panel.wide #rollout { h2 { "Rollout" } (rollout(found)) } }
            section.panel #machines { h2 { "Machines" small { (one.machines()) " ready" } } (machines(one)) }
            section.panel #etcd { (etcd(one)) }
            section.panel #certificates { h2 { "Certificates" small { "until they expire" } } (certificates(one)) }
            section.panel #backups { h2 { "Backups" } (backups(one.backups.as_ref(), one.cluster.view.now)) }
            (services(one))
            (workers(one))
            section.panel.wide #decisions { h2 { "Recent decisions" } (decisions(one)) }
        }
    };
    frame.page(&one.cluster.view.name(), &content)
}

fn summary(one: &Overview<'_>) -> Markup {
    let (report, mut boot) = (&one.report, String::new());
    boot_commands(&one.cluster.view, &report.to_boot, &mut boot);
    html! {
        section.card.(class(one.report.health)) #summary {
            p.state { (capitalized(&one.state())) }
            @for finding in &report.findings {
                div.finding {
                    b { (badge(finding.severity)) (capitalized(&finding.message)) }
                    @for line in &finding.evidence { p.muted { (line) } }
                    @if let Some(advice) = finding.advice_in_full() { p { (advice) } }
                    @if let Some(command) = &finding.command { pre { (command) } }
                }
            }
            @if !boot.is_empty() { pre { (boot.trim()) } }
        }
    }
}

fn rollout(rollout: &Rollout) -> Markup {
    let is_stopped = matches!(rollout.phase, RolloutPhase::Failed | RolloutPhase::Held);
    html! {
        div.rollout.critical[is_stopped] {
            p.spread { span { (capitalized(&rollout.state)) } b { (rollout.progress.to_string()) } }
            (bar(rollout.progress))
            dl {
                @for (name, state) in rollout.machines.iter().take(10) { dt { (name) } dd { (state) } }
                @if rollout.machines.len() > 10 { dt { "…" } dd { (rollout.machines.len() - 10) " more" } }
            }
            @for message in &rollout.messages { p.muted { (message) } }
        }
    }
}

fn machines(one: &Overview<'_>) -> Markup {
    let rows = one
        .cluster
        .view
        .status()
        .map_or(&[][..], |status| &status.machines);
    let listed = &one.cluster.view.control_plane.spec.machines;
    let mut domains: BTreeMap<Option<&str>, Vec<Markup>> = BTreeMap::new();
    for spec in listed {
        let row = rows.iter().find(|row| row.name == spec.name);
        let domain = domains.entry(spec.failure_domain.as_deref()).or_default();
        domain.push(machine(one, &spec.name, Some(spec), row));
    }
    // On their way out.
    for row in rows
        .iter()
        .filter(|row| listed.iter().all(|spec| spec.name != row.name))
    {
        domains
            .entry(None)
            .or_default()
            .push(machine(one, &row.name, None, Some(row)));
    }
    html! {
        div.domains {
            @for (domain, machines) in domains {
                div.domain { h3 { (domain.unwrap_or("No failure domain")) } div { @for machine in machines { (machine) } } }
            }
        }
    }
}

fn machine(
    one: &Overview<'_>,
    name: &str,
    spec: Option<&Machine>,
    row: Option<&MachineStatus>,
) -> Markup {
    let status = one.cluster.view.status();
    let holder = status.and_then(|status| status.virtual_ip.as_ref());
    let state = one
        .report
        .machines
        .iter()
        .find(|it| it.name == name)
        .map_or(State::Queued, |it| it.state);
    let is_spare = state == State::Spare;
    let tone = state.tone();
    html! {
        div.machine.(if is_spare { "spare" } else { class(tone) }) {
            b { @if !is_spare { (badge(tone)) } (name) }
            @if let Some(spec) = spec { span.muted { (spec.address) } }
            @if let Some(version) = row.and_then(|row| row.kubelet_version.as_ref()) { span.muted { (version) } }
            @if is_spare { span.tag { "spare" } }
            @if holder.is_some_and(|holder| holder.machine == name) { span.tag { "virtual IP" } }
            @if let Some(words) = state.words() { span { (words) } }
        }
    }
}

fn etcd(one: &Overview<'_>) -> Markup {
    let view = &one.cluster.view;
    let Some((health, status)) = one.report.etcd.as_ref().zip(one.cluster.view.etcd_status())
    else {
        let why = match &view.etcd {
            Err(why) => format!("Its EtcdCluster cannot be read: {why}"),
            _ if view
                .control_plane
                .spec
                .etcd_cluster(&one.title.name)
                .is_none() =>
            {
                "Seedbed does not manage it.".to_owned()
            }
            _ => "Not bootstrapped yet.".to_owned(),
        };
        return html! { h2 { "etcd" } p.muted { (why) } };
    };
    let margin = match health.healthy_voters.checked_sub(quorum(health.voters)) {
        None => "no quorum".to_owned(),
        Some(0) => "cannot lose another".to_owned(),
        Some(margin) => format!("can lose {margin}"),
    };
    html! {
        h2 { "etcd" small { (one.voters()) " voters healthy, " (margin) } }
        div.etcd { (ring(&status.members)) ul { @for found in &status.members { (member(found)) } } }
        @if let Some(problem) = health.problem { p title=(problem.reason) { (capitalized(&problem.message)) } }
    }
}

fn member(member: &MemberStatus) -> Markup {
    let size = member
        .db_size_bytes
        .filter(|bytes| *bytes > SMALL_DB_BYTES)
        .map(|bytes| size_in_words(bytes.unsigned_abs()));
    let lag = member
        .lag_entries
        .filter(|lag| *lag > 0)
        .map(|lag| format!("{lag} entries behind"));
    let role = member.role.map(|role| format!("{role:?}"));
    let facts: Vec<String> = [role, member.version.clone(), size, lag]
        .into_iter()
        .flatten()
        .collect();
    html! {
        li {
            b { (badge(member_tone(member))) (member.display_name()) }
            @if member.leader == Some(true) { " " span.tag { "leader" } }
            div.muted { (facts.join(" · ")) }
            @for problem in member.message.iter().chain(&member.alarms) { div { (problem) } }
        }
    }
}

fn certificates(one: &Overview<'_>) -> Markup {
    fn lane<'a>(
        name: &'a str,
        served: impl IntoIterator<Item = &'a ServedCertificate>,
    ) -> Lane<'a> {
        let served = served.into_iter();
        let expiries = served.filter_map(|one| Some((one.expires.parse().ok()?, &*one.name)));
        Lane {
            name,
            expiries: expiries.collect(),
        }
    }
    let status = one.cluster.view.status();
    let machines = status.into_iter().flat_map(|status| &status.machines);
    let mut lanes: Vec<_> = machines
        .map(|row| lane(&row.name, &row.served_certificates))
        .collect();
    for pool in one.cluster.pools.iter().flatten() {
        let workers = pool.status.iter().flat_map(|status| &status.machines);
        let name = pool.metadata.name.as_deref().unwrap_or_default();
        lanes.push(lane(name, workers.flat_map(|row| &row.served_certificates)));
    }
    let of = status.and_then(|status| status.certificates.as_ref()?.earliest_expiry_of.as_deref());
    let expiries = one.certificates_expire.zip(of).into_iter().collect();
    lanes.push(Lane {
        name: "Earliest",
        expiries,
    });
    lanes.retain(|lane| !lane.expiries.is_empty());
    html! {
        @if lanes.is_empty() { p.muted { "None issued yet." } } @else { (timeline(&lanes, one.cluster.view.now)) }
        @if let Some(of) = of { p.muted { "The first to expire is " (of) "." } }
    }
}

fn backups(backups: Option<&Backups<'_>>, now: Timestamp) -> Markup {
    let Some(backups) = backups else {
        return html! { p.muted { "Seedbed has no backups of this etcd." } };
    };
    let Some(condition) = &backups.condition else {
        return html! { p.muted { "None. They need agents or a bucket; see " code { "spec.backup" } "." } };
    };
    let tone = match (backups.problem(), backups.newest()) {
        (Some(_), _) => Tone::Warning,
        (None, Some(_)) => Tone::Healthy,
        (None, None) => Tone::Progressing,
    };
    let status = backups.status.cloned().unwrap_or_default();
    let next = status.next.and_then(|next| next.parse::<Timestamp>().ok());
    html! {
        p.state {
            (badge(tone))
            @match backups.newest() {
                Some(newest) => { "Taken " (span(now, newest)) " ago" }
                None => "None yet",
            }
        }
        dl {
            @if let Some(name) = &status.last { dt { "Newest" } dd { (name) } }
            @if let Some(bytes) = status.bytes { dt { "Size" } dd { (size_in_words(bytes.unsigned_abs())) } }
            @if let Some(count) = status.count { dt { "Stored" } dd { (count) } }
            @if let Some(next) = next { dt { "Next" } dd { @if next > now { "in " (span(next, now)) } @else { "due" } } }
        }
        @if !condition.message.is_empty() { p { (capitalized(&condition.message)) } }
    }
}

fn services(one: &Overview<'_>) -> Markup {
    let services = one.services();
    html! {
        @if !services.is_empty() {
            section.panel.wide #services {
                h2 { "Services" }
                dl { @for (tone, name, state) in services { dt { (badge(tone)) (name) } dd { (state) } } }
            }
        }
    }
}

fn workers(one: &Overview<'_>) -> Markup {
    let pool = |pool: &Pool| {
        html! {
            div.pool {
                p.spread { b { (badge(pool.verdict.health)) (pool.name) } span { (pool.ready_workers) "/" (pool.workers) " ready" } }
                p.muted { (capitalized(&pool.verdict.summary.is)) }
                @if let Some(found) = &pool.rollout { (rollout(found)) }
            }
        }
    };
    html! {
        @if !one.cluster.pools.as_ref().is_ok_and(Vec::is_empty) {
            section.panel.wide #workers {
                h2 { "Workers" }
                @if let Err(why) = &one.cluster.pools { p.muted { "NodePools cannot be listed: " (why) } }
                @for found in one.node_pools.iter().flatten() { (pool(found)) }
            }
        }
    }
}

fn decisions(one: &Overview<'_>) -> Markup {
    let etcd = one.cluster.view.etcd_status();
    let decisions = etcd.map_or(&[][..], |etcd| &etcd.decisions);
    let machine = |id: &str| {
        let mut members = etcd?.members.iter();
        members
            .find(|it| it.id.as_deref() == Some(id))?
            .machine
            .clone()
    };
    let age = |time: &str| Some(span(one.cluster.view.now, time.parse().ok()?) + " ago");
    html! {
        @if decisions.is_empty() { p.muted { "None about etcd's members." } }
        ol.decisions {
            @for decision in decisions.iter().rev() {
                li {
                    time.muted datetime=(decision.time) title=(decision.time) { (age(&decision.time).unwrap_or_default()) }
                    div {
                        (capitalized(&decision_in_words(decision, machine)))
                        @if decision.held_by.is_some() { " " span.tag.warning { "waiting" } }
                    }
                }
            }
        }
    }
}
