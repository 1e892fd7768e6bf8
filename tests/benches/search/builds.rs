//! Builds over a small space of formats, and their results.

use imgcalc_planning::methods::chain::control::Control;
use imgcalc_planning::methods::embedding::EmbeddingFacts;
use imgcalc_shared::format::Format;
use imgcalc_tests::builds::Builds;
use serde::Deserialize;
use serde::de::IgnoredAny;

/// 36 formats, with pictures of eight sizes from a sixteenth of the side to all of it. It names every list, because a design has other defaults.
pub const SMALL_SPACE: &str = "[space]\nsamplings = [\"1x1\"]\nblocks = [8, 16]\nquants = [20, 50, 100]\n\
    keeps = { list = [1, 2, 3, 4, 6, 8] }\nshapes = [\"upper-left\"]\ndead_zones = [0]\n[baselines]\nfiles = []\n\
    [training]\npreset = \"small-images\"\ninput = \"picture\"\nlearning_rate = 0.1\nlearning_rate_transfer = 0.05\n\
    batch_size = 64\ntrain_images = 2000\nvalidation_images = 1000\n";

/// The result of a build over the space of formats.
pub struct Found {
    /// Trainings, in order.
    pub trained: Vec<Training>,
    /// All formats, the best first.
    pub candidates: Vec<Candidate>,
    /// The same under a budget of bytes that all of them meet.
    pub for_bytes: Vec<Candidate>,
    /// In epochs on full-size images, as `imgcalc plan` counts them.
    pub planned_cost: f64,
    pub embedding: Option<EmbeddingFacts>,
    pub control: Option<Control>,
}

#[derive(Clone, Debug, Deserialize)]
pub struct Training {
    pub format: Format,
    /// On test images.
    pub test_accuracy: f64,
    /// One point per epoch.
    pub curve: Vec<IgnoredAny>,
}

#[derive(Clone, Debug, Deserialize)]
pub struct Candidate {
    pub format: Format,
    pub time_us: f64,
    pub bytes: f64,
}

#[derive(Deserialize)]
struct Status {
    chain: Vec<Training>,
    control: Option<Control>,
    embedding: Option<EmbeddingFacts>,
}

#[derive(Deserialize)]
struct Priced {
    cost_epochs: f64,
}

/// Runs a build with this spec, which has no name, base, dataset or workers.
fn found(builds: &Builds, name: &str, spec: &str) -> anyhow::Result<Found> {
    let (build, status) = builds.status::<Status>(name, spec)?;
    Ok(Found {
        trained: status.chain,
        control: status.control,
        embedding: status.embedding,
        candidates: builds.json(&["explore", &build, "--all", "--json"])?,
        for_bytes: builds.json(&["explore", &build, "--space=1024KiB", "--json"])?,
        planned_cost: builds
            .json::<Priced>(&["plan", &builds.spec(name).display().to_string(), "--json"])?
            .cost_epochs,
    })
}

/// Runs a build on the space of 36 formats. In the spec, `head` comes before all tables, and `rest` continues `[training]`.
pub fn small(builds: &Builds, name: &str, seed: u64, head: &str, rest: &str) -> anyhow::Result<Found> {
    found(
        builds,
        &format!("{name}-{seed}"),
        &format!("{head}\n{SMALL_SPACE}seed = {seed}\n{rest}"),
    )
}
