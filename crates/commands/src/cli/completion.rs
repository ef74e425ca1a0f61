//! `seedbed completion`: a script that completes commands and flags in a shell.

use std::io::{self, Write};

use clap::{Args, Command};
use clap_complete::Shell;

/// Print a script that completes commands and flags in your shell.
///
/// For bash or zsh, add `source <(seedbed completion SHELL)` to its start-up file. For fish, add `seedbed completion fish |
/// source`.
#[derive(Args)]
pub(super) struct Completion {
    /// Your shell.
    shell: Shell,
}

pub(super) fn completion(args: &Completion, cli: Command, out: &mut impl Write) -> io::Result<()> {
    // The generator would offer the commands that only machines run.
    let shown = cli.get_subcommands().filter(|one| !one.is_hide_set());
    let mut cli = Command::new("seedbed")
        .args(cli.get_arguments())
        .subcommands(shown);
    // It also panics if it cannot write.
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut cli, "seedbed", &mut script);
    out.write_all(&script)
}
