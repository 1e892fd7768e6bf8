//! Chooses the format on which a search over nets or hyper-parameters trains.

use crate::build::Build;
use crate::detours::PlanStep;
use crate::findings::Findings;
use crate::methods::chain::control::Control;
use crate::methods::embedding::{Step, best_within, highest_within};
use crate::plan::Readiness;
use crate::plan::draft::Draft;
use crate::plan::pending::{Pending, wait_until};
use imgcalc_shared::format::Format;

/// The format for a search over `what`: the one named in the spec, or the best one found within `time_us`. Its columns exist or can be
/// created. `None` if there is no such format; the findings then list the search as missing.
pub(crate) fn searched_format(
    draft: &mut Draft,

    what: &str,
    named: Option<Format>,
    time_us: Option<f64>,
) -> Result<Option<Format>, Pending> {
    wait_until(named.is_some() || draft.findings.chain().is_sampled)?;
    let found = named.or_else(|| found(draft.build, time_us, draft.feasible, &draft.findings));
    let missing = match found {
        None => format!("the search over {what}: no format is fast enough"),
        Some(format) if draft.columns(format.family()).status == Readiness::Quarantined => {
            format!(
                "the search over {what}: there are no columns for {}",
                format.family()
            )
        }
        Some(format) => return Ok(Some(format)),
    };
    draft.findings.missing.push(missing);
    Ok(None)
}

/// The most accurate trained format within the time budget. If there is none, the one that the walk over the
/// embedding recommends; if there is no walk either, the one with the highest predicted accuracy.
fn found(build: &Build, time_us: Option<f64>, feasible: &[Format], findings: &Findings) -> Option<Format> {
    let fits = |time: f64| time_us.is_none_or(|budget| time <= budget);
    // Ignore refinements, because a later refinement must not change the format of a running search.
    let is_refinement = |round: usize| {
        findings
            .chain()
            .refined
            .iter()
            .any(|(_, refined)| *refined == round)
    };
    let own = findings
        .chain()
        .links
        .iter()
        .filter(|link| !is_refinement(link.round));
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
    let steps = findings.embedding().into_iter().flat_map(|found| &found.steps);
    let steps: Vec<Step> = steps.cloned().collect();
    let budget = time_us.unwrap_or(f64::INFINITY);
    let recommended = if build.detours.keeps(PlanStep::EmbeddingChooses) {
        best_within(&steps, budget)
    } else {
        highest_within(&steps, budget, |step| step.agreement)
    };
    let recommended = recommended.map(|step| step.format);
    recommended.or_else(|| {
        let mut before = findings.clone();
        let chain = before.chain_mut();
        chain.links.retain(|link| !is_refinement(link.round));
        let is_lost = |control: &mut Control| {
            chain
                .links
                .iter()
                .all(|trained| trained.link.format != control.format)
        };
        chain.control.take_if(is_lost);
        before.best_within(build, feasible, time_us)
    })
}
