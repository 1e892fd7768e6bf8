//! How a student learns, in a search and on a folder.

use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::model::{Answer, Model};
use imgcalc_shared::task::{Lesson, Lessons};
use imgcalc_shared::training::{Augment, Hyper, Optimizer, Representation};

use super::Student;
use crate::methods::model::ModelSetup;

/// The factor of the lessons. At the lowest frequencies, a student hardly notices another.
pub(crate) const FACTOR: u16 = 8;
pub(crate) const BATCH: u32 = 32;
/// Images are flipped or turned only if the model keeps this share of its answers then.
const INVARIANCE_MIN: f64 = 0.88;
/// This share of a pretrained net's weights, the first ones, stay as they are. They see the largest pictures, so they would take a
/// third of the time.
const FROZEN: f64 = 0.02;
/// Its [`Lessons::temperature`] and [`Lessons::balance`]. Small classes would otherwise lose most, and hold the threshold up.
const TEMPERATURE: f64 = 2.0;
const BALANCE: f64 = 8.0;

pub(crate) fn lessons(setup: &ModelSetup, train: Vec<Lesson>, validation: Vec<Lesson>) -> Lessons {
    let threshold = if setup.model.kind.detects() {
        Some(0.5)
    } else {
        (setup.model.answer() == Answer::Labels).then_some(setup.model.threshold)
    };
    Lessons {
        train,
        validation,
        classes: setup.student_outputs(),
        threshold,
        mean_of: Vec::new(),
        features: Vec::new(),
        keeps_statistics: false,
        frozen: None,
        temperature: None,
        balance: None,
    }
}

/// For the head of a pretrained net. Balance would move the probabilities to which a model's own threshold applies.
pub(crate) fn for_head(lessons: &Lessons, model: &Model) -> Lessons {
    let has_one_class = lessons.threshold.is_none();
    Lessons {
        temperature: has_one_class.then_some(TEMPERATURE),
        balance: (has_one_class && !model.rules.abstains).then_some(BALANCE),
        ..lessons.clone()
    }
}

impl Student {
    /// For a training of its whole net.
    pub(crate) fn lessons(&self, lessons: &Lessons, model: &Model) -> Lessons {
        if self.is_small() {
            return lessons.clone();
        }
        Lessons {
            keeps_statistics: true,
            frozen: Some(FROZEN),
            ..for_head(lessons, model)
        }
    }

    /// For pictures of this size, in this format.
    pub(crate) fn hyper(
        &self,
        lessons: &Lessons,
        format: Format,
        size: Size,
        batch: u32,
        epochs: u32,
    ) -> Hyper {
        let invariance = lessons.train.first().and_then(|first| first.invariance);
        let [across, down, turned] = invariance
            .unwrap_or_default()
            .map(|share| f64::from(share >= INVARIANCE_MIN));
        let augment = Augment {
            horizontal_flip: 0.5 * across,
            vertical_flip: 0.5 * down,
            rotation: 0.75 * turned * down,
            translation: 0.08,
            ..Augment::default()
        };
        Hyper {
            learning_rate: self.learning_rate,
            weight_decay: 0.05,
            batch_size: batch,
            epochs,
            optimizer: Optimizer::AdamW,
            warmup_epochs: u32::from(epochs >= 4),
            augment: augment.in_format(format, size),
            representation: Representation::Picture(self.normalisation),
            ..Hyper::default()
        }
    }
}
