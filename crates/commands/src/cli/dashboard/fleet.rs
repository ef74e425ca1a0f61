//! The first page: all control planes, those that need a person on top.

use maud::{Markup, html};
use seedbed_core::domain::untrusted;

use super::frame::{Frame, address, badge, bar, capitalized, class};
use crate::cli::output::Tone;
use crate::cli::status::nothing_in;
use crate::cli::status::overview::Overview;
use crate::ops::observe::Fleet;

/// Most characters of a message here. The cluster's page has all of it.
const EXCERPT: usize = 200;

pub(super) fn page(frame: &Frame, fleet: &Fleet) -> Markup {
    let all = fleet.overviews();
    let (urgent, others) =
        all.split_at(all.partition_point(|one| one.report.health.needs_a_person()));
    let needy = urgent.len() + fleet.unreadable.len();
    let total = all.len() + fleet.unreadable.len();
    let headline = match (needy, total) {
        (_, 0) => "No clusters yet".to_owned(),
        (0, _) => "Nothing needs you".to_owned(),
        (1, 1) => "Your cluster needs you".to_owned(),
        (1, _) => format!("1 of {total} clusters needs you"),
        _ => format!("{needy} of {total} clusters need you"),
    };
    let content = html! {
        section.hero {
            div {
                h1 { (headline) }
                @if total == 0 { p.lead { (capitalized(&nothing_in(frame.namespace.as_deref()))) } }
                (counts(&all))
            }
            // The links below lead to the same pages.
            div.bed.dense[all.len() > 60] aria-hidden="true" {
                @for one in &all {
                    a.(class(one.report.health)) href=(address(&one.title)) tabindex="-1" title=(one.cluster.view.name()) {}
                }
            }
        }
        @if needy > 0 {
            section.cards aria-label="Clusters that need you" {
                @for one in urgent { (card(one)) }
                @for why in &fleet.unreadable {
                    article.card.critical { h2 { (badge(Tone::Critical)) "Unreadable" } p { (capitalized(why)) } }
                }
            }
        }
        @if !others.is_empty() { (table(others)) }
    };
    frame.page(&headline, &content)
}

fn counts(all: &[Overview<'_>]) -> Markup {
    let kinds = [
        (Tone::Critical, "critical"),
        (Tone::Warning, "to check"),
        (Tone::Progressing, "in progress"),
        (Tone::Healthy, "healthy"),
    ];
    html! {
        ul.counts {
            @for (tone, words) in kinds {
                @let count = all.iter().filter(|one| one.report.health == tone).count();
                @if count > 0 { li { (badge(tone)) b { (count) } " " (words) } }
            }
        }
    }
}

fn link(one: &Overview<'_>) -> Markup {
    let title = &one.title;
    html! {
        a.name id=(one.cluster.view.name()) href=(address(title)) { span.muted { (title.namespace) "/" } (title.name) }
    }
}

fn card(one: &Overview<'_>) -> Markup {
    html! {
        article.card.(class(one.report.health)) {
            h2 { (badge(one.report.health)) (link(one)) }
            p.state { (capitalized(&untrusted(&one.state(), EXCERPT))) }
            @for finding in one.report.findings.iter().take(2) {
                p { (capitalized(&untrusted(&finding.message, EXCERPT))) }
                @if let Some(evidence) = finding.evidence.first() { p.muted { (untrusted(evidence, EXCERPT)) } }
            }
            p.figures {
                span { (untrusted(&one.versions(), EXCERPT)) }
                span { "machines " b { (one.machines()) } }
                span { "etcd " b { (one.voters()) } }
            }
        }
    }
}

fn table(rows: &[Overview<'_>]) -> Markup {
    let headings = [
        "Cluster",
        "State",
        "Version",
        "Machines",
        "etcd",
        "Workers",
        "Certificates",
        "Backup",
    ];
    html! {
        section.panel.scrolls aria-label="Other clusters" {
            table {
                thead { tr { @for heading in headings { th scope="col" { (heading) } } } }
                tbody {
                    @for one in rows {
                        tr {
                            th scope="row" { (badge(one.report.health)) (link(one)) }
                            td {
                                (capitalized(&untrusted(&one.state(), EXCERPT)))
                                @if let Some(rollout) = &one.rollout { (bar(rollout.progress)) }
                            }
                            @for cell in [one.versions(), one.machines(), one.voters(), one.workers(), one.certificates_left(), one.backup_age()] {
                                td.figure { (cell) }
                            }
                        }
                    }
                }
            }
        }
    }
}
