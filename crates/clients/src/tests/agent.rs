//! The operator's client against a real agent on the loopback address.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use http::Request;
use seedbed_agent::{Settings, serve};
use seedbed_core::crd::KeyAlgorithm;
use seedbed_core::domain::{HostPort, InitialCluster, sha256_hex};
use seedbed_core::machine::MachineReport;
use seedbed_core::manifests::machine_files;
use seedbed_core::pki::inventory::{OperatorIdentity, operator_client};
use seedbed_core::pki::issue::{issue_control_plane, issue_leaf};
use seedbed_core::pki::{Authority, Ca, fixture};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::runtime::clock::Clock;
use crate::workload::connect;

const WORD: &str = "hunter2";

#[tokio::test]
async fn the_operator_gets_a_report_without_contents() {
    let mut control_plane = fixture::with_agents(1);
    control_plane.machines[0].address = Ipv4Addr::LOCALHOST.into();
    let now = Clock::system().now();
    let (cluster, machines) = issue_control_plane(&control_plane, now).unwrap();
    let machine = &control_plane.machines[0];
    let (founding, leaves) = (InitialCluster::alone(machine), &machines[&machine.name]);
    let folder = tempfile::tempdir().unwrap();
    for file in machine_files(&control_plane, machine, &founding, &cluster, leaves).unwrap() {
        if let Some(name) = file.path.strip_prefix("/etc/seedbed/agent/") {
            fs::write(folder.path().join(name), &*file.content).unwrap();
        }
    }
    let pki = folder.path().join("pki");
    let key = pki.join("ca.key");
    fs::create_dir(&pki).unwrap();
    fs::write(&key, WORD).unwrap();

    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let listen = listener.local_addr().unwrap();
    let settings = Settings {
        machine: "cp-1".to_owned(),
        listen,
        certificates_dir: pki.to_str().unwrap().to_owned(),
        identity: folder.path().to_owned(),
        state: folder.path().join("state"),
    };
    tokio::spawn(async move { serve(listener, &settings, CancellationToken::new()).await });

    let ca = cluster.ca(Ca::Agent).and_then(Authority::pair).unwrap();
    let spec = operator_client(OperatorIdentity::Agent);
    let hour = Duration::from_secs(3600);
    let operator = issue_leaf(&spec, &ca, KeyAlgorithm::EcdsaP256, hour, now).unwrap();
    let server = HostPort {
        host: listen.ip().to_string(),
        port: listen.port(),
    };
    let fence = Arc::new(|| false);
    let client = connect(&server, &ca.certificate_pem, &operator, fence, "clusters").unwrap();
    let request = Request::get("/v1/report").body(Vec::new()).unwrap();
    let text = client.request_text(request).await.unwrap();
    assert!(!text.contains(WORD), "{text}");
    let report: MachineReport = serde_json::from_str(&text).unwrap();
    assert_eq!(report.machine, "cp-1");
    let mut files = report.files.iter();
    let reported = files.find(|file| key == Path::new(&file.path));
    assert_eq!(reported.unwrap().sha256, sha256_hex(WORD));
}
