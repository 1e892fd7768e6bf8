//! Chooses a model's finalists. None of this sees the tested images.
//!
//! Candidates are ranked and compared while all store what a format does. Whether files qualify is decided as they will be stored.

mod cut;

use super::runs::{Run, Runner};
use crate::confirm::Goal;
use crate::confirm::curve::{filled, rising};
use crate::confirm::field::{Candidate, model_files, nearly_lossless};
use crate::confirm::ladder::{bisect, rungs};
use crate::confirm::result::Avif;
use crate::confirm::search::Tried;
use crate::methods::model::{Effect, Margin, SCREENED_IMAGES, table_of};
use crate::plan::confirm::{Side, Sides};
use crate::plan::pending::{Pending, all, both};
use imgcalc_shared::model::Model;
use imgcalc_shared::task::{Codec, Encoding, Files, Storage};
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

/// A smaller size is screened with all codecs unless it alone loses this much more than is allowed.
const HOPELESS: f64 = 0.05;
/// See [`Choice::level`].
const LEVELLED_MAX: usize = 5;
/// See [`Choice::fitted`]: the most finalists that it adds to a side, and the ratio of bytes that counts as a gap.
const FITTED_MAX: usize = 4;
const GAP_MAX: f64 = 1.45;
/// The allowed losses for which there are estimates.
const MARGINS: [f64; 5] = [0.005, 0.01, 0.02, 0.05, 0.1];

#[derive(Default)]
pub(super) struct Choice {
    pub(super) screened: Vec<Effect>,
    /// What has run on all images for choosing.
    pub(super) searched: BTreeMap<Storage, Effect>,
    /// The same for files that keep the whole image.
    whole: BTreeMap<Storage, Effect>,
    pub(super) tried: Sides<Vec<Tried>>,
    /// The safest first.
    pub(super) finalists: Sides<Vec<Storage>>,
    pub(super) only_shrunk: Option<Storage>,
    ladders: Sides<Vec<Candidate>>,
    /// The mean size of the originals.
    source_bytes: f64,
}

fn files(encoding: Encoding) -> Storage {
    Storage::Files(Files::Encoded(encoding))
}

impl Choice {
    pub(super) fn make(runner: &mut Runner) -> Result<Choice, Pending> {
        let mut choice = Choice::default();
        let (formats, files) = both(choice.among_formats(runner), choice.among_files(runner))?;
        let mut sides = Sides { formats, files };
        all(sides.iter().flatten().map(|&name| choice.run(runner, name)))?;
        choice.level(runner, &mut sides)?;
        if runner.has_details() {
            for side in [Side::Formats, Side::Files] {
                let more = choice.fitted(runner, side, sides.of(side));
                sides.of(side).extend(more);
            }
            all(sides.iter().flatten().map(|&name| choice.run(runner, name)))?;
        }
        for finalists in [&mut sides.formats, &mut sides.files] {
            finalists.sort_by(|&a, &b| choice.safer(a, b));
            finalists.dedup();
        }
        choice.finalists = sides;
        Ok(choice)
    }

    /// A few unlucky images can stop one search early. So the side that is behind gets another finalist, if it has a smaller one that
    /// moves the outputs no more than the other side's smallest does.
    fn level(&mut self, runner: &mut Runner, sides: &mut Sides<Vec<Storage>>) -> Result<(), Pending> {
        let qualifying = self
            .tried
            .iter()
            .flatten()
            .filter(|tried| tried.qualifies)
            .map(|tried| self.searched[&tried.name]);
        let smallest = qualifying.min_by(|a, b| a.bytes.total_cmp(&b.bytes));
        let Some(smallest) = smallest.filter(|_| runner.confirming.request.goal == Goal::Bytes) else {
            return Ok(());
        };
        let behind = smallest.name.format().map_or(Side::Formats, |_| Side::Files);
        let mut found = None;
        for rung in self
            .ladders
            .of(behind)
            .clone()
            .iter()
            .rev()
            .filter(|rung| rung.bytes < smallest.bytes)
            .take(LEVELLED_MAX)
        {
            self.run_alike(runner, rung.storage)?;
            if self.searched[&rung.storage].distance > smallest.distance {
                break;
            }
            found = Some(rung.storage);
        }
        found.map(|name| self.run(runner, name)).transpose()?;
        sides.of(behind).extend(found);
        Ok(())
    }

    /// A bisection follows the luck of single runs. A line through the losses of all runs, against their distances, is much steadier.
    /// Returns the rung at which that line reaches the allowed loss, and further rungs that close the gaps among the finalists.
    fn fitted(&mut self, runner: &Runner, side: Side, finalists: &[Storage]) -> Vec<Storage> {
        let request = runner.confirming.request;
        // Far beyond the limit, the loss is no longer proportional to the distance.
        let near = self
            .searched
            .values()
            .filter(|one| one.loss <= 2.0 * request.lose + HOPELESS);
        let slope = near.clone().map(|one| one.loss).sum::<f64>() / near.map(|one| one.distance).sum::<f64>();
        let estimates: BTreeMap<_, _> = filled(estimated(&self.screened, runner))
            .into_iter()
            .map(|(one, estimate)| (one.storage, (-estimate).exp()))
            .collect();
        let ladder = &*self.ladders.of(side);
        let is_within = |rung: &Candidate| {
            slope > 0.0
                && estimates
                    .get(&rung.storage)
                    .is_some_and(|distance| slope * distance <= request.search_loss())
        };
        let mut places: BTreeSet<usize> = (0..ladder.len())
            .filter(|&at| finalists.contains(&ladder[at].storage))
            .collect();
        let mut more = Vec::from_iter(ladder.iter().position(is_within).filter(|&at| places.insert(at)));
        let edge = more.first().or(places.first()).copied().unwrap_or(0);
        while more.len() < FITTED_MAX {
            let gaps = places
                .iter()
                .zip(places.iter().skip(1))
                .map(|(&low, &high)| (low, high));
            let wide = gaps
                .filter(|&(low, high)| high > low + 1 && ladder[high].bytes > GAP_MAX * ladder[low].bytes);
            let Some(middle) = wide
                .map(|(low, high)| low.midpoint(high))
                .min_by_key(|middle| middle.abs_diff(edge))
            else {
                break;
            };
            places.insert(middle);
            more.push(middle);
        }
        more.into_iter().map(|at| ladder[at].storage).collect()
    }

    /// The order of the tests. Both have been searched.
    pub(super) fn safer(&self, one: Storage, other: Storage) -> Ordering {
        let [a, b] = [one, other].map(|name| self.whole.get(&name).unwrap_or(&self.searched[&name]));
        by_distance(a, b)
    }

    /// The share of their bytes that files of whole images would take for what a format stores.
    pub(super) fn input_share(&self, name: Storage) -> Option<f64> {
        self.whole
            .get(&name)
            .map(|whole| self.searched[&name].bytes / whole.bytes)
    }

    fn among_formats(&mut self, runner: &mut Runner) -> Result<Vec<Storage>, Pending> {
        let named = &runner.confirming.request.formats;
        if !named.is_empty() {
            return Ok(named.iter().copied().map(Storage::Format).collect());
        }
        let flat = self.screen(
            runner,
            runner
                .confirming
                .draft
                .feasible
                .iter()
                .copied()
                .map(Storage::Format)
                .collect(),
        );
        let tables = runner.setup.with_table(table_of(&runner.probe()?));
        let tables = all(tables
            .into_iter()
            .map(|line| self.screen(runner, line.into_iter().map(Storage::Format).collect())));
        self.bisect(runner, Side::Formats, &[flat?, tables?.concat()].concat())
    }

    fn among_files(&mut self, runner: &mut Runner) -> Result<Vec<Storage>, Pending> {
        let request = runner.confirming.request;
        let model = &runner.setup.model;
        let best = nearly_lossless(model.channels);
        let Some(codec) = best.input().codec().filter(|_| request.trainings > 0) else {
            return Ok(Vec::new());
        };
        let mut sizes = model_files(model.channels, runner.confirming.avif == Avif::Compared);
        for encodings in &mut sizes {
            encodings.retain(|one| request.goal == Goal::Bytes || one.codec.is_fast());
        }
        let lossless = files(Encoding::divided(Codec::Png, 1));
        let mut shrunk = self.screen(
            runner,
            sizes
                .iter()
                .map(|encodings| {
                    files(Encoding {
                        codec,
                        ..encodings[0]
                    })
                })
                .chain([lossless])
                .collect(),
        )?;
        let is_lossless_smaller = shrunk.pop().is_some_and(|png| png.bytes < self.source_bytes);
        let hopeful = 1 + shrunk[1..]
            .iter()
            .take_while(|one| one.loss <= request.lose + HOPELESS)
            .count();
        let screened = all(sizes[..hopeful]
            .iter()
            .map(|encodings| self.screen(runner, encodings.iter().copied().map(files).collect())))?;

        let source = request.terms.and_then(|terms| terms.source_size);
        let area = |size: imgcalc_shared::format::Size| f64::from(size.height) * f64::from(size.width);
        if source.is_some_and(|source| area(source) > 1.1 * area(runner.confirming.typical_file(model))) {
            let mut like = Vec::from_iter(runner.probe()?.iter().map(|probed| probed.like_source));
            like.sort();
            self.only_shrunk = like.get(like.len() / 2).copied().map(files);
        }
        let mut finalists = self.bisect(
            runner,
            Side::Files,
            &[&screened.concat(), &shrunk[..hopeful]].concat(),
        )?;
        finalists.extend(
            [best]
                .into_iter()
                .chain(self.only_shrunk)
                .chain(is_lossless_smaller.then_some(lossless)),
        );
        Ok(finalists)
    }

    fn screen(&mut self, runner: &mut Runner, storages: Vec<Storage>) -> Result<Vec<Effect>, Pending> {
        let runs = runner.compare(
            &runner.setup.model.like_formats(),
            &storages,
            runner.first(SCREENED_IMAGES),
        )?;
        let effects = Vec::from_iter(
            runs.iter()
                .map(|run| run.effect(runner.setup, runner.confirming.request.measure)),
        );
        self.source_bytes = runs
            .first()
            .map_or(self.source_bytes, |run| run.on_originals().bytes().in_dataset);
        self.screened.extend(&effects);
        Ok(effects)
    }

    /// Runs a candidate on what a format stores.
    fn run_alike(&mut self, runner: &mut Runner, name: Storage) -> Result<Tried, Pending> {
        let model = runner.setup.model.like_formats();
        run_into(&mut self.searched, runner, &model, name)
    }

    /// Also runs it as it will be stored, and returns that.
    fn run(&mut self, runner: &mut Runner, name: Storage) -> Result<Tried, Pending> {
        let model = &runner.setup.model;
        let alike = self.run_alike(runner, name);
        if !model.whole_files || name.format().is_some() {
            return alike;
        }
        alike.and(run_into(&mut self.whole, runner, model, name))
    }

    fn bisect(
        &mut self,
        runner: &mut Runner,
        side: Side,
        screened: &[Effect],
    ) -> Result<Vec<Storage>, Pending> {
        let request = runner.confirming.request;
        let mut pending = Pending::Waits;
        let ladder = rungs(estimated(screened, runner), request.goal, f64::INFINITY);
        let searched = bisect(
            &ladder,
            request.trainings,
            runner.confirming.draft.build.lookahead(),
            &[],
            |name| {
                let tried = self.run(runner, name);
                if let Err(Pending::Missing(what)) = &tried {
                    pending = Pending::Missing(what.clone());
                }
                tried.ok()
            },
        );
        *self.tried.of(side) = searched.tried;
        *self.ladders.of(side) = ladder;
        searched.finalists.ok_or(pending)
    }

    /// For each margin, runs the candidate that the losses so far point to, and takes the smallest that is then within it.
    pub(super) fn other_margins(&mut self, runner: &mut Runner) -> Result<Vec<Margin>, Pending> {
        let margins = Vec::from_iter(
            MARGINS
                .into_iter()
                .filter(|margin| (margin - runner.confirming.request.lose).abs() > 1e-9),
        );
        let known = filled(estimated(&self.screened, runner));
        let distance = |estimate: f64| (-estimate).exp();
        // The loss is about proportional to the distance.
        let both = known
            .iter()
            .filter_map(|(one, estimate)| Some((self.searched.get(&one.storage)?.loss, distance(*estimate))));
        let slope = both.clone().map(|(loss, distance)| loss * distance).sum::<f64>()
            / both.map(|(_, distance)| distance * distance).sum::<f64>();
        let pick = |margin: &f64| {
            known
                .iter()
                .filter(|(_, estimate)| slope * distance(*estimate) <= 0.8 * margin)
                .min_by(|a, b| a.0.bytes.total_cmp(&b.0.bytes))
        };
        all(margins
            .iter()
            .filter_map(pick)
            .map(|(one, _)| self.run_alike(runner, one.storage)))?;

        let mut ranked = Vec::from_iter(self.searched.values().copied());
        ranked.sort_by(by_distance);
        let losses = rising(ranked.iter().map(|one| one.loss));
        let smallest = |lose: f64| {
            let within = ranked
                .iter()
                .zip(&losses)
                .filter(|(one, loss)| loss.max(one.loss) <= lose + 1e-9 && one.bytes < self.source_bytes);
            within
                .map(|(&choice, _)| Margin { lose, choice })
                .min_by(|a, b| a.choice.bytes.total_cmp(&b.choice.bytes))
        };
        Ok(margins.into_iter().filter_map(smallest).collect())
    }
}

/// The run of a finalist on the images for choosing, as it will be stored.
pub(super) fn as_stored<'a>(runner: &mut Runner<'_, '_, 'a>, name: Storage) -> Result<Run<'a>, Pending> {
    let model = &runner.setup.model;
    let is_whole = model.whole_files && name.format().is_none();
    let model = if is_whole { model } else { &model.like_formats() };
    Ok(runner.compare(model, &[name], runner.first(u32::MAX))?.remove(0))
}

fn by_distance(a: &Effect, b: &Effect) -> Ordering {
    a.distance
        .total_cmp(&b.distance)
        .then(b.bytes.total_cmp(&a.bytes))
        .then(a.name.cmp(&b.name))
}

/// Runs a candidate on all images for choosing.
fn run_into(
    effects: &mut BTreeMap<Storage, Effect>,
    runner: &mut Runner,
    model: &Model,
    name: Storage,
) -> Result<Tried, Pending> {
    let request = runner.confirming.request;
    let run = runner.compare(model, &[name], runner.first(u32::MAX))?.remove(0);
    let effect = run.effect(runner.setup, request.measure);
    effects.insert(name, effect);
    let rule = run.class_rule(runner.setup, request);
    let spares_classes = rule.is_none_or(|rule| rule.endangered(&run.class_losses(runner.setup)).is_empty());
    Ok(Tried {
        name,
        accuracy: Some(run.accuracy(runner.setup, request.measure)),
        qualifies: spares_classes && effect.loss <= request.search_loss() + 1e-9,
    })
}

/// Candidates for a ladder. Their estimate is the negative logarithm of their distance, which is about linear in that of their bytes.
fn estimated(screened: &[Effect], runner: &Runner) -> Vec<(Candidate, f64)> {
    let size = runner.setup.model.stored_size();
    let one = |one: &Effect| {
        (
            Candidate {
                storage: one.name,
                area: one.name.input().area_share(size),
                bytes: one.bytes,
                time_us: None,
            },
            -one.distance.max(1e-12).ln(),
        )
    };
    screened.iter().map(one).collect()
}
