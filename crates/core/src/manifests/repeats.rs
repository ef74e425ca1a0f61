//! Reserved arguments that only repeat what Seedbed sets, as many templates for kubeadm have them.

use super::args::BaseArgs;
use super::{ArgOwner, apiserver, controller_manager, etcd, scheduler};
use crate::crd::Arg;
use crate::domain::{ControlPlane, EtcdCluster, Machine};
use crate::machine::{BOOTSTRAP_KUBECONFIG, KUBELET_CONFIG, KUBELET_KUBECONFIG};

/// Whether all machines of the control plane have this argument anyway.
pub(crate) fn control_plane_has(control_plane: &ControlPlane, owner: ArgOwner, arg: &Arg) -> bool {
    let own = |machine: &Machine| match owner {
        ArgOwner::ApiServer => apiserver::base_args(control_plane, machine),
        ArgOwner::ControllerManager => {
            let mut args = controller_manager::base_args(control_plane, true);
            args.push(("secure-port", controller_manager::PORT.to_string()));
            args
        }
        ArgOwner::Scheduler => vec![("secure-port", scheduler::PORT.to_string())],
        ArgOwner::Etcd => {
            let members = control_plane.etcd.stacked().into_iter();
            members
                .flat_map(|members| etcd::file_args(members, &control_plane.certificates_dir))
                .collect()
        }
        ArgOwner::Kubelet => of_kubelet(&KUBELET_FILES[..2]),
    };
    let mut machines = control_plane.machines.iter().chain(&control_plane.spares);
    machines.all(|machine| has(&own(machine), arg))
}

/// The same for the machines of an EtcdCluster.
pub(crate) fn etcd_cluster_has(cluster: &EtcdCluster, owner: ArgOwner, arg: &Arg) -> bool {
    match owner {
        ArgOwner::Etcd => has(
            &etcd::file_args(&cluster.members, &cluster.certificates_dir),
            arg,
        ),
        _ => has(&of_kubelet(&KUBELET_FILES[..1]), arg),
    }
}

/// The same for the kubelets of workers.
pub(crate) fn worker_has(arg: &Arg) -> bool {
    has(&of_kubelet(&KUBELET_FILES), arg)
}

/// Whether it depends on the rest of the spec if this reserved argument is a repetition.
pub(crate) fn may_repeat(arg: &Arg) -> bool {
    let ends = [
        "-address", "-cidr", "-dir", "-name", "-port", "-range", "-servers", "config", "file",
    ];
    ends.iter().any(|end| arg.name.ends_with(end))
}

/// Arguments of the kubelet's drop-in. Etcd's own machines have the first, and only workers the last.
const KUBELET_FILES: [(&str, &str); 3] = [
    ("config", KUBELET_CONFIG),
    ("kubeconfig", KUBELET_KUBECONFIG),
    ("bootstrap-kubeconfig", BOOTSTRAP_KUBECONFIG),
];

fn of_kubelet(files: &[(&'static str, &str)]) -> BaseArgs {
    files
        .iter()
        .map(|(name, path)| (*name, (*path).to_owned()))
        .collect()
}

/// An empty value is one that is not known yet, such as the members of a shared etcd.
fn has(own: &BaseArgs, arg: &Arg) -> bool {
    !arg.value.is_empty()
        && own
            .iter()
            .any(|(name, value)| *name == arg.name && *value == arg.value)
}
