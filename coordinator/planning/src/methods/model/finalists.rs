//! Tests a model's formats and ordinary files on the unseen images.

use imgcalc_shared::model::Answer;
use imgcalc_shared::task::ModelAnswer;

use super::runs::Run;
use crate::confirm::Confirm;
use crate::confirm::guard::{Images, Miss, Risks, Trial, guard};
use crate::confirm::recall::{ClassCheck, Loss, Protection};
use crate::methods::model::ModelSetup;

/// Finalists are named by their places in both lists of runs.
pub(crate) struct FinalistRuns<'a> {
    pub(crate) setup: &'a ModelSetup,
    pub(crate) request: &'a Confirm,
    pub(super) choosing: &'a [Run<'a>],
    pub(crate) tested: &'a [Run<'a>],
}

pub(crate) struct Verdicts {
    /// The finalists that hold. `None` before version 0.5.0, when the first failure ended the tests.
    pub(crate) holding: Option<Vec<usize>>,
    /// One for each finalist, if classes are protected.
    pub(crate) checks: Vec<ClassCheck>,
    /// For a recommendation that has no [`ClassCheck::protection`].
    pub(crate) protection: Option<Protection>,
}

impl FinalistRuns<'_> {
    /// Whether the images for choosing show that it will probably fail.
    pub(super) fn is_weak(&self, finalist: usize) -> bool {
        let run = &self.choosing[finalist];
        let rule = run.class_rule(self.setup, self.request);
        run.effect(self.setup, self.request.measure).loss > self.request.lose
            || rule.is_some_and(|rule| !rule.endangered(&run.class_losses(self.setup)).is_empty())
    }

    pub(super) fn test(&self, order: &[usize]) -> Verdicts {
        let rule = self.tested[0].class_rule(self.setup, self.request);
        let earlier = self.choosing[0].class_rule(self.setup, self.request);
        let images = rule.as_ref().map(|tested| Images {
            tested,
            earlier: earlier.as_ref(),
            further: None,
        });
        let guarded = guard(self, order, images, Risks::of_finalists(order.len()));
        Verdicts {
            checks: (0..order.len())
                .filter_map(|finalist| guarded.check(self, images?, &finalist))
                .collect(),
            protection: images.and_then(|images| guarded.protection(self, images, None)),
            holding: Some(guarded.holding),
        }
    }

    fn misses_in(&self, run: &Run, is_earlier: bool) -> Vec<Miss<'static>> {
        let setup = self.setup;
        let answers = run.answers(&setup.model);
        let labels: Vec<&u16> = run.parts.iter().flat_map(|part| &part.labels).collect();
        let miss = |loss: Loss| {
            let label = setup.outputs.get(usize::from(*labels[loss.image]));
            Miss {
                loss,
                is_earlier,
                is_correction: setup.model.answer() == Answer::Class
                    && label.is_some_and(|&label| answers[loss.image].after == Some(vec![label])),
                answer: None,
            }
        };
        run.class_losses(setup).into_iter().map(miss).collect()
    }
}

impl Trial for FinalistRuns<'_> {
    type Candidate = usize;

    fn is_within_lose(&self, &finalist: &usize, z: f64) -> bool {
        let run = &self.tested[finalist];
        let reference = run.on_originals().evaluated(self.setup);
        let answers = run.evaluated(self.setup).answers;
        let paired = self
            .request
            .paired(&[&answers], &[&reference.answers], &reference.groups);
        paired.loss_at(z) < self.request.lose
    }

    fn losses(&self, &finalist: &usize) -> Vec<Vec<Loss>> {
        vec![self.tested[finalist].class_losses(self.setup)]
    }

    fn misses(&self, &finalist: &usize) -> Vec<Vec<Miss<'_>>> {
        let earlier = self.misses_in(&self.choosing[finalist], true);
        vec![[self.misses_in(&self.tested[finalist], false), earlier].concat()]
    }

    fn deferring(&self, _: &usize, _: &[&ModelAnswer]) -> Option<usize> {
        None
    }

    fn cost(&self, &finalist: &usize) -> f64 {
        self.tested[finalist].bytes().in_dataset
    }
}
