//! Puts a student's probabilities on its model's scale, by quantile mapping: a cut-off then selects about as many of the student's
//! answers as it would of the model's. The map is monotone, and changes no answer.

use super::{Answer, Model};
use serde::{Deserialize, Serialize};

/// Maximum number of quantiles on each side of the model's threshold.
const QUANTILES_MAX: usize = 48;
/// Maximum number of one image's labels that a map is fitted to.
const LABELS_MAX: usize = 16;
/// The second class gets at most this share of the best class's lead over the mean of the others.
const SECOND_MAX: f32 = 0.99;

/// The knots of a piecewise linear map, each with a student's probability and the model's. It is constant beyond its ends. Without
/// knots, it changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Calibration(pub Vec<[f32; 2]>);

impl Model {
    /// The probabilities that a [`Calibration`] is fitted to: those of the labels that an image gets, or else the highest.
    pub fn top_scores(&self, probabilities: &[f32]) -> Vec<f32> {
        let classes = self.decision(probabilities).into_iter().take(LABELS_MAX);
        let mut scores: Vec<f32> = classes.map(|class| probabilities[usize::from(class)]).collect();
        if scores.is_empty() {
            scores.push(probabilities.iter().copied().fold(0.0, f32::max));
        }
        scores.into_iter().map(|score| score.clamp(0.0, 1.0)).collect()
    }
}

impl Calibration {
    /// From the [`Model::top_scores`] of the student and of the model, for each image that the student answers.
    pub fn fit<'a>(model: &Model, images: impl Iterator<Item = [&'a [f32]; 2]>) -> Calibration {
        let mut scores = [Vec::new(), Vec::new()];
        for [of_student, of_model] in images {
            scores[0].extend_from_slice(of_student);
            scores[1].extend_from_slice(of_model);
        }
        scores.iter_mut().for_each(|list| list.sort_by(f32::total_cmp));
        if scores[0].is_empty() || model.answer() != Answer::Labels && !model.rules.abstains {
            return Calibration(matched_quantiles(&scores[0], &scores[1]));
        }
        // No probability may cross the threshold, so each side of it is fitted alone.
        let threshold = model.threshold as f32;
        let [of_student, of_model] = scores
            .each_ref()
            .map(|list| list.split_at(list.partition_point(|score| *score < threshold)));
        let above = matched_quantiles(of_student.1, of_model.1);
        let mut knots = vec![[0.0; 2]];
        knots.extend(matched_quantiles(of_student.0, of_model.0));
        knots.push([threshold; 2]);
        knots.extend(above.is_empty().then_some([1.0; 2]));
        knots.extend(above);
        knots.dedup_by_key(|knot| knot[0]);
        Calibration(knots)
    }

    /// Whether it has no knots.
    pub fn is_identity(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether it is a monotone map between probabilities.
    pub fn is_valid(&self) -> bool {
        self.0
            .as_flattened()
            .iter()
            .all(|score| (0.0..=1.0).contains(score))
            && self
                .0
                .is_sorted_by(|low, high| low[0] < high[0] && low[1] <= high[1])
    }

    /// Maps each label's probability. Of exclusive classes it maps the highest, and the others share the rest in their order.
    pub fn apply(&self, probabilities: &mut Vec<f32>, model: &Model) {
        if self.is_identity() {
            return;
        }
        let mapped = if model.answer() == Answer::Labels {
            probabilities.iter().map(|&score| self.at(score)).collect()
        } else {
            self.of_classes(probabilities)
        };
        // Rounding must not break a tie or cross the threshold.
        if model.decision(&mapped) == model.decision(probabilities) {
            *probabilities = mapped;
        }
    }

    fn at(&self, score: f32) -> f32 {
        let next = self.0.partition_point(|knot| knot[0] <= score);
        let low = self.0[next.saturating_sub(1)];
        let Some(high) = self.0.get(next).filter(|_| next > 0) else {
            return low[1];
        };
        (low[1] + (high[1] - low[1]) * ((score - low[0]) / (high[0] - low[0]))).min(high[1])
    }

    fn of_classes(&self, probabilities: &[f32]) -> Vec<f32> {
        let mut mapped = probabilities.to_vec();
        let best = (0..mapped.len()).max_by(|&a, &b| mapped[a].total_cmp(&mapped[b]));
        let Some(best) = best else { return mapped };
        let top = self.at(mapped.remove(best));
        let sum: f32 = mapped.iter().map(|score| score + f32::MIN_POSITIVE).sum();
        for score in &mut mapped {
            *score = (*score + f32::MIN_POSITIVE) / sum * (1.0 - top);
        }
        // Where the second class would overtake the best, the others move towards their mean.
        let mean = (1.0 - top) / mapped.len() as f32;
        let second = mapped.iter().copied().fold(0.0, f32::max);
        let spread = SECOND_MAX * (top - mean) / (second - mean).max(f32::MIN_POSITIVE);
        if spread < 1.0 {
            for score in &mut mapped {
                *score = mean + spread.max(0.0) * (*score - mean);
            }
        }
        mapped.insert(best, top);
        mapped
    }
}

/// Both lists are sorted. Where the student's quantiles are equal, the middle one counts.
fn matched_quantiles(of_student: &[f32], of_model: &[f32]) -> Vec<[f32; 2]> {
    let count = QUANTILES_MAX.min(of_student.len()).min(of_model.len());
    let knot = |nth: usize| {
        // Cut-offs often lie in a tail, so the knots are closer there.
        let even = nth as f64 / (count - 1).max(1) as f64;
        let share = even * even * (3.0 - 2.0 * even);
        [of_student, of_model].map(|list| list[(share * (list.len() - 1) as f64).round() as usize])
    };
    let knots: Vec<[f32; 2]> = (0..count).map(knot).collect();
    let ties = knots.chunk_by(|low, high| low[0] == high[0]);
    ties.map(|tied| tied[tied.len() / 2]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::digest::Digest;
    use crate::random::Random;
    use serde_json::json;

    #[test]
    fn a_cut_off_selects_as_many_new_answers_as_of_the_model_and_no_answer_changes() {
        for (kind, abstains, temperature) in [
            ("classifier", false, 3.0),
            ("classifier", false, 0.3),
            ("classifier", true, 1.1),
            ("labels", false, 3.0),
            ("labels", false, 0.6),
        ] {
            let model = json!({
                "digest": Digest::of(b"m"), "kind": kind, "outputs": [], "size": {"height": 8, "width": 8}, "channels": 1,
                "resize": "stretch:bilinear", "bgr": false, "mean": [0, 0, 0], "std": [1, 1, 1], "threshold": 0.5,
            });
            let mut model: Model = serde_json::from_value(model).unwrap();
            model.rules.abstains = abstains;
            let mut random = Random::new(1, kind);
            let image = |_| {
                let logits = random.normals(5, 2.5);
                [temperature, 1.0].map(|temperature: f32| {
                    let odds = logits.iter().map(|logit| (logit / temperature).exp());
                    let sum: f32 = odds.clone().sum();
                    Vec::from_iter(odds.map(|odds| odds / if kind == "labels" { 1.0 + odds } else { sum }))
                })
            };
            let images: Vec<[Vec<f32>; 2]> = (0..4000).map(image).collect();
            let (fitted, fresh) = images.split_at(1000);
            let scores = |both: &[Vec<f32>; 2]| both.each_ref().map(|all| model.top_scores(all));
            let fitted: Vec<_> = fitted.iter().map(scores).collect();
            let map = Calibration::fit(
                &model,
                fitted.iter().map(|both| both.each_ref().map(Vec::as_slice)),
            );
            assert!(map.is_valid());

            let mut mapped = fresh.to_vec();
            for ([after, _], [before, _]) in mapped.iter_mut().zip(fresh) {
                map.apply(after, &model);
                assert_eq!(model.decision(after), model.decision(before));
                assert_eq!(model.top_scores(after)[0], map.at(model.top_scores(before)[0]));
                assert!(kind == "labels" || (after.iter().sum::<f32>() - 1.0).abs() < 1e-5);
            }
            for cut_off in [0.6, 0.9, 0.98] {
                let [of_student, of_model] = [0, 1].map(|side| {
                    let all = mapped.iter().flat_map(|both| &both[side]);
                    all.filter(|score| **score >= cut_off).count()
                });
                assert!(
                    5 * of_student.abs_diff(of_model) < of_model,
                    "{kind}, {cut_off}: {of_student}, {of_model}"
                );
            }
        }
    }
}
