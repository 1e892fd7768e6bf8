//! The tasks of a design. All of them wait only for the shared net, except that a table is scored after it is learned.

use super::draft::Draft;
use super::{Stage, training};
use crate::confirm::field::ordinary_files;
use crate::design::{Design, DesignFacts, Estimate, with_table};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{
    AccessTask, Encoding, Files, Input, Outcome, ScoreTask, SharedNet, Storage, TableTask, Task,
};

/// Maximum number of validation images for the shared net's curve. It only shows progress, and the scores use them all.
const CURVE_IMAGES: u32 = 256;

struct Designing<'d, 'a> {
    draft: &'d mut Draft<'a>,
    facts: DesignFacts,
}

/// Plans as much as the results allow, and returns whether the design has ended. Every profile must have ended.
pub(super) fn plan(draft: &mut Draft, design: &Design) -> bool {
    let build = draft.build;
    let sizes = Vec::from_iter(ordinary_files().filter(|encodings| draft.takes(encodings[0])));
    let mut task = training(build, Input::Pixels, None, draft.findings.batch);
    if let Task::Train(task) = &mut task {
        let one_of_each = Vec::from_iter(sizes.iter().map(|encodings| encodings[0]));
        task.mix = design.mix(draft.feasible, &one_of_each, build.size);
        (task.images.validation, task.images.test) = (task.images.validation.min(CURVE_IMAGES), 0);
    }
    let trained = draft.want(task, Stage::Design);
    if trained.is_abandoned() {
        draft.findings.missing.push("the shared net of the design".into());
        return true;
    }
    let shared = SharedNet {
        dataset: build.dataset,
        images: build.images,
        net: build.net.clone(),
        weights: trained.id,
        calibration: design.calibration,
        measure: build.scratch.measure,
        threads: build.threads,
    };
    let facts = DesignFacts {
        shared_net: trained.id,
        tables: Vec::new(),
        scored: Vec::new(),
        complete: true,
    };
    let mut designing = Designing { draft, facts };
    designing.learn(design, &shared);
    let formats = [&designing.facts.tables, designing.draft.feasible].concat();
    let is_rival = |encoding: &Encoding| design.rivals && encoding.area_share() >= design.least_area() - 1e-9;
    let files = sizes
        .concat()
        .into_iter()
        .filter(is_rival)
        .map(|encoding| Storage::Files(Files::Encoded(encoding)));
    for name in formats.into_iter().map(Storage::Format).chain(files) {
        let (shared, input) = (shared.clone(), name.input());
        if let Some(&Outcome::Score(scores)) = designing.outcome(Task::Score(ScoreTask { shared, input })) {
            designing.facts.scored.push(Estimate { name, scores });
        }
    }
    let Designing { draft, facts } = designing;
    draft.findings.design.insert(facts).complete
}

impl<'a> Designing<'_, 'a> {
    /// Learns the tables and, once all are known, profiles their formats. One profile needs a machine to itself only once.
    fn learn(&mut self, design: &Design, shared: &SharedNet) {
        for format in design.starts() {
            let (shared, steps) = (shared.clone(), design.steps);
            if let Some(&Outcome::Table { table }) = self.outcome(Task::Table(TableTask {
                shared,
                format,
                steps,
            })) {
                // A table may turn out flat, and two may be equal.
                let is_new = |format: &Format| format.has_table() && !self.facts.tables.contains(format);
                let new = Vec::from_iter(with_table(format, table).into_iter().filter(is_new));
                self.facts.tables.extend(new);
            }
        }
        if !self.facts.complete || self.facts.tables.is_empty() {
            return;
        }
        let build = self.draft.build;
        let task = Task::ProfileAccess(AccessTask {
            dataset: build.dataset,
            formats: self.facts.tables.clone(),
            representation: build.scratch.representation,
            batch: build.batch,
            hardware: build.hardware.clone(),
        });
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
