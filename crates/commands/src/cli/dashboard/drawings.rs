//! The pictures of a cluster's page. They are SVG, because the page's policy allows no inline style.

use std::collections::BTreeMap;
use std::f64::consts::TAU;

use jiff::{SignedDuration, Timestamp};
use maud::{Markup, html};
use seedbed_core::crd::{MemberRole, MemberStatus};
use seedbed_diagnosis::span;

use super::frame::class;
use crate::cli::output::Tone;

/// A certificate that expires within this time stands out.
const SOON: SignedDuration = SignedDuration::from_hours(30 * 24);

pub(super) fn member_tone(member: &MemberStatus) -> Tone {
    match (member.role, member.healthy) {
        (Some(MemberRole::Learner | MemberRole::Unstarted), _) => Tone::Progressing,
        (_, Some(true)) if member.alarms.is_empty() => Tone::Healthy,
        _ => Tone::Critical,
    }
}

/// The members in a circle, with a line from the leader to each. The list beside it says the same in words.
pub(super) fn ring(members: &[MemberStatus]) -> Markup {
    let count = f64::from(u8::try_from(members.len()).unwrap_or(u8::MAX));
    let place = |index: u8| {
        let (x, y) = (TAU * f64::from(index) / count).sin_cos();
        ((42.0 * x).round(), (-42.0 * y).round())
    };
    let placed: Vec<_> = members.iter().zip((0..=u8::MAX).map(place)).collect();
    let leader = placed
        .iter()
        .find(|(member, _)| member.leader == Some(true));
    html! {
        svg.ring viewBox="-60 -60 120 120" aria-hidden="true" {
            circle.orbit r="42" {}
            @if let Some((_, (from_x, from_y))) = leader {
                @for (member, (x, y)) in &placed { line.(class(member_tone(member))) x1=(from_x) y1=(from_y) x2=(x) y2=(y) {} }
                circle.halo cx=(from_x) cy=(from_y) r="16" {}
            }
            @for (member, (x, y)) in &placed {
                circle.dot.(class(member_tone(member))) cx=(x) cy=(y) r="11" { title { (member.name) } }
            }
        }
    }
}

/// The certificates of a machine or a pool, with their names.
pub(super) struct Lane<'a> {
    pub name: &'a str,
    pub expiries: Vec<(Timestamp, &'a str)>,
}

/// From now until the last expiry. A lane's bar ends at its first expiry, and has a dot for each.
pub(super) fn timeline(lanes: &[Lane<'_>], now: Timestamp) -> Markup {
    let left = |time: Timestamp| time.duration_since(now);
    let all = lanes.iter().flat_map(|lane| &lane.expiries);
    let whole = all.map(|(time, _)| left(*time)).fold(SOON, Ord::max);
    let percent = |time| (left(time).as_secs() * 100 / whole.as_secs()).max(0);
    let tone = |time| match left(time) {
        left if !left.is_positive() => Tone::Critical,
        left if left < SOON => Tone::Warning,
        _ => Tone::Healthy,
    };
    let date = |time: Timestamp| time.strftime("%Y-%m-%d").to_string();
    let later = |by| date(now.saturating_add(by).unwrap_or(now));
    html! {
        div.timeline {
            @for lane in lanes {
                @let first = lane.expiries.iter().map(|(time, _)| *time).min().unwrap_or(now);
                // A pool has hundreds, mostly on the same spot.
                @let dots: BTreeMap<_, _> = lane.expiries.iter().map(|one| (percent(one.0), one)).collect();
                span { (lane.name) }
                svg aria-hidden="true" {
                    line.track x2="100%" y1="50%" y2="50%" {}
                    line.(class(tone(first))) x2={ (percent(first)) "%" } y1="50%" y2="50%" {}
                    @for (x, (time, name)) in dots {
                        circle.dot.(class(tone(*time))) cx={ (x) "%" } cy="50%" r="6" { title { (name) ": " (date(*time)) } }
                    }
                }
                b { @if first > now { (span(first, now)) } @else { "expired" } }
            }
            div.axis.muted { span { "now" } span { (later(whole / 2)) } span { (later(whole)) } }
        }
    }
}
