//! Chooses the format to deploy, and gets a trained net for it.

use super::Args;
use crate::run::amendment::{HowArgs, amend};
use anyhow::{Context, ensure};
use imgcalc_client::lead::key_facts::KeyFacts;
use imgcalc_client::lead::{Summary, accuracy_words, recipe, speedup};
use imgcalc_client::limits::why_none_fits;
use imgcalc_client::target::Target;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::{Base, nets};
use imgcalc_planning::build::{Amendment, Build};
use imgcalc_planning::confirm::curve::spans;
use imgcalc_planning::confirm::result::{Confirmation, Winner};
use imgcalc_planning::deploy::{
    Request, TrainedNet, as_deployed, best_within, can_serve, entrant, finalist_within,
};
use imgcalc_planning::explore::Query;
use imgcalc_planning::performance::is_better_than_guessing;
use imgcalc_planning::plan::Results;
use imgcalc_program::note;
use imgcalc_shared::format::Format;
use imgcalc_shared::net::ScriptFacts;
use imgcalc_shared::task::Storage;
use std::collections::BTreeSet;
use tokio::task::block_in_place;

impl Args {
    /// The net that `--net` names.
    pub(super) fn entrant(&self, view: &BuildView) -> anyhow::Result<Option<TrainedNet>> {
        let Some(number) = self.net else { return Ok(None) };
        let id = &view.id;
        ensure!(
            view.build.tournament().is_some(),
            "--net needs a build of `imgcalc find --time`, which {id} is not"
        );
        let net = entrant(&view.build, &view.results, &view.plan(), number);
        net.map(Some).with_context(|| {
            format!("build {id} has no trained net {number}; `imgcalc explore {id}` lists them")
        })
    }

    /// The format to deploy, and the confirmation if the net may come from it.
    pub(super) fn choose(&self, view: &BuildView) -> anyhow::Result<(Storage, Option<Confirmation>)> {
        let (id, plan) = (&view.id, view.plan());
        let answer = plan.answer(&view.build);
        let key = KeyFacts::of(view, &plan, &answer);
        let has_two_recipes = answer
            .confirmation
            .as_ref()
            .is_some_and(Confirmation::has_two_recipes);
        if has_two_recipes && self.files == Some(view.build.reference()) {
            note!("deploying the reference, which has the spec's own net and settings");
        } else if key.is_some() {
            // The summary of the package names the net.
        } else if let Some(recipes) = answer.recipes.as_ref().filter(|_| view.build.joint().is_some()) {
            note!("the search has chosen {}", recipe::described_joint(&recipes.used));
        } else if let Some(recipes) = &answer.recipes {
            note!("deploying {}", recipe::described(&recipes.used));
        }
        let wrong_reference = speedup::about_wrong_reference(&answer);
        if let Some(warning) = &wrong_reference {
            note!("warning: {warning}");
        }
        if let Some(files) = self.files {
            ensure!(
                can_serve(&view.build, files),
                "--files {files}: hosts take the build's reference, which is {}, and JPEG, WebP, AVIF and PNG files",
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
        if let Some(format) = self.resolved {
            ensure!(
                spans(&plan.feasible, format) || view.build.joint().is_some() && view.build.can_have(format),
                "{format} is not a feasible format of build {id}; `imgcalc explore {id} --all` lists them"
            );
            return Ok((Storage::Format(format), answer.confirmation));
        }
        let query = self.limits.query(&answer)?;
        if let Some(key) = key.filter(|_| query == Query::default()) {
            for warning in key.alerts.iter().chain(&key.warnings) {
                note!("warning: {warning}");
            }
            let tested = answer.confirmation.as_ref().map(|found| found.used().name);
            let storage = tested.or(answer.best_so_far.as_ref().map(|best| best.name));
            return Ok((storage.context("the build has no net")?, answer.confirmation));
        }
        if let (true, Some(found), Some(lead)) = (
            query == Query::default(),
            &answer.confirmation,
            Summary::short(&answer),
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
                .filter(|&warning| Some(warning) != wrong_reference.as_ref())
                .for_each(|warning| note!("warning: {warning}"));
            return Ok((Storage::Format(format), answer.confirmation));
        }
        ensure!(
            view.build.joint().is_none() || answer.is_joint(),
            "build {id} has no answer yet; `imgcalc status {id}` shows why"
        );
        let confirmed_query = self.limits.confirmed_query(&answer)?;
        if let Some(format) = answer
            .confirmation
            .as_ref()
            .and_then(|found| finalist_within(found, confirmed_query))
        {
            let holds = if view.build.joint().is_some() {
                ""
            } else {
                ", and its confirmation holds"
            };
            note!("{format} is within the limits{holds}");
            return Ok((Storage::Format(format), answer.confirmation));
        }
        ensure!(
            plan.complete || answer.recipes.is_some() || !view.build.compares_recipes(),
            "the search of build {id} has not chosen a net yet; let it end, or name a format with --format"
        );
        ensure!(
            view.build.joint().is_none(),
            "build {id} has no tested package within these limits; leave them out for its answer, or run `imgcalc find` with another --time"
        );
        if let Some(warning) = speedup::about_unpacked_baseline(&answer)
            && self.limits.time.is_some_and(|time| time.needs_jpeg())
        {
            note!("warning: {warning}");
        }
        let answer = as_deployed(&view.build, &plan);
        let chosen = best_within(&answer, query).with_context(|| {
            if !plan.complete && query == Query::default() {
                return format!("build {id} has no answer yet; `imgcalc status {id}` shows its progress");
            }
            why_none_fits(&answer, query)
        })?;
        let format = chosen.format;
        let is_for_spec = answer
            .recipes
            .as_ref()
            .is_some_and(|all| all.used.is_found() && all.format != format);
        let whose = if is_for_spec {
            " with the spec's own net and settings"
        } else {
            ""
        };
        let reason = chosen
            .accuracy
            .map_or("is what the embedding recommends".into(), |_| {
                format!("has an estimated accuracy of {}{whose}", accuracy_words(chosen))
            });
        note!("{format} {reason}; `imgcalc confirm {id} --formats {format}` checks it");
        let confirmation = answer.confirmation.filter(|found| found.recipes.is_some());
        Ok((Storage::Format(format), confirmation))
    }

    /// Requests the final training on a format, and waits for it.
    pub(super) async fn train(
        &self,
        before: &BuildView,
        format: Format,
        request: &Request<'_>,
        target: &Target,
    ) -> anyhow::Result<(BuildView, TrainedNet)> {
        let (id, used) = (&before.id, before.build.images);
        let amendment = request.amendment(format);
        let how = HowArgs::waiting(self.workers);
        let after = amend(target.source().await?, before, &amendment, "deploy", &how, target).await?;
        let after = *after.context("stopped waiting before the build ended")?;
        let train_images = if self.all_images {
            request.splits.train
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
            .map(|accuracy| (accuracy, request.splits.test));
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

pub(super) fn check_weights(net: &TrainedNet, view: &BuildView) -> anyhow::Result<()> {
    let read = block_in_place(|| {
        let base = Base::open_existing(&view.build.base)?;
        net.weights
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

/// The facts about the build's script, if it has one and that still has a name. A build records its sides only if they rule out
/// a format of its space.
pub(super) fn script_of(build: &Build) -> Option<ScriptFacts> {
    let base = Base::open_existing(&build.base).ok()?;
    let names = nets::script_names(&base).ok()?;
    names
        .iter()
        .filter_map(|name| nets::script_by_name(&base, name).ok())
        .find(|facts| facts.net() == build.net)
}
