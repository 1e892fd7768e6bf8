//! `imgcalc deploy`: fully trains the net for a format and writes it to a package.

mod net;

use super::output::{self, Output};
use super::worker_program;
use anyhow::{Context, ensure};
use imgcalc_client::limits::LimitArgs;
use imgcalc_client::target::Target;
use imgcalc_client::units::{self, percent};
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::{Base, dataset, local_files};
use imgcalc_planning::explore::{Answer, Candidate};
use imgcalc_program::note;
use imgcalc_shared::cascade::{self, Effect, Judged};
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::format::Format;
use imgcalc_shared::package::{First, Hex, Package};
use net::TrainedNet;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use tokio::task::block_in_place;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The build: its id, a prefix of its id, or its name.
    build: String,
    /// The package to write, an ONNX file [default: BUILD.onnx in the current folder].
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Deploy this format [default: the confirmed one; with limits or without a confirmation, the most accurate
    /// one within the limits; with --min-accuracy, the fastest one].
    #[arg(long, conflicts_with_all = ["time", "space", "energy", "min_accuracy"])]
    format: Option<Format>,
    #[command(flatten)]
    limits: LimitArgs,
    /// Train on all training images of the dataset, even if the build used only some.
    #[arg(long)]
    all_images: bool,
    /// Also deploy a net for a smaller format, which answers first. Clients send the remaining values of the larger
    /// format only for images that the first net is unsure about.
    #[arg(long)]
    incremental: bool,
    /// Maximum loss of accuracy due to --incremental. The limit holds with at least 95 % certainty.
    #[arg(long, default_value = "1%", value_parser = units::parse_share, value_name = "SHARE", requires = "incremental")]
    lose: f64,
    /// Number of local workers to start if no coordinator is running.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=1024))]
    workers: u16,
    #[command(flatten)]
    output: Output,
}

/// For each image that only the last net gets right, about this many are sent in full. This rough estimate is used only
/// to choose the first format; the actual saving is measured.
const SENT_PER_MISTAKE: f64 = 4.0;
/// Maximum number of bytes that both steps together may send, as a share of the bytes for the larger format alone.
const SENT_SHARE_MAX: f64 = 0.9;

/// The worker program's reply.
#[derive(Deserialize)]
struct Written {
    bytes: u64,
    codebook: Hex,
    answers: Vec<(bool, f32)>,
}

/// A package that was written.
#[derive(Serialize)]
struct File {
    file: PathBuf,
    bytes: u64,
    package: Package,
    /// The file with the package's codebook; `None` if the package was written to a pipe or a device.
    codebook: Option<PathBuf>,
    #[serde(skip)]
    answers: Vec<(bool, f32)>,
}

/// Two packages that answer one after the other, compared with the last one alone.
#[derive(Serialize)]
struct Incremental {
    first: File,
    /// Share of images that the first one answers, 0 to 1.
    sure: f64,
    /// Accuracy of both together and of the last one alone, 0 to 1, on images that played no part in the choice.
    accuracy: f64,
    accuracy_alone: f64,
    /// Bytes sent per image with both formats, and with the last one alone.
    bytes: f64,
    bytes_alone: f64,
}

#[derive(Serialize)]
struct Shown {
    #[serde(flatten)]
    last: File,
    /// What the package's accuracy measures, and what guessing would score.
    measure: String,
    guessing: f64,
    beats_guessing: bool,
    train_images: u32,
    train_images_available: u32,
    incremental: Option<Incremental>,
}

pub(super) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let mut source = target.source().await?;
    let id = source.find(Some(&arguments.build)).await?;
    let before = source.view(&id).await?;
    let (format, confirmation) = arguments.choose(&before)?;
    let base = &before.build.base;
    let manifest =
        block_in_place(|| dataset::load_manifest(&Base::open_existing(base)?, &before.build.dataset))?;
    let test = manifest.splits.test;
    if let Some(why) = before
        .build
        .unfit(&arguments.amendment(&before, format, &manifest))
    {
        anyhow::bail!("{why}");
    }
    ensure!(
        arguments.lose > 0.0,
        "--lose 0%: no test can prove that nothing is lost; allow a small loss, such as 1%"
    );
    // Only half of the test images are used to prove this limit.
    let least = 2.0 * cascade::images_min(arguments.lose);
    ensure!(
        !arguments.incremental || f64::from(test) >= least,
        "--lose {}: unless the smaller format is the more accurate one, at least {least} test images are needed to prove \
         this, but dataset {} has {test}; allow a larger loss",
        percent(Some(arguments.lose)),
        manifest.name
    );
    let is_prefix = |small: &Format| *small != format && format.prefix(small.keep()) == Some(*small);
    if arguments.incremental && !before.plan().feasible.iter().any(is_prefix) {
        note!("--incremental has no effect: no smaller format in the design space is a prefix of {format}");
    }
    let confirmed = confirmation.and_then(|found| arguments.confirmed(&before, &found, &manifest));
    if test == 0 && confirmed.is_none() {
        note!(
            "dataset {} has no test images, so the accuracy comes from the validation images, which were also used to choose the format",
            manifest.name
        );
    }
    let (after, deployed) = match confirmed {
        Some(net) => (before.clone(), net),
        None => arguments.train(&before, format, &manifest, target).await?,
    };
    let out = arguments.out.clone();
    let out = out.unwrap_or_else(|| format!("{}.onnx", before.build.name).into());
    let packing = Packing {
        view: &after,
        manifest: &manifest,
        deployed: &deployed,
        name: before.build.name.clone(),
        test: 0,
    };
    let answer = after.plan().answer(&after.build);
    let small = arguments.incremental.then(|| smaller(&answer, format)).flatten();
    let found = match small {
        Some(small) => {
            arguments
                .add_first(&packing, &out, &answer, small, target)
                .await?
        }
        None => None,
    };
    if arguments.incremental && found.is_none() {
        note!(
            "writing only one package: a smaller format would save too little, or lose more than --lose allows"
        );
    }
    let (link, incremental) = found.unzip();
    let last = packing.write(link, &out)?;
    let files = [Some(&last), incremental.as_ref().map(|both| &both.first)];
    let files: Vec<String> = files
        .into_iter()
        .flatten()
        .map(|one| one.file.display().to_string())
        .collect();
    let shown = Shown {
        last,
        measure: deployed.measure.clone(),
        guessing: deployed.guessing,
        beats_guessing: deployed.beats_guessing,
        train_images: deployed.train_images,
        train_images_available: manifest.splits.train,
        incremental,
    };
    arguments.output.print(&shown, Shown::facts)?;
    if !deployed.beats_guessing {
        note!(
            "warning: this net is no better than guessing, which scores {}; train for longer, or choose a denser format",
            percent(Some(deployed.guessing))
        );
    }
    note!("serve it: imgcalc host {}", files.join(" "));
    Ok(())
}

/// The format that is likely to save the most if its net answers first. Its values are a prefix of those of the larger
/// format.
fn smaller(answer: &Answer, format: Format) -> Option<&Candidate> {
    let large = candidate(answer, format)?;
    let accuracy = |candidate: &Candidate| candidate.accuracy.unwrap_or(0.0);
    let expected = |small: &Candidate| {
        let lost = (accuracy(large) - accuracy(small)).max(0.0);
        sent(small, large, 1.0 - (SENT_PER_MISTAKE * lost).min(1.0))
    };
    let begins = |small: &&Candidate| {
        format.prefix(small.format.keep()) == Some(small.format)
            && small.bytes <= SENT_SHARE_MAX * large.bytes
    };
    let small = answer.candidates.iter().filter(begins);
    small.min_by(|a, b| expected(a).total_cmp(&expected(b)))
}

/// Bytes sent per image if the first net is sure about this share of the images. Clients send many images together, so
/// an image takes about as many bytes as it does in columns.
fn sent(small: &Candidate, large: &Candidate, sure: f64) -> f64 {
    small.bytes + (1.0 - sure) * (large.bytes - small.bytes)
}

fn candidate(answer: &Answer, format: Format) -> Option<&Candidate> {
    answer
        .candidates
        .iter()
        .find(|candidate| candidate.format == format)
}

impl Args {
    /// Deploys a net on a smaller format, which answers before the other one, if that pays off.
    async fn add_first(
        &self,
        last: &Packing<'_>,
        out: &Path,
        answer: &Answer,
        small: &Candidate,
        target: &Target,
    ) -> anyhow::Result<Option<(First, Incremental)>> {
        note!("trying {} as the first format", small.format);
        let manifest = last.manifest;
        let (after, deployed) = self.train(last.view, small.format, manifest, target).await?;
        let first = Packing {
            view: &after,
            deployed: &deployed,
            name: format!("{}-first", last.name),
            ..*last
        };
        // Hosts may be serving the packages from an earlier deployment, so those are replaced only at the end.
        let scratch = tempfile::tempdir()?;
        let answers = |net: &Packing<'_>| {
            let tested = Packing {
                name: net.name.clone(),
                test: manifest.splits.test,
                ..*net
            };
            anyhow::Ok(tested.write(None, &scratch.path().join("net.onnx"))?.answers)
        };
        let judged = answers(&first)?.into_iter().zip(answers(last)?);
        // Half of the images are used to set the threshold, and the other half to measure its effect.
        let (mut set, mut rest) = (Vec::new(), Vec::new());
        for (at, ((first, confidence), (last, _))) in judged.enumerate() {
            let half = if at % 2 == 0 { &mut set } else { &mut rest };
            half.push(Judged {
                confidence,
                first,
                last,
            });
        }
        let large = candidate(answer, last.deployed.format)
            .context("the deployed format is missing from the answer")?;
        let threshold = cascade::threshold(&set, self.lose);
        let found = threshold.map(|threshold| (threshold, cascade::effect(&rest, threshold)));
        let pays = |effect: &Effect| sent(small, large, effect.sure) <= SENT_SHARE_MAX * large.bytes;
        let Some((threshold, effect)) = found.filter(|(_, effect)| pays(effect)) else {
            return Ok(None);
        };
        let first = first.write(None, &out.with_extension("first.onnx"))?;
        let link = First {
            model: first.package.name.clone(),
            keep: small.format.keep(),
            threshold,
        };
        let both = Incremental {
            first,
            sure: effect.sure,
            accuracy: effect.accuracy,
            accuracy_alone: cascade::effect(&rest, f32::INFINITY).accuracy,
            bytes: sent(small, large, effect.sure),
            bytes_alone: large.bytes,
        };
        Ok(Some((link, both)))
    }
}

/// The file for the codebook of a package: `net.codebook` for `net.onnx`.
fn codebook_of(package: &Path) -> PathBuf {
    if package.extension().is_some_and(|extension| extension == "onnx") {
        package.with_extension("codebook")
    } else {
        package.with_added_extension("codebook")
    }
}

/// What goes into a package.
struct Packing<'a> {
    view: &'a BuildView,
    manifest: &'a Manifest,
    deployed: &'a TrainedNet,
    name: String,
    /// Number of test images for which the net's answers are wanted.
    test: u32,
}

impl Packing<'_> {
    fn write(&self, first: Option<First>, out: &Path) -> anyhow::Result<File> {
        let (build, trained) = (&self.view.build, self.deployed);
        trained.check_weights(self.view)?;
        let package = Package {
            name: self.name.clone(),
            format: self.deployed.format,
            size: build.size,
            channels: build.channels,
            classes: self.manifest.classes.clone(),
            accuracy: trained.accuracy,
            images: trained.images,
            dataset: build.dataset,
            task: self.deployed.task,
            first,
            codebook: None,
            fit: self.manifest.fit,
        };
        let options = [
            ("base", build.base.clone()),
            ("weights", serde_json::to_string(&trained.weights)?),
            ("net", serde_json::to_string(&self.deployed.net)?),
            ("package", serde_json::to_string(&package)?),
            ("test", self.test.to_string()),
        ];
        let Written {
            bytes,
            codebook,
            answers,
        } = block_in_place(|| worker_program::ask("package", options, out))?;
        let beside = (out.is_file() && !local_files::is_stdout(out)).then(|| codebook_of(out));
        if let Some(beside) = &beside {
            local_files::write(beside, &codebook.0)?;
        }
        Ok(File {
            file: out.to_path_buf(),
            bytes,
            package,
            codebook: beside,
            answers,
        })
    }
}

impl Shown {
    fn facts(&self) -> String {
        let File {
            file, bytes, package, ..
        } = &self.last;
        let images = format!("{} of {} images", percent(Some(package.accuracy)), package.images);
        let (used, all) = (self.train_images, self.train_images_available);
        let trained = if used < all {
            format!("{used} of {all} training images; --all-images uses them all")
        } else {
            format!("all {all} training images")
        };
        let mut facts = vec![
            ("package", file.display().to_string()),
            ("format", package.format.to_string()),
            (&self.measure, images),
            ("guessing", percent(Some(self.guessing))),
            ("trained on", trained),
            ("size", units::bytes(*bytes as f64)),
        ];
        let for_cameras = |file: &PathBuf| ("codebook", format!("{}, for small files", file.display()));
        facts.extend(self.last.codebook.as_ref().map(for_cameras));
        if let Some(both) = &self.incremental {
            let first = &both.first;
            let sure = format!(
                "{}, sure about {}",
                first.package.format,
                percent(Some(both.sure))
            );
            let sent = format!(
                "{} per image instead of {}, {:.1}× less",
                units::bytes(both.bytes),
                units::bytes(both.bytes_alone),
                both.bytes_alone / both.bytes
            );
            let accuracy = format!(
                "{} instead of {}, on images not used for this choice",
                percent(Some(both.accuracy)),
                percent(Some(both.accuracy_alone))
            );
            facts.extend([
                ("first package", first.file.display().to_string()),
                ("first format", sure),
                ("sent", sent),
                ("together", accuracy),
            ]);
        }
        output::facts(facts)
    }
}
