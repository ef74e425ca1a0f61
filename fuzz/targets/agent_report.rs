//! Reports of agents, and the logs of the pod check. Whoever controls a machine controls both.

use seedbed::machine::host::{HostChange, HostReport};
use seedbed::machine::member::MemberReport;
use seedbed::machine::restore::RestoreReport;
use seedbed::machine::{Impact, MachineReport, WantedFile};
use seedbed_core::workload::pod_check::{Failures, PEERS};

pub fn run(data: &[u8]) {
    let is_plain = |text: &str| text.chars().count() < 1_024 && !text.chars().any(char::is_control);
    let _ = HostReport::from_json(&String::from_utf8_lossy(data));
    let _ = serde_json::from_slice::<MemberReport>(data);
    if let Some(failures) = Failures::from_log(&String::from_utf8_lossy(data)) {
        assert!(failures.peers.len() <= PEERS);
    }
    if let Ok(report) = RestoreReport::from_json(&String::from_utf8_lossy(data), "") {
        let unusable = report.inspected.and_then(Result::err);
        let texts = [report.member, report.failed, unusable];
        assert!(texts.iter().flatten().all(|text| is_plain(text)));
    }
    if let Err(error) = HostChange::from_json(data) {
        assert!(is_plain(&error), "{error}");
    }
    let report = match MachineReport::from_json(&String::from_utf8_lossy(data)) {
        Ok(report) => report,
        Err(error) => return assert!(is_plain(&error), "{error}"),
    };
    assert!(is_plain(&report.release));
    let file = |path: &str, impact| WantedFile {
        path: path.to_owned(),
        mode: 0o600,
        sha256: "0".repeat(64),
        impact,
    };
    let wanted = [
        file("/etc/kubernetes/admin.conf", Impact::Nothing),
        file("/etc/kubernetes/manifests/etcd.yaml", Impact::Etcd),
        file("/etc/kubernetes/pki/apiserver.crt", Impact::Reload),
    ];
    let deviations = report.deviations(&wanted);
    assert!(deviations.len() <= 2 + 16, "{deviations:?}");
    assert!(deviations.is_sorted_by(|a, b| a.path <= b.path));
    for deviation in &deviations {
        assert!(is_plain(&deviation.to_string()), "{deviation:?}");
        assert!(deviation.impact > Impact::Nothing, "{deviation:?}");
    }
    if let Some(restart) = &report.restart {
        let texts = [
            Some(&restart.name),
            restart.step.as_ref(),
            restart.failed.as_ref(),
        ];
        assert!(texts.into_iter().flatten().all(|text| is_plain(text)));
    }
    for file in report
        .lacking(&wanted)
        .into_iter()
        .chain(report.restarting(&wanted))
    {
        assert!(wanted.iter().any(|wanted| wanted.path == file.path));
        assert!(file.from.is_none_or(|hash| hash.chars().count() <= 64));
    }
}
