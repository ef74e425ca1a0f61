//! Everything around the operator: the seed, the machines, and the clusters that run on them.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use seedbed::machine::virtual_ip;
use seedbed::objects::names;
use seedbed::pki::secret_names;
use seedbed::runtime::clock::Clock;

use crate::etcd::Etcd;
use crate::machine::Machine;
use crate::own_seed::Data;
use crate::seed::Seed;
use crate::transcript::Log;
use crate::workload::Workload;

#[derive(Clone)]
pub struct World {
    pub clock: Clock,
    pub seed: Seed,
    pub machines: BTreeMap<String, Machine>,
    /// By founding token.
    pub etcds: BTreeMap<String, Etcd>,
    /// By ControlPlane.
    pub workloads: BTreeMap<String, Workload>,
    /// How long the agents on machines of EtcdClusters take to answer.
    pub agents_take: Duration,
    /// The API servers on the machines serve the objects of the seed, too.
    pub is_own_seed: bool,
    /// Kubelets renew Leases, by which [`World::tick`] judges their Nodes.
    pub has_heartbeats: bool,
    /// A command runs the controllers. The simulation runs them for it.
    pub has_stand_in: bool,
    /// Admission refuses to change objects with this name.
    pub denied_name: Option<&'static str>,
    /// A restore has just replaced the data.
    pub has_gone_back: bool,
    /// After so many writes of Secrets, the operator is as good as dead: the seed takes no write any more.
    pub secret_writes_left: Option<u32>,
    /// So many more writes to machines are answered. The next one is carried out, and its reply is lost.
    pub replies_left: Option<u32>,
    /// A snapshot of etcd contains its index here.
    pub snapshots: Vec<Arc<Data>>,
    /// The virtual IP and the load balancers drop all packets.
    pub is_endpoint_down: bool,
    /// They drop only those of the seed.
    pub is_endpoint_cut_off: bool,
    /// The scheduler crashes on every machine.
    pub is_scheduler_down: bool,
    /// Since then, CoreDNS has learnt no names.
    pub dns_frozen_at: Option<jiff::Timestamp>,
    /// The events of type Warning, each as its reason and its note.
    pub warnings: Vec<String>,
    pub log: Log,
}

/// The world, for the script and for the operator's connections.
#[derive(Clone)]
pub struct Shared(Arc<Mutex<World>>);

impl Shared {
    pub fn new(world: World) -> Self {
        Self(Arc::new(Mutex::new(world)))
    }

    pub fn lock(&self) -> MutexGuard<'_, World> {
        self.0.lock().unwrap()
    }
}

impl World {
    pub fn new() -> Self {
        Self {
            clock: Clock::manual("2027-01-01T00:00:00Z".parse().unwrap()),
            seed: Seed::default(),
            machines: BTreeMap::new(),
            etcds: BTreeMap::new(),
            workloads: BTreeMap::new(),
            agents_take: Duration::ZERO,
            is_own_seed: false,
            has_heartbeats: false,
            has_stand_in: false,
            denied_name: None,
            has_gone_back: false,
            secret_writes_left: None,
            replies_left: None,
            snapshots: Vec::new(),
            is_endpoint_down: false,
            is_endpoint_cut_off: false,
            is_scheduler_down: false,
            dns_frozen_at: None,
            warnings: Vec::new(),
            log: Log::default(),
        }
    }

    /// Images a machine: its disk is empty, and it boots from what is published for it now, or from `secret`.
    pub fn boot(&mut self, name: &str, secret: Option<&str>) -> Result<(), String> {
        let config = self.seed.store.all("Secret").find(|found| match secret {
            Some(secret) => found.id.name == secret,
            None => {
                found.label(names::LABEL_MACHINE) == Some(name)
                    && found.label(names::LABEL_CONTENT) == Some(names::CONTENT_MACHINE_CONFIG)
            }
        });
        let config = config.filter(|found| found["data"].get(secret_names::VALUE).is_some());
        let config = config.ok_or("nothing is published for it")?;
        let first = u8::try_from(self.machines.len() + 1).unwrap();
        let mut addresses = (first..).map(|last| Ipv4Addr::new(198, 18, 9, last));
        let unused = addresses
            .find(|address| {
                self.machines
                    .values()
                    .all(|machine| machine.address != *address)
            })
            .unwrap();
        let leased = self
            .machines
            .get(name)
            .map_or(unused.into(), |before| before.address);
        let machine = Machine::boot(name, config, leased, &self.seed, self.clock.now());
        self.machines.insert(name.to_owned(), machine);
        Ok(())
    }

    /// The machine that the seed reaches at an address, with its name.
    pub fn machine_at(&self, address: IpAddr) -> Option<(&String, &Machine)> {
        self.machines_at(&address.to_string())
            .find(|(_, machine)| machine.answers())
    }

    /// The running machines behind a host. Each control plane has a load balancer at `api.NAME.example.net`.
    pub fn machines_at(&self, host: &str) -> impl Iterator<Item = (&String, &Machine)> + use<'_> {
        let (host, address) = (host.to_owned(), host.parse::<IpAddr>().ok());
        let is_behind = move |machine: &Machine| {
            let settings = machine.disk.text(virtual_ip::SETTINGS);
            let settings =
                settings.map(|text| serde_json::from_str::<virtual_ip::Settings>(text).unwrap());
            let balancer = machine
                .control_plane
                .as_ref()
                .map(|name| format!("api.{name}.example.net"));
            let shares = settings.is_some_and(|settings| Some(settings.address()) == address)
                || balancer.as_ref() == Some(&host);
            Some(machine.address) == address
                || (shares && !self.is_endpoint_down && self.is_ready(machine))
        };
        self.machines
            .iter()
            .filter(move |(_, machine)| machine.is_on && is_behind(machine))
    }

    /// Whether a machine runs an API server that is ready.
    pub fn is_ready(&self, machine: &Machine) -> bool {
        let has_quorum = |token| {
            self.etcds
                .get(token)
                .is_some_and(|etcd| etcd.has_quorum(&self.machines))
        };
        machine.api_server().is_some() && machine.founding.as_ref().is_none_or(has_quorum)
    }

    /// Counts a reply. Returns whether it is the one to lose.
    pub fn loses_reply(&mut self) -> bool {
        let left = self.replies_left;
        self.replies_left = left.and_then(|left| left.checked_sub(1));
        left == Some(0)
    }

    /// Lets machines do everything that they do by themselves.
    pub fn settle(&mut self) {
        self.start_members();
        for etcd in self.etcds.values_mut() {
            etcd.elect(&self.machines);
        }
        if self.is_own_seed || self.has_heartbeats {
            self.replicate();
        }
        // Whether a controller manager signs, by the ControlPlanes that have an API server.
        let mut serving = BTreeMap::<String, bool>::new();
        let ready = self
            .machines
            .values()
            .filter(|machine| self.is_ready(machine));
        let ready: Vec<_> = ready
            .map(|one| {
                (
                    one.control_plane.clone().unwrap(),
                    one.founding.clone(),
                    Arc::clone(&one.servers),
                )
            })
            .collect();
        for (cluster, founding, servers) in ready {
            let api_server = servers.api_server.as_ref().unwrap();
            *serving.entry(cluster).or_default() |= api_server.has_signer;
            if let Some((founding, prefix)) = founding.zip(api_server.etcd_prefix.clone()) {
                let access = &mut self.etcds.get_mut(&founding).unwrap().auth.access;
                // An API server whose user was deleted writes no more keys.
                let roles = access.users.values().flatten();
                let mut grants = roles.filter_map(|role| access.roles.get(role)).flatten();
                if !access.enabled || grants.any(|grant| grant.key.starts_with(prefix.as_bytes())) {
                    access.filled.insert(prefix);
                }
            }
        }
        for (cluster, has_signer) in serving {
            self.run_workload(&cluster, has_signer);
        }
    }

    fn start_members(&mut self) {
        for machine in self.machines.values_mut().filter(|machine| machine.is_on) {
            let Some((member, token)) = machine
                .servers
                .member
                .as_ref()
                .zip(machine.founding.as_ref())
            else {
                continue;
            };
            // The guard does not start a member that has lost its data.
            if machine.data_of.is_some() || machine.keeps_data_of.as_ref() == Some(&member.name) {
                continue;
            }
            if let Some(founders) = member
                .founders
                .as_ref()
                .filter(|_| !self.etcds.contains_key(token))
            {
                self.etcds
                    .insert(token.clone(), Etcd::found(self.etcds.len(), founders));
            }
            if self
                .etcds
                .get_mut(token)
                .is_some_and(|etcd| etcd.start(&member.name, &member.peer_url))
            {
                machine.data_of = Some(member.name.clone());
            }
        }
    }

    /// Lets the kubelets of a cluster that serves register and run pods. Those of workers request a certificate with their token
    /// first, as soon as the API server accepts it.
    fn run_workload(&mut self, cluster: &str, has_signer: bool) {
        let (workload, now) = (
            self.workloads.entry(cluster.to_owned()).or_default(),
            self.clock.now(),
        );
        if has_signer {
            workload.sign_approved(now);
        }
        for (name, machine) in &self.machines {
            if machine.control_plane.as_deref() == Some(cluster) {
                workload.note_kubelet(name, machine.is_on && !machine.is_kubelet_stopped, now);
            }
        }
        if !self.has_heartbeats {
            workload.mark_dead_nodes(now);
        }
        let machines = self.machines.iter_mut();
        for (name, machine) in machines.filter(|(_, one)| {
            one.is_on && !one.is_kubelet_stopped && one.control_plane.as_deref() == Some(cluster)
        }) {
            if machine.is_registered {
                workload.pull_images(name, now);
                continue;
            }
            let is_signed = machine
                .request
                .as_ref()
                .and_then(|request| workload.is_signed(request));
            if !machine.is_worker() || is_signed == Some(true) {
                workload.register(
                    name,
                    &machine.kubelet_version,
                    Some(machine.address.to_string()),
                    now,
                );
                machine.is_registered = true;
            } else if let Some(token) = machine
                .token()
                .filter(|token| is_signed.is_none() && workload.accepts(token, now))
            {
                let (id, _) = token.split_once('.').unwrap();
                machine.request = Some(workload.request_certificate(name, id, now));
            }
        }
    }

    /// Changes a field in the status of a machine's Node. `None`: it has no Node.
    pub fn report_node(&mut self, name: &str, pointer: &str, value: &str) -> Option<()> {
        let workload = self
            .workloads
            .get_mut(self.machines.get(name)?.control_plane.as_ref()?)?;
        workload.report(name, pointer, value, self.clock.now())
    }

    /// Lets the certificate of a worker's kubelet expire, or lets the kubelet in again with another one. `None`: the worker has no
    /// agent, or no Node.
    pub fn lock_out(&mut self, name: &str, is_out: bool) -> Option<()> {
        self.machines.get_mut(name)?.agent.as_mut()?.kubelet_expired = is_out;
        self.report_node(
            name,
            "/conditions/0/status",
            if is_out { "Unknown" } else { "True" },
        )
    }
}
