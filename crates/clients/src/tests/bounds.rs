//! Tries every bound at its limit and one above.

mod long_lists;

use std::time::Duration;

use k8s_openapi::ByteString;
use k8s_openapi::api::certificates::v1::CertificateSigningRequest;
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{ControlPlane, PatchType, RolloutStatus};
use seedbed_core::domain::{PatchChange, json_len, weight};
use seedbed_core::machine::{KUBELET_CONFIG, MachineReport, MachineSpec, NodeFile, WantedFile};
use seedbed_core::pki;
use seedbed_core::rollout::{Attempt, Decision};
use serde_json::{Value, json};

use self::long_lists::{goes_on, labelled, lists, pods};
use crate::fixture::{is_waited_for, silent};
use crate::kube_ext::guarded::Guarded;

/// Whether the code that enforces `bound` accepts input of this size unchanged. `None`: that code is private to another crate,
/// whose own tests try the bound.
fn is_accepted(bound: Bound, size: usize) -> Option<bool> {
    Some(match bound {
        // In seedbed-core.
        Bound::MaintenanceWindows
        | Bound::MachineFilesBytes
        | Bound::ReferencedBytes
        | Bound::FreeFormDepth
        | Bound::FreeFormValues
        | Bound::PatchDocuments
        | Bound::PatchedObjectBytes
        | Bound::PatchResultsBytes
        | Bound::KubeletConfigurationBytes => return None,
        // In seedbed-agent.
        Bound::ChangeBytes
        | Bound::KubeletBytes
        | Bound::KubeletMilliseconds
        | Bound::HttpConnections
        | Bound::HttpConnectionsPerPeer => return None,
        // In seedbed-controllers.
        Bound::ReconcileMilliseconds
        | Bound::AnnouncementBytes
        | Bound::LedgerBytes
        | Bound::LabelledSecrets
        | Bound::IndexedBytes
        | Bound::PoolUserDataBytes
        | Bound::HandshakeMilliseconds
        | Bound::WorkerMessage
        | Bound::NodeAddresses
        | Bound::AdmittedNodes
        | Bound::NodesByName
        | Bound::WorkersTextBytes
        | Bound::Keyspaces => return None,
        // In seedbed-commands.
        Bound::ManifestBytes | Bound::ManifestNodes | Bound::KubeadmConfigBytes => return None,

        // Objects of the seed and what they refer to.
        Bound::ObjectBytes => {
            let head = r#"{"metadata":{"name":"x","managedFields":[{"manager":"not counted"}]},"#;
            let managed = r#"[{"manager":"not counted"}]"#.len();
            let tail = r#""spec":{"version":"v1.37.1","replicas":1,"machines":[]},"x":""}"#;
            let fill = "x".repeat(size + managed - head.len() - tail.len());
            let text = format!(
                "{head}{}",
                tail.replace(r#""x":"""#, &format!(r#""x":"{fill}""#))
            );
            let found: Guarded<ControlPlane> = serde_json::from_str(&text).unwrap();
            found.object.is_ok()
        }
        Bound::StatusBytes => crate::kube_ext::guarded::tests::status_is_read(size),
        Bound::ObjectsBytes => crate::kube_ext::guarded::tests::is_admitted(size),
        // The next page is read only after fewer Secrets than the limit.
        Bound::SecretsBytes => crate::kube_ext::bounded::tests::secrets_are_read(vec![b'x'; size]),
        Bound::SecretsValues => crate::kube_ext::bounded::tests::secrets_are_read(vec![b','; size]),
        Bound::Certificates | Bound::CertificatesBytes => {
            let year = Duration::from_secs(365 * 24 * 3600);
            let (now, algorithm) = (
                jiff::Timestamp::UNIX_EPOCH,
                seedbed_core::crd::KeyAlgorithm::EcdsaP256,
            );
            let mut ca = pki::issue::issue_ca(pki::Ca::Cluster, algorithm, year, now).unwrap();
            let pem = &mut ca.certificate_pem;
            if bound == Bound::Certificates {
                *pem = pem.repeat(size);
            } else {
                *pem += &" ".repeat(size - pem.len());
            }
            pki::state::ca("prod-ca", &pki::state::ca_data(&ca)).is_ok()
        }
        Bound::EncryptionKeys => {
            let key = |number| (format!("key{number}"), ByteString(vec![0; 32]));
            let data = (0..size).map(key).collect();
            pki::state::encryption_keys("prod-encryption", &data).is_ok()
        }

        // Machines as JSON.
        Bound::MachineSpecBytes => {
            let mut text = MachineSpec::default().to_json().to_vec();
            text.resize(size, b' ');
            MachineSpec::from_json(&text).is_ok()
        }
        Bound::MachineSpecFiles => {
            let file = |n| NodeFile::new(format!("/{n:04}"), 0o600, "");
            let machine = MachineSpec::new((0..size).map(file).collect(), [], "/pki");
            MachineSpec::from_json(&machine.to_json()).is_ok()
        }

        // Rendering and patches.
        Bound::YamlDepth => yaml(&format!("{}1{}", "[".repeat(size), "]".repeat(size))),
        Bound::YamlNodes => yaml(&format!("[{}]", vec!["1"; size - 1].join(","))),
        Bound::YamlAliases => yaml(&format!("a: &a 1\nb: [{}]", vec!["*a"; size].join(","))),
        Bound::YamlReplayedNodes => {
            // Each of the eight aliases replays every event of its list.
            let nodes = size / 8 - 2;
            let more = size % 8;
            let list = vec!["1"; nodes].join(",");
            let (aliases, single) = (["*a"; 8].join(","), vec!["*b"; more].join(","));
            yaml(&format!(
                "a: &a [{list}]\nb: &b 1\nc: [{aliases}]\nd: [{single}]"
            ))
        }
        Bound::YamlDocuments => yaml(&vec!["a: 1"; size].join("\n---\n")),
        Bound::PatchBytes => {
            let frame = json_len(&json!({"a": ["", ""]}));
            let fill = "x".repeat((size - frame) / 2);
            let rest = "x".repeat(size - frame - fill.len());
            let text = format!("a: [{fill}, {rest}]");
            PatchChange::parse(PatchType::Merge, &text).is_ok()
        }
        Bound::PatchDepth => {
            let text = format!("{{a: {}1{}}}", "[".repeat(size - 1), "]".repeat(size - 1));
            PatchChange::parse(PatchType::Merge, &text).is_ok()
        }
        Bound::PatchOperations => {
            let operation = json!({"op": "add", "path": "/a", "value": 1});
            let text = Value::from(vec![operation; size]).to_string();
            PatchChange::parse(PatchType::Json, &text).is_ok()
        }

        // Workload API servers and nodes.
        Bound::AnswerBytes => crate::kube_ext::bounded::tests::is_read(size),
        Bound::AnswersBytes | Bound::SeedAnswersBytes | Bound::HeldBytes => {
            crate::kube_ext::answer_budget::tests::are_taken(bound, size)
        }
        Bound::AnswerValues => crate::kube_ext::bounded::tests::values_are_read(size),
        Bound::ErrorAnswerBytes => crate::kube_ext::bounded::tests::error_is_read(size),
        Bound::AnswerMilliseconds => is_waited_for(size, async {
            crate::workload::lease_version(&silent(), "kube-scheduler").await
        }),
        Bound::ReadinessMilliseconds => {
            is_waited_for(size, async { crate::workload::readyz(&silent()).await })
        }
        Bound::ShownCertificateBytes => {
            let (year, made) = (
                Duration::from_secs(365 * 24 * 3600),
                jiff::Timestamp::UNIX_EPOCH,
            );
            let algorithm = seedbed_core::crd::KeyAlgorithm::EcdsaP256;
            let ca = pki::issue::issue_ca(pki::Ca::Cluster, algorithm, year, made).unwrap();
            let mut der = pki::certificates_in_der(&ca.certificate_pem)
                .unwrap()
                .remove(0);
            der.resize(size, 0);
            pki::shown_until(&der).is_some()
        }
        Bound::ObjectName => {
            let node = json!({"metadata": {"name": "x".repeat(size)}}).to_string();
            crate::kube_ext::read::object::<k8s_openapi::api::core::v1::Node>(&node).is_ok()
        }
        Bound::KubeletVersion => {
            let version = "1".repeat(size);
            let node = json!({"metadata": {"name": "w-1"},
                "status": {"nodeInfo": {"kubeletVersion": version, "architecture": "",
                    "bootID": "", "containerRuntimeVersion": "", "kernelVersion": "",
                    "kubeProxyVersion": "", "machineID": "", "operatingSystem": "",
                    "osImage": "", "systemUUID": ""}}});
            let node: k8s_openapi::api::core::v1::Node = serde_json::from_value(node).unwrap();
            crate::workload::NodeView::from(node).kubelet_version == version
        }
        Bound::UntrustedMessage => {
            let mut decision = Decision {
                record: Some(RolloutStatus::default()),
                act: None,
            };
            let why = "x".repeat(size);
            decision.note_refusal("cp-1", Some(why.clone()));
            decision.record.unwrap().message == Some(format!("cp-1: {why}"))
        }
        Bound::RowMessage => {
            let why = Some("x".repeat(size));
            Attempt::new(Duration::ZERO, why.clone()).refused == why
        }
        Bound::RequestBytes => {
            seedbed_core::tokens::request::readable(vec![b'x'; size]).len() == size
        }
        Bound::RequestTextBytes => {
            let frame = weight(&(("", "", "", "x"), "", [""; 0], [""; 0]));
            let request: CertificateSigningRequest = serde_json::from_value(json!({
                "metadata": {"name": "n".repeat(size - frame)},
                "spec": {"request": "", "signerName": "x"},
            }))
            .unwrap();
            seedbed_core::tokens::request::Request::from(request).is_concise()
        }
        Bound::ContinueTokenBytes => goes_on(size),
        Bound::UndecidedRequests => lists(size, size).0 == size,
        Bound::RequestPages => lists(size, 0).1,
        Bound::EventsOfReason => run(crate::kube_ext::events::tests::are_published(size)),
        Bound::Nodes => {
            let read = crate::workload::pages::tests::read_of(size, bound.limit());
            run(read) == (size, true)
        }
        Bound::ListBytes | Bound::KeptBytes => crate::workload::pages::tests::is_kept(size, bound),
        Bound::AwaitedObjects => long_lists::awaited(size),
        Bound::PodsOfNode => pods(size),
        Bound::LabelledInWorkload => labelled(size),

        // Agents on machines.
        Bound::ReportMilliseconds => is_waited_for(size, crate::agent::tests::of_a_silent_agent()),
        Bound::ReportedFiles => MachineReport::of_manifests(size).is_ok(),
        Bound::ForeignManifests => {
            let report = MachineReport::of_manifests(size);
            report.unwrap().deviations::<WantedFile>(&[]).len() == size
        }
        Bound::UsersDeviations => {
            let file = |n| NodeFile::new(format!("/etc/kubernetes/{n:04}"), 0o600, "");
            let users = MachineSpec::new(Vec::new(), (0..size).map(file), "/pki");
            let wanted = users.seen_files("/pki");
            MachineReport::default().deviations(&wanted).len() == size
        }
        Bound::AgentRelease => {
            let release = "x".repeat(size);
            let report = json!({"machine": "cp-1", "release": release, "files": []});
            let report = MachineReport::from_json(&report.to_string());
            report.unwrap().release == release
        }
        Bound::ReportedHash => {
            let hash = "x".repeat(size);
            let file = json!({"path": KUBELET_CONFIG, "mode": "0600", "sha256": hash});
            let report = json!({"machine": "cp-1", "release": "", "files": [file]});
            let report = MachineReport::from_json(&report.to_string());
            let file = NodeFile::new(KUBELET_CONFIG, 0o600, "");
            let wanted = MachineSpec::new(vec![file], [], "/pki").seen_files("/pki");
            report.unwrap().of_kubelet(&wanted)[0].from == Some(hash)
        }
        Bound::ManifestName => {
            let path = format!("/etc/kubernetes/manifests/{}", "x".repeat(size));
            let file = json!({"path": path, "mode": "0600", "sha256": ""});
            let report = json!({"machine": "cp-1", "release": "", "files": [file]});
            let report = MachineReport::from_json(&report.to_string());
            report.unwrap().deviations::<WantedFile>(&[]).len() == 1
        }

        // etcd members.
        Bound::MemberAnswerBytes => crate::etcd::answer_is_read(size),
        Bound::MemberAnswerMilliseconds => {
            is_waited_for(size, crate::etcd::client::tests::of_a_silent_member(false))
        }
        Bound::SnapshotMilliseconds => {
            is_waited_for(size, crate::etcd::client::tests::of_a_silent_member(true))
        }
        Bound::MemberVersion => {
            let version = "1".repeat(size);
            crate::etcd::client::version(&version) == version
        }
        Bound::MemberName => {
            let name = "x".repeat(size);
            crate::etcd::client::name(&name) == name
        }
        Bound::MemberError => {
            let error = "x".repeat(size);
            crate::etcd::client::texts(std::slice::from_ref(&error)) == [error]
        }
        Bound::MemberUrl => {
            let url = "x".repeat(size);
            crate::etcd::client::urls(std::slice::from_ref(&url)) == [url]
        }
        Bound::MemberUrls => crate::etcd::client::urls(&vec![String::new(); size]).len() == size,
        Bound::MemberErrors => {
            let errors = vec!["x".to_owned(); size];
            crate::etcd::client::texts(&errors).len() == size
        }
        Bound::ListedMembers => crate::etcd::client::is_read(size).is_ok(),

        // Stores of backups.
        Bound::StoreMilliseconds | Bound::BackupMilliseconds => {
            let endless = std::future::pending::<Result<(), _>>();
            is_waited_for(size, crate::backup::within(bound, "", endless))
        }
        Bound::StoreAnswerBytes => run(crate::backup::tests::answer_is_read(size)),
        Bound::StoredFiles => run(crate::backup::tests::files_are_listed(size)),
        Bound::BackupBytes | Bound::BackupManifestBytes => {
            crate::backup::tests::manifest_is_read(bound, size)
        }

        // The health port, files and the command line.
        Bound::HttpConnectionMilliseconds => {
            is_waited_for(size, crate::runtime::health::tests::is_cut_off(""))
        }
        Bound::HttpHeaders => answered(size, None),
        Bound::HttpHeadBytes => answered(0, Some(size)),
        Bound::ScrapesPerSecond => {
            !is_waited_for(1010, crate::runtime::health::tests::scraped(size))
        }
        Bound::CapsuleBytes => {
            let mut text = include_bytes!("../../../../fuzz/corpus/capsule/control-plane").to_vec();
            text.resize(size, b' ');
            crate::capsule::Capsule::from_bytes(&text).is_ok()
        }
    })
}

fn run<T>(work: impl Future<Output = T>) -> T {
    let mut executor = tokio::runtime::Builder::new_current_thread();
    executor.enable_all().build().unwrap().block_on(work)
}

fn answered(headers: usize, head_bytes: Option<usize>) -> bool {
    run(crate::runtime::health::tests::is_answered(
        headers, head_bytes,
    ))
}

fn yaml(text: &str) -> bool {
    serde_saphyr::from_multiple_with_options::<Value>(text, seedbed_core::yaml::bounded()).is_ok()
}

#[test]
fn every_bound_holds_at_its_edge_and_above() {
    for &bound in Bound::ALL {
        let (name, limit) = (bound.name(), bound.limit());
        assert_ne!(is_accepted(bound, limit), Some(false), "{name} at {limit}");
        let above = limit + 1;
        assert_ne!(is_accepted(bound, above), Some(true), "{name} at {above}");
    }
}
