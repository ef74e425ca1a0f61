//! Files that kubeadm finds on a machine, and that Seedbed cannot see.

use std::path::Path;

use seedbed_core::crd::{Arg, ControlPlaneSpec, HostPathMount, HostPathType};
use seedbed_core::domain::show;
use seedbed_core::manifests::read_by;

/// Folders that kubeadm mounts into the API server and the controller manager if the machine has them
/// (`caCertsExtraVolumePaths`).
const CA_FOLDERS: [&str; 5] = [
    "/etc/pki/ca-trust",
    "/etc/pki/tls/certs",
    "/etc/ca-certificates",
    "/usr/share/ca-certificates",
    "/usr/local/share/ca-certificates",
];

const EXTERNAL_ETCD: &str = "spec.etcd.external: machines need the files in caFile, certFile and keyFile; put them into a \
                             Secret as ca.crt, tls.crt and tls.key, and set secretName";

/// The files that a component reads because of its arguments, and its extra volumes.
#[derive(Default)]
struct Needs<'a> {
    files: Vec<&'a Path>,
    volumes: &'a [HostPathMount],
}

impl<'a> Needs<'a> {
    fn new(args: Option<&'a [Arg]>, volumes: Option<&'a [HostPathMount]>) -> Self {
        let files = args.unwrap_or_default().iter().flat_map(read_by);
        Self {
            files: files.map(Path::new).collect(),
            volumes: volumes.unwrap_or_default(),
        }
    }

    /// Whether it reads a file in `folder` that is in none of its volumes.
    fn lacks(&self, folder: &str) -> bool {
        self.files.iter().any(|file| {
            let mut volumes = self.volumes.iter();
            file.starts_with(folder) && !volumes.any(|volume| file.starts_with(&volume.mount_path))
        })
    }

    /// Whether the volume may start empty, like one for logs: the kubelet creates it, and no argument names a file to read there.
    fn starts_empty(&self, volume: &HostPathMount) -> bool {
        let is_created = matches!(
            volume.path_type,
            Some(HostPathType::DirectoryOrCreate | HostPathType::FileOrCreate)
        );
        let mut files = self.files.iter();
        is_created && !files.any(|file| file.starts_with(&volume.mount_path))
    }
}

/// Sets `caDirectories` to the CA folders that arguments rely on, and notes which files machines must have.
pub(super) fn account_for(spec: &mut ControlPlaneSpec, notes: &mut Vec<String>) {
    let api_server = spec
        .api_server
        .as_ref()
        .map(|part| Needs::new(part.extra_args.as_deref(), part.extra_volumes.as_deref()));
    let api_server = api_server.unwrap_or_default();
    let [manager, scheduler] = [&spec.controller_manager, &spec.scheduler].map(|part| match part {
        Some(part) => Needs::new(part.extra_args.as_deref(), part.extra_volumes.as_deref()),
        None => Needs::default(),
    });
    for folder in CA_FOLDERS {
        if api_server.lacks(folder) || manager.lacks(folder) {
            for machine in &mut spec.machines {
                let folders = machine.ca_directories.get_or_insert_default();
                folders.push(folder.to_owned());
            }
            notes.push(format!(
                "spec.machines[].caDirectories: has {folder}, which kubeadm mounts by itself, because an argument names a \
                 file in it; machines need that file"
            ));
        }
    }
    for (field, needs) in [
        ("apiServer", api_server),
        ("controllerManager", manager),
        ("scheduler", scheduler),
    ] {
        let filled = needs
            .volumes
            .iter()
            .filter(|volume| !needs.starts_empty(volume));
        let paths: Vec<String> = filled.map(|volume| show(&volume.host_path)).collect();
        if !paths.is_empty() {
            notes.push(format!(
                "spec.{field}.extraVolumes: write the files that machines lack with spec.machineConfig.files; it mounts {}",
                paths.join(", ")
            ));
        }
    }
    let external = spec.etcd.as_ref().and_then(|etcd| etcd.external.as_ref());
    if external.is_some_and(|etcd| etcd.ca_file.is_some() || etcd.cert_file.is_some()) {
        notes.push(EXTERNAL_ETCD.to_owned());
    }
}
