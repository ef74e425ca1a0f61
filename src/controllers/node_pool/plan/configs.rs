//! Renders the machine configs of a pool, unless their inputs are unchanged.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kube::ResourceExt;
use seedbed_core::bounds::Bound;
use seedbed_core::domain::{NodeName, NodePool, Problem, ProblemReason, Workers};
use seedbed_core::machine::{BOOTSTRAP_KUBECONFIG, MachineSpec, Wanted};
use seedbed_core::machine_config::{Contents, MachineConfig, worker_contents};
use seedbed_core::objects::secrets::in_place;
use seedbed_core::pki::Leaf;
use seedbed_core::pki::secret_names::CERTIFICATE;
use seedbed_core::pki::state::PkiState;
use seedbed_core::tokens::plan::{self as tokens, Renewal};
use seedbed_core::tokens::{SHARED, Token};
use serde_json::json;
use sha2::{Digest, Sha256};

use super::agents::{self, Certify};
use super::members::Members;
use super::{Facts, Publication, revision_of};
use crate::following;
use crate::node_pool::observe::Observed;

/// What to write, and what is in place if that is nothing.
#[derive(Default)]
pub struct Configs {
    /// Certificates to issue before anything can be rendered.
    pub certify: Option<Certify>,
    pub publications: Vec<Publication>,
    pub in_place: WorkerConfigs,
}

/// Machine configs that are up to date, without user data and tokens.
#[derive(Default)]
pub struct WorkerConfigs {
    /// Revision by slot.
    pub revisions: BTreeMap<String, String>,
    /// What the agent of each machine should find; empty without agents.
    pub wanted: Arc<BTreeMap<NodeName, Wanted>>,
    /// The revision that a machine boots with, if that is of the previous spec because the plan is not approved.
    pub held_back: BTreeMap<String, String>,
    versions: InputVersions,
}

impl WorkerConfigs {
    /// Revision of the machine config that is published for this Node.
    pub fn revision(&self, node: &str) -> Option<&str> {
        let revision = self.revisions.get(node);
        let revision = revision.or_else(|| self.revisions.get(SHARED));
        revision.map(String::as_str)
    }

    /// Changes with the inputs of machine configs that people write, here or in the ControlPlane, and with the release of
    /// Seedbed.
    pub fn source(&self) -> String {
        let of = &self.versions;
        let control_plane = of.control_plane.as_ref();
        let control_plane = control_plane.map(|(uid, generation, _)| (uid, generation));
        json!([of.release, of.generation, control_plane, of.ca, of.contents]).to_string()
    }
}

/// Changes with every input of the machine configs, and with their Secrets.
#[derive(Debug, Default, PartialEq, Eq)]
struct InputVersions {
    /// Release of Seedbed: another one may write other files.
    release: &'static str,
    generation: Option<i64>,
    /// UID, generation and running version of the control plane.
    control_plane: Option<(Option<String>, Option<i64>, Option<String>)>,
    /// Changes with the endpoint and the keys, which the status of the control plane records.
    following: Option<String>,
    released_image: Option<String>,
    /// SHA-256 of the CAs and of what the spec refers to.
    ca: [u8; 32],
    agents_ca: [u8; 32],
    contents: [u8; 32],
    /// ID of the token in the user data of each slot.
    tokens: BTreeMap<String, Option<String>>,
    /// UID and resource version of the Secret of each slot.
    secrets: BTreeMap<String, (Option<String>, Option<String>)>,
    /// Slots that boot from the previous spec.
    held_back: BTreeSet<String>,
}

impl InputVersions {
    fn of(
        observed: &Observed,
        ca_pem: &str,
        slots: &[(&str, Option<&Token>)],
        members: &Members<'_>,
        config_name: impl Fn(&str) -> String,
    ) -> Self {
        let control_plane = observed.control_plane.as_ref();
        let agents_ca = observed.agents_ca.as_ref();
        let agents_ca = agents_ca.and_then(|ca| ca.get(CERTIFICATE));
        let stored = |slot: &str| {
            let stored = observed.secrets.get(&config_name(slot))?;
            Some((slot.to_owned(), (stored.uid(), stored.resource_version())))
        };
        let tokens = slots.iter().map(|(slot, token)| {
            let id = token.map(|token| token.id().to_owned());
            ((*slot).to_owned(), id)
        });
        // Until its Node has the label with that revision.
        let is_held_back = |slot: &&str| {
            let node = members.joined.get(slot);
            observed.previous.is_some() && node.is_none_or(|node| revision_of(node).is_none())
        };
        let held_back = slots.iter().map(|(slot, _)| *slot).filter(is_held_back);
        Self {
            held_back: held_back.map(str::to_owned).collect(),
            release: env!("CARGO_PKG_VERSION"),
            generation: observed.object.metadata.generation,
            control_plane: control_plane.map(|found| {
                let status = found.status.as_ref();
                let running = status.and_then(|status| status.version.clone());
                (found.uid(), found.metadata.generation, running)
            }),
            following: control_plane.and_then(following::hash),
            released_image: observed.released_image().map(str::to_owned),
            ca: Sha256::digest(ca_pem).into(),
            agents_ca: Sha256::digest(agents_ca.map_or(&[][..], |ca| &ca.0)).into(),
            contents: observed.contents_digest,
            tokens: tokens.collect(),
            secrets: slots.iter().filter_map(|(slot, _)| stored(slot)).collect(),
        }
    }
}

/// The machine configs that are not in place, or the first problem: rendering hundreds of machines with the same one would keep
/// others waiting.
pub fn configs(
    facts: &Facts<'_>,
    members: &Members<'_>,
    token_facts: &tokens::Facts<'_>,
) -> Result<Configs, Vec<Problem>> {
    let mut slots: Vec<(&str, Option<&Token>)> = Vec::new();
    for slot in members.slots(facts.pool) {
        match facts.stored.0.get(slot) {
            Some(held) if members.needed.contains(slot) => {
                // What is published stays until the workload cluster has the token.
                if tokens::is_usable(token_facts, held) {
                    slots.push((slot, Some(&held.current)));
                }
            }
            _ => slots.push((slot, None)),
        }
    }
    let config_name = |slot: &str| facts.maker().config_name(slot);
    let versions = InputVersions::of(facts.observed, facts.ca_pem, &slots, members, config_name);
    let same = facts.in_place.filter(|known| known.versions == versions);
    if let Some(known) = same {
        return Ok(Configs {
            in_place: WorkerConfigs {
                revisions: known.revisions.clone(),
                wanted: Arc::clone(&known.wanted),
                held_back: known.held_back.clone(),
                versions,
            },
            ..Configs::default()
        });
    }
    let machines: Vec<&NodeName> = slots
        .iter()
        .filter_map(|(slot, _)| facts.with_agent(slot))
        .collect();
    let agents = agents::stored(facts, machines.iter().copied());
    if !machines.is_empty()
        && let Some(certify) = agents::certify(facts, &agents, machines.into_iter())?
    {
        return Ok(Configs {
            certify: Some(certify),
            ..Configs::default()
        });
    }
    rendered(facts, slots, &agents, versions)
}

fn rendered(
    facts: &Facts<'_>,
    slots: Vec<(&str, Option<&Token>)>,
    agents: &PkiState,
    versions: InputVersions,
) -> Result<Configs, Vec<Problem>> {
    let mut publications = Vec::new();
    let (mut revisions, mut wanted) = (BTreeMap::new(), BTreeMap::new());
    let (mut known, mut held_back) = (BTreeSet::new(), BTreeMap::new());
    let mut left = Bound::PoolUserDataBytes.limit();
    let cluster = &facts.pool.cluster;
    for (slot, token) in slots {
        let config = render(facts, slot, token, agents);
        let (machine, config) = config.map_err(|problem| vec![problem])?;
        left =
            room_after(left, config.user_data.len()).ok_or_else(|| vec![too_large_together()])?;
        let mut agent = None;
        if let Some(name) = facts.with_agent(slot) {
            agent = agents.leaf(name, Leaf::Agent).map(|stored| &stored.pair);
            let seen = Wanted::new(&machine, &cluster.certificates_dir, &mut known);
            wanted.insert(name.clone(), joined(seen, facts.pool));
        }
        let previous = facts.observed.previous.as_ref();
        let previous = previous.filter(|_| versions.held_back.contains(slot));
        let older = previous.and_then(|previous| {
            let pool = &previous.resolved;
            let (_, config) = render(&Facts { pool, ..*facts }, slot, token, agents).ok()?;
            Some(config)
        });
        let boots_from = older.as_ref().unwrap_or(&config);
        let desired = facts.maker().config(slot, boots_from, token, agent);
        held_back.extend(older.map(|older| (slot.to_owned(), older.revision)));
        revisions.insert(slot.to_owned(), config.revision);
        let name = facts.maker().config_name(slot);
        let stored = facts.observed.secrets.get(&name);
        if !stored.is_some_and(|stored| in_place(stored, &desired)) {
            publications.push(Publication {
                desired,
                stored: stored.cloned(),
            });
        }
    }
    Ok(Configs {
        certify: None,
        publications,
        in_place: WorkerConfigs {
            revisions,
            wanted: Arc::new(wanted),
            held_back,
            versions,
        },
    })
}

/// What a machine should have after it has joined, when its bootstrap kubeconfig has no token any more.
fn joined(mut wanted: Wanted, pool: &NodePool) -> Wanted {
    wanted.overwrites_edits = pool.rollout.overwrites_edits;
    wanted
        .files
        .retain(|file| file.path != BOOTSTRAP_KUBECONFIG);
    wanted
}

/// What is left of [`Bound::PoolUserDataBytes`] after one more machine.
pub fn room_after(left: usize, user_data: usize) -> Option<usize> {
    left.checked_sub(user_data)
}

/// All user data is held in memory until the last machine is rendered, so its total size is bounded.
fn too_large_together() -> Problem {
    Problem {
        path: "spec.machineConfig.files".to_owned(),
        reason: ProblemReason::InvalidSpec,
        message: format!(
            "makes user data of more than {} bytes for all machines of the pool together; let machines \
             fetch large files themselves, or split the pool",
            Bound::PoolUserDataBytes.limit()
        ),
    }
}

/// The first problem that keeps machine configs from being written, found before they get tokens and certificates of agents.
pub fn unwritable(facts: &Facts<'_>, renew: &BTreeMap<String, Renewal>) -> Option<Problem> {
    let first = renew.iter();
    let mut first = first
        .filter(|(_, renewal)| **renewal == Renewal::First)
        .peekable();
    first.peek()?;
    let mut pool = Cow::Borrowed(facts.pool);
    if pool.cluster.agent.is_some() {
        pool.to_mut().cluster.agent = None;
    }
    let facts = Facts {
        pool: &pool,
        ..*facts
    };
    let agents = agents::stored(&facts, std::iter::empty());
    first.find_map(|(slot, _)| render(&facts, slot, None, &agents).err())
}

/// The desired state of a machine after it has joined, keys included; `None` while something is missing.
pub fn machine(facts: &Facts<'_>, machine: &NodeName) -> Option<MachineSpec> {
    let agents = agents::stored(facts, std::iter::once(machine));
    let contents = contents(facts, machine.as_str(), None, &agents);
    Some(contents.ok()?.machine)
}

fn render(
    facts: &Facts<'_>,
    slot: &str,
    token: Option<&Token>,
    agents: &PkiState,
) -> Result<(MachineSpec, MachineConfig), Problem> {
    let contents = contents(facts, slot, token, agents)?;
    let config = contents.assemble(facts.pool.cluster.size_budget_bytes);
    let config = config.map_err(|error| problem(facts.pool, slot, error.to_string()))?;
    Ok((contents.machine, config))
}

fn contents(
    facts: &Facts<'_>,
    slot: &str,
    token: Option<&Token>,
    agents: &PkiState,
) -> Result<Contents, Problem> {
    let pool = facts.pool;
    let problem = |message: &str| problem(pool, slot, message.to_owned());
    let worker = pool.worker(slot);
    let worker = worker.ok_or_else(|| problem("is not a machine of the pool"))?;
    let server = pool.cluster.node_endpoint();
    let server = server.ok_or_else(|| problem("no machine serves"))?;
    let agent = worker.name.as_ref();
    let agent = agent.and_then(|name| agents::credentials(agents, name));
    let contents = worker_contents(pool, worker, &server, facts.ca_pem, token, agent);
    contents.map_err(|error| problem(&error.to_string()))
}

fn problem(pool: &NodePool, slot: &str, message: String) -> Problem {
    Problem {
        path: match &pool.workers {
            Workers::Listed(_) => format!("spec.machines[{slot}]"),
            Workers::Open { .. } => "spec".to_owned(),
        },
        reason: ProblemReason::InvalidSpec,
        message,
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::ByteString;
    use k8s_openapi::api::core::v1::Secret;
    use seedbed_core::pki::state::FoundCa;
    use serde_json::Value;

    use super::*;
    use crate::minimal;

    fn versions(world: &Value) -> InputVersions {
        let secret = |(name, of): (&String, &Value)| {
            let metadata = json!({"name": name, "uid": of[0], "resourceVersion": of[1]});
            let secret: Secret = serde_json::from_value(json!({"metadata": metadata})).unwrap();
            (name.clone(), secret)
        };
        let pool = json!({"metadata": {"generation": world["generation"]}});
        let control_plane = json!({
            "metadata": {"generation": world["cluster"]},
            "status": {"version": world["running"]},
        });
        let observed = Observed {
            object: Arc::new(minimal::node_pool(pool)),
            generation: None,
            previous: None,
            control_plane: minimal::control_plane(control_plane),
            ca_pem: FoundCa::Absent,
            agents_ca: world["agents"].as_str().map(|ca| {
                let ca = ByteString(ca.as_bytes().to_vec());
                [(CERTIFICATE.to_owned(), ca)].into()
            }),
            secrets: world["secrets"]
                .as_object()
                .unwrap()
                .iter()
                .map(secret)
                .collect(),
            contents: BTreeMap::new(),
            contents_digest: [u8::try_from(world["content"].as_u64().unwrap()).unwrap(); 32],
        };
        let token = world["token"].as_str();
        let token = token.map(|id| Token::new(id, "0123456789abcdef").unwrap());
        let slots = [("w-1", token.as_ref())];
        let slots = &slots[..usize::from(world["needed"] == true)];
        let ca = world["ca"].as_str().unwrap();
        InputVersions::of(&observed, ca, slots, &Members::default(), |slot| {
            format!("prod-{slot}")
        })
    }

    #[test]
    fn whatever_machine_configs_are_made_of_changes_the_versions() {
        let world = json!({
            "generation": 1, "cluster": 1, "running": "v1.37.1", "ca": "A", "agents": null, "content": 1,
            "token": "abcdef", "needed": true,
            "secrets": {"prod-w-1": ["u", "7"], "prod-workers-tokens": ["v", "8"]},
        });
        assert_eq!(versions(&world), versions(&world));
        for (pointer, value) in [
            ("/generation", json!(2)),
            ("/cluster", json!(2)),
            ("/running", json!("v1.37.2")),
            ("/ca", json!("AB")),
            ("/agents", json!("B")),
            ("/content", json!(2)),
            ("/token", json!("bbbbbb")),
            ("/token", json!(null)),
            ("/needed", json!(false)),
            ("/secrets/prod-w-1/1", json!("9")),
            // Deleted and recreated.
            ("/secrets/prod-w-1/0", json!("w")),
            ("/secrets", json!({})),
        ] {
            let mut changed = world.clone();
            *changed.pointer_mut(pointer).unwrap() = value;
            assert_ne!(versions(&changed), versions(&world), "{pointer}");
        }
        // Another CA of the agents needs no approval.
        let source = |world: &Value| WorkerConfigs {
            versions: versions(world),
            ..WorkerConfigs::default()
        };
        for (pointer, value, is_same) in [
            ("/generation", json!(2), false),
            ("/cluster", json!(2), false),
            ("/agents", json!("B"), true),
        ] {
            let mut changed = world.clone();
            *changed.pointer_mut(pointer).unwrap() = value;
            let is_found = source(&changed).source() == source(&world).source();
            assert_eq!(is_found, is_same, "{pointer}");
        }
        let mut upgraded = source(&world);
        upgraded.versions.release = "a later one";
        assert_ne!(upgraded.source(), source(&world).source());
        // Approvals and retired tokens are no part of a machine config.
        let mut same = world.clone();
        same["secrets"]["prod-workers-tokens"] = json!(["v", "9"]);
        assert_eq!(versions(&same), versions(&world));
    }
}
