//! A small lexer for tests that read the source.

/// A token of Rust. Comments are left out, except for doc comments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Token {
    /// An identifier, a keyword or a number.
    Word(String),
    /// A string, without its quotes.
    Text(String),
    /// `///` or `//!`.
    Doc,
    Mark(char),
    /// The tokens between a bracket of this kind, `(`, `[` or `{`, and its counterpart.
    Group(char, Vec<Token>),
}

/// All tokens of a file that compiles.
pub fn tokens(source: &str) -> Vec<Token> {
    let mut open = vec![(' ', Vec::new())];
    let mut rest = source;
    while let Some(character) = rest.chars().next() {
        let (token, length) = match character {
            '/' if rest.starts_with("//") => {
                let doc = (rest.starts_with("///") || rest.starts_with("//!"))
                    && !rest.starts_with("////");
                (
                    doc.then_some(Token::Doc),
                    rest.find('\n').unwrap_or(rest.len()),
                )
            }
            '"' => text(rest, None),
            '\'' => quoted(rest),
            '(' | '[' | '{' => {
                open.push((character, Vec::new()));
                (None, 1)
            }
            ')' | ']' | '}' => {
                let (kind, inner) = open.pop().expect("an open bracket");
                (Some(Token::Group(kind, inner)), 1)
            }
            _ if character.is_whitespace() => (None, character.len_utf8()),
            _ if character.is_alphanumeric() || character == '_' => word(rest),
            _ => (Some(Token::Mark(character)), character.len_utf8()),
        };
        open.last_mut().expect("the file").1.extend(token);
        rest = &rest[length..];
    }
    assert_eq!(open.len(), 1, "an open bracket");
    open.remove(0).1
}

/// Reads a string. A raw one has a number of `#` after its last quote, and no escapes.
fn text(rest: &str, hashes: Option<usize>) -> (Option<Token>, usize) {
    let end = format!("\"{}", "#".repeat(hashes.unwrap_or(0)));
    let mut at = 1;
    loop {
        if hashes.is_none() && rest[at..].starts_with('\\') {
            at += 1 + rest[at + 1..].chars().next().map_or(0, char::len_utf8);
        } else if rest[at..].starts_with(&end) {
            return (Some(Token::Text(rest[1..at].to_owned())), at + end.len());
        } else {
            at += rest[at..]
                .chars()
                .next()
                .expect("the end of a string")
                .len_utf8();
        }
    }
}

/// Skips a character or a lifetime.
fn quoted(rest: &str) -> (Option<Token>, usize) {
    let mut characters = rest.char_indices().skip(1);
    let (_, first) = characters.next().expect("a character");
    if first == '\\' {
        let end = rest[3..].find('\'').expect("the end of a character");
        return (None, 3 + end + 1);
    }
    match characters.next() {
        Some((at, '\'')) => (None, at + 1),
        _ => (None, 1),
    }
}

/// Reads a word, or the string that it is a prefix of: `r#"…"#`, `b"…"`.
fn word(rest: &str) -> (Option<Token>, usize) {
    let end = rest.find(|c: char| !c.is_alphanumeric() && c != '_');
    let (word, after) = rest.split_at(end.unwrap_or(rest.len()));
    let hashes = after.len() - after.trim_start_matches('#').len();
    if matches!(word, "r" | "b" | "br" | "c") && after[hashes..].starts_with('"') {
        let raw = word.contains('r');
        let (token, length) = text(&after[hashes..], raw.then_some(hashes));
        return (token, word.len() + hashes + length);
    }
    (Some(Token::Word(word.to_owned())), word.len())
}

#[test]
fn source_is_read_as_the_compiler_does() {
    let source = "/// Doc.\nfn a<'b>(c: char) { // no\n  let _ = ['\\'', '\"', r#\"x\"y\"#, \"\\\"z\", b\"w\"]; }";
    let text = |text: &str| Token::Text(text.to_owned());
    let word = |word: &str| Token::Word(word.to_owned());
    let found = tokens(source);
    assert_eq!(
        found[..4],
        [Token::Doc, word("fn"), word("a"), Token::Mark('<')]
    );
    let Some(Token::Group('{', body)) = found.last() else {
        panic!("{found:?}");
    };
    let Token::Group('[', list) = &body[3] else {
        panic!("{body:?}");
    };
    let texts = list.iter().filter(|token| matches!(token, Token::Text(_)));
    let texts: Vec<&Token> = texts.collect();
    assert_eq!(texts, [&text("x\"y"), &text("\\\"z"), &text("w")]);
    assert_eq!(tokens(r#"r"\""#), [text("\\")]);
}
