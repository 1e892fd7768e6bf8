//! When a small net learns, and for how long. A larger folder buys more lessons and a longer training.

use imgcalc_shared::predict::{Round, Stage};

use super::courses::Taught;
use super::{
    Candidate, Job, LESSONS_MIN, MODEL_SHARE_MIN, NO_STUDENTS, Next, Progress, RISK_MAX, Sample, TIMED,
};

/// The shares of the images in the first lessons and in each round of unsure ones, with the least and most images.
const LESSONS: Sample = Sample(0.04, LESSONS_MIN, 20_000);
const UNSURE: Sample = Sample(0.05, 128, 6_000);
/// The first trainings may take this share of the time that they can save, and a further one the next share.
pub(super) const FIRST_BUDGET: f64 = 0.04;
const NEXT_BUDGET: f64 = 0.25;
/// The time on all cores or GPUs may be this multiple of a budget, because the others go on with the model's answers.
const WAITING_FACTOR: f64 = 2.0;
/// A good student needs only a small share of the model's time for all images. So all workers together wait for at most this share of it,
/// or for the next number of seconds.
const WAITED_SHARE: f64 = 0.005;
const WAITED_SECONDS: f64 = 100.0;
/// A training takes between these seconds. An interrupted one starts anew.
const SECONDS: [f64; 2] = [2.0, 1_200.0];
/// With less training, a small net does not catch up with a head.
const SECONDS_AGAINST_HEAD: f64 = 60.0;
/// The first lessons may take this share of the time that a small net can save against another student.
const LESSONS_BUDGET: f64 = 0.25;
const TRAININGS_MAX: usize = 3;
/// A student searches for unsure images for at most this share of the model's time for all.
const SEARCH_BUDGET: f64 = 0.02;
/// Maximum number of images in one search for unsure ones. The student's validation cannot set the threshold for a smaller share.
const SEARCHED_MAX: f64 = 120_000.0;

impl Job<'_> {
    pub(super) fn with_small_net(&self, rival: Option<&Candidate>) -> Progress {
        if self.students.is_empty() {
            return Progress::Out(NO_STUDENTS.into());
        }
        let has_trained = self.current().any(|round| matches!(round.stage, Stage::Learn(_)));
        match self.best() {
            Some(best) => self.after_training(&best, rival),
            None if has_trained => Progress::Out("no student could be trained".into()),
            None => self.before_training(rival),
        }
    }

    /// The seconds for a training, from those that it may cost.
    fn budget(&self, seconds: f64) -> f64 {
        let waited = (WAITED_SHARE * self.plain_seconds() / self.width()).max(WAITED_SECONDS);
        (seconds * (WAITING_FACTOR / self.width()).min(1.0))
            .min(waited)
            .min(SECONDS[1])
    }

    fn before_training(&self, rival: Option<&Candidate>) -> Progress {
        let model = self.model_seconds();
        let rounds = self.random_lessons().count();
        let lessons = if rounds > 1 { 0 } else { LESSONS.of(self.open) };
        let head = self.fitted_candidate();
        // It is taken to be as sure as the head at best, so it can save only the frozen net's time.
        let saving = match (&head, rival) {
            (Some(head), _) => {
                let seconds = rival.map_or(model, |rival| rival.seconds);
                self.open as f64 * (seconds - head.model_share * model - self.decoding_seconds())
            }
            (None, Some(rival)) => {
                self.open as f64 * (rival.seconds - MODEL_SHARE_MIN * model - self.decoding_seconds())
            }
            (None, None) => self.plain_seconds(),
        };
        let seconds = self.budget(FIRST_BUDGET * saving / self.students.len() as f64);
        if head.is_some() && seconds < SECONDS_AGAINST_HEAD
            || (head.is_some() || rival.is_some()) && lessons as f64 * model > LESSONS_BUDGET * saving
        {
            return Progress::Out(String::new());
        }
        if seconds < SECONDS[0] && rounds < 2 {
            return Progress::Out(self.too_short_in_words());
        }
        let is_useless =
            |round: &Round| matches!(round.stage, Stage::Teach { .. }) && round.findings.lessons.is_empty();
        if self.current().any(is_useless) {
            return Progress::Out("no image of a random sample could be used".into());
        }
        if rounds == 0 {
            return Progress::Needs(self.teach(TIMED, false));
        }
        match self.obstacle(self.decoding_seconds(), lessons) {
            Some(why) => Progress::Out(why),
            None if rounds == 1 => Progress::Needs(self.teach(LESSONS, true)),
            None => Progress::Needs(self.first_courses(seconds.max(SECONDS[0]))),
        }
    }

    /// After a training, or on further files.
    fn after_training(&self, best: &Taught, rival: Option<&Candidate>) -> Progress {
        let model = self.model_seconds();
        let plain = self.plain_seconds();
        let open = self.open as f64;
        // The unsure images that the model has answered are among the student's share.
        let is_unsure = |round: &&Round| matches!(round.stage, Stage::TeachUnsure(..));
        let asked: u64 = self
            .current()
            .filter(is_unsure)
            .map(|round| round.findings.answered)
            .sum();
        let left = (best.model_share * open - asked as f64).max(0.0);
        let at_stake = rival
            .map_or(f64::INFINITY, |rival| rival.seconds * open)
            .min(left * model);
        let budget = self.budget(NEXT_BUDGET * at_stake);
        if self.current().last().is_some_and(|round| is_unsure(&round)) {
            return Progress::Needs(self.further_course(best, budget.max(SECONDS[0])));
        }
        // What is all but sure to be saved may be spent on learning too.
        let rival_seconds = rival.map_or(model, |rival| rival.seconds);
        let saving = open * (rival_seconds - best.seconds);
        let room = RISK_MAX * plain * rival_seconds / model + 0.5 * saving.max(0.0) - self.learning_seconds();
        let trainings = self
            .current()
            .filter(|round| matches!(round.stage, Stage::Learn(_)))
            .count();
        let wanted = UNSURE.of(self.images()).min((left / 2.0) as u64);
        if trainings < TRAININGS_MAX
            && best.has_improved
            && wanted >= UNSURE.1
            && budget >= SECONDS[0]
            && budget * self.width().min(WAITING_FACTOR) + SEARCH_BUDGET * plain <= room
        {
            let searched = (SEARCH_BUDGET * plain / best.student_seconds)
                .min(open)
                .min(SEARCHED_MAX);
            let share = (wanted as f64 / searched).min(best.model_share);
            return Progress::Needs(Next {
                stage: Stage::TeachUnsure(self.format, best.gate_for(share)),
                images: searched as u64,
                seconds: best.student_seconds + share * model,
            });
        }
        Progress::Ready(Candidate {
            gate: best.gate_for(0.0),
            model_share: best.model_share,
            seconds: best.seconds,
            proof_images: self.proof_images(),
        })
    }
}
