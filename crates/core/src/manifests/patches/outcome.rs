//! What patches make of an object, for checks that compare several objects. Its own faults are reported elsewhere.

use std::sync::Arc;

use k8s_openapi::api::core::v1::Container;
use serde_json::Value;

use super::command_line::{args, has_variable};
use super::{changed, patched};
use crate::crd::{Arg, PatchTarget};
use crate::domain::{Patch, elements};
use crate::manifests::ArgOwner;

/// An object before and after its patches.
pub(in crate::manifests) struct Outcome<'a> {
    pub before: Value,
    /// Null if a patch cannot be applied.
    pub after: Value,
    patches: Vec<&'a Patch>,
}

impl<'a> Outcome<'a> {
    /// Applies the patches of `target`.
    pub(in crate::manifests) fn of(
        before: Value,
        target: PatchTarget,
        all: &'a [Arc<Patch>],
    ) -> Self {
        let after = patched(before.clone(), target, all, |_, value| Ok(value.clone()));
        let patches = all.iter().map(|patch| &**patch);
        Self {
            before,
            after: after.unwrap_or_default(),
            patches: patches.filter(|patch| patch.target == target).collect(),
        }
    }

    /// The path of the patch that makes something true which `holds` after all patches; `None` if it held before them.
    pub(in crate::manifests) fn cause(&self, holds: &dyn Fn(&Value) -> bool) -> Option<String> {
        if holds(&self.before) {
            return None;
        }
        let counts: Vec<usize> = (1..self.patches.len()).collect();
        let index = counts.partition_point(|count| {
            let so_far = changed(self.before.clone(), &self.patches[..*count]);
            !so_far.is_ok_and(|value| holds(&value))
        });
        Some(self.patches.get(index)?.field().to_owned())
    }
}

/// The element of a list that has this name.
pub(in crate::manifests) fn named<'a>(list: &'a Value, name: &str) -> Option<&'a Value> {
    elements(list).find(|one| one["name"] == name)
}

/// The flags of `program` in the container of that name in a pod's `spec`. `None` if a script or a variable may hide some.
pub(in crate::manifests) fn flags_of(spec: &Value, program: &str) -> Option<Vec<Arg>> {
    let own = named(&spec["containers"], program)?;
    let given = elements(&own["command"]).chain(elements(&own["args"]));
    let words: Vec<String> = given.filter_map(Value::as_str).map(str::to_owned).collect();
    let is_program =
        |word: &String| !word.starts_with('-') && word.rsplit('/').next() == Some(program);
    let may_be_any = |word: &String| has_variable(word.split('=').next().unwrap_or_default());
    if !words.iter().any(is_program) || words.iter().any(may_be_any) {
        return None;
    }
    // All programs of Kubernetes spell their flags as the kubelet does.
    let spelling = match program {
        "etcd" => ArgOwner::Etcd,
        _ => ArgOwner::Kubelet,
    };
    let container = Container {
        command: Some(words),
        ..Container::default()
    };
    Some(args(spelling, &container))
}
