//! Forecasts what follows a search among formats, before its format and its net are known.

use crate::build::Build;
use crate::plan::forecast::unplanned::{SecondsAhead, Unplanned, mean};
use crate::plan::{Plan, Prices, Stage, profile};
use crate::search::Budget;
use imgcalc_shared::format::Format;
use imgcalc_shared::training::Net;

/// The number of candidate nets that stand for all until they are drawn.
const SAMPLED_NETS: usize = 8;

/// The forecast of a method whose own search takes `seconds` more.
pub(crate) fn with_followers(rest: &Unplanned, seconds: f64) -> SecondsAhead {
    let of_followers = rest
        .build
        .followers()
        .map(|method| method.seconds_ahead(rest).searches);
    let prospect = Prospect::of(rest);
    SecondsAhead {
        searches: of_followers.fold(seconds, |sum, seconds| sum + seconds),
        confirmation: prospect.recipes() + rest.confirmation(prospect.winners()),
        has_open_tasks: false,
    }
}

/// What the searches over nets and hyper-parameters will probably train.
pub(crate) struct Prospect<'a> {
    rest: &'a Unplanned<'a>,
    /// The share of the full picture size on which nets and trials train.
    pub(crate) area: f64,
    /// The nets that the search over nets may train.
    pub(crate) candidates: Vec<Net>,
}

impl<'a> Prospect<'a> {
    pub(crate) fn of(rest: &'a Unplanned<'a>) -> Self {
        let area = searched_area(rest.build, rest.plan);
        Prospect {
            rest,
            area,
            candidates: candidates(rest.build, rest.plan, rest.prices, area),
        }
    }

    /// The mean price of timing a candidate net at about the searched size.
    pub(crate) fn timing(&self) -> f64 {
        let mut shape = self.rest.build.pixel_shape();
        shape.height = (f64::from(shape.height) * self.area).ceil() as u16;
        let tasks = self
            .candidates
            .iter()
            .map(|net| profile::execute(self.rest.build, net, shape, ""));
        mean(tasks.map(|task| self.rest.prices.seconds(self.rest.build, &task)))
    }

    /// The net of the stages after the search over nets, or those that may become it.
    pub(crate) fn winners(&self) -> &[Net] {
        let findings = &self.rest.plan.findings;
        let used = findings.recipes.as_ref().map(|recipes| &recipes.used.net);
        let best = findings.nets().and_then(|nets| nets.best());
        match used.or(best.map(|best| &best.net)) {
            Some(net) => std::slice::from_ref(net),
            None if self.candidates.is_empty() => self.rest.net_of_spec(),
            None => &self.candidates,
        }
    }

    /// The worker seconds that a search's own limits of hours still allow.
    pub(crate) fn allowed(
        &self,
        budget: Budget,
        parallel: u16,
        (wall_spent, device_spent): (f64, f64),
    ) -> f64 {
        let workers = self.rest.build.workers().min(parallel.max(1).into()) as f64;
        let wall = budget
            .wall_hours
            .map(|hours| (hours.seconds() as f64 - wall_spent) * workers);
        let device = budget
            .gpu_hours
            .map(|hours| hours.seconds() as f64 - device_spent);
        wall.into_iter()
            .chain(device)
            .fold(f64::INFINITY, f64::min)
            .max(0.0)
    }

    /// The trainings that compare what the searches find with the spec.
    fn recipes(&self) -> f64 {
        let build = self.rest.build;
        let has_begun = self
            .rest
            .trainings(Stage::Confirm)
            .any(|task| task.input.family().is_some());
        if !build.compares_recipes()
            || has_begun
            || build.cutoff().is_some()
            || self.rest.plan.findings.recipes.is_some()
        {
            return 0.0;
        }
        let training = |nets| {
            self.rest
                .training(nets, self.area, build.scratch.epochs.into(), Stage::Confirm)
        };
        let searches = f64::from(build.search_nets().is_some()) + f64::from(build.search_hyper().is_some());
        training(self.rest.net_of_spec())
            + searches * training(self.winners())
            + self.rest.plan.findings.execute.len() as f64 * self.timing()
    }
}

/// Until the format is chosen: the largest picture within the time budget, because that is usually the most accurate.
fn searched_area(build: &Build, plan: &Plan) -> f64 {
    let findings = &plan.findings;
    let (chosen, time) = match (build.search_nets(), build.search_hyper()) {
        (Some(search), _) => (
            findings.nets().map(|found| found.format).or(search.format),
            search.time,
        ),
        (None, Some(search)) => (
            findings.hyper().map(|found| found.facts.format).or(search.format),
            search.time,
        ),
        (None, None) => return 1.0,
    };
    let area = |format: &Format| format.area_share(build.size);
    chosen.as_ref().map(area).unwrap_or_else(|| {
        let limit = time.and_then(|time| time.us(&findings.references(build)));
        let fits = |format: &&Format| limit.is_none() || findings.time_us(build, **format) <= limit;
        let smallest = plan.feasible.iter().map(area).fold(1.0, f64::min);
        plan.feasible
            .iter()
            .filter(fits)
            .map(area)
            .fold(smallest, f64::max)
    })
}

fn candidates(build: &Build, plan: &Plan, prices: &Prices, area: f64) -> Vec<Net> {
    let Some(search) = build.net_search() else {
        return Vec::new();
    };
    let mut nets: Vec<Net> = match plan.findings.nets() {
        Some(found) => found
            .candidates
            .iter()
            .map(|candidate| candidate.net.clone())
            .collect(),
        None => search
            .draw_candidates()
            .iter()
            .filter_map(|point| search.space.net(point))
            .take(SAMPLED_NETS)
            .collect(),
    };
    if let Some(limit) = search
        .time
        .and_then(|time| time.us(&plan.findings.references(build)))
    {
        nets.retain(|net| 1e6 * prices.forward(build, net, area) <= limit);
    }
    if nets.is_empty() {
        nets.push(build.net.clone());
    }
    nets
}
