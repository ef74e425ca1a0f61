use proptest::prelude::*;

use super::*;
use crate::versions::etcd::etcd_before_next_minor;

fn version(text: &str) -> KubeVersion {
    text.parse().unwrap()
}

/// The steps of an upgrade from a version whose members run `etcd`.
fn steps(from: &str, etcd: &str, to: &str) -> Vec<String> {
    let from = version(from);
    let published = UpgradeStep {
        version: from,
        etcd: Some(release(from).unwrap().default_etcd_tag().to_owned()),
    };
    let oldest = Oldest {
        version: from,
        etcd: etcd_release(etcd),
    };
    let steps = upgrade_steps(&published, oldest, version(to), true);
    steps.iter().map(ToString::to_string).collect()
}

#[test]
fn no_minor_release_is_left_out() {
    assert_eq!(
        steps("v1.34.4", "3.6.18", "v1.37.1"),
        [
            "v1.35.12 with etcd 3.6.18-0",
            "v1.36.8 with etcd 3.6.18-0",
            "v1.37.1 with etcd 3.7.5-0"
        ]
    );
    assert!(steps("v1.37.0", "3.7.5", "v1.37.3").is_empty());
}

#[test]
fn members_with_the_etcd_of_kubeadm_get_its_patch_release_first() {
    assert_eq!(
        steps("v1.36.8", "3.6.8", "v1.37.1"),
        ["v1.36.8 with etcd 3.6.18-0", "v1.37.1 with etcd 3.7.5-0"]
    );
}

#[test]
fn a_step_stays_until_all_machines_have_it() {
    let published = UpgradeStep {
        version: version("v1.36.8"),
        etcd: Some("3.7.0-0".to_owned()),
    };
    let left = |runs: &str, etcd| {
        let oldest = Oldest {
            version: version(runs),
            etcd,
        };
        let steps = upgrade_steps(&published, oldest, version("v1.37.1"), true);
        (steps.len(), steps[0] == published)
    };
    assert_eq!(left("v1.35.12", Some((7, 0))), (2, true));
    assert_eq!(left("v1.36.8", Some((6, 11))), (2, true));
    assert_eq!(left("v1.36.8", Some((7, 0))), (1, false));
    // No member has answered.
    assert_eq!(left("v1.36.8", None), (1, false));
}

/// Kubernetes is upgraded without it.
#[test]
fn an_etcd_that_the_user_has_chosen_stays() {
    let published = UpgradeStep {
        version: version("v1.36.8"),
        etcd: None,
    };
    let oldest = Oldest {
        version: published.version,
        etcd: Some((6, 4)),
    };
    let steps = upgrade_steps(&published, oldest, version("v1.37.1"), true);
    let steps: Vec<String> = steps.iter().map(ToString::to_string).collect();
    assert_eq!(steps, ["v1.37.1"]);
}

#[test]
fn whoever_thinks_better_of_it_goes_back_to_what_others_run() {
    let now = |published: &str, runs: &str, wanted: &str| {
        let [published, runs, wanted] = [published, runs, wanted].map(version);
        let now = version_now(Some(published), Some(runs), wanted);
        now.map_err(|error| error.to_string())
    };
    assert_eq!(
        now("v1.36.8", "v1.35.12", "v1.35.3"),
        Ok(version("v1.35.3"))
    );
    assert_eq!(
        now("v1.36.8", "v1.35.12", "v1.37.1"),
        Ok(version("v1.36.8"))
    );
    assert_eq!(now("v1.36.8", "v1.36.8", "v1.36.2"), Ok(version("v1.36.2")));
    let refused = now("v1.36.8", "v1.36.8", "v1.35.12").unwrap_err();
    assert!(refused.contains("choose v1.36.x or later"), "{refused}");
    // A restored status can be wrong.
    assert!(now("v1.36.8", "v1.34.0", "v1.34.4").is_err());
    assert!(now("v1.35.12", "v1.37.1", "v1.35.12").is_err());
    assert_eq!(
        now("v1.35.12", "v1.37.0", "v1.37.1"),
        Ok(version("v1.37.1"))
    );
    let first = version("v1.35.0");
    assert_eq!(version_now(None, None, first), Ok(first));
}

/// One restart for up to three releases, because it restarts all pods of the machine.
#[test]
fn kubelets_follow_as_late_as_they_may() {
    let kubelet = |runs: &str, now: &str| {
        let kubelet = kubelet_version(version(runs), version(now), version("v1.37.1"));
        kubelet.to_string()
    };
    for now in ["v1.34.4", "v1.35.12", "v1.36.8"] {
        assert_eq!(kubelet("v1.34.2", now), "v1.34.2");
    }
    assert_eq!(kubelet("v1.34.2", "v1.37.1"), "v1.37.1");
    assert_eq!(kubelet("v1.37.0", "v1.37.1"), "v1.37.1");
    // 1.33 is too old for an API server of 1.37.
    assert_eq!(kubelet("v1.33.9", "v1.35.12"), "v1.33.9");
    assert_eq!(kubelet("v1.33.9", "v1.36.8"), "v1.36.8");
    // A Node can report anything.
    let last = format!("v1.{}.0", u32::MAX);
    assert_eq!(kubelet(&last, "v1.36.8"), "v1.36.8");
}

#[derive(Clone, Debug)]
enum Event {
    Reconcile,
    /// A machine gets the published versions.
    Change(usize),
    /// A person sets another version.
    Wants(KubeVersion),
    /// The oldest worker gets a kubelet of the version that all API servers run.
    Worker,
    /// Kubelets are upgraded on machines that change in place.
    Kubelets,
}

#[derive(Clone, Debug)]
struct Machine {
    version: KubeVersion,
    etcd: (u32, u32),
    kubelet: u32,
}

/// A minimal model of a control plane and its workers.
#[derive(Clone, Debug)]
struct World {
    in_place: bool,
    machines: Vec<Machine>,
    /// Minor release of the oldest worker's kubelet.
    worker: u32,
    wanted: KubeVersion,
    /// Versions in the machine configs.
    published: UpgradeStep,
    /// Versions in the status, which are briefly ahead of the machine configs.
    recorded: UpgradeStep,
    /// `status.version`.
    running: KubeVersion,
}

impl World {
    fn new(machines: usize, minor: u32, worker: u32, in_place: bool) -> Self {
        let version = newest_of(minor).unwrap();
        // As after an adoption, or from an earlier Seedbed.
        let etcd = release(version).unwrap().etcd_tag;
        let step = UpgradeStep {
            version,
            etcd: Some(etcd.to_owned()),
        };
        let machine = Machine {
            version,
            etcd: etcd_release(etcd).unwrap(),
            kubelet: if in_place { worker.min(minor) } else { minor },
        };
        Self {
            in_place,
            machines: vec![machine; machines],
            worker: worker.min(minor),
            wanted: version,
            published: step.clone(),
            recorded: step,
            running: version,
        }
    }

    fn oldest_kubelet(&self) -> u32 {
        let kubelets = self.machines.iter().map(|machine| machine.kubelet);
        kubelets.min().unwrap().min(self.worker)
    }

    fn left(&self) -> Vec<UpgradeStep> {
        let oldest = Oldest {
            version: self.running,
            etcd: self.machines.iter().map(|machine| machine.etcd).min(),
        };
        upgrade_steps(&self.published, oldest, self.wanted, self.in_place)
    }

    /// Publishes the recorded versions and records the next step. False if the wanted version is refused.
    fn reconcile(&mut self) -> bool {
        let now = version_now(Some(self.recorded.version), Some(self.running), self.wanted);
        let Ok(version) = now else { return false };
        let tag = self.recorded.etcd.as_deref().unwrap();
        let etcd = newer_etcd(tag, release(version).unwrap().default_etcd_tag()).to_owned();
        self.published = UpgradeStep {
            version,
            etcd: Some(etcd),
        };
        self.recorded = self.published.clone();
        let mut machines = self.machines.iter();
        if machines.all(|machine| machine.version == version) {
            self.running = version;
        }
        if let Some(next) = self.left().into_iter().next() {
            let is_newer = next.version.minor > version.minor;
            if !is_newer || next.version.minor <= self.oldest_kubelet() + KUBELETS_BEHIND {
                self.recorded = next;
            }
        }
        true
    }

    fn change(&mut self, index: usize) {
        let count = self.machines.len();
        let machine = &mut self.machines[index % count];
        let etcd = self.published.etcd_release().unwrap();
        assert!(etcd >= machine.etcd, "its member would be downgraded");
        (machine.version, machine.etcd) = (self.published.version, etcd);
        let runs = version(&format!("v1.{}.0", machine.kubelet));
        machine.kubelet = match self.in_place {
            // In the same visit, up or down.
            true => kubelet_version(runs, machine.version, self.wanted).minor,
            false => machine.version.minor,
        };
    }

    /// The second pass of a rollout, once all machines run the published version and the status says so.
    fn bring_kubelets(&mut self) {
        let (now, wanted) = (self.published.version, self.wanted);
        let mut machines = self.machines.iter();
        if !self.in_place || self.running != now || machines.any(|machine| machine.version != now) {
            return;
        }
        for machine in &mut self.machines {
            let runs = version(&format!("v1.{}.0", machine.kubelet));
            machine.kubelet = kubelet_version(runs, now, wanted).minor;
        }
    }

    fn follow(&mut self, event: &Event) {
        match event {
            Event::Reconcile => {
                self.reconcile();
            }
            Event::Change(index) => self.change(*index),
            Event::Wants(version) => self.wanted = *version,
            Event::Worker => self.worker = self.worker.max(self.running.minor),
            Event::Kubelets => self.bring_kubelets(),
        }
        self.check();
    }

    /// The version skew policies of Kubernetes and etcd.
    fn check(&self) {
        let versions = self.machines.iter().map(|machine| machine.version.minor);
        let (first, last) = (versions.clone().min().unwrap(), versions.max().unwrap());
        assert!(last - first <= 1, "API servers: {self:?}");
        assert!(self.oldest_kubelet() + KUBELETS_BEHIND >= last, "{self:?}");
        let mut machines = self.machines.iter();
        let fits = |machine: &Machine| machine.kubelet <= machine.version.minor;
        assert!(machines.all(fits), "a kubelet is newer: {self:?}");
        let members = self.machines.iter().map(|machine| machine.etcd);
        let (oldest, newest) = (members.clone().min().unwrap(), members.max().unwrap());
        assert!(newest.0 - oldest.0 <= 1, "members of etcd: {self:?}");
        let before = etcd_before_next_minor(oldest.0).and_then(etcd_release);
        let is_ready = newest.0 == oldest.0 || Some(oldest) >= before;
        assert!(is_ready, "{oldest:?} beside {newest:?}: {self:?}");
    }

    /// Whether the upgrade ends, or is refused, if nothing else happens.
    fn ends(mut self) -> bool {
        for _ in 0..30 {
            if !self.reconcile() {
                // Only a downgrade is refused.
                return self.wanted.minor < self.running.minor;
            }
            self.check();
            let runs_it = |machine: &Machine| machine.version == self.wanted;
            if self.left().is_empty() && self.machines.iter().all(runs_it) {
                return true;
            }
            for index in 0..self.machines.len() {
                self.follow(&Event::Change(index));
            }
            self.follow(&Event::Worker);
            self.follow(&Event::Kubelets);
        }
        false
    }
}

fn any_version() -> impl Strategy<Value = KubeVersion> {
    let newest = |minor: u32| newest_of(minor).unwrap();
    let first = |version: KubeVersion| KubeVersion {
        patch: 0,
        ..version
    };
    (34_u32..38, any::<bool>()).prop_map(move |(minor, is_first)| match is_first {
        true => first(newest(minor)),
        false => newest(minor),
    })
}

fn any_event() -> impl Strategy<Value = Event> {
    prop_oneof![
        4 => Just(Event::Reconcile),
        4 => (0_usize..5).prop_map(Event::Change),
        1 => any_version().prop_map(Event::Wants),
        1 => Just(Event::Worker),
        1 => Just(Event::Kubelets),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    /// In whatever order machines change, and whatever version users ask for meanwhile.
    #[test]
    fn versions_are_never_too_far_apart_and_every_upgrade_ends(
        machines in prop_oneof![Just(1_usize), Just(3), Just(5)],
        minor in 34_u32..38,
        worker in 31_u32..38,
        in_place in any::<bool>(),
        events in proptest::collection::vec(any_event(), 0..60),
    ) {
        // The version skew policy rules out older ones.
        let worker = worker.max(minor - KUBELETS_BEHIND);
        let mut world = World::new(machines, minor, worker, in_place);
        for event in &events {
            world.follow(event);
            prop_assert!(world.clone().ends(), "the upgrade never ends: {world:?}");
        }
    }
}
