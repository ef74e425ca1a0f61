//! `seedbed restore -f` from the backups of the README's cluster.

use anyhow::{Result, ensure};
use testbed::machine::Machine;

use crate::endpoints::other_servers;
use crate::manual::commands_of_the_rescue;
use crate::rescue::{interrupted, is_whole, with_only_ssh};
use crate::site::Site;
use crate::stage::tell;

const BACKUPS: &str = "/var/lib/seedbed/agent/backups";

/// Deleted data comes back although the first server's copy has rotted, and the state directory is gone.
pub fn damaged_backup(site: &Site) -> Result<()> {
    let [status, restore] = commands_of_the_rescue()?;
    let newest = site.run(
        "kubectl create configmap saved >/dev/null && seedbed backup now 2>/dev/null | cut -d' ' -f2",
    )?;
    for server in &site.servers.servers[..3] {
        server.shell_output(&format!("test -s {BACKUPS}/{newest}/manifest.json"))?;
    }
    site.run("kubectl delete configmap saved")?;
    site.servers.servers[0].shell_output(&format!("for file in {BACKUPS}/*/snapshot*; do printf rot | dd of=$file bs=1 seek=999 conv=notrunc status=none; done"))?;

    with_only_ssh(site, || {
        let said = site.run(&format!(
            "rm -r prod.seedbed && time {restore} --backup latest --yes"
        ))?;
        tell("restore", &said);
        Ok(())
    })?;
    let ready = site.run("kubectl -n clusters get controlplanes.seedbed.dev prod -o jsonpath={.status.machines[*].apiServerReady}")?;
    ensure!(ready == "true true true", "API servers: {ready}");
    site.run("kubectl get configmap saved && seedbed backup verify prod --directory prod.seedbed/backups --backup $(ls prod.seedbed/backups)")?;
    is_whole(site, &status)
}

/// Three new servers get the backup from the laptop. The worker stays.
pub fn all_servers_lost(site: &Site) -> Result<()> {
    let [status, restore] = commands_of_the_rescue()?;
    site.run("kubectl create configmap offsite")?;
    with_only_ssh(site, || {
        site.run("seedbed backup now -f cluster.yaml --output offsite")
            .map(drop)
    })?;
    site.servers.servers[..3]
        .iter()
        .try_for_each(Machine::power_off)?;
    site.change(&other_servers("10.0.0.1N"))?;
    with_only_ssh(site, || {
        site.refuses(&format!("{restore} --yes"), &["--backup"])?;
        interrupted(site, &format!("{restore} --backup offsite --yes"), |_| {
            Ok(())
        })
    })?;
    let nodes = site.run("kubectl get configmap offsite >/dev/null && kubectl get nodes -o jsonpath={.items[*].metadata.name}")?;
    ensure!(nodes == "server-4 server-5 server-6 server-7", "{nodes}");
    is_whole(site, &status)
}
