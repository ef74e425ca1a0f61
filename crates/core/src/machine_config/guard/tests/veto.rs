//! A member with its own data returns, and its peers may have gone on without it.

use std::fs;
use std::path::Path;

use super::disks::RUNNING;
use super::{End, Situation, run_in};

/// As etcd stores members, between other bytes.
fn listed(names: &[&str]) -> String {
    let member = |name: &&str| {
        let url = format!("https://10.0.0.{}:2380", &name[3..4]);
        format!(r#"{{"id":1,"peerURLs":["{url}"],"name":"{name}"}}"#)
    };
    Vec::from_iter(names.iter().map(member)).join("\0\n")
}

/// Runs the script on cp-3, whose database has the `stored` members, while cp-1 answers with these. An empty list is no answer.
fn end(root: &Path, mode: &'static str, stored: &[&str], answer: &[&str]) -> End {
    let peer = root.join("https:/10.0.0.1:2380");
    fs::create_dir_all(&peer).unwrap();
    fs::write(peer.join("members"), listed(answer).replace("\0\n", ",")).unwrap();
    fs::write(root.join("db"), listed(stored)).unwrap();
    run_in(root, Situation { mode, ..RUNNING }, true).end
}

const ALL: &[&str] = &["cp-1", "cp-2", "cp-3"];

#[test]
fn a_member_starts_unless_a_peer_has_gone_on_without_it() {
    let cases: [(&str, &[&str], &[&str], End); 6] = [
        ("a power cut", ALL, &[], End::Go),
        ("a reboot", ALL, ALL, End::Go),
        ("a restore on one server", ALL, &["cp-1"], End::Refuse),
        (
            "a restored cluster that has grown",
            ALL,
            &["cp-1", "cp-2_1"],
            End::Refuse,
        ),
        (
            "a peer that has yet to hear of this member",
            ALL,
            &["cp-1", "cp-2"],
            End::Go,
        ),
        (
            "a member that has yet to get its first data",
            &["cp-1"],
            &["cp-1"],
            End::Go,
        ),
    ];
    for (case, stored, answer, expected) in cases {
        let root = tempfile::tempdir().unwrap();
        assert_eq!(
            end(root.path(), "start", stored, answer),
            expected,
            "{case}"
        );
    }
}

#[test]
fn the_veto_outlasts_the_end_of_etcd_and_goes_with_its_cause() {
    let root = tempfile::tempdir().unwrap();
    for mode in ["start", "watch", "stop"] {
        assert_eq!(
            end(root.path(), mode, ALL, &["cp-1"]),
            End::Refuse,
            "{mode}"
        );
    }
    assert_eq!(end(root.path(), "start", ALL, ALL), End::Go);
}
