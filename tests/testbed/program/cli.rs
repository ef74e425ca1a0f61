//! The testbed's command line.

use std::os::unix::process::CommandExt;
use std::process::Command;

use anyhow::{Context, Result, anyhow, bail};
use clap::{Parser, Subcommand};
use testbed::progress::say;
use testbed::seed_access::Access;
use testbed::state::{self, StateDir};
use testbed::{Component, build, cache, machine, process, up};

use super::{bench, demo};

/// Prefix of machines in the names of processes and logs.
const MACHINE: &str = "machine-";

/// Real parts of Kubernetes on this machine: a seed cluster, and machines to boot.
#[derive(Parser)]
#[command(name = "testbed", max_term_width = 100)]
struct Arguments {
    /// Name of the testbed. Several can run at the same time.
    #[arg(long, global = true, default_value = "default")]
    name: String,
    #[command(subcommand)]
    command: Action,
}

#[derive(Subcommand)]
enum Action {
    /// Build the real binaries that are missing (all, or only these).
    Build { components: Vec<Component> },
    /// Start a seed cluster; it stays until `down`.
    Up {
        /// Also boot this many empty machines (m-1, m-2, ...), on one network with the seed.
        #[arg(long, default_value_t = 0)]
        machines: u8,
    },
    /// Start plain servers with SSH, and a laptop on which to try `seedbed up`; they stay until `down`.
    Servers {
        /// How many: ubuntu@10.0.0.11 and so on.
        #[arg(default_value_t = 4, value_parser = clap::value_parser!(u8).range(1..=9))]
        count: u8,
        /// Have kubeadm make a cluster of them, on which to try `seedbed adopt`.
        #[arg(long)]
        kubeadm: bool,
    },
    /// Stop everything and remove the state folder.
    Down {
        /// Every testbed that is not in use, including those that interrupted tests left behind.
        #[arg(long)]
        all: bool,
    },
    /// Show what is running.
    Status,
    /// Run a shell (or a command) as root in a machine.
    Shell {
        machine: String,
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        command: Vec<String>,
    },
    /// Print a log: of a process, of a machine's console, or of a machine's unit
    /// (MACHINE/UNIT). Without a name, list the logs.
    Logs { log: Option<String> },
    /// Run kubectl on the seed, as admin.
    #[command(disable_help_flag = true)]
    Kubectl {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Print the cache folder and the state folder.
    Paths,
    /// Run the demo: a seed, the operator, three machines, and a live control plane.
    Demo {
        /// Take everything down at the end instead of staying up.
        #[arg(long)]
        once: bool,
        /// Start with the previous minor release of Kubernetes, so that you can upgrade. Building it takes 20 minutes, only the
        /// first time.
        #[arg(long)]
        upgrade: bool,
        /// Take Kubernetes and Helm from this source, or compile them. By default, the first source that can be reached.
        #[arg(long, conflicts_with = "upgrade")]
        from: Option<build::Source>,
    },
    /// Measure how fast, frugal and small Seedbed is (with --release).
    Bench(bench::Arguments),
}

/// Runs the command on the command line.
pub fn run() -> Result<()> {
    let Arguments { name, command } = Arguments::parse();
    match command {
        Action::Build { components } => build_all(&components),
        Action::Up { machines } => {
            up::up(&name, machines)?;
            status(&name)
        }
        Action::Servers { count, kubeadm } => {
            demo::prefer_ready_made(None)?;
            up::servers(&name, count, kubeadm)?;
            say(match kubeadm {
                true => {
                    "next: testbed shell laptop, which has the cluster's kubeconfig as /root/admin.conf"
                }
                false => {
                    "next: testbed shell laptop; after seedbed init, run fit-to-testbed cluster.yaml"
                }
            });
            Ok(())
        }
        Action::Down { all: false } => down(&name),
        Action::Down { all: true } => down_all(),
        Action::Shell { machine, command } => shell(&name, &machine, &command),
        Action::Status => status(&name),
        Action::Logs { log } => logs(&name, log.as_deref()),
        Action::Kubectl { arguments } => kubectl(&name, &arguments),
        Action::Paths => paths(&name),
        Action::Demo {
            once,
            upgrade,
            from,
        } => demo::demo(&name, once, upgrade, from),
        Action::Bench(arguments) => bench::bench(&arguments),
    }
}

fn build_all(components: &[Component]) -> Result<()> {
    let wanted = if components.is_empty() {
        &Component::ALL[..]
    } else {
        components
    };
    for component in wanted {
        println!("{}", build::ensure(*component)?.display());
    }
    Ok(())
}

fn down(name: &str) -> Result<()> {
    if StateDir::existing(name)?.is_none() {
        say(&format!("there is no testbed {name:?}"));
        return Ok(());
    }
    StateDir::named(name)?.remove()
}

fn down_all() -> Result<()> {
    let mut result = Ok(());
    for name in state::names()? {
        // Go on with the others if one cannot be cleaned up.
        if let Err(e) = down(&name) {
            say(&format!("{name}: {e:#}"));
            result = Err(anyhow!("some testbeds could not be taken down"));
        }
    }
    result
}

fn status(name: &str) -> Result<()> {
    let state = existing(name)?;
    for process in process::recorded(&state)? {
        let now = if process.running { "running" } else { "ended" };
        println!("{:<28} {:<8} pid {}", process.name, now, process.pid);
    }
    if let Some(seed) = Access::open(&state)? {
        let ready = if seed.is_ready() {
            "ready"
        } else {
            "not ready"
        };
        println!("seed {} is {ready}", seed.server());
        let kubeconfig = seed.admin_kubeconfig();
        match seed.netns() {
            None => println!("export KUBECONFIG={}", kubeconfig.display()),
            // The seed can only be reached from its namespace.
            Some(netns) => println!(
                "nsenter --net=/run/netns/{netns} env KUBECONFIG={} bash",
                kubeconfig.display()
            ),
        }
    }
    let others: Vec<String> = state::names()?.into_iter().filter(|n| n != name).collect();
    if !others.is_empty() {
        println!("other testbeds: {}", others.join(" "));
    }
    Ok(())
}

fn logs(name: &str, log: Option<&str>) -> Result<()> {
    let state = existing(name)?;
    let Some(log) = log else {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(state.join("logs"))? {
            let name = entry?
                .path()
                .file_stem()
                .unwrap_or_default()
                .display()
                .to_string();
            names.push(
                name.strip_prefix(MACHINE)
                    .map_or(name.clone(), str::to_owned),
            );
        }
        names.sort();
        names.iter().for_each(|name| println!("{name}"));
        return Ok(());
    };
    if let Some((machine, unit)) = log.split_once('/') {
        let journal = state
            .join("machines")
            .join(machine)
            .join("root/var/log/journal");
        if !journal.is_dir() {
            bail!(
                "no machine {machine:?} with a journal ({})",
                journal.display()
            );
        }
        let mut journalctl = Command::new("journalctl");
        journalctl
            .arg("--no-pager")
            .arg("--directory")
            .arg(journal)
            .args(["--unit", unit]);
        return Err(journalctl.exec()).context("cannot run journalctl");
    }
    let file = [log.to_owned(), format!("{MACHINE}{log}")].map(|name| state.log(&name));
    let Some(file) = file.iter().find(|file| file.exists()) else {
        bail!("no log of {log:?} in {}", state.join("logs").display());
    };
    let mut file = std::fs::File::open(file)?;
    std::io::copy(&mut file, &mut std::io::stdout())?;
    Ok(())
}

fn shell(name: &str, machine: &str, command: &[String]) -> Result<()> {
    let state = existing(name)?;
    let record = format!("{MACHINE}{machine}");
    let all = process::recorded(&state)?;
    let Some(process) = all.iter().find(|process| process.name == record) else {
        let names: Vec<_> = all
            .iter()
            .filter_map(|p| p.name.strip_prefix(MACHINE))
            .collect();
        bail!("no machine {machine:?}; there is: {}", names.join(" "));
    };
    let mut argv: Vec<&str> = command.iter().map(String::as_str).collect();
    if argv.is_empty() {
        argv = vec!["bash", "--login"];
    }
    Err(machine::command_inside(process, &argv)?.exec()).context("cannot enter the machine")
}

fn kubectl(name: &str, arguments: &[String]) -> Result<()> {
    let state = existing(name)?;
    let seed = Access::open(&state)?.context("this testbed has no seed")?;
    let error = seed.kubectl()?.args(arguments).exec();
    Err(error).context("cannot run kubectl")
}

fn paths(name: &str) -> Result<()> {
    let cache = cache::cache_dir()?;
    println!("cache {}", cache.display());
    println!("state {}", cache.join("run").join(name).display());
    Ok(())
}

fn existing(name: &str) -> Result<StateDir> {
    StateDir::existing(name)?
        .with_context(|| format!("there is no testbed {name:?}; `testbed up` starts one"))
}
