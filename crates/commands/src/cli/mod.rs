//! The command line of `seedbed`, with one file per command.
//!
//! A command parses its flags, calls `ops`, and prints. Commands do not import each other: what two of them need belongs in
//! `ops`, and flags that they share in `args`. A new command is a variant of `Command` and a file here.

use std::error::Error;
use std::ffi::OsString;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use seedbed_clients::runtime::clock::Clock;
use seedbed_clients::runtime::settings::Settings;

use crate::context::Context;
use crate::deliver::System;
#[doc(hidden)]
pub use crate::ops::schema;
use crate::ops::{input, inventory, machines, manifest, objects, printable, reason, told};

#[doc(hidden)]
pub mod adopt;
#[cfg(target_os = "linux")]
mod agent;
mod args;
mod backup;
mod certs;
mod completion;
mod crds;
mod dashboard;
mod deliver;
mod diff;
mod explain;
mod help;
pub mod import;
mod init;
mod join_command;
mod kubeconfig;
mod move_cluster;
mod output;
mod plan;
mod reboot;
mod render;
mod renew;
mod report;
mod reset;
mod restore;
mod rotate;
mod seed;
pub mod status;
mod terminal;
mod up;
mod wrap;

/// Highly available Kubernetes control planes on your own machines.
#[derive(Parser)]
#[command(name = "seedbed", version = crate::deliver::VERSION, about, max_term_width = 100)]
pub struct Cli {
    #[command(subcommand)]
    command: Command,

    #[command(flatten)]
    seed: seed::Choice,
}

#[derive(Subcommand)]
enum Command {
    Init(init::Init),
    Up(up::Up),
    Adopt(adopt::Adopt),
    Deliver(deliver::Deliver),
    Reset(reset::Reset),
    Kubeconfig(kubeconfig::Kubeconfig),
    Status(status::Status),
    Dashboard(dashboard::Dashboard),
    Plan(plan::Plan),
    Explain(explain::Explain),
    Diff(diff::Diff),
    Certs(certs::Certs),
    Renew(renew::Renew),
    Reboot(reboot::Reboot),
    Rotate(rotate::Rotate),
    Backup(backup::Backup),
    Move(move_cluster::Move),
    Restore(restore::Restore),
    Import(import::Import),
    Render(render::Render),
    JoinCommand(join_command::JoinCommand),
    Report(report::Report),
    Completion(completion::Completion),
    Crds(crds::Crds),
    /// Run the operator with the current kubeconfig, or as a pod.
    Operator(Box<Settings>),
    #[cfg(target_os = "linux")]
    #[command(flatten)]
    OnMachine(agent::Command),
}

impl Command {
    /// Why `--kubeconfig` and `--context` are wrong here. They would seem to say where the keys go, and be ignored.
    fn refuses_a_choice(&self) -> Option<&'static str> {
        match self {
            Self::Up(_) => {
                Some("`seedbed up` needs no seed, and writes its kubeconfig into --state")
            }
            Self::Adopt(adopt) if adopt.has_manifest() => {
                Some("`seedbed adopt --file` takes its seed from --seed")
            }
            _ => None,
        }
    }
}

fn config_directory() -> Option<PathBuf> {
    let given = std::env::var_os("XDG_CONFIG_HOME").filter(|path| !path.is_empty());
    let usual = || Some(std::env::home_dir()?.join(".config"));
    given.map(PathBuf::from).or_else(usual)
}

/// Parses the command line and runs the command.
pub fn run() -> ExitCode {
    let Cli { command, seed } = parse(std::env::args_os().collect());
    let mut context = Context {
        connector: Arc::new(System),
        reporter: Arc::new(terminal::Terminal::default()),
        clock: Clock::system(),
        kubeconfig: None,
        kube_context: None,
        config_directory: config_directory(),
    };
    let failure = match command {
        // Their exit code 1 has another meaning.
        Command::Diff(_) | Command::Status(_) | Command::Explain(_) | Command::Plan(_) => {
            ExitCode::from(2)
        }
        _ => ExitCode::FAILURE,
    };
    let chosen = seed
        .apply(&mut context, command.refuses_a_choice())
        .map_err(Into::into);
    let done = chosen.and_then(|()| match command {
        // These start their own runtimes.
        #[cfg(target_os = "linux")]
        Command::OnMachine(command) => agent::run(&command).map(|()| ExitCode::SUCCESS),
        command => block_on(carry_out(&context, command, &mut io::stdout())),
    });
    match done {
        Ok(code) => code,
        // The reader, such as `head`, has seen enough.
        Err(error) if is_broken_pipe(&*error) => ExitCode::SUCCESS,
        Err(error) => {
            let error = told(&*error);
            if tracing::enabled!(tracing::Level::ERROR) {
                // Standard error is a log, in the requested format.
                tracing::error!(%error, "stopped");
            } else {
                // If this fails, there is no other way to report it.
                let _ = writeln!(
                    io::stderr(),
                    "{}",
                    wrap::for_stderr(format!("seedbed: {error}"))
                );
            }
            failure
        }
    }
}

/// Runs a command line in another `context` than this computer, for the simulator.
#[doc(hidden)]
pub async fn run_in(
    mut context: Context,
    words: &[&str],
    out: &mut dyn Write,
) -> Result<ExitCode, Box<dyn Error>> {
    let Cli { command, seed } = Cli::try_parse_from(words)?;
    seed.apply(&mut context, command.refuses_a_choice())?;
    carry_out(&context, command, out).await
}

fn parse(mut words: Vec<OsString>) -> Cli {
    let mut cli = help::grouped(Cli::command());
    let program = words.first().map(Path::new).and_then(Path::file_name);
    if program.is_some_and(|name| name == "kubectl-seedbed") {
        cli = cli.bin_name("kubectl seedbed");
    }
    move_flags_behind_the_command(&mut words);
    let matches = cli.get_matches_from(words);
    Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
}

/// kubectl takes `-n` and `-A` before the command, too. As global flags, they would be ignored by commands without a use for them.
fn move_flags_behind_the_command(words: &mut [OsString]) {
    let mut command = 1;
    while let Some(word) = words.get(command).and_then(|word| word.to_str()) {
        command += match word.split_once('=').map_or(word, |(flag, _)| flag) {
            "-n" | "--namespace" | "--context" | "--kubeconfig" if !word.contains('=') => 2,
            "--namespace" | "--context" | "--kubeconfig" | "-A" | "--all-namespaces" => 1,
            short if short.starts_with("-n") => 1,
            _ => break,
        };
    }
    let end = words.iter().position(|word| word == "--");
    let end = end.unwrap_or(words.len());
    if command < end {
        words[1..end].rotate_left(command - 1);
    }
}

/// Selects the TLS provider of the process, so that its users do not have to.
fn choose_crypto() {
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
}

async fn carry_out(
    context: &Context,
    command: Command,
    mut out: &mut dyn Write,
) -> Result<ExitCode, Box<dyn Error>> {
    let (out, notes) = (&mut out, &mut io::stderr());
    match command {
        Command::Diff(args) => return Box::pin(diff::diff(context, args, out)).await,
        Command::Status(args) => return Box::pin(status::status(context, args, out)).await,
        Command::Explain(args) => return Box::pin(explain::explain(context, args, out)).await,
        Command::Plan(args) => return Box::pin(plan::plan(context, args, out)).await,
        Command::Operator(settings) => {
            if context.names_a_cluster() {
                seedbed_clients::kube_ext::kubeconfig::choose(seed::reach(context).await?.config);
            }
            Box::pin(seedbed_operator::run(*settings)).await?;
        }
        #[cfg(target_os = "linux")]
        Command::OnMachine(_) => return Err("this command needs a process of its own".into()),
        Command::Crds(args) => crds::crds(&args)?,
        Command::Completion(args) => completion::completion(&args, Cli::command(), out)?,
        Command::Dashboard(args) => Box::pin(dashboard::dashboard(context, args, out)).await?,
        Command::Report(args) => Box::pin(report::report(context, args, out)).await?,
        Command::Import(args) => import::import(&args, out, notes)?,
        Command::Render(args) => render::render(context, &args, out)?,
        Command::JoinCommand(args) => {
            Box::pin(join_command::join_command(context, args, out, notes)).await?
        }
        Command::Certs(args) => Box::pin(certs::certs(context, args, out)).await?,
        Command::Reboot(args) => Box::pin(reboot::reboot(context, args, out)).await?,
        Command::Rotate(args) => Box::pin(rotate::rotate(context, args, out)).await?,
        Command::Backup(args) => Box::pin(backup::backup(context, args, out)).await?,
        Command::Renew(args) => Box::pin(renew::renew(context, args, out)).await?,
        Command::Move(args) => Box::pin(move_cluster::move_cluster(context, args, out)).await?,
        Command::Restore(args) => Box::pin(restore::restore(context, args, out)).await?,
        Command::Init(args) => Box::pin(init::init(context, args, out)).await?,
        Command::Up(args) => Box::pin(up::up(context, args, out)).await?,
        Command::Adopt(args) => Box::pin(adopt::adopt(context, args, out)).await?,
        Command::Deliver(args) => Box::pin(deliver::deliver(context, args)).await?,
        Command::Reset(args) => Box::pin(reset::reset(context, args)).await?,
        Command::Kubeconfig(args) => Box::pin(kubeconfig::kubeconfig(context, args, out)).await?,
    }
    Ok(ExitCode::SUCCESS)
}

fn block_on<T>(
    command: impl Future<Output = Result<T, Box<dyn Error>>>,
) -> Result<T, Box<dyn Error>> {
    choose_crypto();
    seedbed_clients::runtime::executor()?.block_on(command)
}

fn is_broken_pipe(error: &(dyn Error + 'static)) -> bool {
    let error = error.downcast_ref::<io::Error>();
    error.is_some_and(|error| error.kind() == io::ErrorKind::BrokenPipe)
}

#[cfg(test)]
mod tests {
    use std::io;

    use clap::CommandFactory;

    use super::{Cli, printable, told};

    /// Without clap's feature `wrap_help`, terminals break lines in the middle of words.
    #[test]
    fn help_fits_into_a_terminal() {
        let mut cli = Cli::command().term_width(80);
        cli.build();
        for command in cli.get_subcommands_mut().filter(|one| !one.is_hide_set()) {
            let text = command.render_long_help().to_string();
            let longest = text.lines().max_by_key(|line| line.len()).unwrap();
            assert!(longest.len() <= 80, "{longest}");
        }
    }

    #[test]
    fn reset_needs_no_cluster_and_takes_flags_anywhere() {
        for typed in ["seedbed reset cp-2", "seedbed reset prod -n a cp-2"] {
            let parsed = Cli::command().try_get_matches_from(typed.split(' '));
            assert!(parsed.is_ok(), "{typed}");
        }
    }

    #[test]
    fn the_namespace_may_come_before_the_command() {
        for (typed, read) in [
            ("-n a backup now prod", "backup now prod -n a"),
            ("--context=b -na -A status", "status --context=b -na -A"),
            ("--namespace a plan -- prod", "plan --namespace a -- prod"),
            ("status -n a", "status -n a"),
            ("--version", "--version"),
            ("-n", "-n"),
        ] {
            let words = ["seedbed"].into_iter().chain(typed.split(' '));
            let mut words: Vec<_> = words.map(Into::into).collect();
            super::move_flags_behind_the_command(&mut words);
            assert_eq!(words[1..], read.split(' ').collect::<Vec<_>>());
        }
    }

    #[test]
    fn nothing_that_others_say_moves_the_cursor() {
        let text = "├─ cp-1: \u{1b}[2J\u{1b}]0;x\u{7}ok\r\u{9b}31m gpj\u{202e}exe\n   indented\n";
        let shown = printable(text);
        assert!(
            shown.chars().all(|c| c == '\n' || !c.is_control()),
            "{shown:?}"
        );
        assert!(!shown.contains('\u{202e}'));
        assert!(shown.starts_with("├─ cp-1: ") && shown.ends_with("\n   indented\n"));
    }

    #[test]
    fn no_error_moves_the_cursor() {
        let refused = io::Error::other("denied\u{1b}[2J\u{202e}");
        assert_eq!(told(&refused), "denied\u{fffd}[2J\u{fffd}");
    }
}
