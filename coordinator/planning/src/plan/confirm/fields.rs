//! The formats and the ordinary files that the confirmation of a build chooses from.

use super::Confirming;
use crate::confirm::curve::{line, spans};
use crate::confirm::field::{Candidate, Field, Ranking, Set};
use crate::detours::PlanStep;
use crate::plan::pending::{Pending, all};
use imgcalc_shared::format::Format;
use imgcalc_shared::profile::AccessProfile;
use imgcalc_shared::task::{Encoding, Files, ImageBytes, Outcome, SizesTask, Storage, Task};

/// Maximum size of the pixels that are in memory while bytes are counted.
const PIXEL_BYTES_MAX: usize = 256 << 20;
/// Reading and decoding matter from this share of a format's inference time.
const ACCESS_SHARE: f64 = 0.1;
/// Candidates whose estimate is this much further below the best one than the allowed loss are not tried.
pub(crate) const HOPELESS: f64 = 0.1;

impl<'a> Confirming<'_, 'a> {
    /// The formats that the user has named, the most expensive first.
    pub(crate) fn named(&self) -> Vec<Storage> {
        let mut named = Vec::from_iter(
            self.request
                .formats
                .iter()
                .filter_map(|&format| self.candidate(format).or_else(|| self.extrapolated(format))),
        );
        let ranking = self.ranking();
        named.sort_by(|a, b| ranking.order(b, a));
        named.dedup();
        named.into_iter().map(|candidate| candidate.storage).collect()
    }

    /// Those of these files that the net takes, with their bytes on this many images. There is one list for each size.
    pub(crate) fn measured_files(
        &mut self,
        mut sizes: Vec<Vec<Encoding>>,
        images: u32,
    ) -> Result<Field, Pending> {
        let reference = self.draft.build.reference();
        let most = Set::BITS as usize / sizes[0].len();
        sizes.retain(|encodings| self.draft.takes(encodings[0]));
        sizes.truncate(most);
        let measured = all(sizes.into_iter().map(|mut encodings| {
            encodings.retain(|&encoding| Files::Encoded(encoding) != reference);
            let storages = encodings
                .iter()
                .map(|&encoding| Storage::Files(Files::Encoded(encoding)));
            let rows = self.bytes(storages.collect(), images)?;
            let candidate =
                |(encoding, row): (Encoding, &ImageBytes)| Candidate::of_files(encoding, row.as_file);
            Ok(Vec::from_iter(encodings.into_iter().zip(rows).map(candidate)))
        }))?;
        Ok(Field::of_files(measured.concat(), self.ranking()))
    }

    /// The bytes per image of each storage, counted on up to this many images.
    pub(crate) fn bytes(&mut self, storages: Vec<Storage>, images: u32) -> Result<&'a [ImageBytes], Pending> {
        let build = self.draft.build;
        let fitting = (PIXEL_BYTES_MAX / build.pixel_shape().values()).max(1);
        let task = Task::Sizes(SizesTask {
            dataset: build.dataset,
            storages,
            images: images.min(u32::try_from(fitting).unwrap_or(images)),
        });
        match self.outcome(None, task)? {
            Outcome::Sizes { rows } => Ok(rows),
            _ => Err(Pending::Waits),
        }
    }

    /// A format with its costs; `None` if it has no profile.
    pub(crate) fn candidate(&self, format: Format) -> Option<Candidate> {
        let (build, findings) = (self.draft.build, &self.draft.findings);
        // A factor between two of the build's has no profile, so the next finer one stands in.
        let factor = |format: Format| f64::from(format.quant().factor());
        let is_finer = |other: &Format| {
            line(Storage::Format(*other)) == line(Storage::Format(format)) && factor(*other) < factor(format)
        };
        let profiled =
            if findings.access.contains_key(&format) || !self.request.detours.keeps(PlanStep::StrongRivals) {
                format
            } else {
                findings
                    .access
                    .keys()
                    .copied()
                    .filter(is_finer)
                    .max_by_key(|other| other.quant().factor())?
            };
        let bytes = findings.access.get(&profiled)?.batch.bytes * (factor(profiled) / factor(format)).sqrt();
        let time_us = findings.time_us(build, profiled)?;
        Some(Candidate::of_format(
            format,
            format.area_share(build.size),
            bytes,
            time_us,
        ))
    }

    /// A named format outside the space has no profile. Its costs only put it in order, so those of another format are scaled.
    fn extrapolated(&self, format: Format) -> Option<Candidate> {
        let feasible = self.draft.feasible;
        if format.has_table() || spans(feasible, format) {
            return None;
        }
        let known = feasible
            .iter()
            .filter_map(|&other| Some((other, self.candidate(other)?)));
        let (other, largest) = known.max_by(|a, b| a.1.area.total_cmp(&b.1.area))?;
        let area = format.area_share(self.draft.build.size);
        let growth = area / largest.area;
        let fineness = f64::from(other.quant().factor()) / f64::from(format.quant().factor());
        let bytes = largest.bytes * growth * fineness.sqrt();
        Some(Candidate::of_format(
            format,
            area,
            bytes,
            largest.time_us? * growth,
        ))
    }

    pub(crate) fn ranking(&self) -> Ranking {
        Ranking {
            goal: self.request.goal,
            access_matters: self.access_share() >= ACCESS_SHARE,
        }
    }

    /// The share of reading and decoding in the time of the format with the largest input.
    pub(crate) fn access_share(&self) -> f64 {
        let (build, findings) = (self.draft.build, &self.draft.findings);
        let share = |(&format, access): (&Format, &AccessProfile)| {
            let access_us = access.batch.read.median_us + access.batch.decode.median_us;
            Some((
                build.shape(format).values(),
                access_us / findings.time_us(build, format)?,
            ))
        };
        let largest = findings
            .access
            .iter()
            .filter_map(share)
            .max_by_key(|(values, _)| *values);
        largest.map_or(0.0, |(_, share)| share)
    }
}
