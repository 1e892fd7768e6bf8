//! Scores ways to store images with a shared net, and learns tables with it.
//!
//! Both are short and depend on nothing but their task, so they write no checkpoints.

use super::train::{blocks, shape};
use super::{Attempt, Observer, definition, stop_if_asked, stored};
use imgcalc_codec::Picture;
use imgcalc_data::{Base, dataset};
use imgcalc_engine::{Planes, TableLearner};
use imgcalc_shared::dataset::{Manifest, Truth, class_sizes};
use imgcalc_shared::detection::{GUESSED_MAP, mean_precision};
use imgcalc_shared::task::{Failure, Input, MARGIN_UNITS, Outcome, ScoreTask, Scores, SharedNet, TableTask};
use imgcalc_worker::stages::ahead::ahead;
use imgcalc_worker::stages::sizes;
use std::ops::Range;

/// The images of a design.
struct Images<'a> {
    base: &'a Base,
    manifest: Manifest,
    labels: Vec<u16>,
    train: Range<u32>,
    validation: Range<u32>,
}

pub(super) fn score(
    base: &Base,
    task: &ScoreTask,
    attempt: Attempt,
    observer: &dyn Observer,
) -> Result<Outcome, Failure> {
    let (images, measure) = (Images::of(base, &task.shared)?, task.shared.measure);
    let net = images.calibrated(&task.shared, task.input, attempt)?;
    let sizes = class_sizes(images.labels(&images.validation));
    let weights = measure.weights(&sizes);
    let (mut right, mut confidence) = (vec![0; sizes.len()], 0.0);
    let mut file_bytes = 0;
    let mut margins = vec![Vec::new(); sizes.len()];
    let instances = dataset::load_instances(base, &images.manifest)?;
    let mut objects = Vec::new();
    let encoded = images.manifest.cut(&images.validation).map(|run| {
        let stored = stored::planes_and_bytes(&images.pictures(&run)?, task.input)?;
        Ok::<_, Failure>((run, stored))
    });
    ahead(encoded, |encoded| {
        for one in encoded {
            stop_if_asked(observer)?;
            let (run, (values, bytes)) = one?;
            let planes = Planes::new(&values, shape(&images.manifest, task.input)?, blocks(task.input))?;
            let labels = images.labels(&run);
            file_bytes += bytes;
            if instances.is_some() {
                objects.extend(net.detect(&planes)?);
                continue;
            }
            for (judged, &label) in net.judge(&planes, labels)?.into_iter().zip(labels) {
                let class = usize::from(label);
                right[class] += u32::from(judged.is_right);
                confidence += judged.chance * weights[class];
                margins[class].push((judged.margin * MARGIN_UNITS).round() as i8);
            }
        }
        Ok::<_, Failure>(())
    })?;
    // A whole row group, if there is one, because that is what a column holds.
    let counted = if task.counts_scored_images {
        &images.validation
    } else {
        &images.train
    };
    let sample =
        || images.pictures(&(counted.start..counted.end.min(counted.start + images.manifest.row_group)));
    let mut scores = Scores {
        accuracy: measure.of(&right, &sizes),
        confidence: (confidence / images.validation.len() as f64).min(1.0),
        guessing: measure.guessing(&sizes),
        bytes: match task.input {
            Input::Format(format) => sizes::in_columns(&sample()?, format)?,
            Input::Encoded(_) if task.counts_scored_images => file_bytes as f64 / counted.len() as f64,
            Input::Encoded(encoding) => sizes::in_files(&sample()?, encoding)?,
            Input::Pixels => sample()?[0].samples.len() as f64,
        },
    };
    if let Some(instances) = instances {
        let truth = &instances[images.validation.start as usize..images.validation.end as usize];
        let map = mean_precision(truth, &objects, task.shared.net.truth() == Truth::Masks);
        scores.accuracy = map.accuracy();
        // The stricter overlap suffers sooner, and so orders candidates whose mAP@50 differs only by luck.
        scores.confidence = 0.75 * map.accuracy() + 0.25 * map.masks_75.unwrap_or(map.boxes_75);
        scores.guessing = GUESSED_MAP;
    }
    Ok(if task.has_margins {
        Outcome::Margins { scores, margins }
    } else {
        Outcome::Score(scores)
    })
}

pub(super) fn learn(
    base: &Base,
    task: &TableTask,
    attempt: Attempt,
    observer: &dyn Observer,
) -> Result<Outcome, Failure> {
    let images = Images::of(base, &task.shared)?;
    let net = images.calibrated(&task.shared, Input::Format(task.format), attempt)?;
    let weights = task
        .shared
        .measure
        .weights(&class_sizes(images.labels(&images.train)));
    let undivided = Input::Format(TableLearner::undivided(task.format));
    let mut learner = TableLearner::new(net, task.format, task.steps)?;
    let shape = shape(&images.manifest, undivided)?;
    let batch = TableTask::BATCH as usize;
    // Training images are stored in random order, so any run of them is a fair batch.
    let runs: Vec<Range<u32>> = images.manifest.cut(&images.train).collect();
    let batches = runs.iter().cycle().flat_map(|run| {
        let pictures = images.pictures(run);
        images
            .labels(run)
            .chunks(batch)
            .enumerate()
            .map(move |(at, labels)| {
                let pictures = pictures.as_ref().map_err(Failure::clone)?;
                let values = stored::planes(&pictures[at * batch..][..labels.len()], undivided)?;
                Ok::<_, Failure>((values, labels))
            })
    });
    ahead(batches.take(task.batches() as usize), |batches| {
        for one in batches {
            stop_if_asked(observer)?;
            let (values, labels) = one?;
            let weights = Vec::from_iter(labels.iter().map(|&label| weights[usize::from(label)] as f32));
            learner.step(&Planes::new(&values, shape, blocks(undivided))?, labels, &weights)?;
        }
        Ok::<_, Failure>(())
    })?;
    Ok(Outcome::Table {
        table: learner.table().with_positions(learner.positions()),
    })
}

impl<'a> Images<'a> {
    fn of(base: &'a Base, shared: &SharedNet) -> Result<Self, Failure> {
        let manifest = dataset::load_manifest(base, &shared.dataset)?;
        let [train, validation, _] = manifest.subset(shared.images);
        if train.is_empty() || validation.is_empty() {
            return Err(Failure::bad_data("a design needs training and validation images"));
        }
        Ok(Images {
            base,
            labels: dataset::load_labels(base, &manifest)?,
            manifest,
            train,
            validation,
        })
    }

    fn labels(&self, run: &Range<u32>) -> &[u16] {
        &self.labels[run.start as usize..run.end as usize]
    }

    fn pictures(&self, run: &Range<u32>) -> Result<Vec<Picture>, Failure> {
        dataset::load_pictures(self.base, &self.manifest, run.clone())
    }

    fn planes(&self, pictures: &[Picture], input: Input) -> Result<Planes, Failure> {
        Ok(Planes::new(
            &stored::planes(pictures, input)?,
            shape(&self.manifest, input)?,
            blocks(input),
        )?)
    }

    /// The shared net, with the statistics of this input.
    fn calibrated(
        &self,
        shared: &SharedNet,
        input: Input,
        attempt: Attempt,
    ) -> Result<imgcalc_engine::SharedNet, Failure> {
        imgcalc_engine::set_threads(shared.threads.into());
        let (definition, weights) = (
            definition::of(self.base, &shared.net)?,
            attempt.weights_of(self.base, shared.weights)?,
        );
        let (shape, classes) = (shape(&self.manifest, input)?, self.manifest.classes.len() as u16);
        let mut net = imgcalc_engine::SharedNet::new(&definition, &weights, shape, classes)?;
        let count = shared.calibration.min(self.train.end);
        if count >= 2 {
            net.calibrate(&self.planes(&self.pictures(&(0..count))?, input)?)?;
        }
        Ok(net)
    }
}
