//! Runs the candidates of a comparison. Encoding needs only the CPU, so it can go on while a GPU runs the previous part.

use super::{Loaded, cascade, variants};
use crate::stages::ahead::ahead;
use crate::stages::{Observer, stop_if_asked};
use bytes::Bytes;
use imgcalc_codec::Picture;
use imgcalc_data::dataset::load_originals;
use imgcalc_data::files::for_model::{Coder, Original};
use imgcalc_infer::loss;
use imgcalc_infer::model::ModelSession;
use imgcalc_infer::net::Net;
use imgcalc_infer::planes::{self, Prepared};
use imgcalc_infer::prediction::Prediction;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::format::Format;
use imgcalc_shared::model::Model;
use imgcalc_shared::package::Package;
use imgcalc_shared::task::{CascadeStep, Changes, FasterStep, LastStep, ModelStep, ModelTask, Storage};
use rayon::prelude::*;
use std::collections::btree_map::Entry;
use std::sync::Arc;

/// So many images share the set-up of a decoder.
const PER_DECODER: usize = 4;

/// What is compared with the model's answers to the originals.
pub(super) enum Row<'a> {
    Stored(Storage),
    Step(&'a CascadeStep),
}

/// How the net of a row gets its input from originals.
enum Encoder {
    Stored(Arc<Coder>),
    Converted(Format),
    Student(Box<Package>),
    ScaledStudent(Box<Package>),
    ScaledInput,
    Unchanged,
}

#[derive(Default)]
struct Encoded {
    pictures: Vec<Picture>,
    /// For a student, instead of pictures.
    planes: Vec<Prepared>,
    bytes: u64,
    file_bytes: u64,
}

/// Gives `take` the predictions of each row, and its bytes or confidences.
pub(super) fn each(
    loaded: &mut Loaded,
    task: &ModelTask,
    rows: &[Row],
    originals: &[Arc<Original>],
    references: &[Prediction],
    observer: &dyn Observer,
    mut take: impl FnMut(Vec<Prediction>, Changes),
) -> anyhow::Result<()> {
    let model = &*task.model;
    let mut encoders = Vec::new();
    for row in rows {
        stop_if_asked(observer)?;
        let at_once = if matches!(row, Row::Step(step) if step.student().is_some()) {
            originals.len().max(1)
        } else {
            loaded.at_once(originals.len())
        };
        encoders.push((Encoder::of(loaded, model, row)?, at_once));
    }
    let reads_files =
        |(encoder, _): &(Encoder, usize)| matches!(encoder, Encoder::ScaledStudent(_) | Encoder::ScaledInput);
    let files = if encoders.iter().any(reads_files) {
        load_originals(&loaded.base, &loaded.manifest, task.images.clone())?
    } else {
        vec![Bytes::new(); originals.len()]
    };
    let has_scaled_student = rows
        .iter()
        .any(|row| matches!(row, Row::Step(CascadeStep::ScaledStudent(_))));
    let encoded = encoders.iter().flat_map(|(encoder, at_once)| {
        let parts = originals.chunks(*at_once).zip(files.chunks(*at_once));
        parts.map(move |(originals, files)| encoder.encode(model, originals, files))
    });
    ahead(encoded, |encoded| {
        for (row, (_, at_once)) in rows.iter().zip(&encoders) {
            let mut changes = Changes::default();
            let mut predictions: Vec<Prediction> = Vec::new();
            let parts = originals.chunks(*at_once).zip(references.chunks(*at_once));
            for ((originals, references), input) in parts.zip(&mut *encoded) {
                stop_if_asked(observer)?;
                let input = input?;
                changes.bytes += input.bytes;
                changes.file_bytes += input.file_bytes;
                predictions.extend(match row {
                    Row::Stored(_) => loaded.predict(&input.pictures)?,
                    Row::Step(CascadeStep::Last(last, None)) if *last == LastStep::default() => {
                        references.to_vec()
                    }
                    Row::Step(CascadeStep::Last(last, format)) => {
                        let pictures: Vec<&Picture> = if format.is_some() || last.scaled_jpeg {
                            input.pictures.iter().collect()
                        } else {
                            originals.iter().map(|original| &original.input).collect()
                        };
                        variant(loaded, model, last)?.predict(&model.shrinking(last.shrink), &pictures)?
                    }
                    Row::Step(CascadeStep::Student(file) | CascadeStep::ScaledStudent(file)) => {
                        let all = student(loaded, model, file)?.predict_all(&input.planes)?;
                        for own in &all {
                            let shares = loss::probabilities(own, model)?;
                            changes.confidences.push(model.confidence(shares).clamp(0.0, 1.0));
                            changes
                                .second_guesses
                                .extend(model.second_guess(shares).filter(|_| has_scaled_student));
                        }
                        all.into_iter()
                            .map(|own| loss::as_model(own, model, None))
                            .collect()
                    }
                });
            }
            if row.has_scores()
                && matches!(
                    task.step,
                    ModelStep::Faster(FasterStep::Compare { scores: true, .. })
                )
            {
                let probabilities = predictions.iter().filter_map(Prediction::probabilities);
                changes.scores = probabilities.map(|all| model.top_scores(all)).collect();
            }
            take(predictions, changes);
        }
        Ok(())
    })
}

impl Row<'_> {
    /// See [`Changes::scores`].
    fn has_scores(&self) -> bool {
        matches!(self, Row::Step(CascadeStep::ScaledStudent(_)))
            || matches!(self, Row::Step(CascadeStep::Last(last, None)) if *last == LastStep::default())
    }
}

impl Encoder {
    fn of(loaded: &mut Loaded, model: &Model, row: &Row) -> anyhow::Result<Encoder> {
        Ok(match row {
            Row::Stored(storage) => Encoder::Stored(loaded.coder(*storage)?),
            Row::Step(CascadeStep::Last(last, None)) if last.scaled_jpeg => Encoder::ScaledInput,
            Row::Step(CascadeStep::ScaledStudent(file)) => {
                Encoder::ScaledStudent(Box::new(student(loaded, model, file)?.package.clone()))
            }
            Row::Step(CascadeStep::Last(_, format)) => format.map_or(Encoder::Unchanged, Encoder::Converted),
            Row::Step(CascadeStep::Student(file)) => {
                Encoder::Student(Box::new(student(loaded, model, file)?.package.clone()))
            }
        })
    }

    /// On all threads.
    fn encode(&self, model: &Model, originals: &[Arc<Original>], files: &[Bytes]) -> anyhow::Result<Encoded> {
        let together = if matches!(self, Encoder::Stored(_)) {
            1
        } else {
            PER_DECODER
        };
        let pieces = originals
            .par_chunks(together)
            .zip(files.par_chunks(together))
            .map(|(originals, files)| self.encode_piece(model, originals, files));
        let mut all = Encoded::default();
        for piece in pieces.collect::<anyhow::Result<Vec<Encoded>>>()? {
            all.pictures.extend(piece.pictures);
            all.planes.extend(piece.planes);
            all.bytes += piece.bytes;
            all.file_bytes += piece.file_bytes;
        }
        Ok(all)
    }

    fn encode_piece(
        &self,
        model: &Model,
        originals: &[Arc<Original>],
        files: &[Bytes],
    ) -> anyhow::Result<Encoded> {
        let mut piece = Encoded::default();
        match self {
            Encoder::Stored(coder) => {
                for original in originals {
                    let file = coder.write_for(original, model)?;
                    let alone = if let Coder::Format(codebook) = &**coder {
                        codebook.expand(file.clone())?.len()
                    } else {
                        file.len()
                    };
                    piece.bytes += file.len() as u64;
                    piece.file_bytes += alone as u64;
                    piece.pictures.push(coder.read(&file, model)?);
                }
            }
            Encoder::Converted(format) => {
                let files = cascade::converted(originals, Some(*format))?;
                piece.bytes = files.iter().map(|file| file.len() as u64).sum();
                piece.file_bytes = piece.bytes;
                piece.pictures = cascade::decoded(&files, Some(*format), model)?;
            }
            Encoder::Student(package) => {
                for original in originals {
                    piece
                        .planes
                        .push(planes::of_stored(original.in_format(), package)?);
                }
            }
            Encoder::ScaledStudent(package) => {
                for (original, file) in originals.iter().zip(files) {
                    piece
                        .planes
                        .push(match cascade::scaled_values(file, model, package.format) {
                            Some(values) => planes::of_values(&values, package)?,
                            None => planes::of_stored(original.in_format(), package)?,
                        });
                }
            }
            Encoder::ScaledInput => {
                for (original, file) in originals.iter().zip(files) {
                    piece
                        .pictures
                        .push(cascade::scaled_input(file, model).unwrap_or_else(|| original.input.clone()));
                }
            }
            Encoder::Unchanged => {}
        }
        Ok(piece)
    }
}

fn student<'a>(loaded: &'a mut Loaded, model: &Model, file: &ObjectRef) -> anyhow::Result<&'a mut Net> {
    Ok(match loaded.students.entry(file.digest) {
        Entry::Occupied(known) => known.into_mut(),
        Entry::Vacant(place) => place.insert(
            loaded
                .runtime
                .open_student(&loaded.base.get_verified(file)?, model)?,
        ),
    })
}

fn variant<'a>(
    loaded: &'a mut Loaded,
    model: &Model,
    last: &LastStep,
) -> anyhow::Result<&'a mut ModelSession> {
    let Some(own) = last.file() else {
        return Ok(&mut loaded.session);
    };
    Ok(match loaded.variants.entry(own.digest) {
        Entry::Occupied(known) => known.into_mut(),
        Entry::Vacant(place) => {
            let file = variants::file(&loaded.base, model, last)?;
            place.insert(loaded.runtime.open_model_for(&file, model)?)
        }
    })
}
