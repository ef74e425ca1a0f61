//! Composes the machine config of a control-plane machine, for the operator and for `seedbed render`.

use std::net::IpAddr;

use super::boot::ETCD_USER;
use super::{Additions, Contents, MachineConfigError, boot_drop_in, guard};
use crate::domain::{ControlPlane, InitialCluster, Machine, Profile};
use crate::machine::{Folder, NodeFile, STATIC_PODS};
use crate::manifests::machine_files;
use crate::pki::{ClusterPki, MachinePki};

/// Folders that kubeadm creates with mode 0700, besides etcd's data directory.
pub(super) const PRIVATE_DIRECTORIES: [&str; 2] = [STATIC_PODS, "/var/lib/kubelet"];

/// The desired state of `machine` and how it boots, before rendering.
pub fn machine_contents(
    control_plane: &ControlPlane,
    machine: &Machine,
    founding: &InitialCluster,
    cluster: &ClusterPki,
    leaves: &MachinePki,
) -> Result<Contents, MachineConfigError> {
    let mut files = machine_files(control_plane, machine, founding, cluster, leaves)?;
    files.extend(guard_files(control_plane, machine, founding));
    let members = control_plane.etcd.stacked();
    let data_dir = members.map(|members| members.data_dir.clone());
    let mut folders = PRIVATE_DIRECTORIES.map(Folder::private).to_vec();
    folders.extend(data_dir.clone().map(Folder::private).map(|folder| Folder {
        owner: etcd_owner(control_plane.profile).to_owned(),
        ..folder
    }));
    let drop_in = boot_drop_in::text(
        data_dir.as_deref(),
        node_ip(control_plane, machine),
        Some(machine.name.as_str()),
    );
    let additions = Additions {
        format: control_plane.user_data_format,
        // The name of its Node, unless the kubelet is told that name.
        hostname: machine.hostname.is_none().then_some(machine.name.as_str()),
        certificates_dir: &control_plane.certificates_dir,
        files: &control_plane.files,
        pre_commands: &control_plane.pre_commands,
        post_commands: &control_plane.post_commands,
        folders,
        reserved_directories: data_dir.into_iter().collect(),
        // Not needed with stacked etcd: the member shows whether a machine was reimaged since its Node was labelled.
        notes_boot: control_plane.agent.is_some() && members.is_none(),
        version: Some(control_plane.version),
        ..Additions::default()
    };
    Ok(Contents {
        boot_drop_in: drop_in,
        blocks_metadata: control_plane.blocks_metadata,
        ..Contents::new(files, additions)?
    })
}

/// The default of the kubelet's `--node-ip`. A certificate that Seedbed issues for the kubelet has
/// `address`, and not that of the default route. A cloud provider refuses a Node with an address that it does not know.
fn node_ip(control_plane: &ControlPlane, machine: &Machine) -> Option<IpAddr> {
    let of_all = control_plane.kubelet.extra_args.iter();
    let mut args = of_all.chain(&machine.kubelet_extra_args);
    let has_provider = args.any(|arg| arg.name == "cloud-provider" && !arg.value.is_empty());
    (control_plane.issues_kubelet_certificates() && !has_provider).then_some(machine.address)
}

/// Owner of etcd's data directory. The CIS benchmark wants a dedicated user (1.1.12). etcd itself runs as root in its pod,
/// as with kubeadm, so it can read existing data whoever owns it.
fn etcd_owner(profile: Profile) -> &'static str {
    match profile {
        Profile::Kubeadm | Profile::Standard => "root:root",
        Profile::Hardened => ETCD_USER,
    }
}

/// The files that guard a stacked member's data.
fn guard_files(
    control_plane: &ControlPlane,
    machine: &Machine,
    founding: &InitialCluster,
) -> Vec<NodeFile> {
    let Some(members) = control_plane.etcd.stacked() else {
        return Vec::new();
    };
    let api = control_plane.endpoint.as_ref();
    let api = api.map(|endpoint| format!("https://{endpoint}"));
    guard::files(
        founding,
        machine,
        &members.data_dir,
        &control_plane.certificates_dir,
        api.as_deref(),
        control_plane.agent.is_some(),
    )
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::super::{boot, cloud_config, ignition};
    use super::*;
    use crate::pki::fixture;
    use crate::pki::issue::issue_control_plane;

    #[test]
    fn the_first_boot_blocks_the_metadata_service_and_no_running_machine_is_outdated_by_that() {
        let mut control_plane = fixture::control_plane(1);
        let (cluster, leaves) = issue_control_plane(&control_plane, Timestamp::UNIX_EPOCH).unwrap();
        let leaves = leaves.into_values().next().unwrap();
        let revisions = [true, false].map(|blocks| {
            control_plane.blocks_metadata = blocks;
            let machine = &control_plane.machines[0];
            let founding = InitialCluster::alone(machine);
            let contents =
                machine_contents(&control_plane, machine, &founding, &cluster, &leaves).unwrap();
            let steps = boot::boot(&contents, &[], None, boot::optional(&contents));
            let text = cloud_config::document(&[], None, &steps);
            assert_eq!(text.contains(crate::machine::metadata::DROP_IN), blocks);
            contents.machine.revision
        });
        assert_eq!(revisions[0], revisions[1]);
    }

    /// cloud-init may cut the name that a cloud gives at its first dot, or add a domain. The API server refuses the Node of a
    /// kubelet that takes such a name.
    #[test]
    fn a_machine_gets_the_name_of_its_node() {
        const NAME: &str = "cp-1.example.net";
        let mut control_plane = fixture::control_plane(1);
        let issued = issue_control_plane(&control_plane, Timestamp::UNIX_EPOCH).unwrap();
        let (cluster, leaves) = (issued.0, issued.1.into_values().next().unwrap());
        control_plane.machines[0].name = NAME.parse().unwrap();
        for (own, is_set) in [(None, true), (Some("ip-198-18-0-11"), false)] {
            control_plane.machines[0].hostname = own.map(str::to_owned);
            let machine = &control_plane.machines[0];
            let founding = InitialCluster::alone(machine);
            let contents = machine_contents(&control_plane, machine, &founding, &cluster, &leaves);
            let contents = contents.unwrap();
            let hostname = contents.hostname.as_deref();
            let text = cloud_config::document(
                &[],
                hostname,
                &boot::boot(&contents, &[], None, Vec::new()),
            );
            let keys = format!("#cloud-config\nhostname: \"{NAME}\"\nfqdn: \"{NAME}\"\n");
            assert_eq!(text.starts_with(&keys), is_set, "{text}");
            let text =
                ignition::document(&[], hostname, &boot::script(&contents, None, Vec::new()));
            assert_eq!(text.contains("\"/etc/hostname\""), is_set, "{text}");
        }
    }
}
