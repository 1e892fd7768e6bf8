//! Rounds: tasks that run side by side, and that all end before the next ones are sized.

use super::TournamentPlanner;
use super::entrant::{Role, Training};
use super::noise::{harm, standard_error};
use crate::plan::Stage;
use crate::plan::draft::WantedTask;
use imgcalc_shared::dataset::Subset;
use imgcalc_shared::task::{ColumnsTask, Outcome, Task, TaskId, TrainTask};
use imgcalc_shared::training::Tuning;

/// Why the planning stops.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Halt {
    Waits,
    /// The budget has ended the tournament.
    Cut,
    Refused,
}

#[derive(Default)]
pub(super) struct RoundState {
    pub(super) is_open: bool,
    is_cut: bool,
}

impl<'a> TournamentPlanner<'_, 'a> {
    /// Adds a task to the round.
    pub(super) fn want(&mut self, columns: Option<TaskId>, task: Task, stage: Stage) -> WantedTask<'a> {
        let wanted = self.draft.want_after(columns, task, stage);
        self.round.is_open |= !wanted.has_ended();
        self.round.is_cut |= wanted.is_cut;
        wanted
    }

    /// Ends the round, once all its tasks have ended.
    pub(super) fn end_round(&mut self) -> Result<(), Halt> {
        if self.draft.refused.is_some() {
            return Err(Halt::Refused);
        }
        if self.round.is_cut {
            return Err(Halt::Cut);
        }
        if self.round.is_open {
            return Err(Halt::Waits);
        }
        let before = self.purse.left();
        self.purse.count(self.draft);
        self.seconds_ahead = (self.seconds_ahead + self.purse.left() - before).max(0.0);
        Ok(())
    }

    pub(super) fn refuse(&mut self, why: String) -> Halt {
        self.draft.refuse(why);
        Halt::Refused
    }

    /// Plans the columns for some trainings, in the largest of their formats, which serves the others. Fails if they cannot be made, or not
    /// yet.
    fn columns_for(&mut self, tasks: &[&TrainTask]) -> Result<Option<TaskId>, ()> {
        let Some(format) = tasks
            .iter()
            .filter_map(|task| task.input.stored_format())
            .max_by_key(|format| format.keep())
        else {
            return Ok(None);
        };
        let joined = |task: &TrainTask| {
            task.hyper
                .tuning_steps()
                .map_or(0, |piece| piece.validation_images)
        };
        let images = tasks.iter().fold(Subset::default(), |most, task| Subset {
            train: most.train.max(task.images.train),
            validation: most.validation.max(task.images.validation).max(joined(task)),
            ..task.images
        });
        if let Some(unlabelled) = tasks.iter().find_map(|task| task.unlabelled()) {
            let task = ColumnsTask {
                dataset: unlabelled.dataset,
                formats: vec![format],
                images: Subset::first(unlabelled.images, 0, 0),
                row_groups: None,
            };
            // A training waits for only one such task, and makes what this one has failed to.
            if !self.share_columns(&task) || !self.want(None, Task::Columns(task), Stage::Nets).has_ended() {
                return Err(());
            }
        }
        let task = ColumnsTask {
            dataset: self.draft.build.dataset,
            formats: vec![format],
            images,
            row_groups: None,
        };
        if !self.share_columns(&task) {
            return Err(());
        }
        let task = Task::Columns(task);
        let what = task.to_string();
        let columns = self.want(None, task, Stage::Columns);
        if !columns.is_abandoned() {
            return Ok(Some(columns.id));
        }
        if self.best().is_none() {
            self.refuse(format!(
                "the task “{what}” failed; `imgcalc logs` shows why, and `imgcalc retry` tries again"
            ));
        }
        Err(())
    }

    pub(super) fn train(&mut self, tasks: Vec<(usize, TrainTask)>) -> Vec<Option<&'a Outcome>> {
        self.train_as(Role::Contest, tasks)
    }

    /// Adds trainings of entrants to the round, and records those that have succeeded. Returns their results.
    pub(super) fn train_as(
        &mut self,
        role: Role,
        tasks: Vec<(usize, TrainTask)>,
    ) -> Vec<Option<&'a Outcome>> {
        let Ok(columns) = self.columns_for(&Vec::from_iter(tasks.iter().map(|(_, task)| task))) else {
            return vec![None; tasks.len()];
        };
        let mut outcomes = Vec::new();
        for (at, task) in tasks {
            let wanted = self.want(columns, Task::Train(task.clone()), Stage::Nets);
            outcomes.push(wanted.outcome);
            let Some(trained) = wanted.outcome.and_then(Outcome::trained) else {
                continue;
            };
            let took = self
                .draft
                .results
                .ended(&wanted.id)
                .and_then(|ended| ended.took.as_ref());
            let training = Training {
                role,
                entrant: at,
                id: wanted.id,
                accuracy: trained.accuracy,
                task,
            };
            self.entrants[at].learn(&training, trained, took.map(|(_, took)| took));
            if role != Role::Pace && training.task.hyper.tuning != Some(Tuning::Mirrors) {
                self.trainings.push(training);
            }
        }
        outcomes
    }

    /// How many times as long as at first the tasks of the entrant that was trained last take, at least 1.
    pub(super) fn slowness(&self) -> f64 {
        let last = self
            .trainings
            .last()
            .map(|training| &self.entrants[training.entrant]);
        last.and_then(|entrant| Some(entrant.pace.forward / entrant.first_forward?))
            .unwrap_or(1.0)
            .max(1.0)
    }

    /// The best net so far, on the format that its chain has chosen, with the validation accuracy that vouches for it.
    pub(super) fn best(&self) -> Option<(&Training, f64)> {
        let (winner, accuracy) = self.winner()?;
        let link = self
            .chain()
            .and_then(|chain| chain.chosen().find(|link| link.name.format().is_some()));
        Some((
            link.and_then(|link| self.training(link.task)).unwrap_or(winner),
            accuracy,
        ))
    }

    pub(super) fn training(&self, id: TaskId) -> Option<&Training> {
        self.trainings.iter().find(|training| training.id == id)
    }

    /// The same before the chain.
    ///
    /// The winner's long training takes the lead at its end unless it has done harm, because the best of many short ones has had luck.
    /// Before its end, which a slow worker may never reach, it may be a standard error behind.
    /// It keeps the figure of the net before it if its own is lower, or is of images that it has seen.
    pub(super) fn winner(&self) -> Option<(&Training, f64)> {
        let candidates = || {
            self.trainings
                .iter()
                .filter(|training| training.role != Role::Link)
        };
        let keeps_limit =
            |training: &&Training| !self.entrants[training.entrant].is_too_slow_on(training.task.input);
        let has_fast_one = candidates().any(|training| keeps_limit(&training));
        let eligible = candidates().filter(|training| keeps_limit(training) || !has_fast_one);
        eligible.fold(None, |best, training| {
            let Some((_, accuracy)) = best else {
                return Some((training, training.accuracy));
            };
            let slack = match training.role {
                Role::Final if training.is_annealed() => harm(accuracy, training.task.images.validation),
                Role::Final => standard_error(accuracy, training.task.images.validation),
                _ => 0.0,
            };
            let own = if training.has_seen_validation() {
                0.0
            } else {
                training.accuracy
            };
            if training.accuracy < accuracy - slack {
                best
            } else {
                Some((training, own.max(accuracy)))
            }
        })
    }
}
