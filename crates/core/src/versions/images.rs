//! Names of images (kubeadm `app/images`).

use super::{Release, UnsupportedVersion, release};
use crate::domain::{ControlPlane, KubeVersion};

/// kubeadm's default `imageRepository`.
pub const DEFAULT_REPOSITORY: &str = "registry.k8s.io";

/// A component that runs from an image, except etcd: the resolved control plane already has the name of its image.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Component {
    /// `kube-apiserver`.
    ApiServer,
    /// `kube-controller-manager`.
    ControllerManager,
    /// `kube-scheduler`.
    Scheduler,
    /// `kube-proxy`.
    KubeProxy,
    /// `coredns`, which has its own tag.
    CoreDns,
    /// `pause`, the sandbox of every pod, which has its own tag.
    Pause,
}

/// `<repository>/<component>:<version>`, for components of the Kubernetes repository.
pub fn kubernetes_image(repository: &str, component: &str, version: KubeVersion) -> String {
    format!("{repository}/{component}:{version}")
}

/// `<repository>/etcd:<tag>`.
pub fn etcd_image(repository: &str, tag: &str) -> String {
    format!("{repository}/etcd:{tag}")
}

/// `<repository>/coredns:<tag>`, or `registry.k8s.io/coredns/coredns:<tag>` on the default registry. `own_repository` is
/// `coreDNS.imageRepository`, and replaces `repository` before that rule applies (kubeadm `GetDNSImage`).
pub fn core_dns_image(
    repository: &str,
    own_repository: Option<&str>,
    tag: Option<&str>,
    release: &Release,
) -> String {
    let repository = own_repository
        .filter(|own| !own.is_empty())
        .unwrap_or(repository);
    let folder = if repository == DEFAULT_REPOSITORY {
        "/coredns"
    } else {
        ""
    };
    let tag = tag.unwrap_or(release.core_dns_tag);
    format!("{repository}{folder}/coredns:{tag}")
}

/// `<repository>/pause:<tag>`, the sandbox image of the container runtime.
pub fn pause_image(repository: &str, release: &Release) -> String {
    format!("{repository}/pause:{}", release.pause_tag)
}

/// The image of a component of this control plane.
pub fn image(
    control_plane: &ControlPlane,
    component: Component,
) -> Result<String, UnsupportedVersion> {
    let version = control_plane.version;
    let repository = control_plane.image_repository.as_str();
    let kubernetes = |name| kubernetes_image(repository, name, version);
    Ok(match component {
        Component::ApiServer => kubernetes("kube-apiserver"),
        Component::ControllerManager => kubernetes("kube-controller-manager"),
        Component::Scheduler => kubernetes("kube-scheduler"),
        Component::KubeProxy => kubernetes("kube-proxy"),
        Component::CoreDns => core_dns_image(
            repository,
            control_plane.core_dns.image_repository.as_deref(),
            control_plane.core_dns.image_tag.as_deref(),
            release(version)?,
        ),
        Component::Pause => pause_image(repository, release(version)?),
    })
}

/// The image from which a restore takes `etcdutl`. Kubernetes 1.34.0 and 1.34.1 name one that lacks it, so they get the next patch.
#[doc(hidden)]
pub fn image_with_etcdutl(etcd_image: &str) -> String {
    etcd_image
        .strip_suffix(":3.6.4-0")
        .map_or_else(|| etcd_image.to_owned(), |name| format!("{name}:3.6.5-0"))
}

/// Every image that the cluster needs, in the order of `kubeadm config images list`.
pub fn images(control_plane: &ControlPlane) -> Result<Vec<String>, UnsupportedVersion> {
    let mut components = vec![
        Component::ApiServer,
        Component::ControllerManager,
        Component::Scheduler,
    ];
    if !control_plane.kube_proxy.disabled {
        components.push(Component::KubeProxy);
    }
    if !control_plane.core_dns.disabled {
        components.push(Component::CoreDns);
    }
    components.push(Component::Pause);
    let etcd = control_plane.etcd.stacked();
    let etcd = etcd.map(|members| Ok(members.image.clone()));
    components
        .into_iter()
        .map(|component| image(control_plane, component))
        .chain(etcd)
        .collect()
}
