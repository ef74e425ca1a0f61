//! What a manifest says of the pod that runs from it, for others than its kubelet, and what a kubelet's configuration says of
//! the kubelet.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, Probe};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::Value;

use crate::domain::HostPort;
use crate::json_text;
use crate::yaml;

/// How long a pod may take to end if its manifest does not say.
const USUAL_GRACE: Duration = Duration::from_secs(30);
/// How long a pod may take to answer at least, and at most, whatever its startup probe says. With both, a pod that goes back to
/// its old files too has had its time before the rollout stops waiting for its machine.
const START: [Duration; 2] = [Duration::from_secs(120), Duration::from_secs(300)];
/// How long one answer may take at least: as long as kubeadm's probes wait for it. The machine may be busy.
const ANSWER: Duration = Duration::from_secs(15);

/// What says where etcd keeps its data and its log. With a file of settings it reads no flags.
const STORAGE: [&str; 6] = [
    "--data-dir",
    "--wal-dir",
    "--config-file",
    "ETCD_DATA_DIR",
    "ETCD_WAL_DIR",
    "ETCD_CONFIG_FILE",
];

/// How a kubelet asks whether a pod answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodProbe {
    /// Where the pod listens.
    pub at: HostPort,
    /// `http` or `https`, and a path; `None`: it is enough that it listens.
    pub question: Option<(&'static str, String)>,
    /// How long one answer may take.
    pub timeout: Duration,
    /// How long the pod may take to end.
    pub grace: Duration,
    /// How long it may take to answer after that: as long as its kubelet gives it, by its startup probe.
    pub start: Duration,
}

/// The probe of the first container: whether it is ready, or else whether it lives. `own` is the machine's address. `None`:
/// there is none that another process could make.
pub fn pod_probe(manifest: &[u8], own: IpAddr) -> Option<PodProbe> {
    let spec = spec(manifest)?;
    let grace = spec.termination_grace_period_seconds;
    let grace = grace.and_then(|seconds| u64::try_from(seconds).ok());
    let container = spec.containers.first()?;
    let probe = container.readiness_probe.as_ref();
    let probe = probe.or(container.liveness_probe.as_ref())?;
    let (host, port, question) = target(probe)?;
    Some(PodProbe {
        at: HostPort {
            host: host.unwrap_or_else(|| own.to_string()),
            port: port_of(container, port)?,
        },
        question,
        timeout: longest_answer(probe),
        grace: grace.map_or(USUAL_GRACE, Duration::from_secs),
        start: container
            .startup_probe
            .as_ref()
            .map_or(START[0], longest_start),
    })
}

/// How long a kubelet waits for an answer, or longer.
fn longest_answer(probe: &Probe) -> Duration {
    let seconds = probe.timeout_seconds.unwrap_or_default();
    let seconds = u64::try_from(seconds).unwrap_or_default();
    ANSWER.max(Duration::from_secs(seconds))
}

/// After so long a kubelet kills a pod that has not answered.
fn longest_start(startup: &Probe) -> Duration {
    // The defaults of the API.
    let number = |field: Option<i32>, default: u64| {
        field.map_or(default, |n| n.max(0).unsigned_abs().into())
    };
    let failures = number(startup.failure_threshold, 3) * number(startup.period_seconds, 10);
    let seconds = number(startup.initial_delay_seconds, 0) + failures;
    Duration::from_secs(seconds).clamp(START[0], START[1])
}

type Target<'a> = (
    Option<String>,
    &'a IntOrString,
    Option<(&'static str, String)>,
);

fn target(probe: &Probe) -> Option<Target<'_>> {
    if let Some(socket) = &probe.tcp_socket {
        return Some((socket.host.clone(), &socket.port, None));
    }
    let asked = probe.http_get.as_ref()?;
    let scheme = match asked.scheme.as_deref() {
        Some("HTTPS") => "https",
        _ => "http",
    };
    let path = asked.path.clone().unwrap_or_else(|| "/".to_owned());
    Some((asked.host.clone(), &asked.port, Some((scheme, path))))
}

fn port_of(container: &Container, port: &IntOrString) -> Option<u16> {
    let number = match port {
        IntOrString::Int(number) => *number,
        IntOrString::String(name) => {
            let mut ports = container.ports.iter().flatten();
            let named = ports.find(|port| port.name.as_ref() == Some(name))?;
            named.container_port
        }
    };
    u16::try_from(number).ok()
}

/// The image of the first container.
pub fn main_image(manifest: &[u8]) -> Option<String> {
    let container = spec(manifest)?.containers.into_iter().next();
    container?.image
}

/// The folders of the machine in which the etcd member of a manifest keeps its data. `None`: nobody can tell.
pub fn etcd_folders(manifest: &[u8]) -> Option<Vec<PathBuf>> {
    let spec = spec(manifest)?;
    let container = spec.containers.first()?;
    let words = container.command.iter().chain(&container.args).flatten();
    let flags = words.filter_map(|word| word.split_once('='));
    let envs = container.env.iter().flatten();
    let envs = envs.filter_map(|env| Some((env.name.as_str(), env.value.as_deref()?)));
    let named = flags.chain(envs).filter(|(name, _)| STORAGE.contains(name));
    named
        .map(|(_, path)| on_machine(&spec, container, Path::new(path)))
        .collect()
}

/// Where a path of a container is on its machine.
fn on_machine(spec: &PodSpec, container: &Container, path: &Path) -> Option<PathBuf> {
    let mounts = container.volume_mounts.iter().flatten();
    let mounts = mounts.filter(|mount| path.starts_with(&mount.mount_path));
    let mount = mounts.max_by_key(|mount| mount.mount_path.len())?;
    let mut volumes = spec.volumes.iter().flatten();
    let volume = volumes.find(|volume| volume.name == mount.name)?;
    let folder = Path::new(&volume.host_path.as_ref()?.path);
    let folder = folder.join(mount.sub_path.as_deref().unwrap_or_default());
    Some(folder.join(path.strip_prefix(&mount.mount_path).ok()?))
}

/// Flags of the first container that an old manifest has not, or with another value, by name; `image` for another image. No
/// value is shown.
pub fn new_in_manifest(old: &[u8], new: &[u8]) -> Vec<String> {
    let main = |manifest: &[u8]| spec(manifest)?.containers.into_iter().next();
    let (Some(old), Some(new)) = (main(old), main(new)) else {
        return Vec::new();
    };
    let image = (old.image != new.image).then(|| "image".to_owned());
    let old = old.command.unwrap_or_default();
    let command = new.command.unwrap_or_default().into_iter();
    let flags = command.filter(|word| word.starts_with("--") && !old.contains(word));
    let names = flags.map(|flag| flag.split('=').next().unwrap_or_default().to_owned());
    names.chain(image).collect()
}

/// Whether two texts say the same. A kubelet restarts no pod for other words in its manifest.
pub fn says_the_same(old: &[u8], new: &[u8]) -> bool {
    let old = parsed(old);
    old.is_some() && old == parsed(new)
}

/// The same for two versions of the file at `path`. etcd and its clients trust all CAs of their bundle, in whichever order, and a
/// rotation reorders that when the new CA begins to sign.
#[doc(hidden)]
pub fn means_the_same(path: &Path, old: &[u8], new: &[u8]) -> bool {
    let certificates = |bundle: &[u8]| {
        let bundle = String::from_utf8_lossy(bundle);
        BTreeSet::from_iter(bundle.split("-----BEGIN").map(|one| one.trim().to_owned()))
    };
    says_the_same(old, new)
        || (path.ends_with("etcd/ca.crt") && certificates(old) == certificates(new))
}

pub(super) fn spec(manifest: &[u8]) -> Option<PodSpec> {
    json_text::from_value::<Pod>(&parsed(manifest)?).ok()?.spec
}

pub(super) fn parsed(text: &[u8]) -> Option<Value> {
    let text = std::str::from_utf8(text).ok()?;
    serde_saphyr::from_str_with_options(text, yaml::bounded()).ok()
}

/// How to ask a kubelet whether it is healthy, by its `KubeletConfiguration` and by the file with its `arguments`, which stand
/// over that. `None`: it answers nobody.
pub fn kubelet_probe(configuration: &[u8], arguments: &[u8]) -> Option<PodProbe> {
    let configuration = parsed(configuration).unwrap_or_default();
    let arguments = String::from_utf8_lossy(arguments);
    let host = argument(&arguments, "healthz-bind-address");
    let host = host.or(configuration["healthzBindAddress"].as_str());
    let port = argument(&arguments, "healthz-port").and_then(|port| port.parse::<u64>().ok());
    let port = port.or(configuration["healthzPort"].as_u64());
    let port = u16::try_from(port.unwrap_or(10248)).ok();
    let port = port.filter(|port| *port != 0)?;
    let host = host.unwrap_or("127.0.0.1").to_owned();
    Some(PodProbe {
        at: HostPort { host, port },
        question: Some(("http", "/healthz".to_owned())),
        timeout: ANSWER,
        grace: USUAL_GRACE,
        start: START[0],
    })
}

/// The checkpoints of the CPU and memory managers that a kubelet with these files may not start with: those of another policy,
/// and static ones in which no container has anything, because other reservations make them invalid. `read` gets a path.
#[doc(hidden)]
pub fn stale_checkpoints(
    configuration: &[u8],
    arguments: &[u8],
    read: impl Fn(&str) -> Option<String>,
) -> Vec<String> {
    let Some(configuration) = parsed(configuration) else {
        return Vec::new();
    };
    let arguments = String::from_utf8_lossy(arguments);
    let folder = argument(&arguments, "root-dir").unwrap_or("/var/lib/kubelet");
    let stale = ["cpu", "memory"].into_iter().filter_map(|manager| {
        let path = format!("{folder}/{manager}_manager_state");
        let text = read(&path)?.to_lowercase();
        let checkpoint: serde_json::Value = serde_json::from_str(&text).ok()?;
        let wanted = argument(&arguments, &format!("{manager}-manager-policy"));
        let wanted = wanted.or(configuration[format!("{manager}ManagerPolicy")].as_str());
        let is_static = wanted.is_some_and(|policy| policy.eq_ignore_ascii_case("static"));
        let was_static = checkpoint["policyname"].as_str()? == "static";
        (is_static != was_static || (is_static && !text.contains("entries"))).then_some(path)
    });
    stale.collect()
}

/// The value of a kubelet's argument in a text that has some. The last one counts. Kubelets take `_` for `-` in names.
fn argument<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let mut words = text.rsplit(|c: char| c.is_whitespace() || c == '"');
    words.find_map(|word| {
        let (flag, value) = word.strip_prefix("--")?.split_once('=')?;
        (flag.replace('_', "-") == name).then(|| value.trim_matches('\''))
    })
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;
    use crate::crd::Arg;
    use crate::domain::ControlPlane;
    use crate::manifests::tests::texts;
    use crate::pki::fixture::control_plane;

    fn manifest(control_plane: &ControlPlane, pod: &str) -> String {
        texts(control_plane)[&format!("/etc/kubernetes/manifests/{pod}.yaml")].clone()
    }

    #[test]
    fn pods_are_asked_as_their_kubelet_asks() {
        let control_plane = control_plane(1);
        let own = Ipv4Addr::new(198, 18, 0, 11).into();
        for (pod, url, grace) in [
            ("etcd", "http://127.0.0.1:2381/readyz", 30),
            ("kube-apiserver", "https://198.18.0.11:6443/readyz", 90),
            (
                "kube-controller-manager",
                "https://127.0.0.1:10257/healthz",
                30,
            ),
            ("kube-scheduler", "https://127.0.0.1:10259/readyz", 30),
        ] {
            let probe = pod_probe(manifest(&control_plane, pod).as_bytes(), own).unwrap();
            let (scheme, path) = probe.question.unwrap();
            assert_eq!(format!("{scheme}://{}{path}", probe.at), url);
            assert_eq!(probe.grace, Duration::from_secs(grace), "{pod}");
            // kubeadm's `controlPlaneComponentHealthCheck`, and the delay before the first question.
            assert_eq!(probe.start, Duration::from_secs(250), "{pod}");
            assert_eq!(probe.timeout, Duration::from_secs(15), "{pod}");
        }
        // Somebody has patched it.
        let liveness = "{timeoutSeconds: 40, tcpSocket: {port: 80}}";
        let text = format!("spec: {{containers: [{{name: a, livenessProbe: {liveness}}}]}}");
        let probe = pod_probe(text.as_bytes(), own).unwrap();
        assert_eq!(probe.timeout, Duration::from_secs(40));
        assert_eq!(
            (probe.at.to_string().as_str(), probe.question),
            ("198.18.0.11:80", None)
        );
        assert_eq!(probe.start, START[0]);
        for (startup, seconds) in [
            ("{}", 120),
            ("{failureThreshold: 20}", 200),
            (
                "{failureThreshold: 2147483647, periodSeconds: 2147483647}",
                300,
            ),
            ("{failureThreshold: -5}", 120),
        ] {
            let probes =
                format!("livenessProbe: {{tcpSocket: {{port: 80}}}}, startupProbe: {startup}");
            let text = format!("spec: {{containers: [{{name: a, {probes}}}]}}");
            let probe = pod_probe(text.as_bytes(), own).unwrap();
            assert_eq!(probe.start, Duration::from_secs(seconds), "{startup}");
        }
        for text in ["", "a: [", "spec: {containers: [{name: a}]}", "spec: 5"] {
            assert_eq!(pod_probe(text.as_bytes(), own), None, "{text}");
        }
    }

    #[test]
    fn a_kubelet_is_asked_where_its_settings_say() {
        let control_plane = control_plane(1);
        let own = texts(&control_plane)["/var/lib/kubelet/config.yaml"].clone();
        let other = "{healthzBindAddress: '::1', healthzPort: 4}";
        for (text, arguments, expected) in [
            (own.as_str(), "", Some("127.0.0.1:10248")),
            ("", "", Some("127.0.0.1:10248")),
            (other, "", Some("[::1]:4")),
            ("healthzPort: 0", "", None),
            // What `kubelet.extraArgs` has counts for more.
            (other, "--v=2 --healthz-port=5", Some("[::1]:5")),
            (other, "--healthz_port=0", None),
            (
                own.as_str(),
                "--healthz-bind-address=198.18.0.11 --healthz-port=5 --healthz-port=6",
                Some("198.18.0.11:6"),
            ),
        ] {
            let file = format!("KUBELET_KUBEADM_ARGS=\"{arguments}\"\n");
            let probe = kubelet_probe(text.as_bytes(), file.as_bytes());
            let at = probe.map(|probe| probe.at.to_string());
            assert_eq!(at.as_deref(), expected, "{text} {arguments}");
        }
    }

    #[test]
    fn data_of_etcd_is_where_its_manifest_says() {
        let text = manifest(&control_plane(1), "etcd");
        let folders = |text: &str| etcd_folders(text.as_bytes());
        let before = folders(&text);
        assert_eq!(before, Some(vec!["/var/lib/etcd".into()]));
        for (from, to, is_same) in [
            ("--snapshot-count=10000", "--snapshot-count=5000", true),
            ("path: /var/lib/etcd\n", "path: /srv/etcd\n", false),
            (
                "--data-dir=/var/lib/etcd",
                "--data-dir=/var/lib/etcd/b",
                false,
            ),
            (
                "--snapshot-count=10000",
                "--wal-dir=/var/lib/etcd/wal",
                false,
            ),
            ("--snapshot-count=10000", "--config-file=/a", false),
            ("spec:", "spec: [", false),
        ] {
            assert!(text.contains(from), "{from}: {text}");
            let now = folders(&text.replace(from, to));
            assert_eq!(now == before, is_same, "{to}: {now:?}");
        }
    }

    /// Somebody may have written a password into one.
    #[test]
    fn what_is_new_is_told_without_its_value() {
        let mut control_plane = control_plane(1);
        let old = manifest(&control_plane, "kube-scheduler");
        control_plane.scheduler.extra_args.push(Arg {
            name: "v".to_owned(),
            value: "hunter2".to_owned(),
        });
        control_plane.image_repository = "registry.example.net".to_owned();
        let new = manifest(&control_plane, "kube-scheduler");
        let told = |old: &str, new: &str| new_in_manifest(old.as_bytes(), new.as_bytes());
        assert_eq!(told(&old, &new), ["--v", "image"]);
        assert_eq!(told(&old, &old), [""; 0]);
        let image = main_image(new.as_bytes()).unwrap();
        assert!(
            image.starts_with("registry.example.net/kube-scheduler:v"),
            "{image}"
        );
    }
}
