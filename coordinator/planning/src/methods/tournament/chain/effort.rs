//! How much of the chain its share of the budget pays for.

use crate::build::Build;
use crate::methods::tournament::entrant::{Entrant, Pace};
use crate::plan::prices::{encoding, file_coding};
use imgcalc_shared::task::{Codec, Input, TableTask};

/// The share of the budget for the chain, and for one of its scores.
const CHAIN_SHARE: f64 = 0.18;
const SCORE_SHARE: f64 = 0.004;
/// The fewest and the most validation images that choose.
pub(crate) const CHOOSING_IMAGES: [u32; 2] = [200, 2_000];
/// A link's training needs no more images than this, nor more than two epochs.
const LINK_IMAGES_MAX: f64 = 20_000.0;
/// The validation images at the end of that training. They only show that it has not diverged.
pub(in crate::methods::tournament) const CHECKED_IMAGES: u32 = 16;
/// What storing a link's weights, and making its columns, take beside its images, in seconds.
const LINK_SECONDS: f64 = 0.5;
/// The timing of WebP or AVIF files, in seconds.
const TIMING_SECONDS: f64 = 2.0;

#[derive(Clone, Copy, Debug)]
pub(in crate::methods::tournament) struct Effort {
    /// The number of block sizes that get a learned table.
    pub(super) tables: usize,
    /// The links of each line that it plans for.
    links: usize,
    /// Whether WebP and AVIF compete.
    has_slow_codecs: bool,
    /// Of each link's training. In [`EFFORTS`], the fewest.
    pub(super) images: f64,
}

const fn effort(tables: usize, links: usize, has_slow_codecs: bool, images: f64) -> Effort {
    Effort {
        tables,
        links,
        has_slow_codecs,
        images,
    }
}

/// The best first. AVIF can save a third of the bytes, so it comes before longer trainings.
const EFFORTS: [Effort; 7] = [
    effort(2, 5, true, 4_000.0),
    effort(2, 3, true, 500.0),
    effort(2, 4, false, 1_000.0),
    effort(2, 3, false, 160.0),
    effort(1, 3, false, 128.0),
    effort(1, 2, false, 96.0),
    effort(0, 1, false, 64.0),
];

/// What the tasks of a chain take.
pub(in crate::methods::tournament) struct Prices<'a> {
    build: &'a Build,
    pace: Pace,
    area: f64,
    /// The validation images that choose, and the images of the final test.
    choosing: u32,
    tested: u32,
}

impl Effort {
    /// For each kind of files, the codecs of which the better one gets a line.
    pub(super) fn codecs(self, build: &Build) -> Vec<Vec<Codec>> {
        let terms = build.confirm.as_ref().and_then(|request| request.terms);
        let mut kinds = if build.channels == 1 {
            vec![vec![Codec::Jpeg(0)], vec![Codec::Webp(0)], vec![Codec::Avif(0)]]
        } else {
            vec![
                vec![Codec::Jpeg(0), Codec::Jpeg444(0)],
                vec![Codec::WebpSharp(0)],
                vec![Codec::Avif444(0), Codec::Avif(0)],
            ]
        };
        let has_avif = terms.is_some_and(|terms| terms.has_avif);
        kinds.truncate(if self.has_slow_codecs {
            2 + usize::from(has_avif)
        } else {
            1
        });
        kinds
    }
}

impl<'a> Prices<'a> {
    /// `choosing` is the number of validation images that choose, if an earlier chain has fixed it. So many are `available`.
    pub(in crate::methods::tournament) fn new(
        build: &'a Build,
        winner: &Entrant,
        granted: f64,
        choosing: Option<u32>,
        available: u32,
        tested: u32,
    ) -> Prices<'a> {
        let area = Input::Format(winner.format).area_share(build.size);
        let affordable = SCORE_SHARE * granted / (winner.pace.forward + encoding(build, area));
        let choosing = choosing.unwrap_or(
            (affordable as u32)
                .clamp(CHOOSING_IMAGES[0], CHOOSING_IMAGES[1])
                .min(available),
        );
        Prices {
            build,
            pace: winner.pace,
            area,
            choosing,
            tested,
        }
    }

    pub(in crate::methods::tournament) fn choosing(&self) -> u32 {
        self.choosing
    }

    /// Of storing an image. `None` stands for a format.
    fn storing(&self, codec: Option<Codec>) -> f64 {
        codec.map_or(encoding(self.build, self.area) / 2.0, |codec| {
            file_coding(self.build, codec, self.area)
        })
    }

    fn score(&self, codec: Option<Codec>) -> f64 {
        self.pace.running(self.choosing) + f64::from(self.choosing) * self.storing(codec)
    }

    /// Its training and its score.
    pub(super) fn link(&self, codec: Option<Codec>, images: f64) -> f64 {
        let distinct = images.min(self.build.images.train.into());
        let training = self.pace.running(CHECKED_IMAGES)
            + images * self.pace.step
            + distinct * (self.pace.read + self.storing(codec));
        LINK_SECONDS + training + self.score(codec)
    }

    fn whole(&self, effort: Effort) -> f64 {
        let table = self.pace.running(0) + 1.5 * f64::from(TableTask::SENSITIVITY_IMAGES) * self.pace.step;
        let scores = 2 + 2 * effort.tables;
        let formats = effort.tables as f64 * table
            + scores as f64 * self.score(None)
            + (effort.links + 1) as f64 * self.link(None, effort.images);
        let files = effort
            .codecs(self.build)
            .into_iter()
            .enumerate()
            .map(|(nth, codecs)| {
                let codec = Some(codecs[0]);
                // The budget for the tests has only JPEG files.
                let test = TIMING_SECONDS
                    + self.pace.running(self.tested)
                    + f64::from(self.tested + 2 * self.choosing) * self.storing(codec);
                codecs.len() as f64 * self.score(codec)
                    + effort.links as f64 * self.link(codec, effort.images)
                    + f64::from(nth > 0) * test
            });
        formats + files.sum::<f64>()
    }

    /// The largest effort within the chain's share and within `left`, with its seconds. `None` if not even the smallest fits.
    pub(in crate::methods::tournament) fn effort(&self, granted: f64, left: f64) -> Option<(Effort, f64)> {
        let seconds = (CHAIN_SHARE * granted).min(left);
        let most = LINK_IMAGES_MAX.min(2.0 * f64::from(self.build.images.train));
        let with = |effort: Effort, images: f64| Effort {
            images: images.min(most),
            ..effort
        };
        let mut efforts = EFFORTS.into_iter().map(|effort| with(effort, effort.images));
        let least = efforts.find(|&effort| self.choosing > 0 && self.whole(effort) <= seconds)?;
        let longer = std::iter::successors(Some(least), |last| {
            (last.images < most).then(|| with(least, 1.05 * last.images))
        });
        longer
            .map(|effort| (effort, self.whole(effort)))
            .take_while(|(_, whole)| *whole <= seconds)
            .last()
    }
}
