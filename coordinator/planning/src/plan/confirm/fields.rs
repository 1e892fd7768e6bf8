//! The formats and the ordinary files that the confirmation of a build chooses from.

use super::{Confirming, Pending, all};
use crate::confirm::Goal;
use crate::confirm::curve::{line, spans};
use crate::confirm::field::{Candidate, Field, Ranking, Set};
use crate::methods::design::Estimate;
use crate::methods::embedding::ranked_for_bytes;
use imgcalc_shared::format::Format;
use imgcalc_shared::profile::AccessProfile;
use imgcalc_shared::release::Release;
use imgcalc_shared::task::{Encoding, Files, ImageBytes, Input, Outcome, SizesTask, Storage, Task};

/// Maximum size of the pixels that are in memory while bytes are counted.
const PIXEL_BYTES_MAX: usize = 256 << 20;
/// Reading and decoding matter from this share of a format's inference time.
const ACCESS_SHARE: f64 = 0.1;
/// Candidates whose estimate is this much further below the best one than the allowed loss are not tried.
pub(crate) const HOPELESS: f64 = 0.1;

impl<'a> Confirming<'_, 'a> {
    pub(crate) fn estimated_formats(&self) -> Result<Vec<(Candidate, Option<f64>)>, Pending> {
        let (build, findings) = (self.draft.build, &self.draft.findings);
        let next_round = self.draft.confirmed_before.ok_or(Pending::Waits)?;
        if build.design.is_some() {
            return self.scored(|name| name.format().is_some());
        }
        let links = findings.chain.iter().filter(|link| link.round < next_round);
        let trained = Vec::from_iter(links.map(|link| (link.link.format, link.trained.accuracy)));
        let model = build.performance_model(&trained, build.images.validation);
        let estimated = |&format: &Format| {
            let measured = trained
                .iter()
                .find(|(one, _)| *one == format)
                .map(|(_, accuracy)| *accuracy);
            let estimate = measured.or_else(|| Some(model.as_ref()?.predict(format).accuracy));
            Some((self.candidate(format)?, estimate))
        };
        // Without any training, only the embedding says which formats are worth trying.
        if let Some(walk) = &findings.embedding
            && trained.is_empty()
            && build.search_rules() >= Release::V0_3
        {
            if self.request.goal == Goal::Bytes && build.search_rules() >= Release::V0_5 {
                let mut answers =
                    Vec::from_iter(ranked_for_bytes(&walk.to_densest).iter().filter_map(estimated));
                // A format answers some budget only if it is smaller than all better ones.
                answers.dedup_by(|(worse, _), (better, _)| worse.bytes >= better.bytes);
                return Ok(answers);
            }
            return Ok(walk
                .steps
                .iter()
                .map(|step| &step.format)
                .filter_map(estimated)
                .collect());
        }
        Ok(self.draft.feasible.iter().filter_map(estimated).collect())
    }

    /// What a design has scored: either formats or files.
    pub(crate) fn scored(
        &self,
        is_wanted: impl Fn(Storage) -> bool,
    ) -> Result<Vec<(Candidate, Option<f64>)>, Pending> {
        self.draft.confirmed_before.ok_or(Pending::Waits)?;
        let estimated = |one: &Estimate| {
            let (bytes, confidence) = (one.scores.bytes, Some(one.scores.confidence));
            match one.name.input() {
                Input::Format(format) => Some((
                    Candidate {
                        bytes,
                        ..self.candidate(format)?
                    },
                    confidence,
                )),
                Input::Encoded(encoding) => Some((Candidate::of_files(encoding, bytes), confidence)),
                Input::Pixels => None,
            }
        };
        let all = self
            .draft
            .findings
            .design
            .iter()
            .flat_map(|design| &design.scored);
        let wanted = all
            .filter(|one| is_wanted(one.name))
            .filter_map(estimated)
            .collect();
        Ok(wanted)
    }

    /// The formats that the user has named, the most expensive first.
    pub(super) fn named(&self) -> Vec<Storage> {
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
    pub(super) fn bytes(&mut self, storages: Vec<Storage>, images: u32) -> Result<&'a [ImageBytes], Pending> {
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

    fn candidate(&self, format: Format) -> Option<Candidate> {
        let (build, findings) = (self.draft.build, &self.draft.findings);
        // A factor between two of the build's has no profile, so the next finer one stands in.
        let factor = |format: Format| f64::from(format.quant().factor());
        let is_finer = |other: &Format| {
            line(Storage::Format(*other)) == line(Storage::Format(format)) && factor(*other) < factor(format)
        };
        let profiled = if findings.access.contains_key(&format) || self.request.release() < Release::A55b8344
        {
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
    pub(super) fn access_share(&self) -> f64 {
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
