//! Compares a method's plans, forecasts and answers with the digests in its `recorded.txt`.
//!
//! A change of these plans makes unfinished builds repeat work, and keeps the migration from finding the results of finished ones.
//! `IMGCALC_RECORD_PLANS=1` writes the files, for a new method or a new example.

use super::Example;
use crate::budget::CutScope;
use crate::build::Amendment;
use crate::confirm::Confirm;
use crate::plan::tests::faster::made_up;
use crate::plan::tests::virtual_time::Run;
use crate::plan::{Forecast, Plan, Scaling, Stage, plan, rehearse_at};
use crate::search::Budget;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::{Outcome, Storage, Task};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;

/// Answers take long to put together, so only one in this many plans gives one.
const PLANS_PER_ANSWER: usize = 16;

pub(crate) fn check(method: &str, examples: &[Example]) {
    let lines = examples.iter().flat_map(|example| {
        let lines = scenarios(example).into_iter();
        lines.map(|line| format!("{}, {line}\n", example.name))
    });
    let text = String::from_iter(lines);
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("src/{method}/recorded.txt"));
    if std::env::var_os("IMGCALC_RECORD_PLANS").is_some() {
        std::fs::write(&path, &text).unwrap();
    }
    let recorded = std::fs::read_to_string(&path).unwrap();
    let changed = Vec::from_iter(
        text.lines()
            .zip(recorded.lines())
            .filter(|(now, then)| now != then),
    );
    assert!(text == recorded, "now, and as recorded: {changed:#?}");
}

fn scenarios(example: &Example) -> Vec<String> {
    let mut run = example.run();
    let mut lines = vec![before_start(&run), finished("whole", &mut run)];
    let whole = run.clone();

    let last = plan(&run.build, &run.results);
    for amendment in amendments(&run, &last) {
        lines.push(match run.build.unfit(&amendment) {
            Some(why) => format!("then {amendment}: refused {}", digest(json!(why))),
            None => {
                run.build.amend(&amendment);
                // Later requests are not for the budget to cut.
                if let Some(limit) = run.build.limit() {
                    run.grant(1.2 * limit.amount);
                }
                finished(&format!("then {amendment}"), &mut run)
            }
        });
    }

    let mut moved = example.run();
    moved.results = whole.results.clone();
    moved
        .results
        .retain(|_, ended| ended.order <= whole.results.len() as u64 / 2);
    moved.build.amend(&Amendment::Hardware {
        class: "cpu-other-t1".into(),
        anew: false,
    });
    lines.push(finished("moved halfway", &mut moved));

    for (name, outcome) in [
        ("few failures", failing::<16> as fn(&Task) -> _),
        ("many failures", failing::<4>),
    ] {
        let mut run = example.run();
        run.outcome = outcome;
        lines.push(finished(name, &mut run));
    }

    for percent in [25, 70] {
        let mut run = example.run_within(Some(f64::from(percent) / 100.0 * whole.seconds));
        lines.push(finished(&format!("{percent} % of the cost"), &mut run));
        if run
            .build
            .cutoff()
            .or(run.build.cutoff_of(CutScope::Everything))
            .is_some()
        {
            run.grant(f64::from(percent + 30) / 100.0 * whole.seconds);
            lines.push(finished("then 30 % more", &mut run));
        }
    }
    lines
}

/// Fails about one in so many tasks.
fn failing<const ONE_IN: u8>(task: &Task) -> Option<Outcome> {
    let byte = u8::from_str_radix(&task.id().to_string()[..2], 16).unwrap();
    made_up(task).filter(|_| !byte.is_multiple_of(ONE_IN))
}

fn amendments(run: &Run, last: &Plan) -> Vec<Amendment> {
    let format = last.feasible[0];
    let mut all = vec![
        Amendment::Refine {
            bucket: 1,
            formats: Some(2),
        },
        Amendment::Budget(Budget {
            trainings: Some(14),
            ..Budget::default()
        }),
        Amendment::Deploy {
            format,
            test: 0,
            train: None,
        },
    ];
    all.extend(run.build.confirmation().into_iter().flat_map(|request| {
        let stricter = Confirm {
            lose: request.lose / 2.0,
            ..request.clone()
        };
        let named = Confirm {
            formats: vec![format],
            ..stricter.clone()
        };
        [stricter, named].map(Amendment::Confirm)
    }));
    let mut trainings = last
        .tasks
        .iter()
        .filter(|planned| matches!(planned.task, Task::Train(_)));
    let repeated = trainings.rfind(|planned| planned.stage <= Stage::Confirm && run.build.model().is_none());
    all.extend(repeated.map(|planned| Amendment::Repeat {
        training: planned.id,
        nets: vec![(Storage::Format(format), 1)],
    }));
    all.push(Amendment::retiming(run.build.class(), 1, false));
    all
}

/// What a dry run says.
fn before_start(run: &Run) -> String {
    let build = &run.build;
    let prices = run.prices();
    let rehearsal = rehearse_at(build, &prices, &|| false).unwrap();
    let scaling = Scaling::of(build, &prices, &|| false).unwrap();
    format!(
        "dry run: {} tasks; plan {}, scaling {}, forecast {}",
        rehearsal.plan.tasks.len(),
        digest(tasks(&rehearsal.plan)),
        digest(json!(scaling)),
        digest(seconds(Some(Forecast::before(build, prices))))
    )
}

fn finished(name: &str, run: &mut Run) -> String {
    let mut plans = Vec::new();
    let mut forecasts = Vec::new();
    let mut answers = Vec::new();
    let last = run.finish(|run, plan| {
        if plan.complete || plans.len() % PLANS_PER_ANSWER == 0 {
            answers.push(json!([plan.answer(&run.build), plan.left_out(&run.build)]));
        }
        plans.push(digest(tasks(plan)));
        let forecast = if plans.len() == 2 {
            Forecast::with_running(&run.build, plan, &run.results, &BTreeMap::new())
        } else {
            Forecast::of(&run.build, plan, &run.results)
        };
        forecasts.push(json!([
            seconds(forecast),
            plan.counts(),
            plan.chain_expected(),
            plan.chain_complete()
        ]));
    });
    format!(
        "{name}: {} tasks{}; plans {}, forecasts {}, answers {}",
        last.tasks.len(),
        last.refused.map_or("", |_| ", refused"),
        digest(json!(plans)),
        digest(json!(forecasts)),
        digest(json!(answers))
    )
}

fn tasks(plan: &Plan) -> Value {
    let tasks = plan
        .tasks
        .iter()
        .map(|one| json!([one.id, one.stage, one.status, one.decides, one.needs, one.path]));
    json!([
        Vec::from_iter(tasks),
        plan.refused,
        plan.complete,
        plan.findings.missing
    ])
}

fn seconds(forecast: Option<Forecast>) -> Value {
    json!(forecast.map(|forecast| [
        forecast.search_seconds,
        forecast.confirm_seconds,
        forecast.wall_seconds(4)
    ]))
}

fn digest(mut value: Value) -> String {
    round(&mut value);
    Digest::of(value.to_string().as_bytes()).to_string()[..8].into()
}

/// The last bits of logarithms and powers differ between C libraries.
fn round(value: &mut Value) {
    match value {
        Value::Number(number) if number.is_f64() => *value = json!(number.as_f64().unwrap() as f32),
        Value::Array(items) => items.iter_mut().for_each(round),
        Value::Object(fields) => fields.values_mut().for_each(round),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
