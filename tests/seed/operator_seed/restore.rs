//! Restores a lost ControlPlane by hand, as earlier releases have documented it, and an orphaned one as docs/deleting.md says.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::api::{DeleteParams, PropagationPolicy};
use seedbed::crd::{ControlPlane, EtcdCluster};
use serde_json::json;
use testbed::wait::until;
use testbed::{Component, build, netns, progress};

use super::user_cas::secret;
use crate::operator::Operator;
use crate::operator_objects::{control_plane, publish};
use crate::seed_stage::{SeedStage, Space, gone};

const LIST: &str = "kubectl -n clusters get secret,configmap -l seedbed.dev/control-plane=prod \
    -o custom-columns='KIND:.kind,NAME:.metadata.name,SEEDBED:.metadata.ownerReferences[*].blockOwnerDeletion'";
const SAVE: &str = "kubectl -n clusters get secret,configmap -l seedbed.dev/control-plane=prod -o yaml > prod-backup.yaml";
const CREATE: &str = "sed -e '/^    resourceVersion:/d' -e '/^    ownerReferences:/,/^      uid:/d' prod-backup.yaml \
    | kubectl -n clusters create -f -";

#[test]
fn a_control_plane_that_is_restored_into_another_seed_keeps_its_cluster() {
    SeedStage::run("operator", async |stage| {
        let space = Space::new(stage, "another-seed").await?;
        let operator = Operator::start(&space, "one", &[]).await?;
        publish(&space, &["prod".to_owned()]).await?;
        let (before, founding) = (space.secret_data().await?, space.founding("prod").await?);
        let backup = tempfile::tempdir()?;
        let mut planted = secret("prod-planted", None, &[]);
        let label = ("seedbed.dev/control-plane", "prod");
        planted.metadata.labels = Some([label].map(|(k, v)| (k.to_owned(), v.to_owned())).into());
        space.create(&planted).await?;
        let listed = run(&space, backup.path(), LIST)?;
        let foreign = listed.lines().skip(1);
        let foreign = foreign.filter(|line| !line.trim_end().ends_with("true"));
        let foreign: Vec<&str> = foreign.collect();
        let is_found = matches!(foreign[..], [one] if one.contains("prod-planted"));
        ensure!(is_found, "{listed}");
        space.delete::<Secret>("prod-planted").await?;
        run(&space, backup.path(), SAVE)?;
        space.delete::<ControlPlane>("prod").await?;
        gone(&space.api::<EtcdCluster>(), "prod").await?;
        gone(&space.api::<ConfigMap>(), "prod-etcd-ledger").await?;
        until("the Secrets to go", async || {
            let left = space.secrets().await?.into_keys();
            let left: Vec<String> = left.collect();
            ensure!(left.is_empty(), "{left:?}");
            Ok(())
        })
        .await?;

        let mut object = control_plane("prod");
        object["spec"]["paused"] = json!(true);
        space.control_plane(object).await?;
        space.condition("prod", "Paused", "True", "Paused").await?;
        run(&space, backup.path(), CREATE)?;
        reclaim(&space, backup.path())?;
        let resume = json!({"spec": {"paused": null}});
        space.patch::<ControlPlane>("prod", &resume).await?;
        space.published("prod").await?;
        ensure!(
            space.founded("prod").await? == founding,
            "it was founded again"
        );
        let (mut before, mut after) = (before, space.secret_data().await?);
        // It records the generation, which pausing has changed.
        for secrets in [&mut before, &mut after] {
            secrets.remove("prod.controlplane-spec");
        }
        ensure!(after == before, "Secrets have changed");
        operator.stop().await
    });
}

/// A new ControlPlane adopts nothing by name or label, because anybody could have written these.
#[test]
fn what_an_orphaning_deletion_leaves_waits_for_its_next_owner() {
    SeedStage::run("operator", async |stage| {
        let space = Space::new(stage, "orphaned").await?;
        let orphan = DeleteParams {
            propagation_policy: Some(PropagationPolicy::Orphan),
            ..DeleteParams::default()
        };
        let control_planes = space.api::<ControlPlane>();
        // The garbage collector finds new kinds up to 30 seconds late, and orphans only the dependents that it has seen by then.
        space.control_plane(control_plane("probe")).await?;
        control_planes.delete("probe", &orphan).await?;
        gone(&control_planes, "probe").await?;

        let operator = Operator::start(&space, "one", &[]).await?;
        publish(&space, &["prod".to_owned()]).await?;
        let (before, founding) = (space.secret_data().await?, space.founding("prod").await?);
        control_planes.delete("prod", &orphan).await?;
        gone(&control_planes, "prod").await?;
        let said = space
            .etcd_condition("prod", "Stalled", "True", "FoundingHalted")
            .await?;
        ensure!(said.contains("seedbed.dev/reclaim"), "{said}");

        space.control_plane(control_plane("prod")).await?;
        let again = space
            .condition("prod", "Stalled", "True", "FoundingHalted")
            .await?;
        ensure!(again.ends_with(&said), "{again}");
        ensure!(space.secret_data().await? == before, "Secrets have changed");

        let folder = tempfile::tempdir()?;
        reclaim(&space, folder.path())?;
        space
            .condition("prod", "Stalled", "False", "NotStalled")
            .await?;
        space.published("prod").await?;
        ensure!(
            space.founding("prod").await? == founding,
            "it was founded again"
        );
        ensure!(space.secret_data().await? == before, "Secrets have changed");
        operator.stop().await
    });
}

/// Runs the manual's command for objects without an owner, in this folder and in the namespace of the test.
fn reclaim(space: &Space<'_>, folder: &Path) -> Result<String> {
    let mut lines = include_str!("../../../docs/moving.md").lines();
    let command = lines.find(|line| line.contains("annotate seedbed"));
    run(space, folder, command.context("no such command")?)
}

fn run(space: &Space<'_>, folder: &Path, script: &str) -> Result<String> {
    let script = script.replace("-n clusters", &format!("-n {}", space.name));
    let seed = &space.stage.seed;
    let kubectl = build::program(Component::Kubernetes, "kubectl")?;
    let programs = kubectl.parent().context("a folder")?.display();
    let path = format!("{programs}:{}", std::env::var("PATH")?);
    let mut shell = netns::command(seed.netns(), "sh");
    shell.args(["-euc", &script]).current_dir(folder);
    shell
        .env("PATH", path)
        .env("KUBECONFIG", seed.admin_kubeconfig());
    progress::output(&mut shell)
}
