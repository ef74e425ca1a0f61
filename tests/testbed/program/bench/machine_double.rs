//! Fakes of many control-plane machines: each address has an agent and an API server (`api_double`). They have
//! the certificates from the machine's user data, and require one from their clients.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use anyhow::{Context, Result};
use bytes::Bytes;
use futures::future::try_join_all;
use http::{Request, Response};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use seedbed::machine::MachineReport;
use testbed::https::{Answer, Server};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use super::api_double::{Cluster, body, refusal};
use super::visits::Visits;
use crate::agent_files::reported;
use crate::user_data::{CloudConfig, Entry};

const AGENT_PORT: u16 = 10270;
const API_SERVER_PORT: u16 = 6443;

/// The servers on all machines.
#[derive(Default)]
pub struct Machines {
    servers: HashMap<(Ipv4Addr, u16), Server>,
    /// Requests for the reports of agents.
    pub visits: Arc<Visits>,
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
                answer: self.agent(name, *address, booted_from)?,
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

    fn agent(&self, machine: &str, address: Ipv4Addr, booted_from: &CloudConfig) -> Result<Answer> {
        let report = body(&MachineReport {
            machine: machine.to_owned(),
            release: env!("CARGO_PKG_VERSION").to_owned(),
            files: reported(booted_from),
            ..MachineReport::default()
        })?;
        let visits = Arc::clone(&self.visits);
        Ok(Arc::new(move |request: &Request<Bytes>| {
            match request.uri().path() {
                "/v1/report" => {
                    visits.note(address);
                    Response::new(report.clone())
                }
                path => refusal(404, path),
            }
        }))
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
