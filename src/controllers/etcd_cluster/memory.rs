//! What the operator remembers of an EtcdCluster between reconciles.

use std::sync::Arc;
use std::time::Duration;

use kube::ResourceExt;
use seedbed_clients::etcd::{EtcdApi, EtcdCredentials};
use seedbed_core::crd::EtcdCluster;
use seedbed_core::objects::etcd_cluster::{controller, owner};
use seedbed_core::pki::inventory::OperatorIdentity;
use seedbed_core::pki::state::FoundCa;
use seedbed_core::pki::{Ca, secret_names};

use super::observed::{BackupRecord, Faults};
use super::plan::rollout::Published;
use super::probe_history::ProbeHistory;
use crate::backups::Chores;
use crate::context::ObjectContext;
use crate::error::Stop;
use crate::kept;
use crate::machines::MachineMemory;
use crate::machines::agents::AgentTrust;
use crate::memory::Expiring;
use crate::own_certificates::OWN_RENEWAL;
use crate::published_spec::Uptake;
use crate::requeue::StatusChange;
use crate::secret_index::Version;
use crate::unchanged::Unchanged;

/// The ledger ConfigMap is read again after this time, because somebody may delete it.
const BACKUP_PERIOD: Duration = Duration::from_secs(60);

#[derive(Default)]
pub struct Memory {
    pub reclaimed: crate::reclaim::Memory,
    /// The ledger ConfigMap as it was last seen or written.
    backup: Expiring<BackupRecord>,
    /// What earlier probes of the members have shown.
    pub probes: ProbeHistory,
    /// What agents have last said of members that are down.
    pub faults: Expiring<Faults>,
    /// The cluster's own machines, if nothing was left to write for them.
    pub machines: Expiring<Unchanged<InOrder>>,
    /// What the driver knows of these machines.
    pub driver: MachineMemory,
    /// Fingerprint of the keyspace records that users and roles in etcd matched.
    pub access: Expiring<String>,
    /// The copies of its keys.
    pub kept: kept::Memory,
    /// Backups and upkeep.
    pub(crate) chores: Chores,
    pub status: StatusChange,
    clients: Expiring<Clients>,
}

/// The clients of the members, and the certificate that they present.
struct Clients {
    api: Arc<dyn EtcdApi>,
    certificate_pem: String,
    /// Of the CA's Secret, as the watch had seen it before it was read.
    ca_version: Option<Version>,
}

/// What later stages need to know of the cluster's own machines, if nothing is left to write for them in the seed.
pub struct InOrder {
    /// How long this is valid, because certificates age.
    pub period: Duration,
    pub published: Arc<Published>,
    /// What the status said of the rollout then.
    pub uptake: Uptake,
    /// The certificate of the etcd CA.
    pub etcd_ca_pem: String,
    /// `None`: the machines have no agents.
    pub trust: Option<AgentTrust>,
}

/// The context of an EtcdCluster's reconcile.
pub type Context<'a> = ObjectContext<'a, Memory>;

impl Context<'_> {
    /// The ledger ConfigMap, if it was read or written recently.
    pub fn known_backup(&self) -> Option<Arc<BackupRecord>> {
        let memory = &self.memory.backup;
        memory.get(self.clock.monotonic(), BACKUP_PERIOD)
    }

    /// Remembers the current ledger ConfigMap.
    pub fn note_backup(&self, record: Arc<BackupRecord>) {
        self.memory.backup.put(record, self.clock.monotonic());
    }

    /// Has the ledger ConfigMap read again, because `seedbed move` may bring another.
    pub fn forget_backup(&self) {
        self.memory.backup.forget();
    }

    /// Drops the clients, because the cluster may have another CA now.
    pub fn disconnect(&self) {
        self.memory.clients.forget();
    }

    /// The clients of the members, if there are any and their certificate is valid.
    pub fn etcd(&self) -> Option<Arc<dyn EtcdApi>> {
        let clients = &self.memory.clients;
        let clients = clients.get(self.clock.monotonic(), OWN_RENEWAL)?;
        if !self.is_valid(&clients.certificate_pem) {
            return None;
        }
        Some(Arc::clone(&clients.api))
    }

    /// The clients of the members, which are created if necessary.
    ///
    /// # Errors
    /// What is missing, for people.
    pub async fn connect(&self, cluster: &EtcdCluster) -> Result<Arc<dyn EtcdApi>, Stop<String>> {
        let (name, namespace) = (cluster.name_any(), cluster.namespace().unwrap_or_default());
        // The ControlPlane rotates the CA of stacked members.
        let seen = self
            .secret_indexes
            .control_planes
            .of(&namespace, &controller(cluster));
        let ca_version = seen
            .and_then(|mut seen| Some(seen.remove(&*secret_names::ca(&name, Ca::Etcd))?.version));
        let kept = self.memory.clients.get(self.clock.monotonic(), OWN_RENEWAL);
        let is_same =
            kept.is_some_and(|kept| ca_version.is_none() || kept.ca_version == ca_version);
        if let Some(clients) = self.etcd().filter(|_| is_same) {
            return Ok(clients);
        }
        let ca = match self.ca(cluster, &name, Ca::Etcd).await? {
            FoundCa::Usable(ca) => ca,
            FoundCa::Absent => {
                let secret = secret_names::ca(&name, Ca::Etcd);
                return Err(Stop::At(format!("Secret {secret} does not exist")));
            }
            FoundCa::Defective(problem) => return Err(Stop::At(problem.to_string())),
        };
        let identity = match owner(cluster) {
            Some(_) => OperatorIdentity::EtcdClient,
            None => OperatorIdentity::EtcdRoot,
        };
        let own = match ca.pair() {
            Some(ca) => self.own_certificate(identity, &ca).await?,
            None => self.signed_pair(cluster, &name, identity).await?,
        };
        let credentials = EtcdCredentials {
            ca_pem: ca.certificate_pem,
            certificate_pem: own.certificate_pem,
            key_pem: own.key_pem,
            namespace,
        };
        Ok(self.keep_clients(credentials, ca_version))
    }

    fn keep_clients(
        &self,
        credentials: EtcdCredentials,
        ca_version: Option<Version>,
    ) -> Arc<dyn EtcdApi> {
        let certificate_pem = credentials.certificate_pem.clone();
        let api = self.dialer().etcd(credentials, self.leadership.fence());
        let kept = Arc::new(Clients {
            api: Arc::clone(&api),
            certificate_pem,
            ca_version,
        });
        self.memory.clients.put(kept, self.clock.monotonic());
        api
    }
}

#[cfg(test)]
mod tests {
    use jiff::SignedDuration;
    use seedbed_clients::runtime::clock::Clock;

    use super::*;
    use crate::context::tests::alone;
    use crate::own_certificates::tests::old_ca;

    /// Members would refuse it, and all of them would look as if they were down.
    #[tokio::test]
    async fn nobody_is_asked_under_a_certificate_that_is_not_valid_yet() {
        let clock = Clock::manual("2026-06-01T12:00:00Z".parse().unwrap());
        let (shared, memory) = (alone(&clock), Memory::default());
        let ca = old_ca(Ca::Etcd, &clock);
        let own = shared.own_certificate(OperatorIdentity::EtcdClient, &ca);
        let own = own.await.unwrap();
        let credentials = EtcdCredentials {
            ca_pem: ca.certificate_pem,
            certificate_pem: own.certificate_pem,
            key_pem: own.key_pem,
            namespace: "clusters".to_owned(),
        };
        let context = ObjectContext::new(&shared, &memory);
        context.keep_clients(credentials, None);
        assert!(context.etcd().is_some());
        clock.set_wall(SignedDuration::from_hours(-30));
        assert!(context.etcd().is_none());
    }
}
