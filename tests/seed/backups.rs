//! Backups of a real etcd in a real S3 server and on a volume, read by Seedbed and by stock tools.

mod upkeep;

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Secret;
use seedbed::crd::EtcdCluster;
use serde_json::{Value, json};
use testbed::s3::{self, S3};
use testbed::wait::until;
use testbed::{Component, build, packages, progress};

use crate::etcd_keyspaces::real::Machine;
use crate::minimal;
use crate::operator::{DEBUG, Operator};
use crate::operator_scan::no_secret_is_told;
use crate::seed_stage::{SeedStage, Space};

/// The stage cannot download anything.
fn prepare() {
    build::ensure_all(&[Component::Etcd36, Component::S3]).expect("the servers");
    packages::ensure(&packages::BACKUPS).expect("age and zstd");
}

fn address(number: u8) -> String {
    format!("198.18.4.{number}")
}

/// Somebody with a directory, and an identity of age in it.
struct User {
    home: PathBuf,
    kubeconfig: PathBuf,
    namespace: String,
    recipient: String,
}

impl User {
    fn new(space: &Space<'_>) -> Result<Self> {
        let home = space
            .stage
            .seed
            .state()
            .join(format!("user-{}", space.name));
        std::fs::create_dir_all(&home)?;
        let mut user = Self {
            home,
            kubeconfig: space.stage.seed.admin_kubeconfig(),
            namespace: space.name.clone(),
            recipient: String::new(),
        };
        user.recipient = user
            .shell("age-keygen -o id 2>/dev/null && age-keygen -y id")?
            .trim()
            .to_owned();
        Ok(user)
    }

    fn shell(&self, script: &str) -> Result<String> {
        progress::output(
            Command::new("bash")
                .current_dir(&self.home)
                .args(["-euo", "pipefail", "-c", script]),
        )
    }

    /// Runs `seedbed`. Returns whether it has succeeded, and all that it has said.
    fn seedbed(&self, line: &str) -> Result<(bool, String)> {
        let has_seed = !line.contains(" -f ") && !line.contains(" --directory ");
        let output = Command::new(env!("CARGO_BIN_EXE_seedbed"))
            .current_dir(&self.home)
            .env(
                "KUBECONFIG",
                if has_seed {
                    &self.kubeconfig
                } else {
                    Path::new("/nonexistent")
                },
            )
            .args(line.split(' '))
            .args(["-n", &self.namespace])
            .output()?;
        Ok((
            output.status.success(),
            String::from_utf8([output.stdout, output.stderr].concat())?,
        ))
    }

    fn does(&self, line: &str, expected: &str) -> Result<String> {
        let (done, said) = self.seedbed(line)?;
        ensure!(done && said.contains(expected), "{line}: {said}");
        Ok(said)
    }

    fn fails(&self, line: &str, expected: &str) -> Result<()> {
        let (done, said) = self.seedbed(line)?;
        ensure!(
            !done && said.contains(expected),
            "{line}, expecting {expected:?}: {said}"
        );
        Ok(())
    }

    /// Takes a backup, and returns its name.
    fn now(&self, name: &str) -> Result<String> {
        let said = self.does(&format!("backup now {name} --timeout 100s"), "is stored")?;
        Ok(said.split(' ').nth(1).context("no name")?.to_owned())
    }
}

async fn operator(
    space: &Space<'_>,
    replica: &str,
    variables: &[(&str, &str)],
) -> Result<Operator> {
    let mut program = Command::new(env!("CARGO_BIN_EXE_seedbed"));
    program.envs(variables.iter().copied());
    Operator::start_as(
        space,
        replica,
        &space.service_account(replica).await?,
        &DEBUG,
        program,
    )
}

async fn client(member: &Machine, address: &str) -> Result<etcd_client::Client> {
    let file = |name: &str| {
        std::fs::read_to_string(member.folder.join("etc/kubernetes/pki/etcd").join(name))
    };
    let tls = etcd_client::TlsOptions::new()
        .ca_certificate(etcd_client::Certificate::from_pem(file("ca.crt")?))
        .identity(etcd_client::Identity::from_pem(
            file("peer.crt")?,
            file("peer.key")?,
        ));
    let options = etcd_client::ConnectOptions::new().with_tls(tls);
    Ok(etcd_client::Client::connect([format!("https://{address}:2379")], Some(options)).await?)
}

fn noise(bytes: usize) -> Vec<u8> {
    let mut noise = vec![0; bytes];
    aws_lc_rs::rand::fill(&mut noise).unwrap();
    noise
}

fn entries(folder: &Path) -> Result<Vec<String>> {
    let names = std::fs::read_dir(folder)?
        .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    let mut names = names.collect::<Result<Vec<_>>>()?;
    names.sort();
    Ok(names)
}

#[test]
fn a_backup_in_s3_opens_with_stock_tools_and_each_mistake_has_its_message() {
    prepare();
    SeedStage::run("backups", async |stage| {
        let space = Space::new(stage, "backups").await?;
        let user = User::new(&space)?;
        let s3 = S3::start(
            stage.seed.state(),
            stage.seed.netns(),
            format!("{}:9000", address(2)).parse()?,
        )?;
        // Neither ever answers.
        let (metadata, silent) = (
            TcpListener::bind("127.0.0.1:0")?,
            TcpListener::bind("127.0.0.1:0")?,
        );
        let service = format!("http://{}", metadata.local_addr()?);
        let own = [
            ("AWS_ACCESS_KEY_ID", &*s3.key_id),
            ("AWS_SECRET_ACCESS_KEY", &s3.key),
            ("AWS_METADATA_ENDPOINT", &service),
            ("SEEDBED_BACKUP_AMBIENT_NAMESPACES", "backups-too"),
        ];
        let operator = operator(&space, "one", &own).await?;
        space
            .create(&serde_json::from_value::<Secret>(s3.secret())?)
            .await?;
        // No backup is due while the test runs.
        let backup = |s3: Value| json!({"schedule": "0 0 29 2 *", "s3": s3, "recipients": [user.recipient], "retention": {"last": 2}});
        let hanging = json!({"endpoint": format!("http://{}", silent.local_addr()?), "bucket": "b", "credentialsSecretName": s3::SECRET});
        let neighbour = json!({"machines": [{"name": "e-1", "address": address(3)}], "backup": backup(hanging)});
        space
            .create(&minimal::etcd_cluster::<EtcdCluster>(
                json!({"spec": neighbour}),
            ))
            .await?;
        // As Object Lock demands them. The server verifies each.
        let mut with_checksums = s3.spec();
        with_checksums["checksum"] = true.into();
        let spec = json!({"version": "v1.36.8", "machines": [{"name": "cp-1", "address": address(1)}], "backup": backup(with_checksums)});
        let object: Value = minimal::control_plane(json!({"spec": spec}));
        space.control_plane(object.clone()).await?;
        space.published("prod").await?;
        space
            .condition("prod", "BackedUp", "False", "NoBackup")
            .await?;
        let member = Machine::boot(&space, "prod", "cp-1", "etcd", address(1)).await?;
        space
            .condition("prod", "BackedUp", "True", "AsDesired")
            .await?;
        ensure!(
            operator
                .metric("seedbed_last_backup_seconds{namespace=\"backups\",name=\"prod\"}")
                .await?
                > 1e9
        );

        // Three parts. Beside them, a backup of an earlier cluster of this name.
        let mut etcd = client(&member, &address(1)).await?;
        for key in 0..11 {
            etcd.put(format!("key-{key}"), noise(1 << 20), None).await?;
        }
        let (stored, namesake) = (s3.folder.join("backups/prod"), "20200101-000000-00000000");
        let older = user.now("prod")?;
        user.shell(&format!(
            "cp -a {0}/{older} {0}/{namesake}",
            stored.display()
        ))?;
        let newest = user.now("prod")?;
        let kept = [namesake, &older, &newest];
        assert_eq!(entries(&stored)?, kept);
        let etcdutl = build::program(Component::Etcd36, "etcdutl")?;
        let (folder, etcdutl) = (stored.join(&newest), etcdutl.display());
        let opened = user.shell(&format!(
            "age -d -i id {0}/snapshot.db.zst.age | zstd -d >stock.db
             {etcdutl} snapshot restore stock.db --data-dir restored 2>/dev/null
             {etcdutl} snapshot status stock.db -w json
             age -d -i id {0}/capsule.age | grep -o prod-sa",
            folder.display()
        ))?;
        ensure!(opened.contains("\"revision\":12,"), "{opened}");

        user.does("backup list prod", "is swapped")?;
        user.does("backup verify prod", &newest)?;
        user.fails(
            &format!("backup verify prod --backup {namesake}"),
            "is swapped",
        )?;
        std::fs::write(
            user.home.join("prod.yaml"),
            format!("{object}\n{}", s3.secret()),
        )?;
        user.does("backup verify prod -f prod.yaml -i id", "revision 12")?;
        user.does("backup download prod -f prod.yaml -o sealed", &newest)?;
        user.does(
            "backup download prod --directory sealed -i id -o plain",
            &newest,
        )?;
        user.shell("cmp stock.db plain/snapshot.db")?;
        user.shell(&format!("printf altered | dd of=sealed/{newest}/snapshot.db.zst.age bs=1 seek=7000000 conv=notrunc"))?;
        user.fails(
            "backup download prod --directory sealed -i id -o nothing",
            "is altered",
        )?;
        ensure!(entries(&user.home.join("nothing"))?.is_empty());
        let (_, status) = user.seedbed("status prod")?;
        ensure!(
            status.contains(&format!("Backups: 2, the newest is {newest}")),
            "{status}"
        );

        let keys = [
            ("unknown", "nobody", &*s3.key),
            ("mistyped", &s3.key_id, "wrong"),
            ("blank", "", ""),
        ];
        for (name, id, key) in keys {
            let secret = json!({"metadata": {"name": name}, "stringData": {"AWS_ACCESS_KEY_ID": id, "AWS_SECRET_ACCESS_KEY": key}});
            space
                .create(&serde_json::from_value::<Secret>(secret)?)
                .await?;
        }
        let change = async |differs: Value| {
            let mut wanted = s3.spec();
            json_patch::merge(&mut wanted, &differs);
            let mut patch = s3.spec();
            patch["region"] = Value::Null;
            patch["checksum"] = Value::Null;
            patch
                .as_object_mut()
                .unwrap()
                .extend(differs.as_object().unwrap().clone());
            space
                .raw_patch(
                    "ControlPlane",
                    "prod",
                    &json!({"spec": {"backup": {"s3": patch}}}),
                )
                .await?;
            until("the EtcdCluster to follow", async || {
                ensure!(space.raw("EtcdCluster", "prod").await?["spec"]["backup"]["s3"] == wanted);
                Ok(())
            })
            .await
        };
        for (differs, expected) in [
            (
                json!({"endpoint": format!("https://{}:9001", address(2))}),
                "cannot reach",
            ),
            (json!({"bucket": "other"}), "has no bucket other"),
            (json!({"region": "eu-west-1"}), "is not in region eu-west-1"),
            (json!({"caBundle": null}), "not from a CA that is trusted"),
            (
                json!({"credentialsSecretName": "unknown"}),
                "does not know the access key",
            ),
            (
                json!({"credentialsSecretName": "mistyped"}),
                "refuses the secret key",
            ),
            (
                json!({"credentialsSecretName": "blank"}),
                "Secret blank has no AWS_ACCESS_KEY_ID",
            ),
            (
                json!({"credentialsSecretName": "absent"}),
                "there is no Secret absent",
            ),
            (
                json!({"credentialsSecretName": null}),
                "ambientCredentialNamespaces",
            ),
        ] {
            change(differs).await?;
            user.fails("backup now prod --timeout 100s", expected)?;
        }
        space
            .condition("prod", "BackedUp", "False", "BackupFailed")
            .await?;
        assert_eq!(entries(&stored)?, kept);
        metadata.set_nonblocking(true)?;
        ensure!(
            metadata.accept().is_err(),
            "the operator has asked for a role"
        );

        // A new operator goes by the store, not by the status.
        operator.stop().await?;
        std::fs::remove_dir_all(s3.folder.join("backups"))?;
        let allowed = [own[0], own[1], own[2], (own[3].0, "other,backups")];
        let second = self::operator(&space, "two", &allowed).await?;
        space
            .condition("prod", "BackedUp", "True", "AsDesired")
            .await?;
        assert_eq!(entries(&stored)?.len(), 1);
        no_secret_is_told(&space, &[&second]).await?;
        let told = format!(
            "{}{}{:?}{}",
            operator.log()?,
            second.log()?,
            space.events().await?,
            space.raw("EtcdCluster", "prod").await?
        );
        ensure!(
            !told.contains(&s3.key) && !told.contains(&s3.key_id),
            "a credential is told"
        );
        second.stop().await
    });
}
