//! `examples/gitops`: its values with the real helm, and its clusters with the real operator. The journey `gitops` runs Flux.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use testbed::{Component, build, progress};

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

fn kustomized(folder: &Path) -> Result<String> {
    let mut kubectl = Command::new(build::program(Component::Kubernetes, "kubectl")?);
    progress::output(kubectl.arg("kustomize").arg(folder))
}

#[test]
fn the_workflow_shows_a_commit_and_fails_on_a_downgrade() -> Result<()> {
    let workflow = documents(".github/workflows/plan.yaml")?.remove(0);
    let step = workflow["jobs"]["plan"]["steps"][2]["run"]
        .as_str()
        .context("no step")?;
    let programs = [
        build::program(Component::Kubernetes, "kubectl")?,
        env!("CARGO_BIN_EXE_seedbed").into(),
    ];
    let [kubectl, seedbed] = programs
        .each_ref()
        .map(|program| program.with_file_name("").display().to_string());
    for (version, code, verdict) in [
        ("v1.37.4", 0, "Changed clusters: 2 of 2.**"),
        ("v1.37.2", 1, "fails on: Downgrade"),
        ("v1.34.3", 2, "would refuse 2"),
    ] {
        let folder = tempfile::tempdir()?;
        let script = format!(
            "cp -r {} repository; cd repository; git init -q
            commit() {{
                sed -i \"s/version: v1.*/version: $1/\" base/control-plane.yaml
                git add .; git -c user.name=a -c user.email=a@example.net commit -qm $1
            }}
            commit v1.37.3; commit {version}\n{step}",
            path("").display()
        );
        let summary = folder.path().join("summary");
        let mut bash = Command::new("bash");
        bash.args(["-eo", "pipefail", "-c", &script])
            .current_dir(&folder)
            .env("RUNNER_TEMP", folder.path());
        bash.env(
            "PATH",
            format!("{seedbed}:{kubectl}:{}", std::env::var("PATH")?),
        );
        let output = bash.env("GITHUB_STEP_SUMMARY", &summary).output()?;
        ensure!(
            output.status.code() == Some(code)
                && std::fs::read_to_string(summary)?.contains(verdict),
            "{output:?}"
        );
    }
    Ok(())
}

/// Kustomize breaks the base64 of a generated Secret into lines, and gives the Secret another name.
#[test]
fn a_generated_secret_reaches_the_machines() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let repository = folder.path().join("repository");
    progress::output(Command::new("cp").arg("-r").arg(path("")).arg(&repository))?;
    let (overlay, content) = (
        repository.join("clusters/staging"),
        "a line of the file\n".repeat(20),
    );
    let append = |file: &str, text: &str| {
        let before = std::fs::read_to_string(overlay.join(file)).unwrap_or_default();
        std::fs::write(overlay.join(file), before + text)
    };
    append("motd", &content)?;
    append(
        "kustomization.yaml",
        "secretGenerator: [{name: files, files: [motd]}]\n",
    )?;
    append(
        "workers.yaml",
        "  machineConfig: {files: [{path: /etc/motd, contentFrom: {secretKeyRef: {name: files, key: motd}}}]}\n",
    )?;
    std::fs::write(folder.path().join("all.yaml"), kustomized(&overlay)?)?;
    let mut render = Command::new(env!("CARGO_BIN_EXE_seedbed"));
    progress::output(
        render
            .args(["render", "-f", "all.yaml", "-o", "out"])
            .current_dir(&folder),
    )?;
    let rendered = folder
        .path()
        .join("out/nodepool-staging-workers/w-1/etc/motd");
    assert_eq!(std::fs::read_to_string(rendered)?, content);
    Ok(())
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
    let rendered = Value::from(objects).to_string();
    ensure!(
        rendered.contains("\"--watch-namespaces=clusters\"")
            && rendered.contains("seedbed-delivery:")
    );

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
            let text = kustomized(&path(&format!("clusters/{name}")))?;
            let text = text.replace("namespace: clusters", "namespace: gitops");
            let file = tempfile::NamedTempFile::new()?;
            // The stage's addresses, which refuse connections.
            std::fs::write(&file, text.replace(network, "198.18.0."))?;
            let mut apply = stage.seed.kubectl()?;
            apply.args(["apply", "--server-side", "--validate=strict", "--filename"]);
            progress::output(apply.arg(file.path()))?;
            space.published(&format!("{name}-cluster")).await?;
        }
        operator.stop().await
    });
}
