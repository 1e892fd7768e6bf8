//! The help of `imgcalc`. `-h` shows the usual job, and `--help` shows everything, grouped by what the user wants to do.

#[cfg(test)]
mod reference;

use crate::Verb;
use clap::{Arg, Command, Subcommand};

/// clap has no groups of commands, so the list takes the place of its text before the help.
pub(super) const TEMPLATE: &str =
    "{about}\n\n{usage-heading} {usage}\n\nCommands:\n{before-help}Options:\n{options}{after-help}";
pub(super) const MORE: &str = "Start with `imgcalc find -h`. `imgcalc --help` lists all commands.";
pub(super) const FIND_EXAMPLES: &str = "Examples:
  imgcalc find photos --time '0.25x jpeg' --budget 30min   find a format and a net
  imgcalc find photos --model model.onnx --faster          make your model faster
  imgcalc find photos --model model.onnx                   make its images smaller
  imgcalc find photos                                      make images smaller for training";

pub(super) const PREDICT_EXAMPLES: &str = "Examples:
  imgcalc predict photos --model model.onnx --out answers.csv --limit 200
  imgcalc report answers.csv
  imgcalc predict photos --model model.onnx --out answers.csv --faster --protect deer";

/// More than any command has options, and less than the place that clap gives `--help`.
const RARE_ORDER: usize = 500;

const USUAL: &str = "find submit scale status deploy predict convert host doctor";
const GROUPS: [(&str, &str); 9] = [
    ("The usual job", USUAL),
    ("Read the answer", "explore explain report web profile"),
    ("Use a format or a host", "encode decode classify"),
    ("Bring images, nets and weights", "data nets weights"),
    (
        "Search with a spec of your own",
        "plan build confirm refine extend",
    ),
    (
        "Follow and control builds",
        "ls logs pause resume cancel priority retry",
    ),
    ("Run on several machines", "coordinator peers workers pools certs"),
    ("Check and free space", "inspect df rm gc"),
    (
        "Recover, move and upgrade",
        "repair backup restore relocate migrate",
    ),
];

pub(super) fn usual_commands() -> String {
    listed(&commands(), USUAL)
}

pub(super) fn all_commands() -> String {
    let all = commands();
    // Scripts read the list up to its first empty line, so the lines between groups hold a space.
    GROUPS
        .map(|(heading, names)| format!(" {heading}\n{}", listed(&all, names)))
        .join("\n \n")
}

fn commands() -> Command {
    Verb::augment_subcommands(Command::new("imgcalc"))
}

fn listed(all: &Command, names: &str) -> String {
    let commands = names.split(' ').filter_map(|name| all.find_subcommand(name));
    let help = Command::new("imgcalc")
        .subcommands(
            commands
                .enumerate()
                .map(|(at, command)| command.clone().display_order(at)),
        )
        .disable_help_subcommand(true)
        .help_template("{subcommands}")
        .render_help();
    help.ansi().to_string().trim_end().into()
}

/// Leaves all other options to `--help`, which lists them after these.
pub(super) fn only(usual: &[&str]) -> impl FnMut(Arg) -> Arg {
    |option| {
        let is_rare = option.get_long().is_some_and(|name| !usual.contains(&name));
        let order = option.get_display_order() + RARE_ORDER * usize::from(is_rare);
        option.hide_short_help(is_rare).display_order(order)
    }
}

/// The options of `find` by job. Those of labels and of preprocessing have their own headings.
const FIND_JOBS: [(&str, &str); 5] = [
    (
        "Find a format and a net",
        "time budget unlabelled shelf bytes serve-on serve-cores batch seed",
    ),
    (
        "Make a model faster, or images smaller",
        "model faster lose for store student student-time protect recall",
    ),
    (
        "The net that is trained, unless you bring a model",
        "net weights epochs",
    ),
    ("The images", "size limit fit white"),
    (
        "Where it runs, and what it prints",
        "name base workers pools hardware spec-only json",
    ),
];
/// Those that `find -h` shows.
const FIND_USUAL: [&str; 5] = ["time", "budget", "model", "faster", "lose"];

/// clap lists headings in the order in which the options were added, so they are added again, job by job.
pub(super) fn find_by_job(mut find: Command) -> Command {
    let ids = |find: &Command, is_wanted: &dyn Fn(&Arg) -> bool| {
        Vec::from_iter(
            find.get_arguments()
                .filter(|one| is_wanted(one))
                .map(|one| one.get_id().clone()),
        )
    };
    let others = ids(&find, &|option| option.get_help_heading().is_some());
    for (heading, names) in FIND_JOBS {
        for (order, name) in names.split(' ').enumerate() {
            for id in ids(&find, &|option| option.get_long() == Some(name)) {
                find = find.mut_arg(id, |option| option.help_heading(heading).display_order(order));
            }
        }
    }
    others
        .into_iter()
        .fold(find, |find, id| find.mut_arg(id, |option| option))
        .mut_args(only(&FIND_USUAL))
}

#[cfg(test)]
mod tests {

    use crate::Cli;
    use clap::CommandFactory;

    #[test]
    fn the_short_help_has_only_the_usual_commands_and_options() {
        let mut program = Cli::command().term_width(100);
        program.build();
        let top = program.render_help().to_string();
        let find = program
            .find_subcommand_mut("find")
            .unwrap()
            .render_help()
            .to_string();
        for (help, usual, rare) in [(top, "  deploy ", "migrate"), (find, "--lose", "--white")] {
            assert!(
                help.lines().count() <= 27 && help.contains(usual) && !help.contains(rare),
                "{help}"
            );
        }
    }

    #[test]
    fn the_long_help_of_find_starts_with_the_main_job_and_gives_every_option_a_heading() {
        let mut program = Cli::command();
        program.build();
        let find = program.find_subcommand_mut("find").unwrap();
        for option in find.get_opts() {
            assert!(option.get_help_heading().is_some(), "{option}");
        }
        let help = find.render_long_help().to_string();
        let (before, job) = help.split_once("Find a format and a net:\n").unwrap();
        assert!(
            job.trim_start().starts_with("--time ") && !before.contains("--labels"),
            "{help}"
        );
    }

    #[test]
    fn the_help_lists_every_command_once_and_every_option() {
        let mut program = Cli::command();
        let mut commands: Vec<String> = program
            .get_subcommands()
            .map(|one| one.get_name().into())
            .collect();
        let help = program.render_long_help().to_string();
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
