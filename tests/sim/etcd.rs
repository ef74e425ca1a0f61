//! etcd as its members report it: a list of members, a leader, a quorum. Raft itself and the catching up of members are left
//! out; `tests/membership_search` and `tests/etcd` cover them.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use seedbed::domain::{Access, AccessCall, AccessQuestion, ClusterId, MemberId, client_url};
use seedbed::etcd::{Asked, EtcdApi, EtcdError, EtcdErrorClass, MemberEndpoint, Space, Verified};
use seedbed::machine::MachinePod;
use seedbed::membership::{Alarm, AlarmKind, Answer, ListedMember, quorum};

use crate::etcd_access::AuthStore;
use crate::machine::{Machine, address_in};
use crate::network::handshake;
use crate::transcript::Entry;
use crate::world::{Shared, World};

const DEFAULT_QUOTA: u64 = 2 << 30;

type Machines = BTreeMap<String, Machine>;

/// A cluster as its members know it.
#[derive(Clone)]
pub struct Etcd {
    pub id: ClusterId,
    pub members: Vec<ListedMember>,
    leader: Option<MemberId>,
    pub revision: i64,
    pub auth: AuthStore,
    /// The member whose data is damaged.
    pub corrupt: Option<MemberId>,
    /// The same before any member has noticed it.
    pub diverged: Option<MemberId>,
    /// History has filled its quota, until it is defragmented.
    is_bloated: bool,
    /// The size of its live data.
    used_bytes: u64,
    /// The alarm NOSPACE.
    pub is_full: bool,
    /// All changes of members fail with this message.
    pub refuses: Option<&'static str>,
    /// It has had a leader. Before that, members serve no clients.
    formed: bool,
    term: u64,
    last_id: u64,
}

impl Etcd {
    /// A new cluster. Its founders are listed by name before they have started.
    pub fn found(number: usize, founders: &[(String, String)]) -> Self {
        let mut etcd = Self {
            id: ClusterId(0xc0 + u64::try_from(number).unwrap()),
            members: Vec::new(),
            leader: None,
            revision: 100,
            auth: AuthStore::default(),
            corrupt: None,
            diverged: None,
            is_bloated: false,
            used_bytes: 1 << 20,
            is_full: false,
            refuses: None,
            formed: false,
            term: 1,
            last_id: 0,
        };
        for (name, peer_url) in founders {
            etcd.add(name, peer_url, false);
        }
        etcd
    }

    fn add(&mut self, name: &str, peer_url: &str, is_learner: bool) {
        self.last_id += 1;
        self.members.push(ListedMember {
            id: MemberId(self.last_id),
            name: name.to_owned(),
            peer_urls: vec![peer_url.to_owned()],
            client_urls: Vec::new(),
            is_learner,
        });
    }

    /// Starts a member on an empty disk. Returns whether it is listed, and has never started before.
    pub fn start(&mut self, name: &str, peer_url: &str) -> bool {
        let mut members = self.members.iter_mut();
        let Some(member) =
            members.find(|one| one.peer_urls[0] == peer_url && one.client_urls.is_empty())
        else {
            return false;
        };
        name.clone_into(&mut member.name);
        member.client_urls = vec![client_url(peer_url)];
        true
    }

    /// The members that run, on whichever machines have their data.
    fn running<'a>(&'a self, machines: &'a Machines) -> impl Iterator<Item = &'a ListedMember> {
        self.members.iter().filter(|member| {
            !member.client_urls.is_empty()
                && machines
                    .values()
                    .any(|machine| machine.runs_member(&member.name))
        })
    }

    pub fn has_quorum(&self, machines: &Machines) -> bool {
        let voters = self
            .members
            .iter()
            .filter(|member| !member.is_learner)
            .count();
        self.running(machines)
            .filter(|member| !member.is_learner)
            .count()
            >= quorum(voters)
    }

    /// Elects a leader if there is a quorum. It stays the leader as long as it runs.
    pub fn elect(&mut self, machines: &Machines) {
        let voters = self.running(machines).filter(|member| !member.is_learner);
        let voters: Vec<MemberId> = voters.map(|member| member.id).collect();
        if !self.has_quorum(machines) {
            self.leader = None;
        } else if self.leader.is_none_or(|leader| !voters.contains(&leader)) {
            self.leader = voters.first().copied();
            self.term += 1;
            self.formed = true;
        }
    }

    pub fn fill_with_history(&mut self) {
        (self.is_bloated, self.is_full) = (true, true);
    }

    pub fn fill_with_objects(&mut self) {
        (self.used_bytes, self.is_full) = (DEFAULT_QUOTA, true);
    }

    /// Restores a snapshot on the machines of all members, with a new token. The cluster and its members get new IDs, and the
    /// store is older.
    pub fn restore(&mut self) {
        self.id.0 += 0x100;
        for member in &mut self.members {
            self.last_id += 1;
            member.id = MemberId(self.last_id);
        }
        self.leader = None;
        self.revision /= 2;
    }

    /// Becomes a cluster with these IDs, whose only member has this name. A blank server has not been a member before.
    pub fn found_anew(&mut self, id: ClusterId, member: MemberId, name: &str, peer_url: &str) {
        self.members.clear();
        self.add(name, peer_url, false);
        self.last_id -= 1;
        self.start(name, peer_url);
        (self.id, self.members[0].id, self.leader) = (id, member, None);
    }

    fn answer(&self, member: &ListedMember, machine: &Machine) -> Answer {
        let index = u64::try_from(self.revision).unwrap_or_default();
        let alarm = |kind, name, id: MemberId| Alarm {
            kind,
            member: Some(id),
            text: format!("memberID:{} alarm:{name}", id.0),
        };
        let alarms = [
            self.corrupt
                .map(|id| alarm(AlarmKind::Corrupt, "CORRUPT", id)),
            self.is_full
                .then(|| alarm(AlarmKind::NoSpace, "NOSPACE", member.id)),
        ];
        let members = match self.leader {
            None => Err("etcdserver: request timed out".to_owned()),
            Some(_) if member.is_learner => Err("a learner has no list of members".to_owned()),
            Some(_) => Ok(self.members.clone()),
        };
        Answer {
            cluster_id: machine.other_cluster.unwrap_or(self.id),
            member_id: member.id,
            leader: self.leader,
            raft_term: self.term,
            raft_index: index,
            raft_applied_index: index,
            db_size_bytes: 1 << 20,
            version: machine.servers.member.as_ref().unwrap().version.clone(),
            is_learner: member.is_learner,
            errors: alarms.into_iter().flatten().collect(),
            revision: if members.is_ok() { self.revision } else { 0 },
            members,
        }
    }

    fn listed(&mut self, id: MemberId) -> Result<&mut ListedMember, &'static str> {
        let mut members = self.members.iter_mut();
        members
            .find(|member| member.id == id)
            .ok_or("etcdserver: member not found")
    }
}

/// The operator's clients for the members of a cluster with this CA.
pub struct Clients {
    pub world: Shared,
    pub ca_pem: String,
}

/// A member that a client has reached.
struct Reached {
    machine: String,
    founding: String,
    member: ListedMember,
}

fn failed(endpoint: &MemberEndpoint, message: &str) -> EtcdError {
    EtcdError::Call {
        endpoint: endpoint.client_url.clone(),
        class: EtcdErrorClass::of(message),
        message: message.to_owned(),
    }
}

impl Clients {
    fn reach(&self, world: &World, at: &MemberEndpoint) -> Result<Reached, EtcdError> {
        let silent = || EtcdError::Silent {
            endpoint: at.client_url.clone(),
        };
        let refused = || EtcdError::Unreachable {
            endpoint: at.client_url.clone(),
            source: ErrorKind::ConnectionRefused.into(),
        };
        let address = address_in(&at.client_url).ok_or_else(silent)?;
        let (name, machine) = world.machine_at(address).ok_or_else(silent)?;
        let listener = machine.listener(2379).ok_or_else(refused)?;
        let founding = machine.founding.clone().unwrap();
        let etcd = &world.etcds[&founding];
        // A member ends when it is removed.
        let member = etcd
            .members
            .iter()
            .find(|member| Some(&member.name) == machine.data_of.as_ref());
        let member = member.ok_or_else(refused)?.clone();
        if !etcd.formed {
            return Err(silent());
        }
        handshake(listener, &self.ca_pem, world.clock.now())
            .map_err(|error| failed(at, &error.to_string()))?;
        Ok(Reached {
            machine: name.clone(),
            founding,
            member,
        })
    }

    fn call<'a, T: Send + 'a>(
        &'a self,
        at: &'a MemberEndpoint,
        work: impl FnOnce(&mut World, Reached) -> Result<T, &'static str> + Send + 'a,
    ) -> Asked<'a, T> {
        Box::pin(async move {
            let mut world = self.world.lock();
            let reached = self.reach(&world, at)?;
            work(&mut world, reached).map_err(|message| failed(at, message))
        })
    }

    /// Changes the members, as far as etcd itself allows it. `words` describes the call from the operation on record.
    fn change<'a>(
        &'a self,
        through: &'a MemberEndpoint,
        words: impl FnOnce(&Etcd, &dyn Fn(&str) -> Option<String>) -> String + Send + 'a,
        work: impl FnOnce(&mut Etcd, MemberId) -> Result<(), &'static str> + Send + 'a,
    ) -> Asked<'a, ()> {
        self.call(through, |world, reached| {
            let cluster =
                world.seed.store.all("EtcdCluster").find(|one| {
                    one.text("/status/ledger/founding/token") == Some(&reached.founding)
                });
            let pending =
                &cluster.expect("an EtcdCluster has this founding")["status"]["pendingOperation"];
            assert!(
                pending.is_object(),
                "members are changed without a step on record"
            );
            let etcd = world.etcds.get_mut(&reached.founding).unwrap();
            let step = words(etcd, &|field| pending[field].as_str().map(str::to_owned));
            let done = match (etcd.refuses, etcd.leader) {
                (Some(why), _) => Err(why),
                (None, None) => Err("etcdserver: no leader"),
                (None, Some(_)) => work(etcd, reached.member.id),
            };
            world.log.say(format!(
                "calls etcd: {step} ({})",
                done.err().unwrap_or("done")
            ));
            world.settle();
            done
        })
    }
}

impl EtcdApi for Clients {
    fn probe<'a>(&'a self, member: &'a MemberEndpoint) -> Asked<'a, Answer> {
        self.call(member, |world, reached| {
            Ok(world.etcds[&reached.founding]
                .answer(&reached.member, &world.machines[&reached.machine]))
        })
    }

    fn active_peers<'a>(&'a self, member: &'a MemberEndpoint) -> Asked<'a, BTreeSet<MemberId>> {
        self.call(member, |world, reached| {
            let running = world.etcds[&reached.founding].running(&world.machines);
            Ok(running
                .map(|peer| peer.id)
                .filter(|id| *id != reached.member.id)
                .collect())
        })
    }

    fn add_learner<'a>(&'a self, through: &'a MemberEndpoint, peer_url: &'a str) -> Asked<'a, ()> {
        self.change(
            through,
            |_, pending| {
                format!(
                    "add learner {} on machine {}",
                    pending("name").unwrap(),
                    pending("machine").unwrap()
                )
            },
            move |etcd, _| {
                if etcd
                    .members
                    .iter()
                    .any(|member| member.peer_urls[0] == peer_url)
                {
                    return Err("etcdserver: Peer URLs already exists");
                }
                etcd.add("", peer_url, true);
                Ok(())
            },
        )
    }

    fn promote<'a>(&'a self, leader: &'a MemberEndpoint, id: MemberId) -> Asked<'a, ()> {
        self.change(
            leader,
            move |_, pending| format!("promote learner {id} of machine {}", pending("machine").unwrap()),
            move |etcd, _| {
                let learner = etcd.listed(id)?;
                if learner.unstarted() {
                    return Err("etcdserver: can only promote a learner member which is in sync with leader");
                }
                learner.is_learner = false;
                Ok(())
            },
        )
    }

    fn remove<'a>(&'a self, through: &'a MemberEndpoint, id: MemberId) -> Asked<'a, ()> {
        self.change(
            through,
            move |_, pending| match pending("machine") {
                Some(machine) => format!("remove member {id} of machine {machine}"),
                None => format!("remove member {id}"),
            },
            move |etcd, _| {
                etcd.listed(id)?;
                etcd.members.retain(|member| member.id != id);
                Ok(())
            },
        )
    }

    fn move_leader<'a>(&'a self, leader: &'a MemberEndpoint, to: MemberId) -> Asked<'a, ()> {
        self.change(
            leader,
            move |etcd, _| format!("move the leader from {} to {to}", etcd.leader.unwrap_or(to)),
            move |etcd, asked| {
                if etcd.leader != Some(asked) {
                    return Err("etcdserver: not leader");
                }
                etcd.leader = Some(to);
                Ok(())
            },
        )
    }

    fn access<'a>(
        &'a self,
        through: &'a MemberEndpoint,
        question: &'a AccessQuestion,
    ) -> Asked<'a, Access> {
        self.call(through, move |world, reached| {
            let etcd = &world.etcds[&reached.founding];
            let mut access = Access {
                revision: etcd.revision,
                ..etcd.auth.access.clone()
            };
            access.users.retain(|name, _| question.names.contains(name));
            access.roles.retain(|name, _| question.names.contains(name));
            access.filled.retain(|prefix| {
                question
                    .keyspaces
                    .iter()
                    .any(|asked| asked.prefix == *prefix)
            });
            Ok(access)
        })
    }

    fn change_access<'a>(
        &'a self,
        through: &'a MemberEndpoint,
        call: &'a AccessCall,
    ) -> Asked<'a, ()> {
        self.call(through, move |world, reached| {
            let done = world
                .etcds
                .get_mut(&reached.founding)
                .unwrap()
                .auth
                .make(call);
            let failure = done
                .err()
                .map(|why| format!(" ({why})"))
                .unwrap_or_default();
            world.log.push(Entry::Access(words(call) + &failure));
            done
        })
    }

    fn disarm_all<'a>(&'a self, through: &'a MemberEndpoint) -> Asked<'a, ()> {
        self.call(through, |world, reached| {
            world.etcds.get_mut(&reached.founding).unwrap().corrupt = None;
            Ok(())
        })
    }

    fn space<'a>(&'a self, member: &'a MemberEndpoint) -> Asked<'a, Space> {
        self.call(member, |world, reached| {
            let (etcd, disk) = (
                &world.etcds[&reached.founding],
                &world.machines[&reached.machine].disk,
            );
            let quota = disk.value(&MachinePod::Etcd.manifest(), "--quota-backend-bytes=");
            Ok(Space {
                file_bytes: if etcd.is_bloated {
                    DEFAULT_QUOTA
                } else {
                    etcd.used_bytes
                },
                used_bytes: etcd.used_bytes,
                quota_bytes: quota
                    .and_then(|bytes| bytes.parse().ok())
                    .unwrap_or(DEFAULT_QUOTA),
                revision: etcd.revision,
            })
        })
    }

    fn hash<'a>(&'a self, member: &'a MemberEndpoint, _: i64) -> Asked<'a, (u32, i64)> {
        self.call(member, |world, reached| {
            let etcd = &world.etcds[&reached.founding];
            let is_corrupt = etcd.corrupt.or(etcd.diverged) == Some(reached.member.id);
            Ok((is_corrupt.into(), 0))
        })
    }

    fn compact<'a>(&'a self, member: &'a MemberEndpoint, _: i64) -> Asked<'a, ()> {
        self.call(member, |_, _| Ok(()))
    }

    fn defragment<'a>(&'a self, member: &'a MemberEndpoint) -> Asked<'a, ()> {
        self.call(member, |world, reached| {
            world.etcds.get_mut(&reached.founding).unwrap().is_bloated = false;
            Ok(())
        })
    }

    fn disarm_no_space<'a>(&'a self, through: &'a MemberEndpoint) -> Asked<'a, ()> {
        self.call(through, |world, reached| {
            let etcd = world.etcds.get_mut(&reached.founding).unwrap();
            etcd.is_full = etcd.is_bloated;
            Ok(())
        })
    }

    /// Bootstrap tokens stay; `tests/e2e/seeded/restore.rs` checks that they go.
    fn delete_prefix<'a>(&'a self, through: &'a MemberEndpoint, _: &'a str) -> Asked<'a, ()> {
        self.call(through, |_, _| Ok(()))
    }

    fn snapshot<'a>(
        &'a self,
        member: &'a MemberEndpoint,
    ) -> BoxStream<'a, Result<Bytes, EtcdError>> {
        let taken = self.call(member, |world, _| Ok(world.take_snapshot()));
        stream::once(taken).boxed()
    }

    fn verified_snapshot<'a>(&'a self, member: &'a MemberEndpoint) -> Asked<'a, Verified> {
        self.call(member, |world, _| {
            world.log.say("verifies a snapshot".to_owned());
            Ok(Verified {
                size_bytes: 1 << 20,
                sha256: "0".repeat(64),
            })
        })
    }
}

fn words(call: &AccessCall) -> String {
    match call {
        AccessCall::AddRole(role) => format!("add role {role}"),
        AccessCall::Grant { role, grant } | AccessCall::Revoke { role, grant } => {
            let verb = match call {
                AccessCall::Grant { .. } => "grant",
                _ => "revoke",
            };
            let key = String::from_utf8_lossy(&grant.key);
            format!("{verb} {role} {:?} on {key}", grant.permission)
        }
        AccessCall::AddUser(user) => format!("add user {user}"),
        AccessCall::GiveRole { user, role } => format!("give {user} role {role}"),
        AccessCall::TakeRole { user, role } => format!("take role {role} from {user}"),
        AccessCall::Enable => "ask for users from now on".to_owned(),
        AccessCall::Compact(_) => "compact".to_owned(),
        AccessCall::DeleteUser(user) => format!("delete user {user}"),
        AccessCall::DeleteKeys(keyspace) => format!("delete keys under {}", keyspace.prefix),
        AccessCall::DeleteRole(role) => format!("delete role {role}"),
    }
}
