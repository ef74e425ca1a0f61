//! Two control planes share one real etcd. Neither can access keys of the other, not even with a stolen certificate. The keys
//! of a deleted control plane stay until a user confirms that they may go.

pub mod real;
mod theft;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Namespace, Node, Secret};
use kube::api::{DeleteParams, ListParams, ObjectMeta, PostParams};
use kube::{Api, Client, Resource, ResourceExt};
use seedbed::crd::{ControlPlane, EtcdCluster, Keyspace, KeyspacePhase};
use serde_json::json;
use testbed::wait::until;
use testbed::{Component, build};

use crate::etcd_keyspaces::real::{Machine, Root, address, control_plane, etcd_cluster};
use crate::operator::Operator;
use crate::seed_stage::{SeedStage, Space, gone};

/// The keyspaces in the ledger.
async fn keyspaces(space: &Space<'_>) -> Result<Vec<Keyspace>> {
    let cluster = space.api::<EtcdCluster>().get("state").await?;
    let status = cluster.status.context("no status")?;
    Ok(status.ledger.context("no ledger")?.keyspaces)
}

async fn ready(space: &Space<'_>, wanted: usize) -> Result<Vec<Keyspace>> {
    until("keyspaces", async || {
        let found = keyspaces(space).await?;
        let all = found.len() == wanted && found.iter().all(|one| one.ready);
        ensure!(all, "{found:?}");
        Ok(found)
    })
    .await
}

/// Creates a cluster-scoped object, a namespaced one, and a Lease, which real components renew all the time.
async fn fill(client: &Client, name: &str) -> Result<()> {
    let metadata = || ObjectMeta {
        name: Some(name.to_owned()),
        ..ObjectMeta::default()
    };
    let params = PostParams::default();
    let node = Node {
        metadata: metadata(),
        ..Node::default()
    };
    Api::<Node>::all(client.clone())
        .create(&params, &node)
        .await?;
    let secret = Secret {
        metadata: metadata(),
        ..Secret::default()
    };
    Api::<Secret>::namespaced(client.clone(), "default")
        .create(&params, &secret)
        .await?;
    let lease = Lease {
        metadata: metadata(),
        ..Lease::default()
    };
    Api::<Lease>::namespaced(client.clone(), "default")
        .create(&params, &lease)
        .await?;
    Ok(())
}

/// Names of all objects of the kinds that `fill` creates.
async fn filled(client: &Client) -> Result<Vec<String>> {
    let all = Default::default();
    let nodes = Api::<Node>::all(client.clone()).list(&all).await?;
    let secrets = Api::<Secret>::namespaced(client.clone(), "default")
        .list(&all)
        .await?;
    let leases = Api::<Lease>::namespaced(client.clone(), "default")
        .list(&all)
        .await?;
    let nodes = nodes.items.iter().map(ResourceExt::name_any);
    let secrets = secrets.items.iter().map(ResourceExt::name_any);
    let leases = leases.items.iter().map(ResourceExt::name_any);
    Ok(nodes.chain(secrets).chain(leases).collect())
}

async fn shared(space: &Space<'_>) -> Result<(Machine, Root)> {
    space.create(&etcd_cluster()).await?;
    for (name, number) in [("one", 1), ("two", 2)] {
        space.control_plane(control_plane(name, number)).await?;
    }
    space
        .etcd_condition("state", "MachineConfigsPublished", "True", "AsDesired")
        .await?;
    // The operator publishes nothing for a control plane until etcd has its user, and no etcd runs yet.
    for name in ["one", "two"] {
        space
            .condition(name, "Reconciling", "True", "AwaitingEtcdCluster")
            .await?;
    }
    let etcd = Machine::boot(space, "state", "e-1", "etcd", address(9)).await?;
    Ok((etcd, Root::of(space).await?))
}

/// Deletes ControlPlane `one` and the EtcdCluster in each way, while their machines run. With the same Secrets, the API server
/// still has its prefix and its user.
async fn taken_back(space: &Space<'_>, first: &Keyspace) -> Result<()> {
    let data = async || {
        let mut all = space.secret_data().await?;
        all.retain(|name, _| !name.ends_with("-spec"));
        anyhow::Ok(all)
    };
    let before = data().await?;
    let is_back = async |uid: Option<String>| {
        until("the keys to be in use again", async || {
            let all = keyspaces(space).await?;
            let own: Vec<_> = all.iter().filter(|it| it.control_plane == "one").collect();
            let is_used =
                |it: &Keyspace| it.phase == KeyspacePhase::Active && it.taken_back_by == uid;
            ensure!(
                matches!(own[..], [it] if is_used(it) && it.prefix == first.prefix),
                "{own:?}"
            );
            let status = space.raw_control_plane("one").await?["status"].take();
            ensure!(
                status["machines"][0]["apiServerReady"] == true,
                "{status:#}"
            );
            ensure!(data().await? == before, "Secrets have changed");
            Ok(())
        })
        .await
    };
    space.delete::<ControlPlane>("one").await?;
    let again = space.control_plane(control_plane("one", 1)).await?;
    is_back(again.uid()).await?;

    // By hand, without `seedbed move`.
    let planes = space.api::<ControlPlane>();
    planes.delete("one", &DeleteParams::orphan()).await?;
    gone(&planes, "one").await?;
    let again = space.control_plane(control_plane("one", 1)).await?;
    let said = space
        .condition("one", "Stalled", "True", "InvalidSpec")
        .await?;
    ensure!(said.contains("--cascade=orphan"), "{said}");
    let owner = again.controller_owner_ref(&()).context("no UID")?;
    let mut owner = json!({"metadata": {"ownerReferences": [owner]}});
    owner["metadata"]["ownerReferences"][0]["blockOwnerDeletion"] = json!(true);
    let left = ListParams::default().labels("seedbed.dev/control-plane=one");
    for secret in space.api::<Secret>().list(&left).await? {
        space.patch::<Secret>(&secret.name_any(), &owner).await?;
    }
    is_back(again.uid()).await?;

    space.delete::<EtcdCluster>("state").await?;
    space.create(&etcd_cluster()).await?;
    space.event("EtcdCluster", "state", "TakenBack").await?;
    space
        .etcd_condition("state", "Ready", "True", "AsDesired")
        .await?;
    is_back(again.uid()).await
}

#[test]
fn control_planes_that_share_an_etcd_share_nothing_else() {
    // Built here, because the stage cannot download anything.
    build::ensure(Component::Etcd36).expect("etcd");
    SeedStage::run("keyspaces", async |stage| {
        let space = Space::new(stage, "keyspaces").await?;
        let operator = Operator::start(&space, "one", &[]).await?;
        let (_etcd, root) = shared(&space).await?;
        let records = ready(&space, 2).await?;
        for name in ["one", "two"] {
            space.published(name).await?;
        }
        space
            .etcd_condition("state", "KeyspacesReady", "True", "AsDesired")
            .await?;
        let one = Machine::boot(&space, "one", "one-m", "kube-apiserver", address(1)).await?;
        let two = Machine::boot(&space, "two", "two-m", "kube-apiserver", address(2)).await?;
        let (first, second) = (
            one.client(&space, "one").await?,
            two.client(&space, "two").await?,
        );
        fill(&first, "only-one").await?;
        fill(&second, "only-two").await?;
        let (seen, other) = (filled(&first).await?, filled(&second).await?);
        assert_eq!(
            seen.iter().filter(|name| *name == "only-one").count(),
            3,
            "{seen:?}"
        );
        assert_eq!(
            other.iter().filter(|name| *name == "only-two").count(),
            3,
            "{other:?}"
        );
        ensure!(!seen.contains(&"only-two".to_owned()) && !other.contains(&"only-one".to_owned()));
        let record = |name: &str| {
            let mut all = records.iter();
            all.find(|record| record.control_plane == name)
                .context("no record")
                .cloned()
        };
        let (mine, theirs) = (record("one")?, record("two")?);
        for (record, machine) in [(&mine, &one), (&theirs, &two)] {
            assert_eq!(record.prefix, format!("/{}", record.uid));
            assert_eq!(
                machine.flag("etcd-prefix").as_deref(),
                Some(record.prefix.as_str())
            );
        }
        root.nothing_outside(&[&mine.prefix, &theirs.prefix])?;
        theft::refused(&one, &root, &mine, &theirs).await?;

        // The keys of a deleted control plane stay, and a new one of the same name on other machines does not get them.
        let keys = root.count(&theirs.prefix)?;
        ensure!(keys > 50, "{keys} keys");
        space.delete::<ControlPlane>("two").await?;
        until("the keyspace to be left", async || {
            let all = keyspaces(&space).await?;
            let mut all = all.iter().filter(|record| record.uid == theirs.uid);
            ensure!(all.any(|record| record.phase == KeyspacePhase::Orphaned));
            Ok(())
        })
        .await?;
        ensure!(root.count(&theirs.prefix)? >= keys, "keys are gone");
        let confirm =
            |uid: &str| json!({"metadata": {"annotations": {"seedbed.dev/delete-keyspace": uid}}});
        space
            .raw_patch("EtcdCluster", "state", &confirm(&mine.uid))
            .await?;
        let message = until("the refusal", async || {
            let message = space
                .etcd_condition("state", "KeyspacesReady", "True", "AsDesired")
                .await?;
            ensure!(message.contains("delete it first"), "{message}");
            Ok(message)
        })
        .await?;
        ensure!(message.contains(&theirs.uid), "{message}");
        operator.kill()?;
        let operator = Operator::start(&space, "two", &[]).await?;
        space.control_plane(control_plane("two", 3)).await?;
        let records = ready(&space, 3).await?;
        space.published("two").await?;
        let anew = Machine::boot(&space, "two", "two-m", "kube-apiserver", address(3)).await?;
        let third = anew.client(&space, "two").await?;
        let seen = filled(&third).await?;
        ensure!(
            !seen.iter().any(|name| name.starts_with("only-")),
            "{seen:?}"
        );
        let prefixes: Vec<&str> = records
            .iter()
            .map(|record| record.prefix.as_str())
            .collect();

        // Confirm the deletion while the machine of the old control plane still runs.
        space
            .raw_patch("EtcdCluster", "state", &confirm(&theirs.uid))
            .await?;
        until("the keys to be deleted", async || {
            let left = keyspaces(&space).await?;
            ensure!(left.iter().all(|record| record.uid != theirs.uid));
            Ok(())
        })
        .await?;
        assert_eq!(root.count(&theirs.prefix)?, 0);
        let kept: Vec<&str> = prefixes
            .into_iter()
            .filter(|kept| *kept != theirs.prefix)
            .collect();
        root.nothing_outside(&kept)?;
        let spaces = Api::<Namespace>::all(second.clone());
        let late: Namespace = serde_json::from_value(json!({"metadata": {"name": "late"}}))?;
        let written = spaces.create(&PostParams::default(), &late).await;
        ensure!(written.is_err(), "the old API server still writes");
        assert_eq!(root.count(&theirs.prefix)?, 0);
        let seen = filled(&first).await?;
        assert_eq!(
            seen.iter().filter(|name| *name == "only-one").count(),
            3,
            "{seen:?}"
        );
        fill(&first, "after").await?;
        taken_back(&space, &mine).await?;
        fill(&first, "taken-back").await?;
        root.compacts().await?;
        for machine in [&one, &anew] {
            let log = machine.log()?;
            for word in [
                "permission denied",
                "compact failed",
                "user name is empty",
                "panic",
            ] {
                ensure!(
                    !log.contains(word),
                    "{word}: {}",
                    machine.process.log_tail()
                );
            }
        }
        operator.stop().await
    });
}
