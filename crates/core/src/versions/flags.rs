//! The flags and feature gates that each release of a program knows. A program does not start with an unknown one.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::dropped::{advice, long_gone};

/// One flag per line: program, name, type of its value, first and last minor release. Generated from the programs themselves
/// by `UPDATE=1 cargo test --test oracles known_flags`.
const TABLE: &str = include_str!("flags.txt");
/// Stands for the program in rows about feature gates. The type is the value that a gate is locked to, or `free`.
const GATES: &str = "gate";
/// Stands for the program in rows about dependencies. The name is `GATE/OTHER` if one feature gate needs another. The type
/// is the default of each, with its stage if `AllAlpha` or `AllBeta` changes it: `alpha/beta-off`.
const NEEDS: &str = "gate-needs";
/// Like [`GATES`], for kubeadm's own feature gates.
const KUBEADM_GATES: &str = "kubeadm-gate";
/// A name counts as a misspelling of another above this similarity (`strsim::jaro_winkler`, 0 to 1).
pub(super) const SIMILAR: f64 = 0.9;

/// Most letters in which a misspelling differs. Names that only begin alike would get the value of another setting.
const SLIPS: usize = 2;

struct Flag {
    program: &'static str,
    name: &'static str,
    kind: &'static str,
    first: u32,
    last: u32,
}

/// Sorted as the file is, by program, name and release.
static FLAGS: LazyLock<Vec<Flag>> = LazyLock::new(|| TABLE.lines().filter_map(parse).collect());

fn parse(line: &'static str) -> Option<Flag> {
    let mut words = line.split(' ');
    let mut next = || words.next();
    Some(Flag {
        program: next()?,
        name: next()?,
        kind: next()?,
        first: next()?.parse().ok()?,
        last: next()?.parse().ok()?,
    })
}

/// A flag or feature gate that a release does not know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnknownFlag {
    /// The newest older minor release that knew it.
    pub dropped_after: Option<u32>,
    /// The first minor release that knows it.
    pub since: Option<u32>,
    /// Its name in this release, or a name with a similar spelling.
    pub instead: Option<&'static str>,
    /// The whole fix, for a dropped name that was not just renamed.
    pub advice: Option<&'static str>,
}

/// The type of a flag's value in the words of Go's pflag: `bool`, `int`, `duration`, `string`, … `None`: the table does not
/// have this release of the program, so any flag may exist.
///
/// # Errors
/// The program of this release ends with "unknown flag".
pub fn flag_type(
    program: &str,
    minor: u32,
    name: &str,
) -> Result<Option<&'static str>, UnknownFlag> {
    let flags = of(program);
    let knows = |flag: &&Flag| (flag.first..=flag.last).contains(&minor);
    if !flags.iter().any(|flag| knows(&flag)) {
        return Ok(None);
    }
    let start = flags.partition_point(|flag| flag.name < name);
    let same = flags[start..].iter().take_while(|flag| flag.name == name);
    if let Some(flag) = same.clone().find(knows) {
        return Ok(Some(flag.kind));
    }
    let (mut dropped_after, mut since, mut locked) = (None, None, None);
    for flag in same {
        if flag.last < minor {
            dropped_after = Some(flag.last);
            locked = flag.kind.parse::<bool>().ok();
        } else {
            since = since.or(Some(flag.first));
        }
    }
    Err(UnknownFlag {
        dropped_after,
        since,
        instead: successor(name)
            .or_else(|| similar(flags.iter().filter(knows), name, dropped_after)),
        advice: match dropped_after {
            Some(_) => advice(program, name, locked),
            None => long_gone(program, name),
        },
    })
}

/// The value that a feature gate is locked to; `None`: it can be set.
///
/// # Errors
/// The components of this release end with "unrecognized feature gate".
pub fn gate_lock(minor: u32, name: &str) -> Result<Option<bool>, UnknownFlag> {
    lock(GATES, minor, name)
}

/// Feature gates that are on while one that they need is off, each with that one. `set` has the gates that a configuration
/// sets. Components of this release do not start with such a pair.
pub fn lacking_gates(minor: u32, set: &BTreeMap<&str, bool>) -> Vec<(&'static str, &'static str)> {
    let pairs = of(NEEDS).iter();
    let pairs = pairs.filter(|pair| (pair.first..=pair.last).contains(&minor));
    let lacking = pairs.filter_map(|pair| {
        let (gate, other) = pair.name.split_once('/')?;
        let (default, default_of_other) = pair.kind.split_once('/')?;
        let is_on =
            |name: &str, default: &str| set.get(name).copied().unwrap_or(by_default(set, default));
        let lacks = is_on(gate, default) && !is_on(other, default_of_other);
        lacks.then_some((gate, other))
    });
    lacking.collect()
}

/// Whether a gate is on that the configuration does not set.
fn by_default(set: &BTreeMap<&str, bool>, default: &str) -> bool {
    let (stage, on) = match default {
        "alpha" => (set.get("AllAlpha"), false),
        "beta-off" => (set.get("AllBeta"), false),
        "beta-on" => (set.get("AllBeta"), true),
        _ => (None, default == "on"),
    };
    stage.copied().unwrap_or(on)
}

/// Like [`gate_lock`], for kubeadm's own feature gates (`featureGates` of its ClusterConfiguration).
///
/// # Errors
/// kubeadm of this release refuses the configuration.
pub fn kubeadm_gate_lock(minor: u32, name: &str) -> Result<Option<bool>, UnknownFlag> {
    lock(KUBEADM_GATES, minor, name)
}

fn lock(gates: &str, minor: u32, name: &str) -> Result<Option<bool>, UnknownFlag> {
    let kind = flag_type(gates, minor, name)?;
    Ok(kind.and_then(|kind| kind.parse().ok()))
}

fn of(program: &str) -> &'static [Flag] {
    let start = FLAGS.partition_point(|flag| flag.program < program);
    let length = FLAGS[start..].partition_point(|flag| flag.program == program);
    &FLAGS[start..start + length]
}

/// etcd's `experimental-` flags that became feature gates in 3.6. The others only lost the prefix.
/// The argument replaces that of kubeadm, so it repeats its gate.
const GATES_OF_ETCD: [(&str, &str); 6] = [
    (
        "compact-hash-check-enabled",
        "feature-gates=InitialCorruptCheck=true,CompactHashCheck=true",
    ),
    (
        "enable-lease-checkpoint",
        "feature-gates=InitialCorruptCheck=true,LeaseCheckpoint=true",
    ),
    (
        "enable-lease-checkpoint-persist",
        "feature-gates=InitialCorruptCheck=true,LeaseCheckpointPersist=true",
    ),
    (
        "initial-corrupt-check",
        "feature-gates=InitialCorruptCheck=true",
    ),
    (
        "stop-grpc-service-on-defrag",
        "feature-gates=InitialCorruptCheck=true,StopGRPCServiceOnDefrag=true",
    ),
    (
        "txn-mode-write-with-shared-buffer",
        "feature-gates=InitialCorruptCheck=true,TxnModeWriteWithSharedBuffer=true",
    ),
];

fn successor(name: &str) -> Option<&'static str> {
    let stable = name.strip_prefix("experimental-")?;
    let mut gates = GATES_OF_ETCD.iter();
    gates
        .find(|(flag, _)| *flag == stable)
        .map(|(_, gate)| *gate)
}

/// The name that the user may have meant. Many flags have lost their `experimental-`; others that used to exist are not
/// misspelt. An API that used to exist may have a newer version.
fn similar<'a>(
    known: impl Iterator<Item = &'a Flag> + Clone,
    name: &str,
    dropped_after: Option<u32>,
) -> Option<&'static str> {
    let stable = name.strip_prefix("experimental-");
    let stable = stable.and_then(|stable| known.clone().find(|flag| flag.name == stable));
    if stable.is_some() || (dropped_after.is_some() && !name.contains('/')) {
        return stable.map(|flag| flag.name);
    }
    // Words that all exist are no misspelling, but another setting: `tls-max-version` is not `tls-min-version`.
    let is_word = |word: &str| {
        FLAGS
            .iter()
            .any(|flag| flag.name.split('-').any(|own| own == word))
    };
    let slips = if name.split('-').all(is_word) {
        1
    } else {
        SLIPS
    };
    let is_near = |flag: &&Flag| {
        let (own, given) = (flag.name.to_ascii_lowercase(), name.to_ascii_lowercase());
        // An API may have another version, and a name may lack its end.
        name.contains('/') || own.starts_with(&given) || strsim::osa_distance(&own, &given) <= slips
    };
    let alike = known
        .filter(is_near)
        .map(|flag| (strsim::jaro_winkler(flag.name, name), flag.name));
    let best = alike.max_by(|(a, _), (b, _)| a.total_cmp(b));
    best.filter(|(alike, _)| *alike > SIMILAR)
        .map(|(_, name)| name)
}
