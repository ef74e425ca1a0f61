//! A larger quota for a full etcd. No rollout can bring that, because a rollout needs a cluster that takes writes.

use serde::{Deserialize, Serialize};

use super::change::NewFile;
use super::running::parsed;
use super::{Change, FileContent, MachinePod, MachineSpec, lasting};
use crate::crd::Arg;
use crate::domain::sha256_hex;
use crate::yaml::to_yaml;

/// Takes a POST with a [`QuotaOrder`].
pub const ROUTE: &str = "/v1/etcd-quota";

const FLAG: &str = "quota-backend-bytes";
/// etcd's default, which is also what 0 means.
const DEFAULT_BYTES: u64 = 2 << 30;

/// The quota that these arguments of etcd ask for.
pub fn wanted(args: &[Arg]) -> u64 {
    let given = args.iter().rfind(|arg| arg.name == FLAG);
    let given = given.and_then(|arg| arg.value.parse().ok());
    given.filter(|bytes| *bytes > 0).unwrap_or(DEFAULT_BYTES)
}

#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct QuotaOrder {
    pub machine: String,
    /// The name of the change. Each attempt has another.
    pub change: String,
    pub bytes: u64,
}

impl QuotaOrder {
    /// The change that gives this `manifest` of etcd the quota, and nothing else. `None`: it is no manifest.
    pub fn change(&self, manifest: &[u8]) -> Option<Change> {
        let mut pod = parsed(manifest)?;
        let command = pod
            .pointer_mut("/spec/containers/0/command")?
            .as_array_mut()?;
        let (name, flag) = (format!("--{FLAG}="), format!("--{FLAG}={}", self.bytes));
        match command
            .iter_mut()
            .rfind(|word| word.as_str().is_some_and(|word| word.starts_with(&name)))
        {
            Some(word) => *word = flag.into(),
            None => command.push(flag.into()),
        }
        let path = MachinePod::Etcd.manifest();
        let file = NewFile {
            from: Some(sha256_hex(lasting(&path, manifest))),
            mode: 0o600,
            content: FileContent::new(to_yaml(&pod).ok()?),
        };
        Some(Change {
            restart: Some(self.change.clone()),
            files: [(path, file)].into(),
            ..Change::new(&self.machine, &[], &MachineSpec::default())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_quota_changes() {
        let manifest = |flags: &str| {
            format!("spec:\n  containers:\n  - command:\n    - etcd\n{flags}    name: etcd\n")
        };
        let order = QuotaOrder {
            machine: "cp-1".to_owned(),
            change: "quota".to_owned(),
            bytes: 8,
        };
        let raised = |flags| {
            let mut change = order.change(manifest(flags).as_bytes()).unwrap();
            String::from_utf8(change.files.pop_first().unwrap().1.content.to_vec()).unwrap()
        };
        let (old, new) = (
            "    - --quota-backend-bytes=4\n",
            "    - --quota-backend-bytes=8\n",
        );
        assert_eq!([raised(old), raised("")], [manifest(new), manifest(new)]);
        assert!(order.change(b"kind: Pod").is_none());
    }
}
