//! A cluster that a seed sets up, compared with `seedbed up` of the same manifest, and a spare that takes a dead server's place.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use testbed::servers::Servers;
use testbed::wait::block_until;

use super::report::{Report, median, seconds};
use super::servers::{init, on_servers, run};
use super::trio::LIMIT;

/// A seed of one server, with the delivery.
const SEED: &str = "set -eo pipefail
    seedbed init ubuntu@10.0.0.15 --name seed --without metrics-server >seed.yaml; fit-to-testbed seed.yaml
    seedbed up -f seed.yaml; install -D seed.seedbed/kubeconfig $KUBECONFIG
    echo 'User ubuntu' | cat - .ssh/config >config
    kubectl -n seedbed-system create secret generic ssh --from-file=key=.ssh/id_ed25519 --from-file=.ssh/known_hosts --from-file=config
    helm template seedbed charts/seedbed -n seedbed-system -f seed.seedbed/values.yaml --show-only templates/delivery.yaml \
        --set 'delivery[0].namespace=clusters,delivery[0].sshSecretName=ssh' | kubectl apply -f -
    kubectl -n seedbed-system rollout status deployment/seedbed-delivery-clusters --timeout=5m; sleep 15";
const SPARE: &str = r#"kubectl -n clusters patch controlplanes.seedbed.dev prod --type=json -p '[
    {"op": "add", "path": "/spec/machines/-", "value": {"name": "server-4", "address": "10.0.0.14"}},
    {"op": "add", "path": "/spec/etcd", "value": {"nodeLoss": {"timeout": "1m"}}}]'"#;
const VOTERS: &str = r#"kubectl -n clusters get etcdclusters.seedbed.dev prod -o 'jsonpath={.status.members[?(@.role=="Voter")].machine}'"#;

pub fn measure(rounds: u32, report: &mut Report) -> Result<()> {
    let (mut by_up, mut by_seed) = (Vec::new(), Vec::new());
    for round in 1..=rounds {
        by_up.push(on_servers(3, |_, servers| with_up(servers))?);
        by_seed.push(on_servers(5, |_, servers| {
            init(servers, "")?;
            run(servers, SEED)?;
            let began = Instant::now();
            run(servers, "kubectl apply -f cluster.yaml")?;
            let ready = three_nodes(servers, began)?;
            if round == rounds {
                spare(servers, report)?;
            }
            Ok(ready)
        })?);
    }
    let middle = |times: &[Duration]| median(times).unwrap_or_default().as_secs_f64();
    let ratio = middle(&by_seed) / middle(&by_up);
    report.goal(
        "to three Ready Nodes: the time after kubectl apply divided by that of seedbed up",
        "≤ 1.3",
        format!("{ratio:.2} ({by_seed:.1?}, up {by_up:.1?})"),
        ratio <= 1.3,
    );
    Ok(())
}

fn with_up(servers: &Servers) -> Result<Duration> {
    init(servers, "")?;
    let began = Instant::now();
    std::thread::scope(|scope| {
        let up = scope.spawn(|| run(servers, "seedbed up -f cluster.yaml"));
        let ready = three_nodes(servers, began);
        ensure!(up.join().is_ok_and(|done| done.is_ok()), "up has failed");
        ready
    })
}

/// Both sides are watched in the same way, from the first server.
fn three_nodes(servers: &Servers, began: Instant) -> Result<Duration> {
    let look = "cd /etc/kubernetes/pki && curl -sfm 2 --cacert ca.crt --cert apiserver-kubelet-client.crt --key apiserver-kubelet-client.key \
                https://10.0.0.11:6443/api/v1/nodes";
    block_until("three Ready Nodes", LIMIT, || {
        std::thread::sleep(Duration::from_millis(500));
        let nodes = servers.servers[0].shell_output(look)?;
        ensure!(nodes.matches("\"KubeletReady\"").count() == 3, "not yet");
        Ok(began.elapsed())
    })
}

fn spare(servers: &Servers, report: &mut Report) -> Result<()> {
    let settle = "kubectl -n clusters wait controlplanes.seedbed.dev/prod --for=condition=Ready --timeout=10m";
    run(servers, &format!("{settle} && {SPARE} && sleep 30"))?;
    servers.servers[0].power_off()?;
    let voters = |wanted: &str| {
        block_until(wanted, LIMIT, || {
            std::thread::sleep(Duration::from_millis(500));
            let voters = run(servers, VOTERS)?;
            ensure!(voters.trim() == wanted, "{voters}");
            Ok(Instant::now())
        })
    };
    let removed = voters("server-2 server-3")?;
    let waited = voters("server-2 server-3 server-4")? - removed;
    report.goal(
        "from the removal of a dead member to the vote of the spare",
        "≤ 120 s",
        seconds(waited),
        waited.as_secs() < 120,
    );
    Ok(())
}
