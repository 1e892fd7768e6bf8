//! A batch: the records of one write, under one checksum. [`super`] shows the format.
//!
//! A reader must know whether a batch that does not match its checksum was torn by a crash, and so never
//! acknowledged, or altered later. A torn write leaves whole sectors as they were before, which is all zeros.
//! So every sector of a batch is written with at least two non-zero bytes: a single flipped bit never makes a
//! written sector look unwritten.

use super::SECTOR_BYTES;
use super::bytes::{checksum, mixed, put_u32, put_u64, u32_at, u64_at};
use super::error::{Fault, damaged};
use super::record::{self, Record};

const MAGIC: [u8; 4] = *b"btch";
const TRAILER: [u8; 8] = *b"endbatch";

/// Length of a batch's header; the body follows.
pub(super) const HEADER_BYTES: u64 = 48;

/// The position of a batch. The checksum covers it along with the batch's own bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Position {
    /// Sequence number of the segment.
    pub sequence: u64,
    /// Bytes from the start of the segment.
    pub offset: u64,
    /// Number of the batch, counted from 1 through all segments.
    pub number: u64,
    /// Running checksum of the previous batch, which covers the checksum of the batch before that, and so on.
    pub before: u64,
}

impl Position {
    /// The next position at which the header fits in one sector, so that a crash leaves all of it or none of it.
    pub fn fitted(self) -> Position {
        let left = SECTOR_BYTES - self.offset % SECTOR_BYTES;
        Position {
            offset: if left < HEADER_BYTES {
                self.offset + left
            } else {
                self.offset
            },
            ..self
        }
    }

    /// The position after a batch of `bytes` bytes at this position; `before` is the batch's running checksum.
    pub fn after(self, bytes: u64, before: u64) -> Position {
        Position {
            offset: self.offset + bytes,
            number: self.number + 1,
            before,
            ..self
        }
    }
}

/// Length of a batch whose records take up `records_bytes` bytes.
pub(super) fn bytes(records_bytes: usize) -> u64 {
    HEADER_BYTES + (records_bytes as u64).next_multiple_of(8) + TRAILER.len() as u64
}

/// Writes a batch for a fitted position into the buffer. `records` appends the records and returns how many there are.
/// Returns the position after the batch.
pub(super) fn write(
    buffer: &mut Vec<u8>,
    position: Position,
    records: impl FnOnce(&mut Vec<u8>) -> u32,
) -> Position {
    buffer.clear();
    buffer.resize(HEADER_BYTES as usize, 0);
    let count = records(buffer);
    buffer.resize(buffer.len().next_multiple_of(8), 0);
    let body = HEADER_BYTES as usize..buffer.len();
    buffer.extend_from_slice(&TRAILER);
    let mut mask = 0;
    while has_bare_sector(buffer, position.offset) {
        apply_mask(&mut buffer[body.clone()], mask);
        mask += 1;
        apply_mask(&mut buffer[body.clone()], mask);
    }
    buffer[..4].copy_from_slice(&MAGIC);
    let total = buffer.len();
    put_u32(buffer, 4, total as u32);
    put_u64(buffer, 8, position.number);
    put_u64(buffer, 16, position.before);
    put_u32(buffer, 24, mask);
    put_u32(buffer, 28, count);
    let body_sum = checksum(&buffer[HEADER_BYTES as usize..]);
    put_u64(buffer, 32, body_sum);
    let sum = header_sum(buffer, position.sequence, position.offset);
    put_u64(buffer, 40, sum);
    position.after(total as u64, sum)
}

/// What a reader finds at a position.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Seen {
    /// Nothing was written here, or the first sector of the batch was lost.
    Nothing,
    /// A batch with lost sectors.
    Torn,
    /// A complete batch, and the position after it.
    Batch(Vec<Record>, Position),
}

/// Reads what is at a fitted position of a segment.
pub(super) fn read(segment: &[u8], position: Position) -> Result<Seen, Fault> {
    let at = position.offset;
    let Some(header) = segment[at as usize..].first_chunk::<{ HEADER_BYTES as usize }>() else {
        return Ok(Seen::Nothing);
    };
    if header.iter().all(|byte| *byte == 0) {
        return Ok(Seen::Nothing);
    }
    if !header_is_intact(header, position.sequence, at) {
        return damaged(format!(
            "the header of the batch at byte {at} does not match its checksum"
        ));
    }
    let bytes = u32_at(header, 4) as usize;
    if (u64_at(header, 8), u64_at(header, 16)) != (position.number, position.before) {
        return damaged(format!(
            "the batch at byte {at} does not follow the one before it"
        ));
    }
    let batch = segment[at as usize..].get(HEADER_BYTES as usize + TRAILER.len()..bytes);
    if batch.is_none() {
        return damaged(format!(
            "the batch at byte {at} has an impossible length of {bytes} bytes"
        ));
    }
    let body = &segment[at as usize + HEADER_BYTES as usize..at as usize + bytes];
    if checksum(body) != u64_at(header, 32) {
        let ends = at + bytes as u64;
        return if has_blank_sector(segment, at, ends) {
            Ok(Seen::Torn)
        } else {
            damaged(format!("the batch at byte {at} does not match its checksum"))
        };
    }
    let mut plain;
    let mut rest = &body[..body.len() - TRAILER.len()];
    if u32_at(header, 24) != 0 {
        plain = rest.to_vec();
        apply_mask(&mut plain, u32_at(header, 24));
        rest = &plain;
    }
    let mut records = Vec::new();
    for _ in 0..u32_at(header, 28) {
        records.push(record::next(&mut rest)?);
    }
    if rest.len() >= 8 {
        return damaged(format!("the batch at byte {at} holds more than its records"));
    }
    Ok(Seen::Batch(
        records,
        position.after(bytes as u64, u64_at(header, 40)),
    ))
}

/// The length of a segment without the zeros at its end, which are most of a new one.
pub(super) fn written_bytes(mut segment: &[u8]) -> usize {
    while let Some(before) = segment.strip_suffix(&[0; 512]) {
        segment = before;
    }
    segment
        .iter()
        .rposition(|byte| *byte != 0)
        .map_or(0, |last| last + 1)
}

/// Finds the header of a batch with a higher number than `number`, at or after position `from`. If there is
/// one, a batch before it is missing.
pub(super) fn find_later(segment: &[u8], sequence: u64, from: u64, number: u64) -> Option<u64> {
    let written = written_bytes(segment) as u64;
    (from.next_multiple_of(8)..written).step_by(8).find(|at| {
        let rest = &segment[*at as usize..];
        rest.starts_with(&MAGIC)
            && rest
                .first_chunk::<{ HEADER_BYTES as usize }>()
                .is_some_and(|header| u64_at(header, 8) > number && header_is_intact(header, sequence, *at))
    })
}

fn header_is_intact(header: &[u8], sequence: u64, position: u64) -> bool {
    header.starts_with(&MAGIC) && u64_at(header, 40) == header_sum(header, sequence, position)
}

fn header_sum(header: &[u8], sequence: u64, position: u64) -> u64 {
    let mut covered = [0; 56];
    put_u64(&mut covered, 0, sequence);
    put_u64(&mut covered, 8, position);
    covered[16..].copy_from_slice(&header[..40]);
    checksum(&covered)
}

/// XORs the bytes with a pseudo-random mask, so a second call restores the bytes. Mask 0 changes nothing.
fn apply_mask(body: &mut [u8], mask: u32) {
    if mask == 0 {
        return;
    }
    for (chunk, number) in body.chunks_mut(8).zip(u64::from(mask) << 32..) {
        for (byte, other) in chunk.iter_mut().zip(mixed(number).to_le_bytes()) {
            *byte ^= other;
        }
    }
}

/// Whether any sector after the one with the header would be written with fewer than two non-zero bytes. The last
/// sector always contains the trailer.
fn has_bare_sector(batch: &[u8], position: u64) -> bool {
    let header_sector = (SECTOR_BYTES - position % SECTOR_BYTES) as usize;
    let rest = batch.get(header_sector..).unwrap_or_default();
    rest.chunks(SECTOR_BYTES as usize)
        .any(|sector| sector.iter().filter(|byte| **byte != 0).take(2).count() < 2)
}

/// Whether any sector after the one with the header is still all zeros.
fn has_blank_sector(segment: &[u8], from: u64, to: u64) -> bool {
    let second = (from / SECTOR_BYTES + 1) * SECTOR_BYTES;
    let rest = segment.get(second as usize..to as usize).unwrap_or_default();
    rest.chunks(SECTOR_BYTES as usize)
        .any(|sector| sector.iter().all(|byte| *byte == 0))
}
