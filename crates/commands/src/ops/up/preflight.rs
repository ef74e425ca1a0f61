//! Checks the machines of a manifest before their keys and scripts exist.

use std::collections::BTreeMap;

use seedbed_core::crd::MachineConfigFormat;
use seedbed_core::machine_config::script::{self, Identity, Needs};

use crate::deliver::Target;
use crate::ops::Result;
use crate::ops::machines;
use crate::ops::objects::Objects;
use crate::ops::site::Site;

#[derive(Default)]
pub(super) struct Preflight {
    pub targets: Vec<Target>,
    /// By the name of the worker: the part of its script that installs programs.
    pub installations: BTreeMap<String, String>,
    /// By the name of the machine: the script that installs the programs which it has lost.
    pub reinstallations: BTreeMap<String, String>,
}

impl Preflight {
    /// `ca_pem` is that of the cluster, if a machine may have it.
    pub(super) fn new(
        site: &Site,
        mut objects: Objects,
        ca_pem: Option<&str>,
        is_new: bool,
    ) -> Result<Self> {
        objects
            .node_pools
            .retain(|pool| pool.cluster.user_data_format == MachineConfigFormat::Script);
        for cluster in objects.control_planes.iter_mut().filter(|_| !is_new) {
            cluster.machines.append(&mut cluster.spares);
        }
        let rendered = machines::without_keys(objects)?;
        let mut preflight = Self::default();
        for (index, object) in rendered.iter().enumerate() {
            for (name, contents) in &object.machines {
                let Some(host) = site.hosts.iter().find(|host| host.name == *name) else {
                    continue;
                };
                let mut needs = Needs::of(contents);
                needs.joins |= !is_new;
                if let Some(pem) = ca_pem {
                    needs.identity = Identity::new(needs.identity.path, pem.as_bytes());
                }
                let reinstallation = script::reinstallation(contents);
                preflight
                    .reinstallations
                    .extend(reinstallation.map(|script| (name.clone(), script)));
                let installation = script::installation(contents).filter(|_| index > 0);
                preflight
                    .installations
                    .extend(installation.map(|script| (name.clone(), script)));
                preflight
                    .targets
                    .push(Target::for_checks(host.clone(), needs, &site.network));
            }
        }
        Ok(preflight)
    }
}
