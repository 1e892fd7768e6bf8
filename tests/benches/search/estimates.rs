//! How good the estimates of `imgcalc status` were. Finished builds are replayed, result by result.
//!
//! A ledger does not have the progress of running tasks, so these estimates know less than those of a running build.

use std::collections::BTreeMap;

use imgcalc_bench::{Bench, Table, short};
use imgcalc_client::data_dir::DataDir;
use imgcalc_client::source::Source;
use imgcalc_planning::build::Build;
use imgcalc_planning::plan::{Ended, Forecast, plan};
use imgcalc_shared::task::TaskId;

/// Reads every data directory in the benchmark's folder. Link others there to include them.
pub fn run(bench: &Bench) -> anyhow::Result<Vec<Table>> {
    let mut table = Table::new(
        "Estimated ÷ real worker time of a whole build, after its first tenth",
        ["real, s", "first", "lowest", "highest"],
    );
    let mut folders = vec![bench.folder.clone()];
    for entry in std::fs::read_dir(&bench.folder)? {
        folders.push(entry?.path());
    }
    folders.sort();
    let runtime = tokio::runtime::Runtime::new()?;
    for folder in folders
        .into_iter()
        .map(DataDir)
        .filter(|folder| folder.ledger().exists())
    {
        let mut source = runtime.block_on(Source::of(&folder, None))?;
        for (id, _) in runtime.block_on(source.searches())? {
            let view = runtime.block_on(source.view(&id))?;
            if view.plan().complete {
                table.row(id.name(), replay(&view.build, &view.results).map(short));
            }
        }
    }
    Ok(vec![table])
}

fn replay(build: &Build, recorded: &BTreeMap<TaskId, Ended>) -> [f64; 4] {
    let seconds = |ended: &Ended| {
        ended
            .took
            .as_ref()
            .map_or(0.0, |(_, took)| took.device_ms() as f64 / 1e3)
    };
    let real: f64 = recorded.values().map(seconds).sum();
    let mut in_order = Vec::from_iter(recorded);
    in_order.sort_by_key(|(_, ended)| ended.order);
    let mut results = BTreeMap::new();
    let mut spent = 0.0;
    let mut ratios = Vec::new();
    for (task, ended) in in_order {
        results.insert(*task, ended.clone());
        spent += seconds(ended);
        if spent >= real / 10.0 {
            let forecast = Forecast::with_running(build, &plan(build, &results), &results, &BTreeMap::new());
            ratios.push((spent + forecast.map_or(0.0, |forecast| forecast.total_seconds())) / real);
        }
    }
    let reduced = |pick: fn(f64, f64) -> f64| ratios.iter().copied().reduce(pick).unwrap_or(1.0);
    [
        real,
        reduced(|first, _| first),
        reduced(f64::min),
        reduced(f64::max),
    ]
}
