//! Runs trainings with the worker's own stage, from reading the base to writing weights.

use crate::BATCH;
use crate::images::Imported;
use imgcalc_data::Base;
use imgcalc_shared::dataset::Subset;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::{Input, Start, Task, TrainTask};
use imgcalc_shared::training::{Hyper, Net};
use imgcalc_trainer::stages::{self, Attempt, Cadence, Context, Observer, Progress};
use serde::{Deserialize, Serialize};
use std::cell::Cell;
use std::time::{Duration, Instant};

/// Only a few, because validation is not measured.
pub const VALIDATION_IMAGES: u32 = 64;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Training {
    pub dataset: Digest,
    /// Number of training images, starting from the first.
    pub images: u32,
    pub input: Input,
    pub net: Net,
    pub epochs: u32,
    /// Images per step.
    pub batch: u32,
    /// Each run needs a different seed. Otherwise, it would continue from the previous run's checkpoint.
    pub seed: u64,
    pub threads: u16,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Trained {
    /// Excludes validation.
    pub images_per_second: f64,
    /// Bytes read from the base.
    pub bytes_read: u64,
    /// Time until the first step: reading, decoding and building the net.
    pub seconds_before: f64,
    /// Duration of the whole task.
    pub seconds: f64,
}

impl Training {
    /// One epoch of a small net on pixels.
    pub fn new(imported: &Imported, images: u32, threads: u16) -> Training {
        Training {
            dataset: imported.manifest.digest,
            images,
            input: Input::Pixels,
            net: Net::SmallResnet {
                width: 4,
                blocks: vec![1, 1],
            },
            epochs: 1,
            batch: BATCH,
            seed: 0,
            threads,
        }
    }

    fn hyper(&self) -> Hyper {
        Hyper {
            learning_rate: 0.01,
            batch_size: self.batch,
            epochs: self.epochs,
            seed: self.seed,
            ..Hyper::default()
        }
    }

    /// The hyper-parameters for PyTorch. A task's JSON would omit defaults.
    pub fn hyper_json(&self) -> serde_json::Value {
        let hyper = self.hyper();
        serde_json::json!({
            "learning_rate": hyper.learning_rate,
            "momentum": hyper.momentum,
            "weight_decay": hyper.weight_decay,
            "batch_size": hyper.batch_size,
            "epochs": hyper.epochs,
            "seed": hyper.seed,
        })
    }

    pub fn run(&self, context: &mut Context) -> anyhow::Result<Trained> {
        let task = Task::Train(TrainTask {
            dataset: self.dataset,
            images: Subset::first(self.images, VALIDATION_IMAGES, 0),
            input: self.input,
            net: self.net.clone(),
            hyper: self.hyper(),
            start: Start::Scratch,
            threads: self.threads,
            range: None,
            mix: Vec::new(),
            lessons: None,
            teaching: None,
        });
        let attempt = Attempt {
            token: 1,
            weights: None,
        };
        let begin = Instant::now();
        let mut watch = Watch {
            images_per_second: f64::NAN,
            first_step: Cell::new(None),
        };
        let before = context.base().bytes_read();
        stages::run(&task, attempt, context, &mut watch)?;
        let first_step = watch.first_step.get();
        Ok(Trained {
            images_per_second: watch.images_per_second,
            bytes_read: context.base().bytes_read() - before,
            seconds_before: first_step.map_or(f64::NAN, |at| (at - begin).as_secs_f64()),
            seconds: begin.elapsed().as_secs_f64(),
        })
    }
}

/// A context like a runner's, but without checkpoints in the middle of a measurement.
pub fn context(url: &str, threads: u16) -> anyhow::Result<Context> {
    let never = Duration::from_secs(86_400);
    let cadence = Cadence {
        min: never,
        max: never,
    };
    Ok(Context::new(Base::open(url)?, threads, cadence))
}

struct Watch {
    images_per_second: f64,
    first_step: Cell<Option<Instant>>,
}

impl Observer for Watch {
    fn progress(&mut self, progress: &Progress) {
        self.images_per_second = progress.images_per_second;
    }

    fn should_stop(&self) -> bool {
        // Called before every step.
        if self.first_step.get().is_none() {
            self.first_step.set(Some(Instant::now()));
        }
        false
    }
}
