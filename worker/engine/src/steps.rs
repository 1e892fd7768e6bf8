//! Times training steps on synthetic images, to choose a batch size.

use crate::data::{Blocks, Feed, Feeds, Planes};
use crate::measure::{Clock, prepare_gpu, times_on};
use crate::train::{Course, Run};
use crate::{Definition, EngineError, device};
use imgcalc_shared::detection::{Edges, Instance, Mask};
use imgcalc_shared::training::{Hyper, InputShape, Precision};
use std::time::Duration;

/// Wall-clock times of complete training steps: conversion to the net's input, forward pass, backward pass and
/// optimiser. With a `clock`, they are read from that.
pub fn step_times(
    net: impl Into<Definition>,
    shape: InputShape,
    classes: u16,
    precision: Precision,
    batch: u32,
    (warmup, repeats): (usize, usize),
    (budget, clock): (Duration, Option<Clock>),
) -> Result<Vec<Duration>, EngineError> {
    let _frees = device::FreesMemory;
    let hyper = Hyper {
        batch_size: batch,
        precision,
        ..Hyper::default()
    };
    let definition: Definition = net.into();
    let thing = Instance {
        class: 0,
        edges: Edges([0.25, 0.25, 0.75, 0.75]),
        crowd: false,
        mask: Some(Mask::FULL),
    };
    let feed = |images: u32| {
        let values = 0..images as usize * shape.values();
        let values: Vec<i16> = values.map(|at| (at * 7919 % 255) as i16 - 127).collect();
        let labels = (0..images).map(|image| (image % u32::from(classes.max(1))) as u16);
        let planes = Planes::new(&values, shape, Blocks::PIXELS)?;
        let mut feed = Feed::resident(planes, labels.collect(), vec![images]);
        if definition.net().detector().is_some() {
            feed.annotate(&vec![vec![thing.clone()]; images as usize]);
        }
        Ok::<_, EngineError>(feed)
    };
    let mut feeds = Feeds {
        train: feed(batch)?,
        validation: feed(1)?,
        test: None,
        classes,
        window_bytes: u64::MAX,
    };
    let mut run = Run::new(&definition, Course::from(&hyper), &mut feeds)?;
    run.network.fill_from_seed(0)?;
    let mut epoch = feeds.train.epoch(0, 1, u64::MAX, 0)?;
    let mut done = 0..;
    let mut step = || {
        let (values, labels) = epoch.batch(0..batch.into())?;
        run.step(&values, &labels, done.next().unwrap_or_default())
    };
    prepare_gpu(&mut step)?;
    times_on(clock, warmup, repeats, Some(budget), step)
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::training::Net;

    #[test]
    fn steps_are_timed_as_often_as_asked_or_as_the_budget_allows() {
        let net = Net::SmallResnet {
            width: 4,
            blocks: vec![1, 1],
        };
        let shape = InputShape {
            channels: 3,
            height: 8,
            width: 8,
        };
        let times = |repeats, budget| {
            step_times(&net, shape, 10, Precision::F32, 4, (1, repeats), (budget, None)).unwrap()
        };
        assert_eq!(times(5, Duration::from_secs(60)).len(), 5);
        assert_eq!(times(5, Duration::ZERO).len(), 1);
    }
}
