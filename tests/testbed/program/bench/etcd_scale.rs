//! Cost of managing many settled etcd clusters.
//!
//! The members are fakes (`etcd_double`): 3,000 real ones would not fit on one machine, and the benchmark measures the
//! operator.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use seedbed::crd::EtcdCluster;
use testbed::https::{Authority, while_serving};
use testbed::progress::say;
use testbed::stage::{NAMESPACE, Stage};

use super::etcd_double::Members;
use super::operator::Operator;
use super::report::{Report, mebibytes, number};
use super::{objects, seed};

const GOAL: f64 = 0.3;
const APPLIED_AT_ONCE: usize = 8;

/// Creates `count` clusters of three members, waits until they are healthy, and then measures the operator for `watched`.
pub fn measure(stage: &Stage, count: usize, watched: Duration, report: &mut Report) -> Result<()> {
    seed::add_listening_addresses(stage)?;
    let operator = Operator::start(stage)?;
    seed::with_client(stage, |client| async move {
        let names: Vec<String> = (0..count).map(|number| format!("etcd-{number}")).collect();
        stream::iter(names.iter().enumerate())
            .map(|(number, name)| {
                let client = client.clone();
                async move { apply(&client, name, number).await }
            })
            .buffer_unordered(APPLIED_AT_ONCE)
            .try_collect::<()>()
            .await?;
        seed::wait_for_all::<EtcdCluster>(&client, count, &["MachineConfigsPublished"]).await?;
        let members = Arc::new(members(&client, names.iter().map(|name| (NAMESPACE, name))).await?);
        let serve = Arc::clone(&members).serve();
        while_serving(serve, async {
            seed::wait_for_all::<EtcdCluster>(&client, count, &["EtcdHealthy"]).await?;
            // Time for two more reconciles of each cluster.
            tokio::time::sleep(Duration::from_secs(30)).await;
            watch(&operator, &members, count, watched, report).await
        })
        .await
    })
}

async fn watch(
    operator: &Operator,
    members: &Members,
    count: usize,
    watched: Duration,
    report: &mut Report,
) -> Result<()> {
    say(&format!("{count} etcd clusters: watched for {watched:?}"));
    let (before, asked) = (operator.usage()?, members.visits.count());
    let began = Instant::now();
    tokio::time::sleep(watched).await;
    let took = began.elapsed().as_secs_f64();
    let (after, asked) = (operator.usage()?, members.visits.count() - asked);
    ensure!(asked > 0, "no member was asked");
    let each = 1000.0 * (after.cpu - before.cpu).as_secs_f64() / took / number(count);
    report.goal(
        format!("{count} settled etcd clusters of three: operator CPU for each"),
        format!("≤ {GOAL} mCPU"),
        format!("{each:.3} mCPU"),
        each <= GOAL,
    );
    report.figure(
        "the same: reconciles of each cluster, and resident memory".to_owned(),
        format!(
            "every {:.1} s, {:.1} MiB",
            3.0 * number(count) * took / asked as f64,
            mebibytes(after.resident_kib)
        ),
    );
    Ok(())
}

async fn apply(client: &Client, name: &str, number: usize) -> Result<()> {
    let api: Api<EtcdCluster> = Api::namespaced(client.clone(), NAMESPACE);
    let object = objects::etcd_cluster(name, number);
    let how = PatchParams::apply("bench");
    api.patch(name, &how, &Patch::Apply(&object)).await?;
    Ok(())
}

/// The fake members of all clusters, with certificates from the CAs that the operator has created.
pub async fn members(
    client: &Client,
    clusters: impl Iterator<Item = (&str, &String)>,
) -> Result<Members> {
    let names = clusters.map(|(namespace, name)| (namespace, format!("{name}-etcd")));
    let mut members = Members::default();
    for (number, secret) in seed::secrets(client, names.collect())
        .await?
        .iter()
        .enumerate()
    {
        let text = |key: &str| {
            let data = secret.data.as_ref().and_then(|data| data.get(key));
            let bytes = data.with_context(|| format!("a CA has no {key}"))?;
            Ok::<_, anyhow::Error>(String::from_utf8(bytes.0.clone())?)
        };
        let ca = Authority {
            certificate_pem: text("tls.crt")?,
            key_pem: text("tls.key")?,
        };
        let machines = objects::machines(number).map(|(machine, address)| {
            let address: Ipv4Addr = address.parse().context("an IPv4 address")?;
            Ok((machine, address))
        });
        let machines = machines.into_iter().collect::<Result<Vec<_>>>()?;
        members.add(number as u64, &machines, &ca)?;
    }
    Ok(members)
}
