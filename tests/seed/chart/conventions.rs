//! Values that people expect of any chart.

use std::process::Command;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use testbed::progress;

use super::{chart, helm, only, render};

fn with(values: &Value) -> Result<Vec<Value>> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, values.to_string())?;
    render(&["--values", &file.path().display().to_string()])
}

#[test]
fn it_can_be_a_dependency_with_a_switch() -> Result<()> {
    let (home, parent) = (tempfile::tempdir()?, tempfile::tempdir()?);
    let dependency = json!({"name": "seedbed", "version": "*", "condition": "seedbed.enabled"});
    let description = json!({"apiVersion": "v2", "name": "platform", "version": "1.0.0", "dependencies": [dependency]});
    std::fs::write(parent.path().join("Chart.yaml"), description.to_string())?;
    std::fs::create_dir(parent.path().join("charts"))?;
    progress::output(
        Command::new("cp")
            .arg("-rL")
            .arg(chart())
            .arg(parent.path().join("charts")),
    )?;
    for is_enabled in [true, false] {
        let (path, values) = (
            parent.path().display().to_string(),
            format!("seedbed.enabled={is_enabled},global.a=b"),
        );
        let rendered = helm(
            home.path(),
            None,
            &["template", "platform", &path, "--set", &values],
        )?;
        assert_eq!(rendered.contains("kind: Deployment"), is_enabled);
    }
    Ok(())
}

#[test]
fn the_usual_values_have_their_usual_effect() -> Result<()> {
    let (volume, mount) = (
        json!({"name": "ca", "configMap": {"name": "ca"}}),
        json!({"name": "ca", "mountPath": "/ca"}),
    );
    let objects = with(&json!({
        "fullnameOverride": "own", "commonLabels": {"team": "platform", "app.kubernetes.io/name": "other"},
        "extraVolumes": [volume], "extraVolumeMounts": [mount], "backup": {"volume": {"claimName": "store"}},
        "podSecurityContext": {"runAsUser": 1000}, "securityContext": {"readOnlyRootFilesystem": false},
        "podDisruptionBudget": {"maxUnavailable": "50%"}, "crds": {"annotations": {"team": "platform"}},
    }))?;
    for labels in objects.iter().map(|object| &object["metadata"]["labels"]) {
        ensure!(
            labels["team"] == "platform" && labels["app.kubernetes.io/name"] == "seedbed",
            "{labels}"
        );
    }
    let deployment = only(&objects, "Deployment");
    let pod = &deployment["spec"]["template"]["spec"];
    let container = &pod["containers"][0];
    assert_eq!(
        [&deployment["metadata"]["name"], &pod["serviceAccountName"]],
        ["own"; 2]
    );
    assert_eq!(
        [&pod["volumes"][1], &container["volumeMounts"][1]],
        [&volume, &mount]
    );
    ensure!(
        pod["securityContext"]["runAsUser"] == 1000
            && pod["securityContext"]["runAsNonRoot"] == true
    );
    let context = &container["securityContext"];
    ensure!(
        context["readOnlyRootFilesystem"] == false && context["allowPrivilegeEscalation"] == false
    );
    assert_eq!(
        only(&objects, "PodDisruptionBudget")["spec"]["maxUnavailable"],
        "50%"
    );
    let kept = json!({"helm.sh/resource-policy": "keep", "argocd.argoproj.io/sync-options": "Prune=false,Delete=false", "team": "platform"});
    let definitions = objects
        .iter()
        .filter(|object| object["kind"] == "CustomResourceDefinition");
    assert_eq!(
        Vec::from_iter(definitions.map(|it| &it["metadata"]["annotations"])),
        [&kept; 4]
    );
    Ok(())
}
