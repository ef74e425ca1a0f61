//! The machines' proxy as variables of the operator. Those with a password come from a Secret, because many may read a Deployment.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, ResourceExt};
use seedbed_core::domain::ControlPlane;
use seedbed_core::machine::proxy;
use serde_json::{Value, json};

use super::NAMESPACE;

const SECRET: &str = "seedbed-proxy";
/// On the operator's pods: the resourceVersion of that Secret, so that a new password restarts them. A hash would let
/// readers guess the password.
pub(super) const SECRET_VERSION: &str = "seedbed.dev/proxy-version";

/// No `Debug`: it may have a password.
pub(super) struct Proxy {
    /// Names and values, in the order of the machines' file.
    variables: Vec<(String, String)>,
}

impl Proxy {
    pub(super) fn of(control_plane: &ControlPlane) -> Self {
        let mut files = control_plane.files.iter();
        let file = files.find(|file| file.path == proxy::PATH);
        let text = file.map(|file| String::from_utf8_lossy(&file.content));
        let variables = proxy::variables(&text.unwrap_or_default());
        let pairs = variables
            .iter()
            .filter_map(|variable| variable.split_once('='));
        Self {
            variables: pairs
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
        }
    }

    /// Entries of a container's `env`.
    pub(super) fn env(&self) -> Vec<Value> {
        let entry = |(name, value): &(String, String)| {
            if proxy::has_login(value) {
                json!({"name": name, "valueFrom": {"secretKeyRef": {"name": SECRET, "key": name}}})
            } else {
                json!({"name": name, "value": value})
            }
        };
        self.variables.iter().map(entry).collect()
    }

    /// The Secret that [`Self::env`] refers to. `None`: there is no password.
    pub(super) fn secret(&self) -> Option<Value> {
        let metadata = json!({"name": SECRET, "namespace": NAMESPACE});
        Some(
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": self.logins()?}),
        )
    }

    /// The value for [`SECRET_VERSION`]. It is empty while the cluster's Secret is missing or outdated.
    pub(super) async fn secret_version(&self, client: Client) -> kube::Result<String> {
        let logins = self.logins().unwrap_or_default();
        let stored = Api::<Secret>::namespaced(client, NAMESPACE)
            .get_opt(SECRET)
            .await?;
        let has_logins = |stored: &Secret| {
            let entry = |name| stored.data.as_ref()?.get(name);
            logins
                .iter()
                .all(|(name, login)| entry(name) == Some(login))
        };
        let version = stored
            .filter(has_logins)
            .and_then(|stored| stored.resource_version());
        Ok(version.unwrap_or_default())
    }

    fn logins(&self) -> Option<BTreeMap<String, ByteString>> {
        let secret = self
            .variables
            .iter()
            .filter(|(_, value)| proxy::has_login(value));
        let entries = secret.map(|(name, value)| (name.clone(), ByteString(value.clone().into())));
        Some(BTreeMap::from_iter(entries)).filter(|logins| !logins.is_empty())
    }
}
