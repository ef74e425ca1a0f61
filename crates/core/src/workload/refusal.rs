//! Why an API server refuses writes.

use crate::crd::FailingWebhook;
use crate::domain::untrusted;

pub enum Refusal {
    /// etcd's alarm NOSPACE.
    Full,
    /// etcd's alarm CORRUPT.
    Corrupt,
    /// An admission webhook gives no answer.
    Webhook(FailingWebhook),
    /// A webhook or a policy says no.
    Denied,
}

impl Refusal {
    /// The API server has no reasons for these, only its messages and those of etcd.
    pub fn from_message(message: &str) -> Option<Self> {
        Some(match message.split_once("failed calling webhook \"") {
            Some((_, rest)) => Self::Webhook(FailingWebhook {
                name: untrusted(rest.split('"').next()?, 253),
                ..FailingWebhook::default()
            }),
            None if message.contains("denied the request")
                || message.contains("denied request") =>
            {
                Self::Denied
            }
            None if message.contains("database space exceeded") => Self::Full,
            None if message.contains("etcdserver: corrupt cluster") => Self::Corrupt,
            None => return None,
        })
    }
}
