//! Does one piece of work over SSH, and reports on the object.

mod reports;

use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use seedbed_core::machine_config::Contents;
use seedbed_core::machine_config::script::{self, Needs};
use seedbed_core::objects::delivery::State;
use seedbed_core::objects::names::{ANNOTATION_DELIVER_AGAIN, ANNOTATION_IGNORE_PREFLIGHT};
use seedbed_diagnosis::probes::Probes;
use seedbed_diagnosis::{Flags, Shell, of_probes};

use self::reports::Reports;
use super::Watcher;
use super::due::{Group, Task, Work};
use super::schedule::Outcome;
use crate::context::{Context, Reporter};
use crate::deliver::repair::{Repair, examine};
use crate::deliver::unattended::{Failures, Requests};
use crate::deliver::{Delivery, Network, Ssh, Target, trouble};
use crate::ops::compare::stored;
use crate::ops::{Result, machines, network, objects, told};

pub(super) struct Job<'a> {
    watcher: &'a Watcher<'a>,
    work: &'a Work,
    group: &'a Group,
    ssh: Ssh,
    network: Rc<Network>,
    secrets: Api<Secret>,
    reports: Reports<'a>,
}

impl<'a> Job<'a> {
    pub(super) async fn run(watcher: &'a Watcher<'a>, work: &'a Work) -> Outcome {
        let group = &*work.group;
        let log = Log {
            reporter: Arc::clone(&watcher.context.reporter),
            object: group.inventory.title.clone(),
        };
        let context = Context {
            reporter: Arc::new(log),
            ..watcher.context.clone()
        };
        let done = async {
            let job = Self {
                watcher,
                work,
                group,
                ssh: (watcher.open_ssh)(&context)?,
                network: network::of(&group.objects, None),
                secrets: Api::namespaced(watcher.client.clone(), &watcher.namespace),
                reports: Reports::new(watcher, work),
            };
            let failures = match work.task {
                Task::SetUp | Task::Visit => Box::pin(job.deliver()).await?,
                Task::Repair => Box::pin(job.repair()).await?,
                Task::Admit | Task::CheckSpare => Box::pin(job.check_spare()).await?,
            };
            job.reports.failures(&context, &failures).await?;
            Result::<_>::Ok(failures.is_empty())
        };
        let has_succeeded = done.await.unwrap_or_else(|error| {
            context.say(&work.machines.join(", "), &told(&*error));
            false
        });
        if has_succeeded {
            Outcome::Succeeded
        } else {
            Outcome::Failed
        }
    }

    fn requests(&self) -> Requests<'_> {
        let annotations = self.group.metadata.annotations.as_ref();
        let annotation = |key| {
            annotations
                .and_then(|all| all.get(key))
                .map_or("", String::as_str)
        };
        Requests {
            ignored_checks: annotation(ANNOTATION_IGNORE_PREFLIGHT),
            repeated_scripts: annotation(ANNOTATION_DELIVER_AGAIN),
        }
    }

    fn completed(&self, mut target: Target) -> Target {
        target.network = Rc::clone(&self.network);
        target.offer(&self.watcher.program);
        target
    }

    /// The machines with their scripts.
    async fn targets(&self) -> Result<Vec<Target>> {
        let (inventory, mut targets) = (&self.group.inventory, Vec::new());
        for name in &self.work.machines {
            let target = inventory
                .target(&self.secrets, inventory.host(name)?)
                .await?;
            targets.push(self.completed(target.ok_or("it has no machine config")?));
        }
        Ok(targets)
    }

    /// Gives the machines what they lack: everything, their agent, the image, or a Node.
    async fn deliver(&self) -> Result<Failures> {
        let targets = self.targets().await?;
        let delivery = match Delivery::check_unattended(&self.ssh, &targets, &self.requests()).await
        {
            Ok(delivery) => delivery,
            Err(failures) => return Ok(failures),
        };
        let (is_due, lacks_module) = (
            self.work.task == Task::SetUp,
            delivery.lacks_policy_module(),
        );
        if delivery.has_work() {
            self.reports.beginning().await?;
            let failures = delivery.run_unattended().await;
            if !failures.is_empty() {
                return Ok(failures);
            }
            self.reports.all(is_due.then_some(State::SettingUp)).await?;
        } else if is_due {
            return self.trouble(&targets).await;
        }
        if !is_due {
            self.reports
                .all(lacks_module.then_some(State::LacksPolicyModule))
                .await?;
        }
        Ok(Failures::new())
    }

    /// Why machines that are set up do not come up. Without an API, only they can say that.
    async fn trouble(&self, targets: &[Target]) -> Result<Failures> {
        let hosts = Vec::from_iter(targets.iter().map(|target| target.host.clone()));
        let probes = Probes {
            // Leaves out the logs of pods, which a status must not show.
            symptoms: trouble::symptoms(&self.ssh, &hosts, &[], true).await,
            ..Probes::default()
        };
        let findings = of_probes(&probes, &Shell::without_api(&Flags::default()));
        let failures = findings.into_iter().filter_map(|finding| {
            let lines = [finding.message]
                .into_iter()
                .chain(finding.evidence)
                .collect();
            Some((finding.machine?, (State::Failed, lines)))
        });
        Ok(failures.collect())
    }

    /// Makes the repairs of `seedbed up`.
    async fn repair(&self) -> Result<Failures> {
        let (targets, program) = (self.targets().await?, &*self.watcher.program);
        if let Some(mut machine) = examine(&self.ssh, &targets).await.pop() {
            let name = machine.host().name.clone();
            let failed =
                |state, why: String| Ok(Failures::from([(name.clone(), (state, vec![why]))]));
            if let Some(why) = machine.masked() {
                return failed(State::Masked, why);
            }
            let (repairs, mut installation) = (machine.repairs(), None);
            if repairs
                .iter()
                .any(|repair| matches!(repair, Repair::Install(_)))
            {
                installation = script::reinstallation(&self.contents(&name).await?);
            }
            self.reports.beginning().await?;
            if let Err(error) = machine.repair(&installation.unwrap_or_default()).await {
                return failed(State::Failed, told(&error));
            }
            if let Some(lost) = machine.lost_image()
                && let Err(error) = machine.replace_image(&self.ssh, lost, program).await
            {
                return failed(State::Failed, told(&error));
            }
        }
        self.deliver().await
    }

    /// Checks a machine that has no script yet.
    async fn check_spare(&self) -> Result<Failures> {
        let (inventory, name) = (&self.group.inventory, &self.work.machines[0]);
        let needs = Needs {
            identity: inventory
                .identity(&self.secrets)
                .await?
                .ok_or("the cluster has no CA")?,
            joins: true,
            ..Needs::of(&self.contents(name).await?)
        };
        let target = Target::for_checks(inventory.host(name)?.clone(), needs, &self.network);
        let targets = [self.completed(target)];
        match Delivery::check_unattended(&self.ssh, &targets, &self.requests()).await {
            Ok(checked) if self.work.task == Task::Admit && checked.is_blank() => {
                self.reports.admitted().await?
            }
            Ok(_) => self.reports.all(None).await?,
            Err(failures) => return Ok(failures),
        }
        Ok(Failures::new())
    }

    /// What a machine would get, rendered with keys that are thrown away.
    async fn contents(&self, machine: &str) -> Result<Contents> {
        let mut manifest = (*self.group.objects).clone();
        manifest.give_agents(&self.watcher.program.image);
        manifest
            .node_pools
            .retain(|pool| pool.metadata.uid == self.group.metadata.uid);
        for pool in &mut manifest.node_pools {
            pool.spec.replicas = None;
            pool.spec
                .machines
                .iter_mut()
                .for_each(|all| all.retain(|worker| worker.name == machine));
        }
        stored::add_contents(&self.watcher.client, &mut manifest).await?;
        let mut objects = objects::resolve(&manifest)?;
        for cluster in &mut objects.control_planes {
            cluster.machines.append(&mut cluster.spares);
        }
        for cluster in &mut objects.etcd_clusters {
            cluster.machines.append(&mut cluster.spares);
        }
        let mut rendered = machines::without_keys(objects)?;
        rendered.retain(|object| object.title() == self.group.inventory.title);
        let mut machines = rendered.into_iter().flat_map(|object| object.machines);
        Ok(machines
            .find(|(name, _)| name == machine)
            .ok_or("it is not in the spec")?
            .1)
    }
}

/// Names the object in each line, because the machines of many have the same names.
struct Log {
    reporter: Arc<dyn Reporter>,
    object: String,
}

impl Reporter for Log {
    fn say(&self, about: &str, text: &str) {
        self.reporter
            .say(&format!("{}, {about}", self.object), text);
    }

    fn ask(&self, _: &str) -> io::Result<String> {
        Ok(String::new())
    }

    fn is_attended(&self) -> bool {
        false
    }

    fn finished(&self, _: &str, _: Duration) -> bool {
        true
    }
}
