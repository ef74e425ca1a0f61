//! `seedbed move` between operators. Each has a namespace and a Lease of its own, so that none knows of another.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Secret};
use kube::api::{ObjectMeta, Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use seedbed::crd::{ControlPlane, EtcdCluster, NodePool};
use serde_json::{Value, json};
use tempfile::TempDir;
use testbed::s3::{S3, SECRET};
use testbed::wait::until;
use testbed::{Component, build, netns, packages, progress};

use super::user_cas::{ca, secret};
use crate::etcd_keyspaces::real::Machine;
use crate::minimal;
use crate::operator::Operator;
use crate::operator_objects::{control_plane, stored};
use crate::seed_stage::{SeedStage, Space, install};

const PROGRAM: &str = env!("CARGO_BIN_EXE_seedbed");

/// A person with a home directory, and a current kubeconfig.
struct User<'a> {
    stage: &'a SeedStage,
    home: TempDir,
    kubeconfig: PathBuf,
}

impl<'a> User<'a> {
    fn new(stage: &'a SeedStage) -> Result<Self> {
        let (home, kubeconfig) = (tempfile::tempdir()?, stage.seed.admin_kubeconfig());
        fs::copy(&kubeconfig, home.path().join("seed"))?;
        Ok(Self {
            stage,
            kubeconfig: home.path().join("seed"),
            home,
        })
    }

    fn command(&self, program: &str) -> Command {
        let mut command = netns::command(self.stage.seed.netns(), program);
        command
            .current_dir(self.home.path())
            .env("HOME", self.home.path())
            .env_remove("XDG_CONFIG_HOME")
            .env("KUBECONFIG", &self.kubeconfig)
            .stdin(Stdio::null());
        command
    }

    fn seedbed(&self, line: &str) -> Command {
        let mut command = self.command(PROGRAM);
        command.args(line.split(' '));
        command
    }

    fn runs(&self, line: &str) -> Result<String> {
        progress::output(&mut self.seedbed(line))
    }

    fn is_refused(&self, line: &str, why: &str) -> Result<()> {
        let output = self.seedbed(line).output()?;
        let said = String::from_utf8(output.stderr)?;
        ensure!(
            !output.status.success() && said.contains(why),
            "{line}: {said}"
        );
        Ok(())
    }

    fn shell(&self, script: &str) -> Result<String> {
        progress::output(self.command("sh").args(["-euc", script]))
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) -> Result<()> {
        Ok(fs::write(self.home.path().join(name), content)?)
    }
}

/// A namespace with an operator whose image has its name.
async fn seed<'a>(stage: &'a SeedStage, name: &str) -> Result<(Space<'a>, Operator)> {
    let space = Space::new(stage, name).await?;
    let kubeconfig = space.service_account("one").await?;
    let mut program = Command::new(PROGRAM);
    program.env("SEEDBED_IMAGE", format!("example.net/seedbed:{name}"));
    let operator = Operator::start_as(&space, "one", &kubeconfig, &[], program)?;
    Ok((space, operator))
}

type Keys = BTreeMap<String, BTreeMap<String, Vec<u8>>>;

/// Keys, certificates and user data, which has the revision.
async fn keys(space: &Space<'_>) -> Result<Keys> {
    let mut keys = space.secret_data().await?;
    keys.retain(|name, _| !name.ends_with("-spec"));
    Ok(keys)
}

async fn has_keys(space: &Space<'_>, before: &Keys) -> Result<()> {
    let now = keys(space).await?;
    let names = before.keys().chain(now.keys());
    let changed: Vec<_> = names.filter(|it| now.get(*it) != before.get(*it)).collect();
    ensure!(changed.is_empty(), "{changed:?} differ in {}", space.name);
    Ok(())
}

async fn copy_name(space: &Space<'_>) -> Result<String> {
    until("the copy of the keys", async || {
        let status = stored(space, "prod").await?.status.unwrap_or_default();
        status.kept.and_then(|it| it.secret_name).context("no copy")
    })
    .await
}

#[test]
fn a_cluster_whose_machines_are_off_moves_there_and_back_however_often_the_command_is_killed() {
    SeedStage::run("operator", async |stage| {
        let (a, old) = seed(stage, "move-a").await?;
        let (b, new) = seed(stage, "move-b").await?;
        let user = User::new(stage)?;
        let tls = Some("kubernetes.io/tls");
        a.create(&secret("prod-ca", tls, &ca("mine"))).await?;
        let file = |text: &str| secret("files", None, &[("motd", text.to_owned())]);
        a.create(&file("hello")).await?;
        let addon = json!({"metadata": {"name": "cni"}, "data": {"all": "", "private": "x"}});
        a.create::<ConfigMap>(&serde_json::from_value(addon)?)
            .await?;
        let mut object = control_plane("prod");
        let from = json!({"secretKeyRef": {"name": "files", "key": "motd"}});
        let cni = json!({"configMapKeyRef": {"name": "cni", "key": "all"}});
        let spec = json!({"spec": {
            "agent": {"enabled": true},
            "addons": [{"name": "cni", "contentFrom": cni}],
            "machineConfig": {"files": [{"path": "/etc/motd", "contentFrom": from}]},
        }});
        json_patch::merge(&mut object, &spec);
        a.control_plane(object).await?;
        let pool: NodePool = minimal::node_pool(json!({"spec": {"maxNodes": 3}}));
        a.create(&pool).await?;
        a.published("prod").await?;
        copy_name(&a).await?;
        let (before, founding) = (keys(&a).await?, a.founded("prod").await?);

        let there = "move prod -n move-a --to-kubeconfig seed --to-namespace move-b";
        user.is_refused("move prod -n move-a --to-kubeconfig seed", "the same seed")?;
        b.create(&file("another")).await?;
        user.is_refused(there, "has another value under motd")?;
        ensure!(b.api::<ControlPlane>().get_opt("prod").await?.is_none());
        ensure!(stored(&a, "prod").await?.annotations().is_empty());
        b.delete::<Secret>("files").await?;

        for round in 1.. {
            ensure!(round < 40, "the move never ends");
            let mut command = user.seedbed(there);
            let mut child = command
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()?;
            tokio::time::sleep(Duration::from_millis(10 * round * round)).await;
            if child.try_wait()?.is_some() {
                break;
            }
            child.kill()?;
            child.wait()?;
            // The command empties the status just before it lifts the hold, and a kill rarely falls in between.
            let (api, params) = (b.api::<ControlPlane>(), PatchParams::default());
            let arriving = api.get_opt("prod").await?;
            if arriving.is_some_and(|it| it.annotations().contains_key("seedbed.dev/moving")) {
                let empty = Patch::Merge(json!({"status": null}));
                api.patch_status("prod", &params, &empty).await?;
            }
        }
        let said = user.runs(there)?;
        ensure!(said.contains("already managed"), "{said}");
        has_keys(&b, &before).await?;
        ensure!(b.founded("prod").await? == founding, "it was founded again");
        b.api::<NodePool>().get("workers").await?;
        let addon = b.api::<ConfigMap>().get("cni").await?.data;
        ensure!(addon.unwrap_or_default().keys().eq(["all"]));

        // GitOps cannot lift the hold, and a seed that is out of date gives the cluster to nobody else.
        let resume = json!({"spec": {"paused": false}});
        a.patch::<ControlPlane>("prod", &resume).await?;
        a.delete::<Secret>("prod-kubeconfig").await?;
        let said = a.condition("prod", "Paused", "True", "Moved").await?;
        ensure!(said.contains("namespace move-b"), "{said}");
        let elsewhere = "move prod -n move-a --to-kubeconfig seed --to-namespace default";
        user.is_refused(elsewhere, "is not up to date")?;
        let status = user.seedbed("status prod -n move-a").output()?.stdout;
        let status = String::from_utf8(status)?;
        ensure!(status.contains("seedbed move --to-kubeconfig"), "{status}");
        let writes = |operator: &Operator, space: &Space<'_>| {
            let mut writes = stage.audit.writes(operator.user(), &space.name)?;
            writes.retain(|one| !one.resource.ends_with("/status") && one.resource != "events");
            anyhow::Ok(writes.into_iter().map(|one| one.answered))
        };
        let (last, first) = (writes(&old, &a)?.max(), writes(&new, &b)?.min());
        ensure!(last < first, "both operators have written");

        // Back over the stale objects, with what has changed meanwhile.
        let edit = json!({"stringData": {"motd": "goodbye"}});
        b.patch::<Secret>("files", &edit).await?;
        let touch = json!({"metadata": {"annotations": {"example.net/touched": "yes"}}});
        b.patch::<ControlPlane>("prod", &touch).await?;
        let changed = until("new user data", async || {
            let now = keys(&b).await?;
            let names = ["prod-m-1", "prod-m-2", "prod-m-3"];
            ensure!(names.iter().all(|name| now[*name] != before[*name]));
            Ok(now)
        });
        let changed = changed.await?;
        let mut back =
            user.seedbed("move prod -n move-b --to-kubeconfig seed --to-namespace move-a");
        let mut steps = 0;
        while let Err(error) = progress::output(back.env("SEEDBED_TEST_STEPS", "steps")) {
            ensure!(error.to_string().contains("stopped after the step"), error);
            steps += 1;
        }
        ensure!(steps >= 3, "it was interrupted only {steps} times");
        has_keys(&a, &changed).await?;
        ensure!(a.founded("prod").await? == founding, "it was founded again");
        b.condition("prod", "Paused", "True", "Moved").await?;
        let pool = a.api::<NodePool>().get("workers").await?;
        ensure!(pool.annotations().is_empty(), "{:?}", pool.annotations());
        Ok(())
    });
}

#[test]
fn a_dedicated_etcd_cluster_comes_back_from_a_directory_that_age_opens() {
    packages::ensure(&packages::BACKUPS).expect("age");
    SeedStage::run("operator", async |stage| {
        let (a, old) = seed(stage, "saved-a").await?;
        let (b, _new) = seed(stage, "saved-b").await?;
        let user = User::new(stage)?;
        a.create::<EtcdCluster>(&minimal::etcd_cluster(json!({})))
            .await?;
        let published = "MachineConfigsPublished";
        a.etcd_condition("state", published, "True", "AsDesired")
            .await?;
        let (before, founding) = (keys(&a).await?, a.founded("state").await?);
        user.runs("move state -n saved-a --to-directory saved")?;
        old.stop().await?;
        let plain = user.shell("age -d -i .config/seedbed/identity.txt saved/state.capsule.age")?;
        let plain: Value = serde_json::from_str(&plain)?;
        ensure!(plain["format"] == "seedbed.dev/capsule/v1");
        ensure!(plain["etcdCluster"]["spec"]["size"] == 1);

        let back = "move state -n saved-b --from-directory saved";
        user.is_refused(back, "nothing was done")?;
        user.shell("age-keygen -o other.txt; mkdir cut; head -c 999 saved/state.capsule.age > cut/state.capsule.age")?;
        user.is_refused(&format!("{back} --identity other.txt"), "state.capsule.age")?;
        user.is_refused("move state --from-directory cut", "state.capsule.age")?;
        ensure!(b.api::<EtcdCluster>().get_opt("state").await?.is_none());
        user.runs(&format!("{back} --source-is-off"))?;
        has_keys(&b, &before).await?;
        ensure!(
            b.founded("state").await? == founding,
            "it was founded again"
        );
        Ok(())
    });
}

#[test]
fn the_keys_that_an_earlier_seedbed_up_has_kept_still_open() {
    packages::ensure(&packages::BACKUPS).expect("age");
    SeedStage::run("operator", async |stage| {
        let (a, old) = seed(stage, "up-a").await?;
        let (b, _new) = seed(stage, "up-b").await?;
        let user = User::new(stage)?;
        let mut object = control_plane("prod");
        object["spec"]["agent"] = json!({"enabled": true});
        user.write("cluster.yaml", object.to_string())?;
        a.control_plane(object.clone()).await?;
        a.published("prod").await?;
        let copy = a.api::<Secret>().get(&copy_name(&a).await?).await?;
        let (before, founding) = (keys(&a).await?, a.founded("prod").await?);
        old.stop().await?;

        let mut data = copy.data.clone().context("no data")?;
        let summary = &mut data.get_mut("cluster.json").context("no summary")?.0;
        let mut earlier: BTreeMap<String, Value> = serde_json::from_slice(summary)?;
        earlier.remove("agentImage").context("no image")?;
        *summary = serde_json::to_vec(&earlier)?;
        let metadata = json!({"name": copy.name_any(), "labels": copy.labels()});
        let copy =
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data});
        user.write("copy.yaml", seedbed::yaml::to_yaml(&copy)?)?;
        user.shell("age-keygen -o id.txt; age -e -i id.txt -o keys.age copy.yaml")?;

        let line = "move prod -n up-b --from-directory . --identity id.txt --source-is-off";
        user.is_refused(line, "has no specs")?;
        let line = format!("{line} -f cluster.yaml");
        user.is_refused(&line, "spec.agent.image is missing")?;
        user.write(
            "values.yaml",
            "image: {repository: example.net/seedbed, tag: up-a}",
        )?;
        // As GitOps leaves it, which has been faster.
        b.control_plane(control_plane("prod")).await?;
        b.published("prod").await?;
        user.is_refused(&line, "has begun a new cluster")?;
        let pause = json!({"spec": {"paused": true}});
        b.patch::<ControlPlane>("prod", &pause).await?;
        user.runs(&line)?;
        has_keys(&b, &before).await?;
        ensure!(b.founded("prod").await? == founding, "it was founded again");

        // Only the same request counts as done.
        user.runs(&line)?;
        object["spec"]["scheduler"] = json!({"extraArgs": [{"name": "v", "value": "4"}]});
        user.write("cluster.yaml", object.to_string())?;
        user.is_refused(&line, "+ spec.scheduler.extraArgs")
    });
}

/// Starts an operator for this namespace of the cluster with this kubeconfig, and with its CA where pods have it.
fn inner_operator(space: &Space<'_>, kubeconfig: &Path, ca: &Path) -> Result<Operator> {
    let as_a_pod = r#"mount -t tmpfs tmpfs /run && to=/run/secrets/kubernetes.io/serviceaccount &&
        mkdir -p $to && cp "$0" $to/ca.crt && exec "$@""#;
    let mut program = Command::new("unshare");
    program
        .args(["--mount", "sh", "-c", as_a_pod])
        .arg(ca)
        .arg(PROGRAM);
    program.env(
        "SEEDBED_IMAGE",
        format!("example.net/seedbed:{}", space.name),
    );
    Operator::start_as(space, "inner", kubeconfig, &[], program)
}

/// The control plane is a real etcd and a real API server, which is then the seed of itself.
#[test]
fn a_cluster_that_manages_itself_is_taken_over_while_it_is_down_and_given_back() {
    const ADDRESS: &str = "198.18.4.7";
    packages::ensure(&packages::BACKUPS).expect("age");
    build::ensure(Component::S3).expect("an S3 server");
    build::ensure(Component::Etcd36).expect("etcd");
    // A seed of its own, because each member also listens on loopback.
    let stage = SeedStage::bare("self-hosted").expect("a seed");
    stage.run_here(async |stage| {
        install(&stage.seed.client().await?).await?;
        let (first, founder) = seed(stage, "clusters").await?;
        let (outside, _rescuer) = seed(stage, "rescue").await?;
        let mut user = User::new(stage)?;
        let s3 = S3::start(
            stage.seed.state(),
            stage.seed.netns(),
            "198.18.4.8:9000".parse()?,
        )?;
        first
            .create::<Secret>(&serde_json::from_value(s3.secret())?)
            .await?;
        let recipient = user.shell("age-keygen -o id.txt 2>/dev/null; age-keygen -y id.txt")?;
        let object: Value = minimal::control_plane(json!({"spec": {
            "machines": [{"name": "m", "address": ADDRESS}],
            "agent": {"enabled": true},
            "backup": {"s3": s3.spec(), "recipients": [recipient.trim()]},
        }}));
        user.write("cluster.yaml", object.to_string())?;
        first.control_plane(object).await?;
        let workers = json!({"machines": [{"name": "w"}], "agent": {"enabled": true}});
        first
            .create::<NodePool>(&minimal::node_pool(json!({"spec": workers})))
            .await?;
        first.published("prod").await?;
        let boot = |component| Machine::boot(&first, "prod", "m", component, ADDRESS.to_owned());
        let (mut etcd, mut api) = (boot("etcd").await?, boot("kube-apiserver").await?);
        let inside = Space {
            stage,
            name: first.name.clone(),
            client: api.client(&first, "prod").await?,
        };
        let agent_key = async |space: &Space<'_>| {
            until("the worker's user data", async || {
                let mut data = space
                    .secret_data()
                    .await?
                    .remove("prod-w")
                    .unwrap_or_default();
                ensure!(data.contains_key("value"));
                data.retain(|key, _| key.ends_with(".key"));
                data.into_values().next().context("no key")
            })
            .await
        };
        let worker = agent_key(&first).await?;
        install(&inside.client).await?;
        let namespace = Namespace {
            metadata: ObjectMeta {
                name: Some(inside.name.clone()),
                ..ObjectMeta::default()
            },
            ..Namespace::default()
        };
        let namespaces = Api::<Namespace>::all(inside.client.clone());
        namespaces
            .create(&PostParams::default(), &namespace)
            .await?;
        user.write("prod", user.runs("kubeconfig prod -n clusters")?)?;
        let (own, seed) = (user.home.path().join("prod"), user.kubeconfig.clone());
        let ca = api.folder.join("etc/kubernetes/pki/ca.crt");
        let inner = inner_operator(&inside, &own, &ca)?;
        user.runs("move prod -n clusters --to-kubeconfig prod")?;
        founder.stop().await?;
        let follow = json!({"spec": {"agent": {"image": null}}});
        inside.patch::<ControlPlane>("prod", &follow).await?;
        let manages_itself = async || {
            until("the cluster to manage itself", async || {
                let object = stored(&inside, "prod").await?;
                let status = object.status.unwrap_or_default();
                ensure!(status.self_hosted == Some(true), "{:?}", status.conditions);
                Ok(())
            })
            .await
        };
        manages_itself().await?;
        ensure!(
            agent_key(&inside).await? == worker,
            "the worker has a new key"
        );
        user.kubeconfig = own.clone();
        user.runs("backup now prod -n clusters")?;
        let founding = inside.founded("prod").await?;

        inner.stop().await?;
        let daily = json!({"spec": {"backup": {"schedule": "0 3 * * *"}}});
        inside.patch::<ControlPlane>("prod", &daily).await?;
        user.is_refused(
            "backup now prod -n clusters --timeout 1s",
            "the operator to read the last change",
        )?;
        api.process.kill()?;
        etcd.process.kill()?;
        user.kubeconfig = seed;
        // Without a name, it takes each cluster in the files, although the first one has no backups.
        user.write("first.yaml", control_plane("first").to_string())?;
        let mut rescue = user.seedbed(
            "move -n clusters --from-backup -f first.yaml -f cluster.yaml --identity id.txt",
        );
        rescue.args(["--to-namespace", "rescue", "--source-is-off"]);
        rescue.envs([
            ("AWS_ACCESS_KEY_ID", &s3.key_id),
            ("AWS_SECRET_ACCESS_KEY", &s3.key),
        ]);
        let error = String::from_utf8(rescue.output()?.stderr)?;
        ensure!(
            error.contains("1 of 2 clusters are not moved: first"),
            "{error}"
        );
        outside.api::<Secret>().get(SECRET).await?;
        ensure!(
            outside.founded("prod").await? == founding,
            "it was founded again"
        );

        etcd.start_again()?;
        api.start_again()?;
        until("the hold from outside", async || {
            let object = stored(&inside, "prod").await?;
            ensure!(object.annotations().contains_key("seedbed.dev/moved-to"));
            Ok(())
        })
        .await?;
        inside.delete::<Secret>("prod-kubeconfig").await?;
        let _inner = inner_operator(&inside, &own, &ca)?;
        inside.condition("prod", "Paused", "True", "Moved").await?;
        inside
            .etcd_condition("prod", "Paused", "True", "Paused")
            .await?;
        until("the pool to be held", async || {
            let said = inside.raw("NodePool", "workers").await?["status"].to_string();
            ensure!(said.contains(r#""reason":"Moved""#), "{said}");
            Ok(())
        })
        .await?;
        ensure!(
            inside
                .api::<Secret>()
                .get_opt("prod-kubeconfig")
                .await?
                .is_none()
        );

        user.runs("move prod -n rescue --to-kubeconfig prod --to-namespace clusters")?;
        outside.condition("prod", "Paused", "True", "Moved").await?;
        manages_itself().await?;
        ensure!(
            inside.founded("prod").await? == founding,
            "it was founded again"
        );
        ensure!(
            agent_key(&inside).await? == worker,
            "the worker has a new key"
        );
        let agent = stored(&inside, "prod").await?.spec.agent;
        ensure!(
            agent.is_some_and(|agent| agent.image.is_none()),
            "agents no longer follow the operator"
        );
        let (there, here) = (keys(&outside).await?, keys(&inside).await?);
        for name in [
            "prod-ca",
            "prod-agent",
            "prod-m-certs",
            "prod-m",
            "prod-kubeconfig",
        ] {
            ensure!(there[name] == here[name], "{name} differs");
        }
        Ok(())
    });
}
