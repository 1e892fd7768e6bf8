//! Takes the values of images from the columns of a conversion: only the frequencies that are asked for.

use super::source::container_of;
use crate::convert::Converted;
use crate::pass::listing::Item;
use anyhow::{Context, ensure};
use imgcalc_codec::column::ColumnImage;
use imgcalc_codec::sealed::checksum;
use imgcalc_data::Base;
use imgcalc_data::columns::{self, Gates};
use imgcalc_data::dataset::{load_image_names, load_manifest};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use serde::{Deserialize, Serialize};
use std::collections::{HashMap, VecDeque};
use std::ops::Range;
use std::panic::resume_unwind;
use std::thread::{Builder, Scope, ScopedJoinHandle};

/// A row group is read only for at least one in so many of its images. For fewer, their files take less time.
const WANTED_MIN: usize = 16;
/// Row groups are read ahead as long as they would take at most so much memory, going by the latest.
const AHEAD_BYTES: usize = 512 << 20;

/// The row group that holds the images of a unit.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Group {
    base: String,
    dataset: Digest,
    images: Range<u32>,
    stored: Format,
    wanted: Format,
    /// That of each of the unit's images in it.
    places: Vec<u32>,
}

/// Hands over the images of a conversion until `each` returns false. In place of a time, each has a hash of the part that holds it.
pub(super) fn each_item(
    url: &str,
    name: Option<&str>,
    mut each: impl FnMut(Item) -> anyhow::Result<bool>,
) -> anyhow::Result<()> {
    let columns = Converted::open(&Base::open_existing(url)?, name)?;
    for part in &columns.parts {
        let changed = checksum(part.digest.to_string().as_bytes()).cast_signed();
        let names =
            load_image_names(&columns.base, part)?.context("the columns lack the names of their images")?;
        for name in names {
            if !each(Item {
                name,
                bytes: 0,
                changed,
                inode: None,
                origin: None,
            })? {
                return Ok(());
            }
        }
    }
    Ok(())
}

/// Moves the files that have not changed since their conversion out of `open`, into a unit for each row group. Without a listing of
/// the source, that is all of them.
pub(super) fn groups<'a>(
    columns: &Converted,
    wanted: Format,
    is_unlisted: bool,
    open: &mut Vec<&'a Item>,
) -> anyhow::Result<Vec<(Vec<&'a Item>, Group)>> {
    let stamps = if is_unlisted {
        HashMap::new()
    } else {
        columns.stamps()?
    };
    let is_unchanged = |item: &Item| {
        let file = container_of(item).unwrap_or(item);
        is_unlisted || stamps.get(&file.name) == Some(&(file.bytes, file.changed))
    };
    let mut candidates: HashMap<&str, usize> = open
        .iter()
        .enumerate()
        .filter(|(_, item)| is_unchanged(item))
        .map(|(at, item)| (&*item.name, at))
        .collect();
    let mut is_taken = vec![false; open.len()];
    let mut units = Vec::new();
    for part in &columns.parts {
        let names = load_image_names(&columns.base, part)?.unwrap_or_default();
        for images in columns::objects_of(part, part.splits.into()) {
            let own = names
                .get(images.start as usize..images.end as usize)
                .unwrap_or_default();
            let (places, found): (Vec<u32>, Vec<usize>) = (0..)
                .zip(own)
                .filter_map(|(place, name)| Some((place, candidates.remove(&**name)?)))
                .unzip();
            if found.is_empty() || !is_unlisted && WANTED_MIN * found.len() < images.len() {
                continue;
            }
            found.iter().for_each(|&at| is_taken[at] = true);
            let group = Group {
                base: columns.url().into(),
                dataset: part.digest,
                images,
                stored: columns.format,
                wanted,
                places,
            };
            units.push((found.into_iter().map(|at| open[at]).collect(), group));
        }
    }
    let mut is_taken = is_taken.into_iter();
    open.retain(|_| is_taken.next() == Some(false));
    Ok(units)
}

/// The images of a unit, and the bytes that were read.
type Values = (Vec<ColumnImage>, u64);

/// Reads the coming row groups, each on a thread of its own. One thread could not feed a large machine.
pub(super) struct Ahead<'scope, 'env> {
    scope: &'scope Scope<'scope, 'env>,
    threads: usize,
    coming: std::vec::IntoIter<&'env Group>,
    started: VecDeque<ScopedJoinHandle<'scope, (Reader, anyhow::Result<Values>)>>,
}

impl<'scope, 'env> Ahead<'scope, 'env> {
    pub(super) fn new(scope: &'scope Scope<'scope, 'env>, groups: Vec<&'env Group>, threads: usize) -> Self {
        Ahead {
            scope,
            threads,
            coming: groups.into_iter(),
            started: VecDeque::new(),
        }
    }

    /// Those of the next group.
    pub(super) fn values(&mut self) -> anyhow::Result<Values> {
        if self.started.is_empty() {
            self.start(Reader::default())?;
        }
        let thread = self.started.pop_front().context("no row group is left")?;
        let (mut reader, values) = thread.join().unwrap_or_else(|panic| resume_unwind(panic));
        let values = values?;
        let bytes = values.0.first().map_or(0, ColumnImage::shared_bytes);
        let wanted = (AHEAD_BYTES / bytes.max(1)).min(self.threads);
        for _ in self.started.len()..wanted {
            self.start(std::mem::take(&mut reader))?;
        }
        Ok(values)
    }

    fn start(&mut self, mut reader: Reader) -> std::io::Result<()> {
        if let Some(group) = self.coming.next() {
            let read = move || {
                let values = reader.values(group);
                (reader, values)
            };
            self.started
                .push_back(Builder::new().spawn_scoped(self.scope, read)?);
        }
        Ok(())
    }
}

/// Reads row groups, and keeps the latest base and manifest.
#[derive(Default)]
struct Reader(Option<(Base, imgcalc_shared::dataset::Manifest)>);

impl Reader {
    fn values(&mut self, group: &Group) -> anyhow::Result<Values> {
        let known = self
            .0
            .take()
            .filter(|(base, manifest)| base.url() == group.base && manifest.digest == group.dataset);
        let (base, manifest) = match known {
            Some(known) => self.0.insert(known),
            None => {
                let base = Base::open_existing(&group.base)?;
                let manifest = load_manifest(&base, &group.dataset)?;
                self.0.insert((base, manifest))
            }
        };
        let before = base.bytes_read();
        let keep = group.wanted.keep();
        let mut images = Vec::new();
        columns::read(
            base,
            manifest,
            group.stored,
            &group.images,
            keep,
            &Gates::new(1),
            |footer, prefix| {
                images = footer.images(prefix.clone(), keep, group.wanted.quant(), &group.places)?;
                Ok(())
            },
        )?;
        ensure!(
            images.len() == group.places.len(),
            "a row group in {} lacks some of its images",
            group.base
        );
        Ok((images, base.bytes_read() - before))
    }
}
