//! Keeps the pods of a server from its cloud's metadata service, which serves the user data with the cluster's keys.
//!
//! Routing rules do that, because they need no packet filter, and no firewall's reload removes them. A drop-in adds them before
//! each start of the kubelet, and so before any pod. The first boot writes it, outside the revision, and an agent brings it to a
//! machine that has booted without it.

use serde::{Deserialize, Serialize};

use crate::domain::shell_word;

/// A POST of a [`MetadataOrder`] is answered with a [`MetadataReport`].
pub const ROUTE: &str = "/v1/metadata";
pub const DROP_IN: &str = "/etc/systemd/system/kubelet.service.d/10-seedbed-metadata.conf";
/// Most clouds use the first. The others are Alibaba's, and the IPv6 addresses of AWS, Google, Oracle and Scaleway.
pub const ADDRESSES: [&str; 6] = [
    "169.254.0.0/16",
    "100.100.100.200",
    "fd00:ec2::254",
    "fd20:ce::254",
    "fd00:c1::a9fe:a9fe",
    "fd00:42::42",
];
/// What a [`command`] prints if it has succeeded.
const DONE: &str = "done";
const SCRIPT: &str = include_str!("metadata.sh");
const REMOVE_RULES: &str = "for family in 4 6; do for pref in 2 1 3; do \
    while ip -$family rule del protocol kernel pref $pref 2>/dev/null; do :; done; done; done";

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MetadataOrder {
    pub machine: String,
    pub blocked: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MetadataReport {
    /// Why the machine is not as ordered.
    pub failure: Option<String>,
}

impl MetadataReport {
    /// From the `output` of a [`command`]. `None`: it has not run.
    pub fn of(output: Option<&str>) -> Self {
        let output = output.map_or("systemd does not run the agent's command", str::trim);
        Self {
            failure: (output != DONE).then(|| output.to_owned()),
        }
    }
}

/// The script without comments and indentation, because some clouds take only 16 KiB of user data.
fn script() -> String {
    let lines = SCRIPT.lines().map(str::trim);
    Vec::from_iter(lines.filter(|line| !line.starts_with('#'))).join("\n")
}

/// The content of [`DROP_IN`]. The kubelet starts even if it fails.
pub fn drop_in(addresses: &[&str]) -> String {
    let escaped = script().replace('$', "$$").replace('\n', "\\n");
    let addresses = addresses.join(" ");
    format!("[Service]\nExecStartPre=-/bin/sh -c '{escaped}' sh {addresses}\n")
}

/// A shell command that blocks these `addresses`, now and through the drop-in at `path`. Without any, it undoes both. It can be
/// repeated.
pub fn command(addresses: &[&str], path: &str) -> String {
    let path = shell_word(path);
    let steps = if addresses.is_empty() {
        format!("if [ -e {path} ]; then rm {path}; systemctl daemon-reload; fi; {REMOVE_RULES}")
    } else {
        let text = shell_word(drop_in(addresses).trim_end());
        let block = shell_word(&script());
        format!(
            "text={text}; if [ \"$(cat {path} 2>/dev/null)\" != \"$text\" ]; then \
             printf '%s\\n' \"$text\" >{path}; systemctl daemon-reload; fi; sh -c {block} sh {}",
            addresses.join(" ")
        )
    };
    format!("sh -ec {} 2>&1 && echo {DONE}", shell_word(&steps))
}
