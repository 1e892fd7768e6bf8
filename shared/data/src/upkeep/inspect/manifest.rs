//! Facts about a dataset manifest.

use super::report::{Parts, Report};
use crate::upkeep::check;
use crate::{Base, Observer};
use anyhow::bail;
use imgcalc_shared::dataset::{Manifest, ObjectRef};
use imgcalc_shared::envelope::BadEnvelope;

pub(super) fn report(name: &str, bytes: &[u8]) -> Result<Report, BadEnvelope> {
    let manifest = Manifest::from_bytes(bytes)?;
    let length = |object: &ObjectRef| object.bytes;
    let notes: Vec<String> = manifest.notes.iter().map(|note| note.to_string()).collect();
    let mut report = Report::new(name, "dataset manifest", bytes.len());
    report
        .fact("name", &manifest.name)
        .fact("digest", manifest.digest)
        .fact("train", manifest.splits.train)
        .fact("validation", manifest.splits.validation)
        .fact("test", manifest.splits.test)
        .fact(
            "size",
            format!("{}x{}", manifest.size.height, manifest.size.width),
        )
        .fact("fit", manifest.fit)
        .fact("channels", manifest.channels)
        .fact("class count", manifest.classes.len())
        .fact("classes", &manifest.classes)
        .fact("row group", manifest.row_group)
        .fact("pixel objects", manifest.images.len())
        .fact("pixel bytes", manifest.images.iter().map(length).sum::<u64>())
        .fact(
            "kept file bytes",
            manifest
                .jpeg_files
                .iter()
                .chain(&manifest.originals)
                .map(length)
                .sum::<u64>(),
        )
        .fact("skipped", manifest.skipped_count)
        .fact("notes", notes)
        .fact("intact", true);
    if let Some(annotations) = &manifest.annotations {
        report
            .fact("boxes", annotations.instances)
            .fact("masks", annotations.masks);
    }
    let skipped = manifest
        .skipped
        .iter()
        .map(|skipped| vec![skipped.name.clone().into(), skipped.reason.clone().into()]);
    let rows: Vec<_> = skipped.collect();
    report.parts = (!rows.is_empty()).then_some(Parts {
        name: "skipped images",
        head: &["skipped image", "reason"],
        rows,
    });
    Ok(report)
}

/// Reads and checks every object that a manifest refers to. Does nothing for other objects.
pub(super) fn check_objects(
    base: &Base,
    object: &[u8],
    report: &mut Report,
    observer: &dyn Observer,
) -> anyhow::Result<()> {
    let Ok(manifest) = Manifest::from_bytes(object) else {
        return Ok(());
    };
    let has_pixels = crate::dataset::Snapshot::of(base, &manifest)?.needs_pixels(&manifest.digest);
    let found = check::objects(base, &manifest, &check::named(&manifest, has_pixels), observer)?;
    if let Some(why) = found.damaged.first().or(found.newer.first()) {
        bail!("{why}");
    }
    report.fact("objects checked", found.objects);
    Ok(())
}
