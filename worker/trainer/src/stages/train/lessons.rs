//! What a student is trained on: the first frequencies of images, and a model's probabilities.

use std::sync::Arc;

use imgcalc_codec::batch::Batch;
use imgcalc_codec::place;
use imgcalc_data::Base;
use imgcalc_engine::{Feed, Feeds, Targets, Window};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Failure, Input, Lesson, Lessons};
use imgcalc_shared::training::InputShape;
use imgcalc_worker::stages::probabilities;

use super::images::in_pieces;
use super::stream::{Reader, RowGroups, Shared};

pub(in crate::stages) fn feeds(
    base: &Base,
    lessons: &Lessons,
    format: Format,
    window_bytes: u64,
) -> Result<(Feeds, Arc<Shared>), Failure> {
    let shared = Arc::new(Shared::default());
    let first = lessons.train.first().ok_or_else(|| unusable("there are none"))?;
    let layout = Batch::open(&base.get_verified(&first.pictures)?)
        .map_err(unusable)?
        .layout;
    let plane = layout.plane(format.keep());
    let shape = InputShape {
        channels: layout.channels(),
        height: plane.height as u16,
        width: plane.width as u16,
    };
    let feed = |parts: &[Lesson]| {
        let mut groups = Vec::new();
        let mut images = 0;
        let mut probabilities = Vec::new();
        for lesson in parts {
            groups.push(images..images + lesson.images);
            images += lesson.images;
            probabilities
                .extend(probabilities::open(&base.get_verified(&lesson.answers)?).map_err(unusable)?);
        }
        if probabilities.len() != images as usize * usize::from(lessons.classes) {
            return Err(unusable("they do not have a probability for each class"));
        }
        let reader = reader(
            base.clone(),
            groups
                .iter()
                .map(|group| group.start)
                .zip(parts.to_vec())
                .collect(),
            format,
            shape,
        );
        let labels = vec![0; images as usize];
        let counts = parts.iter().map(|lesson| lesson.images).collect();
        let mut feed = if 2 * u64::from(images) * shape.values() as u64 <= window_bytes {
            Feed::resident(
                shared.counted(base, || in_pieces(&reader, &groups, shape, Input::Format(format)))?,
                labels,
                counts,
            )
        } else {
            Feed::streamed(
                Box::new(RowGroups::new(base.clone(), reader, groups, shared.clone())),
                shape,
                format.into(),
                labels,
                counts,
            )
        };
        let mut targets = Targets::new(&probabilities, lessons.classes, lessons.threshold)?;
        targets.keeps_statistics = lessons.keeps_statistics;
        targets.frozen = lessons.frozen.unwrap_or(0.0);
        targets.temperature = lessons.temperature.unwrap_or(1.0);
        if let Some(factor) = lessons.balance {
            targets.balance(factor)?;
        }
        feed.targets = Some(targets);
        Ok(feed)
    };
    let feeds = Feeds {
        train: feed(&lessons.train)?,
        validation: feed(&lessons.validation)?,
        test: None,
        classes: lessons.classes,
        window_bytes,
    };
    Ok((feeds, shared))
}

/// Reads runs of whole lessons. Each is given with its first image.
fn reader(base: Base, lessons: Vec<(u32, Lesson)>, format: Format, shape: InputShape) -> Reader {
    Arc::new(move |runs| {
        let mut window =
            Window::zeros(runs.iter().map(ExactSizeIterator::len).sum::<usize>() * shape.values())?;
        let mut planes = window.values().chunks_mut(shape.values());
        for (_, lesson) in runs
            .iter()
            .flat_map(|run| lessons.iter().filter(|(first, _)| run.contains(first)))
        {
            let bytes = base.get_verified(&lesson.pictures)?;
            let batch = Batch::open(&bytes).map_err(unusable)?;
            if u32::from(batch.images) != lesson.images || batch.from > 0 || !batch.format.serves(format) {
                return Err(unusable(format!("they do not hold the images in {format}")));
            }
            let layout = batch.layout;
            for (values, out) in batch
                .values()
                .map_err(unusable)?
                .chunks(layout.values(batch.format.keep()))
                .zip(&mut planes)
            {
                place(
                    &values[..layout.values(format.keep())],
                    format.family(),
                    layout.size(),
                    shape.channels,
                    format.keep(),
                    out,
                )
                .map_err(unusable)?;
            }
        }
        Ok(window)
    })
}

fn unusable(why: impl std::fmt::Display) -> Failure {
    Failure::bad_data(format!("the model's recorded answers cannot be used: {why}"))
}
