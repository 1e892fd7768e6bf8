//! Whole builds under a budget.

use super::virtual_time::Run;
use crate::budget::CutScope;
use crate::build::Build;
use crate::methods::model::ModelSetup;
use crate::methods::nets::settings::NetAlgorithm;
use crate::plan::{Plan, plan};
use crate::research::sensitivity::Design;
use crate::search::Algorithm;
use crate::testing::{self, confirmation};
use imgcalc_shared::task::Outcome;

/// A part of what the build needs gives an answer, which later results do not change. A raise then gives the whole search.
fn is_cut_short_and_continues(build: &Build, share: f64) -> Plan {
    let mut whole = Run::new(build);
    assert_eq!(whole.within(1e9).left_out(&whole.build), None);

    let mut run = Run::new(build);
    let cut = run.within(share * whole.seconds);
    run.assert_answer(&cut);
    assert_eq!(cut.counts().0, cut.counts().1);
    assert!(cut.left_out(&run.build).is_some());
    assert!(
        run.seconds > 0.35 * share * whole.seconds,
        "{} of {}",
        run.seconds,
        whole.seconds
    );

    let before_raise = run.build.clone();
    let raised = run.within(1e9);
    run.assert_answer(&raised);
    assert_eq!(raised.counts().0, raised.counts().1);
    assert_eq!(raised.left_out(&run.build), None);
    assert!(run.seconds < 1.5 * whole.seconds);
    let late = plan(&before_raise, &run.results).findings;
    assert_eq!(late.chain().links, cut.findings.chain().links);
    assert_eq!(late.confirmation, cut.findings.confirmation);
    cut
}

pub(crate) fn with_short_chain(build: Build) -> Build {
    Build {
        buckets_sampled: 2,
        formats_per_bucket: 1,
        ..build
    }
}

pub(crate) fn confirmed(mut build: Build) -> Build {
    build.confirm = Some(confirmation(&build));
    build
}

#[test]
fn a_chain_keeps_its_budget() {
    is_cut_short_and_continues(&confirmed(testing::build()), 0.5);
}

#[test]
fn a_design_keeps_its_budget() {
    is_cut_short_and_continues(&super::design::confirmed(), 0.9);
}

#[test]
fn an_embedding_keeps_its_budget() {
    is_cut_short_and_continues(&confirmed(testing::embedding(true)), 0.6);
}

#[test]
fn a_sensitivity_analysis_keeps_its_budget() {
    is_cut_short_and_continues(&testing::sensitivity(Design::default(), 24), 0.5);
}

#[test]
fn a_search_over_nets_keeps_its_budget() {
    let build = with_short_chain(testing::over_nets(NetAlgorithm::Random {}));
    let cut = is_cut_short_and_continues(&build, 0.85);
    let nets = cut.findings.nets().cloned().unwrap();
    assert!(nets.best.is_some() && nets.candidates.iter().all(|net| !net.failed));
}

#[test]
fn a_search_over_hyper_parameters_keeps_its_budget() {
    let build = with_short_chain(testing::searching(Algorithm::Random {}, None));
    let cut = is_cut_short_and_continues(&confirmed(build), 0.8);
    let trials = cut.findings.hyper().cloned().unwrap().facts;
    assert!(trials.is_over && trials.best.is_some());
}

#[test]
fn the_search_for_a_model_keeps_its_budget() {
    is_cut_short_and_continues(&super::model::resolved("", 200, &["x"]).unwrap(), 0.5);
}

#[test]
fn a_search_for_speed_keeps_its_budget() {
    let spec = "[faster]\nint8 = false\nepochs = 10000\nseconds = 1000\nplain = [[4, 4], [5, 8]]";
    let mut build = super::model::resolved(spec, 1000, &["x"]).unwrap();
    build
        .settings
        .get_mut::<ModelSetup>()
        .unwrap()
        .faster
        .as_mut()
        .unwrap()
        .model_seconds = 0.01;
    is_cut_short_and_continues(&build, 0.6);
}

#[test]
fn a_small_budget_is_refused_early_and_the_least_that_it_names_will_do() {
    let mut run = Run::new(&confirmed(testing::build()));
    let why = run.within(150.0).refused.unwrap();
    assert!(
        run.results
            .values()
            .all(|ended| !matches!(ended.outcome, Some(Outcome::Train(_))))
    );
    assert!(run.seconds < 150.0, "{}", run.seconds);
    let least = run.build.cutoff_of(CutScope::Everything).unwrap().least.unwrap();
    assert!(why.contains(&format!("--budget {least}")), "{why}");
    let plan = run.within(least.amount);
    run.assert_answer(&plan);
    assert!(run.seconds > least.amount / 2.0);
}
