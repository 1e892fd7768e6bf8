//! `imgcalc find`: from a folder of images to a confirmed recommendation. It imports the images, writes a spec for a design, a joint
//! search or a model, and builds that. Every step continues or is cheap when it is run again.

mod budget;
mod detector;
mod duration;
mod earlier;
mod expected;
mod faster;
mod model;
mod name;
mod net;
mod proof;
mod reference;
mod sample;
mod site;
mod spec;
mod tournament;

use crate::run::build::{BuildArgs, Cost, on_group, to_end};
use crate::run::model::ModelArgs;
use crate::run::protect::ProtectArgs;
use crate::run::source::SourceArgs;
use crate::run::{gpus, import};
use crate::show::answer::print_confirmation;
use crate::show::output::Output;
use anyhow::{Context, ensure};
use imgcalc_client::spec_file;
use imgcalc_client::target::Target;
use imgcalc_client::units::{self, parse_size};
use imgcalc_cluster::hardware_class;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::files::avif;
use imgcalc_data::import::{Survey, survey};
use imgcalc_data::{Base, dataset, local_files};
use imgcalc_planning::budget::Limit;
use imgcalc_planning::confirm::Goal;
use imgcalc_planning::methods::joint::settings::JointSearch;
use imgcalc_planning::time_budget::TimeBudget;

use imgcalc_planning::spec::DatasetFacts;
use imgcalc_program::{note, printable_path};
use imgcalc_shared::dataset::Splits;
use imgcalc_shared::format::Size;

use expected::{expected, usual_size};
use net::Named;
use site::Site;
use spec::Recipe;
use std::path::{Path, PathBuf};
use tokio::task::block_in_place;

/// Percentages of the images for validation and for testing, where the source has no such split.
const HELD_OUT: u32 = 20;
/// The default limit on the images from each of the source's splits, and the least that it allows for an average class.
const LIMIT: u32 = 10_000;
const CLASS_IMAGES: u32 = 20;
const LOSE: f64 = 0.01;
/// A longer run gets advice on how to shorten it, in seconds.
const PATIENCE: f64 = 3600.0;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    images: SourceArgs,
    /// Your trained model: an ONNX file, or a name on the Hugging Face Hub.
    ///
    /// A folder of timm or transformers works too. The model stays as it is, and labels are optional.
    #[arg(long, conflicts_with_all = ["net", "weights", "epochs", "fit"])]
    model: Option<PathBuf>,
    /// What ordinary files for a model store: the whole image, which your code reads as before; or only the model's input, which is
    /// often smaller [default: whole].
    #[arg(long, value_name = "PART", value_parser = ["whole", "input"], requires = "model")]
    store: Option<String>,
    #[command(flatten)]
    speed: faster::FasterArgs,
    /// Size at which you run your net, HEIGHTxWIDTH or one number for both.
    ///
    /// [default: that of the images, up to 224, or more for small objects; with --model, the model's]
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    size: Option<Size>,
    /// Use at most this many images from each of the source's splits.
    ///
    /// [default: 10,000, or 20 a class if that is more; with --time, as many more as --budget can use; twice as many
    /// if the source has no test images; with --model, 5,000 in all, unless students learn from them].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    limit: Option<u32>,
    /// The net: a name such as resnet50; a model on the Hugging Face Hub such as timm/mobilenetv4_conv_small.e2400_r224_in1k, or
    /// its folder; or JSON with the fields that a net has in a spec. For images with boxes, it is the backbone of a Faster R-CNN.
    #[arg(long, value_name = "NET", default_value = "resnet18", value_parser = Named::parse)]
    net: Named,
    /// Most accuracy to lose; without labels, answers to change.
    ///
    /// The loss is against your own files, and 1% is one percentage point. For a model without labels, it is the share of its
    /// answers that may change. With --time, it is what a smaller format may cost the winning net.
    ///
    /// [default: 1%; with --time, a third of that]
    #[arg(long, value_parser = units::parse_share, value_name = "SHARE")]
    lose: Option<f64>,
    #[command(flatten)]
    protection: ProtectArgs,
    /// The cost to minimise.
    ///
    /// With --faster, it is time.
    #[arg(
        long = "for",
        value_name = "COST",
        default_value = "bytes",
        default_value_if("faster", "true", "time")
    )]
    goal: Cost,
    /// Find the best net and format within this time per image.
    ///
    /// Write 200us, or '0.25x jpeg' for a quarter of what --net takes on your files. Pretrained nets and picture sizes compete, and the
    /// winner gets most of --budget.
    #[arg(long, value_name = "TIME", requires = "budget", conflicts_with_all = ["model", "faster", "goal"])]
    time: Option<TimeBudget>,
    /// Most worker time or money to spend, such as 30min or 50USD.
    ///
    /// Money needs pools with a price. The same command with a larger budget continues.
    #[arg(long, value_name = "AMOUNT")]
    budget: Option<Limit>,
    #[command(flatten)]
    tournament: tournament::TournamentArgs,
    /// Pretrained weights, as for `imgcalc weights add`, or `none` [default: the net's ImageNet weights, if it has any].
    ///
    /// With --time, it may instead name an earlier build. The search then starts from that winner, also with new classes, and none of
    /// its training images is tested on.
    #[arg(long, value_name = "FILE|BUILD")]
    weights: Option<String>,
    /// Epochs of the first trainings [default: enough to see 16,000 images, from 4 to 30; at least 20 without weights].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    epochs: Option<u32>,
    /// Name of the dataset and the build [default: that of the folder].
    #[arg(long)]
    name: Option<String>,
    /// Base for the dataset and the nets: a folder or an s3://, gs:// or az:// URL [default: that of the workers of --to or
    /// --pools, or else `base` in the data directory].
    #[arg(long)]
    base: Option<String>,
    /// Number of local workers [default: one for each GPU; without any, two, or up to four with --model].
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    workers: Option<u16>,
    /// Get workers from the pools in this file, such as a Slurm partition, and end them afterwards.
    #[arg(long, value_name = "FILE", conflicts_with = "workers")]
    pools: Option<PathBuf>,
    /// With --to or --pools, the hardware class to measure times on [default: the group's commonest, or that of the first pool].
    #[arg(long, value_name = "CLASS")]
    hardware: Option<String>,
    #[arg(skip)]
    site: Site,
    /// Whether the search with or without `--faster` has the default name, and this is the other one.
    #[arg(skip)]
    is_second_search: bool,
    /// Whether the images are sampled and divided for a tournament.
    #[arg(skip)]
    is_for_tournament: bool,
    #[arg(skip)]
    earlier: earlier::Earlier,
    /// Import the images and write the spec, but do not build it.
    #[arg(long, conflicts_with = "json")]
    spec_only: bool,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    running: ModelArgs,
}

pub(crate) async fn run(mut arguments: Args, target: &Target) -> anyhow::Result<()> {
    let here = arguments.pools.as_ref().map(|_| target.for_pools()).transpose()?;
    let target = here.as_ref().unwrap_or(target);
    let data_dir = &target.data_dir.0;
    block_in_place(|| arguments.speed.check(arguments.goal, arguments.time.is_some()))?;
    arguments.choose_site(target).await?;
    block_in_place(|| arguments.check_serving())?;
    // A data directory that is in use is refused before anything in it is changed.
    if arguments.site.is_here() && !arguments.spec_only && target.data_dir.holder()?.is_some() {
        target.data_dir.lock(&arguments.what())?;
    }
    arguments.choose_name(target).await?;
    arguments.is_for_tournament = arguments.is_tournament(target).await?;
    arguments.find_earlier(target).await?;
    let fleet = block_in_place(|| arguments.fleet(target))?;
    let spec = block_in_place(|| match &arguments.model {
        Some(place) => arguments.prepare_for_model(place, data_dir),
        None => arguments.prepare(data_dir),
    })?;
    let trains_reference = arguments.speed.faster && arguments.model.is_none();
    if arguments.spec_only {
        if trains_reference {
            note!(
                "this spec trains the reference. The search needs that net, so only a run without --spec-only writes its spec"
            );
        }
        return crate::show::output::line(printable_path(&spec));
    }
    // A student that cannot be had is refused before the training.
    let table = trains_reference
        .then(|| block_in_place(|| arguments.faster_table(None, data_dir)))
        .transpose()?;
    let builds = async {
        let first = arguments.build(spec, target).await?;
        let Some(table) = table else { return Ok(first) };
        arguments.budget = arguments
            .budget
            .map(|whole| budget::after(&first, whole))
            .transpose()?;
        let spec = block_in_place(|| arguments.prepare_for_reference(&first, &table, data_dir))?;
        arguments.build(spec, target).await
    };
    let view = match fleet {
        Some(fleet) => fleet.serve(None, builds).await?,
        None => builds.await?,
    };
    let name = &view.build.name;
    if let Ok(mut source) = target.source().await
        && let Ok(latest) = source.find(Some(name.as_str())).await
        && latest != view.id
    {
        note!(
            "the name {name} stands for the newer build {latest}; in other commands, call this one {}",
            view.id
        );
    }
    print_confirmation(
        &view,
        arguments.output,
        None,
        &arguments.source_to_convert(),
        target,
    )
}

impl Args {
    /// What a confirmation allows.
    fn lose(&self) -> f64 {
        self.lose.unwrap_or(LOSE)
    }

    /// Describes this process to others that want the data directory.
    fn what(&self) -> String {
        format!("imgcalc find {}", self.images.source.display())
    }

    async fn build(&self, spec: PathBuf, target: &Target) -> anyhow::Result<Box<BuildView>> {
        let build = BuildArgs {
            spec,
            ..BuildArgs::default()
        };
        let file = spec_file::read(&build.spec)?;
        let view = if self.site.is_here() {
            to_end(&file, &build, &self.what(), target).await?
        } else {
            on_group(
                &file,
                &build,
                self.hardware.clone(),
                self.site.class(),
                self.site.pools(),
                target,
            )
            .await?
        };
        if let Some(why) = imgcalc_client::status::refusal(&view.phase) {
            anyhow::bail!("the build cannot be done: {why}");
        }
        Ok(view)
    }

    /// Returns the spec: that of a design, or with `--faster` that of the reference.
    fn prepare(&self, data_dir: &Path) -> anyhow::Result<PathBuf> {
        let only_trains = self.speed.faster;
        let mut name = self.name()?;
        if only_trains {
            name = format!("{name:.54}-reference");
        }
        ensure!(
            self.running == ModelArgs::default(),
            "options such as --resize, --mean and --kind describe a model; name it with --model"
        );
        ensure!(
            only_trains || self.protection == ProtectArgs::default(),
            "--protect and --recall need --model or --faster"
        );
        let base = self.base(data_dir)?;
        let mut options = self.images.options(name.clone());
        ensure!(
            !options.labels.none,
            "a net cannot be trained without labels; --model tests a trained one without them"
        );
        options.sample = Some(self.limit.unwrap_or(2 * LIMIT));
        options.keeps_splits = only_trains;
        let mut found = survey(&base, &options)?;
        let usual = found
            .boxes
            .map_or(usual_size(found.size), |boxes| detector::size(found.size, boxes));
        let size = self.size.unwrap_or(usual);
        if !self.is_for_tournament {
            options.limit = self.sample(&mut found);
        }
        ensure!(
            found.boxes.is_none() || self.tournament.unlabelled.is_none(),
            "the images have boxes, but --unlabelled helps only a classifier"
        );
        if only_trains {
            reference::prepare_import(&mut options, &found, size, &self.net)?;
        }
        let mut net = self.net.clone();
        if let Some(boxes) = found.boxes {
            net = detector::around(&net, boxes)?;
            let pixels =
                boxes.anchors.sizes[0] * f64::from(size.height).sqrt() * f64::from(size.width).sqrt();
            note!(
                "the images have boxes, so the net is {}, and accuracy means mAP@50",
                net.in_spec().name()
            );
            if pixels < detector::OBJECT_PIXELS / 2.0 {
                note!(
                    "warning: small objects get only {pixels:.0} pixels a side, and will be found poorly; raise --size, or cut the images into tiles"
                );
            }
        }
        let (workers, threads) = self.workers()?;
        let joint = self.joint_search(found.boxes.is_some(), data_dir, &name);
        let mut recipe = Recipe {
            joint,
            name,
            base: base.url().into(),
            net: net.in_spec(),
            weights: None,
            script_rate: None,
            epochs: self.epochs,
            only_trains,
            shelf: self.tournament.shelf.clone().map(|shelf| shelf.0),
            unlabelled: None,
            previous: None,
            seed: self.tournament.seed,
            batch: self.speed.batch.filter(|_| self.time.is_some()),
            lose: self.lose(),
            goal: joint.map_or(self.goal.goal(), |_| Goal::Time),
            workers,
            threads,
        };
        // What is wrong with the options is said before anything is downloaded.
        recipe.file(&expected(&found, size, 3))?;
        let channels = net.add(&base, self.weights.as_deref(), size, &mut recipe)?;
        let channels = channels.unwrap_or(if found.grey { 1 } else { 3 });
        // With --time, the budget says how long it takes.
        if self.site.is_here() && self.time.is_none() {
            duration::say(&recipe, &net, &expected(&found, size, channels))?;
        }
        if !only_trains && joint.is_none() && !avif::is_available() {
            note!("AVIF will not be compared, because libavif is missing; `pip install pillow` brings it");
        }
        let split = if only_trains {
            proof::split(found.images, true).into()
        } else if found.images.test > 0 {
            format!("{}/{HELD_OUT}", 100 - HELD_OUT)
        } else {
            format!("{}/{HELD_OUT}/{HELD_OUT}", 100 - 2 * HELD_OUT)
        };
        (options.size, options.grey) = (Some(size), Some(channels == 1));
        options.split = split.parse().map_err(anyhow::Error::msg)?;
        let sample = self
            .is_for_tournament
            .then(|| self.choose_sample(&base, &mut options, &found, size));
        let sample = sample.transpose()?;
        let imported = import::with_progress(&base, &options)?.imported;
        note!("{}", import::text(&imported, base.url()));
        let manifest = &imported.manifest;
        let Splits {
            train,
            validation,
            test,
        } = manifest.splits;
        ensure!(
            only_trains || train > 1 && validation + test.min(1) > 1 && validation > 0,
            "{} images in {} classes are too few to train, choose and test a net; give each class at least three, and better fifty",
            manifest.splits.total(),
            manifest.classes.len()
        );
        // A wrong name must not wait for the training.
        if let Some(list) = self.protection.classes() {
            list.among(&manifest.classes)?;
        }

        let facts = DatasetFacts {
            labels: dataset::load_labels(&base, manifest)?,
            has_avif: avif::is_available(),
            ..manifest.into()
        };
        let mut budget = self.budget;
        if let Some(sample) = sample {
            recipe.unlabelled = self.import_unlabelled(&base, manifest, &sample)?;
            recipe.previous = sample.previous;
            budget = sample.budget;
        }
        save(data_dir, budget, &recipe.name, &recipe.text(&facts))
    }

    /// The search for `--time`, and for a faster detector, which gains little without another backbone.
    fn joint_search(&self, has_boxes: bool, data_dir: &Path, name: &str) -> Option<JointSearch> {
        // Before version 0.5.0, that was a design. It continues under its name.
        let has_design = || {
            let saved = spec_file::read(&spec_path(data_dir, name)).map(|file| file.spec);
            saved.is_ok_and(|spec| {
                spec.search.joint.is_none()
                    && spec
                        .confirm
                        .is_some_and(|request| request.goal == Some(Goal::Time))
            })
        };
        let is_for_detector = has_boxes && self.goal.goal() == Goal::Time && !self.speed.faster;
        (self.time.is_some() || is_for_detector && !has_design()).then(|| JointSearch {
            time: self.time,
            lose: self.lose.filter(|_| self.is_for_tournament),
            beyond_epochs: self.is_for_tournament,
            bytes: self.tournament.bytes,
            serve_on: self.tournament.serve_on,
            serve_cores: self.tournament.serve_cores,
            ..JointSearch::default()
        })
    }

    fn base(&self, data_dir: &Path) -> anyhow::Result<Base> {
        Ok(Base::open(
            &self
                .base
                .clone()
                .unwrap_or_else(|| data_dir.join("base").display().to_string()),
        )?)
    }

    /// The limit of the import, if the source exceeds it. `found` then describes the sample.
    fn sample(&self, found: &mut Survey) -> Option<u32> {
        let all = found.images;
        let has_tests = all.test > 0 || self.speed.faster && all.validation > 0;
        let usual = LIMIT.max(CLASS_IMAGES * found.classes) * if has_tests { 1 } else { 2 };
        let limit = self.limit.unwrap_or(usual);
        say_sampled(all, limit);
        found.images = sampled(all, limit);
        (found.images != all).then_some(limit)
    }

    /// The number of workers, and the threads of each. There are two threads for each core: a lone task then uses them
    /// all, and a second one fills the gaps in which the first uses only one.
    fn workers(&self) -> anyhow::Result<(u16, u16)> {
        if let Some(threads) = self.site.threads() {
            return Ok((self.workers.unwrap_or(1), threads));
        }
        let cores = cores();
        let has_gpu = !hardware_class(1, 1)?.starts_with("cpu-");
        let workers = self.workers.unwrap_or(if has_gpu {
            gpus::count().max(1)
        } else {
            cores.min(2)
        });
        // Workers that compete for cores would take longer than their timings say, and spend a budget faster.
        let threads_per_core = if self.budget.is_some() || has_gpu { 1 } else { 2 };
        Ok((workers, (threads_per_core * cores / workers).clamp(1, cores)))
    }
}

/// What a limit on the images from each split leaves.
fn sampled(all: Splits, limit: u32) -> Splits {
    let [train, validation, test] = [all.train, all.validation, all.test].map(|images| images.min(limit));
    Splits {
        train,
        validation,
        test,
    }
}

fn say_sampled(all: Splits, limit: u32) {
    if sampled(all, limit) != all {
        note!(
            "using a random sample of {} of the {} images; --limit changes that",
            units::grouped(sampled(all, limit).total().into()),
            units::grouped(all.total().into())
        );
    }
}

/// The cores of this machine, up to the most threads that a spec allows.
fn cores() -> u16 {
    std::thread::available_parallelism().map_or(1, |cores| cores.get().min(256) as u16)
}

fn spec_path(data_dir: &Path, name: &str) -> PathBuf {
    data_dir.join("specs").join(format!("{name}.toml"))
}

/// Writes a spec to the data directory, and returns its path.
fn save(data_dir: &Path, budget: Option<Limit>, name: &str, text: &str) -> anyhow::Result<PathBuf> {
    let spec = spec_path(data_dir, name);
    std::fs::create_dir_all(data_dir.join("specs"))
        .with_context(|| format!("cannot create {}", printable_path(&spec)))?;
    local_files::write_keeping(&spec, budget::in_spec(text, budget).as_bytes())?;
    note!("spec: {}; it has all settings of this run", printable_path(&spec));
    Ok(spec)
}
