//! `crates/core/src/versions/flags.txt` has the flags, feature gates, APIs, plugins and controllers that the real programs know.
//!
//! Every run checks the testbed's own release. `UPDATE=1 cargo test --test oracles known_flags` also builds the others, which
//! takes many minutes, and rewrites the file. `UPDATE=1.38` builds only that one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use testbed::{Component, build};

/// Program and name of a flag, and the type of its value.
type Flag = (String, String, String);

#[test]
fn the_table_has_the_flags_of_the_real_programs() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("crates/core/src/versions/flags.txt");
    let mut asked = BTreeMap::new();
    let newest = |name: &str| build::program(Component::Kubernetes, name);
    let version = Component::Kubernetes.version().unwrap();
    asked.insert(minor(&version), of_kubernetes(&version, newest).unwrap());
    for etcd in [Component::Etcd, Component::Etcd36] {
        let minor = minor(&etcd.version().unwrap());
        asked.insert(minor, of_etcd(etcd).unwrap());
    }
    let mut written = read(&std::fs::read_to_string(&path).unwrap());
    if let Ok(wanted) = std::env::var("UPDATE") {
        let others = build::OLDER_RELEASES
            .into_iter()
            .chain([build::NEXT_RELEASE]);
        for release in others.filter(|release| release.starts_with(&wanted)) {
            let program = |name: &str| build::of_release(name, release);
            let flags = of_kubernetes(&build::published(release), program).unwrap();
            asked.insert(minor(release), flags);
        }
        written.extend(asked.clone());
        std::fs::write(&path, table(&written)).unwrap();
    }
    for (minor, flags) in asked {
        assert!(flags.len() > 100, "{minor}: {flags:?}");
        let written = &written[&minor];
        let only =
            |a: &BTreeSet<Flag>, b: &BTreeSet<Flag>| a.difference(b).cloned().collect::<Vec<_>>();
        let (missing, wrong) = (only(&flags, written), only(written, &flags));
        assert!(
            missing.is_empty() && wrong.is_empty(),
            "minor release {minor}: not in the table: {missing:?}; unknown to the programs: {wrong:?}"
        );
    }
}

/// Name and type of every flag that the testbed's own release of a program knows.
pub fn newest(program: &str) -> Vec<(String, String)> {
    let mut table = read(include_str!("../../crates/core/src/versions/flags.txt"));
    table.remove(&minor(build::NEXT_RELEASE));
    let of_program = |flags: BTreeSet<Flag>| -> Vec<(String, String)> {
        let flags = flags.into_iter().filter(|(owner, ..)| owner == program);
        flags.map(|(_, name, kind)| (name, kind)).collect()
    };
    let releases = table.into_values().rev().map(of_program);
    let mut known = releases.filter(|flags| !flags.is_empty());
    known
        .next()
        .unwrap_or_else(|| panic!("no {program} in the table"))
}

fn minor(version: &str) -> u32 {
    version.split('.').nth(1).unwrap().parse().unwrap()
}

/// `program` returns the path of a program of this release.
fn of_kubernetes(
    version: &str,
    program: impl Fn(&str) -> Result<PathBuf>,
) -> Result<BTreeSet<Flag>> {
    let mut all = gates_of_kubeadm(&program("kubeadm")?)?;
    for (component, flag, list, before) in NAMES {
        all.extend(names(&program(component)?, flag, list, before)?);
    }
    all.extend(aliases_of_controllers(version)?);
    all.extend(apis(version)?);
    let kubernetes = program("kubernetes")?;
    all.extend(needs_of_gates(
        version,
        &kubernetes,
        &program("kube-apiserver")?,
    )?);
    for component in [
        "kube-apiserver",
        "kube-controller-manager",
        "kube-scheduler",
        "kubelet",
    ] {
        all.extend(parse(Command::new(&kubernetes).args(["flags", component]))?);
    }
    Ok(all)
}

/// Flags whose values are listed in the help of their program: program, flag, name of the list in the table, and the words
/// before the values.
const NAMES: [(&str, &str, &str, &str); 3] = [
    (
        "kube-apiserver",
        "--authorization-mode ",
        "authorization-mode",
        "list of: ",
    ),
    (
        "kube-apiserver",
        "--enable-admission-plugins ",
        "admission-plugin",
        "list of admission plugins: ",
    ),
    (
        "kube-controller-manager",
        "--controllers ",
        "controller",
        "All controllers: ",
    ),
];

fn names(program: &Path, flag: &str, list: &str, before: &str) -> Result<BTreeSet<Flag>> {
    let output = Command::new(program).arg("--help").output()?;
    let text = String::from_utf8(output.stdout)?;
    let of_flag = text.split_once(flag).map(|(_, text)| text);
    let names = of_flag.and_then(|text| text.split_once(before));
    let (_, names) = names.with_context(|| format!("{flag} lists no names in {text}"))?;
    let end = names.find(['\n', '.']).unwrap_or(names.len());
    let names = names[..end].split(',');
    Ok(names.map(|name| named(list, name.trim())).collect())
}

fn named(list: &str, name: &str) -> Flag {
    (list.to_owned(), name.to_owned(), "name".to_owned())
}

/// Older names of controllers. Only the source has them: `aliases: []string{"podgc"}`.
fn aliases_of_controllers(version: &str) -> Result<BTreeSet<Flag>> {
    let source = build::source(&format!("k8s.io/kubernetes@v{version}"))?;
    let mut aliases = BTreeSet::new();
    for entry in std::fs::read_dir(source.join("cmd/kube-controller-manager/app"))? {
        let path = entry?.path();
        let name = path.to_string_lossy();
        if !name.ends_with(".go") || name.ends_with("_test.go") {
            continue;
        }
        let text = std::fs::read_to_string(&path)?;
        let lines = text.lines().map(str::trim);
        let quoted = lines
            .filter(|line| line.starts_with("aliases:"))
            .flat_map(|line| line.split('"').skip(1).step_by(2));
        aliases.extend(quoted.map(|name| named("controller", name)));
    }
    ensure!(!aliases.is_empty(), "no aliases in {}", source.display());
    Ok(aliases)
}

/// The APIs that an API server can serve, including those of CustomResourceDefinitions and aggregation. Only the source lists
/// them: `utilruntime.Must(v1beta1.AddToScheme(scheme))`.
fn apis(version: &str) -> Result<BTreeSet<Flag>> {
    let library = version.replacen('1', "0", 1);
    let mut apis = BTreeSet::new();
    for module in [
        format!("kubernetes@v{version}"),
        format!("apiextensions-apiserver@v{library}"),
        format!("kube-aggregator@v{library}"),
    ] {
        let groups = build::source(&format!("k8s.io/{module}"))?.join("pkg/apis");
        let before = apis.len();
        for folder in std::fs::read_dir(groups)? {
            let folder = folder?.path();
            let Ok(install) = std::fs::read_to_string(folder.join("install/install.go")) else {
                continue;
            };
            let register = std::fs::read_to_string(folder.join("register.go"))?;
            let mut lines = register.lines();
            let group = lines.find_map(|line| line.strip_prefix("const GroupName = \""));
            let group = group.with_context(|| format!("no group in {}", folder.display()))?;
            let group = group.trim_end_matches('"');
            let packages = install.lines().filter_map(|line| {
                let line = line.trim().strip_prefix("utilruntime.Must(")?;
                line.strip_suffix(".AddToScheme(scheme))")
            });
            let versions = packages.filter_map(|package| {
                let package = package.trim_end_matches("conversion");
                let version = &package[package.rfind('v')?..];
                let is_version = version[1..].starts_with(|c: char| c.is_ascii_digit());
                is_version.then_some(version)
            });
            apis.extend(versions.map(|version| match group {
                "" => named("api", version),
                _ => named("api", &format!("{group}/{version}")),
            }));
        }
        ensure!(apis.len() > before, "no APIs in {module}");
    }
    Ok(apis)
}

/// Feature gates that depend on others, and the defaults of both. Only the source lists them, since 1.35. Dependencies that a
/// locked gate always satisfies are left out.
fn needs_of_gates(version: &str, program: &Path, api_server: &Path) -> Result<BTreeSet<Flag>> {
    let help = Command::new(api_server).arg("--help").output()?;
    let help = String::from_utf8(help.stdout)?;
    let output = Command::new(program).args(["flags", "kubelet"]).output()?;
    let text = String::from_utf8(output.stdout)?;
    let gates = text.lines().filter_map(|line| line.strip_prefix("gate "));
    let gates: BTreeMap<&str, &str> = gates.filter_map(|gate| gate.split_once(' ')).collect();
    let about = |name: &str| {
        let about = gates.get(name);
        about.with_context(|| format!("no feature gate {name} in {text}"))
    };
    let source = build::source(&format!("k8s.io/kubernetes@v{version}"))?;
    let source = std::fs::read_to_string(source.join("pkg/features/kube_features.go"))?;
    let list = source.split_once("\nvar defaultKubernetesFeatureGateDependencies = ");
    let list = list.and_then(|(_, list)| list.split("\n}").next());
    let mut needs = BTreeSet::new();
    // `package.Name: {Name, package.Type(package.Name)},`
    let bare = |name: &str| {
        let name = name.trim().trim_end_matches(')');
        name.rsplit('.').next().unwrap_or_default().to_owned()
    };
    for line in list.unwrap_or_default().lines().skip(1) {
        let Some((gate, others)) = line.split_once(": ") else {
            continue;
        };
        let others = others.trim().trim_start_matches('{').split('}').next();
        let gate = bare(gate);
        let others = others.unwrap_or_default().split(',').map(bare);
        for other in others.filter(|other| !other.is_empty()) {
            let (one, two) = (*about(&gate)?, *about(&other)?);
            if one == "default=false locked=true" || two == "default=true locked=true" {
                continue;
            }
            let one = default_of(&help, &gate, one);
            let two = default_of(&help, &other, two);
            let (pair, defaults) = (format!("{gate}/{other}"), format!("{one}/{two}"));
            needs.insert(("gate-needs".to_owned(), pair, defaults));
        }
    }
    Ok(needs)
}

/// The default of a gate, as the table has it. The help has the stage of alpha and beta gates.
fn default_of(help: &str, gate: &str, about: &str) -> &'static str {
    let (_, stage) = help
        .split_once(&format!(":{gate}=true|false ("))
        .unwrap_or_default();
    let is_on = about.starts_with("default=true");
    match (stage.split(' ').next(), is_on) {
        (Some("ALPHA"), _) => "alpha",
        (Some("BETA"), false) => "beta-off",
        (Some("BETA"), true) => "beta-on",
        (_, false) => "off",
        (_, true) => "on",
    }
}

/// kubeadm's own feature gates. Its help lists them: `NAME=true|false (STAGE - default=BOOL)`, without a stage if the gate is
/// locked.
fn gates_of_kubeadm(program: &Path) -> Result<BTreeSet<Flag>> {
    let output = Command::new(program).args(["init", "--help"]).output()?;
    let text = String::from_utf8(output.stdout)?;
    let gate = |line: &str| {
        let (name, about) = line.trim().split_once("=true|false (")?;
        let locked = about.strip_prefix("default=");
        let kind = locked.map_or("free", |value| value.trim_end_matches(')'));
        Some(("kubeadm-gate".to_owned(), name.to_owned(), kind.to_owned()))
    };
    let gates: BTreeSet<Flag> = text.lines().filter_map(gate).collect();
    ensure!(!gates.is_empty(), "no feature gates in {text}");
    Ok(gates)
}

fn of_etcd(etcd: Component) -> Result<BTreeSet<Flag>> {
    let modules = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/testbed/go");
    let mut go = Command::new(modules.join("go.sh"));
    go.current_dir(modules.join(etcd.name()))
        .args(["run", "../flags/etcd.go"]);
    parse(&mut go)
}

/// Parses lines `flag PROGRAM NAME TYPE` and `gate NAME default=BOOL locked=BOOL`.
fn parse(command: &mut Command) -> Result<BTreeSet<Flag>> {
    let output = command.output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?}: {errors}");
    let text = String::from_utf8(output.stdout)?;
    let flag = |line: &str| -> Result<Option<Flag>> {
        let words: Vec<&str> = line.split(' ').collect();
        let flag = |program: &str, name: &str, kind: &str| {
            Some((program.to_owned(), name.to_owned(), kind.to_owned()))
        };
        Ok(match words[..] {
            // These flags print something and exit.
            ["flag", _, "help" | "version", _] => None,
            // One flag is registered with `_`, which all programs take for `-`.
            ["flag", program, name, kind] => flag(program, &name.replace('_', "-"), kind),
            ["gate", name, default, "locked=true"] => {
                let value = default.strip_prefix("default=").context("no default")?;
                flag("gate", name, value)
            }
            ["gate", name, _, "locked=false"] => flag("gate", name, "free"),
            _ => anyhow::bail!("{command:?} says {line:?}"),
        })
    };
    text.lines()
        .filter_map(|line| flag(line).transpose())
        .collect()
}

/// One line per flag and range of releases in which its type is the same.
fn table(asked: &BTreeMap<u32, BTreeSet<Flag>>) -> String {
    let mut spans: BTreeMap<(&str, &str, u32), (&str, u32)> = BTreeMap::new();
    for (minor, flags) in asked {
        for (program, name, kind) in flags {
            let mut known =
                spans.range_mut((program.as_str(), name.as_str(), 0)..=(program, name, u32::MAX));
            match known.next_back() {
                Some((_, (same, last))) if same == kind && *last + 1 == *minor => *last = *minor,
                _ => {
                    spans.insert((program, name, *minor), (kind, *minor));
                }
            }
        }
    }
    let line = |((program, name, first), (kind, last))| {
        format!("{program} {name} {kind} {first} {last}\n")
    };
    spans.into_iter().map(line).collect()
}

fn read(table: &str) -> BTreeMap<u32, BTreeSet<Flag>> {
    let mut read: BTreeMap<u32, BTreeSet<Flag>> = BTreeMap::new();
    for line in table.lines() {
        let [program, name, kind, first, last] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{line:?} is not PROGRAM NAME TYPE FIRST LAST");
        };
        let flag = (program.to_owned(), name.to_owned(), kind.to_owned());
        for minor in first.parse::<u32>().unwrap()..=last.parse().unwrap() {
            read.entry(minor).or_default().insert(flag.clone());
        }
    }
    read
}
