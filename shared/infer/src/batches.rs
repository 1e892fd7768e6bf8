//! The sizes of a net's batches. On a GPU, each new shape plans all convolutions, and ONNX Runtime keeps eight plans for each.

use imgcalc_shared::serving::Serving;

/// Larger batches gain nothing on a CPU. Models, detectors and students get no more on a GPU either.
pub const BATCH_MAX: usize = Serving::BATCH_MAX as usize;
/// A batch of one of our classifiers on a GPU has at most this many values: 256 pictures of 224×224 pixels.
const GPU_VALUES_MAX: usize = 256 * 3 * 224 * 224;
/// The sizes below a net's largest on a GPU.
const SMALLER: [usize; 4] = [1, 4, 16, 64];
/// On a CPU, a batch has about this many values, whose activations stay in the cache.
pub(crate) const CACHED_VALUES: usize = 1 << 17;

/// How many images a net gets in one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Batches {
    /// Any number up to this one.
    Free(usize),
    /// This number, or one of a few below it. A batch is filled up to the next.
    Stepped(usize),
    /// This number, or one image. That saves plans where nearly all batches are full.
    Full(usize),
    /// Always this number, because its file says so.
    Fixed(usize),
}

impl Batches {
    /// For one of our classifiers on a GPU, with so many values in an image. Launching its kernels takes as long as computing hundreds.
    pub(crate) fn of_gpu(values: usize) -> Batches {
        Batches::Stepped(Serving::GPU_BATCH_MAX as usize).at_most(GPU_VALUES_MAX / values.max(1))
    }

    pub fn largest(self) -> usize {
        let (Batches::Free(largest)
        | Batches::Stepped(largest)
        | Batches::Full(largest)
        | Batches::Fixed(largest)) = self;
        largest
    }

    pub fn is_padded(self) -> bool {
        !matches!(self, Batches::Free(_)) && self.largest() > 1
    }

    /// In rising order. Of free batches, only the smallest and the largest.
    pub fn sizes(self) -> impl Iterator<Item = usize> {
        let smaller = match self {
            Batches::Free(_) | Batches::Full(_) => &SMALLER[..1],
            Batches::Stepped(_) => &SMALLER[..],
            Batches::Fixed(_) => &[],
        };
        let largest = self.largest();
        smaller
            .iter()
            .copied()
            .filter(move |&size| size < largest)
            .chain([largest])
    }

    /// The number of images that the net computes in order to answer so many.
    pub fn padded(self, images: usize) -> usize {
        let rest = images % self.largest();
        if rest == 0 || !self.is_padded() {
            return images;
        }
        images - rest + self.sizes().find(|&size| size >= rest).unwrap_or(rest)
    }

    /// The same kind of batches, if memory holds only so many images.
    pub(crate) fn at_most(self, images: usize) -> Batches {
        let most = 1 << images.max(1).ilog2();
        match self {
            Batches::Free(largest) => Batches::Free(largest.min(images.max(1))),
            Batches::Stepped(largest) => Batches::Stepped(largest.min(most)),
            Batches::Full(largest) => Batches::Full(largest.min(most)),
            Batches::Fixed(_) => self,
        }
    }

    /// The fewest images in a run whose last digits are those of a full batch. For one image, a CPU sums in another order.
    pub(crate) fn steady_min(self) -> usize {
        if matches!(self, Batches::Free(2..)) { 2 } else { 1 }
    }
}
