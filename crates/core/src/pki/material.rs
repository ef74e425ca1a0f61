//! Stored certificates and keys. None of these types shows a key through `Debug`.

use std::collections::BTreeMap;
use std::fmt;

use zeroize::Zeroizing;

/// A certificate (or bundle, own certificate first) with its private key, both PEM.
#[derive(Clone, PartialEq, Eq)]
pub struct KeyPair {
    /// Certificates in PEM; the first belongs to `key_pem`.
    pub certificate_pem: String,
    /// PKCS#1 for RSA and SEC1 for ECDSA, as kubeadm writes them. The key of a user's CA stays as it is, which may be PKCS#8.
    pub key_pem: Zeroizing<String>,
}

/// A CA. Its key may be elsewhere, so that somebody else has to sign, as with kubeadm's external CA.
#[derive(Clone)]
pub struct Authority {
    /// Certificates in PEM; the first is the CA's own.
    pub certificate_pem: String,
    /// As in a [`KeyPair`]; `None` if it is elsewhere.
    pub key_pem: Option<Zeroizing<String>>,
}

impl Authority {
    /// The pair that signs, unless the key is elsewhere.
    pub fn pair(&self) -> Option<KeyPair> {
        Some(KeyPair {
            certificate_pem: self.certificate_pem.clone(),
            key_pem: self.key_pem.clone()?,
        })
    }
}

impl From<KeyPair> for Authority {
    fn from(pair: KeyPair) -> Self {
        Self {
            certificate_pem: pair.certificate_pem,
            key_pem: Some(pair.key_pem),
        }
    }
}

/// A new key, and the signing request for its certificate, both PEM. Somebody else signs it.
#[derive(Clone)]
pub struct SigningRequest {
    /// `CERTIFICATE REQUEST` (PKCS#10).
    pub request_pem: String,
    /// As in a [`KeyPair`].
    pub key_pem: Zeroizing<String>,
}

/// The keys that sign and verify service-account tokens, PEM.
#[derive(Clone)]
pub struct ServiceAccountKeys {
    /// `PUBLIC KEY` (PKIX): `sa.pub`.
    pub public_pem: String,
    /// `RSA PRIVATE KEY` or `EC PRIVATE KEY`: `sa.key`.
    pub private_pem: Zeroizing<String>,
}

/// Keys with which API servers encrypt data in etcd, by name. The first one encrypts. Encrypted
/// data names its key, so all of them can decrypt.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct EncryptionKeys(pub BTreeMap<String, Zeroizing<[u8; 32]>>);

/// The certificate authorities.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Ca {
    /// `ca`: signs the API server, kubelets and kubeconfigs.
    Cluster,
    /// `etcd/ca`.
    Etcd,
    /// `front-proxy-ca`.
    FrontProxy,
    /// Signs the agents on machines, and the operator as their only client. kubeadm has none.
    Agent,
    /// The same for the machines of an EtcdCluster, which may have the same name as a ControlPlane.
    EtcdAgent,
}

impl Ca {
    /// Every CA that a control plane may have.
    pub const ALL: [Self; 4] = [Self::Cluster, Self::Etcd, Self::FrontProxy, Self::Agent];

    /// Common name of the subject, and the only DNS name of the certificate.
    pub fn common_name(self) -> &'static str {
        match self {
            Self::Cluster => "kubernetes",
            Self::Etcd => "etcd-ca",
            Self::FrontProxy => "front-proxy-ca",
            Self::Agent | Self::EtcdAgent => "seedbed-agents",
        }
    }
}

/// The leaf certificates of one machine: nine files and five kubeconfig identities.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Leaf {
    /// `apiserver`: serves the Kubernetes API.
    ApiServer,
    /// `apiserver-kubelet-client`: the API server as a client of kubelets.
    ApiServerKubeletClient,
    /// `apiserver-etcd-client`: the API server as a client of etcd.
    ApiServerEtcdClient,
    /// `front-proxy-client`: the API server as a client of aggregated API servers.
    FrontProxyClient,
    /// `etcd/server`: the etcd member for its clients.
    EtcdServer,
    /// `etcd/peer`: the etcd member for other members.
    EtcdPeer,
    /// `etcd/healthcheck-client`: for `etcdctl` on the machine.
    EtcdHealthcheckClient,
    /// `admin.conf`: a cluster administrator by RBAC.
    AdminKubeconfig,
    /// `super-admin.conf`: a member of `system:masters`, which RBAC does not restrict.
    SuperAdminKubeconfig,
    /// `controller-manager.conf`: kube-controller-manager.
    ControllerManagerKubeconfig,
    /// `scheduler.conf`: kube-scheduler.
    SchedulerKubeconfig,
    /// `kubelet.conf`: the kubelet, as the machine's Node.
    KubeletKubeconfig,
    /// `kubelet`: serves the kubelet's API, in profile `Hardened`, or in `Standard` with `serverTLSBootstrap`.
    KubeletServer,
    /// Serves the agent's API to the operator, if the machine has an agent.
    Agent,
}

impl Leaf {
    /// Every leaf, in the order of the enum.
    pub const ALL: [Self; 14] = [
        Self::ApiServer,
        Self::ApiServerKubeletClient,
        Self::ApiServerEtcdClient,
        Self::FrontProxyClient,
        Self::EtcdServer,
        Self::EtcdPeer,
        Self::EtcdHealthcheckClient,
        Self::AdminKubeconfig,
        Self::SuperAdminKubeconfig,
        Self::ControllerManagerKubeconfig,
        Self::SchedulerKubeconfig,
        Self::KubeletKubeconfig,
        Self::KubeletServer,
        Self::Agent,
    ];

    /// Short name: `<name>.crt` and `<name>.key` are its keys in the Secret of a machine's
    /// certificates.
    pub fn name(self) -> &'static str {
        match self {
            Self::ApiServer => "apiserver",
            Self::ApiServerKubeletClient => "apiserver-kubelet-client",
            Self::ApiServerEtcdClient => "apiserver-etcd-client",
            Self::FrontProxyClient => "front-proxy-client",
            Self::EtcdServer => "etcd-server",
            Self::EtcdPeer => "etcd-peer",
            Self::EtcdHealthcheckClient => "etcd-healthcheck-client",
            Self::AdminKubeconfig => "admin",
            Self::SuperAdminKubeconfig => "super-admin",
            Self::ControllerManagerKubeconfig => "controller-manager",
            Self::SchedulerKubeconfig => "scheduler",
            Self::KubeletKubeconfig => "kubelet",
            Self::KubeletServer => "kubelet-server",
            Self::Agent => "agent",
        }
    }
}

/// What all machines of a control plane share.
#[derive(Clone)]
pub struct ClusterPki {
    /// The cluster CA.
    pub ca: Authority,
    /// The CA of its own etcd members, or of the EtcdCluster that it refers to; `None` for an etcd
    /// that Seedbed does not manage.
    pub etcd_ca: Option<Authority>,
    /// The CA of the API aggregation layer.
    pub front_proxy_ca: Authority,
    /// The CA of the agents; `None` without agents.
    pub agent_ca: Option<Authority>,
    /// The keys for service-account tokens.
    pub service_account: ServiceAccountKeys,
    /// The keys for encryption in etcd; `None` if the API servers do not encrypt.
    pub encryption: Option<EncryptionKeys>,
}

impl ClusterPki {
    /// One CA, if the control plane has it.
    pub fn ca(&self, ca: Ca) -> Option<&Authority> {
        match ca {
            Ca::Cluster => Some(&self.ca),
            Ca::Etcd => self.etcd_ca.as_ref(),
            Ca::FrontProxy => Some(&self.front_proxy_ca),
            Ca::Agent => self.agent_ca.as_ref(),
            Ca::EtcdAgent => None,
        }
    }
}

/// The leaves of one machine. Which ones exist depends on the profile and the machine.
pub type MachinePki = BTreeMap<Leaf, KeyPair>;

impl fmt::Debug for KeyPair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeyPair(..)")
    }
}

impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Authority(..)")
    }
}

impl fmt::Debug for SigningRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SigningRequest(..)")
    }
}

impl fmt::Debug for ServiceAccountKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ServiceAccountKeys(..)")
    }
}

impl fmt::Debug for EncryptionKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("EncryptionKeys(..)")
    }
}

impl fmt::Debug for ClusterPki {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterPki(..)")
    }
}
