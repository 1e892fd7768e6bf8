//! Tells without reading a file whether it is the one that a row was made of.

use super::source::container_of;
use crate::pass::listing::Item;
use imgcalc_codec::sealed::checksum;
use twox_hash::XxHash3_64;

/// Makes stamps. They cover the source's path, because the files of another source may have the same names, lengths and times.
#[derive(Clone, Copy)]
pub(super) struct Stamper(u64);

impl Stamper {
    pub(super) fn new(source: &str) -> Stamper {
        Stamper(checksum(source.as_bytes()))
    }

    /// An image in a shard has the shard's stamp.
    pub(super) fn of(self, item: &Item) -> u64 {
        self.without_inode(item) ^ container_of(item).unwrap_or(item).inode.unwrap_or(0)
    }

    /// Whether a row with this stamp was made of this file.
    pub(super) fn fits(self, stamp: u64, item: &Item) -> bool {
        stamp == self.of(item) || stamp == self.without_inode(item) || stamp == self.released(item.changed)
    }

    fn without_inode(self, item: &Item) -> u64 {
        let file = container_of(item).unwrap_or(item);
        XxHash3_64::oneshot_with_seed(self.released(file.changed), &file.bytes.to_le_bytes())
    }

    /// The stamp for a row of version 0.4, which does not know the length of its shard.
    pub(super) fn released(self, changed: i64) -> u64 {
        XxHash3_64::oneshot_with_seed(self.0, &changed.to_le_bytes())
    }
}
