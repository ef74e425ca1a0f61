//! New keys under an application, and what the old ones still open afterwards.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use testbed::application::Since;
use testbed::clients::{Changes, Load, SOME};
use testbed::wait::{Hopeless, block_until};
use testbed::{Component, by_kubeadm};

use crate::site::{Site, UP, on_servers};
use crate::stage::{MACHINES_LIMIT, tell};
use crate::workloads::{application_works, start_application};

const ROTATE: &str = "seedbed rotate -f cluster.yaml";
const PKI: &str = "/etc/kubernetes/pki";
const CONTAINERS: &str =
    "kubectl get pods -o jsonpath={.items[*].status.containerStatuses[*].containerID}";
const LIMIT: Duration = Duration::from_mins(15);

#[test]
fn every_key_is_replaced_under_load() -> Result<()> {
    on_servers(5, "10.0.0.10", |site| {
        let (laptop, servers) = (&site.servers.laptop, &site.servers.servers[..4]);
        site.run(&format!(
            "seedbed init ubuntu@10.0.0.{{11,12,13}} --virtual-ip 10.0.0.10 --worker ubuntu@10.0.0.14 >cluster.yaml && fit-to-testbed cluster.yaml && {UP}"
        ))?;
        start_application(site)?;
        steal(site)?;
        let (before, since, began) = (site.run(CONTAINERS)?, Since::now(), Instant::now());
        let load = || {
            Load::begin(
                site.state,
                &laptop.file("/root/prod.seedbed/kubeconfig"),
                Some(laptop.namespace()),
                &SOME,
            )
        };

        let first = load()?;
        site.run(&format!("{ROTATE} >said 2>&1 </dev/null & echo $! >pid"))?;
        says(site, "step 1 of 3")?;
        site.run("kubectl -n seedbed-system delete pods --all --wait=false")?;
        says(site, "step 2 of 3")?;
        let worker = json!([{"op": "add", "path": "/spec/machines/-", "value": {"name": "server-5", "address": "10.0.0.15", "ssh": {"destination": "ubuntu@10.0.0.15"}}}]);
        site.run(&format!("kubectl -n clusters patch nodepool prod-workers --type json -p '{worker}' && seedbed deliver prod-workers server-5 --yes"))?;
        says(site, "The rotation waits")?;
        tell(
            "rotation",
            &site
                .run("cat said; seedbed status | tee /dev/stderr | grep -q 'will stop working'")?,
        );
        site.run("kubectl --kubeconfig stolen/kubeconfig get nodes")?;
        let (first, second) = (first.end()?, load()?);
        tell("rotation", &site.run(&format!("{ROTATE} --yes"))?);
        tell(
            "rotation",
            &format!("all keys are new after {:.0?}", began.elapsed()),
        );
        let second = second.end()?;

        is_locked_out(site)?;
        all_secrets_have(site, "key2")?;
        application_works(site)?;
        ensure!(site.run(CONTAINERS)? == before, "a container has restarted");
        site.awaits("{.status.selfHosted}", "true")?;
        since.calls(servers)?.check_none_failed()?;
        first.check_nothing_failed(Changes {
            rollouts: 2,
            renewed_api_servers: 3,
        })?;
        second.check_nothing_failed(Changes::rollouts(1))
    })
}

#[test]
fn no_restore_and_no_old_copy_brings_a_key_back() -> Result<()> {
    on_servers(2, "", |site| {
        site.run(&format!("seedbed init ubuntu@10.0.0.11 --worker ubuntu@10.0.0.12 >cluster.yaml && fit-to-testbed cluster.yaml && {UP}"))?;
        start_application(site)?;
        site.run("kubectl create secret generic old --from-literal=it=readable && seedbed backup now --output first")?;
        steal(site)?;
        let before = site.run(CONTAINERS)?;
        let said = site.fails(&format!("{ROTATE} </dev/null"))?;
        ensure!(
            said.contains("step 1 of 3") && said.contains("The rotation waits"),
            "{said}"
        );
        tell(
            "rotation",
            &site.run(&format!(
                "cp -r prod.seedbed trusting && time {ROTATE} --yes"
            ))?,
        );
        is_locked_out(site)?;
        application_works(site)?;
        ensure!(site.run(CONTAINERS)? == before, "a container has restarted");

        site.run("kubectl delete secret old && rm -r prod.seedbed && mv trusting prod.seedbed")?;
        tell(
            "rotation",
            &site.run("seedbed restore -f cluster.yaml --backup first --yes")?,
        );
        site.run("kubectl get secret old -o jsonpath={.data.it} | base64 -d | grep -x readable")?;
        block_until("the restored data to be cleaned", MACHINES_LIMIT, || {
            all_secrets_have(site, "key2")
        })?;
        is_locked_out(site)?;
        application_works(site)?;

        // A copy from the first day has none of the keys. The newest backup has them.
        site.run(&format!("seedbed backup now && rm -r prod.seedbed && cp -r stolen prod.seedbed && {UP} && kubectl get nodes")).map(drop)
    })
}

#[test]
fn an_adopted_cluster_gets_encryption_longer_lives_and_new_keys() -> Result<()> {
    on_servers(2, "", |site| {
        let version = format!("v{}", Component::Kubernetes.version()?);
        let _balancer = by_kubeadm::cluster(site.state, &site.servers, [1, 1], &version)?;
        site.run("seedbed adopt ubuntu@10.0.0.11 --name prod >cluster.yaml && seedbed adopt -f cluster.yaml --yes")?;
        steal(site)?;
        let said = site.fails(&format!("{ROTATE} --key encryption"))?;
        ensure!(
            said.contains("nothing was changed") && said.contains("spec.encryption.enabled"),
            "{said}"
        );

        let spec = json!({"spec": {"encryption": {"enabled": true}, "certificates": {"caValidity": "175200h"}}});
        site.run(&format!(
            "kubectl -n clusters patch controlplanes.seedbed.dev prod --type merge -p '{spec}'"
        ))?;
        site.awaits("{.status.certificates.rotation.phase}", "Trusting")?;
        tell(
            "rotation",
            &site.run(&format!("{ROTATE} --key Encryption --yes"))?,
        );
        all_secrets_have(site, "key1")?;

        tell("rotation", &site.run(&format!("{ROTATE} --extend --yes"))?);
        for server in &site.servers.servers {
            let ca = std::fs::read(server.file(&format!("{PKI}/ca.crt")))?;
            let end = seedbed::pki::valid_until(&ca).context("no CA")?;
            ensure!(end.to_zoned(jiff::tz::TimeZone::UTC).year() > 2045, "{end}");
        }
        site.run("kubectl --kubeconfig stolen/kubeconfig get nodes")?;

        tell("rotation", &site.run(&format!("{ROTATE} --yes"))?);
        is_locked_out(site)?;
        site.run("kubectl wait nodes --all --for condition=Ready && kubectl -n kube-system logs daemonset/kube-proxy").map(drop)
    })
}

fn says(site: &Site, wanted: &str) -> Result<()> {
    block_until(&format!("rotate to say {wanted:?}"), LIMIT, || {
        let (runs, said) = (
            site.run("kill -0 $(cat pid)").is_ok(),
            site.run("cat said")?,
        );
        ensure!(runs || said.contains(wanted), Hopeless(said));
        ensure!(said.contains(wanted), "{said}");
        Ok(())
    })?;
    site.run("sleep 2").map(drop)
}

/// Copies the state directory, a token, and the credentials of the first server.
fn steal(site: &Site) -> Result<()> {
    site.run(
        "cp -r prod.seedbed stolen && kubectl create token default --duration 2h >stolen/token",
    )?;
    site.servers.servers[0].shell_output(&format!(
        "cp -r {PKI} /root/stolen && cp /etc/seedbed/agent/ca.crt /root/stolen/agent.crt"
    ))?;
    ensure!(opened(site)? == [true; 6], "{:?}", opened(site));
    Ok(())
}

/// Whether the kubeconfig, the token, etcd's client, the front proxy, aggregated APIs and the agent accept what was stolen.
fn opened(site: &Site) -> Result<[bool; 6]> {
    let on_server = |line: &str| {
        site.servers.servers[0]
            .shell_output(&format!("cd /root/stolen && {line}"))
            .is_ok()
    };
    let client = |name: &str| format!("curl -fksm 10 --cert {name}.crt --key {name}.key");
    let old = site.servers.servers[0]
        .shell_output("tail -qn 3 /root/stolen/front-proxy-ca.crt | head -n 1")?;
    let told = site
        .run("kubectl -n kube-system get configmap extension-apiserver-authentication -o yaml")?;
    Ok([
        site.run("kubectl --kubeconfig stolen/kubeconfig get nodes").is_ok(),
        site.run("kubectl --kubeconfig /dev/null -s https://10.0.0.11:6443 --insecure-skip-tls-verify --token $(cat stolen/token) auth whoami").is_ok(),
        on_server(&format!("{} https://10.0.0.11:2379/version", client("apiserver-etcd-client"))),
        on_server(&format!("{} -H 'X-Remote-User: thief' https://10.0.0.11:6443/api", client("front-proxy-client"))),
        told.contains(old.trim()),
        on_server("grep -F \"$(tail -n 3 agent.crt | head -n 1)\" /etc/seedbed/agent/ca.crt"),
    ])
}

/// Clients that have read the first CA once still accept the API servers, with Go and with OpenSSL.
fn is_locked_out(site: &Site) -> Result<()> {
    ensure!(opened(site)? == [false; 6], "{:?}", opened(site));
    site.servers.servers[0]
        .shell_output("curl -fsm 10 --cacert /root/stolen/ca.crt https://10.0.0.11:6443/livez")?;
    site.run("grep -m1 -oP 'authority-data: \"?\\K[^\"]*' stolen/kubeconfig | base64 -d >old.crt && kubectl --certificate-authority old.crt get nodes")?;
    Ok(())
}

fn all_secrets_have(site: &Site, key: &str) -> Result<()> {
    let range = json!({"key": STANDARD.encode("/registry/secrets/"), "range_end": STANDARD.encode("/registry/secrets0")});
    let answer = site.servers.servers[0].shell_output(&format!(
        "cd {PKI} && curl -fsm 20 --cacert etcd/ca.crt --cert apiserver-etcd-client.crt --key apiserver-etcd-client.key https://10.0.0.11:2379/v3/kv/range -d '{range}'"
    ))?;
    let answer: Value = serde_json::from_str(&answer)?;
    for stored in answer["kvs"].as_array().context("no Secrets")? {
        let [name, value] =
            ["key", "value"].map(|part| STANDARD.decode(stored[part].as_str().unwrap_or_default()));
        let prefix = format!("k8s:enc:secretbox:v1:{key}:");
        ensure!(
            value?.starts_with(prefix.as_bytes()),
            "{} lacks {key}",
            String::from_utf8(name?)?
        );
    }
    Ok(())
}
