//! A cluster whose keys are still in a folder on this computer.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;

use futures::future::join_all;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt};
use seedbed_clients::workload::{self, Desired};
use seedbed_core::crd;
use seedbed_core::domain::{ControlPlane, InitialCluster, Member, sha256_hex};
use seedbed_core::machine_config::MachineConfig;
use seedbed_core::membership::LedgerRecord;
use seedbed_core::objects::kept::{self, Kept};
use seedbed_core::objects::secrets::SecretMaker;
use seedbed_core::objects::{ledger, names, owner};
use seedbed_core::pki::Ca;
use seedbed_core::pki::inventory::OperatorIdentity;
use seedbed_core::pki::secret_names::{self, PkiSecret};
use serde_json::json;

use super::attempt::{self, Attempt};
use crate::deliver::{Answers, Delivery, Host, Options, Target};
use crate::ops::access::Access;
use crate::ops::cluster::Cluster;
use crate::ops::keys::Keys;
use crate::ops::machines::{self, Credentials, Holder};
use crate::ops::objects::Objects;
use crate::ops::operator::label_founder;
use crate::ops::pki_folder::PkiFolder;
use crate::ops::site::Site;
use crate::ops::wait::Wait;

pub(crate) struct Founding<'a> {
    site: &'a Site,
    control_plane: &'a ControlPlane,
    pki: PkiFolder,
    members: InitialCluster,
    /// By the name of the machine.
    configs: BTreeMap<String, MachineConfig>,
    /// kubeadm's objects.
    objects: Vec<Desired>,
}

impl<'a> Founding<'a> {
    /// Makes the keys that are missing, and renders the machines. `earlier` has those that an earlier run has set up.
    pub(super) fn new(
        site: &'a Site,
        control_plane: &'a ControlPlane,
        earlier: &Attempt<'_>,
    ) -> Result<Self, Box<dyn Error>> {
        let Site {
            state, manifest, ..
        } = site;
        let (pki, now) = (PkiFolder::open(&state.pki()?)?, site.context.clock.now());
        pki.take_provided(manifest)?;
        let holder = Holder::ControlPlane(control_plane);
        let keys = pki.complete(holder, now)?;
        if let Some(warning) = keys.warning(holder) {
            site.context.say("warning", &warning);
        }
        let mut members = keys.founding(&control_plane.machines[0]);
        let founders: Vec<Member> = control_plane.machines.iter().map(Member::founder).collect();
        if earlier.has_never_run() && !members.members.is_empty() && members.members != founders {
            for gone in members
                .members
                .iter()
                .filter(|one| site.hosts.iter().all(|host| host.name != one.machine))
            {
                site.context.say(
                    &gone.machine,
                    "warning: it has left the manifest, and still has the cluster's keys; reinstall it, or erase it with seedbed reset",
                );
            }
            pki.forget_founding(holder)?;
            members = pki
                .complete(holder, now)?
                .founding(&control_plane.machines[0]);
        } else if let Some(problem) = ledger::moved(&control_plane.machines, &members) {
            let path = problem.path;
            return Err(format!("{path} differs from what the cluster runs with; put it back until seedbed up has finished").into());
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
            site,
            control_plane,
            pki,
            members,
            configs,
            objects: rendered.workload_objects,
        })
    }

    /// Checks the founders, and sets them up. Returns once the cluster answers at its endpoint.
    pub(super) async fn deliver(
        &self,
        earlier: &Attempt<'_>,
        answers: Answers,
        options: &Options,
    ) -> Result<Cluster<'a>, Box<dyn Error>> {
        let Site {
            ssh,
            network,
            state,
            ..
        } = self.site;
        let target = |host: &Host| {
            Target::new(
                host.clone(),
                self.configs.get(&host.name)?.user_data.clone(),
                network,
            )
        };
        let targets: Vec<Target> = self.site.servers().iter().filter_map(target).collect();
        let hash = sha256_hex(
            self.configs
                .values()
                .map(|config| sha256_hex(&config.user_data))
                .collect::<String>(),
        );
        let admin = self.admin()?;
        let identity = attempt::identity(self.control_plane, &admin);
        let set_up = async {
            earlier.erase_unless(self.site, &hash).await?;
            let delivery = Delivery::check_with(answers, ssh, &targets, options).await?;
            let founders: Vec<_> = targets
                .iter()
                .filter_map(|target| ssh.connected(&target.host.destination))
                .collect();
            state.note_delivery(&admin)?;
            attempt::begin(&founders, &identity, &hash).await?;
            delivery.run().await?;
            Ok::<_, Box<dyn Error>>(founders)
        };
        let founders = self
            .site
            .context
            .step("set up the founders", set_up)
            .await?;
        let cluster = self.site.cluster(&self.access()?).await?;
        self.site
            .context
            .step(
                "reach the endpoint",
                attempt::end(&cluster, &founders, &identity),
            )
            .await?;
        Ok(cluster)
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
    fn access(&self) -> Result<Access, Box<dyn Error>> {
        let (name, mut ca) = (&self.control_plane.name, Secret::default());
        let secret = secret_names::ca(name, Ca::Cluster);
        (ca.data, ca.metadata.name) = (self.pki.load(&secret)?, Some(secret));
        let source = self.site.state.path().display().to_string();
        Keys::new(source, name, [ca], None).client(
            OperatorIdentity::WorkloadAdmin,
            self.site.context.clock.now(),
        )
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
                return Err(Wait::Because(format!(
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
