//! Runs a trained net on images, and records what it gets right.

use super::{Attempt, Observer, definition, stop_if_asked, train};
use imgcalc_data::{Base, dataset};
use imgcalc_engine::Predictor;
use imgcalc_shared::dataset::{Manifest, Truth, class_sizes};
use imgcalc_shared::detection::{Bootstrap, bootstrap};
use imgcalc_shared::task::{Answers, Bits, EvaluateTask, Evaluated, Failure, Outcome};

pub(super) fn run(
    base: &Base,
    task: &EvaluateTask,
    attempt: Attempt,
    observer: &dyn Observer,
) -> Result<Outcome, Failure> {
    imgcalc_engine::set_threads(task.threads.into());
    let manifest = dataset::load_manifest(base, &task.dataset)?;
    let numbers = manifest.subset(task.images).into_iter().flatten();
    let numbers: Vec<usize> = numbers.map(|image| image as usize).collect();
    if numbers.len() != task.images.total() as usize {
        let why = format!("the dataset has only {} of the images to evaluate", numbers.len());
        return Err(Failure::bad_data(why));
    }
    let (weights, net) = (
        attempt.weights_of(base, task.weights)?,
        definition::of(base, &task.net)?,
    );
    let (mut predictor, mut classes, mut objects) = (None, Vec::new(), Vec::new());
    for planes in train::row_groups(base, &manifest, task.images, task.input)? {
        stop_if_asked(observer)?;
        let planes = planes?;
        let predictor = match &mut predictor {
            Some(predictor) => predictor,
            none => none.insert(Predictor::new(
                &net,
                &weights,
                &planes,
                manifest.classes.len() as u16,
            )?),
        };
        match task.net.detector() {
            None => classes.extend(predictor.classify(&planes)?.into_iter().map(|(class, _)| class)),
            Some(_) => objects.extend(predictor.detect(&planes)?),
        }
    }
    let answers = match dataset::load_instances(base, &manifest)? {
        None => {
            let labels = dataset::load_labels(base, &manifest)?;
            classified(
                &Vec::from_iter(numbers.iter().map(|&image| labels[image])),
                &classes,
            )
        }
        Some(instances) => {
            let truth = Vec::from_iter(numbers.iter().map(|&image| instances[image].clone()));
            detected(
                bootstrap(&truth, &objects, task.net.truth() == Truth::Masks),
                &manifest,
            )
        }
    };
    let is_named = task.names && manifest.classes.len() <= EvaluateTask::NAMES_MAX;
    let short = |name: &String| name.chars().take(EvaluateTask::NAME_CHARS_MAX).collect();
    let names = manifest.classes.iter().filter(|_| is_named).map(short).collect();
    Ok(Outcome::Evaluate(Evaluated { answers, names }))
}

fn classified(labels: &[u16], found: &[u16]) -> Answers {
    let mut images = Vec::from_iter(labels.iter().zip(found));
    images.sort_by_key(|(label, _)| **label);
    let right = Vec::from_iter(images.into_iter().map(|(label, found)| label == found));
    Answers::Classes {
        sizes: class_sizes(labels),
        right: Bits::of(&right),
    }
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
        assert_eq!(classified(&[2, 0, 2, 0, 2], &[2, 1, 2, 0, 0]), expected);
    }
}
