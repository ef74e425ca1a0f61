//! `up` says why it waits.

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::wait::{Hopeless, block_until};

use crate::manifest::{Base, Edit};
use crate::site::{Site, UP_AGREED};
use crate::stage::{MACHINES_LIMIT, tell, version};
use crate::workloads::{init_with_a_worker, start_application};

/// Each server has a fault that the checks cannot see, or that comes after them. Once these are mended, kube-proxy crashes as it does without
/// `nf_conntrack`: a container may not size that table.
pub fn failed_founding(site: &Site) -> Result<()> {
    site.run(&init_with_a_worker()?)?;
    site.write_manifest("crashing.yaml", &sized_conntrack_table())?;
    let image = format!("registry.k8s.io/kube-apiserver:{}", version()?);
    let ctr = "/usr/local/bin/ctr -n k8s.io images";
    let drop_in = "/etc/systemd/system/containerd.service.d/without.conf";
    let faults = [
        [
            "echo KUBELET_EXTRA_ARGS=--no-such-flag >>/etc/default/kubelet".to_owned(),
            "sed -i '$d' /etc/default/kubelet".to_owned(),
        ],
        [
            format!("printf '[Service]\\nExecStartPost=%s\\n' '{ctr} tag --force {image} kept.invalid/it:1' '{ctr} rm {image}' >{drop_in}"),
            format!("rm {drop_in} && {ctr} tag kept.invalid/it:1 {image}"),
        ],
        [
            "nft 'add table inet wall; add chain inet wall in { type filter hook input priority 0; }; \
             add rule inet wall in ip saddr != 10.0.0.13 tcp dport 2380 drop; \
             add chain inet wall out { type filter hook output priority 0; }; add rule inet wall out tcp dport 2380 drop'".to_owned(),
            "nft delete table inet wall".to_owned(),
        ],
    ];
    let on = |index: usize, step: usize| {
        site.servers.servers[index]
            .shell_output(&faults[index][step])
            .map(drop)
    };
    on(0, 0).and(on(1, 0))?;
    site.run("seedbed up -f crashing.yaml >said 2>&1 & echo $! >pid")?;
    let names = |wanted: &[&str]| {
        block_until(&format!("up to name {wanted:?}"), MACHINES_LIMIT, || {
            let said = site.run("cat said")?;
            ensure!(site.run("kill -0 $(cat pid)").is_ok(), Hopeless(said));
            ensure!(wanted.iter().all(|text| said.contains(text)), "{said}");
            Ok(said)
        })
    };
    block_until("the checks to pass", MACHINES_LIMIT, || {
        site.server(3).shell_output("test -e /var/lib/seedbed")
    })?;
    on(2, 0)?;
    let said = names(&["unknown flag: --no-such-flag", &image, "10.0.0.13:2380"])?;
    for cause in [
        "kubelet keeps exiting on server-1",
        "server-2 cannot pull an image",
        "server-3 listens at 10.0.0.13:2380, but does not answer",
    ] {
        ensure!(said.contains(cause), "{said}");
    }
    (0..3).try_for_each(|index| on(index, 1))?;
    names(&["kube-proxy-", "nf_conntrack"])?;
    block_until(
        "the status to advise the logs of kube-proxy",
        MACHINES_LIMIT,
        || {
            let findings = site.json("seedbed status prod -o json")?["findings"].to_string();
            ensure!(findings.contains("logs pod/kube-proxy-"), "{findings}");
            Ok(())
        },
    )?;
    tell("restore", &site.run("kill $(cat pid); cat said")?);
    site.run(UP_AGREED)?;
    site.run("kubectl -n kube-system get deployment coredns -o jsonpath={.status.readyReplicas} | grep .")?;
    start_application(site)
}

fn sized_conntrack_table() -> Edit {
    let fitted = Edit::of(Base::Init)
        .spec(json!({"kubeProxy": {"config": {"conntrack": {"maxPerCore": 0}}}}));
    Edit::of(Base::Init)
        .after(fitted)
        .spec(json!({"kubeProxy": null}))
}

validate![sized_conntrack_table()];
