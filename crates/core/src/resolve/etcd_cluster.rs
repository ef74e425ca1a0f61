//! Resolves an EtcdCluster on its own machines: applies every default, or reports every problem. Pure.

use std::collections::BTreeSet;

use kube::ResourceExt;

use crate::crd::{self, Arg, CaKeysOnNodes, Check, EtcdClusterSpec, EtcdSource, RolloutStrategy};
use crate::domain::{EtcdCluster, Machine, Problem, Rollout, show};
use crate::manifests::{ArgOwner, etcd_machine_clash, parse_go_bool, repeats};
use crate::objects::ledger;
use crate::resolve::fields;
use crate::resolve::fields::{Checker, ContentRef, Inherited, ReferencedData, content_references};
use crate::versions::{self, DEFAULT_REPOSITORY};

/// The keys of Secrets and ConfigMaps to read before [`resolve`].
pub fn references(spec: &EtcdClusterSpec) -> BTreeSet<ContentRef> {
    content_references(spec.machine_config.as_ref())
}

/// Applies every default and checks every value. Once the founding is recorded, the cluster's machines are those with a
/// member.
///
/// # Errors
/// Every problem of the spec, never an empty list.
pub fn resolve(
    object: &crd::EtcdCluster,
    contents: &ReferencedData,
) -> Result<EtcdCluster, Vec<Problem>> {
    let mut checker = Checker::default();
    checker.ignore(object.spec.ignore_checks.as_ref());
    let resolved = cluster(&mut checker, object, contents);
    checker.accept_repeats("spec", |owner, arg| match &resolved {
        Some(found) => repeats::etcd_cluster_has(found, owner, arg),
        None => repeats::may_repeat(arg),
    });
    if let Some(found) = &resolved {
        let machines = found.machines.iter().chain(&found.spares);
        let (members, folder) = (&found.members, &found.certificates_dir);
        let args = (ArgOwner::Etcd, &members.extra_args[..]);
        fields::listening(&mut checker, "spec", args, machines.clone(), false);
        if let Some((path, fault)) = machines
            .clone()
            .find_map(|one| etcd_machine_clash(found, one))
        {
            checker.fails(Check::Ports, path, fault);
        }
        fields::named_files_of_members(&mut checker, "spec", members, folder, machines);
        fields::apart_from_data(&mut checker, folder, members);
        knows_users(&mut checker, &members.extra_args);
    }
    // The agents of a stacked cluster are those of its ControlPlane.
    let has_agent = object.spec.has_agent() || object.metadata.owner_references.is_some();
    super::backup::check(&mut checker, object.spec.backup.as_ref(), true, has_agent);
    let (cluster, _) = checker.conclude(resolved)?;
    Ok(follow(cluster, object))
}

fn cluster(
    checker: &mut Checker,
    object: &crd::EtcdCluster,
    contents: &ReferencedData,
) -> Option<EtcdCluster> {
    let spec = &object.spec;
    let name = fields::object_name(checker, object.metadata.name.as_deref());
    // The spec does not say which release the kubelets are.
    checker.expect_any_kubernetes();
    let tag = version(checker, &spec.version).map(|()| format!("{}-0", spec.version));
    let repository = spec.image_repository.as_deref();
    let repository = repository.unwrap_or(DEFAULT_REPOSITORY);
    let members = fields::etcd_members(checker, "spec", &members(spec), repository, tag.as_deref());
    let (targets, given) = (fields::OF_ETCD_MACHINES, spec.patches.as_ref());
    let inherited = Inherited {
        taints: Vec::new(),
        patches: fields::patches(checker, "spec.patches", targets, given),
        targets,
    };
    let inventory = fields::inventory(checker, &spec.machines, &inherited);
    only_etcd(checker, &spec.machines);
    let certificates = fields::certificates(checker, spec.certificates.as_ref());
    if spec
        .certificates
        .iter()
        .any(|it| it.rotation.is_some() || it.extend_cas_after.is_some())
    {
        checker.invalid("spec.certificates", "has rotation or extendCAsAfter, which only a ControlPlane with stacked etcd can do; remove it");
    }
    no_ca_keys(checker, spec.certificates.as_ref());
    let kubelet = fields::kubelet(checker, spec.kubelet.as_ref());
    fields::finds_static_pods(checker, &kubelet);
    let given = spec.machine_config.as_ref();
    let mut config = fields::machine_config(checker, "spec.machineConfig", given, contents);
    let installation = fields::installation(checker, given, None, versions::DEFAULT_VERSION);
    config.files.extend(installation);
    let agent = fields::agent(checker, spec.agent.as_ref(), &inventory);
    let rollout = rollout(checker, spec);
    let listed = spec.machines.len();
    let (machines, spares) = fields::split(checker, "size", spec.size, listed, inventory)?;
    let (leaf_validity, ca_validity) = certificates.validity?;
    Some(EtcdCluster {
        name,
        namespace: object.namespace().unwrap_or_else(|| "default".to_owned()),
        machines,
        spares,
        members: members?,
        kubelet,
        pause_image: versions::pause_image(repository, versions::newest()),
        key_algorithm: certificates.key_algorithm,
        leaf_validity,
        ca_validity,
        renewal_requested: fields::renewal_requested(object),
        certificates_dir: certificates.directory,
        agent,
        rollout,
        user_data_format: config.format,
        files: config.files,
        pre_commands: config.pre_commands,
        post_commands: config.post_commands,
        os_preparation: config.os_preparation,
        size_budget_bytes: config.size_budget_bytes,
    })
}

/// Checks that members take a client's certificate for its user. They demand a certificate either way, because they have a
/// `trusted-ca-file`, so stacked members, which have no users, work without this flag.
fn knows_users(checker: &mut Checker, args: &[Arg]) {
    let last = args.iter().rposition(|arg| arg.name == "client-cert-auth");
    if let Some(index) = last.filter(|index| parse_go_bool(&args[*index].value) == Some(false)) {
        let message = "client-cert-auth is false, with which etcd does not know its users by their certificates, and \
                       refuses API servers and Seedbed once a ControlPlane uses it; remove it";
        checker.invalid(format!("spec.extraArgs[{index}]"), message);
    }
}

/// Has etcd compact itself every five minutes, as API servers otherwise do. Those that share an etcd leave compaction to it.
const COMPACTION: [(&str, &str); 2] = [
    ("auto-compaction-mode", "periodic"),
    ("auto-compaction-retention", "5m"),
];

/// The user's arguments, with etcd's own compaction unless they configure it.
fn with_compaction(given: Option<&Vec<Arg>>) -> Vec<Arg> {
    let mut args = given.cloned().unwrap_or_default();
    if !args
        .iter()
        .any(|arg| COMPACTION.iter().any(|(name, _)| arg.name == *name))
    {
        args.extend(COMPACTION.map(|(name, value)| Arg {
            name: name.to_owned(),
            value: value.to_owned(),
        }));
    }
    args
}

/// The members' settings in the form of a ControlPlane's `spec.etcd`.
fn members(spec: &EtcdClusterSpec) -> EtcdSource {
    EtcdSource {
        data_dir: spec.data_dir.clone(),
        image_repository: spec.image_repository.clone(),
        image_tag: spec.image_tag.clone(),
        extra_args: Some(with_compaction(spec.extra_args.as_ref())),
        extra_envs: spec.extra_envs.clone(),
        server_cert_sans: spec.server_cert_sans.clone(),
        peer_cert_sans: spec.peer_cert_sans.clone(),
        node_loss: spec.node_loss.clone(),
        cluster_ref: None,
        external: None,
    }
}

/// Checks `spec.version`. Only etcd 3.6 and later know the rendered flags, which are those of kubeadm since 1.36.
fn version(checker: &mut Checker, text: &str) -> Option<()> {
    let path = "spec.version";
    let parts: Option<Vec<u32>> = text.split('.').map(|part| part.parse().ok()).collect();
    let plain = text.bytes().all(|b| b.is_ascii_digit() || b == b'.');
    let Some([major, minor, _]) = parts.as_deref().filter(|_| plain) else {
        let message = format!(
            "{} is not an exact release of etcd; write it as 3.7.0",
            show(text)
        );
        checker.invalid(path, message);
        return None;
    };
    if *major != 3 || *minor < 6 {
        let instead = format!("choose 3.6.0 or later instead of {text}");
        checker.not_yet(path, &instead);
        return None;
    }
    Some(())
}

/// Refuses fields that only affect a Node or an API server, because machines that run only etcd have neither.
fn only_etcd(checker: &mut Checker, machines: &[crd::Machine]) {
    for machine in machines {
        let given = [
            ("labels", machine.labels.is_some()),
            ("taints", machine.taints.is_some()),
            ("caDirectories", machine.ca_directories.is_some()),
            ("bindPort", machine.bind_port.is_some()),
            ("externalAddress", machine.external_address.is_some()),
            ("providerID", machine.provider_id.is_some()),
        ];
        for (field, _) in given.into_iter().filter(|(_, given)| *given) {
            let path = format!("spec.machines[{}].{field}", machine.name);
            let message = "does nothing on a machine that becomes no Node and runs no API server; \
                           remove it";
            checker.invalid(path, message);
        }
    }
}

/// Checks `spec.rollout`.
fn rollout(checker: &mut Checker, spec: &EtcdClusterSpec) -> Rollout {
    let rollout = fields::rollout(checker, spec.rollout.as_ref(), spec.has_agent());
    let cuts_off = cuts_off_api_servers(spec);
    if let Some(message) = cuts_off.filter(|_| rollout.strategy == RolloutStrategy::Reprovision) {
        checker.invalid("spec.rollout.strategy", message);
    }
    if spec
        .rollout
        .as_ref()
        .is_some_and(|rollout| rollout.follows.is_some())
    {
        checker.invalid(
            "spec.rollout.follows",
            "is only for a ControlPlane; remove it",
        );
    }
    let without_nodes = "does nothing for machines that become no Nodes; remove it";
    if rollout.drain.is_some() {
        checker.invalid("spec.rollout.drain", without_nodes);
    }
    let given = spec.rollout.as_ref();
    if given.is_some_and(|rollout| rollout.wait_for.is_some()) {
        checker.invalid("spec.rollout.waitFor", without_nodes);
    }
    rollout
}

/// Why running API servers could lose their etcd while one member after another is replaced: a member on a spare has another
/// address, and they keep the list that they started with. With few spares, they always know two members.
fn cuts_off_api_servers(spec: &EtcdClusterSpec) -> Option<String> {
    let size = usize::try_from(spec.size).unwrap_or_default();
    let (listed, most) = (spec.machines.len(), (2 * size).saturating_sub(2));
    let why = "running API servers know only the addresses that they started with";
    match listed > most {
        false => None,
        true if size <= 1 => Some(format!(
            "is Reprovision, which moves the only member to another address, but {why}; choose InPlace or OnBoot, or a size of 3"
        )),
        true => Some(format!(
            "is Reprovision, and with {listed} machines, too many members could move to other addresses, but {why}; list at most \
             {most} machines, or choose InPlace or OnBoot"
        )),
    }
}

fn no_ca_keys(checker: &mut Checker, given: Option<&crd::Certificates>) {
    let placement = given.and_then(|given| given.ca_keys_on_nodes);
    if placement == Some(CaKeysOnNodes::All) {
        let message = "is All, but machines of an EtcdCluster hold no CA key; remove it";
        checker.invalid("spec.certificates.caKeysOnNodes", message);
    }
}

/// Once the cluster is founded, selects the machines that have a member, in the order of the inventory.
fn follow(cluster: EtcdCluster, object: &crd::EtcdCluster) -> EtcdCluster {
    let Some(recorded) = ledger::founded(Some(object)) else {
        return cluster;
    };
    let position = |machine: &Machine| {
        let mut names = object.spec.machines.iter().map(|given| given.name.as_str());
        names.position(|name| name == machine.name.as_str())
    };
    let mut inventory = cluster.machines;
    inventory.extend(cluster.spares);
    inventory.sort_by_key(position);
    let (machines, spares) = inventory
        .into_iter()
        .partition(|machine| ledger::slot(recorded, machine.name.as_str()).is_some());
    EtcdCluster {
        machines,
        spares,
        ..cluster
    }
}

#[cfg(test)]
mod tests;
