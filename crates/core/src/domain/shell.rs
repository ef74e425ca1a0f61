//! Quoting for shells.

/// Quotes any text as a single word.
pub fn shell_word(text: &str) -> String {
    format!("'{}'", text.replace('\'', "'\\''"))
}

/// `ssh` takes a port only in a URL. An address with several colons has none.
pub fn ssh_destination(destination: &str) -> String {
    match destination.split_once(':') {
        Some((_, port)) if port.parse::<u16>().is_ok() => format!("ssh://{destination}"),
        _ => destination.to_owned(),
    }
}
