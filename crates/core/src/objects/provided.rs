//! CAs and keys that a spec says the user provides. Seedbed waits for them, because a cluster keeps its first CA. Pure.

use crate::crd::{Certificates, ProvidedKey};
use crate::domain::{Problem, ProblemReason};
use crate::pki::Ca;
use crate::pki::secret_names::PkiSecret;

/// A problem for each Secret of `certificates.provided` that the object `owner` needs, and that does not exist. `usable` are
/// those that it can use.
pub fn missing(
    owner: &str,
    certificates: Option<&Certificates>,
    usable: &[PkiSecret],
    exists: impl Fn(&str) -> bool,
) -> Vec<Problem> {
    let provided = certificates
        .iter()
        .flat_map(|given| &given.provided)
        .flatten();
    let secrets = provided
        .map(|key| secret(*key))
        .filter(|secret| usable.contains(secret));
    let lacking = secrets
        .map(|secret| secret.name(owner))
        .filter(|name| !exists(name));
    let problem = |name| Problem {
        path: "spec.certificates.provided".to_owned(),
        reason: ProblemReason::MissingInput,
        message: format!(
            "there is no Secret {name} yet; provide it, or remove it from this list to have Seedbed create it"
        ),
    };
    lacking.map(problem).collect()
}

fn secret(key: ProvidedKey) -> PkiSecret {
    match key {
        ProvidedKey::ClusterCa => PkiSecret::Ca(Ca::Cluster),
        ProvidedKey::EtcdCa => PkiSecret::Ca(Ca::Etcd),
        ProvidedKey::FrontProxyCa => PkiSecret::Ca(Ca::FrontProxy),
        ProvidedKey::ServiceAccount => PkiSecret::ServiceAccount,
    }
}
