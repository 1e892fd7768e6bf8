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
        if !share.is_valid(loader.images()) {
            return Err(Failure::application(
                "the rank or the saved position does not fit this loader",
            ));
        }
        let plan = |shuffle: Shuffle, share: &Share| {
            let sequence = Sequence::new(
                loader
                    .groups
                    .iter()
                    .map(|group| (loader.lanes[group.part], group.images.len() as u32)),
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
            left: vec![(0, loader.images())],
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
        let mut items = Vec::new();
        for position in self
            .share
            .positions(self.share.rank, self.step..self.step + 1)
            .into_iter()
            .flatten()
        {
            while self.sequence.positions(self.windows[0]).end <= position {
                self.windows.pop_front();
                self.current = None;
                self.read_ahead();
            }
            let (window, loader) = (self.windows[0], &self.loader);
            let images = self.current.get_or_insert_with(|| self.sequence.images(window));
            let (number, row) = images[(position - self.sequence.positions(window).start) as usize];
            let group = &loader.groups[number];
            let (part, image) = (group.part, group.images.start + row);
            // Appending images changes no other image's id, and so none of its augmentations.
            let id = loader.parts[part].first_id + u64::from(image);
            let dice = &mut Dice::new(&[self.shuffle.seed, self.shuffle.epoch, 2, id]);
            let view = draw::view(
                &loader.augment,
                loader.format.plane(loader.layout.size()),
                loader.size,
                dice,
            );
            items.push(Item {
                slot: self.slots[&number].clone(),
                row: image - group.object.start,
                part,
                image,
                view,
            });
        }
        self.step += 1;
        Some(Batch {
            loader: self.loader.clone(),
            items,
            desk: Default::default(),
        })
    }
}
