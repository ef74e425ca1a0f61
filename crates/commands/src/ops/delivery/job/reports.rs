//! Writes what a job has found into the annotations of its object.

use std::collections::BTreeMap;

use jiff::SignedDuration;
use kube::api::{ApiResource, DynamicObject, Patch, PatchParams};
use kube::{Api, ResourceExt};
use seedbed_core::crd::EtcdCluster;
use seedbed_core::objects::delivery::{MOST_REPORTS, PREFIX, Report, State};
use seedbed_core::objects::hold::Hold;
use serde_json::json;

use crate::context::Context;
use crate::deliver::unattended::Failures;
use crate::ops::delivery::Watcher;
use crate::ops::delivery::due::{Task, Work};
use crate::ops::{Result, reason};

/// How long a report counts. One that still holds is written again after half of this.
const LIFE: SignedDuration = SignedDuration::from_mins(20);
/// The same for what only the daily visit sees.
const LIFE_OF_VISITS: SignedDuration = SignedDuration::from_hours(36);
/// How long etcd may take a machine that it had given up. Shorter than a learner may take to start, so that it gets only one.
const ADMISSION: SignedDuration = SignedDuration::from_mins(2);

/// By the name of the machine. `None` removes its report.
type Changes<'a> = BTreeMap<&'a str, Option<(State, Vec<String>)>>;

pub(super) struct Reports<'a> {
    watcher: &'a Watcher<'a>,
    work: &'a Work,
}

impl<'a> Reports<'a> {
    pub(super) fn new(watcher: &'a Watcher<'a>, work: &'a Work) -> Self {
        Self { watcher, work }
    }

    /// Comes before a job changes a machine. Fails if the object has changed since the job was chosen, as by a pause.
    pub(super) async fn beginning(&self) -> Result<()> {
        let (inventory, chosen) = (&self.work.group.inventory, &self.work.group.metadata);
        let found = self
            .api(&inventory.resource)
            .get_metadata(&inventory.name)
            .await;
        let object = found.map_err(|error| reason(&error))?;
        let is_same =
            object.metadata.uid == chosen.uid && object.metadata.generation == chosen.generation;
        if !is_same || Hold::of_move(&object).is_some() {
            return Err("its object has changed meanwhile".into());
        }
        match self.work.task {
            Task::SetUp => self.all(Some(State::SettingUp)).await,
            _ => Ok(()),
        }
    }

    /// Gives all machines of the job the same state.
    pub(super) async fn all(&self, state: Option<State>) -> Result<()> {
        self.write(
            &self.work.group.inventory.resource,
            self.alike(state),
            self.life(),
        )
        .await
    }

    /// Has the EtcdCluster, which has the name of its ControlPlane, give the machine another member.
    pub(super) async fn admitted(&self) -> Result<()> {
        let changes = self.alike(Some(State::SettingUp));
        self.write(
            &ApiResource::erase::<EtcdCluster>(&()),
            changes.clone(),
            ADMISSION,
        )
        .await?;
        self.write(&self.work.group.inventory.resource, changes, ADMISSION)
            .await
    }

    pub(super) async fn failures(&self, context: &Context, failures: &Failures) -> Result<()> {
        let mut changes = self.alike(Some(State::Held));
        for (machine, failure) in failures {
            failure.1.iter().for_each(|line| context.say(machine, line));
            changes.insert(machine, Some(failure.clone()));
        }
        // No finding would show why a machine that serves could not be visited.
        let is_shown =
            |(state, _): &(State, _)| self.work.task != Task::Visit || *state != State::Failed;
        if !failures.values().any(is_shown) {
            return Ok(());
        }
        self.write(&self.work.group.inventory.resource, changes, self.life())
            .await
    }

    fn life(&self) -> SignedDuration {
        if self.work.task == Task::Visit {
            LIFE_OF_VISITS
        } else {
            LIFE
        }
    }

    fn alike(&self, state: Option<State>) -> Changes<'a> {
        let machines = self.work.machines.iter();
        machines
            .map(|name| (&**name, state.map(|state| (state, Vec::new()))))
            .collect()
    }

    fn api(&self, resource: &ApiResource) -> Api<DynamicObject> {
        Api::namespaced_with(
            self.watcher.client.clone(),
            &self.watcher.namespace,
            resource,
        )
    }

    /// Also removes the reports that have expired. Each write wakes the operator, so one that says nothing new is left out.
    async fn write(
        &self,
        resource: &ApiResource,
        changes: Changes<'_>,
        life: SignedDuration,
    ) -> Result<()> {
        let (api, name) = (self.api(resource), &self.work.group.inventory.name);
        let object = api
            .get_metadata(name)
            .await
            .map_err(|error| reason(&error))?;
        let now = self.watcher.context.clock.now();
        let stored = object
            .annotations()
            .iter()
            .filter(|(key, _)| key.starts_with(PREFIX));
        let (current, expired): (BTreeMap<_, _>, BTreeMap<_, _>) = stored
            .map(|(key, text)| (key.clone(), Report::read(text, now)))
            .partition(|(_, report)| report.is_some());
        let mut patch: BTreeMap<_, _> = expired.into_keys().map(|key| (key, None)).collect();
        for (machine, change) in changes {
            let key = format!("{PREFIX}{machine}");
            let old = current.get(&key).and_then(Option::as_ref);
            let new = change.map(|(state, lines)| Report {
                state,
                lines,
                until: now + life,
            });
            let is_needed = match (old, &new) {
                (Some(old), Some(new)) => {
                    old.until < now + life / 2
                        || old.text()
                            != Report {
                                until: old.until,
                                ..new.clone()
                            }
                            .text()
                }
                (None, new) => new.is_some() && current.len() < MOST_REPORTS,
                (Some(_), None) => true,
            };
            patch.extend(is_needed.then(|| (key, new.as_ref().map(Report::text))));
        }
        if !patch.is_empty() {
            let patch = Patch::Merge(json!({"metadata": {"annotations": patch}}));
            let patched = api
                .patch_metadata(name, &PatchParams::default(), &patch)
                .await;
            patched.map_err(|error| reason(&error))?;
        }
        Ok(())
    }
}
