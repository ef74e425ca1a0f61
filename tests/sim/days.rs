//! Ordinary days of `init`'s cluster. `tests/golden/days` has what `seedbed status` says on each of them.

use regex::Regex;
use seedbed::machine::MachinePod;
use serde_json::Value;

use crate::golden::check_text;
use crate::incident::Incident::{self, *};
use crate::own_seed::LOCK_OUT;
use crate::user::{Answers, UP, User, assert_says, with_cluster, with_user};

/// What happens, and the reason of the one finding.
pub type Day = (&'static [Incident], &'static str);

pub const MACHINES: &[Day] = &[
    (&[PowerCut(2)], "MachineDown"),
    (&[PowerCut(4)], "MachineDown"),
    (&[StoppedKubelet(4)], "KubeletDown"),
    (&[HungAgent(1)], "AgentDown"),
    (&[DeletedNode(3)], "NodeMissing"),
    (&[DeletedNode(4)], "NodeMissing"),
    (&[NoForwarding(4)], "PodsCutOff"),
    (&[FullDisk(1)], "DiskFull"),
    (&[DamagedDatabase(2)], "MemberDamaged"),
    (&[HungAgent(3), DamagedDatabase(3)], "AgentDown"),
];
pub const CLUSTER: &[Day] = &[
    (&[DeletedOperator], "OperatorDown"),
    (&[DeadWebhook], "WebhookDown"),
    (&[FullOfHistory], "DatabaseFull"),
    (&[DeadEndpoint], "EndpointDown"),
    (&[CrashingScheduler], "ControllerDown"),
];

/// A text as it reads in the user's folder, with the kubeconfig exported.
pub fn as_typed(user: &User, text: &str) -> String {
    let flags = [
        "--state prod.seedbed",
        "--identity identity.txt",
        "--kubeconfig seed.kubeconfig",
        "--kubeconfig prod.seedbed/kubeconfig",
    ];
    let text = text.replace(&user.file("").display().to_string(), "");
    let age = Regex::new("[0-9]+ s ago").unwrap();
    let text = age.replace_all(&text, "some seconds ago");
    let text = Regex::new("2027-[-0-9T:]+Z")
        .unwrap()
        .replace_all(&text, "TIME")
        .into_owned();
    flags
        .iter()
        .fold(text, |text, flag| text.replace(&format!(" {flag}"), ""))
}

/// The verdict and the findings of a `status` command.
async fn told(user: &mut User, command: &str) -> String {
    let text = user.succeeds(command).await;
    let is_tree =
        |line: &&str| line.starts_with("ControlPlane ") || line.starts_with("The operator's last");
    text.split_inclusive('\n')
        .take_while(|line| !is_tree(line))
        .collect()
}

/// What a command has said on its last run, without passing progress. Its standard output comes last.
fn said_by(user: &User, command: &str) -> String {
    let said = user.said();
    let (_, rest) = said.rsplit_once(&format!("user: {command}")).unwrap();
    let lines = rest.split_inclusive('\n').skip(1);
    let own =
        lines.filter(|line| !line.starts_with("cluster: ") && !line.starts_with("progress: "));
    own.map(|line| {
        line.trim_start_matches("output: ")
            .trim_start_matches("question: ")
    })
    .collect()
}

/// Each incident comes after the repair of the one before.
fn check_incidents(name: &str, incidents: &[Day]) {
    with_cluster(async |user| {
        let mut transcript = String::new();
        // Until the pod check runs.
        user.waits(120).await;
        for (incidents, reason) in incidents {
            incidents.iter().for_each(|it| it.strike(&mut user.world()));
            user.waits(1).await;
            // Only the operator looks at the scheduler and at pods.
            if ["ControllerDown", "PodsCutOff"].contains(reason) {
                user.waits(30).await;
            } else {
                user.looks_critically().await;
            }
            // Before the operator brings a server's Node back.
            user.waits(if *reason == "NodeMissing" { 1 } else { 70 })
                .await;
            let findings = &user.looks().await["findings"];
            assert!(
                findings[0]["reason"] == *reason && findings[1].is_null(),
                "{incidents:?}: {findings:#}"
            );
            transcript += &format!("# {incidents:?}\n{}", told(user, "status").await);
            user.follows_advice().await;
        }
        check_text(&format!("days/{name}"), &as_typed(user, &transcript));
    });
}

#[test]
fn a_broken_machine_is_one_finding() {
    check_incidents("machines", MACHINES);
}

#[test]
fn what_stops_the_operator_is_named_in_its_place() {
    check_incidents("cluster", CLUSTER);
}

/// As after the removal of a machine. Its peers go on calling its probe, which is still Ready.
#[test]
fn the_pod_check_blames_no_node_that_is_gone() {
    with_cluster(async |user| {
        // Until the pod check runs.
        user.waits(120).await;
        for incident in [DeletedNode(4), PowerCut(4)] {
            incident.strike(&mut user.world());
        }
        for _ in 0..120 {
            user.waits(1).await;
            assert_eq!(user.status("ControlPlane", "/nodeFaults"), Value::Null);
        }
    });
}

/// Kubernetes takes most of a minute to notice, and calls to its probe fail meanwhile.
#[test]
fn the_pod_check_blames_no_node_for_a_dead_machine() {
    with_cluster(async |user| {
        // Until the pod check runs.
        user.waits(120).await;
        PowerCut(4).strike(&mut user.world());
        for _ in 0..120 {
            user.waits(1).await;
            assert_eq!(user.status("ControlPlane", "/nodeFaults"), Value::Null);
        }
    });
}

#[test]
fn the_advice_leads_from_a_lost_quorum_to_a_restore() {
    with_cluster(async |user| {
        for incident in [PowerCut(1), PowerCut(2)] {
            incident.strike(&mut user.world());
        }
        let mut transcript = told(user, "status").await;
        transcript += &told(user, "status -f FILE --state STATE").await;
        user.succeeds("restore -f FILE --state STATE").await;
        transcript += &said_by(user, "restore");
        check_text("days/restore", &as_typed(user, &transcript));
        user.follows_advice().await;
    });
}

#[test]
fn a_restore_ends_beside_a_sick_worker_and_names_it() {
    with_cluster(async |user| {
        StoppedKubelet(4).strike(&mut user.world());
        user.waits(120).await;
        LostQuorum(1).strike(&mut user.world());
        user.succeeds("restore -f FILE --state STATE").await;
        assert_says(&said_by(user, "restore"), &["Not back yet", "cp-4"]);
        assert!(!user.servers.has_restore_lock());
        user.follows_advice().await;
    });
}

#[test]
fn the_last_good_file_brings_back_an_operator_that_a_change_has_stopped() {
    with_cluster(async |user| {
        let good = user.sets(&format!(
            "apiServer: {{extraArgs: [{{name: api-audiences, value: {LOCK_OUT}}}]}}"
        ));
        user.interrupts(UP, "apply the manifest").await;
        user.waits(300).await;
        assert_eq!(user.finds().await, ["OperatorDown"]);
        user.save(&good);
        user.follows_advice().await;
        assert_says(&user.said(), &["this command does its work"]);
        assert!(!user.world().locks_out_operator() && !user.world().has_stand_in);
    });
}

#[test]
fn up_asks_before_it_restarts_an_only_server() {
    with_user(async |user| {
        let manifest = user.succeeds("init 198.18.0.11 --recipient KEY").await;
        user.save(&manifest);
        user.succeeds(&format!("{UP} --recipient KEY")).await;
        let has = |user: &User, flag: &str| {
            let manifest = user.world().machines["cp-1"]
                .disk
                .read(&MachinePod::ApiServer.manifest());
            String::from_utf8(manifest.unwrap()).unwrap().contains(flag)
        };
        user.adds_an_argument();
        for answers in [Answers::No, Answers::Nobody] {
            let (has_worked, output) = user.tries(UP, answers).await;
            assert!(!has_worked && !has(user, "event-ttl"), "{output}");
            assert_says(&output, &["add --yes"]);
        }
        let (has_worked, output) = user.tries(UP, Answers::Yes).await;
        assert!(has_worked && has(user, "event-ttl=2h"), "{output}");
        user.edit("value: 2h", "value: 3h");
        let (has_worked, output) = user.tries(&format!("{UP} --yes"), Answers::Nobody).await;
        assert!(has_worked && has(user, "event-ttl=3h"), "{output}");
    });
}

#[test]
fn a_member_is_not_replaced_while_its_peers_disagree() {
    with_cluster(async |user| {
        let members = |user: &User| {
            Vec::from_iter(user.world().etcd().members.iter().map(|member| member.id))
        };
        let before = members(user);
        user.world().etcd().diverged = Some(before[0]);
        DamagedDatabase(2).strike(&mut user.world());
        user.waits(600).await;
        assert_eq!(members(user), before);
        user.world().etcd().diverged = None;
        user.follows_advice().await;
        assert_ne!(members(user), before);
    });
}

#[test]
fn an_interrupted_restore_is_to_be_continued() {
    with_cluster(async |user| {
        for incident in [PowerCut(1), PowerCut(2)] {
            incident.strike(&mut user.world());
        }
        user.interrupts("restore -f FILE --state STATE", "tidy the new cluster")
            .await;
        let said = told(user, "status -f FILE --state STATE").await;
        assert_says(&said, &["a restore has not finished", "Continue it:"]);
    });
}

/// Runs a command, and waits until the cluster is healthy. Returns the findings that were seen meanwhile.
async fn findings_during(user: &mut User, line: &str) -> Vec<Value> {
    user.watched = Some(Vec::new());
    user.world().warnings.clear();
    user.succeeds(line).await;
    user.waits(180).await;
    let seen = user.watched.take().unwrap();
    assert_eq!(user.looks().await["health"], "Healthy", "{}", user.said());
    let mut findings = Vec::from_iter(
        seen.iter()
            .flat_map(|it| it["findings"].as_array().unwrap().clone()),
    );
    findings.dedup();
    findings
}

fn alarms(findings: &[Value]) -> Vec<&Value> {
    Vec::from_iter(findings.iter().filter(|it| it["severity"] != "Progressing"))
}

#[test]
fn a_rollout_raises_no_alarm() {
    with_cluster(async |user| {
        user.adds_an_argument();
        let findings = findings_during(user, UP).await;
        assert!(alarms(&findings).is_empty(), "{findings:#?}");
        assert_eq!(user.world().warnings, [""; 0]);
        // A simulated restart takes no time, so the first one is over before the next look.
        for count in 2..=3 {
            let is_it = |it: &Value| {
                let machine = it["machine"].as_str().unwrap_or_default();
                it["message"] == format!("restarting the API server on {machine} ({count} of 3)")
            };
            assert!(findings.iter().any(is_it), "{count}: {findings:#?}");
        }
    });
}

#[test]
fn a_rotation_raises_no_alarm() {
    with_cluster(async |user| {
        let findings =
            findings_during(user, "rotate -f FILE --state STATE --key ClusterCA --yes").await;
        // The command answers both of these within seconds.
        let mut alarms = alarms(&findings);
        alarms.retain(|it| it["reason"] != "AwaitingApproval" && it["reason"] != "KeysNotSaved");
        assert!(alarms.is_empty(), "{alarms:#?}");
        assert!(findings.iter().any(|it| it["reason"] == "Rotating"));
        let random = Regex::new("prod: its keys are encrypted .*\n|Backup .*\n").unwrap();
        let said = as_typed(user, &said_by(user, "rotate"));
        check_text("days/rotation", &random.replace_all(&said, ""));
    });
}

#[test]
fn a_server_that_stays_erased_for_long_still_has_to_be_set_up() {
    with_cluster(async |user| {
        user.succeeds("reset cp-2 --return").await;
        user.waits(900).await;
        let finding = &user.looks().await["findings"][0];
        assert!(
            finding["reason"] == "AwaitingMachines" && finding["machine"] == "cp-2",
            "{finding}"
        );
        user.follows_advice().await;
    });
}

#[test]
fn status_says_whether_a_backup_is_off_the_machines() {
    with_cluster(async |user| {
        const STATUS: &str = "status -f FILE --state STATE";
        assert_says(
            &user.succeeds(STATUS).await,
            &["no backup is off the machines"],
        );
        user.succeeds("backup now --output OFFSITE").await;
        user.waits(10).await;
        assert_says(
            &user.succeeds(STATUS).await,
            &["the newest backup off the machines"],
        );
    });
}

#[test]
fn a_dry_run_changes_nothing() {
    with_cluster(async |user| {
        StoppedKubelet(4).strike(&mut user.world());
        user.adds_an_argument();
        let before = user.status("ControlPlane", "/observedGeneration");
        user.succeeds(&format!("{UP} --check")).await;
        user.waits(10).await;
        assert!(
            user.said()
                .contains("cp-4: would be repaired by starting kubelet"),
            "{}",
            user.said()
        );
        assert!(user.world().machines["cp-4"].is_kubelet_stopped);
        assert_eq!(user.status("ControlPlane", "/observedGeneration"), before);
    });
}
