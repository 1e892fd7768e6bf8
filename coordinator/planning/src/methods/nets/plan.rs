//! Plans a search over nets. All candidates are measured. If the algorithm needs it, they are also scored, either
//! untrained or after a training with shared weights. Then some of them are trained.

use crate::build::Build;
use crate::methods::formats::nothing_learned;
use crate::methods::formats::searched_format::searched_format;
use crate::methods::nets::findings::{NetCandidate, NetSearchFacts};
use crate::methods::nets::settings::{CandidateFacts, Chosen, NetSearch, Reason};
use crate::performance::is_better_than_guessing;
use crate::plan::draft::Draft;
use crate::plan::pending::{Pending, wait_until};
use crate::plan::{Ended, Results, Stage, profile};
use crate::search::{Point, Spent};
use imgcalc_shared::format::Format;
use imgcalc_shared::net::facts;
use imgcalc_shared::profile::InferenceTime;
use imgcalc_shared::task::{Input, Outcome, ProxiesTask, Start, SupernetTask, Task, TaskId, TrainTask};
use imgcalc_shared::training::{Hyper, Net};
use std::collections::BTreeMap;

struct NetPlanner<'d, 'a> {
    draft: &'d mut Draft<'a>,
    search: NetSearch,
    /// Maximum inference time of format and net together in µs per image.
    time_us: Option<f64>,
    spent: Spent,
    format: Format,
    /// The training of each candidate, if the caller has chosen it.
    trainings: Vec<Option<TrainTask>>,
    settings: Hyper,
    candidates: Vec<NetCandidate>,
    supernets: Vec<TaskId>,
}

/// Plans the search as far as the results allow.
pub(crate) fn plan(draft: &mut Draft, search: NetSearch) -> Result<(), Pending> {
    let build = draft.build;
    let time_us = search
        .time
        .and_then(|time| time.us(&draft.findings.references(build)));
    // Other nets can be faster than the build's own. If the build's net is too slow on every format, take the fastest
    // format.
    let fastest_us = draft.findings.references(build).fastest_us;
    let format_us = time_us.map(|us| fastest_us.map_or(us, |fastest| us.max(fastest)));
    let Some(format) = searched_format(draft, "nets", search.format, format_us)? else {
        return Ok(());
    };
    let mut planner = NetPlanner {
        candidates: search
            .draw_candidates()
            .into_iter()
            .filter_map(|point| candidate(build, &search, point, format))
            .collect(),
        trainings: Vec::new(),
        settings: build.hyper(false, draft.findings.batch),
        draft,
        search,
        time_us,
        spent: Spent::default(),
        supernets: Vec::new(),
        format,
    };
    let ended = planner.measure().and_then(|()| planner.plan());
    let facts = planner.facts(ended.is_ok());
    if ended.is_ok() && facts.best.is_none() && facts.fit > 0 {
        let ranked = facts.ranked();
        let best = ranked.first().and_then(|(_, candidate, _)| candidate.task);
        let why = nothing_learned("net", best.and_then(|task| draft.results.trained(&task)));
        draft
            .findings
            .missing
            .push(format!("the search over nets: {why}"));
    }
    draft.findings.own.set(facts);
    ended
}

/// Plans the search among candidates that have their own formats and times. Those within `time_us` also have their own
/// trainings.
pub(crate) fn among(
    draft: &mut Draft,
    search: NetSearch,
    timed: Vec<NetCandidate>,
    time_us: f64,
    trainings: Vec<Option<TrainTask>>,
) -> Result<(), Pending> {
    let Some(&TrainTask {
        input: Input::Format(format),
        ref hyper,
        ..
    }) = trainings.iter().flatten().next()
    else {
        return Ok(());
    };
    let mut planner = NetPlanner {
        draft,
        search,
        time_us: Some(time_us),
        spent: Spent::default(),
        format,
        settings: hyper.clone(),
        trainings,
        candidates: timed,
        supernets: Vec::new(),
    };
    let ended = planner.plan();
    let facts = planner.facts(ended.is_ok());
    draft.findings.own.set(facts);
    ended
}

/// `None` if the net cannot read the planes of the format.
pub(crate) fn candidate(
    build: &Build,
    search: &NetSearch,
    point: Point,
    format: Format,
) -> Option<NetCandidate> {
    let net = search.space.net_like(&point, &build.net)?;
    untimed(build, point, net, format)
}

/// The same for a given net.
pub(crate) fn untimed(build: &Build, point: Point, net: Net, format: Format) -> Option<NetCandidate> {
    let classes = u16::try_from(build.classes).unwrap_or(u16::MAX);
    let counted = facts(&net, build.shape(format), classes).ok()?;
    Some(NetCandidate {
        point,
        net,
        format: None,
        parameters: counted.parameters,
        flops: counted.flops,
        time_us: None,
        doubtful: false,
        proxies: None,
        supernet: None,
        reason: None,
        task: None,
        accuracy: None,
        test_accuracy: None,
        curve: Vec::new(),
        weights: None,
        failed: false,
    })
}

impl NetPlanner<'_, '_> {
    /// Plans the steps after the measurements as far as the results allow.
    fn plan(&mut self) -> Result<(), Pending> {
        let budget = self.time_us.unwrap_or(f64::INFINITY);
        let is_fast = |at: &usize| self.candidates[*at].time_us.is_some_and(|time| time <= budget);
        let fit: Vec<usize> = (0..self.candidates.len()).filter(is_fast).collect();
        if fit.is_empty() {
            let missing = self.nothing_fits();
            self.draft.findings.missing.push(missing);
            return Ok(());
        }
        if self.search.algorithm.needs_proxies() {
            self.score(&fit)?;
        }
        if let Some(epochs) = self.search.algorithm.supernet_epochs(self.search.epochs) {
            self.share(&fit, epochs)?;
        }
        self.train(&fit)
    }

    /// Plans the measurements.
    fn measure(&mut self) -> Result<(), Pending> {
        let build = self.draft.build;
        let tasks = |class: &str| {
            let task =
                |one: &NetCandidate| profile::execute(build, &one.net, build.shape(self.format), class);
            self.candidates.iter().map(task).collect::<Vec<_>>()
        };
        let class = profile::class_with(self.draft, tasks)?;
        let tasks = tasks(class);
        // A budget may be a share of a time in the profile.
        self.time_us = self
            .search
            .time
            .and_then(|time| time.us(&self.draft.findings.references(build)));
        let access = self.draft.findings.access.get(&self.format).copied();
        let mut ended = true;
        for (at, task) in tasks.into_iter().enumerate() {
            let wanted = self.draft.want(task, Stage::Nets);
            if let (Some(Outcome::ProfileExecute(profile)), Some(access)) = (wanted.outcome, access) {
                let time = InferenceTime::median(&access.batch, &profile.batch);
                self.candidates[at].time_us = Some(time.total_us());
                self.candidates[at].doubtful = InferenceTime::is_doubtful(&access.batch, &profile.batch);
            }
            self.candidates[at].failed =
                wanted.has_ended() && !wanted.is_cut && self.candidates[at].time_us.is_none();
            ended &= wanted.has_ended();
        }
        wait_until(ended)
    }

    /// Plans the scoring of untrained candidates that are fast enough.
    fn score(&mut self, fit: &[usize]) -> Result<(), Pending> {
        let mut ended = true;
        for &at in fit {
            let hyper = self.hyper(self.search.epochs);
            let task = Task::Proxies(ProxiesTask {
                dataset: self.draft.build.dataset,
                images: self.draft.build.images,
                input: self.input(at),
                representation: hyper.representation,
                net: self.candidates[at].net.clone(),
                batch: hyper.batch_size.min(self.draft.build.images.train),
                seed: hyper.seed,
                threads: self.draft.build.threads,
            });
            let wanted = self.draft.want(task, Stage::Nets);
            if let Some(Outcome::Proxies(proxies)) = wanted.outcome {
                self.candidates[at].proxies = Some(*proxies);
            }
            ended &= wanted.has_ended();
        }
        wait_until(ended)
    }

    /// Plans one training with shared weights for each net name, with the candidates that are fast enough.
    fn share(&mut self, fit: &[usize], epochs: u32) -> Result<(), Pending> {
        let mut by_name: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for &at in fit {
            by_name
                .entry(self.candidates[at].net.name())
                .or_default()
                .push(at);
        }
        let mut ended = true;
        for group in by_name.into_values() {
            let task = Task::Supernet(SupernetTask {
                dataset: self.draft.build.dataset,
                images: self.draft.build.images,
                input: Input::Format(self.format),
                nets: group.iter().map(|&at| self.candidates[at].net.clone()).collect(),
                hyper: self.hyper(epochs),
                threads: self.draft.build.threads,
            });
            let wanted = self.draft.want(task, Stage::Nets);
            if let Some(Outcome::Supernet(found)) = wanted.outcome {
                for (at, &accuracy) in group.into_iter().zip(&found.accuracies) {
                    self.candidates[at].supernet = Some(accuracy);
                }
            }
            self.supernets.push(wanted.id);
            ended &= wanted.has_ended();
        }
        wait_until(ended)
    }

    /// Plans the trainings.
    fn train(&mut self, fit: &[usize]) -> Result<(), Pending> {
        let chosen = self.search.choose(&self.seen(fit));
        // With a budget in hours, a planned training that has finished may allow another one to start, so repeat
        // until nothing is added.
        let mut planned = 0;
        loop {
            let allowed = self.allowed(chosen.len(), fit);
            let new = chosen.get(planned..allowed).unwrap_or_default();
            if new.is_empty() {
                break;
            }
            for Chosen { at, why } in new {
                let at = fit[*at];
                let is_shortlisted = *why == Reason::Drawn && self.candidates[at].format.is_some();
                self.candidates[at].reason = Some(if is_shortlisted {
                    Reason::Shortlisted
                } else {
                    why.clone()
                });
                self.plan_training(at);
            }
            planned += new.len();
        }
        let mut tasks = fit.iter().filter_map(|&at| self.candidates[at].task);
        wait_until(tasks.all(|id| self.draft.results.ended(&id).is_some()))
    }

    /// How many of the chosen trainings may start if the budget is in hours: initially as many as run in parallel, then
    /// one more for each that finishes before the budget runs out. Without such a budget, all of them may start.
    fn allowed(&mut self, chosen: usize, fit: &[usize]) -> usize {
        let build = self.draft.build.id();
        let results = self.draft.results;
        let result = |at: &usize| results.ended(&self.candidates[*at].task?);
        let mut ended: Vec<&Ended> = fit.iter().filter_map(result).collect();
        ended.sort_by_key(|ended| ended.order);
        let (wall, gpu) = (self.search.budget.wall_hours, self.search.budget.gpu_hours);
        let mut allowed = usize::from(self.search.parallel);
        self.spent = Spent::default();
        let supernets = self.supernets.iter().filter_map(|id| results.ended(id));
        for took in supernets.filter_map(|ended| ended.took_for(&build)) {
            self.spent.add(took);
        }
        for ended in ended {
            ended
                .took_for(&build)
                .into_iter()
                .for_each(|took| self.spent.add(took));
            allowed += usize::from(self.spent.is_within(wall, gpu));
        }
        if wall.is_none() && gpu.is_none() {
            return chosen;
        }
        allowed.min(chosen)
    }

    fn input(&self, at: usize) -> Input {
        Input::Format(self.candidates[at].format.unwrap_or(self.format))
    }

    fn training(&self, at: usize) -> Task {
        if let Some(Some(task)) = self.trainings.get(at) {
            return Task::Train(task.clone());
        }
        Task::Train(TrainTask {
            dataset: self.draft.build.dataset,
            images: self.draft.build.images,
            input: self.input(at),
            net: self.candidates[at].net.clone(),
            hyper: self.hyper(self.search.epochs),
            // The weights that a build may start from belong to its own net, not to the candidates.
            start: Start::Scratch,
            threads: self.draft.build.threads,
            range: None,
            mix: Vec::new(),
            lessons: None,
            teaching: None,
        })
    }

    fn plan_training(&mut self, at: usize) {
        let task = self.training(at);
        let wanted = self.draft.want(task, Stage::Nets);
        let candidate = &mut self.candidates[at];
        if wanted.is_cut {
            candidate.reason = None;
            return;
        }
        candidate.task = Some(wanted.id);
        if let Some(Outcome::Train(trained)) = wanted.outcome {
            candidate.accuracy = Some(trained.accuracy);
            candidate.test_accuracy = trained.test_accuracy;
            candidate.curve = trained.curve.clone();
            candidate.weights = Some(trained.weights.key.clone());
        }
        candidate.failed = wanted.has_ended() && candidate.accuracy.is_none();
    }

    fn hyper(&self, epochs: u32) -> Hyper {
        Hyper {
            epochs,
            warmup_epochs: self.settings.warmup_epochs.min(epochs / 2),
            ..self.settings.clone()
        }
    }

    /// What is known about the candidates. Results of trainings that are not planned yet are included:
    /// [`NetSearch::choose`] uses the result of a candidate only after it has chosen it.
    fn seen(&self, fit: &[usize]) -> Vec<CandidateFacts> {
        let seen = |&at: &usize| {
            let candidate = &self.candidates[at];
            let build = self.draft.build;
            let results = self.draft.search_results();
            let ended = results.ended(&results.id_of(&self.training(at), &build.versions));
            CandidateFacts {
                point: candidate.point.clone(),
                parameters: candidate.parameters,
                flops: candidate.flops,
                proxies: candidate.proxies,
                supernet: candidate.supernet,
                result: ended.map(|ended| Some(ended.outcome.as_ref()?.trained()?.accuracy)),
            }
        };
        fit.iter().map(seen).collect()
    }

    fn nothing_fits(&self) -> String {
        let timed = self.candidates.iter().enumerate();
        let timed = timed.filter_map(|(at, candidate)| Some((candidate.time_us?, at, candidate)));
        let nearest = timed.min_by(|(a, ..), (b, ..)| a.total_cmp(b));
        match (nearest, self.search.time.zip(self.time_us)) {
            (Some((time, at, candidate)), Some((budget, us))) => format!(
                "the search over nets: search.nets.time = {}: no net is fast enough on {}; the fastest, net {at} ({}), takes \
                 {time:.1} µs",
                budget.with_us(us),
                self.format,
                candidate.words()
            ),
            _ => "the search over nets: no candidate could be measured".into(),
        }
    }

    fn facts(self, is_over: bool) -> NetSearchFacts {
        let budget = self.time_us.unwrap_or(f64::INFINITY);
        let timed = || self.candidates.iter().filter_map(|candidate| candidate.time_us);
        let trained = self.candidates.iter().enumerate();
        let trained =
            trained.filter_map(|(at, candidate)| Some((at, candidate.accuracy?, candidate.time_us?)));
        let best =
            trained.max_by(|(_, a, slow_a), (_, b, slow_b)| a.total_cmp(b).then(slow_b.total_cmp(slow_a)));
        let images = self.draft.build.images.validation;
        let learned = |at: &usize| {
            let task = self.candidates[*at].task;
            let trained = task.and_then(|task| self.draft.results.trained(&task));
            trained.is_some_and(|trained| is_better_than_guessing(trained, images))
        };
        let best = best.map(|(at, ..)| at).filter(learned);
        NetSearchFacts {
            format: best
                .and_then(|at| self.candidates[at].format)
                .unwrap_or(self.format),
            algorithm: self.search.algorithm,
            time: self.search.time,
            time_us: self.time_us,
            budget: self.search.budget,
            wall_seconds: self.spent.wall_seconds(),
            device_seconds: self.spent.device_seconds(),
            epochs: self.search.epochs,
            measured: timed().count(),
            fit: timed().filter(|time| *time <= budget).count(),
            best,
            candidates: self.candidates,
            is_over,
        }
    }
}
