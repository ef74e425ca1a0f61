//! Fakes of many control-plane machines: each address has an agent, and an API server that stores what clients write. They have
//! the certificates from the machine's user data, and require one from their clients.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context, Result};
use bytes::Bytes;
use futures::future::try_join_all;
use http::{Method, Request, Response, StatusCode};
use http_body_util::Full;
use k8s_openapi::apimachinery::pkg::version::Info;
use kube::core::Status;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use seedbed::machine::MachineReport;
use serde::Serialize;
use serde_json::{Value, json};
use testbed::https::{Answer, Server};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use crate::agent_files::reported;
use crate::minimal::VERSION;
use crate::user_data::{CloudConfig, Entry};

const AGENT_PORT: u16 = 10270;
const API_SERVER_PORT: u16 = 6443;

/// The servers on all machines, with a count of reports from agents.
#[derive(Default)]
pub struct Machines {
    servers: HashMap<(Ipv4Addr, u16), Server>,
    asked: Arc<AtomicU64>,
}

/// Name, address and user data of a machine.
pub type Booted = (String, Ipv4Addr, CloudConfig);

impl Machines {
    /// Adds the machines of a control plane.
    pub fn add(&mut self, machines: &[Booted]) -> Result<()> {
        let cluster = Arc::new(Cluster::new(machines)?);
        for (name, address, booted_from) in machines {
            let agent = Server {
                tls: tls(
                    booted_from,
                    "/etc/seedbed/agent/tls",
                    "/etc/seedbed/agent/ca.crt",
                )?,
                answer: self.agent(name, booted_from)?,
            };
            self.servers.insert((*address, AGENT_PORT), agent);
            let cluster = Arc::clone(&cluster);
            let api_server = Server {
                tls: tls(
                    booted_from,
                    "/etc/kubernetes/pki/apiserver",
                    "/etc/kubernetes/pki/ca.crt",
                )?,
                answer: Arc::new(move |request: &Request<Bytes>| {
                    let answer = cluster.answer(request);
                    answer.unwrap_or_else(|error| refusal(400, &format!("{error:#}")))
                }),
            };
            self.servers.insert((*address, API_SERVER_PORT), api_server);
        }
        Ok(())
    }

    fn agent(&self, machine: &str, booted_from: &CloudConfig) -> Result<Answer> {
        let report = body(&MachineReport {
            machine: machine.to_owned(),
            release: env!("CARGO_PKG_VERSION").to_owned(),
            files: reported(booted_from),
            ..MachineReport::default()
        })?;
        let asked = Arc::clone(&self.asked);
        Ok(Arc::new(move |request: &Request<Bytes>| {
            match request.uri().path() {
                "/v1/report" => {
                    asked.fetch_add(1, Ordering::Relaxed);
                    Response::new(report.clone())
                }
                path => refusal(404, path),
            }
        }))
    }

    /// Number of reports from agents so far.
    pub fn asked(&self) -> u64 {
        self.asked.load(Ordering::Relaxed)
    }

    /// Serves until the future is dropped.
    pub async fn serve(self: Arc<Self>) -> Result<()> {
        let ports = [AGENT_PORT, API_SERVER_PORT].map(|port| Arc::clone(&self).listen(port));
        try_join_all(ports).await.map(drop)
    }

    async fn listen(self: Arc<Self>, port: u16) -> Result<()> {
        let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await?;
        loop {
            let (connection, _) = listener.accept().await?;
            if let Some(server) = self.at(&connection, port) {
                // Errors are expected: some clients only check whether the port is open.
                tokio::spawn(async move { drop(server.serve(connection).await) });
            }
        }
    }

    fn at(&self, connection: &TcpStream, port: u16) -> Option<Server> {
        match connection.local_addr().ok()?.ip() {
            IpAddr::V4(address) => self.servers.get(&(address, port)).cloned(),
            IpAddr::V6(_) => None,
        }
    }
}

/// TLS with the machine's `<name>.crt` and `<name>.key`, for clients with a certificate from the CA in the file `clients`.
fn tls(booted_from: &CloudConfig, name: &str, clients: &str) -> Result<TlsAcceptor> {
    let file = |path: &str| {
        let mut files = booted_from.write_files.iter();
        let file = files.find(|file| file.path == path);
        file.map(Entry::bytes)
            .with_context(|| format!("the machine has no {path}"))
    };
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(&file(clients)?) {
        roots.add(certificate?)?;
    }
    let verifier = WebPkiClientVerifier::builder(Arc::new(roots)).build()?;
    let pem = file(&format!("{name}.crt"))?;
    let chain = CertificateDer::pem_slice_iter(&pem).collect::<Result<Vec<_>, _>>()?;
    let key = PrivateKeyDer::from_pem_slice(&file(&format!("{name}.key"))?)?;
    let config = ServerConfig::builder()
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain, key)?;
    Ok(TlsAcceptor::from(Arc::new(config)))
}

/// The objects of a workload cluster as JSON, by their API path.
struct Cluster(Mutex<HashMap<String, Bytes>>);

impl Cluster {
    /// A cluster with a ready Node for each machine.
    fn new(machines: &[Booted]) -> Result<Self> {
        let version = encoded(&Info {
            git_version: VERSION.to_owned(),
            ..Info::default()
        })?;
        let mut objects = HashMap::from([
            ("/readyz".to_owned(), Bytes::from_static(b"ok")),
            ("/version".to_owned(), version),
        ]);
        for (name, address, _) in machines {
            let node = json!({
                "apiVersion": "v1",
                "kind": "Node",
                "metadata": {"name": name, "uid": address, "resourceVersion": "1"},
                "status": {
                    "conditions": [{"type": "Ready", "status": "True"}],
                    "nodeInfo": {"kubeletVersion": VERSION},
                },
            });
            objects.insert(format!("/api/v1/nodes/{name}"), encoded(&node)?);
        }
        Ok(Self(Mutex::new(objects)))
    }

    /// Applies every patch, and returns stored objects. Lists are empty: Seedbed only lists leftovers of deleted node pools.
    fn answer(&self, request: &Request<Bytes>) -> Result<Response<Full<Bytes>>> {
        let path = request.uri().path();
        let mut objects = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if request.method() == Method::PATCH {
            let before = objects.get(path).map(|text| serde_json::from_slice(text));
            let mut object: Value = before.transpose()?.unwrap_or_default();
            json_patch::merge(&mut object, &serde_json::from_slice(request.body())?);
            objects.insert(path.to_owned(), encoded(&object)?);
        }
        let is_list = request
            .uri()
            .query()
            .is_some_and(|query| query.contains("limit="));
        Ok(match objects.get(path) {
            Some(object) => Response::new(Full::new(object.clone())),
            None if is_list => Response::new(body(&json!({"metadata": {}, "items": []}))?),
            None => refusal(404, path),
        })
    }
}

fn encoded(value: &impl Serialize) -> Result<Bytes> {
    Ok(serde_json::to_vec(value)?.into())
}

fn body(value: &impl Serialize) -> Result<Full<Bytes>> {
    encoded(value).map(Full::new)
}

fn refusal(code: u16, message: &str) -> Response<Full<Bytes>> {
    let reason = match code {
        404 => "NotFound",
        _ => "BadRequest",
    };
    let status = Status::failure(message, reason).with_code(code);
    let mut response = Response::new(body(&status).unwrap_or_default());
    *response.status_mut() = StatusCode::from_u16(code).unwrap_or_default();
    response
}
