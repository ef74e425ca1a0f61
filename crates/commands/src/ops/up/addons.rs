//! What `seedbed up` does about optional addons: it checks that they can work, and reports them, but never waits for them.

use seedbed_core::builtin::{self, POLICY_MODULE};
use seedbed_core::crd::BuiltinName;
use seedbed_core::machine_config::script::Needs;
use seedbed_diagnosis::Cause;

use crate::deliver::{self, Check, Host, Options};
use crate::ops::Result;
use crate::ops::cluster::Cluster;
use crate::ops::observe::Observed;
use crate::ops::site::Site;

/// Refuses `network-policies` if a machine to which it `is_new` would run it without effect.
pub(super) async fn check_kernels(
    site: &Site,
    options: &Options,
    is_new: impl Fn(&Host) -> bool,
) -> Result<()> {
    let (addon, needs) = (BuiltinName::NetworkPolicies, Needs::default());
    let spec = &site.object().spec;
    // For a preset's addon, the checks only warn: nobody has asked for it.
    let is_supplied = builtin::is_supplied(spec, addon);
    if !builtin::has(spec, addon) || is_supplied || options.ignore.contains(&Check::Modules) {
        return Ok(());
    }
    let mut hosts = Vec::from_iter(site.hosts.iter().filter(|host| is_new(host)));
    site.ssh.connect_all(hosts.iter().copied()).await;
    hosts.retain(|host| site.ssh.connected(&host.destination).is_some());
    let answers = deliver::ask(&site.ssh, hosts.iter().map(|host| (*host, &needs))).await?;
    let lacking = (hosts.iter().zip(&answers)).filter(|(_, (_, facts))| facts.lacks_nft_queue);
    let names = Vec::from_iter(lacking.map(|(host, _)| &*host.name)).join(", ");
    if names.is_empty() {
        return Ok(());
    }
    Err(format!(
        "nothing was changed: the kernel of {names} lacks {POLICY_MODULE}, so the addon {addon} would enforce nothing there; \
         install the kernel's extra modules, remove the addon from spec.addons, or pass --ignore modules"
    )
    .into())
}

/// Warns of what the operator has found wrong by now.
pub(super) async fn report(site: &Site, cluster: &Cluster<'_>) -> Result<()> {
    let reader = cluster.reader(cluster.client().await?);
    let observed = reader
        .stored(site.name(), site.namespace())
        .await
        .ok()
        .flatten();
    for finding in observed.iter().flat_map(Observed::findings) {
        if matches!(
            finding.cause,
            Cause::AddonUnready | Cause::PoliciesNotEnforced
        ) {
            site.context.say("warning", &finding.in_one_line());
        }
    }
    Ok(())
}
