//! Every file of a control-plane machine.

use k8s_openapi::api::core::v1::Pod;

use super::agent::AgentCredentials;
use super::args::BaseArgs;
use super::controller_manager::SIGNING_CERTIFICATE;
use super::kubeconfig::{KubeconfigCa, KubeconfigClient, client_kubeconfig};
use super::os_preparation::Prepared;
use super::place::{
    HEALTHCHECK_CLIENT, PkiFolder, Place, component_folder, kubeadm_kubeconfig, mounted_kubeconfig,
    mounts, place,
};
use super::pod::{completed, to_manifest};
use super::{
    ArgOwner, ManifestError, agent, api_server_files, apiserver, controller_manager,
    controller_manager_signs, etcd, has_patched_container, kubelet, os_preparation, scheduler,
    written,
};
use crate::crd::Arg;
use crate::domain::{
    CaKeyPlacement, Cidr, ControlPlane, Etcd, EtcdCredentials, HostPort, InitialCluster, Machine,
    Profile,
};
use crate::machine::{KUBELET_CLIENT, KUBELET_CONFIG, KUBELET_FLAGS, NodeFile, STATIC_PODS};
use crate::pki::{CertSpec, ClusterPki, KeyPair, Leaf, MachinePki, first_of_bundle, inventory};
use crate::versions::{self, Component};
use crate::yaml::to_yaml;

const KUBELET_DIR: &str = "/var/lib/kubelet";

/// Every file of `machine`, sorted by path, with kubeadm's modes, but without the user's own files (`machineConfig.files`).
///
/// Profile `Kubeadm` gives the files that `kubeadm init` leaves on the first machine, and `kubeadm join --control-plane`
/// on the others. [`inventory::machine_leaves`] decides which leaf certificates a profile has, and `caKeysOnNodes` which
/// CA keys.
pub fn machine_files(
    control_plane: &ControlPlane,
    machine: &Machine,
    founding: &InitialCluster,
    cluster: &ClusterPki,
    leaves: &MachinePki,
) -> Result<Vec<NodeFile>, ManifestError> {
    let renderer = Renderer {
        control_plane,
        machine,
        cluster,
        leaves,
    };
    let mut files = Vec::new();
    renderer.authorities(&mut files);
    renderer.etcd_authority(&mut files)?;
    renderer.manifests(&mut files, founding)?;
    renderer.leaves(&mut files)?;
    files.extend(api_server_files::files(
        control_plane,
        machine,
        cluster.encryption.as_ref(),
    )?);
    renderer.kubelet(&mut files)?;
    files.sort_by(|a, b| a.path.cmp(&b.path));
    // Only the files for an external etcd have paths that the user chose.
    match files.windows(2).find(|pair| pair[0].path == pair[1].path) {
        Some(pair) => Err(ManifestError::PathTaken {
            path: pair[0].path.clone(),
        }),
        None => Ok(files),
    }
}

/// The manifest of the machine's etcd member; `None` if etcd is external.
fn etcd_manifest(
    control_plane: &ControlPlane,
    machine: &Machine,
    founding: &InitialCluster,
) -> Result<Option<NodeFile>, ManifestError> {
    let Etcd::Stacked(members) = &control_plane.etcd else {
        return Ok(None);
    };
    let folder = &control_plane.certificates_dir;
    let order = versions::release(control_plane.version)?.argument_order;
    let (profile, minor) = (control_plane.profile, Some(control_plane.version.minor));
    let pod = etcd::pod(members, folder, machine, founding, order, profile)?;
    manifest(
        &pod,
        ArgOwner::Etcd,
        etcd::minor(members),
        minor,
        machine,
        control_plane.profile,
    )
    .map(Some)
}

/// Checks the patches of a spare as [`machine_files`] would. A spare has no certificates until it replaces a machine.
pub fn check_patches(
    control_plane: &ControlPlane,
    machine: &Machine,
    cluster: &ClusterPki,
) -> Result<(), ManifestError> {
    let leaves = MachinePki::new();
    let renderer = Renderer {
        control_plane,
        machine,
        cluster,
        leaves: &leaves,
    };
    renderer.manifests(&mut Vec::new(), &InitialCluster::alone(machine))?;
    renderer.kubelet(&mut Vec::new())
}

/// The files that the API server and etcd on this machine would write outside their volumes.
pub(crate) fn unmounted_outputs(
    control_plane: &ControlPlane,
    machine: &Machine,
) -> Result<Vec<(ArgOwner, written::Unmounted)>, ManifestError> {
    let release = Some(control_plane.version.minor);
    let profile = control_plane.profile;
    // Most pods write no file, and need not be built.
    let may_write = |owner, args: &[Arg]| {
        has_patched_container(machine, owner)
            || args
                .iter()
                .any(|arg| written::flags(owner).contains(&arg.name.as_str()))
    };
    let mut pods = Vec::new();
    if may_write(
        ArgOwner::ApiServer,
        &control_plane.api_server.component.extra_args,
    ) {
        pods.push((
            ArgOwner::ApiServer,
            apiserver::pod(control_plane, machine)?,
            release,
        ));
    }
    if let Some(members) = control_plane.etcd.stacked()
        && may_write(ArgOwner::Etcd, &members.extra_args)
    {
        let founding = InitialCluster::alone(machine);
        let order = versions::release(control_plane.version)?.argument_order;
        let folder = &control_plane.certificates_dir;
        let pod = etcd::pod(members, folder, machine, &founding, order, profile)?;
        pods.push((ArgOwner::Etcd, pod, etcd::minor(members)));
    }
    let mut found = Vec::new();
    for (owner, pod, minor) in pods {
        let pod = completed(&pod, owner, minor, release, &machine.patches, profile)?;
        found.extend(
            written::unmounted(&pod, owner)
                .into_iter()
                .map(|file| (owner, file)),
        );
    }
    Ok(found)
}

struct Renderer<'a> {
    control_plane: &'a ControlPlane,
    machine: &'a Machine,
    cluster: &'a ClusterPki,
    leaves: &'a MachinePki,
}

impl Renderer<'_> {
    fn authorities(&self, files: &mut Vec<NodeFile>) {
        let cluster = self.cluster;
        let all_keys = self.control_plane.ca_keys_on_nodes == CaKeyPlacement::All;
        // The controller manager signs kubelet certificates with the cluster CA's key.
        let signs = controller_manager_signs(self.control_plane, &cluster.ca);
        let pki = self.pki();
        files.extend(self.signing_certificate().filter(|_| signs));
        files.extend(pki.authority("ca", &cluster.ca, signs));
        files.extend(pki.authority("front-proxy-ca", &cluster.front_proxy_ca, all_keys));
        let service_account = &cluster.service_account;
        files.push(pki.file("sa.pub", 0o600, &service_account.public_pem));
        files.push(pki.file("sa.key", 0o600, &service_account.private_pem));
    }

    /// The cluster CA's own certificate. kubeadm signs with `ca.crt`, but that is for trust and may contain other certificates.
    fn signing_certificate(&self) -> Option<NodeFile> {
        let trusted = &self.cluster.ca.certificate_pem;
        let is_apart = self.control_plane.profile > Profile::Kubeadm;
        let only = || is_apart.then(|| trusted.clone());
        let own = first_of_bundle(trusted).or_else(only)?;
        Some(self.pki().file(SIGNING_CERTIFICATE, 0o644, &own))
    }

    /// The CA that verifies etcd's certificates: that of the stacked members, that of the EtcdCluster at the same path,
    /// or the user's files.
    fn etcd_authority(&self, files: &mut Vec<NodeFile>) -> Result<(), ManifestError> {
        let (pki, ca) = (self.pki(), self.cluster.etcd_ca.as_ref());
        let ca = || ca.ok_or(ManifestError::MissingEtcdCa);
        match &self.control_plane.etcd {
            Etcd::Stacked(_) => {
                let all_keys = self.control_plane.ca_keys_on_nodes == CaKeyPlacement::All;
                files.extend(pki.authority("etcd/ca", ca()?, all_keys));
            }
            Etcd::External(external) => match &external.credentials {
                // The machine never gets this CA's key: other control planes may have their state in the same etcd.
                EtcdCredentials::Issued { .. } => {
                    files.extend(pki.authority("etcd/ca", ca()?, false));
                }
                EtcdCredentials::Given(given) => files.extend(given.iter().map(NodeFile::from)),
            },
        }
        Ok(())
    }

    /// The leaf certificates that the inventory lists for this machine and profile. `files` has the manifests.
    fn leaves(&self, files: &mut Vec<NodeFile>) -> Result<(), ManifestError> {
        let specs = inventory::machine_leaves(self.control_plane, self.machine)?;
        let local = self.machine.api_endpoint();
        let endpoint = self.control_plane.endpoint.as_ref().unwrap_or(&local);
        for (leaf, spec) in &specs {
            let pair = self.leaf(*leaf)?;
            match place(*leaf, self.control_plane) {
                Place::Pair(name) => files.extend(self.pki().pair(name, pair)),
                Place::LocalKubeconfig(name) => self.client(files, name, &local, spec, pair)?,
                Place::EndpointKubeconfig(name) => {
                    self.client(files, name, endpoint, spec, pair)?
                }
                Place::Component(name) => self.component(files, name, &local, spec, pair)?,
                Place::Kubelet { is_local } => {
                    let shared = self.control_plane.node_endpoint().filter(|_| !is_local);
                    self.kubelet_client(files, shared.as_ref().unwrap_or(&local), spec, pair)?
                }
                Place::Agent => files.extend(self.agent(pair)?),
            }
        }
        let is_stacked = self.control_plane.etcd.stacked().is_some();
        if is_stacked && !specs.contains_key(&Leaf::EtcdHealthcheckClient) {
            // kubeadm and its guides use this certificate for etcd. Any client certificate will do, and the same bytes
            // take no extra room in user data.
            let pair = self.leaf(Leaf::ApiServerEtcdClient)?;
            files.extend(self.pki().pair(HEALTHCHECK_CLIENT, pair));
        }
        Ok(())
    }

    /// The agent's files; `own` is its certificate and key.
    fn agent(&self, own: &KeyPair) -> Result<Vec<NodeFile>, ManifestError> {
        let (control_plane, machine) = (self.control_plane, self.machine);
        let wanted = control_plane.agent.as_ref();
        let Some((wanted, ca)) = wanted.zip(self.cluster.agent_ca.as_ref()) else {
            return Err(self.missing(Leaf::Agent));
        };
        let credentials = AgentCredentials {
            ca_pem: &ca.certificate_pem,
            own,
        };
        let (name, address) = (&machine.name, machine.address);
        let folder = &control_plane.certificates_dir;
        let source = control_plane.kubelet_source.as_ref();
        let mut files = agent::files(wanted, name, address, folder, credentials, source)?;
        if control_plane.etcd.stacked().is_none() {
            files.push(agent::kubelet_drop_in());
        }
        Ok(files)
    }

    /// A kubeconfig at kubeadm's path, with an embedded certificate and key.
    fn client(
        &self,
        files: &mut Vec<NodeFile>,
        name: &str,
        server: &HostPort,
        spec: &CertSpec,
        client: &KeyPair,
    ) -> Result<(), ManifestError> {
        let ca_file = format!("{}/ca.crt", self.control_plane.certificates_dir);
        let ca = match self.control_plane.profile {
            Profile::Kubeadm => KubeconfigCa::Embedded(&self.cluster.ca.certificate_pem),
            Profile::Standard | Profile::Hardened => KubeconfigCa::File(&ca_file),
        };
        let user = KubeconfigClient::Embedded(client);
        files.push(self.kubeconfig(kubeadm_kubeconfig(name), server, ca, spec, user)?);
        Ok(())
    }

    /// The kubelet's kubeconfig, and one file with its certificate and key, which one rename replaces.
    ///
    /// A kubelet requests each new certificate with this one, and reads it only at its start if it is embedded. If nobody may
    /// sign its requests, it stays embedded: only then can the kubelet use it in place of an expired one.
    fn kubelet_client(
        &self,
        files: &mut Vec<NodeFile>,
        server: &HostPort,
        spec: &CertSpec,
        client: &KeyPair,
    ) -> Result<(), ManifestError> {
        if self.control_plane.profile == Profile::Kubeadm || self.cluster.ca.key_pem.is_none() {
            return self.client(files, "kubelet", server, spec, client);
        }
        let folder = &self.control_plane.certificates_dir;
        let [ca_file, own] = ["ca.crt", KUBELET_CLIENT].map(|name| format!("{folder}/{name}"));
        let both = [client.certificate_pem.as_str(), client.key_pem.as_str()].concat();
        files.push(NodeFile::new(own.as_str(), 0o600, both));
        let ca = KubeconfigCa::File(&ca_file);
        let user = KubeconfigClient::Files(&own, &own);
        files.push(self.kubeconfig(kubeadm_kubeconfig("kubelet"), server, ca, spec, user)?);
        Ok(())
    }

    /// A kubeconfig and the files that it refers to. The pod mounts their whole folder: if it mounted a single file, it
    /// would never see its replacement. `kubeadm certs` reads only kubeconfigs that embed everything, so it gets a copy.
    fn component(
        &self,
        files: &mut Vec<NodeFile>,
        name: &str,
        server: &HostPort,
        spec: &CertSpec,
        client: &KeyPair,
    ) -> Result<(), ManifestError> {
        let folder = component_folder(&self.control_plane.certificates_dir, name);
        let (pki, ca_pem) = (PkiFolder(&folder), &self.cluster.ca.certificate_pem);
        files.push(pki.file("ca.crt", 0o644, ca_pem));
        files.extend(pki.pair("client", client));
        let mut path = mounted_kubeconfig(name, self.control_plane.profile);
        if mounts(files, name, &path) {
            let ca = KubeconfigCa::Embedded(ca_pem);
            let user = KubeconfigClient::Embedded(client);
            files.push(self.kubeconfig(kubeadm_kubeconfig(name), server, ca, spec, user)?);
        } else {
            // The user's volume may have kubeadm's path, and the pod would never reload a certificate in a copy.
            path = kubeadm_kubeconfig(name);
        }
        let [ca, own, key] =
            ["ca.crt", "client.crt", "client.key"].map(|name| format!("{folder}/{name}"));
        let (ca, user) = (KubeconfigCa::File(&ca), KubeconfigClient::Files(&own, &key));
        files.push(self.kubeconfig(path, server, ca, spec, user)?);
        Ok(())
    }

    fn kubeconfig(
        &self,
        path: String,
        server: &HostPort,
        ca: KubeconfigCa<'_>,
        spec: &CertSpec,
        client: KubeconfigClient<'_>,
    ) -> Result<NodeFile, ManifestError> {
        let text = client_kubeconfig(self.control_plane, server, ca, spec, client)?;
        Ok(NodeFile::new(path, 0o600, text))
    }

    fn manifests(
        &self,
        files: &mut Vec<NodeFile>,
        founding: &InitialCluster,
    ) -> Result<(), ManifestError> {
        let control_plane = self.control_plane;
        files.extend(etcd_manifest(control_plane, self.machine, founding)?);
        let ca = &self.cluster.ca;
        let pods = [
            (
                ArgOwner::ApiServer,
                apiserver::pod(control_plane, self.machine)?,
            ),
            (
                ArgOwner::ControllerManager,
                controller_manager::pod(control_plane, self.machine, ca)?,
            ),
            (ArgOwner::Scheduler, scheduler::pod(control_plane)?),
        ];
        for (component, pod) in pods {
            let minor = Some(control_plane.version.minor);
            files.push(manifest(
                &pod,
                component,
                minor,
                minor,
                self.machine,
                control_plane.profile,
            )?);
        }
        Ok(())
    }

    fn kubelet(&self, files: &mut Vec<NodeFile>) -> Result<(), ManifestError> {
        kubelet_files(self.control_plane, self.machine.into(), files)
    }

    fn leaf(&self, leaf: Leaf) -> Result<&KeyPair, ManifestError> {
        let found = self.leaves.get(&leaf);
        found.ok_or_else(|| self.missing(leaf))
    }

    fn missing(&self, leaf: Leaf) -> ManifestError {
        ManifestError::MissingLeaf {
            machine: self.machine.name.to_string(),
            leaf,
        }
    }

    fn pki(&self) -> PkiFolder<'_> {
        PkiFolder(&self.control_plane.certificates_dir)
    }
}

/// The manifest of a component's static pod, with the machine's patches applied. `minor` is the component's minor
/// release, and `kubernetes` that of the kubelet, if known.
pub(super) fn manifest(
    pod: &Pod,
    component: ArgOwner,
    minor: Option<u32>,
    kubernetes: Option<u32>,
    machine: &Machine,
    profile: Profile,
) -> Result<NodeFile, ManifestError> {
    let text = to_manifest(&completed(
        pod,
        component,
        minor,
        kubernetes,
        &machine.patches,
        profile,
    )?)?;
    let path = format!("{STATIC_PODS}/{}.yaml", component.patch_target().as_str());
    Ok(NodeFile::new(path, 0o600, text))
}

/// The files that every kubelet reads, and those that prepare the operating system for it.
pub(super) fn kubelet_files(
    control_plane: &ControlPlane,
    host: kubelet::Host<'_>,
    files: &mut Vec<NodeFile>,
) -> Result<(), ManifestError> {
    let mode = match control_plane.profile {
        Profile::Kubeadm => 0o644,
        _ => 0o600,
    };
    let mut add = |path: &str, text: &str| files.push(NodeFile::new(path, mode, text));
    let config = kubelet::machine_configuration(control_plane, host)?;
    add(KUBELET_CONFIG, &to_yaml(&config)?);
    let release = versions::release(control_plane.version)?;
    let mut base = BaseArgs::new();
    if control_plane.is_gate_off(kubelet::LOCAL_CRI_SOCKET) {
        base.push(("container-runtime-endpoint", host.cri_socket.to_owned()));
    } else {
        let path = format!("{KUBELET_DIR}/instance-config.yaml");
        add(&path, &kubelet::instance_config_file(host));
    }
    if release.pause_flag {
        let image = versions::pause_image(&control_plane.image_repository, release);
        base.push(("pod-infra-container-image", image));
    }
    let shared = &control_plane.kubelet.extra_args;
    let order = release.argument_order;
    add(
        KUBELET_FLAGS,
        &kubelet::flags_file(shared, base, host, order),
    );
    let drop_in = os_preparation::drop_in(host.is_control_plane);
    add(os_preparation::DROP_IN_PATH, &drop_in);
    if control_plane.os_preparation {
        let ranges = &control_plane.pod_cidrs;
        let mut ranges = ranges.iter().chain(&control_plane.service_cidrs);
        let prepared = Prepared {
            cri_socket: host.cri_socket,
            pause_image: versions::image(control_plane, Component::Pause)?,
            systemd_cgroups: config["cgroupDriver"] == "systemd",
            forward_ipv6: ranges.any(Cidr::is_ipv6),
            kernel_as_kubelet: control_plane.profile >= Profile::Hardened
                || kubelet::protects_kernel(&config["protectKernelDefaults"], shared, host),
        };
        for (path, text) in os_preparation::files(&prepared) {
            add(path, &text);
        }
    }
    Ok(())
}
