//! The steps in which a source becomes a table, and their outcomes. Those marked with * are shared among workers.
//!
//! ```text
//! open ─▶ list* ─▶ collect ─▶ check* ─▶ count ─┬▶ write* ─▶ publish
//!                     ▲                        │
//!                     └─ answer* ◀─── draw ◀───┘ while images lack an answer
//! ```
//!
//! A turn is one pass through this loop. The first has the number 0. With `--faster`, students may be trained beside the answering, or a
//! head fitted after it.

use super::kind::{Facts, Kind};
use super::{Guess, Outcome, Portion, PredictionTask};
use crate::dataset::ObjectRef;
use crate::digest::Digest;
use crate::format::{Format, Size};
use crate::task::round::{Round, Stage};
use serde::{Deserialize, Serialize};
use std::fmt;

/// See the module documentation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[expect(missing_docs, reason = "the module documentation explains turns and portions")]
pub enum PredictionStep {
    /// Takes the table over, and lists the start of the source. Gives `Divided`, with the ranges of names that are left.
    Open,
    /// Lists a share of those ranges. Gives `Done`.
    List { portion: Portion },
    /// Finds the stored answers, and ends the round of the turn before. Gives `Collected`.
    Collect { turn: u32 },
    /// Finds the images without an answer in a share of the sections, and compacts complete sections. Gives `Done`.
    Check {
        turn: u32,
        trust: Trust,
        portion: Portion,
    },
    /// Adds up what the checks have found. `trust` is theirs. Gives `Counted`.
    Count { turn: u32, trust: Trust },
    /// Chooses the images of a round, and cuts them into units. Gives `Drawn`.
    Draw { turn: u32, round: Box<RoundChoice> },
    /// Answers a share of those units. Gives `Answered`.
    Answer { turn: u32, portion: Portion },
    /// Trains one student, beside `Answer`. Gives `Done`. The round may end without it.
    Learn { turn: u32, course: u32 },
    /// Fits a head to the model's answers so far, after `Answer`. Gives `Done`. The round may end without it.
    Fit { turn: u32 },
    /// Writes a share of the table's files. Gives `Done` or `Damaged`.
    Write { turn: u32, portion: Portion },
    /// Records the table as finished, and deletes what is no longer needed. Gives `Published`.
    Publish { turn: u32 },
}

/// Which answers of students no longer count.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Trust {
    /// Whether the audit of a package has found too many changed answers.
    pub is_alarmed: bool,
    /// The positions of the rounds whose proof was wrong, among all that the run has collected.
    pub refuted_rounds: Vec<usize>,
}

/// What a round does.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[expect(clippy::large_enum_variant, reason = "a step holds it in a box")]
pub enum RoundChoice {
    /// The round that [`TableCount::has_required_round`] stands for.
    Required,
    /// A round that the planner has chosen.
    Planned {
        /// What happens to its images.
        stage: Stage,
        /// The size of the random sample; `u64::MAX` for all images without an answer.
        images: u64,
        /// Decides which images are drawn.
        seed: u64,
        /// The time that one worker is expected to take for an image.
        image_seconds: f64,
        /// The format in which images are taken from columns, if the request names any.
        values: Option<Format>,
        /// The CPU time of the run that no round has counted yet.
        setup_seconds: f64,
    },
}

/// What a step has found.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum PredictionOutcome {
    /// The planner needs to know nothing more.
    Done,
    /// The rest of the source is to be listed.
    Divided {
        /// The number of ranges of names; 0 if all is listed.
        ranges: u32,
    },
    /// The stored answers are known.
    Collected {
        /// The number of sections that need a check, at least 1.
        sections: u32,
        /// In turn 0, the rounds of earlier runs. Later, the round that has just ended, unless it was a census.
        rounds: Vec<Round>,
        /// See [`Round::listing`].
        listing: Digest,
    },
    /// The state of the table between two rounds.
    Counted(TableCount),
    /// A round has begun.
    Drawn {
        /// The number of its units, which take about the same time.
        units: u32,
        /// The number of students that are trained beside them.
        courses: u32,
        /// The number of its images, without those in `shards`.
        images: u64,
        /// The number of archives and Parquet files in it whose images have not been counted.
        shards: u64,
        /// What its units do.
        activity: Activity,
    },
    /// The units of a task are done.
    Answered {
        /// The rows that they have given, also in earlier attempts.
        rows: u64,
        /// The rows among those that have an error.
        errors: u64,
    },
    /// Some stored answers were damaged and have been deleted, so another turn is needed.
    Damaged,
    /// The table exists.
    Published {
        /// The number of its rows.
        rows: u64,
        /// The rows among those that have an error.
        errors: u64,
        /// The summary, which holds names, in the table's base.
        summary: ObjectRef,
    },
}

/// What the units of a round do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Activity {
    /// They list the images in shards and recognise moved images, so that samples can be drawn. No net runs.
    Census,
    /// They answer all images that are left.
    Answer,
    /// They answer a random sample for students to learn from.
    Teach,
    /// They look for images that the student is unsure of.
    FindUnsure,
    /// They answer a random sample while students are trained.
    Learn,
    /// They compute features, and a head is then fitted.
    See,
    /// They answer the images that the head is least sure of, and the next is then fitted.
    Ask,
    /// They answer a random sample, which is timed.
    Time,
    /// They answer a random sample for the proof.
    Prove,
}

/// See [`PredictionOutcome::Counted`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TableCount {
    /// The rows that the table has so far.
    pub rows: u64,
    /// The rows among those that have an error.
    pub errors: u64,
    /// The images without an answer, apart from those in `open_shards`.
    pub open_images: u64,
    /// The archives and Parquet files that have not been read to their end.
    pub open_shards: u64,
    /// Whether a round must come before any that the planner chooses: a census, or one that an earlier run has left.
    pub has_required_round: bool,
    /// The number of files that the table has once it is complete, at least 1.
    pub parts: u32,
}

impl TableCount {
    /// Whether the table can be written.
    pub fn is_complete(&self) -> bool {
        self.open_images == 0 && self.open_shards == 0 && !self.has_required_round
    }
}

impl Activity {
    /// Describes it in a progress display.
    pub fn in_words(self) -> &'static str {
        match self {
            Activity::Census => "counting images",
            Activity::Answer => "answering images",
            Activity::Teach => "answering a random sample for students to learn from",
            Activity::FindUnsure => "looking for images that the student is unsure of",
            Activity::Learn => "training students",
            Activity::See => "computing features",
            Activity::Ask => "answering the images that the student is least sure of",
            Activity::Time => "timing a random sample",
            Activity::Prove => "answering a random sample for the proof",
        }
    }

    /// The activity of a round that is no census.
    pub fn of(stage: &Stage) -> Activity {
        match stage {
            Stage::Package | Stage::Model { .. } | Stage::Cascade(_) => Activity::Answer,
            Stage::Teach { .. } | Stage::Ask { head: None, .. } => Activity::Teach,
            Stage::See(_) => Activity::See,
            Stage::Ask { head: Some(_), .. } => Activity::Ask,
            Stage::Compare(_) => Activity::Time,
            Stage::TeachUnsure(..) => Activity::FindUnsure,
            Stage::Learn(_) => Activity::Learn,
            Stage::Prove(_) => Activity::Prove,
        }
    }
}

impl PredictionStep {
    fn accepts(&self, found: &PredictionOutcome) -> bool {
        match found {
            PredictionOutcome::Done => matches!(
                self,
                Self::List { .. }
                    | Self::Check { .. }
                    | Self::Learn { .. }
                    | Self::Fit { .. }
                    | Self::Write { .. }
            ),
            PredictionOutcome::Divided { .. } => matches!(self, Self::Open),
            PredictionOutcome::Collected { sections, rounds, .. } => {
                matches!(self, Self::Collect { .. })
                    && *sections > 0
                    && rounds.iter().all(|round| round.findings.is_plausible())
            }
            PredictionOutcome::Counted(count) => {
                matches!(self, Self::Count { .. }) && count.errors <= count.rows && count.parts > 0
            }
            PredictionOutcome::Drawn { .. } => matches!(self, Self::Draw { .. }),
            PredictionOutcome::Answered { rows, errors } => {
                matches!(self, Self::Answer { .. }) && errors <= rows
            }
            PredictionOutcome::Damaged => matches!(self, Self::Write { .. }),
            PredictionOutcome::Published { rows, errors, .. } => {
                matches!(self, Self::Publish { .. }) && errors <= rows
            }
        }
    }
}

impl Kind for PredictionTask {
    fn facts(&self) -> Facts<'_> {
        Facts::default()
    }

    fn cost(&self, _: Size) -> f64 {
        1.0
    }

    fn accepts(&self, outcome: &Outcome) -> bool {
        matches!(outcome, Outcome::Prediction { found, seconds } if seconds.is_finite() && *seconds >= 0.0 && self.step.accepts(found))
    }

    /// Describes a source with one image, which the first round answers.
    fn guess(&self, guess: &Guess) -> Outcome {
        let found = match self.step {
            PredictionStep::Open => PredictionOutcome::Divided { ranges: 0 },
            PredictionStep::List { .. }
            | PredictionStep::Check { .. }
            | PredictionStep::Learn { .. }
            | PredictionStep::Fit { .. }
            | PredictionStep::Write { .. } => PredictionOutcome::Done,
            PredictionStep::Collect { .. } => PredictionOutcome::Collected {
                sections: 1,
                rounds: Vec::new(),
                listing: guess.object.digest,
            },
            PredictionStep::Count { turn, .. } => PredictionOutcome::Counted(TableCount {
                rows: u64::from(turn > 0),
                open_images: u64::from(turn == 0),
                parts: 1,
                ..TableCount::default()
            }),
            PredictionStep::Draw { .. } => PredictionOutcome::Drawn {
                units: 1,
                courses: 0,
                images: 1,
                shards: 0,
                activity: Activity::Answer,
            },
            PredictionStep::Answer { .. } => PredictionOutcome::Answered { rows: 1, errors: 0 },
            PredictionStep::Publish { .. } => PredictionOutcome::Published {
                rows: 1,
                errors: 0,
                summary: guess.object.clone(),
            },
        };
        Outcome::Prediction { found, seconds: 0.0 }
    }
}

impl fmt::Display for PredictionTask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let part = |portion: Portion| format!("part {}/{}", portion.index, portion.count);
        match self.step {
            PredictionStep::Open => f.write_str("open the table"),
            PredictionStep::List { portion } => write!(f, "list {} of the source", part(portion)),
            PredictionStep::Collect { turn } => write!(f, "collect answers, turn {turn}"),
            PredictionStep::Check { turn, portion, .. } => write!(f, "check {}, turn {turn}", part(portion)),
            PredictionStep::Count { turn, .. } => write!(f, "count answers, turn {turn}"),
            PredictionStep::Draw { turn, .. } => write!(f, "draw images, turn {turn}"),
            PredictionStep::Answer { turn, portion } => write!(f, "answer {}, turn {turn}", part(portion)),
            PredictionStep::Learn { turn, course } => write!(f, "train student {course}, turn {turn}"),
            PredictionStep::Fit { turn } => write!(f, "fit the head, turn {turn}"),
            PredictionStep::Write { portion, .. } => write!(f, "write {} of the table", part(portion)),
            PredictionStep::Publish { .. } => f.write_str("publish the table"),
        }
    }
}
