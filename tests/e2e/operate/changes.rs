//! Edits reach running machines, one after another. Only what has to restart does.

use std::fs;

use anyhow::{Context, Result, ensure};
use seedbed::crd::ControlPlane;
use serde_json::{Value, json};
use testbed::clients::{Changes, EVERY_KIND, SOME, Work};
use testbed::stage::condition_of;
use testbed::wait::block_until;

use crate::kubelet::CALL;
use crate::manifest::{Base, Edit, append, replace_by};
use crate::site::{CONTROL_PLANE, KUBECONFIG, POOL, Site};
use crate::stage::{MACHINES_LIMIT, tell};
use crate::status_rules;
use crate::watch::Watch;
use crate::workloads::{Running, members, without_failed_calls};

pub const MOTD: &str = "/etc/motd.d/welcome";
/// Settings that containerd's unit reads.
pub const DROP_IN: &str = "/etc/systemd/system/containerd.service.d/50-user.conf";
const AUDIT_POLICY: &str = "/etc/kubernetes/pki/audit-policy.yaml";
const AUDIT_LOG: &str = "/var/log/kubernetes/audit/audit.log";
/// Calls the API through its Service, as pods do, until a file is removed. No forwarder protects that way.
const CALL_THE_SERVICE: &str = "touch calling; (while [ -e calling ] && [ $((n += 1)) -le 9000 ]; do \
    curl -ks -m 10 -o /dev/null -w '%{http_code}\\n' https://10.96.0.1/livez/ping; sleep 0.1; done >calls) >/dev/null 2>&1 &";

/// Checks that neither the application nor clients of the API notice a change, and that etcd keeps its members.
fn unnoticed(
    site: &Site,
    work: &[Work],
    changes: Changes,
    change: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let before = members(site)?;
    let load = site.load(work)?;
    without_failed_calls(site, change)?;
    let seen = load.end()?;
    tell("operate", &format!("{seen:?}"));
    ensure!(members(site)? == before, "etcd has other members");
    seen.check_nothing_failed(changes)
}

pub fn argument_and_certificates(site: &Site) -> Result<()> {
    let changes = Changes {
        rollouts: 1,
        renewed_api_servers: 3,
    };
    unnoticed(site, &EVERY_KIND, changes, || {
        argument(site).and_then(|()| certificates(site))
    })
}

fn argument(site: &Site) -> Result<()> {
    let before = Running::on(site)?;
    let holder = site.holder()?.name();
    let laptop = &site.servers.laptop;
    let watch = Watch::through::<ControlPlane>(laptop.namespace(), laptop.file(KUBECONFIG))?;
    // First, because a ControlPlane is stalled until its Secret exists.
    site.edit(&audit_policy())?;
    site.on(4, CALL_THE_SERVICE)?;
    site.edit(&audited())?;
    site.awaits_rollouts(&[CONTROL_PLANE])?;
    let answers = site.on(4, "rm calling; sort calls | uniq -c")?;
    ensure!(
        answers.lines().count() == 1 && !answers.ends_with(" 000"),
        "answers of the Service: {answers}"
    );
    check_statuses(&watch.versions_of("prod"))?;
    before.check_restarted(site, &Running::of_each("kube-apiserver", 1..=3), &[])?;
    for number in 1..=3 {
        site.server(number).shell_output(&format!(
            "grep -z -- --audit-log-path={AUDIT_LOG} /proc/$(pidof kube-apiserver)/cmdline &&
             grep -q audit.k8s.io {AUDIT_LOG} && test $(stat -c %a {AUDIT_POLICY}) = 600"
        ))?;
    }
    ensure!(site.holder()?.name() == holder, "the address has moved");
    let log = site.run("kubectl -n kube-system logs seedbed-agent-server-1")?;
    ensure!(!log.contains("ERROR"), "{log}");
    Ok(())
}

/// Checks what a pipeline would have seen during a rollout.
fn check_statuses(versions: &[Value]) -> Result<()> {
    let is_written =
        |one: &&Value| one["status"]["observedGeneration"] == one["metadata"]["generation"];
    let written: Vec<&Value> = versions.iter().filter(is_written).collect();
    let is_rolling = |one: &&Value| one["status"]["rollout"]["phase"] == "Rolling";
    ensure!(
        written.iter().any(is_rolling),
        "the watch missed the rollout"
    );
    for object in written {
        let broken = status_rules::broken(object);
        ensure!(broken.is_empty(), "{broken:?} in {:#}", object["status"]);
        ensure!(
            condition_of(object, "Stalled") == Some("False"),
            "{:#}",
            object["status"]
        );
    }
    Ok(())
}

fn certificates(site: &Site) -> Result<()> {
    let expiries = || {
        site.run(&format!("kubectl -n clusters get {CONTROL_PLANE} -o jsonpath={{.status.machines[*].certificatesExpire}}"))
    };
    let before = Running::on(site)?;
    let old = expiries()?;
    site.run("seedbed renew prod")?;
    block_until("new certificates on every machine", MACHINES_LIMIT, || {
        let new = expiries()?;
        let pairs = old.split(' ').zip(new.split(' '));
        ensure!(pairs.filter(|(old, new)| new > old).count() == 3, "{new}");
        Ok(())
    })?;
    site.awaits_rollouts(&[CONTROL_PLANE])?;
    before.check_restarted(site, &[], &[])
}

/// Sets two files of the user, one of which gives containerd's unit this `setting`.
pub fn with_files(kind: &'static str, setting: &str) -> Edit {
    let motd = json!({"path": MOTD, "content": "hello", "owner": "nobody:nogroup"});
    let drop_in = json!({"path": DROP_IN, "content": format!("[Service]\n{setting}\n")});
    Edit::of(Base::Init).modify_spec_of(kind, move |spec| {
        for file in [&motd, &drop_in] {
            replace_by(&mut spec["machineConfig"]["files"], "path", file.clone());
        }
    })
}

/// Nobody is drained, and no container restarts.
pub fn files_and_kubelets(site: &Site) -> Result<()> {
    let before = Running::on(site)?;
    unnoticed(site, &SOME, Changes::rollouts(1), || {
        site.edit(&files_and_more_pods())?;
        site.awaits_rollouts(&[CONTROL_PLANE, POOL])
    })?;
    for server in &site.servers.servers[..4] {
        let found = server.shell_output(&format!(
            "test ! -e {CALL} && stat -c '%U %a' {MOTD} && grep -z GREETING /proc/$(systemctl show -P MainPID containerd)/environ"
        ))?;
        ensure!(found.starts_with("nobody 644\nGREETING=hello"), "{found}");
    }
    site.run("kubectl wait nodes --all --for jsonpath={.status.capacity.pods}=99 --timeout 2m")?;
    // A new kubelet has no certificate when the operator first asks, and is asked again after five minutes.
    block_until("the kubelet's certificate", MACHINES_LIMIT, || {
        let row = site.get(POOL)?["status"]["machines"][0].take();
        ensure!(crate::cluster::servers(&row).contains(&"kubelet"), "{row}");
        Ok(())
    })?;
    let restarted = ["containerd", "kubelet"].map(|name| Running::of_each(name, 1..=4));
    before.check_restarted(site, &restarted.concat(), &[])
}

/// An image that does not exist replaces no agent, and reaches one machine only. The next one arrives.
pub fn agent_images(site: &Site) -> Result<()> {
    let [typo, next] = ["typo", "2"].map(|tag| format!("seedbed.invalid/seedbed:{tag}"));
    let servers = &site.servers.servers[..3];
    let have = |image: &str| {
        ["seedbed-agent", "seedbed-agent-trial"].map(|name| {
            let path = format!("/etc/kubernetes/manifests/{name}.yaml");
            let texts = servers
                .iter()
                .map(|one| fs::read_to_string(one.file(&path)));
            texts.flatten().filter(|text| text.contains(image)).count()
        })
    };
    let own = site.run("kubectl -n seedbed-system get deployment seedbed -o jsonpath={..image}")?;
    unnoticed(site, &SOME, Changes::rollouts(0), || {
        site.edit(&agent_image(&typo))?;
        block_until("the status to name the image", MACHINES_LIMIT, || {
            let conditions = site.get(CONTROL_PLANE)?["status"]["conditions"].to_string();
            conditions.find(&typo).context(conditions)
        })?;
        ensure!(have(&typo) == [0, 1], "{:?}", have(&typo));
        // The pool follows its ControlPlane's image.
        for server in &site.servers.servers[..4] {
            server.tag_image(&own, &next)?;
        }
        site.edit(&agent_image(&next))?;
        block_until("the next agents", MACHINES_LIMIT, || {
            ensure!(
                have(&next) == [3, 0] && have("") == [3, 0],
                "{:?}",
                have(&next)
            );
            Ok(())
        })?;
        site.awaits_rollouts(&[CONTROL_PLANE, POOL])
    })
}

fn audit_policy() -> Edit {
    let rules =
        "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: Metadata, verbs: [create]}]\n";
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "audit", "namespace": "clusters"}, "stringData": {"policy": rules}});
    Edit::of(Base::Init).with_object(secret)
}

/// No volume is given for the log.
fn audited() -> Edit {
    let file = json!({"path": AUDIT_POLICY, "contentFrom": {"secretKeyRef": {"name": "audit", "key": "policy"}}});
    Edit::of(Base::Init)
        .after(audit_policy())
        .argument("apiServer", "audit-policy-file", AUDIT_POLICY)
        .argument("apiServer", "audit-log-path", AUDIT_LOG)
        .modify_spec(move |spec| append(&mut spec["machineConfig"]["files"], file.clone()))
}

fn files_and_more_pods() -> Edit {
    let [servers, workers] = ["ControlPlane", "NodePool"].map(|kind| {
        with_files(kind, "Environment=GREETING=hello")
            .spec_of(kind, json!({"kubelet": {"config": {"maxPods": 99}}}))
    });
    servers.and(workers)
}

fn agent_image(image: &str) -> Edit {
    Edit::of(Base::Init).spec(json!({"agent": {"image": image}}))
}

validate![
    audit_policy(),
    audited(),
    with_files("ControlPlane", "Nice=1"),
    files_and_more_pods(),
    agent_image("seedbed.invalid/seedbed:2")
];
