//! Components of the control plane, kube-proxy and CoreDNS.

use std::sync::Arc;

use crate::crd;
use crate::crd::{Check, PatchTarget};
use crate::domain::{ApiServer, Component, ControlPlane, CoreDns, KubeProxy, Patch};
use crate::manifests::{ArgOwner, kube_proxy_faults, unpatched_faults};
use crate::resolve::fields;
use crate::resolve::fields::Checker;

/// Checks `spec.apiServer`.
pub fn api_server(checker: &mut Checker, given: Option<&crd::ApiServer>) -> ApiServer {
    let Some(given) = given else {
        return ApiServer::default();
    };
    let component = crd::Component {
        extra_args: given.extra_args.clone(),
        extra_envs: given.extra_envs.clone(),
        extra_volumes: given.extra_volumes.clone(),
    };
    ApiServer {
        component: fields::component(
            checker,
            "spec.apiServer",
            ArgOwner::ApiServer,
            Some(&component),
        ),
        cert_sans: fields::lowercase_sans(
            checker,
            "spec.apiServer.certSANs",
            given.cert_sans.as_ref(),
        ),
    }
}

/// Checks `spec.controllerManager` and `spec.scheduler`.
pub fn controllers(checker: &mut Checker, spec: &crd::ControlPlaneSpec) -> (Component, Component) {
    let (given, owner) = (&spec.controller_manager, ArgOwner::ControllerManager);
    let manager = fields::component(checker, "spec.controllerManager", owner, given.as_ref());
    let (given, owner) = (&spec.scheduler, ArgOwner::Scheduler);
    let scheduler = fields::component(checker, "spec.scheduler", owner, given.as_ref());
    (manager, scheduler)
}

/// Checks `spec.kubeProxy`.
pub fn kube_proxy(
    checker: &mut Checker,
    given: Option<&crd::KubeProxy>,
    patches: &[Arc<Patch>],
) -> KubeProxy {
    let given = given.cloned().unwrap_or_default();
    let path = "spec.kubeProxy.config";
    let (api_version, kind) = ("kubeproxy.config.k8s.io/v1alpha1", "KubeProxyConfiguration");
    let config = fields::free_form(checker, path, api_version, kind, given.config.as_ref());
    KubeProxy {
        disabled: checker.or_default("spec.kubeProxy.disabled", given.disabled, false),
        config,
        patches: of(PatchTarget::KubeProxyDaemonSet, patches),
    }
}

/// Checks that kubelets and kube-proxy start with all their settings together.
pub fn check_settings(checker: &mut Checker, control_plane: &ControlPlane) {
    let machines = control_plane.machines.iter().chain(&control_plane.spares);
    for fault in unpatched_faults(control_plane, machines) {
        checker.fails(
            Check::Settings,
            format!("spec{}", fault.part),
            fault.to_string(),
        );
    }
    if !control_plane.kube_proxy.disabled {
        for fault in kube_proxy_faults(&control_plane.kube_proxy.config) {
            checker.fails(Check::Settings, "spec.kubeProxy.config", fault.to_string());
        }
    }
}

/// Checks `spec.coreDNS`.
pub fn core_dns(
    checker: &mut Checker,
    given: Option<&crd::CoreDns>,
    patches: &[Arc<Patch>],
) -> CoreDns {
    let given = given.cloned().unwrap_or_default();
    if let Some(repository) = &given.image_repository {
        fields::image_repository(checker, "spec.coreDNS.imageRepository", repository);
    }
    if let Some(tag) = &given.image_tag {
        fields::image_tag(checker, "spec.coreDNS.imageTag", tag);
    }
    CoreDns {
        disabled: checker.or_default("spec.coreDNS.disabled", given.disabled, false),
        image_repository: given.image_repository,
        image_tag: given.image_tag,
        patches: of(PatchTarget::CoreDnsDeployment, patches),
    }
}

fn of(target: PatchTarget, patches: &[Arc<Patch>]) -> Vec<Arc<Patch>> {
    let patches = patches.iter().filter(|patch| patch.target == target);
    patches.cloned().collect()
}
