//! The options that say how a model is run, for `imgcalc find` and `imgcalc nets add`.

use crate::run::{names, worker_program};
use anyhow::{Context, ensure};
use clap::builder::{PossibleValuesParser, TypedValueParser};
use imgcalc_data::class_names::{self, ClassNames};
use imgcalc_data::prompts;
use imgcalc_program::{note, printable_path};
use imgcalc_shared::fit::{Filter, Frame, Padding};
use imgcalc_shared::format::Size;
use imgcalc_shared::model::{
    Answer, Blank, BoxForm, DetectorLoss, Kind, ModelFacts, Parts, Settings, Source,
};
use std::collections::BTreeSet;
use std::path::Path;

const HEADING: &str =
    "How a model is run [default: as its files say; otherwise what is usual, with a warning]";

#[derive(Clone, Debug, Default, PartialEq, clap::Args)]
pub(crate) struct ModelArgs {
    /// How an image gets the model's size: stretch; crop-256 (shorter side to 256, then the centre); letterbox; shorter-800-1333; or none.
    ///
    /// Also letterbox-640x640-32 (padded only to a multiple of 32), within-480x480 (as large as fits), shorter-512-864-16 (YOLOS),
    /// near-518x518-14 (DPT and Depth Anything), multiple-32 (GLPN) and patches-256-16 (SigLIP 2 NaFlex).
    #[arg(long, value_name = "RULE", help_heading = HEADING)]
    resize: Option<Frame>,
    /// The colour of a letterbox's border: a level from 0 to 255, or red, green and blue. It implies --resize letterbox [default: 114].
    #[arg(long, value_name = "COLOUR", value_parser = colour, help_heading = HEADING)]
    pad: Option<[u8; 3]>,
    /// Where that border is: on both sides, or at the end, which is on the right and below.
    #[arg(long, value_name = "SIDE", value_parser = ["both", "end"], help_heading = HEADING)]
    pad_side: Option<String>,
    /// Pillow's nearest, bilinear, bicubic or lanczos; torch-bilinear or torch-bicubic; or opencv.
    #[arg(long, help_heading = HEADING)]
    filter: Option<Filter>,
    /// The order of the colours.
    #[arg(long, value_name = "ORDER", value_parser = ["rgb", "bgr"], help_heading = HEADING)]
    channel_order: Option<String>,
    /// What white is before --mean and --std apply.
    #[arg(long, value_parser = ["1", "255"], help_heading = HEADING)]
    range: Option<String>,
    /// What is subtracted from each channel, such as 0.485,0.456,0.406, or one number for all.
    #[arg(long, value_name = "NUMBERS", value_parser = by_channel, allow_hyphen_values = true, help_heading = HEADING)]
    pub(crate) mean: Option<[f64; 3]>,
    /// What each channel is then divided by.
    #[arg(long, value_name = "NUMBERS", value_parser = by_channel, help_heading = HEADING)]
    pub(crate) std: Option<[f64; 3]>,
    /// What the outputs mean.
    #[arg(long, help_heading = HEADING)]
    #[arg(value_parser = one_of::<Kind>(Kind::ALL.map(Kind::name)))]
    kind: Option<Kind>,
    /// The output to read, if there are several.
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    model_output: Option<String>,
    /// The classes in the order of the outputs: names with commas between them, or a file of lines, JSON, YAML or CSV.
    #[arg(long, value_name = "NAMES", value_parser = names::list_or_file, help_heading = HEADING)]
    model_classes: Option<String>,
    /// Makes a classifier of a CLIP or SigLIP model: a text for each class, or one file of them.
    ///
    /// The file has a prompt on each line, or the columns `name` and `prompt`, or is JSON or YAML that gives each name one prompt or several.
    #[arg(long, value_name = "TEXT", num_args = 1.., value_parser = names::list_or_file, help_heading = HEADING)]
    prompts: Vec<String>,
    /// The only classes whose objects count, for a detector, with commas between them [default: all].
    #[arg(long, value_name = "CLASSES", value_delimiter = ',', value_parser = names::classes, help_heading = HEADING)]
    detect: Vec<String>,
    /// The score from which an object, a label or a classifier's answer counts [default: 0.5; for Ultralytics' detectors, 0.25; for
    /// YOLOX, 0.3; for a classifier, none].
    #[arg(long, value_name = "SCORE", value_parser = imgcalc_client::units::parse_share, help_heading = HEADING)]
    threshold: Option<f64>,
    /// Non-maximum suppression removes a box that overlaps a better one by more than this [default: 0.45; for `yolo`, 0.7].
    #[arg(long, value_name = "SHARE", value_parser = imgcalc_client::units::parse_share, help_heading = HEADING)]
    iou: Option<f64>,
    /// What the four numbers of a box are, for the kind `scored-boxes`: corners with x or with y first, or the centre and the sides.
    #[arg(long, value_name = "FORM", value_parser = one_of::<BoxForm>(["xyxy", "yxyx", "cxcywh"]), help_heading = HEADING)]
    boxes: Option<BoxForm>,
    /// The class that stands for no object, for the kind `scored-boxes`.
    #[arg(long, value_name = "CLASS", value_parser = one_of::<Blank>(["first", "last", "none"]), help_heading = HEADING)]
    background: Option<Blank>,
    /// How far a value may move, in its own unit, if the model gives numbers.
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true, help_heading = HEADING)]
    tolerance: Option<f64>,
    /// What the outputs for labels, or for a single mask, are.
    #[arg(long, value_name = "TYPE", value_parser = ["logits", "probabilities", "percentages"], help_heading = HEADING)]
    scores: Option<String>,
    /// The class that separates characters, if the model gives text.
    #[arg(long, value_name = "CLASS", value_parser = one_of::<Blank>(["first", "last", "none"]), help_heading = HEADING)]
    blank: Option<Blank>,
    /// What --lose limits for a detector: the images in which any object changes, the share of objects that do, or the fall of
    /// mAP@50 against your annotated boxes [default: images].
    #[arg(long, value_parser = one_of::<DetectorLoss>(["images", "objects", "map"]), help_heading = HEADING)]
    loss: Option<DetectorLoss>,
}

impl ModelArgs {
    /// Whether any option is set that a net for training has no use for.
    pub(crate) fn has_more_than_normalisation(&self) -> bool {
        *self
            != ModelArgs {
                mean: self.mean,
                std: self.std,
                ..ModelArgs::default()
            }
    }

    pub(crate) fn has_prompts(&self) -> bool {
        !self.prompts.is_empty()
    }

    fn prompted(&self) -> anyhow::Result<prompts::Classes> {
        let file = match &self.prompts[..] {
            [] => return Ok(Vec::new()),
            [only] => imgcalc_program::arguments::local(only)
                .ok()
                .filter(|file| file.exists() || !only.contains(' ') && only.contains(['.', '/'])),
            _ => None,
        };
        match file {
            Some(file) => prompts::read(&file).with_context(|| printable_path(&file)),
            None => prompts::of_list(&self.prompts),
        }
    }

    /// Adds a model to a base, and says how it is run.
    pub(crate) fn add(
        &self,
        place: &Path,
        size: Option<Size>,
        base: &str,
        name: &str,
    ) -> anyhow::Result<ModelFacts> {
        self.add_for(Settings::default(), place, size, base, name)
    }

    /// The same for a command that has settings of its own.
    pub(crate) fn add_for(
        &self,
        command: Settings,
        place: &Path,
        size: Option<Size>,
        base: &str,
        name: &str,
    ) -> anyhow::Result<ModelFacts> {
        ensure!(
            self.pad.is_none() && self.pad_side.is_none()
                || self.resize.is_none_or(|frame| frame == Frame::Letterbox),
            "--pad and --pad-side describe a letterbox of the model's size; leave --resize out"
        );
        let (prompted, prompts): (Vec<_>, Vec<_>) = self.prompted().context("--prompts")?.into_iter().unzip();
        let names = match &self.model_classes {
            Some(given) => given_names(given).context("--model-classes")?,
            None => ClassNames {
                in_order: (!prompted.is_empty()).then_some(prompted),
                by_id: None,
            },
        };
        let settings = Settings {
            detect: self.detect.clone(),
            prompts,
            kind: self.kind,
            output: self.model_output.clone(),
            size,
            resize: self.resize,
            filter: self.filter,
            bgr: self.channel_order.as_ref().map(|order| order == "bgr"),
            range: self.range.as_deref().map(str::parse).transpose()?,
            mean: self.mean,
            std: self.std,
            threshold: self.threshold,
            tolerance: self.tolerance,
            logits: self.scores.as_ref().map(|scores| scores == "logits"),
            percentages: self.scores.as_deref() == Some("percentages"),
            blank: self.blank,
            loss: self.loss,
            pad: self.pad,
            pads_at_end: self.pad_side.as_ref().map(|side| side == "end"),
            iou: self.iou.map(|iou| iou as f32),
            boxes: self.boxes,
            background: self.background,
            names: names.in_order,
            names_by_id: names.by_id,
            ..command
        };
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(
            &file,
            serde_json::to_vec(&Source {
                place: place.into(),
                base: base.into(),
                name: name.into(),
                settings,
            })?,
        )?;
        let facts: ModelFacts = worker_program::ask("add-model", [], file.path())?;
        let parts = match facts.model.rules.parts {
            Some(Parts::Masks) => " with masks",
            Some(Parts::Points(..)) => " with key points",
            Some(Parts::Angle) => " with turned boxes",
            None => "",
        };
        note!("model: {}{parts}; {}", facts.model.kind.name(), facts.model);
        let mut seen = BTreeSet::new();
        if self.model_classes.is_some()
            && let Some(name) = facts.names.iter().find(|name| !seen.insert(*name))
        {
            note!("warning: several classes are called {name:?}, so answers cannot tell them apart by name");
        }
        if !facts.assumed.is_empty() {
            note!(
                "warning: its files do not say how it is run. Assumed, unless you give other values: {}",
                facts.assumed.join(" ")
            );
        }
        Ok(facts)
    }
}

/// Says before a search for speed what `deploy --drop-in` will not be able to do.
pub(crate) fn say_drop_in_limits(facts: &ModelFacts) {
    let model = &facts.model;
    if !model.has_probabilities() {
        if model.answer() != Answer::Neighbour {
            note!(
                "a drop-in file of this kind of model can gain only from int8 or float16; smaller pictures, scaled decoding and skipping empty images need the predictor or the host"
            );
        }
    } else if let Some(why) = model.drop_in_obstacle() {
        note!("warning: students will need the host, and get no drop-in file: {why}");
    } else if !facts.unread.is_empty() {
        note!(
            "a drop-in file with students will have the output {:?}. Of {:?}, it keeps only other forms of these scores, and the best class",
            model.outputs.concat(),
            facts.unread
        );
    }
}

fn one_of<T: serde::de::DeserializeOwned + Clone + Send + Sync + 'static>(
    names: impl Into<PossibleValuesParser>,
) -> impl TypedValueParser<Value = T> {
    names
        .into()
        .try_map(|name| serde_json::from_value::<T>(name.into()))
}

fn colour(text: &str) -> Result<[u8; 3], &'static str> {
    Padding::parse_colour(text.trim_matches(['[', ']', '(', ')', ' ']))
        .ok_or("write one level from 0 to 255, or three with commas between them")
}

/// Also takes a list as it is copied from Python.
fn by_channel(text: &str) -> Result<[f64; 3], &'static str> {
    let numbers = text
        .trim_matches(['[', ']', '(', ')', ' ', ','])
        .split(',')
        .map(|number| {
            number
                .trim()
                .parse()
                .ok()
                .filter(|number: &f64| number.is_finite())
        });
    match numbers.collect::<Option<Vec<f64>>>().as_deref() {
        Some(&[all]) => Ok([all; 3]),
        Some(&[a, b, c]) => Ok([a, b, c]),
        _ => Err("write one number, or three with commas between them, such as 0.485,0.456,0.406"),
    }
}

fn given_names(given: &str) -> anyhow::Result<ClassNames> {
    let file = imgcalc_program::arguments::local(given)
        .ok()
        .filter(|file| file.exists() || !given.contains(',') && given.contains(['.', '/']));
    let names = match file {
        Some(file) => class_names::read(&file).with_context(|| printable_path(&file))?,
        None => ClassNames {
            in_order: Some(
                given
                    .split(',')
                    .map(str::trim)
                    .filter(|name| !name.is_empty())
                    .map(String::from)
                    .collect(),
            ),
            by_id: None,
        },
    };
    ensure!(
        !names.in_order.as_ref().is_some_and(Vec::is_empty),
        "there is no name in {given:?}"
    );
    Ok(names)
}
