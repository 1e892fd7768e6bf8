//! Runs a trained net on images, and records what it gets right.

use super::{Attempt, Observer, definition, stop_if_asked, train};
use imgcalc_data::{Base, dataset};
use imgcalc_engine::{Planes, Predictor};
use imgcalc_shared::dataset::{Manifest, Subset, Truth, class_sizes};
use imgcalc_shared::detection::{Bootstrap, Detection, bootstrap};
use imgcalc_shared::task::{Answers, Bits, EvaluateTask, Evaluated, Failure, Outcome};

pub(super) fn run(
    base: &Base,
    task: &EvaluateTask,
    attempt: Attempt,
    observer: &dyn Observer,
) -> Result<Outcome, Failure> {
    imgcalc_engine::set_threads(task.threads.into());
    let manifest = dataset::load_manifest(base, &task.dataset)?;
    let available = manifest.subset(task.images).into_iter().flatten().count();
    if available != task.images.total() as usize {
        let why = format!("the dataset has only {available} of the images to evaluate");
        return Err(Failure::bad_data(why));
    }
    let (weights, net) = (
        attempt.weights_of(base, task.weights)?,
        definition::of(base, &task.net)?,
    );
    let (mut predictor, mut predictions) = (None, Predictions::of(task.net.truth()));
    train::row_groups(base, &manifest, task.images, task.input, |planes| {
        stop_if_asked(observer)?;
        let predictor = match &mut predictor {
            Some(predictor) => predictor,
            none => none.insert(Predictor::new(
                &net,
                &weights,
                &planes,
                manifest.classes.len() as u16,
            )?),
        };
        predictions.add(predictor, &planes)
    })?;
    let (answers, _) = predictions.judged(base, &manifest, task.images)?;
    let is_named = task.names && manifest.classes.len() <= EvaluateTask::NAMES_MAX;
    let short = |name: &String| name.chars().take(EvaluateTask::NAME_CHARS_MAX).collect();
    let names = manifest.classes.iter().filter(|_| is_named).map(short).collect();
    let groups = match &task.groups {
        Some(groups) => dataset::load_groups_by_class(base, &manifest, groups, task.images)?,
        None => Vec::new(),
    };
    let taken_for = if task.confusions {
        taken_for(&labels_of(base, &manifest, task.images)?, &predictions.classes)
    } else {
        Vec::new()
    };
    Ok(Outcome::Evaluate(Evaluated {
        answers,
        names,
        groups,
        taken_for,
    }))
}

/// What a net has found in each image.
pub(crate) struct Predictions {
    finds: Truth,
    /// A classifier's most probable class, with its probability.
    pub(crate) classes: Vec<(u16, f32)>,
    pub(crate) objects: Vec<Vec<Detection>>,
}

impl Predictions {
    pub(crate) fn of(finds: Truth) -> Predictions {
        Predictions {
            finds,
            classes: Vec::new(),
            objects: Vec::new(),
        }
    }

    pub(crate) fn add(&mut self, predictor: &Predictor, planes: &Planes) -> Result<(), Failure> {
        match self.finds {
            Truth::Classes => self.classes.extend(predictor.classify(planes)?),
            Truth::Boxes | Truth::Masks => self.objects.extend(predictor.detect(planes)?),
        }
        Ok(())
    }

    /// Compares them with the truth about these images. Also returns a classifier's probabilities, in the order of its answers.
    pub(crate) fn judged(
        &self,
        base: &Base,
        manifest: &Manifest,
        images: Subset,
    ) -> Result<(Answers, Vec<f32>), Failure> {
        let Some(instances) = dataset::load_instances(base, manifest)? else {
            return Ok(classified(&labels_of(base, manifest, images)?, &self.classes));
        };
        let numbers = manifest.subset(images).into_iter().flatten();
        let truth = Vec::from_iter(numbers.map(|image| instances[image as usize].clone()));
        let resampled = bootstrap(&truth, &self.objects, self.finds == Truth::Masks);
        Ok((detected(resampled, manifest), Vec::new()))
    }
}

fn labels_of(base: &Base, manifest: &Manifest, images: Subset) -> Result<Vec<u16>, Failure> {
    let labels = dataset::load_labels(base, manifest)?;
    let numbers = manifest.subset(images).into_iter().flatten();
    Ok(numbers.map(|image| labels[image as usize]).collect())
}

/// See [`Evaluated::taken_for`].
fn taken_for(labels: &[u16], found: &[(u16, f32)]) -> Vec<u16> {
    let mut wrong = Vec::from_iter(
        labels
            .iter()
            .zip(found)
            .filter(|(label, (class, _))| *label != class),
    );
    wrong.sort_by_key(|(label, _)| **label);
    wrong.into_iter().map(|(_, (class, _))| *class).collect()
}

fn classified(labels: &[u16], found: &[(u16, f32)]) -> (Answers, Vec<f32>) {
    let mut images = Vec::from_iter(labels.iter().zip(found));
    images.sort_by_key(|(label, _)| **label);
    let judged = images
        .into_iter()
        .map(|(label, (class, confidence))| (label == class, *confidence));
    let (right, confidences): (Vec<bool>, Vec<f32>) = judged.unzip();
    let answers = Answers::Classes {
        sizes: class_sizes(labels),
        right: Bits::of(&right),
    };
    (answers, confidences)
}

fn detected(found: Bootstrap, manifest: &Manifest) -> Answers {
    // Further digits would only fill the log.
    let short = |share: &f64| (share * 1e6).round() / 1e6;
    let classes = 0..manifest.classes.len() as u16;
    Answers::Objects {
        accuracy: found.accuracy,
        classes: classes
            .map(|class| found.classes.get(&class).map(short))
            .collect(),
        resampled: found.resampled.iter().map(short).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_are_sorted_by_class_and_then_by_image() {
        let expected = Answers::Classes {
            sizes: vec![2, 0, 3],
            right: Bits::of(&[false, true, true, true, false]),
        };
        let found = [(2, 0.1), (1, 0.2), (2, 0.3), (0, 0.4), (0, 0.5)];
        assert_eq!(
            classified(&[2, 0, 2, 0, 2], &found),
            (expected, vec![0.2, 0.4, 0.1, 0.3, 0.5])
        );
        assert_eq!(taken_for(&[2, 0, 2, 0, 2], &found), [1, 0]);
    }
}
