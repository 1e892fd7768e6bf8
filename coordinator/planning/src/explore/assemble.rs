//! Builds an answer from the findings so far. It is the released view of what all methods have found.

use super::{Answer, Baseline, BucketFacts, Candidate, ChainLink, Query};
use crate::build::Build;
use crate::findings::Findings;
use crate::methods::chain::findings::TrainedLink;
use crate::methods::design::DesignFacts;
use crate::performance::{Prediction, bucket_maxima, measured};
use crate::plan::Plan;
use crate::time_budget::References;
use imgcalc_shared::format::Format;
use imgcalc_shared::profile::{AccessProfile, InferenceTime};
use imgcalc_shared::task::{Files, Input, Trained};
use std::collections::BTreeMap;

impl Plan {
    /// The answer based on the results so far.
    pub fn answer(&self, build: &Build) -> Answer {
        self.findings.answer(build, &self.feasible)
    }
}

impl Findings {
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
        let any = self.first_training();
        let own_scores = BTreeMap::from_iter(self.design().into_iter().flat_map(DesignFacts::scores));
        let has_strong_rivals = build.design().is_some_and(|design| design.has_strong_rivals);
        let ranks = BTreeMap::from_iter(self.design().into_iter().flat_map(DesignFacts::accuracies));
        let scores = if has_strong_rivals { &own_scores } else { &ranks };
        let guessing = any.map(|trained| trained.guessing);
        let guessing = guessing.or_else(|| Some(self.design()?.scored.first()?.scores.guessing));
        let images = self.effective_images(build);
        let accuracies = self.accuracies();
        let by_format: BTreeMap<Format, f64> = accuracies.iter().copied().collect();
        let top5 = |link: &TrainedLink| Some((link.link.format, link.trained.top5_accuracy?));
        let top5: BTreeMap<Format, f64> = self.chain().links.iter().filter_map(top5).collect();
        let map = |link: &TrainedLink| Some((link.link.format, link.trained.map()?));
        let maps: BTreeMap<Format, _> = self.chain().links.iter().filter_map(map).collect();
        let predictions = self.predictions(build, feasible);
        let bucket_of: BTreeMap<Format, usize> = self
            .chain()
            .buckets
            .iter()
            .flat_map(|buckets| buckets.iter().map(|(index, format)| (format, index)))
            .collect();

        let roots = self
            .chain()
            .links
            .iter()
            .filter(|trained| trained.link.parent.is_none());
        let roots: Vec<Format> = roots.map(|trained| trained.link.format).collect();
        let head_start = self
            .chain()
            .control
            .map(|control| control.gain)
            .filter(|gain| *gain > 0.0);

        let candidate = |&format: &Format| {
            let (access, execute) = (self.access.get(&format)?, self.execute.get(&build.shape(format))?);
            let parts = InferenceTime::median(&access.batch, &execute.batch);
            let predicted = predictions.get(&format).copied();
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
                    .or_else(|| Some(predicted?.accuracy - self.chain().control?.inherited(format))),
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
            batch: build.profiled_batch(),
            validation_images: build.images.validation,
            measure: build.scratch.measure,
            guessing,
            confirmation: self.confirmation.clone(),
            best_so_far: self.best_so_far.clone().filter(|_| self.confirmation.is_none()),
            faster: self.faster().cloned(),
            candidates: feasible.iter().filter_map(candidate).collect(),
            baselines: self.baselines(build),
            buckets: self.bucket_facts(build, &accuracies),
            chain: self
                .chain()
                .links
                .iter()
                .map(|link| chain_link(link, &bucket_of))
                .collect(),
            control: self.chain().control,
            strategies: self.chain().strategies(build),
            design: self.design().cloned(),
            embedding: self.embedding().cloned(),
            sensitivity: self.sensitivity(build),
            nets: self.nets().cloned(),
            hyper: self.hyper().map(|found| found.facts.clone()),
            recipes: self.recipes.clone(),
            missing: self.missing.clone(),
        }
    }

    /// The most accurate format within a time, by these findings.
    pub(crate) fn best_within(
        &self,
        build: &Build,
        feasible: &[Format],
        time_us: Option<f64>,
    ) -> Option<Format> {
        let query = Query {
            time_us,
            ..Query::default()
        };
        Some(self.answer(build, feasible).within(query).first()?.format)
    }

    /// Empty until a format has been trained.
    pub(crate) fn predictions(&self, build: &Build, feasible: &[Format]) -> BTreeMap<Format, Prediction> {
        self.predicted.clone().unwrap_or_else(|| {
            let model = build.performance_model(&self.accuracies(), self.effective_images(build));
            let predicted = |&format: &Format| Some((format, model.as_ref()?.predict(format)));
            feasible.iter().filter_map(predicted).collect()
        })
    }

    fn accuracies(&self) -> Vec<(Format, f64)> {
        let links = self.chain().links.iter();
        links
            .map(|link| (link.link.format, link.trained.accuracy))
            .collect()
    }

    fn first_training(&self) -> Option<&Trained> {
        let links = self.chain().links.iter().map(|link| &link.trained);
        links
            .chain(&self.pixels)
            .chain(self.files_trained.values())
            .next()
    }

    fn effective_images(&self, build: &Build) -> u32 {
        let images = self.first_training().and_then(|trained| trained.effective_images);
        images.unwrap_or(build.images.validation)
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
        let Some(buckets) = &self.chain().buckets else {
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
                round: of_bucket(&self.chain().sampled).into_iter().min(),
                refined: of_bucket(&self.chain().refined).into_iter().max(),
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
