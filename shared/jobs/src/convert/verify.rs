//! Checks a result against its source, and writes nothing.
//!
//! An image or a shard is right if its result decodes, and if both have the checksums of their receipt. Without such a receipt, and
//! always for labels, masks and columns, the result is made again and compared.

use super::account::Account;
use super::inventory::{Member, Role};
use super::maker::{Made, Maker, Product};
use super::receipt::{Receipt, Stamp};
use super::shard::Shard;
use super::stored::{Stored, find, read_dataset};
use super::{Conversion, Request, plan, target};
use anyhow::{Context, Error, ensure};
use imgcalc_codec::Picture;
use imgcalc_codec::sealed::checksum;
use imgcalc_data::Base;
use imgcalc_data::files::image_file::FILE_BYTES_MAX;
use imgcalc_data::files::pillow::decode_quickly;
use imgcalc_data::sources::blob::Blob;
use imgcalc_data::sources::containers::{Spool, shards};
use imgcalc_data::sources::scan::{CAPTURES, Entry, Scan};
use imgcalc_shared::dataset::Skipped;
use imgcalc_store::observer::{Observer, Step};
use rayon::prelude::*;
use std::collections::{HashMap, HashSet};

/// A model answers for about one image in this many, but for no fewer and no more than these.
const DRAWN_OF: u64 = 100;
const DRAWN: [u64; 2] = [32, 300];

/// The name of an image, and a model's input from its source and from its result.
pub type Pair = (String, [Picture; 2]);

/// A random choice of images by their names.
#[derive(Clone, Copy)]
pub(super) struct Draw {
    seed: u64,
    share: f64,
}

impl Draw {
    pub(super) fn takes(self, name: &str) -> bool {
        (twox_hash::XxHash3_64::oneshot_with_seed(self.seed, name.as_bytes()) as f64)
            < self.share * u64::MAX as f64
    }
}

struct Verifier<'a> {
    conversion: &'a Conversion,
    maker: Maker<'a>,
    draw: Draw,
    /// Sorted.
    stored: Vec<Stored>,
}

/// Also returns a random sample of the images if the recipe is for a model.
pub fn verify(
    out: Base,
    request: Request,
    seed: u64,
    observer: &dyn Observer,
) -> anyhow::Result<(Account, Vec<Pair>)> {
    let conversion = &Conversion::survey(out, request, None, true, observer)?;
    let images = if conversion.input.has_shards {
        conversion.history.tally.images
    } else {
        let members = conversion.input.inventory.members.iter();
        members
            .filter(|member| matches!(member.role, Role::Image | Role::Sample(..)))
            .count() as u64
    };
    let drawn = (images / DRAWN_OF).clamp(DRAWN[0], DRAWN[1]);
    let draw = Draw {
        seed,
        share: if conversion.converter.has_model() {
            drawn as f64 / images.max(1) as f64
        } else {
            0.0
        },
    };
    let mut account = Account::default();
    let verifier = Verifier {
        conversion,
        maker: Maker {
            draw: Some(draw),
            ..conversion.maker()
        },
        draw,
        stored: read_dataset(conversion, &mut account, observer)?,
    };
    let members = &conversion.input.inventory.members;
    let mut progress = Step::start(observer, "verifying files of the source", members.len() as u64, 0);
    let mut pairs = Vec::new();
    let batches = members.chunks(if conversion.input.has_shards {
        1
    } else {
        plan::FILES
    });
    conversion.each_batch(batches.map(Vec::from_iter), |_, batch| {
        progress.check()?;
        let files = batch.files.par_iter().map_init(
            || None,
            |transform, &member| (member, verifier.file(member, transform)),
        );
        let mut verdicts: Vec<_> = conversion.threads.install(|| files.collect());
        verdicts.extend(
            batch
                .shards
                .into_iter()
                .map(|(member, shard)| (member, shard.and_then(|shard| verifier.shard(&shard)))),
        );
        conversion.check_stores()?;
        progress.add(verdicts.len() as u64);
        for (member, verdict) in verdicts {
            match verdict {
                Ok(product) => {
                    account.add(&product.receipt);
                    pairs.extend(
                        product
                            .pairs
                            .into_iter()
                            .take((2 * DRAWN[1] as usize).saturating_sub(pairs.len())),
                    );
                }
                Err(why) => account.miss(&member.name, format!("{why:#}")),
            }
        }
        Ok(())
    })?;
    let departed = Vec::from_iter(
        conversion
            .departed()
            .flat_map(|old| old.results.iter().map(move |result| (old, result))),
    );
    let damaged = departed.par_iter().filter_map(|(old, result)| {
        Some(Skipped {
            reason: format!("{:#}, and its source is gone", verifier.alone(old, result).err()?),
            name: conversion.target.key(&result.name),
        })
    });
    conversion.threads.install(|| account.damaged.par_extend(damaged));
    account
        .damaged
        .extend(conversion.missing_captures().map(|_| Skipped {
            name: conversion.target.key(CAPTURES),
            reason: "it is missing or out of date; run the conversion again".into(),
        }));
    conversion.check_stores()?;
    Ok((conversion.completed(account), pairs))
}

fn read(blob: &Blob) -> anyhow::Result<Vec<u8>> {
    blob.read(FILE_BYTES_MAX).map_err(Error::msg)
}

/// Adds what a receipt does not cover to its skipped files. `result` lists the shard that was made, whose name is `name`.
fn add_overlooked(receipt: &mut Receipt, maker: &Maker<'_>, name: &str, result: &Scan) {
    let lists = [&result.images, &result.texts, &result.other_files];
    let files = lists.into_iter().chain(&result.hidden).flatten();
    let present = HashSet::<&str>::from_iter(files.map(|file| &file.name[name.len() + 1..]));
    let members = maker.inventory.members.iter();
    let absent = members.filter(|member| !present.contains(&*maker.result_name(member)));
    let absent = absent.map(|member| Skipped {
        name: member.entry.name.clone(),
        reason: "an earlier version has read only a part of its archive; run the conversion again".into(),
    });
    let skipped = &mut receipt.tally.skipped;
    let known = HashSet::<String>::from_iter(skipped.iter().map(|one| one.name.clone()));
    let all = absent.chain(maker.inventory.skipped.iter().cloned());
    skipped.extend(all.filter(|one| !known.contains(&one.name)));
}

impl Verifier<'_> {
    fn result(&self, name: &str) -> anyhow::Result<Blob> {
        let target = &self.conversion.target;
        target.blob(name).with_context(|| {
            format!(
                "its result {} is missing; run the conversion again",
                target.key(name)
            )
        })
    }

    /// The receipt of a file, if it is for these contents and this name.
    fn receipt(&self, member: &Member, checksum: u64) -> Option<&Receipt> {
        let receipt = self.conversion.history.receipts.get(&member.name)?;
        (receipt.source.checksum == Some(checksum)
            && receipt.results.first()?.name == self.maker.result_name(member))
        .then_some(receipt)
    }

    fn file(
        &self,
        member: &Member,
        transform: &mut Option<imgcalc_codec::Transform>,
    ) -> anyhow::Result<Product> {
        let Some(result) = self
            .conversion
            .target
            .blob(&self.maker.result_name(member))
            .filter(|_| member.role == Role::Image)
        else {
            return self.compared(member, self.maker.as_stored(member).make(member, transform));
        };
        let source = read(&member.entry.blob)?;
        let result = read(&result).context("its result cannot be read")?;
        let receipt = match self.receipt(member, checksum(&source)) {
            Some(receipt) if receipt.results[0].checksum == Some(checksum(&result)) => receipt.clone(),
            _ => {
                self.compared(member, self.maker.as_stored(member).make(member, transform))?
                    .receipt
            }
        };
        Ok(Product {
            receipt,
            pairs: Vec::from_iter(self.decode(&member.entry, &result)?),
            ..Product::default()
        })
    }

    fn decode(&self, source: &Entry, result: &[u8]) -> anyhow::Result<Option<Pair>> {
        let Conversion {
            converter, request, ..
        } = self.conversion;
        decode_quickly(result, request.recipe.like.channels).context("its result cannot be decoded")?;
        let pair = || {
            Ok((
                source.name.clone(),
                converter.inputs(&read(&source.blob)?, result)?,
            ))
        };
        self.draw.takes(&source.name).then(pair).transpose()
    }

    fn shard(&self, shard: &Shard<'_>) -> anyhow::Result<Product> {
        let member = shard.member;
        let again = || self.compared(member, shard.make(&self.maker.as_stored(member)).map(Ok));
        let Some(inventory) = shard
            .inventory
            .as_ref()
            .filter(|_| self.conversion.converter.codebook().is_none())
        else {
            return again();
        };
        let name = self.maker.result_name(member);
        let spool = Spool::new(None, false);
        let tar = spool.fetch(&Entry::new(name.clone(), self.result(&name)?, 0))?;
        let is_intact = |result: &Stamp| {
            let blob = if result.name == name {
                Some(tar.blob.clone())
            } else {
                self.result(&result.name).ok()
            };
            blob.and_then(|blob| target::checksum(&blob).ok()) == result.checksum
        };
        let mut receipt = match self.receipt(member, shard.checksum) {
            Some(receipt) if receipt.results.iter().all(is_intact) => receipt.clone(),
            _ => again()?.receipt,
        };
        let (scan, _) = shards::open(&tar, &spool, &Default::default())?;
        let results = HashMap::<&str, &Blob>::from_iter(
            scan.images
                .iter()
                .map(|image| (&image.name[name.len() + 1..], &image.blob)),
        );
        let inner = Maker {
            inventory,
            ..self.maker
        };
        if !shard.is_covered_by(&receipt) {
            add_overlooked(&mut receipt, &inner, &name, &scan);
        }
        let skipped = HashSet::<&String>::from_iter(receipt.tally.skipped.iter().map(|one| &one.name));
        let decode = |image: &Member| match results.get(&*inner.result_name(image)) {
            Some(result) => self.decode(&image.entry, &read(result)?),
            None if skipped.contains(&image.entry.name) => Ok(None),
            None => anyhow::bail!(
                "{name} lacks {}; move it away, and run the conversion again",
                inner.result_name(image)
            ),
        };
        let images = inventory.members.par_iter().filter(|one| one.role == Role::Image);
        let pairs = images
            .filter_map(|image| decode(image).transpose())
            .collect::<anyhow::Result<_>>()?;
        Ok(Product {
            receipt,
            pairs,
            ..Product::default()
        })
    }

    /// Fails unless the result holds what has just been made.
    fn compared(&self, member: &Member, made: Made) -> anyhow::Result<Product> {
        let mut product = made?.map_err(Error::msg)?;
        let old = self.conversion.history.receipts.get(&member.name);
        let is_from_before = old.is_some_and(|old| old.source.checksum.is_none() && !old.is_void());
        for (name, blob) in std::mem::take(&mut product.files) {
            let was_written = old.is_some_and(|old| old.results.iter().any(|result| result.name == name));
            ensure!(
                !is_from_before || was_written || member.role != Role::Shard,
                "release 0.2 did not keep all that it holds; convert to another place"
            );
            let result = self.result(&name)?;
            ensure!(
                result.bytes == blob.bytes && target::checksum(&result)? == target::checksum(&blob)?,
                "{} is not its result; run the conversion again, and if that changes nothing, move that file away first",
                self.conversion.target.key(&name)
            );
        }
        let tally = &mut product.receipt.tally;
        for sample in std::mem::take(&mut product.samples) {
            if let Err(reason) = find(&self.stored, &sample) {
                ensure!(member.role == Role::Shard, reason);
                tally.images -= 1;
                tally.skipped.push(Skipped {
                    name: sample.name,
                    reason: reason.into(),
                });
            }
        }
        let advice = if is_from_before {
            "release 0.2 kept neither, so convert to another place"
        } else {
            "run the conversion again"
        };
        let capture = product.receipt.capture.as_ref();
        ensure!(
            capture.is_none() || capture == old.and_then(|old| old.capture.as_ref()),
            "its time and place are not in the result; {advice}"
        );
        Ok(product)
    }

    /// Checks a result whose source is gone.
    fn alone(&self, old: &Receipt, result: &Stamp) -> anyhow::Result<()> {
        let blob = self
            .conversion
            .target
            .blob(&result.name)
            .context("it is missing")?;
        let sum = target::checksum(&blob)?;
        ensure!(
            result.checksum.is_none_or(|own| own == sum),
            "it is not as it was written"
        );
        if old.tally.images == 1
            && imgcalc_data::sources::names::ends_in(
                &result.name,
                &imgcalc_data::files::image_file::EXTENSIONS,
            )
        {
            decode_quickly(&read(&blob)?, self.conversion.request.recipe.like.channels)?;
        }
        Ok(())
    }
}
