//! Connects the operator to the simulated seed and machines.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, ready};
use http::Method;
use http::header::DATE;
use http_body_util::BodyExt;
use jiff::fmt::rfc2822::DateTimePrinter;
use jiff::{SignedDuration, Timestamp};
use kube::Client;
use kube::client::Body;
use rustls::CertificateError;
use seedbed::controllers::{Dialer, Server};
use seedbed::domain::HostPort;
use seedbed::etcd::{EtcdApi, EtcdCredentials};
use seedbed::machine::{KUBELET_CONFIG, MachinePod};
use seedbed::runtime::lease::Fence;
use seedbed::workload::ClientError;
use serde_json::json;
use tower::BoxError;

use crate::api::{Failure, Request, Response, discovery, respond};
use crate::machine::{Listener, Machine};
use crate::world::{Shared, World};
use crate::{agent, etcd, seed, servers};

const KUBELET_PORT: u16 = 10_250;

/// How long the certificates are valid that kubelets sign themselves.
const KUBELET_VALIDITY: SignedDuration = SignedDuration::from_hours(365 * 24);

/// The real client, over a function that answers its requests.
fn client<F>(answer: impl Fn(http::Request<Bytes>) -> F + Clone + Send + 'static) -> Client
where
    F: Future<Output = Result<Response, BoxError>> + Send,
{
    let service = tower::service_fn(move |request: http::Request<Body>| {
        let answer = answer.clone();
        async move {
            let (head, body) = request.into_parts();
            let body = body.collect().await?.to_bytes();
            answer(http::Request::from_parts(head, body)).await
        }
    });
    Client::new(service, "default")
}

pub fn seed_client(world: Shared) -> Client {
    client(move |request| {
        let served = Request::parse(&request).and_then(|request| {
            request.check_permission();
            seed::serve(&mut world.lock(), &request)
        });
        ready(Ok(served.unwrap_or_else(Failure::response)))
    })
}

/// A client for a separate seed, as its administrator.
pub fn admin_client(world: Shared) -> Client {
    client(move |request| {
        let world = &mut world.lock();
        let served = Request::parse(&request).and_then(|request| seed::serve(world, &request));
        ready(dated(served.unwrap_or_else(Failure::response), world))
    })
}

fn dated(mut response: Response, world: &World) -> Result<Response, BoxError> {
    let date = DateTimePrinter::new().timestamp_to_rfc9110_string(&world.clock.now())?;
    response.headers_mut().insert(DATE, date.parse()?);
    Ok(response)
}

/// A client for the API server or agent `at` a port.
pub fn client_at(world: &Shared, at: &HostPort, ca_pem: &str) -> Client {
    let (world, at, ca_pem) = (world.clone(), at.clone(), Arc::<str>::from(ca_pem));
    client(move |request| serve(world.clone(), at.clone(), Arc::clone(&ca_pem), request))
}

/// Checks the certificate of a server as a client does that trusts only this CA.
pub fn handshake(listener: &Listener, ca_pem: &str, now: Timestamp) -> Result<(), rustls::Error> {
    if !listener.is_signed_by(ca_pem) {
        return Err(CertificateError::BadSignature.into());
    }
    match listener.expires < now {
        true => Err(CertificateError::Expired.into()),
        false => Ok(()),
    }
}

/// The machine that accepts a connection `at` a port, and its server there. `None`: that is the kubelet.
fn accept<'a>(
    world: &'a World,
    at: &HostPort,
) -> io::Result<(&'a String, &'a Machine, Option<&'a Listener>)> {
    let machine = world.machines_at(&at.host).find(|(_, machine)| {
        machine.answers() && (!world.is_endpoint_cut_off || at.host.parse() == Ok(machine.address))
    });
    let (name, machine) = machine.ok_or(match servers::is_blank(world, &at.host) {
        true => ErrorKind::ConnectionRefused,
        false => ErrorKind::HostUnreachable,
    })?;
    // Without a Node, a kubelet listens on loopback only.
    if at.port == KUBELET_PORT && machine.control_plane.is_some() && !machine.is_kubelet_stopped {
        return Ok((name, machine, None));
    }
    let listener = machine
        .listener(at.port)
        .ok_or(ErrorKind::ConnectionRefused)?;
    Ok((name, machine, Some(listener)))
}

/// Answers a request to an API server or an agent.
async fn serve(
    world: Shared,
    at: HostPort,
    ca_pem: Arc<str>,
    request: http::Request<Bytes>,
) -> Result<Response, BoxError> {
    let (name, is_agent, delay) = {
        let world = world.lock();
        let (name, machine, listener) = accept(&world, &at)?;
        handshake(
            listener.ok_or("kubelets are not simulated")?,
            &ca_pem,
            world.clock.now(),
        )?;
        let is_agent = machine
            .servers
            .agent
            .as_ref()
            .is_some_and(|agent| agent.port == at.port);
        let delay = Some(world.agents_take).filter(|_| machine.control_plane.is_none());
        (name.clone(), is_agent, delay.unwrap_or_default())
    };
    let_pass(&world, delay).await;
    let mut world = world.lock();
    let response = match is_agent {
        true => agent::serve(&mut world, &name, &request),
        false => serve_workload(&mut world, &name, &request),
    };
    let is_dry_run = request
        .uri()
        .query()
        .is_some_and(|query| query.contains("dryRun"));
    if request.method() != Method::GET && !is_dry_run && world.loses_reply() {
        return Err(io::Error::from(ErrorKind::ConnectionReset).into());
    }
    dated(response, &world)
}

/// Waits on tokio's clock, and takes the operator's along, second by second: the caller may give up, and others may wait
/// at the same time.
async fn let_pass(world: &Shared, time: Duration) {
    let clock = world.lock().clock.clone();
    let began = clock.monotonic();
    for second in 1..=time.as_secs() {
        tokio::time::sleep(Duration::from_secs(1)).await;
        clock.advance((began + Duration::from_secs(second)).saturating_sub(clock.monotonic()));
    }
}

fn serve_workload(world: &mut World, name: &str, request: &http::Request<Bytes>) -> Response {
    let machine = &world.machines[name];
    match request.uri().path() {
        "/version" => {
            let unread = [
                "major",
                "minor",
                "gitCommit",
                "gitTreeState",
                "buildDate",
                "goVersion",
                "compiler",
                "platform",
            ];
            let mut info: serde_json::Value = unread.into_iter().map(|field| (field, "")).collect();
            info["gitVersion"] = json!(machine.api_server().unwrap().version);
            respond(200, info.to_string())
        }
        "/readyz" if world.is_ready(machine) => respond(200, "ok"),
        "/readyz" => respond(500, "[-]etcd failed: reason withheld"),
        _ if !world.is_ready(machine) => Failure(
            500,
            "InternalError",
            "etcdserver: request timed out".to_owned(),
        )
        .response(),
        path if let Some(kinds) = discovery(path) => kinds,
        path if let Some(node) = path.strip_suffix("/proxy/healthz") => {
            let has_flag = |text: &str| text.contains("--kubelet-certificate-authority=/");
            let verifies =
                (machine.disk.text(&MachinePod::ApiServer.manifest())).is_some_and(has_flag);
            let machine = world.machines.get(node.rsplit('/').next().unwrap());
            let answers = machine.is_some_and(|it| it.is_on && !it.is_kubelet_stopped);
            let config = machine.and_then(|machine| machine.disk.text(KUBELET_CONFIG));
            let is_issued = |text: &str| {
                text.contains("serverTLSBootstrap: true") || text.contains("tlsCertFile")
            };
            if answers && verifies && !config.is_some_and(is_issued) {
                let message = "error trying to reach service: tls: failed to verify certificate: x509: certificate signed by unknown authority";
                return Failure(503, "ServiceUnavailable", message.to_owned()).response();
            }
            respond(if answers { 200 } else { 503 }, "")
        }
        _ if let Some(refusal) = world.refusal(request) => refusal.response(),
        path if world.is_own_seed
            && (path.contains("/apis/seedbed.dev/") || path.contains("/namespaces/clusters/")) =>
        {
            let served = Request::parse(request).and_then(|request| seed::serve(world, &request));
            served.unwrap_or_else(Failure::response)
        }
        _ => {
            let workload = world
                .workloads
                .entry(machine.control_plane.clone().unwrap())
                .or_default();
            let served = Request::parse(request)
                .and_then(|request| workload.serve(request, world.clock.now(), &mut world.log));
            served.unwrap_or_else(Failure::response)
        }
    }
}

/// The operator always leads, so nothing here is fenced. Servers do not check its certificates.
impl Dialer for Shared {
    fn connect<'a>(&'a self, at: &'a HostPort) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move { accept(&self.lock(), at).map(drop) })
    }

    fn client(&self, server: &Server<'_>, _may_write: Fence) -> Result<Client, ClientError> {
        Ok(client_at(self, server.at, server.ca_pem))
    }

    fn is_own_cluster(&self, _ca_pem: &str) -> bool {
        self.lock().is_own_seed
    }

    fn etcd(&self, credentials: EtcdCredentials, _may_change: Fence) -> Arc<dyn EtcdApi> {
        Arc::new(etcd::Clients {
            world: self.clone(),
            ca_pem: credentials.ca_pem,
        })
    }

    fn certificate<'a>(&'a self, at: &'a HostPort) -> BoxFuture<'a, Option<Vec<u8>>> {
        Box::pin(async move {
            let world = self.lock();
            let (.., listener) = accept(&world, at).ok()?;
            Some(listener?.certificate.clone())
        })
    }

    fn certificate_expiry<'a>(
        &'a self,
        at: &'a HostPort,
        ca_pem: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Timestamp, BoxError>> {
        Box::pin(async move {
            let world = self.lock();
            match accept(&world, at)? {
                (_, machine, None) => Ok(machine
                    .kubelet_expiry()
                    .unwrap_or(machine.booted_at + KUBELET_VALIDITY)),
                (.., Some(listener))
                    if ca_pem.is_none_or(|ca_pem| listener.is_signed_by(ca_pem)) =>
                {
                    Ok(listener.expires)
                }
                _ => Err(rustls::Error::from(CertificateError::BadSignature).into()),
            }
        })
    }
}
