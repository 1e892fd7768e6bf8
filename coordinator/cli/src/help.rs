//! The help of `imgcalc`, with the commands grouped by what the user wants to do.

use crate::Verb;
use clap::{Command, Subcommand};

const GROUPS: [(&str, &str); 8] = [
    ("Bring images, nets and weights", "data nets weights"),
    ("Find a format", "find plan build submit confirm refine extend"),
    ("Read the answer", "explore report web explain profile"),
    ("Use a format", "convert deploy host classify encode decode"),
    (
        "Follow and control builds",
        "ls status logs pause resume cancel priority retry",
    ),
    (
        "Run on several machines",
        "coordinator peers workers scale pools certs",
    ),
    ("Check and free space", "doctor inspect df rm gc"),
    (
        "Recover, move and upgrade",
        "repair backup restore relocate migrate",
    ),
];

/// A template for clap, which has no groups of its own.
pub(super) fn template() -> String {
    let all = Verb::augment_subcommands(Command::new("imgcalc"));
    let group = |(heading, names): (&str, &str)| {
        let commands = names.split(' ').filter_map(|name| all.find_subcommand(name));
        let mut listed = Command::new("imgcalc")
            .subcommands(
                commands
                    .enumerate()
                    .map(|(at, command)| command.clone().display_order(at)),
            )
            .disable_help_subcommand(true)
            .help_template("{subcommands}");
        format!(" {heading}\n{}", listed.render_help().ansi())
    };
    // Scripts read the list up to its first empty line, so the lines between groups hold a space.
    let groups = GROUPS.map(group).join(" \n");
    format!("{{about}}\n\n{{usage-heading}} {{usage}}\n\nCommands:\n{groups}\nOptions:\n{{options}}")
}

#[cfg(test)]
mod tests {

    use crate::Cli;
    use clap::CommandFactory;

    #[test]
    fn the_help_lists_every_command_once_and_every_option() {
        let mut program = Cli::command();
        let mut commands: Vec<String> = program
            .get_subcommands()
            .map(|one| one.get_name().into())
            .collect();
        let help = program.render_help().to_string();
        let (_, list) = help.split_once("Commands:\n").unwrap();
        let (list, options) = list.split_once("\n\n").unwrap();
        let names = list
            .lines()
            .filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
        let mut listed: Vec<&str> = names.filter(|name| !name.is_empty()).collect();
        listed.sort_unstable();
        commands.sort_unstable();
        assert_eq!(listed, commands);
        for option in ["--data-dir", "--to", "--credentials", "--version"] {
            assert!(options.contains(option), "{help}");
        }
    }
}
