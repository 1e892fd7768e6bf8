//! The candidates for the early steps of a deployment. They read prefixes of its format, or its kind of files at smaller sizes.

use super::Request;
use imgcalc_shared::net::ScriptFacts;
use imgcalc_shared::task::{Codec, Encoding, Files, Storage};
use std::str::FromStr;

/// The sides of the candidates' pictures as shares of the last one's, and the most nets of each. Together they cost less than the last
/// net's training.
const USUAL: [(f64, u8); 3] = [(0.28, 2), (0.42, 2), (0.6, 1)];
const NETS_MAX: u8 = 8;
/// For the small pictures before lossless or source files.
const SMALL_FILES: Codec = Codec::Jpeg444(95);

/// A value of `--steps`.
#[derive(Clone, Copy, Debug)]
pub struct NamedStep {
    keep: u16,
    nets: u8,
}

impl FromStr for NamedStep {
    type Err = String;

    fn from_str(text: &str) -> Result<NamedStep, String> {
        let (keep, nets) = text.trim().split_once('x').unwrap_or((text.trim(), "1"));
        match (keep.parse(), nets.parse()) {
            (Ok(keep), Ok(nets @ 1..=NETS_MAX)) => Ok(NamedStep { keep, nets }),
            _ => Err(format!(
                "write a keep such as 4, or 4x2 for an ensemble of two nets; at most {NETS_MAX} are allowed"
            )),
        }
    }
}

impl Request<'_> {
    /// Each with its number of nets, the smallest first.
    pub fn early_steps(
        &self,
        last: Storage,
        script: Option<&ScriptFacts>,
    ) -> Result<Vec<(Storage, u8)>, String> {
        if !self.incremental {
            return Ok(Vec::new());
        }
        let build = self.build;
        let mut possible = smaller(last);
        possible.retain(|&storage| {
            build.can_train(storage)
                && script.is_none_or(|script| script.takes(build.stored_shape(storage)).is_ok())
        });

        let named = self
            .first_keep
            .map_or(self.steps.into(), |keep| vec![NamedStep { keep, nets: 1 }]);
        if !named.is_sorted_by(|a, b| a.keep < b.keep) {
            return Err("--steps: each keep must be larger than the one before".into());
        }
        if !named.is_empty() {
            let flag = if self.steps.is_empty() {
                "--first-keep"
            } else {
                "--steps"
            };
            let keeps: Vec<u16> = possible
                .iter()
                .filter_map(|storage| Some(storage.format()?.keep()))
                .collect();
            let step = |NamedStep { keep, nets }| {
                let at = keeps.iter().position(|&own| own == keep);
                at.map(|at| (possible[at], nets)).ok_or_else(|| {
                    format!(
                        "{flag} {keep}: the keeps that can come before {last} with this net are {keeps:?}"
                    )
                })
            };
            return named.into_iter().map(step).collect();
        }

        let side = |storage: Storage| f64::from(build.stored_shape(storage).height);
        let mut steps = Vec::new();
        for (share, most) in USUAL {
            let distance = |storage: Storage| (side(storage) / side(last) / share).ln().abs();
            if let Some(&nearest) = possible
                .iter()
                .min_by(|a, b| distance(**a).total_cmp(&distance(**b)))
                && !steps.contains(&(nearest, 1))
            {
                steps.extend((1..=most).map(|nets| (nearest, nets)));
            }
        }
        Ok(steps)
    }
}

fn smaller(last: Storage) -> Vec<Storage> {
    let own = match last {
        Storage::Format(format) => {
            return (1..format.keep())
                .filter_map(|keep| format.prefix(keep))
                .map(Storage::Format)
                .collect();
        }
        Storage::Files(Files::Encoded(encoding)) if encoding.codec.quality().is_some() => encoding,
        Storage::Files(Files::Encoded(encoding)) => Encoding {
            codec: SMALL_FILES,
            ..encoding
        },
        Storage::Files(Files::Source | Files::SourceScaled) => Encoding::divided(SMALL_FILES, 1),
    };
    let files = |sixteenths: u8| {
        let halvings = sixteenths.trailing_zeros();
        Storage::Files(Files::Encoded(Encoding {
            multiplier: sixteenths >> halvings,
            divisor: 16 >> halvings,
            ..own
        }))
    };
    (2..16 / own.divisor * own.multiplier).map(files).collect()
}
