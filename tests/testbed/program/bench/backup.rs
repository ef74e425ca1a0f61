//! Backups of a real etcd into a real S3 server, compared with stock tools: time, memory, and the latency of a client meanwhile.

use std::net::Ipv4Addr;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use etcd_client::{Certificate, Client, ConnectOptions, Identity, TlsOptions};
use serde_json::{Value, json};
use testbed::machine::Machine;
use testbed::rootfs::Software;
use testbed::s3::{BUCKET, S3};
use testbed::stage::{NAMESPACE, Stage, condition_of};
use testbed::wait::block_until;
use testbed::{Component, build, netns, packages, progress};

use super::operator::Operator;
use super::report::{Report, mebibytes, percentile, seconds};
use super::trio::LIMIT;

const ADDRESS: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 41);
const PKI: &str = "/etc/kubernetes/pki/etcd";
const MEMORY_GOAL_MIB: f64 = 96.0;
const LATENCY_GOAL: f64 = 1.2;

/// `$1` is the folder of the member's certificates.
const BY_HAND: &str = r#"
"$ETCDCTL" --endpoints "$MEMBER" --cacert "$1/ca.crt" --cert "$1/peer.crt" --key "$1/peer.key" snapshot save plain.db
zstd --stdout plain.db | age --recipient "$RECIPIENT" --output sealed
curl --silent --show-error --fail --noproxy '*' --cacert s3.crt --aws-sigv4 aws:amz:us-east-1:s3 --user "$LOGIN" \
    --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' --upload-file sealed "$OBJECT"
rm plain.db sealed"#;

struct Cluster<'a> {
    stage: &'a Stage,
    machine: Machine,
    store: Store,
}

/// An S3 server whose credentials are in the seed, and a key of age.
pub struct Store {
    s3: S3,
    /// The path of the private key.
    pub identity: String,
    recipient: String,
}

impl Store {
    pub fn start(stage: &Stage) -> Result<Self> {
        packages::ensure(&packages::BACKUPS)?;
        let s3 = S3::start(&stage.state, stage.seed.netns(), "127.0.0.1:9000".parse()?)?;
        std::fs::write(stage.state.join("s3.crt"), &s3.ca_pem)?;
        apply(stage, &s3.secret())?;
        let identity = stage.state.join("identity.txt").display().to_string();
        progress::output(Command::new("age-keygen").args(["-o", &identity]))?;
        let recipient = progress::output(Command::new("age-keygen").args(["-y", &identity]))?;
        Ok(Self {
            s3,
            identity,
            recipient: recipient.trim().to_owned(),
        })
    }

    /// `spec.backup`, with a schedule that stays out of the way.
    pub fn spec(&self) -> Value {
        json!({"schedule": "0 0 29 2 *", "s3": self.s3.spec(), "recipients": [self.recipient]})
    }
}

fn apply(stage: &Stage, object: &Value) -> Result<()> {
    let file = stage.state.join("backup.json");
    std::fs::write(&file, object.to_string())?;
    let apply = ["apply", "-n", NAMESPACE, "-f", &file.to_string_lossy()];
    stage.kubectl(&apply).map(drop)
}

/// Runs a command that has to succeed: one that fails would look fast.
pub fn seedbed(stage: &Stage, arguments: &[&str]) -> Result<()> {
    let done = stage.seedbed_output(&[arguments, &["-n", NAMESPACE]].concat())?;
    let said = String::from_utf8([done.stdout, done.stderr].concat())?;
    ensure!(done.status.success(), "{said}");
    Ok(())
}

/// 1 MiB of letters, which compress to about half.
pub fn half_compressible(seed: u64) -> String {
    let mut state = seed + 1;
    let random = std::iter::repeat_with(|| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        char::from(b'a' + (state.to_be_bytes()[0] >> 4))
    });
    random.take(1 << 20).collect()
}

/// Measures at 100 MiB and at 1 GiB.
pub fn measure(stage: &Stage, report: &mut Report) -> Result<()> {
    let operator = Operator::start(stage)?;
    let cluster = Cluster::found(stage)?;
    let idle_kib = operator.usage()?.resident_kib;
    for (from, size) in [(0, 100), (100, 1024)] {
        cluster.fill(from..size)?;
        let (_, usual) = cluster.beside_a_client(|| {
            std::thread::sleep(Duration::from_secs(20));
            Ok(())
        })?;
        let now = || seedbed(stage, &["backup", "now", "state"]);
        let (ours, latency) = cluster.beside_a_client(now)?;
        let more = mebibytes(operator.usage()?.peak_kib.saturating_sub(idle_kib));
        let (theirs, their_latency) = cluster.beside_a_client(|| cluster.by_hand())?;
        report.goal(
            format!("backup of {size} MiB"),
            format!("≤ etcdctl, zstd, age and curl: {}", seconds(theirs)),
            seconds(ours),
            ours <= theirs,
        );
        report.goal(
            format!("additional memory of the operator for {size} MiB"),
            format!("≤ {MEMORY_GOAL_MIB} MiB"),
            format!("{more:.0} MiB"),
            more <= MEMORY_GOAL_MIB,
        );
        let [ours, theirs] = [latency, their_latency].map(|p99| p99.div_duration_f64(usual));
        report.goal(
            format!("p99 of writes during a backup of {size} MiB"),
            format!("≤ {LATENCY_GOAL} × {usual:.1?}"),
            format!("{ours:.1} × (stock tools: {theirs:.1} ×)"),
            ours <= LATENCY_GOAL,
        );
    }
    Ok(())
}

impl<'a> Cluster<'a> {
    fn found(stage: &'a Stage) -> Result<Self> {
        let (store, tag) = (Store::start(stage)?, Software::built()?.tags.etcd);
        let cluster = json!({
            "apiVersion": "seedbed.dev/v1alpha1", "kind": "EtcdCluster", "metadata": {"name": "state"},
            "spec": {
                "version": tag.split('-').next(), "size": 1, "machines": [{"name": "e-1", "address": ADDRESS}],
                "extraArgs": [{"name": "quota-backend-bytes", "value": "4294967296"}],
                "kubelet": {"config": {"cgroupDriver": "cgroupfs", "failCgroupV1": false, "failSwapOn": false}},
                "backup": store.spec(),
            },
        });
        apply(stage, &cluster)?;
        let wait = |condition: &str| {
            block_until(condition, LIMIT, || {
                let object = stage.get("etcdcluster", "state")?;
                ensure!(
                    condition_of(&object, condition) == Some("True"),
                    "{}",
                    object["status"]
                );
                Ok(())
            })
        };
        wait("MachineConfigsPublished")?;
        let machine = stage.machine("state", "e-1", ADDRESS)?;
        machine.boot()?;
        wait("BackedUp")?;
        Ok(Self {
            stage,
            machine,
            store,
        })
    }

    fn with_etcd<T: Send>(&self, work: impl AsyncFnOnce(Client) -> Result<T> + Send) -> Result<T> {
        let file = |name: &str| std::fs::read(self.machine.file(&format!("{PKI}/{name}")));
        let tls = TlsOptions::new()
            .ca_certificate(Certificate::from_pem(file("ca.crt")?))
            .identity(Identity::from_pem(file("peer.crt")?, file("peer.key")?));
        netns::run(self.stage.seed.netns(), async move || {
            let options = Some(ConnectOptions::new().with_tls(tls));
            work(Client::connect([format!("https://{ADDRESS}:2379")], options).await?).await
        })
    }

    /// Adds a value of 1 MiB for each number.
    fn fill(&self, numbers: std::ops::Range<u64>) -> Result<()> {
        self.with_etcd(async move |mut etcd| {
            for number in numbers {
                let value = half_compressible(number);
                etcd.put(format!("key-{number}"), value, None).await?;
            }
            Ok(())
        })
    }

    /// How long `work` takes, and the p99 of small writes meanwhile.
    fn beside_a_client(&self, work: impl FnOnce() -> Result<()>) -> Result<(Duration, Duration)> {
        let is_over = AtomicBool::new(false);
        let write = async |mut etcd: Client| {
            let mut times = Vec::new();
            while !is_over.load(Ordering::Relaxed) {
                let began = Instant::now();
                etcd.put("latency", "x", None).await?;
                times.push(began.elapsed());
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            percentile(&times, 99).context("no write")
        };
        std::thread::scope(|scope| {
            let (client, began) = (scope.spawn(|| self.with_etcd(write)), Instant::now());
            let took = work().map(|()| began.elapsed());
            is_over.store(true, Ordering::Relaxed);
            let p99 = client.join().map_err(|_| anyhow!("the client panicked"))?;
            Ok((took?, p99?))
        })
    }

    fn by_hand(&self) -> Result<()> {
        let Store { s3, recipient, .. } = &self.store;
        let mut shell = netns::command(self.stage.seed.netns(), "bash");
        shell
            .current_dir(self.stage.state.path())
            .env("ETCDCTL", build::program(Component::etcd()?, "etcdctl")?)
            .env("MEMBER", format!("https://{ADDRESS}:2379"))
            .env("RECIPIENT", recipient)
            .env("LOGIN", format!("{}:{}", s3.key_id, s3.key))
            .env("OBJECT", format!("{}/{BUCKET}/by-hand", s3.endpoint))
            .args(["-euo", "pipefail", "-c", BY_HAND, "bash"])
            .arg(self.machine.file(PKI));
        progress::output(&mut shell).map(drop)
    }
}
