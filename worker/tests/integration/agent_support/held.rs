//! Pauses a training in the middle, so that tests also work on fast machines.

use super::agent::Agent;
use super::coordinator::{Coordinator, epoch};
use super::{World, is_stopped, signal, wait_until};
use imgcalc_shared::task::Task;
use rustix::process::Signal;

/// Long enough that most machines can pause the training before it ends.
const EPOCHS: u32 = 150;
/// Number of trainings to try. Each is twice as long as the one before.
const TRIES: u64 = 8;

/// A paused training. It continues after [`Held::let_go`], or when this is dropped.
pub struct Held {
    pub task: Task,
    /// Numbers the trainings from 1. All earlier ones have completed.
    pub token: u64,
    pub runner: u32,
}

impl Held {
    /// Assigns trainings for build `one` until one is paused before it ends.
    pub fn start(world: &World, coordinator: &Coordinator, agent: &Agent) -> Held {
        for token in 1..=TRIES {
            let task = world.training(EPOCHS << (token - 1));
            coordinator.assign("one", token, &world.url(), &task);
            let completed = || coordinator.book().completed.len() as u64 == token;
            wait_until("the training is under way", || {
                let trains = |book: &super::coordinator::Book| {
                    let mut updates = book.updates.iter();
                    updates.any(|update| update.token == token && epoch(update) > 0)
                };
                trains(&coordinator.book()) || completed()
            });
            let runner = agent.runner();
            let held = Held { task, token, runner };
            signal(runner, Signal::STOP);
            wait_until("the training is paused", || is_stopped(runner));
            // Weights are written before the outcome is reported.
            if world.weights(&held.task).is_empty() {
                return held;
            }
            held.let_go();
            wait_until("the training is completed", completed);
        }
        panic!("no training was long enough to be paused");
    }

    pub fn let_go(&self) {
        signal(self.runner, Signal::CONT);
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        // A failed test must not leave a paused process behind.
        if is_stopped(self.runner) {
            self.let_go();
        }
    }
}
