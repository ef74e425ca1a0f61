//! What people keep outside a seed, from format 3 on: a backup, a directory of `seedbed move`, and a state directory.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};
use testbed::servers::Servers;
use testbed::{StateDir, netns, progress};

use crate::operator::Operator;
use crate::seed_stage::{SeedStage, Space};
use crate::site::find;
use crate::{PROGRAM, formats};

/// The first format that has these.
pub const SINCE: u8 = 3;

fn seedbed(stage: &SeedStage, program: &Path, folder: &Path, line: &str) -> Result<String> {
    let mut seedbed = netns::command(stage.seed.netns(), program);
    seedbed.env("KUBECONFIG", stage.seed.admin_kubeconfig());
    progress::output(seedbed.args(line.split(' ')).current_dir(folder))
}

/// Has an earlier `program` take a backup and save the cluster. Its operator has `folder/backups` as its volume.
pub async fn capture_backup_and_move(
    space: &Space<'_>,
    program: &Path,
    folder: &Path,
) -> Result<()> {
    let mut keygen = Command::new("age-keygen");
    let recipient = progress::output(keygen.arg("-y").arg(folder.join("identity.txt")))?;
    let recipient = recipient.trim();
    let backup = json!({"schedule": "0 0 29 2 *", "volume": {}, "recipients": [recipient]});
    let patch = json!({"spec": {"backup": backup}});
    space
        .patch::<seedbed::crd::ControlPlane>("prod", &patch)
        .await?;
    for line in [
        "backup now prod".to_owned(),
        format!("move prod --to-directory moved --recipient {recipient}"),
    ] {
        seedbed(
            space.stage,
            program,
            folder,
            &format!("{line} -n {}", space.name),
        )?;
    }
    Ok(())
}

/// Has an earlier `program` make a cluster of one server.
pub fn capture_state_directory(format: u8, program: &Path, folder: &Path) -> Result<()> {
    let state = StateDir::for_test("capture")?;
    let laptop = &Servers::start(&state, 1)?.laptop;
    fs::copy(program, laptop.file("/usr/local/bin/seedbed"))?;
    fs::create_dir_all(laptop.file("/root/.config/seedbed"))?;
    fs::copy(
        folder.join("identity.txt"),
        laptop.file("/root/.config/seedbed/identity.txt"),
    )?;
    laptop.shell_output(
        r#"cd /root && export HOME=/root && seedbed init ubuntu@10.0.0.11 >first.yaml && fit-to-testbed first.yaml &&
           kubectl patch --local -f first.yaml --type merge -o yaml >cluster.yaml \
               -p '{"spec": {"certificates": {"leafValidity": "876000h", "caValidity": "876000h"}}}' &&
           seedbed up -f cluster.yaml && rm prod.seedbed/.gitignore"#,
    )?;
    let files = ["/root/cluster.yaml", "/root/prod.seedbed"].map(|path| laptop.file(path));
    progress::output(Command::new("cp").arg("-r").args(files).arg(folder))?;
    if format >= 4 {
        laptop.shell_output(include_str!("unfinished.sh"))?;
        let unfinished = laptop.file("/root/unfinished");
        progress::output(Command::new("cp").arg("-r").arg(unfinished).arg(folder))?;
    }
    Ok(())
}

#[test]
fn backups_and_directories_give_a_new_seed_the_same_keys() -> Result<()> {
    SeedStage::joinable("saved", false)?.run_here(async |stage| {
        for (format, folder) in formats().filter(|(format, _)| *format >= SINCE) {
            let opened = open(stage, format, &folder).await;
            opened.with_context(|| format!("format {format}"))?;
        }
        Ok(())
    });
    Ok(())
}

async fn open(stage: &SeedStage, format: u8, folder: &Path) -> Result<()> {
    let run = |line: &str| seedbed(stage, Path::new(PROGRAM), folder, line);
    let backups = format!("--directory backups/format-{format}/prod");
    let verified = run(&format!(
        "backup verify prod {backups} --identity identity.txt"
    ))?;
    ensure!(verified.contains("is intact"), "{verified}");

    let seed: Vec<Value> = serde_json::from_slice(&fs::read(folder.join("seed.json"))?)?;
    let of_seed = &find(&seed, "Secret", "prod-ca")?["data"]["tls.crt"];
    let kubeconfig = fs::read_to_string(folder.join("prod.seedbed/kubeconfig"))?;
    let kubeconfig: Value = serde_saphyr::from_str(&kubeconfig)?;
    let of_state = &kubeconfig["clusters"][0]["cluster"]["certificate-authority-data"];
    for (name, source, ca) in [
        ("backup", &*format!("--from-backup {backups}"), of_seed),
        ("moved", "--from-directory moved", of_seed),
        (
            "state",
            "--from-directory prod.seedbed -f cluster.yaml",
            of_state,
        ),
    ] {
        let space = Space::new(stage, &format!("{name}-{format}")).await?;
        let operator = Operator::start(&space, "today", &[]).await?;
        let to = &space.name;
        run(&format!(
            "move prod {source} --identity identity.txt --source-is-off --to-namespace {to}"
        ))?;
        let taken = json!(space.api::<Secret>().get("prod-ca").await?);
        ensure!(taken["data"]["tls.crt"] == *ca, "{name}: the CA is another");
        operator.stop().await?;
    }
    Ok(())
}
