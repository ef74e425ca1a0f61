//! `seedbed adopt` of clusters that the real kubeadm has made, their life afterwards, and the way back.

use std::fs;
use std::time::Instant;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use testbed::build::OLDER_RELEASES;
use testbed::by_kubeadm;
use testbed::clients::{Changes, Load, SOME};
use testbed::s3::S3;
use testbed::stage::Stage;
use testbed::wait::block_until;

use crate::minimal;
use crate::site::{Site, on_servers};
use crate::stage::{MACHINES_LIMIT, tell};

const LOOK: &str = "seedbed adopt ubuntu@10.0.0.11 >cluster.yaml";
const ADOPT: &str = "seedbed adopt -f cluster.yaml --yes";
const PLAN: &str = "seedbed plan prod -n clusters";
const PLANS: &str = "seedbed plan prod -n clusters && seedbed plan prod-workers -n clusters";
const CONTROL_PLANE: &str = "controlplanes.seedbed.dev/prod";
const ADMIN: &str = "kubectl --kubeconfig admin.conf";

#[test]
fn a_cluster_of_kubeadm_is_adopted_and_given_back_without_a_restart() -> Result<()> {
    on_cluster([3, 1], minimal::VERSION, |site| {
        let (laptop, before) = (&site.servers.laptop, Snapshot::of(site)?);
        let kubeconfig = laptop.file("/root/admin.conf");
        let load = Load::begin(site.state, &kubeconfig, Some(laptop.namespace()), &SOME)?;

        let said =
            site.run("KUBECONFIG=admin.conf seedbed adopt --ssh-user ubuntu >cluster.yaml")?;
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
        refuses_before_it_changes_anything(site)?;
        ensure!(
            Snapshot::of(site)? == before,
            "a look has changed something"
        );

        // Ends between the seed and the agents, because the worker cannot take its notes.
        let worker = &site.servers.servers[3];
        let began = Instant::now();
        worker.shell_output("touch /etc/seedbed")?;
        let said = site.fails(ADOPT)?;
        ensure!(said.contains("mkdir"), "{said}");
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
        let planned = site.servers.servers[0]
            .shell_output(&format!("kubeadm upgrade diff {}", minimal::VERSION))?;
        ensure!(planned.contains("+    - --v=1"), "{planned}");
        Ok(())
    })
}

fn refuses_before_it_changes_anything(site: &Site) -> Result<()> {
    let refuses = |line: &str, why: &str| {
        let said = site.fails(line)?;
        ensure!(said.contains(why), "{said}");
        Ok(())
    };
    refuses(
        "seedbed adopt -f cluster.yaml </dev/null",
        "nothing was done",
    )?;
    let edited = |edit: &str| format!("sed '{edit}' cluster.yaml | seedbed adopt -f - --yes");
    refuses(&edited("s/300Mi/400Mi/"), "resources/requests/memory")?;
    refuses(
        &edited(r"s/^  - name: server-2$/&\n    taints: []/"),
        "server-2: its Node has other taints",
    )?;
    refuses(
        &edited("s/ubuntu@10.0.0.14/nobody@10.0.0.14/"),
        "server-4: `ssh nobody@10.0.0.14` failed",
    )?;
    let (server, key) = (&site.servers.servers[1], "/etc/kubernetes/pki/etcd/ca.key");
    server.shell_output(&format!("mv {key} /root/key"))?;
    refuses(ADOPT, &format!("server-2: has no {key}"))?;
    server
        .shell_output(&format!("mv /root/key {key}"))
        .map(drop)
}

#[test]
fn another_seed_adopts_backs_up_renews_and_replaces_a_member() -> Result<()> {
    on_cluster([3, 0], minimal::VERSION, |site| {
        let laptop = &site.servers.laptop;
        let seed = Stage::beside(site.state, laptop)?;
        let _operator = seed.operator("seedbed-0")?;
        fs::copy(seed.access().admin_kubeconfig(), laptop.file("/root/seed"))?;
        let outside = |line: &str| site.run(&format!("export KUBECONFIG=seed; {line}"));
        // The operator of this seed has no image that a machine could pull.
        let image = format!(
            "seedbed.invalid/seedbed:{}-$(sha256sum </usr/local/bin/seedbed | head -c 12)",
            env!("CARGO_PKG_VERSION")
        );
        site.run(&format!(
            r#"{LOOK} && sed -i "s|^  agent:|&\n    image: {image}|" cluster.yaml"#
        ))?;
        let began = Instant::now();
        site.run(&format!("{ADOPT} --seed seed"))?;
        tell(
            "adoption",
            &format!("adopted after {:.0?}", began.elapsed()),
        );
        outside(PLAN)?;

        let s3 = S3::start(
            site.state,
            Some(laptop.namespace()),
            (laptop.address(), 9000).into(),
        )?;
        let recipient = site.run("age-keygen -o identity 2>/dev/null && age-keygen -y identity")?;
        let backup = json!({"s3": s3.spec(), "recipients": [recipient]});
        fs::write(laptop.file("/root/s3.json"), s3.secret().to_string())?;
        outside("kubectl -n clusters apply -f s3.json")?;
        outside(&patch(
            CONTROL_PLANE,
            &json!({"backup": backup, "rollout": {"approval": "Automatic"}}),
        ))?;
        outside(&format!(
            "kubectl -n clusters wait {CONTROL_PLANE} --for condition=BackedUp --timeout=3m"
        ))?;
        outside("seedbed backup verify prod -n clusters --identity identity")?;
        tell("adoption", "backed up");

        let sums = || {
            let each = site.servers.servers.iter();
            let sums = each.map(|it| {
                it.shell_output(
                    "cd /etc/kubernetes && sha256sum *.conf pki/apiserver.crt pki/etcd/peer.crt",
                )
            });
            sums.collect::<Result<String>>()
        };
        let before = sums()?;
        outside("seedbed renew prod -n clusters")?;
        block_until("new certificates", MACHINES_LIMIT, || {
            let now = sums()?;
            ensure!(now.lines().all(|line| !before.contains(line)), "{now}");
            outside(&format!("{PLAN} && seedbed status prod -n clusters"))
        })?;
        tell("adoption", "renewed");

        outside("echo server-3 | seedbed reset prod server-3 -n clusters --return")?;
        outside("seedbed deliver prod server-3 -n clusters --yes")?;
        // This cluster has no network plugin that would write its settings again.
        site.servers.servers[2]
            .shell_output("cp /var/lib/seedbed-replaced/etc/cni/net.d/* /etc/cni/net.d")?;
        block_until("the new member", MACHINES_LIMIT, || {
            let counts = outside(&format!(
                "kubectl -n clusters get {CONTROL_PLANE} -o 'jsonpath={{.status.readyMachines}} {{.status.etcdMembers}}'"
            ))?;
            ensure!(counts == "3/3 3/3", "{counts}");
            outside(&format!("{PLAN} && seedbed status prod -n clusters"))
        })?;
        tell("adoption", "replaced");

        site.run(&format!("{ADOPT} --seed seed --undo"))?;
        let left = outside("kubectl -n clusters get controlplanes.seedbed.dev,secrets -o name")?;
        ensure!(!left.contains("prod"), "{left}");
        // With the certificate that the kubelet rotates, as kubeadm expects.
        site.servers.servers[0]
            .shell_output("grep -q 'client-key: .*client-current.pem' /etc/kubernetes/kubelet.conf")
            .map(drop)
    })
}

#[test]
fn an_adopted_cluster_is_upgraded_to_the_next_minor_release_with_its_worker() -> Result<()> {
    let older = format!("v{}", OLDER_RELEASES[OLDER_RELEASES.len() - 1]);
    on_cluster([3, 1], &older, |site| {
        site.run(&format!("{LOOK} && {ADOPT} && {PLANS}"))?;
        let rollout = json!({"approval": "Automatic"});
        site.run(&patch(
            "nodepools.seedbed.dev/prod-workers",
            &json!({"rollout": rollout}),
        ))?;
        let source = json!({"manual": null, "url": {"template": "https://198.18.0.3/kubelet"}});
        let spec =
            json!({"version": minimal::VERSION, "kubelet": {"source": source}, "rollout": rollout});
        site.run(&patch(CONTROL_PLANE, &spec))?;
        block_until("the hold for containerd 1.6", MACHINES_LIMIT, || {
            let (_, said) = site.attempt(PLAN)?;
            ensure!(said.contains("needs containerd"), "{said}");
            Ok(())
        })?;
        site.run(&format!(
            "kubectl -n clusters annotate {CONTROL_PLANE} seedbed.dev/skip-runtime-check=v1.37"
        ))?;
        block_until("the upgrade", 2 * MACHINES_LIMIT, || {
            let versions = site
                .run("kubectl get nodes -o jsonpath={.items[*].status.nodeInfo.kubeletVersion}")?;
            let plans = site.run(PLANS)?;
            ensure!(
                versions == [minimal::VERSION; 4].join(" "),
                "{versions}\n{plans}"
            );
            Ok(())
        })?;
        let manifest = "/etc/kubernetes/manifests/kube-controller-manager.yaml";
        let edit = format!(
            "grep -e {} {manifest} && grep gc-threshold=100 {manifest}",
            minimal::VERSION
        );
        site.servers.servers[2].shell_output(&edit).map(drop)
    })
}

#[test]
fn a_cluster_with_expired_certificates_comes_back_and_goes_back_to_kubeadm() -> Result<()> {
    on_cluster([1, 1], minimal::VERSION, |site| {
        let server = &site.servers.servers[0];
        server.shell_output(
            "set -e; cd /etc/kubernetes; own=/var/lib/kubelet/pki/kubelet-client-current.pem
             sed 's/^kind: ClusterConfiguration/&\\ncertificateValidityPeriod: 1s/' /etc/kubeadm.yaml >/root/brief.yaml
             kubeadm certs renew all --config /root/brief.yaml
             (openssl x509 -x509toreq -in $own -key $own | openssl x509 -req -CA pki/ca.crt -CAkey pki/ca.key -days 0; openssl pkey -in $own) >/root/own; cat /root/own >$own; sync",
        )?;
        server.power_off()?;
        server.boot()?;
        server.wait_booted(MACHINES_LIMIT)?;
        server.shell_output("sysctl -qw net.ipv4.ip_forward=1")?;
        site.fails(&format!("{ADMIN} get nodes --request-timeout=5s"))?;

        let said = site.run("seedbed adopt ubuntu@10.0.0.11 ubuntu@10.0.0.12 >cluster.yaml")?;
        ensure!(
            said.contains("server-1: has expired certificates"),
            "{said}"
        );
        tell("adoption", &site.run(ADOPT)?);
        site.run(&format!(
            "{PLANS} && kubectl wait --for condition=Ready nodes --all --timeout=2m"
        ))?;

        site.run(&format!("{ADOPT} --undo"))?;
        // Also for the release that runs, kubeadm writes all manifests and certificates, and waits for the new pods.
        let sum = || server.shell_output("sha256sum /etc/kubernetes/pki/apiserver.crt");
        let before = sum()?;
        server.shell_output(&format!(
            "kubeadm upgrade apply {} --yes --ignore-preflight-errors=all",
            minimal::VERSION
        ))?;
        ensure!(sum()? != before, "kubeadm has renewed nothing");
        server
            .shell_output("grep audit-policy-file /etc/kubernetes/manifests/kube-apiserver.yaml")?;
        site.run(&format!(
            "{ADMIN} -n kube-system get daemonset/kube-proxy deployment/coredns"
        ))
        .map(drop)
    })
}

/// The command that merges `spec` into that of an object.
fn patch(object: &str, spec: &Value) -> String {
    let patch = json!({"spec": spec});
    format!("kubectl -n clusters patch {object} --type merge -p '{patch}'")
}

fn on_cluster(
    [serving, workers]: [u8; 2],
    version: &str,
    test: impl FnOnce(&Site) -> Result<()>,
) -> Result<()> {
    on_servers(serving + workers, "", |site| {
        let began = Instant::now();
        let _balancer = by_kubeadm::cluster(
            site.state,
            &site.servers,
            [serving, workers].map(usize::from),
            version,
        )?;
        tell(
            "adoption",
            &format!("kubeadm is done after {:.0?}", began.elapsed()),
        );
        test(site)
    })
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
