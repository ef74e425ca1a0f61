//! Values that are parsed once and valid from then on, and the control plane made of them.
//!
//! Answers "is this text a node name, a version, a range?" and holds [`ControlPlane`], the spec with every default
//! applied. Never does IO, and never knows where a value came from: the caller adds the field path to an error. A new
//! kind of value gets its own file here, with its parser and tests.

mod agent;
mod cidr;
mod cluster;
mod duration;
mod etcd;
mod etcd_id;
mod failure_domains;
mod hash;
mod ignored_checks;
mod json;
mod keyspace;
mod kubelet_source;
mod machine;
mod names;
mod node_pool;
mod patch;
mod path;
mod problem;
mod rollout;
mod schedule;
mod shell;
mod size;
mod timestamp;
mod unknown_fields;
mod untrusted;
mod version;

pub use agent::{Agent, AgentServer};
#[doc(hidden)]
pub use cidr::is_public;
pub use cidr::{Cidr, CidrError, is_of_a_machine};
pub use cluster::{ApiServer, CaKeyPlacement, ControlPlane, CoreDns, KubeProxy, Profile};
pub use duration::{DurationError, is_go_duration, parse_go_duration};
pub use etcd::{
    ClientFiles, Etcd, EtcdCluster, EtcdCredentials, EtcdMembers, ExternalEtcd, InitialCluster,
    InitialClusterState, Member,
};
pub use etcd_id::{ClusterId, EtcdIdError, MemberId};
pub use failure_domains::{neighbours, spread};
pub use hash::{hex, sha256_hex};
pub(crate) use ignored_checks::IgnoredChecks;
pub use ignored_checks::failed_check;
pub use json::{depth, elements, json_len, list_items, values, weight};
pub use keyspace::{
    Access, AccessCall, AccessQuestion, COMPACTION_KEY, Grant, Keyspace, Permission, ROOT,
};
pub use kubelet_source::KubeletSource;
pub use machine::{Component, HostPort, Kubelet, Machine, UserFile, client_url, peer_url};
pub use names::{
    NameError, NodeName, dns_subdomain, dns_subdomain_or_wildcard, is_label_value,
    is_qualified_name,
};
pub use node_pool::{NodePool, Worker, Workers};
pub use patch::{Patch, PatchChange, PatchFault};
pub use path::{is_absolute_path, is_below};
pub use problem::{CERTIFICATES_PATH, Problem, ProblemReason};
pub use rollout::{MaintenanceWindow, Rollout};
pub use schedule::{Schedule, ScheduleError};
pub use shell::shell_word;
pub use timestamp::{rfc3339, whole_seconds};
pub use unknown_fields::{UnknownField, unknown_fields};
pub use untrusted::{is_invisible, show, untrusted};
pub use version::{KubeVersion, VersionError};
#[doc(hidden)]
pub use {shell::ssh_destination, size::size_in_words};

// Paths that earlier releases had.
#[doc(hidden)]
pub use self::{InitialCluster as Founding, Patch as KubeletPatch};
