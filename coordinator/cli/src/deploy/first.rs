//! Chooses the format of the net that answers first. It is a prefix of the deployed format, so it need not be in the design space.

use super::Args;
use anyhow::Context;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::{Base, nets};
use imgcalc_planning::build::Build;
use imgcalc_planning::explore::Candidate;
use imgcalc_program::note;
use imgcalc_shared::format::Format;
use imgcalc_shared::net::ScriptFacts;
use tokio::task::block_in_place;

/// For each image that only the last net gets right, about this many are passed on to it. This rough estimate is used only
/// to choose the first format; the actual saving is measured.
const PASSED_PER_MISTAKE: f64 = 4.0;

impl Args {
    /// `None` without `--incremental`, or if there is no smaller format.
    pub(super) fn first_format(&self, view: &BuildView, last: Format) -> anyhow::Result<Option<Format>> {
        if !self.incremental {
            return Ok(None);
        }
        let build = &view.build;
        let prefixes = (1..last.keep()).filter_map(|keep| last.prefix(keep));
        let script = block_in_place(|| script_of(build));
        let is_taken = |prefix: Format| {
            script
                .as_ref()
                .is_none_or(|script| script.takes(build.shape(prefix)).is_ok())
        };
        let prefixes =
            Vec::from_iter(prefixes.filter(|&prefix| is_taken(prefix) && build.can_deploy(prefix)));
        if let Some(keep) = self.first_keep {
            let keeps = Vec::from_iter(prefixes.iter().map(|prefix| prefix.keep()));
            let named = prefixes.into_iter().find(|prefix| prefix.keep() == keep);
            return named.map(Some).with_context(|| {
                format!(
                    "--first-keep {keep}: the keeps that can come before {last} with this net are {keeps:?}"
                )
            });
        }
        let candidates = view.plan().answer(build).candidates;
        // A prefix is about as accurate as the best format of the build that has the same keep.
        let accuracy = |format: Format| {
            let is_like = |one: &&Candidate| {
                (one.format.family(), one.format.keep()) == (format.family(), format.keep())
            };
            candidates
                .iter()
                .filter(is_like)
                .filter_map(|one| one.accuracy)
                .max_by(f64::total_cmp)
        };
        let expected_time = |&prefix: &Format| {
            let lost = (accuracy(last)? - accuracy(prefix)?).max(0.0);
            let area = prefix.area_share(build.size) / last.area_share(build.size);
            Some((prefix, area + (PASSED_PER_MISTAKE * lost).min(1.0)))
        };
        let best = prefixes
            .iter()
            .filter_map(expected_time)
            .min_by(|a, b| a.1.total_cmp(&b.1));
        let halved = || {
            prefixes
                .iter()
                .copied()
                .min_by_key(|prefix| prefix.side().abs_diff(last.side() / 2))
        };
        let chosen = best.map(|(prefix, _)| prefix).or_else(halved);
        if chosen.is_none() {
            note!("--incremental has no effect: the net takes no smaller prefix of {last}");
        }
        Ok(chosen)
    }
}

/// The facts about the build's script, if it has one and that still has a name. A build records its sides only if they rule out
/// a format of its space.
fn script_of(build: &Build) -> Option<ScriptFacts> {
    let base = Base::open_existing(&build.base).ok()?;
    let names = nets::script_names(&base).ok()?;
    names
        .iter()
        .filter_map(|name| nets::script_by_name(&base, name).ok())
        .find(|facts| facts.net() == build.net)
}
