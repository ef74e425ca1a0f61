//! Finds keys and tokens in a text by their form or their name. Pure.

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

/// Whether the name of an argument, a variable or a key suggests that its value is a secret.
pub(crate) fn names_a_secret(name: &str) -> bool {
    let name = name.to_lowercase();
    let words = ["password", "passwd", "secret", "token", "credential", "key"];
    words.iter().any(|word| name.contains(word))
}

/// Where a line begins to give a value whose name suggests a secret. A variable of a pod has its name in the line `before`.
pub(crate) fn start_of_named(before: &str, line: &str) -> Option<usize> {
    static ASSIGNMENT: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#"(?<name>[A-Za-z0-9_.-]+)["']?[ \t]*[:=][ \t]*"#)
            .expect("the pattern is constant")
    });
    let variable = before.trim_start().strip_prefix("- name:");
    ASSIGNMENT.captures_iter(line).find_map(|found| {
        let name = match &found["name"] {
            "value" => variable?,
            // That of a taint, a toleration or a selector.
            "key" => return None,
            name => name,
        };
        let start = found.get_match().end();
        let value = line[start..].trim().trim_matches(['"', '\'']);
        let is_harmless = value.starts_with('/') || ["", "true", "false"].contains(&value);
        (names_a_secret(name) && !is_harmless).then_some(start)
    })
}
