use regex::Regex;

use super::*;

/// Compares the names in the text of a `script` with those that its struct reads.
pub(crate) fn assert_prints(script: &str, read: &[&str]) {
    let code = script.lines().filter(|line| !line.trim().starts_with('#'));
    let code = Vec::from_iter(code).join("\n");
    let captured = |pattern: &str| -> Vec<&str> {
        let pattern = Regex::new(pattern).unwrap();
        let matches = pattern.captures_iter(&code);
        matches.map(|all| all.get(1).unwrap().as_str()).collect()
    };
    // These shell functions print their first argument as a name.
    let mut printed = captured(r#"(?:@|\b(?:fact|each) "?)([a-zA-Z][\w-]*)"#);
    for variable in captured(r#"\b(?:fact|each) "?\$([a-z]+)"#) {
        let lists = captured(&format!("for {variable} in ([^;]*);"));
        assert!(!lists.is_empty(), "no loop has the names in ${variable}");
        printed.extend(lists.iter().flat_map(|list| list.split(' ')));
    }
    let unread = Vec::from_iter(printed.iter().filter(|name| !read.contains(name)));
    assert!(unread.is_empty(), "the struct lacks {unread:?}");
    let unprinted = Vec::from_iter(read.iter().filter(|name| !printed.contains(name)));
    assert!(unprinted.is_empty(), "the script lacks {unprinted:?}");
}

const SCRIPT: &str = r#"# Prints no @comment.
fact flag yes; echo "@text $1"; seq 3 | each "number"
for name in ports pairs; do cat $name | each $name; done"#;

script_output! {
    struct Sample from SCRIPT {
        flag: bool = "flag",
        text: String = "text",
        number: Option<u16> = "number",
        ports: Vec<u16> = "ports",
        pairs: BTreeSet<(u16, String)> = "pairs",
    }
}

#[test]
#[should_panic(expected = r#"the struct lacks ["pairs"]"#)]
fn a_name_without_a_field_is_noticed() {
    assert_prints(SCRIPT, &["flag", "text", "number", "ports"]);
}

#[test]
#[should_panic(expected = r#"the script lacks ["comment"]"#)]
fn a_field_that_is_never_printed_is_noticed() {
    assert_prints(
        SCRIPT,
        &["flag", "text", "number", "ports", "pairs", "comment"],
    );
}

#[test]
fn a_line_without_a_known_name_and_a_value_is_ignored() {
    let sample = Sample::parse(["Welcome", "", "@", "@flag", " @text a", "@numbers 1"]);
    assert_eq!(format!("{sample:?}"), format!("{:?}", Sample::default()));
}

#[test]
fn a_single_value_is_the_first_even_if_that_does_not_parse() {
    let sample = Sample::parse(["@flag no", "@text a b", "@text c", "@number 1", "@number 2"]);
    assert_eq!(
        (sample.flag, &*sample.text, sample.number),
        (true, "a b", Some(1))
    );
    assert_eq!(Sample::parse(["@number 65536", "@number 2"]).number, None);
}

#[test]
fn a_list_keeps_the_values_that_parse() {
    let sample = Sample::parse(["@ports 2", "@ports x", "@ports 1", "@ports 2"]);
    assert_eq!(sample.ports, [2, 1, 2]);
    let sample = Sample::parse(["@pairs 1", "@pairs x y", "@pairs 2 a b"]);
    assert_eq!(sample.pairs, [(2, "a b".to_owned())].into());
}
