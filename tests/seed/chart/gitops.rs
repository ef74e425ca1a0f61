//! `examples/gitops`: its values with the real helm, and its clusters with the real operator. `tests/e2e/layouts/flux.rs` runs Flux.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use testbed::progress;

use super::{only, root, template};
use crate::operator::Operator;
use crate::seed_stage::{SeedStage, Space};

fn path(file: &str) -> PathBuf {
    root().join("examples/gitops").join(file)
}

fn documents(file: &str) -> Result<Vec<Value>> {
    Ok(serde_saphyr::from_multiple(&std::fs::read_to_string(
        path(file),
    )?)?)
}

#[test]
fn both_tools_install_this_chart_and_both_clusters() -> Result<()> {
    let flux = documents("flux/operator/seedbed.yaml")?;
    let argo = documents("argocd/applications.yaml")?;
    let source = &argo[1]["spec"]["source"];
    let version = env!("CARGO_PKG_VERSION");
    assert_eq!(only(&flux, "OCIRepository")["spec"]["ref"]["tag"], version);
    assert_eq!(source["targetRevision"], version);
    let values = &only(&flux, "HelmRelease")["spec"]["values"];
    assert_eq!(source["helm"]["valuesObject"], *values);
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, values.to_string())?;
    let objects = template(&["--values", &file.path().display().to_string()])?;
    let deployment = only(&objects, "Deployment").to_string();
    ensure!(deployment.contains("\"--watch-namespaces=clusters\""));

    let folders = |objects: &[Value], pointer: &str| -> Vec<PathBuf> {
        let found = objects
            .iter()
            .filter_map(|one| one.pointer(pointer)?.as_str());
        found.map(path).collect()
    };
    let all = ["flux/operator", "clusters/staging", "clusters/production"].map(path);
    assert_eq!(folders(&documents("flux/sync.yaml")?, "/spec/path"), all);
    assert_eq!(folders(&argo, "/spec/source/path"), all[1..]);

    // Other tests run the manual's health check.
    let patch = std::fs::read_to_string(path("argocd/health-patch.yaml"))?;
    let (_comment, patch) = patch.split_once('\n').context("empty")?;
    let manual = std::fs::read_to_string(root().join("docs/gitops.md"))?;
    ensure!(manual.contains(&format!("```yaml\n{patch}```")));
    Ok(())
}

#[test]
fn both_clusters_are_published() {
    SeedStage::run("operator", async |stage| {
        let space = Space::new(stage, "gitops").await?;
        let mut program = Command::new(env!("CARGO_BIN_EXE_seedbed"));
        program.env("SEEDBED_IMAGE", "registry.example.net/seedbed:own");
        let kubeconfig = space.service_account("one").await?;
        let operator = Operator::start_as(&space, "one", &kubeconfig, &[], program)?;
        for (name, network) in [("staging", "10.10.0."), ("production", "10.20.0.")] {
            let text =
                std::fs::read_to_string(path(&format!("clusters/{name}/control-plane.yaml")))?;
            let text = text.replace("namespace: clusters", "namespace: gitops");
            let file = tempfile::NamedTempFile::new()?;
            // The stage's addresses, which refuse connections.
            std::fs::write(&file, text.replace(network, "198.18.0."))?;
            let mut apply = stage.seed.kubectl()?;
            apply.args(["apply", "--server-side", "--validate=strict", "--filename"]);
            progress::output(apply.arg(file.path()))?;
            space.published(name).await?;
        }
        operator.stop().await
    });
}
