//! The content of a cluster Secret of Argo CD.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use k8s_openapi::ByteString;
use serde_json::{Value, json};

use super::issue::{IssueError, issue_user};
use super::policy::is_due;
use super::state::SecretData;
use super::{Certificate, KeyPair};
use crate::crd::KeyAlgorithm;

/// The name in audit logs.
const USER: &str = "seedbed:argocd";

/// What such a Secret has to say.
pub struct ArgoCdCluster<'a> {
    pub name: &'a str,
    pub server: &'a str,
    /// The cluster CA. During a rotation, its certificate is a bundle that begins with the one that signs.
    pub ca: &'a KeyPair,
    pub groups: &'a [String],
    pub algorithm: KeyAlgorithm,
    pub validity: Duration,
}

impl ArgoCdCluster<'_> {
    /// When the credential in `data` expires. `None`: it has to be written again.
    pub fn expiry(&self, data: &SecretData, now: Timestamp) -> Option<Timestamp> {
        let config: Value = serde_json::from_slice(&data.get("config")?.0).ok()?;
        let pem = |key: &str| {
            STANDARD
                .decode(config["tlsClientConfig"][key].as_str()?)
                .ok()
        };
        let ca_pem = self.ca.certificate_pem.as_bytes();
        let (cas, own) = (
            Certificate::bundle(ca_pem)?,
            Certificate::bundle(&pem("certData")?)?,
        );
        let (ca, own) = cas.first().zip(own.first())?;
        let is_current = data.get("server")?.0 == self.server.as_bytes()
            && pem("caData")? == ca_pem
            && pem("keyData").is_some()
            && own.is_signed_by(ca)
            && own.organizations == self.groups
            // No successor could outlast its CA.
            && (!is_due(own, now) || own.not_after >= ca.not_after);
        is_current.then_some(own.not_after)
    }

    /// Writes a new credential into `data`. A name, and settings of the user beside the credential, stay.
    pub fn fill(&self, data: &mut SecretData, now: Timestamp) -> Result<(), IssueError> {
        let own = issue_user(
            (USER, self.groups),
            self.ca,
            self.algorithm,
            self.validity,
            now,
        )?;
        let stored = data
            .get("config")
            .and_then(|config| serde_json::from_slice(&config.0).ok());
        let mut config = stored.filter(Value::is_object).unwrap_or_default();
        config["tlsClientConfig"] = json!({
            "caData": STANDARD.encode(&self.ca.certificate_pem),
            "certData": STANDARD.encode(&own.certificate_pem),
            "keyData": STANDARD.encode(&*own.key_pem),
        });
        let bytes = |text: &str| ByteString(text.as_bytes().to_vec());
        data.entry("name".to_owned()).or_insert(bytes(self.name));
        data.insert("server".to_owned(), bytes(self.server));
        data.insert("config".to_owned(), bytes(&config.to_string()));
        Ok(())
    }
}
