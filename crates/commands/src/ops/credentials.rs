//! Finds keys and tokens in a text by their form. Pure.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::Regex;

/// Private keys, bootstrap tokens, JSON web tokens, identities of age, bearer tokens, and a URL's user and query.
const CREDENTIALS: &str = r#"(?x)
    -----BEGIN\ [A-Z0-9\ ]*PRIVATE\ KEY-----(?s:.*?)(?:-----END\ [A-Z0-9\ ]*-----|$)
  | (?-u:\b)[a-z0-9]{6}\.[a-z0-9]{16}(?-u:\b)
  | eyJ[A-Za-z0-9_-]{8,}\.[A-Za-z0-9_.-]+
  | AGE-SECRET-KEY-[A-Z0-9-]+
  | (?<before>Bearer\ )[A-Za-z0-9._~+/=-]{8,}
  | (?<scheme>://)[^/\ \n"]+(?<at>@)
  | (?<url>://[^\ \n"?@]+\?)[^\ \n"]+
"#;

pub(crate) fn replaced<'a>(text: &'a str, mask: &str) -> Cow<'a, str> {
    static FORMS: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(CREDENTIALS).expect("the pattern is constant"));
    FORMS.replace_all(text, format!("${{before}}${{scheme}}${{url}}{mask}${{at}}"))
}
