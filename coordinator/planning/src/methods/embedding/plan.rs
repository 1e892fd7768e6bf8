//! Plans the search by embedding: one task gives every format a vector, and a walk over the vectors chooses
//! formats.

use crate::build::Build;
use crate::explore::Findings;
use crate::methods::embedding::{
    EmbeddingFacts, EmbeddingSearch, FormatCost, coordinates, cosines_to, trace,
};
use crate::plan::Stage;
use crate::plan::draft::Draft;
use imgcalc_shared::format::Format;
use imgcalc_shared::release::Release;
use imgcalc_shared::task::{EmbedTask, Embedded, Outcome, Task};
use imgcalc_shared::training::{Embedding, Representation};

/// The outcome of the walk.
pub(crate) enum Walked {
    /// The embedding has no result yet.
    Waits,
    /// The embedding failed permanently.
    Failed,
    /// The formats of the walk, slowest first.
    To(Vec<Format>),
}

/// Plans the embedding of all formats with a measured time. Walks over them once the result is available.
pub(crate) fn plan(draft: &mut Draft, search: &EmbeddingSearch) -> Walked {
    let build = draft.build;
    let timed = |format: &&Format| draft.findings.time_us(build, **format).is_some();
    let formats: Vec<Format> = draft.feasible.iter().filter(timed).copied().collect();
    let task = Task::Embed(EmbedTask {
        dataset: build.dataset,
        images: build.images,
        formats: formats.clone(),
        embedding: Embedding {
            pictures: build.search_rules() >= Release::V0_3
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
            findings.embedding = Some(facts);
            Walked::To(formats)
        }
        _ if wanted.has_ended() => {
            findings.missing.push("the embedding of formats".into());
            Walked::Failed
        }
        _ => Walked::Waits,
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
            build.search_rules(),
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
