//! Renders a manifest with the keys of a running cluster, and compares the result with its machines. Pure, but for new keys.

use std::collections::BTreeSet;
use std::convert::Infallible;

use jiff::Timestamp;
use k8s_openapi::ByteString;
use seedbed_core::domain::{ControlPlane, InitialCluster, InitialClusterState, Member, is_below};
use seedbed_core::machine::{
    AGENT_MANIFEST, ETCD_GUARD, KUBELET_DROP_IN, KUBELET_FILES, MachineSpec, NodeFile, adopted,
    seen_folders,
};
use seedbed_core::pki::inventory::machine_leaves;
use seedbed_core::pki::plan::{PkiStep, plan};
use seedbed_core::pki::{Leaf, valid_until};

use super::findings::Findings;
use super::found::Found;
use super::keys::{self, Given, Keys};
use super::meaning::{DROP_IN, PACKAGED_DROP_IN, difference};
use super::{Result, obstacles};
use crate::ops::machines::{self, Rendered};
use crate::ops::manifest::Manifest;
use crate::ops::objects::{self, Objects};

/// What adoption means for one machine.
#[derive(Default)]
pub(super) struct Work {
    /// Files that it lacks.
    pub added: Vec<NodeFile>,
    /// The guard, and the notes about files that stay as they are.
    pub own: Vec<NodeFile>,
    /// New versions of leaves.
    pub renewed: Vec<NodeFile>,
    /// A certificate that something there runs with has expired.
    pub has_expired: bool,
}

pub(super) struct Review {
    pub objects: Objects,
    pub keys: Keys,
    pub founding: InitialCluster,
    /// `None`: etcd is elsewhere, or cannot be asked.
    pub members: Option<obstacles::Members>,
    /// The control plane comes first.
    pub rendered: Vec<Rendered>,
    /// In the order of the machines.
    pub work: Vec<Work>,
    /// Certificates are renewed as soon as there are agents.
    pub renews: bool,
    pub findings: Findings,
}

/// Resolves a manifest. What it refers to in Secrets that it lacks is taken from the machines, and added to it.
pub(super) fn resolve(manifest: &mut Manifest, machines: &[Found]) -> Result<Objects> {
    let spec = manifest.control_planes[0].spec.clone();
    let files = spec
        .machine_config
        .into_iter()
        .flat_map(|it| it.files)
        .flatten();
    let mut wanted: Vec<_> = files
        .filter_map(|file| {
            let source = file.content_from?.secret_key_ref?;
            Some((source.name, source.key, file.path))
        })
        .collect();
    if let Some(etcd) = spec.etcd.and_then(|etcd| etcd.external) {
        let files = [
            ("ca.crt", etcd.ca_file),
            ("tls.crt", etcd.cert_file),
            ("tls.key", etcd.key_file),
        ];
        wanted.extend(
            files
                .into_iter()
                .filter_map(|(key, path)| Some((etcd.secret_name.clone()?, key.to_owned(), path?))),
        );
    }
    for (name, key, path) in wanted {
        let mut serving = machines.iter().filter(|found| found.serves());
        if let Some(file) = serving.find_map(|found| found.files.get(&path)) {
            let secret = manifest.secrets.entry(name.clone()).or_default();
            secret.metadata.name = Some(name);
            let data = secret.data.get_or_insert_default();
            data.entry(key)
                .or_insert_with(|| ByteString(file.content.to_vec()));
        }
    }
    let mut with_images = manifest.clone();
    with_images.default_agent_images();
    let mut objects = objects::resolve(&with_images)?;
    // The operator issues the certificates of their agents.
    for pool in &mut objects.node_pools {
        pool.cluster.agent = None;
    }
    Ok(objects)
}

/// The members of a running etcd, under a token that every run derives alike.
pub(super) fn founding(
    control_plane: &ControlPlane,
    members: Option<&obstacles::Members>,
) -> InitialCluster {
    let started = |machine| Member {
        started: true,
        ..Member::founder(machine)
    };
    let machines = control_plane
        .machines
        .iter()
        .filter(|_| control_plane.etcd.stacked().is_some());
    InitialCluster {
        token: members.map_or_else(String::new, |(id, _)| format!("adopted-{id}")),
        members: machines.map(started).collect(),
        state: InitialClusterState::Existing,
    }
}

pub(super) fn render(
    objects: &Objects,
    keys: &Keys,
    founding: &InitialCluster,
) -> Result<Vec<Rendered>> {
    let state = keys.state(&objects.control_planes[0]);
    machines::render(
        objects,
        |_| Ok::<_, Infallible>(Given(&state, founding)),
        None,
    )
}

/// What is rendered for a machine.
pub(super) fn wanted<'a>(rendered: &'a [Rendered], found: &Found) -> Option<&'a MachineSpec> {
    let mut machines = rendered.iter().flat_map(|object| &object.machines);
    let (_, contents) = machines.find(|(name, _)| *name == found.name)?;
    Some(&contents.machine)
}

impl Review {
    pub(super) fn new(manifest: &mut Manifest, machines: &[Found], now: Timestamp) -> Result<Self> {
        let objects = resolve(manifest, machines)?;
        let control_plane = &objects.control_planes[0];
        let mut keys = Keys::of(control_plane, machines)?;
        keys.complete(control_plane, now)?;
        let members = control_plane
            .etcd
            .stacked()
            .map(|_| obstacles::members(control_plane, machines));
        let (unknown, members) = (
            members.clone().and_then(|it| it.err()),
            members.and_then(|it| it.ok()),
        );
        let mut review = Self {
            founding: founding(control_plane, members.as_ref()),
            members,
            objects,
            keys,
            rendered: Vec::new(),
            work: Vec::new(),
            renews: false,
            findings: Findings::default(),
        };
        review.compare(machines, now)?;
        // Members with expired certificates answer nobody. They are asked again before anything is recorded.
        if let Some(why) = unknown.filter(|_| !review.has_expired()) {
            review.findings.obstacle("etcd", why);
        }
        Ok(review)
    }

    pub(super) fn control_plane(&self) -> &ControlPlane {
        &self.objects.control_planes[0]
    }

    pub(super) fn has_expired(&self) -> bool {
        self.work.iter().any(|work| work.has_expired)
    }

    /// Renders with the present keys, and compares every machine.
    pub(super) fn compare(&mut self, machines: &[Found], now: Timestamp) -> Result<()> {
        self.rendered = render(&self.objects, &self.keys, &self.founding)?;
        let (control_plane, mut findings) = (&self.objects.control_planes[0], Findings::default());
        self.work.clear();
        for found in machines {
            let unlisted = || {
                format!(
                    "{} is a spare in the manifest; raise spec.replicas",
                    found.name
                )
            };
            let wanted = wanted(&self.rendered, found).ok_or_else(unlisted)?;
            let listed = control_plane
                .machines
                .iter()
                .find(|it| it.name.as_str() == found.name);
            let leaves = listed
                .map(|it| machine_leaves(control_plane, it))
                .transpose()?;
            let mut machine = Compared {
                found,
                certificates_dir: &control_plane.certificates_dir,
                leaves: leaves.into_iter().flat_map(|it| it.into_keys()).collect(),
                work: Work::default(),
                findings: &mut findings,
            };
            wanted.files.iter().for_each(|file| machine.file(file));
            machine.others(wanted);
            machine.certificates(now);
            self.work.push(machine.work);
        }
        let steps = plan(control_plane, &self.keys.state(control_plane), true, now)?.steps;
        let is_due = steps
            .iter()
            .any(|step| matches!(step, PkiStep::IssueLeaf { .. }));
        if is_due {
            let text = "are past two thirds of their life, so Seedbed renews them at once; seedbed plan then shows what has to restart for that";
            findings.note("certificates", text);
        }
        self.renews = is_due || self.work.iter().any(|work| !work.renewed.is_empty());
        self.findings = findings;
        Ok(())
    }
}

struct Compared<'a> {
    found: &'a Found,
    certificates_dir: &'a str,
    leaves: BTreeSet<Leaf>,
    work: Work,
    findings: &'a mut Findings,
}

impl Compared<'_> {
    fn file(&mut self, wanted: &NodeFile) {
        let (path, name) = (wanted.path.as_str(), &self.found.name);
        if is_below(path, "/etc/seedbed") || [AGENT_MANIFEST, KUBELET_DROP_IN].contains(&path) {
            // The script of the machine config brings all but the guard.
            return self
                .work
                .own
                .extend((path == ETCD_GUARD).then(|| wanted.clone()));
        }
        let is_its =
            |leaf: &&Leaf| keys::places(**leaf, self.certificates_dir).contains(&wanted.path);
        let leaf = self.leaves.iter().find(is_its).copied();
        let found = self.found.files.get(path);
        let packaged = self
            .found
            .files
            .get(PACKAGED_DROP_IN)
            .filter(|_| path == DROP_IN);
        let Some(compared) = found.or(packaged) else {
            if leaf.is_some() || KUBELET_FILES.contains(&path) {
                self.findings
                    .note(name, format!("gets {path}, as kubeadm would write it"));
                return self.work.added.push(wanted.clone());
            }
            let text = format!(
                "{path} is missing or a link; put the file there, or take what brings it out of the manifest for now"
            );
            return self.findings.obstacle(name, text);
        };
        let differs = match leaf {
            Some(leaf) if path.ends_with(".conf") => {
                let server = keys::server(&wanted.content);
                if keys::server(&compared.content) != server {
                    self.findings.note(
                        name,
                        format!("{path} will name the server {server} once it is renewed"),
                    );
                }
                let is_same = keys::embedded(&compared.content) == keys::embedded(&wanted.content);
                (!is_same && leaf != Leaf::KubeletKubeconfig).then(String::new)
            }
            _ => difference(path, &compared.content, &wanted.content),
        };
        match (differs, found) {
            (Some(_), _) if leaf.is_some() => self.work.renewed.push(wanted.clone()),
            (Some(place), _) => {
                let fix = match path {
                    DROP_IN => "move your settings into a drop-in with another name",
                    _ => {
                        "compare it with what seedbed render -f FILE -o DIR writes, and edit the manifest or the machine"
                    }
                };
                let text = format!(
                    "{} differs from the manifest in {place}; {fix}",
                    compared.path
                );
                self.findings.obstacle(name, text);
            }
            (None, None) => self.work.added.push(wanted.clone()),
            (None, Some(found))
                if (found.mode, &found.content) == (wanted.mode, &wanted.content) => {}
            (None, Some(found)) => {
                let mut seen = seen_folders(self.certificates_dir).into_iter();
                if KUBELET_FILES.contains(&path) || seen.any(|folder| is_below(path, &folder)) {
                    self.work.own.push(adopted::note(found, Some(wanted)));
                }
            }
        }
    }

    /// What the machine has beyond its machine config.
    fn others(&mut self, wanted: &MachineSpec) {
        let (found, inputs) = (self.found, self.found.inputs());
        let is_other = |file: &&NodeFile| wanted.files.iter().all(|it| it.path != file.path);
        // The operator would stop at these pods, and remove that kubeconfig.
        let key = found.files.get("/etc/kubernetes/super-admin.conf");
        let kept = found.other_pods().chain(key).filter(is_other);
        self.work
            .own
            .extend(kept.map(|file| adopted::note(file, None)));

        let is_read = |file: &&NodeFile| inputs.iter().any(|input| is_below(&file.path, input));
        let read = found
            .files
            .values()
            .filter(is_read)
            .chain(found.other_pods());
        let read = read.filter(is_other).map(|file| &*file.path);
        let settings = found.facts.kubelet_setting_files.iter().take(16);
        for path in read.chain(settings.map(String::as_str)) {
            let text = format!(
                "{path} stays as it is, but is not in the manifest: bring it to new machines yourself"
            );
            self.findings.note(&found.name, text);
        }
    }

    fn certificates(&mut self, now: Timestamp) {
        let unread = [
            Leaf::AdminKubeconfig,
            Leaf::SuperAdminKubeconfig,
            Leaf::EtcdHealthcheckClient,
        ];
        let leaves = self.leaves.iter().filter(|leaf| !unread.contains(leaf));
        let pairs = leaves.filter_map(|leaf| keys::pair(self.found, *leaf, self.certificates_dir));
        let mut all = pairs
            .map(|[certificate, _]| certificate.0)
            .chain([self.found.kubelet_certificate()]);
        self.work.has_expired = all.any(|pem| valid_until(&pem).is_some_and(|until| until <= now));
        let renewed = self.work.renewed.iter().map(|file| &*file.path);
        let renewed: Vec<&str> = renewed.filter(|path| !path.ends_with(".key")).collect();
        if self.work.has_expired {
            let text = "has expired certificates; adoption replaces them first, and restarts what does not read them again";
            self.findings.note(&self.found.name, text);
        } else if !renewed.is_empty() {
            let text = format!(
                "gets new certificates, because these have expired or have other names: {}",
                renewed.join(", ")
            );
            self.findings.note(&self.found.name, text);
        }
    }
}
