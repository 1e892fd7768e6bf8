//! The chain as a method.

use super::forecast;
use super::rounds::Rounds;
use crate::build::Build;
use crate::findings::Findings;
use crate::methods::formats;
use crate::plan::confirm::Confirming;
use crate::plan::draft::Draft;
use crate::plan::forecast::unplanned::{SecondsAhead, Unplanned};
use crate::plan::method::{Candidates, Costs, Estimated, Method};
use crate::plan::pending::Pending;
use crate::plan::{Plan, Stage, Unrehearsed};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Storage;

/// Its settings are the build's buckets and strategies.
pub(crate) struct Chain;

/// The number of trainings in sampled buckets, before the buckets are known.
pub(crate) fn sampled_trainings(draft: &Draft) -> usize {
    let build = draft.build;
    (usize::from(build.buckets_sampled) * usize::from(build.formats_per_bucket)).min(draft.feasible.len())
}

impl Method for Chain {
    fn plan(&self, draft: &mut Draft) -> Result<(), Pending> {
        formats::plan(draft, sampled_trainings(draft), |rounds: &mut Rounds| {
            rounds.sample()
        })
    }

    fn seconds_ahead(&self, rest: &Unplanned) -> SecondsAhead {
        formats::forecast::with_followers(rest, forecast::seconds(rest))
    }

    fn candidates(&self) -> &dyn Candidates {
        self
    }

    fn costs(&self) -> &dyn Costs {
        self
    }
}

impl Candidates for Chain {
    /// All formats, with what the rounds before the request have measured or predict.
    fn formats(&self, confirming: &Confirming) -> Result<Vec<Estimated>, Pending> {
        let build = confirming.draft.build;
        let trained = trained_before_request(&confirming.draft.findings)?;
        let model = build.performance_model(&trained, build.images.validation);
        let estimated = |&format: &Format| {
            let measured = trained
                .iter()
                .find(|(one, _)| *one == format)
                .map(|(_, accuracy)| *accuracy);
            let estimate = measured.or_else(|| Some(model.as_ref()?.predict(format).accuracy));
            Some((confirming.candidate(format)?, estimate))
        };
        Ok(confirming.draft.feasible.iter().filter_map(estimated).collect())
    }

    fn is_measured(&self, findings: &Findings, storage: Storage) -> bool {
        let mut links = findings.chain().links.iter();
        links.any(|trained| Some(trained.link.format) == storage.format())
    }
}

/// The formats and accuracies that a confirmation may use.
pub(crate) fn trained_before_request(findings: &Findings) -> Result<Vec<(Format, f64)>, Pending> {
    let chain = findings.chain();
    let next_round = chain.confirmed_before.ok_or(Pending::Waits)?;
    let links = chain.links.iter().filter(|link| link.round < next_round);
    Ok(links
        .map(|link| (link.link.format, link.trained.accuracy))
        .collect())
}

impl Costs for Chain {
    fn tasks_ahead(&self, build: &Build, plan: &Plan) -> Vec<(Stage, usize)> {
        GivenFormats.tasks_ahead(build, plan)
    }

    fn simplify(&self, build: &mut Build) -> Result<bool, Unrehearsed> {
        forecast::simplify(build)
    }
}

/// The costs of a chain whose formats another method chooses.
pub(crate) struct GivenFormats;

impl Costs for GivenFormats {
    fn tasks_ahead(&self, build: &Build, plan: &Plan) -> Vec<(Stage, usize)> {
        let links = plan
            .findings
            .chain()
            .expected
            .saturating_sub(plan.progress(Stage::Chain).1);
        // Compared strategies also train the formats that are still to be chosen.
        vec![
            (Stage::Chain, links),
            (Stage::Compared, links * build.compared.len()),
        ]
    }
}
