//! Makes the parts of a dataset, each from one range of hashes in all pieces, and then the dataset.

use super::Conversion;
use super::pieces::{RANGES, Sample};
use super::state::{Piece, Round, Tally};
use anyhow::{Context, bail, ensure};
use imgcalc_codec::codebook::Codebook;
use imgcalc_codec::column::{self, Coder, Header};
use imgcalc_codec::sealed::Fields;
use imgcalc_data::dataset::commit::{Change, Wrote, until_committed};
use imgcalc_data::dataset::objects::store_instances;
use imgcalc_data::dataset::{self, CONTENT, Snapshot, pixels};
use imgcalc_data::sources::blob::Blob;
use imgcalc_data::sources::containers::Spool;
use imgcalc_data::sources::names::{in_order, is_number};
use imgcalc_shared::dataset::{
    CLASSES_MAX, Manifest, ObjectRef, ROW_GROUP_IMAGES, Skipped, Splits, seal_image_names,
};
use imgcalc_shared::detection::Instance;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::ConvertStep;
use rayon::prelude::*;
use std::collections::{BTreeSet, HashMap};

/// A part has up to this many images, or more if a request for a piece would otherwise bring fewer than [`PER_REQUEST`].
const PART_IMAGES: usize = 32_768;
const PER_REQUEST: usize = 32;
/// Maximum number of row groups whose values are in memory.
pub(super) const GROUPS_AT_ONCE: usize = 8;

/// A part, unless it has no images, and what it has added.
type Mixed = (Option<Manifest>, Tally);

pub(super) struct Mixer<'a> {
    conversion: &'a Conversion,
    codebook: &'a Codebook,
    pub(super) parts: usize,
    /// Of all units.
    read: &'a Tally,
    pieces: &'a [Piece],
    has_objects: bool,
    classes: Vec<String>,
}

/// A sample whose small file is in a temporary file.
pub(super) struct Image {
    sample: Sample,
    hash: u64,
    digest: Digest,
    file: Blob,
}

impl Image {
    pub(super) fn new(mut sample: Sample, spool: &Spool) -> anyhow::Result<Image> {
        let file = std::mem::take(&mut sample.file);
        Ok(Image {
            hash: sample.hash(),
            digest: Digest::of(&file),
            file: spool.keep(&mut &*file, file.len() as u64)?,
            sample,
        })
    }
}

/// No pixels are stored. The names and values of a row group give it its identity.
pub(super) fn identity(images: &[Image]) -> Digest {
    Digest::of_value(&Vec::from_iter(
        images.iter().map(|image| (image.hash, image.digest)),
    ))
}

/// Returns the length of its columns.
pub(super) fn write_group(
    conversion: &Conversion,
    codebook: &Codebook,
    manifest: &Manifest,
    group: u32,
    images: &[Image],
) -> anyhow::Result<u64> {
    let format = codebook.format();
    let range = manifest.row_group_images(group);
    let values = |image: &Image| Ok(codebook.read(&image.file.part(0..image.file.bytes)?)?);
    let values: anyhow::Result<Vec<_>> = images.iter().map(values).collect();
    let values = values?;
    let header = Header::of(manifest, format, &range);
    let mut object = column::write(&header, &values)?;
    if conversion.request.recipe.is_smallest {
        // Contexts do not suit images with few blocks.
        object = std::cmp::min_by_key(
            object,
            column::write_with(Coder::Contexts, &header, &values)?,
            Vec::len,
        );
    }
    Ok(conversion
        .state
        .out
        .put(&column::key_of(manifest, format, &range), object)?
        .bytes)
}

pub(super) fn no_such_class(class: &str) -> String {
    format!("the dataset has no class {class:?}; to add one, convert to another --name")
}

impl<'a> Mixer<'a> {
    pub(super) fn new(conversion: &'a Conversion) -> anyhow::Result<Mixer<'a>> {
        let (all, pieces) = conversion.units()?;
        let first = conversion.history.parts.first();
        let of_build = &conversion.request.recipe.like.classes;
        // YOLO's classes keep their numbers, even those that no box has.
        let numbered = conversion
            .input
            .inventory
            .source
            .as_ref()
            .filter(|source| all.has_objects && source.are_numbered);
        let classes = match (first, numbered) {
            (Some(first), _) => first.classes.clone(),
            (None, Some(source)) if !all.classes.iter().all(|class| of_build.contains(class)) => {
                classes(&source.classes, &all.classes)
            }
            (None, _) => classes(of_build, &all.classes),
        };
        ensure!(
            classes.len() <= CLASSES_MAX,
            "the source has {} classes, but at most {CLASSES_MAX} are allowed",
            classes.len()
        );
        Ok(Mixer {
            conversion,
            codebook: conversion
                .converter
                .codebook()
                .context("only columns are mixed")?,
            parts: (all.tally.images as usize)
                .div_ceil(PART_IMAGES.max(PER_REQUEST * pieces.len()))
                .min(RANGES),
            read: &all.tally,
            pieces,
            has_objects: first.map_or(all.has_objects, |first| first.annotations.is_some()),
            classes,
        })
    }

    pub(super) fn mix(&self, part: usize) -> anyhow::Result<()> {
        let state = &self.conversion.state;
        let mut tally = Tally::default();
        let images = self.gather(part, &mut tally)?;
        let manifest = (!images.is_empty())
            .then(|| self.manifest(&images, tally.source_bytes))
            .transpose()?;
        if let Some(manifest) = &manifest {
            for groups in
                Vec::from_iter((0..).zip(images.chunks(manifest.row_group as usize))).chunks(GROUPS_AT_ONCE)
            {
                tally.bytes += groups
                    .par_iter()
                    .map(|&(group, images)| {
                        write_group(self.conversion, self.codebook, manifest, group, images)
                    })
                    .sum::<anyhow::Result<u64>>()?;
            }
        }
        state.note(ConvertStep::Mix, part, &(manifest, tally))
    }

    fn labels(&self) -> HashMap<&str, u16> {
        self.classes.iter().map(String::as_str).zip(0..).collect()
    }

    /// The images of a part, in their order.
    fn gather(&self, part: usize, tally: &mut Tally) -> anyhow::Result<Vec<Image>> {
        let out = &self.conversion.state.out;
        let labels = self.labels();
        let [from, to] = [part, part + 1].map(|part| part * RANGES / self.parts);
        let threads = &self.conversion.threads;
        let spool = Spool::new(None, false);
        let mut images = Vec::new();
        for units in self.pieces.chunks(threads.current_num_threads()) {
            let read = |(key, starts): &Piece| out.get_range(key, starts[from]..starts[to]);
            for bytes in threads.install(|| units.par_iter().map(read).collect::<Result<Vec<_>, _>>())? {
                let mut fields = Fields(&bytes);
                while !fields.0.is_empty() {
                    let advice = || {
                        format!(
                            "a piece is damaged; delete {} in {}, and run the same command again",
                            self.conversion.state.working(""),
                            out.url()
                        )
                    };
                    let sample = Sample::take(&mut fields).with_context(advice)?;
                    if let Some(class) = sample
                        .classes()
                        .find(|class| !labels.contains_key(class.as_str()))
                    {
                        tally.skipped.push(Skipped {
                            name: sample.name.clone(),
                            reason: no_such_class(class),
                        });
                        continue;
                    }
                    tally.count(sample.source_bytes, 0);
                    images.push(Image::new(sample, &spool)?);
                }
            }
        }
        images.sort_by_key(|image| (image.sample.split, image.hash));
        Ok(images)
    }

    fn manifest(&self, images: &[Image], source_bytes: u64) -> anyhow::Result<Manifest> {
        let Conversion { state, request, .. } = self.conversion;
        let like = &request.recipe.like;
        let row_group = pixels::images_max(like.size, like.channels).min(ROW_GROUP_IMAGES as usize);
        let labels = self.labels();
        let objects = |image: &Image| {
            let numbered = |(class, one): &(String, Instance)| Instance {
                class: labels[class.as_str()],
                ..one.clone()
            };
            image.sample.objects.iter().flatten().map(numbered).collect()
        };
        let annotations = self
            .has_objects
            .then(|| store_instances(&state.out, &Vec::from_iter(images.iter().map(objects))));
        let absent = |images: &[Image]| {
            let digest = identity(images);
            ObjectRef {
                key: format!("{CONTENT}/{digest}"),
                bytes: 0,
                digest,
            }
        };
        let [train, validation, test] =
            [0, 1, 2].map(|split| images.iter().filter(|image| image.sample.split == split).count() as u32);
        let manifest = Manifest {
            name: request.name.clone(),
            classes: self.classes.clone(),
            splits: Splits {
                train,
                validation,
                test,
            },
            row_group: row_group as u32,
            images: images.chunks(row_group).map(absent).collect(),
            labels: state.out.put_content(
                CONTENT,
                Vec::from_iter(
                    images
                        .iter()
                        .flat_map(|image| labels[&*image.sample.class].to_le_bytes()),
                ),
            )?,
            names: Some(state.out.put_content(
                CONTENT,
                seal_image_names(&Vec::from_iter(images.iter().map(|image| &*image.sample.name))),
            )?),
            annotations: annotations.transpose()?,
            source_bytes,
            ..like.clone()
        };
        Ok(Manifest {
            digest: manifest.computed_digest(),
            ..manifest
        })
    }

    /// Makes all parts visible at once.
    pub(super) fn publish(self, round: &mut Round) -> anyhow::Result<Tally> {
        let Conversion { state, request, .. } = self.conversion;
        let out = &state.out;
        let mut tally = Tally {
            skipped: self.read.skipped.clone(),
            ..Tally::default()
        };
        let mut parts = Vec::new();
        for part in 0..self.parts {
            let (manifest, own): Mixed = state.note_of(ConvertStep::Mix, part)?;
            parts.extend(manifest);
            tally.add(own);
        }
        let first = match self.conversion.history.parts.first().or(parts.first()) {
            Some(first) => first.digest,
            None => {
                state.abandon()?;
                bail!(
                    "there is no usable image{}",
                    tally
                        .skipped
                        .first()
                        .map_or(String::new(), |one| format!("; {}: {}", one.name, one.reason))
                );
            }
        };
        round.dataset = Some(first);
        round.parts = parts.iter().map(|part| part.digest).collect();
        let formats = [self.codebook.format()];
        let published = until_committed(|| {
            let dataset = Snapshot::at(out, &request.name, first)?;
            let mut record = dataset.record.clone();
            record.formats.extend(formats);
            for part in &parts {
                record.add(part.digest);
            }
            dataset.publish(
                out,
                Change {
                    record,
                    parts: &parts,
                    formats: &formats,
                    wrote: Wrote::Copy,
                },
                None,
            )
        });
        if published.as_ref().is_err_and(dataset::is_damage) {
            // `gc` may have taken columns. The next run mixes them again.
            state.delete(&state.working(&ConvertStep::Mix.to_string()))?;
        }
        published?;
        Ok(tally)
    }
}

/// The classes of the build keep their numbers, unless the source shares none with it, or all are numbers themselves.
fn classes(of_build: &[String], found: &BTreeSet<String>) -> Vec<String> {
    let known = if of_build.iter().any(|class| found.contains(class)) {
        of_build
    } else {
        &[]
    };
    let mut all = in_order(known.iter().chain(found).map(String::as_str).collect());
    if all.len() == known.len() || !all.iter().all(|class| is_number(class)) {
        let places = HashMap::<&str, usize>::from_iter(known.iter().map(String::as_str).zip(0..));
        all.sort_by_key(|class| places.get(class).copied().unwrap_or(usize::MAX));
    }
    all.into_iter().map(String::from).collect()
}
