//! Has Seedbed validate an edit, and checks that none is left out.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use seedbed::crd::EtcdRestore;
use serde_json::Value;
use testbed::{checkout, progress};

use super::{Edit, Manifest};

pub fn check(edit: &Edit) -> Result<()> {
    let before = with_earlier_edits(edit.base.manifest()?, edit)?;
    let after = before.clone().edited(edit)?;
    ensure!(after != before, "it changes nothing");
    match (render(&after), edit.refusal) {
        (Ok(()), Some(_)) => anyhow::bail!("Seedbed accepts it"),
        (Err(error), Some(words)) if format!("{error:#}").contains(words) => Ok(()),
        (rendered, _) => rendered,
    }
}

fn with_earlier_edits(manifest: Manifest, edit: &Edit) -> Result<Manifest> {
    edit.earlier.iter().try_fold(manifest, |manifest, earlier| {
        with_earlier_edits(manifest, earlier)?.edited(earlier)
    })
}

/// It checks the schemas and their rules, and resolves each object as the operator does.
fn render(manifest: &Manifest) -> Result<()> {
    let objects = manifest.objects.iter();
    objects
        .filter(|object| object["kind"] == "EtcdRestore")
        .try_for_each(check_restore)?;
    let file = tempfile::NamedTempFile::new()?;
    manifest.write(file.path())?;
    let mut render = Command::new(env!("CARGO_BIN_EXE_seedbed"));
    progress::output(
        render
            .args(["render", "--downloads", "-f"])
            .arg(file.path()),
    )
    .map(drop)
}

/// `render` skips this kind. Its type drops the fields that it does not know.
fn check_restore(object: &Value) -> Result<()> {
    let restore: EtcdRestore = serde_json::from_value(object.clone())?;
    let known = serde_json::to_value(restore.spec)?;
    ensure!(known == object["spec"], "only {known} is known");
    Ok(())
}

#[test]
fn every_edit_is_validated() -> Result<()> {
    const SIGNS: [&str; 3] = ["Edit::of(", "-> Edit {", "-> Result<Edit> {"];
    let mut grep = Command::new("grep");
    grep.args([
        "-rlF",
        "--exclude-dir=manifest",
        "--exclude=manifest.rs",
        "-e",
        &SIGNS.join("\n"),
    ]);
    let files = progress::output(grep.arg(checkout().join("tests/e2e")))?;
    for file in files.lines() {
        let source = fs::read_to_string(file)?;
        let (code, listed) = source
            .split_once("\nvalidate![")
            .with_context(|| format!("{file} does not end with validate!"))?;
        let makes_edit = |item: &&str| SIGNS.iter().any(|sign| item.contains(sign));
        for item in code.split("\n}\n").filter(makes_edit) {
            let (_, signature) = item.split_once("fn ").context("no function")?;
            let (name, _) = signature.split_once('(').context("no parameters")?;
            let is_listed = listed.contains(&format!("{name}("));
            ensure!(
                is_listed,
                "{file}: {name} makes an edit, and is not in validate!"
            );
        }
    }
    Ok(())
}
