//! `imgcalc find`: from a folder of images to a confirmed recommendation. It imports the images, writes a spec for a design,
//! and builds that. Every step continues or is cheap when it is run again.

mod duration;
mod spec;

use super::confirm::{self, Cost};
use super::data::import;
use super::data::source::SourceArgs;
use super::output::Output;
use super::{build, worker_program};
use anyhow::{Context, ensure};
use imgcalc_client::target::Target;
use imgcalc_client::units::{self, parse_size};
use imgcalc_cluster::hardware_class;
use imgcalc_data::import::{Survey, survey};
use imgcalc_data::{Base, dataset, local_files, nets};
use imgcalc_planning::confirm::result::{Confirmation, Winner};
use imgcalc_planning::spec::DatasetFacts;
use imgcalc_program::{note, printable_path};
use imgcalc_shared::dataset::{NAME_RULE, Splits, Truth, is_name};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Size;
use imgcalc_shared::net::WeightsFacts;
use imgcalc_shared::training::Net;
use spec::Recipe;
use std::path::{Path, PathBuf};
use tokio::task::block_in_place;

/// Percentages of the images for validation and for testing, where the source has no such split.
const HELD_OUT: u32 = 20;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    images: SourceArgs,
    /// Size that the images are scaled to, HEIGHTxWIDTH or one number for both [default: that of the last run; otherwise the
    /// largest from 64 to 224 that takes at most an hour here and does not enlarge them].
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    size: Option<Size>,
    /// The net: a name from `imgcalc nets`, or JSON with the fields that it has in a spec.
    #[arg(long, value_name = "NET", default_value = "resnet18", value_parser = parse_net)]
    net: Net,
    /// Maximum loss of accuracy against JPEG; 1% is one percentage point.
    #[arg(long, value_parser = units::parse_share, value_name = "SHARE", default_value = "1%")]
    lose: f64,
    /// The cost to minimise.
    #[arg(long = "for", value_name = "COST", default_value = "bytes")]
    goal: Cost,
    /// Pretrained weights, as for `imgcalc weights add`, or `none` [default: the net's ImageNet weights, if it has any].
    #[arg(long, value_name = "FILE")]
    weights: Option<String>,
    /// Epochs of the shared net [default: enough to see 32,000 images, from 4 to 30; at least 20 without weights].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    epochs: Option<u32>,
    /// Name of the dataset and the build [default: that of the folder].
    #[arg(long)]
    name: Option<String>,
    /// Base for the dataset and the nets: a folder or an s3://, gs:// or az:// URL [default: `base` in the data directory].
    #[arg(long)]
    base: Option<String>,
    /// Number of local workers [default: one with a GPU; otherwise the square root of the number of cores].
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    workers: Option<u16>,
    /// Import the images and write the spec, but do not build it.
    #[arg(long, conflicts_with = "json")]
    spec_only: bool,
    #[command(flatten)]
    output: Output,
}

pub(super) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let target = &target.here();
    let spec = block_in_place(|| arguments.prepare(&target.data_dir.0))?;
    if arguments.spec_only {
        return super::output::line(printable_path(&spec));
    }
    let what = format!("imgcalc find {}", arguments.images.source.display());
    let view = build::to_end(&build::Args::of(spec), &what, target).await?;
    if let Some(why) = imgcalc_client::status::refusal(&view.phase) {
        anyhow::bail!("the build cannot be done: {why}");
    }
    let store = super::data::command_to_store(&view.build);
    let next = |found: &Confirmation| {
        let heading = if found.winner == Winner::Format {
            "Next"
        } else {
            "To use the format all the same"
        };
        format!(
            "{heading}, store the dataset in it and package its net:\n  {store} {}\n  imgcalc deploy {} {}",
            found.format.name,
            view.id,
            target.flag()
        )
    };
    confirm::print(&view, arguments.output, None, next, target)
}

impl Args {
    fn prepare(&self, data_dir: &Path) -> anyhow::Result<PathBuf> {
        let name = self.name()?;
        let base = self
            .base
            .clone()
            .unwrap_or_else(|| data_dir.join("base").display().to_string());
        let base = Base::open(&base)?;
        let mut options = self.images.options(name.clone());
        let found = survey(&base, &options)?;
        let (workers, threads) = self.workers()?;
        let mut recipe = Recipe {
            name,
            base: base.url().into(),
            net: self.net.clone(),
            weights: None,
            epochs: self.epochs,
            lose: self.lose,
            goal: self.goal.goal(),
            workers,
            threads,
        };
        // What is wrong with the options is said before anything is downloaded.
        recipe.file(&expected(&found, 3))?;
        let weights = self.weights(&base)?;
        let channels = weights
            .as_ref()
            .map_or(if found.grey { 1 } else { 3 }, |(_, facts)| facts.channels);
        recipe.weights = weights.map(|(name, _)| name);

        let before = || {
            dataset::load_by_name(&base, &recipe.name)
                .ok()
                .map(|manifest| manifest.size)
        };
        let (size, seconds) = duration::size(
            &recipe,
            expected(&found, channels),
            self.size.or_else(before),
            found.side,
        )?;
        let Size { height, width } = size;
        note!(
            "at {height}×{width} pixels, a first run takes about {} here; --size changes that. After Ctrl-C, the same command continues",
            units::time_left(seconds)
        );
        let split = if found.images.test > 0 {
            format!("{}/{HELD_OUT}", 100 - HELD_OUT)
        } else {
            format!("{}/{HELD_OUT}/{HELD_OUT}", 100 - 2 * HELD_OUT)
        };
        (options.size, options.grey) = (Some(size), Some(channels == 1));
        options.split = split.parse().map_err(anyhow::Error::msg)?;
        let imported = import::with_progress(&base, &options)?.imported;
        note!("{}", import::text(&imported, base.url()));
        let manifest = &imported.manifest;
        ensure!(
            manifest.truth() == Truth::Classes,
            "the images have boxes, but `imgcalc find` is for classes; they are imported, so write a spec for a detector and \
             run `imgcalc build`"
        );
        let facts = DatasetFacts {
            labels: dataset::load_labels(&base, manifest)?,
            ..manifest.into()
        };
        let spec = data_dir.join("specs").join(format!("{}.toml", recipe.name));
        std::fs::create_dir_all(data_dir.join("specs"))
            .with_context(|| format!("cannot create {}", printable_path(&spec)))?;
        local_files::write_keeping(&spec, recipe.text(&facts).as_bytes())?;
        note!(
            "spec: {}; `imgcalc submit` gives it to a group that can reach its base",
            printable_path(&spec)
        );
        Ok(spec)
    }

    fn name(&self) -> anyhow::Result<String> {
        if let Some(name) = &self.name {
            ensure!(is_name(name), "--name {name:?}: {NAME_RULE}");
            return Ok(name.clone());
        }
        let folder = self
            .images
            .source
            .canonicalize()
            .unwrap_or(self.images.source.clone());
        let own = folder.file_name().unwrap_or_default().to_string_lossy();
        let words = own
            .split(|letter: char| !letter.is_ascii_alphanumeric())
            .filter(|word| !word.is_empty());
        let name: String = Vec::from_iter(words).join("-").chars().take(40).collect();
        Ok(if is_name(&name) { name } else { "images".into() })
    }

    /// The number of workers, and the threads of each. The shared net is one task, so threads shorten it and workers the rest.
    fn workers(&self) -> anyhow::Result<(u16, u16)> {
        let cores = std::thread::available_parallelism().map_or(1, |cores| cores.get().min(256) as u16);
        let has_gpu = !hardware_class(1, 1)?.starts_with("cpu-");
        let usual = if has_gpu {
            1
        } else {
            f64::from(cores).sqrt().ceil() as u16
        };
        let workers = self.workers.unwrap_or(usual);
        Ok((workers, (cores / workers).max(1)))
    }

    /// Adds the pretrained weights to the base, unless a download is there already. Returns their name.
    fn weights(&self, base: &Base) -> anyhow::Result<Option<(String, WeightsFacts)>> {
        let published = match &self.net {
            Net::Resnet18 {} => Some("timm/resnet18.a1_in1k"),
            Net::Resnet50 {} => Some("timm/resnet50.a1_in1k"),
            net => Net::PUBLISHED.contains(net).then_some("torchvision:DEFAULT"),
        };
        let Some(source) = self
            .weights
            .as_deref()
            .or(published)
            .filter(|source| *source != "none")
        else {
            note!("the net starts from random weights; --weights gives it pretrained ones");
            return Ok(None);
        };
        let name = format!("{}-{}", self.net.name(), Digest::of(source.as_bytes()).short());
        if let (Ok(facts), false) = (nets::weights_by_name(base, &name), Path::new(source).exists()) {
            return Ok(Some((name, facts)));
        }
        note!(
            "getting the weights {}; --weights takes a file instead",
            imgcalc_program::printable(source)
        );
        let options = [
            ("base", base.url().into()),
            ("name", name.clone()),
            ("net", serde_json::to_string(&self.net)?),
        ];
        Ok(Some((
            name,
            worker_program::ask("add-weights", options, Path::new(source))?,
        )))
    }
}

/// About what the import of a source will give, at a size that is yet to be chosen.
fn expected(found: &Survey, channels: u16) -> DatasetFacts {
    let own = found.images;
    let taken = |own_images: u32| {
        if own_images > 0 {
            0
        } else {
            own.train / (100 / HELD_OUT)
        }
    };
    let (validation, test) = (taken(own.validation), taken(own.test));
    DatasetFacts {
        digest: Digest::of(b"expected"),
        size: Size {
            height: 64,
            width: 64,
        },
        channels,
        classes: found.classes,
        splits: Splits {
            train: (own.train - validation - test).max(1),
            validation: (own.validation + validation).max(1),
            test: (own.test + test).max(1),
        },
        has_jpeg_files: false,
        truth: Truth::Classes,
        labels: Vec::new(),
    }
}

fn parse_net(text: &str) -> Result<Net, String> {
    let published = Net::PUBLISHED.into_iter().find(|net| net.name() == text);
    let names = Net::PUBLISHED.map(|net| net.name()).join(", ");
    let unknown = |_| {
        format!(
            "write one of {names}, or JSON such as {}",
            r#"'{"name": "small_resnet", "width": 16, "blocks": [1, 1, 1]}'"#
        )
    };
    match published.map_or_else(|| serde_json::from_str(text).map_err(unknown), Ok)? {
        Net::Torchscript { .. } => {
            Err("a script needs a spec of your own; --spec-only writes one to start from".into())
        }
        net => Ok(net),
    }
}
