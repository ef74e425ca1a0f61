//! The layout of the source: what the pure crates depend on, and that every test runs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Every Rust file below a folder of the project, as its path from there and its text.
pub fn rust_files(folder: &str) -> Vec<(String, String)> {
    let start = root().join(folder);
    let mut files = Vec::new();
    let mut folders = vec![start.clone()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder).unwrap() {
            let path: PathBuf = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let text = std::fs::read_to_string(&path).unwrap();
                let path = path.strip_prefix(&start).unwrap();
                files.push((path.to_str().unwrap().to_owned(), text));
            }
        }
    }
    assert!(!files.is_empty(), "no source in {folder}");
    files.sort();
    files
}

/// The names of the packages that one of ours is built from, down to this `depth`.
fn dependencies(package: &str, depth: u8) -> BTreeSet<String> {
    let mut tree = Command::new(env!("CARGO"));
    tree.args(["tree", "--locked", "--edges=normal", "--prefix=none"]);
    tree.arg(format!("--depth={depth}"));
    let tree = tree.args(["--package", package]).current_dir(root());
    let tree = tree.output().unwrap();
    let errors = String::from_utf8_lossy(&tree.stderr);
    assert!(tree.status.success(), "{errors}");
    let lines = String::from_utf8(tree.stdout).unwrap();
    let names = lines.lines().filter_map(|line| line.split(' ').next());
    names.map(str::to_owned).collect()
}

/// The compiler keeps I/O out of these crates only as long as their manifests do.
#[test]
fn the_pure_crates_have_no_client_and_no_executor() {
    let [pure, agent] =
        ["seedbed-diagnosis", "seedbed-agent"].map(|name| dependencies(name, u8::MAX));
    assert!(pure.contains("seedbed-core") && pure.contains("seedbed-api"));
    for package in ["hyper", "kube-client", "tokio"] {
        assert!(agent.contains(package), "{package} has another name now");
        assert!(!pure.contains(package), "a pure crate needs {package}");
    }
}

#[test]
fn commands_reach_the_controllers_only_through_the_operator() {
    let names = |package| dependencies(package, 1).contains("seedbed-controllers");
    assert!(names("seedbed-operator") && !names("seedbed-commands"));
}

/// Test targets by name, with their modules.
fn test_targets() -> BTreeMap<String, BTreeSet<String>> {
    let mut targets = BTreeMap::new();
    let folders = ["tests", "crates/core/tests"].map(|folder| root().join(folder));
    for entry in folders.iter().flat_map(|folder| folder.read_dir().unwrap()) {
        let path = entry.unwrap().path();
        assert_ne!(
            path.extension().and_then(|extension| extension.to_str()),
            Some("rs"),
            "{} is a test target of its own: make it a module of an existing one",
            path.display()
        );
        let Ok(main) = std::fs::read_to_string(path.join("main.rs")) else {
            continue;
        };
        let lines: Vec<&str> = main.lines().collect();
        // Modules with a path are shared with other targets and have no tests.
        let own = lines
            .windows(2)
            .filter(|pair| !pair[0].starts_with("#[path"));
        let modules = own.filter_map(|pair| pair[1].strip_prefix("mod ")?.strip_suffix(';'));
        let name = path.file_name().unwrap().to_str().unwrap();
        targets.insert(name.to_owned(), modules.map(str::to_owned).collect());
    }
    targets
}

#[test]
fn the_testbed_is_compiled_once() {
    for (path, text) in rust_files("tests") {
        let mut includes = text.lines().filter(|line| line.starts_with("#[path"));
        assert!(
            !includes.any(|line| line.contains("/testbed/")),
            "tests/{path} includes the testbed: use the crate"
        );
    }
    let manifest = std::fs::read_to_string(root().join("tests/testbed/Cargo.toml")).unwrap();
    assert!(
        !manifest.contains("seedbed"),
        "the testbed would be compiled again after every change in src"
    );
}

/// `tests/run.sh` finds a test without a suite, but only in the targets that it compiles, and no name that is left over.
#[test]
fn every_test_is_run() {
    let config = std::fs::read_to_string(root().join(".config/nextest.toml")).unwrap();
    let (suites, _) = config.split_once("[test-groups]").unwrap();
    for (target, modules) in test_targets() {
        let binary = format!("binary({target})");
        assert!(suites.contains(&binary), "no suite runs {target}");
        let filters = config.lines().filter(|line| line.contains(&binary));
        for pattern in filters.flat_map(|line| line.split("test(/^").skip(1)) {
            let (pattern, _) = pattern.split_once('/').unwrap();
            // Either `module::(test|test)`, or alternatives that each begin with a module.
            let names = pattern.strip_prefix('(').map_or_else(
                || vec![pattern],
                |names| names.split('|').collect::<Vec<_>>(),
            );
            for name in names {
                let module = name.split([':', ')']).next().unwrap();
                assert!(modules.contains(module), "{target} has no {module}");
            }
        }
    }
}
