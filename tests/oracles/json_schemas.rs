//! The schemas of `seedbed crds --json-schema`, as kubeconform reads them.

use std::process::Command;

use anyhow::{Result, ensure};
use testbed::{checkout, progress, rootfs};

#[test]
fn the_examples_pass_kubeconform_and_a_misspelt_field_does_not() -> Result<()> {
    let (folder, program) = (
        tempfile::tempdir()?,
        rootfs::made_by("go/kubeconform.sh", &[])?,
    );
    let schemas = folder.path().join("schemas");
    let mut write = Command::new(env!("CARGO_BIN_EXE_seedbed"));
    progress::output(write.args(["crds", "--json-schema"]).arg(&schemas))?;
    let check = |files: &str| {
        let script = format!(
            "{}/kubeconform -summary -ignore-missing-schemas -schema-location '{}/{{{{.ResourceKind}}}}_{{{{.ResourceAPIVersion}}}}.json' {files}",
            program.display(),
            schemas.display()
        );
        let output = Command::new("sh")
            .args(["-c", &script])
            .current_dir(checkout())
            .output()?;
        anyhow::Ok(String::from_utf8(output.stdout)?)
    };
    let summary = check("examples/*.yaml")?;
    ensure!(
        summary.contains("Invalid: 0, Errors: 0") && !summary.contains("Valid: 0"),
        "{summary}"
    );

    let wrong = folder.path().join("wrong.yaml");
    let example = std::fs::read_to_string(checkout().join("examples/files.yaml"))?;
    std::fs::write(
        &wrong,
        example.replacen("  machineConfig:", "  machineconfig:", 1),
    )?;
    let summary = check(&wrong.display().to_string())?;
    ensure!(
        summary.contains("machineconfig") && summary.contains("Invalid: 1"),
        "{summary}"
    );
    Ok(())
}
