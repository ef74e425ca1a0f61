//! docs/cli.md, generated from the help of each command.

use std::fmt::Write as _;

use clap::{Command, CommandFactory};
use seedbed::cli::Cli;

use crate::generated;

const HEAD: &str = "\
<!-- Generated from crates/commands/src/cli by `UPDATE=1 cargo test --test offline docs`; do not edit. -->
# Command line

This is what `seedbed COMMAND --help` prints.
";

#[test]
fn the_reference_has_the_help_of_every_command() {
    // Neither the terminal nor the environment of the test may show in the page.
    let mut cli = Cli::command().term_width(100).mut_subcommands(|command| {
        command.mut_args(|argument| {
            let is_from_environment = argument.get_env().is_some();
            argument.hide_env_values(is_from_environment)
        })
    });
    cli.build();
    let mut text = String::from(HEAD);
    add_subcommands(&mut cli, "## seedbed", &mut text);
    generated::check("docs/cli.md", &text);
}

fn add_subcommands(parent: &mut Command, heading: &str, text: &mut String) {
    for command in parent.get_subcommands_mut() {
        let name = command.get_name().to_owned();
        if command.is_hide_set() || name == "help" {
            continue;
        }
        writeln!(text, "\n{heading} {name}\n\n```text").expect("a String");
        for line in command.render_long_help().to_string().lines() {
            writeln!(text, "{}", line.trim_end()).expect("a String");
        }
        *text += "```\n";
        add_subcommands(command, &format!("#{heading} {name}"), text);
    }
}
