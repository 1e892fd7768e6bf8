//! What `imgcalc deploy` prints.

use crate::show::{lead, output};
use imgcalc_client::lead::{reading, speedup};
use imgcalc_client::units::{self, percent};
use imgcalc_cluster::quoted;
use imgcalc_planning::deploy::gain::Gain;
use imgcalc_planning::deploy::levers::{Effect, Levers, Row};
use imgcalc_program::note;
use imgcalc_shared::package::{Package, Precision};
use imgcalc_shared::task::{Files, Input, Storage};
use serde::{Serialize, Serializer};
use std::path::PathBuf;

/// A package that was written.
#[derive(Serialize)]
pub(super) struct File {
    pub(super) file: PathBuf,
    pub(super) bytes: u64,
    #[serde(serialize_with = "shown_package")]
    pub(super) package: Package,
    /// The file with the package's codebook; `None` if the package was written to a pipe or a device.
    pub(super) codebook: Option<PathBuf>,
}

fn shown_package<S: Serializer>(package: &Package, serializer: S) -> Result<S::Ok, S::Error> {
    package.shown().serialize(serializer)
}

#[derive(Serialize)]
pub(super) struct EarlyStep {
    pub(super) file: PathBuf,
    pub(super) model: String,
    pub(super) input: Storage,
    pub(super) nets: usize,
    /// The share of all images that end here.
    pub(super) answers: f64,
}

#[derive(Serialize)]
pub(super) struct Incremental {
    /// The step just before the last.
    pub(super) first: File,
    /// All before the last, in the order in which they run.
    pub(super) steps: Vec<EarlyStep>,
    #[serde(flatten)]
    pub(super) effect: Effect,
}

#[derive(Serialize)]
pub(super) struct Shown {
    #[serde(flatten)]
    pub(super) last: File,
    pub(super) build: imgcalc_planning::build::BuildId,
    /// What the package's accuracy measures, and what guessing would score.
    pub(super) measure: String,
    pub(super) guessing: f64,
    pub(super) beats_guessing: bool,
    pub(super) train_images: u32,
    pub(super) train_images_available: u32,
    pub(super) logit_difference: Option<f32>,
    pub(super) incremental: Option<Incremental>,
    #[serde(flatten)]
    pub(super) levers: Levers,
    #[serde(flatten)]
    pub(super) gain: Option<Gain>,
    #[serde(skip)]
    pub(super) timed_against: Files,
}

impl Shown {
    pub(super) fn text(&self) -> String {
        let File {
            file,
            bytes,
            package,
            codebook,
        } = &self.last;
        let mut images = format!("{} of {} images", percent(Some(package.accuracy)), package.images);
        if let Some(Incremental { effect, .. }) = &self.incremental {
            images += &if package.first.is_some() {
                format!(
                    "; {} without the early steps",
                    percent(Some(effect.accuracy_alone))
                )
            } else {
                format!("; {} with the early steps", percent(Some(effect.accuracy)))
            };
        }
        let (used, all) = (self.train_images, self.train_images_available);
        let trained = if used < all {
            format!("{used} of {all} training images; --all-images uses them all")
        } else {
            format!("all {all} training images")
        };
        let mut facts = vec![
            ("package", file.display().to_string()),
            ("build", self.build.to_string()),
            ("format", self.levers.input.to_string()),
            (&self.measure, images),
            ("guessing", percent(Some(self.guessing))),
            ("trained on", trained),
            ("size", units::bytes(*bytes as f64)),
        ];
        facts.extend(
            codebook
                .as_ref()
                .map(|file| ("codebook", format!("{}, for small files", file.display()))),
        );
        facts.extend(self.logit_difference.map(|most| {
            (
                "logits",
                format!("within {most:.1e} of the trained net's, in floats"),
            )
        }));
        for step in self.incremental.iter().flat_map(|all| &all.steps) {
            let nets = if step.nets == 1 {
                "one net".into()
            } else {
                format!("{} nets", step.nets)
            };
            facts.push((
                "early step",
                format!(
                    "{}: {nets} on {}, which answers {}",
                    step.file.display(),
                    step.input,
                    percent(Some(step.answers))
                ),
            ));
        }
        facts.extend(self.levers.rows.last().and_then(|row| row.latency_us).map(|us| {
            (
                "latency",
                format!("{} for a single image, through all steps", units::time(us)),
            )
        }));
        let gain = self.gain.map(|gain| self.gain_words(gain)).unwrap_or_default();
        output::sections([output::facts(facts), lead::wrapped(&gain), table(&self.levers)])
    }

    fn gain_words(&self, gain: Gain) -> String {
        let files = name(Storage::Files(self.timed_against));
        let whole = format!(
            "The package is {} than the spec's net on {files}.",
            speedup::words(gain.speedup)
        );
        let unconverted = gain.speedup_unconverted.map(|unconverted| {
            format!(
                "That is for converted images; given the {files} themselves, it is {}.",
                speedup::words(unconverted)
            )
        });
        let breakdown = speedup::breakdown(self.levers.input, gain.speedup, gain.speedup_parts);
        Vec::from_iter([whole].into_iter().chain(unconverted).chain([breakdown]))
            .join(" ")
            .trim_end()
            .into()
    }
}

const PNG_FILES: &str = "PNG files";

/// A table without the columns that say nothing, and how to read it.
pub(super) fn table(levers: &Levers) -> String {
    let has_int8 = levers.rows.iter().any(|row| row.precision == Precision::Int8);
    let times = |factor: f64| format!("{factor:.1}×");
    let points = |share: f64| format!("{:+.2}", 100.0 * share);
    let column = |cell: &dyn Fn(&Row) -> Option<String>| Vec::from_iter(levers.rows.iter().map(cell));
    // Otherwise, the first two columns of differences are already from the net.
    let has_other_reference = levers
        .rows
        .iter()
        .any(|row| row.difference != row.difference_from_net);
    let from_net = |share: Option<f64>| share.filter(|_| has_other_reference).map(points);
    let mut columns = vec![
        ("served on", column(&|row| Some(row_name(row)))),
        (
            ">bytes",
            column(&|row| Some(units::grouped(row.bytes.round() as u64))),
        ),
        (">time", column(&|row| row.time_us.map(units::time))),
        (">faster", column(&|row| row.speedup.map(times))),
        (
            ">at equal precision",
            column(&|row| row.speedup_same_precision.filter(|_| has_int8).map(times)),
        ),
        (
            ">accuracy",
            column(&|row| row.accuracy.map(|share| percent(Some(share)))),
        ),
        (">difference", column(&|row| row.difference.map(points))),
        (">at worst", column(&|row| row.difference_low.map(points))),
        (">from the net", column(&|row| from_net(row.difference_from_net))),
        (">at worst", column(&|row| from_net(row.difference_from_net_low))),
    ];
    columns.retain(|(_, cells)| cells.iter().any(Option::is_some));
    let headings = Vec::from_iter(columns.iter().map(|(heading, _)| *heading));
    let row = |at: usize| {
        Vec::from_iter(
            columns
                .iter()
                .map(|(_, cells)| cells[at].clone().unwrap_or_default()),
        )
    };
    let mut text = output::table(&headings.join(" | "), (0..levers.rows.len()).map(row)).trim_fmt();
    if headings.contains(&">time") {
        text += &format!(
            "\nTimes are per image, for decoding and the net in ONNX Runtime on this machine: on {}.\n\
             They leave out reading, and are compared with those of the spec's net.",
            levers.serving
        );
    }
    if name(levers.reference) == PNG_FILES {
        text +=
            "\nThe PNG files are encoded from the imported pixels; your own files may be smaller or larger.";
    }
    if headings.contains(&">difference") {
        let reference = name(levers.reference);
        let limit = format!("the limit for the last row is {}", points(-levers.lose));
        text += &format!("\nDifferences are in points from {reference}");
        text += &if headings.contains(&">from the net") {
            let which = if levers.lose_covers_reference {
                "both"
            } else {
                "the net"
            };
            format!(", and from the whole net in floats; {limit} against {which}.")
        } else if levers.lose_covers_reference || !has_other_reference {
            format!("; {limit}.")
        } else {
            ".".into()
        };
    }
    text
}

fn row_name(row: &Row) -> String {
    let incremental = if row.incremental { ", incremental" } else { "" };
    let int8 = if row.precision == Precision::Int8 {
        ", int8"
    } else {
        ""
    };
    format!("{}{incremental}{int8}", name(row.input))
}

fn name(input: Storage) -> String {
    match input {
        Storage::Files(files) if files.is_whole_jpeg() => "JPEG files".into(),
        Storage::Files(files) if files.input() == Input::Pixels => PNG_FILES.into(),
        Storage::Files(files) => files.to_string(),
        Storage::Format(_) => "the format".into(),
    }
}

/// `early` has the quoted files of any early nets, each after a space.
pub(super) fn how_to_run(package: &str, early: &str) {
    note!("run it in Python: {}", reading::predictor(package));
    note!("serve it: imgcalc host {}{early}", quoted(package));
}
