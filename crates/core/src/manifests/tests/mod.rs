//! Tests, one file per subject, and what they share.

mod files;
mod forbidden;
mod hardened;
mod inputs;
mod known_flags;
mod kubeconfigs;
mod kubelet;
mod patch_limits;
mod patch_messages;
mod patches;
mod patches_that_run;
mod pods;
mod random;
mod spelling;

use std::collections::BTreeMap;

use serde_json::Value;
use zeroize::Zeroizing;

use super::*;
use crate::crd::Arg;
use crate::domain::{
    CaKeyPlacement, ControlPlane, Etcd, EtcdMembers, InitialCluster, InitialClusterState, Machine,
    Member, Profile,
};
use crate::machine::NodeFile;
use crate::pki::fixture::control_plane;
use crate::pki::{ClusterPki, EncryptionKeys, KeyPair, Leaf, MachinePki, ServiceAccountKeys};

/// A placeholder for a certificate and its key, which no test parses.
fn pair(name: &str) -> KeyPair {
    KeyPair {
        certificate_pem: format!("certificate of {name}\n"),
        key_pem: Zeroizing::new(format!("key of {name}\n")),
    }
}

pub(crate) fn cluster() -> ClusterPki {
    ClusterPki {
        ca: pair("ca").into(),
        etcd_ca: Some(pair("etcd-ca").into()),
        front_proxy_ca: pair("front-proxy-ca").into(),
        agent_ca: Some(pair("agents").into()),
        service_account: ServiceAccountKeys {
            public_pem: "public\n".to_owned(),
            private_pem: Zeroizing::new("private\n".to_owned()),
        },
        encryption: Some(EncryptionKeys(
            [("key1".to_owned(), Zeroizing::new([7; 32]))].into(),
        )),
    }
}

/// A control plane as kubeadm sets it up.
fn kubeadm(machines: u8) -> ControlPlane {
    let mut control_plane = control_plane(machines);
    control_plane.profile = Profile::Kubeadm;
    control_plane.ca_keys_on_nodes = CaKeyPlacement::All;
    control_plane.os_preparation = false;
    control_plane
}

/// The settings of the stacked members.
fn members(control_plane: &mut ControlPlane) -> &mut EtcdMembers {
    match &mut control_plane.etcd {
        Etcd::Stacked(members) => members,
        Etcd::External(_) => panic!("its etcd is external"),
    }
}

fn leaves() -> MachinePki {
    Leaf::ALL
        .into_iter()
        .map(|leaf| (leaf, pair(&format!("{leaf:?}"))))
        .collect()
}

fn founding(control_plane: &ControlPlane) -> InitialCluster {
    InitialCluster {
        token: "token".to_owned(),
        members: control_plane.machines.iter().map(Member::founder).collect(),
        state: InitialClusterState::New,
    }
}

fn render(control_plane: &ControlPlane, machine: &Machine) -> Vec<NodeFile> {
    let founding = founding(control_plane);
    machine_files(control_plane, machine, &founding, &cluster(), &leaves()).unwrap()
}

/// The files of the first machine as text, by path.
pub fn texts(control_plane: &ControlPlane) -> BTreeMap<String, String> {
    render(control_plane, &control_plane.machines[0])
        .into_iter()
        .map(|file| (file.path, String::from_utf8(file.content.to_vec()).unwrap()))
        .collect()
}

/// A static pod of the first machine.
fn pod(control_plane: &ControlPlane, name: &str) -> Value {
    let text = &texts(control_plane)[&format!("/etc/kubernetes/manifests/{name}.yaml")];
    serde_saphyr::from_str(text).unwrap()
}

/// The command line of a static pod of the first machine.
fn command(control_plane: &ControlPlane, name: &str) -> Vec<String> {
    let pod = pod(control_plane, name);
    let command = pod["spec"]["containers"][0]["command"].as_array().unwrap();
    command
        .iter()
        .map(|part| part.as_str().unwrap().to_owned())
        .collect()
}

fn arg(name: &str, value: &str) -> Arg {
    Arg {
        name: name.to_owned(),
        value: value.to_owned(),
    }
}
