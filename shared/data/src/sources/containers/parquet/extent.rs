//! Checks that the footer of a Parquet file describes the whole file.
//!
//! Of files that `cat` has joined, the library finds only the last footer, and applies its offsets to the first file.

use crate::sources::blob::Blob;
use anyhow::ensure;
use memchr::memmem;
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData};

/// Starts and ends a file.
const MAGIC: &[u8] = b"PAR1";
/// Maximum number of bytes before a footer that it does not describe. Some writers put statistics or a Bloom filter there.
const SLACK_BYTES_MAX: u64 = 2 << 20;

pub(super) fn check(file: &Blob, metadata: &ParquetMetaData) -> anyhow::Result<()> {
    let groups = metadata.row_groups();
    let stated = metadata.file_metadata().num_rows();
    let rows = groups
        .iter()
        .map(|group| group.num_rows())
        .fold(0, i64::saturating_add);
    ensure!(
        rows >= stated,
        "it is damaged: its row groups have {rows} of its {stated} rows"
    );
    let trailer = file.bytes.saturating_sub(8);
    let footer_bytes = file.part(trailer..trailer + 4)?;
    let footer_start = trailer.saturating_sub(u32::from_le_bytes(footer_bytes[..].try_into()?).into());
    let ends = groups.iter().flat_map(|group| group.columns()).map(end_of);
    // If other files come first, this is their length plus the slack.
    let surplus = footer_start.saturating_sub(ends.fold(MAGIC.len() as u64, u64::max));
    if surplus == 0 {
        return Ok(());
    }
    let before = file.part(surplus.saturating_sub(SLACK_BYTES_MAX)..surplus + MAGIC.len() as u64)?;
    ensure!(
        !before.ends_with(MAGIC) && memmem::find(&before, &MAGIC.repeat(2)).is_none(),
        "it consists of several Parquet files that were joined, and only one of them could be read; give them as separate files"
    );
    Ok(())
}

/// Where the last of a column's pages, indexes and filter ends.
fn end_of(column: &ColumnChunkMetaData) -> u64 {
    let end =
        |start: Option<i64>, bytes: Option<i32>| start.unwrap_or(0).saturating_add(bytes.unwrap_or(0).into());
    let start = column.dictionary_page_offset().filter(|&offset| offset > 0);
    let ends = [
        start
            .unwrap_or(column.data_page_offset())
            .saturating_add(column.compressed_size()),
        end(column.column_index_offset(), column.column_index_length()),
        end(column.offset_index_offset(), column.offset_index_length()),
        end(column.bloom_filter_offset(), column.bloom_filter_length()),
    ];
    ends.into_iter().fold(0, i64::max) as u64
}
