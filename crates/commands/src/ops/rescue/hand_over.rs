//! Gives a cluster whose API is back to its own operator, which changes nothing until the ledger has the new cluster.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Node, Secret};
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, Resource, ResourceExt};
use seedbed_clients::workload::is_node_ready;
use seedbed_core::conditions::{PAUSED, is_true};
use seedbed_core::crd::{
    ControlPlane, EtcdCluster, EtcdRestore, EtcdRestoreSpec, RestoreRole, RestoreSource,
    RestoredBackup, RestoredCluster, RestoredKind, Survivors,
};
use seedbed_core::domain::{peer_url, rfc3339};
use seedbed_core::objects::owner::controller_reference;
use seedbed_core::objects::{ledger, names};
use seedbed_core::resolve::control_plane::endpoint::Endpoints;
use seedbed_operator::planners::restore::last_generation;
use seedbed_operator::planners::restore::status::of_finished_rescue;
use seedbed_operator::planners::restore::{SKIPPED_GENERATIONS, refounded};
use serde_json::json;

use super::journal::{Approved, Journal};
use super::survey::Machine;
use super::{Rescue, etcd, running, versions};
use crate::deliver::{self, Program};
use crate::ops::keys::is_newer;
use crate::ops::operator::{self, Installed, Operator, label_founder};
use crate::ops::wait::{Wait, of_status};
use crate::ops::{Result, completion, told};

/// How long a restore waits for the operator or the next server, and for the next Node.
const SERVER: Duration = Duration::from_mins(4);
const NODE: Duration = Duration::from_mins(1);

pub(super) struct HandOver<'a> {
    rescue: &'a Rescue<'a>,
    journal: &'a Journal,
    /// The revision at which the API came back. Whatever is older may be from before the outage.
    since: i64,
    has_operator: Cell<bool>,
}

impl<'a> HandOver<'a> {
    /// Waits for the API.
    pub(super) async fn begin(rescue: &'a Rescue<'a>, journal: &'a Journal) -> Result<Self> {
        let revision = async |client| {
            let listed = Api::<Node>::all(client)
                .list_metadata(&ListParams::default().limit(1))
                .await?;
            Ok(number(listed.metadata.resource_version))
        };
        let since = rescue.cluster.wait(rescue.site.name(), revision).await?;
        rescue
            .site
            .context
            .say(rescue.site.name(), "the API is back");
        Ok(Self {
            rescue,
            journal,
            since,
            has_operator: Cell::new(false),
        })
    }

    fn api<K>(&self, client: &Client) -> Api<K>
    where
        K: Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>,
    {
        Api::namespaced(client.clone(), self.rescue.site.namespace())
    }

    /// The blank server that starts the new cluster, if no member could.
    fn new_founder(&self) -> Option<&str> {
        let founder = self.journal.restore.as_ref()?.founder().ok()?;
        (founder.role == RestoreRole::NewFounder).then_some(&founder.name)
    }

    pub(super) async fn is_recorded(&self, approved: &Approved) -> Result<bool> {
        let (name, new) = (self.rescue.site.name(), approved.ids()?.0.to_string());
        let recorded = async |client| {
            Ok(self
                .api::<EtcdCluster>(&client)
                .get(name)
                .await?
                .status
                .and_then(|status| status.cluster_id))
        };
        Ok(self.rescue.cluster.wait(name, recorded).await? == Some(new))
    }

    /// A restore brings back data, and never a key that was rotated since.
    pub(super) async fn keep_keys(&self) -> Result<()> {
        let (name, params) = (self.rescue.site.name(), PostParams::default());
        let keep = async |client: Client| {
            let (api, object) = (
                self.api::<Secret>(&client),
                self.api::<ControlPlane>(&client).get(name).await?,
            );
            for (_, present, _) in self.rescue.keys.rotated() {
                let stored = api.get_opt(&present.name_any()).await?;
                if !is_newer(present, stored.as_ref()) {
                    continue;
                }
                let mut secret = present.clone();
                secret.metadata.owner_references =
                    controller_reference(&object).map(|owner| vec![owner]);
                (secret.metadata.uid, secret.metadata.namespace) = (None, None);
                secret.metadata.resource_version =
                    stored.and_then(|stored| stored.metadata.resource_version);
                match secret.metadata.resource_version {
                    Some(_) => api.replace(&secret.name_any(), &params, &secret).await?,
                    None => api.create(&params, &secret).await?,
                };
            }
            Ok(())
        };
        Ok(self.rescue.cluster.wait(name, keep).await?)
    }

    /// Gives the cluster this build of Seedbed, as `up` does. Blank machines can only get this one, and a backup may have another.
    pub(super) async fn bring_image(&self) -> Result<()> {
        let Rescue {
            site,
            survey,
            cluster,
            request,
            ..
        } = self.rescue;
        let answering = survey.machines.iter().filter(|one| one.facts().is_some());
        let is_from_backup = self
            .journal
            .restore
            .as_ref()
            .and_then(Approved::backup)
            .is_some();
        if !is_from_backup && !answering.clone().any(Machine::is_blank) {
            return Ok(());
        }
        let program = Program::read(request.options.binary.as_deref())?;
        let mut operator = Operator::new(&site.control_plane, site.object(), &program);
        // No machine is left that has the newer build.
        operator.replaces_newer = self.new_founder().is_some();
        let installed = operator.installed(cluster).await?;
        if installed != Installed::Kept {
            let own = answering.filter(|one| one.own().is_some());
            let mut hosts = site.hosts_with_agents();
            hosts.retain(|host| own.clone().any(|one| one.host == *host));
            deliver::bring_image(&site.ssh, &hosts, &program).await?;
        }
        if installed == Installed::Outdated {
            operator.prepare(cluster, &site.state).await?;
            // A rolling update would never end: the old pod holds the port on the founder, the only Node that can start a pod.
            cluster.wait(operator::RELEASE, operator::remove).await?;
            operator.apply(cluster).await?;
        }
        Ok(())
    }

    /// The objects in a survivor's data are up to date. Those in a backup get the manifest's specs and the machines' versions.
    pub(super) async fn update(&self, approved: &Approved) -> Result<()> {
        let (cluster, founder) = (&self.rescue.cluster, approved.founder()?);
        cluster
            .wait(&founder.name, async |client| {
                label_founder(&client, &founder.name).await
            })
            .await?;
        match approved.backup() {
            Some(_) => Box::pin(self.update_specs()).await,
            None => Ok(()),
        }
    }

    pub(super) async fn update_specs(&self) -> Result<()> {
        let (site, survey, cluster) = (self.rescue.site, &self.rescue.survey, &self.rescue.cluster);
        let name = site.name();
        let raise = async |client: Client| {
            let (api, mut object) = (self.api::<ControlPlane>(&client), site.object().clone());
            let mut stored = api.get(name).await?;
            object.status = stored.status.take();
            versions::raise(&mut object, survey);
            object.spec.encryption = object
                .spec
                .encryption
                .take()
                .or(stored.spec.encryption.clone());
            let mut endpoints = Endpoints::of(&object);
            running::keep_endpoint(self.rescue, self.new_founder(), &mut endpoints).await;
            object
                .status
                .iter_mut()
                .flat_map(|it| &mut it.published)
                .for_each(|it| endpoints.record_in(it));
            stored.status = object.status.take();
            api.replace_status(name, &PostParams::default(), &stored)
                .await?;
            // Its controller does not wait for that of the ControlPlane.
            let machines =
                json!({"spec": {"machines": object.spec.machines, "size": object.spec.replicas}});
            self.api::<EtcdCluster>(&client)
                .patch(name, &PatchParams::default(), &Patch::Merge(machines))
                .await?;
            Ok(object)
        };
        let mut manifest = site.manifest.clone();
        manifest.control_planes[0] = Box::pin(cluster.wait(name, raise)).await?;
        running::keep_programs(self.rescue, &mut manifest).await;
        site.apply(cluster, &manifest).await?;
        // They may run pods that the cluster no longer knows, or have lost their Node.
        for worker in survey
            .machines
            .iter()
            .filter(|one| one.is_worker && one.own().is_some())
        {
            let session = site.ssh.connect(&worker.host.destination).await?;
            session.run("systemctl restart kubelet", &[], &[]).await?;
        }
        Ok(())
    }

    /// Writes the new cluster into the ledger, and leaves an EtcdRestore that stops old members when they come back.
    pub(super) async fn record(&self, approved: &Approved) -> Result<()> {
        let (site, ids, mut plan) = (self.rescue.site, approved.ids()?, approved.plan.clone());
        let (name, mut founder) = (site.name(), approved.founder()?.clone());
        (founder.role, founder.member) = (RestoreRole::Founder, Some(approved.member.clone()));
        let restore = left_behind(name, approved);
        let record = async |client: Client| {
            let (api, params) = (self.api::<EtcdCluster>(&client), PostParams::default());
            let mut stored = api.get(name).await?;
            let status = stored.status.get_or_insert_default();
            if status.cluster_id == Some(ids.0.to_string()) {
                return Ok(());
            }
            let old = status.ledger.get_or_insert_default();
            for row in plan
                .machines
                .iter_mut()
                .filter(|row| row.role == RestoreRole::Off && row.member.is_none())
            {
                row.member = ledger::members(old)
                    .find(|one| one.peer_url == peer_url(&row.address))
                    .map(|one| one.name);
            }
            old.last_generation = Some(
                etcd::unused_generation(&plan).max(last_generation(old) + SKIPPED_GENERATIONS),
            );
            if plan.machines.iter().any(|row| row.role == RestoreRole::Off) {
                let restores = self.api::<EtcdRestore>(&client);
                let mut done = match restores.get_opt(&restore.name_any()).await? {
                    Some(stored) => stored,
                    None => restores.create(&params, &restore).await?,
                };
                done.status = Some(of_finished_rescue(&done, &plan, site.context.clock.now()));
                restores
                    .replace_status(&done.name_any(), &params, &done)
                    .await?;
            }
            let mut joining = plan.clone();
            joining
                .machines
                .retain(|row| row.name != founder.name && row.name != row.address);
            joining.machines.push(founder.clone());
            let (why, now) = (
                "seedbed restore -f was approved".to_owned(),
                self.rescue.site.context.clock.now(),
            );
            stored.status = Some(refounded(&stored, &joining, &founder, ids, why, now));
            api.replace_status(name, &params, &stored).await?;
            Ok(())
        };
        Ok(self.rescue.cluster.wait(name, record).await?)
    }

    /// Sets up blank machines as the operator asks for them, while the others come back. The restore is over whatever comes of that:
    /// what is left is a repair, and `up` makes none while a restore is under way.
    pub(super) async fn complete(&self) -> Result<()> {
        let Rescue {
            site,
            survey,
            cluster,
            request,
            ..
        } = self.rescue;
        let is_from_backup = self
            .journal
            .restore
            .as_ref()
            .is_some_and(|it| it.backup().is_some());
        if is_from_backup || !self.journal.renewed.is_empty() {
            // Agents refuse certificates that are older than those which their machines have.
            let renew = json!({"metadata": {"annotations": {names::ANNOTATION_RENEW: rfc3339(site.context.clock.now())}}});
            let renew = Patch::Merge(renew);
            let annotate = async |client| {
                Ok(self
                    .api::<ControlPlane>(&client)
                    .patch(site.name(), &PatchParams::default(), &renew)
                    .await?)
            };
            cluster.wait(site.name(), annotate).await?;
        }
        let founder = self
            .journal
            .restore
            .as_ref()
            .and_then(|it| it.founder().ok());
        let is_done = |one: &&Machine| {
            !one.is_blank() || founder.is_some_and(|row| row.name == one.host.name)
        };
        let done: BTreeSet<String> = survey
            .machines
            .iter()
            .filter(is_done)
            .map(|one| one.host.name.clone())
            .collect();
        // What is awaited, and since when.
        let awaited = RefCell::new((String::new(), Duration::ZERO));
        let is_over = async |client| {
            let Some((what, patience)) = self.awaited(client).await? else {
                return Ok(());
            };
            let (now, mut awaited) = (site.context.clock.monotonic(), awaited.borrow_mut());
            if awaited.0 != what {
                *awaited = (what.clone(), now);
            }
            match now < awaited.1 + patience {
                true => Err(Wait::For(what.clone()).at(what)),
                false => Ok(()),
            }
        };
        if let Err(error) = completion::set_up(site, cluster, done, is_over, request.options).await
        {
            site.context
                .advise(site.name(), &format!("warning: {}", told(&*error)));
        }
        Ok(())
    }

    /// The machines that answer over SSH, and do not serve. Spares never do.
    pub(super) async fn not_back(&self) -> Result<Vec<String>> {
        let (site, survey) = (self.rescue.site, &self.rescue.survey);
        let look = async |client: Client| {
            let object = self.api::<ControlPlane>(&client).get(site.name()).await?;
            let rows = object.status.iter().flat_map(|status| &status.machines);
            let serving = rows
                .clone()
                .filter(|row| row.api_server_ready == Some(true));
            let is_whole =
                i32::try_from(serving.count()).is_ok_and(|count| count >= object.spec.replicas);
            let answering = survey.machines.iter().filter(|one| one.facts().is_some());
            let due = answering.filter(|one| one.is_worker || !is_whole);
            self.absent(
                &client,
                &object,
                due.map(|one| one.host.name.clone()).collect(),
            )
            .await
        };
        Ok(self.rescue.cluster.wait(site.name(), look).await?)
    }

    /// What has yet to come back, and how long that may take.
    async fn awaited(&self, client: Client) -> Result<Option<(String, Duration)>, Wait> {
        let (name, survey) = (self.rescue.site.name(), &self.rescue.survey);
        let is_new = |lease: &Lease| number(lease.resource_version()) > self.since;
        let leases = Api::<Lease>::namespaced(client.clone(), operator::NAMESPACE)
            .list(&ListParams::default())
            .await?;
        let object = self.api::<ControlPlane>(&client).get(name).await?;
        let is_held = of_status(&object, |status| Some(is_true(&status.conditions, PAUSED))).ok();
        if !leases.iter().any(is_new)
            || is_held.is_none_or(|is_held| is_held && object.spec.paused != Some(true))
        {
            return Ok(Some(("the operator".to_owned(), SERVER)));
        } else if !self.has_operator.replace(true) {
            self.rescue.site.context.say(name, "its operator is back");
        }
        if is_held == Some(true) {
            return Ok(None);
        }
        let is_listed = |one: &&Machine| {
            object
                .spec
                .machines
                .iter()
                .any(|listed| listed.name == one.host.name)
        };
        let mut answering: Vec<String> = survey
            .servers()
            .filter(|one| one.facts().is_some())
            .filter(is_listed)
            .map(|one| one.host.name.clone())
            .collect();
        let wanted = answering
            .len()
            .min(usize::try_from(object.spec.replicas).unwrap_or_default());
        let etcd = self.api::<EtcdCluster>(&client).get(name).await?;
        let voters = ledger::founded(Some(&etcd))
            .into_iter()
            .flat_map(ledger::voters)
            .map(|voter| voter.slot.machine.clone());
        let is_healthy = |machine: &String| {
            machine
                .parse()
                .is_ok_and(|machine| ledger::is_healthy(Some(&etcd), &machine))
        };
        let mut back: Vec<String> = voters.filter(is_healthy).collect();
        if back.len() < wanted {
            answering.retain(|name| !back.contains(name));
            return Ok(Some((
                missing_members(&answering, back.len(), wanted),
                SERVER,
            )));
        }
        // Or `status` would call the cluster degraded just after this command has said that it is back.
        let mut rows = object.status.iter().flat_map(|status| &status.machines);
        if let Some(row) =
            rows.find(|row| back.contains(&row.name) && row.api_server_ready != Some(true))
        {
            return Ok(Some((format!("the API server on {}", row.name), SERVER)));
        }
        back.extend(
            survey
                .machines
                .iter()
                .filter(|one| one.is_worker && one.facts().is_some())
                .map(|one| one.host.name.clone()),
        );
        let absent = self.absent(&client, &object, back).await?;
        Ok(absent
            .first()
            .map(|node| (format!("Node {node} to be Ready"), NODE)))
    }

    /// Those of the `nodes` whose kubelets have not been heard of since the API came back, or that could be Ready and are not.
    async fn absent(
        &self,
        client: &Client,
        object: &ControlPlane,
        nodes: Vec<String>,
    ) -> Result<Vec<String>, Wait> {
        let leases = Api::<Lease>::namespaced(client.clone(), "kube-node-lease");
        let has_network = seedbed_core::builtin::may_have_network(&object.spec);
        let mut absent = Vec::new();
        for node in nodes {
            let lease = leases.get_opt(&node).await?;
            let is_heard = lease.is_some_and(|lease| number(lease.resource_version()) > self.since);
            let found = Api::<Node>::all(client.clone()).get_opt(&node).await?;
            if !is_heard || (has_network && !found.as_ref().is_some_and(is_node_ready)) {
                absent.push(node);
            }
        }
        Ok(absent)
    }
}

/// The record of a restore, by which the operator stops old members.
fn left_behind(cluster: &str, approved: &Approved) -> EtcdRestore {
    let backup = approved.backup().map(|name| RestoredBackup {
        name: name.to_owned(),
        identity_secret_name: None,
    });
    let spec = EtcdRestoreSpec {
        cluster_ref: RestoredCluster {
            kind: RestoredKind::ControlPlane,
            name: cluster.to_owned(),
        },
        source: RestoreSource {
            survivors: backup.is_none().then(Survivors::default),
            backup,
        },
        lost_machines: Vec::new(),
    };
    let suffix = String::from_iter(approved.uid.chars().take(8));
    EtcdRestore::new(&format!("{cluster}-{suffix}"), spec)
}

/// A resource version, which is etcd's revision.
fn number(version: Option<String>) -> i64 {
    version
        .and_then(|text| text.parse().ok())
        .unwrap_or_default()
}

/// Where etcd is awaited. `candidates` may include spares, and the operator chooses among them.
fn missing_members(candidates: &[String], back: usize, wanted: usize) -> String {
    let (missing, names) = (wanted - back, candidates.join(", "));
    let machines = match missing < candidates.len() {
        true => format!("any {missing} of {names}"),
        false => names,
    };
    format!("etcd on {machines}; {back} of {wanted} members are back")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn etcd_is_not_awaited_on_every_spare() {
        let candidates = ["server-3", "server-4"].map(str::to_owned);
        assert_eq!(
            missing_members(&candidates, 1, 3),
            "etcd on server-3, server-4; 1 of 3 members are back"
        );
        assert_eq!(
            missing_members(&candidates, 2, 3),
            "etcd on any 1 of server-3, server-4; 2 of 3 members are back"
        );
    }
}
