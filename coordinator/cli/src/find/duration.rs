//! How long `imgcalc find` takes on this machine, and which size of the images that allows.

use super::spec::Recipe;
use crate::worker_program;
use imgcalc_client::confirm::Forecast;
use imgcalc_client::dry_run::shared_cost;
use imgcalc_client::{progress, spec_file};
use imgcalc_planning::plan::rehearse;
use imgcalc_planning::spec::DatasetFacts;
use imgcalc_shared::format::Size;
use std::path::Path;

const SIDES: [u32; 5] = [64, 96, 128, 160, 224];
/// The longest time for which a larger size is chosen, in seconds.
const PATIENCE: f64 = 3600.0;
/// The most nets that a confirmation runs on the unseen images.
const COMPARED: f64 = 7.0;
/// Seconds for the profiles, which do not run in parallel and hardly depend on the images.
const PROFILES: f64 = 60.0;
/// Tasks also load weights, encode images and write checkpoints, and workers slow each other down.
const OVERHEAD: f64 = 1.3;

/// The size to use, and the seconds that it takes. `side` is that of the source's images.
pub(super) fn size(
    recipe: &Recipe,
    mut dataset: DatasetFacts,
    wanted: Option<Size>,
    side: u32,
) -> anyhow::Result<(Size, f64)> {
    let square = |side: u32| Size {
        height: side,
        width: side,
    };
    let mut timed = |size: Size| {
        dataset.size = size;
        anyhow::Ok((size, seconds(recipe, &dataset)?))
    };
    if let Some(size) = wanted {
        return timed(size);
    }
    let mut best = timed(square(side.next_multiple_of(16).clamp(32, SIDES[0])))?;
    for &larger in SIDES[1..].iter().filter(|larger| **larger <= side) {
        // Measuring takes time too, and a larger size is never faster.
        let next = (best.1 <= PATIENCE).then(|| timed(square(larger))).transpose()?;
        match next {
            Some(next) if next.1 <= PATIENCE => best = next,
            _ => break,
        }
    }
    Ok(best)
}

/// Prices the build with made-up results, and times a few steps of its net.
fn seconds(recipe: &Recipe, dataset: &DatasetFacts) -> anyhow::Result<f64> {
    let file = recipe.file(dataset)?;
    let build = file
        .spec
        .resolve(&spec_file::surroundings(&file, dataset.clone(), "any".into())?)?;
    let plan = rehearse(&build, &|| false)?.plan;
    let train = f64::from(build.images.train);
    let confirming = build.confirmation().map_or(0.0, |request| {
        // Running a net takes a third of the time of training it.
        let images = request.trainings_max() as f64 * f64::from(request.search_images.total())
            + COMPARED * f64::from(request.images.total());
        Forecast::of(&build, request).cost_epochs_max + images / (3.0 * train)
    });
    let (shared, (design, _)) = (shared_cost(&plan), progress::costs(&build, &plan));
    let epochs = shared + (design - shared + confirming) / f64::from(recipe.workers);
    let options = [
        ("height", dataset.size.height),
        ("width", dataset.size.width),
        ("threads", recipe.threads.into()),
    ];
    let options = options.map(|(name, value)| (name, value.to_string()));
    let per_image: f64 =
        worker_program::ask("pace", options, Path::new(&serde_json::to_string(&recipe.net)?))?;
    Ok(PROFILES + OVERHEAD * epochs * train * per_image)
}
