use super::*;
use crate::machine::{NodeFile, Overwritten, Wanted};

const PKI: &str = "/etc/kubernetes/pki";
const KEY: &str = "hunter2";

/// A machine whose files all have this content.
fn machine(content: &str) -> MachineSpec {
    let paths = [
        "/etc/kubernetes/admin.conf",
        "/etc/kubernetes/manifests/kube-apiserver.yaml",
        "/etc/kubernetes/pki/apiserver.crt",
        "/etc/kubernetes/pki/apiserver.key",
        "/etc/kubernetes/pki/sa.key",
        AGENT_MANIFEST,
    ];
    let files = paths.map(|path| NodeFile::new(path, 0o600, content));
    // Seedbed renders this path, too, if it has to.
    let policy = "/etc/kubernetes/kube-apiserver/audit-policy.yaml";
    let own = ["/etc/kubernetes/motd", policy].map(|path| NodeFile::new(path, 0o600, content));
    MachineSpec::new(files.to_vec(), own, PKI)
}

/// The report of its agent.
fn report(machine: &MachineSpec, edited: &[&str]) -> MachineReport {
    MachineReport {
        edited: edited.iter().map(|path| (*path).to_owned()).collect(),
        ..machine.report(&"cp-1".parse().unwrap(), PKI)
    }
}

#[test]
fn a_machine_lacks_what_it_takes_while_everything_runs() {
    let (old, new) = (machine("old"), machine(KEY));
    let wanted = new.seen_files(PKI);
    let lacking = |report: &MachineReport| -> Vec<String> {
        let lacking = report.lacking(&wanted).into_iter();
        lacking.map(|file| file.path).collect()
    };
    assert!(lacking(&report(&new, &[])).is_empty());
    let admin = "/etc/kubernetes/admin.conf";
    let pair = ["apiserver.crt", "apiserver.key"].map(|name| format!("{PKI}/{name}"));
    let [certificate, key] = &pair;
    // Not yet: the API server's manifest, the user's own file, and the agent's manifest.
    assert_eq!(lacking(&report(&old, &[])), [admin, certificate, key]);
    // Half a pair would be of no use.
    assert_eq!(lacking(&report(&old, &[key])), [admin]);
    let mut rest = report(&new, &[]);
    rest.files.retain(|file| file.path != AGENT_MANIFEST);
    assert_eq!(lacking(&rest), [AGENT_MANIFEST]);
}

/// An agent of an earlier release refuses a change with a file that it does not know.
#[test]
fn what_is_new_keeps_no_certificate_from_a_machine() {
    let wanted = machine("new").seen_files(PKI);
    let mut found = report(&machine("old"), &[]);
    let admin = "/etc/kubernetes/admin.conf";
    found.files.retain(|file| file.path != admin);
    let mut given: Vec<Vec<String>> = Vec::new();
    loop {
        let lacking = found.lacking(&wanted);
        let is_given = |path: &String| lacking.iter().any(|file| file.path == *path);
        let now = report(&machine("new"), &[]).files.into_iter();
        found.files.retain(|file| !is_given(&file.path));
        found.files.extend(now.filter(|file| is_given(&file.path)));
        if lacking.is_empty() {
            break;
        }
        given.push(lacking.into_iter().map(|file| file.path).collect());
    }
    let pair = ["apiserver.crt", "apiserver.key"].map(|name| format!("{PKI}/{name}"));
    let expected: [Vec<String>; 3] = [
        pair.to_vec(),
        vec![AGENT_MANIFEST.to_owned()],
        vec![admin.to_owned()],
    ];
    assert_eq!(given, expected);
}

/// Their reader restarts later, for the manifest that names them.
#[test]
fn new_files_come_before_the_pods_that_read_them() {
    let wanted = machine("new");
    let seen = wanted.seen_files(PKI);
    let (key, manifest) = (
        "/etc/kubernetes/pki/sa.key",
        "/etc/kubernetes/manifests/kube-apiserver.yaml",
    );
    let without = |path: &str, edited: &[&str]| {
        let mut found = report(&wanted, edited);
        found.files.retain(|file| file.path != path);
        found
    };
    let found = without(key, &[]);
    let lacking = found.lacking(&seen);
    assert_eq!(lacking.len(), 1);
    assert_eq!((lacking[0].path.as_str(), &lacking[0].from), (key, &None));
    let change = Change::new("cp-1", &lacking, &wanted);
    assert_eq!(change.check("cp-1", PKI, &found.files, &[]), Ok(()));
    let there = report(&machine("old"), &[]);
    let refused = change.check("cp-1", PKI, &there.files, &[]);
    assert_eq!(refused, Err(Refusal::Changed(key.to_owned())));
    // Somebody has deleted it, and that is an edit.
    assert_eq!(without(key, &[key]).lacking(&seen), []);
    // The kubelet would run it at once.
    assert_eq!(without(manifest, &[]).lacking(&seen), []);
}

#[test]
fn a_change_is_read_back_and_no_error_shows_a_key() {
    let (old, new) = (machine("old"), machine(KEY));
    let lacking = report(&old, &[]).lacking(&new.seen_files(PKI));
    let change = Change::new("cp-1", &lacking, &new);
    assert_eq!(change.files.len(), lacking.len());
    let text = String::from_utf8(change.to_json()).unwrap();
    assert!(Change::from_json(text.as_bytes()) == Ok(change));
    // "hunter2" in base64.
    let encoded = "aHVudGVyMg==";
    assert!(text.contains(encoded));
    for (from, to) in [
        (encoded, "aHVudGVyMw=="),
        ("\"machine\"", "\"command\""),
        ("\"0600\"", "\"aHVudGVyMg==\""),
        (
            "\"files\":{",
            "\"files\":{\"aHVudGVyMg==\":\"aHVudGVyMg==\",",
        ),
    ] {
        assert!(text.contains(from), "{from}: {text}");
        let read = Change::from_json(text.replacen(from, to, 1).as_bytes());
        let error = read.err().expect(to);
        assert!(!error.contains(KEY) && !error.contains(encoded), "{error}");
    }
}

/// If several pods read a file at start, some of them would still have the old one.
#[test]
fn a_pod_restarts_for_what_it_alone_reads_and_when_it_is_said() {
    let (old, new) = (machine("old"), machine("new"));
    let (found, wanted) = (report(&old, &[]), new.seen_files(PKI));
    let restarting = found.restarting(&wanted);
    let manifest = "/etc/kubernetes/manifests/kube-apiserver.yaml";
    let paths: Vec<&str> = restarting.iter().map(|file| file.path.as_str()).collect();
    assert_eq!(paths, [manifest]);
    let named = |lacking: &[LackingFile]| Change {
        restart: Some("a rollout".to_owned()),
        ..Change::new("cp-1", lacking, &new)
    };
    let check =
        |change: &Change, edited: &[String]| change.check("cp-1", PKI, &found.files, edited);
    let change = named(&restarting);
    assert_eq!(check(&change, &[]), Ok(()));
    let impact = |checked| matches!(checked, Err(Refusal::Impact(..)));
    assert!(impact(check(&Change::new("cp-1", &restarting, &new), &[])));
    assert!(impact(check(&named(&found.lacking(&wanted)), &[])));
    let mut without_a_way_back = change.clone();
    for file in without_a_way_back.files.values_mut() {
        file.from = None;
    }
    assert!(impact(check(&without_a_way_back, &[])));
    // The kubelet runs a backup copy as a second pod.
    let copy = format!("{manifest}.bak");
    let refused = check(&change, std::slice::from_ref(&copy));
    assert_eq!(refused, Err(Refusal::Edited(copy)));
}

/// That leaves out deleted files, which usually stop a pod, files that several pods read, and the user's own files.
#[test]
fn nothing_is_overwritten_but_what_is_told_and_has_a_way_back() {
    let wanted = machine("as it should be");
    let mut seen = Wanted::new(&wanted, PKI, &mut BTreeSet::new());
    let paths: Vec<&str> = wanted.files.iter().map(|file| file.path.as_str()).collect();
    let mut found = report(&machine("mine"), &paths);
    let edits = paths.iter();
    let edits = edits.map(|path| ((*path).to_owned(), Overwritten::default()));
    found.overwritable = edits.collect();
    let compared = |seen: &Wanted, found: &MachineReport| {
        let account = seen.compare(&"cp-1".parse().unwrap(), found).unwrap();
        let paths = |lacking: &[LackingFile]| -> Vec<String> {
            lacking.iter().map(|file| file.path.clone()).collect()
        };
        let paths = [&account.restarting, &account.lacking].map(|files| paths(files));
        (paths, account)
    };
    let nothing = [const { Vec::<String>::new() }; 2];
    assert_eq!(compared(&seen, &found).0, nothing);
    seen.overwrites_edits = true;
    let manifest = "/etc/kubernetes/manifests/kube-apiserver.yaml".to_owned();
    let pair = ["apiserver.crt", "apiserver.key"].map(|name| format!("{PKI}/{name}"));
    let (overwritten, account) = compared(&seen, &found);
    assert_eq!(overwritten, [vec![manifest.clone()], pair.to_vec()]);
    let change = Change::new("cp-1", &account.restarting, &wanted);
    assert!(change.overwrites.iter().eq([&manifest]));

    let mut deleted = found.clone();
    deleted.files.retain(|file| file.path != manifest);
    deleted.overwritable.remove(&manifest);
    let (overwritten, account) = compared(&seen, &deleted);
    assert_eq!(overwritten, [Vec::new(), pair.to_vec()]);
    let obstacle = account.obstacle(None, "").unwrap().message;
    assert!(obstacle.ends_with("take that back first"), "{obstacle}");

    found.overwritable.get_mut(&manifest).unwrap().is_recent = true;
    let (overwritten, account) = compared(&seen, &found);
    assert_eq!(overwritten, [Vec::new(), pair.to_vec()]);
    let told = account.deviations.iter().find(|file| file.path == manifest);
    let expected = format!("{manifest} was put back, and changed again within a day");
    assert_eq!(told.unwrap().to_string(), expected);
}

/// A running API server has kept the certificate before. With a bad one it does not start, whatever its manifest says.
#[test]
fn nothing_restarts_beside_a_certificate_that_stays_edited() {
    let certificate = format!("{PKI}/apiserver.crt");
    let mut wanted = Wanted::new(&machine("new"), PKI, &mut BTreeSet::new());
    let mut found = report(&machine("new"), &[&certificate]);
    found.machine = "cp-1".to_owned();
    let obstacle = |wanted: &Wanted, found: &MachineReport| {
        let account = wanted.compare(&"cp-1".parse().unwrap(), found).unwrap();
        let why = account.obstacle(None, "");
        why.map(|why| why.message)
    };
    assert_eq!(obstacle(&wanted, &found), None, "the edit was reverted");
    let mut files = found.files.iter_mut();
    let file = files.find(|file| file.path == certificate).unwrap();
    file.sha256 = "edited".to_owned();
    let expected = format!("{certificate} was changed; take that back first");
    assert_eq!(obstacle(&wanted, &found), Some(expected));
    // It gets Seedbed's certificate first.
    wanted.overwrites_edits = true;
    found
        .overwritable
        .insert(certificate, Overwritten::default());
    let waits = obstacle(&wanted, &found).unwrap();
    assert!(waits.contains("new files"), "{waits}");
}
