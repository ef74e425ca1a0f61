//! Gathers the facts for the diagnosis: the objects of control planes, and what `probe` sees for itself.

pub(crate) mod operator;
pub(crate) mod probe;

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Secret;
use kube::api::ListParams;
use kube::core::PartialObjectMeta;
use kube::{Api, Client, ResourceExt};
use seedbed_clients::kube_ext::guarded::Guarded;
use seedbed_core::crd::{ControlPlane, EtcdCluster, NodePool};
use seedbed_core::objects::{kept, names};
use seedbed_diagnosis::control_plane::Report;
use seedbed_diagnosis::probes::{Local, Operator, Probes, Refusal};
use seedbed_diagnosis::view::{View, expected_secrets};
use seedbed_diagnosis::{Facts, Finding, Flags};

use self::operator::lease_of;
use super::connect;
use crate::context::Context;

/// One control plane.
pub struct Observed {
    pub view: View,
    /// Its NodePools, or why they cannot be listed.
    pub pools: Result<Vec<NodePool>, String>,
    pub probes: Probes,
    pub flags: Flags,
}

impl Observed {
    pub fn facts(&self) -> Facts<'_> {
        Facts::new(
            &self.view,
            self.pools.as_deref().unwrap_or_default(),
            &self.probes,
            &self.flags,
        )
    }

    pub fn findings(&self) -> Vec<Finding> {
        Report::of(&self.facts()).findings
    }

    pub fn needs_a_person(&self) -> bool {
        self.findings()
            .iter()
            .any(|it| it.severity.needs_a_person())
    }
}

/// The control planes of a namespace or of a seed.
#[derive(Default)]
pub struct Fleet {
    pub clusters: Vec<Observed>,
    /// Why others cannot be read. They must not hide the rest.
    pub unreadable: Vec<String>,
}

/// Why there is nothing to show.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StatusError {
    #[error("cannot read {what}: {why}")]
    Read { what: String, why: String },
    #[error("there is no ControlPlane {name:?} in namespace {namespace:?}; {fix}")]
    NotFound {
        name: String,
        namespace: String,
        fix: &'static str,
    },
    #[error(
        "ControlPlane {name:?} in namespace {namespace:?} was deleted, and its keys are kept in Secret {}; apply its \
         manifest again to take back a cluster that still runs, or remove the keys for good: kubectl -n {namespace} \
         delete secret -l {}",
        copies.join(", "),
        kept::selector::<ControlPlane>(name)
    )]
    Deleted {
        name: String,
        namespace: String,
        copies: Vec<String>,
    },
}

pub(crate) const ANYWHERE: &str = "`seedbed status -A` lists those of every namespace";

/// Reads control planes with their etcd and workers, and no Secret unless it is asked to.
#[derive(Clone)]
pub(crate) struct Reader {
    pub client: Client,
    pub context: Context,
    pub flags: Flags,
    /// The client has not come through the endpoint, so that has yet to be tried.
    pub tries_endpoint: bool,
    pub local: Local,
}

impl Reader {
    pub(crate) fn new(context: &Context, client: Client) -> Self {
        let flags = Flags {
            kubeconfig: context.kubeconfig.clone(),
            kube_context: context.kube_context.clone(),
            ..Flags::default()
        };
        Self {
            client,
            context: context.clone(),
            flags,
            tries_endpoint: false,
            local: Local::default(),
        }
    }

    /// Adds what this command can see for itself. It reaches only the machines and Nodes of a cluster that is its own seed.
    pub(crate) async fn probe(&self, cluster: &mut Observed) {
        let (object, probes) = (&cluster.view.control_plane, &mut cluster.probes);
        let lease = lease_of(object);
        let write = operator::refusal(&self.client, lease.as_deref());
        if !object.is_self_hosted() {
            // The seed's own etcd is not that of this cluster.
            if probes.operator.is_stopped() {
                probes.refusal = write
                    .await
                    .filter(|(it, _)| matches!(it, Refusal::Webhook(_) | Refusal::Denied));
            }
            return;
        }
        probes.local = self.local.clone();
        let dialer = self.context.connector.dialer();
        (
            probes.refusal,
            probes.endpoint,
            probes.ports,
            probes.nodes,
            probes.pods,
        ) = futures::join!(
            write,
            probe::endpoint(dialer, self.tries_endpoint.then_some(object)),
            probe::ports(dialer, object, cluster.pools.as_deref().unwrap_or_default()),
            probe::nodes(&self.client),
            probe::static_pods(&self.client),
        );
        probes.unreached = probe::unreached(&self.client, probes).await;
        if cluster.needs_a_person() {
            cluster.probes.pods = probe::system_pods(&self.client).await;
        }
    }

    pub(crate) async fn one(
        &self,
        name: &str,
        namespace: &str,
    ) -> Result<Option<Observed>, StatusError> {
        let mut found = self.stored(name, namespace).await?;
        if let Some(cluster) = &mut found {
            Box::pin(self.probe(cluster)).await;
        }
        Ok(found)
    }

    /// As [`Self::one`], with only what the operator says, and whether it runs.
    pub(crate) async fn stored(
        &self,
        name: &str,
        namespace: &str,
    ) -> Result<Option<Observed>, StatusError> {
        let control_planes: Api<Guarded<ControlPlane>> =
            Api::namespaced(self.client.clone(), namespace);
        let etcd: Api<Guarded<EtcdCluster>> = Api::namespaced(self.client.clone(), namespace);
        let found = control_planes.get_opt(name).await;
        let found = found.map_err(read(format!("ControlPlane {namespace}/{name}")))?;
        let Some(found) = found else {
            return Ok(None);
        };
        let control_plane = parsed(found)?;
        let etcd = match control_plane.spec.etcd_cluster(name) {
            None => Ok(None),
            Some(name) => {
                let found = etcd.get_opt(name).await;
                let found = found.map_err(read(format!("EtcdCluster {namespace}/{name}")))?;
                found.map(readable).transpose()
            }
        };
        let mut pools = self.pools(Some(namespace)).await;
        let operator = operator::read(&self.client, lease_of(&control_plane).as_deref()).await;
        Ok(Some(self.cluster(
            control_plane,
            etcd,
            &mut pools,
            operator,
        )))
    }

    /// What to say about a ControlPlane that does not exist. Who may not list Secrets learns nothing of copies.
    pub(crate) async fn absent(&self, name: String, namespace: String) -> StatusError {
        let api: Api<Guarded<PartialObjectMeta<Secret>>> =
            connect::api(&self.client, Some(&namespace));
        let params = ListParams::default().labels(&kept::selector::<ControlPlane>(&name));
        let listed = api.list(&params).await.into_iter().flatten();
        let copies = listed.filter(kept::is_sealed).map(|copy| copy.name_any());
        let copies: Vec<String> = copies.collect();
        if copies.is_empty() {
            let fix = ANYWHERE;
            return StatusError::NotFound {
                name,
                namespace,
                fix,
            };
        }
        StatusError::Deleted {
            name,
            namespace,
            copies,
        }
    }

    /// Names of the Secrets. Their contents are not requested.
    pub(crate) async fn secrets(
        &self,
        control_plane: &ControlPlane,
        namespace: &str,
    ) -> Result<BTreeSet<String>, String> {
        let api: Api<Guarded<PartialObjectMeta<Secret>>> =
            Api::namespaced(self.client.clone(), namespace);
        let name = control_plane.name_any();
        let labelled = format!("{}={name}", names::LABEL_CONTROL_PLANE);
        let params = ListParams::default().labels(&labelled);
        let list = api.list(&params).await;
        let list = list.map_err(|error| super::reason(&error))?;
        let mut found: BTreeSet<String> = list.items.iter().map(ResourceExt::name_any).collect();
        // CAs that the user brought carry no label.
        for absent in expected_secrets(control_plane) {
            if !found.contains(&absent) {
                let secret = api.get_opt(&absent).await;
                if secret.map_err(|error| super::reason(&error))?.is_some() {
                    found.insert(absent);
                }
            }
        }
        Ok(found)
    }

    /// Fails as [`Self::fleet`] would, without reading it all.
    pub(crate) async fn check(&self, namespace: Option<&str>) -> Result<(), StatusError> {
        let control_planes: Api<Guarded<ControlPlane>> = connect::api(&self.client, namespace);
        let etcd: Api<Guarded<EtcdCluster>> = connect::api(&self.client, namespace);
        let one = ListParams::default().limit(1);
        control_planes
            .list(&one)
            .await
            .map_err(read("the ControlPlanes"))?;
        etcd.list(&one).await.map_err(read("the EtcdClusters"))?;
        Ok(())
    }

    /// The control planes of one namespace or of all, with one request for each kind.
    pub(crate) async fn fleet(&self, namespace: Option<&str>) -> Result<Fleet, StatusError> {
        let control_planes: Api<Guarded<ControlPlane>> = connect::api(&self.client, namespace);
        let etcd: Api<Guarded<EtcdCluster>> = connect::api(&self.client, namespace);
        let params = ListParams::default();
        let (control_planes, etcd, pools) = futures::join!(
            control_planes.list(&params),
            etcd.list(&params),
            self.pools(namespace)
        );
        let control_planes = control_planes.map_err(read("the ControlPlanes"))?;
        let etcd = etcd.map_err(read("the EtcdClusters"))?;
        let named = |found: Guarded<EtcdCluster>| {
            let key = (found.namespace(), found.name_any());
            (key, readable(found))
        };
        let etcd: BTreeMap<_, _> = etcd.items.into_iter().map(named).collect();
        let (mut fleet, mut pools) = (Fleet::default(), pools);
        let mut operators = BTreeMap::new();
        for found in control_planes.items {
            let control_plane = match parsed(found) {
                Ok(control_plane) => control_plane,
                Err(error) => {
                    fleet.unreadable.push(error.to_string());
                    continue;
                }
            };
            let name = control_plane.name_any();
            let name = control_plane.spec.etcd_cluster(&name);
            // Several control planes may share one.
            let etcd = name.and_then(|name| {
                let key = (control_plane.namespace(), name.to_owned());
                etcd.get(&key).cloned()
            });
            let lease = lease_of(&control_plane);
            if !operators.contains_key(&lease) {
                operators.insert(
                    lease.clone(),
                    operator::read(&self.client, lease.as_deref()).await,
                );
            }
            let cluster = self.cluster(
                control_plane,
                etcd.transpose(),
                &mut pools,
                operators[&lease].clone(),
            );
            fleet.clusters.push(cluster);
        }
        if let Some(own) = fleet
            .clusters
            .iter_mut()
            .find(|it| it.view.control_plane.is_self_hosted())
        {
            Box::pin(self.probe(own)).await;
        }
        Ok(fleet)
    }

    /// Those that can be read. Who may not list them still sees the control planes.
    async fn pools(&self, namespace: Option<&str>) -> Pools {
        let api: Api<Guarded<NodePool>> = connect::api(&self.client, namespace);
        let listed = api.list(&ListParams::default()).await;
        let listed = listed.map_err(|error| super::reason(&error))?;
        let mut pools: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for pool in listed.into_iter().flat_map(Guarded::into_object) {
            let key = (pool.namespace(), pool.spec.control_plane_ref.name.clone());
            pools.entry(key).or_default().push(pool);
        }
        Ok(pools)
    }

    fn cluster(
        &self,
        control_plane: ControlPlane,
        etcd: Result<Option<EtcdCluster>, String>,
        pools: &mut Pools,
        operator: Operator,
    ) -> Observed {
        let key = (control_plane.namespace(), control_plane.name_any());
        Observed {
            probes: Probes {
                operator,
                ..Probes::default()
            },
            flags: self.flags.clone(),
            pools: match pools {
                Ok(pools) => {
                    let own = pools.remove(&key).unwrap_or_default().into_iter();
                    Ok(own
                        .map(|pool| pool.following(&control_plane.spec))
                        .collect())
                }
                Err(why) => Err(why.clone()),
            },
            view: View::new(control_plane, etcd, self.context.clock.now()),
        }
    }
}

/// NodePools by namespace and ControlPlane, or why they cannot be listed.
type Pools = Result<BTreeMap<(Option<String>, String), Vec<NodePool>>, String>;

/// The EtcdCluster, or why it cannot be read.
fn readable(found: Guarded<EtcdCluster>) -> Result<EtcdCluster, String> {
    found.into_object().map_err(|invalid| invalid.error)
}

fn parsed(found: Guarded<ControlPlane>) -> Result<ControlPlane, StatusError> {
    found.into_object().map_err(|invalid| StatusError::Read {
        what: format!(
            "ControlPlane {}/{}",
            invalid.metadata.namespace.unwrap_or_default(),
            invalid.metadata.name.unwrap_or_default()
        ),
        why: invalid.error,
    })
}

fn read(what: impl Into<String>) -> impl FnOnce(kube::Error) -> StatusError {
    move |error| StatusError::Read {
        what: what.into(),
        why: super::reason(&error),
    }
}
