//! YAML as client-go writes it, and limits for YAML from outside.
//!
//! YAML 1.1 parsers (cloud-init's, and Go's for some words) do not read `yes`, `on` or `12:34:56` as strings, so the output
//! quotes them. Long strings stay on one line, because some parsers keep the line breaks of folded ones. Keys keep the order of
//! the value: `serde_json::Value` sorts them, as client-go does.

use std::borrow::Cow;

use serde::Serialize;
use serde_json::Value;
use serde_saphyr::granit_parser::{self, Event, Parser, ScalarStyle};

use crate::bounds::Bound;

/// Initial size of the buffer. Most documents of a machine fit.
const USUAL_BYTES: usize = 4096;

/// A value that has no YAML form, for example a map whose keys are not scalars.
#[derive(Debug, thiserror::Error)]
#[error("cannot be written as YAML")]
pub struct YamlError(#[source] Box<serde_saphyr::ser::Error>);

/// `value` as one YAML document, ending in a newline.
pub fn to_yaml<T: Serialize>(value: &T) -> Result<String, YamlError> {
    written(value, false)
}

/// Like [`to_yaml`], but for people: strings of several lines are block scalars, as kubectl prints them.
pub fn to_block_yaml<T: Serialize>(value: &T) -> Result<String, YamlError> {
    written(value, true)
}

fn written<T: Serialize>(value: &T, prefer_block_scalars: bool) -> Result<String, YamlError> {
    let options = serde_saphyr::ser_options! {
        prefer_block_scalars: prefer_block_scalars,
        folded_wrap_chars: usize::MAX,
        min_fold_chars: usize::MAX,
    };
    // Each reallocation would copy the text and zero the old buffer.
    let mut text = String::with_capacity(USUAL_BYTES);
    serde_saphyr::to_fmt_writer_with_options(&mut text, value, options)
        .map_err(|error| YamlError(Box::new(error)))?;
    Ok(text)
}

/// Parses all documents of YAML from outside, with scalars as kubectl and kubeadm read them (go.yaml.in/yaml/v2): `0644` is
/// octal, `no` is false, and `3.0` is 3. An empty document is null.
pub fn documents(
    text: &str,
    options: serde_saphyr::Options,
) -> Result<Vec<Value>, serde_saphyr::Error> {
    let text = respell_scalars(text);
    let mut documents: Vec<Value> = serde_saphyr::from_multiple_with_options(&text, options)?;
    documents.iter_mut().for_each(whole_numbers);
    Ok(documents)
}

/// Applies [`respelled`] to every plain scalar without a tag. Only the parser's events tell which those are.
fn respell_scalars(text: &str) -> Cow<'_, str> {
    // Hardly any text has such a word, and needs the second parse.
    let mut words = text.split([' ', '\t', '\r', '\n', ',', ':', '[', ']', '{', '}']);
    if words.all(|word| respelled(word).is_none()) {
        return Cow::Borrowed(text);
    }
    let mut options = granit_parser::Options::default();
    options.set_emit_comments(false);
    let (mut result, mut done) = (String::new(), 0);
    // This parser expands no aliases. The caller's parse reports errors, and enforces the budget.
    for (event, span) in Parser::new_from_str_with_options(text, options).map_while(Result::ok) {
        if let Event::Scalar(plain, ScalarStyle::Plain, _, None) = event
            && let Some(spelling) = respelled(&plain)
            && let Some(range) = span.byte_range()
            && let Some(before) = text.get(done..range.start)
        {
            result.extend([before, spelling.as_str()]);
            done = range.end;
        }
    }
    result.push_str(text.get(done..).unwrap_or_default());
    Cow::Owned(result)
}

/// Another spelling of a plain scalar, where serde-saphyr needs one to agree with Go: there, `1__0.5` is a number, and `yEs`
/// and `12e4567`, which overflows, are text.
fn respelled(plain: &str) -> Option<String> {
    let is_between_digits =
        |at: &[u8]| at[1] != b'_' || (at[0].is_ascii_digit() && at[2].is_ascii_digit());
    let bare = match plain.as_bytes() {
        [b'0'..=b'9' | b'+' | b'-', ..] => plain.replace('_', ""),
        all @ [b'.', .., b'0'..=b'9'] if all.windows(3).all(is_between_digits) => {
            plain.replace('_', "")
        }
        all => {
            let mut booleans = ["true", "false", "yes", "no", "on", "off"].into_iter();
            let is_mixed = booleans.any(|word| word.eq_ignore_ascii_case(plain))
                && all.iter().skip(1).any(u8::is_ascii_uppercase)
                && all.iter().any(u8::is_ascii_lowercase);
            return is_mixed.then(|| format!("'{plain}'"));
        }
    };
    let is_number = match bare.parse::<f64>() {
        Ok(number) if !number.is_finite() => return Some(format!("'{plain}'")),
        Ok(_) => true,
        Err(_) => is_prefixed_integer(&bare),
    };
    (is_number && bare != plain).then_some(bare)
}

/// Whether this is a hexadecimal, octal or binary integer, such as `-0x1F`.
fn is_prefixed_integer(text: &str) -> bool {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (radix, digits) = match unsigned.split_at_checked(2) {
        Some(("0x" | "0X", digits)) => (16, digits),
        Some(("0o" | "0O", digits)) => (8, digits),
        Some(("0b" | "0B", digits)) => (2, digits),
        _ => return false,
    };
    !digits.starts_with(['+', '-']) && i64::from_str_radix(digits, radix).is_ok()
}

/// Turns floats without a fraction into integers, as Go prints them.
fn whole_numbers(value: &mut Value) {
    match value {
        Value::Array(elements) => elements.iter_mut().for_each(whole_numbers),
        Value::Object(fields) => fields.values_mut().for_each(whole_numbers),
        Value::Number(number) if number.is_f64() => {
            // Below 2^53, floats represent every integer exactly.
            let whole = number
                .as_f64()
                .filter(|number| number.fract() == 0.0 && number.abs() < 9e15);
            if let Some(whole) = whole {
                *value = Value::from(whole as i64);
            }
        }
        _ => {}
    }
}

/// Options for reading YAML from outside: no snippets in errors, because they may contain a Secret, and a budget against
/// expanding aliases and deep nesting.
pub fn bounded() -> serde_saphyr::Options {
    serde_saphyr::options! {
        with_snippet: false,
        legacy_octal_numbers: true,
        budget: serde_saphyr::budget! {
            max_depth: Bound::YamlDepth.limit(),
            flow_nesting_limit: Bound::YamlDepth.limit(),
            max_nodes: Bound::YamlNodes.limit(),
            max_aliases: Bound::YamlAliases.limit(),
            max_anchors: Bound::YamlAliases.limit(),
            max_documents: Bound::YamlDocuments.limit(),
        },
        alias_limits: serde_saphyr::alias_limits! {
            max_total_replayed_events: Bound::YamlReplayedNodes.limit(),
        },
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    #[test]
    fn strings_that_old_readers_take_for_something_else_are_quoted() {
        let words = [
            "yes",
            "no",
            "on",
            "off",
            "y",
            "n",
            "Yes",
            "ON",
            "true",
            "null",
            "~",
            "",
            "12:34:56",
            "0755",
            "0o755",
            "0x1f",
            "1_000",
            "1e3",
            ".5",
            ".inf",
            "2026-11-22",
            "=",
            "<<",
            "1.0",
            "-",
            "- a",
            "a: b",
            "a #b",
            "#a",
            "&a",
            "*a",
            "!a",
            "%a",
            "@a",
            "`a",
            "{a",
            "[a",
            "?",
            ": ",
            " a",
            "a ",
            "123",
        ];
        for word in words {
            let text = to_yaml(&json!({ "key": word })).unwrap();
            let value = text.strip_prefix("key: ").unwrap().trim_end();
            assert!(value.starts_with(['"', '\'']), "{word:?} became {text:?}");
        }
    }

    #[test]
    fn long_strings_stay_on_one_line() {
        let long = "word ".repeat(500) + "end";
        assert_eq!(to_yaml(&json!({ "key": long })).unwrap().lines().count(), 1);
    }

    #[test]
    fn shape_is_that_of_client_go() {
        let value =
            json!({"b": [{"x": 1, "z": ["-", "p"]}], "a": {}, "c": "", "d": true, "e": "0"});
        assert_eq!(
            to_yaml(&value).unwrap(),
            "a: {}\nb:\n- x: 1\n  z:\n  - '-'\n  - p\nc: \"\"\nd: true\ne: \"0\"\n"
        );
    }

    #[test]
    fn only_plain_scalars_lose_their_underscores() {
        let text = "é: &a 1__0 # 1_\nb: [*a, 1_0.5 , '1_', \"1_\", !!str 1_, 1_a, 1_ 2_, oN]\nc: |\n  1_\n---\nd: 0x1F_";
        let first = json!({
            "é": 10,
            "b": [10, 10.5, "1_", "1_", "1_", "1_a", "1_ 2_", "oN"],
            "c": "1_\n",
        });
        let read = documents(text, bounded()).unwrap();
        assert_eq!(read, [first, json!({"d": 31})]);
        assert!(documents("a: [1_, 'b", bounded()).is_err());
    }

    proptest! {
        #[test]
        fn every_string_comes_back(key in ".*", text in "(?s).*") {
            let value = json!({ key: [text.clone(), {"nested": text}] });
            for written in [to_yaml(&value), to_block_yaml(&value)] {
                let back: Value = serde_saphyr::from_str(&written.unwrap()).unwrap();
                prop_assert_eq!(&back, &value);
            }
        }
    }
}
