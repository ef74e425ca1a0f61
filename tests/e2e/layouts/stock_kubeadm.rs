//! A stock kubeadm can read the cluster, and join control planes. Seedbed leaves the etcd members of these alone until their
//! machines are listed in the spec.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use testbed::machine::Machine;
use testbed::stage::{NAMESPACE, condition_of};
use testbed::wait::block_until;

use crate::cluster::Cluster;
use crate::edits;
use crate::manifest::{Base, Edit, append};
use crate::membership::entry;
use crate::stage::{self, MACHINES_LIMIT, MachineStage, SEED_LIMIT, tell};
use crate::{etcd, worker};

const NAME: &str = "stock";
const KUBECONFIG: &str = "--kubeconfig=/root/admin.conf";

pub fn kubeadm_joins(stage: &MachineStage) -> Result<()> {
    let cluster = stage.apply_with(NAME, &one_server())?;
    let machines = cluster.machines()?;
    let first = machines.first().context("no machine")?;
    first.boot()?;
    let others = [2, 3].map(|number| {
        let (name, address) = stage::machine(number);
        worker::boot_bare(stage, &name, address)
    });
    cluster.wait_ready()?;
    check_reads(&cluster, first)?;
    for machine in others {
        let machine = machine?;
        join(&cluster, &machine)?;
    }

    block_until("a status with unknown members", SEED_LIMIT, || {
        let object = stage.get("etcdcluster", NAME)?;
        let stalled = condition_of(&object, "Stalled") == Some("True");
        ensure!(stalled, "{:#}", object["status"]);
        Ok(())
    })?;
    let text = stage.seedbed(&["explain", NAME, "-n", NAMESPACE])?;
    let advice = "add that to spec.machines with this name and address, and raise replicas";
    let words = Vec::from_iter(text.split_whitespace()).join(" ");
    ensure!(words.contains(advice), "{text}");
    check_voters(first)?;

    cluster.edit(&all_listed())?;
    block_until("the members to be known", MACHINES_LIMIT, || {
        let object = stage.get("etcdcluster", NAME)?;
        let settled = condition_of(&object, "MembershipSettled") == Some("True");
        let slots = object["status"]["ledger"]["slots"].as_array();
        ensure!(
            settled && slots.is_some_and(|slots| slots.len() == 3),
            "{:#}",
            object["status"]
        );
        Ok(())
    })?;
    cluster.wait_ready()?;
    check_voters(first)?;
    tell(NAME, "control planes of kubeadm were taken over");
    Ok(())
}

/// Joins a control plane with the command that `seedbed join-command` prints.
fn join(cluster: &Cluster<'_>, machine: &Machine) -> Result<()> {
    let command = ["join-command", NAME, "-n", NAMESPACE, "--control-plane"];
    let command = cluster.stage.seedbed(&command)?;
    let address = format!("--apiserver-advertise-address={}", machine.address());
    worker::join_by(
        cluster,
        machine,
        &command,
        &["--skip-phases=preflight", &address],
    )?;
    tell(NAME, &format!("{} has joined by kubeadm", machine.name()));
    Ok(())
}

fn check_voters(through: &Machine) -> Result<()> {
    let members = etcd::members(through)?;
    let names: Vec<&str> = members.iter().map(|member| member.name.as_str()).collect();
    let voters = members.iter().all(|member| !member.learner);
    ensure!(voters && names == ["cp-1", "cp-2", "cp-3"], "{members:?}");
    Ok(())
}

/// Runs kubeadm's read-only commands on a machine that has booted from its Secret.
pub fn check_reads(cluster: &Cluster<'_>, machine: &Machine) -> Result<()> {
    std::fs::copy(cluster.kubeconfig()?, machine.file("/root/admin.conf"))?;
    worker::wait_node(cluster, machine)?;
    let version = stage::version()?;
    let read = |arguments: &[&str]| machine.exec(&[&["kubeadm"], arguments].concat());

    let text = read(&["certs", "check-expiration", KUBECONFIG])?;
    // Only profile Kubeadm gives machines the kubeconfigs of administrators.
    let missing = |line: &str| line.starts_with("!MISSING!") && !line.contains("admin.conf");
    let is_listed = text.contains("etcd-healthcheck-client") && text.contains("scheduler.conf");
    ensure!(is_listed && !text.lines().any(missing), "{text}");
    read(&["token", "list", KUBECONFIG])?;
    read(&["upgrade", "plan", &version, KUBECONFIG])?;

    let path = "-o=jsonpath={.data.ClusterConfiguration}";
    let config = [
        "-n",
        "kube-system",
        "get",
        "configmap",
        "kubeadm-config",
        path,
    ];
    std::fs::write(
        machine.file("/root/kubeadm.yaml"),
        cluster.kubectl(&config)?,
    )?;
    let text = read(&["config", "images", "list", "--config=/root/kubeadm.yaml"])?;
    let image = format!("registry.k8s.io/kube-apiserver:{version}\n");
    ensure!(text.contains(&image), "{text}");

    let text = read(&["upgrade", "diff", &version, KUBECONFIG])?;
    let changed = text.lines().filter(|line| {
        let is_name = line.starts_with("---") || line.starts_with("+++");
        line.starts_with(['-', '+']) && !is_name
    });
    let encryption = machine.file("/etc/kubernetes/kube-apiserver/encryption.yaml");
    let encrypts = std::fs::read_to_string(encryption).is_ok_and(|text| text.contains("secretbox"));
    let unexpected: Vec<&str> = changed
        .filter(|line| !is_expected(line, encrypts))
        .collect();
    ensure!(unexpected.is_empty(), "{unexpected:#?}\n{text}");
    check_whole_mounts(&text)
}

/// Checks that lines which all volumes or mounts have come and go only with a whole one. A diff may pair such a line with that
/// of any neighbour, so they are counted. Each folder that may differ is mounted read-only, and created if it is missing.
fn check_whole_mounts(diff: &str) -> Result<()> {
    let added = |words: &str| -> i32 {
        let lines = diff.lines().filter(|line| line.contains(words));
        lines
            .map(|line| i32::from(line.starts_with('+')) - i32::from(line.starts_with('-')))
            .sum()
    };
    let mounts = added("- mountPath: ");
    for words in ["- hostPath:", "type: DirectoryOrCreate", "readOnly: true"] {
        let count = added(words);
        ensure!(
            count == mounts,
            "{count} more lines with {words:?}, but {mounts} more mounts:\n{diff}"
        );
    }
    Ok(())
}

/// Whether `kubeadm upgrade diff` may show this line. kubeadm is told of the encryption configuration only if that `encrypts`.
fn is_expected(line: &str, encrypts: bool) -> bool {
    let has = |words: &[&str]| words.iter().any(|word| line.contains(word));
    // kubeadm mounts the CA folders that it finds, and Seedbed those in `caDirectories`.
    let mounted = has(&[
        "ca-certificates",
        "hostPath:",
        "type: DirectoryOrCreate",
        "readOnly: true",
    ]);
    let configured = has(&[
        "--encryption-provider-config",
        "/etc/kubernetes/kube-apiserver",
        "name: apiserver-config",
    ]);
    // In profile Standard, API servers get time to finish their requests, and controller managers sign with another file than
    // the one for trust. They and the schedulers mount kubeconfigs of their own.
    line.starts_with("-  terminationGracePeriodSeconds: ")
        || line.contains("--cluster-signing-cert-file=")
        || (has(&["path: /etc/kubernetes/"])
            && has(&["/controller-manager.conf", "/scheduler.conf"]))
        || (line.starts_with('+') && mounted)
        || (!encrypts && (mounted || configured))
}

/// Without the audit log of the stage, because kubeadm does not write its policy file.
fn one_server() -> Edit {
    edits::first_machines(1).spec(json!({"apiServer": null}))
}

fn all_listed() -> Edit {
    Edit::of(Base::Demo)
        .after(one_server())
        .and(edits::replicas(3))
        .modify_spec(|spec| {
            for number in [2, 3] {
                append(&mut spec["machines"], entry(number));
            }
        })
}

validate![one_server(), all_listed()];
