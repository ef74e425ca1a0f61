//! The chart's admission policy in a real API server.

use anyhow::{Context, Result, bail, ensure};
use seedbed::objects::names::{ANNOTATION_MOVED_TO, ANNOTATION_MOVING};
use serde_json::{Value, json};
use testbed::wait::{LIMIT, block_until};

use super::release::Release;
use super::{chart, of_kind, render, root};
use crate::minimal;

const PROTECTED: &str = "seedbed.dev/protected";

/// Needs a release whose definitions are established.
pub fn check(release: &Release<'_>) -> Result<()> {
    let create = |namespace: &str, object: &Value| {
        let file = release.home.path().join("object.json");
        std::fs::write(&file, object.to_string())?;
        release.kubectl(&["-n", namespace, "create", "-f", &file.display().to_string()])
    };
    let delete = |what: &[&str]| release.kubectl(&[&["delete", "--dry-run=server"], what].concat());
    // An API server takes a moment to load policies and their parameters.
    let refused = |what: &[&str], name: &str| {
        block_until("a refusal", LIMIT, || match delete(what) {
            Ok(said) => bail!("{said}"),
            Err(error) => {
                let said = format!("{error:#}");
                let is_named = said.contains(&format!(".seedbed.dev {name} {PROTECTED}-"));
                ensure!(is_named, "{said}");
                Ok(said)
            }
        })
    };
    let allowed = |what: &[&str]| block_until("a deletion", LIMIT, || delete(what));

    for namespace in ["clusters", "open", "unwatched"] {
        release.kubectl(&["create", "namespace", namespace])?;
    }
    let example = std::fs::read_to_string(root().join("examples/production.yaml"))?;
    let production: Value = serde_saphyr::from_multiple(&example)?.remove(0);
    create("clusters", &production)?;
    allowed(&["-n", "clusters", "controlplane", "production"])
        .context("while it is not watched")?;
    let values = "watchNamespaces={clusters,open}";
    release.helm(&["upgrade", "sb", &chart(), "--set", values])?;
    let marked = |value: &str| json!({"metadata": {"annotations": {PROTECTED: value}}});
    create("open", &minimal::control_plane(marked("false")))?;
    create("open", &minimal::etcd_cluster(json!({})))?;
    create("unwatched", &minimal::control_plane(marked("true")))?;

    let mut pool: Value = minimal::node_pool(marked("true"));
    pool["spec"]["maxNodes"] = json!(1);
    let etcd = minimal::etcd_cluster(marked("true"));
    for (resource, name, object) in [
        ("controlplanes", "production", None),
        ("etcdclusters", "state", Some(etcd)),
        ("nodepools", "workers", Some(pool)),
    ] {
        if let Some(object) = object {
            create("clusters", &object)?;
        }
        let definition = format!("{resource}.seedbed.dev");
        refused(&["-n", "clusters", resource, name], name)?;
        refused(&["crd", &definition], name)?;
        let said = refused(&["namespace", "clusters"], name)?;
        allowed(&["namespace", "open"])?;
        allowed(&["namespace", "unwatched"])?;

        let (_, command) = said.rsplit_once("kubectl ").context("no command")?;
        let command = command.lines().next().unwrap_or_default();
        release.kubectl(&command.split_whitespace().collect::<Vec<_>>())?;
        allowed(&["-n", "clusters", resource, name])?;
        allowed(&["namespace", "clusters"])?;
        allowed(&["crd", &definition])?;
    }
    allowed(&["-n", "open", "controlplane", "prod"])?;
    allowed(&["-n", "unwatched", "controlplane", "prod"])?;
    check_keys(release)
}

/// Waits until a deletion is refused for this reason. Returns the arguments of the kubectl command that the refusal names.
fn way_out(release: &Release<'_>, what: &[&str], reason: &str) -> Result<String> {
    block_until("a refusal", LIMIT, || {
        let Err(error) = release.kubectl(&[&["delete", "--dry-run=server"], what].concat()) else {
            bail!("{what:?} can be deleted");
        };
        let refusal = format!("{error:#}");
        ensure!(refusal.contains(reason), "{refusal}");
        let (_, command) = refusal.rsplit_once("kubectl ").context("no command")?;
        Ok(command.lines().next().unwrap_or_default().to_owned())
    })
}

/// Needs ControlPlane `prod` and EtcdCluster `state` in the watched namespace `open`, both unprotected.
fn check_keys(release: &Release<'_>) -> Result<()> {
    let kubectl = |line: &str| release.kubectl(&Vec::from_iter(line.split_whitespace()));
    let allowed = |what: &str| {
        block_until(&format!("the deletion of {what}"), LIMIT, || {
            kubectl(&format!("delete --dry-run=server {what}"))
        })
    };
    let create = |name: &str, content: &str| {
        kubectl(&format!("-n open create secret generic {name}"))?;
        kubectl(&format!(
            "-n open label secret {name} seedbed.dev/content={content}"
        ))
    };
    let namespace = ["namespace", "open"];
    create("prod-ca", "ca")?;
    way_out(release, &namespace, "such as Secret prod-ca")?;
    allowed("namespace clusters")?;

    for (copy, holder) in [
        ("copy-1", "controlplane prod"),
        ("copy-2", "etcdcluster state"),
    ] {
        create(copy, "kept")?;
        let uid = kubectl(&format!(
            "-n open get {holder} -o jsonpath={{.metadata.uid}}"
        ))?;
        kubectl(&format!(
            "-n open annotate secret {copy} seedbed.dev/kept-for={uid}"
        ))?;
        let secret = ["-n", "open", "secret", copy];
        let command = way_out(release, &secret, "is the kept copy")?;
        kubectl(&command)?;
        allowed(&secret.join(" "))?;
        kubectl(&format!("-n open annotate secret {copy} {PROTECTED}-"))?;
        for hold in [ANNOTATION_MOVING, ANNOTATION_MOVED_TO] {
            kubectl(&format!("-n open annotate {holder} {hold}=elsewhere"))?;
            allowed(&secret.join(" "))?;
            kubectl(&format!("-n open annotate {holder} {hold}-"))?;
            way_out(release, &secret, "is the kept copy")?;
        }
    }
    ensure!(kubectl("-n open delete secrets --all").is_err());
    let left = kubectl("-n open get secrets -o name")?;
    ensure!(
        left.split_whitespace()
            .eq(["secret/copy-1", "secret/copy-2"]),
        "{left}"
    );

    // A prune deletes the objects before their namespace.
    kubectl("-n open delete controlplanes,etcdclusters --all")?;
    allowed("-n open secret copy-1 copy-2")?;
    kubectl(&way_out(release, &namespace, "such as Secret copy-")?)?;
    allowed("namespace open").map(drop)
}

/// `helm upgrade --reuse-values` renders the templates with the defaults of the earlier chart.
pub fn check_reused_values(release: &Release<'_>) -> Result<()> {
    let has_policies = || {
        let names = release.kubectl(&["get", "validatingadmissionpolicies", "--output=name"])?;
        anyhow::Ok(names.contains("/keys.sb."))
    };
    let earlier = release.home.path().join("earlier");
    std::fs::create_dir_all(&earlier)?;
    std::fs::write(
        earlier.join("Chart.yaml"),
        "{apiVersion: v2, name: seedbed, version: 0.1.0}",
    )?;
    let current = std::fs::read_to_string(root().join("charts/seedbed/values.yaml"))?;
    let mut defaults: Value = serde_saphyr::from_str(&current)?;
    defaults["crds"]["install"] = false.into();
    for policy in [
        json!({"admissionPolicy": null}),
        json!({"admissionPolicy": {"enabled": false}}),
    ] {
        json_patch::merge(&mut defaults, &policy);
        std::fs::write(earlier.join("values.yaml"), defaults.to_string())?;
        release.helm(&[
            "upgrade",
            "sb",
            &earlier.display().to_string(),
            "--reset-values",
        ])?;
        ensure!(!has_policies()?);
        release.helm(&["upgrade", "sb", &chart(), "--reuse-values"])?;
        ensure!(has_policies()?, "after {policy}");
    }
    let off = "--set=admissionPolicy.disabled=true";
    let notes = release.helm(&["upgrade", "sb", &chart(), "--reuse-values", off])?;
    ensure!(
        !has_policies()? && notes.contains("no admission policies"),
        "{notes}"
    );
    release
        .helm(&["upgrade", "sb", &chart(), "--reset-values"])
        .map(drop)
}

#[test]
fn only_the_users_values_turn_the_policies_off() -> Result<()> {
    for (value, is_on) in [
        ("admissionPolicy.enabled=true", true),
        ("admissionPolicy=null", true),
        ("admissionPolicy.enabled=false", false),
        ("admissionPolicy.disabled=true", false),
    ] {
        let objects = render(&["--set", value])?;
        let policies = of_kind(&objects, "ValidatingAdmissionPolicy");
        ensure!(policies.is_empty() != is_on, "{value}");
    }
    Ok(())
}
