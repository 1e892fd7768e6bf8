//! Which step gets an image next, and whose answer stands. It has no I/O, clock or randomness: its caller runs the nets, and tosses
//! the audit's coin.
//!
//! ```text
//! step 0 ─ unsure ─▶ step 1 ─ unsure ─▶ last step ─▶ answer
//!   │                  │                    ▲
//!   └────── sure ──────┴┬─ deferred, or audited
//!                       └▶ answer
//! ```

use imgcalc_shared::model::{Calibration, Model, Verdict, is_watched};
use imgcalc_shared::package::Students;

use crate::loss::{self, Difference};
use crate::{Error, Prediction};

/// Stands for an answer to an image that the model gives none for.
const NO_CLASS: u16 = u16::MAX;

/// The rules of a package. Steps are numbered from 0. By default, there is only the last one.
#[derive(Clone, Debug, Default)]
pub struct Cascade {
    /// One for each early step.
    thresholds: Vec<f32>,
    /// The model, if the early steps are its students.
    teacher: Option<Model>,
    /// See [`Students::deferred`].
    deferred: Vec<Vec<u16>>,
    /// See [`Students::watched`].
    watched: Vec<(u16, f32)>,
    /// See [`Students::calibrations`].
    calibrations: Vec<Calibration>,
}

/// How far an image has come. `S` marks an image that the audit has drawn.
#[derive(Debug)]
pub struct Progress<S> {
    /// The step that has seen it last, with its answer.
    latest: Option<(usize, Prediction)>,
    /// On that answer.
    verdict: Verdict,
    trusts_students: bool,
    sample: Option<S>,
}

impl Cascade {
    pub fn of_students(model: &Model, students: &Students) -> Cascade {
        Cascade {
            thresholds: vec![students.threshold; students.keeps.len()],
            teacher: Some(model.clone()),
            deferred: students.deferred.clone(),
            watched: students.watched.clone(),
            calibrations: students.calibrations.clone(),
        }
    }

    /// For `deploy --incremental`, where a step is as confident as its highest probability.
    pub fn incremental(thresholds: Vec<f32>) -> Cascade {
        Cascade {
            thresholds,
            ..Cascade::default()
        }
    }

    pub fn last(&self) -> usize {
        self.thresholds.len()
    }

    /// The step that the image needs now; `None` once it has its answer.
    pub fn next<S>(&self, progress: &Progress<S>) -> Option<usize> {
        match progress.verdict {
            Verdict::Final if progress.sample.is_none() => None,
            Verdict::Unsure if progress.trusts_students => {
                Some(progress.latest().map_or(0, |(step, _)| step + 1))
            }
            Verdict::Final | Verdict::Unsure | Verdict::Deferred => Some(self.last()),
        }
    }

    /// What becomes of a step's answer, apart from the audit.
    pub fn verdict(&self, step: usize, prediction: &Prediction) -> Result<Verdict, Error> {
        let Some(&threshold) = self.thresholds.get(step) else {
            return Ok(Verdict::Final);
        };
        let Some(model) = &self.teacher else {
            let (_, confidence) = prediction.best().ok_or(Error::Classes)?;
            return Ok(Verdict::of(confidence, threshold, || false));
        };
        let probabilities = loss::probabilities(prediction, model)?;
        let confidence = model.confidence(probabilities);
        let is_deferred = || {
            !self.watched.is_empty()
                && is_watched(&self.watched, model.second_guess(probabilities), confidence)
                || !self.deferred.is_empty()
                    && self
                        .deferred
                        .binary_search(&model.decision(probabilities))
                        .is_ok()
        };
        Ok(Verdict::of(confidence, threshold, is_deferred))
    }

    /// Takes a step's answer. When an audited image ends, returns its mark, and what it would have lost without the audit.
    pub fn record<S>(
        &self,
        progress: &mut Progress<S>,
        step: usize,
        prediction: Prediction,
    ) -> Result<Option<(S, Difference)>, Error> {
        let is_last = step == self.last();
        let mut audited = None;
        if let Some(sample) = progress.sample.take_if(|_| is_last)
            && let Some(model) = &self.teacher
        {
            let early = progress.latest().filter(|_| progress.verdict == Verdict::Final);
            let unaudited = early.map_or(&prediction, |(_, own)| own);
            audited = Some((sample, Difference::of([&prediction, unaudited], model)?));
        }
        if is_last || progress.trusts_students {
            progress.verdict = self.verdict(step, &prediction)?;
        }
        let prediction = match self.teacher.as_ref().filter(|_| !is_last) {
            Some(model) => loss::as_model(prediction, model, self.calibrations.get(step)),
            None => prediction,
        };
        progress.latest = Some((step, prediction));
        Ok(audited)
    }

    /// Takes a step's error. If the audit has drawn the image, a student's answer in place of the model's error is a change.
    pub fn record_error<S>(&self, progress: &mut Progress<S>, why: &Error) -> Option<(S, Difference)> {
        // A failure of the runtime says nothing about the image.
        let is_changed = progress.verdict == Verdict::Final && !matches!(why, Error::Runtime(_));
        let classes = [Vec::new(), vec![NO_CLASS]];
        Some((
            progress.sample.take_if(|_| is_changed)?,
            Difference { is_changed, classes },
        ))
    }
}

impl<S> Progress<S> {
    pub fn new(sample: Option<S>) -> Progress<S> {
        Progress {
            latest: None,
            verdict: Verdict::Unsure,
            trusts_students: true,
            sample,
        }
    }

    /// After the audit's alarm, only the last step's answer is final.
    pub fn distrust_students(&mut self) {
        self.trusts_students = false;
    }

    /// The step that has seen it last, with its answer. That is provisional while [`Cascade::next`] names a step.
    pub fn latest(&self) -> Option<&(usize, Prediction)> {
        self.latest.as_ref()
    }

    pub fn into_latest(self) -> Option<(usize, Prediction)> {
        self.latest
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::digest::Digest;
    use serde_json::json;

    fn cascade(kind: &str, deferred: Vec<Vec<u16>>) -> Cascade {
        let model = json!({
            "digest": Digest::of(b"m"), "kind": kind, "outputs": [], "size": {"height": 8, "width": 8}, "channels": 1,
            "resize": "stretch:bilinear", "bgr": false, "mean": [0, 0, 0], "std": [1, 1, 1], "threshold": 0.5,
        });
        Cascade {
            thresholds: vec![0.5; 2],
            teacher: serde_json::from_value(model).unwrap(),
            deferred,
            watched: Vec::new(),
            calibrations: Vec::new(),
        }
    }

    /// Each step gives class 0 this probability. Returns the steps that ran, and whether the audit saw a change.
    fn walk(cascade: &Cascade, mut progress: Progress<()>, shares: [f32; 3]) -> (Vec<usize>, Option<bool>) {
        let mut steps = Vec::new();
        let mut audited = None;
        while let Some(step) = cascade.next(&progress).filter(|_| steps.len() < 9) {
            let prediction = Prediction::Probabilities(vec![shares[step], 1.0 - shares[step]]);
            audited = cascade.record(&mut progress, step, prediction).unwrap();
            steps.push(step);
        }
        (steps, audited.map(|((), difference)| difference.is_changed))
    }

    #[test]
    fn the_first_sure_step_answers_unless_the_answer_is_deferred_or_audited() {
        let cascade = cascade("classifier", vec![vec![1]]);
        for (shares, plain, audited, is_changed) in [
            ([0.75, 0.0, 1.0], vec![0], vec![0, 2], false),
            ([0.74, 0.9, 0.0], vec![0, 1], vec![0, 1, 2], true),
            ([f32::NAN, 0.6, 0.4], vec![0, 1, 2], vec![0, 1, 2], false),
            ([0.1, 0.9, 1.0], vec![0, 2], vec![0, 2], false),
        ] {
            assert_eq!(walk(&cascade, Progress::new(None), shares), (plain, None));
            assert_eq!(
                walk(&cascade, Progress::new(Some(())), shares),
                (audited, Some(is_changed))
            );
            let mut alarmed = Progress::new(None);
            alarmed.distrust_students();
            assert_eq!(walk(&cascade, alarmed, shares), (vec![2], None));
        }
    }

    #[test]
    fn a_watched_second_guess_goes_straight_to_the_model_up_to_its_confidence() {
        let cascade = Cascade {
            watched: vec![(1, 0.75)],
            ..cascade("classifier", Vec::new())
        };
        for (first, steps) in [
            (0.875, vec![0, 2]),
            (0.9, vec![0]),
            (0.125, vec![0]),
            (0.6, vec![0, 1]),
        ] {
            assert_eq!(
                walk(&cascade, Progress::new(None), [first, 1.0, 1.0]).0,
                steps,
                "{first}"
            );
        }
    }

    #[test]
    fn a_student_s_answer_is_judged_on_its_own_scale_and_given_on_the_model_s() {
        let cascade = Cascade {
            calibrations: vec![Calibration(vec![[0.5, 0.5], [1.0, 0.75]]); 2],
            ..cascade("classifier", Vec::new())
        };
        let mut progress = Progress::<()>::new(None);
        cascade
            .record(&mut progress, 0, Prediction::Probabilities(vec![0.75, 0.25]))
            .unwrap();
        assert_eq!(cascade.next(&progress), None);
        assert_eq!(
            progress.into_latest(),
            Some((0, Prediction::Probabilities(vec![0.625, 0.375])))
        );
    }

    #[test]
    fn an_answer_in_place_of_the_model_s_error_is_audited_as_a_change() {
        let cascade = cascade("classifier", Vec::new());
        for (share, expected) in [(0.9, Some(true)), (0.6, None)] {
            let mut progress = Progress::new(Some(()));
            cascade
                .record(
                    &mut progress,
                    1,
                    Prediction::Probabilities(vec![share, 1.0 - share]),
                )
                .unwrap();
            let audited = cascade.record_error(&mut progress, &Error::Classes);
            assert_eq!(audited.map(|((), difference)| difference.is_changed), expected);
        }
    }

    #[test]
    fn a_detector_s_student_answers_only_that_there_is_nothing() {
        let cascade = cascade("yolo", Vec::new());
        let nothing = Prediction::Objects(Vec::new(), Vec::new());
        let object =
            serde_json::from_value(json!({"class": 3, "score": 0.9, "edges": [0, 0, 1, 1]})).unwrap();
        let two = Prediction::Objects(vec![object; 2], Vec::new());
        for (share, next, is_lost) in [(0.1, None, true), (0.6, Some(1), false), (1.0, Some(1), false)] {
            let said = Prediction::Probabilities(vec![share]);
            let mut progress = Progress::<()>::new(None);
            cascade.record(&mut progress, 0, said.clone()).unwrap();
            assert_eq!(
                (cascade.next(&progress), &progress.latest().unwrap().1),
                (next, &nothing)
            );

            let mut audited = Progress::new(Some(()));
            cascade.record(&mut audited, 0, said).unwrap();
            let ((), difference) = cascade.record(&mut audited, 2, two.clone()).unwrap().unwrap();
            let left = if is_lost { Vec::new() } else { vec![3] };
            assert_eq!(
                (difference.is_changed, difference.classes),
                (is_lost, [vec![3], left])
            );
        }
    }

    #[test]
    fn answers_without_probabilities_are_neither_trusted_nor_audited_as_unchanged() {
        let cascade = cascade("embedder", Vec::new());
        for prediction in [
            Prediction::Vector(vec![1.0, 0.0]),
            Prediction::Objects(Vec::new(), Vec::new()),
        ] {
            for step in [0, 2] {
                let result = cascade.record(&mut Progress::new(Some(())), step, prediction.clone());
                assert!(matches!(result, Err(Error::NoProbabilities(_))), "{result:?}");
            }
        }
    }
}
