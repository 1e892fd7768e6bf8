//! The design as a method.

use super::{Design, Estimate, scoring, with_table};
use crate::build::{Amendment, Build};
use crate::confirm::field::Candidate;
use crate::confirm::{Confirm, Reference};
use crate::methods::formats;
use crate::plan::Stage;
use crate::plan::confirm::Confirming;
use crate::plan::draft::Draft;
use crate::plan::forecast::unplanned::{SecondsAhead, Unplanned};
use crate::plan::method::{Candidates, Costs, Estimated, Method, MethodFacts, Purpose, Requests};
use crate::plan::pending::Pending;
use crate::plan::rehearsal::guess;
use imgcalc_shared::field::{FieldError, ensure};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Input, Outcome, ScoreTask, Scores, Storage, Task, TaskId};

pub(crate) fn of(build: &Build) -> Option<&dyn Method> {
    Some(build.design()?)
}

impl Method for Design {
    fn plan(&self, draft: &mut Draft) -> Result<(), Pending> {
        formats::plan(draft, 0, |rounds| {
            let scored = scoring::plan(rounds.draft, self);
            rounds.wait_for(scored);
        })
    }

    fn seconds_ahead(&self, rest: &Unplanned) -> SecondsAhead {
        formats::forecast::with_followers(rest, seconds_of_scores(rest))
    }

    fn facts(&self, _build: &Build) -> MethodFacts {
        MethodFacts {
            // With strong rivals, it trains on few of its formats.
            shares_columns: !self.has_strong_rivals,
            fine_tunes: true,
            tuning_images: self.tuning_images,
            ..MethodFacts::USUAL
        }
    }

    fn candidates(&self) -> &dyn Candidates {
        self
    }

    fn costs(&self) -> &dyn Costs {
        self
    }

    fn requests(&self) -> &dyn Requests {
        self
    }
}

/// The scores of the tables that are not learned yet.
fn seconds_of_scores(rest: &Unplanned) -> f64 {
    let mut seconds = 0.0;
    for planned in rest.tasks(Stage::Design).filter(|planned| !planned.has_ended()) {
        if let Task::Table(task) = &planned.task
            && let Outcome::Table { table } = guess(rest.build, &planned.task)
        {
            let variants = table.variants().into_iter();
            let formats = variants.flat_map(|table| with_table(task.format, table, task.steps));
            let score = Task::Score(ScoreTask {
                shared: task.shared.clone(),
                input: Input::Format(task.format),
                counts_scored_images: true,
                has_margins: false,
            });
            seconds += formats.count() as f64 * rest.prices.seconds(rest.build, &score);
        }
    }
    seconds
}

impl Candidates for Design {
    fn formats(&self, confirming: &Confirming) -> Result<Vec<Estimated>, Pending> {
        scored(confirming, |name| name.format().is_some())
    }

    fn files(&self, draft: &mut Draft, terms: Reference) -> Result<Option<Vec<(Storage, Scores)>>, Pending> {
        draft.findings.chain().confirmed_before.ok_or(Pending::Waits)?;
        let wanted = Design {
            has_strong_rivals: true,
            has_avif: terms.has_avif,
            ..self.clone()
        };
        let scored = match draft.findings.design() {
            Some(facts) if wanted == *self => facts.scored.clone(),
            _ => scoring::scores_of_files(draft, &wanted)?,
        };
        Ok(Some(scored.iter().map(|one| (one.name, one.scores)).collect()))
    }

    fn parent(&self, draft: &mut Draft, input: Input, purpose: Purpose) -> Result<Option<TaskId>, Pending> {
        let reads_pictures = !matches!(input, Input::Encoded(encoding) if encoding.coefficients().is_some());
        let (has_net_on_pixels, suits_input) = match purpose {
            Purpose::Baseline => (self.has_net_on_pixels(), reads_pictures && self.rivals),
            Purpose::Confirmation { has_strong_rivals } => (has_strong_rivals, true),
            Purpose::Deployment => (self.has_net_on_pixels(), true),
        };
        let parent = scoring::parent(draft, input, has_net_on_pixels);
        let parent = parent.ok_or_else(|| Pending::Missing("the shared net".into()))?;
        Ok(suits_input.then_some(parent))
    }

    fn further_formats(&self) -> Vec<Format> {
        self.starts()
    }

    /// A format with a table must otherwise be like those of the design.
    fn can_have(&self, _build: &Build, format: Format) -> Option<bool> {
        format
            .has_table()
            .then(|| self.family() == format.family() && self.keeps.contains(&format.keep()))
    }
}

/// What a design has scored: either formats or files.
pub(crate) fn scored(
    confirming: &Confirming,
    is_wanted: impl Fn(Storage) -> bool,
) -> Result<Vec<Estimated>, Pending> {
    confirming
        .draft
        .findings
        .chain()
        .confirmed_before
        .ok_or(Pending::Waits)?;
    let estimated = |one: &Estimate| {
        let (bytes, confidence) = (one.scores.bytes, Some(one.scores.confidence));
        match one.name.input() {
            Input::Format(format) => Some((
                Candidate {
                    bytes,
                    ..confirming.candidate(format)?
                },
                confidence,
            )),
            Input::Encoded(encoding) => Some((Candidate::of_files(encoding, bytes), confidence)),
            Input::Pixels => None,
        }
    };
    let all = confirming
        .draft
        .findings
        .design()
        .into_iter()
        .flat_map(|design| &design.scored);
    let wanted = all
        .filter(|one| is_wanted(one.name))
        .filter_map(estimated)
        .collect();
    Ok(wanted)
}

impl Costs for Design {
    /// All trainings start from its shared nets, and its formats need their profile.
    fn is_optional(&self, task: &Task, stage: Stage) -> Option<bool> {
        (stage == Stage::Design).then(|| !matches!(task, Task::Train(_)) && !task.is_profile())
    }
}

impl Requests for Design {
    fn unfit(&self, build: &Build, amendment: &Amendment) -> Option<String> {
        matches!(amendment, Amendment::Refine { .. }).then(|| {
            format!(
                "build {0} is a design, which scores all its formats; `imgcalc confirm {0} --formats …` trains some of them",
                build.id()
            )
        })
    }

    fn check_confirmation(&self, _build: &Build, _request: &Confirm) -> Result<(), FieldError> {
        let allowed = "a shared net that has not seen JPEG and WebP would favour the formats; build with design.rivals = true";
        ensure(self.rivals, "rivals", "false", allowed)
    }
}
