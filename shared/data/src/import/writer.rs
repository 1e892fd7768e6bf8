//! Decodes candidates on all cores, and writes each row group while the next one is being decoded.
//!
//! Memory holds at most two row groups (one being filled, one being compressed and written), [`AHEAD_BYTES_MAX`]
//! of further decoded images, and the images that the cores are decoding.

use super::groups::{Group, GroupWriter, Target};
use super::plan::Plan;
use super::record::Records;
use super::taker::Taker;
use crate::Base;
use crate::dataset::pixels::{self, Image};
use crate::in_order::in_order_on;
use crate::observer::{Observer, Step};
use crate::sources::loaded::Remarks;
use crate::sources::options::Options;
use crate::sources::source::{Shape, Source};
use anyhow::ensure;
use imgcalc_shared::dataset::{Manifest, ObjectRef, ROW_GROUP_IMAGES};
use rayon::ThreadPool;

/// Maximum size in bytes of the decoded images that are waiting for an earlier one. One image per core is
/// always allowed.
const AHEAD_BYTES_MAX: usize = 64 << 20;
/// Maximum number of decoded images that are waiting for an earlier one.
const AHEAD_IMAGES_MAX: usize = 512;

pub(super) struct Written {
    pub(super) manifest: Manifest,
    /// Number of candidates decoded in this run.
    pub(super) decoded: u64,
    /// Images that an earlier run of the same import had finished.
    pub(super) resumed: u64,
    pub(super) records: Records,
}

/// Writes everything except the manifest and the name.
pub(super) fn write(
    base: &Base,
    source: &Source,
    plan: &Plan,
    shape: Shape,
    options: &Options,
    readers: &ThreadPool,
    observer: &dyn Observer,
) -> anyhow::Result<Written> {
    let Shape { size, channels, .. } = shape;
    // Row groups of large images hold fewer images than usual.
    let row_group = pixels::images_max(size, channels).min(ROW_GROUP_IMAGES as usize);
    let records = Records::of(plan.listing, shape, row_group as u32, options);
    let mut taker = Taker::new(source, plan, row_group, options)?;
    let mut groups = taker.resume(base, &records)?;
    let resumed = taker.labels.len() as u64;
    let (done, all) = taker.cursor.progress();
    let mut decoding = Decoding {
        step: Step::start(observer, "importing images", all, done),
        decoded: 0,
        images: Vec::new(),
        remarks: Remarks::new(),
    };
    let target = Target {
        base,
        records: &records,
        size,
        channels,
        first: groups.len() as u32,
    };
    let written = std::thread::scope(|scope| -> anyhow::Result<Vec<ObjectRef>> {
        let writer = GroupWriter::start(scope, target);
        let decoded = decoding.run(&mut taker, shape, readers, &writer);
        // Even after an error, the writer first finishes the row groups that it already has.
        let written = writer.end()?;
        decoded?;
        Ok(written)
    })?;
    groups.extend(written);
    taker
        .finish(base, groups, shape, options, readers, observer)
        .map(|manifest| Written {
            manifest,
            decoded: decoding.decoded,
            resumed,
            records,
        })
}

/// Decodes the remaining candidates and passes them to the writer.
struct Decoding<'a> {
    step: Step<'a>,
    decoded: u64,
    /// Images of the row group that is being filled.
    images: Vec<Image>,
    remarks: Remarks,
}

impl Decoding<'_> {
    fn run(
        &mut self,
        taker: &mut Taker<'_>,
        shape: Shape,
        readers: &ThreadPool,
        writer: &GroupWriter<'_>,
    ) -> anyhow::Result<()> {
        let ahead = (AHEAD_BYTES_MAX / pixels::image_bytes(shape.size, shape.channels)).min(AHEAD_IMAGES_MAX);
        let ahead = ahead.max(readers.current_num_threads());
        let source = taker.source;
        while let Some((part, rest)) = taker.cursor.rest() {
            let rest = rest.to_vec();
            let load = |number: usize| source.pixels.load(part, rest[number], shape);
            in_order_on(
                Some(readers),
                rest.len(),
                ahead,
                rest.len(),
                load,
                |number, loaded| {
                    self.step.check()?;
                    source.check_store()?;
                    self.decoded += 1;
                    match loaded {
                        Ok(loaded) => {
                            taker.take();
                            self.images.push(loaded.image);
                            for remark in loaded.remarks {
                                let name = source.candidate(part, rest[number]).name.clone();
                                self.remarks.entry(remark).or_default().push(name);
                            }
                        }
                        Err(reason) => taker.leave_out(reason)?,
                    }
                    let (done, all) = taker.cursor.progress();
                    self.step.reach(done, all);
                    if self.images.len() == taker.row_group {
                        self.hand_over(taker, writer)?;
                    }
                    Ok::<usize, anyhow::Error>(taker.cursor.wanted(part))
                },
            )?;
        }
        match self.images.is_empty() {
            true => Ok(()),
            false => self.hand_over(taker, writer),
        }
    }

    fn hand_over(&mut self, taker: &mut Taker<'_>, writer: &GroupWriter<'_>) -> anyhow::Result<()> {
        taker.remark(self.remarks.clone());
        let taken = writer.put(Group {
            images: std::mem::take(&mut self.images),
            left_out: std::mem::take(&mut taker.left_out),
            remarks: std::mem::take(&mut self.remarks),
            last: taker.cursor.next().is_none(),
        });
        // The writer returns the cause.
        ensure!(taken, "row groups cannot be written");
        Ok(())
    }
}
