//! Ordinary and bad days, with nothing but commits and `kubectl get`.

use std::time::Instant;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::stage::condition_of;
use testbed::wait::block_until;

use super::repository::{CONTROL_PLANE, KUBECTL, POOL, Repository, SERVERS};
use crate::edits;
use crate::manifest::{Base, Edit, items};
use crate::stage::{MACHINES_LIMIT, tell};

/// The preset's own argument stays beside it.
pub fn argument(repository: &Repository<'_>) -> Result<()> {
    repository.edit(SERVERS, &event_ttl())?;
    block_until("the argument on all servers", MACHINES_LIMIT, || {
        let commands = repository.site.run(&format!("{KUBECTL} -n kube-system get pods -l component=kube-apiserver -o jsonpath={{..command}}"))?;
        let counts = ["--event-ttl=2h", "--shutdown-delay-duration=5s"]
            .map(|flag| commands.matches(flag).count());
        ensure!(counts == [3, 3], "{counts:?}");
        Ok(())
    })
}

/// As `docs/gitops.md` shows them. The cluster has no recipients, so the restore needs no identity.
pub fn backup_and_restore(repository: &Repository<'_>) -> Result<()> {
    let site = repository.site;
    let newest = |before: &Value| {
        repository.awaits(CONTROL_PLANE, "a new backup", |found| {
            Some(found["status"]["backup"]["last"].clone())
                .filter(|last| !last.is_null() && last != before)
        })
    };
    let first = newest(&Value::Null)?;
    let now = site.run(&format!(
        "{KUBECTL} create configmap before >/dev/null && sleep 1 && date -u +%FT%TZ"
    ))?;
    repository.edit(SERVERS, &backup_after(&now))?;
    let second = newest(&first)?;
    site.run(&format!("{KUBECTL} create configmap after"))?;

    let (file, name) = (
        "clusters/staging/restore.yaml",
        "etcdrestores.seedbed.dev/staging-restore",
    );
    let restore = edits::restore("restore", "cluster", &json!({"backup": {"name": second}}));
    let kubelet = || {
        site.server(5)
            .shell_output("systemctl show -p InvocationID kubelet")
    };
    let old_kubelet = kubelet()?;
    repository.add("restore.yaml", &restore)?;
    let hash = repository.awaits(name, "the plan", |found| {
        found["status"]["plan"].get("hash").cloned()
    })?;
    repository.edit(file, &annotated("seedbed.dev/approve", &hash))?;
    repository.awaits(name, "the restore", |found| {
        (found["status"]["phase"] == "Completed").then_some(())
    })?;
    ensure!(
        kubelet()? != old_kubelet,
        "the worker's kubelet has not restarted"
    );
    repository.edit(
        file,
        &annotated("seedbed.dev/delete-old-data", &json!("true")),
    )?;
    repository.awaits(name, "the old data to go", |found| {
        found["status"]["recovery"]["oldDataOn"]
            .is_null()
            .then_some(())
    })?;
    site.server(1)
        .shell_output("! ls -d /var/lib/etcd/member.*")?;
    repository.is_healthy()?;
    site.run(&format!(
        "{KUBECTL} get configmap before && ! {KUBECTL} get configmap after"
    ))
    .map(drop)
}

/// It is started again only once nobody is at work on its machine.
pub fn stopped_kubelet(repository: &Repository<'_>) -> Result<()> {
    let (site, worker) = (repository.site, repository.site.server(5));
    let stays_stopped = || worker.shell_output("sleep 10; ! systemctl is-active kubelet");
    site.run(&format!("{KUBECTL} cordon w-1"))?;
    repository.awaits(POOL, "the cordon", |found| {
        found["status"]["machines"][0]["cordoned"].as_bool()
    })?;
    worker.shell_output("systemctl stop kubelet")?;
    repository.finds(POOL, "KubeletDown", "is cordoned")?;
    stays_stopped()?;

    // systemd masks no unit whose file is in /etc.
    worker.shell_output(
        "mv /etc/systemd/system/kubelet.service /usr/lib/systemd/system && systemctl mask kubelet",
    )?;
    site.run(&format!("{KUBECTL} uncordon w-1"))?;
    repository.finds(POOL, "KubeletDown", "kubelet is masked")?;
    stays_stopped()?;

    worker.shell_output("mv -f /usr/lib/systemd/system/kubelet.service /etc/systemd/system && systemctl daemon-reload")?;
    block_until("the kubelet to be started", MACHINES_LIMIT, || {
        worker.shell_output("systemctl is-active kubelet")
    })
    .map(drop)
}

/// A new worker is first another cluster's server, then has another host key, and then a command fails. The delivery is killed
/// while that runs again.
pub fn awkward_worker(repository: &Repository<'_>) -> Result<()> {
    let (site, server) = (repository.site, repository.site.server(6));
    let pool = |address, again| repository.add("more.yaml", &awkward_pool(address, again));
    let more = "nodepools.seedbed.dev/staging-more";
    let runs = || {
        server
            .shell_output("cat /root/runs | wc -l")
            .map(|count| count.trim().to_owned())
    };

    pool("10.0.0.17", "")?;
    repository.finds(more, "DeliveryFailed", "another cluster")?;

    let key = "/etc/ssh/ssh_host_ed25519_key";
    server.shell_output(&format!("mv {key} /root/key; mv {key}.pub /root/key.pub; ssh-keygen -q -t ed25519 -N '' -f {key}; systemctl restart ssh"))?;
    pool("10.0.0.16", "")?;
    repository.finds(more, "DeliveryFailed", "has changed")?;
    ensure!(!server.file("/etc/kubernetes").exists());
    server.shell_output(&format!(
        "mv /root/key {key}; mv /root/key.pub {key}.pub; systemctl restart ssh"
    ))?;

    let finding = repository.finds(more, "DeliveryFailed", "has failed")?;
    server.shell_output("touch /root/mended")?;
    // A new process knows nothing of the failure, and tries at once.
    let kill = "kubectl -n seedbed-system delete pods -l app.kubernetes.io/name=seedbed-delivery --grace-period=0 --force";
    site.run(&format!("{kill} && kubectl -n seedbed-system rollout status deployment/seedbed-delivery-clusters && sleep 15"))?;
    ensure!(runs()? == "1", "the command was repeated unasked");

    let command = finding["command"].as_str().context("no command")?;
    pool("10.0.0.16", command.rsplit('=').next().unwrap_or_default())?;
    block_until("the second run", MACHINES_LIMIT, || {
        (runs()? == "2").then_some(()).context("not yet")
    })?;
    site.run(kill)?;
    repository.awaits(more, "the worker", |found| {
        (condition_of(found, "Ready") == Some("True")).then_some(())
    })?;
    ensure!(runs()? == "2", "the command ran {} times", runs()?);
    let log = site.run("kubectl -n seedbed-system logs deployment/seedbed-delivery-clusters")?;
    ensure!(!log.contains("has failed"), "{log}");
    Ok(())
}

pub fn dead_server(repository: &Repository<'_>) -> Result<()> {
    let etcd = "etcdclusters.seedbed.dev/staging-cluster";
    let voters = |found: &Value| {
        let members = found["status"]["members"].as_array().into_iter().flatten();
        let voters = members.filter(|member| member["role"] == "Voter");
        Vec::from_iter(voters.filter_map(|member| member["machine"].as_str().map(str::to_owned)))
    };
    repository.site.server(1).power_off()?;
    repository.awaits(etcd, "the removal", |found| {
        (voters(found) == ["cp-2", "cp-3"]).then_some(())
    })?;
    let removed = Instant::now();
    repository.awaits(etcd, "three voters", |found| {
        (voters(found) == ["cp-2", "cp-3", "cp-4"]).then_some(())
    })?;
    tell(
        "gitops",
        &format!(
            "the spare votes {:.0?} after the removal",
            removed.elapsed()
        ),
    );
    repository.finds(CONTROL_PLANE, "MachineDown", "declare it gone")?;
    repository.edit(SERVERS, &without_first_server())
}

fn event_ttl() -> Edit {
    Edit::of(Base::Staging).argument("apiServer", "event-ttl", "2h")
}

pub fn backup_after(time: &str) -> Edit {
    Edit::of(Base::Staging).spec(json!({"backup": {"after": time}}))
}

fn annotated(name: &str, value: &Value) -> Edit {
    let restore = edits::restore("restore", "cluster", &json!({"survivors": {}}));
    Edit::of(Base::Demo)
        .after(restore)
        .metadata_of("EtcdRestore", json!({"annotations": {name: value}}))
}

/// Its command fails until a file exists.
fn awkward_pool(address: &str, again: &str) -> Edit {
    let command = "echo run >>/root/runs; test -e /root/mended && sleep 20";
    Edit::of(Base::Staging).with_object(json!({
        "apiVersion": "seedbed.dev/v1alpha1", "kind": "NodePool",
        "metadata": {"name": "more", "annotations": {"seedbed.dev/protected": "true", "seedbed.dev/deliver-again": again}},
        "spec": {"controlPlaneRef": {"name": "cluster"}, "machines": [{"name": "w-2", "address": address}], "machineConfig": {"preCommands": [command]}},
    }))
}

fn without_first_server() -> Edit {
    Edit::of(Base::Staging).modify_spec(|spec| drop(items(&mut spec["machines"]).remove(0)))
}

validate![
    event_ttl(),
    backup_after(edits::EXAMPLE_TIME),
    annotated("seedbed.dev/delete-old-data", &json!("true")),
    awkward_pool("10.0.0.16", ""),
    without_first_server(),
];
