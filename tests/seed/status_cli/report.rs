//! `seedbed report` about a control plane that the real operator has published.

use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use anyhow::ensure;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::api::core::v1::{Event, Secret};
use kube::api::ListParams;
use seedbed::conditions::{MACHINE_CONFIGS_PUBLISHED, is_true};
use seedbed::crd::ControlPlane;
use serde_json::json;
use testbed::wait::until;

use super::fleet::{Done, command, word};
use crate::minimal;
use crate::operator::Operator;
use crate::seed_stage::{SeedStage, Space};

/// What people write into specs, although they should not.
const PLANTED: [&str; 6] = [
    "file-s3cr3t",
    "command-s3cr3t",
    "variable-s3cr3t",
    "annotation-s3cr3t",
    "url-s3cr3t",
    "abcdef.0123456789abcdef",
];

#[test]
fn a_report_has_what_a_bug_report_needs_and_no_key_or_token() {
    SeedStage::run("report", async |stage| {
        let space = Space::new(stage, "report").await?;
        let operator = Operator::start(&space, "report", &[]).await?;
        let [file, script, variable, annotation, password, token] = PLANTED;
        let object = minimal::three_machines(json!({
            "metadata": {"annotations": {"example.net/note": annotation}},
            "spec": {
                "apiServer": {"extraEnvs": [{"name": "PASSWORD", "value": variable}]},
                "machineConfig": {
                    "files": [{"path": "/etc/registry.conf", "content": format!("password = {file}")}],
                    "preCommands": [format!("login {script}")],
                },
            },
        }));
        space.control_plane(object).await?;
        until("the machine configs", async || {
            let status = space.api::<ControlPlane>().get("prod").await?.status;
            ensure!(
                status.is_some_and(|status| is_true(&status.conditions, MACHINE_CONFIGS_PUBLISHED))
            );
            Ok(())
        })
        .await?;
        operator.kill()?;
        let event: Event = serde_json::from_value(json!({
            "metadata": {"name": "quoting"},
            "involvedObject": {"apiVersion": "seedbed.dev/v1alpha1", "kind": "ControlPlane", "namespace": "report", "name": "prod"},
            "message": format!("\"login {script}\" with {token} failed at https://me:{password}@example.net"),
        }))?;
        space.create(&event).await?;

        let folder = tempfile::tempdir()?;
        let archive = folder.path().join("report.tar.gz");
        let words = format!("report -n report -o {}", word(&archive));
        let done = Done::of(&mut command(&space, &words))?;
        let is_told = done.out.contains("Left out: the operator's log")
            && done.out.contains("--operator-namespace");
        ensure!(done.code == Some(0) && is_told, "{done:?}");
        ensure!(
            archive.metadata()?.permissions().mode() & 0o077 == 0,
            "only for its owner"
        );
        let all = Done::of(Command::new("tar").arg("-xzOf").arg(&archive))?.out;
        for needed in [
            "/etc/registry.conf",
            "name: PASSWORD",
            MACHINE_CONFIGS_PUBLISHED,
            "kind: EtcdCluster",
            "login REDACTED\\\" with REDACTED failed at https://REDACTED@example.net",
            concat!("seedbed: \"", env!("CARGO_PKG_VERSION")),
        ] {
            ensure!(all.contains(needed), "no {needed} in\n{all}");
        }
        let secrets = space.api::<Secret>().list(&ListParams::default()).await?;
        let values = secrets
            .into_iter()
            .flat_map(|secret| secret.data.unwrap_or_default().into_values());
        let mut hidden: Vec<String> = PLANTED.map(str::to_owned).into();
        for value in values.filter(|value| value.0.starts_with(b"-----BEGIN")) {
            hidden.extend(
                String::from_utf8_lossy(&value.0)
                    .lines()
                    .nth(1)
                    .map(str::to_owned),
            );
            hidden.push(STANDARD.encode(&value.0[..48]));
        }
        ensure!(hidden.len() > 20, "the operator has made keys");
        for secret in hidden {
            ensure!(!all.contains(&secret), "{secret} is in\n{all}");
        }

        let again = Done::of(&mut command(&space, &words))?;
        ensure!(
            again.code == Some(1) && again.error.contains("choose another --output"),
            "{again:?}"
        );
        Ok(())
    });
}
