//! A cluster whose keys are still in a folder on this computer.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;

use futures::future::join_all;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt};
use serde_json::json;

use crate::crd;
use crate::deliver::{Delivery, Host, Options, Ssh, Target};
use crate::domain::{ControlPlane, InitialCluster};
use crate::machine_config::MachineConfig;
use crate::membership::LedgerRecord;
use crate::objects::kept::{self, Kept};
use crate::objects::secrets::SecretMaker;
use crate::objects::{ledger, names, owner};
use crate::ops::access::Access;
use crate::ops::cluster::Cluster;
use crate::ops::keys::Keys;
use crate::ops::machines::{self, Credentials, Holder};
use crate::ops::manifest::Manifest;
use crate::ops::objects::Objects;
use crate::ops::operator::label_founder;
use crate::ops::pki_folder::PkiFolder;
use crate::ops::state::State;
use crate::ops::wait::Wait;
use crate::pki::Ca;
use crate::pki::inventory::OperatorIdentity;
use crate::pki::secret_names::{self, PkiSecret};
use crate::runtime::clock::Clock;
use crate::workload::{self, Desired};

pub(crate) struct Founding<'a> {
    state: &'a State,
    control_plane: &'a ControlPlane,
    pki: PkiFolder,
    members: InitialCluster,
    /// By the name of the machine.
    configs: BTreeMap<String, MachineConfig>,
    /// kubeadm's objects.
    objects: Vec<Desired>,
}

impl<'a> Founding<'a> {
    /// Makes the keys that are missing, and renders the machines.
    pub(crate) fn new(
        state: &'a State,
        manifest: &Manifest,
        control_plane: &'a ControlPlane,
    ) -> Result<Self, Box<dyn Error>> {
        let (pki, now) = (PkiFolder::open(&state.pki()?)?, Clock::system().now());
        for secret in PkiSecret::adoptable(&manifest.control_planes[0].spec) {
            let name = secret.name(&control_plane.name);
            let brought = manifest.secrets.get(&name).and_then(|it| it.data.as_ref());
            if let (Some(data), None) = (brought, pki.load(&name)?) {
                pki.store(&name, data)?;
            }
        }
        let keys = pki.complete(Holder::ControlPlane(control_plane), now)?;
        if let Some(warning) = keys.warning(Holder::ControlPlane(control_plane)) {
            crate::reporter::say("warning", &warning);
        }
        let members = keys.founding(&control_plane.machines[0]);
        if let Some(problem) = ledger::moved(&control_plane.machines, &members) {
            let path = state.path().display();
            return Err(format!(
                "{} differs from what machines were set up with; put it back until the cluster runs. To begin again instead, reset the machines and delete {path}",
                problem.path
            )
            .into());
        }
        let objects = Objects {
            etcd_clusters: Vec::new(),
            control_planes: vec![control_plane.clone()],
            node_pools: Vec::new(),
        };
        let rendered = machines::render(&objects, |of| pki.complete(of, now), None)?.remove(0);
        let mut configs = BTreeMap::new();
        for (name, contents) in rendered.machines {
            // A machine that was added since is for the operator to bring in.
            if members.members.is_empty() || members.members.iter().any(|it| it.machine == name) {
                configs.insert(name, contents.assemble(rendered.size_budget_bytes)?);
            }
        }
        Ok(Self {
            state,
            control_plane,
            pki,
            members,
            configs,
            objects: rendered.workload_objects,
        })
    }

    /// Checks the founders, and sets them up.
    pub(crate) async fn deliver(
        &self,
        ssh: &Ssh,
        hosts: &[Host],
        uses_vxlan: bool,
        options: &Options,
    ) -> Result<(), Box<dyn Error>> {
        let target = |host: &Host| {
            let config = self.configs.get(&host.name)?;
            let mut target = Target::new(host.clone(), config.user_data.clone())?;
            target.uses_vxlan = uses_vxlan;
            Some(target)
        };
        let targets: Vec<Target> = hosts.iter().filter_map(target).collect();
        let delivery = Delivery::check(ssh, &targets, options).await?;
        self.state.note_delivery(&self.admin()?)?;
        Ok(delivery.run().await?)
    }

    pub(crate) fn into_founders(self) -> BTreeSet<String> {
        self.configs.into_keys().collect()
    }

    fn admin(&self) -> Result<Access, Box<dyn Error>> {
        let name = secret_names::kubeconfig(&self.control_plane.name);
        let text = self
            .pki
            .load(&name)?
            .unwrap_or_default()
            .remove(secret_names::VALUE);
        let access = text.and_then(|text| Access::parse(&text.0));
        Ok(access.ok_or_else(|| format!("{name} is missing among the keys"))?)
    }

    /// Access that needs no role: the administrators' does not exist yet.
    pub(crate) fn access(&self) -> Result<Access, Box<dyn Error>> {
        let (name, mut ca) = (&self.control_plane.name, Secret::default());
        let secret = secret_names::ca(name, Ca::Cluster);
        (ca.data, ca.metadata.name) = (self.pki.load(&secret)?, Some(secret));
        let source = self.state.path().display().to_string();
        Keys::new(source, name, [ca], None).client(OperatorIdentity::WorkloadAdmin)
    }

    /// Stores keys and founders in the cluster. The operator must not start before, or it would begin a new cluster.
    pub(crate) async fn hand_over(&self, cluster: &Cluster<'_>) -> Result<(), Box<dyn Error>> {
        let ControlPlane {
            name, namespace, ..
        } = self.control_plane;
        let step = async |client: Client| {
            let api = Api::<crd::ControlPlane>::namespaced(client.clone(), namespace);
            let protected =
                json!({"metadata": {"annotations": {names::ANNOTATION_PROTECTED: "true"}}});
            let object = api
                .patch(name, &PatchParams::default(), &Patch::Merge(protected))
                .await?;
            let copy = self
                .copy(&object)
                .map_err(|error| Wait::Blocked(error.to_string()))?;
            let (api, params) = (
                Api::<Secret>::namespaced(client.clone(), namespace),
                PostParams::default(),
            );
            let stored = match api.get_opt(&copy.name_any()).await? {
                Some(stored) if kept::is_sealed(&stored) => return Ok(()),
                Some(stored) => stored,
                None => api.create(&params, &copy).await?,
            };
            // So that the administrators' kubeconfig works even if the operator does not.
            if let Some(problem) = workload::apply(&client, &self.objects).await.problems.pop() {
                return Err(Wait::For(format!(
                    "{}: {}",
                    problem.object, problem.message
                )));
            }
            let founders = self.configs.keys().map(|name| label_founder(&client, name));
            // One is enough.
            join_all(founders)
                .await
                .into_iter()
                .reduce(Result::or)
                .transpose()?;
            api.replace(&copy.name_any(), &params, &kept::sealed(stored, &object))
                .await?;
            Ok(())
        };
        Ok(cluster.wait(name, step).await?)
    }

    /// The copy that an earlier `object` of this cluster would have left.
    fn copy(&self, object: &crd::ControlPlane) -> Result<Secret, Box<dyn Error>> {
        let ControlPlane {
            name,
            namespace,
            machines,
            ..
        } = self.control_plane;
        let owner = owner::controller_reference(object).ok_or("the ControlPlane has no UID")?;
        let maker = SecretMaker {
            name,
            namespace,
            label: names::LABEL_CONTROL_PLANE,
            owner: &owner,
        };
        let shared = [
            PkiSecret::ServiceAccount,
            PkiSecret::Encryption,
            PkiSecret::Kubeconfig,
        ];
        let own = machines
            .iter()
            .map(|machine| PkiSecret::Machine(machine.name.clone()));
        let mut secrets = Vec::new();
        for secret in Ca::ALL
            .map(PkiSecret::Ca)
            .into_iter()
            .chain(shared)
            .chain(own)
        {
            let data = self.pki.load(&secret.name(name))?;
            secrets.extend(data.map(|data| maker.pki_secret(&secret, data)));
        }
        for (machine, config) in &self.configs {
            let secret = names::worker_config(name, machine);
            secrets.push(maker.machine_config(secret, machine, config, None));
        }
        let secrets = secrets
            .into_iter()
            .map(|one| (one.name_any(), one))
            .collect();
        let members = self
            .members
            .members
            .iter()
            .map(|member| crd::FoundingMember {
                name: member.name.clone(),
                peer_url: member.peer_url.clone(),
            });
        let ledger = serde_json::to_string(&LedgerRecord {
            founding: crd::Founding {
                token: self.members.token.clone(),
                members: members.collect(),
            },
            cluster_id: None,
        })?;
        let ledger = self.control_plane.etcd.stacked().map(|_| ledger);
        let mut kept = Kept::default().following(object, &secrets, &[], ledger);
        (kept.summary.uid, kept.summary.has_run) = (String::new(), true);
        let mut copy = kept::unsealed(object, owner, kept.data()?);
        copy.metadata.name = Some(format!("{name}-kept-up"));
        Ok(copy)
    }
}
