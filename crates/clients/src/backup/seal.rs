//! Encryption with age.

use std::io::{Cursor, Read, Write};
use std::sync::Arc;

use age::stream::StreamWriter;
use age::{DecryptError, Decryptor, Encryptor, Identity, Recipient, pq, x25519};
use zeroize::Zeroizing;

use super::Error;

/// Room for the header of a file with 16 post-quantum recipients. age would read an endless one into memory.
const HEADER_BYTES: u64 = 48 << 10;

/// Private keys of age.
#[derive(Clone)]
pub struct Identities(Vec<Arc<dyn Identity + Send + Sync>>);

impl Identities {
    /// Reads a file as `age-keygen` writes it. Ignores comments, and identities of other types.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let parse = |line: &str| -> Option<Arc<dyn Identity + Send + Sync>> {
            match line.parse::<x25519::Identity>() {
                Ok(classic) => Some(Arc::new(classic)),
                Err(_) => Some(Arc::new(line.parse::<pq::Identity>().ok()?)),
            }
        };
        let all: Vec<_> = text
            .lines()
            .map(str::trim)
            .filter_map(parse)
            .take(64)
            .collect();
        if all.is_empty() {
            return Err(Error::NoIdentity);
        }
        Ok(Self(all))
    }

    /// Decrypts while it is read. Reading fails at the first part that is altered, or at the end of a truncated file.
    pub(super) fn open<R: Read>(&self, mut sealed: R) -> Result<impl Read + use<R>, Error> {
        let mut head = Vec::new();
        let read = sealed.by_ref().take(HEADER_BYTES).read_to_end(&mut head);
        if read.is_err() || Decryptor::new_buffered(&head[..]).is_err() {
            return Err(Error::NotSealed);
        }
        let identities = self.0.iter().map(|one| &**one as &dyn Identity);
        let opened = Decryptor::new(Cursor::new(head).chain(sealed));
        let opened = opened.and_then(|opened| opened.decrypt(identities));
        opened.map_err(|error| match error {
            DecryptError::NoMatchingKeys => Error::WrongIdentity,
            _ => Error::NotSealed,
        })
    }
}

#[expect(
    deprecated,
    reason = "the age of most distributions knows no other keys"
)]
fn recipient(text: &str) -> Option<Box<dyn Recipient>> {
    match text.parse::<x25519::Recipient>() {
        Ok(classic) => Some(Box::new(classic)),
        Err(_) => Some(Box::new(text.parse::<pq::Recipient>().ok()?)),
    }
}

/// Encrypts what is written to the result, which has to be finished.
pub(super) fn sealing<W: Write>(out: W, recipients: &[String]) -> Result<StreamWriter<W>, Error> {
    let parse = |(index, text): (usize, &String)| {
        recipient(text).ok_or_else(|| {
            Error::Setup(format!(
                "recipients[{index}] is no public key of age, or has a typing error; copy it from age-keygen -y FILE"
            ))
        })
    };
    let parsed = recipients.iter().enumerate().map(parse);
    let parsed = parsed.collect::<Result<Vec<_>, _>>()?;
    let encryptor = Encryptor::with_recipients(parsed.iter().map(|one| &**one));
    let encryptor = encryptor.map_err(|error| Error::Setup(format!("recipients: {error}")))?;
    Ok(encryptor.wrap_output(out)?)
}

/// Encrypts something small.
pub fn seal(plain: &[u8], recipients: &[String]) -> Result<Vec<u8>, Error> {
    let mut writer = sealing(Vec::new(), recipients)?;
    writer.write_all(plain)?;
    Ok(writer.finish()?)
}

/// Decrypts something small.
pub fn unseal(sealed: &[u8], identities: &Identities) -> Result<Zeroizing<Vec<u8>>, Error> {
    let mut plain = Zeroizing::new(Vec::with_capacity(sealed.len()));
    let read = identities.open(sealed)?.read_to_end(&mut plain);
    read.map(|_| plain).map_err(|_| Error::NotSealed)
}
