//! Turns units into batches. It streams shards itself, and leaves single files to the readers.

use super::batch::{Batch, Read, Ticket};
use super::crashes::{Caution, REASON};
use super::{Loaded, Pipeline};
use crate::pass::listing::Item;
use crate::predict::catalog::PassedOver;
use crate::predict::columns;
use crate::predict::round::{UnitProgress, Wanted};
use crate::predict::row::{Row, RowKind};
use crate::predict::shard::{Member, ShardEnd};
use crate::predict::source::container_of;
use crossbeam_channel::Sender;
use imgcalc_shared::dataset::Skipped;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::{Duration, Instant};

/// A request for one image of a shard is taken to cost as much as streaming this many bytes.
const REQUEST_BYTES: u64 = 32 << 10;
/// The number of images that one reader takes at a time, unless each needs a request.
const READER_IMAGES: usize = 64;
/// A batch from a slow stream ends after this time.
const FILLING_MAX: Duration = Duration::from_secs(10);

struct Feeder<'a> {
    pipeline: &'a Pipeline<'a>,
    /// Its second argument says whether the read waits for a store.
    read: &'a mut dyn FnMut(Read, bool),
    to_lanes: &'a Sender<Batch>,
    /// That of the batch that is being filled.
    ticket: Ticket,
    images: Vec<Loaded>,
    batch_images: usize,
    filling_since: Instant,
    /// The number of the unit's first images that earlier attempts have saved, and that have not come by yet.
    saved: u64,
    /// The number of images that still go one by one.
    singles: usize,
    /// It applies to the first image, and is then taken away.
    caution: Caution,
}

pub(super) fn run(
    pipeline: &Pipeline<'_>,
    units: &[(usize, UnitProgress)],
    lanes: usize,
    read: &mut dyn FnMut(Read, bool),
    to_lanes: &Sender<Batch>,
) -> anyhow::Result<()> {
    let open = Vec::from_iter(units.iter().filter(|(_, progress)| !progress.is_done));
    let groups = open
        .iter()
        .filter_map(|(number, _)| pipeline.drawn.plan.units[*number].group.as_ref());
    std::thread::scope(|scope| {
        let columns = columns::Ahead::new(scope, groups.collect(), lanes);
        feed(pipeline, &open, columns, read, to_lanes)
    })
}

fn feed(
    pipeline: &Pipeline<'_>,
    units: &[&(usize, UnitProgress)],
    mut columns: columns::Ahead<'_, '_>,
    read: &mut dyn FnMut(Read, bool),
    to_lanes: &Sender<Batch>,
) -> anyhow::Result<()> {
    let window = &pipeline.window;
    let mut feeder = Feeder {
        pipeline,
        read,
        to_lanes,
        ticket: Ticket::default(),
        images: Vec::new(),
        batch_images: window.batch_images(),
        filling_since: Instant::now(),
        saved: 0,
        singles: if pipeline.caution >= Caution::OneByOne {
            window.images_in_lanes().min(1024)
        } else {
            0
        },
        caution: pipeline.caution,
    };
    // Neighbouring units share their list.
    let mut list = (None, Vec::new());
    for (number, progress) in units {
        let unit = &pipeline.drawn.plan.units[*number];
        if list.0.is_none() || list.0 != unit.list.key() {
            list = (unit.list.key(), unit.list.read(&pipeline.run.base)?);
        }
        feeder.ticket.unit = *number;
        feeder.ticket.position = progress.images;
        feeder.saved = progress.images;
        let wanted = unit.select(&list.1);
        let (values, column_bytes) = unit
            .group
            .as_ref()
            .map(|_| columns.values())
            .transpose()?
            .unwrap_or_default();
        let mut values = values.into_iter();
        let mut images = Vec::new();
        let mut ends = Vec::new();
        for entry in wanted {
            match entry {
                Wanted::Image(item, offset) => images.push(Loaded {
                    item,
                    offset,
                    values: values.next(),
                    file: None,
                }),
                Wanted::Shard(shard, answered) => ends.push(feeder.whole_shard(&shard, &answered)?),
            }
        }
        feeder.known_images(images)?;
        feeder.ticket.is_last = true;
        feeder.send(ends, column_bytes)?;
    }
    Ok(())
}

fn loaded(member: Member) -> Loaded {
    Loaded {
        item: member.item,
        offset: member.offset,
        values: None,
        file: member.file,
    }
}

impl Feeder<'_> {
    /// Returns the row that marks its end.
    fn whole_shard(&mut self, shard: &Item, answered: &[String]) -> anyhow::Result<Row> {
        let pipeline = self.pipeline;
        let answered = HashSet::<&str>::from_iter(answered.iter().map(String::as_str));
        let mut images = 0;
        let mut bytes = 0;
        let selection = &pipeline.run.selection;
        let mut not_chosen = PassedOver::default();
        // The paths of the selection inside the shard that no member has had yet.
        let folder = if pipeline.files.is_file {
            String::new()
        } else {
            format!("{}/", shard.name)
        };
        let mut missing = BTreeSet::from_iter(selection.paths_in(&folder));
        let mut is_chosen = |name: &String| {
            for position in selection.paths_to(name) {
                missing.remove(&position);
            }
            let is_chosen = selection.has(name);
            not_chosen.add(usize::from(!is_chosen), (!is_chosen).then_some(name));
            is_chosen
        };
        let mut end = self.stream(
            shard,
            &|name| pipeline.needs_files() && !answered.contains(name) && selection.has(name),
            |feeder, member| {
                if !is_chosen(&member.item.name) {
                    return Ok(());
                }
                images += 1;
                bytes += member.item.bytes;
                feeder.ticket.share = bytes as f64 / shard.bytes.max(bytes + 1) as f64;
                if answered.contains(&*member.item.name) {
                    Ok(())
                } else {
                    feeder.push(loaded(member))
                }
            },
        )?;
        end.unusable
            .retain(|file| file.name == shard.name || is_chosen(&file.name));
        end.unusable.extend(missing.into_iter().map(|position| Skipped {
            name: selection.paths()[position].clone(),
            reason: "--files names it, but its archive has no such image".into(),
        }));
        end.selection = pipeline
            .run
            .request
            .selection_digest()
            .map(|digest| (digest, not_chosen.0, not_chosen.1));
        let row = Row {
            is_passing: end.is_passing,
            ..Row::of_text(RowKind::ShardEnd, serde_json::to_string(&end)?)
        };
        Ok(Row {
            name: format!("{}/", shard.name),
            bytes: images,
            ..pipeline.named(row, shard.clone(), None)
        })
    }

    fn stream(
        &mut self,
        shard: &Item,
        wants_bytes: &dyn Fn(&str) -> bool,
        mut each: impl FnMut(&mut Self, Member) -> anyhow::Result<()>,
    ) -> anyhow::Result<ShardEnd> {
        if self.caution == Caution::SkipFirstShard {
            let unusable = vec![Skipped {
                name: shard.name.clone(),
                reason: REASON.into(),
            }];
            return Ok(ShardEnd {
                unusable,
                is_passing: true,
                ..ShardEnd::default()
            });
        }
        let pipeline = self.pipeline;
        pipeline.files.stream(shard, wants_bytes, &mut |member| {
            anyhow::ensure!(!pipeline.window.is_closed(), super::stopped());
            each(self, member)
        })
    }

    /// A shard is streamed if that costs less than reading its wanted images one by one.
    fn known_images(&mut self, images: Vec<Loaded>) -> anyhow::Result<()> {
        let all = images.len() as f64;
        let push = |feeder: &mut Self, image: Loaded| {
            feeder.ticket.share = (feeder.ticket.position + feeder.images.len() as u64 + 1) as f64 / all;
            feeder.push(image)
        };
        let mut images = images.into_iter().peekable();
        while let Some(first) = images.next() {
            let Some(shard) = container_of(&first.item)
                .filter(|_| first.values.is_none())
                .cloned()
            else {
                push(self, first)?;
                continue;
            };
            let mut members = vec![first];
            members.extend(std::iter::from_fn(|| {
                images.next_if(|next| container_of(&next.item) == Some(&shard))
            }));
            let cost: Option<u64> = members
                .iter()
                .map(|member| member.offset.map(|_| member.item.bytes + REQUEST_BYTES))
                .sum();
            if cost.is_some_and(|cost| cost < shard.bytes) || self.saved >= members.len() as u64 {
                members.into_iter().try_for_each(|member| push(self, member))?;
                continue;
            }
            let names = HashSet::<String>::from_iter(members.iter().map(|member| member.item.name.clone()));
            let mut missing = BTreeMap::from_iter(
                members
                    .into_iter()
                    .map(|member| (member.item.name.clone(), member)),
            );
            let end = self.stream(&shard, &|name| names.contains(name), |feeder, member| {
                missing
                    .remove(&member.item.name)
                    .map_or(Ok(()), |_| push(feeder, loaded(member)))
            })?;
            let reason = end.unusable.iter().find(|file| file.name == shard.name);
            let reason = reason.map_or("it has left the source", |file| &file.reason);
            for member in missing.into_values() {
                push(
                    self,
                    Loaded {
                        file: Some(Err(reason.into())),
                        ..member
                    },
                )?;
            }
        }
        Ok(())
    }

    fn push(&mut self, mut image: Loaded) -> anyhow::Result<()> {
        if self.saved > 0 {
            self.saved -= 1;
            return Ok(());
        }
        if std::mem::take(&mut self.caution) >= Caution::SkipFirstImage {
            image.file = Some(Err(REASON.into()));
        }
        self.ticket.bytes += image.item.bytes;
        self.images.push(image);
        let end = self.ticket.position + self.images.len() as u64;
        if self.singles > 0
            || end.is_multiple_of(self.batch_images as u64)
            || self
                .pipeline
                .window
                .is_too_heavy(self.images.len(), self.ticket.bytes)
            || self.filling_since.elapsed() > FILLING_MAX
        {
            self.send(Vec::new(), 0)?;
        }
        Ok(())
    }

    fn send(&mut self, shard_ends: Vec<Row>, column_bytes: u64) -> anyhow::Result<()> {
        let Pipeline {
            window,
            files,
            drawn,
            run,
            ..
        } = self.pipeline;
        let ticket = Ticket {
            images: self.images.len(),
            ..self.ticket
        };
        window.enter(ticket.images, ticket.bytes)?;
        let is_unread = |image: &Loaded| image.file.is_none() && image.values.is_none();
        let is_remote =
            files.root.store().is_some() && self.pipeline.needs_files() && self.images.iter().any(is_unread)
                || drawn.index.is_some() && run.base.folder().is_none();
        let mut parts = Vec::new();
        // Images from columns need no reader.
        if self.images.iter().all(|image| image.values.is_some()) {
            let (reply, part) = crossbeam_channel::bounded(1);
            self.pipeline.read(Read {
                images: std::mem::take(&mut self.images),
                reply,
            });
            parts.push(part);
        }
        let mut images = std::mem::take(&mut self.images).into_iter();
        while images.len() > 0 {
            let (reply, part) = crossbeam_channel::bounded(1);
            let images = images
                .by_ref()
                .take(if is_remote { 1 } else { READER_IMAGES })
                .collect();
            (self.read)(Read { images, reply }, is_remote);
            parts.push(part);
        }
        let _ = self.to_lanes.send(Batch {
            ticket,
            parts,
            shard_ends,
            column_bytes,
        });
        if self.singles > 0 {
            self.singles -= 1;
            window.wait_until_empty()?;
        }
        self.ticket = Ticket {
            number: ticket.number + 1,
            unit: ticket.unit,
            position: ticket.position + ticket.images as u64,
            ..Ticket::default()
        };
        self.caution = Caution::None;
        self.batch_images = window.batch_images();
        self.filling_since = Instant::now();
        Ok(())
    }
}
