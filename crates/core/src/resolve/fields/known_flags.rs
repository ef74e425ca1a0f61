//! Checks arguments and feature gates against the release that runs them.

use serde_json::Value;

use super::Checker;
use crate::crd::{Arg, Check, FeatureGate};
use crate::domain::Kubelet;
use crate::manifests::{
    ArgOwner, flag_check, flag_faults, gate_faults, in_every_release, kubeadm_gate_fault,
};

/// Whether a program could have a flag of this name.
pub(super) fn is_flag_name(name: &str) -> bool {
    let is_allowed = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.');
    !name.is_empty() && !name.starts_with('-') && name.bytes().all(is_allowed)
}

/// Checks that at least one release that may run the program knows the argument and can parse its value.
pub fn known_flag(checker: &mut Checker, path: &str, owner: ArgOwner, arg: &Arg) {
    // `args` has reported such a name, with a better fix than to remove it.
    if !is_flag_name(&arg.name) {
        return;
    }
    let faults = in_every_release(checker.minors(owner), |minor| {
        flag_faults(owner, minor, arg)
    });
    for fault in faults {
        checker.fails(
            flag_check(&arg.name, &fault),
            format!("{path}{}", fault.part),
            fault.to_string(),
        );
    }
}

/// Checks `featureGates` of a component's configuration file.
pub fn known_gates(checker: &mut Checker, path: &str, gates: Option<&Value>) {
    let minors = checker.minors(ArgOwner::Kubelet);
    for fault in in_every_release(minors, |minor| gate_faults(minor, gates)) {
        checker.fails(
            Check::FeatureGates,
            format!("{path}{}", fault.part),
            fault.to_string(),
        );
    }
}

/// Checks one of kubeadm's own feature gates: kubeadm refuses a configuration with a gate that it does not know.
pub fn kubeadm_gate(checker: &mut Checker, path: &str, gate: &FeatureGate) {
    let faults = in_every_release(checker.minors(ArgOwner::Kubelet), |minor| {
        let fault = kubeadm_gate_fault(minor, &gate.name, gate.enabled);
        fault.into_iter().collect()
    });
    for fault in faults {
        checker.fails(Check::FeatureGates, path, fault.to_string());
    }
}

/// Checks the kubelet settings that a pool inherits from its control plane, whose kubelets may be of a later release. `own`
/// are the pool's own settings, which take precedence.
pub fn inherited_kubelet(checker: &mut Checker, path: &str, inherited: &Kubelet, own: &Kubelet) {
    let owner = ArgOwner::Kubelet;
    let args = inherited.extra_args.iter();
    let args = args.filter(|arg| own.extra_args.iter().all(|own| own.name != arg.name));
    let fix = "the pool has it from spec.kubelet.extraArgs of its ControlPlane: move it to \
               machines[].kubeletExtraArgs there";
    for arg in args {
        let of_arg = in_every_release(checker.minors(owner), |minor| {
            flag_faults(owner, minor, arg)
        });
        for fault in of_arg {
            let check = flag_check(&arg.name, &fault);
            checker.fails(check, path, fault.with_fix(fix).to_string());
        }
    }
    let gates = inherited.config.get("featureGates");
    let of_gates = in_every_release(checker.minors(owner), |minor| gate_faults(minor, gates));
    let fix = "the pool has it from spec.kubelet.config of its ControlPlane: move it to patches \
               there, with target kubeletconfiguration";
    for fault in of_gates {
        checker.fails(Check::FeatureGates, path, fault.with_fix(fix).to_string());
    }
}
