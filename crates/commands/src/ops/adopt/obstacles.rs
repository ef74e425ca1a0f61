//! What keeps a cluster from being adopted, whatever its files say in detail. Pure.

use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt;
use seedbed_clients::workload::{NodeMarks, is_control_plane_node};
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{MachineConfig, MachineConfigFormat, Profile};
use seedbed_core::domain::{ClusterId, ControlPlane, KubeVersion, MemberId, show};
use seedbed_core::machine::{KUBELET_CONFIG, KUBELET_FLAGS, MachinePod};
use seedbed_core::pki::Ca;
use seedbed_core::versions::supported_minors;
use serde::Deserialize;

use super::Result;
use super::findings::Findings;
use super::found::Found;
use super::keys::AUTHORITIES;
use super::meaning::{DROP_IN, PACKAGED_DROP_IN, document};
use crate::ops::manifest::Manifest;

/// Files that Seedbed adds to those that an agent reports.
const OWN_FILES: usize = 32;

/// Refuses a manifest that describes no cluster of kubeadm with agents.
pub(super) fn of_manifest(manifest: &Manifest) -> Result<()> {
    let ([object], []) = (&manifest.control_planes[..], &manifest.etcd_clusters[..]) else {
        return Err(
            "give one ControlPlane and no EtcdCluster, as seedbed adopt prints them".into(),
        );
    };
    let is_script = |config: &Option<MachineConfig>| {
        config.as_ref().and_then(|config| config.format) == Some(MachineConfigFormat::Script)
    };
    let (spec, mut pools) = (&object.spec, manifest.node_pools.iter().map(|it| &it.spec));
    let wrong = if spec.profile != Some(Profile::Kubeadm) {
        "spec.profile is not Kubeadm, so machines would not have kubeadm's files; set it"
    } else if spec
        .endpoint
        .as_ref()
        .is_some_and(|it| it.virtual_ip.is_some())
    {
        "spec.endpoint.virtualIP is set, which kubeadm cannot keep up; use a load balancer"
    } else if spec
        .certificates
        .as_ref()
        .is_some_and(|it| it.ca_keys_on_nodes.is_some())
    {
        "spec.certificates.caKeysOnNodes is set, but kubeadm has all keys on all machines; remove it"
    } else if !(spec.has_agent() && is_script(&spec.machine_config))
        || pools
            .any(|it| !(it.has_agent() && is_script(&it.machine_config) && it.machines.is_some()))
    {
        "each object needs spec.machines, spec.agent.enabled and spec.machineConfig.format: Script; set them"
    } else {
        return Ok(());
    };
    Err(wrong.into())
}

/// Refuses Nodes that kubeadm has not made, before anything connects to them.
pub(super) fn of_nodes(nodes: &[Node]) -> Result<()> {
    let is_other = |version: &&str| version.contains("+k3s") || version.contains("+rke2");
    if let Some(version) = nodes.iter().map(kubelet_of).find(is_other) {
        return Err(format!(
            "its kubelets are {}, which kubeadm has not set up; only its clusters can be adopted",
            show(version)
        )
        .into());
    }
    match nodes.iter().any(is_control_plane_node) {
        true => Ok(()),
        false => Err("no Node is of the control plane, as where a cloud runs that; only clusters of kubeadm can be adopted".into()),
    }
}

pub(super) fn kubelet_of(node: &Node) -> &str {
    let info = node.status.as_ref().and_then(|it| it.node_info.as_ref());
    info.map_or("", |info| &info.kubelet_version)
}

/// Refuses machines from which no manifest can be written.
pub(super) fn of_machines(machines: &[Found]) -> Result<()> {
    let mut findings = Findings::default();
    let first = machines.iter().find(|found| found.serves());
    for (index, found) in machines.iter().enumerate() {
        let twin = machines[..index].iter().find(|it| it.name == found.name);
        let twin = twin.map(|it| {
            format!(
                "is reached as {} and as {}; give each machine once",
                it.destination, found.destination
            )
        });
        let obstacle = twin.or_else(|| not_of_kubeadm(found));
        let obstacle = obstacle
            .or_else(|| unlike(found, first?))
            .or_else(|| of_control_plane(found));
        if let Some(text) = obstacle {
            findings.obstacle(&found.name, text);
        }
    }
    let count = machines.iter().filter(|found| found.serves()).count();
    if findings.obstacles.is_empty() && count == 0 {
        let text =
            "has none of these machines, which are workers; give one of its machines as HOST";
        findings.obstacle("the control plane", text);
    } else if findings.obstacles.is_empty() && ![1, 3, 5, 7].contains(&count) {
        let text = format!(
            "has {count} machines here, and needs 1, 3, 5 or 7; give all of them as HOST, or join or reset one with kubeadm"
        );
        findings.obstacle("the control plane", text);
    }
    findings.refuse("nothing was changed")
}

fn not_of_kubeadm(found: &Found) -> Option<String> {
    let (facts, has) = (&found.facts, |path: &str| found.files.contains_key(path));
    let drop_in = if has(DROP_IN) {
        DROP_IN
    } else {
        PACKAGED_DROP_IN
    };
    let needed = [
        "/etc/kubernetes/kubelet.conf",
        KUBELET_CONFIG,
        KUBELET_FLAGS,
        drop_in,
    ];
    let most = Bound::MachineSpecFiles.limit() - OWN_FILES;
    Some(if let Some(other) = &facts.other_distribution {
        format!(
            "runs {}; only clusters of kubeadm can be adopted",
            show(other)
        )
    } else if let Some(files) = facts.file_count.filter(|it| *it > most) {
        format!(
            "has {files} files in /etc/kubernetes, where an agent reads {most}; move others away, such as kubeadm's backups in tmp"
        )
    } else if let Some(path) = needed.into_iter().find(|path| !has(path)) {
        format!(
            "has no {path}, which kubeadm and its packages leave; only such clusters can be adopted, not those of kubespray"
        )
    } else if !facts.has_systemd || facts.kubelet_version.is_none() {
        "has no /usr/bin/kubelet that systemd runs; install it there, as the Kubernetes packages do"
            .to_owned()
    } else {
        return None;
    })
}

/// Compares a machine with the `first` of the control plane.
fn unlike(found: &Found, first: &Found) -> Option<String> {
    let ca = format!("{}/ca.crt", first.certificates_dir());
    if found.content(&ca).trim_ascii() != first.content(&ca).trim_ascii() {
        return Some(format!(
            "has another {ca} than {}; leave out machines of other clusters, and finish a change of the CA",
            first.name
        ));
    }
    let pod = first.pod(MachinePod::ApiServer);
    let (version, oldest) = (pod.image().1, supported_minors().into_iter().min()?);
    match KubeVersion::reported(version) {
        None => {
            return Some(format!(
                "its API server has the tag {}, which is no release; use the official images",
                show(version)
            ));
        }
        Some(version) if version.minor < oldest => {
            return Some(format!(
                "the cluster runs {version}; upgrade it with kubeadm to v1.{oldest} first, one minor release at a time"
            ));
        }
        Some(_) => {}
    }
    let pods = MachinePod::ALL[1..]
        .iter()
        .map(|pod| (pod.name(), found.pod(*pod).image().1.to_owned()));
    let kubelet = ("the kubelet", found.facts.kubelet_version.clone()?);
    let (what, other) = pods
        .chain([kubelet])
        .find(|(_, own)| found.serves() && own != version)?;
    Some(format!(
        "versions are mixed: {what} is {}, and the API server of {} is {version}; finish the upgrade with kubeadm",
        show(&other),
        first.name
    ))
}

fn of_control_plane(found: &Found) -> Option<String> {
    let cas = AUTHORITIES
        .iter()
        .filter(|(ca, _)| *ca != Ca::Etcd || found.has(MachinePod::Etcd));
    let mut keys = cas
        .map(|(_, name)| format!("{name}.key"))
        .chain(["sa.key".to_owned()]);
    if let Some(key) = keys.find(|key| found.serves() && found.pki(key).is_empty()) {
        let folder = found.certificates_dir();
        return Some(format!(
            "has no {folder}/{key}, without which Seedbed cannot sign; copy it there"
        ));
    }
    let copy = found.other_pods().find(|file| {
        let name = &document(&file.content)["metadata"]["name"];
        MachinePod::ALL.iter().any(|pod| name == pod.name())
    });
    copy.map(|file| {
        format!(
            "the kubelet may run {} in place of kubeadm's manifest; move it out of that folder",
            file.path
        )
    })
}

/// A member of etcd as its peers describe it.
#[derive(Clone, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
struct Listed {
    id: u64,
    #[serde(default)]
    name: String,
    #[serde(rename = "peerURLs")]
    peer_urls: Vec<String>,
    #[serde(default, rename = "isLearner")]
    is_learner: bool,
}

/// The ID of the cluster, and those of its members in the order of the machines.
pub(super) type Members = (ClusterId, Vec<MemberId>);

/// etcd's members, if all machines agree on them, and each is the voter of one machine.
pub(super) fn members(
    control_plane: &ControlPlane,
    machines: &[Found],
) -> std::result::Result<Members, String> {
    let mut agreed = None;
    for found in machines.iter().filter(|found| found.serves()) {
        let listed = serde_json::from_str::<Vec<Listed>>(&found.facts.members_json).ok();
        let (id, mut listed) = found.facts.cluster_id.zip(listed).ok_or_else(|| {
            let why = found.facts.etcd_error.as_deref().unwrap_or("no answer");
            format!("the member on {} cannot be asked ({why}); install curl there, and see that etcd runs", found.name)
        })?;
        listed.sort();
        if *agreed.get_or_insert((id, listed.clone())) != (id, listed) {
            return Err(format!(
                "{} knows other members than the others; wait until they agree",
                found.name
            ));
        }
    }
    let (id, mut listed) = agreed.ok_or("no machine has a member")?;
    if let Some(learner) = listed.iter().find(|member| member.is_learner) {
        return Err(format!(
            "member {:x} is a learner; promote or remove it with etcdctl",
            learner.id
        ));
    }
    let mut members = Vec::new();
    for machine in &control_plane.machines {
        let (name, url) = (machine.name.as_str(), machine.peer_url());
        let its = listed
            .iter()
            .position(|it| it.name == name && it.peer_urls == [&*url]);
        let its = its.ok_or_else(|| format!("no member is called {name} and has only {url}; reset that machine, and join it again"))?;
        members.push(MemberId(listed.remove(its).id));
    }
    match listed.first() {
        None => Ok((id, members)),
        Some(other) => Err(format!(
            "member {:x} ({}) is on none of these machines; add its machine, or remove it with etcdctl",
            other.id,
            show(&other.name)
        )),
    }
}

/// Compares the Nodes of the cluster with the machines.
pub(super) fn of_inventory(nodes: &[Node], machines: &[Found], findings: &mut Findings) {
    for found in machines {
        let installed = found.facts.kubelet_version.as_deref().unwrap_or_default();
        match nodes
            .iter()
            .find(|node| node.name_any() == found.name)
            .map(kubelet_of)
        {
            None => findings.obstacle(
                &found.name,
                "has no Node; see that its kubelet runs, or leave it out",
            ),
            Some(runs) if runs != installed => {
                let text = format!(
                    "runs the kubelet {}, and has {} installed; restart it",
                    show(runs),
                    show(installed)
                );
                findings.obstacle(&found.name, text);
            }
            Some(_) => {}
        }
    }
    for node in nodes {
        let name = node.name_any();
        let found = machines.iter().find(|found| found.name == name);
        if is_control_plane_node(node) && !found.is_some_and(Found::serves) {
            findings.obstacle(&name, "is a Node of the control plane, and none of its machines; list it, or delete the Node");
        } else if found.is_none() {
            findings.note(&name, "is left out: renew and upgrade it with kubeadm");
        }
    }
}

/// Refuses a manifest for which the operator would taint a Node of the control plane, or take its taint off.
pub(super) fn of_taints(nodes: &[Node], wanted: &[NodeMarks], findings: &mut Findings) {
    for marks in wanted {
        let name = marks.node.as_str();
        let node = nodes.iter().find(|node| node.name_any() == name);
        if node.is_some_and(|node| marks.change(&node.clone().into()).taints.is_some()) {
            let text = format!(
                "its Node has other taints than the manifest; write them into spec.machines[{name}].taints, or [] for none"
            );
            findings.obstacle(name, text);
        }
    }
}
