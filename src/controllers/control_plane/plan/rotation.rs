//! What holds a rotation in its phase. Pure.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use seedbed_core::crd::{self, RotationStatus};
use seedbed_core::domain::{ControlPlane, Problem, ProblemReason, Profile, sha256_hex, untrusted};
use seedbed_core::machine::{keys, reported};
use seedbed_core::manifests::api_server_files::{ENCRYPTION, encryption, has_own_keys};
use seedbed_core::objects::names;
use seedbed_core::pki::rotation::steps::{Next, StoredKeys};
use seedbed_core::pki::rotation::{Edit, Key, Phase};
use seedbed_core::pki::{EncryptionKeys, secret_names};
use seedbed_core::resolve::control_plane::Resolved;
use seedbed_core::rollout::{approval, approved, short_hash};
use serde_json::json;

use crate::control_plane::live::Live;
use crate::following;
use crate::machine_secrets::plan::Blocked;

const NEEDS: &str = "needs spec.agent.enabled and spec.rollout.strategy: InPlace";

pub enum Hold {
    /// What it waits for.
    For(String),
    Refused(String),
    /// What a person has to approve, and the hash for that.
    Question(String, String),
}

impl Hold {
    /// `next` are the keys of the next edit.
    pub fn status(self, phase: Phase, stored: &StoredKeys, mut next: Vec<Key>) -> RotationStatus {
        next.extend(stored.under_way().map(|(key, _)| key));
        next.sort();
        next.dedup();
        let (phase, message, hash) = match self {
            Self::For(what) => (phase, format!("waiting for {what}"), None),
            Self::Refused(why) if stored.under_way().next().is_none() => {
                (Phase::Refused, why, None)
            }
            Self::Refused(why) => (self::phase(stored), why, None),
            Self::Question(question, hash) => (phase, question, Some(hash)),
        };
        RotationStatus {
            phase,
            keys: next,
            message: untrusted(&message, 2000),
            hash,
        }
    }
}

pub fn phase(stored: &StoredKeys) -> Phase {
    let phases = stored.under_way().filter_map(|(_, record)| record.phase);
    phases.min().unwrap_or(Phase::Pending)
}

/// Whether a running cluster is to get its first encryption key. If its machines have had one, that is lost instead.
pub fn begins_encryption(
    control_plane: &ControlPlane,
    secrets: &BTreeMap<String, Secret>,
) -> Result<bool, Blocked> {
    let is_due = control_plane.profile < Profile::Hardened && has_own_keys(control_plane);
    if !is_due || secrets.contains_key(&secret_names::encryption(&control_plane.name)) {
        return Ok(false);
    }
    let files = secrets
        .values()
        .filter_map(|config| config.annotations().get(names::ANNOTATION_FILES));
    let files: Vec<BTreeMap<String, String>> = files
        .filter_map(|text| serde_json::from_str(text).ok())
        .collect();
    let plain = sha256_hex(encryption(&EncryptionKeys::default()));
    let begins = !files.is_empty()
        && files
            .iter()
            .all(|files| files.get(ENCRYPTION).is_none_or(|hash| *hash == plain));
    match begins && !control_plane.restarts_in_place {
        false => Ok(begins),
        true => Err(Blocked::Stalled(vec![Problem {
            path: "spec.encryption.enabled".to_owned(),
            reason: ProblemReason::InvalidSpec,
            message: format!("is true, which in a running cluster {NEEDS}; set these"),
        }])),
    }
}

/// Every agent has to answer first: one of them may have newer keys than the seed.
pub fn may_begin(next: &Next, resolved: &Resolved, live: &Live) -> Result<(), Hold> {
    let spec = &resolved.control_plane;
    if let Some(why) = &next.refusal {
        let others = if next.edit == Edit::Trust {
            "; name the other keys with --key, or in rotation.keys"
        } else {
            ""
        };
        return Err(Hold::Refused(format!("{why}{others}")));
    } else if !spec.restarts_in_place {
        return Err(Hold::Refused(format!("it {NEEDS}")));
    } else if live
        .api_version
        .is_some_and(|running| running.minor != resolved.versions.wanted.minor)
    {
        return Err(Hold::For("the upgrade to end".to_owned()));
    }
    spec.machines.iter().try_for_each(|machine| {
        let answer = reported(&live.answers.agents, &machine.name);
        answer
            .map(drop)
            .map_err(|why| Hold::For(format!("{}: {why}", machine.name)))
    })
}

/// The machines of the control plane that have yet to restart with the present keys. `None`: all have.
pub fn lagging(control_plane: &ControlPlane, live: &Live) -> Option<String> {
    let unasked = Err("its agent was not asked yet".to_owned());
    let lagging = control_plane.machines.iter().filter_map(|machine| {
        let report = live.answers.agents.get(&machine.name).unwrap_or(&unasked);
        let down =
            || (!live.is_ready(&machine.name)).then(|| "its API server is not ready".to_owned());
        let why = following::lacks(report, &[]).or_else(down)?;
        Some((
            report.is_ok(),
            report.as_ref().is_ok_and(|account| !account.has_followed()),
            &machine.name,
            why,
        ))
    });
    // One that does not answer holds up the others.
    let (count, (_, is_in_line, name, why)) = (lagging.clone().count(), lagging.min()?);
    let all = control_plane.machines.len();
    let done = format!("{} of {all} done", all - count);
    Some(match is_in_line {
        true => format!("the servers to restart with the new keys ({done})"),
        false => format!("{name} ({done}): {why}"),
    })
}

/// Whether machines must not get new keys yet. A cluster that manages itself could not be rescued with keys that only it has.
pub fn awaits_copy(object: &crd::ControlPlane, stored: &StoredKeys, live: &Live) -> bool {
    live.is_self_hosted && phase(stored) == Phase::Trusting && !is_saved(object, stored)
}

/// Whether a backup or `keys.age` has the keys as they are now.
fn is_saved(object: &crd::ControlPlane, stored: &StoredKeys) -> bool {
    let saved = object.annotations().get(names::ANNOTATION_KEYS_SAVED);
    let backup = object
        .status
        .as_ref()
        .and_then(|status| status.backup.as_ref())
        .filter(|backup| backup.needs_seed.is_none())
        .and_then(|backup| backup.last_time.as_ref());
    let backup = backup.and_then(|time| time.parse::<Timestamp>().ok());
    saved == Some(&keys::version(&stored.steps()).to_string())
        || stored
            .under_way()
            .all(|(_, record)| Some(record.since) < backup)
}

/// Asks a person if credentials end that people may have copied. `nodes` have no agent, and nobody renews the `tokens`.
pub fn may_retire(
    object: &crd::ControlPlane,
    stored: &StoredKeys,
    keys: &[Key],
    nodes: Option<&str>,
    tokens: &[String],
    plugins: &[String],
) -> Result<(), Hold> {
    let mut ending = Vec::new();
    if keys.contains(&Key::ClusterCa) {
        ending.push("every kubeconfig and client certificate from before the rotation".to_owned());
        ending.extend(nodes.map(|nodes| {
            format!("the Nodes without an agent, unless they have joined since ({nodes})")
        }));
    }
    if keys.contains(&Key::ServiceAccount) {
        ending.push(
            "copied service-account tokens, and whatever has a copy of their public key".to_owned(),
        );
        ending.extend((!tokens.is_empty()).then(|| {
            format!(
                "the tokens in these Secrets, until you create them again ({})",
                tokens.join(", ")
            )
        }));
        ending.extend((!plugins.is_empty()).then(|| {
            format!(
                "a network plugin that copies its token, as Calico and Multus do, unless you restart its DaemonSet now ({})",
                plugins.join(", ")
            )
        }));
    }
    let made: Vec<_> = stored
        .under_way()
        .map(|(key, record)| (key, record.made))
        .collect();
    let hash = short_hash(&json!(made).to_string());
    if ending.is_empty() || approved(object).as_ref() == Some(&hash) {
        return Ok(());
    }
    let command = approval(
        &object.namespace().unwrap_or_default(),
        "controlplanes.seedbed.dev",
        &object.name_any(),
        &hash,
    );
    let question = format!(
        "these will stop working: {}; approve with: {command}",
        ending.join("; ")
    );
    Err(Hold::Question(question, hash))
}

/// The note of the event about an edit.
pub fn note(next: &Next) -> String {
    let keys: Vec<&str> = next.keys.iter().map(|key| key.as_str()).collect();
    let what = match next.edit {
        Edit::Trust => "new keys are made, and machines learn of them",
        Edit::Switch => "the new keys are in use",
        Edit::Retire => "the old keys are being retired",
        Edit::Extend => "the certificates are extended",
        Edit::Finish(_) => "done",
        Edit::CleanAgain => "removing traces of old keys from the restored data",
    };
    format!("{}: {what}", keys.join(", "))
}
