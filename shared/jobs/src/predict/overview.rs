//! What the report of a table shows. One pass over the rows chooses a bounded number of images, and only those are read.

mod choice;
mod pictures;

use super::catalog::{CATALOG, Catalog};
use super::cells::Cells;
use super::history::History;
use super::publish::{flattened, slices};
use super::row::Row;
use super::run::LATEST;
use super::{Counts, Place, Run, row_file, stored};
use anyhow::Context;
use choice::Choice;
use imgcalc_data::{Base, nets};
use imgcalc_shared::package::Package;
use imgcalc_shared::task::JobRun;
pub use pictures::Thumbnail;

pub struct Overview {
    pub source: String,
    pub package: Package,
    /// See [`ModelFacts::assumed`](imgcalc_shared::model::ModelFacts::assumed).
    pub assumed: Vec<String>,
    /// Otherwise, it has the rows so far.
    pub is_finished: bool,
    /// Whether `--files`, `--exclude` or `--limit` has chosen the images.
    pub has_selection: bool,
    pub counts: Counts,
    /// The commonest class first.
    pub groups: Vec<Group>,
    /// Drawn at random.
    pub sample: Vec<Example>,
    /// A few of those, as the model gets them.
    pub inputs: Vec<Example>,
    /// Images of samples on which a student has disagreed with the model, with what it has said. Those that it was sure of come first.
    pub disagreements: Vec<(Example, String)>,
    /// The number of all such images, and of those on which it was sure enough to answer.
    pub disagreement_counts: [u64; 2],
    /// The number of files with each error, and the name of one. The commonest comes first.
    pub errors: Vec<(String, u64, String)>,
}

/// The images of one class.
pub struct Group {
    /// `None` for the images in which nothing was found.
    pub class: Option<String>,
    pub images: u64,
    /// By falling score. No image is in both.
    pub highest: Vec<Example>,
    /// By rising score.
    pub lowest: Vec<Example>,
}

#[derive(Clone)]
pub struct Example {
    /// Its row in the table.
    pub cells: Cells,
    /// By which it was chosen: a confidence, or the share of a region.
    pub score: Option<f64>,
    /// Or why the image cannot be shown.
    pub picture: Result<Thumbnail, String>,
    row: Row,
}

impl Overview {
    /// Of the latest run on the table with this base. The pictures take at most `picture_bytes` together.
    pub fn of(place: &Place, base: &Base, picture_bytes: usize) -> anyhow::Result<Overview> {
        let no_rows = || {
            format!(
                "{place} has no rows from this version of imgcalc yet; run its `imgcalc predict` again, which keeps all answers"
            )
        };
        let job: JobRun = stored::load(base, LATEST)?.with_context(no_rows)?;
        // The table may have been moved.
        let run = Run::open(&JobRun {
            base: base.url().into(),
            ..job
        })?;
        let snapshot = run.snapshot_so_far(usize::MAX)?;
        let catalog = stored::load::<Catalog>(base, CATALOG)?.filter(|catalog| catalog.run == run.number());
        let history = History::load(base)?;
        let mut choice = Choice::new(&run, history.as_ref());
        let mut rows: Box<dyn Iterator<Item = anyhow::Result<Row>>> = match &catalog {
            Some(catalog) => Box::new(slices(catalog, 0..u64::MAX).into_iter().flat_map(|(key, _)| flattened(rows_in(base, key)))),
            None => Box::new(run.rows_so_far(snapshot.as_ref().with_context(|| {
                format!("the run on {place} has not finished listing its source; wait, or run its `imgcalc predict` again")
            })?)),
        };
        rows.try_for_each(|row| choice.add(row?))?;
        let mut overview = choice.finish();
        overview.is_finished = catalog.is_some();
        overview.assumed = assumed(base, &overview.package);
        pictures::fill(
            &mut overview,
            &run,
            history.and_then(|history| history.white),
            picture_bytes,
        );
        Ok(overview)
    }
}

fn rows_in(base: &Base, key: &str) -> anyhow::Result<impl Iterator<Item = anyhow::Result<Row>> + use<>> {
    let rows = row_file::read(base, key)?;
    let rows = rows.context("some of the table's answers are damaged, or a run has just replaced them; run its `imgcalc predict` again")?;
    Ok(rows.into_iter().filter(|row| row.kind.is_in_table()).map(Ok))
}

fn assumed(base: &Base, package: &Package) -> Vec<String> {
    let digest = package.model.as_ref().map(|model| model.digest);
    let names = nets::model_names(base).unwrap_or_default();
    let mut known = names
        .iter()
        .filter_map(|name| nets::model_by_name(base, name).ok());
    let facts = known.find(|facts| Some(facts.model.digest) == digest);
    facts.map(|facts| facts.assumed).unwrap_or_default()
}
