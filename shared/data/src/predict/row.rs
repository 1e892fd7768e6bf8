//! A stored row: a name, the content that it had, and the answer to that content.

use super::corrections::{Correction, VERSION};
use super::source::container_of;
use super::view::KeptAnswer;
use crate::pass::listing::Item;
use imgcalc_codec::sealed::checksum;
use twox_hash::XxHash3_64;

/// The numbers are stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum RowKind {
    #[default]
    Answer = 0,
    /// The payload's text is the reason.
    Error = 1,
    /// A file that was listed unread, and is no image.
    NoImage = 2,
    /// An image in a shard that a census has found.
    Waiting = 3,
    /// Says that a shard was read to its end. The name is the shard's with a slash, `bytes` is the number of its images, and the
    /// payload's text is its `ShardEnd`.
    ShardEnd = 4,
    /// An error that follows from the listing or from a `ShardEnd`, and is stored only for the writers of the table.
    Unusable = 5,
}

/// The hashes of a file's bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Content {
    /// XXH3, by which answers are found.
    pub(super) checksum: u64,
    /// The start of BLAKE3, which rules out a collision. Rows of version 0.4 lack it.
    pub(super) digest: Option<[u8; 16]>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Row {
    pub(super) name: String,
    pub(super) kind: RowKind,
    pub(super) payload: KeptAnswer,
    pub(super) bytes: u64,
    /// See [`Stamper`].
    pub(super) stamp: u64,
    /// `None` if the file was not read.
    pub(super) content: Option<Content>,
    /// Where the image lies in its shard, if it can be read alone.
    pub(super) offset: Option<u64>,
    /// The number of the run that has given the row; 0 for version 0.4.
    pub(super) run: u64,
    /// The id of its round, which says under which proof a student has answered.
    pub(super) round: u64,
    /// See [`VERSION`].
    pub(super) version: u32,
    /// For an image of 16 bits, its brightest level and the level that became white.
    pub(super) levels: Option<(u16, u16)>,
    /// Why this row of an earlier version never counts.
    pub(super) correction: Option<Correction>,
    pub(super) is_by_student: bool,
    /// Whether its error need not be the file's fault, so that the next run tries again.
    pub(super) is_passing: bool,
    /// Whether the answer was taken from another row with the same content.
    pub(super) is_reused: bool,
    /// Whether it stands in for that other row under its proof.
    pub(super) is_moved: bool,
    /// Whether its file had gone or changed when the row was last compacted.
    pub(super) is_gone: bool,
}

/// Makes stamps, which show without reading a file that it is the one that a row was made of. They cover the source's path, because
/// the files of another source may have the same names, lengths and times.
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

impl RowKind {
    pub(super) const ALL: [RowKind; 6] = [
        RowKind::Answer,
        RowKind::Error,
        RowKind::NoImage,
        RowKind::Waiting,
        RowKind::ShardEnd,
        RowKind::Unusable,
    ];

    /// Whether it is what became of an image.
    pub(super) fn is_result(self) -> bool {
        matches!(self, RowKind::Answer | RowKind::Error)
    }

    pub(super) fn is_in_table(self) -> bool {
        self.is_result() || self == RowKind::Unusable
    }
}

impl Content {
    pub(super) fn of(file: &[u8]) -> Content {
        Content {
            checksum: checksum(file),
            digest: blake3::hash(file).as_bytes().first_chunk().copied(),
        }
    }

    pub(super) fn matches(self, other: Content) -> bool {
        let digests = self.digest.zip(other.digest);
        self.checksum == other.checksum && digests.is_none_or(|(first, second)| first == second)
    }
}

impl Row {
    /// A row without a name, whose payload is this text.
    pub(super) fn of_text(kind: RowKind, text: String) -> Row {
        Row {
            kind,
            payload: KeptAnswer {
                json: text,
                values: Vec::new(),
            },
            version: VERSION,
            ..Row::default()
        }
    }

    pub(super) fn has_content(&self, bytes: u64, content: Option<Content>) -> bool {
        let both = self.content.zip(content);
        self.bytes == bytes && both.is_some_and(|(first, second)| first.matches(second))
    }

    /// Of several rows that count for one image, the one with the highest rank is taken.
    pub(super) fn rank(&self) -> impl Ord + use<> {
        (!self.is_passing, !self.is_by_student)
    }

    /// The memory that it takes.
    pub(super) fn size(&self) -> usize {
        size_of::<Row>() + self.name.len() + self.payload.json.len() + self.payload.values.len()
    }
}
