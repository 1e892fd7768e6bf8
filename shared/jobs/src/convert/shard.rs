//! Converts a tar or Parquet file to a WebDataset shard. If its images go into columns, that shard holds all the rest.

use super::Conversion;
use super::inventory::{Inventory, Member, Role};
use super::maker::{Maker, Product};
use super::receipt::{Loss, Receipt, WHOLE_SHARD};
use super::target::checksum;
use anyhow::Context;
use imgcalc_data::labels::{masks, open_shard};
use imgcalc_data::sources::blob::{Blob, Place};
use imgcalc_data::sources::containers::{self, Spool, shards};
use imgcalc_data::sources::names::{ends_in, last, without_extension};
use imgcalc_data::sources::scan::{CAPTURES, Entry, Scan};
use imgcalc_shared::dataset::Skipped;
use std::collections::{BTreeMap, HashSet};
use std::io::BufWriter;

/// Number of samples whose results are in memory.
const AT_ONCE: usize = 4096;

/// A shard that is on this machine, and has been listed.
pub(super) struct Shard<'a> {
    pub(super) member: &'a Member,
    pub(super) checksum: u64,
    /// `None` for a Parquet file without images.
    pub(super) inventory: Option<Inventory>,
    has_cut_times: bool,
    has_joined_archives: bool,
}

impl<'a> Shard<'a> {
    pub(super) fn open(conversion: &Conversion, member: &'a Member) -> anyhow::Result<Shard<'a>> {
        let opened = Shard::read(conversion, member);
        conversion.input.check_store()?;
        opened.with_context(|| {
            format!(
                "cannot convert {}; the same command continues once that is mended or moved away",
                member.name
            )
        })
    }

    fn read(conversion: &Conversion, member: &'a Member) -> anyhow::Result<Shard<'a>> {
        let options = &conversion.request.options();
        let choice = &options.labels;
        let outer = &conversion.input.inventory;
        let extension = conversion.converter.extension();
        let spool = Spool::new(None, false);
        let file = spool.fetch(&member.entry)?;
        let mut shard = Shard {
            member,
            checksum: checksum(&file.blob)?,
            inventory: None,
            has_cut_times: false,
            has_joined_archives: false,
        };
        let (mut scan, tables) = shards::open(&file, &spool, options)?;
        shard.has_joined_archives = scan.has_joined_archives;
        let is_parquet = tables.iter().any(|(table, ..)| table.name == file.name);
        if is_parquet && scan.images.is_empty() {
            return Ok(shard);
        }
        let inner_tables = Vec::from_iter(
            tables
                .iter()
                .map(|(table, ..)| table.clone())
                .filter(|_| !is_parquet),
        );
        let has_samples = extension.is_none() && outer.source.is_none() && !scan.images.is_empty();
        let source = has_samples
            .then(|| open_shard(scan.clone(), tables, options))
            .transpose()?;
        scan.containers.extend(inner_tables);
        if outer.source.is_some() {
            scan.images.clear();
        }
        if is_parquet {
            shard.has_cut_times = add_columns(
                &mut scan,
                &file,
                extension.unwrap_or_default(),
                choice.file_column.as_deref(),
                &spool,
            )?;
        }
        let mut inventory = if extension.is_some() {
            // As in `masks.tar` beside `images.tar`.
            let hints = masks::hints(&member.name);
            let has_masks = hints > 0
                && outer
                    .members
                    .iter()
                    .any(|other| other.role == Role::Shard && masks::hints(&other.name) < hints)
                && scan.images.first().is_some_and(masks::is_no_photograph);
            let is_mask = |image: &Entry| {
                let is_row = is_parquet && image.path().matches('.').count() == 1;
                (has_masks || is_row).then_some(has_masks)
            };
            Inventory::of_files(scan, options, true, &BTreeMap::new(), is_mask)?
        } else {
            Inventory::of_samples(scan, source, options)
        };
        inventory.table = inventory.table.or(outer.table.clone());
        for inner in &mut inventory.members {
            if ends_in(&inner.name, &["cls"]) {
                inner.role = Role::Verbatim;
            }
            inner.name = if is_parquet {
                inner.entry.path()
            } else {
                shard.inside(&inner.entry.name)
            }
            .into();
        }
        shard.inventory = Some(inventory);
        Ok(shard)
    }

    /// Whether a receipt for these bytes accounts for all that they hold. Up to release 0.5, readers stopped after one archive,
    /// and overlooked some damage.
    pub(super) fn is_covered_by(&self, receipt: &Receipt) -> bool {
        let known = HashSet::<&str>::from_iter(receipt.tally.skipped.iter().map(|one| &*one.name));
        let mut skipped = self.inventory.iter().flat_map(|inventory| &inventory.skipped);
        receipt.context == WHOLE_SHARD
            || !self.has_joined_archives && skipped.all(|one| known.contains(&*one.name))
    }

    fn inside<'n>(&self, name: &'n str) -> &'n str {
        name.get(self.member.entry.name.len() + 1..).unwrap_or_default()
    }

    /// The samples keep their order. In ordinary files, one whose image cannot be used is left out whole.
    pub(super) fn make(&self, outer: &Maker<'_>) -> anyhow::Result<Product> {
        let Some(inventory) = &self.inventory else {
            let copy = Member::new(self.member.entry.clone(), Role::Verbatim);
            return outer.make(&copy, &mut None)?.map_err(anyhow::Error::msg);
        };
        let maker = Maker { inventory, ..*outer };
        let has_columns = outer.conversion.converter.codebook().is_some();
        let choice = &outer.conversion.request.labels;
        let has_classes = inventory.source.is_some()
            && !choice.none
            && !choice.names_a_table()
            && choice.class_level.is_none();
        let mut whole = outer.blank(self.member);
        whole.receipt.source.checksum = Some(self.checksum);
        whole.receipt.others.ignored = inventory.residue.len() as u64;
        whole.receipt.tally.skipped.clone_from(&inventory.skipped);
        whole.receipt.lose(Loss::Times, self.has_cut_times);
        let incomplete = HashSet::<&str>::from_iter(
            inventory
                .skipped
                .iter()
                .filter(|one| one.name != self.member.entry.name)
                .map(|one| shards::key(self.inside(&one.name))),
        );
        let mut tar = Tar::default();
        let mut captures = Vec::new();
        for samples in samples(inventory).chunks(AT_ONCE) {
            let mut made = maker.each(&samples.concat(), |_, made| made)?.into_iter();
            for members in samples {
                let products = Vec::from_iter(made.by_ref().take(members.len()));
                let has_image = products.iter().flatten().any(|one| one.receipt.tally.images > 0);
                let is_lost = !has_columns
                    && !has_image
                    && (products.iter().any(Result::is_err)
                        || incomplete.contains(shards::key(&members[0].name)));
                for (member, product) in members.iter().zip(products) {
                    let product = match product {
                        Ok(product) if !is_lost => product,
                        other => {
                            whole.receipt.tally.skipped.push(Skipped {
                                name: member.entry.name.clone(),
                                reason: other
                                    .err()
                                    .unwrap_or("the image of its sample cannot be used".into()),
                            });
                            continue;
                        }
                    };
                    if has_classes && has_image && ends_in(&member.name, &["cls"]) {
                        whole.receipt.others.adjusted += 1;
                        continue;
                    }
                    if product.receipt.size.is_some() {
                        let file = product.files.first().map_or(&member.entry.name, |file| &file.0);
                        captures.push((file.clone(), product.receipt.clone()));
                    }
                    product
                        .files
                        .iter()
                        .try_for_each(|(name, blob)| tar.append(name, blob))?;
                    whole.absorb(product);
                }
            }
        }
        if let Some(part) = self.member.entry.part {
            whole
                .samples
                .iter_mut()
                .for_each(|sample| sample.split = part as u8);
        }
        if !has_columns || tar.0.is_some() {
            whole
                .files
                .push((outer.result_name(self.member), tar.finish(has_columns)?));
        }
        let needs_sizes = whole.receipt.needs_sizes() || outer.conversion.request.copy_labels;
        let wanted = captures
            .iter()
            .filter(|(_, receipt)| needs_sizes || receipt.capture.is_some());
        let captures = String::from_iter(wanted.filter_map(|(file, receipt)| receipt.capture_line(file)));
        if !captures.is_empty() {
            // Loaders would take a name with `.tar` in it for a shard.
            let name = format!(
                "{}-{CAPTURES}",
                self.member.name.replace(
                    last(&self.member.name),
                    &last(&self.member.name).replace('.', "-")
                )
            );
            whole.files.push((name, Blob::of(captures.into())));
        }
        Ok(whole)
    }
}

impl Product {
    fn absorb(&mut self, inner: Product) {
        self.receipt.tally.add(inner.receipt.tally);
        self.receipt.others.add(inner.receipt.others);
        inner
            .receipt
            .losses
            .into_iter()
            .for_each(|(loss, count)| self.receipt.lose(loss, count));
        self.samples.extend(inner.samples);
        self.pairs.extend(inner.pairs);
    }
}

/// Names the images of a Parquet file as a shard would, and adds the other columns as their files.
fn add_columns(
    scan: &mut Scan,
    table: &Entry,
    extension: &str,
    image_column: Option<&str>,
    spool: &Spool,
) -> anyhow::Result<bool> {
    let stem = without_extension(last(&table.name)).replace('.', "-");
    for (row, image) in scan.images.iter_mut().enumerate() {
        image.unpacked = Some(format!("{stem}-{row}.{extension}"));
    }
    let budget = scan.budget.clone();
    containers::each_file(table, image_column, |row, extension, mut bytes| {
        let path = format!("{stem}-{row}.{extension}");
        let length = bytes.len() as u64;
        budget.take_unpacked(&table.name, length)?;
        let mut file = Entry::new(
            format!("{}/{path}", table.name),
            spool.keep(&mut bytes, length)?,
            0,
        );
        file.unpacked = Some(path);
        if extension.ends_with(".bin") {
            scan.other_files.push(file);
            return Ok(());
        }
        scan.add(file)
    })
}

/// The files that have one key, in the order of their images in the shard.
fn samples(inventory: &Inventory) -> Vec<Vec<&Member>> {
    let mut by_key: BTreeMap<&str, Vec<&Member>> = BTreeMap::new();
    for member in &inventory.members {
        by_key.entry(shards::key(&member.name)).or_default().push(member);
    }
    let mut samples = Vec::from_iter(by_key.into_values());
    samples.sort_by_key(|members| match members[0].entry.blob.place {
        Place::Within(_, offset, _) if !matches!(members[0].role, Role::Other | Role::Verbatim) => offset,
        _ => 0,
    });
    samples
}

/// A tar file in `TMPDIR`, which is made when it is first needed.
#[derive(Default)]
struct Tar(Option<tar::Builder<BufWriter<std::fs::File>>>);

impl Tar {
    fn take(&mut self) -> anyhow::Result<tar::Builder<BufWriter<std::fs::File>>> {
        let new = || {
            Ok(tar::Builder::new(BufWriter::with_capacity(
                1 << 20,
                tempfile::tempfile()?,
            )))
        };
        self.0.take().map_or_else(new, Ok)
    }

    fn append(&mut self, name: &str, blob: &Blob) -> anyhow::Result<()> {
        let mut header = tar::Header::new_gnu();
        header.set_size(blob.bytes);
        header.set_mode(0o644);
        let tar = self.take()?;
        let appended = self.0.insert(tar).append_data(&mut header, name, blob.stream());
        appended.with_context(|| format!("cannot copy {name} to a temporary file in TMPDIR"))
    }

    fn finish(mut self, is_packed: bool) -> anyhow::Result<Blob> {
        let blob = |file: std::fs::File| {
            let bytes = file.metadata()?.len();
            let place = Place::Spool(file.into());
            anyhow::Ok(Blob { place, bytes })
        };
        let plain = blob(self.take()?.into_inner()?.into_inner()?)?;
        if !is_packed {
            return Ok(plain);
        }
        let mut packed = tempfile::tempfile()?;
        zstd::stream::copy_encode(plain.stream(), &mut packed, 1)?;
        blob(packed)
    }
}
