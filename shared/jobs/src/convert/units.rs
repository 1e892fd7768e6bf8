//! Does the units of a round: writes their files and pieces, and then their notes.

use super::inventory::{Member, Role};
use super::maker::{Made, Product};
use super::receipt::Receipt;
use super::shard::Shard;
use super::state::Unit;
use super::{Conversion, pieces};
use imgcalc_shared::dataset::Skipped;
use imgcalc_shared::task::ConvertStep;
use imgcalc_store::observer::{Observer, Step};

/// Files of the source that are ready to be converted.
pub(super) struct Batch<'a> {
    pub(super) files: Vec<&'a Member>,
    pub(super) shards: Vec<(&'a Member, anyhow::Result<Shard<'a>>)>,
}

/// A unit whose loose files have been written, but not yet its shards.
struct Converted<'a> {
    unit: usize,
    written: Vec<Result<Product, Skipped>>,
    shards: Vec<(&'a Member, Product)>,
}

impl Conversion {
    /// Calls `work` with each batch and its number. The shards of the next are fetched meanwhile.
    pub(super) fn each_batch<'a>(
        &'a self,
        batches: impl Iterator<Item = Vec<&'a Member>> + Send,
        mut work: impl FnMut(usize, Batch<'a>) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let fetch = |mut files: Vec<&'a Member>| {
            let shards = files.extract_if(.., |member| member.role == Role::Shard);
            let shards = shards.map(|member| (member, Shard::open(self, member))).collect();
            Batch { files, shards }
        };
        std::thread::scope(|scope| {
            let (send, fetched) = std::sync::mpsc::sync_channel(0);
            scope.spawn(move || batches.map(fetch).all(|batch| send.send(batch).is_ok()));
            fetched
                .into_iter()
                .enumerate()
                .try_for_each(|(nth, batch)| work(nth, batch))
        })
    }

    pub(super) fn read(&self, units: &[usize], observer: &dyn Observer) -> anyhow::Result<()> {
        let all = units.iter().map(|&unit| self.plan.unit(unit).len() as u64).sum();
        let mut progress = Step::start(observer, "converting files of the source", all, 0);
        let members = |&unit: &usize| {
            self.plan
                .unit(unit)
                .iter()
                .filter_map(|(name, _)| self.input.member(name))
                .collect()
        };
        let commit = |pending: Option<Converted<'_>>, progress: &mut Step<'_>| -> anyhow::Result<()> {
            let Some(converted) = pending else { return Ok(()) };
            let nth = converted.unit;
            let unit = self.complete(converted);
            self.check_stores()?;
            self.state.note(ConvertStep::Read, nth, &unit?)?;
            progress.add(self.plan.unit(nth).len() as u64);
            Ok(())
        };
        // This thread waits for the disk or the store, while the cores convert the next unit.
        let mut pending = None;
        let converted = self.each_batch(units.iter().map(members), |nth, batch| {
            progress.check()?;
            std::thread::scope(|scope| {
                let next = scope.spawn(|| self.convert(units[nth], batch));
                commit(pending.take(), &mut progress)?;
                let next = next
                    .join()
                    .unwrap_or_else(|panic| std::panic::resume_unwind(panic));
                self.check_stores()?;
                pending = Some(next?);
                Ok(())
            })
        });
        converted.and(commit(pending, &mut progress))
    }

    fn convert<'a>(&self, unit: usize, batch: Batch<'a>) -> anyhow::Result<Converted<'a>> {
        let maker = self.maker();
        let shards = batch
            .shards
            .into_iter()
            .map(|(member, shard)| Ok((member, shard?.make(&maker)?)));
        Ok(Converted {
            unit,
            written: self
                .threads
                .install(|| maker.each(&batch.files, |member, made| self.write(member, made)))?,
            shards: shards.collect::<anyhow::Result<_>>()?,
        })
    }

    /// Makes the results of a unit durable, and returns its note.
    fn complete(&self, converted: Converted<'_>) -> anyhow::Result<Unit> {
        let nth = converted.unit;
        let mut written = converted.written;
        for (member, product) in converted.shards {
            written.push(self.write(member, Ok(Ok(product)))?);
        }
        let mut unit = Unit::default();
        let mut samples = Vec::new();
        for product in written {
            match product {
                Ok(product) => {
                    unit.tally.add(product.receipt.tally.clone());
                    unit.receipts.push(product.receipt);
                    samples.extend(product.samples);
                }
                Err(skipped) => unit.tally.skipped.push(skipped),
            }
        }
        if unit.receipts.iter().any(|receipt| !receipt.results.is_empty()) {
            self.target.sync()?;
        }
        for (name, _) in self
            .plan
            .unit(nth)
            .iter()
            .filter(|(name, _)| self.input.member(name).is_none())
        {
            if self.plan.retired.contains(name) {
                let mut void = Receipt::default();
                void.source.name.clone_from(name);
                unit.receipts.push(void);
            } else {
                unit.tally.skipped.push(Skipped {
                    name: name.clone(),
                    reason: "it has left the source".into(),
                });
            }
        }
        unit.receipts
            .iter()
            .try_for_each(|receipt| self.retire_former(receipt))?;
        if self.converter.codebook().is_some() {
            pieces::write(&self.state, nth, samples, &mut unit)?;
        }
        Ok(unit)
    }

    fn write(&self, member: &Member, made: Made) -> anyhow::Result<Result<Product, Skipped>> {
        let mut product = match made? {
            Ok(product) => product,
            Err(reason) => {
                let name = member.name.clone();
                return Ok(Err(Skipped { name, reason }));
            }
        };
        // An outage may have hidden the size of an image from its labels.
        self.input.check_store()?;
        for (name, blob) in std::mem::take(&mut product.files) {
            self.target.spell_like(&name, &member.entry.blob);
            let result = self
                .target
                .put(&name, &blob, member.entry.blob.metadata().as_ref())?;
            product.receipt.source.checksum = product.receipt.source.checksum.or(result.checksum);
            product.receipt.results.push(result);
        }
        if member.role != Role::Shard || self.history.receipts.contains_key(&member.name) {
            for sample in std::mem::take(&mut product.samples) {
                if !self.history.is_stored(&self.state, &sample.name)? {
                    product.samples.push(sample);
                }
            }
        }
        Ok(Ok(product))
    }

    /// Frees the names that the results of a file had, unless they still belong to it or to another.
    fn retire_former(&self, new: &Receipt) -> anyhow::Result<()> {
        let former = self
            .history
            .receipts
            .get(&new.source.name)
            .into_iter()
            .flat_map(|old| &old.results);
        for old in former.filter(|old| {
            !self.input.owners.contains_key(&old.name) && new.results.iter().all(|own| own.name != old.name)
        }) {
            self.target
                .retire(&old.name, new.results.first().and_then(|own| own.checksum))?;
        }
        Ok(())
    }
}
