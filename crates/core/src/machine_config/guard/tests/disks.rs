//! Disks that were swapped, restored or rolled back.

use std::fs;
use std::process::Command;

use super::{End, SEGMENTS, Situation, run_in};

/// A machine whose member has started, with its own disk.
pub(super) const RUNNING: Situation = Situation {
    mode: "start",
    kind: "existing",
    data: Some(SEGMENTS[0]),
    owner: Some("cp-3@prod-1"),
    mark: Some(("cp-3@prod-1", SEGMENTS[0])),
    others: [None, None],
};

/// The same without any note, as when its etcd has just begun its log.
const BEGUN: Situation = Situation {
    owner: None,
    mark: None,
    ..RUNNING
};

/// The disk was swapped, or restored from another machine's image. The member would vote under the other's ID.
#[test]
fn the_disk_of_another_member_is_refused_and_the_right_one_taken_back() {
    let root = tempfile::tempdir().unwrap();
    let swapped = Situation {
        data: Some(SEGMENTS[1]),
        owner: Some("cp-1@prod-1"),
        ..RUNNING
    };
    let refused = run_in(root.path(), swapped, true);
    assert_eq!(refused.end, End::Refuse);
    assert!(
        refused.said.contains(" is of cp-1@prod-1;"),
        "{}",
        refused.said
    );
    let back = Situation {
        mark: None,
        ..RUNNING
    };
    assert_eq!(run_in(root.path(), back, true).end, End::Go);
}

/// A restore stops etcd on all machines at once, so no other member could answer.
#[test]
fn after_a_restore_on_purpose_nobody_waits_for_the_others() {
    for kind in ["new", "existing", "added", "started"] {
        let root = tempfile::tempdir().unwrap();
        let restored = Situation {
            kind,
            owner: None,
            mark: Some(("cp-3@prod-1", SEGMENTS[1])),
            ..RUNNING
        };
        let refused = run_in(root.path(), restored, true);
        assert_eq!(refused.end, End::Refuse, "{kind}");
        let mark = root.path().join("var/lib/seedbed/etcd-member");
        let advice = format!("empty {}", mark.display());
        assert!(refused.said.contains(&advice), "{}", refused.said);
        fs::write(mark, "").unwrap();
        let again = Situation {
            mark: None,
            ..restored
        };
        assert_eq!(run_in(root.path(), again, true).end, End::Go, "{kind}");
    }
}

/// Somebody has deleted the data and put etcd's manifest back while the kubelet ran, so etcd has begun another log.
/// In a young cluster, its segment has the same name.
#[test]
fn a_log_that_was_begun_anew_is_refused() {
    for first in ["watch", "start"] {
        let root = tempfile::tempdir().unwrap();
        let run = |mode| run_in(root.path(), Situation { mode, ..BEGUN }, true);
        assert_eq!(run(first).end, End::Go, "{first}");
        assert_eq!(run("watch").end, End::Refuse, "{first}");
    }
}

/// The newest segment is the same, but the kubelet has started or stopped since the image was taken.
#[test]
fn an_older_image_of_the_disk_is_refused_within_one_segment_too() {
    for later in ["start", "stop"] {
        let root = tempfile::tempdir().unwrap();
        let at = |name: &str| root.path().join(name);
        let begins = Situation {
            mode: "watch",
            ..BEGUN
        };
        assert_eq!(run_in(root.path(), begins, true).end, End::Go);
        let run = |mode| {
            let mut guard = Command::new("/bin/sh");
            let guard = guard.arg(at("guard")).arg(mode).env("PATH", at("bin"));
            assert!(guard.status().unwrap().success());
        };
        let starts = || {
            run("start");
            !at("etc/seedbed/etcd.yaml").exists()
        };
        let copy = |from: &str, to: &str| {
            let _ = fs::remove_dir_all(at(to));
            let mut copy = Command::new("/bin/cp");
            let copied = copy.arg("-a").args([at(from), at(to)]).status();
            assert!(copied.unwrap().success());
        };
        copy("my data", "image");
        run(later);
        copy("my data", "newest");
        assert!(starts(), "{later}: its own disk");
        copy("image", "my data");
        assert!(!starts(), "{later}: an older image");
        // The machine has started once more since this copy.
        copy("newest", "my data");
        assert!(!starts(), "{later}: a newer image that is still too old");
    }
}
