//! The number of trials that run at the same time.

/// Maximum number of trials that run at the same time.
pub const PARALLEL_MAX: u16 = 1024;

/// The number of trials that run at the same time, and how it grew during the search. A change applies to
/// decisions made after the latest result available at the time of the change; earlier decisions stay the
/// same. The number never decreases: otherwise it would be unclear whether a running trial was started before or
/// after the change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Slots {
    first: usize,
    /// Each change with the sequence number of the last result before it, in ascending order.
    later: Vec<(u64, usize)>,
}

impl Slots {
    /// Starts with this number of slots.
    pub fn new(first: usize) -> Slots {
        let later = Vec::new();
        Slots { first, later }
    }

    /// Raises the number after the result with sequence number `after`. A smaller number has no effect. Changes
    /// must be added in the order in which they were made.
    pub fn raise(&mut self, after: u64, slots: usize) {
        if slots > self.now() {
            self.later.push((after, slots));
        }
    }

    /// The current number.
    pub fn now(&self) -> usize {
        self.before(u64::MAX)
    }

    /// The number that applies while the result with sequence number `next` is still missing.
    pub(super) fn before(&self, next: u64) -> usize {
        let made = self.later.iter().rev().find(|(after, _)| *after < next);
        made.map_or(self.first, |(_, slots)| *slots)
    }
}

impl From<usize> for Slots {
    fn from(first: usize) -> Slots {
        Slots::new(first)
    }
}
