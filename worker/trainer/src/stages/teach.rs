//! The teacher of a tournament: the features of frozen nets, and the answers of a head that is fitted to them.

mod head;

use super::stored::levels;
use super::train::first_weights;
use super::{Attempt, Observer, definition, stop_if_asked};
use head::Examples;
use imgcalc_codec::Picture;
use imgcalc_data::{Base, dataset};
use imgcalc_engine::{Blocks, FrozenNet, Planes, Rows};
use imgcalc_shared::dataset::{Manifest, Subset, class_sizes};
use imgcalc_shared::task::{Failure, Features, Outcome, TaskId, Taught, TeachStep, TeachTask, Viewer};
use imgcalc_shared::training::{InputShape, Measure};
use ndarray::{Array2, Axis, s};
use rayon::prelude::*;

/// The images that are scaled and run before the observer is asked whether to stop.
const AT_ONCE: usize = 128;
/// The most features in memory, and the most unlabelled images, that the head learns from. The others are only labelled.
const LEARNED_FEATURES_MAX: usize = 1 << 26;
const LEARNED_IMAGES_MAX: usize = 20_000;

pub(super) fn run(
    base: &Base,
    task: &TeachTask,
    id: TaskId,
    attempt: Attempt,
    observer: &dyn Observer,
) -> Result<Outcome, Failure> {
    imgcalc_engine::set_threads(task.threads.into());
    let manifest = dataset::load_manifest(base, &task.dataset)?;
    match &task.step {
        TeachStep::See {
            viewer,
            images,
            skipped,
        } => {
            let features = see(base, &manifest, viewer, (*images, *skipped), attempt, observer)?;
            let file = attempt.put(base, id, "features", features.into_bytes()?)?;
            Ok(Outcome::Exported { file })
        }
        TeachStep::Label {
            features,
            images,
            unlabelled,
            measure,
        } => {
            let mut features = FeatureReader::new(base, features);
            let counts = (*images, *unlabelled as usize);
            let (answers, accuracies) = label(base, &manifest, &mut features, counts, *measure, observer)?;
            Ok(Outcome::Taught(Taught {
                answers: attempt.put(base, id, "answers", answers.into_bytes()?)?,
                accuracy: accuracies[0].unwrap_or(0.0),
                test_accuracy: accuracies[1],
            }))
        }
    }
}

fn see(
    base: &Base,
    manifest: &Manifest,
    viewer: &Viewer,
    (images, skipped): (Subset, u32),
    attempt: Attempt,
    observer: &dyn Observer,
) -> Result<Rows, Failure> {
    let shape = InputShape {
        channels: manifest.channels,
        height: viewer.size.height as u16,
        width: viewer.size.width as u16,
    };
    let definition = definition::of(base, &viewer.net)?;
    let weights = first_weights(base, &viewer.start, attempt)?;
    let net = FrozenNet::new(
        &definition,
        weights.bytes(),
        &viewer.normalisation,
        shape,
        Blocks::PIXELS,
    )?;
    let net = net.ok_or_else(|| {
        Failure::bad_data("the net has no features, because its head is not one linear layer")
    })?;
    let mut features = Rows {
        width: net.width(),
        values: Vec::new(),
    };
    let mut runs = manifest.subset(images);
    runs[0].start += skipped;
    for run in runs.iter().flat_map(|run| manifest.cut(run)) {
        for pictures in dataset::load_pictures(base, manifest, run)?.chunks(AT_ONCE) {
            stop_if_asked(observer)?;
            let scaled =
                |picture: &Picture| picture.clone().scaled(viewer.size).map(|scaled| levels(&scaled));
            let values: Result<Vec<Vec<i16>>, _> = pictures.par_iter().map(scaled).collect();
            let values = values.map_err(|error| Failure::application(error.to_string()))?;
            let planes = Planes::new(&values.concat(), shape, Blocks::PIXELS)?;
            features.values.extend(net.features(&planes)?);
        }
    }
    Ok(features)
}

/// Returns the answers, and the accuracies on the validation and the test images.
fn label(
    base: &Base,
    manifest: &Manifest,
    features: &mut FeatureReader,
    (images, unlabelled): (Subset, usize),
    measure: Measure,
    observer: &dyn Observer,
) -> Result<(Rows, [Option<f64>; 2]), Failure> {
    let all_labels = dataset::load_labels(base, manifest)?;
    let [labels, of_validation, of_test] = manifest
        .subset(images)
        .map(|run| &all_labels[run.start as usize..run.end as usize]);
    let train = features.take(labels.len())?;
    let held_out = [
        (features.take(of_validation.len())?, of_validation),
        (features.take(of_test.len())?, of_test),
    ];
    let learned = (LEARNED_FEATURES_MAX / train.ncols())
        .min(LEARNED_IMAGES_MAX)
        .min(unlabelled);
    let first = features.take(learned)?;
    let classes = manifest.classes.len();
    let examples = Examples {
        train: train.view(),
        labels,
        unlabelled: first.view(),
        classes,
    };
    let head = examples.fit(&features.lengths(), || stop_if_asked(observer))?;

    let mut values = head.probabilities(train.view());
    values.extend(head.probabilities(first.view()));
    for start in (learned..unlabelled).step_by(LEARNED_IMAGES_MAX) {
        stop_if_asked(observer)?;
        values.extend(head.probabilities(features.take(LEARNED_IMAGES_MAX.min(unlabelled - start))?.view()));
    }
    let sizes = class_sizes(labels);
    let accuracies = held_out.map(|(features, truth)| {
        (!truth.is_empty()).then(|| accuracy(&head.probabilities(features.view()), truth, &sizes, measure))
    });
    let answers = Rows {
        width: classes,
        values,
    };
    Ok((answers, accuracies))
}

/// For balanced accuracy, the probabilities are first divided by the sizes of the classes among the training images.
fn accuracy(probabilities: &[f32], truth: &[u16], trained_sizes: &[u32], measure: Measure) -> f64 {
    let sizes = class_sizes(truth);
    let mut right = vec![0; sizes.len()];
    for (row, &label) in probabilities.chunks(probabilities.len() / truth.len()).zip(truth) {
        let score = |(class, share): (usize, &f32)| match measure {
            Measure::Accuracy => *share,
            Measure::BalancedAccuracy => {
                let size = trained_sizes.get(class).filter(|size| **size > 0);
                size.map_or(0.0, |size| share / *size as f32)
            }
        };
        let scores = Vec::from_iter(row.iter().enumerate().map(score));
        right[usize::from(label)] += u32::from(likeliest(&scores) == label);
    }
    measure.of(&right, &sizes)
}

/// The class with the highest of these probabilities.
pub(super) fn likeliest(probabilities: &[f32]) -> u16 {
    let best = (0..probabilities.len()).max_by(|&a, &b| probabilities[a].total_cmp(&probabilities[b]));
    best.unwrap_or(0) as u16
}

/// Reads the features of several nets side by side, and keeps one file of each in memory.
struct FeatureReader<'a> {
    base: &'a Base,
    nets: Vec<NetFeatures<'a>>,
}

struct NetFeatures<'a> {
    stored: &'a Features,
    next_file: usize,
    /// What has been read, but not taken.
    waiting: Rows,
}

impl<'a> FeatureReader<'a> {
    fn new(base: &'a Base, features: &'a [Features]) -> FeatureReader<'a> {
        let net = |stored| NetFeatures {
            stored,
            next_file: 0,
            waiting: Rows::default(),
        };
        FeatureReader {
            base,
            nets: features.iter().map(net).collect(),
        }
    }

    /// The number of features of each net, with their [`Features::length`].
    fn lengths(&self) -> Vec<(usize, f32)> {
        let of_net = |net: &NetFeatures| (net.waiting.width, net.stored.length as f32);
        self.nets.iter().map(of_net).collect()
    }

    /// A row for each of the next images.
    fn take(&mut self, images: usize) -> Result<Array2<f32>, Failure> {
        let unfit = || Failure::bad_data("the stored features are not those of the teacher's images");
        let mut parts = Vec::new();
        for net in &mut self.nets {
            while net.next_file == 0 || net.waiting.values.len() < images * net.waiting.width {
                let file = net.stored.files.get(net.next_file).ok_or_else(unfit)?;
                let rows = Rows::from_bytes(&self.base.get_verified(file)?)?;
                if net.next_file > 0 && rows.width != net.waiting.width {
                    return Err(unfit());
                }
                net.next_file += 1;
                net.waiting.width = rows.width;
                net.waiting.values.extend(rows.values);
            }
            let width = net.waiting.width;
            let values = net.waiting.values.drain(..images * width).collect();
            parts.push(Array2::from_shape_vec((images, width), values).map_err(|_| unfit())?);
        }
        let mut all = Array2::zeros((images, parts.iter().map(|part| part.len_of(Axis(1))).sum()));
        let mut column = 0;
        for part in parts {
            all.slice_mut(s![.., column..column + part.ncols()]).assign(&part);
            column += part.ncols();
        }
        if all.ncols() == 0 {
            return Err(unfit());
        }
        Ok(all)
    }
}
