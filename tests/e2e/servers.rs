//! Clusters from `up` that no journey has.

use std::fs;

use anyhow::{Result, ensure};
use testbed::Component;
use testbed::application::Since;
use testbed::clients::{Changes, SOME};
use testbed::machine::Machine;
use testbed::rootfs::{self, Software};
use testbed::wait::{Hopeless, block_until};

use crate::site::{UP, commands_of_the_readme, on_servers};
use crate::stage::{MACHINES_LIMIT, tell};
use crate::{life, minimal, rescue, workloads};

/// Each server has a fault that the checks cannot see, or that comes after them. Once these are mended, kube-proxy crashes as it does without
/// `nf_conntrack`: a container may not size that table.
#[test]
fn up_says_why_it_waits() -> Result<()> {
    on_servers(3, "10.0.0.10", |site| {
        let [init, up] = commands_of_the_readme()?;
        site.run(&format!(
            "{init} && fit-to-testbed cluster.yaml && grep -v -e kubeProxy: -e maxPerCore cluster.yaml >crashing.yaml"
        ))?;
        let image = format!(
            "registry.k8s.io/kube-apiserver:v{}",
            Component::Kubernetes.version()?
        );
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
        let says = |wanted: &[&str]| {
            block_until(&format!("up to say {wanted:?}"), MACHINES_LIMIT, || {
                let said = site.run("cat said")?;
                ensure!(site.run("kill -0 $(cat pid)").is_ok(), Hopeless(said));
                ensure!(wanted.iter().all(|text| said.contains(text)), "{said}");
                Ok(())
            })
        };
        says(&["server-3: sending Seedbed"])?;
        on(2, 0)?;
        says(&[
            "kubelet keeps exiting on server-1",
            "unknown flag: --no-such-flag",
            "server-2 cannot pull an image",
            &image,
            "server-3 listens at 10.0.0.13:2380, but does not answer",
        ])?;
        (0..3).try_for_each(|index| on(index, 1))?;
        says(&["pod kube-proxy-", "nf_conntrack"])?;
        block_until("the status to name kube-proxy", MACHINES_LIMIT, || {
            let (_, status) = site.attempt("seedbed status prod -n clusters")?;
            ensure!(status.contains("logs pod/kube-proxy-"), "{status}");
            Ok(())
        })?;
        tell("servers", &site.run("kill $(cat pid); cat said")?);
        site.run(&up)?;
        site.run("kubectl -n kube-system get deployment coredns -o jsonpath={.status.readyReplicas} | grep .").map(drop)
    })
}

#[test]
fn a_cluster_with_ipv6_is_taken_over_by_helm_and_replaces_a_machine() -> Result<()> {
    on_servers(3, "fd00:10::10", |site| {
        let init = "seedbed init ubuntu@10.0.0.{11,12,13} --virtual-ip fd00:10::10 >cluster.yaml";
        site.run(&format!("{init} && fit-to-testbed cluster.yaml && {UP}"))?;
        life::frozen_holder(site)?;
        let generation =
            "kubectl -n seedbed-system get deployment seedbed -o jsonpath={.metadata.generation}";
        let before = site.run(generation)?;
        site.run("helm upgrade --install seedbed charts/seedbed -n seedbed-system -f prod.seedbed/values.yaml")?;
        ensure!(
            site.run(generation)? == before,
            "Helm has changed the operator"
        );
        site.run("echo server-3 | seedbed reset prod server-3 -n clusters --return")?;
        site.run("seedbed deliver prod server-3 -n clusters --yes")?;
        site.awaits("{.status.readyMachines} {.status.etcdMembers}", "3/3 3/3")
    })
}

/// The laptop's files are those of the first day, and stay so.
#[test]
fn a_cluster_upgrades_itself_to_the_next_minor_release_and_is_rescued_with_it() -> Result<()> {
    on_servers(4, "10.0.0.10", |site| {
        let older = testbed::build::OLDER_RELEASES[testbed::build::OLDER_RELEASES.len() - 1];
        let (software, images) = (Software::of_release(older)?, site.state.join("older.tar"));
        let servers = &site.servers.servers;
        rootfs::write_images(&software, &images)?;
        for server in servers {
            fs::copy(&images, server.file("/srv/older.tar"))?;
            let kubelet = testbed::build::of_release("kubelet", older)?;
            fs::copy(kubelet, server.file("/usr/bin/kubelet"))?;
        }
        let [init, _] = commands_of_the_readme()?;
        let init = init.replace(" >", " --worker ubuntu@10.0.0.14 >");
        let as_older = format!(
            "cp cluster.yaml newer.yaml && sed -i 's/^  version: .*/  version: v{older}/' cluster.yaml"
        );
        site.run(&format!(
            "{init} && fit-to-testbed cluster.yaml && {as_older} && {UP}"
        ))?;
        workloads::start_application(site)?;
        let load = site.load(&SOME)?;
        let since = Since::now();
        site.run("kubectl apply -f newer.yaml")?;
        let is_upgraded = || {
            let kubelets = site
                .run("kubectl get nodes -o jsonpath={.items[*].status.nodeInfo.kubeletVersion}")?;
            ensure!(kubelets == [minimal::VERSION; 4].join(" "), "{kubelets}");
            site.run("seedbed plan prod -n clusters && seedbed plan prod-workers -n clusters")?;
            let grep = format!(
                "grep kube-apiserver:{} /etc/kubernetes/manifests/*",
                minimal::VERSION
            );
            servers[..3]
                .iter()
                .try_for_each(|server| server.shell_output(&grep).map(drop))
        };
        block_until("the upgrade", 2 * MACHINES_LIMIT, is_upgraded)?;
        let (requests, calls) = (load.end()?, since.calls(servers)?);
        tell("servers", &format!("upgraded: {requests:?} {calls:?}"));

        servers[..2].iter().try_for_each(Machine::power_off)?;
        tell(
            "servers",
            &site.run("seedbed restore -f cluster.yaml --yes --lost server-1 --lost server-2")?,
        );
        rescue::turn_on_together(&servers[..2])?;
        rescue::is_whole(site, "seedbed status -f cluster.yaml")?;
        block_until(
            "the release from before the rescue",
            MACHINES_LIMIT,
            is_upgraded,
        )?;
        requests.check_nothing_failed(Changes::rollouts(1))?;
        calls.check_none_failed()
    })
}
