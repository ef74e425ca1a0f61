//! Which folders of a store are deleted after a new backup. Pure.

use std::collections::BTreeSet;

use jiff::Zoned;
use jiff::tz::TimeZone;
use seedbed_core::bounds::Bound;
use seedbed_core::resolve::backup::Retention;

use super::{Folder, Name};

/// What to delete once backup `new` is complete. That one stays, and so does everything that is later or of another cluster.
/// Without a manifest, a folder goes once nobody can be writing it.
pub fn expired(folders: &[Folder], new: Name, keep: Retention, zone: &TimeZone) -> Vec<Name> {
    let own = folders
        .iter()
        .filter(|one| one.name.owner == new.owner && one.name <= new);
    let (whole, unfinished): (Vec<&Folder>, Vec<&Folder>) = own.partition(|one| one.is_whole());
    let names: BTreeSet<Name> = whole
        .iter()
        .map(|folder| folder.name)
        .chain([new])
        .collect();
    let newest_of_each = |period: fn(Zoned) -> (i16, i16), count: usize| {
        let mut seen = BTreeSet::new();
        let names = names.iter().rev();
        let newest =
            names.filter(move |name| seen.insert(period(name.time.to_zoned(zone.clone()))));
        newest.take(count)
    };
    let day = |time: Zoned| (time.year(), time.day_of_year());
    let week = |time: Zoned| {
        let date = time.iso_week_date();
        (date.year(), date.week().into())
    };
    let kept: BTreeSet<&Name> = (names.iter().rev().take(keep.last.max(1)))
        .chain(newest_of_each(day, keep.daily))
        .chain(newest_of_each(week, keep.weekly))
        .collect();
    let is_abandoned = |name: &Name| {
        new.time.duration_since(name.time).unsigned_abs() > 2 * Bound::BackupMilliseconds.time()
    };
    let abandoned = unfinished
        .iter()
        .map(|folder| folder.name)
        .filter(is_abandoned);
    let old = names.iter().filter(|name| !kept.contains(name));
    old.copied().chain(abandoned).collect()
}
