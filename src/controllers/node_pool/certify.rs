//! Issues certificates for the agents of workers, and stores them before anything is rendered from them.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Secret;
use seedbed_core::pki::issue::{Issued, KeySettings, carry_out};

use super::act::Actor;
use super::plan::{Certify, Publication};
use super::secrets::PoolSecretMaker;
use crate::error::Error;

/// Issues the certificates, and stores them in the Secrets of the machine configs.
pub async fn certify(actor: &mut Actor<'_>, certify: Certify) -> Result<(), Error> {
    let (now, keys) = (actor.now, KeySettings::from(actor.pool));
    let Certify { steps, signers } = certify;
    let count = u64::try_from(steps.len()).unwrap_or(u64::MAX);
    let work = move || carry_out(&steps, &signers, keys, now);
    let load = &actor.context.load;
    let issued = load.make_keys(&actor.pool.namespace, work).await??;
    let metrics = &actor.context.metrics;
    metrics.keys_generated(keys.algorithm.as_str(), count);
    let certified = certified(actor.maker(), &issued, &actor.observed.secrets);
    actor.publish(certified, Vec::new()).await
}

/// The Secrets of the machine configs with the new certificates of their agents.
pub fn certified(
    maker: PoolSecretMaker<'_>,
    issued: &Issued,
    stored: &BTreeMap<String, Secret>,
) -> Vec<Publication> {
    let machines = issued.machines.iter().map(|(machine, agent)| {
        let stored = stored.get(&maker.config_name(machine.as_str()));
        Publication {
            desired: maker.certified(machine, agent, stored),
            stored: stored.cloned(),
        }
    });
    machines.collect()
}
