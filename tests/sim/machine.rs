//! A machine: the files from the user data that it has booted with, and the servers that run from them.
//!
//! It is ready as soon as it has booted, and runs none of the commands in its user data (`tests/machines` boots real ones). What
//! takes a real machine seconds or minutes is a separate command in scripts.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use jiff::Timestamp;
use seedbed::domain::{ClusterId, sha256_hex};
use seedbed::machine::member::MemberFault;
use seedbed::machine::{
    AGENT_FOLDER, AGENT_MANIFEST, BOOTSTRAP_KUBECONFIG, MachinePod, ReportedFile, lasting,
};
use seedbed::objects::names;
use seedbed::pki::{certificates_in_der, is_issued_by, secret_names, valid_until};

use crate::agent::Agent;
use crate::own_seed::Data;
use crate::seed::Seed;
use crate::store::Object;
use crate::user_data;

#[derive(Clone)]
pub struct Machine {
    pub address: IpAddr,
    pub booted_at: Timestamp,
    pub is_on: bool,
    /// The seed does not reach it; the other machines do.
    pub is_cut_off: bool,
    /// Its etcd was stopped, by hand or by a fault of its own.
    pub is_etcd_stopped: bool,
    /// Why its etcd does not start, as its agent knows.
    pub etcd_fault: Option<MemberFault>,
    pub is_kubelet_stopped: bool,
    pub is_forwarding_off: bool,
    /// Since then, its kube-proxy has kept its rules as they were.
    pub proxy_frozen_at: Option<Timestamp>,
    /// Its kernel takes neither nftables' rules nor routing rules.
    pub refuses_rules: bool,
    /// Its agent has added the rules for the metadata service.
    pub blocks_metadata: bool,
    /// What its member had when it left the quorum. `None`: it is up to date.
    pub old_data: Option<Arc<Data>>,
    /// Its API server ends at its start.
    pub is_api_server_down: bool,
    /// The cluster ID with which its etcd answers, if that is a wrong one.
    pub other_cluster: Option<ClusterId>,
    /// The etcd member whose data is on its disk.
    pub data_of: Option<String>,
    /// Its guard does not start this member on an empty disk.
    pub keeps_data_of: Option<String>,
    /// The ControlPlane in whose workload cluster it is a Node.
    pub control_plane: Option<String>,
    /// Founding token of the etcd that it is a member of, or that its API server uses. `None`: Seedbed manages no such etcd.
    pub founding: Option<String>,
    pub kubelet_version: String,
    /// The certificate request of its kubelet.
    pub request: Option<String>,
    /// Its Node is registered. A kubelet does that once, when it starts.
    pub is_registered: bool,
    pub disk: Disk,
    pub servers: Arc<Servers>,
    pub agent: Option<Agent>,
}

/// The files of a machine, by path.
#[derive(Clone, Default)]
pub struct Disk(BTreeMap<String, Arc<(ReportedFile, Vec<u8>)>>);

impl Disk {
    fn from_user_data(user_data: &[u8]) -> Self {
        let mut disk = Self::default();
        let files = match str::from_utf8(user_data).unwrap().strip_prefix("#!/bin/sh") {
            Some(script) => user_data::of_script(script),
            None => user_data::parse(user_data).write_files,
        };
        for file in files {
            disk.write(&file.path, file.mode(), file.bytes());
        }
        disk
    }

    pub fn write(&mut self, path: &str, mode: u32, content: Vec<u8>) {
        let reported = ReportedFile {
            path: path.to_owned(),
            mode,
            sha256: sha256_hex(lasting(path, &content)),
        };
        self.0
            .insert(path.to_owned(), Arc::new((reported, content)));
    }

    pub fn remove(&mut self, path: &str) {
        self.0.remove(path);
    }

    pub fn read(&self, path: &str) -> Option<Vec<u8>> {
        Some(self.0.get(path)?.1.clone())
    }

    pub fn text(&self, path: &str) -> Option<&str> {
        std::str::from_utf8(&self.0.get(path)?.1).ok()
    }

    pub fn file(&self, path: &str) -> Option<&ReportedFile> {
        Some(&self.0.get(path)?.0)
    }

    pub fn files(&self) -> impl Iterator<Item = &ReportedFile> {
        self.0.values().map(|file| &file.0)
    }

    /// What follows `start` in a line of a YAML file, such as the value of a flag in a manifest.
    pub fn value(&self, path: &str, start: &str) -> Option<&str> {
        let (_, rest) = self.text(path)?.split_once(start)?;
        Some(rest.lines().next()?.trim_matches(['"', '\'']))
    }

    /// The tag of the image in a manifest.
    fn tag(&self, manifest: &str) -> Option<&str> {
        self.value(manifest, "image: ")?.rsplit(':').next()
    }
}

/// A port that speaks TLS.
#[derive(Clone)]
pub struct Listener {
    pub port: u16,
    /// The certificate of the CA that has signed its own.
    pub ca_pem: String,
    /// Its own, in DER.
    pub certificate: Vec<u8>,
    pub expires: Timestamp,
}

impl Listener {
    fn new(port: u16, certificate: &str, ca: &str, disk: &Disk) -> Option<Self> {
        Some(Self {
            port,
            ca_pem: disk.text(ca)?.to_owned(),
            certificate: certificates_in_der(disk.text(certificate)?)
                .ok()?
                .into_iter()
                .next()?,
            expires: valid_until(&disk.read(certificate)?)?,
        })
    }

    pub fn is_signed_by(&self, ca_pem: &str) -> bool {
        // The first saves the time for a signature.
        self.ca_pem == ca_pem
            || crate::rotation::blocks(ca_pem)
                .any(|ca| is_issued_by(&self.certificate, ca.as_bytes()))
    }
}

pub struct ApiServer {
    pub listener: Listener,
    pub version: String,
    pub etcd_prefix: Option<String>,
    /// The controller manager beside it signs the certificates of kubelets.
    pub has_signer: bool,
}

pub struct Member {
    pub client: Listener,
    pub peer: Listener,
    pub name: String,
    pub peer_url: String,
    pub version: String,
    /// Names and peer URLs of the members with which it founds a cluster; `None`: it only joins one.
    pub founders: Option<Vec<(String, String)>>,
}

/// What the manifests of a machine say.
pub struct Servers {
    pub api_server: Option<ApiServer>,
    pub member: Option<Member>,
    pub agent: Option<Listener>,
}

impl Servers {
    pub fn of(disk: &Disk) -> Arc<Self> {
        Arc::new(Self {
            api_server: api_server(disk),
            member: member(disk),
            agent: agent(disk),
        })
    }
}

fn api_server(disk: &Disk) -> Option<ApiServer> {
    let manifest = MachinePod::ApiServer.manifest();
    let flag = |start| disk.value(&manifest, start);
    let port = flag("--secure-port=")?.parse().unwrap();
    let key = disk.value(
        &MachinePod::ControllerManager.manifest(),
        "--cluster-signing-key-file=",
    );
    Some(ApiServer {
        listener: Listener::new(
            port,
            flag("--tls-cert-file=")?,
            flag("--client-ca-file=")?,
            disk,
        )?,
        version: disk.tag(&manifest)?.to_owned(),
        etcd_prefix: flag("--etcd-prefix=").map(str::to_owned),
        has_signer: key.and_then(|path| disk.file(path)).is_some(),
    })
}

fn member(disk: &Disk) -> Option<Member> {
    let manifest = MachinePod::Etcd.manifest();
    let flag = |start| disk.value(&manifest, start);
    let ca = flag("--trusted-ca-file=")?;
    let members = flag("--initial-cluster=")?
        .split(',')
        .filter_map(|one| one.split_once('='));
    let members = members.map(|(name, url)| (name.to_owned(), url.to_owned()));
    Some(Member {
        client: Listener::new(2379, flag("--cert-file=")?, ca, disk)?,
        peer: Listener::new(2380, flag("--peer-cert-file=")?, ca, disk)?,
        name: flag("--name=")?.to_owned(),
        peer_url: flag("--initial-advertise-peer-urls=")?.to_owned(),
        version: disk.tag(&manifest)?.split('-').next()?.to_owned(),
        founders: (flag("--initial-cluster-state=") != Some("existing")).then(|| members.collect()),
    })
}

fn agent(disk: &Disk) -> Option<Listener> {
    let port = disk
        .value(AGENT_MANIFEST, "--listen=")?
        .rsplit(':')
        .next()?;
    let [certificate, ca] = ["tls.crt", "ca.crt"].map(|name| format!("{AGENT_FOLDER}/{name}"));
    Listener::new(port.parse().unwrap(), &certificate, &ca, disk)
}

/// The address in a URL such as `https://[fd00::1]:2379`.
pub fn address_in(url: &str) -> Option<IpAddr> {
    let (host, _) = url.strip_prefix("https://")?.rsplit_once(':')?;
    host.trim_matches(['[', ']']).parse().ok()
}

impl Machine {
    /// A machine with an empty disk that boots from a machine config. Unless that has an address, it gets the `leased` one.
    pub fn boot(name: &str, config: &Object, leased: IpAddr, seed: &Seed, now: Timestamp) -> Self {
        let disk = Disk::from_user_data(&config.data(secret_names::VALUE).unwrap());
        let servers = Servers::of(&disk);
        let advertised = disk.value(&MachinePod::ApiServer.manifest(), "--advertise-address=");
        let of_member = servers
            .member
            .as_ref()
            .and_then(|member| address_in(&member.peer_url));
        let pool = config.label(names::LABEL_NODE_POOL);
        let control_plane = config.label(match pool {
            Some(_) => names::LABEL_CLUSTER_NAME,
            None => names::LABEL_CONTROL_PLANE,
        });
        let of_control_plane = |pointer| {
            Some(
                seed.get("ControlPlane", control_plane?)?
                    .text(pointer)?
                    .to_owned(),
            )
        };
        let kubelet_version = match pool {
            // Whoever images a worker installs the kubelet that its pool has published, not that of a refused spec.
            Some(pool) => seed
                .get("Secret", &format!("{pool}.nodepool-spec"))
                .and_then(|secret| secret.data("published"))
                .and_then(|spec| serde_json::from_slice::<serde_json::Value>(&spec).ok())
                .and_then(|spec| Some(spec["versions"]["version"].as_str()?.to_owned())),
            None => config
                .annotation(names::ANNOTATION_VERSION)
                .map(str::to_owned),
        };
        let own_etcd = disk.value(&MachinePod::Etcd.manifest(), "--initial-cluster-token=");
        let shared_etcd = || {
            let cluster = seed.get(
                "EtcdCluster",
                &of_control_plane("/spec/etcd/clusterRef/name")?,
            )?;
            Some(cluster.text("/status/ledger/founding/token")?.to_owned())
        };
        Self {
            address: advertised
                .map(|address| address.parse().unwrap())
                .or(of_member)
                .unwrap_or(leased),
            booted_at: now,
            is_on: true,
            is_cut_off: false,
            is_forwarding_off: false,
            proxy_frozen_at: None,
            refuses_rules: false,
            blocks_metadata: false,
            is_etcd_stopped: false,
            etcd_fault: None,
            is_kubelet_stopped: false,
            old_data: None,
            is_api_server_down: false,
            other_cluster: None,
            data_of: None,
            keeps_data_of: config
                .annotation(names::ANNOTATION_KEEPS_DATA_OF)
                .map(str::to_owned),
            control_plane: control_plane.map(str::to_owned),
            founding: own_etcd.map(str::to_owned).or_else(shared_etcd),
            kubelet_version: kubelet_version.unwrap_or_default(),
            request: None,
            is_registered: false,
            agent: servers.agent.as_ref().map(|_| Agent::new(name, &disk)),
            servers,
            disk,
        }
    }

    pub fn is_worker(&self) -> bool {
        self.control_plane.is_some() && self.servers.api_server.is_none()
    }

    /// The bootstrap token of a worker.
    pub fn token(&self) -> Option<&str> {
        self.disk.value(BOOTSTRAP_KUBECONFIG, "token: ")
    }

    pub fn runs_member(&self, name: &str) -> bool {
        self.is_on
            && !self.is_etcd_stopped
            && self.etcd_fault.is_none()
            && self.data_of.as_deref() == Some(name)
    }

    /// Whether the seed reaches it.
    pub fn answers(&self) -> bool {
        self.is_on && !self.is_cut_off
    }

    /// Its API server, if that runs.
    pub fn api_server(&self) -> Option<&ApiServer> {
        self.servers
            .api_server
            .as_ref()
            .filter(|_| self.is_on && !self.is_api_server_down)
    }

    /// When the certificate expires that its kubelet has reloaded. `None`: it signs its own, or is too old to reload one.
    pub fn kubelet_expiry(&self) -> Option<Timestamp> {
        let path = self
            .disk
            .value("/var/lib/kubelet/config.yaml", "tlsCertFile: ")?;
        valid_until(&self.disk.read(path)?).filter(|_| &*self.kubelet_version >= "v1.36")
    }

    /// The server that runs at a port. Kubelets are left out.
    pub fn listener(&self, port: u16) -> Option<&Listener> {
        let member = self
            .servers
            .member
            .as_ref()
            .filter(|member| self.runs_member(&member.name));
        let has_agent = self.agent.as_ref().is_some_and(|agent| !agent.is_stopped);
        let listeners = [
            self.api_server().map(|server| &server.listener),
            member.map(|member| &member.client),
            member.map(|member| &member.peer),
            self.servers.agent.as_ref().filter(|_| has_agent),
        ];
        listeners
            .into_iter()
            .flatten()
            .find(|listener| listener.port == port)
    }
}
