//! The sensitivity analysis that the papers use to justify their design space.

use crate::training;
use anyhow::Context;
use imgcalc_bench::{Bench, Table, short};
use imgcalc_planning::research::sensitivity::{Estimate, SensitivityFacts};
use imgcalc_tests::builds::Builds;
use serde::Deserialize;

#[derive(Deserialize)]
struct Answer {
    sensitivity: Option<SensitivityFacts>,
}

pub fn run(bench: &Bench, builds: &mut Builds) -> anyhow::Result<Vec<Table>> {
    let space = "blocks = [8, 16, 32]\nkeeps = { list = [2, 4, 8, 16, 32] }\nquants = [2, 20, 50, 100]";
    let text = format!(
        "method = \"sensitivity\"\n[space]\npreset = \"sigmod24\"\n{space}\n[sensitivity]\ntrainings = {}\n{}\n\
         [baselines]\nfiles = [\"jpeg-75\"]\n",
        bench.quick_or(16, 32),
        training(bench),
    );
    let answer: Answer = builds.answer("primitives", &text)?;
    let facts = answer
        .sensitivity
        .filter(|facts| !facts.primitives.is_empty())
        .context("too few trainings succeeded; see the build log for the reason")?;
    let title = format!(
        "Differences between the best and the worst level of each primitive, averaged over the others, from {} trainings",
        facts.trainings
    );
    let head = [
        "accuracy, points",
        "95 %",
        "best",
        "worst",
        "time, factor",
        "bytes, factor",
    ];
    let mut effects = Table::new(title, head);
    for facts in &facts.primitives {
        let accuracy = &facts.accuracy;
        let cells = [
            short(100.0 * accuracy.size.value),
            interval(&accuracy.size),
            accuracy.best.clone(),
            accuracy.worst.clone(),
            short(facts.time.size.value),
            short(facts.bytes.size.value),
        ];
        effects.row(facts.primitive.words(), cells);
    }
    if facts.interactions.is_empty() {
        return Ok(vec![effects]);
    }
    let title = "What two primitives do together beyond what each does alone, from the densest levels to the sparsest";
    let mut interactions = Table::new(title, ["accuracy, points", "95 %"]);
    for facts in &facts.interactions {
        let [one, other] = facts.between.map(|primitive| primitive.words());
        let cells = [
            format!("{:+.1}", 100.0 * facts.accuracy.value),
            interval(&facts.accuracy),
        ];
        interactions.row(format!("{one} and {other}"), cells);
    }
    Ok(vec![effects, interactions])
}

fn interval(estimate: &Estimate) -> String {
    match (estimate.low, estimate.high) {
        (Some(low), Some(high)) => format!("{:.1} to {:.1}", 100.0 * low, 100.0 * high),
        _ => "–".into(),
    }
}
