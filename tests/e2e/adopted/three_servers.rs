//! Three servers behind a load balancer, and a worker.

use std::time::Instant;

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::by_kubeadm;
use testbed::clients::{Changes, Load, SOME};

use super::{ADMIN, ADOPT, LOOK, PLANS};
use crate::manifest::{Base, Edit, append};
use crate::site::Site;
use crate::stage::tell;

/// The manifest has what people have changed. Neither printing it nor a refused adoption changes a machine.
pub fn refusals(site: &Site) -> Result<()> {
    let before = Snapshot::of(site)?;
    let said = site.run("KUBECONFIG=admin.conf seedbed adopt --ssh-user ubuntu >cluster.yaml")?;
    let manifest = site.run("cat cluster.yaml")?;
    tell("adoption", &format!("{said}\n{manifest}"));
    for part in [
        "RSA-2048",
        "memory: 300Mi",
        "kind: Policy",
        "api.example.net",
        "name: v\n",
        "gc-threshold=100",
        "server-4",
        by_kubeadm::TAINT,
    ] {
        ensure!(manifest.contains(part), "it lacks {part}");
    }
    ensure!(!manifest.contains("disabled"), "it leaves an addon out");

    site.refuses("seedbed adopt -f cluster.yaml </dev/null", &["--yes"])?;
    for (edit, cause) in [
        (more_memory(), "resources/requests/memory"),
        (no_taints(), "server-2: its Node has other taints"),
        (other_user(), "server-4: `ssh nobody@10.0.0.14` failed"),
    ] {
        site.write_manifest("edited.yaml", &edit)?;
        site.refuses("seedbed adopt -f - --yes <edited.yaml", &[cause])?;
    }
    let (server, key) = (site.server(2), "/etc/kubernetes/pki/etcd/ca.key");
    server.shell_output(&format!("mv {key} /root/key"))?;
    site.refuses(ADOPT, &[&format!("server-2: has no {key}")])?;
    server.shell_output(&format!("mv /root/key {key}"))?;
    ensure!(Snapshot::of(site)? == before, "something has changed");
    Ok(())
}

/// The cluster is adopted and given back while clients work.
pub fn no_restart(site: &Site) -> Result<()> {
    let (laptop, before) = (&site.servers.laptop, Snapshot::of(site)?);
    let kubeconfig = laptop.file("/root/admin.conf");
    let load = Load::begin(site.state, &kubeconfig, Some(laptop.namespace()), &SOME)?;
    site.run(LOOK)?;

    // Ends between the seed and the agents, because the worker cannot take its notes.
    let worker = &site.servers.servers[3];
    let began = Instant::now();
    worker.shell_output("touch /etc/seedbed")?;
    site.refuses(ADOPT, &["mkdir"])?;
    worker.shell_output("rm /etc/seedbed")?;
    tell("adoption", &site.run(ADOPT)?);
    tell(
        "adoption",
        &format!("adopted after {:.0?}", began.elapsed()),
    );
    site.run(PLANS)?;
    site.awaits("{.status.selfHosted} {.status.etcdMembers}", "true 3/3")?;
    site.servers.servers[2].shell_output("test -s /var/lib/etcd/member/seedbed")?;
    let taints = site.run("kubectl get nodes -o jsonpath={.items[*].spec.taints}")?;
    ensure!(!taints.contains(by_kubeadm::TAINT), "{taints}");
    let adopted = Snapshot::of(site)?;
    before.is_part_of(&adopted)?;
    let said = site.run(&format!("{ADOPT} && kubectl apply -f cluster.yaml"))?;
    ensure!(!said.contains("Warning"), "{said}");
    ensure!(
        Snapshot::of(site)? == adopted,
        "a second run has changed something"
    );

    tell("adoption", &site.run(&format!("{ADOPT} --undo"))?);
    let after = Snapshot::of(site)?;
    before.is_part_of(&after)?;
    after.is_part_of(&before)?;
    let left = site.run(&format!("{ADMIN} get nodes,crds,secrets,clusterrolebindings,validatingadmissionpolicies -A --show-labels"))?;
    ensure!(
        !left.contains("seedbed") && !left.contains("prod-"),
        "{left}"
    );
    load.end()?.check_nothing_failed(Changes::rollouts(0))?;
    // What was added by hand everywhere is now in kubeadm's configuration.
    let planned =
        site.servers.servers[0].shell_output("kubeadm upgrade diff $(kubeadm version -o short)")?;
    ensure!(planned.contains("+    - --v=1"), "{planned}");
    Ok(())
}

/// Of all servers: the containers that run, the kubelet's process, and the hash, mode and time of each file.
#[derive(PartialEq)]
struct Snapshot(Vec<String>);

impl Snapshot {
    fn of(site: &Site) -> Result<Self> {
        const SCRIPT: &str = r#"ctr -n k8s.io tasks list | awk '$3 == "RUNNING" { print $1, $2 }'
            systemctl show -p MainPID kubelet
            for file in $(find /etc/kubernetes /etc/seedbed /etc/systemd/system /var/lib/seedbed /var/lib/etcd/member/seedbed \
                /var/lib/kubelet/*.yaml /var/lib/kubelet/*.env /var/lib/kubelet/pki -type f ! -path '/var/lib/seedbed/agent/*' 2>/dev/null); do
                echo "$(sha256sum $file) $(stat -c '%a %Y' $file)"
            done"#;
        let mut lines = Vec::new();
        for server in &site.servers.servers {
            let said = server.shell_output(SCRIPT)?;
            lines.extend(
                said.lines()
                    .map(|line| format!("{}: {line}", server.name())),
            );
        }
        lines.sort();
        Ok(Self(lines))
    }

    fn is_part_of(&self, other: &Self) -> Result<()> {
        let lacking: Vec<_> = self
            .0
            .iter()
            .filter(|line| !other.0.contains(line))
            .collect();
        ensure!(
            self.0.len() > 100 && lacking.is_empty(),
            "of {}, only one side has {lacking:#?}",
            self.0.len()
        );
        Ok(())
    }
}

fn more_memory() -> Edit {
    let container =
        json!({"name": "kube-apiserver", "resources": {"requests": {"memory": "400Mi"}}});
    let patch = json!({"target": "kube-apiserver", "patch": json!({"spec": {"containers": [container]}}).to_string()});
    Edit::of(Base::Adopted).modify_spec(move |spec| append(&mut spec["patches"], patch.clone()))
}

fn no_taints() -> Edit {
    Edit::of(Base::Adopted).modify_spec(|spec| spec["machines"][1]["taints"] = json!([]))
}

fn other_user() -> Edit {
    Edit::of(Base::Adopted).modify_spec_of("NodePool", |spec| {
        spec["machines"][0]["ssh"]["destination"] = json!("nobody@10.0.0.14");
    })
}

validate![more_memory(), no_taints(), other_user()];
