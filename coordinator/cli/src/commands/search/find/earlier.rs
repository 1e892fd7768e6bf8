//! The search whose winner a new one starts from: that of `--weights BUILD`, or its own on a smaller sample.

use super::Args;
use crate::run::weights::name_of;
use anyhow::{Context, bail, ensure};
use imgcalc_client::source::Source;
use imgcalc_client::target::Target;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::import::{EarlierImages, Role};
use imgcalc_data::{Base, dataset, nets};
use imgcalc_planning::budget::Limit;
use imgcalc_planning::build::BuildId;
use imgcalc_planning::methods::tournament::settings::Previous;
use imgcalc_planning::plan::Results;
use imgcalc_program::{note, printable};
use imgcalc_shared::dataset::is_name;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::net::WeightsFacts;
use imgcalc_shared::task::{Task, TaskId, TrainTask};
use std::path::Path;

/// The searches that bear on a new one. Each list has a search, and then those that it has started from, the latest first.
#[derive(Debug, Default)]
pub(super) struct Earlier {
    /// That of `--weights`.
    pub(super) named: Vec<BuildView>,
    /// The latest tournament with this one's name and time limit.
    pub(super) own: Vec<BuildView>,
}

impl Args {
    /// Takes `--weights` away if it names a build.
    pub(super) async fn find_earlier(&mut self, target: &Target) -> anyhow::Result<()> {
        if self.weights.is_none() && !self.is_for_tournament {
            return Ok(());
        }
        if !target.has_ledger()? {
            return self.refuse_unknown_build();
        }
        let mut source = target.source().await?;
        let searches = source.searches().await?;
        let is_build = |text: &mut String| {
            !are_weights(text)
                && searches
                    .iter()
                    .any(|(id, _)| !text.is_empty() && id.0.starts_with(&*text))
        };
        if let Some(text) = self.weights.take_if(is_build) {
            ensure!(
                self.is_for_tournament,
                "--weights {text}: only a new search with --time starts from the winner of another; give it --time and --budget, and a new --name"
            );
            let id = source.find(Some(&text)).await?;
            self.earlier.named = with_ancestors(&mut source, id).await?;
        }
        self.refuse_unknown_build()?;
        let name = self.name()?;
        for (id, _) in searches.into_iter().rev().filter(|(id, _)| id.name() == name) {
            let build = source.view(&id).await?.build;
            if self.is_for_tournament
                && build.tournament().is_some()
                && build.joint().and_then(|joint| joint.time) == self.time
            {
                self.earlier.own = with_ancestors(&mut source, id).await?;
                break;
            }
        }
        Ok(())
    }

    /// A plain name is neither a model on the Hub nor one of torchvision's weights.
    fn refuse_unknown_build(&self) -> anyhow::Result<()> {
        match &self.weights {
            Some(text) if self.is_for_tournament && is_name(text) && !are_weights(text) => {
                bail!(
                    "--weights {text}: there is neither such a file of weights nor such a search; `imgcalc ls` lists the searches"
                )
            }
            _ => Ok(()),
        }
    }

    /// `[search.previous]` for the winner of this search, whose weights are copied into the base.
    pub(super) fn previous_of(
        &self,
        view: &BuildView,
        base: &Base,
        shares_budget: bool,
    ) -> anyhow::Result<Previous<String>> {
        let BuildView { id, build, .. } = view;
        let (task, training, accuracy) = winner(view).with_context(|| {
            format!("--weights {id}: that search has no winner to start from; `imgcalc status {id}` shows how far it is")
        })?;
        let trained = view
            .results
            .trained(&task)
            .context("the winner's training has no result")?;
        let bytes = Base::open_existing(&build.base)?.get_verified(&trained.weights).with_context(|| {
            format!("the weights of the winner of {id} cannot be read; `imgcalc repair {id}` trains them again")
        })?;
        let facts = WeightsFacts {
            digest: Digest::of(&bytes),
            bytes: bytes.len() as u64,
            net: training.net.clone(),
            channels: build.channels,
            classes: build.classes as u16,
            representation: training.hyper.representation,
        };
        nets::publish_weights(base, &weights_name(&facts), &facts, bytes)?;
        let size = training
            .input
            .stored_format()
            .map_or(build.size, |format| format.plane(build.size));
        let seconds = view.spending.seconds + stored_previous(view).map_or(0.0, |previous| previous.seconds);
        let has_same_limit = build.joint().and_then(|joint| joint.time) == self.time;
        Ok(Previous {
            build: id.to_string(),
            weights: weights_name(&facts),
            side: size.height.min(size.width) as u16,
            keeps_statistics: training
                .hyper
                .tuning
                .is_some_and(|tuning| tuning.steps().is_none_or(|piece| piece.keeps_statistics)),
            accuracy,
            seconds: if has_same_limit { seconds.round() } else { 0.0 },
            shares_budget,
        })
    }
}

/// Whether a value of `--weights` means something else than a build. A folder of images often has the name of its build.
fn are_weights(text: &str) -> bool {
    let is_weights = |entry: std::fs::DirEntry| {
        let path = entry.path();
        path.extension().is_some_and(|end| {
            ["safetensors", "bin", "pt", "pth"]
                .iter()
                .any(|known| end == *known)
        })
    };
    let is_model = std::fs::read_dir(text).is_ok_and(|entries| entries.flatten().any(is_weights));
    text == "none" || Path::new(text).is_file() || is_model
}

/// The list ends early if one has been removed.
async fn with_ancestors(source: &mut Source, id: BuildId) -> anyhow::Result<Vec<BuildView>> {
    let known = source.searches().await?;
    let mut views: Vec<BuildView> = Vec::new();
    let mut next = Some(id);
    while let Some(id) = next
        .filter(|id| known.iter().any(|(other, _)| other == id) && views.iter().all(|view| view.id != *id))
    {
        let view = source.view(&id).await?;
        next = stored_previous(&view).map(|previous| BuildId(previous.build.clone()));
        views.push(view);
    }
    Ok(views)
}

pub(super) fn stored_previous(view: &BuildView) -> Option<&Previous<WeightsFacts>> {
    view.build.tournament()?.previous.as_ref()
}

/// What the spec of this search has had as `[search.previous]`.
pub(super) fn written_previous(view: &BuildView) -> Option<Previous<String>> {
    stored_previous(view).map(|previous| previous.with_weights(weights_name(&previous.weights)))
}

fn weights_name(facts: &WeightsFacts) -> String {
    name_of("winner", &facts.digest.to_string())
}

/// The winner's training before any chain, with its validation accuracy.
pub(super) fn winner(view: &BuildView) -> Option<(TaskId, TrainTask, f64)> {
    let plan = view.plan();
    let used = &plan.findings.recipes.as_ref()?.used;
    let before_chain = plan
        .findings
        .standings()
        .and_then(|standings| standings.chain.first());
    let id = before_chain.map_or(used.task, |link| link.task);
    match &plan.tasks.iter().find(|planned| planned.id == id)?.task {
        Task::Train(task) => Some((id, task.clone(), used.accuracy)),
        _ => None,
    }
}

/// Fails if an ancestor of a new search is gone. `searches` are those that exist, the latest first.
pub(super) fn check_ancestors(searches: &[BuildView]) -> anyhow::Result<()> {
    match searches.last().and_then(stored_previous) {
        Some(removed) => anyhow::bail!(
            "--weights: the earlier search {} has been removed, so its training images cannot be kept out of the test; start from other weights",
            printable(&removed.build)
        ),
        None => Ok(()),
    }
}

/// The images of these searches, each with what it may still be used for.
pub(super) fn images_of(searches: &[BuildView]) -> anyhow::Result<Vec<EarlierImages>> {
    let mut all = Vec::new();
    for BuildView { id, build, .. } in searches {
        for digest in build.datasets() {
            let unreadable = || {
                format!(
                    "the images of the earlier search {id} cannot be read, so they cannot be kept out of the test"
                )
            };
            let base = Base::open_existing(&build.base).with_context(unreadable)?;
            let dataset = dataset::load_manifest(&base, &digest).with_context(unreadable)?;
            let [train, validation, test] = dataset.subset(dataset.splits);
            let learned = build.learned_validation_images();
            let [first, last] =
                [learned.start, learned.end].map(|image| validation.end.min(validation.start + image));
            let runs = vec![
                (train, Role::Train),
                (validation.start..first, Role::Validation),
                (first..last, Role::Train),
                (last..validation.end, Role::Validation),
                (test, Role::Test),
            ];
            all.push(EarlierImages { base, dataset, runs });
        }
    }
    Ok(all)
}

/// What these searches have left of a budget that they share with a new one.
pub(super) fn budget_after(searches: &[BuildView], budget: Limit) -> anyhow::Result<Limit> {
    let mut spent = 0.0;
    for view in searches {
        let has_unit = view.build.limit().is_some_and(|limit| limit.has_unit_of(budget));
        spent += if has_unit { view.spending.spent() } else { 0.0 };
        if !stored_previous(view).is_some_and(|previous| previous.shares_budget) {
            break;
        }
    }
    let spent = budget.with_amount(spent).rounded_up();
    let left = budget.with_amount(((budget.amount - spent.amount) * 100.0).round() / 100.0);
    ensure!(
        left.amount > 0.0,
        "--budget {budget}: this search has already spent {spent} on a smaller sample; give a larger budget"
    );
    note!("this search has spent {spent} on a smaller sample, which leaves {left}");
    Ok(left)
}
