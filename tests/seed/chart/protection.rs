//! The chart's admission policy in a real API server.

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use testbed::wait::{LIMIT, block_until};

use super::release::Release;
use super::{chart, root};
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
    allowed(&["-n", "clusters", "controlplane", "production"]).context("without the policy")?;
    let values = "admissionPolicy.enabled=true,watchNamespaces={clusters,open}";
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
    allowed(&["-n", "unwatched", "controlplane", "prod"]).map(drop)
}
