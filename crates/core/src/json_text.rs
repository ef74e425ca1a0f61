//! Parses large types, such as objects, from bytes and values by way of a string.
//!
//! serde compiles the code of a type, and of every type in it, once for each kind of input. kube needs the code for strings anyway.

use serde::de::{DeserializeOwned, Error as _};
use serde_json::{Error, Result, Value};

/// Like [`serde_json::from_slice`].
pub fn from_slice<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    serde_json::from_str(text(bytes)?)
}

/// Like [`serde_json::from_value`], but an error has a column that means nothing to people.
pub fn from_value<T: DeserializeOwned>(value: &Value) -> Result<T> {
    serde_json::from_str(&value.to_string())
}

fn text(bytes: &[u8]) -> Result<&str> {
    str::from_utf8(bytes).map_err(|error| {
        // The parser's own error has the line.
        let located = serde_json::from_slice::<Value>(bytes).err();
        located.unwrap_or_else(|| Error::custom(error))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_byte_is_refused_with_its_line() {
        for bytes in [&b"[\n\"\xff\"]"[..], b"[]\n\xff"] {
            assert_eq!(from_slice::<Vec<String>>(bytes).unwrap_err().line(), 2);
        }
    }
}
