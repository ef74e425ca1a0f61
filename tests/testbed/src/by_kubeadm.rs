//! What a user of `seedbed adopt` has: servers on which the real kubeadm has made a cluster, and people have changed it since.
//!
//! It has RSA keys, a patch, an audit policy, a name in its certificates, and arguments that were added by hand: one on all
//! machines, and one on the last. Workers have Debian's containerd 1, and have joined with a taint that is gone by now.

use std::fs;
use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::build::{self, Component};
use super::loadbalancer::LoadBalancer;
use super::machine::{Machine, kubeadm};
use super::rootfs::{self, Software};
use super::servers::Servers;
use super::state::StateDir;
use super::wait::block_until;

const ENDPOINT: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 10);
/// As network plugins use one until they are ready.
pub const TAINT: &str = "example.net/starting";
const LIMIT: Duration = Duration::from_secs(300);

const FILES: [(&str, &str); 2] = [
    (
        "/etc/kubernetes/audit/policy.yaml",
        "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules:\n- {level: Metadata, verbs: [delete]}\n",
    ),
    (
        "/etc/kubeadm-patches/kube-apiserver.yaml",
        "spec: {containers: [{name: kube-apiserver, resources: {requests: {memory: 300Mi}}}]}\n",
    ),
];

const CLUSTER: &str = "apiServer:
  certSANs: [api.example.net]
  extraArgs:
  - {name: audit-policy-file, value: /etc/kubernetes/audit/policy.yaml}
  - {name: audit-log-path, value: /var/log/audit/kubernetes.log}
  extraVolumes:
  - {name: audit, hostPath: /etc/kubernetes/audit, mountPath: /etc/kubernetes/audit, readOnly: true}
  - {name: audit-log, hostPath: /var/log/audit, mountPath: /var/log/audit, pathType: DirectoryOrCreate}
networking: {podSubnet: 10.244.0.0/16}
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
---
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
conntrack: {maxPerCore: 0}
";

/// Makes a cluster of this `version` whose control plane is on the first `serving` servers. The next are its `workers`. A single one
/// has no `controlPlaneEndpoint`. The laptop gets the administrators' kubeconfig as `/root/admin.conf`.
pub fn cluster(
    state: &StateDir,
    site: &Servers,
    [serving, workers]: [usize; 2],
    version: &str,
) -> Result<LoadBalancer> {
    let servers = &site.servers[..serving + workers];
    let backends: Vec<_> = (servers[..serving].iter())
        .map(|it| (it.name().to_owned(), it.address()))
        .collect();
    let balancer = LoadBalancer::start(state, &site.network, ENDPOINT, 6443, &backends)?;
    let older = build::OLDER_RELEASES
        .into_iter()
        .find(|older| version.ends_with(older));
    let images = state.join("older.tar");
    let program = match older {
        None => build::program(Component::Kubernetes, "kubeadm")?,
        Some(older) => {
            rootfs::write_images(&Software::of_release(older)?, &images)?;
            build::of_release("kubeadm", older)?
        }
    };
    for (index, server) in servers.iter().enumerate() {
        if older.is_some() {
            fs::copy(&images, server.file("/srv/older.tar"))?;
            fs::copy(&program, server.file("/srv/mirror/kubelet"))?;
        }
        Servers::install_programs(server)?;
        if index >= serving {
            go_back_to_containerd_1(server)?;
        }
        fs::copy(&program, server.file("/usr/bin/kubeadm"))?;
        kubeadm::prepare(server)?;
        write_files(server, index, serving, version)?;
        // As a network plugin would. Otherwise a pod reaches only the API server of its own machine.
        for other in (0..servers.len()).filter(|other| *other != index) {
            let (pods, via) = (pod_subnet_of(other), address_of(other));
            server.shell_output(&format!("ip route add {pods} via {via}"))?;
        }
    }
    for (index, server) in servers.iter().enumerate() {
        let command = if index == 0 {
            "init --upload-certs"
        } else {
            "join"
        };
        let done = server.shell_output(&format!(
            "sysctl -qw net.ipv4.ip_forward=1; kubeadm {command} --config /etc/kubeadm.yaml"
        ));
        done.with_context(|| server.journal_tail("kubelet"))?;
        if index < serving {
            add_by_hand(server, "kube-scheduler", "--v=1")?;
        }
    }
    add_by_hand(
        &servers[serving - 1],
        "kube-controller-manager",
        "--terminated-pod-gc-threshold=100",
    )?;
    fs::copy(
        servers[0].file("/etc/kubernetes/admin.conf"),
        site.laptop.file("/root/admin.conf"),
    )?;
    for worker in &servers[serving..] {
        block_until("the taint of a worker", LIMIT, || {
            site.laptop.shell_output(&format!(
                "kubectl --kubeconfig /root/admin.conf taint node {} {TAINT}-",
                worker.name()
            ))
        })?;
    }
    wait_for_pods(site, serving, servers.len())?;
    Ok(balancer)
}

fn address_of(index: usize) -> String {
    format!("10.0.0.{}", 11 + index)
}

fn pod_subnet_of(index: usize) -> String {
    format!("10.244.{index}.0/24")
}

/// containerd 2 has imported the images by now.
fn go_back_to_containerd_1(server: &Machine) -> Result<()> {
    let unit = "/etc/systemd/system/containerd.service.d/testbed.conf /usr/lib/systemd/system/containerd.service";
    server.shell_output(&format!("systemctl disable -q --now containerd && rm {unit} /usr/local/bin/containerd* /usr/local/bin/ctr /usr/sbin/runc"))?;
    let pause = Software::built()?.tags.pause_reference();
    let settings = format!(
        "version = 2\n[plugins.'io.containerd.grpc.v1.cri']\nsandbox_image = '{pause}'\nrestrict_oom_score_adj = true\n"
    );
    fs::write(server.file("/etc/containerd/config.toml"), settings)?;
    Servers::install_packages(server, "containerd")?;
    server.shell_output("systemctl daemon-reload && systemctl enable -q --now containerd && ctr version | grep -c 'Version: *1\\.' | grep -x 2").map(drop)
}

/// Waits until all pods are ready, and have the edits.
fn wait_for_pods(site: &Servers, serving: usize, nodes: usize) -> Result<()> {
    block_until("all pods", LIMIT, || {
        let pods = |output| {
            site.laptop.shell_output(&format!(
                "kubectl --kubeconfig /root/admin.conf get pods -A {output}"
            ))
        };
        let (list, whole) = (pods("--no-headers")?, pods("-o yaml")?);
        let has_edits =
            whole.matches("- --v=1").count() == serving && whole.contains("gc-threshold=100");
        ensure!(
            has_edits && list.matches(" 1/1 ").count() == 4 * serving + nodes + 2,
            "{list}"
        );
        Ok(())
    })
}

/// kubeadm's configuration, the files that it names, and a network for pods.
fn write_files(server: &Machine, index: usize, serving: usize, version: &str) -> Result<()> {
    let token = format!("abcdef.{}", "0".repeat(16));
    let key = "0".repeat(64);
    let (address, pods) = (address_of(index), pod_subnet_of(index));
    let local =
        format!("certificateKey: '{key}', localAPIEndpoint: {{advertiseAddress: {address}}}");
    let (endpoint, shared) = match serving {
        1 => (Ipv4Addr::new(10, 0, 0, 11), String::new()),
        _ => (ENDPOINT, format!("controlPlaneEndpoint: {ENDPOINT}:6443\n")),
    };
    let discovery = format!(
        "kind: JoinConfiguration, discovery: {{bootstrapToken: {{apiServerEndpoint: '{endpoint}:6443', token: {token}, unsafeSkipCAVerification: true}}}}"
    );
    let own = match index {
        0 => format!("kind: InitConfiguration, bootstrapTokens: [{{token: {token}}}], {local}"),
        _ if index < serving => format!("{discovery}, controlPlane: {{{local}}}"),
        _ => discovery,
    };
    let taints = match index < serving {
        true => String::new(),
        false => format!("taints: [{{key: {TAINT}, effect: NoExecute}}], "),
    };
    // A container shares swap, modules and cgroups with its host, so the preflight checks fail.
    let mut config = format!(
        "---\n{{apiVersion: kubeadm.k8s.io/v1beta4, {own}, skipPhases: [preflight], patches: {{directory: /etc/kubeadm-patches}}, \
             nodeRegistration: {{{taints}kubeletExtraArgs: [{{name: node-ip, value: {address}}}]}}}}\n"
    );
    if index == 0 {
        config += &format!(
            "---\napiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\nkubernetesVersion: {version}\n\
                 {shared}{CLUSTER}"
        );
    }
    let network = format!(
        r#"{{"cniVersion": "1.0.0", "name": "pods", "plugins": [{{"type": "bridge", "isDefaultGateway": true,
            "ipam": {{"type": "host-local", "subnet": "{pods}"}}}}]}}"#
    );
    let own = [
        ("/etc/kubeadm.yaml", &*config),
        ("/etc/cni/net.d/10-pods.conflist", &network),
    ];
    for (path, text) in FILES.into_iter().chain(own) {
        let path = server.file(path);
        fs::create_dir_all(path.parent().context("no folder")?)?;
        fs::write(path, text)?;
    }
    Ok(())
}

fn add_by_hand(server: &Machine, component: &str, flag: &str) -> Result<()> {
    let manifest = format!("/etc/kubernetes/manifests/{component}.yaml");
    let edit = format!(
        "sed 's/^    - {component}$/&\\n    - {flag} # by hand/' {manifest} >/etc/edited && mv /etc/edited {manifest}"
    );
    server.shell_output(&edit).map(drop)
}
