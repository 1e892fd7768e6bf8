//! Makes the columns that are requested with an import.

use crate::observer::{Observer, Step};
use crate::sizes::{self, ColumnsSizes};
use crate::{Base, columns};
use anyhow::Context;
use imgcalc_codec::Layout;
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::task::Failure;
use std::collections::BTreeSet;

/// Refuses formats that do not fit images of this shape, before anything is decoded.
pub(super) fn check(wanted: &[Format], size: Size, channels: u16) -> anyhow::Result<()> {
    for &format in wanted {
        let fits = || Layout::new(format.family(), size, channels)?.format(format.keep(), format.quant());
        fits().with_context(|| format!("columns {format} cannot be made"))?;
    }
    Ok(())
}

/// Makes the columns for the whole dataset and returns their sizes.
pub(super) fn make(
    base: &Base,
    manifest: &Manifest,
    wanted: &[Format],
    observer: &dyn Observer,
) -> Result<Vec<ColumnsSizes>, Failure> {
    let wanted = BTreeSet::from_iter(wanted.iter().copied());
    let wanted = Vec::from_iter(wanted);
    if wanted.is_empty() {
        return Ok(Vec::new());
    }
    let objects = columns::objects_of(manifest, manifest.splits.into());
    // Each image counts once per format.
    let all = wanted.len() as u64 * u64::from(manifest.splits.total());
    let mut step = Step::start(observer, "making columns of images", all, 0);
    let stop = || observer.should_stop();
    columns::make_all(base, manifest, &wanted, &objects, &stop, |made| {
        step.add(made.images.into());
    })?;
    let (stored, _) = columns::stored(base, manifest)?;
    let ours = stored.iter().filter(|stored| wanted.contains(&stored.format));
    ours.map(|stored| sizes::of(base, manifest, stored)).collect()
}
