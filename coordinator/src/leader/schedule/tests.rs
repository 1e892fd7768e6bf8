//! Tournaments on GPUs, in virtual time.

use crate::leader::core::Core;
use crate::leader::request::{ProgressUpdate, WorkReply, WorkerFacts};
use crate::leader::scaling::tests::{core_with, worker};
use crate::leader::{LeaseTerms, Logbook};
use crate::ledger::State;
use imgcalc_planning::methods::tournament::settings::Node;
use imgcalc_planning::methods::tournament::testing::{QUARTER, build, run};
use imgcalc_planning::placement::SharedGpu;
use imgcalc_shared::task::{Task, TaskId};
use imgcalc_shared::training::WholeNet;
use std::time::Duration;
use tokio::sync::oneshot;

const CLASS: &str = "gpu-x-8sm-cpu-x-t1";
const STEP_MS: u64 = 2_000;

fn alive(facts: &WorkerFacts, task: TaskId, token: u64) -> ProgressUpdate {
    ProgressUpdate {
        worker: facts.id.clone(),
        task,
        token,
        progress: None,
        reads: Default::default(),
        log: String::new(),
        warnings: Default::default(),
    }
}

#[test]
fn a_lent_gpu_gets_no_task_and_is_paid_for_under_any_leader() {
    let mut build = build(QUARTER, &WholeNet::SHELF[..1], Some(4_800.0)).unwrap();
    build.hardware = CLASS.into();
    build
        .confirm
        .iter_mut()
        .for_each(|request| request.hardware = CLASS.into());
    let build = build.on_workers(4).on_nodes(Node {
        gpus: 4,
        billed_workers: 1,
    });
    let id = build.id();
    let workers = Vec::from_iter((0..4).map(|number| WorkerFacts {
        hardware: CLASS.into(),
        base: None,
        gpu: Some(SharedGpu {
            group: "g".into(),
            name: number.to_string().into(),
        }),
        ..worker(&format!("w.{number}"), false)
    }));
    let mut core = core_with(vec![build.clone()]);
    let mut replica = State::default();
    let mut busy_ms = 0;
    let mut largest_team = 0;
    let mut has_new_leader = false;
    for now_ms in (1..2_000).map(|step| step * STEP_MS) {
        let mut answers = Vec::new();
        for facts in &workers {
            if !core.workers.is_registered(&facts.id) {
                core.register(facts.clone(), oneshot::channel().0, now_ms);
            }
            let held = core.workers.held.of_process(&facts.id).next();
            if let Some((token, task, gpus, so_far)) =
                held.map(|(token, held)| (token, held.task, 1 + held.lenders.len(), held.so_far(now_ms)))
            {
                busy_ms += STEP_MS * gpus as u64;
                let (outcome, seconds) = run(&build, &core.state.tasks()[&task].task, 1.0 / gpus as f64);
                if so_far.as_secs_f64() < seconds {
                    core.progress(alive(facts, task, token), now_ms);
                    continue;
                }
                core.complete(task, token, outcome.into(), now_ms);
            }
            let (reply, answer) = oneshot::channel();
            core.ask_for_work(&facts.id, Duration::from_secs(1), now_ms, reply, now_ms);
            answers.push(answer);
        }
        core.advance(now_ms);
        let output = core.take();
        for logged in &output.commands {
            replica.replay(&serde_json::from_value(serde_json::json!(logged)).unwrap());
        }
        let mut used = Vec::new();
        for (_, held) in core.workers.held.iter() {
            used.extend(held.lenders.iter().chain([&held.worker.name]).cloned());
            largest_team = largest_team.max(1 + held.lenders.len());
        }
        used.sort();
        let at_work = core.worker_views().into_iter().filter(|view| view.task.is_some());
        assert_eq!(
            Vec::from_iter(at_work.map(|view| view.name)),
            used,
            "no GPU has two tasks"
        );
        if largest_team == 4 && !has_new_leader {
            has_new_leader = true;
            output
                .answers
                .into_iter()
                .chain(output.reports)
                .for_each(|answer| answer(Ok(())));
            let replies = Vec::from_iter(
                answers
                    .iter_mut()
                    .filter_map(|answer| answer.try_recv().ok()?.ok()),
            );
            let gpus = |reply: &WorkReply| {
                if let WorkReply::Lease(lease) = reply {
                    lease.lent_gpus.len()
                } else {
                    0
                }
            };
            assert_eq!(replies.iter().map(gpus).max(), Some(3));
            assert!(replies.contains(&WorkReply::Lending));
            core = Core::new(replica.clone(), Logbook::new(None), 2, LeaseTerms::default());
        }
        if !core.is_running(&id) {
            break;
        }
    }
    assert_eq!(core.state.builds()[&id].phase.to_string(), "done");
    assert!(has_new_leader);
    assert_eq!(core.recorded_spending(&id).seconds, busy_ms as f64 / 1e3);
}

#[test]
fn trainings_side_by_side_pay_for_their_worker_once_under_any_leader() {
    let mut build = build(QUARTER, &WholeNet::SHELF, Some(4_800.0)).unwrap();
    build.hardware = CLASS.into();
    build
        .confirm
        .iter_mut()
        .for_each(|request| request.hardware = CLASS.into());
    let build = build.on_nodes(Node {
        gpus: 1,
        billed_workers: 1,
    });
    let id = build.id();
    let facts = WorkerFacts {
        hardware: CLASS.into(),
        base: None,
        seats: 3,
        ..worker("w", false)
    };
    let mut core = core_with(vec![build.clone()]);
    let mut replica = State::default();
    let (mut busy_ms, mut most_at_once) = (0, 0);
    for now_ms in (1..4_000).map(|step| step * STEP_MS) {
        if !core.workers.is_registered(&facts.id) {
            core.register(facts.clone(), oneshot::channel().0, now_ms);
        }
        let held = core.workers.held.of_process(&facts.id);
        let held = Vec::from_iter(held.map(|(token, held)| (token, held.task, held.so_far(now_ms))));
        busy_ms += STEP_MS * u64::from(!held.is_empty());
        for &(token, task, so_far) in &held {
            let leased = &core.state.tasks()[&task].task;
            assert!(
                held.len() == 1 || matches!(leased, Task::Train(training) if training.can_share_gpu()),
                "{leased}"
            );
            let (outcome, seconds) = run(&build, leased, 1.0);
            if so_far.as_secs_f64() >= seconds {
                core.complete(task, token, outcome.into(), now_ms);
            } else {
                core.progress(alive(&facts, task, token), now_ms);
            }
        }
        let (reply, _answer) = oneshot::channel();
        if core.workers.held.of_process(&facts.id).next().is_none() {
            core.ask_for_work(&facts.id, Duration::from_secs(1), now_ms, reply, now_ms);
        }
        core.advance(now_ms);
        for logged in &core.take().commands {
            replica.replay(&serde_json::from_value(serde_json::json!(logged)).unwrap());
        }
        if held.len() > most_at_once {
            most_at_once = held.len();
            core = Core::new(replica.clone(), Logbook::new(None), 2, LeaseTerms::default());
        }
        if !core.is_running(&id) {
            break;
        }
    }
    assert_eq!(core.state.builds()[&id].phase.to_string(), "done");
    assert_eq!(most_at_once, 3);
    assert!(
        core.state
            .tasks()
            .values()
            .all(|record| record.attempts.len() == 1)
    );
    // Each share is rounded to milliseconds.
    let paid = core.recorded_spending(&id).seconds;
    assert!(
        (paid - busy_ms as f64 / 1e3).abs() < 0.1,
        "{paid} s for {busy_ms} ms"
    );
}
