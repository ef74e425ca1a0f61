//! What each machine should have now, as far as its agent can see. Pure.

use std::collections::BTreeSet;
use std::sync::Arc;

use seedbed_core::domain::{ControlPlane, InitialCluster, Machine, NodeName};
use seedbed_core::machine::{MachinePod, MachineSpec, Wanted, WantedFile, main_image};
use seedbed_core::machine_config::machine_contents;
use seedbed_core::pki::inventory::machine_leaves;
use seedbed_core::pki::state::PkiState;
use seedbed_core::versions::{self, Component};

use super::Facts;

/// What the agent of `machine` should find, whose desired state is `spec`. `known` has the files of other machines, to share
/// equal ones. `None` without an agent.
pub fn wanted(
    control_plane: &ControlPlane,
    machine: &Machine,
    spec: &MachineSpec,
    known: &mut BTreeSet<Arc<WantedFile>>,
) -> Option<Wanted> {
    control_plane.agent.as_ref()?;
    let images = MachinePod::ALL.into_iter().filter_map(|pod| {
        let image = image(control_plane, machine, spec, pod)?;
        Some((pod, image))
    });
    Some(Wanted {
        images: images.collect(),
        overwrites_edits: control_plane.overwrites_edits,
        ..Wanted::new(spec, &control_plane.certificates_dir, known)
    })
}

/// The image of a static pod; `None` if the machine does not have this pod.
fn image(
    control_plane: &ControlPlane,
    machine: &Machine,
    spec: &MachineSpec,
    pod: MachinePod,
) -> Option<String> {
    let mut patches = machine.patches.iter();
    // Only a patch can change the image, so no other manifest has to be parsed.
    if patches.any(|patch| patch.target.as_str() == pod.name()) {
        let path = pod.manifest();
        let manifest = spec.files.iter().find(|file| file.path == path)?;
        return main_image(&manifest.content);
    }
    let component = match pod {
        MachinePod::Etcd => return Some(control_plane.etcd.stacked()?.image.clone()),
        MachinePod::ApiServer => Component::ApiServer,
        MachinePod::ControllerManager => Component::ControllerManager,
        MachinePod::Scheduler => Component::Scheduler,
    };
    versions::image(control_plane, component).ok()
}

/// The desired state of one machine with its contents, keys included; `None` while certificates are missing.
pub fn spec(
    control_plane: &ControlPlane,
    state: &PkiState,
    founding: &InitialCluster,
    machine: &NodeName,
) -> Option<MachineSpec> {
    let mut machines = control_plane.machines.iter();
    let machine = machines.find(|known| known.name == *machine)?;
    let leaves = machine_leaves(control_plane, machine).ok()?;
    let leaves = state.machine(&machine.name, leaves.keys())?;
    let cluster = state.cluster()?;
    let contents = machine_contents(control_plane, machine, founding, &cluster, &leaves);
    Some(contents.ok()?.machine)
}

impl Facts<'_> {
    /// The desired state of one machine; `None` while certificates are missing.
    pub fn machine(&self, machine: &NodeName) -> Option<MachineSpec> {
        let founding = self.founding().unwrap_or_else(InitialCluster::of_nobody);
        spec(self.control_plane, self.pki, &founding, machine)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use jiff::Timestamp;
    use seedbed_core::crd::{Arg, PatchTarget};
    use seedbed_core::domain::{Etcd, InitialClusterState, Member, Patch, PatchChange, UserFile};
    use seedbed_core::machine::{Account, restart_steps};
    use seedbed_core::pki::fixture;
    use seedbed_core::pki::issue::issue_control_plane;
    use serde_json::json;
    use zeroize::Zeroizing;

    use super::*;

    /// The stored keys and certificates of a control plane.
    fn stored(control_plane: &ControlPlane) -> PkiState {
        let now: Timestamp = "2027-01-01T00:00:00Z".parse().unwrap();
        let (cluster, machines) = issue_control_plane(control_plane, now).unwrap();
        let secrets = fixture::stored(&cluster, &machines);
        PkiState::read(&control_plane.name, &secrets)
    }

    fn founding(control_plane: &ControlPlane, has_started: bool) -> InitialCluster {
        let members = control_plane.machines.iter().map(|machine| Member {
            started: has_started,
            ..Member::founder(machine)
        });
        InitialCluster {
            token: "prod-3f1b2c".to_owned(),
            members: members.collect(),
            state: match has_started {
                true => InitialClusterState::Existing,
                false => InitialClusterState::New,
            },
        }
    }

    /// What the agents of all machines should find.
    fn all_wanted(
        control_plane: &ControlPlane,
        state: &PkiState,
        founding: &InitialCluster,
    ) -> BTreeMap<NodeName, Wanted> {
        let mut known = BTreeSet::new();
        let machines = control_plane.machines.iter();
        let found = machines.filter_map(|machine| {
            let spec = spec(control_plane, state, founding, &machine.name).unwrap();
            let wanted = wanted(control_plane, machine, &spec, &mut known)?;
            Some((machine.name.clone(), wanted))
        });
        found.collect()
    }

    /// The published config of a founder changes once its cluster exists. The founder keeps running as it is.
    #[test]
    fn a_founder_has_what_it_should_have_ever_after() {
        let control_plane = fixture::with_agents(3);
        let state = stored(&control_plane);
        let folder = &control_plane.certificates_dir;
        let name = &control_plane.machines[1].name;
        let [first, later] = [false, true].map(|started| founding(&control_plane, started));
        let booted = spec(&control_plane, &state, &first, name).unwrap();
        let now = spec(&control_plane, &state, &later, name).unwrap();
        assert!(booted.files != now.files, "both are the same");

        let wanted = all_wanted(&control_plane, &state, &later);
        let account = wanted[name].compare(name, &booted.report(name, folder));
        let expected = Account {
            boot_revision: Some(booted.boot_revision(folder)),
            ..Account::default()
        };
        assert_eq!(account, Ok(expected));
    }

    #[test]
    fn an_agent_speaks_for_its_own_machine_only() {
        let control_plane = fixture::with_agents(3);
        let (state, founding) = (stored(&control_plane), founding(&control_plane, true));
        let [own, other] = [0, 1].map(|n| &control_plane.machines[n].name);
        let spec = spec(&control_plane, &state, &founding, other).unwrap();
        let report = spec.report(other, &control_plane.certificates_dir);
        let wanted = all_wanted(&control_plane, &state, &founding);
        assert!(wanted[other].compare(other, &report).is_ok());
        let refused = wanted[own].compare(own, &report).unwrap_err();
        assert_eq!(refused, "its agent answers as \"cp-2\"");
    }

    #[test]
    fn only_the_pods_restart_whose_settings_change() {
        type Change = fn(&mut ControlPlane);
        let cases: [(&str, Change, &[&str]); 10] = [
            (
                "apiServer",
                |after| after.api_server.component.extra_args.push(argument()),
                &["restart kube-apiserver"],
            ),
            (
                "controllerManager",
                |after| after.controller_manager.extra_args.push(argument()),
                &["restart kube-controller-manager"],
            ),
            (
                "scheduler",
                |after| after.scheduler.extra_args.push(argument()),
                &["restart kube-scheduler"],
            ),
            (
                "etcd",
                |after| {
                    if let Etcd::Stacked(members) = &mut after.etcd {
                        members.extra_args.push(argument());
                    }
                },
                &[
                    "stop kube-apiserver",
                    "restart etcd",
                    "restart kube-apiserver",
                ],
            ),
            (
                "version",
                |after| after.version.patch += 1,
                &[
                    "restart kube-apiserver",
                    "restart kube-controller-manager",
                    "restart kube-scheduler",
                ],
            ),
            // Its kubelet has an argument that later ones do not accept.
            (
                "an earlier minor release",
                |after| after.version = "v1.34.4".parse().unwrap(),
                &[
                    "restart kube-apiserver",
                    "restart kube-controller-manager",
                    "restart kube-scheduler",
                ],
            ),
            (
                "kubelet",
                |after| after.kubelet.extra_args.push(argument()),
                &[],
            ),
            ("kubeProxy", |after| after.kube_proxy.disabled = true, &[]),
            ("coreDNS", |after| after.core_dns.disabled = true, &[]),
            (
                "agent",
                |after| after.agent.as_mut().unwrap().image.push('1'),
                &[],
            ),
        ];
        let before = fixture::with_agents(3);
        let (state, founding) = (stored(&before), founding(&before, true));
        let name = &before.machines[1].name;
        let booted = spec(&before, &state, &founding, name).unwrap();
        let report = booted.report(name, &before.certificates_dir);
        for (input, change, expected) in cases {
            let mut after = before.clone();
            change(&mut after);
            let wanted = &all_wanted(&after, &state, &founding)[name];
            let account = wanted.compare(name, &report).unwrap();
            let paths = account.restarting.iter().map(|file| file.path.as_str());
            let steps = restart_steps(paths, true).into_iter();
            let steps: Vec<String> = steps.map(|step| step.to_string()).collect();
            assert_eq!(steps, expected, "{input}");
            let of_kubelet = account.of_kubelet.iter().map(|file| file.path.as_str());
            let has_other_flags = ["kubelet", "an earlier minor release"].contains(&input);
            let flags = has_other_flags.then_some("/var/lib/kubelet/kubeadm-flags.env");
            assert!(of_kubelet.eq(flags), "{input}");
            let booted = booted.boot_revision(&before.certificates_dir);
            assert_eq!(wanted.boot_revision, Some(booted), "{input}");
        }
    }

    fn argument() -> Arg {
        Arg {
            name: "v".to_owned(),
            value: "3".to_owned(),
        }
    }

    /// A user may have 128 files on each of seven machines, with paths of 1,024 characters.
    #[test]
    fn what_is_the_same_on_all_machines_is_kept_once() {
        let mut control_plane = fixture::with_agents(3);
        control_plane.files.push(UserFile {
            path: "/etc/kubernetes/motd".to_owned(),
            mode: 0o644,
            owner: "root:root".to_owned(),
            content: Zeroizing::new(b"hello".to_vec()),
        });
        let (state, founding) = (stored(&control_plane), founding(&control_plane, true));
        let wanted = all_wanted(&control_plane, &state, &founding);
        let kept = |path: &str| {
            let files = wanted.values().flat_map(|wanted| &wanted.files);
            let files = files.filter(|file| file.path == path);
            let kept: BTreeSet<*const WantedFile> = files.map(Arc::as_ptr).collect();
            kept.len()
        };
        assert_eq!(kept("/etc/kubernetes/motd"), 1);
        assert_eq!(kept("/etc/kubernetes/pki/apiserver.crt"), 3);
    }

    /// Machines pull them before the pods restart.
    #[test]
    fn images_are_those_of_the_manifests() {
        let mut control_plane = fixture::with_agents(2);
        let image = "registry.example.net/kube-scheduler:own";
        let container = json!({"name": "kube-scheduler", "image": image});
        control_plane.machines[1].patches.push(Arc::new(Patch {
            path: "spec.patches[0]".to_owned(),
            target: PatchTarget::KubeScheduler,
            change: PatchChange::Strategic(json!({"spec": {"containers": [container]}})),
        }));
        let (state, founding) = (stored(&control_plane), founding(&control_plane, true));
        let wanted = all_wanted(&control_plane, &state, &founding);
        for (name, wanted) in &wanted {
            let spec = spec(&control_plane, &state, &founding, name).unwrap();
            let manifests = MachinePod::ALL.map(|pod| {
                let mut files = spec.files.iter();
                let manifest = files.find(|file| file.path == pod.manifest()).unwrap();
                (pod, main_image(&manifest.content).unwrap())
            });
            assert_eq!(wanted.images, BTreeMap::from(manifests), "{name}");
        }
        let patched = &wanted[&control_plane.machines[1].name];
        assert_eq!(patched.images[&MachinePod::Scheduler], image);
    }

    #[test]
    fn without_an_agent_there_is_nothing_to_find() {
        let control_plane = fixture::control_plane(3);
        let (state, founding) = (stored(&control_plane), founding(&control_plane, true));
        assert!(all_wanted(&control_plane, &state, &founding).is_empty());
    }
}
