//! Containers that hold whole samples, so that each can be read without the others.

use super::{Rows, Spool, is_shard, parts, stem};
use crate::sources::names::{ends_in, folder_of, joined, last, split_of};
use crate::sources::note::Findings;
use crate::sources::options::Options;
use crate::sources::scan::{Entry, Scan};
use std::collections::BTreeMap;

/// Containers are tried although this many images lie beside them, such as the pictures of a README.
const LOOSE_MAX: usize = 100;
/// A sample of smaller shards is drawn from all their images.
const WHOLE_BYTES_MAX: u64 = 1 << 30;
/// For each split, the most tar files whose start is read for a sample, and the most Parquet files that are read for it.
const SAMPLED_TARS: usize = 1024;
const SAMPLED_TABLES: usize = 16;

type Opened = (Scan, Vec<(Entry, usize, Rows)>);

pub fn may_hold_the_images(scan: &Scan) -> bool {
    !scan.containers.is_empty() && scan.images.len() <= LOOSE_MAX
}

pub fn is_table(file: &Entry) -> bool {
    ends_in(
        &file.name,
        &["csv", "tsv", "jsonl", "csv.gz", "tsv.gz", "jsonl.gz"],
    )
}

/// Whether the labels may be outside the containers.
pub fn need_a_table(scan: &Scan, options: &Options) -> bool {
    !options.labels.none && (!options.labels.files.is_empty() || scan.texts.iter().any(is_table))
}

pub fn is_parquet(file: &Entry) -> bool {
    ends_in(&file.name, &["parquet", "pq"])
}

/// Takes the shards out of a scan, each with the split that its name or its folder stands for. Parquet files beside tar files
/// only describe those.
pub fn take(scan: &mut Scan) -> Vec<Entry> {
    let tars = Vec::from_iter(scan.containers.iter().filter(|file| !is_parquet(file)));
    let are_shards = tars
        .iter()
        .all(|file| !ends_in(&file.name, &["zip"]) && (tars.len() > 3 || is_shard(stem(&file.name))));
    if !may_hold_the_images(scan) || !are_shards {
        return Vec::new();
    }
    let are_tables = tars.is_empty();
    let mut shards = Vec::from_iter(
        scan.containers
            .extract_if(.., |file| is_parquet(file) == are_tables),
    );
    for (part, shard) in parts(&shards, scan.is_file).into_iter().zip(&mut shards) {
        shard.part = part.or_else(|| folder_of(&shard.name).rsplit('/').find_map(split_of));
    }
    shards
}

/// Lists all files of a shard.
pub fn open(shard: &Entry, spool: &Spool, options: &Options) -> anyhow::Result<Opened> {
    // Without its split, the name of a shard such as `train/cat.tar` still gives its class.
    let part = shard.part.filter(|_| is_shard(stem(&shard.name)));
    let mut scan = Scan {
        containers: vec![Entry {
            part,
            ..shard.clone()
        }],
        hidden: Some(Vec::new()),
        ..Scan::default()
    };
    scan.allow_for_containers();
    let rows = super::open(&mut scan, spool, options, &(), &mut Findings::default())?;
    Ok((scan, rows))
}

/// Keeps evenly spaced shards of a large source. Returns how many images to read from the start of each, by its name.
pub(super) fn sample(scan: &mut Scan, wanted: u32, findings: &mut Findings) -> BTreeMap<String, usize> {
    let mut splits: BTreeMap<_, Vec<Entry>> = BTreeMap::new();
    if scan.containers.iter().map(|file| file.blob.bytes).sum::<u64>() > WHOLE_BYTES_MAX {
        take(scan)
            .into_iter()
            .for_each(|shard| splits.entry(shard.part).or_default().push(shard));
    }
    scan.containers.retain(|_| splits.is_empty());
    let mut counts = BTreeMap::new();
    for shards in splits.into_values() {
        let kept = shards.len().min(if is_parquet(&shards[0]) {
            SAMPLED_TABLES
        } else {
            SAMPLED_TARS
        });
        for shard in (0..kept).map(|nth| &shards[nth * shards.len() / kept]) {
            counts.insert(shard.name.clone(), (wanted as usize).div_ceil(kept));
            scan.containers.push(Entry {
                part: None,
                ..shard.clone()
            });
        }
        findings.warnings.add(
            crate::sources::note::PARTLY_READ,
            format!("{kept} of {}", shards.len()),
        );
    }
    counts
}

/// What the files of one sample share: their path up to the first dot of their name.
pub fn key(path: &str) -> &str {
    last(path)
        .find('.')
        .map_or(path, |dot| &path[..path.len() - last(path).len() + dot])
}

/// The name of a shard as a plain tar file.
pub fn as_tar(name: &str) -> String {
    joined([folder_of(name), stem(name)]) + ".tar"
}
