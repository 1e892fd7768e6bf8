//! The answer of a search as the ledger stores it.
//!
//! A search that has ended is **sealed**: its tasks and findings are stored, and showing or deploying it runs no search method. A request
//! for more searching breaks the seal, and today's planner continues from the committed results. Until a search is sealed, its best net
//! is stored, so that no planner can lose it.

#[cfg(test)]
pub(crate) mod tests;

use crate::build::Build;
use crate::confirm::recall::{ClassCheck, Protection};
use crate::confirm::standings::Standings;
use crate::findings::{BestSoFar, Findings};
use crate::methods::chain::ChainFindings;
use crate::methods::design::DesignFacts;
use crate::methods::embedding::EmbeddingFacts;
use crate::methods::joint::findings::Division;
use crate::methods::model::plan::ModelAnswers;
use crate::methods::nets::findings::NetSearchFacts;
use crate::methods::students::{Earlier, Speedup};
use crate::methods::trials::findings::SearchFound;
use crate::plan::{Plan, Planned, Results, Stage, deliver, plan};
use imgcalc_shared::task::{ModelAnswer, TaskId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// See the module documentation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoredAnswer {
    /// The best net so far, with its training.
    best: Option<Arc<(BestSoFar, Planned)>>,
    sealed: Option<Arc<Sealed>>,
}

/// A complete plan. Every later release must read it, and so every type in it.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Sealed {
    /// The number of the build's amendments that it includes.
    amendments: usize,
    tasks: Vec<Planned>,
    unplanned: BTreeMap<Stage, usize>,
    cut_stages: BTreeSet<Stage>,
    refused: Option<String>,
    findings: Findings,
    // What the methods add to the findings.
    chain: Option<ChainFindings>,
    design: Option<DesignFacts>,
    embedding: Option<EmbeddingFacts>,
    nets: Option<NetSearchFacts>,
    trials: Option<SearchFound>,
    standings: Option<Standings>,
    model_answers: Option<ModelAnswers>,
    faster: Option<Speedup>,
    has_divided_budget: bool,
    // The fields that the public JSON leaves out: one for each of the `class_checks`, and two of `faster`.
    protections: Vec<Option<Protection>>,
    disputed: Vec<(u32, Vec<ModelAnswer>)>,
    taught: Option<Earlier>,
}

impl StoredAnswer {
    /// What to store of a plan, as a reader gets it back. It is sealed if the plan is complete. Fails for a number that JSON cannot hold.
    pub fn of(build: &Build, plan: &Plan) -> serde_json::Result<StoredAnswer> {
        let with_training = |best: &BestSoFar| {
            let training = plan.tasks.iter().find(|planned| planned.id == best.task)?;
            Some(Arc::new((best.clone(), training.clone())))
        };
        let answer = StoredAnswer {
            best: plan.findings.best_so_far.as_ref().and_then(with_training),
            sealed: plan.complete.then(|| Arc::new(Sealed::of(build, plan))),
        };
        serde_json::from_slice(&serde_json::to_vec(&answer)?)
    }

    /// Whether a plan has more to store.
    pub fn is_behind(&self, build: &Build, plan: &Plan) -> bool {
        match &self.sealed {
            Some(sealed) => plan.complete && sealed.amendments < build.amendments.len(),
            None => {
                plan.complete
                    || self.best.as_deref().map(|(best, _)| best) != plan.findings.best_so_far.as_ref()
            }
        }
    }

    pub fn is_sealed(&self) -> bool {
        self.sealed.is_some()
    }

    /// Whether it is sealed, and rests on this task.
    pub fn rests_on(&self, task: &TaskId) -> bool {
        let mut tasks = self.sealed.iter().flat_map(|sealed| &sealed.tasks);
        tasks.any(|planned| planned.id == *task)
    }

    /// Lets the search go on.
    pub fn break_seal(&mut self) {
        self.sealed = None;
    }

    /// The plan of its build.
    pub fn plan(&self, build: &Build, results: &dyn Results) -> Plan {
        if let Some(sealed) = &self.sealed {
            return sealed.plan(build, results);
        }
        let mut plan = plan(build, results);
        // After an upgrade, the planner may not know this net. It stays the best until that finds a better one.
        if let Some((best, training)) = self.best.as_deref()
            && plan.findings.confirmation.is_none()
            && plan
                .findings
                .best_so_far
                .as_ref()
                .is_none_or(|own| own.accuracy < best.accuracy)
            && plan.tasks.iter().all(|planned| planned.id != best.task)
        {
            plan.findings.best_so_far = Some(best.clone());
            plan.tasks.push(Planned {
                needs: Vec::new(),
                ..training.clone()
            });
        }
        plan
    }
}

impl Sealed {
    fn of(build: &Build, plan: &Plan) -> Sealed {
        let findings = &plan.findings;
        let faster = findings.faster();
        Sealed {
            amendments: build.amendments.len(),
            tasks: plan.tasks.clone(),
            unplanned: plan.unplanned.clone(),
            cut_stages: plan.cut_stages.clone(),
            refused: plan.refused.clone(),
            findings: Findings {
                predicted: Some(findings.predictions(build, &plan.feasible)),
                ..findings.clone()
            },
            chain: findings.own.get().cloned(),
            design: findings.own.get().cloned(),
            embedding: findings.own.get().cloned(),
            nets: findings.own.get().cloned(),
            trials: findings.own.get().cloned(),
            standings: findings.own.get().cloned(),
            model_answers: findings.own.get().cloned(),
            faster: faster.cloned(),
            has_divided_budget: findings.division().is_some(),
            protections: class_checks(&mut findings.clone())
                .map(|check| check.protection.take())
                .collect(),
            disputed: faster.map_or(Vec::new(), |found| found.disputed.clone()),
            taught: faster.and_then(|found| found.taught.clone()),
        }
    }

    fn findings(&self) -> Findings {
        let mut findings = self.findings.clone();
        let own = &mut findings.own;
        own.put(self.chain.clone());
        own.put(self.design.clone());
        own.put(self.embedding.clone());
        own.put(self.nets.clone());
        own.put(self.trials.clone());
        own.put(self.standings.clone());
        own.put(self.model_answers.clone());
        own.put(self.has_divided_budget.then(Division::default));
        own.put(self.faster.clone().map(|found| Speedup {
            disputed: self.disputed.clone(),
            taught: self.taught.clone(),
            ..found
        }));
        for (check, protection) in class_checks(&mut findings).zip(&self.protections) {
            check.protection.clone_from(protection);
        }
        findings
    }

    fn plan(&self, build: &Build, results: &dyn Results) -> Plan {
        let mut searched = Plan::empty();
        searched.tasks = self.tasks.clone();
        searched.findings = self.findings();
        searched.unplanned = self.unplanned.clone();
        searched.cut_stages = self.cut_stages.clone();
        searched.refused = self.refused.clone();
        follow_repairs(&mut searched, results);
        let mut later = build.clone();
        let mut positions = 0..;
        later
            .amendments
            .retain(|amendment| positions.next() >= Some(self.amendments) || !amendment.only_delivers());
        deliver(&later, searched, results)
    }
}

/// What has been checked about a model's classes, for each tested candidate.
fn class_checks(findings: &mut Findings) -> impl Iterator<Item = &mut ClassCheck> {
    let comparisons = findings.confirmation.iter_mut().flat_map(|found| {
        let contenders = found
            .finalists
            .iter_mut()
            .chain(&mut found.rival)
            .chain([&mut found.format]);
        contenders
            .flat_map(|contender| &mut contender.comparison)
            .chain([&mut found.comparison])
    });
    let faster = findings.own.get_mut::<Speedup>().into_iter();
    let cascades = faster
        .flat_map(|found| [&mut found.best, &mut found.at_full_size])
        .flatten();
    comparisons
        .map(|own| &mut own.classes)
        .chain(cascades.map(|own| &mut own.classes))
        .flatten()
}

/// A repair writes the same weights under another key.
fn follow_repairs(plan: &mut Plan, results: &dyn Results) {
    let trained = plan
        .tasks
        .iter()
        .filter_map(|planned| results.trained(&planned.id));
    let keys = BTreeSet::from_iter(trained.clone().map(|trained| &trained.weights.key));
    let by_digest = BTreeMap::from_iter(trained.map(|trained| (trained.weights.digest, &trained.weights)));
    let Findings { deployed, own, .. } = &mut plan.findings;
    let links = own
        .get_mut::<ChainFindings>()
        .into_iter()
        .flat_map(|chain| &mut chain.links);
    let copies = links
        .map(|link| &mut link.trained)
        .chain(deployed.iter_mut().map(|net| &mut net.trained));
    for copy in copies.filter(|copy| !keys.contains(&copy.weights.key)) {
        if let Some(&weights) = by_digest.get(&copy.weights.digest) {
            copy.weights = weights.clone();
        }
    }
}
