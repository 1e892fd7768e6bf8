//! Decodes the columns of a conversion, and keeps hashes by which the images of the source can be found in them.

use super::Conversion;
use super::account::{Account, KEEPS_THE_OLD};
use super::pieces::{Sample, hash_labels};
use anyhow::ensure;
use imgcalc_codec::sealed::checksum;
use imgcalc_data::Base;
use imgcalc_data::dataset::{self, Snapshot, columns};
use imgcalc_data::sources::names::identity;
use imgcalc_shared::dataset::{Manifest, Skipped};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Failure;
use imgcalc_store::observer::{Observer, Step};
use rayon::prelude::*;

pub(super) fn fingerprint(values: &[i16]) -> [u8; 8] {
    checksum(&Vec::from_iter(
        values.iter().flat_map(|value| value.to_le_bytes()),
    ))
    .to_le_bytes()
}

/// An image in the dataset, in hashes.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Stored {
    name: u64,
    values: [u8; 8],
    labels: u64,
    split: u8,
}

/// The file of the sample is its [`fingerprint`].
pub(super) fn find(stored: &[Stored], sample: &Sample) -> Result<(), &'static str> {
    let name = checksum(identity(&sample.name).as_bytes());
    let start = stored.partition_point(|one| one.name < name);
    let mut namesakes = stored[start..]
        .iter()
        .take_while(|one| one.name == name)
        .peekable();
    namesakes
        .peek()
        .ok_or("it is not converted yet, or its columns are damaged")?;
    let objects = sample
        .objects
        .iter()
        .flatten()
        .map(|(class, one)| (&**class, one));
    let labels = hash_labels(&sample.class, objects, sample.objects.is_some());
    // Once the other splits are deleted, the last one may pass for training images.
    let is_it = |one: &Stored| {
        one.values[..] == sample.file && one.labels == labels && [0, one.split].contains(&sample.split)
    };
    namesakes.any(is_it).then_some(()).ok_or(KEEPS_THE_OLD)
}

/// Sorted. Damaged columns are added to the account.
pub(super) fn read_dataset(
    conversion: &Conversion,
    account: &mut Account,
    observer: &dyn Observer,
) -> anyhow::Result<Vec<Stored>> {
    let Conversion {
        state,
        request,
        history,
        ..
    } = conversion;
    let mut all = Vec::new();
    let Some(format) = request
        .recipe
        .storage
        .format()
        .filter(|_| !history.parts.is_empty())
    else {
        return Ok(all);
    };
    ensure!(
        Snapshot::open(&state.out, &request.name)?
            .record
            .formats
            .contains(&format),
        "the dataset {} no longer keeps the format {format}",
        request.name
    );
    let mut progress = Step::start(
        observer,
        "decoding columns",
        dataset::count_images(&history.parts),
        0,
    );
    for part in &history.parts {
        progress.check()?;
        for group in read_part(&state.out, part, format)? {
            match group {
                Ok(images) => all.extend(images),
                Err(failure) if dataset::is_damage(&failure) => account.damaged.push(Skipped {
                    name: part.name.clone(),
                    reason: format!(
                        "delete this object if it is there, and run the conversion again: {}",
                        failure.message
                    ),
                }),
                Err(failure) => return Err(failure.into()),
            }
        }
        progress.add(part.splits.total().into());
    }
    all.par_sort_unstable();
    Ok(all)
}

/// The images of each row group.
fn read_part(
    out: &Base,
    part: &Manifest,
    format: Format,
) -> Result<Vec<Result<Vec<Stored>, Failure>>, Failure> {
    let names = dataset::load_image_names(out, part)?.unwrap_or_default();
    let labels = dataset::load_labels(out, part)?;
    let objects = dataset::load_instances(out, part)?;
    let class = |label: u16| &*part.classes[usize::from(label)];
    let stored = |(image, values): (u32, &[i16])| {
        let at = image as usize;
        let own = objects
            .iter()
            .flat_map(|all| &all[at])
            .map(|one| (class(one.class), one));
        Some(Stored {
            name: checksum(identity(names.get(at)?).as_bytes()),
            values: fingerprint(values),
            labels: hash_labels(class(labels[at]), own, objects.is_some()),
            split: u8::from(image >= part.splits.train)
                + u8::from(image >= part.splits.train + part.splits.validation),
        })
    };
    let group = |&group: &u32| {
        let images = part.row_group_images(group);
        let values = columns::load_values(out, part, format, &images)?;
        let each = values.chunks(values.len() / images.len());
        Ok(images.zip(each).filter_map(stored).collect())
    };
    let groups = Vec::from_iter(0..part.images.len() as u32);
    Ok(groups
        .chunks(super::mix::GROUPS_AT_ONCE)
        .flat_map(|some| some.par_iter().map(group).collect::<Vec<_>>())
        .collect())
}
