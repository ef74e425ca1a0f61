//! Works on etcd's data directory, on the host, with the `etcdutl` of the member's image.
//!
//! ```text
//! member/               what etcd runs on
//! restore/member/       the data of the new cluster, until it takes that place
//! member.<time>.<pid>/  earlier data, until a person has it deleted
//! ```

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::Deserialize;

use crate::bounds::Bound;
use crate::clock::Clock;
use crate::domain::untrusted;
use crate::machine::restore::{RestoreOrder, RestoreTask, Staging};
use crate::machine::{MIN_FREE_SPACE, MachinePod, etcd_folders, main_image};
use crate::{Settings, disk, host, image, static_pods};
use seedbed_core::versions::image_with_etcdutl;

const ETCDUTL: &str = "/usr/local/bin/etcdutl";
/// Seconds after which `etcdutl` is given up.
const PATIENCE: &str = "3600";
/// The guard's note of the member. If it is empty, the guard accepts any data.
const GUARD_NOTE: &str = "/var/lib/seedbed/etcd-member";
/// Written last into staged data, and moves with it. Has the UID of the restore and the revision of the source.
const SEAL: &str = "seedbed-restore";

/// Runs `etcdutl snapshot` with these arguments, and returns what it prints.
pub(super) type Etcdutl<'a> = &'a dyn Fn(&[&str]) -> io::Result<String>;

/// Carries out a task. Returns the revision that it has found.
pub(super) fn carry_out(
    settings: &Settings,
    order: &RestoreOrder,
    staging: Option<&Staging>,
) -> Result<Option<i64>, String> {
    let manifest = fs::read(MachinePod::Etcd.manifest()).or_else(|_| fs::read(disk::GUARDED));
    let manifest = manifest.map_err(|error| format!("etcd's manifest: {error}"))?;
    let (Some([folder]), Some(image)) = (
        etcd_folders(&manifest).and_then(|all| <[PathBuf; 1]>::try_from(all).ok()),
        main_image(&manifest),
    ) else {
        return Err("etcd's manifest does not name an image and one data directory".to_owned());
    };
    let program = settings.state.join("etcdutl");
    let etcdutl = |arguments: &[&str]| {
        if !program.exists() {
            extract(settings, &image_with_etcdutl(&image), &program)?;
        }
        run(&program, arguments)
    };
    let data = Data {
        folder: &folder,
        guard_note: Path::new(GUARD_NOTE),
        order,
        etcdutl: &etcdutl,
    };
    // The guard keeps etcd from starting again without its data.
    let without_pods = |work: &dyn Fn() -> io::Result<()>| {
        let restarted = host::restart(true, || {
            let _lock = disk::lock(&settings.state).map_err(|error| error.to_string())?;
            super::check_member(order)?;
            static_pods::kill_control_plane()?;
            work().map_err(|error| error.to_string())
        });
        restarted.map(|()| None).map_err(io::Error::other)
    };
    let done = match (&order.task, staging) {
        (RestoreTask::Inspect, _) => data.inspect().map(Some),
        (RestoreTask::Stage(staging), _) => {
            let sent = super::snapshot(settings, &order.restore).map_err(io::Error::other);
            sent.and_then(|sent| data.stage(staging, &sent).map(Some))
        }
        (RestoreTask::Stop, _) => without_pods(&|| data.move_aside()),
        (RestoreTask::Start, Some(staging)) => without_pods(&|| data.replace(staging)),
        (RestoreTask::Start, None) => Err(io::Error::other("nothing is staged")),
        (RestoreTask::Discard, _) => data.delete_old().map(|()| None),
    };
    // The next task takes it from the image of its time.
    let _ = fs::remove_file(&program);
    done.map_err(|error| untrusted(&error.to_string(), Bound::RowMessage.limit()))
}

fn extract(settings: &Settings, image: &str, program: &Path) -> io::Result<()> {
    let target = settings.state.join("etcd-image");
    let copy = |from: &mut dyn io::Read| {
        disk::stage_with(program, 0o700, |file| io::copy(from, file).map(drop))?;
        disk::put(program)
    };
    image::read(&target.to_string_lossy(), image, ETCDUTL, host::ctr, copy)
        .map_err(io::Error::other)
}

fn run(program: &Path, arguments: &[&str]) -> io::Result<String> {
    let mut command = Command::new("timeout");
    command.arg(PATIENCE).arg(program).arg("snapshot");
    let done = command.args(arguments).output()?;
    if done.status.success() {
        return Ok(String::from_utf8_lossy(&done.stdout).into_owned());
    }
    // Its log comes before the error, and a panic is followed by its stack.
    let said = String::from_utf8_lossy(&done.stderr);
    let is_cause = |line: &&str| line.starts_with("Error") || line.starts_with("panic");
    let why = said.lines().find(is_cause).or(said.lines().last());
    let why = why.map_or_else(|| done.status.to_string(), str::to_owned);
    Err(io::Error::other(format!("etcdutl: {why}")))
}

/// A data directory, and the order to carry out there.
pub(super) struct Data<'a> {
    pub folder: &'a Path,
    pub guard_note: &'a Path,
    pub order: &'a RestoreOrder,
    pub etcdutl: Etcdutl<'a>,
}

impl Data<'_> {
    /// Checks the member's database, and returns its revision.
    pub(super) fn inspect(&self) -> io::Result<i64> {
        self.with_copy(|copy| self.revision(copy))
    }

    /// Makes the data of the new cluster, or leaves nothing behind. Returns the revision of the source.
    pub(super) fn stage(&self, staging: &Staging, sent: &Path) -> io::Result<i64> {
        match staging.is_sent {
            true => self.stage_from(staging, sent),
            false => self.with_copy(|copy| self.stage_from(staging, copy)),
        }
    }

    /// Puts the staged data in the place of the member's, which has ended. May be repeated at any point.
    pub(super) fn replace(&self, staging: &Staging) -> io::Result<()> {
        let [member, staged] = ["member", "restore/member"].map(|name| self.folder.join(name));
        if self.sealed(&member).is_some() {
            return self.reset_guard();
        }
        // Lost machines may have come back for a while, and the member has applied more.
        let own = self.database();
        if !staging.is_sent && own.exists() && Some(self.revision(&own)?) > self.sealed(&staged) {
            self.stage_from(staging, &own)?;
        }
        if self.sealed(&staged).is_none() {
            return Err(io::Error::other("the staged data is gone"));
        }
        self.reset_guard()?;
        self.move_aside()?;
        fs::rename(&staged, &member)?;
        disk::settle([member.as_path()])?;
        fs::remove_dir_all(self.folder.join("restore"))
    }

    /// Gives the member's data the kind of name that the guard gives to earlier data.
    pub(super) fn move_aside(&self) -> io::Result<()> {
        let (time, process) = (Clock::system().now().as_second(), std::process::id());
        let aside = self.folder.join(format!("member.{time}.{process}"));
        disk::unless_missing(fs::rename(self.folder.join("member"), &aside))?;
        disk::settle([aside.as_path()])
    }

    /// Deletes all that has such a name.
    pub(super) fn delete_old(&self) -> io::Result<()> {
        for entry in fs::read_dir(self.folder)? {
            let entry = entry?;
            let name = entry.file_name();
            let name = name.to_string_lossy();
            let numbers = name
                .strip_prefix("member.")
                .and_then(|rest| rest.split_once('.'));
            let is_number = |text: &str| text.parse::<u64>().is_ok();
            if numbers.is_some_and(|(time, process)| is_number(time) && is_number(process)) {
                fs::remove_dir_all(entry.path())?;
            }
        }
        Ok(())
    }

    fn stage_from(&self, staging: &Staging, source: &Path) -> io::Result<i64> {
        let target = self.folder.join("restore");
        self.discard(&target)?;
        self.check_room(source)?;
        let staged = self.revision(source).and_then(|revision| {
            let (name, url) = (&self.order.member, &staging.peer_url);
            let arguments = [
                "restore".to_owned(),
                source.display().to_string(),
                format!("--data-dir={}", target.display()),
                format!("--name={name}"),
                format!("--initial-advertise-peer-urls={url}"),
                format!("--initial-cluster={name}={url}"),
                format!("--initial-cluster-token={}", staging.token),
                format!("--bump-revision={}", staging.bump(revision)),
                "--mark-compacted".to_owned(),
                // Only a snapshot ends with a hash.
                format!("--skip-hash-check={}", !staging.is_sent),
            ];
            (self.etcdutl)(&arguments.each_ref().map(String::as_str))?;
            rustix::fs::syncfs(File::open(&target)?)?;
            let seal = target.join("member").join(SEAL);
            fs::write(&seal, format!("{} {revision}", self.order.restore))?;
            rustix::fs::syncfs(File::open(&target)?)?;
            Ok(revision)
        });
        staged.or_else(|error| self.discard(&target).and(Err(error)))
    }

    /// Removes staged data, the seal first.
    fn discard(&self, target: &Path) -> io::Result<()> {
        disk::unless_missing(fs::remove_file(target.join("member").join(SEAL)))?;
        disk::unless_missing(fs::remove_dir_all(target))
    }

    /// A running member has locked its database. Without a quorum, it writes nothing there.
    fn with_copy<T>(&self, work: impl FnOnce(&Path) -> io::Result<T>) -> io::Result<T> {
        let (own, copy) = (self.database(), self.folder.join("restore.db"));
        if !own.exists() {
            return Err(io::Error::other(format!("there is no {}", own.display())));
        }
        self.check_room(&own)?;
        let done = fs::copy(&own, &copy).and_then(|_| work(&copy));
        disk::unless_missing(fs::remove_file(&copy)).and(done)
    }

    fn check_room(&self, file: &Path) -> io::Result<()> {
        let needed = fs::metadata(file)?.len() + MIN_FREE_SPACE;
        if disk::free_space(self.folder)? >= needed {
            return Ok(());
        }
        let (folder, needed) = (self.folder.display(), needed.div_ceil(1 << 20));
        let why = format!("{folder} needs {needed} MiB of free space; free some");
        Err(io::Error::other(why))
    }

    /// `etcdutl` checks every page on the way.
    fn revision(&self, database: &Path) -> io::Result<i64> {
        #[derive(Deserialize)]
        struct Status {
            revision: i64,
        }
        let arguments = ["status", &database.to_string_lossy(), "--write-out=json"];
        let status: Status = serde_json::from_str(&(self.etcdutl)(&arguments)?)?;
        Ok(status.revision)
    }

    /// The revision of the source, if this restore has made the data in `member`.
    fn sealed(&self, member: &Path) -> Option<i64> {
        let seal = fs::read_to_string(member.join(SEAL)).ok()?;
        let (restore, revision) = seal.split_once(' ')?;
        revision
            .parse()
            .ok()
            .filter(|_| restore == self.order.restore)
    }

    fn reset_guard(&self) -> io::Result<()> {
        File::create(self.guard_note)?.sync_all()?;
        disk::settle([self.guard_note])
    }

    fn database(&self) -> PathBuf {
        self.folder.join("member/snap/db")
    }
}
