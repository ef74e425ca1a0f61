//! Keeps the backups that the operator sends. They are encrypted, and the agent cannot open them.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use super::changes::ChangeError;
use super::{Settings, disk};
use crate::machine::backups::{
    Disk, FOLDER, Listing, PIECE_BYTES, RESERVE_BYTES, Stored, crowded_out_before, is_name,
};

/// The operator writes it last.
const MANIFEST: &str = "manifest.json";
/// The causes in a manifest of which the operator's retention spares the newest backup, too.
const SAFEGUARDS: [&str; 2] = ["Upgrade", "Restore"];

/// A file of a backup.
pub(super) struct Place {
    backup: String,
    folder: PathBuf,
    complete: PathBuf,
    /// Where it is until it is complete.
    partial: PathBuf,
}

impl Place {
    pub(super) fn new(settings: &Settings, backup: &str, file: &str) -> Result<Self, ChangeError> {
        if !is_name(backup) || !is_name(file) {
            return Err(ChangeError::Unreadable(
                "it names no file of a backup".to_owned(),
            ));
        }
        let folder = settings.state.join(FOLDER).join(backup);
        Ok(Self {
            backup: backup.to_owned(),
            complete: folder.join(file),
            partial: folder.join(format!(".{file}")),
            folder,
        })
    }

    /// Pieces may come in any order, and more than once.
    pub(super) fn write(&self, offset: u64, piece: &[u8]) -> Result<(), ChangeError> {
        fs::create_dir_all(&self.folder)?;
        self.make_room()?;
        let file = self.open()?;
        file.write_all_at(piece, offset)?;
        // Pages that wait for the disk count against the pod's memory.
        Ok(file.sync_data()?)
    }

    pub(super) fn complete(&self, size: u64) -> Result<(), ChangeError> {
        // The answer to the first request may have been lost.
        if self.complete.exists() && !self.partial.exists() {
            return Ok(());
        }
        if fs::metadata(&self.partial)?.len() < size {
            return Err(ChangeError::Later("pieces are missing".to_owned()));
        }
        self.open()?.set_len(size)?;
        fs::rename(&self.partial, &self.complete)?;
        Ok(disk::settle([&*self.complete, &*self.folder])?)
    }

    /// The piece at an offset, which is empty at the end.
    pub(super) fn read(&self, offset: u64) -> io::Result<Vec<u8>> {
        let (mut file, mut piece) = (File::open(&self.complete)?, Vec::new());
        file.seek(SeekFrom::Start(offset))?;
        file.take(PIECE_BYTES as u64).read_to_end(&mut piece)?;
        Ok(piece)
    }

    pub(super) fn delete(&self) -> io::Result<()> {
        disk::unless_missing(fs::remove_file(&self.partial))?;
        disk::unless_missing(fs::remove_file(&self.complete))?;
        // This fails until the last file is gone.
        let _ = fs::remove_dir(&self.folder);
        Ok(())
    }

    fn open(&self) -> io::Result<File> {
        let mut options = OpenOptions::new();
        options.create(true).truncate(false).write(true);
        options.mode(0o600).open(&self.partial)
    }

    fn make_room(&self) -> Result<(), ChangeError> {
        let all = self.folder.with_file_name("");
        let space = rustix::fs::statvfs(&all).map_err(io::Error::from)?;
        let disk = Disk {
            size: space.f_blocks.saturating_mul(space.f_frsize),
            free: disk::free_space(&all)?,
        };
        for name in crowded_out(&all, &self.backup, disk)? {
            tracing::info!(backup = name, "deleting an old backup to make room");
            fs::remove_dir_all(all.join(name))?;
        }
        if disk::free_space(&all)? >= RESERVE_BYTES {
            return Ok(());
        }
        let (folder, needed) = (all.display(), RESERVE_BYTES >> 30);
        Err(ChangeError::Later(format!(
            "the disk of {folder} has less than {needed} GiB free; free some space"
        )))
    }
}

/// The backups in the folder `all` that have to go.
fn crowded_out(all: &Path, is_written: &str, disk: Disk) -> io::Result<Vec<String>> {
    let mut stored = Vec::new();
    for name in entries(all)?.into_keys() {
        let files = entries(&all.join(&name))?;
        stored.push(Stored {
            name,
            bytes: files.values().sum(),
            is_whole: files.contains_key(MANIFEST),
        });
    }
    let cause = |one: &Stored| {
        let manifest = fs::read(all.join(&one.name).join(MANIFEST)).ok()?;
        Some(
            serde_json::from_slice::<serde_json::Value>(&manifest)
                .ok()?
                .get("cause")?
                .clone(),
        )
    };
    let newest = |wanted| {
        stored
            .iter()
            .rfind(|one| cause(one).is_some_and(|it| it == wanted))
    };
    // This runs for each piece, and mostly nothing has to go.
    if crowded_out_before(&[], &stored, is_written, disk).is_empty() {
        return Ok(Vec::new());
    }
    let safeguards = SAFEGUARDS.into_iter().filter_map(newest);
    let safeguards: Vec<&str> = safeguards.map(|one| &*one.name).collect();
    let going = crowded_out_before(&safeguards, &stored, is_written, disk);
    Ok(going.into_iter().map(str::to_owned).collect())
}

pub(super) fn list(settings: &Settings) -> io::Result<Listing> {
    let (all, mut listing) = (settings.state.join(FOLDER), Listing::new());
    for backup in entries(&all)?.into_keys() {
        let files = entries(&all.join(&backup))?.into_iter();
        let complete = files.filter(|(file, _)| is_name(file));
        listing.extend(complete.map(|(file, size)| (format!("{backup}/{file}"), size)));
    }
    Ok(listing)
}

/// Names and sizes in a folder. Anything else has none.
fn entries(folder: &Path) -> io::Result<Listing> {
    if !folder.is_dir() {
        return Ok(Listing::new());
    }
    let named = |entry: io::Result<fs::DirEntry>| {
        let entry = entry?;
        Ok((
            entry.file_name().to_string_lossy().into_owned(),
            entry.metadata()?.len(),
        ))
    };
    fs::read_dir(folder)?.map(named).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(state: &Path) -> Settings {
        Settings {
            machine: "cp-1".to_owned(),
            listen: ([127, 0, 0, 1], 0).into(),
            certificates_dir: String::new(),
            identity: PathBuf::new(),
            state: state.to_owned(),
        }
    }

    #[test]
    fn a_file_is_listed_once_it_is_complete() {
        let state = tempfile::tempdir().unwrap();
        let settings = settings(state.path());
        let place = Place::new(&settings, "one", "capsule.age").unwrap();
        place.write(3, b"def").unwrap();
        place.write(0, b"abc").unwrap();
        assert_eq!(list(&settings).unwrap(), Listing::new());
        assert!(place.complete(7).is_err());
        place.complete(6).unwrap();
        assert_eq!(
            list(&settings).unwrap(),
            [("one/capsule.age".to_owned(), 6)].into()
        );
        assert_eq!(place.read(2).unwrap(), b"cdef");
        place.delete().unwrap();
        assert!(!place.folder.exists());
    }

    #[test]
    fn the_newest_backups_from_before_an_upgrade_and_a_restore_go_last() {
        let all = tempfile::tempdir().unwrap();
        let causes = [
            "Upgrade", "Restore", "Upgrade", "Schedule", "Request", "Schedule",
        ];
        for (name, cause) in ["a", "b", "c", "d", "e", "f"].into_iter().zip(causes) {
            let manifest = format!("{:100}", serde_json::json!({"cause": cause}).to_string());
            fs::create_dir(all.path().join(name)).unwrap();
            fs::write(all.path().join(name).join(MANIFEST), manifest).unwrap();
        }
        let going = |size| crowded_out(all.path(), "g", Disk { size, free: size }).unwrap();
        assert_eq!(going(6000), [""; 0]);
        assert_eq!(going(4000), ["a", "d"]);
        assert_eq!(going(1000), ["a", "d", "e", "b", "c"]);
    }

    #[test]
    fn a_name_cannot_lead_out_of_the_folder() {
        for (backup, file) in [
            ("..", "journal.json"),
            ("one", "../../journal.json"),
            ("", "a"),
        ] {
            assert!(Place::new(&settings(Path::new("/")), backup, file).is_err());
        }
    }
}
