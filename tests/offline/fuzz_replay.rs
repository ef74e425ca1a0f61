//! Replays every input that fuzzing has kept, on the stable toolchain, so that fixed bugs stay fixed.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

#[path = "../../fuzz/targets/addons.rs"]
mod addons;
#[path = "../../fuzz/targets/adopted.rs"]
mod adopted;
#[path = "../../fuzz/targets/agent_report.rs"]
mod agent_report;
#[path = "../../fuzz/targets/agent_requests.rs"]
mod agent_requests;
#[path = "../../fuzz/targets/backup_manifests.rs"]
mod backup_manifests;
#[path = "../../fuzz/targets/capsule.rs"]
mod capsule;
#[path = "../../fuzz/targets/keys.rs"]
mod keys;
#[path = "../../fuzz/targets/kubeadm_configs.rs"]
mod kubeadm_configs;
#[path = "../../fuzz/targets/kubeconfigs.rs"]
mod kubeconfigs;
#[path = "../../fuzz/targets/ledger.rs"]
mod ledger;
#[path = "../../fuzz/targets/machine.rs"]
mod machine;
#[path = "../../fuzz/targets/members.rs"]
mod members;
#[path = "../../fuzz/targets/nodes.rs"]
mod nodes;
#[path = "../../fuzz/targets/objects.rs"]
mod objects;
#[path = "../../fuzz/targets/patches.rs"]
mod patches;
#[path = "../../fuzz/support/render.rs"]
mod render;
#[path = "../../fuzz/targets/requests.rs"]
mod requests;
#[path = "../../fuzz/support/sample.rs"]
mod sample;
#[path = "../../fuzz/targets/signed.rs"]
mod signed;
#[path = "../../fuzz/targets/values.rs"]
mod values;

type Target = (&'static str, fn(&[u8]));

const TARGETS: [Target; 18] = [
    ("addons", addons::run),
    ("adopted", adopted::run),
    ("agent_report", agent_report::run),
    ("agent_requests", agent_requests::run),
    ("backup_manifests", backup_manifests::run),
    ("capsule", capsule::run),
    ("keys", keys::run),
    ("kubeadm_configs", kubeadm_configs::run),
    ("kubeconfigs", kubeconfigs::run),
    ("ledger", ledger::run),
    ("machine", machine::run),
    ("members", members::run),
    ("nodes", nodes::run),
    ("objects", objects::run),
    ("patches", patches::run),
    ("requests", requests::run),
    ("signed", signed::run),
    ("values", values::run),
];

/// Size limit of the corpus in bytes. People review it, and the repository keeps it for ever.
const LARGEST_CORPUS: u64 = 200 * 1024;

fn fuzz(folder: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("fuzz")
        .join(folder)
}

/// Sorted paths in a folder; none if it does not exist.
fn entries(folder: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(folder) else {
        return Vec::new();
    };
    let mut paths: Vec<PathBuf> = entries
        .map(|entry| entry.expect("an entry").path())
        .collect();
    paths.sort();
    paths
}

fn names(folder: &str) -> BTreeSet<String> {
    let name = |path: &PathBuf| {
        path.file_stem()
            .map(|stem| stem.to_string_lossy().into_owned())
    };
    entries(&fuzz(folder)).iter().filter_map(name).collect()
}

fn replay(name: &str) {
    let (_, run) = TARGETS
        .iter()
        .find(|(known, _)| *known == name)
        .expect("a target");
    let corpus = entries(&fuzz("corpus").join(name));
    assert!(!corpus.is_empty(), "fuzz/corpus/{name} is empty");
    let regressions = entries(&fuzz("regressions").join(name));
    for path in corpus.iter().chain(&regressions) {
        // Only shown if the test fails.
        eprintln!("{}", path.display());
        run(&fs::read(path).expect("an input"));
    }
}

/// One test per target, so that they run in parallel and a failure names its target.
macro_rules! replays {
    ($($name:ident)*) => {
        mod every_input_of {
            $(#[test] fn $name() { super::replay(stringify!($name)); })*
        }
        const REPLAYED: &[&str] = &[$(stringify!($name)),*];
    };
}

replays! {
    addons adopted agent_report agent_requests backup_manifests
    capsule keys kubeadm_configs kubeconfigs ledger machine members nodes objects patches
    requests signed values
}

#[test]
fn every_target_is_replayed_and_has_a_corpus() {
    let known: BTreeSet<String> = TARGETS.iter().map(|(name, _)| (*name).to_owned()).collect();
    let replayed: BTreeSet<String> = REPLAYED.iter().map(|name| (*name).to_owned()).collect();
    assert_eq!(known, replayed);
    assert_eq!(known, names("targets"), "fuzz/targets");
    assert_eq!(known, names("fuzz_targets"), "fuzz/fuzz_targets");
    assert_eq!(known, names("corpus"), "fuzz/corpus");
    let unknown: Vec<String> = names("regressions").difference(&known).cloned().collect();
    assert!(
        unknown.is_empty(),
        "fuzz/regressions has no target {unknown:?}"
    );
    let manifest = fs::read_to_string(fuzz("Cargo.toml")).expect("fuzz/Cargo.toml");
    for name in &known {
        let line = format!("name = \"{name}\"");
        assert!(
            manifest.contains(&line),
            "fuzz/Cargo.toml does not build {name}"
        );
        let path = fuzz("fuzz_targets").join(format!("{name}.rs"));
        let shim = fs::read_to_string(path).expect("a shim");
        assert!(
            shim.contains(&format!("../targets/{name}.rs")),
            "{name} fuzzes something else"
        );
    }
}

#[test]
fn the_corpus_is_small_and_holds_no_key() {
    let mut size = 0;
    for folder in ["corpus", "regressions"] {
        for path in entries(&fuzz(folder))
            .iter()
            .flat_map(|target| entries(target))
        {
            let bytes = fs::read(&path).expect("an input");
            size += bytes.len() as u64;
            // The header of a key is allowed, but no body: a key has 32 bytes or more, in base64 or DER.
            let text = String::from_utf8_lossy(&bytes);
            let bodies = text.split("PRIVATE KEY-----").skip(1).step_by(2);
            for body in bodies {
                let body = body.split("-----").next().unwrap_or_default();
                let letters = body.bytes().filter(u8::is_ascii_alphanumeric).count();
                assert!(letters < 40, "{} may hold a key", path.display());
            }
        }
    }
    assert!(size <= LARGEST_CORPUS, "{size} bytes");
}

/// cargo-fuzz would update an outdated lock file, and fuzz other versions than those that are released.
#[test]
fn the_lock_file_of_the_fuzz_targets_is_up_to_date() {
    let lock = fs::read_to_string(fuzz("Cargo.lock")).expect("a lock file");
    let mut packages = lock.split("[[package]]");
    let ours = packages.find(|package| package.contains("\nname = \"seedbed\"\n"));
    let locked = ours.expect("seedbed is locked").split("\n \"").skip(1);
    let locked: BTreeSet<&str> = locked
        .filter_map(|line| line.split(['"', ' ']).next())
        .collect();

    let manifest = include_str!("../../Cargo.toml");
    let is_needed =
        |section: &&str| section.starts_with("dependencies]") || section.starts_with("target.");
    let lines = manifest.split("\n[").filter(is_needed);
    let lines = lines.flat_map(|section| section.lines().skip(1));
    let wanted: BTreeSet<&str> = lines
        .filter_map(|line| Some(line.split_once(" = ")?.0))
        .collect();
    assert_eq!(
        locked, wanted,
        "run: cargo update --workspace --manifest-path fuzz/Cargo.toml"
    );
}
