//! Secret `kubeadm-certs`, from which `kubeadm join --control-plane` takes the CAs, as `kubeadm init phase upload-certs`
//! makes it (kubeadm `phases/copycerts`, `util/crypto`).

use std::collections::BTreeMap;

use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, RandomizedNonceKey};
use aws_lc_rs::rand::fill;
use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::{Api, Client};
use seedbed_core::domain::hex;
use seedbed_core::tokens::format::{KUBEADM_GROUP, NAMESPACE, Purpose, secret};
use seedbed_core::tokens::issue::{NoRandom, issue};
use zeroize::Zeroizing;

use super::apply::{ApplyProblem, apply};
use super::client::{CALL_DEADLINE, post_params};
use super::rbac;
use super::tokens::put_token;
use crate::kube_ext::call::{CallError, within};
use crate::kube_ext::owner::controller_reference;

/// The key that encrypts the files: `--certificate-key` of `kubeadm join`.
pub struct CertificateKey(Zeroizing<[u8; 32]>);

/// Why the files are not in the workload cluster. Never holds any of them.
#[derive(Debug, thiserror::Error)]
pub enum UploadError {
    /// There are no random numbers for the encryption.
    #[error(transparent)]
    Random(#[from] NoRandom),
    /// A Secret could not be written.
    #[error("cannot write Secret kube-system/{0}: {1}")]
    Secret(String, #[source] CallError),
    /// The rights to read the Secret could not be written.
    #[error("cannot write {}: {}", .0.object, .0.message)]
    Access(ApplyProblem),
}

impl CertificateKey {
    /// Creates a random key.
    pub fn issue() -> Result<Self, NoRandom> {
        let mut key = Zeroizing::new([0_u8; 32]);
        fill(&mut *key).map_err(|_| NoRandom)?;
        Ok(Self(key))
    }

    /// The key in hexadecimal, as kubeadm takes it.
    pub fn reveal(&self) -> Zeroizing<String> {
        Zeroizing::new(hex(self.0.as_slice()))
    }

    /// Returns the random nonce, the ciphertext and its tag. An empty file stays empty, and kubeadm does not write it then.
    fn encrypt(&self, file: &[u8]) -> Result<Vec<u8>, NoRandom> {
        if file.is_empty() {
            return Ok(Vec::new());
        }
        let key = RandomizedNonceKey::new(&AES_256_GCM, self.0.as_slice());
        let key = key.map_err(|_| NoRandom)?;
        let mut text = file.to_vec();
        let nonce = key.seal_in_place_append_tag(Aad::empty(), &mut text);
        let nonce = nonce.map_err(|_| NoRandom)?;
        let nonce: &[u8; NONCE_LEN] = nonce.as_ref();
        Ok([nonce.as_slice(), text.as_slice()].concat())
    }
}

/// Stores files in the Secret, by kubeadm's names for them, and replaces earlier ones. The Secret belongs to a token that
/// nobody can use. When that `expires`, the controller manager deletes both.
pub async fn upload_certs(
    client: &Client,
    files: &BTreeMap<&str, Vec<u8>>,
    key: &CertificateKey,
    expires: Timestamp,
) -> Result<(), UploadError> {
    let encrypted = files.iter().map(|(name, file)| {
        let file = key.encrypt(file)?;
        Ok::<_, NoRandom>(((*name).to_owned(), ByteString(file)))
    });
    let encrypted = encrypted.collect::<Result<BTreeMap<_, _>, _>>()?;
    let failed = |name: &str| {
        let name = name.to_owned();
        move |error| UploadError::Secret(name, error)
    };
    let token = lifetime(expires)?;
    let token = put_token(client, &token, false).await;
    let token = token.map_err(failed("bootstrap-token-*"))?;
    let certs = Secret {
        metadata: ObjectMeta {
            name: Some(rbac::CERTS.to_owned()),
            namespace: Some(NAMESPACE.to_owned()),
            owner_references: Some(controller_reference(&token).into_iter().collect()),
            ..ObjectMeta::default()
        },
        data: Some(encrypted),
        ..Secret::default()
    };
    create_or_replace(client, &certs)
        .await
        .map_err(failed(rbac::CERTS))?;
    let applied = apply(client, &rbac::certs_readers()).await;
    let problem = applied.problems.into_iter().next();
    problem.map_or(Ok(()), |problem| Err(UploadError::Access(problem)))
}

/// The token that gives the Secret its lifetime. It authenticates nobody and signs nothing.
fn lifetime(expires: Timestamp) -> Result<Secret, NoRandom> {
    let purpose = Purpose {
        description: "Proxy for managing TTL for the kubeadm-certs secret",
        group: KUBEADM_GROUP,
        signing: false,
    };
    let mut token = secret(&issue()?, expires, purpose);
    let is_use = |key: &str| key.starts_with("usage-") || key == "auth-extra-groups";
    if let Some(data) = &mut token.data {
        data.retain(|key, _| !is_use(key));
    }
    Ok(token)
}

async fn create_or_replace(client: &Client, certs: &Secret) -> Result<(), CallError> {
    let api: Api<Secret> = Api::namespaced(client.clone(), NAMESPACE);
    let params = post_params();
    match within(CALL_DEADLINE, api.create(&params, certs)).await {
        Err(CallError::Api(error)) if is_there(&error) => {
            let replaced = within(CALL_DEADLINE, api.replace(rbac::CERTS, &params, certs));
            replaced.await.map(drop)
        }
        created => created.map(drop),
    }
}

fn is_there(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if status.is_already_exists())
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::aead::{LessSafeKey, Nonce, UnboundKey};

    use super::*;

    #[test]
    fn files_are_encrypted_as_kubeadm_decrypts_them() {
        let key = CertificateKey::issue().unwrap();
        assert_eq!(key.reveal().len(), 64);
        let sealed = key.encrypt(b"a key").unwrap();
        assert_ne!(sealed, key.encrypt(b"a key").unwrap());
        let (nonce, text) = sealed.split_at(NONCE_LEN);
        let mut text = text.to_vec();
        let open = LessSafeKey::new(UnboundKey::new(&AES_256_GCM, key.0.as_slice()).unwrap());
        let nonce = Nonce::try_assume_unique_for_key(nonce).unwrap();
        let opened = open.open_in_place(nonce, Aad::empty(), &mut text).unwrap();
        assert_eq!(opened, b"a key");
        assert!(key.encrypt(b"").unwrap().is_empty());
    }

    #[test]
    fn the_token_that_ends_the_secret_lets_nobody_in() {
        let data = lifetime(Timestamp::UNIX_EPOCH).unwrap().data.unwrap();
        let keys: Vec<&str> = data.keys().map(String::as_str).collect();
        assert_eq!(
            keys,
            ["description", "expiration", "token-id", "token-secret"]
        );
    }
}
