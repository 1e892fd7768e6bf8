//! Runs the chain, the search over nets and the trials within their shares, and passes the leader from each to the next.

use super::JointPlanner;
use super::division::{LINK_DIVISOR, spent, wait_for_tasks};
use super::length::{FORWARD_PASSES, Length, epoch_passes};
use crate::build::Build;
use crate::confirm::joint::SearchKind;
use crate::methods::chain::rounds as chain;
use crate::methods::embedding;
use crate::methods::joint::findings::Division;
use crate::methods::joint::settings::JointSearch;
use crate::methods::nets::findings::NetCandidate;
use crate::methods::nets::plan as nets;
use crate::methods::tournament::settings::Tournament;
use crate::methods::trials::findings::with_best_trial;
use crate::methods::trials::plan as trials;
use crate::plan::draft::Draft;
use crate::plan::pending::Pending;
use crate::plan::{Stage, training_of_spec};
use crate::search::Point;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Input, Outcome, Start, Task, TaskId, TrainTask};
use imgcalc_shared::training::{Net, Optimizer};

/// AdamW's decay for nets that start from random weights.
const WEIGHT_DECAY: f64 = 0.05;
/// Slow searches may shorten the winner's trainings to this share of their plan, before the leader of the group cuts them off.
const FINALS_SHARE_MIN: f64 = 0.7;
/// A pretrained net gets few steps in the time of a small net's short training, and then improves faster. So this share of its errors
/// counts. The value comes from the validation images of one dataset.
const PRETRAINED_ERROR_SHARE: f64 = 0.7;

/// A net, its format and its settings.
pub(super) struct Contestant {
    /// With all the epochs and images that it may get.
    pub(super) whole: TrainTask,
    pub(super) format: Format,
    pub(super) found_net: Option<String>,
    pub(super) found_hyper: Option<Point>,
    pub(super) pass_seconds: f64,
    /// The length and the validation accuracy of its training in the search.
    pub(super) tried: Option<(Length, f64)>,
    time_us: f64,
}

impl Contestant {
    fn is_pretrained(&self) -> bool {
        self.whole.start != Start::Scratch || matches!(self.whole.net, Net::Torchscript { .. })
    }

    fn accuracy(&self) -> f64 {
        self.tried.map_or(-1.0, |(_, accuracy)| accuracy)
    }
}

impl JointPlanner<'_, '_> {
    /// The leader, once all searches have ended.
    pub(super) fn search(&mut self) -> Result<Contestant, Pending> {
        let before = spent(self.draft, 0);
        let leader = self
            .chain()
            .and_then(|()| self.nets())
            .and_then(|leader| self.tune(leader));
        let left = (self.shares.search_seconds - (spent(self.draft, 0) - before)).max(0.0);
        let finals = if self.joint.time.is_some() { 2.0 } else { 1.0 };
        let wanted = finals * self.shares.final_seconds;
        let division = if leader.is_ok() {
            Division::default()
        } else {
            Division {
                search_seconds_ahead: left,
                confirm_seconds_ahead: (self.seconds_left(self.shares.allowance) - left)
                    .clamp(FINALS_SHARE_MIN * wanted, wanted),
            }
        };
        self.draft.findings.own.set(division);
        self.draft.findings.has_first_times = true;
        leader
    }

    fn chain(&mut self) -> Result<(), Pending> {
        let Some((length, formats)) = &self.shares.chain else {
            return Ok(());
        };
        let mut shortened = Build {
            images: length.images,

            ..self.draft.build.clone()
        }
        .without::<JointSearch>()
        .without::<Tournament>();
        for (hyper, epochs) in [
            (&mut shortened.scratch, length.epochs),
            (&mut shortened.transfer, length.epochs / LINK_DIVISOR),
        ] {
            hyper.epochs = epochs;
            hyper.warmup_epochs = hyper.warmup_epochs.min(epochs / 2);
        }
        let mut inner = Draft::new(&shortened, formats, self.draft.results);
        inner.findings = std::mem::take(&mut self.draft.findings);
        let ended = chain::plan(&mut inner, |rounds| match shortened.embedding() {
            Some(search) => embedding::plan::plan(rounds, search),
            None => rounds.sample(),
        });
        self.draft.cuts.stages.extend(&inner.cuts.stages);
        let (tasks, findings) = inner.finish();
        self.draft.findings = findings;
        tasks.into_iter().for_each(|planned| self.draft.add(planned));
        ended.and(wait_for_tasks(self.draft))
    }

    /// The chain's best format among those that `admits` accepts, without what links gain from inherited weights.
    fn best_link(&self, admits: impl Fn(Format) -> bool) -> Option<Format> {
        let findings = &self.draft.findings;
        let head_start = findings
            .chain()
            .control
            .map_or(0.0, |control| control.gain.max(0.0));
        let links = findings
            .chain()
            .links
            .iter()
            .filter(|trained| admits(trained.link.format));
        let scored = links.map(|trained| {
            (
                trained.trained.accuracy - trained.link.parent.map_or(0.0, |_| head_start),
                trained.link.format,
            )
        });
        scored
            .max_by(|a, b| a.0.total_cmp(&b.0))
            .map(|(_, format)| format)
    }

    /// The spec's net on its best format within the limit.
    fn net_of_spec(&self) -> Option<Contestant> {
        let build = self.draft.build;
        let (largest, pass_seconds) = self.timings.spec_fit?;
        let format = self.best_link(|_| true).unwrap_or(largest);
        let mut whole = training_of_spec(build, Input::Format(format), self.draft.findings.batch);
        if self.joint.time.is_some() {
            whole.hyper.epochs = whole.hyper.epochs.max(self.joint.epochs);
        }
        Some(Contestant {
            whole,
            format,
            found_net: None,
            found_hyper: None,
            pass_seconds,
            tried: None,
            time_us: self.timings.spec_us(build, format),
        })
    }

    fn found_net(&self, candidate: &NetCandidate, pass_seconds: f64) -> Option<Contestant> {
        let format = candidate.format?;
        let time_us = candidate.time_us.filter(|&us| us <= self.timings.limit_us)?;
        let mut whole = training_of_spec(self.draft.build, Input::Format(format), self.draft.findings.batch);
        whole.net = candidate.net.clone();
        whole.hyper.epochs = self.joint.epochs;
        whole.hyper.warmup_epochs = whole.hyper.warmup_epochs.min(self.joint.epochs / 2);
        if !candidate.is_pretrained() {
            whole.start = Start::Scratch;
            whole.hyper.optimizer = Optimizer::AdamW;
            whole.hyper.learning_rate = self.joint.learning_rate;
            whole.hyper.weight_decay = WEIGHT_DECAY;
        }
        Some(Contestant {
            whole,
            format,
            found_net: Some(candidate.words()),
            found_hyper: None,
            pass_seconds,
            tried: None,
            time_us,
        })
    }

    /// A contestant's training in the search over nets. Found nets from random weights have the `usual` length. The others get as
    /// much time as an average one of those.
    fn search_length(&self, contestant: &Contestant, usual: Length) -> Length {
        if contestant.found_net.is_some() && !contestant.is_pretrained() {
            return usual;
        }
        let images = self.draft.build.images;
        let passes = if self.shares.allowance.seconds.is_finite() {
            usual.images_seen() as f64 * self.shares.pass_seconds / contestant.pass_seconds
                + FORWARD_PASSES * f64::from(images.validation)
        } else {
            f64::INFINITY
        };
        Length::within(passes, images, contestant.whole.hyper.epochs)
    }

    /// Trains the candidates and the spec's net.
    fn nets(&mut self) -> Result<Contestant, Pending> {
        let build = self.draft.build;
        let mut of_spec = self.net_of_spec();
        let Some(((count, length), mut search)) = self.shares.nets.zip(build.search_nets().cloned()) else {
            return of_spec.ok_or(Pending::Waits);
        };
        let (mut candidates, prices): (Vec<NetCandidate>, Vec<f64>) =
            self.timings.candidates.iter().cloned().unzip();
        for format in candidates.iter_mut().flat_map(|candidate| &mut candidate.format) {
            *format = self
                .best_link(|link| build.shape(link) == build.shape(*format))
                .unwrap_or(*format);
        }
        let training = |(candidate, &price)| {
            let contestant = self.found_net(candidate, price)?;
            Some(
                self.search_length(&contestant, length)
                    .given_to(&contestant.whole),
            )
        };
        let trainings = candidates.iter().zip(&prices).map(training).collect();
        search.budget.trainings = Some(count as u32);
        search.epochs = length.epochs;
        search.time = self.joint.time;
        let ended = nets::among(self.draft, search, candidates, self.timings.limit_us, trainings);
        if let Some(contestant) = &mut of_spec {
            let length = self.search_length(contestant, length);
            let wanted = self
                .draft
                .want(Task::Train(length.given_to(&contestant.whole)), Stage::Nets);
            self.record(contestant, length, wanted.outcome.map(|_| wanted.id));
        }
        ended.and(wait_for_tasks(self.draft))?;
        let mut contestants = Vec::new();
        for (candidate, price) in self
            .draft
            .findings
            .nets()
            .ok_or(Pending::Waits)?
            .candidates
            .iter()
            .zip(prices)
        {
            if let Some(mut contestant) = self.found_net(candidate, price) {
                let length = self.search_length(&contestant, length);
                self.record(&mut contestant, length, candidate.task);
                contestants.push(contestant);
            }
        }
        // A net that the budget has cut off has shown no reason to replace the user's.
        if of_spec.is_some() {
            contestants.retain(|contestant| contestant.tried.is_some());
        }
        contestants.extend(of_spec);
        self.leader(contestants)
    }

    fn record(&self, contestant: &mut Contestant, length: Length, training: Option<TaskId>) {
        let results = self.draft.results;
        if let Some(training) = training
            && let Some(trained) = results.trained(&training)
        {
            contestant.tried = Some((length, trained.accuracy));
            contestant.pass_seconds = length
                .measured_pass_seconds(results, training)
                .unwrap_or(contestant.pass_seconds);
        }
    }

    /// The most promising; without a time limit, the fastest that is near enough to the reference, if any is.
    fn leader(&mut self, mut contestants: Vec<Contestant>) -> Result<Contestant, Pending> {
        let build = self.draft.build;
        let expected_error = |contestant: &Contestant| {
            let is_brief = contestant
                .tried
                .is_some_and(|(length, _)| length.epochs < build.scratch.epochs);
            let will_gain = contestant.is_pretrained() && is_brief && self.joint.time.is_some();
            (1.0 - contestant.accuracy()) * if will_gain { PRETRAINED_ERROR_SHARE } else { 1.0 }
        };
        contestants.sort_by(|a, b| expected_error(a).total_cmp(&expected_error(b)));
        if self.joint.time.is_none() {
            let reference = self
                .draft
                .want(Task::Train(self.shares.reference.clone()), Stage::Confirm);
            reference.ended()?;
            let accuracy = reference
                .outcome
                .and_then(Outcome::trained)
                .map_or(1.0, |trained| trained.accuracy);
            let near = contestants
                .partition_point(|contestant| contestant.accuracy() >= accuracy - self.request.search_loss());
            contestants[..near].sort_by(|a, b| a.time_us.total_cmp(&b.time_us));
        }
        contestants.into_iter().next().ok_or(Pending::Waits)
    }

    /// Searches the leader's settings. The best trial must beat its present ones in an equal training.
    fn tune(&mut self, mut leader: Contestant) -> Result<Contestant, Pending> {
        let build = self.draft.build;
        let Some(mut search) = build.hyper_search() else {
            return Ok(leader);
        };
        let Some(length) = self.shares.trial_length(build, self.joint, leader.pass_seconds) else {
            self.shares.left_out.push(SearchKind::Hyper);
            return Ok(leader);
        };
        let epoch_seconds = epoch_passes(length.images) * leader.pass_seconds;
        let epochs =
            ((self.shares.trials_seconds / epoch_seconds) as u64).saturating_sub(length.epochs.into());
        let budget = &mut search.search.budget;
        budget.epochs = budget.epochs.map(|most| most.min(epochs));
        let mut template = length.given_to(&leader.whole);
        template.hyper = search.base(&template.hyper);
        let untuned = self.draft.want(Task::Train(template.clone()), Stage::Nets);
        let ended = trials::run(
            self.draft,
            &search,
            template,
            leader.format,
            Some(self.timings.limit_us),
        );

        ended.and(wait_for_tasks(self.draft))?;
        let facts = &self.draft.findings.hyper().ok_or(Pending::Waits)?.facts;
        let to_beat = untuned
            .outcome
            .and_then(Outcome::trained)
            .map_or(leader.accuracy(), |trained| trained.accuracy);
        if let Some(best) = facts.best.as_ref().filter(|best| best.accuracy > to_beat) {
            leader.whole.hyper = with_best_trial(build, leader.whole.hyper, facts);
            leader.found_hyper = Some(best.point.clone());
        }
        Ok(leader)
    }
}
