//! From the runs of all steps to the answer of a search for a faster model.

use crate::confirm::recall::Classes;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::format::Format;
use imgcalc_shared::model::{Answer, Calibration, Model};
use imgcalc_shared::task::{Answers, Bits, Cascade, LastStep, ModelAnswer, StepCost};
use std::collections::BTreeSet;

use super::tasks::Trials;
use crate::build::plain_class;
use crate::confirm::binomial;
use crate::confirm::recall::ClassRule;
use crate::methods::model::ModelSetup;
use crate::methods::model::runs::{Run, Runner};
use crate::methods::students::price::Usage;
use crate::methods::students::proof::{Proof, can_test_converted, sequence};
use crate::methods::students::sample::{Candidate, Path, Sample, StepAnswers};
use crate::methods::students::{
    Earlier, Faster, PathFacts, Proved, Speedup, StepFacts, Student, TriedVariant, WorstClass,
};

/// Students mostly differ from the model where it is unsure too. About three answers change for each that is lost, and a
/// third of the allowed loss goes into the bound. So this multiple of it may change.
pub(super) const CHANGES_PER_LOSS: f64 = 2.0;
/// The highest limit that an audit can watch.
const CHANGES_MAX: f64 = 0.5;

/// What cascades are made of. Costs and runs list the finished students, and then `lasts`. The runs of the test may go on with
/// the same after a full decoding, and then with `lasts` on converted files.
pub(crate) struct Steps {
    pub(crate) format: Format,
    pub(crate) trials: Trials,
    /// The package of each finished student.
    pub(crate) files: Vec<ObjectRef>,
    pub(crate) lasts: Vec<LastStep>,
    pub(crate) costs: Vec<StepCost>,
    pub(crate) usage: Usage,
    pub(crate) variants: Vec<TriedVariant>,
}

/// The answer with estimated times, and the fastest cascade that holds. `runs` are those of `tested`, which loses its converted files
/// if they cannot be tested.
pub(crate) fn of(
    runner: &Runner,
    faster: &Faster,
    steps: &Steps,
    mut choice: Sample,
    tested: &mut Sample,
    runs: &[Run],
    preferred: Path,
) -> (Speedup, Option<Candidate>) {
    let setup = runner.setup;
    let request = runner.confirming.request;
    if !can_test_converted(tested) {
        tested.converted.clear();
    }
    let tested = &*tested;
    let prefers_converted = preferred == Path::Converted;
    let path = if prefers_converted && !tested.converted.is_empty() {
        Path::Converted
    } else {
        Path::Source
    };
    // The table's labels play no part in the order of the tests, so it is known beforehand which images need one.
    let takes_table = takes_table(setup);
    let for_table = takes_table.then(|| sequence(&choice, CHANGES_PER_LOSS * request.lose, path));
    let mut disputed = for_table
        .as_ref()
        .map_or(Vec::new(), |own| tested.disputed(&own.candidates));
    disputed.retain(|(image, _)| label(faster, *image).is_none());
    let with_labels = for_table
        .as_ref()
        .filter(|_| request.counts_changes())
        .map(|own| tested.speedup(&own.expected, Path::Source));
    let has_table = takes_table && !request.counts_changes();
    let order = for_table
        .filter(|_| has_table)
        .unwrap_or_else(|| sequence(&choice, request.search_loss(), path));
    // The choice without the rule shows what the classes cost.
    let rule = choice.rule.take();
    let risk = if has_table {
        CHANGES_PER_LOSS * request.lose
    } else {
        request.search_loss()
    };
    let unguarded = rule.as_ref().map(|_| sequence(&choice, risk, path));
    choice.rule = rule;
    let proof = Proof::of(tested, &choice, &order.candidates, request);
    let proved = |(cascade, path)| steps.proved(runner, tested, &proof, runs, cascade, path);
    let fastest = proof.fastest(prefers_converted, |_| true);
    let best = fastest.map(proved);
    let obstacle = unguarded.and_then(|order| {
        let speedup = best.as_ref().map_or(1.0, |best| best.on_source.speedup);
        proof.obstacle(&order.candidates, speedup)
    });
    let suits_drop_in = |cascade: &Candidate| {
        steps.lasts[cascade.last].shrink.is_none()
            && (cascade.students.is_empty() || setup.model.has_probabilities())
    };
    let needs_other = fastest.is_some_and(|(cascade, _)| !suits_drop_in(cascade));
    let originals = runs[0].on_originals();
    let finished = steps
        .trials
        .finished
        .iter()
        .zip(steps.costs.iter().map(|cost| Some(cost.net.image_us())));
    let untested = steps.trials.untested.iter().map(|(trial, us)| (trial, Some(*us)));
    let stopped = steps.trials.stopped.iter().map(|trial| (trial, None));
    let objects: u32 = originals.parts.iter().map(|part| part.objects).sum();
    let found = Speedup {
        best,
        measured: None,
        search_seconds: None,
        taught: None,
        has_earlier_students: faster.earlier.is_some(),
        obstacle,
        protection: proof.protection(fastest),
        at_full_size: proof
            .fastest(prefers_converted, |cascade| needs_other && suits_drop_in(cascade))
            .map(proved),
        model_us: tested.time_us(&Candidate::default(), Path::Source),
        source_bytes: originals.bytes().as_file,
        accuracy: (!setup.outputs.is_empty()).then(|| originals.accuracy(setup, request.measure)),
        lose: request.lose,
        measure: if setup.model.needs_boxes() {
            "mAP@50"
        } else if request.counts_changes() {
            setup.model.partial_loss().unwrap_or("the answers")
        } else {
            request.measure.words()
        }
        .into(),
        labelled: !request.counts_changes(),
        learning_images: steps.trials.images,
        choice_images: request.search_images.total(),
        images: request.images.total(),
        expected: tested.speedup(&order.expected, Path::Source),
        with_labels,
        disputed,
        students: finished
            .chain(untested)
            .chain(stopped)
            .map(|(trial, time)| trial.facts(setup, steps.format, time))
            .collect(),
        variants: steps.variants[1..].into(),
        left_out: steps.trials.left_out.clone(),
        hardware: plain_class(runner.class()).into(),
        assumed: setup.assumed.clone(),
        unread: setup.unread.clone(),
        // Objects of the same classes can still be in other places.
        commonest: if objects > request.images.total() / 2 {
            0.0
        } else {
            crate::methods::model::plan::commonest(&originals, &setup.model)
        },
        are_frames: request.terms.is_some_and(|terms| terms.are_frames),
        groups: request
            .groups
            .as_ref()
            .map(|_| BTreeSet::from_iter(&tested.groups).len()),
        looks: runner.confirming.draft.build.looks(),
    };
    (found, fastest.map(|(cascade, _)| cascade.clone()))
}

/// Whether the user can label the disputed images in a table.
fn takes_table(setup: &ModelSetup) -> bool {
    setup.outputs.is_empty() && setup.model.has_probabilities()
}

/// The risks for which [`of`] chooses a cascade, before and after a table of labels has been filled in.
pub(super) fn risks(runner: &Runner) -> Vec<f64> {
    let mut request = runner.confirming.request.clone();
    if !takes_table(runner.setup) {
        return vec![request.search_loss()];
    }
    if let Some(terms) = &mut request.terms {
        terms.counts_changes = true;
    }
    vec![request.search_loss(), CHANGES_PER_LOSS * request.lose]
}

fn label(faster: &Faster, image: u32) -> Option<&ModelAnswer> {
    let at = faster.labels.binary_search_by_key(&image, |(own, _)| *own).ok()?;
    Some(&faster.labels[at].1)
}

impl Steps {
    /// The students for a later search; `None` if there are none.
    pub(crate) fn taught(&self) -> Option<Earlier> {
        let finished = self.trials.finished.iter();
        let best = finished.filter(|trial| !self.trials.spare_heads.contains(&trial.task));
        let students = best.map(|trial| Student {
            weights: Some(trial.weights.clone()),
            ..trial.student.clone()
        });
        (!self.files.is_empty()).then(|| Earlier {
            students: students.collect(),
            speedup: self.trials.speedup,
        })
    }

    pub(crate) fn sample(&self, runner: &Runner, faster: &Faster, runs: &[Run]) -> Sample {
        let setup = runner.setup;
        let originals = runs[0].on_originals();
        let answers = originals.answers(&setup.model);
        let labels: Vec<u16> = originals
            .parts
            .iter()
            .flat_map(|part| part.labels.clone())
            .collect();
        let output = |at: usize| setup.outputs.get(usize::from(labels[at]));
        let mut order: Vec<usize> = (0..answers.len()).collect();
        order.sort_by_key(|&at| {
            output(at)
                .filter(|_| !setup.model.needs_boxes())
                .map(|_| labels[at])
        });
        let mut places = vec![0; order.len()];
        for (place, &at) in order.iter().enumerate() {
            places[at] = place;
        }
        let had = originals.classes(setup);
        let had: Vec<&[u16]> = order.iter().map(|&at| had[at]).collect();
        let groups = originals.evaluated(setup).groups;
        // Without a label, every change counts as a loss. A table that is only partly filled in so errs on the safe side.
        let truth = |&at: &usize| {
            output(at).map_or_else(
                || {
                    label(faster, answers[at].image)
                        .unwrap_or(&answers[at].before)
                        .clone()
                },
                |&class| vec![class],
            )
        };
        let truth: Vec<ModelAnswer> = order.iter().map(truth).collect();
        let mut each = runs.iter().enumerate().map(|(nth, run)| {
            let own = run.answers(&setup.model);
            let said: Vec<ModelAnswer> = order
                .iter()
                .map(|&at| own[at].after.as_ref().unwrap_or(&own[at].before).clone())
                .collect();
            let confidences: Vec<f32> = run.rows.iter().flat_map(|row| row.confidences.clone()).collect();
            let second_guesses: Vec<u16> = run
                .rows
                .iter()
                .flat_map(|row| row.second_guesses.clone())
                .collect();
            let judged = if faster.labels.is_empty() {
                run.evaluated(setup).answers
            } else {
                let right: Vec<bool> = said.iter().zip(&truth).map(|(own, other)| own == other).collect();
                Answers::Classes {
                    sizes: vec![right.len() as u32],
                    right: Bits::of(&right),
                }
            };
            let mut lost = run.class_losses(setup);
            lost.iter_mut().for_each(|loss| loss.image = places[loss.image]);
            StepAnswers {
                lost,
                said,
                judged,
                confidences: order
                    .iter()
                    .filter_map(|&at| confidences.get(at).copied())
                    .collect(),
                second_guesses: if second_guesses.len() == order.len() {
                    order.iter().map(|&at| second_guesses[at]).collect()
                } else {
                    Vec::new()
                },
                keep: self
                    .trials
                    .finished
                    .get(nth)
                    .map_or(0, |trial| trial.student.keep),
                cost: self.costs.get(nth).cloned().unwrap_or_default(),
            }
        });
        let request = runner.confirming.request;
        Sample {
            students: each.by_ref().take(self.files.len()).collect(),
            lasts: each.by_ref().take(self.lasts.len()).collect(),
            students_on_pixels: each.by_ref().take(self.files.len()).collect(),
            lasts_on_pixels: each.by_ref().take(self.lasts.len()).collect(),
            converted: each.collect(),
            usage: self.usage,
            has_fine_thresholds: true,
            other_proof: request.detours.replacement(),
            changes_per_risk: (!request.counts_changes()
                && !setup.outputs.is_empty()
                && setup.model.has_probabilities())
            .then(|| CHANGES_PER_LOSS * request.lose / request.search_loss()),
            images: order.iter().map(|&at| answers[at].image).collect(),
            rule: ClassRule::new(setup, request, &had, &groups),
            groups,
            truth,
            has_class_labels: !request.counts_changes() && setup.model.has_probabilities(),
        }
    }

    /// For each student, from the tested images that it answers. Empty if their scores were not recorded.
    fn calibrations(
        &self,
        model: &Model,
        tested: &Sample,
        runs: &[Run],
        cascade: &Candidate,
    ) -> Vec<Calibration> {
        let scores = |run: usize| Vec::from_iter(runs[run].rows.iter().flat_map(|row| &row.scores));
        let of_model = scores(self.files.len());
        if of_model.is_empty() {
            return Vec::new();
        }
        let fit = |(step, &student): (usize, &usize)| {
            let of_student = scores(student);
            let answered =
                (0..tested.images.len()).filter(|&at| tested.answering(cascade, Path::Source, at) == step);
            let places = answered.map(|at| (tested.images[at] - runs[0].images.start) as usize);
            Calibration::fit(
                model,
                places.filter_map(|at| Some([&of_student.get(at)?[..], &of_model.get(at)?[..]])),
            )
        };
        cascade.students.iter().enumerate().map(fit).collect()
    }

    fn proved(
        &self,
        runner: &Runner,
        tested: &Sample,
        proof: &Proof,
        runs: &[Run],
        cascade: &Candidate,
        faster_path: Path,
    ) -> Proved {
        let setup = runner.setup;
        let request = runner.confirming.request;
        let images = tested.images.len() as f64;
        let last = &runs[self.files.len() + cascade.last];
        let facts = |path: Path, stored: &Run| PathFacts {
            time_us: tested.time_us(cascade, path),
            speedup: tested.speedup(cascade, path),
            bytes: stored.bytes().as_file,
            // Only a classifier's answers show all changes.
            changed: if cascade.students.is_empty() {
                last.effect(setup, request.measure).changed
            } else {
                tested.changes(cascade, path, &tested.lasts[0]) as f64 / images
            },
            loss: proof
                .paired(cascade, path)
                .map_or(1.0, |paired| 0.0 - paired.difference),
            loss_max: proof.loss_max(cascade, path),
        };
        let audited = |path: Path| {
            binomial::interval(
                tested.changes(cascade, path, tested.last(cascade, path)) as f64,
                images,
            )[1]
        };
        let named = cascade.students.iter().map(|&at| {
            (
                self.trials.finished[at].facts(setup, self.format, None).name,
                &self.costs[at],
            )
        });
        let named = named.chain([(self.lasts[cascade.last].to_string(), tested.last_cost(cascade))]);
        let worst = match setup.model.answer() {
            Answer::Class => tested.worst_class(cascade, false),
            Answer::Labels | Answer::Objects | Answer::Regions => tested
                .worst_class(cascade, true)
                .filter(|_| !setup.model.needs_boxes()),
            Answer::Neighbour | Answer::Numbers | Answer::Text => None,
        };
        Proved {
            cascade: Cascade {
                students: cascade
                    .students
                    .iter()
                    .map(|&at| self.files[at].clone())
                    .collect(),
                format: self.format,
                keeps: cascade
                    .students
                    .iter()
                    .map(|&at| tested.students[at].keep)
                    .collect(),
                threshold: cascade.threshold,
                deferred: cascade.deferred.iter().cloned().collect(),
                watched: cascade.watched.clone(),
                calibrations: self.calibrations(&setup.model, tested, runs, cascade),
                scaled_jpeg: !tested.students_on_pixels.is_empty() && !cascade.students.is_empty(),
                last: self.lasts[cascade.last].clone(),
            },
            steps: named
                .enumerate()
                .map(|(nth, (name, cost))| StepFacts {
                    name,
                    net_us: cost.net.image_us(),
                    answers: tested.answered(cascade, nth),
                })
                .collect(),
            on_source: facts(Path::Source, &last.on_originals()),
            converted: (faster_path == Path::Converted).then(|| facts(faster_path, &runs[runs.len() - 1])),
            worst_class: worst.map(|(class, [lost, all])| WorstClass {
                name: setup.class(class),
                lost: lost as u32,
                images: all as u32,
            }),
            classes: proof.classes(cascade, faster_path),
            deferred: cascade
                .deferred
                .iter()
                .map(|answer| {
                    let classes = setup.model.classes_in(answer, setup.width as usize);
                    classes.iter().map(|&class| setup.counted_class(class)).collect()
                })
                .collect(),
            watched: cascade
                .watched
                .iter()
                .map(|&(class, _)| setup.class(class))
                .collect(),
            changes_max: tested
                .source_paths()
                .into_iter()
                .chain([faster_path])
                .map(audited)
                .fold(request.lose, f64::max)
                .min(CHANGES_MAX),
        }
    }
}
