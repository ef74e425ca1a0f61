//! Machines that are out of service: what their drains wait for, and how to declare a dead one gone.

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use seedbed_core::crd::{ControlPlane, LeavingStage as Stage, NodePool, OutOfService, TurnStatus};
use seedbed_core::objects::names::{ANNOTATION_SKIP_WAIT, TAINT_OUT_OF_SERVICE};
use seedbed_core::out_of_service::doing;
use serde_json::json;

use super::finding::{Cause, Finding};
use super::machine::Machine;
use super::shell::Shell;
use crate::{Tone, joined};

/// A wait for the turn or for storage that lasts longer needs a look.
const PATIENCE: SignedDuration = SignedDuration::from_mins(30);

/// A ControlPlane or a NodePool, with what its status says about Nodes that are out of service.
pub(super) struct Owner<'a> {
    resource: &'static str,
    name: String,
    /// How a sentence names it.
    noun: String,
    pub rows: &'a [OutOfService],
    turn: Option<&'a TurnStatus>,
    /// The names in `spec.machines`, and how many of them it needs.
    listed: Vec<&'a str>,
    needed: usize,
}

impl<'a> Owner<'a> {
    pub fn of_control_plane(object: &'a ControlPlane) -> Self {
        let status = object.status.as_ref();
        Self {
            resource: "controlplanes.seedbed.dev",
            name: object.name_any(),
            noun: "the control plane".to_owned(),
            rows: status.map_or(&[], |status| &status.out_of_service),
            turn: status.and_then(|status| status.turn.as_ref()),
            listed: object
                .spec
                .machines
                .iter()
                .map(|machine| machine.name.as_str())
                .collect(),
            needed: usize::try_from(object.spec.replicas).unwrap_or_default(),
        }
    }

    pub fn of_pool(pool: &'a NodePool) -> Self {
        let status = pool.status.as_ref();
        let listed = pool.spec.machines.iter().flatten();
        Self {
            resource: "nodepools.seedbed.dev",
            name: pool.name_any(),
            noun: format!("NodePool {}", pool.name_any()),
            rows: status.map_or(&[], |status| &status.out_of_service),
            turn: status.and_then(|status| status.turn.as_ref()),
            listed: listed.map(|worker| worker.name.as_str()).collect(),
            needed: usize::try_from(pool.spec.replicas.unwrap_or(0)).unwrap_or_default(),
        }
    }

    /// The row of a machine whose Node still exists.
    pub fn row(&self, machine: &str) -> Option<&'a OutOfService> {
        let mut rows = self.rows.iter();
        rows.find(|row| row.name == machine && !row.stage.is_over())
    }

    /// The drain that only a person can end, or else what the next Node waits for, or else the machine that is leaving.
    pub fn finding(&self, shell: &Shell<'_>, now: Timestamp) -> Option<Finding> {
        if let Some(blocked) = self.rows.iter().find(|row| row.blocked == Some(true)) {
            let advice = "let those pods move, or take back the request. To see the budgets";
            let budgets = shell.kubectl_in_workload(&["get", "poddisruptionbudgets", "-A"]);
            let finding = Finding::new(
                Cause::DrainBlocked,
                format!("the drain of {} is blocked", blocked.name),
            );
            return Some(
                finding
                    .on(&blocked.name)
                    .because(&blocked.message)
                    .advise(advice, budgets),
            );
        }
        if let Some(turn) = self.turn {
            return Some(self.of_turn(turn, shell, now));
        }
        let row = self.rows.iter().find(|row| row.stage.is_under_way())?;
        let finding = Finding::new(
            Cause::Leaving,
            format!("{} {}", row.name, doing(row.stage)?),
        );
        Some(finding.on(&row.name).because(&row.message))
    }

    fn of_turn(&self, turn: &TurnStatus, shell: &Shell<'_>, now: Timestamp) -> Finding {
        let noun = &self.noun;
        let mut finding = match &turn.holder {
            Some(holder) => {
                let (_, name) = holder.split_once('/').unwrap_or_default();
                Finding::new(
                    Cause::AwaitingTurn,
                    format!("{noun} waits for its turn to take a Node out of service"),
                )
                .advise(
                    format!("see what {holder} is doing"),
                    shell.seedbed_for("explain", &[name]),
                )
            }
            None => {
                let skip = format!("{ANNOTATION_SKIP_WAIT}={}", turn.since);
                let annotate = ["annotate", "--overwrite", self.resource, &self.name, &skip];
                Finding::new(
                    Cause::AwaitingRecovery,
                    format!("{noun} holds its next Node until rollout.waitFor is met"),
                )
                .advise(
                    "to take that Node without waiting",
                    shell.kubectl_in_namespace(&annotate),
                )
            }
        };
        if turn
            .since
            .parse()
            .is_ok_and(|since| now.duration_since(since) >= PATIENCE)
        {
            finding.severity = Tone::Warning;
        }
        finding.because([&turn.message])
    }

    /// Adds to the `finding` of a machine that may be dead which pods it holds, and the edit that declares it gone.
    pub fn with_way_out(
        &self,
        finding: Finding,
        machine: &Machine<'_>,
        shell: &Shell<'_>,
    ) -> Finding {
        let name = machine.name;
        let Some(row) = self.row(name).filter(|row| row.stage == Stage::Unreachable) else {
            return finding;
        };
        let pods = joined(row.pods.iter().map(String::as_str));
        let finding = finding.because(
            pods.map(|pods| format!("{pods} cannot move, because {name} may still be running")),
        );
        let advice = |edit: &str| {
            format!("bring back the machine or the route to it. If it is off for good, {edit}")
        };
        let place = self.listed.iter().position(|listed| *listed == name);
        match place.filter(|_| row.answered.is_none()) {
            Some(place) if self.listed.len() > self.needed => {
                let path = format!("/spec/machines/{place}");
                let patch = json!([
                    {"op": "test", "path": format!("{path}/name"), "value": name},
                    {"op": "remove", "path": path},
                ]);
                let patch = [
                    "patch",
                    self.resource,
                    &self.name,
                    "--type=json",
                    "-p",
                    &patch.to_string(),
                ];
                let command = shell
                    .up()
                    .unwrap_or_else(|| shell.kubectl_in_namespace(&patch));
                finding.advise(
                    advice("declare it gone by removing it from spec.machines"),
                    command,
                )
            }
            Some(_) => finding.advise(
                advice("declare it gone by replacing it in spec.machines"),
                shell.up(),
            ),
            None => {
                let taint = format!("{TAINT_OUT_OF_SERVICE}=nodeshutdown:NoExecute");
                let command = shell.kubectl_in_workload(&["taint", "node", name, &taint]);
                finding.advise(advice("declare it gone"), command)
            }
        }
    }
}
