//! From servers with SSH to a cluster that runs Seedbed and manages itself.
//!
//! No temporary cluster is needed. `founding` renders the machines from keys in a folder, as `seedbed render` does, and hands these
//! to the operator as the copy from which it takes back a running cluster. `preflight` checks machines before that, and
//! `attempt` lets a founding that has failed start over. `review` compares a manifest with a cluster that runs, and
//! `repairs` and `full_etcd` mend what its operator cannot.

mod attempt;
mod founding;
mod full_etcd;
mod preflight;
mod repairs;
mod review;

use std::collections::BTreeSet;

use futures::future::try_join;
use kube::api::ListParams;
use kube::{Api, Client};
use seedbed_core::workload::addon;

use self::attempt::Attempt;
use self::founding::Founding;
use self::preflight::Preflight;
use self::repairs::Repairs;
use super::apply::{self, Effect};
use super::cluster::Cluster;
use super::completion::{self, is_script};
use super::identity::Recipient;
use super::manifest::Manifest;
use super::objects::{self, Objects};
use super::operator::{Installed, Operator, RELEASE};
use super::seed::Run;
use super::site::Site;
use super::state::KEYS;
use super::{Result, protection, told};
use crate::crd::{self, NodePool, RolloutStrategy};
use crate::deliver::{self, Delivery, Host, Options, Program, Target};
use crate::domain::{CaKeyPlacement, ControlPlane};
use crate::machine_config::script::Needs;
use crate::reporter::{confirm_if_attended, say, step};

pub(crate) struct Request<'a> {
    pub recipients: &'a [Recipient],
    pub options: &'a Options,
    pub run: Run,
    pub has_agreed: bool,
}

struct Up<'a> {
    site: &'a Site,
    request: &'a Request<'a>,
    control_plane: &'a ControlPlane,
    program: &'a Program,
    operator: Operator<'a>,
}

pub(crate) async fn up(site: &Site, request: &Request<'_>) -> Result<()> {
    let program = Program::read(request.options.binary.as_deref())?;
    let objects = resolve(&site.manifest, &program.image)?;
    let control_plane = &objects.control_planes[0].clone();
    let operator = Operator::new(control_plane, site.object(), &program);
    let up = Up {
        site,
        request,
        control_plane,
        program: &program,
        operator,
    };
    if request.run == Run::Real {
        site.state.lock()?;
    }
    match is_new(site).await? {
        true => Box::pin(up.found(objects)).await?,
        false => Box::pin(up.update(objects)).await?,
    }
    let mut away = String::new();
    for host in site.hosts.iter().filter(|host| site.is_left_out(host)) {
        away.extend(
            site.ssh
                .connect(&host.destination)
                .await
                .err()
                .map(|error| format!("\n  {}: {}", host.name, told(&error))),
        );
    }
    match away.is_empty() {
        true => Ok(()),
        false if site.servers().iter().any(|host| site.is_left_out(host)) => Err(format!(
            "the other machines are done, but these were left out:{away}\nRollouts wait while a server is down. Run the same command again once they are back, or replace them in spec.machines."
        ).into()),
        false => Err(format!("everything else is done, but these workers were left out:{away}\nRun the same command again once they are back.").into()),
    }
}

impl Up<'_> {
    async fn found(&self, objects: Objects) -> Result<()> {
        let Self {
            site,
            request,
            operator,
            ..
        } = self;
        let admin = site.state.kubeconfig();
        let preflight = Preflight::new(
            site,
            objects,
            admin.as_ref().map(|admin| &*admin.ca_pem),
            true,
        )?;
        // The founders are checked again with their scripts, and may be erased before.
        let options = Options {
            again: true,
            ..request.options.clone()
        };
        let checked = Delivery::check(&site.ssh, &preflight.targets, &options).await?;
        if request.run == Run::Dry {
            checked.describe();
            say(
                site.name(),
                &format!("would be founded, and get {}", self.program.image),
            );
            return Ok(());
        }
        let earlier = match &admin {
            Some(admin) => {
                Attempt::find(site, attempt::identity(self.control_plane, admin)).await?
            }
            None => Attempt::default(),
        };
        let founding = Founding::new(site, self.control_plane, &earlier)?;
        site.state
            .add_recipients(request.recipients, &site.manifest)?;
        let control_plane = async {
            let cluster = founding.deliver(&earlier, request.options).await?;
            let is_due = operator.installed(&cluster).await? == Installed::Outdated;
            if is_due {
                step("define the kinds", operator.prepare(&cluster, &site.state)).await?;
            }
            step("apply the manifest", cluster.apply_manifest(&site.manifest)).await?;
            step("hand over the keys", founding.hand_over(&cluster)).await?;
            if is_due {
                step("install the operator", operator.install(&cluster)).await?;
            }
            Result::<_>::Ok(cluster)
        };
        let workers = async {
            checked.prepare(&preflight.installations).await;
            Ok(())
        };
        let (cluster, ()) = try_join(control_plane, workers).await?;
        drop(checked);
        self.complete(&cluster, founding.into_founders()).await
    }

    async fn update(&self, objects: Objects) -> Result<()> {
        let Self { site, request, .. } = self;
        let (access, cluster) = site.connect().await?;
        let preflight = Preflight::new(site, objects, Some(&access.ca_pem), false)?;
        let mut repairs = Repairs::find(site, &preflight, request.run).await;
        step("repair the machines", repairs.services()).await?;
        let (stored, pools) = self.stored(&cluster).await?;
        let operator = self.operator.of_running(stored.as_ref());
        let installed = operator.installed(&cluster).await?;
        let review = stored
            .as_ref()
            .map(|stored| review::review(&site.manifest, stored, &pools))
            .unwrap_or_default();
        self.try_manifest(&cluster, installed).await?;
        self.check(&preflight, &review.added).await?;
        for name in &review.removed {
            say(
                name,
                "is no longer in the manifest, so the cluster drains and removes it",
            );
        }
        let images_and_nodes = async {
            repairs.images(self.program, installed).await?;
            repairs.nodes(&cluster, stored.as_ref()).await
        };
        if request.run == Run::Dry {
            images_and_nodes.await?;
            return self.describe(&cluster, installed).await;
        } else if !review.removed.is_empty() {
            confirm_if_attended(
                &format!(
                    "Remove {} from {}?",
                    Vec::from_iter(review.removed).join(", "),
                    site.name()
                ),
                request.has_agreed,
            )?;
        }
        site.state
            .add_recipients(request.recipients, &site.manifest)?;
        step(
            "make room in etcd",
            Box::pin(full_etcd::make_room(site, &cluster)),
        )
        .await?;
        step("restore images and Nodes", images_and_nodes).await?;
        step(
            "bring the image",
            self.bring_image(installed, stored.as_ref()),
        )
        .await?;
        // First, because an earlier one would give clients a new endpoint without a proof.
        if installed == Installed::Outdated {
            step("define the kinds", operator.prepare(&cluster, &site.state)).await?;
            step("install the operator", operator.install(&cluster)).await?;
        }
        step("apply the manifest", cluster.apply_manifest(&site.manifest)).await?;
        self.complete(&cluster, BTreeSet::new()).await?;
        if installed != Installed::Kept
            && self.operator.installed(&cluster).await? == Installed::Outdated
        {
            self.operator.save_values(&site.state)?;
            step("move the operator", self.operator.install(&cluster)).await?;
        }
        Ok(())
    }

    async fn complete(&self, cluster: &Cluster<'_>, founders: BTreeSet<String>) -> Result<()> {
        let (site, name) = (self.site, self.site.name());
        let save = async |client| site.state.refresh(&client, name, site.namespace()).await;
        step("save the keys", cluster.wait(name, save)).await?;
        step(
            "set up the other machines",
            completion::complete(site, cluster, founders, self.request.options),
        )
        .await?;
        // The copy has the members that have just joined, too.
        cluster.wait(name, save).await?;
        if let (Some(stored), pools) = self.stored(cluster).await? {
            pools
                .iter()
                .filter_map(|pool| protection::advice(&stored, pool))
                .for_each(|advice| say("warning", &advice));
        }
        Ok(())
    }

    /// The ControlPlane as the cluster has it, and all of its pools.
    async fn stored(
        &self,
        cluster: &Cluster<'_>,
    ) -> Result<(Option<crd::ControlPlane>, Vec<NodePool>)> {
        let (name, namespace) = (self.site.name(), self.site.namespace());
        let read = async |client: Client| {
            let Some(object) = Api::namespaced(client.clone(), namespace)
                .get_opt(name)
                .await?
            else {
                return Ok((None, Vec::new()));
            };
            let mut pools = Api::<NodePool>::namespaced(client, namespace)
                .list(&ListParams::default())
                .await?
                .items;
            pools.retain(|pool| pool.spec.control_plane_ref.name == name);
            Ok((Some(object), pools))
        };
        Ok(cluster.wait(name, read).await?)
    }

    /// Has the API server judge the objects. Definitions that are about to be replaced may lack fields of this build.
    async fn try_manifest(&self, cluster: &Cluster<'_>, installed: Installed) -> Result<()> {
        let manifest = &self.site.manifest;
        let own = apply::own(manifest)
            .into_iter()
            .filter(|_| installed != Installed::Outdated || self.request.run == Run::Dry);
        for object in apply::contents(manifest).into_iter().chain(own) {
            let effect = cluster
                .wait(self.site.name(), async |client| {
                    object.apply(client, Run::Dry).await
                })
                .await;
            match (
                effect.map_err(|why| format!("nothing was changed: {why}"))?,
                self.request.run,
            ) {
                (Effect::Creates, Run::Dry) => say(&object.title, "would be created"),
                (Effect::Changes, Run::Dry) => say(
                    &object.title,
                    "would be applied; seedbed plan -f FILE shows what follows from that",
                ),
                _ => {}
            }
        }
        Ok(())
    }

    /// Checks the machines with these names, which the cluster has yet to hear of.
    async fn check(&self, preflight: &Preflight, added: &BTreeSet<String>) -> Result<()> {
        let site = self.site;
        if added.is_empty() {
            return Ok(());
        }
        let targets = preflight
            .targets
            .iter()
            .filter(|target| added.contains(&target.host.name));
        let mut targets: Vec<Target> = targets.cloned().collect();
        self.require_servers(|host| added.contains(&host.name))
            .await?;
        site.keep_reachable(&mut targets, |target| &target.host)
            .await;
        let checked = Delivery::check(&site.ssh, &targets, self.request.options).await?;
        if self.request.run == Run::Dry {
            checked.describe();
        }
        Ok(())
    }

    /// The rest of what a real run would do.
    async fn describe(&self, cluster: &Cluster<'_>, installed: Installed) -> Result<()> {
        let site = self.site;
        if installed == Installed::Outdated {
            say(
                RELEASE,
                &format!("{} would be installed", self.program.image),
            );
        }
        let awaited = async |client| completion::awaited(&client, site, &BTreeSet::new()).await;
        let mut targets = cluster.wait(site.name(), awaited).await?;
        site.keep_reachable(&mut targets, |target| &target.host)
            .await;
        Delivery::check(&site.ssh, &targets, self.request.options)
            .await?
            .describe();
        Ok(())
    }

    /// Fails if SSH does not reach a server that `is_needed`.
    async fn require_servers(&self, is_needed: impl Fn(&Host) -> bool) -> Result<()> {
        let (site, needs) = (self.site, Needs::default());
        site.ssh.connect_all(site.servers().iter()).await;
        let away = site
            .servers()
            .iter()
            .filter(|host| site.is_away(host) && is_needed(host));
        Ok(deliver::ask(&site.ssh, away.map(|host| (host, &needs)))
            .await
            .map(drop)?)
    }

    /// Brings it to all machines that answer. One may have been off when the cluster got this build.
    async fn bring_image(
        &self,
        installed: Installed,
        stored: Option<&crd::ControlPlane>,
    ) -> Result<()> {
        let (site, mut hosts) = (self.site, self.site.hosts_with_agents());
        match installed {
            Installed::Kept => return Ok(()),
            Installed::Same => hosts.retain(|host| site.ssh.connected(&host.destination).is_some()),
            Installed::Outdated => {
                // The new operator may be scheduled on any server that runs.
                self.require_servers(|host| stored.is_none_or(|it| !site.is_dead(host, it)))
                    .await?;
                site.keep_reachable(&mut hosts, |host| host).await;
            }
        }
        Ok(deliver::bring_image(&site.ssh, &hosts, self.program).await?)
    }
}

/// Whether the cluster has yet to get its keys from here. New keys are only made if no machine runs a cluster.
async fn is_new(site: &Site) -> Result<bool> {
    if site.state.is_founding() {
        return Ok(true);
    } else if site.state.kubeconfig().is_some() || site.state.file(KEYS).exists() {
        return Ok(false);
    }
    let needs = Needs::default();
    let answers = deliver::ask(&site.ssh, site.servers().iter().map(|host| (host, &needs))).await?;
    Ok(!answers.iter().any(|(_, facts)| facts.is("agent")))
}

/// Resolves the objects, whose agents get this `image`. Refuses what could not manage itself.
fn resolve(manifest: &Manifest, image: &str) -> Result<Objects> {
    apply::check(manifest)?;
    let object = &manifest.control_planes[0];
    let mut with_image = manifest.clone();
    with_image.give_agents(image);
    let objects = objects::resolve(&with_image)?;
    let resolved = &objects.control_planes[0];
    let strategy = object
        .spec
        .rollout
        .as_ref()
        .and_then(|rollout| rollout.strategy);
    let wrong = if resolved.agent.is_none() {
        "spec.agent.enabled is not set, so the cluster could not change its own machines; set it"
    } else if !is_script(object.spec.machine_config.as_ref()) {
        "spec.machineConfig.format is not Script, which machines need that run already; set it"
    } else if resolved.ca_keys_on_nodes == CaKeyPlacement::None {
        "spec.certificates.caKeysOnNodes is None, but a cluster that manages itself has its keys in its own etcd; remove it"
    } else if object.spec.replicas == 1 && strategy == Some(RolloutStrategy::Reprovision) {
        "spec.rollout.strategy is Reprovision, which would take the only machine from under the operator; choose InPlace"
    } else {
        for (name, content) in manifest.addons() {
            addon::objects(&content).map_err(|error| format!("spec.addons[{name}] {error}"))?;
        }
        return Ok(objects);
    };
    Err(wrong.into())
}
