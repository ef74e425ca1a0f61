//! What an agent does for a restore. A task has ended by the next request.

use std::sync::Arc;

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use bytes::Bytes;
use seedbed::domain::{ClusterId, MemberId};
use seedbed::machine::member::MemberFault;
use seedbed::machine::restore::{RestoreOrder, RestoreReport, RestoreTask, Staging};

use crate::api::{Response, respond};
use crate::machine::Machine;
use crate::own_seed;
use crate::world::World;

#[derive(Clone, Default)]
pub struct Restore {
    report: RestoreReport,
    pub staged: Option<Staging>,
    /// The snapshot that it was sent.
    received: Bytes,
}

pub fn report(machine: &Machine) -> Response {
    let report = RestoreReport {
        member: machine.servers.member.as_ref().map(|own| own.name.clone()),
        ..machine.agent.as_ref().unwrap().restore.report.clone()
    };
    respond(200, serde_json::to_string(&report).unwrap())
}

/// A snapshot fits into one piece.
pub fn receive(world: &mut World, name: &str, body: &Bytes) -> Response {
    let agent = world.machines.get_mut(name).unwrap().agent.as_mut();
    agent.unwrap().restore.received = body.clone();
    respond(204, "")
}

pub fn take(world: &mut World, name: &str, body: &[u8]) -> Response {
    let order: RestoreOrder = serde_json::from_slice(body).unwrap();
    let machine = world.machines.get_mut(name).unwrap();
    assert_eq!(order.member, machine.servers.member.as_ref().unwrap().name);
    let etcd = world
        .etcds
        .get_mut(machine.founding.as_ref().unwrap())
        .unwrap();
    let agent = machine.agent.as_mut().unwrap();
    let own = &mut agent.restore;
    if own.report.restore != order.restore {
        (own.report, own.staged) = Default::default();
        own.report.restore = order.restore;
    }
    let mut data = machine.old_data.clone();
    let revision = data.as_ref().map_or(etcd.revision, |it| it.revision);
    let mut result = Ok(Some(revision));
    let done = match &order.task {
        RestoreTask::Inspect if machine.etcd_fault == Some(MemberFault::Damaged) => {
            result = Err("etcd does not start on a copy of its data".to_owned());
            "finds its data damaged"
        }
        RestoreTask::Inspect | RestoreTask::Stage(_)
            if agent.disk_pressure || machine.etcd_fault == Some(MemberFault::DiskFull) =>
        {
            result = Err("/var/lib/etcd needs 101 MiB of free space; free some".to_owned());
            "has no room"
        }
        RestoreTask::Inspect => "checks its etcd data",
        RestoreTask::Stage(staging) => {
            own.staged = Some(staging.clone());
            "stages the data of the new cluster"
        }
        RestoreTask::Stop => {
            // Its guard keeps etcd from starting.
            (machine.data_of, machine.keeps_data_of) = (None, Some(order.member));
            "stops etcd, and moves its data aside"
        }
        RestoreTask::Discard => "deletes its old etcd data",
        RestoreTask::Start => {
            machine.etcd_fault = None;
            let staged = own.staged.as_ref().expect("only staged data starts");
            let id = |bytes: &[u8]| {
                let hash = digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes);
                u64::from_be_bytes(hash.as_ref()[..8].try_into().unwrap())
            };
            let member = id(format!("{}{}", staged.peer_url, staged.token).as_bytes());
            if staged.is_sent {
                data = Some(Arc::clone(
                    &world.snapshots[own_seed::index_of(&own.received)],
                ));
            }
            let revision = data.as_ref().map_or(revision, |it| it.revision);
            etcd.revision = revision + staged.bump(revision);
            etcd.found_anew(
                ClusterId(id(&member.to_be_bytes())),
                MemberId(member),
                &order.member,
                &staged.peer_url,
            );
            (machine.data_of, machine.keeps_data_of) = (Some(order.member), None);
            "moves its data aside, and starts the new cluster"
        }
    };
    own.report.ended(&order.task, result);
    if let (RestoreTask::Start, Some(data)) = (order.task, data) {
        world.go_back_to(&data);
    }
    world.log.say(format!("{name} {done}"));
    respond(204, "")
}
