//! `seedbed render` and the other commands read scalars as kubectl does: `0644` is a number, and `1.37.1` is text.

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
                       .5__0 .5e1_0 .5_e1 1_a 1_0.5.5 0x+1_ _ _inf 1e999 1_e999 .5e999 12e4567";
const WORDS: &str = "true True TRUE false False FALSE yes Yes YES no No NO on On ON off Off OFF y Y n N ~ null Null NULL \
                     yess tru nul o none 1.2.3 1.37 1.37.1 v1.37.1 10.96.0.0/12 198.18.0.11 fd00::11 12:34:56 12:34 \
                     1:30 2026-11-22 2026-11-22T10:00:00Z 0x 0b 0o 0b2 0o8 0xg 1e 1e+ e3 . .. .a 1a 12ab 0644s 64Ki \
                     500m 5m 1h30m 10% inf nan infinity .5.5 1-2 -a --v = '0644' \"no\" \
                     '1_' \"1__0\" yEs YeS tRue fAlse oN nO oFF nULL";

#[test]
fn scalars_are_what_kubectl_reads() {
    let numbers = NUMBERS.split_whitespace();
    let numbers = numbers.flat_map(|number| ["", "-", "+"].map(|sign| format!("{sign}{number}")));
    let words = WORDS.split_whitespace().map(str::to_owned);
    let scalars: Vec<String> = numbers.chain(words).collect();
    assert!(scalars.len() > 250, "{}", scalars.len());
    let mut text =
        "apiVersion: example.net/v1\nkind: Scalars\nmetadata: {name: a}\nspec:\n".to_owned();
    for (index, scalar) in scalars.iter().enumerate() {
        writeln!(text, "  k{index}: {scalar}").unwrap();
    }
    let ours = yaml::documents(&text, yaml::bounded()).unwrap().remove(0);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), &text).unwrap();
    let kubectl = testbed::build::program(testbed::Component::Kubernetes, "kubectl").unwrap();
    // Reads the file like `kubectl apply`, but needs no server.
    let output = Command::new(kubectl)
        .args(["patch", "--local", "--type=merge", "--output=json"])
        .args(["--patch", "{}", "--filename"])
        .arg(file.path())
        .output()
        .unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
    let theirs: Value = serde_json::from_slice(&output.stdout).unwrap();
    let mut wrong = Vec::new();
    for (index, scalar) in scalars.iter().enumerate() {
        let key = format!("k{index}");
        let [ours, theirs] = [&ours, &theirs].map(|object| &object["spec"][&key]);
        if ours != theirs {
            wrong.push(format!("{scalar}: {ours}, and kubectl reads {theirs}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
