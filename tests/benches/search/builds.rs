//! Builds over a small space of formats, and their results.

use imgcalc_planning::embedding::EmbeddingFacts;
use imgcalc_shared::format::Format;
use imgcalc_tests::builds::Builds;
use serde::Deserialize;

/// A space of 72 formats: two block sizes, keeps up to the block size, three quantisation factors.
const SPACE: &str = "[space]\nsamplings = [\"1x1\"]\nblocks = [8, 16]\nquants = [20, 50, 100]\n\
    [training]\npreset = \"small-images\"\nepochs = 8\nlearning_rate = 0.1\nlearning_rate_transfer = 0.05\n\
    batch_size = 64\ntrain_images = 3000\nvalidation_images = 1000\ntest_images = 5000\n";

/// The result of a build over the space of formats.
pub struct Found {
    /// Trainings, in order.
    pub trained: Vec<Training>,
    /// All formats.
    pub candidates: Vec<Candidate>,
    /// The walk of a build by embedding.
    pub embedding: Option<EmbeddingFacts>,
}

#[derive(Clone, Debug, Deserialize)]
pub struct Training {
    pub format: Format,
    /// On validation images, 0 to 1.
    pub accuracy: f64,
    /// On test images.
    pub test_accuracy: f64,
    /// One point per epoch.
    pub curve: Vec<Point>,
}

#[derive(Clone, Copy, Debug, Deserialize)]
pub struct Point {
    /// On validation images.
    pub accuracy: f64,
}

#[derive(Clone, Debug, Deserialize)]
pub struct Candidate {
    pub format: Format,
    pub time_us: f64,
    /// Measured or predicted; `None` if nothing was trained.
    pub accuracy: Option<f64>,
}

#[derive(Deserialize)]
struct Status {
    chain: Vec<Training>,
    embedding: Option<EmbeddingFacts>,
}

/// Runs a build over the space of formats. In the spec, `head` comes before all tables, `training` is appended to the
/// table of that name, and `rest` follows.
pub fn formats(builds: &Builds, name: &str, head: &str, training: &str, rest: &str) -> anyhow::Result<Found> {
    let (build, status) = builds.status::<Status>(name, &format!("{head}\n{SPACE}{training}\n{rest}"))?;
    Ok(Found {
        trained: status.chain,
        candidates: builds.json(&["explore", &build, "--all", "--json"])?,
        embedding: status.embedding,
    })
}

/// Runs a chain that samples 5 of 12 buckets, with this choice of buckets and this many epochs per link.
pub fn chain(builds: &Builds, seed: u64, choice: &str, epochs: u32, segments: u16) -> anyhow::Result<Found> {
    let training = format!("epochs_transfer = {epochs}\nseed = {seed}");
    let rest = format!(
        "[buckets]\ncount = 12\nsampled = 5\nformats_per_bucket = 2\nseed = {seed}\nchoice = \"{choice}\"\n\
         [chain]\nsegments = {segments}"
    );
    formats(builds, &format!("chain-{seed}"), "", &training, &rest)
}
