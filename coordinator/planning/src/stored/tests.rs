use super::*;
use crate::build::Amendment;
use crate::methods::tests::Example;
use crate::methods::tournament::{self, recipe::OTHER_DECAY};
use serde_json::{Value, json};

/// As a reader of the ledger gets it.
fn stored(build: &Build, plan: &Plan) -> StoredAnswer {
    serde_json::from_value(json!(StoredAnswer::of(build, plan).unwrap())).unwrap()
}

/// All that commands show or deploy of a plan.
fn shown(build: &Build, plan: &Plan) -> Value {
    let findings = &plan.findings;
    let tasks = Vec::from_iter(plan.tasks.iter().map(|planned| (planned.id, planned.status)));
    let rankings = findings.hyper().map(|found| {
        let history = &found.unfolded.history;
        Vec::from_iter(
            history
                .trials()
                .map(|(trial, _)| found.search.search.rankings(history, trial)),
        )
    });
    json!({
        "answer": plan.answer(build),
        // This has the fields that the JSON leaves out.
        "tests": format!("{:?}", (&findings.confirmation, findings.faster(), findings.model_answers())),
        "tasks": BTreeSet::from_iter(tasks.iter().map(|task| format!("{task:?}"))),
        "nets": (findings.standings(), &findings.deployed, Vec::from_iter(&findings.equal_nets)),
        "state": (plan.complete, plan.counts(), &plan.refused, plan.left_out(build), rankings),
        "divided": findings.division().is_some(),
    })
}

pub(crate) fn check_sealed(example: &Example) {
    let mut run = example.run();
    let last = run.finish(|_, _| {});
    let answer = stored(&run.build, &last);
    // The stored build has no detours.
    let mut build: Build = serde_json::from_value(json!(run.build)).unwrap();
    assert!(answer.is_sealed() && !answer.is_behind(&build, &last));
    let sealed = answer.plan(&build, &run.results);
    assert_eq!(
        shown(&build, &sealed),
        shown(&run.build, &last),
        "{}",
        example.name
    );

    let format = last
        .findings
        .best_so_far
        .and_then(|best| best.name.format())
        .unwrap_or(last.feasible[0]);
    let deploy = Amendment::Deploy {
        format,
        test: 0,
        train: None,
    };
    if build.unfit(&deploy).is_none() && run.build.width.is_some() {
        build.amend(&deploy);
        run.build.amend(&deploy);
        let is_trained = plan(&run.build, &run.results).complete;
        assert_eq!(answer.plan(&build, &run.results).complete, is_trained);
        let planned = run.finish(|_, _| {});
        // Unlike a coordinator, a run holds a delivery to the budget.
        if planned.refused.is_some() {
            return;
        }
        let delivered = answer.plan(&build, &run.results);
        assert_eq!(
            shown(&build, &delivered),
            shown(&run.build, &planned),
            "{}",
            example.name
        );
        assert!(answer.is_behind(&build, &delivered), "{}", example.name);
        assert!(!delivered.findings.deployed.is_empty(), "{}", example.name);
        let again = stored(&build, &delivered).plan(&build, &run.results);
        assert_eq!(
            shown(&build, &again),
            shown(&build, &delivered),
            "{}",
            example.name
        );
    }
}

#[test]
fn another_constant_of_the_tournament_changes_no_stored_answer() {
    for example in tournament::examples::examples() {
        let mut stopped = Vec::new();
        let mut run = example.run();
        let last = run.finish(|run, plan| {
            if let Some(best) = plan.findings.best_so_far.as_ref().filter(|_| !plan.complete) {
                stopped.push((stored(&run.build, plan), run.results.clone(), best.clone()));
            }
        });
        let (build, answer) = (&run.build, stored(&run.build, &last));
        OTHER_DECAY.set(Some(0.1));
        assert_ne!(
            plan(build, &run.results).findings.best_so_far,
            last.findings.best_so_far
        );
        assert_eq!(
            shown(build, &answer.plan(build, &run.results)),
            shown(build, &last)
        );
        for (answer, results, best) in &stopped {
            let continued = answer.plan(build, results);
            assert_eq!(
                continued.findings.best_so_far.map(|own| own.accuracy),
                Some(best.accuracy)
            );
        }
        OTHER_DECAY.set(None);
        assert!(stopped.len() > 3);
    }
}

#[test]
fn a_number_that_json_cannot_hold_is_not_stored() {
    let build = crate::testing::build();
    let mut plan = Plan::empty();
    plan.findings.test_seconds = f64::NAN;
    assert!(StoredAnswer::of(&build, &plan).is_err());
}
