//! Reads files for commands, or standard input for `-`.

use std::io::{self, Read};
use std::path::Path;

use seedbed_core::bounds::Bound;
use serde::de::IgnoredAny;

/// What to call the file in a message.
pub(crate) fn name(path: &Path) -> String {
    match path.to_string_lossy() {
        path if path == "-" => "standard input".to_owned(),
        path => path.into_owned(),
    }
}

/// Reads at most one byte more than `limit` allows, so that the caller notices when there is too much.
pub(crate) fn read(path: &Path, limit: Bound) -> io::Result<Vec<u8>> {
    let most = u64::try_from(limit.limit() + 1).unwrap_or(u64::MAX);
    let mut input = Vec::new();
    if path == Path::new("-") {
        io::stdin().take(most).read_to_end(&mut input)?;
    } else {
        std::fs::File::open(path)?
            .take(most)
            .read_to_end(&mut input)?;
    }
    Ok(input)
}

/// Decodes a file as kubectl does: UTF-16 if a byte order mark says so, as with PowerShell, and otherwise UTF-8. JSON
/// objects in a row, as `jq` prints them, become documents of YAML.
pub(crate) fn text(bytes: Vec<u8>) -> Option<String> {
    let text = decoded(bytes)?;
    Some(separate_json(&text).unwrap_or(text))
}

fn decoded(bytes: Vec<u8>) -> Option<String> {
    let unit = match bytes[..] {
        [0xff, 0xfe, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] => u16::from_be_bytes,
        _ => return String::from_utf8(bytes).ok(),
    };
    let (pairs, []) = bytes[2..].as_chunks() else {
        return None;
    };
    let decoded = char::decode_utf16(pairs.iter().copied().map(unit));
    decoded.collect::<Result<_, _>>().ok()
}

/// `None`: the text is something else than several JSON objects.
fn separate_json(text: &str) -> Option<String> {
    let text = Some(text.trim_start()).filter(|text| text.starts_with('{'))?;
    let mut objects = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
    let (mut documents, mut done) = (Vec::new(), 0);
    while let Some(object) = objects.next() {
        object.ok()?;
        documents.push(text.get(done..objects.byte_offset())?.trim_start());
        done = objects.byte_offset();
    }
    (documents.len() > 1).then(|| documents.join("\n---\n"))
}
