//! Writes ordinary files in the layout of the source. All that is no image is copied, so labels stay as they are.

use super::Conversion;
use super::input::Fetched;
use super::state::{Tally, Unit};
use crate::files::image_file::{EXTENSIONS, FILE_BYTES_MAX};
use crate::sources::blob::Place;
use crate::sources::cells::Cells;
use crate::sources::containers::{Rows, shards};
use crate::sources::names::{ends_in, last, plain, without_extension};
use crate::sources::scan::{Entry, Scan};
use anyhow::{Context, Error};
use rayon::prelude::*;
use serde_json::{Map, Value};
use std::collections::{BTreeMap, HashSet};

/// Maximum size of a file that is copied.
const COPIED_BYTES_MAX: u64 = 4 << 30;

/// Decides the names of converted images.
pub(super) struct Naming {
    /// A file that may name the images. They then keep their extensions too.
    table: Option<String>,
    /// Paths without extensions that several images have.
    shared: HashSet<String>,
}

fn stem(path: &str) -> &str {
    if ends_in(path, &EXTENSIONS) {
        without_extension(path)
    } else {
        path
    }
}

impl Naming {
    pub(super) fn of(scan: &Scan, has_shards: bool) -> Naming {
        let mut seen = HashSet::new();
        let shared = scan
            .images
            .iter()
            .map(|image| stem(image.path()))
            .filter(|&stem| !seen.insert(stem))
            .map(String::from)
            .collect();
        let is_table = |file: &&Entry| {
            let is_prose = ["readme", "licen"]
                .iter()
                .any(|word| plain(last(&file.name)).starts_with(word));
            if has_shards {
                shards::is_table(file)
            } else {
                !is_prose && !seen.contains(without_extension(file.path()))
            }
        };
        Naming {
            table: scan.texts.iter().find(is_table).map(|file| file.name.clone()),
            shared,
        }
    }

    pub(super) fn warning(&self) -> Option<String> {
        let why = "may name the images, so they keep their old extensions; decoders go by the content. Any coordinates in it still refer to the old sizes";
        self.table.as_ref().map(|table| format!("{table} {why}"))
    }

    /// `name` ends as the image's path does.
    fn renamed(&self, image: &Entry, name: &str, extension: &str) -> String {
        if self.table.is_some() || self.shared.contains(stem(image.path())) {
            name.into()
        } else {
            format!("{}.{extension}", stem(name))
        }
    }
}

fn converted(conversion: &Conversion, image: &Entry) -> anyhow::Result<Vec<u8>> {
    conversion
        .converter
        .file(&image.blob.read(FILE_BYTES_MAX).map_err(Error::msg)?)
}

fn copied(file: &Entry) -> anyhow::Result<Vec<u8>> {
    file.blob
        .read(COPIED_BYTES_MAX)
        .map_err(Error::msg)
        .with_context(|| format!("cannot copy {}", file.name))
}

pub(super) fn write(conversion: &Conversion, fetched: &Fetched) -> anyhow::Result<Unit> {
    let out = &conversion.state.out;
    let extension = conversion.converter.extension()?;
    let one = |&(file, is_image): &(&Entry, bool)| {
        let mut tally = Tally::default();
        if !is_image {
            out.put_temporary(file.path(), copied(file)?)?;
        } else if let Some(bytes) = tally.count(file.path(), file.blob.bytes, converted(conversion, file)) {
            out.put_temporary(
                &conversion.input.naming.renamed(file, file.path(), extension),
                bytes,
            )?;
        }
        anyhow::Ok(tally)
    };
    let mut unit = Unit::default();
    fetched
        .files
        .par_iter()
        .map(one)
        .collect::<anyhow::Result<Vec<_>>>()?
        .into_iter()
        .for_each(|one| unit.tally.add(one));
    if let Some(folder) = out.folder().filter(|_| !fetched.files.is_empty()) {
        // One wait for the disk instead of one for each file.
        sync(&folder)?;
    }
    for (shard, scan, rows) in &fetched.shards {
        out.put(
            &shards::as_tar(&shard.name),
            tar(conversion, shard, scan, rows.as_ref(), &mut unit.tally)?,
        )?;
    }
    Ok(unit)
}

fn sync(folder: &std::path::Path) -> std::io::Result<()> {
    #[cfg(target_os = "linux")]
    rustix::fs::syncfs(std::fs::File::open(folder)?)?;
    #[cfg(not(target_os = "linux"))]
    std::fs::File::open(folder).map(|_| rustix::fs::sync())?;
    Ok(())
}

/// The files of a shard that have one key.
#[derive(Default)]
struct Sample {
    /// Where its image was in the shard.
    place: u64,
    files: Vec<(String, Vec<u8>)>,
    images: usize,
    has_lost_one: bool,
}

/// A WebDataset shard with the samples in their order. One whose image cannot be used is left out whole.
fn tar(
    conversion: &Conversion,
    shard: &Entry,
    scan: &Scan,
    rows: Option<&Rows>,
    tally: &mut Tally,
) -> anyhow::Result<Vec<u8>> {
    let extension = conversion.converter.extension()?;
    let own = Naming::of(scan, true);
    let naming = Naming {
        table: own.table.or(conversion.input.naming.table.clone()),
        ..own
    };
    let inside = |file: &Entry| {
        file.name
            .get(shard.name.len() + 1..)
            .unwrap_or_default()
            .to_string()
    };
    let mut samples: BTreeMap<String, Sample> = BTreeMap::new();
    let files: Vec<_> = scan
        .images
        .par_iter()
        .map(|image| converted(conversion, image))
        .collect();
    for (row, (image, file)) in scan.images.iter().zip(files).enumerate() {
        let name = match rows {
            Some(_) => format!(
                "{}-{row}.{extension}",
                without_extension(last(&shard.name)).replace('.', "-")
            ),
            None => naming.renamed(image, &inside(image), extension),
        };
        let sample = samples.entry(shards::key(&name).into()).or_default();
        let Some(file) = tally.count(&image.name, image.blob.bytes, file) else {
            sample.has_lost_one = true;
            continue;
        };
        if let Place::Within(_, offset, _) = image.blob.place {
            sample.place = offset;
        }
        sample.images += 1;
        sample
            .files
            .extend(rows.map(|rows| (format!("{}.json", shards::key(&name)), json(&rows.cells, row))));
        sample.files.push((name, file));
    }
    for file in scan.texts.iter().chain(&scan.other_files) {
        let name = inside(file);
        samples
            .entry(shards::key(&name).into())
            .or_default()
            .files
            .push((name, copied(file)?));
    }
    for empty in &scan.skipped {
        samples
            .entry(shards::key(empty.name.get(shard.name.len() + 1..).unwrap_or_default()).into())
            .or_default()
            .has_lost_one = true;
    }
    let mut samples = Vec::from_iter(
        samples
            .into_values()
            .filter(|sample| sample.images > 0 || !sample.has_lost_one),
    );
    samples.sort_by_key(|sample| sample.place);
    let mut tar = tar::Builder::new(Vec::new());
    for (name, bytes) in samples.into_iter().flat_map(|sample| sample.files) {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o644);
        tar.append_data(&mut header, name, &bytes[..])?;
    }
    Ok(tar.into_inner()?)
}

/// The other columns of a row of a Parquet file. A label keeps its number, and its name stands beside it.
fn json(cells: &Cells, row: usize) -> Vec<u8> {
    let mut fields = Map::new();
    for (column, (heading, cell)) in cells.headings.iter().zip(&cells.rows[row]).enumerate() {
        let name = || {
            cells
                .class_names
                .get(column)?
                .as_ref()?
                .get(cell.parse::<usize>().ok()?)
        };
        fields.extend(name().map(|name| (format!("{heading}_name"), name.as_str().into())));
        let number = cell
            .parse()
            .ok()
            .map(Value::Number)
            .filter(|number| serde_json::to_string(number).is_ok_and(|text| text == cell));
        fields.insert(heading.clone(), number.unwrap_or_else(|| cell.into()));
    }
    Value::Object(fields).to_string().into()
}
