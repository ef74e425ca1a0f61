//! Files that arguments name, and that a component has to find in its pod.

use super::Checker;
use crate::crd::{Arg, Check};
use crate::domain::{EtcdMembers, Machine, show};
use crate::manifests::{ArgOwner, forbidden_arg, member_sees, read_by};

/// Checks that a component finds the files that its arguments name: it does not start without them. `lacking` returns a
/// machine whose pod does not mount a path, and `instead` says how to mount it.
pub fn named_files<'a>(
    checker: &mut Checker,
    path: &str,
    (owner, args): (ArgOwner, &[Arg]),
    lacking: impl Fn(&str) -> Option<&'a Machine>,
    instead: &str,
) {
    // Forbidden arguments are reported elsewhere, with another fix.
    let args = args
        .iter()
        .filter(|arg| forbidden_arg(owner, arg).is_none());
    for (arg, file) in args.flat_map(|arg| read_by(arg).map(move |file| (arg, file))) {
        if let Some(machine) = lacking(file) {
            let message = format!(
                "{} names {}, which {} cannot read on {}, because its pod does not mount it; {instead}",
                arg.name,
                show(file),
                owner.program(),
                machine.name
            );
            checker.fails(Check::Mounts, path, message);
        }
    }
}

/// Like [`named_files`], for etcd members whose settings are below `base`.
pub fn named_files_of_members<'a>(
    checker: &mut Checker,
    base: &str,
    members: &EtcdMembers,
    certificates_dir: &str,
    machines: impl Iterator<Item = &'a Machine> + Clone,
) {
    let instead = format!(
        "put it into {certificates_dir}/etcd, which is mounted, or mount its folder by a patch with target etcd"
    );
    named_files(
        checker,
        &format!("{base}.extraArgs"),
        (ArgOwner::Etcd, &members.extra_args),
        |file| {
            let mut machines = machines.clone();
            machines.find(|machine| !member_sees(members, certificates_dir, machine, file))
        },
        &instead,
    );
}
