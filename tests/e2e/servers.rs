//! Clusters from `up` that no journey has.

use std::fs;

use anyhow::{Result, ensure};
use testbed::application::Since;
use testbed::clients::{Changes, SOME};
use testbed::machine::Machine;
use testbed::rootfs::{self, Software};
use testbed::wait::block_until;

use crate::site::{UP, commands_of_the_readme, on_servers};
use crate::stage::{MACHINES_LIMIT, tell};
use crate::{minimal, rescue, workloads};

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
