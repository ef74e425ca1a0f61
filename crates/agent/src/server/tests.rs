//! An agent on the loopback address, with the files that its machine would have.

mod refusals;

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use axum::body::Body;
use axum::http::Request;
use jiff::{SignedDuration, Timestamp};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore, SupportedProtocolVersion};
use serde_json::json;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tower::ServiceExt;

use super::*;
use crate::domain::{InitialCluster, NodeName};
use crate::machine::RestartStep;
use crate::pki::inventory::{OperatorIdentity, operator_client};
use crate::pki::issue::{issue_control_plane, issue_leaf};
use crate::pki::{Authority, Ca, CertSpec, ClusterPki, KeyPair, MachinePki, fixture};
use crate::program;
use seedbed_core::crd::KeyAlgorithm;
use seedbed_core::manifests::machine_files;

const HOUR: Duration = Duration::from_secs(3600);
const WORD: &str = "hunter2";

/// A temporary folder, in memory if possible, where a sync takes no time.
pub(crate) fn fast_folder() -> TempDir {
    let memory = Path::new("/dev/shm");
    let folder = match memory.is_dir() {
        true => tempfile::tempdir_in(memory),
        false => tempfile::tempdir(),
    };
    folder.unwrap()
}

pub(crate) fn settings(folder: &TempDir, listen: SocketAddr) -> Settings {
    Settings {
        machine: "cp-1".to_owned(),
        listen,
        certificates_dir: folder.path().join("pki").to_str().unwrap().to_owned(),
        identity: folder.path().to_owned(),
        state: folder.path().join("state"),
    }
}

/// Whether an agent accepts a request of this size.
async fn is_read(bytes: usize) -> bool {
    let folder = folder();
    let settings = settings(&folder, (Ipv4Addr::LOCALHOST, 0).into());
    let request = Request::post("/v1/changes").body(Body::from(vec![b' '; bytes]));
    let answer = routes(Agent::new(&settings))
        .oneshot(request.unwrap())
        .await
        .unwrap();
    answer.status() != StatusCode::PAYLOAD_TOO_LARGE
}

#[tokio::test]
async fn the_operator_hears_of_the_end_of_a_change_while_it_waits() {
    let folder = folder();
    let settings = settings(&folder, (Ipv4Addr::LOCALHOST, 0).into());
    let write_journal = |steps: &[RestartStep]| {
        let restart = json!({"name": "plan", "files": [], "steps": steps, "failed": null});
        let journal = json!({"files": [], "change": [], "restart": restart});
        fs::create_dir_all(&settings.state).unwrap();
        let _lock = disk::lock(&settings.state).unwrap();
        fs::write(settings.state.join("journal.json"), journal.to_string()).unwrap();
    };
    let ask = async || {
        let request = Request::get("/v1/changes/end").body(Body::empty());
        let answer = routes(Agent::new(&settings)).oneshot(request.unwrap());
        answer.await.unwrap().status()
    };
    write_journal(&[RestartStep::Restart(MachinePod::ApiServer)]);
    assert_eq!(ask().await, StatusCode::CONFLICT);
    let end = async {
        sleep(Duration::from_millis(100)).await;
        write_journal(&[]);
    };
    assert_eq!(tokio::join!(ask(), end).0, StatusCode::NO_CONTENT);
}

/// Whether a machine accepts a kubelet of this size.
fn is_received(bytes: usize) -> bool {
    let mut program = io::Read::take(io::repeat(0), bytes as u64);
    program::receive(&mut program, &mut io::sink()).is_ok()
}

/// Whether the download of a kubelet may take this long.
fn is_fetched_within(milliseconds: usize) -> bool {
    let curl = program::curl("https://dl.example.net/kubelet");
    let mut arguments = curl
        .get_args()
        .skip_while(|argument| *argument != "--max-time");
    let limit = arguments.nth(1).and_then(|seconds| seconds.to_str());
    milliseconds <= limit.unwrap().parse::<usize>().unwrap() * 1000
}

#[test]
fn changes_and_kubelets_are_bounded() {
    let executor = tokio::runtime::Runtime::new().unwrap();
    Bound::ChangeBytes.assert_holds(|size| executor.block_on(is_read(size)));
    Bound::KubeletBytes.assert_holds(is_received);
    Bound::KubeletMilliseconds.assert_holds(is_fetched_within);
}

/// A machine's folder, with a key that must not leak.
fn folder() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("pki")).unwrap();
    fs::write(folder.path().join("pki/ca.key"), WORD).unwrap();
    folder
}

/// A running agent, with all certificates of its control plane.
struct Running {
    address: SocketAddr,
    cluster: ClusterPki,
    machines: BTreeMap<NodeName, MachinePki>,
    folder: TempDir,
}

impl Running {
    async fn start() -> Self {
        let mut control_plane = fixture::with_agents(2);
        control_plane.machines[0].address = Ipv4Addr::LOCALHOST.into();
        let made = Clock::system().now() - SignedDuration::from_hours(24 * 20);
        let (cluster, machines) = issue_control_plane(&control_plane, made).unwrap();
        let machine = &control_plane.machines[0];
        let founding = InitialCluster::alone(machine);
        let leaves = &machines[&machine.name];
        let files = machine_files(&control_plane, machine, &founding, &cluster, leaves).unwrap();
        let folder = folder();
        for file in files {
            if let Some(name) = file.path.strip_prefix("/etc/seedbed/agent/") {
                fs::write(folder.path().join(name), &*file.content).unwrap();
            }
        }
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        let settings = settings(&folder, address);
        tokio::spawn(async move { serve(listener, &settings, CancellationToken::new()).await });
        Self {
            address,
            cluster,
            machines,
            folder,
        }
    }

    fn ca(&self, ca: Ca) -> KeyPair {
        self.cluster.ca(ca).and_then(Authority::pair).unwrap()
    }

    /// The raw response to a raw request. Empty: there is none.
    async fn answer(
        &self,
        client: Option<&KeyPair>,
        version: &'static SupportedProtocolVersion,
        request: &str,
    ) -> String {
        let certificate = |pem: &str| CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
        let mut roots = RootCertStore::empty();
        let ca = self.ca(Ca::Agent);
        roots.add(certificate(&ca.certificate_pem)).unwrap();
        let config = ClientConfig::builder_with_protocol_versions(&[version]);
        let config = config.with_root_certificates(roots);
        let config = match client {
            None => config.with_no_client_auth(),
            Some(pair) => {
                let key = PrivateKeyDer::from_pem_slice(pair.key_pem.as_bytes()).unwrap();
                let chain = vec![certificate(&pair.certificate_pem)];
                config.with_client_auth_cert(chain, key).unwrap()
            }
        };
        let mut answer = Vec::new();
        let asked = async {
            let stream = TcpStream::connect(self.address).await?;
            let name = ServerName::from(self.address.ip());
            let connector = TlsConnector::from(Arc::new(config));
            let mut stream = connector.connect(name, stream).await?;
            stream.write_all(request.as_bytes()).await?;
            stream.flush().await?;
            stream.read_to_end(&mut answer).await
        };
        // The agent may close the connection without a response.
        let _ = asked.await;
        String::from_utf8_lossy(&answer).into_owned()
    }
}

/// The operator's client certificate from this CA.
fn client(ca: &KeyPair) -> KeyPair {
    let spec = operator_client(OperatorIdentity::Agent);
    issued(&spec, ca, Clock::system().now())
}

/// A certificate that is valid for an hour.
fn issued(spec: &CertSpec, ca: &KeyPair, at: Timestamp) -> KeyPair {
    issue_leaf(spec, ca, KeyAlgorithm::EcdsaP256, HOUR, at).unwrap()
}

/// Anybody can connect, so no connection may hold its place for long.
#[tokio::test(start_paused = true)]
async fn who_does_not_shake_hands_is_cut_off() {
    let agent = Running::start().await;
    let limit = Bound::HttpConnectionMilliseconds.time();
    // The beginning of a ClientHello.
    for part in [&b""[..], b"\x16\x03\x01"] {
        let mut stream = TcpStream::connect(agent.address).await.unwrap();
        stream.write_all(part).await.unwrap();
        let began = tokio::time::Instant::now();
        let _ = stream.read_to_end(&mut Vec::new()).await;
        assert!(began.elapsed() <= limit * 2, "{:?}", began.elapsed());
    }
}

/// While a disk hangs, the operator keeps asking.
#[tokio::test]
async fn nothing_is_done_for_who_has_gone_away() {
    let folder = folder();
    let agent = Agent::new(&settings(&folder, (Ipv4Addr::LOCALHOST, 0).into()));
    let (comes_back, hangs) = mpsc::channel::<()>();
    let busy = Arc::clone(&agent).work(move |_| {
        let _ = hangs.recv();
        Ok::<(), ChangeError>(())
    });
    let mut busy = pin!(busy);
    assert!(futures::poll!(busy.as_mut()).is_pending());
    let done = Arc::new(AtomicUsize::new(0));
    for _ in 0..20 {
        let done = Arc::clone(&done);
        let given_up = Arc::clone(&agent).work(move |_| {
            done.fetch_add(1, Ordering::SeqCst);
            Ok::<(), ChangeError>(())
        });
        let given_up = pin!(given_up);
        assert!(futures::poll!(given_up).is_pending());
    }
    drop(comes_back);
    busy.await.unwrap();
    let last = agent.work(|_| Ok::<(), ChangeError>(()));
    last.await.unwrap();
    assert_eq!(done.load(Ordering::SeqCst), 0);
}

/// The operator finds the change in the next report, waits for its end, and does not send it again.
#[tokio::test]
async fn a_change_begins_although_its_sender_has_gone_away() {
    let folder = folder();
    let settings = settings(&folder, (Ipv4Addr::LOCALHOST, 0).into());
    let agent = Agent::new(&settings);
    let slow_disk = disk::lock(&settings.state).unwrap();
    {
        let change = r#"{"machine": "cp-1", "restart": "it", "files": {}}"#;
        let sent = pin!(post_change(State(Arc::clone(&agent)), change.into()));
        assert!(futures::poll!(sent).is_pending());
    }
    drop(slow_disk);
    let begins = timeout(Duration::from_secs(10), agent.noted.notified()).await;
    assert!(begins.is_ok(), "the change does not start");
}

/// While the disk is full, the kubelet would restart again and again, and etcd with it.
#[tokio::test(start_paused = true)]
async fn a_step_that_cannot_be_noted_is_not_done_again() {
    let folder = folder();
    let settings = settings(&folder, (Ipv4Addr::LOCALHOST, 0).into());
    let path = folder.path().join("pki/ca.key");
    let file = report::file(&path).unwrap();
    let files = json!([{"old": file, "new": file}]);
    let restart = json!({"name": "it", "files": files, "steps": [{"write": [path]}]});
    let journal = json!({"files": [file], "change": [], "restart": restart});
    // A folder in this place prevents staging.
    let obstacle = settings.state.join(".seedbed-journal.json");
    fs::create_dir_all(&obstacle).unwrap();
    fs::write(settings.state.join("journal.json"), journal.to_string()).unwrap();
    let agent = Agent::new(&settings);
    let meanwhile = async {
        sleep(RETRY / 2).await;
        // If the step ran again, it would fail.
        fs::write(&path, "mine").unwrap();
        fs::remove_dir(&obstacle).unwrap();
    };
    tokio::join!(agent.restart(false), meanwhile);
    let restart = scan(&settings).unwrap().restart.unwrap();
    assert_eq!((restart.step, restart.failed), (None, None));
}

/// Whoever has the operator's certificate is root on the machine, and should leave traces there.
#[tokio::test]
async fn a_change_that_is_refused_is_in_the_log() {
    let folder = folder();
    let path = folder.path().join("log");
    let logs = Arc::new(fs::File::create(&path).unwrap());
    let logs = tracing_subscriber::fmt().with_ansi(false).with_writer(logs);
    let guard = tracing::subscriber::set_default(logs.finish());
    let agent = Agent::new(&settings(&folder, (Ipv4Addr::LOCALHOST, 0).into()));
    let change = r#"{"machine": "cp-2", "files": {}}"#;
    let refused = post_change(State(agent), change.into()).await;
    drop(guard);
    assert!(refused.is_err());
    let text = fs::read_to_string(path).unwrap();
    let is_told = text.contains("refused a change") && text.contains("this is machine cp-1");
    assert!(is_told, "{text}");
}

/// An agent that cannot serve must not look as if it did.
#[tokio::test]
async fn without_its_certificates_it_ends_and_says_why() {
    let folder = folder();
    let settings = settings(&folder, (Ipv4Addr::LOCALHOST, 0).into());
    let ended = run(&settings, CancellationToken::new()).await;
    let error = ended.unwrap_err().to_string();
    assert!(error.contains(folder.path().to_str().unwrap()), "{error}");
}
