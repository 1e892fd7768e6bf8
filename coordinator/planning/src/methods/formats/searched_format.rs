//! Chooses the format on which a search over nets or hyper-parameters trains.

use crate::build::Build;
use crate::explore::{Findings, Query};
use crate::methods::chain::rounds::Chain;
use crate::methods::embedding::{Step, best_within, highest_within};
use crate::plan::Readiness;
use crate::plan::draft::Draft;
use imgcalc_shared::format::Format;
use imgcalc_shared::release::Release;

pub(crate) enum TrialFormat {
    /// Not known yet: the chain has to find it.
    Waits,
    /// There is no usable format. The findings list the search as missing.
    Missing,
    /// The chosen format. Its columns exist or can be created.
    Known(Format),
}

/// The format for a search over `what`: the one named in the spec, or the best one found within `time_us`.
pub(crate) fn trial_format(
    draft: &mut Draft,
    chain: &Chain,
    what: &str,
    named: Option<Format>,
    time_us: Option<f64>,
) -> TrialFormat {
    if named.is_none() && !chain.sampled {
        return TrialFormat::Waits;
    }
    let found = named.or_else(|| found(draft.build, time_us, draft.feasible, &draft.findings));
    let missing = match found {
        None => format!("the search over {what}: no format is fast enough"),
        Some(format) if draft.columns(format.family()).status == Readiness::Quarantined => {
            format!(
                "the search over {what}: there are no columns for {}",
                format.family()
            )
        }
        Some(format) => return TrialFormat::Known(format),
    };
    draft.findings.missing.push(missing);
    TrialFormat::Missing
}

/// The most accurate trained format within the time budget. If there is none, the one that the walk over the
/// embedding recommends; if there is no walk either, the one with the highest predicted accuracy.
fn found(build: &Build, time_us: Option<f64>, feasible: &[Format], findings: &Findings) -> Option<Format> {
    let fits = |time: f64| time_us.is_none_or(|budget| time <= budget);
    // Ignore refinements, because a later refinement must not change the format of a running search.
    let is_refinement = |round: usize| findings.refined.iter().any(|(_, refined)| *refined == round);
    let own = findings.chain.iter().filter(|link| !is_refinement(link.round));
    // Rank formats as an answer does, but without fitting a model, because this code runs for every result.
    let measured = own.filter_map(|link| {
        let format = link.link.format;
        let time = findings.time_us(build, format).filter(|time| fits(*time))?;
        let bytes = findings.access.get(&format)?.batch.bytes;
        Some((link.trained.accuracy, time, bytes, format))
    });
    let best = measured.min_by(|(a, fast_a, small_a, one), (b, fast_b, small_b, other)| {
        let better = b.total_cmp(a).then(fast_a.total_cmp(fast_b));
        better.then(small_a.total_cmp(small_b)).then(one.cmp(other))
    });
    if let Some((.., format)) = best {
        return Some(format);
    }
    let steps = findings.embedding.iter().flat_map(|found| &found.steps);
    let steps: Vec<Step> = steps.cloned().collect();
    let budget = time_us.unwrap_or(f64::INFINITY);
    let recommended = if build.search_rules() >= Release::V0_3 {
        best_within(&steps, budget)
    } else {
        highest_within(&steps, budget, |step| step.agreement)
    };
    let recommended = recommended.map(|step| step.format);
    let query = Query {
        time_us,
        ..Query::default()
    };
    recommended.or_else(|| {
        let mut before = findings.clone();
        before.chain.retain(|link| !is_refinement(link.round));
        before.control.take_if(|control| {
            before
                .chain
                .iter()
                .all(|trained| trained.link.format != control.format)
        });
        Some(before.answer(build, feasible).within(query).first()?.format)
    })
}
