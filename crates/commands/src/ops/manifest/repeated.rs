//! Finds a key that stands twice in a mapping. Parsers keep the later value, so the earlier one would be lost unnoticed. Pure.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use serde_saphyr::granit_parser::{Event, Options, Parser};

/// A key with two different values.
pub(super) struct Repeated {
    pub key: String,
    pub lines: [usize; 2],
}

#[derive(Default)]
struct Node {
    /// Equal for equal values, whatever their style. An alias is never expanded.
    hash: u64,
    /// That of a scalar.
    text: String,
    /// The first in this node or below it.
    repeated: Option<Repeated>,
}

struct Walk<I> {
    /// Each with its line.
    events: I,
    anchors: BTreeMap<usize, u64>,
    found: Option<Repeated>,
}

/// The first in an object that commands read. Others, such as a chart's, stay as lenient as with kubectl. `text` has been
/// parsed before, which limits its depth.
pub(super) fn first(text: &str) -> Option<Repeated> {
    let mut options = Options::default();
    options.set_emit_comments(false);
    let text = text.replace('\u{feff}', "");
    let events = Parser::new_from_str_with_options(&text, options).map_while(Result::ok);
    let mut walk = Walk {
        events: events.map(|(event, span)| (event, span.start.line())),
        anchors: BTreeMap::new(),
        found: None,
    };
    while walk.node().is_some() {}
    walk.found
}

impl<'a, I: Iterator<Item = (Event<'a>, usize)>> Walk<I> {
    /// The next node, and its line. `None`: a list, a mapping or the text has ended.
    fn node(&mut self) -> Option<(Node, usize)> {
        loop {
            let (event, line) = self.events.next()?;
            let (node, anchor) = match event {
                Event::Scalar(text, _, anchor, _) => (Node::of(&text, text.to_string()), anchor),
                Event::Alias(anchor) => {
                    let hash = self.anchors.get(&anchor).copied().unwrap_or_default();
                    return Some((
                        Node {
                            hash,
                            ..Node::default()
                        },
                        line,
                    ));
                }
                Event::SequenceStart(_, anchor, _) => (self.list(), anchor),
                Event::MappingStart(_, anchor, _) => (self.mapping(), anchor),
                Event::SequenceEnd | Event::MappingEnd => return None,
                _ => continue,
            };
            self.anchors.insert(anchor, node.hash);
            return Some((node, line));
        }
    }

    fn list(&mut self) -> Node {
        let (mut items, mut repeated) = (Vec::new(), None);
        while let Some((item, _)) = self.node() {
            items.push(item.hash);
            repeated = repeated.or(item.repeated);
        }
        Node {
            repeated,
            ..Node::of(&("list", items), String::new())
        }
    }

    fn mapping(&mut self) -> Node {
        let (mut values, mut lines) = (BTreeMap::new(), BTreeMap::new());
        let (mut repeated, mut is_read) = (None, false);
        while let Some((key, line)) = self.node() {
            let (value, _) = self.node().unwrap_or_default();
            // Without `---` between two objects, the kind of either counts.
            is_read |= match &*key.text {
                "apiVersion" => value.text == super::API_VERSION,
                "kind" => matches!(value.text.trim_end_matches("List"), "Secret" | "ConfigMap"),
                _ => false,
            };
            let lines = [*lines.entry(key.hash).or_insert(line), line];
            let earlier = values.insert(key.hash, value.hash);
            let differs = earlier.is_some_and(|hash| hash != value.hash) && key.text != "<<";
            let own = differs.then_some(Repeated {
                key: key.text,
                lines,
            });
            repeated = repeated.or(own).or(value.repeated);
        }
        if is_read && self.found.is_none() {
            self.found = repeated.take();
        }
        Node {
            repeated,
            ..Node::of(&("mapping", values), String::new())
        }
    }
}

impl Node {
    fn of(value: &impl Hash, text: String) -> Self {
        let mut hasher = DefaultHasher::new();
        value.hash(&mut hasher);
        Self {
            hash: hasher.finish(),
            text,
            repeated: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_key_that_loses_a_value_is_found() {
        let found = |rest: &str| {
            let text = format!("# a\napiVersion: seedbed.dev/v1alpha1\n{rest}");
            first(&text).map(|found| format!("{} {:?}", found.key, found.lines))
        };
        for (rest, expected) in [
            ("a: {b: 1}\nc: 2\na: {d: 1}", "a [3, 5]"),
            ("all:\n- name: a\n  port: 1\n  'name': b", "name [4, 6]"),
            ("a: &x 1\nb: &y 2\nc: *x\nc: *y", "c [5, 6]"),
            ("kind: NodePool\napiVersion: apps/v1", "apiVersion [2, 4]"),
            (
                "---\nkind: List\nitems:\n- data: {k: a, k: b}\n  kind: Secret",
                "k [6, 6]",
            ),
        ] {
            assert_eq!(found(rest).as_deref(), Some(expected), "{rest}");
        }
        for rest in [
            "a: {b: x, c: [2]}\na:\n  c:\n  - 2\n  b: 'x'",
            "a: &x [1]\na: *x",
            "a: &x {b: 1}\nc: &y {d: 1}\ne: {<<: *x, <<: *y, b: 2}",
            "all: [{name: a}, {name: b}]",
            "addon: |\n  a: 1\n  a: 2",
            "---\nkind: Deployment\nlabels: {a: b, a: c}\nref: {kind: Secret}",
        ] {
            assert_eq!(found(rest), None, "{rest}");
        }
    }
}
