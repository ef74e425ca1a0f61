use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::*;
use crate::domain::Member;

mod disks;
mod first_boots;
mod veto;

const SEGMENTS: [&str; 2] = [
    "0000000000000000-0000000000000000.wal",
    "0000000000000001-000000000000a3f1.wal",
];
const UNKNOWN: &str = r#"[{"id":1,"peerURLs":["https://a"],"name":"cp-1","clientURLs":["https://a"]},{"id":3,"peerURLs":["https://c"],"name":"cp-3"}]"#;
/// cp-3 was removed.
const GONE: &str =
    r#"[{"id":1,"peerURLs":["https://a"],"name":"cp-1","clientURLs":["https://a"]}]"#;
const KNOWN: &str =
    r#"[{"id":3,"peerURLs":["https://c"],"name":"cp-3","clientURLs":["https://c"]}]"#;

/// A later member has the address of cp-3.
const LATER: &str =
    r#"[{"id":4,"peerURLs":["https://c"],"name":"cp-3_2","clientURLs":["https://c"]}]"#;

/// What a run of the script leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    /// etcd may start with the data that is there.
    Go,
    /// The data is moved aside, and etcd may start without it.
    GoEmpty,
    Refuse,
    /// The script keeps asking the other members.
    Wait,
    /// The script neither allows nor refuses a start.
    Nothing,
}

/// What the script finds on the machine of cp-3, which has two other members.
#[derive(Clone, Copy, Debug)]
struct Situation {
    mode: &'static str,
    kind: &'static str,
    /// Newest segment on the disk.
    data: Option<&'static str>,
    /// Member that the disk belongs to, by the file beside the log.
    owner: Option<&'static str>,
    /// Member and segment in the machine's note.
    mark: Option<(&'static str, &'static str)>,
    /// Member lists of the others; `None`: no answer.
    others: [Option<&'static str>; 2],
}

fn rendered(kind: &str, data: &Path, others: &[PathBuf]) -> Vec<NodeFile> {
    let member = |name: &str, url: &Path| Member {
        machine: name.to_owned(),
        name: name.to_owned(),
        peer_url: url.to_str().unwrap().to_owned(),
        started: kind == "started" && name == "cp-3",
        added: kind == "added" && name == "cp-3",
    };
    let names = ["cp-1", "cp-2"];
    let mut members: Vec<Member> = names
        .iter()
        .zip(others)
        .map(|(name, url)| member(name, url))
        .collect();
    if kind == "alone" {
        members.clear();
    }
    members.push(member("cp-3", Path::new("https://c")));
    let founding = InitialCluster {
        token: "prod-1".to_owned(),
        members,
        state: match kind {
            "new" | "alone" => InitialClusterState::New,
            _ => InitialClusterState::Existing,
        },
    };
    files(
        &founding,
        &machine("cp-3"),
        data.to_str().unwrap(),
        "/pki with 'room'",
        others.first().and_then(|other| other.to_str()),
        true,
    )
}

fn machine(name: &str) -> Machine {
    Machine {
        name: name.parse().unwrap(),
        ..crate::pki::fixture::machine(1)
    }
}

struct Ran {
    end: End,
    success: bool,
    said: String,
    mark: Option<String>,
}

fn run(situation: Situation, curl: bool) -> Ran {
    run_in(tempfile::tempdir().unwrap().path(), situation, curl)
}

/// Runs the script in `root`, where it may have run before. A `mark` of `None` keeps the note from then. A file `db` there
/// becomes the member's database.
fn run_in(root: &Path, situation: Situation, curl: bool) -> Ran {
    let at = |name: &str| root.join(name);
    let urls = [at("a b"), at("c*")];
    for (url, list) in urls.iter().zip(situation.others) {
        fs::create_dir_all(url).unwrap();
        if let Some(list) = list {
            fs::write(url.join("members"), list).unwrap();
            fs::write(url.join("livez"), "ok").unwrap();
        }
    }
    let data = at("my data");
    let _ = fs::remove_dir_all(&data);
    fs::create_dir_all(&data).unwrap();
    if let Some(segment) = situation.data {
        fs::create_dir_all(data.join("member/wal")).unwrap();
        fs::write(data.join("member/wal").join(segment), "log").unwrap();
        fs::write(data.join("member/wal/0.tmp"), "").unwrap();
        if let Ok(database) = fs::read(at("db")) {
            fs::create_dir_all(data.join("member/snap")).unwrap();
            fs::write(data.join("member/snap/db"), database).unwrap();
        }
        if let Some(owner) = situation.owner {
            fs::write(data.join("member/seedbed"), format!("{owner}\n")).unwrap();
        }
    }
    for folder in ["etc/kubernetes/manifests", "etc/seedbed", "bin"] {
        fs::create_dir_all(at(folder)).unwrap();
    }
    let manifest = at("etc/kubernetes/manifests/etcd.yaml");
    if !at("etc/seedbed/etcd.yaml").exists() {
        fs::write(&manifest, "kind: Pod").unwrap();
    }
    let mark = at("var/lib/seedbed/etcd-member");
    if let Some((identity, segment)) = situation.mark {
        fs::create_dir_all(mark.parent().unwrap()).unwrap();
        fs::write(&mark, format!("{identity} {segment}\n")).unwrap();
    }
    let tools = [
        "rm", "cat", "ls", "grep", "sort", "tail", "head", "tr", "mkdir", "mv", "date", "timeout",
        "cut", "uniq", "awk",
    ];
    for tool in tools {
        let _ = std::os::unix::fs::symlink(format!("/bin/{tool}"), at("bin").join(tool));
    }
    let _ = std::os::unix::fs::symlink("/bin/true", at("bin/systemd-run"));
    let files = rendered(situation.kind, &data, &urls);
    let script = files.iter().find(|file| file.path == SCRIPT).unwrap();
    let script = String::from_utf8(script.content.to_vec()).unwrap();
    let script = script.replacen(" root=\n", &format!(" root={}\n", root.display()), 1);
    let curl = if curl { CURL } else { "" };
    fs::write(at("guard"), format!("{WAITING}{curl}{script}")).unwrap();
    let output = Command::new("/bin/sh")
        .arg(at("guard"))
        .arg(situation.mode)
        .env("PATH", at("bin"))
        .current_dir(root)
        .output()
        .unwrap();
    let kept = at("etc/seedbed/etcd.yaml").exists();
    assert_ne!(kept, manifest.exists(), "the manifest is in one place");
    let set_aside = fs::read_dir(&data).unwrap().any(|entry| {
        let name = entry.unwrap().file_name();
        name.to_str().unwrap().starts_with("member.")
    });
    let noted = fs::read_to_string(&mark).ok();
    let goes = noted
        .as_ref()
        .is_some_and(|noted| noted.starts_with("cp-3@prod-1 "));
    let end = match output.status.code() {
        None => End::Wait,
        Some(_) if kept => End::Refuse,
        Some(0) if set_aside => End::GoEmpty,
        Some(0) if situation.mode == "watch" && !goes => End::Nothing,
        Some(0) => End::Go,
        Some(_) => End::Nothing,
    };
    Ran {
        end,
        success: output.status.success(),
        said: String::from_utf8(output.stderr).unwrap(),
        mark: noted,
    }
}

/// Functions stand in for programs: a file that was just written cannot be run while another thread forks, because the child
/// briefly has it open. `sleep` ends a script that waits, and `sync` does nothing.
const WAITING: &str = "sleep() { kill -KILL $$; }\nsync() { :; }\n";
const CURL: &str =
    "curl() { [ \"$1\" = -V ] && return; for asked; do :; done; cat \"$asked\" 2>/dev/null; }\n";

/// The rules in docs/adr/0022-guard.md.
fn expected(situation: Situation) -> End {
    let Situation {
        mode,
        kind,
        data,
        owner,
        mark,
        others,
    } = situation;
    let mine = mark.filter(|(identity, _)| *identity == "cp-3@prod-1");
    let owned = owner.is_none_or(|owner| owner == "cp-3@prod-1");
    match (mine, data) {
        (Some((_, last)), Some(segment)) if owned && segment >= last => return End::Go,
        (Some(_), _) => return End::Refuse,
        (None, Some(_)) if owned && (mode == "watch" || owner.is_some()) => return End::Go,
        (None, Some(_))
            if owner.is_none() && kind != "added" && (kind, mode) != ("new", "boot") =>
        {
            return End::Go;
        }
        (None, Some(_)) if kind == "new" && owner == Some("cp-3_7@prod-1") => return End::Refuse,
        (None, _) if mode == "watch" => return End::Nothing,
        (None, _) if kind == "started" => return End::Refuse,
        (None, _) => {}
    }
    let known = others.contains(&Some(KNOWN)) || others.contains(&Some(LATER));
    // A first founder waits once somebody has started.
    let founds = kind == "new" && !others.contains(&Some(UNKNOWN));
    let answered = others.iter().flatten().count() == 2 || founds;
    match data {
        _ if !known && !answered => End::Wait,
        _ if !known && kind != "added" && others.contains(&Some(GONE)) => End::Refuse,
        Some(_) if known && owner.is_none() => End::Go,
        Some(_) if known => End::Refuse,
        Some(_) => End::GoEmpty,
        None if known => End::Refuse,
        None => End::Go,
    }
}

fn situations() -> Vec<Situation> {
    let mut all = Vec::new();
    let marks = [
        None,
        Some(("cp-3@prod-1", SEGMENTS[0])),
        Some(("cp-3@prod-1", SEGMENTS[1])),
        Some(("cp-3@prod-0", SEGMENTS[1])),
    ];
    let owners = ["cp-3@prod-1", "cp-3@prod-0", "cp-3_7@prod-1"];
    let owners = [None].into_iter().chain(owners.map(Some));
    let owners: Vec<Option<&str>> = owners.collect();
    let others = [
        [None, None],
        [Some(KNOWN), Some(UNKNOWN)],
        [Some(UNKNOWN), None],
        [Some(UNKNOWN), Some(UNKNOWN)],
        [None, Some(KNOWN)],
        [Some(GONE), None],
        [Some(GONE), Some(KNOWN)],
        [Some(LATER), Some(LATER)],
    ];
    for mode in ["boot", "start", "watch"] {
        for kind in ["new", "existing", "added", "started"] {
            for data in [None, Some(SEGMENTS[0]), Some(SEGMENTS[1])] {
                let owners = if data.is_some() { &owners[..] } else { &[None] };
                for (mark, owner) in marks
                    .iter()
                    .flat_map(|mark| owners.iter().map(move |own| (*mark, *own)))
                {
                    let with = |others| Situation {
                        mode,
                        kind,
                        data,
                        owner,
                        mark,
                        others,
                    };
                    let end = |others: &[_; 2]| expected(with(*others));
                    // If the answers make no difference, two cases are enough: none, and one that knows the member.
                    let decide = others.iter().any(|one| end(one) != end(&others[0]));
                    let tried = if decide { &others[..] } else { &others[..2] };
                    all.extend(tried.iter().copied().map(with));
                }
            }
        }
    }
    all
}

/// I9, I10: the real script in every situation.
#[test]
fn a_member_that_has_started_never_starts_with_less() {
    let all = situations();
    let parts: Vec<_> = all.chunks(all.len().div_ceil(8)).collect();
    std::thread::scope(|scope| {
        for part in parts {
            scope.spawn(move || part.iter().for_each(|situation| try_one(*situation)));
        }
    });
}

fn try_one(situation: Situation) {
    let ran = run(situation, true);
    assert_eq!(ran.end, expected(situation), "{situation:?}: {}", ran.said);
    if ran.end == End::Refuse {
        assert_eq!(ran.success, situation.mode != "boot", "{situation:?}");
        assert!(
            ran.said.contains("etcd member cp-3 is not started: "),
            "{}",
            ran.said
        );
    }
    if ran.end == End::Wait {
        assert!(
            ran.said.contains("answer whether cp-3 has started"),
            "{}",
            ran.said
        );
    }
    if let (End::Go, Some(segment)) = (ran.end, situation.data) {
        let noted = ran.mark.as_deref().unwrap_or_default();
        let ours = noted.starts_with(&format!("cp-3@prod-1 {segment}"));
        assert!(ours, "{situation:?}: {noted}");
    }
}

/// The cluster has grown since, and its first machine is built again from its first user data.
#[test]
fn who_founded_alone_looks_for_an_api_server() {
    for mode in ["boot", "start"] {
        let alone = |api, data| {
            let situation = Situation {
                mode,
                kind: "alone",
                data,
                owner: None,
                mark: None,
                others: [api, None],
            };
            run(situation, true).end
        };
        assert_eq!(alone(None, None), End::Go, "{mode}");
        assert_eq!(alone(Some("served"), None), End::Refuse, "{mode}");
        assert_eq!(alone(Some("served"), Some(SEGMENTS[0])), End::Go, "{mode}");
    }
}

#[test]
fn the_manifest_comes_back_with_the_disk() {
    let root = tempfile::tempdir().unwrap();
    let unmounted = Situation {
        mode: "start",
        kind: "existing",
        data: None,
        owner: None,
        mark: Some(("cp-3@prod-1", SEGMENTS[0])),
        others: [None, None],
    };
    for mode in ["start", "watch", "boot"] {
        let with = |data| {
            run_in(
                root.path(),
                Situation {
                    mode,
                    data,
                    ..unmounted
                },
                true,
            )
            .end
        };
        assert_eq!(with(None), End::Refuse, "{mode}");
        assert_eq!(with(None), End::Refuse, "{mode}: it stays away");
        assert_eq!(with(Some(SEGMENTS[1])), End::Go, "{mode}");
    }
}

#[test]
fn only_a_machine_with_a_member_is_guarded() {
    assert!(
        files(
            &InitialCluster::of_nobody(),
            &machine("cp-9"),
            "/var/lib/etcd",
            "/pki",
            None,
            true
        )
        .is_empty()
    );
}
