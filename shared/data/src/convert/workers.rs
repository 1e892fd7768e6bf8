//! Shares a round with workers. They get the command's listing of the source.

use super::state::FOLDERS;
use super::{Conversion, Request, mix};
use crate::Base;
use crate::observer::{Observer, Progress};
use crate::pass::listing::Listing;
use crate::pass::{self, Pass};
use anyhow::Context;
use imgcalc_shared::task::ConvertStep;

fn listing_key(request: &str) -> String {
    format!("{request}.listing")
}

impl Conversion {
    /// For a worker, from the key that [`Pass::hand_out`] has returned. Commands before version 0.4.0 stored no listing.
    pub fn handed_out(out: Base, key: &str, observer: &dyn Observer) -> anyhow::Result<Conversion> {
        let request: Request = pass::load(&out, key)?.with_context(|| {
            format!("the request is not in {}: either that is another place on this machine, or the conversion has ended", out.url())
        })?;
        let listing: Option<Listing> = pass::load(&out, &listing_key(key))?;
        let scan = listing.map(Listing::into_scan).transpose()?;
        let mut conversion = Conversion::survey(out, request, scan, false, observer)?;
        conversion.begin()?;
        Ok(conversion)
    }
}

impl Pass for Conversion {
    fn left(&self, step: ConvertStep) -> anyhow::Result<[usize; 2]> {
        self.unless_ended([0, 0], || {
            let all = if step == ConvertStep::Mix {
                mix::Mixer::new(self)?.parts
            } else {
                self.plan.units()
            };
            Ok([all, all.saturating_sub(self.state.noted(step)?.len())])
        })
    }

    fn progress(&self, step: ConvertStep, units: usize) -> anyhow::Result<Progress> {
        let noted = self.state.noted(step)?;
        let (step, done, all) = if step == ConvertStep::Mix {
            ("mixing parts", noted.len(), units)
        } else {
            let files = noted.iter().map(|&unit| self.plan.unit(unit).len()).sum();
            ("converting files of the source", files, self.plan.items.len())
        };
        Ok(Progress {
            step,
            done: done as u64,
            all: all as u64,
            resumed: done as u64,
        })
    }

    fn hand_out(&self) -> anyhow::Result<String> {
        let key = self.state.hand_out(&self.request, &FOLDERS)?;
        if let Some(listing) = &self.input.listing {
            self.state.out.put(&listing_key(&key), listing.clone())?;
        }
        Ok(key)
    }
}
