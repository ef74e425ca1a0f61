//! Publishes the machine configs of a control plane from what is stored in the seed.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::ResourceExt;
use seedbed_clients::kube_ext::owner::is_controlled_by;
use seedbed_core::conditions::{EventReason, Reason};
use seedbed_core::domain::{ControlPlane, NodeName};
use seedbed_core::machine::MachineSpec;
use seedbed_core::manifests::controller_manager_signs;
use seedbed_core::objects::release::Released;
use seedbed_core::objects::{ledger, names, release};
use seedbed_core::pki::inventory::{OperatorIdentity, of_control_plane};
use seedbed_core::pki::rotation::steps::StoredKeys;
use seedbed_core::pki::secret_names::CERTIFICATE;
use seedbed_core::pki::state::{FreshLeaf, PkiState};
use seedbed_core::pki::{Ca, secret_names};
use seedbed_core::resolve::control_plane::{Inputs, Resolved};
use seedbed_core::rollout::wave::agent_image;

use super::memory::{Context, InOrder, Trust};
use super::observe::{self, Observed};
use super::plan::upgrade::record_of;
use super::plan::{self, Facts, maker};
use super::{published_spec, rotation};
use crate::error::{Error, Stop};
use crate::machine_secrets::plan::{Blocked, MachineConfigs, Plan};
use crate::machine_secrets::writer::{Settings, Written};
use crate::machine_secrets::{self, MachineSecrets};
use crate::machines::agents::AgentTrust;
use crate::memory::Expiring;
use crate::owned_secrets::owner_reference;
use crate::published_spec::{Previous, Uptake, store};
use crate::unchanged::{self, Fingerprint, Unchanged};

/// Pauses in which to wait for the founding right after certificates were issued. It is about to be recorded, and waiting saves
/// a whole reconcile.
const FOUNDING_PAUSES: [Duration; 5] = [
    Duration::from_millis(30),
    Duration::from_millis(100),
    Duration::from_millis(300),
    Duration::from_millis(500),
    Duration::from_millis(1000),
];

/// Plans and writes until nothing is left to write in the seed. Returns what is known then, and the machines to release now.
pub async fn publish(
    resolved: &mut Resolved,
    observed: &mut Observed,
    inputs: &Inputs,
    context: &Context<'_>,
) -> Result<(Arc<Unchanged<InOrder>>, Vec<NodeName>), Stop<Blocked>> {
    rotation::begin_encryption(&resolved.control_plane, observed, context).await?;
    let mut stored = ControlPlaneSecrets::new(resolved, observed)?;
    let MachineConfigs {
        revisions,
        wanted,
        unfit,
        held_back,
    } = stored.publish(context).await?;
    let (mut cas, keys) = (stored.pki.signers(), stored.keys());
    let ca = cas.remove(&Ca::Cluster);
    let ca = ca.ok_or_else(|| Error::Bug("the cluster CA is not stored".to_owned()))?;
    let own = OperatorIdentity::WorkloadAdmin.leaf();
    let own = stored.pki.leaf(&NodeName::operator(), own);
    let own = own.map(|signed| signed.pair.clone());
    let update = published_spec::update(observed, resolved, &inputs.contents);
    store(&*observed.object, update, &mut observed.secrets, context).await?;
    let (to_release, held) = leaving(observed, &resolved.control_plane);
    if !unfit.is_empty() {
        let event = EventReason::SigningRequested.event(unfit.join("; "));
        context.events.publish(&*observed.object, &event).await;
    }
    let uid = observed.object.uid().unwrap_or_default();
    let identity = match ca.pair() {
        Some(ca) => context.workload_identity(&uid, &ca).await?,
        None => Arc::new(own.ok_or_else(|| Error::Bug("its own pair is not stored".to_owned()))?),
    };
    let (etcd_ca, agent_ca) = (cas.remove(&Ca::Etcd), cas.remove(&Ca::Agent));
    let etcd_ca = etcd_ca.filter(|_| resolved.control_plane.etcd.stacked().is_some());
    let agents = match agent_ca.filter(|_| resolved.control_plane.agent.is_some()) {
        Some(ca) => Some(AgentTrust::new(&ca, &context.memory.machines, context).await?),
        None => None,
    };
    let found = InOrder {
        period: unchanged::PERIOD.min(resolved.control_plane.leaf_validity / 10),
        revisions,
        published: record_of(&observed.object, &resolved.versions.now),
        agent_image: agent_image(&observed.object, None).map(str::to_owned),
        uptake: Uptake::of_control_plane(&observed.object),
        held_back,
        held,
        etcd_ca_pem: etcd_ca.map(|ca| ca.certificate_pem),
        wanted: Arc::new(wanted),
        agents,
        rendered: Expiring::default(),
        expiries: observed.expiries.clone(),
        keys,
        trust: Trust {
            identity,
            signs: controller_manager_signs(&resolved.control_plane, &ca),
            ca_pem: ca.certificate_pem,
        },
    };
    let versions = Fingerprint::of(
        &*observed.object,
        observed.etcd.as_ref(),
        &observed.secrets,
        &inputs.contents,
    );
    // Do not keep keys and user data in memory while waiting for machines.
    observed.secrets.clear();
    let unchanged = Arc::new(Unchanged::new(found, versions));
    // While a machine is being released, every reconcile has something to do.
    if to_release.is_empty() {
        let known = &context.memory.in_order;
        known.put(Arc::clone(&unchanged), context.clock.monotonic());
    }
    Ok((unchanged, to_release))
}

/// A control plane, and what is stored of it in the seed.
pub struct ControlPlaneSecrets<'a> {
    resolved: &'a mut Resolved,
    observed: &'a mut Observed,
    previous: Option<Previous<ControlPlane>>,
    pki: PkiState,
    owner: OwnerReference,
    /// Whether certificates were issued in this reconcile.
    has_issued: bool,
    /// The leaves among them that have not been read back yet.
    fresh: Vec<FreshLeaf>,
}

impl<'a> ControlPlaneSecrets<'a> {
    pub fn new(resolved: &'a mut Resolved, observed: &'a mut Observed) -> Result<Self, Error> {
        let pki = plan::pki_state(observed, &resolved.control_plane, &[]);
        let owner = owner_reference(&*observed.object)?;
        let mut stored = Self {
            previous: published_spec::previous(observed),
            pki,
            resolved,
            observed,
            owner,
            has_issued: false,
            fresh: Vec::new(),
        };
        stored.note_pki();
        Ok(stored)
    }

    async fn publish(&mut self, context: &Context<'_>) -> Result<MachineConfigs, Stop<Blocked>> {
        let object = Arc::clone(&self.observed.object);
        let mut pauses = FOUNDING_PAUSES.iter();
        loop {
            let published = machine_secrets::publish(self, &*object, context).await;
            let Err(Stop::At(Blocked::Awaiting(Reason::AwaitingFounding, _))) = published else {
                return published;
            };
            let waits = self.has_issued && !was_published(self.observed);
            let Some(pause) = pauses.next().filter(|_| waits) else {
                return published;
            };
            // Keep the permit: waiting for a new one with all these keys would take memory.
            tokio::time::sleep(*pause).await;
            self.observed.etcd = observe::etcd_cluster(&object, context).await?;
            if self.resolved.follow(&object, self.observed.etcd.as_ref()) {
                self.read_pki();
            }
        }
    }

    fn facts(&self, now: Timestamp) -> Facts<'_> {
        Facts {
            observed: self.observed,
            control_plane: &self.resolved.control_plane,
            later: &self.resolved.later,
            previous: self.previous.as_ref(),
            pki: &self.pki,
            owner: &self.owner,
            now,
        }
    }

    /// The desired state of one machine, keys included; `None` while certificates are missing.
    pub fn machine(&self, machine: &NodeName, now: Timestamp) -> Option<MachineSpec> {
        self.facts(now).machine(machine)
    }

    fn keys(&self) -> StoredKeys {
        let Observed {
            object, secrets, ..
        } = &*self.observed;
        let owned = |name: &str| {
            secrets
                .get(name)
                .filter(|it| is_controlled_by(&it.metadata, &**object))
        };
        StoredKeys::read(&self.resolved.control_plane, &self.pki, owned)
    }

    fn read_pki(&mut self) {
        let mut fresh = self.pki.checked_leaves();
        fresh.append(&mut self.fresh);
        self.pki = plan::pki_state(self.observed, &self.resolved.control_plane, &fresh);
        self.note_pki();
    }

    /// Notes what follows from the certificates and keys, for machines and for the status.
    fn note_pki(&mut self) {
        let previous = self
            .previous
            .iter_mut()
            .map(|previous| &mut previous.resolved);
        for control_plane in previous.chain([&mut self.resolved.control_plane]) {
            self.pki.complete(control_plane);
        }
        let control_plane = &self.resolved.control_plane;
        // If there is no inventory, the plan says why.
        let wanted = of_control_plane(control_plane).unwrap_or_default();
        let client = plan::external_etcd_certificate(&self.observed.object, control_plane);
        let client = client.map(|(secret, expiry)| (format!("{secret}/{CERTIFICATE}"), expiry));
        self.observed.expiries = self.pki.expiries(&wanted);
        self.observed.expiries.extend(client);
        self.observed.adopted = Some(plan::adopted(self.observed));
    }
}

impl MachineSecrets for ControlPlaneSecrets<'_> {
    fn plan(&self, now: Timestamp) -> Plan {
        plan::plan(&self.facts(now))
    }

    fn settings(&self) -> Settings<'_> {
        let control_plane = &self.resolved.control_plane;
        Settings {
            maker: maker(control_plane, &self.owner),
            keys: control_plane.into(),
            control_plane: Some(control_plane),
        }
    }

    fn take_in(&mut self, written: Vec<Written>) {
        let has_issued = written.iter().any(|one| matches!(one, Written::Pki(..)));
        let secrets = &mut self.observed.secrets;
        for written in written {
            match written {
                Written::Pki(secret, fresh) => {
                    secrets.insert(secret.name_any(), secret);
                    self.fresh.extend(fresh);
                }
                Written::MachineConfig(secret) => {
                    secrets.insert(secret.name_any(), secret);
                }
                Written::Etcd(cluster) => self.observed.etcd = Some(*cluster),
            }
        }
        if has_issued {
            self.has_issued = true;
            self.read_pki();
        }
    }
}

/// Whether machines may run a release that the spec was not resolved with, because the founding was not known: the seed was
/// restored. The next reconcile starts from that release.
fn was_published(observed: &Observed) -> bool {
    let mut secrets = observed.secrets.values();
    secrets.any(|secret| secret.annotations().contains_key(names::ANNOTATION_VERSION))
}

/// The machines to release now, and those that serve although their release is requested. With stacked etcd, the machines with
/// a member serve; otherwise the spec decides.
pub fn leaving(
    observed: &Observed,
    control_plane: &ControlPlane,
) -> (Vec<NodeName>, Vec<NodeName>) {
    let machines = &control_plane.machines;
    let known = machines.iter().chain(&control_plane.spares);
    let machines_of = Released {
        name: &control_plane.name,
        secrets: &observed.secrets,
        inventory: known.map(|machine| &machine.name).collect(),
    };
    if control_plane.etcd.stacked().is_some() {
        let recorded = observed.etcd.as_ref();
        let recorded = recorded.filter(|etcd| ledger::founded(Some(etcd)).is_some());
        let due =
            recorded.map(|etcd| machines_of.due(|machine| release::has_member(etcd, machine)));
        return (due.unwrap_or_default(), Vec::new());
    }
    let serves = |name: &NodeName| machines.iter().any(|machine| machine.name == *name);
    let is_asked = |machine: &&NodeName| {
        let config = secret_names::machine_config(&control_plane.name, machine);
        let config = observed.secrets.get(&config);
        config.is_some_and(release::is_requested)
    };
    let held = machines.iter().map(|machine| &machine.name);
    (
        machines_of.due(serves),
        held.filter(is_asked).cloned().collect(),
    )
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use k8s_openapi::api::core::v1::Secret;
    use serde_json::json;

    use super::*;
    use crate::minimal;

    /// Otherwise its machines would get `spec.version` at once, whatever release they run.
    #[test]
    fn a_restored_control_plane_is_not_published_before_its_release_is_known() {
        let is_restored = |annotations: serde_json::Value| {
            let config = json!({"metadata": {"name": "prod-cp-1", "annotations": annotations}});
            let config: Secret = serde_json::from_value(config).unwrap();
            was_published(&Observed {
                object: Arc::new(minimal::control_plane(json!({}))),
                secrets: BTreeMap::from([(config.name_any(), config)]),
                etcd: None,
                contents: BTreeMap::new(),
                adopted: None,
                expiries: BTreeMap::new(),
            })
        };
        assert!(is_restored(json!({names::ANNOTATION_VERSION: "v1.34.4"})));
        assert!(!is_restored(json!({})), "certificates");
    }
}
