//! Gives the images of a batch their rows: from a kept answer where there is one, and otherwise from a lane.

use super::{Lane, Loaded, Panicked, Pipeline, Reply, stopped, without_panic};
use crate::pass::listing::Item;
use crate::predict::files::is_no_image;
use crate::predict::row::{Content, Row, RowKind};
use anyhow::ensure;
use crossbeam_channel::{Receiver, Sender};
use imgcalc_data::files::image_file::lacks_library;
use imgcalc_data::files::metadata::Capture;
use imgcalc_data::sources::source::readers;
use imgcalc_shared::predict::{Findings, Stage};
use rayon::prelude::*;
use std::cell::Cell;
use std::time::{Duration, Instant};

/// The place of a batch in its task.
#[derive(Clone, Copy, Default)]
pub(super) struct Ticket {
    pub(super) number: usize,
    pub(super) unit: usize,
    /// That of its first image in the unit.
    pub(super) position: u64,
    pub(super) images: usize,
    pub(super) bytes: u64,
    /// The share of the unit that is done with it, and whether that is all.
    pub(super) share: f64,
    pub(super) is_last: bool,
}

/// Images for a reader.
pub(super) struct Read {
    pub(super) images: Vec<Loaded>,
    pub(super) reply: Sender<anyhow::Result<Vec<Examined>>>,
}

pub(super) struct Examined {
    image: Loaded,
    content: Option<Content>,
    /// Its row, if that needs no net.
    row: Option<Row>,
}

pub(super) struct Batch {
    pub(super) ticket: Ticket,
    pub(super) parts: Vec<Receiver<anyhow::Result<Vec<Examined>>>>,
    pub(super) shard_ends: Vec<Row>,
    pub(super) column_bytes: u64,
}

pub(super) struct AnsweredBatch {
    pub(super) ticket: Ticket,
    pub(super) rows: Vec<Row>,
    pub(super) findings: Findings,
}

fn file_of(image: &Loaded) -> Option<&[u8]> {
    image.file.as_ref()?.as_deref().ok()
}

fn passing_error(reason: String) -> Reply {
    Reply {
        answer: Err(reason),
        is_by_student: false,
        is_passing: true,
        levels: None,
    }
}

fn row_of(reply: Reply) -> Row {
    let row = match reply.answer {
        Ok(payload) => Row {
            payload,
            ..Row::of_text(RowKind::Answer, String::new())
        },
        Err(reason) => Row {
            is_passing: lacks_library(&reason),
            ..Row::of_text(RowKind::Error, reason)
        },
    };
    Row {
        is_by_student: reply.is_by_student,
        is_passing: reply.is_passing || row.is_passing,
        levels: reply.levels,
        ..row
    }
}

impl Pipeline<'_> {
    /// A census reads images only to recognise them.
    pub(super) fn needs_files(&self) -> bool {
        self.drawn.plan.round.is_some() || self.drawn.index.is_some()
    }

    /// The row as this round gives it to this file.
    pub(super) fn named(&self, row: Row, item: Item, offset: Option<u64>) -> Row {
        Row {
            stamp: self.stamper.of(&item),
            name: item.name,
            bytes: item.bytes,
            offset,
            run: self.run.number(),
            round: if row.is_moved {
                row.round
            } else {
                self.drawn.plan.id
            },
            ..row
        }
    }

    pub(super) fn read(&self, read: Read) {
        let examined = without_panic(|| read.images.into_iter().map(|image| self.examine(image)).collect());
        let _ = read.reply.send(examined);
    }

    fn examine(&self, mut image: Loaded) -> anyhow::Result<Examined> {
        if image.file.is_none() && image.values.is_none() && self.needs_files() {
            ensure!(!self.window.is_closed(), stopped());
            image.file = Some(self.files.read(&image.item, image.offset)?);
        }
        let content = file_of(&image).map(Content::of);
        let row = match (&image.file, content) {
            (Some(Err(reason)), _) => Some(row_of(passing_error(reason.clone()))),
            (Some(Ok(file)), _) if is_no_image(&image.item, file) => {
                Some(Row::of_text(RowKind::NoImage, String::new()))
            }
            (Some(Ok(file)), Some(content)) => self.kept_answer(file.len() as u64, content)?,
            _ => None,
        };
        Ok(Examined { image, content, row })
    }

    fn kept_answer(&self, bytes: u64, content: Content) -> anyhow::Result<Option<Row>> {
        let Some(index) = &self.drawn.index else {
            return Ok(None);
        };
        let stage = self.drawn.plan.stage();
        // A proof covers an image that has moved, but not a further copy of it. In a cascade, copies of what version 0.4 has answered go to
        // the student, as they did in that version.
        let takes_students = matches!(stage, None | Some(Stage::Package));
        let takes_released = !matches!(stage, Some(Stage::Cascade(_)));
        let counts = |row: &Row| {
            (takes_students || !row.is_by_student)
                && (takes_released || row.run != 0)
                && self.run.judge(row, &self.drawn.rules).is_ok()
        };
        let kept = index.find(self.run, bytes, content, counts)?;
        Ok(kept.map(|row| Row {
            is_reused: true,
            is_moved: stage.is_none(),
            is_gone: false,
            ..row
        }))
    }

    pub(super) fn answer_batch(
        &self,
        batch: Batch,
        lane: Option<&mut dyn Lane>,
        idle_since: Instant,
    ) -> anyhow::Result<AnsweredBatch> {
        let starved = self.window.starved_for(idle_since);
        let received_at = Instant::now();
        let Batch {
            ticket,
            parts,
            shard_ends: mut rows,
            column_bytes: mut bytes_read,
        } = batch;
        let mut add = |image: Loaded, content: Option<Content>, row: Option<Row>| {
            bytes_read += file_of(&image).map_or(0, <[u8]>::len) as u64;
            let content = content.or_else(|| file_of(&image).map(Content::of));
            rows.extend(row.map(|row| self.named(Row { content, ..row }, image.item, image.offset)));
        };
        let mut images = Vec::new();
        let mut contents = Vec::new();
        for part in parts {
            for Examined { image, content, row } in part.recv()?? {
                if row.is_some() || lane.is_none() {
                    add(
                        image,
                        content,
                        row.or_else(|| Some(Row::of_text(RowKind::Waiting, String::new()))),
                    );
                } else {
                    images.push(image);
                    contents.push(content);
                }
            }
        }
        let mut findings = Findings::default();
        let waited = starved + received_at.elapsed();
        if let Some(lane) = lane.filter(|_| !images.is_empty()) {
            let start = Instant::now();
            let replies = self.ask(
                lane,
                &mut images,
                (ticket.unit, ticket.position) == (0, 0),
                &mut findings,
            )?;
            self.window.note_time(images.len(), start.elapsed().as_secs_f64());
            let usage = &mut findings.usage;
            usage.add(lane.usage());
            usage.decoding = start.elapsed().saturating_sub(usage.reading + usage.nets);
            usage.reading += waited;
            ensure!(replies.len() == images.len(), "a lane has left images out");
            for ((image, content), reply) in images.into_iter().zip(contents).zip(replies) {
                let mut row = reply.map(row_of);
                if let Some((row, file)) = row
                    .as_mut()
                    .filter(|row| row.kind == RowKind::Answer)
                    .zip(file_of(&image))
                {
                    row.payload
                        .note_capture(&Capture::of_exif(file), self.run.request.extras.exif);
                }
                add(image, content, row);
            }
        }
        findings.bytes_read = bytes_read;
        Ok(AnsweredBatch {
            ticket,
            rows,
            findings,
        })
    }

    /// An image on which a decoder panics fails alone.
    fn ask(
        &self,
        lane: &mut dyn Lane,
        images: &mut [Loaded],
        is_first: bool,
        findings: &mut Findings,
    ) -> anyhow::Result<Vec<Option<Reply>>> {
        let fetching = Cell::new(Duration::ZERO);
        let answered = without_panic(|| {
            lane.answer(images, is_first, &|images| {
                let start = Instant::now();
                self.fetch(images)
                    .inspect(|()| fetching.update(|time| time + start.elapsed()))
            })
        });
        findings.usage.reading += fetching.get();
        match answered {
            Ok((replies, found)) => {
                findings.add(found);
                Ok(replies)
            }
            Err(error) if !error.is::<Panicked>() => Err(error),
            Err(error) if images.len() == 1 => Ok(vec![Some(passing_error(error.to_string()))]),
            Err(_) => {
                self.fetch(images.iter_mut().filter(|image| image.file.is_none()).collect())?;
                let (first, second) = images.split_at_mut(images.len() / 2);
                let mut replies = self.ask(lane, first, is_first, findings)?;
                replies.extend(self.ask(lane, second, false, findings)?);
                Ok(replies)
            }
        }
    }

    fn fetch(&self, images: Vec<&mut Loaded>) -> anyhow::Result<()> {
        let read = |image: &mut Loaded| {
            image.file = Some(self.files.read(&image.item, image.offset)?);
            Ok(())
        };
        match self
            .fetchers
            .get_or_init(|| self.files.root.store().and_then(|_| readers(true).ok()))
        {
            Some(threads) => threads.install(|| images.into_par_iter().try_for_each(read)),
            None => images.into_iter().try_for_each(read),
        }
    }
}
