//! Recently used images, on the device. The next link of a chain needs a subset of them, and so do trainings that run side by side.

use super::images::blocks;
use imgcalc_engine::Planes;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::{Failure, Input};
use std::ops::Range;

/// Maximum size in bytes of the images that are kept between trainings on a CPU.
const KEPT_BYTES_MAX: u64 = 2 << 30;

/// Images may fill a GPU until half of its memory is in use, by whichever workers share it.
const KEPT_SHARE: u64 = 2;

/// Training, validation and test images. `None` if a split is empty.
pub(super) type Parts = [Option<Planes>; 3];

/// Most recently used last.
#[derive(Debug, Default)]
pub(super) struct HeldImages(Vec<(Wanted, Parts)>);

/// Images in one format, or as pixels.
#[derive(Clone, Debug)]
pub(super) struct Wanted {
    pub(super) dataset: Digest,
    /// A dataset whose images are numbered on from the last one of `dataset`.
    pub(super) unlabelled: Option<Digest>,
    pub(super) input: Input,
    /// The runs of images in each split.
    pub(super) splits: [Vec<Range<u32>>; 3],
    pub(super) image_bytes: u64,
}

pub(super) fn is_on_gpu() -> bool {
    imgcalc_engine::device_name() == "cuda"
}

fn count(runs: &[Range<u32>]) -> usize {
    runs.iter().map(ExactSizeIterator::len).sum()
}

impl Wanted {
    pub(super) fn bytes(&self) -> u64 {
        self.image_bytes * self.splits.iter().map(|runs| count(runs) as u64).sum::<u64>()
    }

    /// Whether these images are, or contain, the others. On a GPU, a split also serves its own beginning.
    fn serves(&self, other: &Wanted) -> bool {
        let of_input = match (self.input, other.input) {
            (Input::Format(held), Input::Format(format)) => held.serves(format),
            (held, input) => held == input,
        };
        let has = |(own, wanted): (&Vec<Range<u32>>, &Vec<Range<u32>>)| match (own.first(), &wanted[..]) {
            (Some(own), [wanted]) if is_on_gpu() => {
                wanted.is_empty() || own.start == wanted.start && own.end >= wanted.end
            }
            _ => own == wanted,
        };
        (self.dataset, self.unlabelled) == (other.dataset, other.unlabelled)
            && of_input
            && self.splits.iter().zip(&other.splits).all(has)
    }
}

impl HeldImages {
    /// The images on the device: taken from those that are held if possible, otherwise read.
    pub(super) fn get(
        &mut self,
        wanted: &Wanted,
        read: impl FnOnce() -> Result<Parts, Failure>,
    ) -> Result<Parts, Failure> {
        let held = match self.0.iter().position(|(held, _)| held.serves(wanted)) {
            Some(at) => self.0.remove(at),
            None => {
                // Memory is freed before the new images are read, because there may not be enough for both old and new.
                self.make_room(wanted);
                let parts = read()?;
                // Other threads read them on their own streams.
                imgcalc_engine::finish_stream()?;
                (wanted.clone(), parts)
            }
        };
        let seen = std::array::from_fn(|split| {
            let images = count(&wanted.splits[split]);
            let planes = held.1[split].as_ref().filter(|_| images > 0)?;
            Some(
                planes
                    .part(0, images)
                    .and_then(|part| part.seen_as(blocks(wanted.input))),
            )
        });
        self.0.push(held);
        let [train, validation, test] = seen.map(Option::transpose);
        Ok([train?, validation?, test?])
    }

    /// Whether the GPU holds these images, or has room for them. False on a CPU.
    pub(super) fn fit_on_gpu(&self, wanted: &Wanted) -> bool {
        let is_held = self.0.iter().any(|(held, _)| held.serves(wanted));
        is_on_gpu() && (is_held || self.room_on_gpu().is_some_and(|room| wanted.bytes() <= room))
    }

    /// Forgets all images. Those that a running training is using stay in memory. Returns whether there were any.
    pub(super) fn clear(&mut self) -> bool {
        !std::mem::take(&mut self.0).is_empty()
    }

    /// The bytes that images may occupy on the GPU, including those that are held. `None` on a CPU.
    fn room_on_gpu(&self) -> Option<u64> {
        imgcalc_engine::free_unused_memory();
        let memory = imgcalc_engine::device_memory()?;
        let held: u64 = self.0.iter().map(|(held, _)| held.bytes()).sum();
        Some((memory.free_bytes + held).saturating_sub(memory.all_bytes / KEPT_SHARE))
    }

    /// Drops the least recently used images until the wanted ones fit alongside the rest.
    fn make_room(&mut self, wanted: &Wanted) {
        let most = self.room_on_gpu().unwrap_or(KEPT_BYTES_MAX);
        let mut kept = wanted.bytes();
        let fitting = self.0.iter().rev().take_while(|(held, _)| {
            kept = kept.saturating_add(held.bytes());
            kept <= most
        });
        let fitting = fitting.count();
        self.0.drain(..self.0.len() - fitting);
    }
}
