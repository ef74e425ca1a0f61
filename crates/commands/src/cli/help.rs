//! The first page of the help, with the commands by task.

use std::fmt::Write;

use clap::Command;

const GROUPS: [(&str, &[&str]); 5] = [
    ("Make a cluster", &["init", "up", "adopt", "kubeconfig"]),
    (
        "See how it is",
        &["status", "dashboard", "plan", "explain", "certs", "report"],
    ),
    (
        "Maintain it",
        &[
            "backup",
            "restore",
            "renew",
            "rotate",
            "reboot",
            "deliver",
            "reset",
            "join-command",
            "move",
        ],
    ),
    ("Work with manifests", &["diff", "render", "import"]),
    ("Run Seedbed", &["operator", "crds", "completion"]),
];

const EXAMPLES: &str = "Examples:
  seedbed init ubuntu@10.0.0.{11,12,13} > cluster.yaml
  seedbed up -f cluster.yaml
  seedbed status
  seedbed restore -f cluster.yaml";

/// clap can only list commands under one heading.
pub(super) fn grouped(cli: Command) -> Command {
    let mut commands = String::new();
    for (task, names) in GROUPS {
        let _ = writeln!(commands, "{task}:");
        for command in names.iter().filter_map(|name| cli.find_subcommand(name)) {
            let _ = writeln!(
                commands,
                "  {:<13} {}",
                command.get_name(),
                command.get_about().unwrap_or_default()
            );
        }
        commands.push('\n');
    }
    cli.help_template(format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{commands}Options:\n{{options}}{{after-help}}"
    ))
    .after_help(EXAMPLES)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn every_command_is_in_a_group() {
        let mut cli = grouped(crate::cli::Cli::command());
        let help = cli.render_help().to_string();
        for command in cli
            .get_subcommands()
            .filter(|one| !one.is_hide_set() && one.get_name() != "help")
        {
            assert!(
                help.contains(&format!("\n  {} ", command.get_name())),
                "{help}"
            );
        }
    }
}
