//! The real client: one connection per member, kept until it fails or its owner closes it.

mod maintenance;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::io::ErrorKind;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use etcd_client::{
    AlarmType, Channel, Client, DeleteOptions, GetOptions, MemberAddOptions, ResponseHeader,
};
use futures::stream::BoxStream;
use rustls::ClientConfig;
use seedbed_core::bounds::Bound;
use seedbed_core::domain::{Access, AccessCall, AccessQuestion, ClusterId, MemberId, untrusted};
use seedbed_core::membership::{Answer, ListedMember};
use tokio::net::TcpStream;

use super::alarm;
use super::api::{Asked, EtcdApi, MemberEndpoint, Space};
use super::credentials::{CONNECT_TIMEOUT, EtcdCredentials};
use super::error::{EtcdError, EtcdErrorClass};
use super::snapshot::{Verified, Verifier};
use super::{access, channel, metrics};
use crate::dialer::Tunnels;
use crate::runtime::lease::Fence;

/// Deadline of a TCP connection attempt to a member that did not respond last time. It is tried again and again, and everything
/// else waits for the result.
const SILENT_TIMEOUT: Duration = Duration::from_millis(500);
/// Deadline of one call. A membership change may take all of it.
const CALL_TIMEOUT: Duration = Bound::MemberAnswerMilliseconds.time();
/// Deadline of a whole probe, so that one silent member does not delay the verdict on the others.
const PROBE_TIMEOUT: Duration = Duration::from_secs(6);
/// A member whose linearizable read takes longer is not healthy (A.2).
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// Deadline for reading all users and roles: one call each, a few hundred at most.
const ACCESS_TIMEOUT: Duration = Duration::from_secs(15);
/// Longest wait for the next part of a snapshot.
const SNAPSHOT_IDLE: Duration = Duration::from_secs(30);
/// Deadline of a whole snapshot. It has to fit into a reconcile, which takes a minute at most.
const SNAPSHOT_TIMEOUT: Duration = Bound::SnapshotMilliseconds.time();

/// The clients of one cluster's members.
pub struct EtcdClients {
    credentials: EtcdCredentials,
    /// Or why the credentials cannot be used.
    tls: Result<Arc<ClientConfig>, String>,
    may_change: Fence,
    /// Not their clients, which take kilobytes each and are as cheap to make as to clone. `None`: closed while it worked.
    channels: Mutex<HashMap<MemberEndpoint, Option<Channel>>>,
    /// Members that did not respond to the last connection attempt.
    silent: Mutex<HashSet<MemberEndpoint>>,
    /// What probes have found, in bytes.
    quotas: Mutex<HashMap<MemberEndpoint, u64>>,
    tunnels: Tunnels,
}

impl EtcdClients {
    /// Creates clients without connecting yet. `may_change` is called right before every change.
    pub fn new(credentials: EtcdCredentials, may_change: Fence) -> Self {
        Self {
            tls: credentials.tls().map_err(|error| error.to_string()),
            credentials,
            may_change,
            channels: Mutex::default(),
            silent: Mutex::default(),
            quotas: Mutex::default(),
            tunnels: Tunnels::default(),
        }
    }

    /// A member's certificate is valid for loopback, too.
    pub(crate) fn through(self, tunnels: Tunnels) -> Self {
        Self { tunnels, ..self }
    }

    fn route(&self, member: &MemberEndpoint) -> MemberEndpoint {
        let tunnel = self
            .tunnels
            .get(member.client_url.trim_start_matches("https://"));
        MemberEndpoint {
            client_url: tunnel
                .map_or_else(|| member.client_url.clone(), |at| format!("https://{at}")),
        }
    }

    /// The client certificate presented to members, PEM.
    pub fn certificate_pem(&self) -> &str {
        &self.credentials.certificate_pem
    }

    async fn client(&self, member: &MemberEndpoint) -> Result<Client, EtcdError> {
        let existing = self.lock().get(member).cloned();
        let channel = match existing {
            Some(Some(channel)) => return client_on(channel, member).await,
            // etcd logs a warning for each connection that only tries its port.
            Some(None) => self.open(member, CALL_TIMEOUT)?,
            None => self.connect(member, CALL_TIMEOUT).await?,
        };
        self.lock().insert(member.clone(), Some(channel.clone()));
        client_on(channel, member).await
    }

    /// A new connection, on which the answer to each call has to begin within `deadline`.
    async fn connect(
        &self,
        member: &MemberEndpoint,
        deadline: Duration,
    ) -> Result<Channel, EtcdError> {
        self.check_reachable(member).await?;
        self.open(member, deadline)
    }

    fn open(&self, member: &MemberEndpoint, deadline: Duration) -> Result<Channel, EtcdError> {
        let (url, tls) = (self.route(member).client_url, self.tls.clone());
        let opened = tls
            .and_then(|tls| channel::open(&url, tls, deadline).map_err(|error| error.to_string()));
        opened.map_err(|message| EtcdError::Call {
            endpoint: member.client_url.clone(),
            class: EtcdErrorClass::Retry,
            message,
        })
    }

    /// Checks that something listens there. A member that was silent last time gets less time to respond.
    async fn check_reachable(&self, member: &MemberEndpoint) -> Result<(), EtcdError> {
        let silent = || self.silent.lock().unwrap_or_else(PoisonError::into_inner);
        let limit = if silent().contains(member) {
            SILENT_TIMEOUT
        } else {
            CONNECT_TIMEOUT
        };
        let answer = answers(&self.route(member), limit).await;
        if matches!(answer, Err(EtcdError::Silent { .. })) {
            silent().insert(member.clone());
        } else {
            silent().remove(member);
        }
        answer
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, HashMap<MemberEndpoint, Option<Channel>>> {
        self.channels.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn ask(&self, member: &MemberEndpoint) -> Result<Answer, EtcdError> {
        let mut client = self.client(member).await?;
        let failed = |error: &etcd_client::Error| EtcdError::call(&member.client_url, error);
        let missing = |what| EtcdError::Incomplete {
            endpoint: member.client_url.clone(),
            what,
        };
        let status = client.status().await.map_err(|error| failed(&error))?;
        let header = status.header().ok_or_else(|| missing("a header"))?;
        self.quotas
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(
                member.clone(),
                maintenance::quota_bytes(status.db_size_quota()),
            );
        let read = if status.is_learner() {
            serializable_read(&mut client)
                .await
                .map_err(|error| failed(&error))?;
            Err("a learner has no list of members".to_owned())
        } else {
            linearizable_members(&mut client, MemberId(header.member_id())).await
        };
        let revision = read.as_ref().map_or(0, |(_, revision)| *revision);
        Ok(Answer {
            cluster_id: ClusterId(header.cluster_id()),
            member_id: MemberId(header.member_id()),
            leader: (status.leader() != 0).then(|| MemberId(status.leader())),
            raft_term: status.raft_term(),
            raft_index: status.raft_index(),
            raft_applied_index: status.raft_applied_index(),
            db_size_bytes: status.db_size(),
            version: version(status.version()),
            is_learner: status.is_learner(),
            errors: texts(status.errors())
                .iter()
                .filter_map(|text| alarm(text))
                .collect(),
            members: read.map(|(members, _)| members),
            revision,
        })
    }
}

async fn client_on(channel: Channel, member: &MemberEndpoint) -> Result<Client, EtcdError> {
    let client = Client::from_channel(channel, None).await;
    client.map_err(|error| EtcdError::call(&member.client_url, &error))
}

/// The only read that a learner serves. It has no deadline of its own, only the one of the whole probe.
async fn serializable_read(client: &mut Client) -> Result<(), etcd_client::Error> {
    let options = GetOptions::new()
        .with_keys_only()
        .with_limit(1)
        .with_serializable();
    client
        .get("seedbed.dev/probe", Some(options))
        .await
        .map(drop)
}

/// Reads the list of members behind a linearizable read on the same connection, and the store's revision. `MemberList` of this
/// client is a local read, which a partitioned member answers from outdated state (E.11).
async fn linearizable_members(
    client: &mut Client,
    member: MemberId,
) -> Result<(Vec<ListedMember>, i64), String> {
    let read = client.get(
        "seedbed.dev/probe",
        Some(GetOptions::new().with_keys_only().with_limit(1)),
    );
    let read = tokio::time::timeout(READ_TIMEOUT, read)
        .await
        .map_err(|_| format!("no answer within {} s", READ_TIMEOUT.as_secs()))?
        .map_err(|error| said(&error))?;
    let list = client.member_list().await.map_err(|error| said(&error))?;
    let same = |header: Option<&ResponseHeader>| {
        header.is_some_and(|header| header.member_id() == member.0)
    };
    if !same(read.header()) || !same(list.header()) {
        return Err("another member answered on this connection".to_owned());
    }
    let listed = list.members();
    is_read(listed.len())?;
    let mut members: Vec<ListedMember> = listed
        .iter()
        .map(|listed| ListedMember {
            id: MemberId(listed.id()),
            name: name(listed.name()),
            peer_urls: urls(listed.peer_urls()),
            client_urls: urls(listed.client_urls()),
            is_learner: listed.is_learner(),
        })
        .collect();
    members.sort();
    let revision = read.header().map_or(0, ResponseHeader::revision);
    Ok((members, revision))
}

fn said(error: &etcd_client::Error) -> String {
    untrusted(&error.to_string(), Bound::UntrustedMessage.limit())
}

/// Rejects a list with more members than [`Bound::ListedMembers`].
pub fn is_read(members: usize) -> Result<(), String> {
    let limit = Bound::ListedMembers.limit();
    if members > limit {
        return Err(format!("it lists {members} members, {limit} are read"));
    }
    Ok(())
}

/// The version that a member reports, sanitized.
pub fn version(text: &str) -> String {
    untrusted(text, Bound::MemberVersion.limit())
}

/// The name of a member, as another one lists it, sanitized.
pub fn name(text: &str) -> String {
    untrusted(text, Bound::MemberName.limit())
}

/// The URLs of a member, sanitized: it may choose any. A truncated one matches no machine.
pub fn urls(urls: &[String]) -> Vec<String> {
    let url = |url: &String| untrusted(url, Bound::MemberUrl.limit());
    let urls = urls.iter().take(Bound::MemberUrls.limit());
    urls.map(url).collect()
}

/// The errors that a member reports, sanitized. They include alarms of removed members.
pub fn texts(errors: &[String]) -> Vec<String> {
    let text = |error: &String| untrusted(error, Bound::MemberError.limit());
    errors
        .iter()
        .take(Bound::MemberErrors.limit())
        .map(text)
        .collect()
}

/// Checks that something listens. Cheaper than a client, and distinguishes a silent address from a refused connection.
async fn answers(member: &MemberEndpoint, limit: Duration) -> Result<(), EtcdError> {
    let address = member
        .client_url
        .strip_prefix("https://")
        .ok_or_else(|| EtcdError::Address(member.client_url.clone()))?;
    let endpoint = member.client_url.clone();
    match tokio::time::timeout(limit, TcpStream::connect(address)).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(source)) => match source.kind() {
            ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable | ErrorKind::TimedOut => {
                Err(EtcdError::Silent { endpoint })
            }
            _ => Err(EtcdError::Unreachable { endpoint, source }),
        },
        Err(_) => Err(EtcdError::Silent { endpoint }),
    }
}

fn timeout(member: &MemberEndpoint, after: Duration) -> EtcdError {
    EtcdError::Timeout {
        endpoint: member.client_url.clone(),
        seconds: after.as_secs(),
    }
}

impl EtcdClients {
    /// Makes one call under its deadline. If it fails, drops the connection, so that the next call connects again.
    async fn within<T>(
        &self,
        member: &MemberEndpoint,
        deadline: Duration,
        call: impl Future<Output = Result<T, EtcdError>>,
    ) -> Result<T, EtcdError> {
        let answer = tokio::time::timeout(deadline, call)
            .await
            .unwrap_or_else(|_| Err(timeout(member, deadline)));
        if answer.is_err() {
            self.lock().remove(member);
        }
        answer
    }

    /// Makes one change through one member, without a retry.
    async fn change<T>(
        &self,
        member: &MemberEndpoint,
        call: impl AsyncFnOnce(&mut Client) -> Result<T, etcd_client::Error>,
    ) -> Result<(), EtcdError> {
        // Connect first, so that nothing slow comes between the check of the lease and the call.
        let mut client = self.client(member).await?;
        if !(self.may_change)() {
            return Err(EtcdError::NotLeading);
        }
        let done = self.within(member, CALL_TIMEOUT, async {
            call(&mut client)
                .await
                .map_err(|error| EtcdError::call(&member.client_url, &error))
        });
        done.await.map(drop)
    }

    async fn stream(&self, member: &MemberEndpoint) -> Result<Verified, EtcdError> {
        let mut client = self.client(member).await?;
        let failed = |error: etcd_client::Error| EtcdError::call(&member.client_url, &error);
        let mut stream = client.snapshot().await.map_err(failed)?;
        let mut verifier = Verifier::default();
        loop {
            let part = tokio::time::timeout(SNAPSHOT_IDLE, stream.message())
                .await
                .map_err(|_| timeout(member, SNAPSHOT_IDLE))?;
            let Some(part) = part.map_err(failed)? else {
                break;
            };
            verifier.update(part.blob());
        }
        verifier.finish().map_err(|fault| EtcdError::Snapshot {
            endpoint: member.client_url.clone(),
            fault,
        })
    }
}

impl EtcdApi for EtcdClients {
    fn probe<'a>(&'a self, member: &'a MemberEndpoint) -> Asked<'a, Answer> {
        Box::pin(self.within(member, PROBE_TIMEOUT, self.ask(member)))
    }

    fn close_connections(&self) {
        self.lock().values_mut().for_each(|channel| *channel = None);
    }

    fn probed_quota(&self, member: &MemberEndpoint) -> Option<u64> {
        self.quotas
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get(member)
            .copied()
    }

    fn active_peers<'a>(&'a self, member: &'a MemberEndpoint) -> Asked<'a, BTreeSet<MemberId>> {
        Box::pin(async {
            metrics::active_peers(&self.route(member).client_url, &self.credentials).await
        })
    }

    fn add_learner<'a>(&'a self, through: &'a MemberEndpoint, peer_url: &'a str) -> Asked<'a, ()> {
        Box::pin(self.change(through, async move |client| {
            let as_learner = MemberAddOptions::new().with_is_learner();
            client.member_add([peer_url], Some(as_learner)).await
        }))
    }

    fn promote<'a>(&'a self, leader: &'a MemberEndpoint, id: MemberId) -> Asked<'a, ()> {
        Box::pin(self.change(leader, async move |client| {
            client.member_promote(id.0).await
        }))
    }

    fn remove<'a>(&'a self, through: &'a MemberEndpoint, id: MemberId) -> Asked<'a, ()> {
        Box::pin(self.change(through, async move |client| {
            client.member_remove(id.0).await
        }))
    }

    fn move_leader<'a>(&'a self, leader: &'a MemberEndpoint, to: MemberId) -> Asked<'a, ()> {
        Box::pin(self.change(leader, async move |client| client.move_leader(to.0).await))
    }

    fn access<'a>(
        &'a self,
        through: &'a MemberEndpoint,
        question: &'a AccessQuestion,
    ) -> Asked<'a, Access> {
        Box::pin(async move {
            let mut client = self.client(through).await?;
            let read = async {
                access::read(&mut client, question)
                    .await
                    .map_err(|error| EtcdError::call(&through.client_url, &error))
            };
            self.within(through, ACCESS_TIMEOUT, read).await
        })
    }

    fn change_access<'a>(
        &'a self,
        through: &'a MemberEndpoint,
        call: &'a AccessCall,
    ) -> Asked<'a, ()> {
        Box::pin(self.change(through, async move |client| {
            access::change(client, call, &self.may_change).await
        }))
    }

    fn verified_snapshot<'a>(&'a self, member: &'a MemberEndpoint) -> Asked<'a, Verified> {
        Box::pin(self.within(member, SNAPSHOT_TIMEOUT, self.stream(member)))
    }

    fn snapshot<'a>(
        &'a self,
        member: &'a MemberEndpoint,
    ) -> BoxStream<'a, Result<Bytes, EtcdError>> {
        Box::pin(self.blobs(member))
    }

    fn space<'a>(&'a self, member: &'a MemberEndpoint) -> Asked<'a, Space> {
        Box::pin(self.within(member, CALL_TIMEOUT, self.ask_space(member)))
    }

    fn hash<'a>(&'a self, member: &'a MemberEndpoint, revision: i64) -> Asked<'a, (u32, i64)> {
        Box::pin(self.ask_hash(member, revision))
    }

    fn compact<'a>(&'a self, member: &'a MemberEndpoint, revision: i64) -> Asked<'a, ()> {
        Box::pin(self.rewrite(member, async move |client| {
            maintenance::compact(client, revision).await
        }))
    }

    fn defragment<'a>(&'a self, member: &'a MemberEndpoint) -> Asked<'a, ()> {
        Box::pin(self.rewrite(member, async |client| client.defragment().await.map(drop)))
    }

    fn disarm_no_space<'a>(&'a self, through: &'a MemberEndpoint) -> Asked<'a, ()> {
        Box::pin(self.change(through, async |client| {
            maintenance::disarm(client, AlarmType::Nospace).await
        }))
    }

    fn disarm_all<'a>(&'a self, through: &'a MemberEndpoint) -> Asked<'a, ()> {
        Box::pin(self.change(through, async |client| {
            maintenance::disarm(client, AlarmType::Corrupt).await?;
            maintenance::disarm(client, AlarmType::Nospace).await
        }))
    }

    fn delete_prefix<'a>(&'a self, through: &'a MemberEndpoint, prefix: &'a str) -> Asked<'a, ()> {
        let all = Some(DeleteOptions::new().with_prefix());
        Box::pin(self.change(through, async move |client| {
            client.delete(prefix, all).await
        }))
    }
}

#[cfg(test)]
pub(crate) mod tests;
