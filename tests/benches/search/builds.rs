//! Builds over a small space of formats, and their results.

use imgcalc_planning::embedding::EmbeddingFacts;
use imgcalc_shared::format::Format;
use imgcalc_tests::builds::Builds;
use serde::Deserialize;

/// A space of 72 formats: two block sizes, keeps up to the block size, three quantisation factors.
const SPACE: &str = "[space]\nsamplings = [\"1x1\"]\nblocks = [8, 16]\nquants = [20, 50, 100]\n\
    [training]\npreset = \"small-images\"\nepochs = 8\nlearning_rate = 0.1\nlearning_rate_transfer = 0.05\n\
    batch_size = 64\ntrain_images = 3000\nvalidation_images = 1000\ntest_images = 5000\n";

/// A space of 24 formats with planes of up to 16×16, and fewer images.
const SMALL_SPACE: &str = "[space]\nsamplings = [\"1x1\"]\nblocks = [16]\nquants = [20, 50, 100]\n\
    keeps = { list = [1, 2, 3, 4, 5, 6, 7, 8] }\n[baselines]\nfiles = [\"jpeg-75\"]\nown_training = false\n\
    [training]\npreset = \"small-images\"\nepochs = 8\nlearning_rate = 0.1\nlearning_rate_transfer = 0.05\n\
    batch_size = 64\ntrain_images = 2000\nvalidation_images = 1000\ntest_images = 3000\nseed = 1\n";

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
    found(builds, name, &format!("{head}\n{SPACE}{training}\n{rest}"))
}

/// Runs a build with this spec, which has no name, base, dataset or workers.
fn found(builds: &Builds, name: &str, spec: &str) -> anyhow::Result<Found> {
    let (build, status) = builds.status::<Status>(name, spec)?;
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

/// Runs brute force, and a chain that samples 4 of 12 buckets with this many epochs per link, on a space of 24 formats.
/// `input` is what the nets receive.
pub fn with_input(builds: &Builds, input: &str, epochs: u32) -> anyhow::Result<[Found; 2]> {
    let run = |name: &str, rest: &str| {
        let spec = format!("{SMALL_SPACE}input = \"{input}\"\n{rest}");
        found(builds, &format!("{name}-{input}"), &spec)
    };
    let brute = "strategy = \"scratch\"\n[buckets]\ncount = 1\nsampled = 1\nformats_per_bucket = 1000";
    let chain =
        format!("epochs_transfer = {epochs}\n[buckets]\ncount = 12\nsampled = 4\nformats_per_bucket = 2");
    Ok([run("brute", brute)?, run("chain", &chain)?])
}
