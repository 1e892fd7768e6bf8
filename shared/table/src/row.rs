//! A stored row: a name, the content that it had, and the answer to that content.

use super::corrections::{Correction, VERSION};
use super::view::KeptAnswer;
use imgcalc_codec::sealed::checksum;

/// The numbers are stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RowKind {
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
pub struct Content {
    /// XXH3, by which answers are found.
    pub checksum: u64,
    /// The start of BLAKE3, which rules out a collision. Rows of version 0.4 lack it.
    pub digest: Option<[u8; 16]>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Row {
    pub name: String,
    pub kind: RowKind,
    pub payload: KeptAnswer,
    pub bytes: u64,
    /// Shows without reading a file that it is the one that the row was made of.
    pub stamp: u64,
    /// `None` if the file was not read.
    pub content: Option<Content>,
    /// Where the image lies in its shard, if it can be read alone.
    pub offset: Option<u64>,
    /// The number of the run that has given the row; 0 for version 0.4.
    pub run: u64,
    /// The id of its round, which says under which proof a student has answered.
    pub round: u64,
    /// See [`VERSION`].
    pub version: u32,
    /// For an image of 16 bits, its brightest level and the level that became white.
    pub levels: Option<(u16, u16)>,
    /// Why this row of an earlier version never counts.
    pub correction: Option<Correction>,
    pub is_by_student: bool,
    /// Whether its error need not be the file's fault, so that the next run tries again.
    pub is_passing: bool,
    /// Whether the answer was taken from another row with the same content.
    pub is_reused: bool,
    /// Whether it stands in for that other row under its proof.
    pub is_moved: bool,
    /// Whether its file had gone or changed when the row was last compacted.
    pub is_gone: bool,
}

impl RowKind {
    pub const ALL: [RowKind; 6] = [
        RowKind::Answer,
        RowKind::Error,
        RowKind::NoImage,
        RowKind::Waiting,
        RowKind::ShardEnd,
        RowKind::Unusable,
    ];

    /// Whether it is what became of an image.
    pub fn is_result(self) -> bool {
        matches!(self, RowKind::Answer | RowKind::Error)
    }

    pub fn is_in_table(self) -> bool {
        self.is_result() || self == RowKind::Unusable
    }
}

impl Content {
    pub fn of(file: &[u8]) -> Content {
        Content {
            checksum: checksum(file),
            digest: blake3::hash(file).as_bytes().first_chunk().copied(),
        }
    }

    pub fn matches(self, other: Content) -> bool {
        let digests = self.digest.zip(other.digest);
        self.checksum == other.checksum && digests.is_none_or(|(first, second)| first == second)
    }
}

impl Row {
    /// A row without a name, whose payload is this text.
    pub fn of_text(kind: RowKind, text: String) -> Row {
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

    pub fn has_content(&self, bytes: u64, content: Option<Content>) -> bool {
        let both = self.content.zip(content);
        self.bytes == bytes && both.is_some_and(|(first, second)| first.matches(second))
    }

    /// Of several rows that count for one image, the one with the highest rank is taken.
    pub fn rank(&self) -> impl Ord + use<> {
        (!self.is_passing, !self.is_by_student)
    }

    /// The memory that it takes.
    pub fn size(&self) -> usize {
        size_of::<Row>() + self.name.len() + self.payload.json.len() + self.payload.values.len()
    }
}
