//! `seedbed render` and the other commands read YAML as kubectl does: `0644` is a number, and `1.37.1` is text.

use std::fmt::Write as _;
use std::process::Command;

use seedbed::yaml;
use serde_json::Value;

/// Each is also tested with a sign.
const NUMBERS: &str = "0 1 7 12 017 0755 08 09 0o17 0O17 0x1F 0X1f 0b101 0B11 1_000 0_7 0x_1F 64.0 64.5 .5 5. 1e3 1E3 \
                       1e-3 1.5e3 0.0 00 1.50 9007199254740991 1e20 1e21 1e300 \
                       0600 0644 0777 04755 0_644 007 010 018 019 0099 0o644 0o7_7 0xff 0xFF 0XFF 0x1_0 0b1_0 1_2_3 \
                       0.1 00.5 09.5 010.5 1.0 1.10 1.370 1.e3 .5e1 1e+3 1E-3 1e03 1e0 08e1 12e03 6443 2147483648 \
                       4294967296 1:20 190:20:30 1:20.5 \
                       1_ 1__0 1_0.5 1.5_0 1_0e1 0_ 0__7 0_8 0_x1F 0x1F_ 0b_1_ 0o_7_ 1_.5 1e_3 1e1_0 _1 .5_0 ._5 .5_ \
                       .5__0 .5e1_0 .5_e1 1_a 1_0.5.5 0x+1_ _ _inf 1e999 1_e999 .5e999 12e4567 \
                       0b-1 0b+1 0b-1_0 0B-1 0x-1 0o+1 9e15 1e18 1e19 1.234567890123456789e18 9223372036854775807 \
                       100000.0 1e6 1234567.0 0.0001 1e-5 3.14159265358979 1e39";
/// Values only, because kubectl refuses some of them as keys. Each is also tested with a sign.
const LARGE_NUMBERS: &str = "9223372036854775808 9223372036854775809 18446744073709551615 18446744073709551616 \
                             0x8000000000000000 0xFFFFFFFFFFFFFFFF 0xFFFF_FFFF_FFFF_FFFF 0x1_0000_0000_0000_0000";
const WORDS: &str = "true True TRUE false False FALSE yes Yes YES no No NO on On ON off Off OFF y Y n N ~ null Null NULL \
                     yess tru nul o none 1.2.3 1.37 1.37.1 v1.37.1 10.96.0.0/12 198.18.0.11 fd00::11 12:34:56 12:34 \
                     1:30 2026-11-22 2026-11-22T10:00:00Z 0x 0b 0o 0b2 0o8 0xg 1e 1e+ e3 . .. .a 1a 12ab 0644s 64Ki \
                     500m 5m 1h30m 10% inf nan infinity .5.5 1-2 -a --v = '0644' \"no\" \
                     '1_' \"1__0\" yEs YeS tRue fAlse oN nO oFF nULL -.nan +.NaN .iNf";
/// Keys only, because JSON has no such values.
const NOT_FINITE: &str = ".inf -.inf +.Inf .nan .NAN";
const STRUCTURES: [&str; 15] = [
    "{a: 1, a: 2}",
    "{a: {b: 1}, a: {c: 2}}",
    "{yes: 1, on: 2, 010: 3, 8: 4}",
    "{<<: {a: 1, b: 1}, a: 2}",
    "{a: 2, <<: {a: 1, b: 1}}",
    "{<<: [{a: 1}, {a: 2, b: 2}]}",
    "{<<: {a: 1}, <<: {a: 2}}",
    "[&m {a: 1, <<: {no: 2}}, {<<: *m, c: 3}]",
    "[&k 010, {*k : 1}]",
    "{!!str 010: 1, 'null': 2}",
    "<<",
    "!!binary aGk=",
    "[!!str 010, !!int '010', !!float 1, !!bool yes, ! 12]",
    "!!set {a, b}",
    "!other {a: 1}",
];
const REFUSED: [&str; 8] = [
    ".inf",
    "[.nan]",
    "{~: 1}",
    "{null: 1}",
    "{[a]: 1}",
    "{<<: a}",
    "{<<: ~}",
    "{<<: [{a: 1}, b]}",
];
const HEAD: &str = "apiVersion: example.net/v1\nkind: Scalars\nmetadata: {name: a}\nspec:\n";

fn words(text: &str) -> impl Iterator<Item = String> {
    text.split_whitespace().map(str::to_owned)
}

fn signed(numbers: &str) -> impl Iterator<Item = String> {
    words(numbers).flat_map(|number| ["", "-", "+"].map(|sign| format!("{sign}{number}")))
}

/// The objects that kubectl reads from `text`, or its error.
fn kubectl_reads(text: &str) -> Result<Vec<Value>, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), text).unwrap();
    let kubectl = testbed::build::program(testbed::Component::Kubernetes, "kubectl").unwrap();
    // Reads the file like `kubectl apply`, but needs no server.
    let output = Command::new(kubectl)
        .args(["patch", "--local", "--type=merge", "--output=json"])
        .args(["--patch", "{}", "--filename"])
        .arg(file.path())
        .output()
        .unwrap();
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into_owned());
    }
    let objects = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>();
    Ok(objects.map(Result::unwrap).collect())
}

/// Compares what both make of each node, as the value of a field.
fn assert_same(nodes: &[String]) {
    let mut text = HEAD.to_owned();
    for (index, node) in nodes.iter().enumerate() {
        writeln!(text, "  k{index}: {node}").unwrap();
    }
    let ours = yaml::documents(&text, yaml::bounded()).unwrap().remove(0);
    let theirs = kubectl_reads(&text).unwrap().remove(0);
    let mut wrong = Vec::new();
    for (index, node) in nodes.iter().enumerate() {
        let key = format!("k{index}");
        let [ours, theirs] = [&ours, &theirs].map(|object| &object["spec"][&key]);
        if ours != theirs {
            wrong.push(format!("{node}: {ours}, and kubectl reads {theirs}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn scalars_are_what_kubectl_reads() {
    let numbers = signed(NUMBERS).chain(signed(LARGE_NUMBERS));
    let scalars: Vec<String> = numbers.chain(words(WORDS)).collect();
    assert!(scalars.len() > 250, "{}", scalars.len());
    assert_same(&scalars);
}

#[test]
fn keys_are_what_kubectl_reads() {
    let keys = signed(NUMBERS).chain(words(WORDS)).chain(words(NOT_FINITE));
    let not_null = keys.filter(|key| !["~", "null", "Null", "NULL"].contains(&key.as_str()));
    let mappings: Vec<String> = not_null.map(|key| format!("\n    {key}: a")).collect();
    assert_same(&mappings);
}

#[test]
fn repeated_keys_merges_and_tags_are_what_kubectl_reads() {
    assert_same(&STRUCTURES.map(str::to_owned));
}

#[test]
fn what_json_cannot_hold_is_refused_as_by_kubectl() {
    for node in REFUSED {
        let text = format!("{HEAD}  a: {node}\n");
        assert!(kubectl_reads(&text).is_err(), "{node}");
        assert!(yaml::documents(&text, yaml::bounded()).is_err(), "{node}");
    }
}

#[test]
fn files_have_the_objects_that_kubectl_reads() {
    let object = format!("{HEAD}  a: 1_0\n");
    let comments = "  # - b\n".repeat(200);
    for text in [
        format!("\u{feff}{object}---\n\u{feff}{object}"),
        format!("---\n--- # a\n{object}...\n---\n{object}---\n"),
        format!("{object}---\n{object}").replace('\n', "\r\n"),
        format!("{HEAD}  a:\n{comments}  - a\n{comments}  - c\n"),
        "{\n\t\"apiVersion\":\"example.net/v1\",\"kind\":\"A\",\"spec\":{\"no\":\"\\ud83d\\ude00\\/\"}}".to_owned(),
    ] {
        let mut ours = yaml::documents(&text, yaml::bounded()).unwrap();
        ours.retain(|document| !document.is_null());
        assert_eq!(ours, kubectl_reads(&text).unwrap(), "{text:?}");
    }
}
