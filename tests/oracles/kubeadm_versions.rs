//! Checks that each release differs from the testbed's own in the same way in kubeadm's output and in ours.
//!
//! The testbed's own release is compared in `kubeadm_files`, `kubeadm_objects` and `kubeadm_workers`. Together, these tests
//! show that each release gets what its own kubeadm writes. `tests/golden/kubeadm/` has the differences of the other kubeadms,
//! so that tests need not build them. `UPDATE=1 cargo test --test oracles kubeadm_versions` builds them and rewrites the files,
//! and `UPDATE=1.38` does so for one release.
//! Samples that are not in there yet are skipped, except by `make soak`, which fails.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::Result;
use seedbed::domain::{ControlPlane, Etcd};
use seedbed::versions;
use serde_json::{Value, json};

use crate::file_differences::{Difference, Files, Objects, Report};
use crate::kubeadm::File;
use crate::kubeadm_files::{certificates_of, rendered};
use crate::kubeadm_objects::{DryRun, NOT_OURS, our_objects};
use crate::kubeadm_patches::{self, Patches};
use crate::sample_configs::{Sample, kubeadm_samples_of};
use crate::{kubeadm_workers, minimal};

/// Seedbed creates this for every release, so that it exists before any certificate that needs it.
const ALWAYS_OURS: &str = "ClusterRoleBinding kubeadm:apiserver-kubelet-client";

/// A release whose kubeadm sorts the user's arguments among its own, and puts a group into `apiserver-kubelet-client`. The
/// newest patch release of no minor does either.
const EARLY_RELEASE: &str = "1.35.0";

/// What `kubeadm_workers` patches for the newest release, here on a control plane.
const KUBELET_PATCHES: Patches = &[
    (
        "kubeletconfiguration",
        "Strategic",
        "maxPods: 77\nlogging: {$patch: replace, verbosity: 3}",
    ),
    (
        "kubeletconfiguration",
        "Merge",
        "evictionHard: {memory.available: \"1%\"}",
    ),
    (
        "kubeletconfiguration",
        "JSON",
        "[{op: replace, path: /cgroupDriver, value: cgroupfs}]",
    ),
];

#[test]
fn each_release_differs_as_its_kubeadm_does() {
    let newest = minimal::VERSION;
    let update = std::env::var("UPDATE").ok();
    let soak = std::env::var_os("SEEDBED_SOAK").is_some_and(|value| value == "1");
    let ours_of_newest = ours(newest);
    let theirs_of_newest = update.map(|wanted| {
        let program = testbed::build::program(testbed::Component::Kubernetes, "kubeadm").unwrap();
        (wanted, theirs(&program, newest).unwrap())
    });
    let mut wrong = Vec::new();
    // The unit tests of `crates/core/src/versions/` check at which patch release something changes.
    for release in testbed::build::OLDER_RELEASES
        .into_iter()
        .chain([EARLY_RELEASE, testbed::build::NEXT_RELEASE])
    {
        let path = format!("tests/golden/kubeadm/{release}.txt");
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
        let version = format!("v{release}");
        if let Some((wanted, newest)) = &theirs_of_newest
            && release.starts_with(wanted)
        {
            let program = testbed::build::kubeadm_of(release).unwrap();
            let captured = Captured::of(newest, &theirs(&program, &version).unwrap());
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(&path, captured.text()).unwrap();
        }
        let mut theirs = Captured::read(&std::fs::read_to_string(&path).unwrap());
        theirs
            .differences
            .retain(|(_, line)| !drops_key_encipherment(line));
        let ours = Captured::of(&ours_of_newest, &ours(&version));
        let new: Vec<&String> = ours.samples.difference(&theirs.samples).collect();
        if !new.is_empty() {
            println!("{release}: UPDATE=1 has not captured {new:?} yet");
        }
        assert!(new.is_empty() || !soak, "{release}: run UPDATE=1");
        let only = |a: &Captured, b: &Captured| -> Vec<String> {
            let known = |(sample, _): &&(String, String)| b.samples.contains(sample);
            let lines = a.differences.difference(&b.differences).filter(known);
            lines
                .map(|(sample, line)| format!("  {sample}: {line}"))
                .collect()
        };
        for (who, lines) in [
            ("kubeadm", only(&theirs, &ours)),
            ("Seedbed", only(&ours, &theirs)),
        ] {
            if !lines.is_empty() {
                wrong.push(format!("{release}, only {who}:\n{}", lines.join("\n")));
            }
        }
        assert!(theirs.samples.len() >= 40, "{:?}", theirs.samples);
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// kubeadm 1.38 no longer gives ECDSA keys this usage, which nothing checks for them. Certificates outlive releases, so Seedbed
/// issues the same ones for all.
fn drops_key_encipherment(line: &str) -> bool {
    let change = line.split_once(".keyUsage.bits: ").map(|(_, it)| it);
    change
        .and_then(|change| change.split_once(" -> "))
        .is_some_and(|(before, after)| before.replace(", Key Encipherment", "") == after)
}

/// What one release writes for each sample: the files of the first machine and of a worker, and the objects.
type Written = BTreeMap<String, (Files, Objects)>;

/// The sample that is no control plane.
const WORKER: &str = "worker";

/// Every sample, with the patches in its spec.
fn samples(version: &str) -> Vec<(Sample, Patches)> {
    let none: Patches = &[];
    let plain = kubeadm_samples_of(version).into_iter();
    let mut samples: Vec<(Sample, Patches)> = plain.map(|sample| (sample, none)).collect();
    // Older kubeadms do not patch kube-proxy.
    let known = |patches: &Patches| patches[0].0 != "kubeproxydaemonset";
    let patched = kubeadm_patches::SAMPLES.into_iter().filter(known);
    for (number, patches) in patched.chain([KUBELET_PATCHES]).enumerate() {
        let sample = Sample {
            name: format!("patches-{number}"),
            control_plane: kubeadm_patches::patched(patches, version),
        };
        samples.push((sample, patches));
    }
    for (sample, _) in &mut samples {
        use_etcd_of_kubeadm(&mut sample.control_plane);
    }
    samples
}

/// By default, members get a later patch release than kubeadm's where that has known flaws.
fn use_etcd_of_kubeadm(control_plane: &mut ControlPlane) {
    let release = versions::release(control_plane.version).expect("a supported release");
    if let Etcd::Stacked(members) = &mut control_plane.etcd {
        members.image = members
            .image
            .replace(release.default_etcd_tag(), release.etcd_tag);
    }
}

/// Removes the arguments that found etcd, which differ on purpose (see `kubeadm_files`). Another order of arguments is shown
/// with all of them.
fn without_founding(mut files: Files) -> Files {
    if let Some(file) = files.get_mut("/etc/kubernetes/manifests/etcd.yaml") {
        let text = String::from_utf8_lossy(&file.content).into_owned();
        let lines = text.split_inclusive('\n');
        let others = lines.filter(|line| !line.contains("--initial-cluster"));
        file.content = others.collect::<String>().into_bytes();
    }
    files
}

fn ours(version: &str) -> Written {
    let mut written = Written::new();
    for (sample, _) in samples(version) {
        let Sample {
            name,
            control_plane,
        } = sample;
        let (cluster, machines) = certificates_of(&control_plane);
        let machine = &control_plane.machines[0];
        let mut files = rendered(&control_plane, machine, &cluster, &machines);
        // kubeadm expects the drop-in from the kubelet's package.
        files.retain(|path, _| !path.starts_with("/etc/systemd/"));
        let mut objects = our_objects(&control_plane, "ca");
        objects.remove(ALWAYS_OURS);
        written.insert(name, (without_founding(files), objects));
    }
    // Only the kubelet's settings are compared, and these need no CA.
    let ca = (
        "/etc/kubernetes/pki/ca.crt".to_owned(),
        (0o644, String::new()),
    );
    let config = (
        "/var/lib/kubelet/config.yaml".to_owned(),
        (0o644, String::new()),
    );
    let files = kubeadm_workers::ours(version, &worker(), &[], &[ca, config].into());
    let files = of_the_kubelet(files.expect("files"));
    written.insert(WORKER.to_owned(), (files, Objects::new()));
    written
}

fn theirs(program: &Path, version: &str) -> Result<Written> {
    let mut written = Written::new();
    for (sample, patches) in samples(version) {
        let run = match patches {
            [] => DryRun::run(program, &sample.control_plane)?,
            _ => kubeadm_patches::dry_run(program, &sample.control_plane, patches)?,
        };
        let mut objects = run.objects()?;
        objects.retain(|name, _| name != ALWAYS_OURS && !name.starts_with(NOT_OURS));
        // Each run makes another CA.
        let info = objects.get_mut("ConfigMap kube-public/cluster-info");
        if let Some(info) = info {
            info["data"]["kubeconfig"]["clusters"][0]["cluster"]["certificate-authority-data"] =
                json!("Y2E=");
        }
        written.insert(sample.name, (without_founding(run.files), objects));
    }
    let files = kubeadm_workers::kubeadm(program, &worker(), &[]);
    let files = of_the_kubelet(files.map_err(anyhow::Error::msg)?);
    written.insert(WORKER.to_owned(), (files, Objects::new()));
    Ok(written)
}

fn worker() -> Value {
    json!({"name": "w-1", "criSocket": "unix:///run/containerd/containerd.sock"})
}

fn of_the_kubelet(files: kubeadm_workers::Files) -> Files {
    let files = files.into_iter();
    let own = files.filter(|(path, _)| path.starts_with("/var/lib/kubelet/"));
    let file = |(mode, text): (u32, String)| File {
        mode,
        content: text.into_bytes(),
    };
    own.map(|(path, content)| (path, file(content))).collect()
}

/// The differences between a release and the newest.
struct Captured {
    /// The samples that were compared.
    samples: BTreeSet<String>,
    /// Pairs of a sample and one of its differences.
    differences: BTreeSet<(String, String)>,
}

/// Stands for all samples but the worker.
const EVERY: &str = "every control plane";

impl Captured {
    fn of(newest: &Written, older: &Written) -> Self {
        let mut differences = BTreeSet::new();
        for (name, (files, objects)) in newest {
            let (old_files, old_objects) = &older[name];
            let mut found = Vec::new();
            let mut report = Report {
                sample: name,
                machine: 1,
                differences: &mut found,
            };
            report.files(files, old_files);
            report.objects(objects, old_objects);
            differences.extend(found.iter().map(|found| (name.clone(), line(found))));
        }
        Self {
            samples: newest.keys().cloned().collect(),
            differences,
        }
    }

    fn control_planes(&self) -> Vec<&str> {
        let samples = self.samples.iter().map(String::as_str);
        samples.filter(|name| *name != WORKER).collect()
    }

    /// The samples in the first line, then a line per difference with the samples that have it.
    fn text(&self) -> String {
        let mut lines: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (sample, line) in &self.differences {
            lines.entry(line).or_default().push(sample);
        }
        let every = self.control_planes();
        let samples: Vec<&str> = self.samples.iter().map(String::as_str).collect();
        let first = format!("{}\n", samples.join(", "));
        let lines = lines.into_iter().map(|(line, samples)| {
            let of = match samples == every {
                true => EVERY.to_owned(),
                false => samples.join(", "),
            };
            format!("{line}  [{of}]\n")
        });
        std::iter::once(first).chain(lines).collect()
    }

    fn read(text: &str) -> Self {
        let (first, lines) = text.split_once('\n').expect("the samples");
        let mut captured = Self {
            samples: first.split(", ").map(str::to_owned).collect(),
            differences: BTreeSet::new(),
        };
        for line in lines.lines() {
            let (line, of) = line.rsplit_once("  [").expect("samples");
            let of = of.trim_end_matches(']');
            let samples = match of {
                EVERY => captured.control_planes(),
                _ => of.split(", ").collect(),
            };
            let of_each = samples
                .into_iter()
                .map(|sample| (sample.to_owned(), line.to_owned()));
            let of_each: Vec<(String, String)> = of_each.collect();
            captured.differences.extend(of_each);
        }
        captured
    }
}

fn line(difference: &Difference) -> String {
    let Difference {
        path,
        place,
        kubeadm: newest,
        ours: older,
        ..
    } = difference;
    format!("{path}{place}: {newest} -> {older}")
}
