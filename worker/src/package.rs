//! Writes a trained net to a package. `imgcalc deploy` starts this program to do so, because reading weights requires
//! the engine.

use anyhow::Context;
use imgcalc_codec::Layout;
use imgcalc_codec::codebook::Codebook;
use imgcalc_data::{Base, columns, dataset, local_files};
use imgcalc_engine::{Blocks, Planes};
use imgcalc_shared::dataset::{ObjectRef, Subset};
use imgcalc_shared::package::{Hex, Package};
use imgcalc_shared::training::Net;
use serde::Serialize;
use std::path::PathBuf;

/// Maximum number of training images that a codebook is fitted to, and of their pixel values.
const CODEBOOK_IMAGES: u32 = 512;
const CODEBOOK_VALUES: u64 = 1 << 27;

/// Arguments that `imgcalc deploy` passes on.
#[derive(Debug, clap::Args)]
pub struct Args {
    file: PathBuf,
    #[arg(long)]
    base: String,
    /// The object that holds the weights, as JSON.
    #[arg(long)]
    weights: String,
    /// The net, as JSON.
    #[arg(long)]
    net: String,
    /// The package's description of its net, as JSON.
    #[arg(long)]
    package: String,
    /// Number of test images for which the net's answers are returned.
    #[arg(long, default_value_t = 0)]
    test: u32,
}

#[derive(Debug, Serialize)]
pub struct Written {
    bytes: usize,
    codebook: Hex,
    /// For each test image, whether the net is right, and its largest probability.
    answers: Vec<(bool, f32)>,
}

pub fn write(args: &Args) -> anyhow::Result<Written> {
    let weights: ObjectRef = serde_json::from_str(&args.weights).context("--weights")?;
    let net: Net = serde_json::from_str(&args.net).context("--net")?;
    let mut package: Package = serde_json::from_str(&args.package).context("--package")?;
    let base = Base::open_existing(&args.base)?;
    let weights = base.get_verified(&weights)?;
    let codebook = Hex(codebook(&base, &package)?.to_bytes());
    package.codebook = Some(codebook.clone());
    let bytes = imgcalc_engine::package(&package, &net, &weights)?;
    local_files::write(&args.file, &bytes)?;
    Ok(Written {
        bytes: bytes.len(),
        codebook,
        answers: answers(&base, &package, &net, &weights, args.test)?,
    })
}

fn codebook(base: &Base, package: &Package) -> anyhow::Result<Codebook> {
    let (manifest, size) = (dataset::load_manifest(base, &package.dataset)?, package.size);
    let fitting = CODEBOOK_VALUES / (u64::from(size.height * size.width) * u64::from(package.channels));
    let images = CODEBOOK_IMAGES.min(fitting as u32).min(manifest.splits.train);
    let pictures = dataset::load_pictures(base, &manifest, 0..images)?;
    let layout = Layout::new(package.format.family(), size, package.channels)?;
    Ok(Codebook::of_pictures(layout, package.format, &pictures)?.with_image_fit(package.fit))
}

fn answers(
    base: &Base,
    package: &Package,
    net: &Net,
    weights: &[u8],
    test: u32,
) -> anyhow::Result<Vec<(bool, f32)>> {
    let images = Subset::first(0, 0, test);
    let manifest = dataset::load_manifest(base, &package.dataset)?;
    let [_, _, range] = manifest.subset(images);
    if range.is_empty() {
        return Ok(Vec::new());
    }
    let labels = dataset::load_labels(base, &manifest)?;
    let stored = columns::stored_or_made(base, &manifest, package.format, images)?;
    let values = columns::load_parts(base, &manifest, &stored, package.format, [range.clone()])?;
    let planes = Planes::new(&values[0], package.shape(), Blocks::from(package.format))?;
    let classes = package.classes.len() as u16;
    let found = imgcalc_engine::classify(net, weights, &planes, classes)?;
    let labels = &labels[range.start as usize..range.end as usize];
    let answer = |((class, confidence), label): ((u16, f32), &u16)| (class == *label, confidence);
    Ok(found.into_iter().zip(labels).map(answer).collect())
}
