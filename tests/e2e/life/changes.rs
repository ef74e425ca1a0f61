//! Edits reach running machines, one after another. Only what has to restart does, and a machine that does not work with its new
//! files gets the old ones back.

use std::fs;

use anyhow::{Context, Result, ensure};
use seedbed::crd::ControlPlane;
use serde_json::{Value, json};
use testbed::clients::{Changes, EVERY_KIND, SOME, Work};
use testbed::stage::condition_of;
use testbed::wait::{Hopeless, block_until};

use crate::edits;
use crate::kubelet::CALL;
use crate::manifest::{Base, Edit, append};
use crate::site::{CONTROL_PLANE, KUBECONFIG, POOL, Site};
use crate::stage::{MACHINES_LIMIT, tell};
use crate::status_rules;
use crate::watch::Watch;
use crate::workloads::{Running, is_healthy, members, without_failed_calls};

const MOTD: &str = "/etc/motd.d/welcome";
/// Settings that containerd's unit reads.
const DROP_IN: &str = "/etc/systemd/system/containerd.service.d/50-user.conf";
const AUDIT_POLICY: &str = "/etc/kubernetes/pki/audit-policy.yaml";
const AUDIT_LOG: &str = "/var/log/kubernetes/audit/audit.log";

/// Checks that neither the application nor clients of the API notice a change, and that etcd keeps its members.
fn unnoticed(
    site: &Site,
    work: &[Work],
    changes: Changes,
    change: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let (before, load) = (members(site)?, site.load(work)?);
    without_failed_calls(site, change)?;
    let seen = load.end()?;
    tell("life", &format!("{seen:?}"));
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
    let (before, holder, laptop) = (
        Running::on(site)?,
        site.holder()?.name(),
        &site.servers.laptop,
    );
    let watch = Watch::through::<ControlPlane>(laptop.namespace(), laptop.file(KUBECONFIG))?;
    site.edit(&event_ttl())?;
    site.awaits_rollouts(&[CONTROL_PLANE])?;
    check_statuses(&watch.versions_of("prod"))?;
    before.check_restarted(site, &Running::of_each("kube-apiserver", 1..=3), &[])?;
    for number in 1..=3 {
        site.server(number)
            .shell_output("grep -z -- --event-ttl=2h /proc/$(pidof kube-apiserver)/cmdline")?;
    }
    ensure!(site.holder()?.name() == holder, "the address has moved");
    let log = site.run("kubectl -n kube-system logs seedbed-agent-server-1")?;
    ensure!(!log.contains("ERROR"), "{log}");
    Ok(())
}

/// No volume is given for the log.
pub fn audit_log(site: &Site) -> Result<()> {
    site.write_manifest("audited.yaml", &audited())?;
    site.run("kubectl apply -f audited.yaml")?;
    site.awaits_rollouts(&[CONTROL_PLANE])?;
    for number in 1..=3 {
        let check =
            format!("grep -q audit.k8s.io {AUDIT_LOG} && test $(stat -c %a {AUDIT_POLICY}) = 600");
        site.server(number).shell_output(&check)?;
    }
    site.run("kubectl apply -f cluster.yaml")?;
    site.awaits_rollouts(&[CONTROL_PLANE])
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
    let (before, old) = (Running::on(site)?, expiries()?);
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

/// The user's files, one of which is for containerd's unit.
fn files(setting: &str) -> Value {
    let motd = json!({"path": MOTD, "content": "hello", "owner": "nobody:nogroup"});
    let drop_in = json!({"path": DROP_IN, "content": format!("[Service]\n{setting}\n")});
    json!({"files": [motd, drop_in]})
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
    let served = site.get(POOL)?["status"]["machines"][0].take();
    ensure!(
        crate::cluster::servers(&served).contains(&"kubelet"),
        "{served}"
    );
    let restarted = ["containerd", "kubelet"].map(|name| Running::of_each(name, 1..=4));
    before.check_restarted(site, &restarted.concat(), &[])
}

/// Applies a wrong spec to the ControlPlane, and then the right one again. The wrong one may restart only one `program`, on one
/// machine of each of the `objects`, and the cause has to name these `words`. `may_restart` names what else may, for the first machine.
fn is_taken_back(
    site: &Site,
    edit: &Edit,
    objects: &[&str],
    program: &str,
    words: &[&str],
    may_restart: fn(&str) -> Vec<String>,
) -> Result<()> {
    let before = Running::on(site)?;
    site.write_manifest("wrong.yaml", edit)?;
    without_failed_calls(site, || {
        site.run("kubectl apply -f wrong.yaml")?;
        let mut restarted = Vec::new();
        for object in objects {
            let (machine, why) = site.awaits_failure(object)?;
            ensure!(words.iter().all(|word| why.contains(word)), "{why}");
            let failed = site.get(object)?;
            let conditions = ["UpToDate", "Stalled"].map(|name| condition_of(&failed, name));
            ensure!(conditions == [Some("False"), Some("True")], "{failed}");
            machine.shell_output(&format!("test ! -e {CALL}"))?;
            restarted.push(format!("{} {program}", machine.name()));
        }
        let (first, _) = restarted[0].split_once(' ').unwrap_or_default();
        let allowed = may_restart(first);
        let allowed = &Vec::from_iter(allowed.iter().map(String::as_str));
        before.check_restarted(site, &restarted, allowed)?;

        let before = Running::on(site)?;
        site.run("kubectl apply -f cluster.yaml")?;
        site.awaits_rollouts(objects)?;
        before.check_restarted(site, &[], allowed)
    })
}

/// F5.
pub fn wrong_argument(site: &Site) -> Result<()> {
    let words = ["kube-apiserver", "--max-requests-inflight"];
    // Without its API server, a Node is not Ready, and the operator leaves it.
    let operator = |machine: &str| vec!["seedbed-".to_owned(), format!("{machine} seedbed")];
    is_taken_back(
        site,
        &fatal_argument(),
        &[CONTROL_PLANE],
        words[0],
        &words,
        operator,
    )
}

/// F7. Only a kubelet on its machine can tell that this cgroup does not exist. It ends at once, so nobody waits for an answer.
pub fn wrong_kubelet_setting(site: &Site) -> Result<()> {
    let words = [
        "kubelet has ended",
        "has some missing paths",
        "/var/lib/kubelet/config.yaml",
    ];
    // Workers inherit the setting.
    is_taken_back(
        site,
        &missing_cgroup(),
        &[CONTROL_PLANE, POOL],
        "kubelet",
        &words,
        |_| Vec::new(),
    )
}

pub fn wrong_file(site: &Site) -> Result<()> {
    let read = || {
        let servers = site.servers.servers.iter();
        Vec::from_iter(servers.map(|it| [MOTD, DROP_IN].map(|path| fs::read(it.file(path)).ok())))
    };
    let before = read();
    is_taken_back(
        site,
        &failing_drop_in(),
        &[CONTROL_PLANE],
        "containerd",
        &["containerd does not start"],
        |_| Vec::new(),
    )?;
    ensure!(read() == before, "a machine has kept a file");
    Ok(())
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

/// A machine of the testbed stays off after a reboot, so this switches it on as its firmware would.
pub fn reboots(site: &Site) -> Result<()> {
    let mut rebooted = Vec::new();
    let (before, load) = (members(site)?, site.load(&SOME)?);
    without_failed_calls(site, || {
        for (name, object, count) in [("prod", CONTROL_PLANE, 3), ("prod-workers", POOL, 4)] {
            site.run(&format!("seedbed reboot {name}"))?;
            block_until("the reboots", 2 * MACHINES_LIMIT, || {
                let off = Vec::from_iter(site.servers.servers.iter().filter(|it| !it.is_on()));
                ensure!(off.len() < 2, Hopeless("two machines are off".to_owned()));
                for server in off {
                    server.power_off().and_then(|()| server.boot())?;
                    tell("life", &format!("{} reboots", server.name()));
                    rebooted.push(server.name());
                }
                ensure!(rebooted.len() == count, "{rebooted:?} have rebooted");
                Ok(())
            })?;
            site.awaits_rollouts(&[object])?;
            is_healthy(site)?;
        }
        Ok(())
    })?;
    // Each move of the virtual IP resets open connections.
    load.end()?.check_went_on()?;
    ensure!(members(site)? == before, "etcd has other members");
    rebooted.sort_unstable();
    ensure!(
        rebooted == ["server-1", "server-2", "server-3", "server-4"],
        "{rebooted:?}"
    );
    for server in &site.servers.servers[..4] {
        let shutdown = server.shell_output("journalctl --boot=-1 _PID=1 --output=cat")?;
        // With cgroup v1, systemd may also wait for a scope that is already empty.
        let is_kill = |line: &&str| line.contains(".scope: Killing process");
        let killed = Vec::from_iter(shutdown.lines().filter(is_kill));
        ensure!(
            shutdown.contains("reboot.target") && killed.is_empty(),
            "a container has held up the reboot of {}: {killed:#?}",
            server.name()
        );
    }
    Ok(())
}

fn event_ttl() -> Edit {
    Edit::of(Base::Init).argument("apiServer", "event-ttl", "2h")
}

fn audited() -> Edit {
    let rules =
        "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: Metadata, verbs: [create]}]\n";
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "audit", "namespace": "clusters"}, "stringData": {"policy": rules}});
    let file = json!({"path": AUDIT_POLICY, "contentFrom": {"secretKeyRef": {"name": "audit", "key": "policy"}}});
    Edit::of(Base::Init)
        .with_object(secret)
        .argument("apiServer", "audit-policy-file", AUDIT_POLICY)
        .argument("apiServer", "audit-log-path", AUDIT_LOG)
        .modify_spec(move |spec| append(&mut spec["machineConfig"]["files"], file.clone()))
}

fn files_and_more_pods() -> Edit {
    let spec = json!({"machineConfig": files("Environment=GREETING=hello"), "kubelet": {"config": {"maxPods": 99}}});
    Edit::of(Base::Init)
        .spec(spec.clone())
        .spec_of("NodePool", spec)
}

/// With this probe, the agent gives up after two minutes instead of four.
fn fatal_argument() -> Edit {
    let container = json!({"name": "kube-apiserver", "startupProbe": {"failureThreshold": 12}});
    let patch = json!({"spec": {"containers": [container]}}).to_string();
    edits::fatal_argument().spec(json!({"patches": [{"target": "kube-apiserver", "patch": patch}]}))
}

fn missing_cgroup() -> Edit {
    Edit::of(Base::Init).spec(json!({"kubelet": {"config": {"cgroupRoot": "/missing"}}}))
}

fn failing_drop_in() -> Edit {
    Edit::of(Base::Init).spec(
        json!({"machineConfig": files("ExecStartPre=/bin/sh -c 'echo Error: no way; exit 1'")}),
    )
}

fn agent_image(image: &str) -> Edit {
    Edit::of(Base::Init).spec(json!({"agent": {"image": image}}))
}

validate![
    event_ttl(),
    audited(),
    files_and_more_pods(),
    fatal_argument(),
    missing_cgroup(),
    failing_drop_in(),
    agent_image("seedbed.invalid/seedbed:2")
];
