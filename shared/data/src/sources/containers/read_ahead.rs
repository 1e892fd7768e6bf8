//! Turns the many small reads of a container's reader into few large ones, which run ahead of it on other threads.
//!
//! A reader first looks for the container's index, and gets blocks of growing size. It then announces the ranges that it will read.
//! Other reads still work, but each takes a request.

use crate::sources::blob::{Blob, Pieces, Place};
use bytes::Bytes;
use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

/// Size of the largest request. A file up to this size is read whole.
pub(super) const PIECE_BYTES: u64 = 4 << 20;
/// Size of the first block that is read in search of a header or an index.
const BLOCK_BYTES_MIN: u64 = 8 << 10;
/// Number of requests that run ahead of the reader.
const PIECES_AHEAD: usize = 4;
/// Numbers of pieces that are kept while the index is read, which happens twice in a zip file, and afterwards.
const INDEX_PIECES_KEPT: usize = 64;
const PIECES_KEPT: usize = 3;
/// Skipping fewer bytes than this costs more than reading them, on a disk and in a store.
const DISK_GAP_BYTES: u64 = 64 << 10;
const STORE_GAP_BYTES: u64 = 2 << 20;

pub(super) struct ReadAhead {
    /// Its pieces are exactly the ranges that are asked for.
    file: Blob,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The most recently used first.
    kept: VecDeque<(Range<u64>, Bytes)>,
    requested: VecDeque<(Range<u64>, JoinHandle<io::Result<Bytes>>)>,
    /// The announced pieces that follow those.
    planned: VecDeque<Range<u64>>,
    has_plan: bool,
    /// Whether the reader is jumping from header to header, so that nothing is read ahead.
    is_skipping: bool,
    /// Size of the last block that was read in search of a header or an index.
    block_bytes: u64,
    /// Why the first read failed. No other is tried after it.
    failure: Option<String>,
}

impl ReadAhead {
    pub(super) fn new(file: Blob) -> Arc<ReadAhead> {
        let state = Mutex::default();
        Arc::new(ReadAhead { file, state })
    }

    pub(super) fn blob(self: &Arc<Self>) -> Arc<Blob> {
        Arc::new(Blob {
            place: Place::Pieces(self.clone()),
            bytes: self.file.bytes,
        })
    }

    /// The smallest gap between two reads that is worth skipping.
    pub(super) fn gap_bytes(&self) -> u64 {
        if self.file.is_remote() {
            STORE_GAP_BYTES
        } else {
            DISK_GAP_BYTES
        }
    }

    /// Announces all further reads in their order. Within a range of up to [`PIECE_BYTES`], any order is as fast.
    pub(super) fn plan(&self, ranges: impl IntoIterator<Item = Range<u64>>) {
        let pieces = |range: Range<u64>| {
            let end = range.end.min(self.file.bytes);
            let starts = (range.start..end).step_by(PIECE_BYTES as usize);
            starts.map(move |start| start..end.min(start + PIECE_BYTES))
        };
        let mut state = self.state();
        state.requested.clear();
        state.planned = ranges.into_iter().flat_map(pieces).collect();
        state.has_plan = true;
    }

    /// Says that the next so many bytes of the plan are not needed after all.
    pub(super) fn skip(&self, bytes: u64) {
        if bytes >= self.gap_bytes() {
            let mut state = self.state();
            state.is_skipping = true;
            state.block_bytes = 0;
        }
    }

    /// Reads ahead again after [`ReadAhead::skip`].
    pub(super) fn resume(&self) {
        self.state().is_skipping = false;
    }

    /// Fails if a read has failed, which says nothing about the contents of the file.
    pub(super) fn check(&self) -> anyhow::Result<()> {
        self.state()
            .failure
            .clone()
            .map_or(Ok(()), |why| Err(anyhow::Error::msg(why)))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A piece that holds the first wanted byte.
    fn fetch(&self, state: &mut State, wanted: Range<u64>) -> io::Result<(Range<u64>, Bytes)> {
        let start = wanted.start;
        if let Some(position) = state
            .requested
            .iter()
            .position(|(range, _)| range.contains(&start))
        {
            let (range, request) = state
                .requested
                .drain(..=position)
                .next_back()
                .expect("it was just found");
            self.request_more(state);
            let bytes = request
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
            return Ok((range, bytes));
        }
        let range = if let Some(position) = state.planned.iter().position(|range| range.contains(&start)) {
            state.requested.clear();
            let mut range = state
                .planned
                .drain(..=position)
                .next_back()
                .expect("it was just found");
            if state.is_skipping {
                let end = range.end.min(start + state.next_block_bytes());
                if end < range.end {
                    state.planned.push_front(end..range.end);
                }
                range = start..end;
            }
            self.request_more(state);
            range
        } else if self.file.bytes <= PIECE_BYTES {
            0..self.file.bytes
        } else if state.has_plan {
            start..wanted.end.min(start + PIECE_BYTES)
        } else {
            state.block_around(start, self.file.bytes)
        };
        Ok((range.clone(), self.file.piece(range)?))
    }

    fn request_more(&self, state: &mut State) {
        while !state.is_skipping
            && state.requested.len() < PIECES_AHEAD
            && let Some(range) = state.planned.pop_front()
        {
            let file = self.file.clone();
            state
                .requested
                .push_back((range.clone(), std::thread::spawn(move || file.piece(range))));
        }
    }
}

impl State {
    fn next_block_bytes(&mut self) -> u64 {
        self.block_bytes = (2 * self.block_bytes).clamp(BLOCK_BYTES_MIN, PIECE_BYTES);
        self.block_bytes
    }

    /// A block that overlaps no kept piece. It is aligned, because the index of a zip file is searched for backwards.
    fn block_around(&mut self, offset: u64, file_bytes: u64) -> Range<u64> {
        let size = self.next_block_bytes();
        let start = offset / size * size;
        let mut block = start..file_bytes.min(start + size);
        for (kept, _) in &self.kept {
            if kept.end <= offset {
                block.start = block.start.max(kept.end);
            } else {
                block.end = block.end.min(kept.start);
            }
        }
        block
    }
}

impl Pieces for ReadAhead {
    fn piece(&self, wanted: Range<u64>) -> io::Result<Bytes> {
        let mut state = self.state();
        if let Some(why) = &state.failure {
            return Err(io::Error::other(why.clone()));
        }
        let start = wanted.start;
        let position = state.kept.iter().position(|(range, _)| range.contains(&start));
        let (range, bytes) = match position.and_then(|position| state.kept.remove(position)) {
            Some(piece) => piece,
            None => self
                .fetch(&mut state, wanted)
                .inspect_err(|error| state.failure = Some(error.to_string()))?,
        };
        let rest = bytes.slice((start - range.start) as usize..);
        let kept_max = if state.has_plan {
            PIECES_KEPT
        } else {
            INDEX_PIECES_KEPT
        };
        state.kept.push_front((range, bytes));
        state.kept.truncate(kept_max);
        Ok(rest)
    }

    fn is_remote(&self) -> bool {
        false
    }
}
