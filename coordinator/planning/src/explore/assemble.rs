//! Builds an answer from the findings so far.

use super::{
    Answer, Baseline, BucketFacts, Candidate, ChainLink, NetSearchFacts, SearchFound, StrategyFacts,
};
use crate::bucket::Buckets;
use crate::build::Build;
use crate::confirm::recipe::Recipes;
use crate::confirm::result::Confirmation;
use crate::methods::chain::control::Control;
use crate::methods::chain::{Link, Strategy};
use crate::methods::design::DesignFacts;
use crate::methods::embedding::EmbeddingFacts;
use crate::methods::model::ImageAnswers;
use crate::methods::sensitivity::{Cost, SensitivityFacts, analyse};
use crate::performance::{bucket_maxima, measured};
use crate::time_budget::References;
use imgcalc_shared::format::Format;
use imgcalc_shared::profile::{AccessProfile, ExecuteProfile, InferenceTime};
use imgcalc_shared::task::{BatchTiming, Encoding, Files, Input, Storage, TaskId, Trained};
use imgcalc_shared::training::{InputShape, Net};
use std::collections::BTreeMap;

/// A link of the chain with its result.
#[derive(Clone, Debug, PartialEq)]
pub struct TrainedLink {
    pub link: Link,
    /// The round that the training belongs to, starting at 1.
    pub round: usize,
    pub trained: Trained,
}

/// All findings of a build so far.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Findings {
    /// The hardware class of the profiles; `None` if the build has none.
    pub hardware: Option<String>,
    /// Access profiles by format.
    pub access: BTreeMap<Format, AccessProfile>,
    /// Execution profiles by input shape.
    pub execute: BTreeMap<InputShape, ExecuteProfile>,
    /// Access profiles of the baselines, in the order in which the build lists them.
    pub files: Vec<(Files, AccessProfile)>,
    /// See [`Baseline::unpacked_read_us`].
    pub unpacked_read_us: BTreeMap<Files, f64>,
    /// The measured batch size for trainings. `None` until it is known, or if it is not measured at all.
    pub batch: Option<u32>,
    /// The buckets, once all profiles have finished.
    pub buckets: Option<Buckets>,
    /// Buckets chosen for sampling, each with its round (starting at 1). Includes buckets that were only refined.
    pub sampled: Vec<(usize, usize)>,
    /// Refined buckets, each with its round.
    pub refined: Vec<(usize, usize)>,
    /// Trainings of the chain, in order.
    pub chain: Vec<TrainedLink>,
    /// Trainings of the same formats with each compared strategy, in order.
    pub compared: Vec<(Strategy, Vec<TrainedLink>)>,
    /// Formats that were trained again, for a sensitivity analysis or as a control, each with the accuracy of that training.
    pub repeated: Vec<(Format, f64)>,
    pub control: Option<Control>,
    /// The training on the pixels of the dataset.
    pub pixels: Option<Trained>,
    /// The trainings on the contents of files, for baselines that do not use the training on the dataset's pixels.
    pub files_trained: BTreeMap<Encoding, Trained>,
    /// Results of the design, once its shared net is planned.
    pub design: Option<DesignFacts>,
    /// Results of the search by embedding.
    pub embedding: Option<EmbeddingFacts>,
    /// The search over nets, once it has started.
    pub nets: Option<NetSearchFacts>,
    /// The search over hyper-parameters, once it has started.
    pub hyper: Option<SearchFound>,
    /// What a joint search still expects to spend, once it has timed its nets.
    pub division: Option<Division>,
    /// How their results compare with the spec, once that is known.
    pub recipes: Option<Recipes>,
    /// Execution profiles of the found net, if it is used.
    pub execute_found: BTreeMap<InputShape, ExecuteProfile>,
    /// The latest confirmation, once it has ended.
    pub confirmation: Option<Confirmation>,
    pub faster: Option<crate::methods::students::Speedup>,
    pub best_so_far: Option<crate::methods::students::BestSoFar>,
    /// A model's answers to the tested images, as originals and in [`Confirmation::featured`].
    pub model_answers: Vec<ImageAnswers>,
    /// Final trainings, in the order in which they were requested.
    pub deployed: Vec<Deployed>,
    /// The trainings of [`crate::build::Amendment::Repeat`], by the original one, the input and the raise of the seed.
    pub equal_nets: BTreeMap<(TaskId, Storage, u8), TaskId>,
    /// Descriptions of results that are missing, for example because a task failed.
    pub missing: Vec<String>,
}

/// The worker seconds that a joint search has assigned to work that has not ended.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Division {
    pub search_seconds_ahead: f64,
    pub confirm_seconds_ahead: f64,
}

/// A net that was trained in full on one format.
#[derive(Clone, Debug, PartialEq)]
pub struct Deployed {
    pub format: Format,
    pub net: Net,
    pub task: TaskId,
    pub train_images: u32,
    pub trained: Trained,
}

/// The batch size for trainings: the largest one whose time per image is at most 2 % above the minimum. An
/// even larger one would mean fewer training steps per epoch without using the hardware better.
pub fn best_batch(rows: &[BatchTiming]) -> Option<u32> {
    let least = rows.iter().map(|row| row.step.median_us).min_by(f64::total_cmp)?;
    let good = rows.iter().filter(|row| row.step.median_us <= 1.02 * least);
    good.map(|row| row.batch).max()
}

impl Findings {
    /// Median inference time of a format in µs per image, when processed in batches. `None` until its profile
    /// is known.
    pub fn time_us(&self, build: &Build, format: Format) -> Option<f64> {
        let access = self.access.get(&format)?;
        let execute = self.execute.get(&build.shape(format))?;
        Some(InferenceTime::median(&access.batch, &execute.batch).total_us())
    }

    /// The measured times that budgets refer to.
    pub fn references(&self, build: &Build) -> References {
        let formats = self
            .access
            .keys()
            .filter_map(|&format| self.time_us(build, format));
        References::among(formats, super::whole_times(&self.baselines(build)))
    }

    /// The answer based on these findings. `feasible` are the formats of the build's space, densest first.
    pub fn answer(&self, build: &Build, feasible: &[Format]) -> Answer {
        let any = self.chain.iter().map(|link| &link.trained).chain(&self.pixels);
        let any = any.chain(self.files_trained.values()).next();
        let own_scores = BTreeMap::from_iter(self.design.iter().flat_map(DesignFacts::scores));
        let has_strong_rivals = build
            .design
            .as_ref()
            .is_some_and(|design| design.has_strong_rivals);
        let ranks = BTreeMap::from_iter(self.design.iter().flat_map(DesignFacts::accuracies));
        let scores = if has_strong_rivals { &own_scores } else { &ranks };
        let guessing = any.map(|trained| trained.guessing);
        let guessing = guessing.or_else(|| Some(self.design.as_ref()?.scored.first()?.scores.guessing));
        let images = any.and_then(|trained| trained.effective_images);
        let images = images.unwrap_or(build.images.validation);
        let accuracies: Vec<(Format, f64)> = self
            .chain
            .iter()
            .map(|link| (link.link.format, link.trained.accuracy))
            .collect();
        let by_format: BTreeMap<Format, f64> = accuracies.iter().copied().collect();
        let top5 = |link: &TrainedLink| Some((link.link.format, link.trained.top5_accuracy?));
        let top5: BTreeMap<Format, f64> = self.chain.iter().filter_map(top5).collect();
        let map = |link: &TrainedLink| Some((link.link.format, link.trained.map()?));
        let maps: BTreeMap<Format, _> = self.chain.iter().filter_map(map).collect();
        let model = build.performance_model(&accuracies, images);
        let bucket_of: BTreeMap<Format, usize> = self
            .buckets
            .iter()
            .flat_map(|buckets| buckets.iter().map(|(index, format)| (format, index)))
            .collect();

        let roots = self.chain.iter().filter(|trained| trained.link.parent.is_none());
        let roots: Vec<Format> = roots.map(|trained| trained.link.format).collect();
        let head_start = self
            .control
            .map(|control| control.gain)
            .filter(|gain| *gain > 0.0);

        let candidate = |&format: &Format| {
            let (access, execute) = (self.access.get(&format)?, self.execute.get(&build.shape(format))?);
            let parts = InferenceTime::median(&access.batch, &execute.batch);
            let predicted = model.as_ref().map(|model| model.predict(format));
            let found = by_format.get(&format).map(|&accuracy| measured(accuracy, images));
            let scored = scores.get(&format).map(|&accuracy| measured(accuracy, images));
            let best = found.or(scored).or(predicted);
            // Wilson's interval holds for a share of images, which a mean average precision is not.
            let interval = best.filter(|_| !maps.contains_key(&format));
            Some(Candidate {
                format,
                bucket: bucket_of.get(&format).copied().unwrap_or(0),
                time_us: parts.total_us(),
                time_us_p95: InferenceTime::p95(&access.batch, &execute.batch).total_us(),
                latency_us: InferenceTime::median(&access.single, &execute.single).total_us(),
                latency_us_p95: InferenceTime::p95(&access.single, &execute.single).total_us(),
                parts,
                doubtful: InferenceTime::is_doubtful(&access.batch, &execute.batch),
                energy_uj: InferenceTime::energy_uj(&access.batch, &execute.batch),
                bytes: access.batch.bytes,
                image_bytes: access.single.bytes,
                accuracy: best.map(|prediction| prediction.accuracy),
                accuracy_low: interval.map(|prediction| prediction.low),
                accuracy_high: interval.map(|prediction| prediction.high),
                accuracy_equal_training: best.zip(head_start).map(|(best, gain)| {
                    if roots.contains(&format) {
                        best.accuracy
                    } else {
                        (best.accuracy - gain).max(0.0)
                    }
                }),
                measured: found.is_some(),
                scored: scored.is_some(),
                score: own_scores.get(&format).copied(),
                rank: ranks
                    .get(&format)
                    .copied()
                    .or_else(|| Some(predicted?.accuracy - self.control?.inherited(format))),
                beats_guessing: best.zip(guessing).map(|(best, guessing)| best.low > guessing),
                top5_accuracy: top5.get(&format).copied(),
                map: maps.get(&format).copied(),
                accuracy_predicted: predicted.map(|prediction| prediction.accuracy),
            })
        };
        Answer {
            build: build.id(),
            dataset: build.dataset_name.clone(),
            hardware: crate::build::plain_class(self.hardware.as_deref().unwrap_or(build.class())).into(),
            batch: build.batch,
            validation_images: build.images.validation,
            measure: build.scratch.measure,
            guessing,
            confirmation: self.confirmation.clone(),
            faster: self.faster.clone(),
            candidates: feasible.iter().filter_map(candidate).collect(),
            baselines: self.baselines(build),
            buckets: self.bucket_facts(build, &accuracies),
            chain: self
                .chain
                .iter()
                .map(|link| chain_link(link, &bucket_of))
                .collect(),
            control: self.control,
            strategies: self.strategies(build),
            design: self.design.clone(),
            embedding: self.embedding.clone(),
            sensitivity: self.sensitivity(build),
            nets: self.nets.clone(),
            hyper: self.hyper.as_ref().map(|found| found.facts.clone()),
            recipes: self.recipes.clone(),
            missing: self.missing.clone(),
        }
    }

    /// The sensitivity analysis based on these findings, if the build has one.
    pub fn sensitivity(&self, build: &Build) -> Option<SensitivityFacts> {
        let sensitivity = build.sensitivity.as_ref()?;
        let chain = self
            .chain
            .iter()
            .map(|link| (link.link.format, link.trained.accuracy));
        let trained: Vec<(Format, f64)> = chain
            .filter(|(format, _)| sensitivity.formats.contains(format))
            .chain(self.repeated.iter().copied())
            .collect();
        let cost = |(&format, access): (&Format, &AccessProfile)| {
            Some(Cost {
                format,
                time_us: self.time_us(build, format)?,
                bytes: access.batch.bytes,
            })
        };
        let costs: Vec<Cost> = self.access.iter().filter_map(cost).collect();
        Some(analyse(sensitivity, (&build.space, build.size), &trained, &costs))
    }

    fn strategies(&self, build: &Build) -> Vec<StrategyFacts> {
        if self.compared.is_empty() {
            return Vec::new();
        }
        let others = self.compared.iter();
        let others = others.map(|(strategy, links)| (*strategy, links));
        // Only the build's own strategy trains refinements, so they are left out of the comparison.
        let first_refined = self.refined.iter().map(|(_, round)| *round).min();
        let compared = self
            .chain
            .iter()
            .filter(|link| first_refined.is_none_or(|first| link.round < first));
        let own: Vec<TrainedLink> = compared.cloned().collect();
        let all = std::iter::once((build.strategy, &own)).chain(others);
        all.map(|(strategy, links)| StrategyFacts::of(build, strategy, links))
            .collect()
    }

    /// The number of the next round, starting at 1.
    pub fn next_round(&self) -> usize {
        let rounds = self.sampled.iter().chain(&self.refined);
        1 + rounds.map(|(_, round)| *round).max().unwrap_or(0)
    }

    fn baselines(&self, build: &Build) -> Vec<Baseline> {
        let baseline = |(files, access): &(Files, AccessProfile)| {
            let execute = self.execute.get(&build.files_shape(*files))?;
            let trained = match build.baseline_input(*files) {
                Input::Encoded(encoding) => self.files_trained.get(&encoding),
                Input::Pixels | Input::Format(_) => self.pixels.as_ref(),
            };
            let parts = InferenceTime::median(&access.batch, &execute.batch);
            Some(Baseline {
                files: *files,
                unpacked_read_us: self.unpacked_read_us.get(files).copied(),
                time_us: parts.total_us(),
                time_us_p95: InferenceTime::p95(&access.batch, &execute.batch).total_us(),
                latency_us: InferenceTime::median(&access.single, &execute.single).total_us(),
                parts,
                doubtful: InferenceTime::is_doubtful(&access.batch, &execute.batch),
                energy_uj: InferenceTime::energy_uj(&access.batch, &execute.batch),
                bytes: access.batch.bytes,
                accuracy: trained.map(|trained| trained.accuracy),
                map: trained.and_then(Trained::map),
                top5_accuracy: trained.and_then(|trained| trained.top5_accuracy),
            })
        };
        self.files.iter().filter_map(baseline).collect()
    }

    fn bucket_facts(&self, build: &Build, accuracies: &[(Format, f64)]) -> Vec<BucketFacts> {
        let Some(buckets) = &self.buckets else {
            return Vec::new();
        };
        let interpolated = bucket_maxima(buckets, accuracies);
        let facts = |index: usize| {
            let formats = buckets.formats(index);
            let time = |format: Option<&Format>| {
                format
                    .and_then(|&format| self.time_us(build, format))
                    .unwrap_or(0.0)
            };
            let inside = accuracies.iter().filter(|(format, _)| formats.contains(format));
            let of_bucket = |rounds: &[(usize, usize)]| {
                let inside = rounds.iter().filter(|(bucket, _)| *bucket == index);
                inside.map(|(_, round)| *round).collect::<Vec<_>>()
            };
            BucketFacts {
                formats: formats.len(),
                time_us_low: time(formats.first()),
                time_us_high: time(formats.last()),
                round: of_bucket(&self.sampled).into_iter().min(),
                refined: of_bucket(&self.refined).into_iter().max(),
                trained: inside.clone().count(),
                best_measured: inside.map(|(_, accuracy)| *accuracy).max_by(f64::total_cmp),
                best_interpolated: interpolated[index],
            }
        };
        (0..buckets.len()).map(facts).collect()
    }
}

fn chain_link(link: &TrainedLink, bucket_of: &BTreeMap<Format, usize>) -> ChainLink {
    ChainLink {
        format: link.link.format,
        parent: link.link.parent,
        round: link.round,
        bucket: bucket_of.get(&link.link.format).copied().unwrap_or(0),
        accuracy: link.trained.accuracy,
        top5_accuracy: link.trained.top5_accuracy,
        map: link.trained.map(),
        test_accuracy: link.trained.test_accuracy,
        weights: link.trained.weights.key.clone(),
        weights_digest: link.trained.weights.digest,
        seconds: link.trained.seconds,
        bytes_read: link.trained.bytes_read,
        batch_halved_to: link.trained.batch_halved_to,
        curve: link.trained.curve.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::profile::Timing;

    #[test]
    fn the_largest_batch_that_is_as_fast_as_any_is_chosen() {
        let rows = |times: &[(u32, f64)]| -> Vec<BatchTiming> {
            let row = |&(batch, us): &(u32, f64)| BatchTiming {
                batch,
                step: Timing {
                    median_us: us,
                    p95_us: us,
                    repeats: 3,
                    disturbance: 0.0,
                    watts: None,
                },
            };
            times.iter().map(row).collect()
        };
        let falling = rows(&[
            (16, 9.0),
            (32, 5.0),
            (64, 4.05),
            (128, 4.0),
            (256, 4.07),
            (512, 4.2),
        ]);
        assert_eq!(best_batch(&falling), Some(256));
        assert_eq!(best_batch(&rows(&[(16, 1.0), (32, 2.0)])), Some(16));
        assert_eq!(best_batch(&[]), None);
    }
}
