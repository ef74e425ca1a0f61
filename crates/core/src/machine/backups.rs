//! What the operator and an agent say to each other about the backups on a machine, and which of them fit on its disk.

use std::collections::BTreeMap;

/// The route of the [`Listing`]. Below it, `<backup>/<file>/<offset>` takes a piece with PUT, ends the file at that size with
/// POST, and gives a piece in base64 with GET. `<backup>/<file>` takes DELETE.
pub const ROUTE: &str = "/v1/backups";
/// The folder in the agent's state folder.
pub const FOLDER: &str = "backups";
/// Size of a piece. It has to pass within the deadline of one call.
pub const PIECE_BYTES: usize = 512 << 10;
/// No backup is written to a disk with less free space.
pub const RESERVE_BYTES: u64 = 2 << 30;

/// The size of each complete file, by `<backup>/<file>`.
pub type Listing = BTreeMap<String, u64>;

/// Whether a text can be the name of a backup, or of one of its files.
pub fn is_name(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-.".contains(&byte);
    (1..=64).contains(&text.len()) && !text.starts_with('.') && text.bytes().all(is_plain)
}

/// A file system. Sizes are in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Disk {
    pub size: u64,
    pub free: u64,
}

/// A backup on a machine, or what there is of it.
#[derive(Clone, Debug)]
pub struct Stored {
    pub name: String,
    pub bytes: u64,
    pub is_whole: bool,
}

/// The backups to delete, oldest first, so that all take at most a tenth of the disk and a fifth of it is free: a kubelet evicts
/// pods at 15%. They keep a hundredth of a disk that other files have filled, as long as a new one can be written. The one that
/// `is_written` and the newest whole one stay. `stored` is sorted by name, and so by time.
pub fn crowded_out<'a>(stored: &'a [Stored], is_written: &str, disk: Disk) -> Vec<&'a str> {
    crowded_out_before(&[], stored, is_written, disk)
}

/// The same, but the `safeguards` go only after all others.
pub fn crowded_out_before<'a>(
    safeguards: &[&str],
    stored: &'a [Stored],
    is_written: &str,
    disk: Disk,
) -> Vec<&'a str> {
    let taken: u64 = stored.iter().map(|one| one.bytes).sum();
    let mut lacking = (disk.size / 5).saturating_sub(disk.free);
    if disk.free >= RESERVE_BYTES {
        lacking = lacking.min(taken.saturating_sub(disk.size / 100));
    }
    let mut excess = taken.saturating_sub(disk.size / 10).max(lacking);
    let newest = stored.iter().rfind(|one| one.is_whole);
    let may_go =
        |one: &&Stored| one.name != is_written && newest.is_none_or(|it| it.name != one.name);
    let mut order: Vec<&Stored> = stored.iter().filter(may_go).collect();
    order.sort_by_key(|one| safeguards.contains(&&*one.name));
    let going = order.into_iter().take_while(|one| {
        let before = excess;
        excess = excess.saturating_sub(one.bytes);
        before > 0
    });
    going.map(|one| &*one.name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_backups_make_room_and_the_newest_stays() {
        let stored =
            [("a", true), ("b", true), ("c", true), ("d", false)].map(|(name, is_whole)| Stored {
                name: name.to_owned(),
                bytes: 10,
                is_whole,
            });
        let going = |size, free| crowded_out(&stored, "d", Disk { size, free });
        assert_eq!(going(400, 80), [""; 0]);
        assert_eq!(going(300, 200), ["a"], "a tenth of the disk");
        assert_eq!(going(1000, 189), ["a", "b"], "a fifth stays free");
        assert_eq!(going(100, 0), ["a", "b"]);
    }

    /// Deleting them would cost the cluster's history, and free next to nothing.
    #[test]
    fn small_backups_stay_on_a_disk_that_other_files_have_filled() {
        let stored = ["a", "b", "c", "d"].map(|name| Stored {
            name: name.to_owned(),
            bytes: 1 << 30,
            is_whole: true,
        });
        let going = |size: u64, free: u64| {
            let (size, free) = (size << 30, free << 30);
            crowded_out(&stored, "d", Disk { size, free })
        };
        assert_eq!(going(400, 60), [""; 0]);
        assert_eq!(going(300, 45), ["a"], "a hundredth of the disk");
        assert_eq!(going(400, 1), ["a", "b", "c"], "no new one would fit");
    }
}
