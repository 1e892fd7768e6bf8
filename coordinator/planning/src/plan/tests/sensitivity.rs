//! Tests sensitivity analyses in the plan: one round of trainings with the same settings.

use super::super::{Stage, plan};
use super::{ends_the_same, is_doomed};
use crate::research::sensitivity::Design;
use crate::testing::{run, sensitivity};
use imgcalc_shared::task::{Start, Task, TrainTask};
use proptest::prelude::{any, prop, prop_assert, proptest};
use proptest::test_runner::Config;
use std::collections::{BTreeMap, BTreeSet};

#[test]
fn every_format_is_trained_from_the_same_weights_for_the_same_number_of_epochs() {
    for (design, trainings, formats) in [(Design::Factorial, 20, 20), (Design::OneAtATime, 15, 9)] {
        let build = sensitivity(design, trainings);
        assert_eq!(plan(&build, &BTreeMap::new()).chain_expected(), trainings);
        let (done, _) = run(&build, |_| 0, |_| false);
        assert!(done.complete && done.refused.is_none());
        assert_eq!(done.progress(Stage::Chain), (trainings, trainings));
        assert_eq!(done.findings.chain().links.len(), formats);
        assert_eq!(done.findings.chain().repeated.len(), trainings - formats);
        assert_eq!(done.critical_path(&build).trainings, 1);
        let chain = done.tasks.iter().filter(|planned| planned.stage == Stage::Chain);
        let trained = chain.filter_map(|planned| match &planned.task {
            Task::Train(TrainTask { hyper, start, .. }) => Some((hyper, *start)),
            _ => None,
        });
        let (hypers, starts): (Vec<_>, Vec<Start>) = trained.unzip();
        assert!(starts.iter().all(|start| *start == Start::Scratch));
        assert!(hypers.iter().all(|hyper| hyper.epochs == build.scratch.epochs));
        let seeds: BTreeSet<u64> = hypers.iter().map(|hyper| hyper.seed).collect();
        assert_eq!(seeds.len(), trainings.div_ceil(formats));

        let facts = done.answer(&build).sensitivity.unwrap();
        assert_eq!((facts.trainings, facts.planned), (trainings, trainings));
        assert_eq!(facts.primitives.len(), 3, "there is only one block size");
    }
}

proptest! {
    #![proptest_config(Config::with_cases(8))]

    #[test]
    fn the_order_of_results_changes_nothing(order in prop::collection::vec(0..64usize, 64)) {
        ends_the_same(&sensitivity(Design::Factorial, 20), &order)?;
    }

    #[test]
    fn an_analysis_with_failures_ends_and_names_what_is_missing(doomed in any::<u64>()) {
        let build = sensitivity(Design::OneAtATime, 15);
        let (found, results) = run(&build, |_| 0, |task| is_doomed(doomed, task));
        prop_assert!(found.complete);
        prop_assert!(results.len() == found.tasks.len() || found.refused.is_some() || !found.findings.missing.is_empty());
        found.answer(&build);
    }
}
