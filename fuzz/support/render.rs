//! Renders the machines of a ControlPlane as `seedbed render` does, but with placeholders for certificates.

use seedbed::crd::ControlPlane;
use seedbed::domain::{self, InitialCluster, InitialClusterState, Machine, Member};
use seedbed::machine_config::{Contents, MachineConfigError, machine_contents};
use seedbed::pki::{ClusterPki, EncryptionKeys, KeyPair, Leaf, MachinePki, ServiceAccountKeys};
use seedbed::resolve::control_plane::{Inputs, resolve};

fn pair(name: &str) -> KeyPair {
    KeyPair {
        certificate_pem: format!("certificate of {name}\n"),
        key_pem: format!("key of {name}\n").into(),
    }
}

/// The user data of every machine, or why there is none.
#[allow(dead_code, reason = "each target uses some of these")]
pub fn render(object: &ControlPlane) -> Result<Vec<Vec<u8>>, String> {
    with(
        &resolved(object)?,
        |control_plane, machine, founding, cluster, leaves| {
            let contents = machine_contents(control_plane, machine, founding, cluster, leaves)?;
            let config = contents.assemble(control_plane.size_budget_bytes)?;
            assert!(config.user_data.len() <= control_plane.size_budget_bytes);
            Ok(config.user_data.to_vec())
        },
    )
}

/// The files of every machine, before they become user data.
#[allow(dead_code, reason = "each target uses some of these")]
pub fn contents(object: &ControlPlane) -> Result<Vec<Contents>, String> {
    contents_of(&resolved(object)?)
}

/// Like [`contents`], for a control plane that is resolved already.
pub fn contents_of(control_plane: &domain::ControlPlane) -> Result<Vec<Contents>, String> {
    with(control_plane, machine_contents)
}

fn resolved(object: &ControlPlane) -> Result<domain::ControlPlane, String> {
    let resolved = resolve(object, &Inputs::default()).map_err(|problems| {
        assert!(!problems.is_empty(), "refused without a reason");
        format!("{problems:?}")
    })?;
    Ok(resolved.control_plane)
}

fn with<T>(
    control_plane: &domain::ControlPlane,
    make: impl Fn(
        &domain::ControlPlane,
        &Machine,
        &InitialCluster,
        &ClusterPki,
        &MachinePki,
    ) -> Result<T, MachineConfigError>,
) -> Result<Vec<T>, String> {
    let cluster = ClusterPki {
        ca: pair("ca").into(),
        etcd_ca: Some(pair("etcd").into()),
        front_proxy_ca: pair("front-proxy").into(),
        agent_ca: Some(pair("agents").into()),
        service_account: ServiceAccountKeys {
            public_pem: "public\n".to_owned(),
            private_pem: "private\n".to_owned().into(),
        },
        encryption: Some(EncryptionKeys([("key1".to_owned(), [7; 32].into())].into())),
    };
    let leaves: MachinePki = Leaf::ALL
        .iter()
        .map(|leaf| (*leaf, pair(leaf.name())))
        .collect();
    let founding = InitialCluster {
        token: "token".to_owned(),
        members: control_plane.machines.iter().map(Member::founder).collect(),
        state: InitialClusterState::New,
    };
    let one = |machine| {
        let made = make(control_plane, machine, &founding, &cluster, &leaves);
        made.map_err(|error| error.to_string())
    };
    control_plane.machines.iter().map(one).collect()
}
