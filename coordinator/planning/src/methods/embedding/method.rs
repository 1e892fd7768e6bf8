//! The search by embedding as a method.

use super::{EmbeddingSearch, plan, ranked_for_bytes};
use crate::build::Build;
use crate::confirm::Goal;
use crate::detours::PlanStep;
use crate::findings::Findings;
use crate::methods::chain::method::{Chain, GivenFormats, sampled_trainings, trained_before_request};
use crate::methods::formats;
use crate::plan::confirm::Confirming;
use crate::plan::draft::Draft;
use crate::plan::forecast::unplanned::{SecondsAhead, Unplanned};
use crate::plan::method::{Candidates, Costs, Estimated, Method, MethodFacts};
use crate::plan::pending::Pending;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Storage;

pub(crate) fn of(build: &Build) -> Option<&dyn Method> {
    Some(build.embedding()?)
}

impl Method for EmbeddingSearch {
    fn plan(&self, draft: &mut Draft) -> Result<(), Pending> {
        formats::plan(draft, sampled_trainings(draft), |rounds| plan::plan(rounds, self))
    }

    fn seconds_ahead(&self, rest: &Unplanned) -> SecondsAhead {
        Chain.seconds_ahead(rest)
    }

    fn facts(&self, _build: &Build) -> MethodFacts {
        MethodFacts {
            trains_first_finalist: false,
            ..MethodFacts::USUAL
        }
    }

    fn candidates(&self) -> &dyn Candidates {
        self
    }

    fn costs(&self) -> &dyn Costs {
        if self.with_chain { &Chain } else { &GivenFormats }
    }
}

impl Candidates for EmbeddingSearch {
    /// Without any training, only the embedding says which formats are worth trying.
    fn formats(&self, confirming: &Confirming) -> Result<Vec<Estimated>, Pending> {
        let findings = &confirming.draft.findings;
        let detours = &confirming.draft.build.detours;
        let decides =
            trained_before_request(findings)?.is_empty() && detours.keeps(PlanStep::EmbeddingChooses);
        let Some(walk) = findings.embedding().filter(|_| decides) else {
            return Chain.formats(confirming);
        };
        let unestimated = |&format: &Format| Some((confirming.candidate(format)?, None));
        if confirming.request.goal == Goal::Bytes && detours.keeps(PlanStep::EmbeddingRanksBytes) {
            let mut answers =
                Vec::from_iter(ranked_for_bytes(&walk.to_densest).iter().filter_map(unestimated));
            // A format answers some budget only if it is smaller than all better ones.
            answers.dedup_by(|(worse, _), (better, _)| worse.bytes >= better.bytes);
            return Ok(answers);
        }
        Ok(walk
            .steps
            .iter()
            .map(|step| &step.format)
            .filter_map(unestimated)
            .collect())
    }

    fn is_measured(&self, findings: &Findings, storage: Storage) -> bool {
        Chain.is_measured(findings, storage)
    }
}
