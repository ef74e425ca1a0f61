//! `seedbed plan --old`: what a commit would do, for the page of a pull request.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::PathBuf;

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::cli::output::{Answer, Text, Tone};
use crate::ops::Result;
use crate::ops::commit::documents::{self, Documents};
use crate::ops::commit::{self, ChangeKind, Cluster};
use crate::ops::plan::{self, View};

const ASSUMPTION: &str =
    "This assumes that all machines are healthy, and run what the old files say.";

pub(super) fn answer(
    [old, new]: [&[PathBuf]; 2],
    fail_on: &[ChangeKind],
    is_markdown: bool,
    now: Timestamp,
) -> Result<Answer> {
    let [old, new] = [old, new].map(|paths| Documents::new(&documents::read(paths)?));
    let (old, new) = (old?, new?);
    if old.clusters().chain(new.clusters()).next().is_none() {
        return Err(
            "the files have no ControlPlane, EtcdCluster or NodePool; give those of your clusters"
                .into(),
        );
    }
    let (clusters, unchanged) = commit::clusters(&old, &new, now);
    let kinds = BTreeSet::from_iter(clusters.iter().flat_map(Cluster::kinds));
    let failing = Vec::from_iter(kinds.into_iter().filter(|kind| fail_on.contains(kind)));
    let refused = clusters
        .iter()
        .filter(|cluster| !cluster.refusals.is_empty())
        .count();
    let changed = format!(
        "Changed clusters: {} of {}.",
        clusters.len(),
        clusters.len() + unchanged
    );
    let (code, tone, verdict) = match (refused, failing.is_empty()) {
        (1.., _) => (
            2,
            Tone::Critical,
            format!("{changed} The seed would refuse {refused}."),
        ),
        (0, false) => (
            1,
            Tone::Warning,
            format!("{changed} This fails on: {}.", names(&failing)),
        ),
        (0, true) => (0, Tone::Healthy, changed),
    };
    let mut text = Text::default();
    if is_markdown {
        text.push(&markdown(&clusters, &verdict));
    } else {
        for cluster in &clusters {
            text.push(&format!("== {}\n{}\n", cluster.title, details(cluster)));
        }
        text.push_headed(tone, &format!("{verdict}\n{ASSUMPTION}\n"));
    }
    let data = json!({"clusters": Value::from_iter(clusters.iter().map(data)), "unchanged": unchanged, "failsOn": failing});
    Ok(Answer::new(text, data, code))
}

fn names<'a>(kinds: impl IntoIterator<Item = &'a ChangeKind>) -> String {
    Vec::from_iter(kinds.into_iter().map(|kind| format!("{kind:?}"))).join(", ")
}

fn details(cluster: &Cluster) -> String {
    let mut text = cluster.review.to_string();
    if cluster.is_new {
        text += "This cluster is new, and its machines have to be set up.\n";
    }
    for title in &cluster.deleted {
        let _ = writeln!(
            text,
            "! {title} is no longer in the files, so a tool that prunes deletes it, unless it is protected."
        );
    }
    text.extend(cluster.rollouts.iter().map(plan::text));
    if cluster.rollouts.is_empty() && cluster.refusals.is_empty() && !cluster.review.is_empty() {
        text += "No machine that stays is changed.\n";
    }
    text.extend(cluster.notes.iter().flat_map(|note| [note, "\n"]));
    text.extend(
        cluster
            .refusals
            .iter()
            .flat_map(|why| ["refused: ", why, "\n"]),
    );
    text
}

/// Whatever comes from the files stands in code, where it can be no link, mention or HTML.
fn markdown(clusters: &[Cluster], verdict: &str) -> String {
    let mut page = format!("**{verdict}**\n\n");
    for cluster in clusters {
        let mut summary = Vec::from_iter(cluster.refusals.first().map(|_| "refused".to_owned()));
        summary.extend(cluster.is_new.then(|| "new".to_owned()));
        summary.extend(Some(names(&cluster.kinds())).filter(|kinds| !kinds.is_empty()));
        let details = details(cluster);
        let longest = details
            .split(|character| character != '`')
            .map(str::len)
            .max();
        let fence = "`".repeat(longest.unwrap_or_default().max(2) + 1);
        let heading = format!(
            "### `{}` {}",
            cluster.title.replace('`', "'"),
            summary.join(", ")
        );
        let _ = write!(
            page,
            "{}\n\n{fence}text\n{details}{fence}\n\n",
            heading.trim_end()
        );
    }
    page + ASSUMPTION + "\n"
}

fn data(cluster: &Cluster) -> Value {
    json!({
        "cluster": cluster.title,
        "new": cluster.is_new,
        "kinds": cluster.kinds(),
        "review": cluster.review.data(),
        "deleted": cluster.deleted,
        "rollouts": Value::from_iter(cluster.rollouts.iter().map(View::data)),
        "notes": cluster.notes,
        "refusals": cluster.refusals,
    })
}
