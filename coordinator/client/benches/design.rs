//! `make bench-design PHOTOS='folder …'`: runs `imgcalc find` with MobileNetV4 on each folder, and then this program on the builds.
//!
//! It reports each confirmation, the curve of accuracy against bytes, and how long the build would take with more workers.
//! For that, the real planner runs again, and each task takes as long as it really took.

use imgcalc_bench::{Bench, Table, short};
use imgcalc_client::lead::Lead;
use imgcalc_client::target::Target;
use imgcalc_coordinator::view::BuildView;
use imgcalc_planning::confirm::result::Confirmation;
use imgcalc_planning::design::{DesignFacts, Series};
use imgcalc_planning::plan::{Ended, Planned, Readiness, plan};
use imgcalc_shared::task::TaskId;
use std::collections::BTreeMap;

const WORKERS: [usize; 5] = [1, 2, 4, 8, 16];
const BUDGETS: [f64; 9] = [
    300.0, 500.0, 750.0, 1000.0, 1500.0, 2000.0, 3000.0, 5000.0, 8000.0,
];

fn main() -> anyhow::Result<()> {
    imgcalc_bench::run(file!(), &[("results", results)], |_| Ok(()))
}

fn results(bench: &Bench, (): &mut ()) -> anyhow::Result<Vec<Table>> {
    let views = tokio::runtime::Runtime::new()?.block_on(async {
        let (mut source, mut views) = (Target::in_folder(&bench.folder).source().await?, Vec::new());
        for build in source.overview().await?.builds {
            views.push(source.view(&build.id).await?);
        }
        anyhow::Ok(views)
    })?;
    let title = "Minutes for the whole build, by the number of workers; they share one machine, so a profile stops them all";
    let mut times = Table::new(
        title,
        WORKERS
            .map(|count| count.to_string())
            .into_iter()
            .chain(["8 ÷ 1".into()]),
    );
    let mut tables = Vec::new();
    for view in &views {
        let (answer, name) = (view.plan().answer(&view.build), &view.build.name);
        let (Some(lead), Some(facts), Some(found)) =
            (Lead::of(&answer), &answer.design, &answer.confirmation)
        else {
            anyhow::bail!("{} is not a finished design with a confirmation", view.id);
        };
        let heads = lead.heads[1..].iter().map(|head| head.trim_start_matches('>'));
        let mut confirmed = Table::new(format!("**{name}.** {}", lead.headline), heads);
        lead.rows.iter().for_each(|row| confirmed.row(&row[0], &row[1..]));
        tables.extend([
            confirmed,
            sequence(name, found, &lead.notes[0]),
            curve(name, facts),
        ]);
        let minutes = WORKERS.map(|workers| simulated_ms(view, workers) as f64 / 60e3);
        times.figures(name, &[&minutes[..], &[minutes[3] / minutes[0]]].concat());
    }
    tables.push(times);
    Ok(tables)
}

fn sequence(name: &str, found: &Confirmation, note: &str) -> Table {
    let mut table = Table::new(
        format!("{note} All finalists of {name}, in the order of their tests"),
        ["bytes", "difference", "at worst", "decision"],
    );
    let finalists = found
        .order
        .iter()
        .filter_map(|name| found.finalists.iter().find(|one| one.name == *name));
    for (one, own) in finalists.filter_map(|one| Some((one, one.comparison.as_ref()?))) {
        let [difference, worst] =
            [own.difference, own.difference_low].map(|share| format!("{:+.2}", 100.0 * share));
        table.row(
            one.name.to_string(),
            [
                format!("{:.0}", one.bytes),
                difference,
                worst,
                format!("{:?}", own.decision).to_lowercase(),
            ],
        );
    }
    table
}

fn curve(name: &str, facts: &DesignFacts) -> Table {
    let title = format!(
        "{name}: scored validation accuracy in %, for the candidate with the highest confidence within so many bytes"
    );
    let mut table = Table::new(title, BUDGETS);
    for series in Series::ALL {
        let front = facts.front(series);
        let best = |budget: f64| front.iter().rfind(|one| one.scores.bytes <= budget);
        table.row(
            series.words(),
            BUDGETS.map(|budget| best(budget).map_or("–".into(), |one| short(100.0 * one.scores.accuracy))),
        );
    }
    table
}

/// Starts the tasks with the longest paths first, as a coordinator does.
fn simulated_ms(view: &BuildView, workers: usize) -> u64 {
    let (mut ended, mut running, mut now) =
        (BTreeMap::<TaskId, Ended>::new(), Vec::<(u64, Planned)>::new(), 0);
    loop {
        let mut ready = plan(&view.build, &ended).tasks;
        ready.retain(|planned| {
            planned.status == Readiness::Ready && running.iter().all(|(_, other)| other.id != planned.id)
        });
        ready.sort_by(|a, b| b.path.total_cmp(&a.path));
        for planned in ready {
            let is_alone =
                planned.task.is_profile() || running.iter().any(|(_, other)| other.task.is_profile());
            if running.len() < if is_alone { 1 } else { workers } {
                let took = view.results[&planned.id]
                    .took
                    .as_ref()
                    .map_or(0, |(_, took)| took.device_ms());
                running.push((now + took, planned));
            }
        }
        running.sort_by_key(|(end, _)| std::cmp::Reverse(*end));
        let Some((end, planned)) = running.pop() else {
            return now;
        };
        now = end;
        ended.insert(planned.id, view.results[&planned.id].clone());
    }
}
