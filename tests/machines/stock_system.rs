//! The README's commands on a stock Debian 13: `make build` in its root, then `init` and `up` for a virtual machine.
//! `SEEDBED_PROGRAM` names a binary to take instead of building one.

mod other_systems;

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use serde_json::{Value, json};
use testbed::build::NEXT_CONTAINERD;
use testbed::images::content::TOOLS_IMAGE;
use testbed::rootfs::addons::NETWORK_POLICIES;
use testbed::rootfs::stock::{self, System};
use testbed::servers::APPROVE;
use testbed::vm::{SERVER, Vm};
use testbed::wait::block_until;
use testbed::{Component, StateDir, progress};

use crate::image_build::{make_root, runs_in};

/// Emulation is ten times slower than a server.
const LIMIT: Duration = Duration::from_secs(15 * 60);

/// With kubeadm's limits, the kubelet kills an emulated API server that is still starting, and leaders lose their leases. A TLS
/// handshake for every second's probe would take much of the CPU, and so would the two controllers that watch every resource.
const PATIENCE: &str = "  patches:
  - target: kube-apiserver
    patch: |
      spec:
        containers:
        - name: kube-apiserver
          startupProbe: {failureThreshold: 90}
          livenessProbe: {failureThreshold: 90}
          readinessProbe: {periodSeconds: 10}
  - target: kube-scheduler
    patch: |
      spec:
        containers:
        - name: kube-scheduler
          readinessProbe: {periodSeconds: 10}
  - target: etcd
    patch: |
      spec:
        containers:
        - name: etcd
          readinessProbe: {periodSeconds: 10}
  - target: corednsdeployment
    patch: |
      spec:
        replicas: 1
        template:
          spec:
            containers:
            - name: coredns
              livenessProbe: {timeoutSeconds: 30}
              readinessProbe: {timeoutSeconds: 30}
  controllerManager: {extraArgs: [LEASE, {name: controllers, value: '*,bootstrapsigner,tokencleaner,-garbagecollector,-resourcequota'}]}
  scheduler: {extraArgs: [LEASE]}
";
const LEASE: &str = "{name: leader-elect-lease-duration, value: 90s}, \
    {name: leader-elect-renew-deadline, value: 80s}, {name: leader-elect-retry-period, value: 10s}";

#[test]
fn a_cluster_comes_up_and_survives_a_power_cut() {
    on_vm(System::Plain, |vm| {
        vm.on_server(
            "set -ex; test -e /sys/fs/cgroup/cgroup.controllers; grep -q vdb /proc/swaps; aa-enabled
             for absent in /usr/sbin/iptables /sys/module/nf_conntrack /var/lib/containerd; do test ! -e $absent; done",
        )?;
        init(vm, "")?;
        comes_up(vm, "")?;
        enforces_policies(vm)?;
        upgrades_containerd(vm)?;
        vm.cut_power()?;
        vm.boot()?;
        serves(vm)?;
        keeps_the_stranger_out(vm)
    });
}

fn on_vm(system: System, test: impl FnOnce(&mut Vm) -> Result<()>) {
    let program = match std::env::var_os("SEEDBED_PROGRAM") {
        Some(built) => built.into(),
        None => builds_a_static_program().unwrap(),
    };
    let state = StateDir::for_test("vm").unwrap();
    let mut vm = Vm::create(&state, system, &program).unwrap();
    let done = vm.boot().and_then(|()| test(&mut vm));
    if let Err(error) = done {
        let pods = run(&vm, "kubectl get pods -A -o wide --request-timeout=30s");
        let journal = vm.on_server("journalctl -u kubelet -n 40");
        // A panic keeps the logs.
        panic!(
            "{error:#}\n{}",
            [pods, journal].map(|it| it.unwrap_or_default()).concat()
        );
    }
}

fn builds_a_static_program() -> Result<std::path::PathBuf> {
    let refused =
        stock::inside(&stock::plain()?, "build/optimized.sh seedbed seedbed")?.output()?;
    let said = String::from_utf8_lossy(&refused.stderr);
    ensure!(said.contains("needs cc make musl-gcc protoc"), "{said}");

    let program = stock::program()?;
    let image = Path::new(env!("CARGO_TARGET_TMPDIR")).join("static-root");
    make_root(&program, &image);
    let libraries = progress::output(Command::new("find").arg(&image).args(["-name", "*.so*"]))?;
    ensure!(libraries.is_empty(), "it needs {libraries}");
    runs_in(&image);
    Ok(program)
}

/// Writes `cluster.yaml`. `flags` may end with a redirection.
fn init(vm: &Vm, flags: &str) -> Result<()> {
    let version = Component::Kubernetes.version()?;
    let manifest = run(
        vm,
        &format!(
            "seedbed init {SERVER} --kubernetes-version v{version} --without metrics-server {flags}"
        ),
    )?;
    let programs = ["containerd", "runc", "cniPlugins"]
        .map(|program| format!("\n      {program}: {}", vm.installation[program]));
    let policies = json!({"name": "policies", "builtin": {"name": "network-policies", "version": NETWORK_POLICIES.version}});
    let fitted = |line: &str| match line {
        "  addons:" => {
            let (patience, programs) = (PATIENCE.replace("LEASE", LEASE), programs.concat());
            let policies = if manifest.contains("name: policies") {
                String::new()
            } else {
                format!("  - {policies}\n")
            };
            format!("{patience}  machineConfig:\n    installation:{programs}\n{line}\n{policies}")
        }
        _ => format!("{line}\n"),
    };
    let mut write = vm.laptop(r#"echo "$0" >cluster.yaml"#);
    progress::output(write.arg(manifest.lines().map(fitted).collect::<String>())).map(drop)
}

/// Runs `up`, and starts two pods and a Service.
fn comes_up(vm: &Vm, flags: &str) -> Result<()> {
    let mut up = vm.laptop(&format!("seedbed up -f cluster.yaml {flags}"));
    ensure!(up.status()?.success(), "up has failed");
    run(
        vm,
        "kubectl -n kube-system get deployment coredns -o jsonpath={.status.readyReplicas} | grep -q .",
    )?;
    vm.on_server("ls -d /sys/fs/cgroup/kubepods.slice")?;

    start_pod(vm, "web", "httpd -f -p 8080 -h /etc")?;
    start_pod(vm, "client", "sleep 86400")?;
    run(vm, "kubectl expose pod web --port 80 --target-port 8080")?;
    serves(vm)?;
    // The pods' images were pulled a moment ago. A real server's disk would have them by now.
    vm.on_server("sync").map(drop)
}

fn start_pod(vm: &Vm, name: &str, command: &str) -> Result<()> {
    let container =
        json!({"name": name, "image": TOOLS_IMAGE, "args": command.split(' ').collect::<Vec<_>>()});
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": name}},
        "spec": {"containers": [container]},
    });
    let apply = format!("kubectl apply -f - <<<'{pod}'");
    block_until(&format!("pod {name}"), LIMIT, || run(vm, &apply)).map(drop)
}

/// The policies stay for the rest of the test.
fn enforces_policies(vm: &Vm) -> Result<()> {
    start_pod(vm, "stranger", "sleep 86400")?;
    let add = |name: &str, spec: Value| {
        let policy = json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": name}, "spec": spec});
        run(vm, &format!("kubectl apply -f - <<<'{policy}'"))
    };
    let app = |name: &str| json!({"matchLabels": {"app": name}});
    awaits_call(vm, "stranger", Call::Answered)?;
    add("deny", json!({"policyTypes": ["Ingress", "Egress"]}))?;
    awaits_call(vm, "client", Call::Unresolved)?;

    let dns = json!({"ports": [{"protocol": "UDP", "port": 53}]});
    let web = json!({"to": [{"podSelector": app("web")}]});
    add(
        "out",
        json!({"policyTypes": ["Egress"], "egress": [dns, web]}),
    )?;
    awaits_call(vm, "client", Call::Dropped)?;

    add(
        "in",
        json!({"podSelector": app("web"), "ingress": [{"from": [{"podSelector": app("client")}]}]}),
    )?;
    keeps_the_stranger_out(vm)
}

/// The client's calls show that the network works before and after.
fn keeps_the_stranger_out(vm: &Vm) -> Result<()> {
    awaits_call(vm, "client", Call::Answered)?;
    awaits_call(vm, "stranger", Call::Dropped)?;
    awaits_call(vm, "client", Call::Answered)
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Call {
    Answered,
    Unresolved,
    Dropped,
}

/// Waits until a pod's call to the Service `web` ends like this.
fn awaits_call(vm: &Vm, pod: &str, wanted: Call) -> Result<()> {
    let curl = "curl -s -m 15 -o /dev/null -w '%{exitcode} %{time_namelookup}' http://web.default.svc.cluster.local./passwd";
    block_until(&format!("a call of {pod} to be {wanted:?}"), LIMIT, || {
        let said = run(
            vm,
            &format!("kubectl exec {pod} --request-timeout=90s -- {curl} || true"),
        )?;
        let found = match said.split_once(' ') {
            Some(("0", _)) => Call::Answered,
            Some(("6", _) | ("28", "0.000000")) => Call::Unresolved,
            Some(("28", _)) => Call::Dropped,
            _ => bail!("curl has said {said:?}"),
        };
        ensure!(found == wanted, "it is {found:?}");
        Ok(())
    })
}

/// Under a real systemd with cgroup v2, a restart of containerd must not take its containers along.
fn upgrades_containerd(vm: &Vm) -> Result<()> {
    let containers =
        "kubectl get pods -o jsonpath={.items[*].status.containerStatuses[*].containerID}";
    let (before, mut next) = (run(vm, containers)?, vm.installation["next"].clone());
    next["version"] = NEXT_CONTAINERD.into();
    change(
        vm,
        &json!({"machineConfig": {"installation": {"containerd": next}}}),
    )?;
    block_until("the new containerd", LIMIT, || {
        let runs = run(
            vm,
            "kubectl get nodes -o jsonpath={..containerRuntimeVersion}",
        )?;
        ensure!(runs.ends_with(NEXT_CONTAINERD), "{runs}");
        run(vm, "seedbed plan")
    })?;
    serves(vm)?;
    ensure!(run(vm, containers)? == before, "a container has restarted");
    Ok(())
}

/// A pod resolves the name of a Service and reaches it, and Seedbed says that all is well.
fn serves(vm: &Vm) -> Result<()> {
    block_until("the Service", LIMIT, || {
        let get = "kubectl exec client --request-timeout=60s -- curl -fsS -m 20 http://web/passwd";
        ensure!(run(vm, get)?.starts_with("root:"));
        Ok(())
    })?;
    block_until("a live operator and its status", LIMIT, || {
        run(
            vm,
            "kubectl -n seedbed-system rollout status deployment seedbed --timeout=30s",
        )?;
        let status = run(vm, "seedbed status")?;
        ensure!(status.contains("is healthy"), "{status}");
        Ok(())
    })
}

/// Patches the ControlPlane, and approves the plan, as a change of the only server requires.
fn change(vm: &Vm, spec: &Value) -> Result<()> {
    let patch = json!({"spec": spec});
    let kubectl = "kubectl -n clusters patch controlplanes.seedbed.dev prod --type merge";
    run(vm, &format!("{kubectl} -p '{patch}'"))?;
    block_until("the plan", LIMIT, || run(vm, APPROVE)).map(drop)
}

fn run(vm: &Vm, line: &str) -> Result<String> {
    progress::output(&mut vm.laptop(line))
}
