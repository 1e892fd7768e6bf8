//! The searches among formats and among ordinary files, on ladders without gaps.

use super::Confirming;
use super::fields::HOPELESS;
use crate::confirm::curve::line;
use crate::confirm::field::{Candidate, rival_files};
use crate::confirm::ladder::{bisect, rungs};
use crate::confirm::result::Avif;
use crate::confirm::search::{Searched, search};
use crate::confirm::{CLOSING_TRAININGS, Goal, Reference};
use crate::plan::pending::Pending;
use imgcalc_shared::task::{Codec, Encoding, Input, Scores, Storage};

/// Number of images on which files without scores are measured, to put them in order.
const ORDERING_IMAGES: u32 = 16;
/// AVIF and WebP take several times as long to decode as formats and JPEG. They can be as fast only if decoding a format takes
/// less than this share of its inference time.
const DECODING_SHARE: f64 = 0.05;

impl Confirming<'_, '_> {
    pub(crate) fn bisect_formats(&mut self) -> Result<Searched, Pending> {
        let estimated = self.draft.build.method().candidates().formats(self)?.into_iter();
        Ok(self.bisect(
            estimated
                .map(|(format, estimate)| (format, estimate.unwrap_or(0.0)))
                .collect(),
        ))
    }

    pub(crate) fn bisect_files(&mut self, terms: Reference) -> Result<Searched, Pending> {
        let build = self.draft.build;
        let scored = build.method().candidates().files(self.draft, terms)?;
        let only_jpeg = self.request.goal == Goal::Time && self.access_share() >= DECODING_SHARE;
        let competes = |encoding: &Encoding| !only_jpeg || encoding.codec.is_fast();
        let avif = |is_among_them: bool| match (only_jpeg, is_among_them) {
            (true, _) => Avif::TooSlow,
            (false, true) => Avif::Compared,
            (false, false) => Avif::NotCompared,
        };
        let Some(scored) = scored else {
            let mut sizes = rival_files(build.channels, terms.has_avif);
            sizes.iter_mut().for_each(|encodings| encodings.retain(competes));
            self.avif = avif(terms.has_avif);
            return self.search_unscored(sizes);
        };
        self.avif = avif(
            scored
                .iter()
                .any(|(name, _)| name.input().codec().is_some_and(Codec::is_avif)),
        );
        let estimated = |(name, scores): &(Storage, Scores)| match name.input() {
            Input::Encoded(encoding) if competes(&encoding) => {
                Some((Candidate::of_files(encoding, scores.bytes), scores.confidence))
            }
            _ => None,
        };
        Ok(self.bisect(scored.iter().filter_map(estimated).collect()))
    }

    fn bisect(&mut self, estimated: Vec<(Candidate, f64)>) -> Searched {
        let rungs = rungs(estimated, self.request.goal, self.request.lose + HOPELESS);
        bisect(
            &rungs,
            self.request.trainings,
            self.draft.build.lookahead(),
            &[],
            |name| self.tried(name).ok(),
        )
    }

    /// Without scores, a coarse search chooses the codec and the size. Bisection then finds the quality.
    fn search_unscored(&mut self, sizes: Vec<Vec<Encoding>>) -> Result<Searched, Pending> {
        let field = self.measured_files(sizes, ORDERING_IMAGES)?;
        let coarse = search(&field, self.request.trainings, &[], |name| self.tried(name).ok());
        let Some([safer @ .., cheapest]) = coarse.finalists.as_deref() else {
            return Ok(coarse);
        };
        let alike = field
            .candidates
            .iter()
            .filter(|one| line(one.storage) == line(*cheapest));
        let mut rungs = rungs(alike.clone().map(|&one| (one, 0.0)).collect(), Goal::Bytes, 1.0);
        rungs.extend(alike.filter(|one| coarse.tried.iter().any(|tried| tried.name == one.storage)));
        rungs.sort_by_key(|rung| rung.storage);
        rungs.dedup();
        let mut fine = bisect(
            &rungs,
            CLOSING_TRAININGS,
            self.draft.build.lookahead(),
            &coarse.tried,
            |name| self.tried(name).ok(),
        );
        // If the size is what loses, no quality is safe. So the safest finalist of another kind stays.
        if let Some((finalists, &other)) = fine.finalists.as_mut().zip(safer.first())
            && line(other) != line(*cheapest)
        {
            finalists.splice(..finalists.len().saturating_sub(2), [other]);
        }
        Ok(fine)
    }
}
