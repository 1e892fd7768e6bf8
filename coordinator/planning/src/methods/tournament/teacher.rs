//! The teacher: a large frozen net with a fitted head. The winner learns its answers if those are clearly better, or for unlabelled images.
//!
//! ```text
//! teacher's features of a sample ─▶ its head ─▶ features of the unlabelled images, ─▶ one head on both ─▶ the winner's training
//!                                               from the teacher and from the winner
//! ```

mod tasks;

use super::TournamentPlanner;
use super::gpu::has_gpu;
use super::noise::standard_error;
use super::recipe::{Piece, STEPS_MIN};
use super::rounds::Halt;
use super::settings::DINO_TITLE;
use crate::confirm::standings::{TeacherResult, UnlabelledUse};
use crate::plan::prices::encoding;
use imgcalc_shared::dataset::{ObjectRef, Subset};
use imgcalc_shared::format::Size;
use imgcalc_shared::task::{Features, Input, Start, TeachTask, Teaching, Unlabelled, Viewer};
use imgcalc_shared::training::{InputShape, Net, Representation, WholeNet};

/// The built-in teachers, the strongest first.
const BUILT_IN: [WholeNet; 3] = [
    WholeNet::Resnet50,
    WholeNet::EfficientnetB0,
    WholeNet::Mobilenetv3Large100,
];
/// The side of the teacher's pictures on a CPU and on a GPU. Small images are enlarged: at 112 pixels, DINOv2 makes twice the errors.
const SIDES: [u16; 2] = [168, 224];
/// DINOv2 takes about this many times as long as ResNet-50.
const DINO_FACTOR: f64 = 1.5;
/// The share of the winner's time for the teacher's sample, without and with unlabelled images.
const SAMPLE_SHARES: [f64; 2] = [0.12, 0.45];
/// The most labelled images that its head is fitted to, and the fewest validation and test images, if there are so many.
const SAMPLE_MAX: u32 = 20_000;
const HELD_OUT_MIN: u32 = 200;
/// Unlabelled images are used only if the winner's time would pay for this share of its epochs on the labelled ones.
const LABELLED_EPOCHS_SHARE: f64 = 0.5;
/// The share of the winner's time that labelling may take, and the passes over those images that the rest must pay for.
const LABELLING_SHARE: f64 = 0.45;
const PASSES_MIN: f64 = 2.0;
/// Before that, the winner is trained on the labels, for at most these shares of its time and of its epochs.
const PREPARATION_SHARES: [f64; 2] = [0.1, 0.5];
/// The length of the winner's features, beside 1 for the teacher's. They would otherwise dominate, because they fit the labels too well.
const WINNER_LENGTH: f64 = 0.6;
/// A difference between teacher and winner is clear from this many standard errors.
const ERRORS: f64 = 2.0;

/// A teacher whose head has been fitted.
pub(super) struct Teacher {
    viewer: Viewer,
    /// What it takes for an image.
    seconds: f64,
    /// The labelled images of its head, without the test images, and their features.
    images: Subset,
    labelled: Vec<ObjectRef>,
    /// The number of unlabelled images that it has seen, and their features.
    unlabelled: (u32, Vec<ObjectRef>),
    answers: ObjectRef,
    pub(super) result: TeacherResult,
}

/// A net that could teach, before it has run.
struct Candidate {
    title: &'static str,
    viewer: Viewer,
    seconds: f64,
}

impl TournamentPlanner<'_, '_> {
    /// Decides what the winner learns from beside the labels. A task that fails leaves it without.
    pub(super) fn teach(&mut self, winner: usize) -> Result<(), Halt> {
        if self.draft.build.net.detector().is_some() || self.entrants[winner].clean.accuracy.is_none() {
            return Ok(());
        }
        let seconds = self.seconds_for_winner(winner) / self.purse.idle_factor(self.workers());
        let unlabelled = self
            .tournament
            .unlabelled
            .filter(|_| self.pays_for_unlabelled(winner, seconds));
        if unlabelled.is_some() && self.entrants[winner].last.is_none() {
            self.prepare_winner(winner, seconds);
        }
        self.fit_teacher(seconds, unlabelled.is_some())?;
        match unlabelled {
            Some(unlabelled) => self.label(winner, unlabelled),
            None => {
                let is_better = |teacher: &&Teacher| {
                    self.lead_over(winner, teacher.result.accuracy, teacher.images) > ERRORS
                };
                self.teaching = self.teacher.as_ref().filter(is_better).map(|teacher| Teaching {
                    answers: teacher.answers.clone(),
                    labelled: teacher.images.train,
                    unlabelled: None,
                });
                let is_learned_from = self.teaching.is_some();
                self.teacher
                    .iter_mut()
                    .for_each(|teacher| teacher.result.is_learned_from = is_learned_from);
                Ok(())
            }
        }
    }

    /// Whether these seconds are more than the winner needs for its labelled images. Labelling would otherwise cost more than it gives.
    fn pays_for_unlabelled(&self, winner: usize, seconds: f64) -> bool {
        let entrant = &self.entrants[winner];
        let needed =
            LABELLED_EPOCHS_SHARE * f64::from(self.joint.epochs) * f64::from(self.draft.build.images.train);
        let missing = needed - entrant.furthest().images_seen as f64;
        self.taught_images() > 0 || missing * entrant.pace.step <= seconds
    }

    /// By how many standard errors an accuracy on these validation images exceeds the winner's.
    fn lead_over(&self, winner: usize, accuracy: f64, images: Subset) -> f64 {
        let of_winner = self.entrants[winner].clean.accuracy.unwrap_or(0.0);
        (accuracy - of_winner) / standard_error(accuracy.midpoint(of_winner), images.validation)
    }

    /// With few labels, the rungs are too short for the winner's features to be of use.
    fn prepare_winner(&mut self, winner: usize, seconds: f64) {
        let entrant = &self.entrants[winner];
        let piece = Piece {
            from: entrant.clean,
            seconds: PREPARATION_SHARES[0] * seconds,
            images_max: PREPARATION_SHARES[1] * self.images_max() - entrant.clean.images_seen as f64,
            rate_shares: [1.0, 0.0],
            validation_images: 0,
            gpus: 1,
        };
        let task = self.piece(entrant, piece, self.mirroring.unwrap_or_default());
        let has_steps = task
            .hyper
            .tuning_steps()
            .is_some_and(|piece| piece.steps > STEPS_MIN);
        if has_steps && task.images_seen() > entrant.clean.images_seen / 2 {
            self.train(vec![(winner, task)]);
        }
    }

    fn candidates(&self, has_unlabelled: bool) -> Vec<Candidate> {
        let build = self.draft.build;
        let side = SIDES[usize::from(has_gpu(build))];
        let shape = InputShape {
            channels: build.channels,
            height: side,
            width: side,
        };
        let seconds = |net: WholeNet| self.timings.likely_forward(build, &net.net(), shape);
        let size = Size::square(side.into());
        let dino = self.tournament.teacher.iter().map(|script| Candidate {
            title: DINO_TITLE,
            viewer: Viewer {
                net: Net::Torchscript {
                    script: script.digest.to_string(),
                },
                start: Start::Scratch,
                normalisation: script.normalisation,
                size,
            },
            seconds: DINO_FACTOR * seconds(WholeNet::Resnet50),
        });
        let built_in = BUILT_IN.into_iter().filter_map(|net| {
            let weights = self.tournament.shelf.iter().find(|weights| weights.net == net)?;
            Some(Candidate {
                title: net.title(),
                viewer: Viewer {
                    net: net.net(),
                    start: Start::File(weights.digest),
                    normalisation: weights.normalisation,
                    size,
                },
                seconds: seconds(net),
            })
        });
        // A cheaper one hardly beats the winner, but it labels many images.
        let count = if has_unlabelled { BUILT_IN.len() } else { 1 };
        dino.chain(built_in.take(count)).collect()
    }

    /// The labelled images that these seconds pay for. `None` if those are too few to judge a teacher by.
    fn sample(&self, candidate: &Candidate, seconds: f64, has_unlabelled: bool) -> Option<Subset> {
        let build = self.draft.build;
        let affordable = (SAMPLE_SHARES[usize::from(has_unlabelled)] * seconds / candidate.seconds) as u32;
        // The unlabelled images need the time more.
        let wanted = if has_unlabelled {
            affordable / 3
        } else {
            affordable
        };
        let held_out = (wanted / 4).max(HELD_OUT_MIN);
        let tested = self.test.as_ref()?.request.images;
        let validation = self.validation_images.min(held_out);
        let test = tested.test.min(held_out);
        let most = SAMPLE_MAX.min(TeachTask::ANSWERS_MAX / 2 / build.classes);
        let train = wanted
            .saturating_sub(validation + test)
            .max(self.head_images()[0]);
        let images = Subset {
            train: train.min(most).min(build.images.train),
            validation,
            test,
            test_from: tested.test_from,
            ..build.images
        };
        (images.total() <= affordable).then_some(images)
    }

    /// Fits the head of the strongest teacher that the winner's time pays for, unless an earlier tournament has done so. Ends the round.
    fn fit_teacher(&mut self, seconds: f64, has_unlabelled: bool) -> Result<(), Halt> {
        let with_sample =
            |candidate: Candidate| Some((self.sample(&candidate, seconds, has_unlabelled)?, candidate));
        let chosen = self.candidates(has_unlabelled).into_iter().find_map(with_sample);
        let is_new = |(_, candidate): &(Subset, Candidate)| {
            self.teacher.as_ref().is_none_or(|teacher| {
                teacher.viewer != candidate.viewer && candidate.seconds > teacher.seconds
            })
        };
        let Some((images, candidate)) = chosen.filter(is_new) else {
            return self.end_round();
        };
        let Candidate {
            title,
            viewer,
            seconds,
        } = candidate;
        let without_test = Subset { test: 0, ..images };
        let first_task = self.draft.tasks().len();
        let dataset = self.draft.build.dataset;
        let labelled = self.see(dataset, &viewer, seconds, without_test, 0);
        let only_test = Subset {
            train: 0,
            validation: 0,
            ..images
        };
        let tested = self.see(dataset, &viewer, seconds, only_test, 0);
        self.end_round()?;
        let Some((labelled, tested)) = labelled.zip(tested) else {
            return Ok(());
        };
        let seconds = self.seconds_per_image(first_task).unwrap_or(seconds);
        let features = Features {
            files: [labelled.clone(), tested].concat(),
            length: 1.0,
        };
        let Some(taught) = self.fit_head(vec![features], images, 0)? else {
            return Ok(());
        };
        self.teacher = Some(Teacher {
            viewer,
            seconds,
            images: without_test,
            labelled,
            unlabelled: (0, Vec::new()),
            answers: taught.answers.clone(),
            result: TeacherResult {
                net: title.into(),
                accuracy: taught.accuracy,
                validation_images: images.validation,
                test_accuracy: taught.test_accuracy,
                test_images: images.test,
                is_learned_from: false,
            },
        });
        Ok(())
    }

    /// Has as many of the unlabelled images labelled as the winner can then learn from.
    fn label(&mut self, winner: usize, available: Unlabelled) -> Result<(), Halt> {
        let build = self.draft.build;
        let entrant = self.entrants[winner].clone();
        let Representation::Picture(normalisation) = entrant.variant.representation else {
            return Ok(());
        };
        let is_worse =
            |teacher: &Teacher| self.lead_over(winner, teacher.result.accuracy, teacher.images) < -ERRORS;
        let teacher = self.teacher.as_ref().filter(|teacher| !is_worse(teacher));
        let labelled = teacher.map_or(
            Subset {
                train: build.images.train.min(self.head_images()[1]),
                validation: self.validation_images,
                test: 0,
                ..build.images
            },
            |teacher| teacher.images,
        );
        let seen = teacher.map_or(0, |teacher| teacher.unlabelled.0);
        let teacher = teacher.map(|teacher| (teacher.viewer.clone(), teacher.seconds));

        let of_winner = entrant.pace.read + entrant.pace.forward;
        let area = Input::Format(entrant.format).area_share(build.size);
        let each = teacher.as_ref().map_or(0.0, |(_, seconds)| *seconds) + of_winner + encoding(build, area);
        let seconds = self.seconds_for_winner(winner) / self.purse.idle_factor(self.workers());
        let affordable =
            (LABELLING_SHARE * seconds / each).min(seconds / (each + PASSES_MIN * entrant.pace.step));
        let storable = TeachTask::ANSWERS_MAX / build.classes - labelled.train;
        let count = (affordable as u32).min(storable).max(seen).min(available.images);
        if count == 0 {
            return Ok(());
        }
        let unlabelled = Subset::first(count, 0, 0);
        let viewer = Viewer {
            net: entrant.variant.net.clone(),
            start: entrant.furthest().start,
            normalisation,
            size: entrant.format.plane(build.size),
        };
        let of_teacher =
            teacher.map(|(viewer, seconds)| self.see(available.dataset, &viewer, seconds, unlabelled, seen));
        let first = self.see(build.dataset, &viewer, of_winner, labelled, 0);
        let rest = self.see(available.dataset, &viewer, of_winner, unlabelled, 0);
        self.end_round()?;
        let Some((first, rest)) = first.zip(rest) else {
            return Ok(());
        };
        let mut features = vec![Features {
            files: [first, rest].concat(),
            length: WINNER_LENGTH,
        }];
        if let Some((teacher, files)) = self.teacher.as_mut().zip(of_teacher.flatten()) {
            teacher.unlabelled.0 = count;
            teacher.unlabelled.1.extend(files);
            features.push(Features {
                files: [&teacher.labelled[..], &teacher.unlabelled.1].concat(),
                length: 1.0,
            });
        }
        let has_teacher = features.len() > 1;
        let Some(taught) = self.fit_head(features, labelled, count)? else {
            return Ok(());
        };
        if self.lead_over(winner, taught.accuracy, labelled) < -2.0 * ERRORS {
            self.are_labels_rejected = self.teaching.is_none();
            return Ok(());
        }
        self.teacher
            .iter_mut()
            .for_each(|teacher| teacher.result.is_learned_from |= has_teacher);
        self.teaching = Some(Teaching {
            answers: taught.answers.clone(),
            labelled: labelled.train,
            unlabelled: Some(Unlabelled {
                images: count,
                ..available
            }),
        });
        Ok(())
    }

    /// The number of unlabelled images that the winner's trainings get.
    pub(super) fn taught_images(&self) -> u32 {
        let unlabelled = self.teaching.as_ref().and_then(|teaching| teaching.unlabelled);
        unlabelled.map_or(0, |unlabelled| unlabelled.images)
    }

    /// What the best net so far has had of them.
    pub(super) fn unlabelled_use(&self) -> Option<UnlabelledUse> {
        let best = self.winner().map(|(training, _)| training);
        let lineage = std::iter::successors(best, |training| self.training(training.task.start.parent()?));
        let used = lineage.filter_map(|training| training.task.unlabelled());
        Some(UnlabelledUse {
            available: self.tournament.unlabelled?.images,
            used: used.map(|unlabelled| unlabelled.images).max().unwrap_or(0),
            labelled: self.taught_images(),
            are_labels_rejected: self.are_labels_rejected,
        })
    }
}
