//! What batches, devices and measured times mean for a faster model. Its student is unsure of every tenth image.

use imgcalc_shared::task::{
    BatchTimes, CascadeStep, Conditions, FasterStep, Measured, ModelStep, ModelTask, Outcome, StepCost, Task,
};

use super::faster::made_up;
use super::model::resolved;
use crate::build::Build;
use crate::methods::students::{Limit, Speedup};
use crate::testing::run_with;

/// A simulated machine. All times are in µs.
#[derive(Clone, Copy)]
struct Device {
    /// The sizes to which the model's batches are padded.
    sizes: &'static [u32],
    launch: f64,
    /// For each image in a run of the model.
    image: f64,
    /// A full decoding. A scaled one takes a tenth of it.
    decoding: f64,
    conditions: Conditions,
    /// What the chosen cascade is measured at.
    speedup: f64,
}

const CPU: Device = Device {
    sizes: &[1],
    launch: 0.0,
    image: 1000.0,
    decoding: 0.0,
    conditions: Conditions {
        decoders: None,
        disturbance: 0.9,
    },
    speedup: 4.0,
};

const GPU: Device = Device {
    sizes: &[1, 4, 16, 32],
    launch: 2000.0,
    image: 100.0,
    conditions: Conditions {
        decoders: Some(8),
        disturbance: 0.0,
    },
    ..CPU
};

impl Device {
    /// A student needs a fifth of the model's launches. Float16 halves the rest of the time, and int8 gains nothing.
    fn cost(self, step: &CascadeStep) -> StepCost {
        let (sizes, launch, image, is_scaled) = match step {
            CascadeStep::Last(last, _) => {
                let image = last.float16.as_ref().map_or(self.image, |_| self.image / 2.0);
                (self.sizes, self.launch, image, last.scaled_jpeg)
            }
            CascadeStep::Student(_) | CascadeStep::ScaledStudent(_) => {
                (GPU.sizes, self.launch / 5.0, 1.0, true)
            }
        };
        let decoding = self.decoding / if is_scaled { 10.0 } else { 1.0 };
        StepCost {
            first_us: decoding,
            later_us: decoding,
            converted_us: 0.0,
            net: BatchTimes {
                rows: sizes
                    .iter()
                    .map(|&size| (size, launch + image * f64::from(size)))
                    .collect(),
                is_padded: sizes != [1],
            },
        }
    }

    fn outcome(self, task: &Task) -> Option<Outcome> {
        let mut found = made_up(task)?;
        match (step(task), &mut found) {
            (Some(FasterStep::Price { steps, .. }), Outcome::StepCosts { rows, conditions }) => {
                *rows = steps.iter().map(|step| self.cost(step)).collect();
                *conditions = self.conditions;
            }
            (
                Some(FasterStep::Measure {
                    at_once, converted, ..
                }),
                Outcome::Measured(times),
            ) => {
                let time_us = if *at_once == 1 {
                    200.0
                } else if *converted {
                    80.0
                } else {
                    100.0
                };
                *times = Measured {
                    model_us: 100.0 * self.speedup,
                    time_us,
                    decoding_us: time_us - 70.0,
                    students_us: 50.0,
                    last_us: 20.0,
                    conditions: self.conditions,
                };
            }
            (_, Outcome::Lightened(found)) => found.scaled_jpeg = self.decoding > 0.0,
            _ => {}
        }
        Some(found)
    }

    fn build(self, batch: u32) -> Build {
        let mut build = resolved(
            &format!("[faster]\nplain = [[4, 8]]\nbatch = {batch}"),
            1600,
            &["x"],
        )
        .unwrap();
        if self.conditions.decoders.is_some() {
            build.confirm.as_mut().unwrap().hardware = "gpu-simulated".into();
        }
        build
    }

    fn search(self, batch: u32) -> Speedup {
        let (plan, results) = run_with(&self.build(batch), |_| 0, |task| self.outcome(task));
        assert!(plan.complete && plan.tasks.iter().all(|one| one.task.accepts(&results[&one.id])));
        plan.findings.faster().cloned().unwrap()
    }
}

fn step(task: &Task) -> Option<&FasterStep> {
    let Task::Model(ModelTask {
        step: ModelStep::Faster(step),
        ..
    }) = task
    else {
        return None;
    };
    Some(step)
}

fn steps(found: &Speedup) -> Vec<&str> {
    found
        .best
        .iter()
        .flat_map(|best| &best.steps)
        .map(|step| step.name.as_str())
        .collect()
}

const STUDENT: &str = "small net of width 4, 8×8";

#[test]
fn the_headline_is_what_was_measured_and_a_cascade_that_then_gains_nothing_is_withdrawn() {
    assert_eq!(CPU.search(32).measured.unwrap().converted, None);
    let found = Device {
        decoding: 100.0,
        ..CPU
    }
    .search(32);
    let best = found.best.as_ref().unwrap();
    let measured = found.measured.as_ref().unwrap();
    assert!(found.expected > 8.0 && best.cascade.scaled_jpeg && !measured.is_disturbed);
    // The audit of the timing takes only images that are unsure anyway, so the model's 20 µs count as 21.8.
    let rounded = |speedup: f64| (1e4 * 400.0 / speedup).round() / 1e4;
    assert_eq!(
        [
            found.model_us,
            rounded(best.on_source.speedup),
            rounded(measured.single.speedup)
        ],
        [400.0, 101.8, 201.8]
    );
    assert_eq!(
        [measured.on_source.limit, measured.single.limit],
        [Limit::Students, Limit::Decoding]
    );
    assert_eq!(
        (
            rounded(best.converted.as_ref().unwrap().speedup),
            best.pays_to_convert()
        ),
        (81.8, false)
    );

    let found = Device { speedup: 1.05, ..CPU }.search(32);
    assert!(found.best.is_none() && found.measured.is_some());
}

#[test]
fn a_fixed_batch_gets_students_only_if_enough_images_come_at_once() {
    let fixed = Device { sizes: &[32], ..CPU };
    assert_eq!(steps(&fixed.search(32)), [""; 0]);
    for batch in [1, 256] {
        let found = fixed.search(batch);
        assert_eq!(steps(&found), [STUDENT, "your model"]);
        assert_eq!(found.measured.unwrap().fixed_batch, Some(32));
    }
}

#[test]
fn on_a_gpu_float16_competes_and_launches_and_decoding_limit_the_gain() {
    let found = GPU.search(256);
    assert_eq!(steps(&found), [STUDENT, "your model in float16"]);
    assert!(found.variants.iter().all(|one| one.last.int8.is_none()));
    // With four images, launches are nearly all of the time.
    assert_eq!(steps(&GPU.search(4)), [STUDENT, "your model"]);
    assert!(GPU.search(4).expected < 2.5 && found.expected > 5.0);

    // Eight cores feed the GPU in time, or else a faster net gains nothing.
    let with_decoding = |decoding: f64| Device { decoding, ..GPU }.search(256);
    assert!((with_decoding(400.0).expected - found.expected).abs() < 1e-9);
    assert_eq!(steps(&with_decoding(1e6)), ["your model, with scaled decoding"]);

    let mut busy = GPU;
    busy.conditions.disturbance = 0.5;
    assert!(busy.search(256).measured.unwrap().is_disturbed && !found.measured.unwrap().is_disturbed);
}

#[test]
fn scaled_decoding_alone_gives_no_drop_in_file() {
    let device = Device { decoding: 1e6, ..CPU };
    let model = device.build(32).model().unwrap().model.clone();
    assert!(
        device
            .search(32)
            .for_drop_in(&model)
            .unwrap_err()
            .contains("scaled decoding")
    );
}

#[test]
fn students_must_hold_both_with_scaled_and_with_full_decoding() {
    for spoils_scaled in [false, true] {
        let (plan, _) = run_with(
            &CPU.build(32),
            |_| 0,
            |task| {
                let mut found = CPU.outcome(task)?;
                if let (
                    Task::Model(own),
                    Some(FasterStep::Compare { steps, .. }),
                    Outcome::Compared(compared),
                ) = (task, step(task), &mut found)
                {
                    for (step, row) in steps
                        .iter()
                        .zip(&mut compared.rows)
                        .filter(|_| own.images.start >= 400)
                    {
                        if step.student().is_some()
                            && matches!(step, CascadeStep::ScaledStudent(_)) == spoils_scaled
                        {
                            row.changed = own
                                .images
                                .clone()
                                .step_by(7)
                                .map(|image| (image, vec![2]))
                                .collect();
                        }
                    }
                }
                Some(found)
            },
        );
        assert_eq!(steps(&plan.findings.faster().cloned().unwrap()), [""; 0]);
    }
}

#[test]
fn a_drop_in_file_with_a_fixed_batch_is_timed_on_the_usual_share_of_calls_with_an_unsure_image() {
    let device = Device {
        sizes: &[32],
        image: 2000.0,
        ..CPU
    };
    let is_unsure = |image: u32| {
        image
            .wrapping_mul(2_654_435_761)
            .rotate_left(13)
            .wrapping_mul(40_503)
            .is_multiple_of(100)
    };
    let (plan, _) = run_with(
        &device.build(256),
        |_| 0,
        |task| {
            let mut found = device.outcome(task)?;
            if let (Task::Model(own), Outcome::Compared(compared)) = (task, &mut found) {
                for row in &mut compared.rows {
                    let each = own.images.clone().zip(&mut row.confidences);
                    each.for_each(|(image, own)| *own = if is_unsure(image) { 0.1 } else { 0.9 });
                    let wrong = own
                        .images
                        .clone()
                        .filter(|&image| is_unsure(image) && !row.confidences.is_empty());
                    row.changed = wrong.map(|image| (image, vec![1 - (image % 2) as u16])).collect();
                }
            }
            Some(found)
        },
    );
    let found = plan.findings.faster().cloned().unwrap();
    let usual = 1.0 - (1.0 - found.best.unwrap().steps[1].answers).powi(32);
    let [timing, _] = found.measured.unwrap().drop_in;
    let images: Vec<u32> = timing.images.collect();
    let calls = images.chunks(32);
    let unsure = calls.clone().filter(|call| call.iter().copied().any(is_unsure));
    let share = unsure.count() as f64 / calls.len() as f64;
    assert!(usual > 0.1 && timing.missing != 0.0);
    assert!((share + timing.missing - usual).abs() < 1e-9);
}

#[test]
fn the_timed_images_have_the_usual_share_of_unsure_ones() {
    // The first tested images are all unsure, and the next are all sure.
    let device = Device { image: 1e6, ..CPU };
    let (plan, _) = run_with(
        &device.build(1),
        |_| 0,
        |task| {
            let mut found = device.outcome(task)?;
            if let (Task::Model(own), Outcome::Compared(compared)) = (task, &mut found) {
                for row in &mut compared.rows {
                    let each = own
                        .images
                        .clone()
                        .zip(&mut row.confidences)
                        .filter(|(image, _)| *image >= 400);
                    each.for_each(|(image, own)| *own = if image < 560 { 0.1 } else { 0.9 });
                    row.changed.retain(|(image, _)| *image < 560);
                }
            }
            Some(found)
        },
    );
    let images = plan
        .findings
        .faster()
        .cloned()
        .unwrap()
        .measured
        .unwrap()
        .on_source
        .images;
    let unsure = 560_u32.saturating_sub(images.start);
    assert!(
        (80..100).contains(&images.len()) && (5..14).contains(&unsure),
        "{images:?}"
    );
}

#[test]
fn only_an_unusual_batch_changes_the_id_and_none_changes_a_training() {
    let mut stored = CPU.build(32);
    crate::migration::unmeasure(&mut stored);
    assert_eq!(stored.id(), CPU.build(32).id());
    assert_ne!(stored.id(), CPU.build(1).id());
    let [usual, single] = [32, 1].map(|batch| run_with(&CPU.build(batch), |_| 0, |task| CPU.outcome(task)).0);
    for own in single
        .tasks
        .iter()
        .filter(|own| usual.tasks.iter().all(|other| other.id != own.id))
    {
        assert!(
            matches!(step(&own.task), Some(FasterStep::Measure { .. })),
            "{}",
            own.task
        );
    }
    for own in &usual.tasks {
        match &own.task {
            Task::ProfileExecute(task) => assert!(task.cpu_time),
            Task::ProfileTraining(task) => assert!(task.cpu_time),
            Task::Model(task) if task.images.end > 400 => {
                assert!(matches!(
                    step(&own.task),
                    Some(FasterStep::Compare { .. } | FasterStep::Measure { .. })
                ));
            }
            _ => {}
        }
    }
}
