//! `imgcalc report`: writes the answer of a build, or a look at a table of answers, to one HTML file.

use crate::run::privacy;
use crate::show::output;
use crate::show::report::{write, write_page};
use anyhow::ensure;
use imgcalc_client::target::Target;
use imgcalc_data::{Base, local_files};
use imgcalc_jobs::predict::Place;
use imgcalc_shared::location::Location;
use std::path::PathBuf;
use tokio::task::block_in_place;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The build: its id, a prefix of its id, or its name; or the --out of `imgcalc predict`, finished or not [default: the latest build].
    build: Option<String>,
    /// File to write [default: BUILD.html, or the table's name with .html added, in the current folder].
    #[arg(long, short, value_name = "FILE")]
    out: Option<PathBuf>,
}

pub(crate) async fn run(
    arguments: Args,
    target: impl FnOnce() -> anyhow::Result<Target>,
) -> anyhow::Result<()> {
    let table = block_in_place(|| arguments.build.as_deref().map(table).transpose())?;
    let path = if let Some((place, base)) = table.flatten() {
        base.folder().iter().for_each(|folder| privacy::keep_like(folder));
        let name = place.name();
        let path = arguments.out.unwrap_or_else(|| format!("{name}.html").into());
        let is_table = Place::of(&path.to_string_lossy()).is_ok_and(|out| out.location() == place.location());
        ensure!(
            !is_table,
            "--out is the table itself; give a name that ends in .html"
        );
        let html = block_in_place(|| imgcalc_web::table_report(&name, &place, &base))?;
        write_page(&path, &html)?;
        path
    } else {
        let view = target()?.view(arguments.build.as_deref()).await?;
        let plan = view.plan();
        let path = arguments
            .out
            .unwrap_or_else(|| format!("{}.html", view.id).into());
        write(&view, &plan, &plan.answer(&view.build), &path)?;
        path
    };
    if local_files::is_stdout(&path) {
        return Ok(());
    }
    output::line(imgcalc_program::printable_path(&path))
}

/// `None` if this may name a build.
fn table(text: &str) -> anyhow::Result<Option<(Place, Base)>> {
    // The files beside a table lead to it.
    let beside = [
        text.replacen(".partial.", ".", 1),
        text.replacen(".images.csv", ".json", 1),
    ];
    for place in [text]
        .into_iter()
        .chain(beside.iter().map(String::as_str))
        .flat_map(Place::of)
    {
        if let Some(base) = place.existing()? {
            return Ok(Some((place, base)));
        }
    }
    let is_place = |place: Place| {
        !matches!(place.location(), Location::Local(path) if !path.is_file()) || text.contains('/')
    };
    ensure!(
        !Place::of(text).is_ok_and(is_place),
        "{} has no hidden folder from `imgcalc predict` beside it; a table must be moved together with that",
        Place::shown(text)
    );
    Ok(None)
}
