//! Runs a trained net on images.

use crate::data::{Feed, Input, Planes};
use crate::net::{Definition, Network, Pass};
use crate::{EngineError, Team, detector, device, weights};
use std::ops::Range;
use tch::{Kind, Tensor};

const BATCH_IMAGES: usize = 512;
/// First batch and stride for a process that works alone.
const ALL: (usize, usize) = (0, 1);

/// Returns the class that the net predicts for each image.
pub fn predict(
    net: impl Into<Definition>,
    weights: &[u8],
    planes: &Planes,
    classes: u16,
) -> Result<Vec<u16>, EngineError> {
    let found = classify(net, weights, planes, classes)?;
    Ok(found.into_iter().map(|(class, _)| class).collect())
}

/// Returns the most probable class of each image, with its probability.
pub fn classify(
    net: impl Into<Definition>,
    weights: &[u8],
    planes: &Planes,
    classes: u16,
) -> Result<Vec<(u16, f32)>, EngineError> {
    let definition = net.into();
    let (device, shape) = (device::device(), planes.shape());
    let mut network = Network::new(&definition, shape, classes, device)?;
    let variables = network.variables();
    let weights::Read {
        values,
        standard,
        representation,
    } = weights::read(weights, definition.net(), shape.channels, classes, variables)?;
    let side = planes.blocks().side();
    if standard.side != side {
        return Err(EngineError::BadWeights(format!(
            "they were trained on blocks of side {}, but the blocks of these images have side {side}",
            standard.side
        )));
    }
    network.fill(&values)?;
    let input = Input::new(&representation, &standard, planes.blocks(), shape, device)?;
    let mut found = Vec::with_capacity(planes.len());
    for_each_batch(&network, &input, planes, ALL, |logits, _| {
        let (probabilities, classes) = logits.f_softmax(1, Kind::Float)?.f_max_dim(1, false)?;
        let classes = Vec::<i64>::try_from(classes)?
            .into_iter()
            .map(|class| class as u16);
        found.extend(classes.zip(Vec::<f32>::try_from(probabilities)?));
        Ok(())
    })?;
    Ok(found)
}

/// Share of images that the net classifies correctly and, if there are more than five classes, the share whose class is
/// among the five most probable. The processes in a team take turns evaluating the batches.
/// A detector's accuracy is its mean average precision.
pub(crate) fn accuracies(
    network: &Network,
    input: &Input,
    feed: &mut Feed,
    window_bytes: u64,
    team: Option<&Team>,
) -> Result<(f64, Option<f64>), EngineError> {
    if let Some(detected) = detector::evaluate(network, input, feed, window_bytes)? {
        return Ok((detected.map.accuracy(), None));
    }
    let labels: Vec<i64> = feed.labels().iter().map(|&label| label.into()).collect();
    let labels = Tensor::f_from_slice(&labels)?.f_to_device(device::device())?;
    let turns = team.map_or(ALL, Team::turns);
    let has_top5 = network.classes.is_some_and(|classes| classes > 5);
    let mut right = Tensor::f_zeros([2], (Kind::Int64, device::device()))?;
    feed.each_window(window_bytes, |planes, places| {
        let labels = labels.f_narrow(0, places.start as i64, places.len() as i64)?;
        for_each_batch(network, input, planes, turns, |logits, batch| {
            let labels = labels.f_narrow(0, batch.start as i64, batch.len() as i64)?;
            let hits = logits.f_argmax(1, false)?.f_eq_tensor(&labels)?;
            let (_, best) = logits.f_topk(logits.size()[1].min(5), 1, true, false)?;
            let near = best.f_eq_tensor(&labels.f_unsqueeze(1)?)?;
            let counts = [hits.f_sum(Kind::Int64)?, near.f_sum(Kind::Int64)?];
            right = right.f_add(&Tensor::f_stack(&counts, 0)?)?;
            Ok(())
        })
    })?;
    if let Some(team) = team {
        team.sum(&right)?;
    }
    let [top1, top5] = [right.f_int64_value(&[0])?, right.f_int64_value(&[1])?];
    let share = |count: i64| count as f64 / feed.len() as f64;
    Ok((share(top1), has_top5.then(|| share(top5))))
}

fn for_each_batch(
    network: &Network,
    input: &Input,
    planes: &Planes,
    (first, every): (usize, usize),
    mut take: impl FnMut(&Tensor, Range<usize>) -> Result<(), EngineError>,
) -> Result<(), EngineError> {
    tch::no_grad(|| {
        let starts = (0..planes.len()).step_by(BATCH_IMAGES);
        for start in starts.skip(first).step_by(every) {
            let batch = start..planes.len().min(start + BATCH_IMAGES);
            let values = planes.range(start, batch.len())?.f_to_kind(Kind::Float)?;
            take(&network.forward(&input.prepare(values)?, Pass::Evaluate)?, batch)?;
        }
        Ok(())
    })
}
