//! The endpoint and the programs that surviving machines have. A backup and a manifest may both be older.

use std::net::IpAddr;

use seedbed_core::crd::{Download, MachineConfig, NodeLocal, PublishedEndpoint, VirtualIp};
use seedbed_core::machine::binding::{self, Binding};
use seedbed_core::machine::programs::{self, Program, Programs, numbers};
use seedbed_core::machine::virtual_ip::{NODE_LOCAL, SETTINGS, Settings};
use seedbed_core::resolve::control_plane::endpoint::{Endpoints, for_nodes};

use super::Rescue;
use super::survey::Machine;
use crate::deliver::Host;
use crate::ops::manifest::Manifest;

fn survivors(rescue: &Rescue<'_>, is_meant: impl Fn(&Machine) -> bool) -> Vec<Host> {
    let own = rescue
        .survey
        .machines
        .iter()
        .filter(|one| one.own().is_some());
    own.filter(|one| is_meant(one))
        .map(|one| one.host.clone())
        .collect()
}

/// Corrects the endpoints of a backup. If a server has survived, the manifest's endpoint needs the usual proof. A
/// `new_founder` has not survived: an earlier run has set it up from that manifest.
pub(super) async fn keep_endpoint(
    rescue: &Rescue<'_>,
    new_founder: Option<&str>,
    all: &mut Endpoints,
) {
    let is_old = |one: &Machine| !one.is_worker && Some(&*one.host.name) != new_founder;
    let (site, servers) = (rescue.site, survivors(rescue, is_old));
    let Some(address) = servers.first().and_then(|host| host.address) else {
        // The endpoint of the backup may be gone with its machines.
        return all.publish_at_once();
    };
    let binding = site.read_on(&servers[..1], binding::PATH).await.pop();
    let shared = site.read_on(&servers[..1], SETTINGS).await.pop();
    let in_use = in_use(all, binding.as_ref(), shared.as_ref(), address);
    if in_use != all.published {
        let wanted = std::mem::replace(&mut all.wanted, in_use);
        all.publish_at_once();
        all.wanted = wanted;
    }
}

/// The endpoint of the server with this `address`. It has no `binding` while it has the cluster's first endpoint. Pure.
fn in_use(
    all: &Endpoints,
    binding: Option<&Binding>,
    shared: Option<&Settings>,
    address: IpAddr,
) -> PublishedEndpoint {
    let at = binding.map_or_else(|| for_nodes(&all.published), Binding::server);
    let is_local = at.to_string() == NODE_LOCAL.to_string();
    let is_name = at.host.parse::<IpAddr>().is_err();
    let shared = shared.filter(|it| is_name || it.address().to_string() == at.host);
    let fits = |known: &&PublishedEndpoint| {
        for_nodes(known) == at && (is_local || known.virtual_ip.is_some() == shared.is_some())
    };
    let known = [&all.wanted, &all.published]
        .into_iter()
        .find(fits)
        .cloned();
    known.unwrap_or_else(|| PublishedEndpoint {
        port: if is_local {
            all.published.port
        } else {
            at.port.into()
        },
        host: if is_local {
            address.to_string()
        } else {
            at.host
        },
        node_local: is_local.then(NodeLocal::default),
        virtual_ip: shared.map(|it| VirtualIp {
            address: is_name.then(|| it.address().to_string()),
            interface: it.interface.clone(),
        }),
        retired: None,
    })
}

/// Keeps the `manifest` from downgrading containerd, runc or the CNI plugins. Returns a warning for each.
pub(super) async fn keep_programs(rescue: &Rescue<'_>, manifest: &mut Manifest) -> Vec<String> {
    let read = async |hosts: Vec<Host>| {
        rescue
            .site
            .read_on::<Programs>(&hosts, programs::PATH)
            .await
    };
    let of_servers = read(survivors(rescue, |one| !one.is_worker)).await;
    let config = &mut manifest.control_planes[0].spec.machine_config;
    let mut warnings = raise(config, &of_servers, &of_servers);
    for pool in &mut manifest.node_pools {
        let is_listed = |one: &Machine| {
            pool.spec
                .machines
                .iter()
                .flatten()
                .any(|it| it.name == one.host.name)
        };
        let of_workers = read(survivors(rescue, is_listed)).await;
        warnings.extend(raise(
            &mut pool.spec.machine_config,
            &of_workers,
            &of_servers,
        ));
    }
    warnings.sort();
    warnings.dedup();
    warnings
}

/// A worker may claim anything, so only servers say where a release is downloaded. Without a version, machines keep theirs. Pure.
fn raise(
    config: &mut Option<MachineConfig>,
    installed: &[Programs],
    of_servers: &[Programs],
) -> Vec<String> {
    let Some(given) = config
        .as_mut()
        .and_then(|config| config.installation.as_mut())
    else {
        return Vec::new();
    };
    let downloads = [
        &mut given.containerd,
        &mut given.runc,
        &mut given.cni_plugins,
    ];
    let raised = Program::ALL.into_iter().zip(downloads).filter_map(|(program, download)| {
        let wanted = numbers(download.as_ref()?.version.as_ref()?)?;
        let versions = installed.iter().filter_map(|it| numbers(&it.get(&program)?.version));
        let newest = versions.max().filter(|newest| *newest > wanted)?;
        let mut releases = of_servers.iter().filter_map(|it| it.get(&program));
        *download = releases.find(|it| numbers(&it.version) == Some(newest)).map(|release| Download {
            template: Some(release.url.replace(&release.version, "{version}")),
            version: Some(release.version.clone()),
            sha256: Some(release.sha256.clone()).filter(|sums| !sums.is_empty()),
        });
        let (field, version) = (program.field(), newest.map(|part| part.to_string()).join("."));
        Some(format!("Machines keep {field} {version}; write that into machineConfig.installation in the manifest."))
    });
    raised.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn no_program_goes_back_and_no_worker_chooses_a_download() {
        let runs = |version: &str| -> Programs {
            let url = format!("https://example.net/{version}/{{architecture}}");
            from_value(
                json!({"containerd": {"version": version, "url": url, "sha256": {"amd64": "ab"}}}),
            )
            .unwrap()
        };
        let raised = |installed: &str, of_servers: &str| {
            let mut config =
                from_value(json!({"installation": {"containerd": {"version": "2.3.4"}}})).unwrap();
            let warnings = raise(&mut config, &[runs(installed)], &[runs(of_servers)]);
            (
                json!(config)["installation"]["containerd"].take(),
                warnings.len(),
            )
        };
        assert_eq!(raised("2.2.7", "2.2.7"), (json!({"version": "2.3.4"}), 0));
        let newer = json!({"version": "2.4.0", "template": "https://example.net/{version}/{architecture}", "sha256": {"amd64": "ab"}});
        assert_eq!(raised("2.4.0", "2.4.0"), (newer, 1));
        assert_eq!(raised("2.4.0", "2.3.4"), (json!(null), 1));
    }
}
