//! The fleet as a table, for terminals. Pure.

use seedbed_core::domain::untrusted;

use super::overview::Overview;
use crate::cli::output::Text;

const HEADINGS: [&str; 8] = [
    "NAMESPACE",
    "NAME",
    "VERSION",
    "MACHINES",
    "ETCD",
    "WORKERS",
    "CERTS",
    "BACKUP",
];
/// Most characters of a cell.
const CELL: usize = 80;

/// One row for each control plane, in their order, and where to go on for those that need a person.
pub(super) fn table(overviews: &[Overview<'_>]) -> Text {
    let cells = |one: &Overview<'_>| {
        [
            one.title.namespace.clone(),
            one.title.name.clone(),
            one.versions(),
            one.machines(),
            one.voters(),
            one.workers(),
            one.certificates_left(),
            one.backup_age(),
        ]
        .map(|cell| untrusted(&cell, CELL))
    };
    let rows: Vec<[String; 8]> = overviews.iter().map(cells).collect();
    let headings = HEADINGS.map(str::to_owned);
    let widths: [usize; 8] = std::array::from_fn(|column| {
        let cells = rows.iter().chain([&headings]).map(|row| &row[column]);
        cells.map(|cell| cell.chars().count()).max().unwrap_or(0)
    });
    let padded = |row: &[String; 8]| -> String {
        let cells = row.iter().zip(widths);
        cells
            .map(|(cell, width)| format!("{cell:width$}  "))
            .collect()
    };
    let mut text = Text::default();
    text.push(&(padded(&headings) + "STATE\n"));
    for (one, row) in overviews.iter().zip(&rows) {
        let mut state = untrusted(&one.state(), CELL);
        if let Some(rollout) = &one.rollout {
            state += &format!(" ({}/{})", rollout.progress.updated, rollout.progress.total);
        }
        text.push(&padded(row));
        text.push_toned(one.report.health, &state);
        text.push("\n");
    }
    let mut urgent = overviews
        .iter()
        .filter(|one| one.report.health.needs_a_person());
    if let Some(first) = urgent.next() {
        let (name, namespace) = (&first.title.name, &first.title.namespace);
        let (count, all) = (1 + urgent.count(), overviews.len());
        text.push(&format!(
            "\nAction needed for {count} of {all}. Begin with: seedbed status {name} -n {namespace}\n"
        ));
    }
    text
}
