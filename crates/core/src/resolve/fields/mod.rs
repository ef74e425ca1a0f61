//! Checks of spec fields that several kinds share.
//!
//! Pure. A [`Checker`] goes through a spec and collects every problem, not only the first, and every default that was
//! applied. Each message names the field, the value and the fix. A new check that several kinds need gets a function here; a
//! check of one kind stays in that kind's file.

mod agent;
mod certificates;
mod component;
mod etcd;
mod forbidden;
mod installation;
mod inventory;
mod known_flags;
mod listening;
mod machine;
mod machine_config;
mod named_files;
mod node_kubelet;
mod patches;
mod rollout;
mod text;
mod wait_for;
mod windows;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::bounds::Bound;
use crate::crd::{Arg, Check};
use crate::domain::{IgnoredChecks, KubeVersion, Problem, ProblemReason, untrusted};
use crate::manifests::ArgOwner;
use crate::versions::{etcd_minor, supported_minors};

pub use agent::agent;
pub use certificates::{CertificateFields, certificates};
pub(crate) use component::own_kubelet_args;
pub use component::{
    args, args_find_static_pods, component, env_vars, finds_static_pods, free_form, kubelet,
    lay_over,
};
pub use etcd::{apart_from_data, etcd_members};
pub use forbidden::{allowed_args, allowed_envs};
pub(crate) use installation::installation;
#[doc(hidden)]
pub use installation::{newer_programs, newest_release};
pub use inventory::{Inherited, inventory, split};
pub use known_flags::{inherited_kubelet, kubeadm_gate};
pub use listening::listening;
pub use machine::{CRI_SOCKET, address, cri_socket, labels, machine_name, taints};
pub(crate) use machine::{default_node_ip, provider_id};
#[doc(hidden)]
pub use machine_config::source_references;
pub use machine_config::{
    Content, ContentKind, ContentRef, MachineConfigFields, ReferencedData, Refusal,
    content_references, machine_config, user_files,
};
pub use named_files::{named_files, named_files_of_members};
pub use node_kubelet::node_kubelet;
pub use patches::{OF_CONTROL_PLANES, OF_ETCD_MACHINES, OF_SERVING_MACHINES, OF_WORKERS, patches};
pub(crate) use rollout::time;
pub use rollout::{renewal_requested, rollout};
pub use text::{
    absolute_path, directory, duration, image_repository, image_tag, label_value, lowercase_sans,
    object_name, sans,
};
pub(crate) use windows::time_zone;
pub use windows::windows;

/// Collects the problems and the applied defaults of one spec.
#[derive(Debug, Default)]
pub struct Checker {
    problems: Vec<Problem>,
    defaults: BTreeMap<String, String>,
    /// Minor releases that may run the programs, ascending. An argument has to exist in one of them. Empty: every argument
    /// is accepted.
    kubernetes_minors: Vec<u32>,
    etcd_minors: Vec<u32>,
    ignored: IgnoredChecks,
    /// Refused arguments that may turn out to repeat what Seedbed sets, by the path of their problem.
    reserved: BTreeMap<String, (ArgOwner, Arg)>,
    /// Other control planes may have their keys in the same etcd.
    pub(crate) shares_etcd: bool,
}

impl Checker {
    /// From now on, these checks only warn.
    pub(crate) fn ignore(&mut self, checks: Option<&Vec<Check>>) {
        self.ignored.add(checks.map_or(&[], Vec::as_slice));
    }

    /// Reports what a check has found. `None`: it guards quorum, identity or other tenants. The first finding of an ignored
    /// check goes with the defaults, which the status shows.
    pub(crate) fn fails(
        &mut self,
        check: impl Into<Option<Check>>,
        path: impl Into<String>,
        message: impl Into<String>,
    ) {
        let (check, path, message) = (check.into(), path.into(), message.into());
        if let Some(check) = check.filter(|check| self.ignored.has(*check)) {
            let warning = || untrusted(&format!("{path}: {message}"), Bound::RowMessage.limit());
            let key = format!("ignoreChecks[{check}]");
            self.defaults.entry(key).or_insert_with(warning);
        } else if let Err(message) = self.ignored.judge(check, Some(message)) {
            self.invalid(path, message);
        }
    }

    /// Takes back the refusal of each reserved argument below `path` that changes nothing.
    pub(crate) fn accept_repeats(&mut self, path: &str, repeats: impl Fn(ArgOwner, &Arg) -> bool) {
        let below = self.reserved.range(path.to_owned()..);
        let below = below.take_while(|(at, _)| at.starts_with(path));
        let repeated = below.filter(|(_, (owner, arg))| repeats(*owner, arg));
        let accepted: BTreeSet<&String> = repeated.map(|(at, _)| at).collect();
        if !accepted.is_empty() {
            self.problems
                .retain(|problem| !accepted.contains(&problem.path));
        }
    }

    /// From now on, checks arguments against this release of Kubernetes.
    pub fn expect_kubernetes(&mut self, version: KubeVersion) {
        self.kubernetes_minors = vec![version.minor];
    }

    /// From now on, accepts the arguments of any supported release of Kubernetes.
    pub fn expect_any_kubernetes(&mut self) {
        self.kubernetes_minors = supported_minors();
    }

    /// From now on, checks arguments against this release of etcd, given as an image tag or a version.
    pub fn expect_etcd(&mut self, version: Option<&str>) {
        self.etcd_minors = version.and_then(etcd_minor).into_iter().collect();
    }

    /// Minor releases that may run the program whose arguments are checked.
    fn minors(&self, owner: ArgOwner) -> &[u32] {
        match owner {
            ArgOwner::Etcd => &self.etcd_minors,
            _ => &self.kubernetes_minors,
        }
    }

    /// Reports a wrong value.
    pub fn invalid(&mut self, path: impl Into<String>, message: impl Into<String>) {
        self.push(path, ProblemReason::InvalidSpec, message);
    }

    /// Reports a field that this release of Seedbed does not support yet. `instead` says what to do.
    pub fn not_yet(&mut self, path: impl Into<String>, instead: &str) {
        let message = format!("is not supported by this release of Seedbed yet; {instead}");
        self.push(path, ProblemReason::NotYetSupported, message);
    }

    /// Reports an input that does not exist.
    pub fn missing(&mut self, path: impl Into<String>, message: impl Into<String>) {
        self.push(path, ProblemReason::MissingInput, message);
    }

    fn push(&mut self, path: impl Into<String>, reason: ProblemReason, message: impl Into<String>) {
        self.problems.push(Problem {
            path: path.into(),
            reason,
            message: message.into(),
        });
    }

    /// Returns the given value, or the default, which it records.
    pub fn or_default<T: fmt::Display>(&mut self, path: &str, given: Option<T>, default: T) -> T {
        given.unwrap_or_else(|| {
            self.note_default(path, &default);
            default
        })
    }

    /// Records an applied default, under its path without `spec.`.
    pub fn note_default(&mut self, path: &str, value: &impl fmt::Display) {
        let key = path.strip_prefix("spec.").unwrap_or(path);
        self.defaults.insert(key.to_owned(), value.to_string());
    }

    /// Returns the parsed value, or reports the error as a problem.
    pub fn take<T, E: fmt::Display>(
        &mut self,
        path: impl Into<String>,
        parsed: Result<T, E>,
    ) -> Option<T> {
        parsed
            .map_err(|error| self.invalid(path, error.to_string()))
            .ok()
    }

    /// Checks that a value is within bounds, both inclusive.
    pub fn within(&mut self, path: &str, value: i64, least: i64, most: i64) -> bool {
        let ok = (least..=most).contains(&value);
        if !ok {
            let message = format!("{value} is out of range; give a value of {least} to {most}");
            self.invalid(path, message);
        }
        ok
    }

    /// Checks a TCP port.
    pub fn port(&mut self, path: &str, value: i32) -> Option<u16> {
        self.within(path, value.into(), 1, u16::MAX.into());
        u16::try_from(value).ok().filter(|port| *port > 0)
    }

    /// Returns every problem, and the defaults that were applied.
    pub fn finish(self) -> (Vec<Problem>, BTreeMap<String, String>) {
        (self.problems, self.defaults)
    }

    /// Returns what the spec resolved to, with the defaults that were applied.
    ///
    /// # Errors
    /// Every problem of the spec, never an empty list.
    pub fn conclude<T>(
        self,
        resolved: Option<T>,
    ) -> Result<(T, BTreeMap<String, String>), Vec<Problem>> {
        let (mut problems, defaults) = self.finish();
        match resolved {
            Some(resolved) if problems.is_empty() => Ok((resolved, defaults)),
            _ => {
                if problems.is_empty() {
                    problems.push(Problem {
                        path: "spec".to_owned(),
                        reason: ProblemReason::InvalidSpec,
                        message: "could not be resolved; please report this object".to_owned(),
                    });
                }
                Err(problems)
            }
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
