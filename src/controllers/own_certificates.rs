//! The operator's client certificates for workload clusters, etcd and agents, and the CAs that sign them.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt};
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_core::crd::KeyAlgorithm;
use seedbed_core::domain::NodeName;
use seedbed_core::pki::inventory::{OperatorIdentity, operator_client};
use seedbed_core::pki::state::{self, FoundCa};
use seedbed_core::pki::{Ca, CertSpec, KeyPair, is_valid_at, issue, secret_names};

use super::context::Context;
use super::error::{Error, Stop};

/// Validity of the client certificates that the operator issues without storing them. They are backdated by as much.
const OWN_VALIDITY: Duration = Duration::from_secs(24 * 3600);
/// Age at which they are replaced.
pub const OWN_RENEWAL: Duration = Duration::from_secs(12 * 3600);

impl Context {
    /// Reads a CA of the ControlPlane or EtcdCluster `owner`, in the namespace of `object`.
    pub async fn ca(
        &self,
        object: &impl ResourceExt,
        owner: &str,
        ca: Ca,
    ) -> Result<FoundCa, Error> {
        let name = secret_names::ca(owner, ca);
        let secrets: Api<Secret> = self.api(object);
        let found = get_opt(&secrets, &name).await;
        let found = found.map_err(Error::api("reading a CA"))?;
        Ok(FoundCa::read(&name, found.as_ref()))
    }

    /// The operator's certificate for the API servers of a ControlPlane, in memory only.
    pub async fn workload_identity(&self, uid: &str, ca: &KeyPair) -> Result<Arc<KeyPair>, Error> {
        let kept = self.workloads.identity(uid, &ca.certificate_pem);
        let known = kept.get(self.clock.monotonic(), OWN_RENEWAL);
        if let Some(identity) = known.filter(|own| self.is_valid(&own.certificate_pem)) {
            return Ok(identity);
        }
        let own = self.own_certificate(OperatorIdentity::WorkloadAdmin, ca);
        let own = Arc::new(own.await?);
        kept.put(Arc::clone(&own), self.clock.monotonic());
        Ok(own)
    }

    /// The operator's certificate for one control plane whose CA key is not in the seed, so that somebody else has to sign it.
    /// `object` is in the namespace of the ControlPlane.
    ///
    /// # Errors
    /// What is missing, for people.
    pub async fn signed_pair(
        &self,
        object: &impl ResourceExt,
        control_plane: &str,
        identity: OperatorIdentity,
    ) -> Result<KeyPair, Stop<String>> {
        let name = secret_names::machine_certificates(control_plane, &NodeName::operator());
        let secrets: Api<Secret> = self.api(object);
        let found = get_opt(&secrets, &name).await;
        let found = found.map_err(Error::api("reading the operator's certificates"))?;
        let data = found.and_then(|secret| secret.data).unwrap_or_default();
        state::leaf(&name, &data, identity.leaf()).map_err(|_| {
            let at = secret_names::leaf_certificate(identity.leaf());
            Stop::At(format!(
                "the operator's certificate to be signed, {at} in Secret {name}"
            ))
        })
    }

    /// Whether a certificate is valid by the wall clock, which may have been wrong when the certificate was issued.
    pub fn is_valid(&self, certificate_pem: &str) -> bool {
        is_valid_at(certificate_pem, self.clock.now())
    }

    /// Issues a client certificate to the operator. Callers that keep it replace it after `OWN_RENEWAL`, or as soon
    /// as it is not [valid](Self::is_valid).
    pub async fn own_certificate(
        &self,
        identity: OperatorIdentity,
        ca: &KeyPair,
    ) -> Result<KeyPair, Error> {
        self.client_certificate(operator_client(identity), ca).await
    }

    /// Issues a client certificate for a day. It takes milliseconds.
    pub async fn client_certificate(&self, spec: CertSpec, ca: &KeyPair) -> Result<KeyPair, Error> {
        let (ca, now) = (ca.clone(), self.clock.now());
        // A machine whose clock is slow refuses a certificate that is not valid yet, and would look as if it were down.
        let since = now.checked_sub(OWN_VALIDITY).unwrap_or(now);
        let algorithm = KeyAlgorithm::EcdsaP256;
        // Needs no permit: it would have to wait for users' keys.
        let issued = self
            .load
            .blocking(move || issue::issue_leaf(&spec, &ca, algorithm, 2 * OWN_VALIDITY, since));
        let issued = issued.await??;
        self.metrics.keys_generated(algorithm.as_str(), 1);
        Ok(issued)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use jiff::SignedDuration;
    use seedbed_clients::runtime::clock::Clock;

    use super::*;
    use crate::context::tests::alone;

    /// A CA that was issued 1000 hours ago.
    pub fn old_ca(ca: Ca, clock: &Clock) -> KeyPair {
        let year = Duration::from_secs(365 * 24 * 3600);
        let made = clock.now() - SignedDuration::from_hours(1000);
        issue::issue_ca(ca, KeyAlgorithm::EcdsaP256, year, made).unwrap()
    }

    /// Servers refuse a certificate whose dates come from a wrong clock.
    #[tokio::test]
    async fn own_certificates_are_kept_only_while_they_are_valid() {
        let clock = Clock::manual("2026-06-01T12:00:00Z".parse().unwrap());
        let (context, ca) = (alone(&clock), old_ca(Ca::Cluster, &clock));
        let mut known = context.workload_identity("a", &ca).await.unwrap();
        // Fast, slow, more than a day slow; right, then more than a day fast.
        for (hours, is_kept) in [(1, true), (-7, true), (-30, false), (0, true), (30, false)] {
            clock.set_wall(SignedDuration::from_hours(hours));
            let now = context.workload_identity("a", &ca).await.unwrap();
            assert_eq!(Arc::ptr_eq(&known, &now), is_kept, "{hours} h");
            assert!(context.is_valid(&now.certificate_pem), "{hours} h");
            known = now;
        }
    }

    /// Such a machine serves like any other. Twice a day, after each renewal, it would look as if it were down.
    #[tokio::test]
    async fn a_machine_whose_clock_is_hours_wrong_knows_the_operator() {
        let clock = Clock::manual("2026-06-01T12:00:00Z".parse().unwrap());
        let (context, ca) = (alone(&clock), old_ca(Ca::Agent, &clock));
        let own = context.own_certificate(OperatorIdentity::Agent, &ca);
        let own = own.await.unwrap();
        for hours in [-23, -1, 0, 23] {
            let there = clock.now() + SignedDuration::from_hours(hours);
            assert!(is_valid_at(&own.certificate_pem, there), "{hours} h");
        }
    }
}
