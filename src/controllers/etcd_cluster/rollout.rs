//! The cluster's own machines, for the driver of machines.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::BoxFuture;
use seedbed_core::crd::EtcdCluster;
use seedbed_core::domain::NodeName;
use seedbed_core::machine::{LackingFile, MachineSpec};
use seedbed_core::objects::marks::Mark;
use seedbed_core::rollout::MachineAnswers;
use seedbed_core::rollout::group::GroupMachine;

use super::machines::desired;
use super::marks;
use super::memory::{Context, InOrder};
use super::observed::Observed;
use super::plan::rollout::{Live, Published, group, policy, restarts};
use crate::error::{Error, Stop};
use crate::fair_limit::Permit;
use crate::machines::{Driver, Servers, Source};

/// Probes the machines, and changes the next one.
pub async fn roll_out(
    observed: &Observed,
    found: &InOrder,
    permit: &mut Permit,
    context: &Context<'_>,
) -> Result<Live, Error> {
    let (object, published, views) = (&*observed.cluster, &*found.published, &observed.views);
    let unprobed = MachineAnswers::default();
    let listed = group(object, published, &unprobed, views);
    // No agent is asked before the first machine has booted.
    let has_begun = listed.machines.iter().any(GroupMachine::has_joined);
    let driver = Driver {
        object,
        trust: found.trust.as_ref().filter(|_| has_begun),
        memory: &context.memory.driver,
        context,
    };
    let probed = async {
        let changing = |_: &NodeName| restarts(object);
        let mut answers = driver
            .ask_agents(&listed, &published.wanted, &changing)
            .await;
        let servers = Servers {
            etcd_ca: Some(&found.etcd_ca_pem),
            ..Servers::default()
        };
        let group = group(object, published, &answers, views);
        let served = driver.served_certificates(&group, &servers).await;
        answers.take_in(served);
        answers
    };
    let mut answers = permit.while_waiting(Box::pin(probed)).await;
    let marks = current_marks(observed, context).await?;
    let group = group(object, published, &answers, views);
    let times = (context.clock.now(), context.clock.steady());
    let policy = policy(object, published, &answers, &group, &marks, times);
    let source = Stored {
        object,
        published,
        context,
    };
    let rolled = Box::pin(driver.roll_out(&group, &answers, &policy, &source, permit)).await?;
    answers.attempts = rolled.attempts;
    Ok(Live {
        published: Arc::clone(&found.published),
        answers,
        rollout: rolled.decision.record,
        standing: rolled.standing,
    })
}

/// The marks of the machines. Read live while a machine is being changed: a request that the watch has not reported
/// yet would look as if it was withdrawn.
async fn current_marks(
    observed: &Observed,
    context: &Context<'_>,
) -> Result<BTreeMap<String, Mark>, Error> {
    let status = observed.cluster.status.as_ref();
    let changing = status.and_then(|status| status.rollout.as_ref()?.machine.as_ref());
    match changing {
        Some(_) => marks::live(&observed.cluster, context).await,
        None => Ok(observed.marks.clone()),
    }
}

/// Renders machines from the Secrets in the seed.
struct Stored<'a> {
    object: &'a EtcdCluster,
    published: &'a Published,
    context: &'a Context<'a>,
}

impl Source for Stored<'_> {
    fn render<'a>(
        &'a self,
        name: &'a NodeName,
        _: &'a [LackingFile],
    ) -> BoxFuture<'a, Result<Option<MachineSpec>, Stop<String>>> {
        Box::pin(async move {
            let cluster = &self.published.cluster;
            match cluster.machines.iter().find(|one| one.name == *name) {
                Some(machine) => Ok(desired(self.object, cluster, machine, self.context).await?),
                None => Ok(None),
            }
        })
    }
}
