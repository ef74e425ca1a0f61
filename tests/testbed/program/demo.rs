//! `make demo`: from nothing to a live control plane, with an embedded seed or the one in KUBECONFIG. At the end, it prints
//! commands to change the control plane.

use std::net::Ipv4Addr;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::{Value, json};
use testbed::build::Source;
use testbed::machine::Machine;
use testbed::progress::{self, say};
use testbed::release::Replica;
use testbed::rootfs::{self, Rootfs, Software};
use testbed::seed_access::Access;
use testbed::stage::{Installation, NAMESPACE, Stage, check_up_to_date, program, timed};
use testbed::state::StateDir;
use testbed::wait::block_until;
use testbed::{Component, agent, build, example, images, up};
use tokio::runtime::Runtime;

use crate::demo_dashboard;

/// Longest wait for machine configs.
const PUBLISH_LIMIT: Duration = Duration::from_secs(120);
/// Longest wait from power-on to a ready control plane.
const READY_LIMIT: Duration = Duration::from_secs(600);
const CONTROL_PLANE: &str = "demo";
const ENDPOINT: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 10);
/// Set when this program runs itself again in its own network namespace.
const CONTAINED: &str = "SEEDBED_DEMO_CONTAINED";

/// What the demo shows.
struct Story {
    /// The ControlPlane to begin with.
    object: Value,
    /// The software that its machines begin with; `None`: that of the testbed's own release.
    older: Option<Rootfs>,
    /// A change of the spec that people can try.
    change: Value,
}

impl Story {
    /// With `upgrade`, machines begin with an older release, which takes many minutes to build.
    fn new(upgrade: bool) -> Result<Self> {
        let mut object = example::with_agents(CONTROL_PLANE)?;
        object["spec"]["version"] = json!(format!("v{}", Component::Kubernetes.version()?));
        if !upgrade {
            let argument = json!({"name": "event-ttl", "value": "2h"});
            return Ok(Self {
                object,
                older: None,
                change: json!({"apiServer": {"extraArgs": [argument]}}),
            });
        }
        build::ensure(Component::Kubelet)?;
        object["spec"]["kubelet"]["source"] = images::kubelet::source();
        let older = build::PREVIOUS_RELEASE;
        let version = std::mem::replace(&mut object["spec"]["version"], json!(format!("v{older}")));
        Ok(Self {
            object,
            older: Some(rootfs::prepare(&Software::of_release(older)?)?),
            change: json!({"version": version}),
        })
    }
}

/// What the demo can use.
enum Parts {
    /// An embedded seed on a network with machines.
    Machines,
    /// An embedded seed; without root there are no machines.
    SeedOnly,
    /// The seed of this kubeconfig, with machines if this user is root.
    Existing { kubeconfig: String, machines: bool },
}

impl Parts {
    fn has_machines(&self) -> bool {
        matches!(self, Self::Machines | Self::Existing { machines: true, .. })
    }

    /// The components to build, the quickest first.
    fn programs(&self) -> Result<Vec<Component>> {
        use Component::{Containerd, Coredns, Helm, Kubernetes};
        let etcd = Component::etcd()?;
        Ok(match self {
            Self::Machines | Self::Existing { machines: true, .. } => {
                vec![Containerd, etcd, Coredns, Helm, Kubernetes]
            }
            Self::SeedOnly => vec![etcd, Helm, Kubernetes],
            Self::Existing { .. } => vec![Helm, Kubernetes],
        })
    }
}

/// Compiling Helm and Kubernetes would take longer than all the rest. With `only`, no other source is asked.
pub fn prefer_ready_made(only: Option<Source>) -> Result<()> {
    let components = [Component::Helm, Component::Kubernetes];
    components
        .into_iter()
        .try_for_each(|component| build::prefer_ready_made(component, only))
}

/// Runs the demo. With `once`, it takes everything down at the end instead of waiting for Ctrl-C. With `upgrade`, machines
/// begin with an older release of Kubernetes.
pub fn demo(name: &str, once: bool, upgrade: bool, from: Option<Source>) -> Result<()> {
    let parts = parts()?;
    // An upgrade needs two releases that follow each other, which only Go has.
    prefer_ready_made(from.or(upgrade.then_some(Source::Go)))?;
    build::ensure_all(&parts.programs()?)?;
    if matches!(parts, Parts::SeedOnly) && std::env::var_os(CONTAINED).is_none() {
        return contain();
    }
    let story = Story::new(upgrade && parts.has_machines())?;
    StateDir::named(name)?.remove()?;
    let state = StateDir::named(name)?;
    up::until_interrupted(&state, || show(&state, &parts, &story))?;
    if !once {
        say("everything keeps running; press Ctrl-C to take it down");
        Runtime::new()?.block_on(async { anyhow::Ok(up::interrupted()?.await) })?;
    }
    state.remove()
}

fn parts() -> Result<Parts> {
    let root = progress::output(Command::new("id").arg("-u"))?.trim() == "0";
    let kubeconfig = std::env::var("KUBECONFIG")
        .ok()
        .filter(|path| !path.is_empty());
    Ok(match kubeconfig {
        Some(kubeconfig) => Parts::Existing {
            kubeconfig,
            machines: root,
        },
        None if root && std::env::var_os(CONTAINED).is_none() => Parts::Machines,
        None => Parts::SeedOnly,
    })
}

/// Runs this program again in a new user and network namespace. There, an ordinary user may add the seed's address to the
/// loopback device, and the operator reaches nothing else.
fn contain() -> Result<()> {
    let setup = "ip link set lo up && ip addr add 198.18.0.2/15 dev lo && exec \"$0\" \"$@\"";
    let error = Command::new("unshare")
        .args(["--user", "--map-root-user", "--net", "sh", "-c", setup])
        .arg(std::env::current_exe()?)
        .args(std::env::args_os().skip(1))
        .env(CONTAINED, "1")
        .exec();
    Err(error).context("cannot run unshare (package util-linux)")
}

fn show(state: &StateDir, parts: &Parts, story: &Story) -> Result<()> {
    let began = "seed cluster, chart and operator";
    match parts {
        Parts::Machines | Parts::SeedOnly => {
            let (stage, _operator) = timed(began, || {
                let stage = match parts {
                    Parts::Machines => Stage::start(state)?,
                    _ => Stage::without_machines(state)?,
                };
                let operator = stage.operator("seedbed-0")?;
                Ok((stage, operator))
            })?;
            main_job(&stage, story)
        }
        Parts::Existing {
            kubeconfig,
            machines,
        } => {
            say(&format!("using KUBECONFIG={kubeconfig} as the seed"));
            let (installation, _operator): (Installation, Replica) = timed(began, || {
                let installation =
                    Installation::on(Access::existing(state, kubeconfig)?, *machines)?;
                let operator = installation.operator("seedbed-0")?;
                Ok((installation, operator))
            })?;
            main_job(&installation, story)
        }
    }
}

/// Applies the ControlPlane, boots its machines, and waits until it is ready.
fn main_job(installation: &Installation, story: &Story) -> Result<()> {
    say("kubectl apply -f tests/testbed/assets/demo.yaml, with agents");
    let file = installation.state.join("demo.json");
    std::fs::write(&file, story.object.to_string())?;
    let file = file.to_str().context("the path is not UTF-8")?;
    timed("kubectl apply to published machine configs", || {
        installation.kubectl(&["apply", "-f", file])?;
        installation.wait_for_condition(CONTROL_PLANE, "MachineConfigsPublished", PUBLISH_LIMIT)
    })?;
    if installation.has_machines() {
        let machines = boot(installation, story)?;
        timed("agents on all machines", || {
            bring_images(installation, story, &machines)
        })?;
    } else {
        say("no machines: to boot them, run make demo as root");
    }
    tell(installation, story)
}

/// Boots the three machines, all at once, each from its Secret.
fn boot(installation: &Installation, story: &Story) -> Result<Vec<Machine>> {
    let inventory = installation.inventory(CONTROL_PLANE)?;
    installation.load_balancer(ENDPOINT, &inventory)?;
    timed(
        "power-on of three machines to a ready control plane",
        || {
            let mut machines = Vec::new();
            for (name, address) in &inventory {
                let machine = installation.machine(CONTROL_PLANE, name, *address)?;
                if let Some(older) = &story.older {
                    let user_data = installation.user_data(CONTROL_PLANE, name)?;
                    machine.reimage_with(older, &user_data)?;
                }
                machine.boot()?;
                machines.push(machine);
            }
            installation.wait_for_condition(CONTROL_PLANE, "Ready", READY_LIMIT)?;
            Ok(machines)
        },
    )
}

/// Imports the images of agents, and those for the upgrade, so that no registry is needed.
fn bring_images(installation: &Installation, story: &Story, machines: &[Machine]) -> Result<()> {
    for machine in machines {
        agent::bring_image(&installation.state, machine)?;
    }
    if story.older.is_some() {
        let archive = installation.state.join("images.tar");
        let kubelet = installation.state.join("kubelet.tar");
        rootfs::write_images(&Software::built()?, &archive)?;
        images::kubelet::write(&kubelet)?;
        for archive in [archive, kubelet] {
            for machine in machines {
                machine.import_images(&archive)?;
            }
            std::fs::remove_file(&archive)?;
        }
    }
    installation.wait_for_condition(CONTROL_PLANE, "AgentsConnected", READY_LIMIT)?;
    block_until("every machine to be up to date", READY_LIMIT, || {
        check_up_to_date(&installation.get("controlplane", CONTROL_PLANE)?)
    })
}

/// Prints `seedbed status`, and commands for another terminal.
fn tell(installation: &Installation, story: &Story) -> Result<()> {
    println!("\n$ seedbed status {CONTROL_PLANE} -n {NAMESPACE}");
    println!(
        "{}",
        installation.seedbed(&["status", CONTROL_PLANE, "-n", NAMESPACE])?
    );
    println!(
        "In another terminal, open a shell in which kubectl and seedbed reach the seed:\n  {}\n",
        shell(installation)?
    );
    if installation.has_machines() {
        let what = match story.older {
            Some(_) => "upgrade Kubernetes",
            None => "give the API servers another argument",
        };
        let patch = json!({"spec": story.change});
        println!(
            "Then {what} while the cluster serves:\n  \
             kubectl -n {NAMESPACE} patch controlplanes.seedbed.dev {CONTROL_PLANE} --type=merge --patch='{patch}'\n\
             and see which machine is next, and what clients notice:\n  \
             seedbed plan {CONTROL_PLANE} -n {NAMESPACE}\n"
        );
        let own = own_command()?;
        let kill = |machine: &str| format!("{own} shell {machine} systemctl poweroff -ff");
        println!(
            "Kill a machine, and see what Seedbed makes of it:\n  {}\n  \
             seedbed status {CONTROL_PLANE} -n {NAMESPACE}\n\n\
             Kill another, which loses quorum, and restore the cluster from the last one:\n  {}\n  \
             seedbed restore {CONTROL_PLANE} -n {NAMESPACE}\n",
            kill("cp-1"),
            kill("cp-2")
        );
        println!("A shell on a machine: {own} shell cp-1");
    }
    match installation.access().netns() {
        Some(namespace) => println!(
            "Watch it all on the dashboard: http://127.0.0.1:{}",
            demo_dashboard::serve(installation, namespace)?
        ),
        // A browser cannot reach the namespace of a demo without root.
        None if std::env::var_os(CONTAINED).is_some() => {}
        None => println!("Watch it all in a browser: seedbed dashboard -A"),
    }
    println!("The operator's log:   {} logs seedbed-0\n", own_command()?);
    Ok(())
}

/// The command for a shell in another terminal. The shell skips the user's `.bashrc`, which may set KUBECONFIG.
fn shell(installation: &Installation) -> Result<String> {
    let programs = [
        build::program(Component::Kubernetes, "kubectl")?,
        program()?,
    ];
    let folders = programs.iter().filter_map(|program| program.parent());
    let folders: Vec<String> = folders.map(|folder| folder.display().to_string()).collect();
    Ok(format!(
        "{}env KUBECONFIG={} PATH=\"{}:$PATH\" bash --norc",
        inside(installation),
        installation.access().admin_kubeconfig().display(),
        folders.join(":")
    ))
}

/// Prefix of this command: a seed in a namespace can only be reached from there.
fn inside(installation: &Installation) -> String {
    match installation.access().netns() {
        Some(name) => format!("nsenter --net=/run/netns/{name} "),
        None if std::env::var_os(CONTAINED).is_some() => {
            let own = std::process::id();
            format!("nsenter --target {own} --user --net --preserve-credentials ")
        }
        None => String::new(),
    }
}

fn own_command() -> Result<String> {
    let name = std::env::args().skip_while(|arg| arg != "--name").nth(1);
    let own = std::env::current_exe()?;
    Ok(format!(
        "{} --name {}",
        own.display(),
        name.as_deref().unwrap_or("default")
    ))
}
