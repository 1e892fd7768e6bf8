//! Faster variants of the model itself: with scaled decoding, and in float16 on a GPU. They learn nothing, and serve every kind of model.

use imgcalc_shared::predict::{Gate, ModelVariant, Stage, StudentKind, VariantTrial};

use super::{Candidate, Job, Progress, WORTHWHILE};

/// The least and most images on which they are timed. Each variant takes at most the model's time for them.
const TRIAL_IMAGES: [u64; 2] = [64, 256];
/// The trial may take this share of the model's time for all images.
const TRIAL_BUDGET: f64 = 0.05;
/// Scaled decoding is tried if decoding is at least this share of the model's time.
const DECODING_MIN: f64 = 0.2;
/// A proof is expected to allow this share of the limit.
const HOPED: f64 = 0.7;
/// A classifier must answer about this many unsure images again in order to avoid one change.
const UNSURE_FOR_CHANGE: f64 = 4.0;

impl Job<'_> {
    pub(super) fn with_variant(&self, _: Option<&Candidate>) -> Progress {
        let is_trial = |stage: &Stage| matches!(stage, Stage::Compare(variants) if !variants.is_empty());
        if let Some(round) = self.current().find(|round| is_trial(&round.stage)) {
            let ready = round
                .findings
                .variants
                .iter()
                .filter_map(|trial| self.of_trial(trial));
            let best = ready.min_by(|one, other| one.seconds.total_cmp(&other.seconds));
            return best.map_or(Progress::Out(String::new()), Progress::Ready);
        }
        let variants = self.promising_variants();
        let affordable = (TRIAL_BUDGET * self.images() as f64) as u64 / variants.len().max(1) as u64;
        // Later rounds must not begin it, when the measured shares have moved a little.
        if variants.is_empty() || affordable < TRIAL_IMAGES[0] || self.current().count() > 1 {
            return Progress::Out(String::new());
        }
        Progress::Needs(self.sample(Stage::Compare(variants), affordable.min(TRIAL_IMAGES[1])))
    }

    fn promising_variants(&self) -> Vec<ModelVariant> {
        let decoding = self.of_model(|findings| findings.model_decoding) / self.model_seconds();
        let may_scale = decoding >= DECODING_MIN && !self.setup.model.rules.scaled_jpeg;
        let has_gpu = self
            .rounds
            .last()
            .is_some_and(|round| round.findings.crew.gpus > 0);
        let all = [(true, false), (false, true), (true, true)].into_iter();
        all.filter(|&(scaled_jpeg, float16)| (may_scale || !scaled_jpeg) && (has_gpu || !float16))
            .map(|(scaled_jpeg, float16)| ModelVariant { scaled_jpeg, float16 })
            .collect()
    }

    fn of_trial(&self, trial: &VariantTrial) -> Option<Candidate> {
        let changed = trial.changed as f64 / trial.spent.images as f64;
        let excess = (changed - HOPED * self.limits.lose).max(0.0);
        // Only probabilities show which answers are unsure.
        if excess > 0.0 && !self.setup.model.has_probabilities() {
            return None;
        }
        let model_share = UNSURE_FOR_CHANGE * excess;
        let share_of_time = trial.spent.seconds / trial.model_seconds + model_share;
        (share_of_time <= WORTHWHILE).then(|| Candidate {
            gate: Gate::open(
                trial.file.clone(),
                StudentKind::Variant(trial.variant),
                self.format,
            ),
            model_share,
            seconds: share_of_time * self.model_seconds(),
            proof_images: self.proof_images(),
        })
    }
}
