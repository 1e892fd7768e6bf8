//! Plans and ends the rounds of a table.

use super::cells::Row;
use super::columns::{self, Group};
use super::files::Files;
use super::{Nets, Table};
use crate::observer::{Observer, Progress, Step};
use crate::pass::listing::Item;
use crate::pass::{self, Pass, State};
use crate::sources::source::readers;
use anyhow::{Context, ensure};
use imgcalc_codec::sealed::checksum;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use imgcalc_shared::predict::{Findings, Round, Stage};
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

    /// The places of the open files with the lowest hashes, in order.
    fn drawn(&self, count: usize, seed: u64) -> Vec<usize> {
        let mut open: Vec<usize> = self.rows.open().collect();
        if count < open.len() {
            let hash = |at: usize| {
                checksum(
                    [checksum(self.images.items[at].name.as_bytes()), seed]
                        .map(u64::to_le_bytes)
                        .as_flattened(),
                )
            };
            let mut ranked: Vec<(u64, usize)> = open.par_iter().map(|&at| (hash(at), at)).collect();
            ranked.select_nth_unstable(count);
            open = ranked[..count].iter().map(|&(_, at)| at).collect();
            open.sort_unstable();
        }
        open
    }

    /// Ends the round, and takes its rows. Only trainings may be missing, because a sample with gaps would not be random.
    pub fn finish(&mut self, observer: &dyn Observer) -> anyhow::Result<()> {
        let mut plan = self.plan.take().context("no round has begun")?;
        let (findings, units) = self.gather(&plan.round, true, observer)?;
        let all = plan.units.len();
        ensure!(
            units == all || matches!(plan.round.stage, Stage::Learn(_)),
            "{} of {all} units are not done; the same command continues",
            all.saturating_sub(units)
        );
        plan.round.findings.add(findings);
        self.end(plan)
    }

    fn end(&mut self, plan: Plan) -> anyhow::Result<()> {
        let key = self.state.key(".done");
        pass::store_bytes(&self.state.out, &key, pass::pack(&plan.round)?)?;
        self.ended.push(pass::read(&self.state.out, &key)?);
        self.state.out.delete(&plan.lists)?;
        self.state.round += 1;
        Ok(())
    }

    /// Takes the rows of all rounds that have ended. One that an earlier run has left goes on, unless it had other limits.
    pub(super) fn catch_up(&mut self, observer: &dyn Observer) -> anyhow::Result<()> {
        while let Some(round) = pass::load::<Round>(&self.state.out, &self.state.key(".done"))? {
            self.gather(&round, false, observer)?;
            self.ended.push(round);
            self.state.round += 1;
        }
        self.plan = pass::load(&self.state.out, &self.state.key(".plan"))?;
        if let Some(mut plan) = self.plan.take_if(|plan| plan.round.limits != self.limits) {
            self.gather(&plan.round, false, observer)?;
            // It has gaps, so only the model's rows may count.
            plan.round.limits = Some(Digest::of(b""));
            plan.round.stage = Stage::Learn(Vec::new());
            self.end(plan)?;
        }
        Ok(())
    }

    /// Takes the rows of the current round's notes. Returns their findings and their number. Files that could not be read are tried
    /// again, unless the round `is_fresh`.
    fn gather(
        &mut self,
        round: &Round,
        is_fresh: bool,
        observer: &dyn Observer,
    ) -> anyhow::Result<(Findings, usize)> {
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
        let files = Files::new(images.root.clone(), images.is_file, Vec::new(), 0);
        let trusts_students = round.limits == self.limits;
        let place_of = |row: &Row| {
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
        let mut findings = Findings::default();
        let mut units = 0;
        let mut progress = Step::start(observer, "collecting answers", noted.len() as u64, 0);
        for some in noted.chunks(4 * threads.current_num_threads().min(8)) {
            let read = |&nth: &usize| {
                let note = intact_note(&self.state, step, nth)?;
                Ok(note.map(|note| (note.rows.par_iter().map(place_of).collect::<Vec<_>>(), note)))
            };
            for note in threads.install(|| some.par_iter().map(read).collect::<anyhow::Result<Vec<_>>>())? {
                let Some((places, note)) = note else {
                    self.warnings
                        .push("some stored answers were damaged; their images are answered again".into());
                    continue;
                };
                for (at, row) in places.into_iter().zip(&note.rows) {
                    self.has_lost_rows |= at.is_none() && trusts_students && !row.is_passing;
                    at.map_or(Ok(()), |at| self.rows.set(at, row))?;
                }
                findings.add(note.findings);
                units += 1;
            }
            progress.add(some.len() as u64);
        }
        self.warnings.dedup();
        Ok((findings, units))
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
