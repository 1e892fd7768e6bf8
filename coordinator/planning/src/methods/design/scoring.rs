//! The tasks of a design. All of them wait only for one of its two nets, except that a table is scored after it is learned.

use crate::confirm::field::{ordinary_files, rival_files};
use crate::methods::design::{Design, DesignFacts, Estimate, with_table};
use crate::plan::draft::Draft;
use crate::plan::pending::{Pending, wait_until};
use crate::plan::{Stage, profile, training};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{
    Encoding, Files, Input, Outcome, ScoreTask, SharedNet, Storage, TableTask, Task, TaskId,
};

/// Maximum number of validation images for the shared net's curve. It only shows progress, and the scores use them all.
const CURVE_IMAGES: u32 = 256;

struct Designing<'d, 'a> {
    draft: &'d mut Draft<'a>,
    design: &'d Design,
    facts: DesignFacts,
    /// The net for candidates of full size.
    whole: TaskId,
}

/// Plans as much as the results allow. Every profile must have ended.
pub(crate) fn plan(draft: &mut Draft, design: &Design) -> Result<(), Pending> {
    let firsts = ordinary_files().into_iter().map(|encodings| encodings[0]);
    let sizes = Vec::from_iter(firsts.filter(|&encoding| draft.takes(encoding)));
    let shared = train(draft, design.mix(draft.feasible, &sizes, draft.build.size));
    let whole = if design.has_net_on_pixels() {
        train(draft, Vec::new())
    } else {
        shared
    };
    let Some((shared, whole)) = shared.zip(whole) else {
        draft.findings.missing.push("the shared net of the design".into());
        return Ok(());
    };
    let mut designing = Designing::new(draft, design, shared, whole);
    designing.learn();
    for format in [&designing.facts.tables, designing.draft.feasible].concat() {
        designing.score(Storage::Format(format));
    }
    designing.score_files();
    let Designing { draft, facts, .. } = designing;
    let ended = wait_until(facts.complete);
    draft.is_learning_formats = !facts.complete;
    draft.findings.learned_formats = facts.tables.clone();
    draft.findings.own.set(facts);
    ended
}

/// The scores of ordinary files for a confirmation that has other rivals than its design.
pub(super) fn scores_of_files(draft: &mut Draft, design: &Design) -> Result<Vec<Estimate>, Pending> {
    let shared = draft.findings.design().ok_or(Pending::Waits)?.shared_net;
    let whole = train(draft, Vec::new()).ok_or(Pending::Waits)?;
    let mut designing = Designing::new(draft, design, shared, whole);
    designing.score_files();
    wait_until(designing.facts.complete)?;
    Ok(designing.facts.scored)
}

/// The net of a design from which a training on this input starts; `None` if there is none.
pub(crate) fn parent(draft: &mut Draft, input: Input, has_net_on_pixels: bool) -> Option<TaskId> {
    let shared = draft.findings.design()?.shared_net;
    if has_net_on_pixels && input.area_share(draft.build.size) >= 1.0 {
        return train(draft, Vec::new());
    }
    Some(shared)
}

/// Trains on a mix, or on the pixels if that is empty. `None` if the training was abandoned.
fn train(draft: &mut Draft, mix: Vec<Input>) -> Option<TaskId> {
    let mut task = training(draft.build, Input::Pixels, None, draft.findings.batch);
    if let Task::Train(task) = &mut task {
        task.mix = mix;
        task.images.validation = task.images.validation.min(CURVE_IMAGES);
        task.images.test = 0;
    }
    let trained = draft.want(task, Stage::Design);
    (!trained.is_abandoned()).then_some(trained.id)
}

impl<'d, 'a> Designing<'d, 'a> {
    fn new(draft: &'d mut Draft<'a>, design: &'d Design, shared_net: TaskId, whole: TaskId) -> Self {
        let facts = DesignFacts {
            shared_net,
            tables: Vec::new(),
            scored: Vec::new(),
            complete: true,
        };
        Designing {
            draft,
            design,
            facts,
            whole,
        }
    }

    fn net_for(&self, input: Input) -> SharedNet {
        let build = self.draft.build;
        SharedNet {
            dataset: build.dataset,
            images: build.images,
            net: build.net.clone(),
            weights: if input.area_share(build.size) >= 1.0 {
                self.whole
            } else {
                self.facts.shared_net
            },
            calibration: self.design.calibration,
            measure: build.scratch.measure,
            threads: build.threads,
        }
    }

    fn score(&mut self, name: Storage) {
        let task = ScoreTask {
            shared: self.net_for(name.input()),
            input: name.input(),
            counts_scored_images: self.design.has_strong_rivals,
            has_margins: false,
        };
        if let Some(&Outcome::Score(scores)) = self.outcome(Task::Score(task)) {
            self.facts.scored.push(Estimate { name, scores });
        }
    }

    fn score_files(&mut self) {
        let design = self.design;
        let mut sizes = if design.has_strong_rivals {
            rival_files(self.draft.build.channels, design.has_avif)
        } else {
            ordinary_files()
        };
        let is_rival =
            |encoding: Encoding| design.rivals && encoding.area_share() >= design.least_area() - 1e-9;
        sizes.retain(|encodings| is_rival(encodings[0]) && self.draft.takes(encodings[0]));
        for encoding in sizes.concat() {
            self.score(Storage::Files(Files::Encoded(encoding)));
        }
    }

    /// Learns the tables and, once all are known, profiles their formats. One profile needs a machine to itself only once.
    fn learn(&mut self) {
        let steps = self.design.steps;
        for format in self.design.starts() {
            let shared = self.net_for(Input::Format(format));
            if let Some(&Outcome::Table { table }) = self.outcome(Task::Table(TableTask {
                shared,
                format,
                steps,
            })) {
                // A table may turn out flat, and two may be equal.
                let is_new = |format: &Format| format.has_table() && !self.facts.tables.contains(format);
                let new = Vec::from_iter(
                    table
                        .variants()
                        .into_iter()
                        .flat_map(|table| with_table(format, table, steps))
                        .filter(is_new),
                );
                self.facts.tables.extend(new);
            }
        }
        if !self.facts.complete || self.facts.tables.is_empty() {
            return;
        }
        let build = self.draft.build;
        let task = |class: &str| profile::access(build, self.facts.tables.clone(), class);
        let Ok(class) = profile::class_with(self.draft, |class| vec![task(class)]) else {
            self.facts.complete = false;
            return;
        };
        let task = task(class);
        if let Some(Outcome::ProfileAccess { rows }) = self.outcome(task) {
            self.draft
                .findings
                .access
                .extend(rows.iter().map(|row| (row.format, row.access)));
        }
    }

    fn outcome(&mut self, task: Task) -> Option<&'a Outcome> {
        let what = task.to_string();
        let wanted = self.draft.want_after(None, task, Stage::Design);
        self.facts.complete &= wanted.has_ended();
        if wanted.is_abandoned() {
            self.draft.findings.missing.push(format!("the task “{what}”"));
        }
        wanted.outcome
    }
}
