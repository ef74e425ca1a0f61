//! Cost of managing many settled control planes whose machines have agents.
//!
//! The machines are fakes (`machine_double`, `etcd_double`): 3,000 real ones would not fit on one computer. The operator sends
//! them the same requests as real machines, and finds every control plane whole and up to date.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use seedbed::crd::ControlPlane;
use testbed::agent;
use testbed::https::while_serving;
use testbed::progress::{Progress, say};
use testbed::stage::{NAMESPACE, Stage};

use super::machine_double::{Booted, Machines};
use super::operator::Operator;
use super::report::{Report, mebibytes, number};
use super::{etcd_scale, objects, publish, seed};
use crate::user_data;

const GOAL: f64 = 0.3;
/// Default time to measure: the operator checks kubeadm's objects in workload clusters only this often.
pub const ROUND: Duration = Duration::from_secs(300);
/// The operator counts as settled after this time without a write. By then, no status has changed for five minutes, and it
/// probes machines less often.
const QUIET: Duration = Duration::from_secs(420);
const LIMIT: Duration = Duration::from_secs(900);

/// Creates `count` control planes of three machines, waits until the operator has settled, and then measures it for `watched`.
pub fn measure(stage: &Stage, count: usize, watched: Duration, report: &mut Report) -> Result<()> {
    with_ready_fleet(stage, count, async |operator, machines| {
        operator.settled(QUIET, LIMIT).await?;
        watch(operator, machines, count, watched, report).await
    })
}

/// Does `work` once `count` control planes of three machines are ready and up to date.
pub fn with_ready_fleet(
    stage: &Stage,
    count: usize,
    work: impl AsyncFnOnce(&Operator, &Machines) -> Result<()> + Send,
) -> Result<()> {
    seed::add_listening_addresses(stage)?;
    let operator = Operator::start(stage)?;
    seed::with_client(stage, |client| async move {
        let names: Vec<String> = (0..count)
            .map(|number| format!("agents-{number}"))
            .collect();
        let all = names.iter().enumerate().map(|(number, name)| {
            let mut object = objects::without_machines(name, number);
            object["spec"]["agent"] = agent::enabled();
            object
        });
        publish::apply_all(&client, all).await?;
        seed::wait_for_all::<ControlPlane>(&client, count, "MachineConfigsPublished").await?;
        let members = Arc::new(etcd_scale::members(&client, &names).await?);
        let machines = Arc::new(machines(&client, &names).await?);
        let (etcd, others) = (members.serve(), Arc::clone(&machines).serve());
        let serve = async move { futures::try_join!(etcd, others).map(drop) };
        while_serving(serve, async {
            for condition in ["Ready", "AgentsConnected", "UpToDate"] {
                seed::wait_for_all::<ControlPlane>(&client, count, condition).await?;
            }
            work(&operator, &machines).await
        })
        .await
    })
}

async fn watch(
    operator: &Operator,
    machines: &Machines,
    count: usize,
    watched: Duration,
    report: &mut Report,
) -> Result<()> {
    say(&format!(
        "{count} control planes with agents: watched for {watched:?}"
    ));
    let (before, asked) = (operator.usage()?, machines.asked());
    let began = Instant::now();
    tokio::time::sleep(watched).await;
    let took = began.elapsed().as_secs_f64();
    let (after, asked) = (operator.usage()?, machines.asked() - asked);
    let each = 1000.0 * (after.cpu - before.cpu).as_secs_f64() / took / number(count);
    let rounds = asked as f64 / 3.0 / number(count);
    ensure!(rounds >= 1.0, "agents were asked {asked} times");
    let what = format!("{count} settled control planes of three machines with agents");
    report.goal(
        format!("{what}: operator CPU for each"),
        format!("≤ {GOAL} mCPU"),
        format!("{each:.3} mCPU"),
        each <= GOAL,
    );
    report.figure(
        "the same: requests to each agent, and resident memory",
        format!(
            "every {:.1} s, {:.1} MiB",
            took / rounds,
            mebibytes(after.resident_kib)
        ),
    );
    Ok(())
}

/// Fakes of all machines, with the files that real ones would boot with.
async fn machines(client: &Client, names: &[String]) -> Result<Machines> {
    let progress = Progress::start(&format!("create {} fake machines", 3 * names.len()));
    let secrets: Api<Secret> = Api::namespaced(client.clone(), NAMESPACE);
    let mut machines = Machines::default();
    for (number, control_plane) in names.iter().enumerate() {
        let mut booted: Vec<Booted> = Vec::new();
        for (name, address) in objects::machines(number) {
            let secret = secrets.get(&format!("{control_plane}-{name}")).await?;
            let value = secret.data.as_ref().and_then(|data| data.get("value"));
            let value = value.with_context(|| format!("{control_plane}-{name} has no value"))?;
            let address: Ipv4Addr = address.parse()?;
            booted.push((name, address, user_data::parse(&value.0)));
        }
        machines.add(&booted)?;
    }
    progress.done();
    Ok(machines)
}
