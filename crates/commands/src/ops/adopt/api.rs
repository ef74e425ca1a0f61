//! Reads the API of the cluster that is adopted, with a certificate that the CA on its machines signs for an hour.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use futures::future::join_all;
use k8s_openapi::api::core::v1::{ConfigMap, Node};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use seedbed_clients::kube_ext::call::{reason, within};
use seedbed_clients::kube_ext::client::retrying;
use seedbed_clients::kube_ext::guarded::OBJECTS_PER_PAGE;
use seedbed_clients::kube_ext::read::{get_opt, list};
use seedbed_clients::workload::client::CALL_DEADLINE;
use seedbed_clients::workload::{Desired, node_marks, readyz, would_write};
use seedbed_core::crd::{KeyAlgorithm, all_crds};
use seedbed_core::domain::HostPort;
use seedbed_core::machine::MachinePod;
use seedbed_core::objects::names::ROLE_CONTROL_PLANE;
use seedbed_core::pki::KeyPair;
use seedbed_core::pki::inventory::{OperatorIdentity, operator_client};
use seedbed_core::pki::issue::issue_leaf;
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::found::Found;
use super::meaning::document;
use super::review::Review;
use super::{Result, obstacles};
use crate::deliver::{Session, Ssh};

const VALIDITY: Duration = Duration::from_secs(3600);
/// The most that Kubernetes supports.
const MOST_NODES: usize = 5000;

/// kube-proxy or CoreDNS.
#[derive(Clone, Copy)]
pub(super) struct Addon {
    /// Of the spec.
    pub field: &'static str,
    /// Of its workload and its ConfigMap.
    pub name: &'static str,
}

pub(super) const ADDONS: [Addon; 2] = [
    Addon {
        field: "kubeProxy",
        name: "kube-proxy",
    },
    Addon {
        field: "coreDNS",
        name: "coredns",
    },
];

impl Addon {
    /// Whether its pods notice a write to this object. kube-proxy ends when its ConfigMap changes.
    fn runs_from(self, object: &Desired) -> bool {
        object.name() == self.name
            && matches!(object.kind(), "ConfigMap" | "DaemonSet" | "Deployment")
    }
}

/// What the cluster has stored about itself. Configurations that it lacks are null.
#[derive(Default)]
pub(super) struct Stored {
    pub cluster: Value,
    pub kubelet: Value,
    pub kube_proxy: Value,
    /// Nodes without the taint of the control plane.
    pub untainted: Vec<String>,
}

pub(super) struct Workload {
    pub client: Client,
    pub ca_pem: String,
    pub identity: KeyPair,
    /// Machines whose API server is not ready, or serves under another CA.
    silent: Vec<String>,
}

impl Workload {
    /// `None`: no API server of these machines is ready.
    pub(super) async fn open(
        machines: &[Found],
        sessions: &[Session],
        ssh: &Ssh,
    ) -> Result<Option<Self>> {
        let serving = || {
            machines
                .iter()
                .zip(sessions)
                .filter(|(found, _)| found.serves())
        };
        let Some((first, _)) = serving().find(|(found, _)| !found.pki("ca.key").is_empty()) else {
            return Ok(None);
        };
        let ca = KeyPair {
            certificate_pem: first.pki("ca.crt"),
            key_pem: first.pki("ca.key").into(),
        };
        let (spec, now) = (
            operator_client(OperatorIdentity::WorkloadAdmin),
            ssh.context.clock.now(),
        );
        let identity = issue_leaf(&spec, &ca, KeyAlgorithm::EcdsaP256, VALIDITY, now)
            .map_err(|error| format!("{}: ca.crt and ca.key cannot sign: {error}", first.name))?;
        let ready = async |server: &HostPort| {
            let client = ssh
                .client(server, "kubernetes", &ca.certificate_pem, &identity)
                .ok()?;
            readyz(&client).await.is_ready().then(|| retrying(client))
        };
        let reach = async |(found, session): (&Found, &Session)| {
            if let Some(client) = ready(&found.api_server()).await {
                return Some(client);
            }
            ready(&session.tunnel(&found.api_server()).await.ok()?).await
        };
        let reached = join_all(serving().map(|machine| reach(machine))).await;
        let silent = serving()
            .zip(&reached)
            .filter(|(_, reached)| reached.is_none());
        let silent = silent.map(|((found, _), _)| found.name.clone()).collect();
        Ok(reached.into_iter().flatten().next().map(|client| Self {
            client,
            ca_pem: ca.certificate_pem.clone(),
            identity: identity.clone(),
            silent,
        }))
    }

    pub(super) fn is_whole(&self) -> bool {
        self.silent.is_empty()
    }

    /// Whether it has Seedbed's kinds, and so may be its own seed already.
    pub(super) async fn has_kinds(&self) -> Result<bool> {
        let api = Api::<CustomResourceDefinition>::all(self.client.clone());
        for definition in all_crds() {
            if api
                .get_metadata_opt(&definition.name_any())
                .await?
                .is_none()
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) async fn stored(&self) -> Result<Stored> {
        let api = Api::<ConfigMap>::namespaced(self.client.clone(), "kube-system");
        let read = async |name: &str, key: &str| {
            let found = get_opt(&api, name)
                .await
                .map_err(|error| format!("ConfigMap {name}: {}", reason(&error)))?;
            let text = found.and_then(|found| found.data?.remove(key));
            Ok::<_, String>(document(text.unwrap_or_default().as_bytes()))
        };
        let is_untainted = |node: &Node| {
            let mut taints = node
                .spec
                .iter()
                .flat_map(|spec| spec.taints.iter().flatten());
            !taints.any(|taint| taint.key == ROLE_CONTROL_PLANE && taint.effect == "NoSchedule")
        };
        let nodes = nodes(&self.client).await?.into_iter().filter(is_untainted);
        Ok(Stored {
            cluster: read("kubeadm-config", "ClusterConfiguration").await?,
            kubelet: read("kubelet-config", "kubelet").await?,
            kube_proxy: read("kube-proxy", "config.conf").await?,
            untainted: nodes.map(|node| node.name_any()).collect(),
        })
    }

    /// The first write of the operator that the pods of an addon would notice.
    pub(super) async fn disturbed(
        &self,
        addon: Addon,
        objects: &[Desired],
    ) -> Result<Option<String>> {
        for object in objects.iter().filter(|object| addon.runs_from(object)) {
            if let Some(why) = would_write(&self.client, object).await? {
                return Ok(Some(format!("{object} {why}")));
            }
        }
        Ok(None)
    }

    /// Checks the keys against what the machines serve, the Nodes, and what the operator would write.
    pub(super) async fn check(&self, machines: &[Found], review: &mut Review) -> Result<()> {
        let has_expired = review.has_expired();
        let (marks, nodes) = (
            node_marks(review.control_plane()),
            nodes(&self.client).await?,
        );
        let findings = &mut review.findings;
        for name in self.silent.iter().filter(|_| !has_expired) {
            findings.obstacle(name, "its API server is not ready, or does not serve under the CA on its disk; repair that first");
        }
        obstacles::of_inventory(&nodes, machines, findings);
        obstacles::of_taints(&nodes, &marks, findings);
        if let Some(first) = machines.iter().find(|found| found.serves())
            && !self.serves_token_key(first).await?
        {
            findings.obstacle(&first.name, "sa.pub is not the key that the API server runs with; finish the change of that key");
        }
        for object in &review.rendered[0].workload_objects {
            let Some(why) = would_write(&self.client, object).await? else {
                continue;
            };
            match ADDONS.iter().find(|addon| addon.runs_from(object)) {
                Some(Addon { field, .. }) => {
                    let text = format!(
                        "{why}, and its pods would notice; describe it in the manifest, or set spec.{field}.disabled"
                    );
                    findings.obstacle(&object.to_string(), text);
                }
                None => findings.note(
                    &object.to_string(),
                    format!(
                        "{why}; Seedbed will write it from the manifest, which restarts nothing"
                    ),
                ),
            }
        }
        Ok(())
    }

    /// API servers name their keys for tokens by hash, unless they are told not to publish them.
    async fn serves_token_key(&self, found: &Found) -> Result<bool> {
        let request = http::Request::get("/openid/v1/jwks").body(Vec::new())?;
        let served = within(CALL_DEADLINE, self.client.request_text(request)).await;
        let file = found
            .pod(MachinePod::ApiServer)
            .flag("service-account-key-file");
        let is_used = file.is_some_and(|path| path.ends_with("/sa.pub"));
        let pem = found.pki("sa.pub");
        let der = pem
            .split("-----")
            .nth(2)
            .unwrap_or_default()
            .replace(['\n', '\r'], "");
        let id = URL_SAFE_NO_PAD.encode(Sha256::digest(STANDARD.decode(der).unwrap_or_default()));
        Ok(!is_used || served.ok().is_none_or(|keys| keys.contains(&id)))
    }
}

pub(super) async fn nodes(client: &Client) -> Result<Vec<Node>> {
    let (api, mut nodes) = (Api::<Node>::all(client.clone()), Vec::new());
    let mut params = ListParams::default().limit(OBJECTS_PER_PAGE);
    for _ in 0..MOST_NODES.div_ceil(OBJECTS_PER_PAGE as usize) {
        let page = list(&api, &params).await;
        let page = page.map_err(|error| format!("cannot list the Nodes: {}", reason(&error)))?;
        nodes.extend(page.items);
        params.continue_token = page.next;
        if params.continue_token.is_none() {
            return Ok(nodes);
        }
    }
    Err(format!("the cluster has more than {MOST_NODES} Nodes").into())
}
