//! Orders and the data directory. `tests/e2e/seeded/restore.rs` has the real `etcdutl`, kubelet and guard.

use std::cell::Cell;
use std::collections::BTreeSet;

use tempfile::TempDir;

use super::data::Data;
use super::*;
use crate::machine::ETCD_GUARD;
use crate::server::tests::{fast_folder, settings};

fn staging() -> Staging {
    Staging {
        is_sent: false,
        peer_url: "https://198.18.0.11:2380".to_owned(),
        token: "restore-1".to_owned(),
        seen_revision: 9,
    }
}

fn order(restore: &str, member: &str, task: RestoreTask) -> RestoreOrder {
    let (restore, member) = (restore.to_owned(), member.to_owned());
    RestoreOrder {
        restore,
        member,
        task,
    }
}

fn machine() -> (TempDir, Settings) {
    let folder = tempfile::tempdir().unwrap();
    disk::machine::is_in(folder.path());
    let guard = disk::place(Path::new(ETCD_GUARD));
    fs::create_dir_all(guard.parent().unwrap()).unwrap();
    fs::write(guard, "name=cp-1 id=cp-1@prod-1 kind=new\n").unwrap();
    let settings = settings(&folder, "127.0.0.1:0".parse().unwrap());
    fs::create_dir_all(&settings.state).unwrap();
    (folder, settings)
}

#[test]
fn an_order_is_for_one_member_and_starts_only_what_its_restore_has_staged() {
    let (_folder, settings) = machine();
    let refusal = |restore, member, task| {
        let noted = note(&settings, order(restore, member, task));
        noted
            .err()
            .map(|error| error.to_string())
            .unwrap_or_default()
    };
    let end = || {
        let mut record = Record::read(&settings);
        let task = record.pending.take().unwrap().task;
        record.report.ended(&task, Ok(Some(7)));
        record.write(&settings).unwrap();
    };
    assert_eq!(
        refusal("a", "cp-1_2", RestoreTask::Stop),
        "its member is not cp-1_2"
    );
    assert!(refusal("../a", "cp-1", RestoreTask::Stop).contains("UID"));
    for _ in 0..2 {
        assert_eq!(refusal("a", "cp-1", RestoreTask::Stage(staging())), "");
    }
    assert_eq!(
        refusal("b", "cp-1", RestoreTask::Stop),
        "another task is running"
    );
    end();
    assert!(refusal("b", "cp-1", RestoreTask::Start).starts_with("nothing is staged"));
    assert_eq!(refusal("a", "cp-1", RestoreTask::Start), "");
    end();
    assert!(refusal("a", "cp-1", RestoreTask::Stop).contains("already"));
    assert_eq!(refusal("b", "cp-1", RestoreTask::Inspect), "");
}

#[test]
fn a_snapshot_arrives_in_parts_that_may_be_repeated() {
    let (_folder, settings) = machine();
    receive(&settings, "old", 0, b"secrets").unwrap();
    for (offset, part) in [(0, "ab"), (2, "cd"), (2, "cd"), (4, "e")] {
        receive(&settings, "a", offset, part.as_bytes()).unwrap();
    }
    assert!(receive(&settings, "a", 9, b"x").is_err());
    assert_eq!(
        fs::read(snapshot(&settings, "a").unwrap()).unwrap(),
        b"abcde"
    );
    assert!(!snapshot(&settings, "old").unwrap().exists());
}

/// A database here is its revision as text. The call after `fails_after` others fails halfway.
fn etcdutl(arguments: &[&str], fails_after: &Cell<usize>) -> io::Result<String> {
    let revision = fs::read_to_string(arguments[1])?;
    let flag = |name| arguments.iter().find_map(|word| word.strip_prefix(name));
    let fails = fails_after.replace(fails_after.get().wrapping_sub(1)) == 0;
    if let Some(target) = flag("--data-dir=") {
        fs::create_dir(target)?;
        fs::create_dir_all(format!("{target}/member/snap"))?;
        let bump = flag("--bump-revision=")
            .filter(|_| !fails)
            .unwrap_or("torn");
        fs::write(
            format!("{target}/member/snap/db"),
            format!("{revision}+{bump}"),
        )?;
    }
    match fails {
        true => Err(io::Error::other("killed")),
        false => Ok(format!(r#"{{"revision": {revision}}}"#)),
    }
}

#[test]
fn the_newest_data_takes_over_and_the_old_is_kept_whichever_call_fails() {
    for calls in 0..8 {
        let folder = fast_folder();
        let (data, guard_note) = (folder.path().join("etcd"), folder.path().join("note"));
        fs::create_dir_all(data.join("member/snap")).unwrap();
        fs::write(data.join("member/snap/db"), "7").unwrap();
        fs::write(&guard_note, "cp-1@prod-1 0.wal 3").unwrap();
        let fails_after = Cell::new(calls);
        let at = Data {
            folder: &data,
            guard_note: &guard_note,
            order: &order("a", "cp-1", RestoreTask::Start),
            etcdutl: &|arguments| etcdutl(arguments, &fails_after),
        };
        let stage = || at.stage(&staging(), Path::new(""));
        assert_eq!(stage().or_else(|_| stage()).unwrap(), 7);
        assert_ne!(
            fs::read(&guard_note).unwrap(),
            b"",
            "staging has touched the member"
        );
        fs::write(data.join("member/snap/db"), "8").unwrap();
        let replace = || at.replace(&staging());
        replace()
            .or_else(|_| replace())
            .and_then(|()| replace())
            .unwrap();

        let read = |entry: fs::DirEntry| {
            let name = entry
                .file_name()
                .to_string_lossy()
                .replace(|c: char| c.is_ascii_digit(), "");
            format!(
                "{name} {}",
                fs::read_to_string(entry.path().join("snap/db")).unwrap()
            )
        };
        let found: BTreeSet<String> = fs::read_dir(&data).unwrap().flatten().map(read).collect();
        assert_eq!(
            Vec::from_iter(found),
            ["member 8+1000000001", "member.. 8"],
            "{calls}"
        );
        assert_eq!(fs::read(&guard_note).unwrap(), b"");

        fs::create_dir(data.join("member.mine")).unwrap();
        at.delete_old().unwrap();
        let left = fs::read_dir(&data).unwrap().flatten();
        let left = BTreeSet::from_iter(left.map(|entry| entry.file_name()));
        assert_eq!(Vec::from_iter(left), ["member", "member.mine"]);
    }
}
