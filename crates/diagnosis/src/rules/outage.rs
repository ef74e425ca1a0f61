//! Why a cluster that manages itself has no API.

use seedbed_core::workload::Readiness;

use super::faults::of_symptoms;
use super::finding::{Cause, Finding};
use super::shell::Shell;
use crate::joined;
use crate::probes::Symptom;
use crate::probes::{Outage, Restore, Server};

/// By what its machines say over SSH. `None`: etcd has a quorum, and the API answers.
pub fn of_outage(outage: &Outage, shell: &Shell<'_>) -> Option<Finding> {
    let any = |is_it: fn(Server) -> bool| outage.servers.iter().any(|it| is_it(it.1));
    let symptoms = of_symptoms(&outage.symptoms)
        .into_iter()
        .flat_map(|mut it| [Some(it.message), it.evidence.pop()])
        .flatten();
    Some(if let Some(restore) = &outage.restore {
        of_restore(restore, shell)
    } else if any(|it| it == Server::Foreign) && !any(|it| matches!(it, Server::Own { .. })) {
        Finding::new(Cause::Foreign, "the machines run a cluster with other keys")
            .advise("give the state directory of this cluster as --state", None)
    } else if !any(|it| it != Server::Unreachable) {
        Finding::new(
            Cause::Unreachable,
            "no machine of the control plane answers over SSH",
        )
        .advise(
            "turn them on. If they are lost, list new servers in the manifest and restore, \
             with --backup if you have a downloaded one",
            shell.restore(),
        )
    } else if !outage.expired_on.is_empty() {
        let names = outage.expired_on.join(", ");
        Finding::new(
            Cause::Expired,
            format!("certificates have expired on {names}"),
        )
        .advise("renew them, which keeps etcd's data", shell.restore())
    } else if outage.has_quorum && outage.has_api {
        // For some seconds after etcd has lost its quorum, an API server repeats the result of its last check.
        return None;
    } else if outage.has_quorum {
        Finding::new(
            Cause::NoApi,
            "etcd has a quorum, but no API server is ready",
        )
        .because(symptoms)
        .advise(
            "a restore would not help. Repair the API server, or its machine",
            shell.up(),
        )
    } else if outage.runs_enough_members {
        Finding::new(
            Cause::NoContact,
            "enough members of etcd run, but they have no quorum",
        )
        .because(symptoms)
        .advise(
            "let them reach each other at port 2380. A restore is only for members that are gone",
            None,
        )
    } else {
        of_lost_members(outage, shell)
    })
}

/// Too few members run.
fn of_lost_members(outage: &Outage, shell: &Shell<'_>) -> Finding {
    const IDLE: Server = Server::Own {
        has_data: true,
        runs_kubelet: false,
    };
    let named = |is_it: &dyn Fn(&str, Server) -> bool| {
        let chosen = outage.servers.iter().filter(|it| is_it(&it.0, it.1));
        joined(chosen.map(|it| &*it.0))
    };
    let is_reached = |name: &str| {
        let mut symptoms = outage.symptoms.iter();
        symptoms.any(|(_, it)| matches!(it, Symptom::Reaches(other) if other == name))
    };
    let away = named(&|_, server| server == Server::Unreachable)
        .map(|names| format!("SSH does not reach {names}"));
    let lost = |cause| Finding::new(cause, "etcd has lost its quorum").because(&away);
    if let Some(names) = named(&|name, server| server == Server::Unreachable && is_reached(name)) {
        // A restore beside them would split the cluster.
        lost(Cause::StillOn)
            .because([format!("the other machines still reach {names}")])
            .advise(
                format!("turn off {names}, or repair SSH. Then restore"),
                shell.restore(),
            )
    } else if let Some(names) = named(&|_, server| server == IDLE) {
        lost(Cause::LostQuorum)
            .because([format!("the kubelet is stopped on {names}")])
            .advise("start it, which may bring the quorum back", shell.up())
    } else if named(&|_, it| matches!(it, Server::Own { has_data: true, .. })).is_some() {
        lost(Cause::LostQuorum).advise(
            "bring the lost machines back with their disks, or go on without them",
            shell.restore(),
        )
    } else {
        Finding::new(Cause::NoSurvivor, "no machine that answers has etcd's data")
            .because(&away)
            .advise(
                "bring one back with its disk, or go back to a backup",
                shell.restore(),
            )
    }
}

pub fn of_restore(restore: &Restore, shell: &Shell<'_>) -> Finding {
    let new = |message| Finding::new(Cause::Restoring, message);
    match restore {
        Restore::Running => new("a restore is running").advise("wait for it", None),
        Restore::Interrupted => {
            new("a restore has not finished").advise("continue it", shell.restore())
        }
        Restore::Other(whose) => new("somebody else is restoring the cluster")
            .because([whose])
            .advise("wait for that restore", None),
    }
}

/// By the `answers` of its API servers alone, none of which is ready.
pub fn of_api_servers(answers: &[(String, Readiness)], shell: &Shell<'_>) -> Finding {
    let lacks_etcd =
        |it: &Readiness| matches!(it, Readiness::NotReady(check) if check.contains("[-]etcd"));
    let evidence = answers.iter().map(|(name, answer)| match answer {
        _ if lacks_etcd(answer) => format!("the API server on {name} cannot use etcd"),
        Readiness::NotReady(why) | Readiness::Unreachable(why) => format!("{name}: {why}"),
        Readiness::Ready | Readiness::OtherCluster => {
            format!("{name} has other keys than this kubeconfig")
        }
    });
    let finding = match answers.iter().any(|(_, it)| lacks_etcd(it)) {
        true => Finding::new(Cause::LostQuorum, "etcd has lost its quorum"),
        false => Finding::new(Cause::NoApi, "no API server is ready"),
    };
    finding
        .because(evidence)
        .advise("ask the machines over SSH", shell.status_over_ssh())
}
