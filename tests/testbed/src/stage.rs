//! A stage: a seed and the operator, on one network with machines that boot from the Secrets. Used by the demo, the end-to-end
//! tests and the benchmarks.
//!
//! The operator runs in the seed's network namespace. From there, it reaches the machines and nothing else.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ipnet::{Ipv4Net, Ipv6Net};
use serde_json::Value;

use super::loadbalancer::LoadBalancer;
use super::machine::Machine;
use super::netns;
use super::network::{self, Network};
use super::process::Process;
use super::progress::{self, say};
use super::release::{Release, Replica};
use super::rootfs::{self, Rootfs, Software};
use super::seed::{Options, Seed};
use super::seed_access::Access;
use super::state::StateDir;
use super::wait::block_until;

/// Address of the seed and the operator.
pub const SEED: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 2);
/// Namespace of the ControlPlanes.
pub const NAMESPACE: &str = "clusters";

/// A running stage with a seed of its own. It goes away with its state folder.
pub struct Stage {
    pub seed: Seed,
    installation: Installation,
}

/// A seed, embedded or existing, with the chart installed. With machines if this is root.
pub struct Installation {
    pub state: StateDir,
    access: Access,
    pub release: Release,
    program: PathBuf,
    machines: Option<MachineBase>,
}

/// What machines have in common.
struct MachineBase {
    network: Network,
    rootfs: Rootfs,
    // The range of pods on each machine.
    pod_routes: Mutex<BTreeMap<Ipv4Addr, Ipv4Net>>,
}

/// The machines of a ControlPlane: names and addresses.
pub type Inventory = Vec<(String, Ipv4Addr)>;

impl Deref for Stage {
    type Target = Installation;

    fn deref(&self) -> &Installation {
        &self.installation
    }
}

impl Stage {
    /// Builds what is missing, starts network and seed, and installs the chart.
    pub fn start(state: &StateDir) -> Result<Self> {
        Self::start_with(state, Options::default())
    }

    /// The same, with a log of every request to the seed (`Seed::audit_log`).
    pub fn start_audited(state: &StateDir) -> Result<Self> {
        let options = Options {
            audit_log: true,
            ..Options::default()
        };
        Self::start_with(state, options)
    }

    /// The same with a seed that can be a workload cluster: machines can join it.
    pub fn start_joinable(state: &StateDir) -> Result<Self> {
        let options = Options {
            joinable: true,
            ..Options::default()
        };
        Self::start_with(state, options)
    }

    fn start_with(state: &StateDir, options: Options) -> Result<Self> {
        let machines = MachineBase::prepare(state)?;
        let netns = machines.network.attach("seed", SEED)?;
        let options = Options {
            listen: IpAddr::V4(SEED),
            netns: Some(netns),
            ..options
        };
        let seed = Seed::start_blocking(state, &options)?;
        let installation = Installation::furnish((*seed).clone(), Some(machines), &[])?;
        Ok(Self { seed, installation })
    }

    /// Only a seed, without machines. Its address has to exist in this network namespace.
    pub fn without_machines(state: &StateDir) -> Result<Self> {
        let options = Options {
            listen: IpAddr::V4(SEED),
            ..Options::default()
        };
        let seed = Seed::start_blocking(state, &options)?;
        let installation = Installation::furnish((*seed).clone(), None, &[])?;
        Ok(Self { seed, installation })
    }

    /// Only a seed, at an address of a machine that runs.
    pub fn beside(state: &StateDir, machine: &Machine) -> Result<Self> {
        let options = Options {
            listen: IpAddr::V4(machine.address()),
            netns: Some(machine.namespace().to_owned()),
            ..Options::default()
        };
        let seed = Seed::start_blocking(state, &options)?;
        let installation = Installation::furnish((*seed).clone(), None, &[])?;
        Ok(Self { seed, installation })
    }
}

impl MachineBase {
    fn prepare(state: &StateDir) -> Result<Self> {
        Ok(Self {
            rootfs: rootfs::prepare(&Software::built()?)?,
            network: Network::create(state)?,
            pod_routes: Mutex::default(),
        })
    }
}

impl Installation {
    /// Uses an existing seed. What is installed there is removed with the state folder. The operator runs on the host, which is
    /// plugged into the machines' network.
    pub fn on(access: Access, machines: bool) -> Result<Self> {
        let machines = machines
            .then(|| MachineBase::prepare(access.state()))
            .transpose()?;
        if let Some(machines) = &machines {
            machines.network.attach_host(SEED)?;
        }
        Release::remove_later(&access, &[NAMESPACE])?;
        Self::furnish(access, machines, &["--set", "replicas=0"])
    }

    /// Creates the namespace and installs the chart.
    fn furnish(access: Access, machines: Option<MachineBase>, values: &[&str]) -> Result<Self> {
        let program = program()?;
        progress::output(access.kubectl()?.args(["create", "namespace", NAMESPACE]))?;
        let release = Release::install(&access, &[NAMESPACE], values)?;
        let established = ["wait", "--for=condition=Established", "--timeout=180s"];
        progress::output(access.kubectl()?.args(established).args(["crd", "--all"]))?;
        Ok(Self {
            state: access.state().clone(),
            access,
            release,
            program,
            machines,
        })
    }

    /// Access to the seed.
    pub fn access(&self) -> &Access {
        &self.access
    }

    /// Whether machines can be booted here.
    pub fn has_machines(&self) -> bool {
        self.machines.is_some()
    }

    fn machines(&self) -> Result<&MachineBase> {
        self.machines
            .as_ref()
            .context("there are no machines, because they need root")
    }

    /// Starts one replica of the operator, as the chart's Deployment would.
    pub fn operator(&self, replica: &str) -> Result<Replica> {
        self.release.start(&self.program, replica)
    }

    /// Runs a `seedbed` command on the seed. Returns its output, whatever its exit code.
    pub fn seedbed(&self, arguments: &[&str]) -> Result<String> {
        Ok(String::from_utf8(self.seedbed_output(arguments)?.stdout)?)
    }

    /// The same with its exit code and standard error.
    pub fn seedbed_output(&self, arguments: &[&str]) -> Result<std::process::Output> {
        let mut command = netns::command(self.access.netns(), &self.program);
        command
            .env("KUBECONFIG", self.access.admin_kubeconfig())
            .args(arguments);
        Ok(command.output()?)
    }

    /// Runs kubectl on the seed as admin.
    pub fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        progress::output(self.access.kubectl()?.args(arguments))
    }

    /// The machines of a ControlPlane in the seed, with their IPv4 addresses.
    pub fn inventory(&self, control_plane: &str) -> Result<Inventory> {
        let object = self.get("controlplane", control_plane)?;
        let machines = object["spec"]["machines"]
            .as_array()
            .context("no machines")?;
        machines
            .iter()
            .map(|machine| {
                let field = |name: &str| machine[name].as_str().context("a machine lacks a field");
                let address = network::ipv4_of(field("address")?.parse()?);
                Ok((field("name")?.to_owned(), address))
            })
            .collect()
    }

    /// An object in [`NAMESPACE`]: a `secret`, or of one of our kinds, in small letters.
    pub fn get(&self, kind: &str, name: &str) -> Result<Value> {
        let version = match kind {
            "secret" => "api/v1",
            _ => "apis/seedbed.dev/v1alpha1",
        };
        self.access
            .get(&format!("/{version}/namespaces/{NAMESPACE}/{kind}s/{name}"))
    }

    /// The user data in a machine's Secret.
    pub fn user_data(&self, control_plane: &str, machine: &str) -> Result<Vec<u8>> {
        let secret = self.get("secret", &format!("{control_plane}-{machine}"))?;
        let value = secret["data"]["value"]
            .as_str()
            .context("the Secret has no value")?;
        Ok(BASE64.decode(value)?)
    }

    /// Creates a machine that boots from its Secret. Other machines can reach its pods. It is off.
    pub fn machine(&self, control_plane: &str, name: &str, address: Ipv4Addr) -> Result<Machine> {
        self.machine_from(name, address, &self.user_data(control_plane, name)?)
    }

    /// The same with any user data.
    pub fn machine_from(&self, name: &str, address: Ipv4Addr, user_data: &[u8]) -> Result<Machine> {
        let MachineBase {
            network,
            rootfs,
            pod_routes,
        } = self.machines()?;
        let machine = Machine::create(&self.state, network, rootfs, name, address, user_data)?;
        let mut routes = pod_routes.lock().unwrap_or_else(PoisonError::into_inner);
        routes.insert(address, pods_of(address)?);
        // All routes, because the new machine has none yet.
        for (via, pods) in &*routes {
            network.route_pods((*pods).into(), *via)?;
        }
        Ok(machine)
    }

    /// Adds an IPv6 address to everything on the network, and IPv6 routes to the pods of all machines.
    pub fn add_ipv6(&self) -> Result<()> {
        let MachineBase {
            network,
            pod_routes,
            ..
        } = self.machines()?;
        network.add_ipv6()?;
        let routes = pod_routes.lock().unwrap_or_else(PoisonError::into_inner);
        routes
            .keys()
            .try_for_each(|via| network.route_pods(ipv6_pods_of(*via)?.into(), *via))
    }

    /// Makes a load balancer also listen on IPv6.
    pub fn load_balancer_ipv6(&self, of: &LoadBalancer, machines: &Inventory) -> Result<Process> {
        of.start_ipv6(&self.state, &self.machines()?.network, machines)
    }

    /// Starts the load balancer at `endpoint` in front of all machines.
    pub fn load_balancer(&self, endpoint: Ipv4Addr, machines: &Inventory) -> Result<LoadBalancer> {
        LoadBalancer::start(
            &self.state,
            &self.machines()?.network,
            endpoint,
            6443,
            machines,
        )
    }

    /// Waits until a condition of a ControlPlane is true; the error is its whole status.
    pub fn wait_for_condition(&self, name: &str, condition: &str, limit: Duration) -> Result<()> {
        block_until(&format!("{condition} of {name}"), limit, || {
            let object = self.get("controlplane", name)?;
            let is_true = condition_of(&object, condition) == Some("True");
            let mut all = object["status"]["conditions"]
                .as_array()
                .into_iter()
                .flatten();
            let said = all
                .find(|found| found["type"] == condition)
                .and_then(|found| found["message"].as_str());
            ensure!(
                is_true,
                "{}\n{}",
                said.unwrap_or("no status"),
                object["status"]
            );
            Ok(())
        })
    }

    /// Writes the workload cluster's kubeconfig to the state folder.
    pub fn workload_kubeconfig(&self, control_plane: &str) -> Result<PathBuf> {
        let secret = self.get("secret", &format!("{control_plane}-kubeconfig"))?;
        let value = secret["data"]["value"]
            .as_str()
            .context("the Secret has no value")?;
        let file = self.state.join(format!("{control_plane}.kubeconfig"));
        std::fs::write(&file, BASE64.decode(value)?)?;
        Ok(file)
    }

    /// Runs kubectl on the workload cluster through its kubeconfig Secret.
    pub fn workload_kubectl(&self, control_plane: &str, arguments: &[&str]) -> Result<String> {
        let kubeconfig = self.workload_kubeconfig(control_plane)?;
        let mut kubectl = self.access.kubectl()?;
        kubectl.env("KUBECONFIG", kubeconfig).args(arguments);
        progress::output(&mut kubectl)
    }
}

/// The range of pods on the machine at this address, within that of `tests/testbed/assets/demo.yaml`.
pub fn pods_of(machine: Ipv4Addr) -> Result<Ipv4Net> {
    let [first, second, _, last] = machine.octets();
    let number = last
        .checked_sub(10)
        .filter(|number| *number < 64)
        .with_context(|| format!("{machine}: the last number has to be 10 to 73"))?;
    Ok(Ipv4Net::new(
        Ipv4Addr::new(first, second, 64 + number, 0),
        24,
    )?)
}

/// The same for IPv6: fd00:10:244:65::/64 for 198.18.65.0/24.
pub fn ipv6_pods_of(machine: Ipv4Addr) -> Result<Ipv6Net> {
    let [_, _, number, _] = pods_of(machine)?.addr().octets();
    Ok(format!("fd00:10:244:{number}::/64").parse()?)
}

/// A condition's status.
pub fn condition_of<'a>(object: &'a Value, condition: &str) -> Option<&'a str> {
    let conditions = object["status"]["conditions"].as_array()?;
    conditions.iter().find(|found| found["type"] == condition)?["status"].as_str()
}

/// Checks that every machine of an object is up to date with its current spec. The error says what the rollout waits for.
pub fn check_up_to_date(object: &Value) -> Result<()> {
    let rollout = &object["status"]["rollout"];
    let generation = &object["metadata"]["generation"];
    // A NodePool has no settled generation.
    let is_current = match object["kind"] == "NodePool" {
        true => {
            object["status"]["observedGeneration"] == *generation
                && condition_of(object, "UpToDate") == Some("True")
        }
        false => rollout["settledGeneration"] == *generation,
    };
    let said = |field: &str| rollout[field].as_str().unwrap_or_default();
    ensure!(
        rollout["phase"] == "Idle" && is_current,
        "{} {}\n{rollout:#}",
        said("phase"),
        said("message")
    );
    Ok(())
}

/// The operator's program: `SEEDBED_PROGRAM`, or the one beside this program, or one folder up if this is a test in Cargo's `deps`.
pub fn program() -> Result<PathBuf> {
    if let Some(program) = std::env::var_os("SEEDBED_PROGRAM") {
        return Ok(program.into());
    }
    let own = std::env::current_exe()?;
    let mut folders = own.ancestors().skip(1);
    let folder = folders
        .find(|folder| !folder.ends_with("deps"))
        .context("no target folder")?;
    let program = folder.join("seedbed");
    if !program.exists() {
        bail!(
            "{} is missing; run cargo build --bins first",
            program.display()
        );
    }
    Ok(program)
}

/// Prints how long `work` took.
pub fn timed<T>(what: &str, work: impl FnOnce() -> Result<T>) -> Result<T> {
    let began = Instant::now();
    let done = work()?;
    say(&format!("{what}: {:.1} s", began.elapsed().as_secs_f64()));
    Ok(done)
}
