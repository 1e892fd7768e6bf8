//! The frozen net of a prediction, and the guesses of a head on its features.

use super::Resources;
use super::opinions::{self, Opinion, Opinions};
use super::predictors::Predictors;
use anyhow::ensure;
use bytes::Bytes;
use imgcalc_data::Base;
use imgcalc_infer::Prediction;
use imgcalc_infer::head::Head;
use imgcalc_jobs::predict::{Features, Loaded, Nets};
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::envelope;
use imgcalc_shared::package::{InputType, Package};
use imgcalc_shared::predict::{FrozenNet, Gate, Spent};
use std::num::NonZeroU16;

const WHAT: &str = "imgcalc-head";
const VERSION: u32 = 1;
/// The prefix of the keys of heads.
const STUDENTS: &str = "students";

pub(super) fn store_head(base: &Base, head: &Head) -> anyhow::Result<ObjectRef> {
    Ok(base.put_content(STUDENTS, envelope::seal_densely(WHAT, VERSION, head))?)
}

pub(super) fn load_head(base: &Base, file: &ObjectRef) -> anyhow::Result<Head> {
    Ok(envelope::open_long(WHAT, VERSION, &base.get_verified(file)?)?)
}

/// `plain` is the package of the user's model, which lends the fields that mean nothing here.
pub(super) fn open(
    base: &Base,
    frozen: FrozenNet,
    plain: &Package,
    resources: Resources,
) -> anyhow::Result<Predictors> {
    let package = Package::of_model(
        &frozen.model(),
        plain.format,
        InputType::Pixels,
        frozen.0,
        plain.task,
    );
    Predictors::open(base, &Nets::Model(package.into()), resources)
}

/// The features of some images, as vectors: the kept ones, and otherwise the frozen net's. `gate` is that of a round in which the head
/// answers or is proved. New features are then kept only if the source is no larger than a pool.
pub(super) fn features(
    net: &Predictors,
    kept: &Features,
    images: &[Loaded],
    white: Option<NonZeroU16>,
    gate: Option<&Gate>,
) -> anyhow::Result<(Opinions, Spent)> {
    let checksums = Vec::from_iter(images.iter().map(Loaded::checksum));
    // A student's row must say how bright its 16-bit image is, which only decoding shows.
    let may_reuse = gate.is_none() || white.is_none();
    let known = |checksum: &Option<u64>| kept.get(checksum.filter(|_| may_reuse)?);
    let known = Vec::from_iter(checksums.iter().map(known));
    let unknown =
        |(image, known): (&Loaded, &Option<Vec<f32>>)| image.file.clone()?.ok().filter(|_| known.is_none());
    let files: Vec<Option<Bytes>> = images.iter().zip(&known).map(unknown).collect();
    let (mut all, mut spent) = opinions::of_net(net, &files, white)?;
    for opinion in all.iter_mut().flatten() {
        if let Prediction::Vector(features) = &mut opinion.prediction {
            Features::round(features);
        }
    }
    let sampling = gate.and_then(|gate| gate.sampling);
    if sampling.is_none_or(|sampling| sampling.files <= FrozenNet::POOL_MAX) {
        // Without the table's white, each 16-bit image has had its own.
        let new = checksums.iter().zip(&all).filter_map(|(checksum, opinion)| {
            let opinion = opinion
                .as_ref()
                .filter(|opinion| white.is_some() || opinion.details.levels.is_none())?;
            Some(((*checksum)?, opinion.prediction.vector()))
        });
        kept.keep(&Vec::from_iter(new))?;
    }
    for (opinion, known) in all.iter_mut().zip(known) {
        if let Some(features) = known {
            spent.images += 1;
            *opinion = Some(Opinion {
                prediction: Prediction::Vector(features),
                details: Default::default(),
            });
        }
    }
    Ok((all, spent))
}

/// Replaces features by the probabilities of a head.
pub(super) fn guess(head: &Head, opinions: &mut Opinions) -> anyhow::Result<()> {
    for opinion in opinions.iter_mut().flatten() {
        let features = opinion.prediction.vector();
        ensure!(head.takes(features.len()), "the head is that of another net");
        opinion.prediction = Prediction::Probabilities(head.probabilities(features));
    }
    Ok(())
}
