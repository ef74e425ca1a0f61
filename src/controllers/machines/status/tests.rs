use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use seedbed_core::conditions::{State, UP_TO_DATE};
use seedbed_core::domain::Machine;
use seedbed_core::domain::Profile;
use seedbed_core::machine::{DeviationKind, KubeletChange, LackingFile, RestartProgress};
use seedbed_core::pki::fixture;

use super::*;

/// A machine on which somebody has edited a file, if any.
fn reported(machine: &Machine, edited: Option<(&str, Impact)>) -> Accounts {
    let deviation = |(path, impact)| Deviation::changed(path, impact, true);
    let account = Account {
        release: "0.1.0".to_owned(),
        deviations: edited.into_iter().map(deviation).collect(),
        ..Account::default()
    };
    [(machine.name.clone(), Ok(account))].into()
}

/// The condition `UpToDate` after this.
fn condition(set: impl FnOnce(&mut Conditions)) -> Condition {
    let mut conditions = Conditions::unknown(&[UP_TO_DATE]);
    set(&mut conditions);
    let said = conditions.merged(&[], None, Timestamp::UNIX_EPOCH);
    said.into_iter().next().unwrap()
}

/// Alerts go by it.
#[test]
fn what_a_person_has_to_put_right_is_the_reason() {
    let backup = "/etc/kubernetes/manifests/etcd.yaml.bak";
    let account = Account {
        deviations: vec![Deviation {
            kind: DeviationKind::Foreign,
            ..Deviation::changed(backup, Impact::StaticPod, true)
        }],
        restarting: vec![LackingFile::old("/etc/kubernetes/manifests/etcd.yaml")],
        last_restart: Some(RestartProgress {
            name: "a change".to_owned(),
            step: None,
            failed: Some("it is late".to_owned()),
        }),
        rollback_failed: true,
        cgroup_v1: true,
        disk_pressure: true,
        ..Account::default()
    };
    let [from, to] = ["v1.34.4", "v1.37.1"].map(|version| version.parse().unwrap());
    let change = KubeletChange {
        from,
        to,
        is_installed: false,
    };
    let unfit = account.unfit_for(&change).unwrap();
    let agents: Accounts = [(fixture::machine(1).name, Ok(account))].into();
    let older = Cause::from("cp-1 runs an older machine config".to_owned());
    for (lacking, reason) in [
        (vec![older.clone()], Reason::Outdated),
        (reverted(&agents), Reason::RollbackFailed),
        (edited(&agents), Reason::UnexpectedManifest),
        (without_room(&agents), Reason::DiskPressure),
        (vec![unfit], Reason::MachineUnfit),
    ] {
        let said = condition(|conditions| conditions.set_up_to_date(&lacking));
        assert_eq!(said.reason, reason.as_str(), "{lacking:?}");
    }
    let answers = MachineAnswers {
        agents,
        ..MachineAnswers::default()
    };
    let said = condition(|conditions| up_to_date(conditions, [older].into_iter(), &answers));
    assert_eq!(said.reason, "RollbackFailed", "{}", said.message);
}

/// It would refuse certificates of the next five minutes, or of the last hours.
#[test]
fn a_clock_that_is_minutes_wrong_is_noticed_before_a_certificate_is_refused() {
    let now = Timestamp::UNIX_EPOCH;
    let differs = |seconds: Option<i64>| {
        let clock = seconds.map(|seconds| Timestamp::from_second(seconds).unwrap());
        let report = MachineReport {
            clock,
            ..MachineReport::default()
        };
        has_other_time(&report, now)
    };
    let found = [None, Some(-301), Some(-300), Some(300), Some(301)].map(differs);
    assert_eq!(found, [false, true, false, false, true]);
}

/// Otherwise, people would learn it from a certificate that the machine refuses.
#[test]
fn a_machine_with_a_wrong_clock_is_named() {
    let machine = fixture::machine(1);
    let account = Account {
        has_other_time: true,
        ..Account::default()
    };
    let answers = MachineAnswers::of_agent(&machine.name, Ok(account));
    let said = condition(|conditions| up_to_date(conditions, std::iter::empty(), &answers));
    assert_eq!(said.status, "False");
    let expected = "the clocks of cp-1 and of the operator differ by more than 5 minutes: ";
    assert!(said.message.starts_with(expected), "{}", said.message);
}

/// Users' files may have longer paths than a status allows.
#[test]
fn a_long_path_fits_into_the_status() {
    let machine = fixture::machine(1);
    let path = format!("/etc/kubernetes/{}", "x".repeat(1_000));
    let agents = reported(&machine, Some((&path, Impact::Machine)));
    let drift = drift(&machine.name, &agents);
    assert_eq!(drift[0].chars().count(), Bound::RowMessage.limit());
}

/// The renewed one waits for a restart, which somebody may have to approve.
#[test]
fn a_certificate_that_a_pod_has_read_is_told_with_those_that_are_served() {
    let machine = fixture::machine(1);
    let [served, read] = [2, 1].map(|second| Timestamp::from_second(second).unwrap());
    let account = Account {
        expires: Some(read),
        ..Account::default()
    };
    let answers = MachineAnswers {
        served: [(machine.name.clone(), served)].into(),
        ..MachineAnswers::of_agent(&machine.name, Ok(account))
    };
    let told: Vec<(String, Timestamp)> = in_use(&answers).collect();
    let expected = [
        ("what cp-1 serves".to_owned(), served),
        ("what static pods on cp-1 have read".to_owned(), read),
    ];
    assert_eq!(told, expected);
}

/// In the other profiles, kubelets sign their own certificates and let them expire.
#[test]
fn the_certificate_of_a_kubelet_counts_if_api_servers_verify_it() {
    let at = Timestamp::UNIX_EPOCH;
    let served = [(TlsServer::Kubelet, at), (TlsServer::Scheduler, at)].into();
    let answers = MachineAnswers {
        certificates: [(fixture::machine(1).name, served)].into(),
        ..MachineAnswers::default()
    };
    let expected = [("what the kubelet on cp-1 serves".to_owned(), at)];
    let mut spec = fixture::control_plane(1);
    assert_eq!(of_kubelets(&answers, &spec), []);
    spec.profile = Profile::Hardened;
    assert_eq!(of_kubelets(&answers, &spec), expected);
    spec.leaf_validity = Duration::from_mins(30);
    assert_eq!(of_kubelets(&answers, &spec), []);
}

/// A rollout waits for API servers and etcd members that serve an old certificate, but not for kubelets.
#[test]
fn a_row_has_every_certificate_and_the_first_one_that_is_waited_for() {
    let machine = fixture::machine(1);
    let at = |second| Timestamp::from_second(second).unwrap();
    let shown = [
        (TlsServer::ApiServer, at(300)),
        (TlsServer::EtcdPeer, at(200)),
        (TlsServer::Kubelet, at(100)),
    ];
    let mut answers = MachineAnswers::default();
    answers.take_in([(machine.name.clone(), shown.into())].into());
    let row = with_answers(
        MachineStatus::default(),
        &machine.name,
        &answers,
        &[],
        at(0),
    );
    assert_eq!(row.certificates_expire, Some(at(200).to_string()));
    let row = row.served_certificates;
    let told = shown.map(|(server, _)| (server, told(&row, server).unwrap()));
    assert_eq!((row.len(), told), (3, shown));
}

#[test]
fn a_silent_agent_is_told_with_when_it_was_last_seen() {
    let machine = fixture::machine(1);
    let answers = reported(&machine, None);
    let silent = Err("nothing listens".to_owned());
    let silent: Accounts = [(machine.name.clone(), silent)].into();
    let told = |agents: &Accounts, before: Option<&AgentStatus>, at: &str| {
        agent(&machine.name, agents, before, at.parse().unwrap())
    };
    let status = told(&answers, None, "2027-01-01T00:00:00Z").unwrap();
    let later = told(&answers, Some(&status), "2027-01-01T00:00:30Z");
    assert_eq!(later.as_ref(), Some(&status), "a settled status");
    let lost = told(&silent, Some(&status), "2027-01-01T00:01:00.5Z").unwrap();
    let seen = lost.last_seen.as_deref();
    assert_eq!(seen, Some("2027-01-01T00:01:00Z"));
    let later = told(&silent, Some(&lost), "2027-01-01T00:05:00Z");
    assert_eq!(later, Some(lost));
    // The agent has never answered.
    assert_eq!(told(&silent, None, "2027-01-01T00:05:00Z"), None);

    for (agents, state) in [(&answers, State::True), (&silent, State::False)] {
        let mut conditions = Conditions::unknown(&[AGENTS_CONNECTED]);
        agents_connected(&mut conditions, agents);
        assert_eq!(conditions.state(AGENTS_CONNECTED), Some(state));
    }
}

#[test]
fn an_agent_more_than_one_minor_release_away_is_named() {
    for (release, operator, is_named) in [
        ("0.3.9", "0.3.0", false),
        ("0.2.0", "0.3.5", false),
        ("0.4.0-rc.1", "0.3.0", false),
        ("0.1.9", "0.3.0", true),
        ("0.10.0", "0.8.0", true),
        ("0.9.0", "1.0.2", false),
        ("0.9.0", "1.1.0", true),
        ("", "0.3.0", false),
    ] {
        let account = Account {
            release: release.to_owned(),
            ..Account::default()
        };
        let agents: Accounts = [("cp-1".parse().unwrap(), Ok(account))].into();
        let causes = skewed(&agents, operator);
        assert_eq!(causes.len(), usize::from(is_named), "{release} {operator}");
        assert!(causes.iter().all(|cause| cause.message.contains(release)));
    }
}
