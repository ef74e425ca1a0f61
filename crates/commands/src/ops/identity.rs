//! The user's identity of age, which opens `keys.age` and backups.
#![expect(
    deprecated,
    reason = "the age of Debian and Ubuntu cannot open files for post-quantum keys"
)]

use std::ffi::OsStr;
use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use age::x25519::Identity;
use clap::builder::{TypedValueParser, ValueParserFactory};
use clap::error::ErrorKind;
use clap::{Arg, Command};
use seedbed_clients::backup::{Identities, new_identity};
use seedbed_core::bounds::Bound;
use zeroize::Zeroizing;

use super::files::{private_folder, write_file};
use super::{Result, input};
use crate::context::Context;

/// A classic public key of age.
#[derive(Clone, Debug)]
pub(crate) struct Recipient(age::x25519::Recipient);

impl FromStr for Recipient {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().map(Self).map_err(|_| {
            "is no classic public key of age, which is age1 and 58 more characters; keys of SSH and of plugins do not work. \
             age-keygen -y FILE prints that of an identity"
        })
    }
}

impl fmt::Display for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// clap's own parser would repeat a wrong value, which may be the identity.
#[derive(Clone)]
pub(crate) struct RecipientParser;

impl TypedValueParser for RecipientParser {
    type Value = Recipient;

    fn parse_ref(
        &self,
        _: &Command,
        _: Option<&Arg>,
        text: &OsStr,
    ) -> Result<Recipient, clap::Error> {
        let wrong =
            |why| clap::Error::raw(ErrorKind::ValueValidation, format!("--recipient {why}\n"));
        text.to_string_lossy().parse().map_err(wrong)
    }
}

impl ValueParserFactory for Recipient {
    type Parser = RecipientParser;

    fn value_parser() -> RecipientParser {
        RecipientParser
    }
}

/// The file with the user's own identity.
fn own_file(context: &Context) -> Result<PathBuf> {
    let config = (context.config_directory.as_ref())
        .ok_or("there is no home directory with an identity; give --recipient or --identity")?;
    Ok(config.join("seedbed/identity.txt"))
}

/// The public key of the user's own identity, if there is one.
pub(crate) fn existing(context: &Context) -> Result<Option<Recipient>> {
    let Some(path) = own_file(context).ok().filter(|path| path.exists()) else {
        return Ok(None);
    };
    let text = text(&path)?;
    let identity = text
        .lines()
        .find_map(|line| line.trim().parse::<Identity>().ok());
    let unusable = || {
        format!(
            "{} has no classic identity of age; give --recipient",
            path.display()
        )
    };
    Ok(Some(Recipient(identity.ok_or_else(unusable)?.to_public())))
}

/// The same, but makes the identity if it is missing.
pub(crate) fn own(context: &Context) -> Result<Recipient> {
    if let Some(recipient) = existing(context)? {
        return Ok(recipient);
    }
    let path = own_file(context)?;
    let text = new_identity();
    private_folder(&path.with_file_name(""))?;
    write_file(&path, 0o600, text.as_bytes())?;
    context.say(
        "seedbed",
        &format!(
            "{} is new, and decrypts the cluster's keys and backups; back it up",
            path.display()
        ),
    );
    Ok(Identities::parse(&text)?.recipient().parse()?)
}

/// The `given` recipients, or else the user's own.
pub(crate) fn or_own(context: &Context, given: Vec<Recipient>) -> Result<Vec<Recipient>> {
    Ok(if given.is_empty() {
        vec![own(context)?]
    } else {
        given
    })
}

/// Reads a file of `age-keygen` or `ssh-keygen`, or else the user's own. `-` is standard input.
pub(crate) fn read(context: &Context, given: Option<&Path>) -> Result<Identities> {
    let text = match given {
        Some(path) => text(path)?,
        None => text(&own_file(context)?)
            .map_err(|error| format!("{error}; put it back, or give --identity"))?,
    };
    Ok(Identities::parse(&text)?)
}

/// The text of such a file, if it has an identity.
pub(crate) fn text(path: &Path) -> Result<Zeroizing<String>> {
    // Somebody may give the identity in place of its file.
    let name = Some(input::name(path))
        .filter(|name| !name.contains("AGE-SECRET-KEY-") && !name.contains("PRIVATE KEY-----"));
    let name = name.ok_or("give the name of a file with the identity, not the identity itself")?;
    let text = input::read(path, Bound::ManifestBytes);
    let text = Zeroizing::new(text.map_err(|error| format!("{name} cannot be read: {error}"))?);
    let text = Zeroizing::new(String::from_utf8_lossy(&text).into_owned());
    if text.starts_with("age-encryption.org/") || text.contains("BEGIN AGE ENCRYPTED FILE") {
        return Err(format!(
            "{name} is encrypted with a passphrase; give it as --identity <(age -d {})",
            super::argument(path)
        )
        .into());
    }
    Identities::parse(&text).map_err(|error| format!("{name}: {error}"))?;
    Ok(text)
}
