//! kube-controller-manager (kubeadm `getControllerManagerCommand`).

use k8s_openapi::api::core::v1::Pod;

use super::ManifestError;
use super::apiserver::{pod_ranges, service_ranges};
use super::args::{BaseArgs, command_args, last_value};
use super::place::mounted_kubeconfig;
use super::pod::{Probes, StaticPod, merge_envs, probe_host};
use super::volumes::Volumes;
use crate::crd::Arg;
use crate::domain::{CaKeyPlacement, ControlPlane, Machine, Profile};
use crate::pki::{Authority, first_of_bundle};
use crate::versions::{self, Component, UnsupportedVersion};

/// The default of `secure-port`.
pub(super) const PORT: u16 = 10257;
const KUBECONFIG: &str = "/etc/kubernetes/controller-manager.conf";

/// The cluster CA's own certificate. The controller manager needs a file with exactly one certificate to sign with, and
/// `ca.crt` may contain others. Profile `Kubeadm` has this file only in that case.
pub(super) const SIGNING_CERTIFICATE: &str = "ca-signing.crt";

/// Whether the controller manager signs certificates for kubelets, which needs the cluster CA's key on its machine.
pub fn controller_manager_signs(control_plane: &ControlPlane, ca: &Authority) -> bool {
    control_plane.ca_keys_on_nodes != CaKeyPlacement::None && ca.key_pem.is_some()
}

/// The argument that tells kubeadm's controller managers which certificate to sign with, as if the user had set it.
/// `None` if they do not sign ([`controller_manager_signs`]), if the user has set it, or if `ca_certificate_pem` is a
/// single certificate: they sign with `ca.crt` then, because a machine made by kubeadm has no other file.
pub fn signing_argument(
    control_plane: &ControlPlane,
    ca_certificate_pem: &str,
    signs: bool,
) -> Option<Arg> {
    const FLAG: &str = "cluster-signing-cert-file";
    let mut args = control_plane.controller_manager.extra_args.iter();
    let is_told = args.any(|arg| arg.name == FLAG);
    let is_bundle = first_of_bundle(ca_certificate_pem).is_some();
    let folder = &control_plane.certificates_dir;
    (signs && is_bundle && !is_told).then(|| Arg {
        name: FLAG.to_owned(),
        value: format!("{folder}/{SIGNING_CERTIFICATE}"),
    })
}

/// The controller manager's static pod on one machine.
pub(super) fn pod(
    control_plane: &ControlPlane,
    machine: &Machine,
    ca: &Authority,
) -> Result<Pod, ManifestError> {
    let signs = controller_manager_signs(control_plane, ca);
    let mut component = control_plane.controller_manager.clone();
    let signing = signing_argument(control_plane, &ca.certificate_pem, signs);
    component.extra_args.extend(signing);
    let release = versions::release(control_plane.version)?;
    let volumes = volumes(control_plane, machine)?;
    let bind_address = last_value(&component.extra_args, "bind-address").unwrap_or("127.0.0.1");
    let pod = StaticPod {
        name: "kube-controller-manager",
        image: versions::image(control_plane, Component::ControllerManager)?,
        args: command_args(
            release.argument_order,
            base_args(control_plane, signs),
            component.extra_args.iter(),
        ),
        annotation: None,
        envs: merge_envs(&component.extra_envs),
        probes: Probes {
            host: probe_host(bind_address),
            port: PORT,
            scheme: "HTTPS",
            liveness: "/healthz",
            readiness: None,
            startup: "/healthz",
        },
        requests: &[("cpu", "200m")],
        volumes: volumes.volumes(),
        mounts: volumes.mounts(),
    };
    Ok(pod.into_pod())
}

/// The host paths that the controller manager mounts.
pub(super) fn volumes(
    control_plane: &ControlPlane,
    machine: &Machine,
) -> Result<Volumes, UnsupportedVersion> {
    let component = &control_plane.controller_manager;
    let kubeconfig = mounted_kubeconfig("controller-manager", control_plane.profile);
    let mut volumes = Volumes::default()
        .folder("k8s-certs", &control_plane.certificates_dir, true)
        .file("kubeconfig", kubeconfig, KUBECONFIG)
        .ca_certificates(&machine.ca_directories);
    if let Some(usual) = versions::release(control_plane.version)?.flex_volumes {
        // Writable, because drivers reach their storage through sockets in this folder.
        let folder = last_value(&component.extra_args, "flex-volume-plugin-dir");
        volumes = volumes.folder("flexvolume-dir", folder.unwrap_or(usual), false);
    }
    Ok(volumes.extra(&component.extra_volumes))
}

/// The arguments that Seedbed sets, unless the user does. For `signs`, see [`controller_manager_signs`].
pub(super) fn base_args(control_plane: &ControlPlane, signs: bool) -> BaseArgs {
    let file = |name: &str| format!("{}/{name}", control_plane.certificates_dir);
    // With an external CA, kubeadm leaves these flags empty, so that no signer starts.
    let signing = |name: &str| if signs { file(name) } else { String::new() };
    let own_certificate = match control_plane.profile {
        Profile::Kubeadm => "ca.crt",
        Profile::Standard | Profile::Hardened => SIGNING_CERTIFICATE,
    };
    let mut args = vec![
        ("authentication-kubeconfig", KUBECONFIG.to_owned()),
        ("authorization-kubeconfig", KUBECONFIG.to_owned()),
        ("bind-address", "127.0.0.1".to_owned()),
        ("client-ca-file", file("ca.crt")),
        ("cluster-name", control_plane.cluster_name.clone()),
        ("cluster-signing-cert-file", signing(own_certificate)),
        ("cluster-signing-key-file", signing("ca.key")),
        ("controllers", "*,bootstrapsigner,tokencleaner".to_owned()),
        ("kubeconfig", KUBECONFIG.to_owned()),
        ("leader-elect", "true".to_owned()),
        ("requestheader-client-ca-file", file("front-proxy-ca.crt")),
        ("root-ca-file", file("ca.crt")),
        ("service-account-private-key-file", file("sa.key")),
        ("use-service-account-credentials", "true".to_owned()),
    ];
    if !control_plane.pod_cidrs.is_empty() {
        args.push(("allocate-node-cidrs", "true".to_owned()));
        args.push(("cluster-cidr", pod_ranges(control_plane)));
        args.push(("service-cluster-ip-range", service_ranges(control_plane)));
    }
    args
}
