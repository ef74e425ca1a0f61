//! Encryption with age.
#![expect(
    deprecated,
    reason = "the age of most distributions knows no post-quantum keys, and SSH has none"
)]

use std::io::{Cursor, Read, Write};
use std::sync::Arc;

use age::secrecy::ExposeSecret;
use age::stream::StreamWriter;
use age::{DecryptError, Decryptor, Encryptor, Identity, Recipient, pq, ssh, x25519};
use zeroize::Zeroizing;

use super::Error;

/// Room for the header of a file with 16 post-quantum recipients. age would read an endless one into memory.
const HEADER_BYTES: u64 = 48 << 10;

/// Private keys of age, or one of SSH.
#[derive(Clone)]
pub struct Identities {
    keys: Vec<Arc<dyn Identity + Send + Sync>>,
    /// The public half of the first one.
    recipient: String,
}

/// The text of a new identity.
pub fn new_identity() -> Zeroizing<String> {
    let identity = x25519::Identity::generate().to_string();
    Zeroizing::new(format!("{}\n", identity.expose_secret()))
}

impl Identities {
    /// Reads a file as `age-keygen` or `ssh-keygen` writes it. Ignores comments, and identities of other types.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let lines = text.trim_start_matches('\u{feff}').trim().lines();
        let lines = Vec::from_iter(lines.map(str::trim));
        if lines
            .first()
            .is_some_and(|line| line.ends_with("PRIVATE KEY-----"))
        {
            return Self::of_ssh(&Zeroizing::new(lines.join("\n") + "\n"));
        }
        let parsed = lines.into_iter().filter_map(Self::of_line).take(64);
        let all = parsed.reduce(|mut all, next| {
            all.keys.extend(next.keys);
            all
        });
        all.ok_or(Error::NoIdentity)
    }

    fn of_line(line: &str) -> Option<Self> {
        if let Ok(classic) = line.parse::<x25519::Identity>() {
            return Some(Self::one(classic.to_public().to_string(), classic));
        }
        let hybrid = line.parse::<pq::Identity>().ok()?;
        Some(Self::one(hybrid.to_public().to_string(), hybrid))
    }

    fn of_ssh(pem: &str) -> Result<Self, Error> {
        let key = ssh::Identity::from_buffer(pem.as_bytes(), None);
        let key = key.map_err(|_| Error::UnsupportedSshKey)?;
        if matches!(key, ssh::Identity::Encrypted(_)) {
            return Err(Error::LockedSshKey);
        }
        let public = ssh::Recipient::try_from(key.clone()).map_err(|_| Error::UnsupportedSshKey)?;
        Ok(Self::one(public.to_string(), key))
    }

    fn one(recipient: String, key: impl Identity + Send + Sync + 'static) -> Self {
        let keys = vec![Arc::new(key) as _];
        Self { keys, recipient }
    }

    /// The public key for which the first of them decrypts.
    pub fn recipient(&self) -> &str {
        &self.recipient
    }

    /// Decrypts while it is read. Reading fails at the first part that is altered, or at the end of a truncated file.
    pub(super) fn open<R: Read>(&self, mut sealed: R) -> Result<impl Read + use<R>, Error> {
        let mut head = Vec::new();
        let read = sealed.by_ref().take(HEADER_BYTES).read_to_end(&mut head);
        if read.is_err() || Decryptor::new_buffered(&head[..]).is_err() {
            return Err(Error::NotSealed);
        }
        let identities = self.keys.iter().map(|one| &**one as &dyn Identity);
        let opened = Decryptor::new(Cursor::new(head).chain(sealed));
        let opened = opened.and_then(|opened| opened.decrypt(identities));
        opened.map_err(|error| match error {
            DecryptError::NoMatchingKeys => Error::WrongIdentity,
            _ => Error::NotSealed,
        })
    }
}

/// Whether a text is a public key of SSH, or a classic one of age. age cannot mix those with post-quantum keys.
pub fn is_classic_recipient(text: &str) -> bool {
    classic_recipient(text).is_some()
}

fn classic_recipient(text: &str) -> Option<Box<dyn Recipient>> {
    match text.parse::<x25519::Recipient>() {
        Ok(key) => Some(Box::new(key)),
        Err(_) => Some(Box::new(text.parse::<ssh::Recipient>().ok()?)),
    }
}

fn recipient(text: &str) -> Option<Box<dyn Recipient>> {
    classic_recipient(text).or_else(|| Some(Box::new(text.parse::<pq::Recipient>().ok()?)))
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

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// The private and the public file of `ssh-keygen`.
    fn ssh_key(kind: &str, passphrase: &str) -> [String; 2] {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("key");
        let mut command = Command::new("ssh-keygen");
        command.args(["-q", "-t", kind, "-N", passphrase, "-C", "", "-f"]);
        assert!(command.arg(&path).status().unwrap().success());
        [path.clone(), path.with_extension("pub")]
            .map(|file| std::fs::read_to_string(file).unwrap())
    }

    #[test]
    fn an_ssh_key_opens_what_was_sealed_for_it_however_it_was_saved() {
        let other = Identities::parse(&new_identity()).unwrap();
        for kind in ["ed25519", "rsa"] {
            let [private, public] = ssh_key(kind, "");
            let recipients = [other.recipient(), public.trim()].map(str::to_owned);
            let sealed = seal(b"keys", &recipients).unwrap();
            let windows = format!("\u{feff}{}", private.replace('\n', "\r\n"));
            for text in [&private, private.trim_end(), &windows] {
                let identities = Identities::parse(text).unwrap();
                assert_eq!(identities.recipient(), public.trim());
                assert_eq!(*unseal(&sealed, &identities).unwrap(), b"keys");
            }
            assert_eq!(*unseal(&sealed, &other).unwrap(), b"keys");
        }
    }

    #[test]
    fn an_ssh_key_that_opens_nothing_is_refused_with_the_cause() {
        let refusal = |kind, passphrase| Identities::parse(&ssh_key(kind, passphrase)[0]).err();
        assert!(matches!(
            refusal("ecdsa", ""),
            Some(Error::UnsupportedSshKey)
        ));
        assert!(matches!(
            refusal("ed25519", "secret"),
            Some(Error::LockedSshKey)
        ));
    }
}
