//! The CAs and keys of a manifest: those that it has, and those that only a controller in the seed could make of it.

use kube::ResourceExt;
use seedbed_core::crd::Certificates;
use seedbed_core::objects::provided;
use seedbed_core::pki::Ca;
use seedbed_core::pki::secret_names::PkiSecret;
use serde_json::Value;

use super::{Manifest, text};

/// The name of the Secret that a skipped document stands for: one that SOPS has encrypted, an ExternalSecret, a SealedSecret, or
/// a Certificate of cert-manager.
pub(super) fn promised_secret(document: &Value) -> Option<String> {
    let is_secret = text(document, "/kind").ends_with("Secret");
    let named = [
        "/spec/target/name",
        "/spec/secretName",
        "/spec/destination/name",
    ]
    .into_iter();
    let places = named.chain(is_secret.then_some("/metadata/name"));
    places
        .map(|place| text(document, place))
        .find(|name| !name.is_empty())
}

impl Manifest {
    /// For each object that has keys: its name, its `spec.certificates`, and the Secrets that the user may provide.
    fn key_holders(&self) -> impl Iterator<Item = (String, Option<&Certificates>, Vec<PkiSecret>)> {
        let control_planes = self.control_planes.iter().map(|object| {
            let usable = PkiSecret::adoptable(&object.spec);
            (object.name_any(), object.spec.certificates.as_ref(), usable)
        });
        let etcd_clusters = self.etcd_clusters.iter().map(|object| {
            let usable = vec![PkiSecret::Ca(Ca::Etcd)];
            (object.name_any(), object.spec.certificates.as_ref(), usable)
        });
        control_planes.chain(etcd_clusters)
    }

    /// The names of the Secrets that Seedbed uses as CAs and keys, if they exist.
    pub(crate) fn adoptable_secrets(&self) -> impl Iterator<Item = String> {
        self.key_holders().flat_map(|(owner, _, usable)| {
            usable.into_iter().map(move |secret| secret.name(&owner))
        })
    }

    /// Why no keys may be made for these objects. `is_stored` knows the Secrets that exist outside the files.
    pub(crate) fn awaited_keys(&self, is_stored: impl Fn(&str) -> bool) -> Vec<String> {
        let exists = |name: &str| self.secrets.contains_key(name) || is_stored(name);
        let promised = self.adoptable_secrets().filter(|name| !exists(name)).filter_map(|name| {
            let source = self.promised_secrets.get(&name)?;
            Some(format!(
                "{source} cannot be read here, and a new CA or key would take the place of Secret {name} for good; give that Secret in \
                 plain text with another -f, as sops -d prints it"
            ))
        });
        let is_named = |name: &str| exists(name) || self.promised_secrets.contains_key(name);
        let listed = self
            .key_holders()
            .flat_map(|(owner, certificates, usable)| {
                provided::missing(&owner, certificates, &usable, is_named)
            });
        promised
            .chain(listed.map(|problem| problem.to_string()))
            .collect()
    }
}
