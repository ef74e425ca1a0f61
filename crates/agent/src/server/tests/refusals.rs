//! What an agent refuses over its own port. Every new endpoint gets its refusals here.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::version::{TLS12, TLS13};
use serde_json::{Value, json};

use super::*;
use crate::domain::sha256_hex;
use crate::pki::Leaf;
use crate::pki::inventory::cluster_admin;
use crate::pki::issue::issue_ca;

const RESTARTS: &str = "is no file for such a change";
const FOREIGN: &str = "is no file of a machine config";

/// A client certificate, and the version of TLS.
type Asks = (Option<KeyPair>, &'static SupportedProtocolVersion);

/// A raw request, and a part of its response.
type Asked = (String, &'static str);

fn request(method: &str, path: &str, body: &str) -> String {
    let length = body.len();
    format!("{method} {path} HTTP/1.1\r\nHost: agent\r\nContent-Length: {length}\r\n\r\n{body}")
}

/// A CA certificate that was issued at this time for five hours.
fn certificate(made: Timestamp) -> String {
    let ca = issue_ca(Ca::Cluster, KeyAlgorithm::EcdsaP256, 5 * HOUR, made);
    ca.unwrap().certificate_pem
}

/// Clients that get no response at all.
fn strangers(agent: &Running) -> Vec<Asks> {
    let now = Clock::system().now();
    let operator = operator_client(OperatorIdentity::Agent);
    let own = agent.ca(Ca::Agent);
    let tls_13 = |pair: KeyPair| -> Asks { (Some(pair), &TLS13) };
    let other_cluster = issue_ca(Ca::Agent, KeyAlgorithm::EcdsaP256, HOUR, now).unwrap();
    let mut strangers = vec![
        (None, &TLS13),
        (Some(client(&own)), &TLS12),
        tls_13(client(&other_cluster)),
        tls_13(issued(&cluster_admin(), &agent.ca(Ca::Cluster), now)),
        // Expired, and not valid yet.
        tls_13(issued(&operator, &own, now - 10 * HOUR)),
        tls_13(issued(&operator, &own, now + 10 * HOUR)),
    ];
    let agents = agent.machines.values();
    strangers.extend(agents.map(|pairs| tls_13(pairs[&Leaf::Agent].clone())));
    let others = [Ca::Cluster, Ca::Etcd, Ca::FrontProxy];
    strangers.extend(others.map(|ca| tls_13(client(&agent.ca(ca)))));
    strangers
}

/// Requests that even the operator cannot make.
fn unknown() -> Vec<Asked> {
    let command = r#"{"command": ["id"]}"#;
    let unknown = [
        ("POST", "/v1/report", " 405 "),
        ("PUT", "/v1/report", " 405 "),
        ("PATCH", "/v1/report", " 405 "),
        ("DELETE", "/v1/report", " 405 "),
        ("GET", "/", " 404 "),
        ("GET", "/v1/report/", " 404 "),
        ("GET", "/v1/report/etc/shadow", " 404 "),
        ("GET", "/v1/report/../../etc/shadow", " 404 "),
        ("GET", "/v1/%2e%2e/etc/shadow", " 404 "),
        ("GET", "//v1/report", " 404 "),
        ("GET", "/V1/REPORT", " 404 "),
        ("POST", "/v1/exec", " 404 "),
        ("GET", "/v1/changes", " 405 "),
        ("PUT", "/v1/changes", " 405 "),
        ("POST", "/v1/changes/etc/shadow", " 404 "),
        ("GET", "/v1/metadata", " 405 "),
        ("POST", "/v1/metadata", " 400 "),
        ("GET", "/metrics", " 404 "),
        ("GET", "/debug/pprof", " 404 "),
    ];
    let unknown = unknown.map(|(method, path, status)| (request(method, path, command), status));
    let too_large = " ".repeat(Bound::ChangeBytes.limit() + 1);
    let headers = "x: 1\r\n".repeat(Bound::HttpHeaders.limit() + 1);
    let path = format!("/{}", "x".repeat(Bound::HttpHeadBytes.limit()));
    let odd = [
        (request("POST", "/v1/changes", &too_large), " 413 "),
        // The agent may close the connection before it responds.
        (format!("GET /v1/report HTTP/1.1\r\n{headers}\r\n"), ""),
        (request("GET", &path, ""), ""),
        ("GET\r\n\r\n".to_owned(), ""),
        ("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_owned(), ""),
    ];
    unknown.into_iter().chain(odd).collect()
}

/// A change of one file.
fn change(path: &str, from: &str, content: &str) -> Value {
    let content = json!({"sha256": sha256_hex(content), "base64": STANDARD.encode(content)});
    let file = json!({"from": from, "mode": "0644", "content": content});
    json!({"machine": "cp-1", "files": {path: file}})
}

/// Changes that must not be made on a machine with this certificate in its folder.
fn changes(folder: &str, present: &str) -> Vec<Asked> {
    let (path, now) = (format!("{folder}/apiserver.crt"), Clock::system().now());
    // No file has the hash `none`, so that a change that gets through by mistake replaces nothing.
    let (hash, none) = (sha256_hex(present), "0".repeat(64));
    let foreign = [
        "/etc/shadow",
        "/etc/cron.d/x",
        "/etc/kubernetes/x.conf",
        "/etc/kubernetes/manifests/x.yaml",
        "/var/lib/seedbed/agent/journal.json",
        "apiserver.crt",
        &format!("{folder}/x.crt"),
        &format!("{folder}/../tls.crt"),
        &format!("{folder}//apiserver.crt"),
    ]
    .map(|path| (change(path, &none, "mine"), FOREIGN));
    let with = |field: &str, value: Value| {
        let mut changed = change(&path, &hash, &certificate(now));
        changed[field] = value;
        changed
    };
    let with_file = |field: &str, value: &str| {
        let mut changed = change(&path, &hash, &certificate(now));
        changed["files"][&path][field] = json!(value);
        changed
    };
    let mut of_kubelet = with("kubelet", json!({"from": "v1.37.0", "to": "v1.37.1"}));
    of_kubelet["restart"] = json!("x");
    let etcd = "/etc/kubernetes/manifests/etcd.yaml";
    let key = format!("{folder}/sa.key");
    let others = [
        (with("machine", json!("cp-2")), "this is machine cp-1"),
        (with("command", json!("id")), " 400 "),
        (with_file("mode", "0999"), " 400 "),
        (with_file("owner", "root"), " 400 "),
        (with_file("content", "mine"), " 400 "),
        (with("restart", json!("x")), RESTARTS),
        (of_kubelet, RESTARTS),
        (change(etcd, &none, "mine"), RESTARTS),
        (change(&key, &none, "mine"), RESTARTS),
        // For an earlier certificate.
        (change(&path, &none, &certificate(now)), "has changed since"),
        (change(&path, &hash, "mine"), "is not valid by"),
        (
            change(&path, &hash, &certificate(now - 6 * HOUR)),
            "is not valid by",
        ),
        (
            change(&path, &hash, &certificate(now + HOUR)),
            "is not valid by",
        ),
        (
            change(&path, &hash, &certificate(now - 4 * HOUR)),
            "is newer here",
        ),
    ];
    let changes = foreign.into_iter().chain(others);
    let changes = changes.map(|(change, why)| (change.to_string(), why));
    let unreadable = ["", "{}", "[]", "null", "\0"].map(|text| (text.to_owned(), " 400 "));
    let changes = changes.chain(unreadable);
    let changes = changes.map(|(body, why)| (request("POST", "/v1/changes", &body), why));
    changes.collect()
}

#[tokio::test]
async fn whatever_is_refused_changes_nothing_and_tells_nothing() {
    let agent = Running::start().await;
    let folder = agent.folder.path().join("pki");
    let folder = folder.to_str().unwrap();
    let present = certificate(Clock::system().now() - 2 * HOUR);
    fs::write(format!("{folder}/apiserver.crt"), &present).unwrap();

    let report = "GET /v1/report?path=/etc/shadow HTTP/1.1\r\nHost: agent\r\n\r\n";
    let strangers = strangers(&agent);
    let mut refused = strangers.len();
    for (index, (client, version)) in strangers.into_iter().enumerate() {
        let answer = agent.answer(client.as_ref(), version, report).await;
        assert_eq!(answer, "", "stranger {index}");
    }
    let mut plain = TcpStream::connect(agent.address).await.unwrap();
    plain.write_all(report.as_bytes()).await.unwrap();
    let mut answer = Vec::new();
    let _ = plain.read_to_end(&mut answer).await;
    assert!(!answer.starts_with(b"HTTP"));

    let operator = client(&agent.ca(Ca::Agent));
    let tells = |answer: &str| answer.contains(WORD) || answer.contains("root:");
    for (request, why) in unknown().into_iter().chain(changes(folder, &present)) {
        let answer = agent.answer(Some(&operator), &TLS13, &request).await;
        let is_refused = !answer.starts_with("HTTP/1.1 2") && answer.contains(why);
        let request: String = request.chars().take(400).collect();
        assert!(is_refused && !tells(&answer), "{request}: {answer}");
        refused += 1;
    }
    assert!(refused > 50, "{refused}");

    let now = fs::read_to_string(format!("{folder}/apiserver.crt")).unwrap();
    assert_eq!((fs::read_dir(folder).unwrap().count(), now), (2, present));
    let answer = agent.answer(Some(&operator), &TLS13, report).await;
    assert!(
        answer.starts_with("HTTP/1.1 200") && !tells(&answer),
        "{answer}"
    );
}
