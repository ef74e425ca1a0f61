//! A machine that leaves its cluster. It stops between two requests.

use seedbed_core::machine::leave::{LeaveOrder, LeaveReport, LeaveState, LeaveStep};

use crate::api::{Response, respond};
use crate::world::World;

pub fn report(world: &mut World, name: &str) -> Response {
    let machine = world.machines.get_mut(name).unwrap();
    let agent = machine.agent.as_mut().unwrap();
    let report = LeaveReport {
        machine: agent.settings.machine.clone(),
        member: machine
            .servers
            .member
            .as_ref()
            .map(|member| member.name.clone()),
        state: agent.leave,
    };
    if agent.leave == LeaveState::Stopping {
        agent.leave = LeaveState::Stopped;
        machine.is_api_server_down = true;
        machine.is_etcd_stopped = true;
    }
    respond(200, serde_json::to_string(&report).unwrap())
}

pub fn take(world: &mut World, name: &str, body: &[u8]) -> Response {
    let order: LeaveOrder = serde_json::from_slice(body).unwrap();
    let machine = world.machines.get_mut(name).unwrap();
    let agent = machine.agent.as_mut().unwrap();
    match (order.step, agent.leave) {
        _ if order.machine != agent.settings.machine => return respond(409, "another machine"),
        (LeaveStep::Stop { at_once }, LeaveState::Running) => {
            agent.leave = LeaveState::Stopping;
            machine.is_kubelet_stopped = true;
            let how = if at_once { " at once" } else { "" };
            world.log.say(format!("stops {name}{how}"));
        }
        (LeaveStep::Stop { .. }, _) => {}
        (LeaveStep::Erase { etcd_data }, LeaveState::Stopped) => {
            world.machines.remove(name);
            let what = if etcd_data.is_some() {
                " with etcd's data"
            } else {
                ""
            };
            world.log.say(format!("erases {name}{what}"));
        }
        (LeaveStep::Erase { .. }, _) => return respond(409, "the machine has not stopped"),
    }
    respond(204, "")
}
