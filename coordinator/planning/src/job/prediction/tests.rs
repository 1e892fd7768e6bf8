use super::*;
use crate::plan::Ended;
use imgcalc_shared::predict::Findings;
use imgcalc_shared::task::Guess;
use serde_json::json;
use std::collections::BTreeMap;
use std::num::NonZeroU64;

fn prediction(method: Method) -> Prediction {
    let request = ObjectRef {
        key: "request".into(),
        bytes: 1,
        digest: Digest::of(b"request"),
    };
    Prediction {
        run: JobRun {
            base: "file:///.t.csv.imgcalc".into(),
            request,
            number: NonZeroU64::MIN,
        },
        source: "/photos".into(),
        out: "/t.csv".into(),
        method,
        values: None,
        image_seconds: 0.1,
        setup_seconds: 10.0,
    }
}

fn step_of(task: &Task) -> &PredictionStep {
    let Task::Prediction(task) = task else {
        panic!("{task}")
    };
    &task.step
}

/// The plan at each step, and at the end. Every task takes a second. `work` gets a made-up outcome to change; `None` is a failure.
fn plans(
    prediction: &Prediction,
    tasks_max: u32,
    work: impl Fn(&PredictionStep, PredictionOutcome) -> Option<PredictionOutcome>,
) -> Vec<JobPlan> {
    let guess = Guess {
        accuracy: 1.0,
        time_us: &|_| 1.0,
        bytes: &|_| 1.0,
        object: prediction.run.request.clone(),
    };
    let mut results = BTreeMap::new();
    let mut plans = Vec::new();
    for order in 0..1000 {
        let plan = prediction.plan(&|task| results.get(&task.id()), tasks_max);
        plans.push(plan.clone());
        if plan.state != JobState::Running {
            return plans;
        }
        assert_eq!(plan.tasks.len(), results.len() + plan.progress.step_tasks);
        for task in &plan.tasks[results.len()..] {
            let Outcome::Prediction { found, .. } = task.guess(&guess) else {
                panic!("{task}")
            };
            let outcome = work(step_of(task), found).map(|found| Outcome::Prediction { found, seconds: 1.0 });
            assert!(outcome.iter().all(|outcome| task.accepts(outcome)));
            results.insert(
                task.id(),
                Ended {
                    order,
                    took: None,
                    outcome,
                },
            );
        }
    }
    panic!("the plan does not end")
}

fn counted(rows: u64, open_images: u64, open_shards: u64) -> PredictionOutcome {
    PredictionOutcome::Counted(TableCount {
        rows,
        errors: 0,
        open_images,
        open_shards,
        has_required_round: open_shards > 0,
        parts: 3,
    })
}

fn drawn(units: u32, activity: Activity) -> PredictionOutcome {
    let courses = if activity == Activity::Learn { units } else { 0 };
    PredictionOutcome::Drawn {
        units: units - courses,
        courses,
        images: units.into(),
        shards: 0,
        activity,
    }
}

fn choices(plan: &JobPlan) -> Vec<&RoundChoice> {
    let choices = plan.tasks.iter().filter_map(|task| match step_of(task) {
        PredictionStep::Draw { round, .. } => Some(&**round),
        _ => None,
    });
    choices.collect()
}

#[test]
fn a_whole_plan_with_a_census_and_a_damaged_answer() {
    let prediction = prediction(Method::Plain);
    let plans = plans(&prediction, 300, |step, usual| {
        Some(match step {
            PredictionStep::Open => PredictionOutcome::Divided { ranges: 4 },
            PredictionStep::Collect { .. } => PredictionOutcome::Collected {
                sections: 9,
                rounds: Vec::new(),
                listing: Digest::of(b""),
            },
            PredictionStep::Count { turn: 0, .. } => counted(100, 0, 2),
            PredictionStep::Count { turn: 1, .. } => counted(100, 900, 0),
            PredictionStep::Count { turn: 3, .. } => counted(997, 3, 0),
            PredictionStep::Count { .. } => counted(1000, 0, 0),
            PredictionStep::Draw { turn: 0, .. } => drawn(2, Activity::Census),
            PredictionStep::Draw { turn: 1, .. } => drawn(900, Activity::Answer),
            PredictionStep::Answer { turn, .. } => PredictionOutcome::Answered {
                rows: if *turn == 0 { 0 } else { 3 },
                errors: 0,
            },
            PredictionStep::Write { turn: 2, portion } if portion.index == 1 => PredictionOutcome::Damaged,
            PredictionStep::Publish { .. } => PredictionOutcome::Published {
                rows: 1000,
                errors: 0,
                summary: prediction.run.request.clone(),
            },
            _ => usual,
        })
    });
    let (end, steps) = plans.split_last().unwrap();
    let line = |JobPlan { tasks, progress, .. }: &JobPlan| {
        let total = progress
            .images_total
            .map_or("?".into(), |total| total.to_string());
        format!("{} of {total}: {}", progress.images, tasks.last().unwrap())
    };
    let expected = "\
0 of ?: open the table
0 of ?: list part 3/4 of the source
0 of ?: collect answers, turn 0
0 of ?: check part 1/2, turn 0
0 of ?: count answers, turn 0
100 of ?: draw images, turn 0
100 of ?: answer part 1/2, turn 0
100 of ?: collect answers, turn 1
100 of ?: check part 1/2, turn 1
100 of ?: count answers, turn 1
100 of 1000: draw images, turn 1
100 of 1000: answer part 299/300, turn 1
1000 of 1000: collect answers, turn 2
1000 of 1000: check part 1/2, turn 2
1000 of 1000: count answers, turn 2
1000 of 1000: write part 2/3 of the table
1000 of 1000: collect answers, turn 3
1000 of 1000: check part 1/2, turn 3
1000 of 1000: count answers, turn 3
997 of 1000: draw images, turn 3
997 of 1000: answer part 0/1, turn 3
1000 of 1000: collect answers, turn 4
1000 of 1000: check part 1/2, turn 4
1000 of 1000: count answers, turn 4
1000 of 1000: write part 2/3 of the table
1000 of 1000: publish the table";
    assert_eq!(Vec::from_iter(steps.iter().map(line)).join("\n"), expected);
    assert_eq!(end.state, JobState::Done);
    assert!(matches!(
        choices(end)[..],
        [
            RoundChoice::Required,
            RoundChoice::Planned { stage: Stage::Package, images: u64::MAX, seed, setup_seconds: 26.0, .. },
            RoundChoice::Planned { seed: next_seed, setup_seconds: 312.0, .. },
        ] if seed != next_seed
    ));
}

#[test]
fn a_run_fails_with_any_task_but_a_training_and_without_a_usable_image() {
    let state = |activity: Activity, units: u32, errors: u64| {
        let mut plans = plans(&prediction(Method::Plain), 1, |step, usual| match (step, usual) {
            (
                PredictionStep::Answer { .. } | PredictionStep::Learn { .. } | PredictionStep::Fit { .. },
                _,
            ) => None,
            (PredictionStep::Draw { .. }, _) => Some(drawn(units, activity)),
            (_, PredictionOutcome::Published { rows, summary, .. }) => Some(PredictionOutcome::Published {
                rows,
                errors,
                summary,
            }),
            (_, usual) => Some(usual),
        });
        plans.pop().unwrap().state
    };
    assert_eq!(state(Activity::Learn, 2, 0), JobState::Done);
    assert_eq!(state(Activity::Ask, 0, 0), JobState::Done);
    assert_eq!(state(Activity::Answer, 0, 0), JobState::Done);
    assert_eq!(
        state(Activity::Answer, 2, 0),
        JobState::Failed("answering images has failed".into())
    );
    assert_eq!(
        state(Activity::Answer, 0, 1),
        JobState::Failed("no image could be used".into())
    );
}

#[test]
fn a_run_whose_answers_never_stay_ends() {
    let plans = plans(&prediction(Method::Plain), 1, |step, usual| {
        Some(if matches!(step, PredictionStep::Write { .. }) {
            PredictionOutcome::Damaged
        } else {
            usual
        })
    });
    assert!(matches!(&plans.last().unwrap().state, JobState::Failed(why) if why.contains("after 64 rounds")));
}

#[test]
fn after_an_alarm_the_model_answers_in_place_of_the_students() {
    let students = json!({"keeps": [1], "threshold": 0.5, "changes_max": 0.05, "takes_converted": false});
    let method = Method::Audited(serde_json::from_value(students).unwrap());
    let mut findings = Findings::default();
    (0..20).for_each(|_| findings.audit.record(&[0], &[1]));
    let listing = Digest::of(b"");
    let round = Round {
        stage: Stage::Package,
        limits: None,
        listing,
        findings,
    };
    let plans = plans(&prediction(method), 1, |step, usual| {
        Some(match step {
            PredictionStep::Collect { turn: 1 } => PredictionOutcome::Collected {
                sections: 1,
                rounds: vec![round.clone()],
                listing,
            },
            PredictionStep::Count { turn: 1, trust } if trust.is_alarmed => counted(0, 1, 0),
            _ => usual,
        })
    });
    assert!(matches!(
        choices(plans.last().unwrap())[..],
        [
            RoundChoice::Planned {
                stage: Stage::Package,
                ..
            },
            RoundChoice::Planned {
                stage: Stage::Model { .. },
                ..
            }
        ]
    ));
}

#[test]
fn a_run_asks_the_same_whatever_its_number_and_its_measured_times() {
    let first = prediction(Method::Plain);
    let mut second = Prediction {
        image_seconds: 0.2,
        setup_seconds: 3.0,
        ..first.clone()
    };
    second.run.number = NonZeroU64::MAX;
    assert!(first.asks_same(&second));
    second.run.request.digest = Digest::of(b"another threshold");
    assert!(!first.asks_same(&second));
}
