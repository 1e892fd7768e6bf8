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
        row_groups,
    } = task;
    let manifest = dataset::load_manifest(base, dataset)?;
    let [first, end] = row_groups.unwrap_or([0, u32::MAX]);
    let mut objects = columns::objects_of(&manifest, *images);
    objects.retain(|images| (first..end).contains(&(images.start / manifest.row_group)));
    let mut all = ColumnsMade { objects: 0, bytes: 0 };
    columns::make_all(
        base,
        &manifest,
        formats,
        &objects,
        &|| observer.should_stop(),
        |made| {
            all.objects += 1;
            all.bytes += made.bytes;
        },
    )?;
    Ok(Outcome::Columns(all))
}
