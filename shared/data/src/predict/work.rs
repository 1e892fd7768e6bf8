//! A round as a worker sees it: the units that are not done, their files, and their notes.

use super::Nets;
use super::cells::Row;
use super::columns::Reader;
use super::corrections::VERSION;
use super::files::Files;
use super::rounds::{List, Note, Plan, Request};
use super::settings::Settings;
use crate::Base;
use crate::pass::listing::{Item, Root};
use crate::pass::{self, State};
use crate::sources::source::readers;
use anyhow::Context;
use bytes::Bytes;
use imgcalc_codec::sealed::checksum;
use imgcalc_shared::predict::{Findings, Stage};
use imgcalc_shared::task::Portion;
use rayon::prelude::*;
use serde_json::value::RawValue;
use std::num::NonZeroU16;

pub struct Work {
    state: State,
    plan: Plan,
    nets: Nets,
    /// `None` if the command is of version 0.4.
    settings: Option<Settings>,
    files: Files,
    /// Only a store needs them.
    readers: Option<rayon::ThreadPool>,
}

/// An image of a unit. It has its values from columns, or else its file.
#[derive(Debug)]
pub struct Loaded {
    item: Item,
    pub values: Option<Vec<i16>>,
    /// With why it cannot be read, if so.
    pub file: Option<Result<Bytes, String>>,
}

/// Reads the images of one unit after the other.
#[derive(Default)]
pub struct Unit {
    rest: std::collections::VecDeque<Loaded>,
    columns: Reader,
    /// Those of the current unit's columns.
    pub bytes_read: u64,
}

impl Work {
    /// From the key that the command has handed out, for so many threads that each take their own units. `None` if the round has ended.
    pub fn open(base: &Base, request: &str, lanes: usize) -> anyhow::Result<Option<Work>> {
        let request: Request = pass::load(base, request)?.with_context(|| {
            format!(
                "the request is not in {}: that is another place on this machine",
                base.url()
            )
        })?;
        let state = State {
            round: request.round,
            ..super::state(base.clone())
        };
        if base.exists(&state.key(".done"))? {
            return Ok(None);
        }
        let root = Root::open(&request.root)?;
        let work = Work {
            plan: pass::read(base, &state.key(".plan"))?,
            state,
            nets: request.nets,
            settings: Settings::load(base)?,
            readers: root.store().map(|_| readers(true)).transpose()?,
            files: Files::new(root, request.is_file, request.witnesses, lanes),
        };
        work.files.check_sight()?;
        Ok(Some(work))
    }

    pub fn has_ended(&self) -> anyhow::Result<bool> {
        Ok(self.base().exists(&self.state.key(".done"))?)
    }

    pub fn base(&self) -> &Base {
        &self.state.out
    }

    pub fn stage(&self) -> &Stage {
        &self.plan.round.stage
    }

    pub fn nets(&self) -> &Nets {
        &self.nets
    }

    /// The level of 16-bit images that becomes white. Without one, each image decides for itself.
    pub fn white(&self) -> Option<NonZeroU16> {
        self.settings.as_ref()?.white
    }

    /// Whether rows need the cell [`FULL_MASKS`](super::FULL_MASKS).
    pub fn has_full_masks(&self) -> bool {
        self.settings
            .as_ref()
            .is_some_and(|settings| settings.has_full_masks)
    }

    /// Those that are not done. Neighbours share their containers, so a portion is one run of them.
    pub fn units(&self, portion: Portion) -> anyhow::Result<Vec<usize>> {
        let step = self.stage().step();
        let own = portion.run_of(self.plan.units.len());
        if portion == Portion::WHOLE {
            let noted = self.state.noted(step)?;
            return Ok(own.filter(|nth| !noted.contains(nth)).collect());
        }
        // Listing all notes for each portion would take a store longer than asking for its own.
        let is_open = |nth: usize| {
            self.base()
                .exists(&self.state.note_key(step, nth))
                .map(|exists| (!exists).then_some(nth))
        };
        Ok(own
            .into_par_iter()
            .map(is_open)
            .filter_map(Result::transpose)
            .collect::<Result<_, _>>()?)
    }

    /// Goes on to this unit.
    pub fn begin(&self, nth: usize, unit: &mut Unit) -> anyhow::Result<()> {
        let start = nth.checked_sub(1).map_or(0, |before| self.plan.units[before].0);
        let key = &self.plan.lists;
        let list: List<Item> = pass::open(
            self.base(),
            key,
            &self.base().get_range(key, start..self.plan.units[nth].0)?,
        )?;
        let (values, bytes_read) = list
            .group
            .map(|group| unit.columns.values(&group))
            .transpose()?
            .unwrap_or_default();
        let mut values = values.into_iter();
        unit.bytes_read = bytes_read;
        unit.rest = list
            .items
            .into_iter()
            .map(|item| Loaded {
                item,
                values: values.next(),
                file: None,
            })
            .collect();
        Ok(())
    }

    /// The next images of a unit: at most so many, with files of about so many bytes together.
    pub fn next(&self, unit: &mut Unit, images: usize, bytes: u64) -> anyhow::Result<Vec<Loaded>> {
        let mut sum = 0;
        let fits = |own: &&Loaded| {
            let has_room = sum < bytes;
            sum += own.item.bytes;
            has_room
        };
        let count = unit.rest.iter().take(images).take_while(fits).count();
        let mut some: Vec<Loaded> = unit.rest.drain(..count).collect();
        self.fetch(some.iter_mut().filter(|own| own.values.is_none()).collect())?;
        Ok(some)
    }

    /// Reads the files of these images.
    pub fn fetch(&self, images: Vec<&mut Loaded>) -> anyhow::Result<()> {
        let read = |own: &mut Loaded| {
            own.file = Some(self.files.read(&own.item)?);
            Ok(())
        };
        match &self.readers {
            Some(threads) => threads.install(|| images.into_par_iter().try_for_each(read)),
            None => images.into_iter().try_for_each(read),
        }
    }

    pub fn note(&self, nth: usize, mut rows: Vec<Row>, findings: Findings) -> anyhow::Result<()> {
        let version = self.settings.is_some().then_some(VERSION);
        if version.is_none() {
            // The command could not read them.
            rows.iter_mut().for_each(|row| row.levels = None);
        }
        let key = self.state.note_key(self.stage().step(), nth);
        pass::store_bytes(
            self.base(),
            &key,
            pass::pack(&Note {
                version,
                rows,
                findings,
            })?,
        )
    }
}

impl Unit {
    pub fn has_ended(&self) -> bool {
        self.rest.is_empty()
    }
}

impl Loaded {
    /// Whether it is among this share of all images. Only its name decides, so a resumed run draws the same.
    pub fn is_drawn(&self, share: f64) -> bool {
        (checksum(self.item.name.as_bytes()) as f64) < share * u64::MAX as f64
    }

    pub fn row(&self, cells: Box<RawValue>) -> Row {
        Row {
            name: self.item.name.clone(),
            bytes: self.item.bytes,
            changed: self.item.changed,
            checksum: self.file.iter().flatten().next().map(|file| checksum(file)),
            is_by_student: false,
            is_passing: matches!(self.file, Some(Err(_))),
            levels: None,
            cells,
        }
    }
}
