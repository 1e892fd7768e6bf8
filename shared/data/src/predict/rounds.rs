//! Plans and ends the rounds of a table.

use super::cells::Row;
use super::columns::{self, Group};
use super::corrections::{Correction, VERSION};
use super::files::Files;
use super::{Images, Nets, Table};
use crate::observer::{Observer, Progress, Step};
use crate::pass::listing::Item;
use crate::pass::{self, Pass, State};
use crate::sources::source::readers;
use anyhow::{Context, ensure};
use imgcalc_codec::sealed::checksum;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use imgcalc_shared::predict::{Findings, Round, Stage, draw};
use imgcalc_shared::task::{ConvertStep, Failure, FailureClass};
use rayon::prelude::*;
use serde::{Deserialize, Serialize};

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Plan {
    pub(super) round: Round,
    /// The key of the units' lists, which follow each other.
    pub(super) lists: String,
    /// For each unit, where its list ends, and the number of its files.
    pub(super) units: Vec<(u64, u32)>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct List<I> {
    pub(super) items: Vec<I>,
    pub(super) group: Option<Group>,
}

/// What a unit has given.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Note {
    /// See [`VERSION`]; `None` stands for 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) version: Option<u32>,
    pub(super) rows: Vec<Row>,
    pub(super) findings: Findings,
}

/// What a worker needs beside the plan.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Request {
    pub(super) round: u32,
    pub(super) nets: Nets,
    pub(super) root: String,
    pub(super) is_file: bool,
    pub(super) witnesses: Vec<Item>,
}

/// What the notes of a round hold beside their rows.
#[derive(Default)]
struct Gathered {
    findings: Findings,
    units: usize,
    /// Whether any row was of an earlier version, and lacked a correction.
    has_outdated_rows: bool,
}

impl Table {
    /// The step of the round that has not ended.
    pub fn step(&self) -> Option<ConvertStep> {
        self.plan.as_ref().map(|plan| plan.round.stage.step())
    }

    /// Plans a round for so many of the open files, which `seed` draws. Each takes about so many `seconds`, and is taken from columns in
    /// the format `values` if it can be. The command has `spent` so many seconds since its last round.
    pub fn begin(
        &mut self,
        stage: Stage,
        (count, seed): (u64, u64),
        seconds: f64,
        values: Option<Format>,
        spent: f64,
    ) -> anyhow::Result<()> {
        self.settings.save(self.base())?;
        self.has_begun = true;
        if self.own_white().is_some() && self.columns.take().is_some() {
            self.warnings.push("the files were read, and not the columns, because those lack the table's white for 16-bit images".into());
        }
        let mut open: Vec<&Item> = self
            .drawn(count as usize, seed)
            .into_iter()
            .map(|at| &self.images.items[at])
            .collect();
        let mut lists = Vec::new();
        if let Some((converted, wanted)) = self.columns.as_ref().zip(values) {
            let groups = columns::groups(converted, wanted, &mut open)?.into_iter();
            lists.extend(groups.map(|(items, group)| List {
                items,
                group: Some(group),
            }));
            if 2 * open.len() > self.images.items.len() {
                self.warnings.push(format!(
                    "{} images were read from their files, because the columns have none of that name, length and time; `imgcalc convert` brings them up to date",
                    open.len()
                ));
            }
        }
        let each = stage.unit_files(open.len(), seconds);
        lists.extend(open.chunks(each).map(|items| List {
            items: items.into(),
            group: None,
        }));
        let packed: Vec<Vec<u8>> = lists.par_iter().map(pass::pack).collect::<anyhow::Result<_>>()?;
        let mut end = 0;
        let mut units: Vec<(u64, u32)> = packed
            .iter()
            .zip(&lists)
            .map(|(bytes, list)| {
                end += bytes.len() as u64;
                (end, list.items.len() as u32)
            })
            .collect();
        if let Stage::Learn(courses) = &stage {
            units = vec![(0, 1); courses.len()];
        }
        let packed = packed.concat();
        let plan = Plan {
            lists: self.state.key(&format!(".lists-{}", Digest::of(&packed).short())),
            units,
            round: Round {
                stage,
                limits: self.limits,
                listing: self.images.digest,
                findings: Findings {
                    seconds: spent,
                    ..Findings::default()
                },
            },
        };
        self.state.out.put(&plan.lists, packed)?;
        let key = self.state.key(".plan");
        pass::store(&self.state.out, &key, &plan)?;
        self.plan = Some(pass::read(&self.state.out, &key)?);
        Ok(())
    }

    /// The places of a random sample of the open files, in order.
    fn drawn(&self, count: usize, seed: u64) -> Vec<usize> {
        let mut open: Vec<usize> = self.rows.open().collect();
        draw(&mut open, count, seed).sort_unstable();
        open.truncate(count);
        open
    }

    /// Ends the round, and takes its rows. Only trainings may be missing, because a sample with gaps would not be random.
    pub fn finish(&mut self, observer: &dyn Observer) -> anyhow::Result<()> {
        let mut plan = self.plan.take().context("no round has begun")?;
        let Gathered {
            findings,
            units,
            has_outdated_rows,
        } = self.gather(&plan.round, true, observer)?;
        let all = plan.units.len();
        ensure!(
            units == all || matches!(plan.round.stage, Stage::Learn(_)),
            "{} of {all} units are not done; the same command continues",
            all.saturating_sub(units)
        );
        plan.round.findings.add(findings);
        self.end(plan)?;
        // Otherwise, the same workers could get the same files for ever.
        ensure!(
            !(has_outdated_rows && self.has_begun),
            "some workers run an earlier version, whose answers to some of these images are wrong; upgrade them, and the same command continues"
        );
        Ok(())
    }

    /// The correction that has replaced the model since the current round began.
    fn replaced_by(&self) -> Option<Correction> {
        let replacement = self.settings.replacement?;
        (self.state.round < replacement.first_round).then_some(replacement.correction)
    }

    fn end(&mut self, plan: Plan) -> anyhow::Result<()> {
        let key = self.state.key(".done");
        pass::store_bytes(&self.state.out, &key, pass::pack(&plan.round)?)?;
        if self.replaced_by().is_none() {
            self.ended.push(pass::read(&self.state.out, &key)?);
        }
        self.state.out.delete(&plan.lists)?;
        self.state.round += 1;
        Ok(())
    }

    /// Takes the rows of all rounds that have ended. One that an earlier run has left goes on, unless it had other limits
    /// or another model.
    pub(super) fn catch_up(&mut self, observer: &dyn Observer) -> anyhow::Result<()> {
        while let Some(round) = pass::load::<Round>(&self.state.out, &self.state.key(".done"))? {
            self.gather(&round, false, observer)?;
            if self.replaced_by().is_none() {
                self.ended.push(round);
            }
            self.state.round += 1;
        }
        self.plan = pass::load(&self.state.out, &self.state.key(".plan"))?;
        let is_replaced = self.replaced_by().is_some();
        if let Some(mut plan) = self
            .plan
            .take_if(|plan| is_replaced || plan.round.limits != self.limits)
        {
            self.gather(&plan.round, false, observer)?;
            // It has gaps, so only the model's rows may count.
            plan.round.limits = Some(Digest::of(b""));
            plan.round.stage = Stage::Learn(Vec::new());
            self.end(plan)?;
        }
        Ok(())
    }

    /// Takes the rows of the current round's notes. Files that could not be read are tried again, unless the round `is_fresh`.
    fn gather(&mut self, round: &Round, is_fresh: bool, observer: &dyn Observer) -> anyhow::Result<Gathered> {
        let noted: Vec<usize> = self.state.noted(ConvertStep::Predict)?.into_iter().collect();
        let (step, noted) = if noted.is_empty() && is_fresh {
            (
                ConvertStep::Learn,
                self.state.noted(ConvertStep::Learn)?.into_iter().collect(),
            )
        } else {
            (ConvertStep::Predict, noted)
        };
        let images = &self.images;
        let threads = readers(self.state.out.folder().is_none() || images.root.store().is_some())?;
        let files = Files::new(images.root.clone(), images.is_file, Vec::new(), 1);
        let trusts_students = round.limits == self.limits;
        let place_of = |images: &Images, row: &Row| {
            let at = images.position(&row.name)?;
            let item = &images.items[at];
            // A copy has another time. Opening a container for that would take as long as answering again.
            let is_copy = || {
                item.origin.is_none()
                    && row.checksum.is_some()
                    && files
                        .read(item)
                        .ok()
                        .and_then(Result::ok)
                        .map(|file| checksum(&file))
                        == row.checksum
            };
            let counts = (is_fresh || !row.is_passing) && (trusts_students || !row.is_by_student);
            (counts && item.bytes == row.bytes && (item.changed == row.changed || is_copy())).then_some(at)
        };
        let mut gathered = Gathered::default();
        let mut progress = Step::start(observer, "collecting answers", noted.len() as u64, 0);
        for some in noted.chunks(4 * threads.current_num_threads().min(8)) {
            let read = |&nth: &usize| {
                let note = intact_note(&self.state, step, nth)?;
                Ok(note.map(|note| {
                    let places: Vec<_> = note
                        .rows
                        .par_iter()
                        .map(|row| place_of(&self.images, row))
                        .collect();
                    (nth, places, note)
                }))
            };
            let notes = threads.install(|| some.par_iter().map(read).collect::<anyhow::Result<Vec<_>>>())?;
            for note in notes {
                let Some((nth, places, mut note)) = note else {
                    self.warnings
                        .push("some stored answers were damaged; their images are answered again".into());
                    continue;
                };
                let version = note.version.unwrap_or(0);
                if version == 0 && self.replaced_by().is_none() {
                    threads.install(|| self.add_levels(&files, nth, &mut note.rows, &places))?;
                }
                for (at, row) in places.into_iter().zip(&note.rows) {
                    self.has_lost_rows |= at.is_none() && trusts_students && !row.is_passing;
                    let Some(at) = at else {
                        if !self.images.has_row(&row.name) {
                            self.gone.insert(row.name.clone());
                        }
                        continue;
                    };
                    match self.correction_for(row, version) {
                        None => self.rows.set(at, row, self.ended.len(), is_fresh)?,
                        // The white has risen within this run, so nobody has seen the row.
                        Some(_) if self.has_begun && version >= VERSION => {}
                        Some(correction) => {
                            gathered.has_outdated_rows |= version < VERSION;
                            self.rows.reject(at, correction);
                        }
                    }
                }
                gathered.findings.add(note.findings);
                gathered.units += 1;
            }
            progress.add(some.len() as u64);
        }
        self.warnings.dedup();
        Ok(gathered)
    }

    /// Why a row of the current round does not count. Its image may raise the table's white.
    fn correction_for(&mut self, row: &Row, version: u32) -> Option<Correction> {
        if let Some((brightest, white)) = row.levels {
            self.admit_level(brightest);
            if self.white().map(u16::from) != Some(white) {
                return Some(Correction::White);
            }
        }
        self.replaced_by()
            .or_else(|| Correction::of(row, version, &self.package, self.place.is_coco()))
    }
}

/// A damaged one is deleted.
fn intact_note(state: &State, step: ConvertStep, nth: usize) -> anyhow::Result<Option<Note>> {
    match state.note_of(step, nth) {
        Err(error)
            if error
                .downcast_ref::<Failure>()
                .is_some_and(|failure| failure.class == FailureClass::BadData) =>
        {
            state.out.delete(&state.note_key(step, nth))?;
            Ok(None)
        }
        note => note.map(Some),
    }
}

impl Pass for Table {
    fn left(&self, step: ConvertStep) -> anyhow::Result<[usize; 2]> {
        let all = self.plan.as_ref().map_or(0, |plan| plan.units.len());
        Ok([all, all.saturating_sub(self.state.noted(step)?.len())])
    }

    fn progress(&self, step: ConvertStep, _: usize) -> anyhow::Result<Progress> {
        let plan = self.plan.as_ref().context("no round has begun")?;
        let files = |(_, files): &(u64, u32)| u64::from(*files);
        let done = self
            .state
            .noted(step)?
            .into_iter()
            .filter_map(|nth| plan.units.get(nth))
            .map(files)
            .sum();
        Ok(Progress {
            step: match plan.round.stage {
                Stage::Package | Stage::Model { .. } | Stage::Cascade(_) => "answering images",
                Stage::Teach { .. } => "answering a random sample for students to learn from",
                Stage::TeachUnsure(..) => "looking for images that the student is unsure of",
                Stage::Learn(_) => "training students",
                Stage::Prove(_) => "answering a random sample for the proof",
            },
            done,
            all: plan.units.iter().map(files).sum(),
            resumed: done,
        })
    }

    fn hand_out(&self) -> anyhow::Result<String> {
        let request = Request {
            round: self.state.round,
            nets: self.nets.clone(),
            root: self.images.root.place(),
            is_file: self.images.is_file,
            witnesses: self.images.witnesses(),
        };
        let step = self.step().context("no round has begun")?;
        self.state.hand_out(&request, &[&step.to_string()])
    }
}
