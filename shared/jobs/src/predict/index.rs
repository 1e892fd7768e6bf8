//! Finds the kept answer to some content, under whatever name it was stored.
//!
//! A run on a changed source sorts the checksums of all earlier answers into buckets, each with the number of its file:
//!
//! ```text
//! runs/NUMBER/buckets/…   where each of its blocks ends (u32) │ checksum (u64), file (u32) │ …
//! ```
//!
//! Workers read and cache single blocks. They compare the row itself before they use it, so a wrong index cannot give a wrong answer.

use super::catalog::Snapshot;
use super::row::{Content, Row};
use super::stored::unless_damaged;
use super::{Run, row_file};
use anyhow::Context;
use bytes::Bytes;
use rayon::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::{HashMap, VecDeque};
use std::hash::Hash;
use std::io::{BufWriter, Read, Seek, Write};
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

const ENTRY_BYTES: usize = 12;
/// The mean numbers of entries in a block and in a bucket. A bucket is sorted in memory.
const BLOCK_ENTRIES: u64 = if cfg!(test) { 4 } else { 512 };
const BUCKET_ENTRIES: u64 = if cfg!(test) { 16 } else { 4 << 20 };
/// Each bucket needs an open temporary file.
const BUCKETS_MAX: u64 = 512;
/// The number of files that are tried for content of which there are many copies.
const COPIES_MAX: usize = 8;
/// For blocks, and for rows.
const CACHE_BYTES: usize = 160 << 20;

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Index {
    files: Vec<String>,
    buckets: Vec<String>,
    /// In each bucket.
    blocks: u64,
}

#[derive(Default)]
pub(super) struct AnswerCache {
    blocks: Cache<(usize, Range<u64>), Bytes>,
    /// Sorted by checksum.
    rows: Cache<u32, Arc<[Row]>>,
}

/// Loads a value once, however many threads ask, and forgets the oldest values first.
struct Cache<K, V>(Mutex<Cached<K, V>>);

struct Cached<K, V> {
    values: HashMap<K, Arc<Mutex<Option<V>>>>,
    sizes: VecDeque<(K, usize)>,
    bytes: usize,
}

impl<K, V> Default for Cache<K, V> {
    fn default() -> Self {
        Cache(Mutex::new(Cached {
            values: HashMap::new(),
            sizes: VecDeque::new(),
            bytes: 0,
        }))
    }
}

impl<K: Clone + Eq + Hash, V: Clone> Cache<K, V> {
    /// `load` also returns the value's size.
    fn get(&self, key: K, load: impl FnOnce() -> anyhow::Result<(V, usize)>) -> anyhow::Result<V> {
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let cell = lock().values.entry(key.clone()).or_default().clone();
        let mut cell = cell.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(value) = &*cell {
            return Ok(value.clone());
        }
        let (value, bytes) = load()?;
        let mut cached = lock();
        cached.sizes.push_back((key, bytes));
        cached.bytes += bytes;
        while cached.bytes > CACHE_BYTES
            && let Some((oldest, bytes)) = cached.sizes.pop_front()
        {
            cached.values.remove(&oldest);
            cached.bytes -= bytes;
        }
        Ok(cell.insert(value).clone())
    }
}

/// The bucket of a checksum, and its block there. Both rise with it.
fn place_of(checksum: u64, buckets: usize, blocks: u64) -> (usize, usize) {
    let block = ((u128::from(checksum) * buckets as u128 * u128::from(blocks)) >> 64) as u64;
    ((block / blocks) as usize, (block % blocks) as usize)
}

/// Entries are big-endian, so that their bytes sort as their numbers do.
fn parse(entry: &[u8; ENTRY_BYTES]) -> (u64, u32) {
    let [checksum @ .., a, b, c, d] = *entry;
    (u64::from_be_bytes(checksum), u32::from_be_bytes([a, b, c, d]))
}

impl Index {
    /// `None` if there is nothing to find. Answers to the present listing are left out, so an interrupted run goes on as it began.
    pub(super) fn build(run: &Run, snapshot: &Snapshot) -> anyhow::Result<Option<Index>> {
        const FAILED: &str =
            "a temporary file for the index of answers cannot be written; TMPDIR chooses its folder";
        let listing = snapshot.catalog.listing;
        let files = snapshot.catalog.files.iter();
        let files = Vec::from_iter(
            files.filter(|file| file.contents.rows > 0 && file.contents.listing != Some(listing)),
        );
        if files.is_empty()
            || snapshot
                .facts
                .previous
                .is_some_and(|(_, previous)| previous == listing)
        {
            return Ok(None);
        }
        let rows: u64 = files.iter().map(|file| file.contents.rows).sum();
        let count = rows.div_ceil(BUCKET_ENTRIES).min(BUCKETS_MAX) as usize;
        let blocks = rows.div_ceil(BLOCK_ENTRIES * count as u64);
        let spools = (0..count).map(|_| tempfile::tempfile().map(BufWriter::new));
        let mut spools = spools.collect::<Result<Vec<_>, _>>().context(FAILED)?;
        let mut numbers = 0u32..;
        for some in files.chunks(256) {
            let read = some
                .par_iter()
                .map(|file| unless_damaged(row_file::checksums(&run.base, &file.key, file.bytes)));
            let lists = run.threads.install(|| read.collect::<anyhow::Result<Vec<_>>>())?;
            for (checksums, number) in lists.into_iter().zip(&mut numbers) {
                let mut checksums = checksums.unwrap_or_default();
                checksums.sort_unstable();
                checksums.dedup();
                for checksum in checksums {
                    let spool = &mut spools[place_of(checksum, count, blocks).0];
                    spool.write_all(&checksum.to_be_bytes()).context(FAILED)?;
                    spool.write_all(&number.to_be_bytes()).context(FAILED)?;
                }
            }
        }
        let mut buckets = Vec::new();
        for mut spool in spools {
            let mut bytes = Vec::new();
            spool.rewind().context(FAILED)?;
            spool.get_mut().read_to_end(&mut bytes)?;
            let entries = bytes.as_chunks_mut::<ENTRY_BYTES>().0;
            entries.sort_unstable_by_key(parse);
            let end = |block: usize| {
                entries.partition_point(|entry| place_of(parse(entry).0, count, blocks).1 <= block) as u32
            };
            let mut object = Vec::from_iter((0..blocks as usize).map(end).flat_map(u32::to_be_bytes));
            object.extend(bytes);
            buckets.push(run.base.put_content(&run.key("buckets"), object)?.key);
        }
        Ok(Some(Index {
            files: files.into_iter().map(|file| file.key.clone()).collect(),
            buckets,
            blocks,
        }))
    }

    /// The best row of this content among those that `counts` accepts.
    pub(super) fn find(
        &self,
        run: &Run,
        bytes: u64,
        content: Content,
        counts: impl Fn(&Row) -> bool,
    ) -> anyhow::Result<Option<Row>> {
        let (bucket, block) = place_of(content.checksum, self.buckets.len(), self.blocks);
        let read = |range: Range<u64>| {
            run.cache.blocks.get((bucket, range.clone()), || {
                // A response may share a far larger buffer.
                let bytes = Bytes::copy_from_slice(&run.base.get_range(&self.buckets[bucket], range)?);
                Ok((bytes.clone(), bytes.len()))
            })
        };
        let ends = read(0..4 * self.blocks)?;
        let end = |block: usize| u64::from(u32::from_be_bytes(ends.as_chunks().0[block]));
        let offset = |entries: u64| 4 * self.blocks + entries * ENTRY_BYTES as u64;
        let entries = read(offset(block.checked_sub(1).map_or(0, end))..offset(end(block)))?;
        let entries = entries.as_chunks::<ENTRY_BYTES>().0;
        let entries = &entries[entries.partition_point(|entry| parse(entry).0 < content.checksum)..];
        let checksum_of = |row: &Row| row.content.map(|content| content.checksum);
        let mut best: Option<Row> = None;
        for (_, file) in entries
            .iter()
            .map(parse)
            .take_while(|entry| entry.0 == content.checksum)
            .take(COPIES_MAX)
        {
            let rows = run.cache.rows.get(file, || {
                let key = self
                    .files
                    .get(file as usize)
                    .context("the index of answers is damaged; the same command continues")?;
                let mut rows = row_file::read(&run.base, key)?.unwrap_or_default();
                rows.retain(|row| row.kind.is_result() && !row.is_passing);
                rows.sort_by_cached_key(|row| (checksum_of(row), row.is_by_student));
                let size = rows.iter().map(Row::size).sum();
                Ok((rows.into(), size))
            })?;
            let rows = &rows[rows.partition_point(|row| checksum_of(row) < Some(content.checksum))..];
            let mut rows = rows
                .iter()
                .take_while(|row| checksum_of(row) == Some(content.checksum));
            match rows.find(|row| row.has_content(bytes, Some(content)) && counts(row)) {
                Some(row) if !row.is_by_student => return Ok(Some(row.clone())),
                row => best = best.or(row.cloned()),
            }
        }
        Ok(best)
    }
}
