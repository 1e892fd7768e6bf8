//! The tournament: the most accurate net and picture size within an inference time, for a budget.
//!
//! ```text
//! timings ─▶ first answer ─▶ frozen nets ─▶ rungs ─▶ checks ─▶ teacher ─▶ branches ─▶ the winner's training ─▶ chain ─▶ test
//!            └ from here on, the build has a best net so far
//! ```
//!
//! It proceeds in rounds. The tasks of a round are sized from what the rounds before it have really taken, so a slow worker or a lost
//! attempt shortens the later trainings, and no result changes a task that was planned.

mod branches;
pub(crate) mod chain;
mod entrant;
#[cfg(test)]
pub(crate) mod examples;
mod few_images;
mod field;
mod finals;
mod first_answer;
pub(crate) mod gpu;
pub(crate) mod method;
mod noise;
mod pool;
mod previous;
mod purse;
pub(crate) mod recipe;
mod report;
mod rounds;
mod rungs;
pub mod settings;
#[doc(hidden)]
pub mod simulation;
mod sizing;
mod teacher;
mod test;
#[doc(hidden)]
pub mod testing;
#[cfg(test)]
mod tests;
mod variant;

use crate::budget::NEW_DIVISION_FACTOR;
use crate::confirm::Confirm;
use crate::confirm::standings::EarlyEnd;
use crate::methods::joint::settings::JointSearch;
use crate::plan::draft::Draft;
use crate::plan::pending::Pending;
use crate::search::History;
use chain::Chain;
use entrant::{Entrant, Training};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{TaskId, Teaching};
use imgcalc_shared::training::Augment;
use purse::Purse;
use rounds::{Halt, RoundState};
use settings::Tournament;
use sizing::Timings;
use teacher::Teacher;
use test::Test;

struct TournamentPlanner<'d, 'a> {
    draft: &'d mut Draft<'a>,
    tournament: &'a Tournament,
    joint: JointSearch,
    request: &'a Confirm,
    purse: Purse,
    round: RoundState,
    timings: Timings,
    /// The number of validation images that compare the entrants.
    validation_images: u32,
    entrants: Vec<Entrant>,
    /// The trainings that have succeeded, in the order in which they were planned.
    trainings: Vec<Training>,
    /// The flips and turns that have proved harmless, once the winner has been tested for them.
    mirroring: Option<Augment>,
    /// The names of those that have proved harmful.
    harmful: Vec<String>,
    teacher: Option<Teacher>,
    /// What the winner learns beside the labels.
    teaching: Option<Teaching>,
    /// Whether the labels for the unlabelled images were clearly worse than the winner's own answers.
    are_labels_rejected: bool,
    /// The hyper-parameters that branches have tried.
    trials: History,
    /// The images that the winner's trainings in all generations have had.
    generation_images: f64,
    /// Why more training is pointless, if it is.
    early_end: Option<EarlyEnd>,
    /// `None` until the reference has been timed.
    test: Option<Test>,
    /// What the latest timing of a winner beside the reference has taken.
    check_seconds: f64,
    /// The number of validation images that the winner is not trained on, once its training has begun.
    choosing_images: Option<u32>,
    /// The latest one.
    chain: Option<Chain>,
    /// The trainings for ordinary files that have been tested.
    tested_rivals: Vec<TaskId>,
    /// The formats whose columns all workers have made together, each with its dataset and its number of training images.
    shared_columns: Vec<(Digest, Format, u32)>,
    /// What it expects to spend from the start of the present round.
    seconds_ahead: f64,
}

/// Plans as far as the results allow. The profile must have ended.
fn plan<'a>(draft: &mut Draft<'a>, tournament: &'a Tournament, joint: JointSearch) -> Result<(), Pending> {
    let build = draft.build;
    let (purse, request) = Purse::of(build).zip(build.confirmation()).ok_or(Pending::Waits)?;
    let mut planner = TournamentPlanner {
        timings: Timings::new(build, draft.feasible),
        draft,
        tournament,
        joint,
        request,
        seconds_ahead: purse.left(),
        purse,
        round: RoundState::default(),
        validation_images: build.images.validation,
        entrants: Vec::new(),
        trainings: Vec::new(),
        mirroring: None,
        harmful: Vec::new(),
        teacher: None,
        teaching: None,
        are_labels_rejected: false,
        trials: History::default(),
        generation_images: 0.0,
        early_end: None,
        test: None,
        check_seconds: 0.0,
        choosing_images: None,
        chain: None,
        tested_rivals: Vec::new(),
        shared_columns: Vec::new(),
    };
    let halt = planner.run().err();
    planner.report(halt == Some(Halt::Waits));
    match halt {
        None | Some(Halt::Cut) if planner.best().is_some() => Ok(()),
        _ => Err(Pending::Waits),
    }
}

impl TournamentPlanner<'_, '_> {
    /// A raise that leaves at least twice as much as any grant before it starts a new tournament, in which the entrants go on from their
    /// weights. A smaller one trains the winner further.
    fn run(&mut self) -> Result<(), Halt> {
        self.time_reference()?;
        loop {
            let granted = self.purse.granted();
            let winner = self.choose_winner()?;
            while self.purse.granted() < NEW_DIVISION_FACTOR * granted || self.purse.granted() == granted {
                self.train_winner(winner)?;
                self.run_chain()?;
                self.test_rivals()?;
                if !self.purse.take_raise() {
                    return Ok(());
                }
            }
        }
    }

    /// Returns the place of the entrant that gets the rest of the budget.
    fn choose_winner(&mut self) -> Result<usize, Halt> {
        self.size_tests();
        self.first_answer()?;
        let ranked = match self.unrivalled_previous() {
            Some(at) => self.measure_paces(&[at]).map(|()| vec![at])?,
            None if let Some(at) = self.best_guess()? => self.run_styles(at)?,
            None => self.enter_field().and_then(|field| self.run_rungs(field))?,
        };
        let winner = self.check_winner(ranked)?;
        self.teach(winner)?;
        self.run_generations(winner)
    }
}
