//! A rotation of all keys under load, in each phase of which something goes wrong, and restores from before it.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::clients::{Changes, SOME};
use testbed::firewall;
use testbed::wait::{Hopeless, block_until};

use super::metrics;
use super::stolen::{are_encrypted, is_locked_out, steal, use_token};
use crate::endpoints;
use crate::journal::{is_at_work, last_change};
use crate::manifest::{Base, Edit, append};
use crate::site::{CONTROL_PLANE, POOL, Site, UP};
use crate::stage::{MACHINES_LIMIT, tell};
use crate::workloads::without_failed_calls;

pub const ROTATE: &str = "seedbed rotate -f cluster.yaml";
const CONTAINERS: &str =
    "kubectl get pods -o jsonpath={.items[*].status.containerStatuses[*].containerID}";
const KILL_OPERATORS: &str = "kubectl -n seedbed-system delete pods --all --wait=false";
const LIMIT: Duration = Duration::from_mins(15);

/// Takes the backup `first`, and has an intruder copy what opens the cluster.
fn keep_copies(site: &Site) -> Result<()> {
    site.run("kubectl create secret generic old --from-literal=it=readable && seedbed backup now --output first")?;
    steal(site)
}

pub fn all_keys_with_faults(site: &Site) -> Result<()> {
    keep_copies(site)?;
    let token = make_legacy_token(site)?;
    site.run("kubectl create configmap zealous")?;
    let (before, began) = (site.run(CONTAINERS)?, Instant::now());
    without_failed_calls(site, || {
        // The second phase brings another kubeconfig, and the third refuses the first one.
        let load = site.load(&SOME)?;
        rotate(site, "")?;
        a_server_lacks_the_new_keys(site)?;
        a_worker_joins(site)?;
        asks_first(site, &token)?;
        load.end()?.check_nothing_failed(Changes {
            rollouts: 2,
            renewed_api_servers: 3,
        })?;

        let load = site.load(&SOME)?;
        refuse_rewrite(site)?;
        rotate(site, "--yes")?;
        a_worker_is_off(site)?;
        a_rewrite_is_interrupted(site)?;
        ensure!(awaits_exit(site)? == "0");
        tell(
            "rotation",
            &format!("all keys are new after {:.0?}", began.elapsed()),
        );
        load.end()?.check_nothing_failed(Changes::rollouts(1))
    })?;
    is_locked_out(site)?;
    site.fails(&use_token(&token))?;
    for kind in ["secrets/", "configmaps/"] {
        are_encrypted(site, kind, "key2")?;
    }
    ensure!(site.run(CONTAINERS)? == before, "a container has restarted");
    site.awaits("{.status.selfHosted}", "true")?;
    metrics::autoscaler(site)?;
    site.run("seedbed reset prod-workers server-5 --yes && kubectl apply -f cluster.yaml")
        .map(drop)
}

/// Starts `rotate` without a terminal. Its exit code goes into a file.
fn rotate(site: &Site, flags: &str) -> Result<()> {
    site.run(&format!(
        "rm -f code; ({ROTATE} {flags}; echo $? >code) >said 2>&1 </dev/null &"
    ))
    .map(drop)
}

fn awaits_exit(site: &Site) -> Result<String> {
    let code = block_until("rotate to end", LIMIT, || site.run("grep . code"))?;
    tell("rotation", &site.run("cat said")?);
    Ok(code)
}

fn status(site: &Site) -> Result<Value> {
    Ok(site.get(CONTROL_PLANE)?["status"]["certificates"]["rotation"].take())
}

/// Waits until the rotation is in a phase, and its message has this `name` of a machine or an object. Returns the message.
fn awaits(site: &Site, phase: &str, name: &str) -> Result<String> {
    let message = block_until(&format!("the phase {phase} {name}"), LIMIT, || {
        let has_ended = site.servers.laptop.file("/root/code").exists();
        ensure!(!has_ended, Hopeless(site.run("cat said")?));
        let status = status(site)?;
        let message = status["message"].as_str().unwrap_or_default();
        ensure!(
            status["phase"] == phase && message.contains(name),
            "{status}"
        );
        Ok(message.to_owned())
    })?;
    tell("rotation", &format!("{phase}: {message}"));
    Ok(message)
}

/// F42 and F46: while the last server has neither the new CAs nor the new encryption key, nothing uses them.
fn a_server_lacks_the_new_keys(site: &Site) -> Result<()> {
    awaits(site, "Trusting", "")?;
    site.run(KILL_OPERATORS)?;
    let last = block_until("two servers to have the new keys", LIMIT, || {
        let servers = site.servers.servers[..3].iter();
        let lacking =
            Vec::from_iter(servers.filter(|it| !it.file("/etc/seedbed/keys.json").exists()));
        ensure!(lacking.len() == 1, "{} lack them", lacking.len());
        Ok(lacking[0])
    })?;
    firewall::filter(last.namespace(), ["in tcp dport 10270 drop"])?;
    block_until("the other servers to finish their restarts", LIMIT, || {
        for server in &site.servers.servers[..3] {
            ensure!(!is_at_work(&last_change(server)?), "{}", server.name());
        }
        Ok(())
    })?;
    site.awaits("{.status.readyMachines}", "3/3")?;
    awaits(site, "Trusting", last.name())?;
    let at = |number: usize| format!("kubectl -s https://10.0.0.1{number}:6443");
    for number in 1..=3 {
        site.run(&format!(
            "{} create secret generic meanwhile-{number}",
            at(number)
        ))?;
    }
    for number in 1..=3 {
        site.run(&format!("{} get secrets meanwhile-{{1,2,3}}", at(number)))?;
    }
    are_encrypted(site, "secrets/default/meanwhile-", "key1")?;
    ensure!(status(site)?["phase"] == "Trusting");
    site.run("cp -r prod.seedbed trusting")?;
    firewall::heal(last.namespace())
}

/// F44.
fn a_worker_joins(site: &Site) -> Result<()> {
    awaits(site, "Switching", "")?;
    site.patch(POOL, &second_worker())?;
    site.run("seedbed deliver prod-workers server-5 --yes")
        .map(drop)
}

fn second_worker() -> Edit {
    Edit::of(Base::Init).modify_spec_of("NodePool", |spec| {
        append(&mut spec["machines"], endpoints::server(5, "10.0.0.15"))
    })
}

/// Returns a token that nobody renews.
fn make_legacy_token(site: &Site) -> Result<String> {
    let metadata =
        json!({"name": "legacy", "annotations": {"kubernetes.io/service-account.name": "default"}});
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/service-account-token", "metadata": metadata});
    site.run(&format!("kubectl create -f - <<<'{secret}'"))?;
    block_until("its token", MACHINES_LIMIT, || {
        site.run("kubectl get secret legacy -o jsonpath={.data.token} | base64 -d | grep .")
    })
}

/// F45: old credentials work until a person has agreed, and the question names the Secret of a token that will end.
fn asks_first(site: &Site, token: &str) -> Result<()> {
    ensure!(awaits_exit(site)? != "0", "nobody was asked");
    let status = status(site)?;
    let question = status["message"].as_str().context("no message")?;
    ensure!(
        status["phase"] == "Switching" && status["hash"].is_string(),
        "{status}"
    );
    ensure!(question.contains("default/legacy") && !question.contains(token));
    site.finds("AwaitingApproval", None)?;
    site.run(&use_token(token))?;
    site.run("kubectl --kubeconfig stolen/kubeconfig get nodes")
        .map(drop)
}

/// F43.
fn a_worker_is_off(site: &Site) -> Result<()> {
    let worker = site.server(5);
    awaits(site, "Retiring", "")?;
    worker.power_off()?;
    awaits(site, "Retiring", worker.name())?;
    worker.boot()
}

/// An admission policy refuses to store one ConfigMap again. It is on the second page: the clients write a hundred before it.
fn refuse_rewrite(site: &Site) -> Result<()> {
    let rule = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE"], "resources": ["configmaps"], "resourceNames": ["zealous"]});
    let object = |kind: &str, spec: Value| json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": kind, "metadata": {"name": "zealous"}, "spec": spec});
    let policy = json!({"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": "false"}]});
    let binding = json!({"policyName": "zealous", "validationActions": ["Deny"]});
    let items = [
        object("ValidatingAdmissionPolicy", policy),
        object("ValidatingAdmissionPolicyBinding", binding),
    ];
    let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
    site.run(&format!("kubectl create -f - <<<'{list}'"))
        .map(drop)
}

/// F47: the status names the object, and the next operator finishes.
fn a_rewrite_is_interrupted(site: &Site) -> Result<()> {
    awaits(site, "Retiring", "default/zealous")?;
    are_encrypted(site, "secrets/", "key2")?;
    ensure!(are_encrypted(site, "configmaps/default/zealous", "key2").is_err());
    site.run(&format!(
        "{KILL_OPERATORS} && kubectl delete validatingadmissionpolicybinding zealous"
    ))
    .map(drop)
}

/// Neither a backup nor a state directory from before brings a key back.
pub fn old_copies(site: &Site) -> Result<()> {
    if site.run("test -e trusting").is_err() {
        keep_copies(site)?;
        site.fails(&format!("{ROTATE} </dev/null"))?;
        site.run(&format!("cp -r prod.seedbed trusting && {ROTATE} --yes"))?;
    }
    site.history.forget_writes();
    site.run("kubectl delete secret old && rm -r prod.seedbed && mv trusting prod.seedbed")?;
    tell(
        "rotation",
        &site.run("seedbed restore -f cluster.yaml --backup first --yes")?,
    );
    site.run("kubectl get secret old -o jsonpath={.data.it} | base64 -d | grep -x readable")?;
    block_until("the restored data to be cleaned", MACHINES_LIMIT, || {
        are_encrypted(site, "secrets/", "key2")
    })?;
    is_locked_out(site)?;
    // The restore has brought back the CAs' old ConfigMaps, on which metrics-server depends.
    metrics::autoscaler(site)?;

    // A copy from the first day has none of the keys. The newest backup has them.
    site.run(&format!("seedbed backup now && rm -r prod.seedbed && cp -r stolen prod.seedbed && {UP} && kubectl get nodes")).map(drop)
}

validate![second_worker()];
