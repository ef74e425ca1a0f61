//! The repairs of `seedbed up` on machines that have joined: first those that need only SSH, then images and Nodes.

use futures::future::join_all;
use k8s_openapi::api::core::v1::Node;
use kube::{Api, ResourceExt};
use seedbed_core::crd;
use seedbed_core::domain::show;
use seedbed_core::machine::node::REGISTER;
use seedbed_core::objects::names::ROLE_CONTROL_PLANE;

use super::preflight::Preflight;
use crate::deliver::Program;
use crate::deliver::repair::{Examined, examine};
use crate::ops::cluster::Cluster;
use crate::ops::operator::{Installed, label_founder};
use crate::ops::seed::Run;
use crate::ops::site::Site;
use crate::ops::{Result, rescue};

pub(super) struct Repairs<'a> {
    site: &'a Site,
    preflight: &'a Preflight,
    machines: Vec<Examined<'a>>,
}

impl<'a> Repairs<'a> {
    pub(super) async fn find(site: &'a Site, preflight: &'a Preflight) -> Result<Self> {
        // A restore stops things on purpose, and so may whoever has paused the cluster.
        let is_held =
            rescue::under_way(&site.state).is_some() || site.object().spec.paused == Some(true);
        let mut machines = match is_held {
            true => Vec::new(),
            false => examine(&site.ssh, &preflight.targets).await,
        };
        leave_alone(site, &mut machines, Examined::masked);
        let wanted = site.control_plane.version;
        // The manifest may ask for an upgrade, which the kubelet must not get before the API servers.
        let runs = machines.iter().filter_map(Examined::release).min();
        if let Some(runs) = runs.filter(|runs| runs.minor != wanted.minor)
            && let Some(machine) = machines.iter().find(|it| it.lacks_kubelet())
        {
            let name = &machine.host().name;
            return Err(format!("{name} has lost its kubelet, and spec.version is {wanted} while the cluster runs {runs}; first run this with {runs}").into());
        }
        Ok(Self {
            site,
            preflight,
            machines,
        })
    }

    /// Leaves out the machines that need a repair, and whose Nodes somebody has cordoned.
    pub(super) fn spare_cordoned(
        &mut self,
        stored: Option<&crd::ControlPlane>,
        pools: &[crd::NodePool],
    ) {
        let servers = stored
            .into_iter()
            .flat_map(|it| &it.status)
            .flat_map(|status| &status.machines);
        let workers = pools
            .iter()
            .flat_map(|it| &it.status)
            .flat_map(|status| &status.machines);
        let rows = servers
            .map(|row| (&row.name, row.cordoned))
            .chain(workers.map(|row| (&row.name, row.cordoned)));
        let cordoned =
            Vec::from_iter(rows.filter_map(|(name, cordoned)| cordoned?.then_some(name)));
        leave_alone(self.site, &mut self.machines, |machine| {
            let is_spared =
                cordoned.contains(&&machine.host().name) && !machine.repairs().is_empty();
            is_spared.then(|| "its Node is cordoned, so the machine is left alone".to_owned())
        });
    }

    /// Says what [`Self::services`] would do.
    pub(super) fn preview_services(&self) {
        for machine in &self.machines {
            for repair in machine.repairs() {
                self.announce(Run::Dry, machine, &repair.to_string());
            }
        }
    }

    /// Says what is repaired. Returns whether to do it.
    fn announce(&self, run: Run, machine: &Examined<'_>, repair: &str) -> bool {
        let is_real = run == Run::Real;
        let start = if is_real { "" } else { "would be repaired by " };
        self.site
            .context
            .say(&machine.host().name, &format!("{start}{repair}"));
        is_real
    }

    /// Programs, services and the kubelet's name. A machine that cannot be repaired holds up no other.
    pub(super) async fn services(&mut self) -> Result<()> {
        let (site, scripts) = (self.site, &self.preflight.reinstallations);
        let repair = async |machine: &mut Examined<'_>| {
            let script = scripts.get(&machine.host().name).map_or("", String::as_str);
            if let Err(error) = machine.repair(script).await {
                site.ssh
                    .give_up(&machine.host().destination, &error.to_string());
                site.leave_out(machine.host());
            }
        };
        join_all(self.machines.iter_mut().map(repair)).await;
        self.machines
            .retain(|machine| !site.is_away(machine.host()));
        Ok(())
    }

    pub(super) async fn images(
        &self,
        program: &Program,
        installed: Installed,
        run: Run,
    ) -> Result<()> {
        for (machine, lost) in self
            .machines
            .iter()
            .filter_map(|it| Some((it, it.lost_image()?)))
        {
            if installed == Installed::Kept && lost != program.image {
                let advice = format!(
                    "warning: it has lost the image {}; run this with that build of Seedbed",
                    show(lost)
                );
                self.site.context.say(&machine.host().name, &advice);
            } else if self.announce(run, machine, "restoring Seedbed's image, which is missing") {
                machine.replace_image(&self.site.ssh, lost, program).await?;
            }
        }
        Ok(())
    }

    /// The operator does this too, but it may have gone with the Node.
    pub(super) async fn nodes(
        &self,
        cluster: &Cluster<'_>,
        stored: Option<&crd::ControlPlane>,
        run: Run,
    ) -> Result<()> {
        let rows = stored
            .and_then(|it| it.status.as_ref())
            .into_iter()
            .flat_map(|it| &it.machines);
        for row in rows.filter(|row| row.spare != Some(true) && row.api_server_ready == Some(true))
        {
            let name = &row.name;
            let Some(machine) = self.machines.iter().find(|it| it.host().name == *name) else {
                continue;
            };
            let read = async |client| Ok(Api::<Node>::all(client).get_opt(name).await?);
            let node = cluster.wait(name, read).await?;
            if node.is_none()
                && self.announce(run, machine, "registering its Node, which is missing")
            {
                let registered = machine.session.run(REGISTER, &[], &[]).await;
                registered.map_err(|error| format!("{name}: {error}"))?;
            }
            if run == Run::Real
                && node.is_none_or(|node| !node.labels().contains_key(ROLE_CONTROL_PLANE))
            {
                cluster
                    .wait(name, async |client| label_founder(&client, name).await)
                    .await?;
            }
        }
        Ok(())
    }
}

/// Names the `machines` on which somebody else is at work, and has the command go on without them.
fn leave_alone<'a>(
    site: &Site,
    machines: &mut Vec<Examined<'a>>,
    why: impl Fn(&Examined<'a>) -> Option<String>,
) {
    machines.retain(|machine| {
        let Some(why) = why(machine) else { return true };
        let host = machine.host();
        site.context.say(&host.name, &format!("warning: {why}"));
        site.ssh.give_up(&host.destination, &why);
        site.leave_out(host);
        false
    });
}
