//! Times each step that a cascade can have, with the code of the predictor. The choice among cascades adds these times up.

use anyhow::Context;
use bytes::Bytes;
use imgcalc_data::dataset::load_originals;
use imgcalc_infer::net::Net;
use imgcalc_infer::planes::Prepared;
use imgcalc_infer::{Image, Input};
use imgcalc_shared::format::Format;
use imgcalc_shared::package::{Package, Students};
use imgcalc_shared::task::{BatchTimes, CascadeStep, ModelTask, StepCost, StepTime};
use std::hint::black_box;
use std::sync::Arc;
use std::time::Duration;

use super::bench::{Bench, each_us};
use super::{Loaded, cascade};
use crate::stages::clocks::cpu_time;
use crate::stages::{Observer, stop_if_asked};

/// A net's time is the median of so many rounds.
const ROUNDS: usize = 7;
/// Decoding is repeated up to so many times, until it has taken this long.
const PASSES_MAX: usize = 3;
const DECODING_TIME: Duration = Duration::from_millis(50);

pub(super) fn price(
    loaded: &Loaded,
    bench: &Bench,
    task: &ModelTask,
    steps: &[CascadeStep],
    format: Option<Format>,
    observer: &dyn Observer,
) -> anyhow::Result<Vec<StepCost>> {
    let model = &*task.model;
    let sources = load_originals(&loaded.base, &loaded.manifest, task.images.clone())?;
    let converted = match format {
        Some(_) => cascade::converted(&loaded.decode(task.images.clone())?, format)?,
        None => Vec::new(),
    };
    let mut nets = open(loaded, bench, task, steps, format)?;
    let whole = Arc::new(nets.last().context("there are no steps")?.package.clone());
    let students = nets
        .iter()
        .map(|net| &net.package)
        .filter(|own| own.model.is_none());
    let first_student = students.min_by_key(|own| own.format.keep());
    let mut costs: Vec<StepCost> = Vec::new();
    let mut inputs: Vec<Vec<Prepared>> = Vec::new();
    for (step, net) in steps.iter().zip(&nets) {
        stop_if_asked(observer)?;
        let decodes_alike = |other: &CascadeStep| match (step, other) {
            (CascadeStep::Last(own, _), CascadeStep::Last(other, _)) => own.scaled_jpeg == other.scaled_jpeg,
            _ => false,
        };
        if let Some(at) = steps[..costs.len()].iter().position(decodes_alike) {
            costs.push(costs[at].clone());
            inputs.push(inputs[at].clone());
            continue;
        }
        let (first_us, prepared) = preparing(&sources, &whole, None, &net.package)?;
        costs.push(StepCost {
            first_us,
            later_us: match first_student {
                Some(_) => preparing(&sources, &whole, first_student, &net.package)?.0,
                None => first_us,
            },
            converted_us: if step.student().is_some() {
                preparing(&converted, &whole, None, &net.package)?.0
            } else {
                let start = cpu_time();
                black_box(cascade::decoded(&converted, format, model)?);
                each_us(cpu_time() - start, converted.len())
            },
            net: BatchTimes::default(),
        });
        inputs.push(prepared);
    }
    let mut rounds = vec![Vec::new(); steps.len()];
    for round in 0..ROUNDS {
        for ((net, inputs), times) in nets.iter_mut().zip(&mut inputs).zip(&mut rounds) {
            stop_if_asked(observer)?;
            // The other steps have pushed its weights out of the caches. A padded batch is too long to notice.
            if !net.batches.is_padded() || round == 0 {
                net.time(inputs, bench.clock)?;
            }
            inputs.rotate_left(1);
            times.push(net.time(inputs, bench.clock)?);
        }
    }
    for (cost, times) in costs.iter_mut().zip(rounds) {
        cost.net = medians(times);
    }
    Ok(costs)
}

/// The same in the terms of stored builds.
pub(super) fn without_batches(steps: &[CascadeStep], costs: Vec<StepCost>) -> Vec<StepTime> {
    let time = |(step, cost): (&CascadeStep, StepCost)| StepTime {
        source_us: step.student().map_or(cost.first_us, |_| cost.later_us),
        converted_us: cost.converted_us,
        net_us: cost.net.image_us(),
    };
    steps.iter().zip(costs).map(time).collect()
}

/// The students come first. Each variant of the model is described as if all of them stood before it.
fn open(
    loaded: &Loaded,
    bench: &Bench,
    task: &ModelTask,
    steps: &[CascadeStep],
    format: Option<Format>,
) -> anyhow::Result<Vec<Net>> {
    let mut nets = Vec::new();
    for file in steps.iter().filter_map(CascadeStep::student) {
        nets.push(
            bench
                .runtime
                .open_student(&loaded.base.get_verified(file)?, &task.model)?,
        );
    }
    let largest = nets
        .iter()
        .map(|net| net.package.format)
        .max_by_key(|own| own.keep());
    let students = largest.map(|largest| Students {
        keeps: vec![largest.keep()],
        threshold: 0.0,
        changes_max: 0.5,
        takes_converted: !task.model.kind.detects(),
        deferred: Vec::new(),
        watched: Vec::new(),
        calibrations: Vec::new(),
        protected: Vec::new(),
        recall: None,
        scaled_jpeg: matches!(steps[0], CascadeStep::ScaledStudent(_)),
    });
    // Without students, the format means nothing.
    let format = format.or(largest).map_or_else(|| "1x1-b8-k1-q1".parse(), Ok)?;
    for step in steps {
        if let CascadeStep::Last(last, _) = step {
            nets.push(cascade::last_net(
                loaded,
                &bench.runtime,
                task,
                last,
                format,
                students.clone(),
            )?);
        }
    }
    Ok(nets)
}

/// The µs that a step takes to get its input from one of these files, perhaps after another step, and all those inputs.
fn preparing(
    files: &[Bytes],
    whole: &Arc<Package>,
    before: Option<&Package>,
    step: &Package,
) -> anyhow::Result<(f64, Vec<Prepared>)> {
    let mut least = Duration::MAX;
    let mut inputs = Vec::new();
    for _ in 0..PASSES_MAX {
        let begin = cpu_time();
        let mut time = Duration::ZERO;
        inputs.clear();
        for file in files {
            let image = Image::new(Input::File(file.clone()), whole);
            before.map(|before| image.prepare(before)).transpose()?;
            let start = cpu_time();
            inputs.push(image.prepare(step)?);
            time += cpu_time() - start;
        }
        least = least.min(time);
        if cpu_time() - begin > DECODING_TIME {
            break;
        }
    }
    Ok((each_us(least, files.len()), inputs))
}

fn medians(mut rounds: Vec<BatchTimes>) -> BatchTimes {
    let mut result = rounds[0].clone();
    for (at, (_, us)) in result.rows.iter_mut().enumerate() {
        rounds.sort_by(|a, b| a.rows[at].1.total_cmp(&b.rows[at].1));
        *us = rounds[rounds.len() / 2].rows[at].1;
    }
    result
}
