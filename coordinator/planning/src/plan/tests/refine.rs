//! Tests refinements: they add rounds after the chain and leave the earlier rounds unchanged.

use super::super::{Plan, Stage, plan};
use super::{ends_the_same, is_doomed};
use crate::build::{Amendment, Build};
use crate::explore::Answer;
use crate::methods::chain::Strategy;
use crate::testing::{build, ended, run, stored};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Input, Task, TrainTask};
use proptest::prelude::*;
use std::collections::BTreeSet;

/// The fastest bucket, which the published chain samples.
const SAMPLED: u16 = 0;

/// The first bucket that the small build does not sample.
fn unsampled() -> u16 {
    let (_, answer) = done(&build());
    let at = answer.buckets.iter().position(|bucket| bucket.round.is_none());
    at.unwrap() as u16
}

fn refined(requests: &[(u16, Option<u16>)]) -> Build {
    let mut build = build();
    for &(bucket, formats) in requests {
        assert!(build.amend(&Amendment::Refine { bucket, formats }));
    }
    build
}

fn done(build: &Build) -> (Plan, Answer) {
    let (plan, _) = run(build, |_| 0, |_| false);
    assert!(plan.complete && plan.refused.is_none());
    let answer = plan.answer(build);
    (plan, answer)
}

/// One line per round, with the formats trained in it.
fn rounds(plan: &Plan) -> Vec<String> {
    let mut lines = Vec::new();
    let last = plan
        .findings
        .chain()
        .links
        .iter()
        .map(|link| link.round)
        .max()
        .unwrap_or(0);
    for round in 1..=last {
        let links = plan
            .findings
            .chain()
            .links
            .iter()
            .filter(|link| link.round == round);
        let formats: Vec<String> = links.map(|link| link.link.format.to_string()).collect();
        lines.push(format!("{round}: {}", formats.join(" ")));
    }
    lines
}

#[test]
fn a_refinement_adds_a_round_after_the_chain_and_measures_its_bucket() {
    let unsampled = unsampled();
    let (plain, before) = done(&build());
    let facts = &before.buckets[usize::from(unsampled)];
    assert_eq!(
        (facts.round, facts.trained, facts.best_measured),
        (None, 0, None),
        "not sampled"
    );

    let build = refined(&[(unsampled, None)]);
    assert_eq!(build.id(), super::build().id());
    let (plan, answer) = done(&build);
    let (old, new) = (rounds(&plain), rounds(&plan));
    assert_eq!(new[..old.len()], old[..], "the earlier rounds are unchanged");
    assert_eq!(new.len(), old.len() + 1);
    let mut inside = plan
        .findings
        .chain()
        .buckets
        .as_ref()
        .unwrap()
        .formats(usize::from(unsampled))
        .to_vec();
    inside.sort_by(|a, b| a.density_order(*b));
    let inside: Vec<String> = inside.iter().map(Format::to_string).collect();
    assert_eq!(
        new[old.len()],
        format!("3: {}", inside.join(" ")),
        "the whole bucket, densest first"
    );
    let facts = &answer.buckets[usize::from(unsampled)];
    assert_eq!(
        (facts.round, facts.refined, facts.trained),
        (Some(3), Some(3), facts.formats)
    );
    assert!(facts.best_measured.is_some());
    let inside = answer.candidates.iter();
    let mut inside = inside.filter(|candidate| candidate.bucket == usize::from(unsampled));
    assert!(inside.all(|candidate| candidate.measured));
    // The performance model uses the new measurements.
    let predicted = |answer: &Answer| -> Vec<_> {
        let unmeasured = answer.candidates.iter().filter(|candidate| !candidate.measured);
        unmeasured
            .map(|candidate| (candidate.format, candidate.accuracy))
            .collect()
    };
    assert_ne!(predicted(&answer), predicted(&before));
    assert_eq!(plan.chain_expected(), 15 + facts.formats);
    assert_eq!(
        plan.progress(Stage::Chain),
        (15 + facts.formats, 15 + facts.formats)
    );
}

#[test]
fn a_refinement_counts_the_formats_trained_before_and_adds_the_rest() {
    let (_, before) = done(&stored());
    let unsampled = before
        .buckets
        .iter()
        .position(|bucket| bucket.round.is_none())
        .unwrap() as u16;
    let trained = |requests: &[(u16, Option<u16>)], bucket: u16| -> BTreeSet<Format> {
        let build = Build {
            width: None,
            ..refined(requests)
        };
        let (plan, _) = done(&build);
        let buckets = plan.findings.chain().buckets.as_ref().unwrap();
        let links = plan.findings.chain().links.iter().map(|link| link.link.format);
        links
            .filter(|format| buckets.formats(usize::from(bucket)).contains(format))
            .collect()
    };
    let sampled = trained(&[], SAMPLED);
    assert_eq!(sampled.len(), 3);
    assert_eq!(
        trained(&[(SAMPLED, Some(2))], SAMPLED),
        sampled,
        "enough formats have already been trained"
    );
    let four = trained(&[(SAMPLED, Some(4))], SAMPLED);
    assert!(four.len() == 4 && four.is_superset(&sampled));
    let all = trained(&[(SAMPLED, Some(4)), (SAMPLED, Some(999))], SAMPLED);
    assert_eq!(all.len(), 6);
    assert_eq!(trained(&[(SAMPLED, Some(4)), (SAMPLED, None)], SAMPLED), all);
    assert_eq!(trained(&[(unsampled, Some(1))], unsampled).len(), 1);
}

#[test]
fn the_expected_number_of_trainings_includes_undecided_refinements() {
    let unsampled = unsampled();
    let build = refined(&[(unsampled, None), (unsampled + 1, Some(2))]);
    let (end, mut known) = run(&build, |_| 0, |_| false);
    let profiles = end.tasks.iter().filter(|planned| planned.task.is_profile());
    let profiles: BTreeSet<_> = profiles.map(|planned| planned.id).collect();
    known.retain(|id, _| profiles.contains(id));
    let first = plan(&build, &ended(&known));
    assert!(!first.chain_complete() && first.findings.chain().refined.is_empty());
    assert_eq!(first.chain_expected(), 15 + 6 + 2);
}

#[test]
fn only_the_builds_own_strategy_refines_and_strategies_are_compared_without_it() {
    let unsampled = unsampled();
    let compared = Build {
        compared: vec![Strategy::Scratch],
        ..build()
    };
    let mut more = compared.clone();
    assert!(more.amend(&Amendment::Refine {
        bucket: unsampled,
        formats: None
    }));
    let ((plain, before), (plan, after)) = (done(&compared), done(&more));
    assert_eq!(plan.progress(Stage::Compared), plain.progress(Stage::Compared));
    assert_eq!(plan.progress(Stage::Chain).0, plain.progress(Stage::Chain).0 + 6);
    assert_eq!(after.strategies, before.strategies);
}

#[test]
fn a_bucket_without_formats_is_not_refined() {
    let mut build = Build {
        buckets: 200,
        buckets_sampled: 2,
        ..build()
    };
    assert!(build.amend(&Amendment::Refine {
        bucket: 199,
        formats: None
    }));
    let (plan, _) = done(&build);
    assert!(plan.findings.chain().refined.is_empty());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn refined_builds_end_the_same_in_any_order_and_end_despite_failures(
        order in prop::collection::vec(0..64usize, 64),
        requests in prop::collection::vec((0..16u16, prop::option::of(1..8u16)), 0..3),
        doomed in any::<u64>(),
    ) {
        let mut build = build();
        for (bucket, formats) in requests {
            build.amend(&Amendment::Refine { bucket, formats });
        }
        ends_the_same(&build, &order)?;

        let on_format = |task: &Task| matches!(task, Task::Train(TrainTask { input: Input::Format(_), .. }));
        let (failed, _) = run(&build, |_| 0, |task| on_format(task) && is_doomed(doomed, task));
        prop_assert!(failed.complete);
        // No format is in two rounds.
        let formats: Vec<Format> = failed.findings.chain().links.iter().map(|link| link.link.format).collect();
        prop_assert_eq!(formats.iter().collect::<BTreeSet<_>>().len(), formats.len());
    }
}
