//! A separate seed adopts the cluster, backs it up, renews its certificates, replaces a member, and gives it back.

use std::fs;
use std::time::Instant;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use testbed::s3::S3;
use testbed::stage::Stage;
use testbed::wait::block_until;

use super::{ADOPT, LOOK, PLAN, without_approvals};
use crate::edits;
use crate::manifest::{Base, Edit};
use crate::site::{CONTROL_PLANE, Site};
use crate::stage::{MACHINES_LIMIT, tell};

pub fn separate_seed(site: &Site) -> Result<()> {
    let laptop = &site.servers.laptop;
    let seed = Stage::beside(site.state, laptop)?;
    let _operator = seed.operator("seedbed-0")?;
    fs::copy(seed.access().admin_kubeconfig(), laptop.file("/root/seed"))?;
    let outside = |line: &str| site.run(&format!("export KUBECONFIG=seed; {line}"));
    // The operator of this seed has no image that a machine could pull.
    let hash = site.run("sha256sum </usr/local/bin/seedbed | head -c 12")?;
    site.run(LOOK)?;
    site.change(&local_agent_image(&hash))?;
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
    fs::write(laptop.file("/root/s3.json"), s3.secret().to_string())?;
    outside("kubectl -n clusters apply -f s3.json")?;
    site.patch_in("seed", CONTROL_PLANE, &backups(&s3.spec(), &recipient))?;
    outside(&format!(
        "kubectl -n clusters wait {CONTROL_PLANE} --for condition=BackedUp --timeout=3m"
    ))?;
    outside("seedbed backup verify prod -n clusters --identity identity")?;
    tell("adoption", "backed up");

    let sums = || {
        let each = site.servers.servers[..3].iter();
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
}

fn local_agent_image(hash: &str) -> Edit {
    let agent = json!({"agent": {"image": format!("seedbed.invalid/seedbed:{}-{hash}", env!("CARGO_PKG_VERSION"))}});
    Edit::of(Base::Adopted)
        .spec(agent.clone())
        .spec_of("NodePool", agent)
}

fn backups(s3: &Value, recipient: &str) -> Edit {
    Edit::of(Base::Adopted)
        .spec(json!({"backup": {"s3": s3, "recipients": [recipient]}}))
        .and(without_approvals("ControlPlane"))
}

validate![
    local_agent_image("0123456789ab"),
    backups(&edits::example_bucket(), edits::EXAMPLE_RECIPIENT)
];
