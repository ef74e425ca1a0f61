//! Composes the machine config of a machine that runs only etcd.

use super::compose::PRIVATE_DIRECTORIES;
use super::{Additions, Contents, MachineConfigError, boot_drop_in, guard};
use crate::domain::{EtcdCluster, InitialCluster, Machine};
use crate::machine::Folder;
use crate::manifests::etcd_machine_files;
use crate::pki::MachinePki;
use crate::pki::state::Signers;

/// The desired state of `machine` and how it boots, before rendering.
pub fn etcd_machine_contents(
    cluster: &EtcdCluster,
    machine: &Machine,
    founding: &InitialCluster,
    cas: &Signers,
    leaves: &MachinePki,
) -> Result<Contents, MachineConfigError> {
    let (data_dir, certificates_dir) = (&cluster.members.data_dir, &cluster.certificates_dir);
    let mut files = etcd_machine_files(cluster, machine, founding, cas, leaves)?;
    files.extend(guard::files(
        founding,
        machine,
        data_dir,
        certificates_dir,
        None,
        cluster.agent.is_some(),
    ));
    let private = PRIVATE_DIRECTORIES.into_iter().chain([data_dir.as_str()]);
    let additions = Additions {
        format: cluster.user_data_format,
        certificates_dir,
        files: &cluster.files,
        pre_commands: &cluster.pre_commands,
        post_commands: &cluster.post_commands,
        folders: private.map(Folder::private).collect(),
        reserved_directories: vec![data_dir.clone()],
        // There is no Node whose label could have this hash.
        notes_boot: cluster.agent.is_some(),
        ..Additions::default()
    };
    Ok(Contents {
        boot_drop_in: boot_drop_in::text(Some(data_dir), None, None),
        ..Contents::new(files, additions)?
    })
}
