//! The training images of a net that learns from a teacher: its own, and then the unlabelled ones, each with a probability for each class.

use super::held::Wanted;
use super::images::{ImageCache, blocks, in_pieces, picked, reader, runs, shape};
use super::stream::{Reader, RowGroups, Shared};
use crate::stages::teach::likeliest;
use imgcalc_data::{Base, dataset};
use imgcalc_engine::{Feed, Rows, Targets, Window};
use imgcalc_shared::dataset::{Manifest, Subset};
use imgcalc_shared::task::{Failure, Teaching, TrainTask};
use std::ops::Range;
use std::sync::Arc;

/// The teacher's share in the target of an image that has a label.
const TEACHER_SHARE: f32 = 0.5;

/// The `joined` validation images are training images too; see [`runs`].
pub(in crate::stages) fn feed(
    base: &Base,
    (manifest, labels): &(Manifest, Vec<u16>),
    (task, teaching): (&TrainTask, &Teaching),
    joined: u32,
    window_bytes: u64,
    (cache, shared): (&mut ImageCache, &Arc<Shared>),
) -> Result<Feed, Failure> {
    let input = task.input;
    let shape = shape(manifest, input)?;
    let [own_runs, ..] = runs(manifest, task.images, joined);
    let mut groups = Vec::from_iter(own_runs.iter().flat_map(|run| manifest.cut(run)));
    let own_images = Subset {
        validation: task.images.validation.max(joined),
        ..task.images
    };
    let mut read = reader(base, manifest, own_images, input)?;
    if let Some(unlabelled) = teaching.unlabelled {
        let other = dataset::load_manifest(base, &unlabelled.dataset)?;
        if (other.size, other.channels) != (manifest.size, manifest.channels) {
            return Err(Failure::bad_data(
                "the unlabelled images have another shape than the labelled ones",
            ));
        }
        // They are numbered on from the dataset's last image.
        let first = manifest.splits.total();
        groups.extend(
            other
                .cut(&(0..unlabelled.images))
                .map(|run| first + run.start..first + run.end),
        );
        let second = reader(base, &other, Subset::first(unlabelled.images, 0, 0), input)?;
        read = one_after_the_other(read, second, first, shape.values());
    }
    let classes = manifest.classes.len();
    let answers = Rows::from_bytes(&base.get_verified(&teaching.answers)?)?;
    let unlabelled = teaching.unlabelled.map_or(0, |unlabelled| unlabelled.images);
    if answers.width != classes || answers.values.len() != (teaching.labelled + unlabelled) as usize * classes
    {
        return Err(Failure::bad_data(
            "the teacher's answers are not those for these images",
        ));
    }
    let (of_labelled, of_unlabelled) = answers.values.split_at(teaching.labelled as usize * classes);
    let of_labelled = &of_labelled[..teaching.labelled.min(task.images.train) as usize * classes];
    let mut labels = picked(labels, &own_runs);
    let mut targets = targets(&labels, of_labelled, classes, task.hyper.label_smoothing as f32);
    targets.extend(of_unlabelled);
    labels.extend(of_unlabelled.chunks(classes).map(likeliest));

    let counts = groups.iter().map(|group| group.len() as u32).collect();
    let wanted = Wanted {
        dataset: manifest.digest,
        unlabelled: teaching.unlabelled.map(|unlabelled| unlabelled.dataset),
        input,
        splits: [groups.clone(), Vec::new(), Vec::new()],
        image_bytes: 2 * shape.values() as u64,
    };
    let all = || shared.counted(base, || in_pieces(&read, &groups, shape, input));
    let mut feed = if let Some(planes) = cache.kept_if_fitting(&wanted, window_bytes, all)? {
        Feed::resident(planes, labels, counts)
    } else {
        let stream = RowGroups::new(base.clone(), read, groups, shared.clone());
        Feed::streamed(Box::new(stream), shape, blocks(input), labels, counts)
    };
    feed.targets = Some(Targets::new(&targets, classes as u16, None)?);
    Ok(feed)
}

/// The first images get their label and the teacher's answer. Those that the teacher has not seen get their smoothed label.
fn targets(labels: &[u16], answers: &[f32], classes: usize, smoothing: f32) -> Vec<f32> {
    let mut targets = Vec::from_iter(answers.iter().map(|share| TEACHER_SHARE * share));
    targets.resize(labels.len() * classes, smoothing / classes as f32);
    for (image, (row, &label)) in targets.chunks_mut(classes).zip(labels).enumerate() {
        let is_answered = image * classes < answers.len();
        row[usize::from(label)] += 1.0 - if is_answered { TEACHER_SHARE } else { smoothing };
    }
    targets
}

/// Reads the images from `first` on with `second`, for which they begin at 0. An image has so many values.
fn one_after_the_other(own: Reader, second: Reader, first: u32, values: usize) -> Reader {
    Arc::new(move |runs| {
        let mut window = Window::zeros(runs.iter().map(ExactSizeIterator::len).sum::<usize>() * values)?;
        let mut rest = window.values();
        for run in runs {
            let before: Range<u32> = run.start.min(first)..run.end.min(first);
            let after = run.start.max(first) - first..run.end.max(first) - first;
            for (reader, part) in [(&own, before), (&second, after)] {
                if !part.is_empty() {
                    let (filled, later) = rest.split_at_mut(part.len() * values);
                    filled.copy_from_slice(reader(&[part])?.values());
                    rest = later;
                }
            }
        }
        Ok(window)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_counts_half_beside_the_teacher_and_is_smoothed_without_one() {
        assert_eq!(
            targets(&[0, 1], &[0.25, 0.75], 2, 0.25),
            [0.625, 0.375, 0.125, 0.875]
        );
    }

    #[test]
    fn a_run_may_span_both_datasets() {
        let counting = |offset: i16| -> Reader {
            Arc::new(move |runs| {
                let values =
                    Vec::from_iter(runs.iter().cloned().flatten().map(|image| offset + image as i16));
                let mut window = Window::zeros(values.len())?;
                window.values().copy_from_slice(&values);
                Ok(window)
            })
        };
        let both = one_after_the_other(counting(0), counting(100), 4, 1);
        assert_eq!(both(&[0..1, 3..6, 8..9]).unwrap().values(), [0, 3, 100, 101, 104]);
    }
}
