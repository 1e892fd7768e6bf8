//! Embeds formats as vectors. One net is trained, without labels, to give an image similar codes in all
//! formats. The vector of a format comes from the net's codes for a few fixed images, the probes.
//!
//! ```text
//!   a step    a batch of images ─┬─ in one format ───▶ net ─▶ codes ─┐  each image's two codes must be more alike than
//!                                └─ in another one ──▶ net ─▶ codes ─┘  its code and that of any other image
//!
//!   finally   the probes in a format ─▶ net ─▶ codes, concatenated into a long vector ─▶ principal directions ─▶ its vector
//! ```
//!
//! The two formats for a step are drawn from all formats used in training. The family is drawn first, so that large
//! blocks with their many keeps are not drawn more often than small ones. The net is fully convolutional, its
//! input is standardised by frequency, and its normalisation layers use the statistics of the batch, during training and
//! afterwards. It can therefore read formats that it never saw in training, each on its own scale.

mod codes;
mod run;
mod vectors;
mod views;

use crate::train::{Observer, Wish};
use crate::{EngineError, device};
use imgcalc_codec::Picture;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{AgreementPoint, FormatVector};
use imgcalc_shared::training::Embedding;
use run::{Run, checkpoint};

/// Trains the net on `pictures` and embeds each format with the probes. Returns one vector per format, in the
/// same order, and the training curve. With `resume`, the training continues from a checkpoint of the same
/// embedding. On a CPU with the same number of threads, the result is then bit-identical to an uninterrupted
/// run.
///
/// The observer sees the rounds of the curve as epochs.
pub fn embed(
    formats: &[Format],
    embedding: &Embedding,
    pictures: &[Picture],
    probes: &[Picture],
    resume: Option<&[u8]>,
    observer: &mut dyn Observer,
) -> Result<(Vec<FormatVector>, Vec<AgreementPoint>), EngineError> {
    check(formats, embedding, pictures, probes)?;
    let _frees = device::FreesMemory;
    device::set_deterministic(true);
    let mut run = Run::new(formats, embedding, pictures)?;
    match resume {
        Some(bytes) => checkpoint::restore(bytes, &mut run)?,
        None => run.network.fill_from_seed(embedding.seed)?,
    }
    while run.position().epoch < run.rounds() {
        run.round(observer)?;
    }
    run.obey(observer)?;
    if run.cannot_tell_images_apart() {
        observer.note("the embedding cannot tell images apart: use more steps or larger batches");
    }
    let position = run.position();
    let mut codes = Vec::with_capacity(formats.len());
    for &format in formats {
        observer.progress(&run.progress());
        if matches!(observer.wish(position), Wish::CheckpointAndStop | Wish::Stop) {
            return Err(EngineError::Stopped);
        }
        codes.push(run.codes(format, probes)?);
    }
    let vectors = vectors::of_codes(&codes, embedding.dimensions.into())?;
    let rows = formats.iter().zip(&vectors);
    let rows = rows.map(|(&format, vector)| FormatVector::new(format, vector));
    Ok((rows.collect(), run.curve))
}

fn check(
    formats: &[Format],
    embedding: &Embedding,
    pictures: &[Picture],
    probes: &[Picture],
) -> Result<(), EngineError> {
    embedding.check().map_err(|error| error.of("embedding"))?;
    let shape = |picture: &Picture| (picture.size, picture.channels);
    let first = pictures.first().map(shape);
    let same = |picture: &Picture| Some(shape(picture)) == first;
    let distinct: std::collections::BTreeSet<&Format> = formats.iter().collect();
    let numbers = formats.len() * probes.len() * usize::from(embedding.code);
    let wrong = if distinct.len() < 2 || distinct.len() < formats.len() {
        format!(
            "{} formats, {} of them distinct: at least two are needed, each only once",
            formats.len(),
            distinct.len()
        )
    } else if pictures.len() < 2 || probes.len() < 2 {
        format!(
            "{} images and {} probes: at least two of each are needed",
            pictures.len(),
            probes.len()
        )
    } else if !pictures.iter().chain(probes).all(same) {
        "the images differ in size or number of channels".into()
    } else if numbers > vectors::NUMBERS_MAX {
        format!(
            "{} formats x {} probes x {} numbers exceed the limit of {}; use fewer probes or a shorter code",
            formats.len(),
            probes.len(),
            embedding.code,
            vectors::NUMBERS_MAX
        )
    } else {
        return Ok(());
    };
    Err(EngineError::BadData(wrong))
}
