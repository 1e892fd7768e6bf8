//! Images whose classes or splits do not count.

use super::layout::Layout;
use super::table::Listing;
use super::weigh::Meaning;
use crate::sources::note::Findings;
use crate::sources::source::Part;
use imgcalc_shared::dataset::UNLABELLED;

pub(super) const POOLED: &str = "the source's splits are used alike; if the model has learned from its training images, give only the others";

/// Every image, in the one class of a dataset without labels.
pub(super) fn unlabelled(layout: &Layout, listing: &Listing) -> Vec<Meaning<'static>> {
    let parts = layout.roles.iter().zip(&listing.images).map(|(role, listed)| {
        listed
            .part
            .clone()
            .and_then(Result::ok)
            .or(role.part)
            .unwrap_or(Part::Main)
    });
    let has_main = parts.clone().any(|part| part == Part::Main);
    parts
        .map(|part| Ok((if has_main { part } else { Part::Main }, UNLABELLED)))
        .collect()
}

/// Joins the source's splits, which were made for a training.
pub(super) fn pool(meanings: &mut [Meaning<'_>], findings: &mut Findings) {
    let training = meanings
        .iter()
        .flatten()
        .filter(|(part, _)| *part == Part::Main)
        .count();
    if (1..meanings.iter().flatten().count()).contains(&training) {
        findings
            .warnings
            .add(POOLED, format!("{training} training images"));
    }
    meanings
        .iter_mut()
        .flatten()
        .for_each(|(part, _)| *part = Part::Main);
}
