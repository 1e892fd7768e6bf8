//! Puts the batches of one process together, and keeps the reading ahead of them.

use super::batch::{Batch, Item};
use super::dice::Dice;
use super::order::{Sequence, Share, Shuffle};
use super::reader::Slot;
use super::{Loader, draw};
use imgcalc_shared::task::Failure;
use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, PoisonError};

/// Minimum number of row groups that are read beyond the current window. At least one more window always is.
const AHEAD_MIN: usize = 4;

/// The batches of one process in one epoch.
pub struct Epoch {
    loader: Arc<Loader>,
    shuffle: Shuffle,
    share: Share,
    sequence: Sequence,
    /// For each row group, its rows in this epoch, in ascending order and with repetitions; `None` for each row once.
    rows: Option<Vec<Vec<u32>>>,
    step: u64,
    /// The windows that this process has yet to finish, in order.
    windows: VecDeque<usize>,
    /// The images of the first of them, once it is in use.
    current: Option<Vec<(usize, u32)>>,
    slots: HashMap<usize, Arc<Slot>>,
    /// The first windows of the next epoch, each as its row groups. Without them, each epoch would begin with a wait.
    following: Vec<Vec<usize>>,
}

impl Epoch {
    pub fn new(loader: Arc<Loader>, shuffle: Shuffle, share: Share) -> Result<Epoch, Failure> {
        Epoch::of_chosen(loader, shuffle, share, None)
    }

    /// An epoch of the images at these places in the split. They are in ascending order, and may be repeated.
    pub fn of_chosen(
        loader: Arc<Loader>,
        shuffle: Shuffle,
        share: Share,
        chosen: Option<&[u64]>,
    ) -> Result<Epoch, Failure> {
        if chosen.is_some_and(|chosen| !chosen.is_sorted() || chosen.last() >= Some(&loader.images())) {
            return Err(Failure::application("the chosen images do not fit this loader"));
        }
        let images = chosen.map_or(loader.images(), |chosen| chosen.len() as u64);
        let rows = chosen.map(|chosen| rows(&loader, chosen));
        let length = |number: usize| {
            rows.as_ref()
                .map_or(loader.groups[number].images.len(), |rows| rows[number].len()) as u32
        };
        if !share.is_valid(images) {
            return Err(Failure::application(
                "the rank or the saved position does not fit this loader",
            ));
        }
        let plan = |shuffle: Shuffle, share: &Share| {
            let sequence = Sequence::new(
                loader
                    .groups
                    .iter()
                    .enumerate()
                    .map(|(number, group)| (loader.lanes[group.part], length(number))),
                shuffle,
            );
            let positions = share.positions(share.rank, 0..share.steps());
            let mut windows =
                Vec::from_iter(positions.iter().flat_map(|positions| sequence.windows(positions)));
            windows.dedup();
            (sequence, windows)
        };
        let (sequence, windows) = plan(shuffle, &share);
        let whole = Share {
            left: vec![(0, images)],
            ..share.clone()
        };
        let (next, first) = plan(
            Shuffle {
                epoch: shuffle.epoch.wrapping_add(1),
                ..shuffle
            },
            &whole,
        );
        let following = first.iter().take(AHEAD_MIN).map(|&window| next.groups(window));
        let mut slots =
            std::mem::take(&mut *loader.reader.ahead.lock().unwrap_or_else(PoisonError::into_inner));
        slots.retain(|_, slot| !slot.has_failed());
        let mut epoch = Epoch {
            following: following.collect(),
            loader,
            shuffle,
            share,
            sequence,
            rows,
            step: 0,
            windows: windows.into(),
            current: None,
            slots,
        };
        epoch.read_ahead();
        Ok(epoch)
    }

    pub fn share(&self) -> &Share {
        &self.share
    }

    /// The images at these positions of the epoch; `None` if one is beyond its end. Going back means reading again.
    pub fn batch_at(&mut self, positions: impl IntoIterator<Item = u64>) -> Option<Batch> {
        let items = positions
            .into_iter()
            .map(|position| (position < self.sequence.length()).then(|| self.item(position)));
        Some(Batch {
            items: items.collect::<Option<_>>()?,
            loader: self.loader.clone(),
            desk: Default::default(),
        })
    }

    fn item(&mut self, position: u64) -> Item {
        let rest = self.sequence.windows(&(position..self.sequence.length()));
        let window = rest.start;
        if self.windows.front() != Some(&window) {
            match self.windows.binary_search(&window) {
                Ok(passed) => drop(self.windows.drain(..passed)),
                Err(_) => self.windows = rest.collect(),
            }
            self.current = None;
            self.read_ahead();
        }
        let loader = &self.loader;
        let images = self.current.get_or_insert_with(|| self.sequence.images(window));
        let (number, nth) = images[(position - self.sequence.positions(window).start) as usize];
        let rows = self.rows.as_ref().map(|rows| &rows[number]);
        let row = rows.map_or(nth, |rows| rows[nth as usize]);
        let repetition = rows.map_or(0, |rows| {
            u64::from(nth) - rows.partition_point(|&other| other < row) as u64
        });
        let group = &loader.groups[number];
        let image = group.images.start + row;
        // Appending images changes no other image's id, and so none of its augmentations.
        let id = loader.parts[group.part].first_id + u64::from(image);
        let dice = &mut Dice::new(&[self.shuffle.seed, self.shuffle.epoch, 2 + (repetition << 8), id]);
        Item {
            slot: self.slots[&number].clone(),
            row: image - group.object.start,
            part: group.part,
            image,
            view: draw::view(
                &loader.augment,
                loader.format.plane(loader.layout.size()),
                loader.middle,
                loader.size,
                dice,
            ),
        }
    }

    /// Starts to read the row groups that are needed soon, and lets go of all others.
    fn read_ahead(&mut self) {
        let own = self
            .windows
            .iter()
            .map(|&window| (true, self.sequence.groups(window)));
        let following = self.following.iter().map(|groups| (false, groups.clone()));
        let mut ahead = self
            .loader
            .reader
            .ahead
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let (mut before, mut count) = (std::mem::take(&mut self.slots), 0);
        for (number, (is_own, groups)) in own.chain(following).enumerate() {
            if count >= AHEAD_MIN {
                break;
            }
            count += if number == 0 { 0 } else { groups.len() };
            for number in groups {
                let group = &self.loader.groups[number];
                let start = || self.loader.reader.start(&self.loader.parts[group.part], group);
                if is_own {
                    self.slots
                        .entry(number)
                        .or_insert_with(|| before.remove(&number).unwrap_or_else(start));
                } else {
                    ahead.entry(number).or_insert_with(start);
                }
            }
        }
    }
}

impl Iterator for Epoch {
    type Item = Batch;

    /// Does not wait for the images of the batch.
    fn next(&mut self) -> Option<Batch> {
        if self.step == self.share.steps() {
            return None;
        }
        let positions = self.share.positions(self.share.rank, self.step..self.step + 1);
        self.step += 1;
        self.batch_at(positions.into_iter().flatten())
    }
}

fn rows(loader: &Loader, chosen: &[u64]) -> Vec<Vec<u32>> {
    let mut end = 0;
    Vec::from_iter(loader.groups.iter().map(|group| {
        let start = end;
        end += group.images.len() as u64;
        let [from, to] = [start, end].map(|bound| chosen.partition_point(|&place| place < bound));
        chosen[from..to]
            .iter()
            .map(|place| (place - start) as u32)
            .collect()
    }))
}
