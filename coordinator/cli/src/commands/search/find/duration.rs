//! How long `imgcalc find` takes on this machine.

use super::PATIENCE;
use super::net::Named;
use super::spec::Recipe;
use crate::run::worker_program;
use imgcalc_client::{spec_file, units};
use imgcalc_planning::plan::Forecast;
use imgcalc_planning::spec::DatasetFacts;
use imgcalc_program::note;
use imgcalc_shared::format::Size;
use std::process::Stdio;

pub(super) fn say(recipe: &Recipe, net: &Named, dataset: &DatasetFacts) -> anyhow::Result<()> {
    let seconds = seconds(recipe, dataset)?;
    if seconds == 0.0 {
        return Ok(());
    }
    let Size { height, width } = dataset.size;
    note!(
        "at {height}×{width} pixels, {} takes about {} here. After Ctrl-C, the same command continues",
        if recipe.only_trains {
            "training the reference"
        } else {
            "a first run"
        },
        units::time_left(seconds)
    );
    if seconds > PATIENCE {
        note!("{}", net.how_to_save_time());
    }
    Ok(())
}

/// 0 if a joint search will probably be refused.
fn seconds(recipe: &Recipe, dataset: &DatasetFacts) -> anyhow::Result<f64> {
    let file = recipe.file(dataset)?;
    let build = file
        .spec
        .resolve(&spec_file::surroundings(&file, dataset.clone(), "any".into())?)?;
    let prices = worker_program::time_net(Stdio::inherit(), &build)?;
    let forecast = Forecast::before(&build, prices);
    let workers = usize::from(file.spec.workers.count);
    let budget = build.limit().filter(|limit| !limit.is_money());
    let paid = budget.map_or(1.0, |limit| (limit.amount / forecast.total_seconds()).min(1.0));
    Ok(paid * forecast.wall_seconds(workers))
}
