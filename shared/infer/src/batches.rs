//! The sizes of a net's batches, and a session for each. On a GPU, every change of shape plans all convolutions again.

use ort::session::Session;

use crate::Error;

/// Larger batches gain nothing on a CPU, and little on a GPU.
pub const BATCH_MAX: usize = 32;
/// The sizes below a net's largest on a GPU. Each takes another copy of the weights once it is used.
const SMALLER: [usize; 3] = [1, 4, 16];
/// On a CPU, a batch has about this many values, whose activations stay in the cache.
pub(crate) const CACHED_VALUES: usize = 1 << 17;

/// How many images a net gets in one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Batches {
    /// Any number up to this one.
    Free(usize),
    /// This number, or one of a few below it. A batch is filled up to the next.
    Stepped(usize),
    /// Always this number, because its file says so.
    Fixed(usize),
}

type Reopen = Box<dyn Fn() -> Result<Session, Error> + Send + Sync>;

pub(crate) struct Sessions {
    /// The first serves the first size that is asked for.
    open: Vec<Session>,
    sizes: Vec<usize>,
    /// `None` if one session serves all sizes.
    reopen: Option<Reopen>,
}

impl Batches {
    pub fn largest(self) -> usize {
        let (Batches::Free(largest) | Batches::Stepped(largest) | Batches::Fixed(largest)) = self;
        largest
    }

    pub fn is_padded(self) -> bool {
        !matches!(self, Batches::Free(_)) && self.largest() > 1
    }

    /// In rising order. Of free batches, only the smallest and the largest.
    pub fn sizes(self) -> impl Iterator<Item = usize> {
        let smaller = match self {
            Batches::Free(_) => &SMALLER[..1],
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

    /// The fewest images in a run whose last digits are those of a full batch. For one image, a CPU sums in another order.
    pub(crate) fn steady_min(self) -> usize {
        if matches!(self, Batches::Free(2..)) { 2 } else { 1 }
    }
}

impl Sessions {
    pub(crate) fn one(session: Session) -> Sessions {
        Sessions {
            open: vec![session],
            sizes: Vec::new(),
            reopen: None,
        }
    }

    pub(crate) fn for_each_size(first: Session, reopen: Reopen) -> Sessions {
        Sessions {
            reopen: Some(reopen),
            ..Sessions::one(first)
        }
    }

    /// Whether they are those of a GPU.
    pub(crate) fn keep_shapes(&self) -> bool {
        self.reopen.is_some()
    }

    /// For facts about the file.
    pub(crate) fn any(&self) -> &Session {
        &self.open[0]
    }

    pub(crate) fn of(&mut self, images: usize) -> Result<&mut Session, Error> {
        let Some(reopen) = &self.reopen else {
            return Ok(&mut self.open[0]);
        };
        let at = self.sizes.iter().take_while(|&&size| size != images).count();
        if at == self.open.len() {
            self.open.push(reopen()?);
        }
        if at == self.sizes.len() {
            self.sizes.push(images);
        }
        Ok(&mut self.open[at])
    }
}

impl std::fmt::Debug for Sessions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sessions")
            .field("sizes", &self.sizes)
            .finish_non_exhaustive()
    }
}
