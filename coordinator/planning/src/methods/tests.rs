//! What must hold for every method. Each brings its own examples.

pub(crate) mod recorded;

use crate::build::Build;
use crate::plan::tests::faster::made_up;
use crate::plan::tests::virtual_time::Run;
use crate::plan::{Forecast, Plan};
use std::collections::BTreeSet;

pub(crate) struct Example {
    pub(crate) name: &'static str,
    pub(crate) build: Build,
    /// In worker seconds, for a build that needs one.
    pub(crate) budget: Option<f64>,
}

impl Example {
    pub(crate) fn new(name: &'static str, build: Build) -> Example {
        Example {
            name,
            build,
            budget: None,
        }
    }

    fn run_within(&self, budget: Option<f64>) -> Run {
        let mut run = Run::new(&self.build);
        run.outcome = made_up;
        if let Some(seconds) = budget {
            run.grant(seconds);
        }
        run
    }

    pub(crate) fn run(&self) -> Run {
        self.run_within(self.budget)
    }
}

/// Declares the tests of a method.
macro_rules! suite {
    ($layer:ident: $($name:ident),+) => {$(
        mod $name {
            use $crate::methods::tests::{check_budgets, check_whole_run, recorded};
            use $crate::$layer::$name::examples::examples;

            #[test]
            fn plans_and_answers_are_as_recorded() {
                recorded::check(concat!(stringify!($layer), "/", stringify!($name)), &examples());
            }

            #[test]
            fn results_remove_no_task_and_the_forecast_is_near_the_cost() {
                examples().iter().for_each(check_whole_run);
            }

            #[test]
            fn a_sealed_answer_is_whole_and_can_be_deployed() {
                examples().iter().for_each($crate::stored::tests::check_sealed);
            }

            #[test]
            fn any_budget_gives_an_answer_or_a_refusal() {
                check_budgets(&examples()[0]);
            }
        }
    )+};
}
pub(crate) use suite;

pub(crate) fn check_whole_run(example: &Example) {
    let name = example.name;
    let mut run = example.run();
    let mut known = BTreeSet::new();
    let mut totals = Vec::new();
    let last = run.finish(|run, plan| {
        let ids = BTreeSet::from_iter(plan.tasks.iter().map(|planned| planned.id));
        assert!(
            ids.is_superset(&known) || run.build.cutoff().is_some(),
            "{name}: a task has left the plan"
        );
        known = ids;
        let forecast = Forecast::of(&run.build, plan, &run.results);
        totals.extend(forecast.map(|forecast| (run.seconds, run.seconds + forecast.total_seconds())));
    });
    run.assert_answer(&last);
    totals.retain(|(spent, _)| *spent > run.seconds / 3.0);
    assert_eq!(totals.last(), Some(&(run.seconds, run.seconds)), "{name}");
    // The forecasts of earlier releases are only recorded.
    totals.retain(|_| run.build.packs_files());
    // Made-up candidates are so alike that searches end sooner than real ones, so a forecast may be further above the cost than below.
    for (spent, total) in totals {
        assert!(
            (0.5..3.0).contains(&(total / run.seconds)),
            "{name}: {total} s instead of {} s, after {spent} s",
            run.seconds
        );
    }
}

/// [`Run::finish`] checks the spending.
pub(crate) fn check_budgets(example: &Example) {
    let mut whole = example.run();
    whole.finish(|_, _| {});
    let within = |share: f64| {
        let mut run = example.run_within(Some(share * whole.seconds));
        let last: Plan = run.finish(|_, _| {});
        match &last.refused {
            Some(why) => assert!(why.contains("--budget"), "{why}"),
            None => run.assert_answer(&last),
        }
        last.refused.is_none()
    };
    let answered = [0.02, 0.2, 0.7, 2.0].map(within);
    assert!(answered[3], "twice the cost gives no answer");
}
