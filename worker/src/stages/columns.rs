//! Creates the columns for formats in one family.

use super::Observer;
use imgcalc_data::{Base, columns, dataset};
use imgcalc_shared::task::{ColumnsMade, ColumnsTask, Failure, Outcome};

/// Runs a [`ColumnsTask`].
pub fn run(base: &Base, task: &ColumnsTask, observer: &mut dyn Observer) -> Result<Outcome, Failure> {
    let ColumnsTask {
        dataset,
        formats,
        images,
    } = task;
    let manifest = dataset::load_manifest(base, dataset)?;
    let (objects, bytes) = columns::make(base, &manifest, formats, *images, || observer.should_stop())?;
    Ok(Outcome::Columns(ColumnsMade { objects, bytes }))
}
