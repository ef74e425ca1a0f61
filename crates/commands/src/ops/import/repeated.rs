//! Arguments that only repeat what a field says, as Kubespray writes them. Seedbed sets them itself, and would refuse
//! them once that field or the list of machines changes.

use seedbed_core::crd::{ApiServer, Arg, Component, ControlPlaneSpec, EtcdSource};
use seedbed_core::domain::show;

use super::defaults::Defaults;

/// An argument, the field that it follows, and the value of that field if it has one.
type Repeat<'a> = (&'a str, &'a str, Option<&'a str>);

/// Removes such arguments from the spec of the object called `name`. Those with another value stay, to be refused.
pub(super) fn remove_arguments(spec: &mut ControlPlaneSpec, name: &str, notes: &mut Vec<String>) {
    let defaults = Defaults::new();
    let network = spec.network.clone().unwrap_or_default();
    let pods = network.pod_cidrs.map(|ranges| ranges.join(","));
    let services = network.service_cidrs.map(|ranges| ranges.join(","));
    let services = defaults.effective("network.serviceCIDRs", services);
    let service_range = (
        "service-cluster-ip-range",
        "network.serviceCIDRs",
        services.as_deref(),
    );
    if let Some(api_server) = &mut spec.api_server {
        let machines = spec.machines.iter();
        let address = common(
            machines
                .clone()
                .map(|machine| Some(machine.address.clone())),
        );
        let ports = machines.map(|machine| machine.bind_port);
        let port = common(ports.map(|port| defaults.effective("machines[].bindPort", port)));
        let repeats = [
            (
                "advertise-address",
                "machines[].address",
                address.as_deref(),
            ),
            ("secure-port", "machines[].bindPort", port.as_deref()),
            service_range,
        ];
        let path = "spec.apiServer.extraArgs";
        remove(path, &mut api_server.extra_args, &repeats, notes);
    }
    if let Some(manager) = &mut spec.controller_manager {
        let cluster_name = spec.cluster_name.as_deref().unwrap_or(name);
        let repeats = [
            ("cluster-cidr", "network.podCIDRs", pods.as_deref()),
            ("cluster-name", "clusterName", Some(cluster_name)),
            service_range,
        ];
        let path = "spec.controllerManager.extraArgs";
        remove(path, &mut manager.extra_args, &repeats, notes);
    }
    if let Some(etcd) = &mut spec.etcd {
        let folder = defaults.effective("etcd.dataDir", etcd.data_dir.clone());
        let repeats = [("data-dir", "etcd.dataDir", folder.as_deref())];
        remove("spec.etcd.extraArgs", &mut etcd.extra_args, &repeats, notes);
    }
    for machine in &mut spec.machines {
        let node = machine.name.as_str();
        let path = format!("spec.machines[{node}].kubeletExtraArgs");
        let repeats = [("hostname-override", "machines[].name", Some(node))];
        remove(&path, &mut machine.kubelet_extra_args, &repeats, notes);
    }
    spec.api_server
        .take_if(|part| *part == ApiServer::default());
    spec.controller_manager
        .take_if(|part| *part == Component::default());
    spec.etcd.take_if(|part| *part == EtcdSource::default());
}

/// Keeps one of the volumes that are the same in every field. kubeadm keeps one for each name.
pub(super) fn remove_volumes(spec: &mut ControlPlaneSpec) {
    let of_api_server = spec.api_server.as_mut().map(|part| &mut part.extra_volumes);
    let others = [&mut spec.controller_manager, &mut spec.scheduler]
        .map(|part| part.as_mut().map(|part| &mut part.extra_volumes));
    for volumes in others
        .into_iter()
        .chain([of_api_server])
        .flatten()
        .flatten()
    {
        for volume in std::mem::take(volumes) {
            if !volumes.contains(&volume) {
                volumes.push(volume);
            }
        }
    }
}

/// The value that all machines have.
fn common(mut values: impl Iterator<Item = Option<String>>) -> Option<String> {
    let first = values.next().flatten()?;
    let is_common = values.all(|value| value.as_ref() == Some(&first));
    is_common.then_some(first)
}

fn remove(
    path: &str,
    args: &mut Option<Vec<Arg>>,
    repeats: &[Repeat<'_>],
    notes: &mut Vec<String>,
) {
    let Some(list) = args else {
        return;
    };
    list.retain(|arg| {
        let repeat = repeats
            .iter()
            .find(|(name, _, value)| arg.name == *name && *value == Some(arg.value.as_str()));
        if let Some((name, field, _)) = repeat {
            let given = show(&format!("{name}={}", arg.value));
            notes.push(format!("{path}: {given}: not needed, it repeats {field}"));
        }
        repeat.is_none()
    });
    if list.is_empty() {
        *args = None;
    }
}
