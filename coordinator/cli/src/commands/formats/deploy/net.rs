//! Chooses the format to deploy, and gets a trained net for it.

use super::Args;
use crate::run::amendment::{HowArgs, amend};
use anyhow::{Context, ensure};
use imgcalc_client::lead::{Summary, accuracy_words};
use imgcalc_client::limits::why_none_fits;
use imgcalc_client::target::Target;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::Base;
use imgcalc_planning::build::Amendment;
use imgcalc_planning::confirm::curve::spans;
use imgcalc_planning::confirm::result::{Confirmation, Winner};
use imgcalc_planning::explore::Query;
use imgcalc_planning::performance::is_better_than_guessing;
use imgcalc_planning::plan::Results;
use imgcalc_program::note;
use imgcalc_shared::dataset::{Manifest, ObjectRef};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Answers, Codec, Files, Outcome, Storage, Task, TaskId};
use imgcalc_shared::training::Net;
use std::collections::BTreeSet;
use tokio::task::block_in_place;

/// A net that is ready for a package.
#[derive(Clone)]
pub(super) struct TrainedNet {
    pub(super) storage: Storage,
    pub(super) net: Net,
    pub(super) task: TaskId,
    /// One for each net of an ensemble.
    pub(super) weights: Vec<ObjectRef>,
    pub(super) train_images: u32,
    /// Its accuracy, what that measures, and on how many images.
    pub(super) accuracy: f64,
    pub(super) measure: String,
    pub(super) images: u32,
    /// What guessing would score.
    pub(super) guessing: f64,
    pub(super) beats_guessing: bool,
    /// What it got right in the confirmation, if it comes from one.
    pub(super) answers: Option<Answers>,
}

impl Args {
    /// The format to deploy, and the confirmation unless limits have chosen it.
    pub(super) fn choose(&self, view: &BuildView) -> anyhow::Result<(Storage, Option<Confirmation>)> {
        let (id, plan) = (&view.id, view.plan());
        let answer = plan.answer(&view.build);
        if let Some(files) = self.files {
            let is_readable = match files {
                Files::Encoded(encoding) => {
                    encoding.codec == Codec::Png
                        || encoding.codec.quality().is_some() && !encoding.codec.is_avif()
                }
                Files::Source | Files::SourceScaled => files == view.build.reference(),
            };
            ensure!(
                is_readable,
                "--files {files}: hosts take the build's reference, which is {}, and JPEG, WebP and PNG files",
                view.build.reference()
            );
            ensure!(
                view.build.can_train(Storage::Files(files)),
                "--files {files}: the images cannot be divided in this way, or the net does not take that size"
            );
            ensure!(
                answer.confirmation.is_some(),
                "--files needs a reference to compare with; run `imgcalc confirm {id}` first"
            );
            return Ok((Storage::Files(files), answer.confirmation));
        }
        if let Some(format) = self.format {
            ensure!(
                spans(&plan.feasible, format),
                "{format} is not a feasible format of build {id}; `imgcalc explore {id} --all` lists them"
            );
            return Ok((Storage::Format(format), answer.confirmation));
        }
        let query = self.limits.query(&answer)?;
        if let (true, Some(found), Some(lead)) = (
            query == Query::default(),
            &answer.confirmation,
            Summary::of(&answer),
        ) {
            let format = found
                .format
                .name
                .format()
                .context("the confirmation names no format")?;
            match found.winner {
                Winner::Format => note!("{}", lead.headline),
                _ => note!(
                    "warning: deploying {format}, although the confirmation does not recommend it. {}",
                    lead.headline
                ),
            }
            lead.warnings
                .iter()
                .for_each(|warning| note!("warning: {warning}"));
            return Ok((Storage::Format(format), answer.confirmation));
        }
        let chosen = match query.min_accuracy {
            Some(_) => answer.cheapest(query, |one| one.time_us),
            // Without accuracies, the first candidate would simply be the fastest.
            None => answer
                .within(query)
                .into_iter()
                .find(|one| one.accuracy.is_some()),
        };
        let chosen = chosen.with_context(|| why_none_fits(&answer, query))?;
        note!(
            "{} has an estimated accuracy of {}; `imgcalc confirm {id} --formats {0}` checks it",
            chosen.format,
            accuracy_words(chosen)
        );
        Ok((Storage::Format(chosen.format), None))
    }

    /// The request for the final training on a format.
    pub(super) fn amendment(&self, view: &BuildView, format: Format, manifest: &Manifest) -> Amendment {
        let (splits, used) = (manifest.splits, view.build.images.train);
        Amendment::Deploy {
            format,
            test: splits.test,
            train: (self.all_images && splits.train > used).then_some(splits.train),
        }
    }

    /// The net that a confirmation has tested on this format, unless the user wants more training images than it had.
    pub(super) fn confirmed(
        &self,
        view: &BuildView,
        found: &Confirmation,
        storage: Storage,
        manifest: &Manifest,
    ) -> Option<TrainedNet> {
        if self.all_images && found.train_images < manifest.splits.train {
            return None;
        }
        let own = found
            .finalists
            .iter()
            .chain([&found.reference])
            .find(|one| one.name == storage)?;
        Some(TrainedNet {
            storage,
            answers: confirmed_answers(view, own.task),
            net: view.build.net.clone(),
            task: own.task,
            weights: vec![view.results.trained(&own.task)?.weights.clone()],
            train_images: found.train_images,
            accuracy: own.task_accuracy,
            measure: found.measure.clone(),
            images: found.images,
            guessing: found.guessing,
            beats_guessing: own.beats_guessing,
        })
    }

    /// Requests the final training on a format, and waits for it.
    pub(super) async fn train(
        &self,
        before: &BuildView,
        format: Format,
        manifest: &Manifest,
        target: &Target,
    ) -> anyhow::Result<(BuildView, TrainedNet)> {
        let (id, used) = (&before.id, before.build.images);
        let amendment = self.amendment(before, format, manifest);
        let how = HowArgs::waiting(self.workers);
        let after = amend(target.source().await?, before, &amendment, "deploy", &how, target).await?;
        let after = *after.context("stopped waiting before the build ended")?;
        let train_images = if self.all_images {
            manifest.splits.train
        } else {
            used.train
        };
        let mut deployed = after.plan().findings.deployed.into_iter();
        let deployed = deployed.find(|one| (one.format, one.train_images) == (format, train_images));
        let deployed = deployed.with_context(|| {
            format!("the final training of {format} failed; `imgcalc status {id} --tasks` shows why, and `imgcalc retry {id}` tries again")
        })?;
        let trained = deployed.trained;
        let tested = trained
            .test_accuracy
            .map(|accuracy| (accuracy, manifest.splits.test));
        let (accuracy, images) = tested.unwrap_or((trained.accuracy, used.validation));
        let net = TrainedNet {
            storage: Storage::Format(format),
            net: deployed.net,
            task: deployed.task,
            train_images,
            accuracy,
            measure: after.build.measure_words(after.build.scratch.measure).into(),
            answers: None,
            images,
            guessing: trained.guessing,
            beats_guessing: is_better_than_guessing(&trained, used.validation),
            weights: vec![trained.weights],
        };
        Ok((after, net))
    }

    /// The prefix whose final training was requested right after that of `format`, as releases with a single early step did.
    pub(super) fn stored_step(
        &self,
        view: &BuildView,
        format: Format,
        manifest: &Manifest,
    ) -> Option<Format> {
        if !self.incremental || !self.steps.is_empty() || self.latency.is_some() {
            return None;
        }
        let own = self.amendment(view, format, manifest);
        let next = view
            .build
            .amendments
            .iter()
            .skip_while(|one| **one != own)
            .nth(1)?;
        let keeps = (1..format.keep()).filter(|&keep| self.first_keep.is_none_or(|named| named == keep));
        keeps
            .filter_map(|keep| format.prefix(keep))
            .find(|&prefix| self.amendment(view, prefix, manifest) == *next)
    }

    /// Trains this many nets on each input, exactly as `original` was trained. They keep its accuracy until they have been tested.
    pub(super) async fn repeat(
        &self,
        before: &BuildView,
        original: &TrainedNet,
        steps: &[(Storage, u8)],
        target: &Target,
    ) -> anyhow::Result<Vec<TrainedNet>> {
        if steps.is_empty() {
            return Ok(Vec::new());
        }
        let id = &before.id;
        let nets: BTreeSet<(Storage, u8)> = steps
            .iter()
            .flat_map(|&(storage, nets)| (0..nets).map(move |seed| (storage, seed)))
            .collect();
        let amendment = Amendment::Repeat {
            training: original.task,
            nets: nets.into_iter().collect(),
        };
        let after = amend(
            target.source().await?,
            before,
            &amendment,
            "deploy",
            &HowArgs::waiting(self.workers),
            target,
        )
        .await?;
        let after = after.context("stopped waiting before the build ended")?;
        let repeated = after.plan().findings.equal_nets;
        let trained = |&(storage, nets): &(Storage, u8)| {
            let task = |seed: u8| repeated.get(&(original.task, storage, seed));
            let weights = (0..nets).map(|seed| Some(after.results.trained(task(seed)?)?.weights.clone()));
            Some(TrainedNet {
                storage,
                task: *task(0)?,
                weights: weights.collect::<Option<_>>()?,
                answers: None,
                beats_guessing: is_better_than_guessing(
                    after.results.trained(task(0)?)?,
                    before.build.images.validation,
                ),
                ..original.clone()
            })
        };
        steps.iter().map(trained).collect::<Option<_>>().with_context(|| format!("a training failed; `imgcalc status {id} --tasks` shows why, and `imgcalc retry {id}` tries again"))
    }
}

/// What the net of this training got right on the unseen images of the confirmation.
pub(super) fn confirmed_answers(view: &BuildView, training: TaskId) -> Option<Answers> {
    let images = view.build.confirmation()?.images;
    view.plan().tasks.iter().find_map(
        |planned| match (&planned.task, view.results.outcome(&planned.id)?) {
            (Task::Evaluate(task), Outcome::Evaluate(evaluated))
                if (task.weights, task.images) == (training, images) =>
            {
                Some(evaluated.answers.clone())
            }
            _ => None,
        },
    )
}

impl TrainedNet {
    pub(super) fn check_weights(&self, view: &BuildView) -> anyhow::Result<()> {
        let read = block_in_place(|| {
            let base = Base::open_existing(&view.build.base)?;
            self.weights
                .iter()
                .try_for_each(|weights| base.get_verified(weights).map(drop))
        });
        let advice = || {
            format!(
                "the weights cannot be read; if they are lost, run `imgcalc repair {}`",
                view.id
            )
        };
        read.with_context(advice)
    }
}
