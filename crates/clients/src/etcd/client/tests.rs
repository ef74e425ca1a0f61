use std::net::{SocketAddr, TcpStream as BlockingStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use etcd_client::Channel;
use http_body_util::{BodyExt as _, Full};
use rustls::HandshakeKind;
use seedbed_core::crd::KeyAlgorithm;
use seedbed_core::domain::Keyspace;
use seedbed_core::pki::issue::{issue_ca, issue_leaf};
use seedbed_core::pki::{Ca, CertSpec, KeyPair, Subject, Usage};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpSocket;
use tokio::time::Instant;
use tonic::body::Body;
use zeroize::Zeroizing;

use super::*;
use crate::fixture::{acceptor, listen};
use crate::runtime::clock::Clock;

/// A listener with a full backlog: further connections get no response, as from a machine that is switched off.
fn deaf() -> (tokio::net::TcpListener, Vec<BlockingStream>, SocketAddr) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let listener = socket.listen(0).unwrap();
    let address = listener.local_addr().unwrap();
    let wait = Duration::from_millis(200);
    let mut waiting = Vec::new();
    while let Ok(connection) = BlockingStream::connect_timeout(&address, wait) {
        waiting.push(connection);
        assert!(waiting.len() < 64, "the backlog does not fill up");
    }
    (listener, waiting, address)
}

/// Empty credentials, for tests that never use them.
fn no_credentials() -> EtcdCredentials {
    EtcdCredentials {
        ca_pem: String::new(),
        certificate_pem: String::new(),
        key_pem: Zeroizing::default(),
        namespace: String::new(),
    }
}

/// Requests a promotion or a snapshot from a member that accepts connections but never answers; for the trial of every bound.
pub async fn of_a_silent_member(has_snapshot: bool) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let member = MemberEndpoint {
        client_url: format!("http://{}", listener.local_addr().unwrap()),
    };
    let endpoint = tonic::transport::Endpoint::from_shared(member.client_url.clone());
    let channel = Channel::Tonic(endpoint.unwrap().connect_lazy());
    let clients = EtcdClients::new(no_credentials(), Arc::new(|| true));
    clients.lock().insert(member.clone(), Some(channel));
    let asked = match has_snapshot {
        true => clients.verified_snapshot(&member).await.map(drop),
        false => clients.promote(&member, MemberId(1)).await,
    };
    let error = asked.unwrap_err();
    assert!(matches!(error, EtcdError::Timeout { .. }), "{error}");
}

/// Every call of `EtcdApi` that changes something. Add new ones here.
#[tokio::test]
async fn without_the_lease_nothing_is_changed() {
    // The server accepts connections, so that only the missing lease can stop a call.
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let asked = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&asked);
    let server = tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut byte = [0];
            if let Ok(1) = stream.read(&mut byte).await {
                count.fetch_add(1, Ordering::SeqCst);
            }
        }
    });
    let key = rcgen::KeyPair::generate().unwrap();
    let parameters = rcgen::CertificateParams::new(vec!["x".to_owned()]).unwrap();
    let certificate_pem = parameters.self_signed(&key).unwrap().pem();
    let credentials = EtcdCredentials {
        ca_pem: certificate_pem.clone(),
        certificate_pem,
        key_pem: Zeroizing::new(key.serialize_pem()),
        namespace: String::new(),
    };
    let clients = EtcdClients::new(credentials, Arc::new(|| false));
    let member = MemberEndpoint {
        client_url: format!("https://{address}"),
    };
    let id = MemberId(1);
    let refused = [
        clients
            .add_learner(&member, "https://198.18.0.1:2380")
            .await,
        clients.promote(&member, id).await,
        clients.remove(&member, id).await,
        clients.move_leader(&member, id).await,
        clients.change_access(&member, &AccessCall::Enable).await,
    ];
    for error in refused.map(Result::unwrap_err) {
        assert!(matches!(error, EtcdError::NotLeading), "{error}");
        assert!(!error.may_have_happened());
    }
    assert_eq!(asked.load(Ordering::SeqCst), 0, "something was sent");
    server.abort();
}

/// A member that always has another key to delete. Counts the deletions.
fn endless_keys(deletions: &Arc<AtomicUsize>) -> Channel {
    let deletions = Arc::clone(deletions);
    let server = tower::service_fn(move |request: http::Request<Body>| {
        // Frames of gRPC: one byte, the length, and the message. An answer to `Range` has `kvs` (2) with a `key` (1).
        let mut frame = &b"\0\0\0\0\x05\x12\x03\x0a\x01k"[..];
        if request.uri().path().ends_with("/DeleteRange") {
            deletions.fetch_add(1, Ordering::SeqCst);
            frame = b"\0\0\0\0\0";
        }
        let mut trailers = http::HeaderMap::new();
        trailers.insert("grpc-status", http::HeaderValue::from_static("0"));
        let body = Full::new(bytes::Bytes::from_static(frame));
        let body = body.with_trailers(std::future::ready(Some(Ok(trailers))));
        let answer = http::Response::new(Body::new(body));
        std::future::ready(Ok::<_, tower::BoxError>(answer))
    });
    Channel::Custom(tower::util::BoxCloneSyncService::new(server))
}

/// Deleting all keys takes many calls, and another operator may lead before the last one.
#[tokio::test]
async fn keys_are_deleted_for_as_long_as_the_lease_is_held() {
    let deletions = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&deletions);
    let is_held = move || counted.load(Ordering::SeqCst) < 3;
    let clients = EtcdClients::new(no_credentials(), Arc::new(is_held));
    let member = MemberEndpoint {
        client_url: "https://198.18.0.1:2379".to_owned(),
    };
    clients
        .lock()
        .insert(member.clone(), Some(endless_keys(&deletions)));
    let call = AccessCall::DeleteKeys(Keyspace::without_prefix());
    clients.change_access(&member, &call).await.unwrap();
    assert_eq!(deletions.load(Ordering::SeqCst), 3);
}

#[tokio::test]
async fn a_closed_connection_is_freed_and_its_port_is_not_tried_again() {
    let (deletions, clients) = (
        Arc::default(),
        EtcdClients::new(no_credentials(), Arc::new(|| true)),
    );
    let member = MemberEndpoint {
        client_url: "https://127.0.0.1:1".to_owned(),
    };
    let unknown = clients.probe(&member).await;
    assert!(
        matches!(unknown, Err(EtcdError::Unreachable { .. })),
        "{unknown:?}"
    );
    clients
        .lock()
        .insert(member.clone(), Some(endless_keys(&deletions)));
    clients.close_connections();
    assert_eq!(Arc::strong_count(&deletions), 1);
    let closed = clients.probe(&member).await;
    assert!(matches!(closed, Err(EtcdError::Call { .. })), "{closed:?}");
    let failed = clients.probe(&member).await;
    assert!(
        matches!(failed, Err(EtcdError::Unreachable { .. })),
        "{failed:?}"
    );
}

#[tokio::test]
async fn only_members_of_the_ca_are_trusted_and_a_later_connection_resumes_its_session() {
    let (day, now) = (Duration::from_secs(24 * 3600), Clock::system().now());
    let [ca, other] =
        [(); 2].map(|()| issue_ca(Ca::Etcd, KeyAlgorithm::EcdsaP256, day, now).unwrap());
    let spec = CertSpec {
        signer: Ca::Etcd,
        subject: Subject {
            common_name: "operator".to_owned(),
            organization: None,
        },
        dns_names: Vec::new(),
        ip_addresses: Vec::new(),
        usages: vec![Usage::ClientAuth],
    };
    let own = issue_leaf(&spec, &ca, KeyAlgorithm::EcdsaP256, day, now).unwrap();
    let trusting = |ca: &KeyPair| {
        let credentials = EtcdCredentials {
            ca_pem: ca.certificate_pem.clone(),
            certificate_pem: own.certificate_pem.clone(),
            key_pem: own.key_pem.clone(),
            namespace: String::new(),
        };
        EtcdClients::new(credentials, Arc::new(|| false))
    };
    let (listener, at) = listen().await;
    let tls = acceptor(&ca, Vec::new(), vec![at.host.parse().unwrap()], day, now);
    let (handshakes, mut kinds) = tokio::sync::mpsc::unbounded_channel();
    let server = tokio::spawn(async move {
        while let Ok((connection, _)) = listener.accept().await {
            if let Ok(mut stream) = tls.accept(connection).await {
                handshakes
                    .send(stream.get_ref().1.handshake_kind())
                    .unwrap();
                // A reset would lose the tickets.
                drop(stream.shutdown().await);
                tokio::spawn(async move { stream.read_to_end(&mut Vec::new()).await });
            }
        }
    });
    let member = MemberEndpoint {
        client_url: format!("https://{at}"),
    };
    let refused = trusting(&other)
        .probe(&member)
        .await
        .unwrap_err()
        .to_string();
    assert!(refused.contains("invalid peer certificate"), "{refused}");
    let clients = trusting(&ca);
    for _ in 0..2 {
        clients.probe(&member).await.unwrap_err();
    }
    server.abort();
    assert_eq!(kinds.try_recv(), Ok(Some(HandshakeKind::Full)));
    assert_eq!(kinds.try_recv(), Ok(Some(HandshakeKind::Resumed)));
}

/// Time is virtual: it jumps to the next deadline when nothing else can run.
#[tokio::test(start_paused = true)]
async fn who_was_silent_is_not_waited_for_as_long() {
    let (listener, waiting, address) = deaf();
    let clients = EtcdClients::new(no_credentials(), Arc::new(|| true));
    let member = MemberEndpoint {
        client_url: format!("https://{address}"),
    };
    let check_reachable = async || {
        let began = Instant::now();
        let answer = clients.check_reachable(&member).await;
        (answer.map_err(|error| error.to_string()), began.elapsed())
    };
    let about = |took: Duration, limit: Duration| {
        assert!(
            took >= limit && took < limit + Duration::from_millis(50),
            "{took:?}"
        );
    };
    let (answer, took) = check_reachable().await;
    assert!(answer.is_err());
    about(took, CONNECT_TIMEOUT);
    let (answer, took) = check_reachable().await;
    assert!(answer.is_err());
    about(took, SILENT_TIMEOUT);

    // A refused connection shows that the machine is up, so the longer deadline applies again.
    drop((listener, waiting));
    assert!(check_reachable().await.0.is_err());
    assert!(!clients.silent.lock().unwrap().contains(&member));
}
