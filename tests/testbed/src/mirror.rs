//! A mirror of the official Kubernetes releases that has only one kubelet and its checksum, or one of any few files.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::Full;
use sha2::{Digest, Sha256};
use tokio::runtime::Runtime;
use tokio_rustls::TlsAcceptor;

use super::https::{Authority, Server, server_config};
use super::images::archive::hex;
use super::machine::Machine;
use super::netns;
use super::stage::{SEED, Stage};

const PORT: u16 = 8443;

/// A running mirror, at the address of the seed. It stops when it is dropped.
pub struct Mirror {
    ca_pem: String,
    _runtime: Runtime,
}

impl Mirror {
    /// Serves this kubelet as that of every release.
    pub fn start(stage: &Stage, kubelet: &Path) -> Result<Self> {
        let (certificate_pem, key_pem) = stage.seed.ca()?;
        let ca = Authority {
            certificate_pem,
            key_pem,
        };
        let content = fs::read(kubelet).with_context(|| kubelet.display().to_string())?;
        let files = BTreeMap::from([("kubelet".to_owned(), content.into())]);
        let names = vec![SEED.to_string()];
        Self::of_files(files, ca, names, stage.seed.netns(), (SEED, PORT).into())
    }

    /// Serves each file under every path that ends in its name, and its checksum under that with `.sha256`. The server has a
    /// certificate for `names`.
    pub fn of_files(
        mut files: BTreeMap<String, Bytes>,
        ca: Authority,
        names: Vec<String>,
        namespace: Option<&str>,
        address: SocketAddr,
    ) -> Result<Self> {
        let tls = TlsAcceptor::from(Arc::new(server_config(names, &ca)?));
        for (name, content) in files.clone() {
            files.insert(name + ".sha256", hex(&Sha256::digest(content)).into());
        }
        let answer = move |request: &Request<Bytes>| {
            let file = request.uri().path().rsplit('/').next();
            let found = file.and_then(|name| files.get(name));
            let mut response = Response::new(Full::new(found.cloned().unwrap_or_default()));
            if found.is_none() {
                *response.status_mut() = StatusCode::NOT_FOUND;
            }
            response
        };
        let server = Server {
            tls,
            answer: Arc::new(answer),
        };
        let listener = netns::inside_or_here(namespace, || {
            let listener = TcpListener::bind(address)?;
            listener.set_nonblocking(true)?;
            Ok(listener)
        })?;
        let runtime = Runtime::new()?;
        runtime.spawn(serve(listener, server));
        Ok(Self {
            ca_pem: ca.certificate_pem,
            _runtime: runtime,
        })
    }

    /// `spec.kubelet.source.url.template`.
    pub fn template(&self) -> String {
        format!("https://{SEED}:{PORT}/{{version}}/{{architecture}}/kubelet")
    }

    /// Adds the mirror's CA to those that the machine trusts, as companies do with their own.
    pub fn trust(&self, machine: &Machine) -> Result<()> {
        let path = machine.file("/etc/ssl/certs/ca-certificates.crt");
        let bundle = fs::File::options().append(true).open(&path);
        let mut bundle = bundle.with_context(|| path.display().to_string())?;
        Ok(bundle.write_all(self.ca_pem.as_bytes())?)
    }
}

async fn serve(listener: TcpListener, server: Server) -> Result<()> {
    let listener = tokio::net::TcpListener::from_std(listener)?;
    loop {
        let (connection, _) = listener.accept().await?;
        // The client reports what goes wrong.
        tokio::spawn(server.clone().serve(connection));
    }
}
