//! The sensitivity analysis as a method: a single round with the formats of its design.

use super::{Cost, Sensitivity, SensitivityFacts, analyse};
use crate::build::Build;
use crate::findings::Findings;
use crate::methods::chain::method::{Chain, GivenFormats};
use crate::methods::formats;
use crate::plan::draft::Draft;
use crate::plan::forecast::unplanned::{SecondsAhead, Unplanned};
use crate::plan::method::{Candidates, Costs, Method};
use crate::plan::pending::Pending;
use imgcalc_shared::format::Format;
use imgcalc_shared::profile::AccessProfile;
use std::collections::BTreeMap;

pub(crate) fn of(build: &Build) -> Option<&dyn Method> {
    Some(build.sensitivity()?)
}

impl Method for Sensitivity {
    /// Formats that occur more than once are trained repeatedly, each time with the next seed.
    fn plan(&self, draft: &mut Draft) -> Result<(), Pending> {
        formats::plan(draft, self.formats.len(), |rounds| {
            rounds.expected = self.formats.len();
            rounds.needs_control = false;
            let trained = rounds.round_of(1, &self.formats);
            rounds.wait_for(trained);
            let mut seeds: BTreeMap<Format, u64> = BTreeMap::new();
            for &format in &self.formats {
                let seed = seeds.entry(format).or_default();
                if *seed > 0 {
                    let repeated = rounds.repeat(format, *seed);
                    rounds.wait_for(repeated);
                }
                *seed += 1;
            }
        })
    }

    fn seconds_ahead(&self, rest: &Unplanned) -> SecondsAhead {
        Chain.seconds_ahead(rest)
    }

    fn candidates(&self) -> &dyn Candidates {
        &Chain
    }

    fn costs(&self) -> &dyn Costs {
        &GivenFormats
    }
}

impl Findings {
    /// The sensitivity analysis based on these findings, if the build has one.
    pub fn sensitivity(&self, build: &Build) -> Option<SensitivityFacts> {
        let sensitivity = build.sensitivity()?;
        let chain = self
            .chain()
            .links
            .iter()
            .map(|link| (link.link.format, link.trained.accuracy));
        let trained: Vec<(Format, f64)> = chain
            .filter(|(format, _)| sensitivity.formats.contains(format))
            .chain(self.chain().repeated.iter().copied())
            .collect();
        let cost = |(&format, access): (&Format, &AccessProfile)| {
            Some(Cost {
                format,
                time_us: self.time_us(build, format)?,
                bytes: access.batch.bytes,
            })
        };
        let costs: Vec<Cost> = self.access.iter().filter_map(cost).collect();
        Some(analyse(sensitivity, (&build.space, build.size), &trained, &costs))
    }
}
