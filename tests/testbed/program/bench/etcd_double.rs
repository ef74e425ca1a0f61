//! A fake etcd that stands in for many clusters of three members. It answers Status, Range and MemberList over gRPC and TLS at
//! every address of the network namespace, and nothing else.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use anyhow::{Context, Result};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Response};
use testbed::https::{Authority, server_config};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use super::visits::Visits;

const CLIENT_PORT: u16 = 2379;
const VERSION: &str = "3.7.0";
const RAFT_TERM: u64 = 2;
const RAFT_INDEX: u64 = 1_000;

/// The members of all clusters.
#[derive(Default)]
pub struct Members {
    members: HashMap<Ipv4Addr, Member>,
    /// Requests for their status.
    pub visits: Visits,
}

struct Member {
    tls: TlsAcceptor,
    status: Bytes,
    range: Bytes,
    list: Bytes,
}

impl Members {
    /// Adds cluster `number`, with the name and address of each member. The first one leads.
    pub fn add(
        &mut self,
        number: u64,
        machines: &[(String, Ipv4Addr)],
        ca: &Authority,
    ) -> Result<()> {
        let addresses = machines.iter().map(|(_, address)| address.to_string());
        let mut config = server_config(addresses.collect(), ca)?;
        config.alpn_protocols = vec![b"h2".to_vec()];
        let tls = TlsAcceptor::from(Arc::new(config));
        let id = |index: usize| (number + 1) * 16 + index as u64;
        let list: Vec<u8> = (0..machines.len())
            .flat_map(|index| message(2, &listed(id(index), &machines[index])))
            .collect();
        for (index, (_, address)) in machines.iter().enumerate() {
            let header = message(1, &header(number + 1, id(index)));
            let status = [header.clone(), status(id(0))].concat();
            let member = Member {
                tls: tls.clone(),
                status: framed(&status),
                range: framed(&header),
                list: framed(&[header.clone(), list.clone()].concat()),
            };
            self.members.insert(*address, member);
        }
        Ok(())
    }

    /// Serves until the future is dropped.
    pub async fn serve(self: Arc<Self>) -> Result<()> {
        let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, CLIENT_PORT)).await?;
        loop {
            let (connection, _) = listener.accept().await?;
            let members = Arc::clone(&self);
            tokio::spawn(async move {
                // Errors are expected: some clients only check whether the port is open.
                drop(members.answer(connection).await);
            });
        }
    }

    async fn answer(&self, connection: TcpStream) -> Result<()> {
        let IpAddr::V4(address) = connection.local_addr()?.ip() else {
            return Ok(());
        };
        let member = self.members.get(&address).context("no member here")?;
        let mut connection = h2::server::handshake(member.tls.accept(connection).await?).await?;
        while let Some(request) = connection.accept().await {
            let (request, mut reply) = request?;
            let body = match request.uri().path() {
                "/etcdserverpb.Maintenance/Status" => {
                    self.visits.note(address);
                    Some(&member.status)
                }
                "/etcdserverpb.KV/Range" => Some(&member.range),
                "/etcdserverpb.Cluster/MemberList" => Some(&member.list),
                _ => None,
            };
            let head = Response::builder().header("content-type", "application/grpc");
            let mut stream = reply.send_response(head.body(())?, false)?;
            let mut trailers = HeaderMap::new();
            let ok = HeaderValue::from_static(if body.is_some() { "0" } else { "12" });
            trailers.insert("grpc-status", ok);
            if let Some(body) = body {
                stream.send_data(body.clone(), false)?;
            }
            stream.send_trailers(trailers)?;
        }
        Ok(())
    }
}

// Hand-written Protocol Buffers, with the field numbers of etcd's rpc.proto.

fn header(cluster: u64, member: u64) -> Vec<u8> {
    [
        varint(1, cluster),
        varint(2, member),
        varint(3, 1),
        varint(4, RAFT_TERM),
    ]
    .concat()
}

/// StatusResponse without its header.
fn status(leader: u64) -> Vec<u8> {
    [
        message(2, VERSION.as_bytes()),
        varint(3, 1 << 20),
        varint(4, leader),
        varint(5, RAFT_INDEX),
        varint(6, RAFT_TERM),
        varint(7, RAFT_INDEX),
    ]
    .concat()
}

/// A Member of MemberListResponse.
fn listed(id: u64, (name, address): &(String, Ipv4Addr)) -> Vec<u8> {
    [
        varint(1, id),
        message(2, name.as_bytes()),
        message(3, format!("https://{address}:2380").as_bytes()),
        message(4, format!("https://{address}:{CLIENT_PORT}").as_bytes()),
    ]
    .concat()
}

fn base128(mut value: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    loop {
        let low = (value & 0x7f) as u8;
        value >>= 7;
        if value == 0 {
            bytes.push(low);
            return bytes;
        }
        bytes.push(low | 0x80);
    }
}

fn varint(field: u64, value: u64) -> Vec<u8> {
    [base128(field << 3), base128(value)].concat()
}

fn message(field: u64, content: &[u8]) -> Vec<u8> {
    let length = base128(content.len() as u64);
    [base128(field << 3 | 2), length, content.to_vec()].concat()
}

/// A gRPC message: the flag for compression (0), the length and the content.
fn framed(content: &[u8]) -> Bytes {
    let length = u32::try_from(content.len()).unwrap_or(u32::MAX);
    [&[0], length.to_be_bytes().as_slice(), content]
        .concat()
        .into()
}
