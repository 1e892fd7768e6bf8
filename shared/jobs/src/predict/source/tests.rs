mod listing;
mod mock;
mod reading;

use super::*;
use crate::predict::files::Files;
use crate::predict::shard::{Member, ShardEnd};
use parquet::data_type::{ByteArray, ByteArrayType};
use parquet::file::writer::SerializedFileWriter;
use std::io::{Cursor, Write};

const PNG: &[u8] = b"\x89PNG\r\n\x1a\n";
const FORMATS: [&str; 5] = ["tar", "tar.gz", "tar.zst", "zip", "parquet"];

type NamedFile = (String, Vec<u8>);

/// A container in the format that its name ends in.
fn packed(name: &str, files: &[NamedFile]) -> Vec<u8> {
    match name.rsplit('.').next().unwrap() {
        "gz" => {
            let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::none());
            gzip.write_all(&packed("tar", files)).unwrap();
            gzip.finish().unwrap()
        }
        "zst" => zstd::encode_all(&packed("tar", files)[..], 1).unwrap(),
        "zip" => {
            let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
            for (name, bytes) in std::collections::BTreeMap::from_iter(files.iter().cloned()) {
                zip.start_file(name, zip::write::SimpleFileOptions::default())
                    .unwrap();
                zip.write_all(&bytes).unwrap();
            }
            zip.finish().unwrap().into_inner()
        }
        "parquet" => parquet_of(files),
        _ => crate::convert::tests::tar_of(files),
    }
}

/// Its first row group has half of the rows, and the others are small. The first of its columns of paths is empty.
fn parquet_of(files: &[NamedFile]) -> Vec<u8> {
    let schema = "message rows { required group image { required binary bytes; required binary path (UTF8); } required binary file (UTF8); }";
    let schema = parquet::schema::parser::parse_message_type(schema).unwrap();
    let mut writer = SerializedFileWriter::new(Vec::new(), schema.into(), Default::default()).unwrap();
    let (first, rest) = files.split_at(files.len().div_ceil(2));
    for rows in [first].into_iter().chain(rest.chunks(100)) {
        let mut group = writer.next_row_group().unwrap();
        for position in 0..3 {
            let cell =
                |(name, bytes): &NamedFile| ByteArray::from([&bytes[..], &[], name.as_bytes()][position]);
            let cells = Vec::from_iter(rows.iter().map(cell));
            let mut column = group.next_column().unwrap().unwrap();
            column
                .typed::<ByteArrayType>()
                .write_batch(&cells, None, None)
                .unwrap();
            column.close().unwrap();
        }
        group.close().unwrap();
    }
    writer.into_inner().unwrap()
}

fn open(path: &Path) -> anyhow::Result<Source> {
    let out = Place::of(path.with_file_name("table.csv").to_str().unwrap())?;
    Source::open(path.to_str().unwrap(), &out)
}

fn list(source: &Source, range: &NameRange) -> anyhow::Result<Vec<Listed>> {
    let mut all = Vec::new();
    source.list(range, &mut |listed| {
        all.push(listed);
        Ok(true)
    })?;
    Ok(all)
}

/// The images and shards of a source, and their reader.
fn items(source: &Source) -> (Vec<Item>, Files) {
    let item = |listed| match listed {
        Listed::Image(item) | Listed::Shard(item) => Some(item),
        Listed::Unusable(_) | Listed::Other(_) | Listed::Bin(_) => None,
    };
    let items = Vec::from_iter(
        list(source, &NameRange::default())
            .unwrap()
            .into_iter()
            .filter_map(item),
    );
    (
        items.clone(),
        Files::new(source.root.clone(), source.is_file, items),
    )
}

fn stream(files: &Files, shard: &Item, wants_bytes: bool) -> anyhow::Result<(Vec<Member>, ShardEnd)> {
    let mut members = Vec::new();
    let end = files.stream(shard, &|_| wants_bytes, &mut |member| {
        members.push(member);
        Ok(())
    })?;
    Ok((members, end))
}
