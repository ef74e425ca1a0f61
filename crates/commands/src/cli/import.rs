//! `seedbed import`: turns a kubeadm configuration into a ControlPlane, to review and apply.

use std::error::Error;
use std::io::{self, Write};
use std::path::PathBuf;

use clap::Args;
use seedbed_core::bounds::Bound;
use seedbed_core::domain::untrusted;
use seedbed_core::yaml::to_yaml;

use super::input;
pub use crate::ops::import::{ImportError, Translation, translate};

/// Turn a kubeadm configuration into a ControlPlane, to review and apply.
///
/// FILE has kubeadm's InitConfiguration and ClusterConfiguration, a JoinConfiguration for each further
/// control-plane machine, and KubeletConfiguration and KubeProxyConfiguration if you have them. For a running
/// cluster, give the output of `kubectl -n kube-system get configmap kubeadm-config kubelet-config kube-proxy
/// -o yaml`. FILE may also have a KubeadmControlPlane of Cluster API, with its Cluster.
///
/// Prints the ControlPlane. On standard error, it names every setting that it does not take over, and what you
/// have to fill in or correct before you can apply the ControlPlane. It makes a new cluster with these
/// settings. To take over the machines of a running one, use `seedbed adopt`.
#[derive(Args)]
pub(super) struct Import {
    /// kubeadm configuration (kubeadm.k8s.io/v1beta3 or v1beta4), or ConfigMaps with it. "-" reads
    /// standard input.
    #[arg(short, long, alias = "filename", value_name = "FILE")]
    file: PathBuf,

    /// Name of the ControlPlane. Default: the clusterName of the configuration.
    #[arg(long)]
    name: Option<String>,
}

/// Why there is no ControlPlane to print.
#[derive(Debug, thiserror::Error)]
enum FileError {
    #[error("{0} cannot be read")]
    Read(String, #[source] io::Error),
    #[error("{0} cannot be imported")]
    Import(String, #[source] ImportError),
}

/// Prints the ControlPlane to `out`, and to `notes` what a person should know about it.
pub(super) fn import(
    args: &Import,
    out: &mut impl Write,
    notes: &mut impl Write,
) -> Result<(), Box<dyn Error>> {
    let file = input::name(&args.file);
    let input = input::read(&args.file, Bound::KubeadmConfigBytes)
        .map_err(|error| FileError::Read(file.clone(), error))?;
    let translation =
        translate(&input, args.name.as_deref()).map_err(|error| FileError::Import(file, error))?;
    let manifest = to_yaml(&translation.control_plane)?;
    let mut lines = translation.notes;
    if !translation.problems.is_empty() {
        lines.push("Fill in or correct before you apply it:".to_owned());
        lines.extend(translation.problems.iter().map(ToString::to_string));
    }
    for line in lines {
        writeln!(
            notes,
            "{}",
            untrusted(&line, Bound::UntrustedMessage.limit())
        )?;
    }
    out.write_all(manifest.as_bytes())?;
    Ok(())
}
