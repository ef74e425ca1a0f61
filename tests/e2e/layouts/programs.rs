//! Releases of containerd, runc and the CNI plugins that Seedbed does not know, from a mirror with their makers' checksum files.

use std::fs;

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::build::{self, NEXT_CONTAINERD};
use testbed::servers::APPROVE;
use testbed::wait::block_until;

use crate::manifest::{Base, Edit};
use crate::site::{CONTROL_PLANE, Site, UP_AGREED};
use crate::stage::MACHINES_LIMIT;

/// runc has one signed list for all architectures.
const PUBLISH: &str = "cd /srv/mirror && sha256sum cniPlugins >cniPlugins.sha256 &&
    for file in containerd next; do sha256sum $file >$file.sha256sum; done &&
    { printf -- '-----BEGIN PGP SIGNED MESSAGE-----\\nHash: SHA256\\n\\n%064d  runc.s390x\\n' 0
      echo \"$(sha256sum <runc | head -c 64)  runc.$(dpkg --print-architecture)\"; } >runc.sha256sum";

/// At the first boot, and then by the agent. Each first meets a file that differs from its checksum.
pub fn checksum_files(site: &Site) -> Result<()> {
    let mirror = &site.servers.jump;
    let next = build::containerd_of(NEXT_CONTAINERD)?;
    fs::copy(next, mirror.file("/srv/mirror/next"))?;
    site.run("seedbed init ubuntu@10.0.0.11 --without metrics-server >cluster.yaml && fit-to-testbed cluster.yaml")?;
    site.change(
        &unknown_release("containerd", "2.3.3", "containerd")
            .and(unknown_release("runc", "1.4.2", "runc"))
            .and(unknown_release("cniPlugins", "1.9.0", "cniPlugins")),
    )?;

    mirror.shell_output(&format!("{PUBLISH} && echo >>runc"))?;
    site.refuses(
        UP_AGREED,
        &["https://198.18.0.3/runc does not have SHA-256"],
    )?;
    mirror.shell_output(&format!(
        "{PUBLISH} && cp containerd.sha256sum next.sha256sum"
    ))?;
    site.run(UP_AGREED)?;

    site.edit(&unknown_release("containerd", NEXT_CONTAINERD, "next"))?;
    approve(site)?;
    let (_, why) = site.awaits_failure(CONTROL_PLANE)?;
    ensure!(why.contains("next.sha256sum does not match"), "{why}");

    mirror.shell_output(PUBLISH)?;
    approve(site)?;
    block_until("the new containerd", MACHINES_LIMIT, || {
        let runs = site.run("kubectl get nodes -o jsonpath={..containerRuntimeVersion}")?;
        ensure!(runs.ends_with(NEXT_CONTAINERD), "{runs}");
        Ok(())
    })
}

/// A single server's rollout asks first, and so does one that has failed.
fn approve(site: &Site) -> Result<()> {
    block_until("the question", MACHINES_LIMIT, || site.run(APPROVE)).map(drop)
}

fn unknown_release(program: &str, version: &str, file: &str) -> Edit {
    let download = json!({"version": version, "template": format!("https://198.18.0.3/{file}"), "sha256": null});
    Edit::of(Base::Init).spec(json!({"machineConfig": {"installation": {program: download}}}))
}

validate![
    unknown_release("containerd", NEXT_CONTAINERD, "next"),
    unknown_release("runc", "1.4.2", "runc"),
    unknown_release("cniPlugins", "1.9.0", "cniPlugins"),
];
