//! What `imgcalc deploy` prints.

use super::export::{DropIn, Weights};
use crate::show::{lead, output};
use imgcalc_client::lead::{reading, speedup};
use imgcalc_client::names::unnamed;
use imgcalc_client::units::{self, percent};
use imgcalc_cluster::quoted;
use imgcalc_planning::deploy::gain::Gain;
use imgcalc_planning::deploy::levers::{Effect, Levers, Row};
use imgcalc_program::{note, printable_path};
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
    /// `None` unless the file is a drop-in file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) drop_in: Option<DropIn>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) weights: Option<Weights>,
    /// The name of the net.
    pub(super) net: String,
    /// Whether the package's accuracy is that on test images.
    pub(super) unseen: bool,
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
    #[serde(skip)]
    pub(super) reference_net: String,
    /// The limit of the search, in µs per image.
    pub(super) time_us_max: Option<f64>,
    /// `None` without a limit, and if the package was not timed as it will be served.
    pub(super) meets_time: Option<bool>,
    /// Whether the text compares the ways to serve the net.
    #[serde(skip)]
    pub(super) has_table: bool,
}

impl Shown {
    pub(super) fn text(&self) -> String {
        let File {
            file,
            bytes,
            package,
            codebook,
        } = &self.last;
        let kind = if self.unseen { "test" } else { "validation" };
        let mut images = format!(
            "{} of {} {kind} images",
            percent(Some(package.accuracy)),
            units::grouped(package.images.into())
        );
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
        let label = if self.drop_in.is_some() {
            "drop-in file"
        } else {
            "package"
        };
        let mut facts = vec![(
            label,
            format!("{}, {}", printable_path(file), units::bytes(*bytes as f64)),
        )];
        facts.extend(self.drop_in.as_ref().map_or(Vec::new(), DropIn::facts));
        facts.extend([
            ("net", format!("{}, from build {}", self.net, self.build)),
            ("format", unnamed(&self.levers.input.to_string())),
            (
                &self.measure,
                format!("{images}; guessing scores {}", percent(Some(self.guessing))),
            ),
        ]);
        if self.train_images < self.train_images_available {
            let [used, all] =
                [self.train_images, self.train_images_available].map(|images| units::grouped(images.into()));
            let advice = if self.has_table {
                "; --all-images uses them all"
            } else {
                ""
            };
            facts.push(("trained on", format!("{used} of {all} training images{advice}")));
        } else if self.has_table {
            facts.push((
                "trained on",
                format!("all {} training images", units::grouped(self.train_images.into())),
            ));
        }
        if self.last.package.variant.precision == Precision::Float16 {
            facts.push((
                "computes in",
                "float16, in which its accuracy was tested on a GPU".into(),
            ));
        }
        facts.extend(self.speed_facts());
        facts.extend(
            codebook
                .as_ref()
                .map(|file| ("codebook", format!("{}, for small files", file.display()))),
        );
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
        facts.extend(self.weights.as_ref().map_or(Vec::new(), Weights::facts));
        if !self.has_table {
            return output::facts(facts);
        }
        let parts = self
            .gain
            .map(|gain| speedup::breakdown(self.levers.input, gain.speedup, gain.speedup_parts));
        output::sections([
            output::facts(facts),
            lead::wrapped(&unnamed(&parts.unwrap_or_default())),
            table(&self.levers),
        ])
    }

    /// The times of the package. A drop-in file does more work, which is not timed.
    fn speed_facts(&self) -> Vec<(&str, String)> {
        let Some((row, time_us)) = self.levers.rows.last().and_then(|row| Some((row, row.time_us?))) else {
            return Vec::new();
        };
        let label = if self.drop_in.is_some() {
            "as a package"
        } else {
            "time"
        };
        let limit = self.time_us_max.map_or(String::new(), |us| {
            let verdict = if self.meets_time == Some(false) {
                ", so it misses the limit"
            } else {
                ""
            };
            format!("; the search allowed {}{verdict}", units::time(us))
        });
        let mut facts = vec![(
            label,
            format!(
                "{} an image here, on {}{limit}",
                units::time(time_us),
                self.levers.serving
            ),
        )];
        facts.extend(
            row.latency_us
                .map(|us| ("", format!("{} for a single image", units::time(us)))),
        );
        if let Some(gain) = self.gain {
            let files = name(Storage::Files(self.timed_against));
            facts.push((
                "",
                format!(
                    "{} than {} on {files}",
                    speedup::words(gain.speedup),
                    self.reference_net
                ),
            ));
            let unconverted = gain.speedup_unconverted.map(speedup::words);
            facts.extend(
                unconverted.map(|words| ("", format!("{words} if it is given the {files} themselves"))),
            );
        }
        facts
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
    let numbers = match row.precision {
        Precision::Float32 => "",
        Precision::Float16 => ", float16",
        Precision::Int8 => ", int8",
    };
    format!("{}{incremental}{numbers}", name(row.input))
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
