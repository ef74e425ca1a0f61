//! Which files of a machine its static pods can see.

use super::volumes::Volumes;
use super::{ArgOwner, apiserver, controller_manager, etcd, scheduler};
use crate::domain::{ControlPlane, EtcdMembers, Machine, PatchChange};

/// Whether `path` in the container of a control-plane component may be a file of this machine.
pub(crate) fn sees(
    control_plane: &ControlPlane,
    machine: &Machine,
    component: ArgOwner,
    path: &str,
) -> bool {
    let volumes = volumes(control_plane, machine, component);
    volumes.is_none_or(|volumes| volumes.has(path))
}

/// A file of Seedbed that a component's arguments name and its pod on this machine does not mount. Its volume gave way to one
/// of the user's with the same name.
pub(crate) fn missing_file(
    control_plane: &ControlPlane,
    machine: &Machine,
    component: ArgOwner,
) -> Option<String> {
    let (args, settings) = match component {
        ArgOwner::ApiServer => (
            apiserver::base_args(control_plane, machine),
            &control_plane.api_server.component,
        ),
        ArgOwner::ControllerManager => (
            controller_manager::base_args(control_plane, true),
            &control_plane.controller_manager,
        ),
        ArgOwner::Scheduler => (scheduler::base_args(), &control_plane.scheduler),
        ArgOwner::Etcd | ArgOwner::Kubelet => return None,
    };
    let volumes = volumes(control_plane, machine, component)?;
    let is_missing = |(name, value): &(&str, String)| {
        value.starts_with('/') && settings.extra_arg(name).is_none() && !volumes.has(value)
    };
    let missing = args.into_iter().find(is_missing);
    missing.map(|(_, file)| file)
}

/// What the pod of a control-plane component mounts on this machine; `None`: patches may mount anything.
fn volumes(
    control_plane: &ControlPlane,
    machine: &Machine,
    component: ArgOwner,
) -> Option<Volumes> {
    if has_patched_container(machine, component) {
        return None;
    }
    match component {
        ArgOwner::ApiServer => Some(apiserver::volumes(control_plane, machine)),
        ArgOwner::ControllerManager => controller_manager::volumes(control_plane, machine).ok(),
        ArgOwner::Scheduler => Some(scheduler::volumes(control_plane)),
        ArgOwner::Etcd | ArgOwner::Kubelet => None,
    }
}

/// Whether the API server on this machine can write a file at `path`. Without a mount it can: `written` adds one.
pub(crate) fn can_write(control_plane: &ControlPlane, machine: &Machine, path: &str) -> bool {
    has_patched_container(machine, ArgOwner::ApiServer)
        || !apiserver::volumes(control_plane, machine).is_read_only(path)
}

/// Whether `path` in the container of this machine's etcd member, stacked or not, may be a file of the machine.
pub(crate) fn member_sees(
    members: &EtcdMembers,
    certificates_dir: &str,
    machine: &Machine,
    path: &str,
) -> bool {
    has_patched_container(machine, ArgOwner::Etcd)
        || etcd::volumes(members, certificates_dir).has(path)
}

/// Whether patches may change the component's arguments, probes or mounts. These are then checked once the patches are applied.
pub(crate) fn has_patched_container(machine: &Machine, component: ArgOwner) -> bool {
    let patches = machine.patches.iter();
    let mut own = patches.filter(|patch| patch.target == component.patch_target());
    own.any(|patch| {
        matches!(patch.change, PatchChange::Json(_)) || patch.change.sets("/spec/containers")
    })
}
