use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use seedbed_core::crd::KeyAlgorithm;
use seedbed_core::machine::MachineSpec;
use seedbed_core::pki::KeyPair;
use seedbed_core::pki::issue::{KeySettings, carry_out, issue_ca};
use seedbed_core::pki::state::ca_data;
use serde_json::json;

use super::*;
use crate::node_pool::certify::certified;
use crate::node_pool::plan::machine;
use crate::node_pool::plan::rollout::tests::with_facts;

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

/// Issues the certificates that are due. Returns what is stored then, and how many were issued.
fn next(ca: &KeyPair, secrets: BTreeMap<String, Secret>) -> (BTreeMap<String, Secret>, usize) {
    let mut stored_now = secrets.clone();
    let count = with_facts(&json!({}), Some(ca_data(ca)), secrets, |facts| {
        let stored = stored(facts, facts.pool.listed());
        let certify = certify(facts, &stored, facts.pool.listed()).unwrap();
        let Some(Certify { steps, signers }) = certify else {
            return 0;
        };
        let keys = KeySettings::from(facts.pool);
        let issued = carry_out(&steps, &signers, keys, facts.now).unwrap();
        for made in certified(facts.maker(), &issued, &facts.observed.secrets) {
            let name = made.desired.metadata.name.clone().unwrap();
            stored_now.insert(name, made.desired);
        }
        steps.len()
    });
    (stored_now, count)
}

/// DNS names in the certificate of each worker's agent.
fn names(ca: &KeyPair, secrets: &BTreeMap<String, Secret>) -> Vec<String> {
    let ca = Some(ca_data(ca));
    with_facts(&json!({}), ca, secrets.clone(), |facts| {
        let stored = stored(facts, facts.pool.listed());
        let leaves = facts.pool.listed().filter_map(|machine| {
            assert!(credentials(&stored, machine).is_some());
            stored.leaf(machine, Leaf::Agent)
        });
        leaves
            .flat_map(|leaf| leaf.certificate.dns_names.clone())
            .collect()
    })
}

#[test]
fn each_agent_has_a_certificate_of_its_own_until_another_ca_signs() {
    let now: Timestamp = "2027-01-01T00:00:00Z".parse().unwrap();
    let ca = || issue_ca(Ca::Agent, KeyAlgorithm::EcdsaP256, YEAR, now).unwrap();
    let (first, other) = (ca(), ca());
    let (secrets, made) = next(&first, BTreeMap::new());
    assert_eq!(made, 2);
    assert_eq!(names(&first, &secrets), ["w-1.agent", "w-2.agent"]);
    let (same, made) = next(&first, secrets.clone());
    assert_eq!(
        (made, &same),
        (0, &secrets),
        "a machine config would change"
    );

    // A released worker loses its user data, and the certificate with it.
    let mut emptied = secrets.clone();
    emptied.get_mut("prod-w-1").unwrap().data = None;
    assert_eq!(next(&first, emptied).1, 1);
    assert_eq!(next(&other, secrets).1, 2);
}

/// Agents that trust a lost CA take no more files. If their workers were outdated, each would be drained and reimaged.
#[test]
fn another_ca_of_the_agents_makes_no_worker_outdated() {
    let now: Timestamp = "2027-01-01T00:00:00Z".parse().unwrap();
    let ca = || issue_ca(Ca::Agent, KeyAlgorithm::EcdsaP256, YEAR, now).unwrap();
    let (first, other) = (ca(), ca());
    let machines = |ca: &KeyPair, secrets: &BTreeMap<String, Secret>| -> Vec<MachineSpec> {
        let ca = Some(ca_data(ca));
        with_facts(&json!({}), ca, secrets.clone(), |facts| {
            let names = facts.pool.listed();
            names.map(|name| machine(facts, name).unwrap()).collect()
        })
    };
    let (secrets, _) = next(&first, BTreeMap::new());
    let before = machines(&first, &secrets);
    let (secrets, made) = next(&other, secrets);
    assert_eq!(made, 2);
    for (before, after) in before.iter().zip(machines(&other, &secrets)) {
        assert!(before.files != after.files, "the certificates are new");
        assert_eq!(before.revision, after.revision);
    }
}

/// Otherwise the pool would stall without a reason.
#[test]
fn a_ca_that_cannot_sign_is_named() {
    let now: Timestamp = "2027-01-01T00:00:00Z".parse().unwrap();
    let ca = issue_ca(Ca::Agent, KeyAlgorithm::EcdsaP256, YEAR, now).unwrap();
    let mut data = ca_data(&ca);
    data.remove("tls.key");
    let problems = with_facts(&json!({}), Some(data), BTreeMap::new(), |facts| {
        let stored = stored(facts, facts.pool.listed());
        certify(facts, &stored, facts.pool.listed()).err().unwrap()
    });
    let text = problems[0].to_string();
    assert!(text.starts_with("spec.agent: Secret prod-agent"), "{text}");
}
