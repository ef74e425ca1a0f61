//! Translates a kubeadm configuration into a ControlPlane.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use k8s_openapi::api::core::v1::Taint;
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{
    Certificates, ControlPlane, ControlPlaneSpec, CoreDns, Endpoint, EtcdSource, ExternalEtcd,
    FeatureGate, FreeForm, KeyAlgorithm, KubeProxy, Machine, Network, NodeKubelet,
};
use seedbed_core::domain::Problem;
use seedbed_core::resolve::control_plane::{Inputs, resolve};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::defaults::{Defaults, component_configurations, difference, empty, machine};
use super::documents::{CLUSTER, Document, all, documents, only, typed};
use super::error::ImportError;
use super::kubeadm::{
    ApiEndpoint, ClusterConfiguration, Etcd, InitConfiguration, JoinConfiguration, Networking,
    NodeRegistration,
};
use super::name::{explain_missing_name, object_name};
use super::{by_hand, cluster_api, equivalents, host_files, repeated};
use crate::ops::input;
use crate::ops::objects::against_schema;
use crate::ops::warnings::{is_template, templates};

/// kubeadm's default for `bindPort`.
const API_SERVER_PORT: i32 = 6443;
const NO_KUBE_PROXY: &str = "spec.kubeProxy: no KubeProxyConfiguration was given; if the cluster runs without kube-proxy, \
                             set disabled: true";

/// A kubeadm configuration as a ControlPlane.
pub struct Translation {
    /// The object to review and apply. Strings that are required but not known are empty.
    pub control_plane: ControlPlane,
    /// What was not taken over and what was decided, for people.
    pub notes: Vec<String>,
    /// What has to be filled in or corrected first.
    pub problems: Vec<Problem>,
}

/// Translates the YAML documents in `input`. The object gets `name`, or else the cluster's name.
///
/// # Errors
/// The input cannot be read, or contradicts itself.
pub fn translate(input: &[u8], name: Option<&str>) -> Result<Translation, ImportError> {
    let limit = Bound::KubeadmConfigBytes.limit();
    if input.len() > limit {
        return Err(ImportError::TooLarge { limit });
    }
    let text = input::text(input.to_vec()).ok_or_else(|| ImportError::NotYaml {
        place: "it".to_owned(),
        message: "it is neither UTF-8 nor UTF-16; save it as UTF-8".to_owned(),
    })?;
    let mut notes = Vec::new();
    let mut documents = documents(&text, &mut notes)?;
    let machine_config = cluster_api::unpack(&mut documents, &mut notes)?;
    if documents.iter().all(|document| document.kind == CLUSTER) {
        return Err(ImportError::Nothing);
    }
    let mut control_plane = control_plane(&documents, name, &mut notes)?;
    control_plane.spec.machine_config = machine_config.and_then(said);
    let chosen_name = control_plane.metadata.name.as_deref().unwrap_or_default();
    repeated::remove_volumes(&mut control_plane.spec);
    repeated::remove_arguments(&mut control_plane.spec, chosen_name, &mut notes);
    host_files::account_for(&mut control_plane.spec, &mut notes);
    equivalents::replace_refused(&mut control_plane.spec, &mut notes);
    let resolved = resolve(&control_plane, &Inputs::default());
    let mut problems = resolved
        .err()
        .unwrap_or_else(|| against_schema(&control_plane));
    // Only now, because `resolve` leaves some checks of patched containers to the renderer.
    equivalents::startup_probes(&mut control_plane.spec, &documents, &mut notes);
    explain_missing_name(&control_plane, &mut problems);
    by_hand::note_settings(&control_plane.spec, &mut notes);
    problems.extend(by_hand::patches(&documents));
    problems.extend(templates(&control_plane.spec));
    // Machines without a name, and the replicas of a KubeadmControlPlane, all get the same words.
    let mut seen = BTreeSet::new();
    notes.retain(|note| seen.insert(note.clone()));
    problems.retain(|problem| seen.insert(problem.to_string()));
    Ok(Translation {
        control_plane,
        notes,
        problems,
    })
}

fn control_plane(
    documents: &[Document],
    name: Option<&str>,
    notes: &mut Vec<String>,
) -> Result<ControlPlane, ImportError> {
    let defaults = Defaults::new();
    let cluster: ClusterConfiguration = read(only(documents, "ClusterConfiguration")?, notes)?;
    let kubelet_document = only(documents, "KubeletConfiguration")?;
    let socket =
        kubelet_document.and_then(|kubelet| kubelet.fields["containerRuntimeEndpoint"].as_str());
    let machines = machines(
        &defaults,
        documents,
        socket.filter(|socket| !socket.is_empty()),
        notes,
    )?;
    let init = only(documents, "InitConfiguration")?;
    let skips = skipped_addons(init);
    // kubeadm's own default.
    let cluster_name = cluster
        .cluster_name
        .unwrap_or_else(|| "kubernetes".to_owned());
    let name = object_name(name, &cluster_name, notes);
    let endpoint = cluster.control_plane_endpoint;
    let mut spec = ControlPlaneSpec {
        version: version(cluster.kubernetes_version),
        cluster_name: (cluster_name != name).then_some(cluster_name),
        endpoint: endpoint.map(|endpoint| self::endpoint(&endpoint, &machines)),
        replicas: replicas(machines.len(), notes),
        machines,
        network: said(network(&defaults, cluster.networking)),
        etcd: said(etcd(&defaults, cluster.etcd)),
        api_server: said(cluster.api_server),
        controller_manager: said(cluster.controller_manager),
        scheduler: said(cluster.scheduler),
        core_dns: said(CoreDns {
            disabled: disabled(cluster.dns.disabled, skips.core_dns),
            ..cluster.dns
        }),
        certificates: said(Certificates {
            key_algorithm: key_algorithm(
                &defaults,
                cluster.encryption_algorithm,
                &cluster.feature_gates,
            ),
            leaf_validity: defaults.beyond_duration(
                "certificates.leafValidity",
                cluster.certificate_validity_period,
            ),
            ca_validity: defaults.beyond_duration(
                "certificates.caValidity",
                cluster.ca_certificate_validity_period,
            ),
            directory: defaults.beyond("certificates.directory", cluster.certificates_dir),
            ..Certificates::default()
        }),
        image_repository: defaults.beyond("imageRepository", cluster.image_repository),
        feature_gates: feature_gates(cluster.feature_gates),
        ..empty()
    };
    let (kubelet, kube_proxy) = component_configurations(&spec);
    spec.kubelet = said(NodeKubelet {
        config: component(kubelet_document, &kubelet)?,
        ..NodeKubelet::default()
    });
    let proxy = only(documents, "KubeProxyConfiguration")?;
    spec.kube_proxy = said(KubeProxy {
        disabled: disabled(cluster.proxy.disabled, skips.kube_proxy),
        config: component(proxy, &kube_proxy)?,
    });
    // ConfigMap `kubeadm-config` does not have the phases that were skipped.
    if init.is_none() && proxy.is_none() && spec.kube_proxy.is_none() {
        notes.push(NO_KUBE_PROXY.to_owned());
    }
    Ok(ControlPlane::new(&name, spec))
}

/// Parses the document; without one, returns the type's defaults.
fn read<T: Default + DeserializeOwned + Serialize>(
    document: Option<&Document>,
    notes: &mut Vec<String>,
) -> Result<T, ImportError> {
    document.map_or_else(|| Ok(T::default()), |document| document.read(notes))
}

/// What a component's configuration contains beyond what Seedbed writes anyway.
fn component(
    document: Option<&Document>,
    written: &Value,
) -> Result<Option<FreeForm>, ImportError> {
    let Some(document) = document else {
        return Ok(None);
    };
    let fields = difference(written, &document.fields);
    fields
        .map(|fields| typed(&document.place, &fields))
        .transpose()
}

/// A part of the spec, unless it is empty.
fn said<T: Default + PartialEq>(part: T) -> Option<T> {
    (part != T::default()).then_some(part)
}

/// Adds the `v`, which kubeadm does not require.
fn version(given: Option<String>) -> String {
    let given = given.unwrap_or_default();
    let begins_with_digit = given.starts_with(|first: char| first.is_ascii_digit());
    if begins_with_digit {
        format!("v{given}")
    } else {
        given
    }
}

/// Like kubeadm's `ParseHostPort`. The default port is that of the first API server.
fn endpoint(given: &str, machines: &[Machine]) -> Endpoint {
    let own_port = |machine: &Machine| machine.bind_port.unwrap_or(API_SERVER_PORT);
    let split = given.rsplit_once(':').and_then(|(host, port)| {
        let is_whole = !host.contains(':') || (host.starts_with('[') && host.ends_with(']'));
        Some((host, port.parse().ok()?)).filter(|_| is_whole)
    });
    let (host, port) = split.unwrap_or_else(|| {
        let port = machines.first().map_or(API_SERVER_PORT, own_port);
        (given, port)
    });
    // The default of a ControlPlane is the port that all of its API servers have.
    let is_common = machines.iter().all(|machine| own_port(machine) == port);
    Endpoint {
        host: host.trim_matches(['[', ']']).to_owned(),
        port: (!is_common).then_some(port),
        virtual_ip: None,
        node_local: None,
    }
}

fn network(defaults: &Defaults, given: Networking) -> Network {
    let ranges = |text: String| {
        text.split(',')
            .map(|range| range.trim().to_owned())
            .collect()
    };
    let services = defaults.beyond("network.serviceCIDRs", given.service_subnet);
    Network {
        pod_cidrs: given.pod_subnet.map(ranges),
        service_cidrs: services.map(ranges),
        dns_domain: defaults.beyond("network.dnsDomain", given.dns_domain),
    }
}

fn etcd(defaults: &Defaults, given: Etcd) -> EtcdSource {
    let local = given.local.unwrap_or_default();
    let external = given.external.map(|external| ExternalEtcd {
        // kubeadm stores the default, and takes an empty list for it.
        http_endpoints: external
            .http_endpoints
            .filter(|urls| !urls.is_empty() && *urls != external.endpoints),
        ..external
    });
    EtcdSource {
        data_dir: defaults.beyond("etcd.dataDir", local.data_dir),
        external,
        ..local
    }
}

/// kubeadm generates RSA keys by default. Its feature gate `PublicKeysECDSA` takes precedence over the given algorithm.
fn key_algorithm(
    defaults: &Defaults,
    given: Option<KeyAlgorithm>,
    gates: &BTreeMap<String, bool>,
) -> Option<KeyAlgorithm> {
    let algorithm = match gates.get("PublicKeysECDSA") {
        Some(true) => KeyAlgorithm::EcdsaP256,
        Some(false) => KeyAlgorithm::Rsa2048,
        None => given.unwrap_or(KeyAlgorithm::Rsa2048),
    };
    (!defaults.has("certificates.keyAlgorithm", algorithm.as_str())).then_some(algorithm)
}

fn feature_gates(given: BTreeMap<String, bool>) -> Option<Vec<FeatureGate>> {
    let gates = given.into_iter();
    let gates = gates.map(|(name, enabled)| FeatureGate { name, enabled });
    said(gates.collect())
}

fn disabled(given: Option<bool>, is_skipped: bool) -> Option<bool> {
    (given == Some(true) || is_skipped).then_some(true)
}

/// Addons that `kubeadm init` does not install.
struct SkippedAddons {
    core_dns: bool,
    kube_proxy: bool,
}

fn skipped_addons(init: Option<&Document>) -> SkippedAddons {
    let phases = init.and_then(|init| init.fields["skipPhases"].as_array());
    let skips = |addon: &str| {
        let mut phases = phases.into_iter().flatten();
        phases.any(|phase| phase == "addon" || phase == addon)
    };
    SkippedAddons {
        core_dns: skips("addon/coredns"),
        kube_proxy: skips("addon/kube-proxy"),
    }
}

/// The machine of `kubeadm init`, then those that join as control planes. Those that name no container runtime get the `socket` of
/// all kubelets, which Seedbed would otherwise replace by its default.
fn machines(
    defaults: &Defaults,
    documents: &[Document],
    socket: Option<&str>,
    notes: &mut Vec<String>,
) -> Result<Vec<Machine>, ImportError> {
    let of = |mut node: NodeRegistration, endpoint| {
        node.cri_socket = node.cri_socket.or(socket.map(str::to_owned));
        one(defaults, node, endpoint)
    };
    let mut machines = Vec::new();
    if let Some(document) = only(documents, "InitConfiguration")? {
        let init: InitConfiguration = document.read(notes)?;
        machines.push(of(init.node_registration, init.local_api_endpoint));
    }
    for document in all(documents, "JoinConfiguration") {
        if document.fields.is_object() && document.fields["controlPlane"].is_null() {
            let name = document.fields["nodeRegistration"]["name"].as_str();
            let (place, name) = (&document.place, name.unwrap_or("its machine"));
            notes.push(format!(
                "{place}: {name} is a worker; list it in the machines of a NodePool"
            ));
            continue;
        }
        let join: JoinConfiguration = document.read(notes)?;
        let joining = of(
            join.node_registration,
            join.control_plane.local_api_endpoint,
        );
        // Some installers write both configurations for each machine, and use one of them.
        match machines
            .iter()
            .any(|known| is_same_machine(known, &joining))
        {
            true => notes.push(format!(
                "{}: not taken over, an earlier document has the same machine",
                document.place
            )),
            false => machines.push(joining),
        }
    }
    if machines.is_empty() {
        let note = "spec.machines: no InitConfiguration names a machine; list those of the control plane, and raise \
                    spec.replicas if there are several";
        let unknown = "spec.machines: only the machines know their criSocket, kubeletExtraArgs, taints and patches; add those \
                       that are not the defaults";
        notes.extend([note, unknown].map(str::to_owned));
        machines.push(of(NodeRegistration::default(), ApiEndpoint::default()));
    }
    Ok(machines)
}

/// Whether name or address are the same, and neither differs. kubeadm finds out those that are left open.
fn is_same_machine(one: &Machine, other: &Machine) -> bool {
    let address = |machine: &Machine| {
        machine
            .address
            .parse::<IpAddr>()
            .ok()
            .filter(|address| !address.is_unspecified())
    };
    let addresses = address(one)
        .zip(address(other))
        .map(|(one, other)| one == other);
    let names = (!one.name.is_empty() && !other.name.is_empty()).then(|| one.name == other.name);
    names.or(addresses) == Some(true) && addresses != Some(false)
}

fn one(defaults: &Defaults, node: NodeRegistration, endpoint: ApiEndpoint) -> Machine {
    // A template stands for a name that only the machine knows.
    let name = node
        .name
        .filter(|name| !is_template(name))
        .unwrap_or_default();
    let address = endpoint.advertise_address.unwrap_or_default();
    let is_usual = |taints: &Vec<Taint>| match taints.as_slice() {
        [only] => {
            only.value.is_none() && defaults.has("taints", &format!("{}:{}", only.key, only.effect))
        }
        _ => false,
    };
    // kubeadm adds the scheme to a path.
    let with_scheme = |socket: String| {
        if socket.starts_with('/') {
            format!("unix://{socket}")
        } else {
            socket
        }
    };
    Machine {
        cri_socket: defaults.beyond("machines[].criSocket", node.cri_socket.map(with_scheme)),
        taints: node.taints.filter(|taints| !is_usual(taints)),
        kubelet_extra_args: node.kubelet_extra_args,
        bind_port: defaults.beyond(
            "machines[].bindPort",
            endpoint.bind_port.filter(|port| *port != 0),
        ),
        // Like kubeadm's `GetHostname`.
        ..machine(name.trim().to_lowercase(), address)
    }
}

/// The largest valid number of replicas for this many machines.
fn replicas(machines: usize, notes: &mut Vec<String>) -> i32 {
    let (count, replicas) = match machines {
        0..=2 => (1, 1),
        3 | 4 => (3, 3),
        5 | 6 => (5, 5),
        _ => (7, 7),
    };
    if machines > count {
        notes.push(format!(
            "spec.replicas: {replicas} of {machines} machines serve and the others are spares; it can be 1, 3, 5 or 7"
        ));
    }
    replicas
}

#[cfg(test)]
mod tests {
    use super::*;

    fn port(endpoint: &str, bind_port: i32) -> Option<i32> {
        let kubeadm = "apiVersion: kubeadm.k8s.io/v1beta4\nkind";
        let input = format!(
            "{kubeadm}: ClusterConfiguration\ncontrolPlaneEndpoint: {endpoint}\n---\n\
             {kubeadm}: InitConfiguration\nlocalAPIEndpoint: {{bindPort: {bind_port}}}\n"
        );
        let translation = translate(input.as_bytes(), None).unwrap();
        translation.control_plane.spec.endpoint.unwrap().port
    }

    /// Otherwise clients would connect to the load balancer at the API servers' port.
    #[test]
    fn an_endpoint_keeps_a_port_that_the_api_servers_do_not_have() {
        assert_eq!(port("api.example.net:6443", 8443), Some(6443));
        assert_eq!(port("api.example.net:443", 6443), Some(443));
        assert_eq!(port("'[fd00::10]:443'", 6443), Some(443));
        for endpoint in ["api.example.net", "api.example.net:8443"] {
            assert_eq!(port(endpoint, 8443), None, "{endpoint}");
        }
    }
}
