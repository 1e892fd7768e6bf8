//! How files, folders and bases are specified on the command line and in specs.

use clap::builder::{OsStringValueParser, Resettable, TypedValueParser};
use clap::error::{ContextKind, ContextValue};
use clap::{Arg, Command, Parser, ValueHint};
use imgcalc_shared::location::Location;
use std::ffi::OsStr;
use std::path::{Component, Path, PathBuf};

/// Parses the command line of this program.
///
/// Every argument of type `PathBuf` is read by [`local`], because a shell does not expand the `~` in
/// `--out=~/x`. An empty environment variable is treated as unset.
pub fn parse<P: Parser>() -> P {
    #[cfg(debug_assertions)]
    if let Ok(kind) = std::env::var("IMGCALC_TEST_RAISED_KIND") {
        imgcalc_shared::task::Versions::pretend_raised(&kind);
    }
    let mut command = with_rules(P::command());
    let matches = command.clone().try_get_matches();
    let mut matches = matches.unwrap_or_else(|error| without_secrets(error).exit());
    P::from_arg_matches_mut(&mut matches).unwrap_or_else(|error| error.format(&mut command).exit())
}

/// The number that a test has chosen for a run of a prediction. A release ignores the variable.
pub fn test_run_number() -> Option<u64> {
    let number = std::env::var("IMGCALC_TEST_RUN").ok()?;
    number.parse().ok().filter(|_| cfg!(debug_assertions))
}

/// Leaves only the scheme of a refused URL that may hold a password or a token.
fn without_secrets(mut error: clap::Error) -> clap::Error {
    for kind in [ContextKind::InvalidValue, ContextKind::InvalidArg] {
        if let Some(ContextValue::String(text)) = error.get(kind)
            && let Some((scheme, rest)) = text.split_once("://")
            && rest.contains(['@', '?', '#'])
        {
            let shown = format!("{scheme}://…");
            error.insert(kind, ContextValue::String(shown));
        }
    }
    error
}

fn with_rules(command: Command) -> Command {
    let with_rules = |arg: Arg| {
        let arg = match arg.get_value_hint() {
            ValueHint::AnyPath => arg.value_parser(OsStringValueParser::new().try_map(local)),
            _ => arg,
        };
        let value = arg.get_env().and_then(std::env::var_os);
        match value.is_some_and(|value| value.is_empty()) {
            true => arg.env(Resettable::Reset),
            false => arg,
        }
    };
    command.mut_args(with_rules).mut_subcommands(self::with_rules)
}

/// The file or folder that a string refers to, as described in [`Location::parse`]. A relative path stays relative.
pub fn local(text: impl AsRef<OsStr>) -> Result<PathBuf, String> {
    match Location::parse(text.as_ref(), Path::new(""), home().as_deref())? {
        Location::Local(path) => Ok(path),
        Location::Store { .. } | Location::Memory => {
            Err("it must be a file or folder on this machine".into())
        }
    }
}

/// The base that a string refers to, as described in [`Location::parse`]. Relative paths are resolved against `folder`.
///
/// Every spelling of a base gives the same URL, because workers compare bases by URL. Symlinks are the exception: they
/// may point elsewhere on another machine.
pub fn base(text: &str, folder: &Path) -> Result<Location, String> {
    // A worker may outlive the folder that it was started in.
    let folder = std::env::current_dir().unwrap_or_default().join(folder);
    match Location::parse(text.as_ref(), &folder, home().as_deref())? {
        Location::Local(path) => Ok(Location::Local(without_parents(&path))),
        other => Ok(other),
    }
}

fn home() -> Option<PathBuf> {
    std::env::home_dir().filter(|home| home.is_absolute())
}

/// Resolves each `..` as the operating system does: after a symlink, it means the parent of the link's target.
fn without_parents(path: &Path) -> PathBuf {
    let mut whole = PathBuf::new();
    for part in path.components() {
        if part != Component::ParentDir {
            whole.push(part);
            continue;
        }
        if whole.is_symlink() {
            whole = whole.canonicalize().unwrap_or(whole);
        }
        whole.pop();
    }
    whole
}
