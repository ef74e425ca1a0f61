//! The DaemonSets of network plugins, and what they depend on that Seedbed is about to change.

use k8s_openapi::api::apps::v1::DaemonSet;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use seedbed_core::bounds::Bound;
use seedbed_core::builtin;
use seedbed_core::crd::BuiltinName;
use seedbed_core::domain::{HostPort, untrusted};

use super::pages::pages;
use super::restarts::is_rolled_out;
use crate::kube_ext::call::CallError;

const MOST: usize = 8;

/// Those that install a CNI plugin. It runs outside of any pod, so it may have a copy of a token. The built-in Flannel has none.
pub async fn installers(client: &Client) -> Result<Vec<String>, CallError> {
    let ours = [builtin::NAMESPACE, BuiltinName::Flannel.as_str()].join("/");
    find(client, |set| {
        let volumes = set.spec.template.spec.as_ref()?.volumes.iter().flatten();
        let mut paths = volumes.flat_map(|it| &it.host_path);
        let installs = paths.any(|it| it.path.starts_with("/etc/cni"));
        Some(name(&set)).filter(|name| installs && *name != ours)
    })
    .await
}

/// Those that provide a pod network, including the built-in Flannel.
pub async fn providers(client: &Client) -> Result<Vec<String>, CallError> {
    find(client, |set| {
        let volumes = set.spec.template.spec.as_ref()?.volumes.iter().flatten();
        let paths = volumes.filter_map(|volume| Some(volume.host_path.as_ref()?.path.as_str()));
        builtin::other_plugins::is_plugin(&set.name_any(), paths).then(|| name(&set))
    })
    .await
}

/// Those that may still reach the API at `endpoint` and not through its Service, as a plugin that replaces kube-proxy does.
pub async fn pinned_to(client: &Client, endpoint: &HostPort) -> Result<Vec<String>, CallError> {
    find(client, |set| {
        let containers = &set.spec.template.spec.as_ref()?.containers;
        let variable = |name: &str| {
            let mut all = containers.iter().flat_map(|it| it.env.iter().flatten());
            all.find(|it| it.name == name)?.value.as_deref()
        };
        let is_it = variable("KUBERNETES_SERVICE_HOST")? == endpoint.host
            && variable("KUBERNETES_SERVICE_PORT").is_none_or(|it| it.parse() == Ok(endpoint.port));
        (is_it || !is_rolled_out(&set)).then(|| name(&set))
    })
    .await
}

async fn find(
    client: &Client,
    keep: impl Fn(DaemonSet) -> Option<String>,
) -> Result<Vec<String>, CallError> {
    let (sets, all) = (Api::all(client.clone()), ListParams::default());
    Ok(pages(&sets, &all, MOST, Bound::KeptBytes, keep).await?.0)
}

fn name(set: &DaemonSet) -> String {
    let namespace = set.namespace().unwrap_or_default();
    untrusted(&format!("{namespace}/{}", set.name_any()), 128)
}
