//! `imgcalc migrate`: converts what release 87673cb stored. It reads the original and writes a copy elsewhere.
//!
//! ```text
//! old base ───────────▶ new base       pixels are packed again, so datasets get new digests; columns are made again
//!                          │
//! old ledger ─▶ JSON ─▶ commands ─▶ new ledger      new digests give new ids to builds and tasks, and new keys to weights
//! ```
//!
//! Every object is written atomically and under a key that its source determines, and the ledger appears last. A run
//! that was interrupted can therefore simply be repeated.

mod base;
mod ledger;
mod objects;
mod replay;
mod translate;

use crate::show::output::{self, Exit, Output};
use anyhow::ensure;
use base::Bases;
use imgcalc_client::data_dir::DataDir;
use imgcalc_client::old_ledger::OldLedger;
use imgcalc_shared::location::Location;
use imgcalc_shared::task::{Failure, FailureClass};
use serde::Serialize;
use std::fmt::Display;
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// A base of that release, and the base to write. Repeat the option for every base that the builds use.
    #[arg(long, required = true, num_args = 2, value_names = ["OLD", "NEW"])]
    base: Vec<String>,
    /// A data directory of that release, and the data directory to write [default: migrate only the bases].
    #[arg(long, num_args = 2, value_names = ["OLD", "NEW"], action = clap::ArgAction::Set)]
    dir: Vec<PathBuf>,
    #[command(flatten)]
    output: Output,
}

/// What became of everything in the original.
#[derive(Debug, Default, Serialize)]
struct Summary {
    carried: Vec<Item>,
    /// What this release has no use for, or does again.
    left_out: Vec<Item>,
    /// What should have been carried over, but is damaged or missing in the original.
    failed: Vec<Item>,
}

#[derive(Debug, Serialize)]
struct Item {
    kind: &'static str,
    name: String,
    /// What it is now, or why it was not carried over.
    detail: String,
}

impl Item {
    fn new(kind: &'static str, name: impl Display, detail: impl Display) -> Item {
        Item {
            kind,
            name: name.to_string(),
            detail: detail.to_string(),
        }
    }
}

impl Summary {
    /// Records damage in the original, which must not keep the rest from being migrated. Any other failure, such as a
    /// full disk, ends the run.
    fn unless_damaged<T>(
        &mut self,
        kind: &'static str,
        name: &str,
        done: Result<T, Failure>,
    ) -> Result<Option<T>, Failure> {
        match done {
            Err(failure) if failure.class == FailureClass::BadData => {
                self.failed.push(Item::new(kind, name, failure.message));
                Ok(None)
            }
            done => done.map(Some),
        }
    }

    fn text(&self) -> String {
        let section = |(heading, items): (&str, &Vec<Item>)| {
            if items.is_empty() {
                return String::new();
            }
            let row = |item: &Item| [item.kind.into(), item.name.clone(), item.detail.clone()];
            output::table(heading, items.iter().map(row)).to_string()
        };
        let sections = [
            ("carried over | name | now", &self.carried),
            ("left out | name | why", &self.left_out),
            ("failed | name | why", &self.failed),
        ];
        output::sections(sections.map(section))
    }
}

pub(crate) fn run(arguments: &Args) -> anyhow::Result<()> {
    check_apart(arguments)?;
    // Both directories are checked first, because the bases may take long.
    let ledgers = match arguments.dir.as_slice() {
        [old, new] => {
            let old = OldLedger::read(&DataDir::of(Some(old))?)?;
            Some((ledger::NewLedger::open(DataDir::of(Some(new))?, &old)?, old))
        }
        _ => None,
    };
    let mut summary = Summary::default();
    let mut all = Vec::new();
    for [old, new] in arguments.base.as_chunks().0 {
        all.push(Bases::open(old, new)?);
    }
    for bases in &mut all {
        bases.migrate(&mut summary)?;
    }
    match ledgers {
        Some((new, old)) => new.write(&old, &all, &mut summary)?,
        None => {
            let why = "they belong to a data directory; name it with --dir OLD NEW";
            summary
                .left_out
                .push(Item::new("builds and trained weights", "all", why));
        }
    }
    arguments.output.print(&summary, Summary::text)?;
    ensure!(summary.failed.is_empty(), Exit(1));
    Ok(())
}

/// Refuses to write into any part of the original.
fn check_apart(arguments: &Args) -> anyhow::Result<()> {
    let place = |text: &String| match imgcalc_program::arguments::base(text, Path::new("")) {
        Ok(Location::Local(path)) => Ok(resolved(&path)),
        Ok(store) => Ok(PathBuf::from(store.to_string())),
        Err(why) => Err(anyhow::anyhow!("--base {text:?}: {why}")),
    };
    let bases = arguments.base.iter().map(place);
    let dirs = arguments.dir.iter();
    let dirs = dirs.map(|dir| Ok(resolved(&std::path::absolute(dir)?)));
    let places: Vec<PathBuf> = bases.chain(dirs).collect::<anyhow::Result<_>>()?;
    let pairs = places.as_chunks().0;
    for [old, _] in pairs {
        for [_, new] in pairs {
            ensure!(
                !new.starts_with(old),
                "writing to {} would change the original {}; choose a place outside it",
                new.display(),
                old.display()
            );
        }
    }
    Ok(())
}

/// An absolute path without symlinks, even if its end does not exist yet.
fn resolved(path: &Path) -> PathBuf {
    let through = |ancestor: &Path| {
        Some(
            ancestor
                .canonicalize()
                .ok()?
                .join(path.strip_prefix(ancestor).ok()?),
        )
    };
    path.ancestors().find_map(through).unwrap_or_else(|| path.into())
}
