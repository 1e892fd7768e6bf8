//! Tests final trainings.

use super::super::Stage;
use crate::build::{Amendment, Build};
use crate::methods::trials::settings::HyperSearch;
use crate::search::{Algorithm, Domain, Value};
use crate::testing::{build, run, searching};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Start, Task, TrainTask};

/// The first final training of a build.
fn final_training(build: &Build) -> TrainTask {
    let (plan, _) = run(build, |_| 0, |_| false);
    assert!(plan.complete);
    let mut tasks = plan.tasks.into_iter();
    match tasks
        .find(|planned| planned.stage == Stage::Final)
        .map(|planned| planned.task)
    {
        Some(Task::Train(training)) => training,
        other => panic!("{other:?} is not a training"),
    }
}

#[test]
fn a_later_refinement_does_not_repeat_a_final_training() {
    let mut build = build();
    let (plan, _) = run(&build, |_| 0, |_| false);
    let trained = plan.chosen_formats();
    let buckets = plan.findings.chain().buckets.as_ref().unwrap();
    let mut untrained = buckets
        .formats(0)
        .iter()
        .filter(|format| !trained.contains(format));
    let format = *untrained.next().unwrap();
    assert!(build.amend(&Amendment::Deploy {
        format,
        test: 10,
        train: None
    }));
    let before = final_training(&build);
    assert_eq!(before.start, Start::Scratch);
    assert!(build.amend(&Amendment::Refine {
        bucket: 0,
        formats: None
    }));
    assert_eq!(final_training(&build), before);
}

#[test]
fn a_final_training_with_fewer_epochs_than_a_trial_uses_what_the_search_found() {
    let format = "1x1-b8-k4-q50";
    let mut build = searching(Algorithm::Random {}, Some(format));
    // Such a build uses the best trial without comparing it with the spec.
    build.width = None;
    build.scratch.epochs = 4;
    let parameters = &mut build.settings.get_mut::<HyperSearch>().unwrap().search.parameters;
    parameters
        .0
        .insert("warmup_epochs".into(), Domain::Integer([5, 8]));
    let format: Format = format.parse().unwrap();
    assert!(build.amend(&Amendment::Deploy {
        format,
        test: 10,
        train: None
    }));
    let (plan, _) = run(&build, |_| 0, |_| false);
    let best = plan.findings.hyper().cloned().unwrap().facts.best.unwrap();
    let hyper = final_training(&build).hyper;
    assert_eq!(Value::Real(hyper.learning_rate), best.point.0["learning_rate"]);
    assert_eq!((hyper.epochs, hyper.warmup_epochs), (4, 2));
}
