//! A design: two nets score every candidate without further training, and tables are learned with them. One is trained on the
//! pixels, and serves candidates of full size. The shared net is trained on a mix of all smaller ones.
//!
//! ```text
//! pixels ───────────────────▶ net on pixels ─┬┬▶ scores of the space's formats, and of files ─┬▶ confirmation
//! mix of formats and files ─▶ shared net ────┘└▶ tables ─▶ scores of each at several factors ─┘
//! ```

#[cfg(test)]
pub(crate) mod examples;
pub(crate) mod method;
pub(crate) mod scoring;

use crate::findings::Findings;
use imgcalc_shared::format::{BlockShape, Family, Format, QUANT_MAX, Quantisation, Sampling, Size, Table};
use imgcalc_shared::task::{Codec, Encoding, FileType, Input, Scores, Storage, TaskId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The dead zone of designed formats, in percent.
pub const DEAD_ZONE: u16 = 30;
/// The factors at which a table is scored, in thousandths of the one that it was learned for. Each is 2^⅓ times the last.
const SCALES: [u32; 4] = [707, 891, 1122, 1414];
/// The same for a table that follows the sensitivity. It suits every factor.
const WIDE_SCALES: [u32; 6] = [250, 500, 1000, 2000, 4000, 8000];
/// Number of formats of each picture size in the mix. There are as many ordinary files, so that the net favours neither.
const MIXED: usize = 3;
const MIXED_FILES: [Codec; MIXED] = [Codec::Webp(85), Codec::Webp(35), Codec::Jpeg(75)];

/// The settings of a design.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Design {
    /// Side of the blocks of the formats with tables.
    pub block: u16,
    /// Their keeps, the largest first. Each gives a picture size.
    pub keeps: Vec<u16>,
    /// For each keep, one table is learned for the bytes that each of these factors takes without a table.
    pub factors: Vec<u16>,
    /// Gradient steps for each table. With 0, it follows the net's sensitivity.
    pub steps: u32,
    /// See [`imgcalc_shared::task::SharedNet::calibration`].
    pub calibration: u32,
    /// Whether ordinary files are in the mix, and are scored.
    pub rivals: bool,
    /// Maximum number of images in the short trainings that follow; `None` for all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tuning_images: Option<u32>,
    /// False in a design of release e82cca72, which has no net on pixels and scores other files. Not part of a build's identity.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "is_revised")]
    pub has_strong_rivals: bool,
    /// Whether AVIF files are scored. Not part of a build's identity.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_avif: bool,
}

/// What a design has found so far. The field names are part of the public interface.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DesignFacts {
    /// The training of the shared net.
    pub shared_net: TaskId,
    /// The formats with a learned table.
    pub tables: Vec<Format>,
    /// Formats and ordinary files, as the shared net scores them on the validation images.
    pub scored: Vec<Estimate>,
    /// Whether all its tasks have ended.
    pub complete: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Estimate {
    pub name: Storage,
    #[serde(flatten)]
    pub scores: Scores,
}

/// The kinds of storage that a design compares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Series {
    Tables,
    Flat,
    Avif,
    Webp,
    Jpeg,
}

impl Design {
    /// Keeps are squares, so that the table decides which of a picture's frequencies get bytes.
    pub fn family(&self) -> Family {
        Family {
            shape: BlockShape::Square,
            ..Family::new(Sampling::Full, self.block)
        }
    }

    /// Whether candidates of full size have the net on pixels. Only a confirmation needs it, and that needs rivals.
    pub fn has_net_on_pixels(&self) -> bool {
        self.has_strong_rivals && self.rivals
    }

    /// The formats that a table is learned for, the largest pictures first.
    pub fn starts(&self) -> Vec<Format> {
        let format = |keep: u16, factor: u16| {
            let quant = Quantisation {
                dead_zone: DEAD_ZONE,
                ..factor.into()
            };
            self.family().format(keep, quant).ok()
        };
        let each = |&keep: &u16| {
            self.factors
                .iter()
                .filter_map(move |&factor| format(keep, factor))
        };
        self.keeps.iter().flat_map(each).collect()
    }

    /// The area of the smallest pictures, as a share of the images'.
    pub fn least_area(&self) -> f64 {
        self.keeps.last().map_or(1.0, |&keep| self.area(keep))
    }

    fn area(&self, keep: u16) -> f64 {
        (f64::from(keep) / f64::from(self.block)).powi(2)
    }

    /// What the shared net is trained on. `formats` are those of the space, and `files` has one encoding of each size that the
    /// net takes.
    pub fn mix(&self, formats: &[Format], files: &[Encoding], size: Size) -> Vec<Input> {
        let mut by_size: BTreeMap<Size, Vec<Format>> = BTreeMap::new();
        for &format in formats {
            by_size.entry(format.plane(size)).or_default().push(format);
        }
        // A size that only tables have.
        for format in self.starts() {
            by_size.entry(format.plane(size)).or_insert_with(|| vec![format]);
        }
        let mut mix = Vec::new();
        for mut formats in by_size.into_values() {
            formats.sort_by(|a, b| a.density_order(*b));
            mix.extend((0..MIXED).map(|nth| Input::Format(formats[nth * formats.len() / MIXED])));
        }
        if self.rivals {
            mix.push(Input::Pixels);
            for &keep in &self.keeps {
                let off = |one: &Encoding| (one.area_share() / self.area(keep)).ln().abs();
                if let Some(&nearest) = files.iter().min_by(|a, b| off(a).total_cmp(&off(b))) {
                    mix.extend(MIXED_FILES.map(|codec| Input::Encoded(Encoding { codec, ..nearest })));
                }
            }
        }
        mix.retain(|input| !self.has_net_on_pixels() || input.area_share(size) < 1.0);
        mix
    }
}

/// The formats that are scored once a table has been learned for `start`.
pub fn with_table(start: Format, table: Table, steps: u32) -> Vec<Format> {
    let format = |scale: u32| {
        let factor = (u32::from(start.quant().factor()) * scale + 500) / 1000;
        let quant = Quantisation {
            factors: [factor.clamp(1, QUANT_MAX.into()) as u16; 3],
            table,
            ..start.quant()
        };
        start.family().format(start.keep(), quant).ok()
    };
    let scales = if steps == 0 { &WIDE_SCALES[..] } else { &SCALES };
    let mut formats = Vec::from_iter(scales.iter().copied().filter_map(format));
    formats.dedup_by(|a, b| steps == 0 && a == b);
    formats
}

impl Series {
    pub const ALL: [Series; 5] = [
        Series::Tables,
        Series::Flat,
        Series::Avif,
        Series::Webp,
        Series::Jpeg,
    ];

    pub fn words(self) -> &'static str {
        match self {
            Series::Tables => "learned tables",
            Series::Flat => "flat factors",
            Series::Avif => "AVIF",
            Series::Webp => "WebP",
            Series::Jpeg => "JPEG",
        }
    }

    pub(crate) fn of(storage: Storage) -> Series {
        match storage.input() {
            Input::Format(format) if format.has_table() => Series::Tables,
            Input::Format(_) => Series::Flat,
            input => match input.codec().and_then(|codec| codec.facts().file_type) {
                Some(FileType::Avif) => Series::Avif,
                Some(FileType::Webp) => Series::Webp,
                Some(FileType::Jpeg | FileType::Png) | None => Series::Jpeg,
            },
        }
    }
}

impl DesignFacts {
    /// The scored accuracy of each format.
    pub fn scores(&self) -> BTreeMap<Format, f64> {
        self.scored
            .iter()
            .filter_map(|one| Some((one.name.format()?, one.scores.accuracy)))
            .collect()
    }

    /// The scored accuracies, handed out in the order of the net's confidence. They rank the formats: among similar ones, the
    /// highest score is mostly luck, and the confidence has much less of it.
    pub fn accuracies(&self) -> BTreeMap<Format, f64> {
        let mut formats = Vec::from_iter(
            self.scored
                .iter()
                .filter_map(|one| Some((one.name.format()?, one.scores))),
        );
        let mut accuracies = Vec::from_iter(formats.iter().map(|(_, scores)| scores.accuracy));
        accuracies.sort_by(f64::total_cmp);
        formats.sort_by(|(_, a), (_, b)| {
            a.confidence
                .total_cmp(&b.confidence)
                .then(a.accuracy.total_cmp(&b.accuracy))
        });
        formats
            .into_iter()
            .map(|(format, _)| format)
            .zip(accuracies)
            .collect()
    }

    /// The estimates of one kind, the smallest first.
    pub fn series(&self, series: Series) -> Vec<Estimate> {
        let mut found = Vec::from_iter(
            self.scored
                .iter()
                .copied()
                .filter(|one| Series::of(one.name) == series),
        );
        found.sort_by(|a, b| a.scores.bytes.total_cmp(&b.scores.bytes));
        found
    }

    /// Those of [`DesignFacts::series`] in which the net has more confidence than in all smaller ones.
    pub fn front(&self, series: Series) -> Vec<Estimate> {
        let mut found = self.series(series);
        found.dedup_by(|next, last| next.scores.confidence <= last.scores.confidence);
        found
    }
}

impl Findings {
    /// Results of the design, once its shared net is planned.
    pub fn design(&self) -> Option<&DesignFacts> {
        self.own.get()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lucky_score_does_not_make_a_format_the_most_accurate() {
        let scored = [
            ("1x1-b8-k2-q50", 0.70, 0.60),
            ("1x1-b8-k4-q50", 0.84, 0.73),
            ("1x1-b8-k4-q20", 0.83, 0.75),
            ("webp-75", 0.99, 0.50),
        ];
        let estimate = |(name, accuracy, confidence): (&str, f64, f64)| {
            let fields = serde_json::json!({"name": name, "accuracy": accuracy, "confidence": confidence, "guessing": 0.1, "bytes": 1});
            serde_json::from_value(fields).expect("an estimate")
        };
        let facts = DesignFacts {
            shared_net: serde_json::from_value("0".repeat(64).into()).expect("an id"),
            tables: Vec::new(),
            scored: scored.map(estimate).into(),
            complete: true,
        };
        let found = facts.accuracies();
        let of = |name: &str| found[&name.parse().expect("a format")];
        assert_eq!(
            (found.len(), [0, 1, 2].map(|at| of(scored[at].0))),
            (3, [0.70, 0.83, 0.84])
        );
    }
}
