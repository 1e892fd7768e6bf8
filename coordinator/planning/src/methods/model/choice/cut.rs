//! Chooses a model's finalists from the runs that its budget has paid for.

use super::{Choice, HOPELESS, Runner, by_distance};
use crate::confirm::Goal;
use crate::confirm::field::nearly_lossless;
use crate::methods::model::{Effect, Margin};
use crate::plan::confirm::{Side, Sides};
use crate::plan::pending::{Pending, all};
use imgcalc_shared::task::Storage;

/// The safer finalist of each side is expected to lose this share of what the cheaper one may.
const SAFER_SHARE: f64 = 0.25;

impl Choice {
    /// The usual choice, or after a cutoff at most two formats and two kinds of files.
    pub(in super::super) fn within_budget(runner: &mut Runner) -> Result<Choice, Pending> {
        if !runner.confirming.draft.cuts.end_choices() {
            return Choice::make(runner);
        }
        let request = runner.confirming.request;
        let mut choice = Choice::default();
        // Both searches stop at the first run that was left out, and keep what they have seen.
        let _ = optionally(runner, |runner| {
            (choice.among_formats(runner), choice.among_files(runner))
        });
        runner
            .confirming
            .draft
            .cuts
            .stages
            .insert(crate::plan::Stage::Confirm);
        if request.formats.is_empty()
            && choice
                .screened
                .iter()
                .all(|effect| effect.name.format().is_none())
        {
            let flat = runner
                .confirming
                .draft
                .feasible
                .iter()
                .copied()
                .map(Storage::Format);
            choice.screen(runner, flat.collect())?;
        }
        let mut sides = Sides::from_fn(|side| choice.most_promising(runner, side));
        if !request.formats.is_empty() {
            sides.formats = request.formats.iter().copied().map(Storage::Format).collect();
        }
        if sides.files.is_empty() && request.trainings > 0 {
            sides.files.push(nearly_lossless(runner.setup.model.channels));
        }
        all(sides.iter().flatten().map(|&name| choice.run(runner, name)))?;
        for finalists in [&mut sides.formats, &mut sides.files] {
            finalists.sort_by(|&a, &b| choice.safer(a, b));
            finalists.dedup();
        }
        choice.only_shrunk.take_if(|name| !sides.files.contains(name));
        choice.finalists = sides;
        Ok(choice)
    }

    /// The cheapest candidates that are expected to hold, narrowly and safely. The loss is about proportional to the distance.
    fn most_promising(&self, runner: &Runner, side: Side) -> Vec<Storage> {
        let request = runner.confirming.request;
        let known = self.screened.iter().chain(self.searched.values());
        let near = known
            .clone()
            .filter(|effect| effect.loss <= 2.0 * request.lose + HOPELESS);
        let slope = near.clone().map(|effect| effect.loss).sum::<f64>()
            / near.map(|effect| effect.distance).sum::<f64>();
        let of_side = known.filter(|effect| effect.name.format().is_some() == (side == Side::Formats));
        let area = |effect: &Effect| match request.goal {
            Goal::Time => effect.name.input().area_share(runner.setup.model.stored_size()),
            Goal::Bytes => 1.0,
        };
        let cheapest = |share: f64| {
            let holds =
                |effect: &&Effect| effect.loss.max(slope * effect.distance) <= share * request.search_loss();
            let holding = of_side.clone().filter(holds);
            let cheapest =
                holding.min_by(|a, b| area(a).total_cmp(&area(b)).then(a.bytes.total_cmp(&b.bytes)));
            Some(
                cheapest
                    .or(of_side.clone().min_by(|a, b| by_distance(a, b)))?
                    .name,
            )
        };
        [SAFER_SHARE, 1.0].into_iter().filter_map(cheapest).collect()
    }

    /// [`Choice::other_margins`], or none if the budget does not pay for them.
    pub(in super::super) fn paid_margins(&mut self, runner: &mut Runner) -> Result<Vec<Margin>, Pending> {
        match optionally(runner, |runner| self.other_margins(runner)) {
            Err(pending) if pending.is_cut() => Ok(Vec::new()),
            margins => margins,
        }
    }
}

fn optionally<T>(runner: &mut Runner, step: impl FnOnce(&mut Runner) -> T) -> T {
    let setup = runner.setup;
    runner
        .confirming
        .optional_if(true, |confirming| step(&mut Runner { confirming, setup }))
}
