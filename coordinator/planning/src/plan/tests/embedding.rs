//! Tests the search by embedding in the plan: one task, a walk, and a single round of the chain that trains the
//! walk's formats.

use super::super::{Plan, Readiness, Stage, plan};
use super::ends_the_same;
use crate::build::Build;
use crate::confirm::{Confirm, Goal};
use crate::explore::Query;
use crate::methods::embedding::EmbeddingFacts;
use crate::methods::embedding::EmbeddingSearch;
use crate::migration::{Release, as_of};
use crate::testing::{self, embedding, run, searching};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Input, Outcome, Task, TrainTask};
use proptest::prelude::{prop, proptest};
use proptest::test_runner::Config;

fn walk(plan: &Plan) -> &EmbeddingFacts {
    plan.findings.embedding().unwrap()
}

fn formats(facts: &EmbeddingFacts) -> Vec<Format> {
    facts.steps.iter().map(|step| step.format).collect()
}

#[test]
fn every_bucket_of_time_has_a_recommended_format_and_all_of_them_are_trained() {
    let build = embedding(true);
    let (plan, _) = run(&build, |_| 0, |_| false);
    assert!(plan.complete && plan.refused.is_none());
    assert_eq!(plan.progress(Stage::Embedding), (1, 1));
    let facts = walk(&plan);
    assert_eq!(facts.map.len(), plan.feasible.len());
    let visited: std::collections::BTreeSet<usize> = facts.steps.iter().map(|step| step.bucket).collect();
    let densest = facts.steps[0].bucket;
    assert!(
        (0..=densest).all(|bucket| visited.contains(&bucket)),
        "{visited:?}"
    );
    assert!(facts.steps.is_sorted_by(|a, b| a.time_us >= b.time_us));
    let mut trained: Vec<Format> = plan
        .findings
        .chain()
        .links
        .iter()
        .map(|link| link.link.format)
        .collect();
    let mut recommended = formats(facts);
    trained.sort();
    recommended.sort();
    assert_eq!(trained, recommended);
    assert!(plan.findings.chain().links.iter().all(|link| link.round == 1));
    assert_eq!(plan.chain_expected(), trained.len() + 1, "with the control");
    let answer = plan.answer(&build);
    assert_eq!(answer.embedding.as_ref(), Some(facts));
}

#[test]
fn without_verification_no_format_is_trained() {
    let (plan, _) = run(&embedding(false), |_| 0, |_| false);
    assert!(plan.complete && !walk(&plan).steps.is_empty());
    let on_format = |task: &Task| {
        matches!(
            task,
            Task::Train(TrainTask {
                input: Input::Format(_),
                ..
            })
        )
    };
    assert!(!plan.tasks.iter().any(|planned| on_format(&planned.task)));
}

#[test]
fn a_search_trains_on_a_format_that_the_walk_recommends() {
    let searching = searching(crate::search::Algorithm::Random {}, None);
    for verify in [false, true] {
        let build = searching
            .clone()
            .with(embedding(verify).embedding().cloned().unwrap());
        let (plan, _) = run(&build, |_| 0, |_| false);
        assert!(plan.complete);
        let format = plan.findings.hyper().unwrap().facts.format;
        assert!(formats(walk(&plan)).contains(&format), "{format}");
    }
}

#[test]
fn an_embedding_that_fails_for_good_ends_the_build_and_is_named() {
    let (plan, _) = run(&embedding(true), |_| 0, |task| matches!(task, Task::Embed(_)));
    assert!(plan.complete && plan.findings.embedding().is_none());
    assert_eq!(plan.findings.missing, ["the embedding of formats"]);
}

#[test]
fn a_budget_of_bytes_gets_the_format_most_like_the_densest_even_off_the_walk() {
    let build = embedding(false);
    let (plan, _) = run(&build, |_| 0, |_| false);
    let facts = walk(&plan);
    assert_eq!(facts.to_densest.len(), plan.feasible.len());
    for step in &facts.steps[1..] {
        assert!(facts.to_densest.contains(&(step.format, step.to_densest)));
    }
    let coarse: Format = "1x1-b8-k4-q100".parse().unwrap();
    assert!(!formats(facts).contains(&coarse));
    let mut answer = plan.answer(&build);
    for candidate in &mut answer.candidates {
        candidate.bytes =
            f64::from(candidate.format.keeps()[0]) * 1000.0 / f64::from(candidate.format.quant().factor());
    }
    for (format, cosine) in &mut answer.embedding.as_mut().unwrap().to_densest {
        *cosine = if *format == coarse { 0.9 } else { 0.5 };
    }
    let best = |bytes| {
        let query = Query {
            bytes: Some(bytes),
            ..Query::default()
        };
        assert_eq!(answer.best(query), answer.within(query).first().copied());
        answer.best(query).map(|candidate| candidate.format.to_string())
    };
    assert_eq!(best(79.0), Some(coarse.to_string()));
    assert_eq!(best(80.0).as_deref(), Some("1x1-b8-k4-q50"));
    assert_eq!(best(9.0), None);
}

#[test]
fn a_confirmation_for_bytes_tries_coarse_factors_except_in_stored_builds() {
    let coarse: Format = "1x1-b8-k4-q100".parse().unwrap();
    // That format is the smallest of all, and as good as the densest.
    let outcome = |task: &Task| {
        let mut outcome = testing::outcome(task);
        match &mut outcome {
            Outcome::Embed(embedded) => {
                let densest = embedded.rows[0].vector.clone();
                embedded.rows.iter_mut().find(|row| row.format == coarse)?.vector = densest;
            }
            Outcome::ProfileAccess { rows } => {
                for row in rows.iter_mut().filter(|row| row.format == coarse) {
                    row.access.batch.bytes = 0.5;
                }
            }
            Outcome::Train(trained) => trained.accuracy = 0.9,
            _ => {}
        }
        Some(outcome)
    };
    for is_tried in [true, false] {
        let mut build = embedding(false);
        build.confirm = Some(Confirm {
            goal: Goal::Bytes,
            ..testing::confirmation(&build)
        });
        if !is_tried {
            build = as_of(Release::V0_4, build);
        }
        let (plan, _) = testing::run_with(&build, |_| 0, outcome);
        let searched = plan.findings.confirmation.unwrap().searched;
        assert_eq!(
            searched.iter().any(|tried| tried.name.format() == Some(coarse)),
            is_tried,
            "{searched:?}"
        );
    }
}

fn with_chain(verify: bool) -> Build {
    let mut build = embedding(verify);
    build.settings.get_mut::<EmbeddingSearch>().unwrap().with_chain = true;
    build
}

#[test]
fn the_embedding_and_the_chain_start_together_and_share_one_answer() {
    let (chain_alone, _) = run(&testing::build(), |_| 0, |_| false);
    for verify in [false, true] {
        let build = with_chain(verify);
        let (both, mut results) = run(&build, |_| 0, |_| false);
        assert!(both.complete);
        assert!(
            both.findings
                .chain()
                .links
                .starts_with(&chain_alone.findings.chain().links)
        );
        assert_eq!(
            both.findings.chain().control,
            chain_alone.findings.chain().control
        );
        assert_eq!(both.chain_expected(), both.progress(Stage::Chain).1);
        let mut expected = chain_alone.chosen_formats();
        if verify {
            expected.extend(formats(walk(&both)));
            assert_ne!(expected, chain_alone.chosen_formats());
        }
        let candidates = both.answer(&build).candidates;
        let measured = candidates.iter().filter(|candidate| candidate.measured);
        assert_eq!(expected, measured.map(|candidate| candidate.format).collect());

        let stages = [Stage::Embedding, Stage::Chain];
        for planned in both.tasks.iter().filter(|task| stages.contains(&task.stage)) {
            results.remove(&planned.id);
        }
        let start = plan(&build, &crate::testing::ended(&results));
        for stage in stages {
            let mut tasks = start.tasks.iter().filter(|task| task.stage == stage);
            assert!(tasks.any(|task| task.status == Readiness::Ready), "{stage:?}");
        }
    }
}

#[test]
fn the_chain_still_answers_if_the_embedding_beside_it_fails() {
    let build = with_chain(true);
    let (plan, _) = run(&build, |_| 0, |task| matches!(task, Task::Embed(_)));
    assert!(plan.complete && plan.answer(&build).best(Query::default()).is_some());
    assert_eq!(plan.findings.missing, ["the embedding of formats"]);
}

proptest! {
    #![proptest_config(Config::with_cases(8))]

    #[test]
    fn the_order_of_results_changes_nothing(order in prop::collection::vec(0..64usize, 64)) {
        ends_the_same(&embedding(true), &order)?;
        ends_the_same(&with_chain(true), &order)?;
    }
}
