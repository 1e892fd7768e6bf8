//! Writes trained nets to packages, and measures those in the host's own code. `imgcalc deploy` starts this program to do so,
//! because reading weights requires the engine.

mod float16;
pub(crate) mod net;
pub(crate) mod timing;

use anyhow::Context;
use imgcalc_codec::codebook::Codebook;
use imgcalc_codec::{Layout, Picture};
use imgcalc_data::{Base, dataset, local_files};
use imgcalc_program::note;
use imgcalc_shared::dataset::{Manifest, Subset};
use imgcalc_shared::model::Source;
use imgcalc_shared::package::order::{Cost, Delivery, Measured, Order, OrderedNet};
use imgcalc_shared::package::{Hex, Package, Precision};
use imgcalc_shared::serving::{Serving, ServingDevice};
use imgcalc_shared::task::{Files, Input, Storage};
use imgcalc_worker::onnx_runtime;
use imgcalc_worker::stages::sample::as_files;
use net::LoadedNet;
use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;
use timing::{Sent, Timed};

/// Maximum number of training images that a codebook is fitted to and a quantisation is calibrated on, and of their pixel values.
const SAMPLE_IMAGES: u32 = 512;
const SAMPLE_VALUES: u64 = 1 << 27;

/// Arguments that `imgcalc deploy` passes on.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The order, as JSON. The packages are written next to it.
    file: PathBuf,
}

/// Arguments that `imgcalc find` passes on.
#[derive(Debug, clap::Args)]
pub struct Export {
    /// An [`OrderedNet`], and the [`Source`] that it becomes, as JSON.
    file: PathBuf,
}

/// The dataset that the nets were trained on.
struct Images {
    base: Base,
    manifest: Manifest,
    /// The first training images.
    sample: Vec<Picture>,
}

/// Writes a classifier that reads pictures as a model, whose metadata holds the settings.
pub fn export(args: &Export) -> anyhow::Result<()> {
    let (ordered, source): (OrderedNet, Source) = serde_json::from_slice(&std::fs::read(&args.file)?)?;
    let images = Images::open(&source.base, &ordered.package)?;
    let body = LoadedNet::new(&images, &ordered)?.checked_body(&onnx_runtime::on_cpu()?, &images.sample)?;
    let entry = (
        imgcalc_worker::add::model::file::KEY,
        serde_json::to_string(&source.settings)?,
    );
    let model = ordered
        .package
        .plain_model(&body, entry)
        .map_err(anyhow::Error::msg)?;
    local_files::write(&source.place, &model)
}

pub fn write(args: &Args) -> anyhow::Result<Delivery> {
    let mut order: Order = serde_json::from_slice(&std::fs::read(&args.file)?)?;
    let images = Images::open(
        &order.base,
        &order.nets.first().context("the order has no net")?.package,
    )?;
    let runtime = onnx_runtime::on_cpu()
        .inspect_err(|why| note!("the package is neither checked nor timed: {why}"))
        .ok();
    let mut gpu = None;
    if order.precisions == [Precision::Float16] {
        let tried =
            onnx_runtime::on_gpu(1).and_then(|gpu| float16::check(&gpu, &order, &images).map(|()| gpu));
        gpu = tried
            .inspect_err(|why| note!("the net keeps 32 bits: {why:#}"))
            .ok();
        if gpu.is_none() {
            order.precisions = vec![Precision::Float32];
        } else if !order.serving.has_gpu() {
            order.serving = Serving {
                device: ServingDevice::Cuda,
                cores: imgcalc_worker::hardware::cores().min(Serving::CORES_MAX),
                batch: Serving::GPU_BATCH_MAX,
            };
        }
    }
    let last = &order.nets[0];
    let (mut packages, mut timed) = (Vec::new(), Vec::new());
    let mut made = HashMap::new();
    for ordered in &order.nets {
        let mut net = LoadedNet::new(&images, ordered)?;
        let sent = match ordered.storage {
            Storage::Files(files) => images.sent(files)?,
            Storage::Format(_) => {
                net.package.codebook = Some(images.codebook(&net.package)?);
                Sent::encoded(&images.sample, &net.package)?
            }
        };
        let mut each = Vec::new();
        for (&precision, bytes) in
            order
                .precisions
                .iter()
                .zip(net.files(&order.precisions, &images.sample, &mut made)?)
        {
            let file = args
                .file
                .with_file_name(format!("{}-{precision:?}.onnx", packages.len()));
            std::fs::write(&file, &bytes).with_context(|| format!("cannot write {}", file.display()))?;
            let mut served = gpu
                .as_ref()
                .or(runtime.as_ref())
                .map(|runtime| runtime.open(&bytes))
                .transpose()?;
            let is_float = precision == Precision::Float32;
            anyhow::ensure!(
                is_float || served.is_some(),
                "only ONNX Runtime can run a quantised net"
            );
            let compared = served
                .as_mut()
                .filter(|_| is_float && ordered.net.detector().is_none());
            let logit_difference = compared
                .map(|served| net.compare(served, &images.sample))
                .transpose()?;
            let mut judge = |subset: Subset| {
                if subset.total() == 0 {
                    return Ok(None);
                }
                let what = if ordered.weights.len() > 1 {
                    "ensemble"
                } else {
                    "net"
                };
                let numbers = match precision {
                    Precision::Float32 => "",
                    Precision::Float16 => " in float16",
                    Precision::Int8 => " in int8",
                };
                note!(
                    "running the {what} for {}{numbers} on {} images",
                    ordered.storage,
                    subset.total()
                );
                net.answers(served.as_mut(), &images, subset).map(Some)
            };
            let validated = if order.precisions.last() == Some(&precision) {
                judge(order.validation)?
            } else {
                None
            };
            let judged = match &ordered.answers {
                Some(answers) if is_float => Some((answers.clone(), Vec::new())),
                _ => judge(order.images)?,
            };
            let (answers, confidences) = judged.unzip();
            each.push(Measured {
                file,
                answers,
                confidences: confidences.unwrap_or_default(),
                validated,
                logit_difference,
                cost: sent.cost()?,
            });
            timed.push((bytes, sent.clone()));
        }
        packages.push(each);
    }
    let mut reference: Vec<Cost> = Vec::new();
    let mut unconverted = None;
    let mut replaced_net = None;
    let mut serving = order.serving;
    if runtime.is_some() {
        match on_reference(&order, &images) {
            Ok((files, sent)) => {
                reference = vec![sent.cost()?; files.len()];
                timed.extend(files.into_iter().map(|bytes| (bytes, sent.clone())));
                if last.storage != Storage::Files(order.reference) {
                    unconverted = Some(sent.cost()?);
                    timed.push((timed[order.precisions.len() - 1].0.clone(), sent));
                }
            }
            Err(why) => note!("the spec's net cannot be timed on JPEG files: {why:#}"),
        }
        if let Some((net, representation)) = &order.replaced_net {
            let loaded = LoadedNet::untrained(
                &images.base,
                &images.manifest,
                net,
                representation,
                last.storage.input(),
            );
            match loaded.and_then(|loaded| loaded.float_file(order.precisions[0], &mut BTreeMap::new())) {
                Ok(file) => {
                    let sent = timed[0].1.clone();
                    replaced_net = Some(sent.cost()?);
                    timed.push((file, sent));
                }
                Err(why) => note!("the spec's net cannot be timed on {}: {why:#}", last.storage),
            }
        }
        let runtime = timing::runtime_for(serving).or_else(|why| {
            note!("warning: the package cannot be timed on {serving}, for which it was chosen: {why:#}");
            serving = Serving::one_core(serving.batch);
            timing::runtime_for(serving)
        })?;
        let timed = timed
            .into_iter()
            .map(|(bytes, sent)| Timed::new(&runtime, serving, &bytes, sent));
        let costs = packages
            .iter_mut()
            .flatten()
            .map(|one| &mut one.cost)
            .chain(&mut reference)
            .chain(&mut unconverted)
            .chain(&mut replaced_net);
        timing::in_turns(timed.collect::<anyhow::Result<_>>()?, costs.collect())?;
    }
    Ok(Delivery {
        precisions: order.precisions,
        packages,
        reference,
        replaced_net,
        unconverted,
        serving,
    })
}

/// The spec's net for whole images, in each precision, and files to time it on.
fn on_reference(order: &Order, images: &Images) -> anyhow::Result<(Vec<Vec<u8>>, Sent)> {
    let net = match &order.replaced_net {
        Some((net, representation)) => {
            LoadedNet::untrained(&images.base, &images.manifest, net, representation, Input::Pixels)?
        }
        None => LoadedNet::new(images, &order.nets[0])?.on_pixels(images.manifest.size)?,
    };
    // The time does not depend on the calibration.
    Ok((
        net.files(&order.precisions, &images.sample[..1], &mut HashMap::new())?,
        images.sent(order.reference)?,
    ))
}

impl Images {
    fn open(url: &str, package: &Package) -> anyhow::Result<Images> {
        let base = Base::open_existing(url)?;
        let manifest = dataset::load_manifest(&base, &package.dataset)?;
        let size = manifest.size;
        let fitting = SAMPLE_VALUES / (u64::from(size.height * size.width) * u64::from(package.channels));
        let count = SAMPLE_IMAGES.min(fitting as u32).min(manifest.splits.train);
        let sample = dataset::load_pictures(&base, &manifest, 0..count)?;
        Ok(Images {
            base,
            manifest,
            sample,
        })
    }

    fn sent(&self, kind: Files) -> anyhow::Result<Sent> {
        let count = self.sample.len().min(timing::SENT_IMAGES) as u32;
        Ok(Sent::Files(as_files(&self.base, &self.manifest, kind, count)?.0))
    }

    fn codebook(&self, package: &Package) -> anyhow::Result<Hex> {
        let layout = Layout::new(package.format.family(), package.size, package.channels)?;
        let codebook = Codebook::of_pictures(layout, package.format, &self.sample)?;
        Ok(Hex(codebook.with_image_fit(package.fit).to_bytes()))
    }
}
