//! From servers with SSH to a cluster that runs Seedbed and manages itself.
//!
//! No temporary cluster is needed. `founding` renders the machines from keys in a folder, as `seedbed render` does, and hands these
//! to the operator as the copy from which it takes back a running cluster. `preflight` checks machines before that, and
//! `attempt` lets a founding that has failed start over. `repairs` mends what the operator of a running cluster cannot, and
//! `stand_in` does its work while it cannot run. `restart` asks before an only server restarts.

mod addons;
mod attempt;
mod founding;
mod inputs;
mod preflight;
mod repairs;
mod restart;
mod stand_in;

use std::cell::Cell;
use std::collections::BTreeSet;

use futures::future::try_join;
use kube::api::ListParams;
use kube::{Api, Client};
use seedbed_core::builtin;
use seedbed_core::crd::{self, BuiltinName, NodePool, RolloutStrategy};
use seedbed_core::domain::{CaKeyPlacement, ControlPlane};
use seedbed_core::machine_config::script::Needs;
use seedbed_core::resolve::control_plane::endpoint::Endpoints;
use seedbed_core::resolve::control_plane::futile;
use seedbed_core::workload::addon;
use seedbed_diagnosis::{Shell, is_script, unprotected};

use self::attempt::Attempt;
use self::founding::Founding;
use self::preflight::Preflight;
use self::repairs::Repairs;
use super::access::Access;
use super::apply;
use super::cluster::Cluster;
use super::identity::Recipient;
use super::manifest::Manifest;
use super::objects::{self, Objects};
use super::operator::{self, Installed, Operator, RELEASE};
use super::review::{Change, Review};
use super::seed::Run;
use super::site::Site;
use super::state::KEYS;
use super::steps::{self, Step};
use super::{Result, told};
use super::{completion, full_etcd, rotate, warnings};
use crate::deliver::{self, Answers, Delivery, Host, Options, Program, Target};

pub(crate) struct Request<'a> {
    pub recipients: &'a [Recipient],
    pub options: &'a Options,
    pub run: Run,
    pub has_agreed: bool,
    /// Gets the review before anybody is asked.
    pub show: &'a dyn Fn(&str) -> Result<()>,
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
    inputs::check(site, &objects)?;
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
        site.state.note_first_day()?;
        site.state.note_flags(&site.flags)?;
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
        let Self { site, request, .. } = self;
        self.refuse_futile(None, Installed::Outdated)?;
        let admin = site.state.kubeconfig();
        let preflight = Preflight::new(
            site,
            objects,
            admin.as_ref().map(|admin| &*admin.ca_pem),
            true,
        )?;
        addons::check_kernels(site, request.options, |_| true).await?;
        // The founders are checked again with their scripts, and may be erased before.
        let options = Options {
            again: true,
            ..request.options.clone()
        };
        let mut checked = Delivery::check(&site.ssh, &preflight.targets, &options).await?;
        let answers = match (&admin, request.run) {
            (None, Run::Real) => checked.take_answers(site.servers()),
            _ => Answers::new(),
        };
        let preview = async {
            checked.describe();
            site.context.say(
                site.name(),
                &format!("would be founded, and get {}", self.program.image),
            );
            Ok(())
        };
        let workers = checked.prepare(&preflight.installations);
        self.run(vec![
            Step::new(
                "found the cluster",
                self.set_up(admin.as_ref(), answers, workers),
            )
            .preview(preview),
        ])
        .await
    }

    async fn run(&self, steps: Vec<Step<'_>>) -> Result<()> {
        steps::run(&self.site.context, self.request.run, steps).await
    }

    /// Sets up the founders, and prepares the `workers` meanwhile. `admin` is that of an earlier attempt.
    async fn set_up(
        &self,
        admin: Option<&Access>,
        answers: Answers,
        workers: impl Future<Output = ()>,
    ) -> Result<()> {
        let Self {
            site,
            request,
            operator,
            ..
        } = self;
        let earlier = match admin {
            Some(admin) => {
                Attempt::find(site, attempt::identity(self.control_plane, admin)).await?
            }
            None => Attempt::default(),
        };
        let founding = Founding::new(site, self.control_plane, &earlier)?;
        site.state
            .add_recipients(&site.context, request.recipients, &site.manifest)?;
        let control_plane = async {
            let cluster = founding.deliver(&earlier, answers, request.options).await?;
            let is_due = operator.installed(&cluster).await? == Installed::Outdated;
            self.run(vec![
                Step::new("define the kinds", operator.prepare(&cluster, &site.state))
                    .only_if(is_due),
                Step::new("apply the manifest", site.apply(&cluster, &site.manifest)),
                Step::new("hand over the keys", founding.hand_over(&cluster)),
                Step::new("install the operator", operator.install(&cluster)).only_if(is_due),
            ])
            .await?;
            Result::<_>::Ok(cluster)
        };
        let workers = async {
            workers.await;
            Ok(())
        };
        let (cluster, ()) = try_join(control_plane, workers).await?;
        self.run(self.last_steps(&cluster, founding.into_founders()))
            .await
    }

    async fn update(&self, objects: Objects) -> Result<()> {
        let site = self.site;
        let (access, cluster) = &site.connect().await?;
        let preflight = Preflight::new(site, objects, Some(&access.ca_pem), false)?;
        let mut repairs = Repairs::find(site, &preflight).await?;
        // The review needs the API, so what may have stopped that cannot wait for it.
        if cluster.ready().await.is_err() && self.request.run == Run::Real {
            site.context
                .step("repair the machines", repairs.services())
                .await?;
        }
        let (stored, pools) = self.stored(cluster).await?;
        let stored = stored.as_ref();
        repairs.spare_cordoned(stored, &pools);
        repairs.preview_services();
        let operator = self.operator.of_running(stored);
        let installed = operator.installed(cluster).await?;
        let review = self.review(cluster, &preflight, stored, installed).await?;
        if self.request.run == Run::Real {
            site.context
                .step("get approval", async { self.approve(&review, stored) })
                .await?;
            site.context
                .step("repair the machines", repairs.services())
                .await?;
        }
        let is_outdated = installed == Installed::Outdated;
        let restore = async |run| {
            repairs.images(self.program, installed, run).await?;
            repairs.nodes(cluster, stored, run).await
        };
        let is_late = Cell::new(false);
        let install = async {
            // An earlier operator would give clients a new endpoint without a proof.
            if stored
                .is_some_and(|it| Endpoints::of(it).wanted != Endpoints::of(site.object()).wanted)
            {
                return operator.install(cluster).await;
            }
            is_late.set(!operator.try_install(cluster).await?);
            Ok(())
        };
        let steps = vec![
            Step::new("make room in etcd", full_etcd::make_room(site, cluster)),
            Step::new("restore images and Nodes", restore(Run::Real)).preview(restore(Run::Dry)),
            Step::new("bring the image", self.bring_image(installed, stored)),
            Step::new("define the kinds", operator.prepare(cluster, &site.state))
                .only_if(is_outdated),
            Step::new("install the operator", install).only_if(is_outdated),
            Step::new("apply the manifest", site.apply(cluster, &site.manifest))
                .preview(self.describe(cluster, installed)),
        ];
        self.run(steps).await?;
        Box::pin(self.finish(cluster, access, installed, is_late.get())).await
    }

    /// Sees the applied manifest through. The operator `is_late` if its new pods have not started.
    async fn finish(
        &self,
        cluster: &Cluster<'_>,
        access: &Access,
        installed: Installed,
        is_late: bool,
    ) -> Result<()> {
        let last_steps = self.run(self.last_steps(cluster, BTreeSet::new()));
        let last_steps =
            restart::approving(self.site, cluster, self.request.has_agreed, last_steps);
        let (done, has_stood_in) = stand_in::beside(self.site, cluster, access, last_steps).await;
        done?;
        let hand_back = async {
            operator::restart(cluster).await?;
            completion::complete(self.site, cluster, BTreeSet::new(), self.request.options).await
        };
        self.run(vec![
            Step::new("start the operator again", hand_back).only_if(has_stood_in || is_late),
            Step::new("move the operator", self.move_operator(cluster))
                .only_if(installed != Installed::Kept),
        ])
        .await
    }

    /// Shows what the manifest changes, and checks it with its new machines.
    async fn review(
        &self,
        cluster: &Cluster<'_>,
        preflight: &Preflight,
        stored: Option<&crd::ControlPlane>,
        installed: Installed,
    ) -> Result<Review> {
        let (site, run) = (self.site, self.request.run);
        let change = match stored {
            Some(_) => site.change(cluster, &site.manifest).await?,
            None => Change::offline(Manifest::default(), &site.manifest),
        };
        self.refuse_futile(Some(&change.old), installed)?;
        let review = site.review(&change);
        let check = async || {
            (self.request.show)(&match (run, review.is_empty()) {
                (Run::Dry, true) => "The manifest changes nothing in the cluster.\n".to_owned(),
                _ => review.to_string(),
            })?;
            if let Some(why) = &review.held {
                return Err(format!("nothing was changed: {why}").into());
            }
            self.try_manifest(cluster, installed, run).await?;
            let added = &review.machines.added;
            let has_policies =
                |it: &crd::ControlPlane| builtin::has(&it.spec, BuiltinName::NetworkPolicies);
            let had_policies = stored.is_some_and(has_policies);
            let is_new = |host: &Host| !had_policies || added.contains(&host.name);
            addons::check_kernels(site, self.request.options, is_new).await?;
            self.check(preflight, added, run).await
        };
        self.run(vec![
            Step::new("check the manifest", check()).preview(check()),
        ])
        .await?;
        Ok(review)
    }

    /// Refuses settings that cannot work, and only warns of those that the `old` objects have, too.
    fn refuse_futile(&self, old: Option<&Manifest>, installed: Installed) -> Result<()> {
        // The image of another installation is its operator's to judge.
        let image = (installed != Installed::Kept).then_some(&*self.program.image);
        let find = |manifest: &Manifest| {
            let mut manifest = manifest.clone();
            manifest.give_agents(&self.program.image);
            let objects = objects::resolve(&manifest);
            objects
                .map(|objects| warnings::futile(&manifest, &objects, image))
                .unwrap_or_default()
        };
        let found = find(&self.site.manifest);
        if let Some(problem) =
            futile::introduces(found.clone(), || old.map(find).unwrap_or_default()).first()
        {
            return Err(format!("nothing was changed: {problem}").into());
        }
        for problem in found {
            self.site.context.say("warning", &problem.to_string());
        }
        Ok(())
    }

    /// Asks if the review has marks, and then notes who may open the keys.
    fn approve(&self, review: &Review, stored: Option<&crd::ControlPlane>) -> Result<()> {
        let Self { site, request, .. } = self;
        let is_asked = site.context.reporter.is_attended() && !request.has_agreed;
        if !review.machines.replaced.is_empty() && !is_asked {
            return Err(format!(
                "nothing was changed: the manifest keeps none of the servers of {}, so it may be another cluster's. To move the cluster, \
                 replace its servers in two steps, or run this in a terminal without --yes",
                site.name()
            ).into());
        }
        if let Some(question) = review.question(site.name()) {
            site.context
                .confirm_in_terminal(&question, request.has_agreed)?;
        }
        site.state
            .add_recipients(&site.context, request.recipients, &site.manifest)?;
        let Some(stored) = stored else { return Ok(()) };
        site.state.leave_recipients_to(stored)?;
        if stored.status.as_ref().and_then(rotate::under_way).is_some() {
            site.state.show_recipients(&site.context, site.object())?;
        }
        Ok(())
    }

    /// Gives the operator the endpoint and the replicas that fit the cluster as it is now.
    async fn move_operator(&self, cluster: &Cluster<'_>) -> Result<()> {
        // Git ignores them, so a colleague's directory gets them only here.
        self.operator.save_values(&self.site.state)?;
        if self.operator.installed(cluster).await? == Installed::Outdated {
            self.operator.install(cluster).await?;
        }
        Ok(())
    }

    fn last_steps<'s>(
        &'s self,
        cluster: &'s Cluster<'s>,
        founders: BTreeSet<String>,
    ) -> Vec<Step<'s>> {
        let site = self.site;
        let check_protection = async move {
            if let (Some(stored), pools) = self.stored(cluster).await? {
                let shell = Shell::of(&stored, &site.flags);
                for finding in pools
                    .iter()
                    .filter_map(|pool| unprotected(&stored, pool, &shell))
                {
                    site.context.say("warning", &finding.in_one_line());
                }
            }
            Result::<_>::Ok(())
        };
        vec![
            Step::new("save the keys", site.save(cluster)),
            Step::new(
                "wait until the cluster is ready",
                completion::complete(site, cluster, founders, self.request.options),
            ),
            Step::new("save the list of members", site.save(cluster)),
            Step::new("check the protection", check_protection),
            Step::new("check the addons", addons::report(site, cluster)),
        ]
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
    async fn try_manifest(
        &self,
        cluster: &Cluster<'_>,
        installed: Installed,
        run: Run,
    ) -> Result<()> {
        let manifest = &self.site.manifest;
        let own = apply::own(manifest)
            .into_iter()
            .filter(|_| installed != Installed::Outdated || run == Run::Dry);
        for object in apply::contents(manifest).into_iter().chain(own) {
            let tried = async |client| object.apply(client, Run::Dry).await;
            let tried = cluster.wait(self.site.name(), tried).await;
            tried.map_err(|why| format!("nothing was changed: {why}"))?;
        }
        Ok(())
    }

    /// Checks the machines with these names, which the cluster has yet to hear of.
    async fn check(&self, preflight: &Preflight, added: &BTreeSet<String>, run: Run) -> Result<()> {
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
        if run == Run::Dry {
            checked.describe();
        }
        Ok(())
    }

    /// The rest of what a real run would do.
    async fn describe(&self, cluster: &Cluster<'_>, installed: Installed) -> Result<()> {
        let site = self.site;
        if installed == Installed::Outdated {
            self.site.context.say(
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
    Ok(!answers.iter().any(|(_, facts)| facts.has_agent))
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
        manifest.check_builtins()?;
        for (name, content) in manifest.addons() {
            addon::objects(&content).map_err(|error| format!("spec.addons[{name}] {error}"))?;
        }
        // Only age finds a typing error, with which no backup could be taken.
        if let Some(backup) = &object.spec.backup
            && !backup.recipients.is_empty()
        {
            seedbed_clients::backup::seal(&[], &backup.recipients)
                .map_err(|error| format!("spec.backup.{error}"))?;
        }
        return Ok(objects);
    };
    Err(wrong.into())
}
