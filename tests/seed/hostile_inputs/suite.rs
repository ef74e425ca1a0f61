//! Measures how long a publication usually takes, then sends every input while another namespace publishes, and prints a table.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::Api;
use seedbed::crd::ControlPlane;
use serde_json::{Value, json};
use testbed::https::Authority;
use testbed::wait::until;
use tokio::sync::watch;

use super::calm::{self, Publishing, percentile};
use super::health_port::Flood;
use super::member::{Answer, Member};
use super::memory_limit::{MemoryLimit, forget_peak, peak_kib};
use super::objects::{self, BASE, Input, NAMESPACE_FULL, Object, inputs};
use super::workload::{Conduct, Double};
use crate::operator::Operator;
use crate::operator_objects::{control_plane, silent_control_plane};
use crate::seed_stage::{PERMISSIONS_ROLE, SeedStage, Space};

const LIMIT_BYTES: u64 = 128 << 20;
/// Publications that are measured before the attack. The `FIRST` ones are not, because they open connections.
const USUAL: usize = 15;
const FIRST: usize = 3;
/// Limit for the median time of a publication in the other namespace, as a multiple of the usual time.
const SLOWER: f64 = 2.0;
/// Limit for each single publication: the greater of a multiple of the usual time, and a fixed one for busy machines.
const SLOWEST: (f64, Duration) = (10.0, Duration::from_secs(5));
const FEWEST_INPUTS: usize = 40;
/// Objects of one input that are created at the same time.
const AT_ONCE: usize = 8;
/// An input that is served, not refused, may take minutes. It is deleted after this time.
const PATIENCE: Duration = Duration::from_secs(5);
/// Fewest requests that each hostile API server and etcd member has to get.
const ASKED: u64 = 2;
const FLOODS: [Flood; 7] = [
    Flood::Headers,
    Flood::HeaderLine,
    Flood::Path,
    Flood::Body,
    Flood::Trickle,
    Flood::Silence,
    Flood::Unread,
];

#[test]
fn an_operator_of_128_mib_outlives_every_input_and_serves_others() {
    // Making them takes seconds, and would block the thread that measures publications.
    let inputs = inputs();
    SeedStage::run("hostile", async |stage| {
        let space = Space::new(stage, "hostile").await?;
        let calm = Space::new(stage, "calm").await?;
        let kubeconfig = space.service_account("one").await?;
        let binding: RoleBinding = serde_json::from_value(json!({
            "metadata": {"name": "one"},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": PERMISSIONS_ROLE},
            "subjects": [{"kind": "ServiceAccount", "name": "one", "namespace": space.name}]}))?;
        calm.create(&binding).await?;
        let limit = MemoryLimit::new(
            &format!("seedbed-hostile-{}", std::process::id()),
            LIMIT_BYTES,
        )?;
        let args = ["--watch-namespaces", "hostile,calm", "--log-filter", "info"];
        let operator = Operator::start_in(&space, "one", &kubeconfig, &args, &limit.processes())?;
        operator.ready().await?;
        limit.check_holds(operator.process().pid())?;
        space.control_plane(silent_control_plane(BASE)).await?;
        space.published(BASE).await?;

        let api: Api<ControlPlane> = calm.api();
        let mut usual = Vec::new();
        for number in 0..FIRST + USUAL {
            usual.push(calm::publish_one(&api, number).await?);
        }
        usual.drain(..FIRST);
        let mut run = Run {
            usual: percentile(&usual, 50),
            idle_kib: peak_kib(operator.process().pid())?,
            rows: Vec::new(),
            publishing: Publishing::start(api, FIRST + USUAL),
            began: Instant::now(),
            space: &space,
            operator: &operator,
            limit: &limit,
        };
        run.workload_clusters().await?;
        run.members().await?;
        for flood in FLOODS {
            run.row(format!("health port: {flood:?}"), async || {
                flood.send(operator.health()).await
            })
            .await?;
        }
        for input in inputs {
            run.object(input).await?;
        }
        operator.ready().await?;
        run.conclude()?;
        // The calm tenant deletes each control plane while its keys are being copied.
        let warning = r#"the copy of the keys was not brought up to date namespace="calm""#;
        ensure!(
            !operator.log()?.contains(warning),
            "it has logged: {warning}"
        );
        operator.stop().await
    });
}

struct Row {
    what: String,
    peak_kib: u64,
}

struct Run<'a> {
    usual: Duration,
    idle_kib: u64,
    rows: Vec<Row>,
    publishing: Publishing,
    began: Instant,
    space: &'a Space<'a>,
    operator: &'a Operator,
    limit: &'a MemoryLimit,
}

impl Run<'_> {
    /// Runs `attack` and adds its row to the table. Fails if the operator dies, or stops serving the other namespace.
    async fn row(&mut self, what: String, attack: impl AsyncFnOnce() -> Result<()>) -> Result<()> {
        let pid = self.operator.process().pid();
        self.publishing.during(self.rows.len());
        let published = self.publishing.count();
        forget_peak(pid).with_context(|| format!("before {what}"))?;
        let attacked = attack().await;
        let (kills, alive) = (self.limit.kills()?, self.operator.process().check());
        alive.with_context(|| {
            format!("{what}: the kernel has killed {kills} processes for memory")
        })?;
        attacked.with_context(|| what.clone())?;
        ensure!(
            kills == 0,
            "{what}: the kernel has killed a process for memory"
        );
        // The first one may have begun before the attack.
        let more = until("two further publications elsewhere", async || {
            self.operator.process().check()?;
            self.publishing.check().await?;
            ensure!(self.publishing.count() >= published + 2);
            Ok(())
        });
        more.await.with_context(|| what.clone())?;
        let peak_kib = peak_kib(pid)?;
        let latest = self.publishing.latest().unwrap_or_default();
        println!(
            "{:5.1} s {:6.1} MiB {:5.2}  {what}",
            self.began.elapsed().as_secs_f64(),
            mebibytes(peak_kib),
            latest.as_secs_f64() / self.usual.as_secs_f64()
        );
        self.rows.push(Row { what, peak_kib });
        Ok(())
    }

    /// Creates the objects of an input and waits for the conditions of the last one.
    async fn object(&mut self, input: Input) -> Result<()> {
        let (space, operator) = (self.space, self.operator);
        self.row(input.what.to_owned(), async || {
            let (last, others) = input.objects.split_last().context("no object")?;
            stream::iter(others)
                .map(|object| create(space, object))
                .buffer_unordered(AT_ONCE)
                .try_collect::<()>()
                .await?;
            create(space, last).await?;
            let began = Instant::now();
            until(&format!("{:?} of {}", input.says, last.name), async || {
                operator.process().check()?;
                if input.says.is_empty() && began.elapsed() > PATIENCE {
                    return Ok(());
                }
                let mut text = said(space, last).await?;
                // An object that is refused as its status grows leaves room for a later one. So which ones are refused, and
                // how many, depends on when statuses are written.
                if input.says == NAMESPACE_FULL {
                    let before = others.iter().rev().take(AT_ONCE);
                    for object in before.filter(|object| object.plural == last.plural) {
                        text += &said(space, object).await?;
                    }
                    ensure!(text.contains("InvalidObject"), "{text}");
                }
                let told = text.contains(input.says) && text.contains("reason");
                ensure!(told, "{text}");
                Ok(())
            })
            .await?;
            stream::iter(&input.objects)
                .map(|object| delete(space, object))
                .buffer_unordered(AT_ONCE)
                .try_collect::<()>()
                .await
        })
        .await
    }

    /// Starts hostile API servers one after another, each for its own control plane with an open pool. All run until the end.
    async fn workload_clusters(&mut self) -> Result<()> {
        let (space, operator) = (self.space, self.operator);
        let (end, ended) = watch::channel(());
        // A single patient server does no harm, so the operator gets ten of them at the same time.
        let all = Conduct::ALL.into_iter().chain([Conduct::Patient; 9]);
        for (number, conduct) in (1..).zip(all) {
            let what = format!("API server: {conduct:?}");
            self.row(what, async || {
                let name = format!("w-{number}");
                let address = Ipv4Addr::new(198, 18, 100, number);
                let ca = machine(space, &name, address, "ca").await?;
                let pool = objects::node_pool(&format!("p-{number}"), &name, 0, |spec| {
                    spec["maxNodes"] = json!(20);
                    if let Some(spec) = spec.as_object_mut() {
                        spec.remove("machines");
                    }
                });
                create(space, &pool).await?;
                let double = Double::new(conduct, address);
                double.serve(&ca, ended.clone())?;
                is_asked(operator, || double.asked()).await
            })
            .await?;
        }
        drop(end);
        Ok(())
    }

    /// The same with the only etcd member of each control plane.
    async fn members(&mut self) -> Result<()> {
        let (space, operator) = (self.space, self.operator);
        let (end, ended) = watch::channel(());
        for (number, answer) in (1..).zip([Answer::Endless, Answer::Slow]) {
            self.row(format!("etcd member: {answer:?} answers"), async || {
                let name = format!("e-{number}");
                let address = Ipv4Addr::new(198, 18, 101, number);
                let ca = machine(space, &name, address, "etcd").await?;
                let member = Member::serve(answer, address, &ca, ended.clone())?;
                is_asked(operator, || member.asked()).await
            })
            .await?;
        }
        drop(end);
        Ok(())
    }

    fn conclude(self) -> Result<()> {
        let Self {
            usual,
            idle_kib,
            rows,
            publishing,
            began,
            limit,
            ..
        } = self;
        let kills = limit.kills()?;
        let times = publishing.stop();
        let ratio = |time: Duration| time.as_secs_f64() / usual.as_secs_f64();
        let (multiple, at_once) = SLOWEST;
        let slowest = usual.mul_f64(multiple).max(at_once);
        let mut slow = Vec::new();
        for (index, row) in rows.iter().enumerate() {
            let of_row: Vec<Duration> = times
                .iter()
                .filter(|(row, _)| *row == index)
                .map(|(_, time)| *time)
                .collect();
            println!(
                "{:6.1} MiB  {:5.2} {:5.2} of {:3}  {}",
                mebibytes(row.peak_kib),
                ratio(percentile(&of_row, 50)),
                ratio(percentile(&of_row, 100)),
                of_row.len(),
                row.what
            );
            slow.extend((percentile(&of_row, 100) > slowest).then_some(&row.what));
        }
        let all: Vec<Duration> = times.iter().map(|(_, time)| *time).collect();
        let peak = rows
            .iter()
            .map(|row| row.peak_kib)
            .max()
            .unwrap_or_default();
        println!(
            "{} inputs in {:.0} s, {kills} kills: {:.1} MiB before, {:.1} MiB at the peak; usual time {:?}, \
             times of it meanwhile: p50 {:.2}, p90 {:.2}, p100 {:.2} of {}",
            rows.len(),
            began.elapsed().as_secs_f64(),
            mebibytes(idle_kib),
            mebibytes(peak),
            usual,
            ratio(percentile(&all, 50)),
            ratio(percentile(&all, 90)),
            ratio(percentile(&all, 100)),
            all.len()
        );
        ensure!(rows.len() >= FEWEST_INPUTS, "only {} inputs", rows.len());
        ensure!(kills == 0, "the kernel has killed a process for memory");
        let half = ratio(percentile(&all, 50));
        ensure!(
            half <= SLOWER,
            "another namespace waits {half:.2} times as long as usual"
        );
        ensure!(
            slow.is_empty(),
            "another namespace waits for more than {slowest:?} during {slow:?}"
        );
        Ok(())
    }
}

/// Creates a control plane with one machine at this address, and waits for one of its CAs, `ca` or `etcd`.
async fn machine(space: &Space<'_>, name: &str, address: Ipv4Addr, ca: &str) -> Result<Authority> {
    let mut object = control_plane(name);
    object["spec"]["replicas"] = json!(1);
    object["spec"]["machines"] = json!([{"name": "m-1", "address": address.to_string()}]);
    space.control_plane(object).await?;
    let ca = until("the CA", async || {
        let secrets = space.api::<Secret>();
        Ok(secrets.get(&format!("{name}-{ca}")).await?)
    })
    .await?;
    let data = ca.data.unwrap_or_default();
    let part = |key: &str| -> Result<String> {
        let text = data.get(key).context("no such key")?;
        Ok(String::from_utf8(text.0.clone())?)
    };
    Ok(Authority {
        certificate_pem: part("tls.crt")?,
        key_pem: part("tls.key")?,
    })
}

/// Waits until a hostile server was asked a few times.
async fn is_asked(operator: &Operator, asked: impl Fn() -> u64) -> Result<()> {
    until("it to be asked", async || {
        operator.process().check()?;
        ensure!(asked() >= ASKED);
        Ok(())
    })
    .await
}

async fn create(space: &Space<'_>, object: &Object) -> Result<()> {
    let request = http::Request::post(object.collection(&space.name))
        .header("Content-Type", "application/json")
        .body(object.text.clone().into_bytes())?;
    let created = space.client.request_text(request).await;
    created.with_context(|| format!("create {} {}", object.plural, object.name))?;
    Ok(())
}

async fn delete(space: &Space<'_>, object: &Object) -> Result<()> {
    let path = format!("{}/{}", object.collection(&space.name), object.name);
    let request = http::Request::delete(path).body(Vec::new())?;
    let deleted = space.client.request_text(request).await;
    deleted.with_context(|| format!("delete {} {}", object.plural, object.name))?;
    Ok(())
}

/// The conditions of an object as JSON text, however deep its spec is nested.
async fn said(space: &Space<'_>, object: &Object) -> Result<String> {
    #[derive(serde::Deserialize)]
    struct Status {
        #[serde(default)]
        status: Value,
    }
    let path = format!("{}/{}", object.collection(&space.name), object.name);
    let request = http::Request::get(path).body(Vec::new())?;
    let text = space.client.request_text(request).await?;
    // Other fields are skipped without recursion.
    let found: Status = serde_json::from_str(&text)?;
    Ok(found.status["conditions"].to_string())
}

fn mebibytes(kibibytes: u64) -> f64 {
    kibibytes as f64 / 1024.0
}
