//! Plans the search by embedding: one task gives every format a vector, and a walk over the vectors chooses
//! formats. One round trains them. If the embedding runs beside the chain, that round follows the chain's own, and has only new formats.

use crate::build::Build;
use crate::detours::PlanStep;
use crate::findings::Findings;
use crate::methods::chain::rounds::Rounds;
use crate::methods::embedding::{
    EmbeddingFacts, EmbeddingSearch, FormatCost, coordinates, cosines_to, trace,
};
use crate::plan::Stage;
use crate::plan::draft::Draft;
use crate::plan::pending::Pending;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{EmbedTask, Embedded, Outcome, Task};
use imgcalc_shared::training::{Embedding, Representation};

/// Plans the walk, and the training of its formats if the settings ask for that.
pub(crate) fn plan(rounds: &mut Rounds, search: &EmbeddingSearch) {
    if search.with_chain {
        rounds.sample();
    }
    let unplanned = match walk(rounds.draft, search) {
        Err(pending) => {
            rounds.wait_for(Err(pending));
            if search.verify { rounds.buckets.len() } else { 0 }
        }
        Ok(Some(mut formats)) if search.verify => {
            formats.retain(|format| !rounds.given.contains(format));
            if rounds.is_running {
                formats.len()
            } else {
                rounds.expected += formats.len();
                let trained = rounds.round_of(rounds.draft.findings.chain().next_round(), &formats);
                rounds.wait_for(trained);
                rounds.add_control();
                0
            }
        }
        Ok(_) => 0,
    };
    rounds.expected += unplanned;
    rounds.rounds_left += unplanned.div_ceil(rounds.per_bucket());
    if !search.with_chain {
        rounds.expect_control();
    }
}

/// Plans the embedding of all formats with a measured time. Returns the formats of the walk, slowest first, or `None` if the
/// embedding failed permanently.
fn walk(draft: &mut Draft, search: &EmbeddingSearch) -> Result<Option<Vec<Format>>, Pending> {
    let build = draft.build;
    let timed = |format: &&Format| draft.findings.time_us(build, **format).is_some();
    let formats: Vec<Format> = draft.feasible.iter().filter(timed).copied().collect();
    let task = Task::Embed(EmbedTask {
        dataset: build.dataset,
        images: build.images,
        formats: formats.clone(),
        embedding: Embedding {
            pictures: build.detours.keeps(PlanStep::EmbeddingChooses)
                && matches!(build.scratch.representation, Representation::Picture(_)),
            ..search.settings.clone()
        },
        threads: build.threads,
    });
    let wanted = draft.want(task, Stage::Embedding);
    let findings = &mut draft.findings;
    match wanted.outcome {
        Some(Outcome::Embed(embedded)) => {
            let facts = facts(build, search, &formats, embedded, findings);
            let formats: Vec<Format> = facts.steps.iter().map(|step| step.format).collect();
            if formats.is_empty() {
                findings
                    .missing
                    .push("the walk over the formats: their vectors cannot be used".into());
            }
            findings.own.set(facts);
            Ok(Some(formats))
        }
        _ if wanted.has_ended() => {
            findings.missing.push("the embedding of formats".into());
            Ok(None)
        }
        _ => Err(Pending::Waits),
    }
}

fn facts(
    build: &Build,
    search: &EmbeddingSearch,
    formats: &[Format],
    embedded: &Embedded,
    findings: &Findings,
) -> EmbeddingFacts {
    let cost = |&format: &Format| {
        Some(FormatCost {
            format,
            time_us: findings.time_us(build, format)?,
            bytes: findings.access.get(&format)?.batch.bytes,
        })
    };
    let costs: Vec<FormatCost> = formats.iter().filter_map(cost).collect();
    let densest = formats.iter().min_by(|a, b| a.density_order(**b));
    // This cannot fail: the ledger only accepts vectors for the requested formats, and all of these have a
    // time.
    let steps = densest.and_then(|densest| {
        trace(
            &embedded.rows,
            *densest,
            &costs,
            build.buckets.into(),
            build.detours.keeps(PlanStep::EmbeddingChooses),
        )
        .ok()
    });
    let places = coordinates(&embedded.rows);
    let map = embedded.rows.iter().zip(places);
    EmbeddingFacts {
        steps: steps.unwrap_or_default(),
        map: map.map(|(row, place)| (row.format, place)).collect(),
        to_densest: densest.map_or(Vec::new(), |&densest| cosines_to(densest, &embedded.rows)),
        cost_epochs: search
            .settings
            .cost_epochs(formats, build.size, build.images.train),
        found: embedded.curve.last().map(|point| point.found),
        seconds: embedded.seconds,
    }
}
