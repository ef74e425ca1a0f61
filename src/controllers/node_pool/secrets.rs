//! Builds and reads the Secrets of a pool. Pure.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::Resource;
use seedbed_clients::kube_ext::owner;
use seedbed_core::crd::ControlPlane;
use seedbed_core::domain::{NodeName, NodePool};
use seedbed_core::machine_config::MachineConfig;
use seedbed_core::objects::names;
use seedbed_core::objects::secrets::{config_content, owned_secret};
use seedbed_core::pki::state::{SecretData, machine_data};
use seedbed_core::pki::{KeyPair, Leaf, MachinePki};
use seedbed_core::tokens::stored::StoredError;
use seedbed_core::tokens::{PoolTokens, SHARED, Token};

/// What all Secrets of one pool share.
#[derive(Clone, Copy)]
pub struct PoolSecretMaker<'a> {
    pub pool: &'a NodePool,
    pub owner: &'a OwnerReference,
}

impl PoolSecretMaker<'_> {
    /// Name of the Secret that the machines of a slot boot from.
    pub fn config_name(&self, slot: &str) -> String {
        let machine = if slot == SHARED {
            &self.pool.name
        } else {
            slot
        };
        names::worker_config(&self.pool.cluster.name, machine)
    }

    /// Name of the Secret with the tokens.
    pub fn tokens_name(&self) -> String {
        names::pool_tokens(&self.pool.cluster.name, &self.pool.name)
    }

    /// The Secret with the tokens.
    pub fn tokens(&self, stored: &PoolTokens) -> Result<Secret, StoredError> {
        let text = stored.write()?;
        let data = BTreeMap::from([(names::TOKENS_KEY.to_owned(), ByteString(text.to_vec()))]);
        Ok(self.secret(self.tokens_name(), None, names::CONTENT_TOKENS, data))
    }

    /// The Secret that a machine boots from, with the certificate of its agent. Missing user data is added next.
    pub fn certified(
        &self,
        machine: &NodeName,
        agent: &MachinePki,
        stored: Option<&Secret>,
    ) -> Secret {
        let mut config = stored.cloned().unwrap_or_else(|| {
            let name = self.config_name(machine.as_str());
            let content = names::CONTENT_MACHINE_CONFIG;
            self.secret(name, Some(machine.as_str()), content, SecretData::new())
        });
        let data = config.data.get_or_insert_default();
        data.extend(machine_data(agent));
        config
    }

    /// The Secret that the machines of a slot boot from. `token` and `agent` are those in its user data.
    pub fn config(
        &self,
        slot: &str,
        config: &MachineConfig,
        token: Option<&Token>,
        agent: Option<&KeyPair>,
    ) -> Secret {
        let machine = (slot != SHARED).then_some(slot);
        let (mut data, mut annotations) = config_content(config);
        let agent = agent.map(|agent| MachinePki::from([(Leaf::Agent, agent.clone())]));
        data.extend(agent.iter().flat_map(machine_data));
        let token = token.map(Token::id).unwrap_or_default().to_owned();
        annotations.insert(names::ANNOTATION_TOKEN_ID.to_owned(), token);
        let content = names::CONTENT_MACHINE_CONFIG;
        let mut secret = self.secret(self.config_name(slot), machine, content, data);
        secret.metadata.annotations = Some(annotations);
        secret
    }

    fn secret(
        &self,
        name: String,
        machine: Option<&str>,
        content: &str,
        data: SecretData,
    ) -> Secret {
        let pool = self.pool;
        let labels = names::pool_labels(&pool.cluster.name, &pool.name, machine, content);
        owned_secret(&pool.namespace, name, labels, self.owner, data)
    }
}

/// The tokens in a Secret; `None` when they cannot be read.
pub fn read_stored(secret: &Secret) -> Option<PoolTokens> {
    let data = secret.data.as_ref()?.get(names::TOKENS_KEY)?;
    PoolTokens::read(&data.0).ok()
}

/// The public ID of the token in stored user data.
pub fn token_id(secret: &Secret) -> Option<&str> {
    let annotations = secret.metadata.annotations.as_ref()?;
    let id = annotations.get(names::ANNOTATION_TOKEN_ID)?;
    (!id.is_empty()).then_some(id)
}

/// The machine that a machine-config Secret of this control plane is for. A Secret under another name does not count, because
/// anybody can write its labels.
pub fn machine_of<'a>(cluster: &str, secret: &'a Secret) -> Option<&'a str> {
    let labels = secret.metadata.labels.as_ref()?;
    (labels.get(names::LABEL_CONTENT)? == names::CONTENT_MACHINE_CONFIG).then_some(())?;
    let machine = labels.get(names::LABEL_MACHINE)?;
    let name = names::worker_config(cluster, machine);
    (secret.metadata.name.as_ref() == Some(&name)).then_some(machine)
}

/// The problem with a Secret that has the name of one of the pool's, for people.
pub fn occupant(metadata: &ObjectMeta) -> String {
    let annotations = metadata.annotations.as_ref();
    let is_released = annotations.is_some_and(|all| all.contains_key(names::ANNOTATION_RELEASED));
    let holder = owner::controller_of(metadata);
    // A ControlPlane leaves this Secret. A NodePool that has one waits for its machine.
    let is_left = is_released && holder.is_some_and(|one| one.kind == ControlPlane::kind(&()));
    let holder = holder.map(|one| format!("{} {}", one.kind, one.name));
    let holder = holder.unwrap_or_else(|| "nobody".to_owned());
    if is_left {
        return format!(
            "is left of a machine that {holder} has released; delete it, and the machine can join \
             here"
        );
    }
    format!(
        "belongs to {holder}: one machine cannot be in two places; choose another name, or take it \
         out there"
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// It cannot be taken out of the control plane once more.
    #[test]
    fn a_machine_that_its_control_plane_has_released_can_become_a_worker() {
        let advice = |kind: &str, annotation: &str| {
            let owner = json!({"apiVersion": "x/v1", "kind": kind, "name": "prod", "uid": "u",
                "controller": true});
            let metadata = json!({"annotations": {annotation: "now"}, "ownerReferences": [owner]});
            occupant(&serde_json::from_value(metadata).unwrap())
        };
        let released = names::ANNOTATION_RELEASED;
        assert!(advice("ControlPlane", released).contains("delete it"));
        assert!(advice("ControlPlane", "rack").contains("take it out there"));
        assert!(advice("NodePool", released).contains("take it out there"));
    }
}
