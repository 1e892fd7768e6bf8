//! How long `imgcalc find` takes on this machine.

use super::PATIENCE;
use super::net::Named;
use super::spec::Recipe;
use crate::run::worker_program;
use imgcalc_client::{spec_file, units};
use imgcalc_planning::plan::{Stage, Work, plan, rehearse};
use imgcalc_planning::spec::DatasetFacts;
use imgcalc_program::note;
use imgcalc_shared::format::Size;
use std::collections::BTreeMap;
use std::path::Path;

/// Seconds for the profiles, which do not run in parallel and hardly depend on the images.
const PROFILES: f64 = 60.0;
/// Tasks also load weights, encode images and write checkpoints.
const OVERHEAD: f64 = 1.3;

pub(super) fn say(recipe: &Recipe, net: &Named, dataset: &DatasetFacts) -> anyhow::Result<()> {
    let seconds = seconds(recipe, dataset)?;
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

/// Prices the build with made-up results, and times a few steps of its net on all cores.
fn seconds(recipe: &Recipe, dataset: &DatasetFacts) -> anyhow::Result<f64> {
    let file = recipe.file(dataset)?;
    let build = file
        .spec
        .resolve(&spec_file::surroundings(&file, dataset.clone(), "any".into())?)?;
    // The searches would not follow made-up results as they follow real ones.
    let mut work = plan(&build, &BTreeMap::new()).confirm.ahead;
    for planned in rehearse(&build, &|| false)?.plan.tasks {
        if planned.stage != Stage::Confirm {
            work.add(1.0, Work::of(&build, &planned.task));
        }
    }
    let cores = u32::from(super::cores());
    let options = [
        ("height", dataset.size.height),
        ("width", dataset.size.width),
        ("channels", dataset.channels.into()),
        ("classes", dataset.classes.max(2)),
        ("threads", cores),
    ];
    let options = options
        .map(|(name, value)| (name, value.to_string()))
        .into_iter()
        .chain([("base", recipe.base.clone())]);
    let per_image: f64 =
        worker_program::ask("pace", options, Path::new(&serde_json::to_string(&build.net)?))?;
    let avif = work.avif_pixels * Work::AVIF_PIXEL_SECONDS / f64::from(cores);
    Ok(PROFILES + OVERHEAD * work.epochs * f64::from(build.images.train) * per_image + avif)
}
