//! Decides how the outputs of a known kind are read, and refuses those that contradict it.

use super::kind::is_named;
use super::{boxes, scale};
use anyhow::{Context, bail, ensure};
use imgcalc_infer::model::{Array, check_box_unit};
use imgcalc_shared::format::Size;
use imgcalc_shared::model::{Answer, Blank, Kind, Parts, Rules, Scores, Settings};

/// Probabilities of classes that exclude each other add up to 1 within this, even after quantisation.
const SUM_TOLERANCE: f32 = 0.1;
/// Values that are all above this would be certain on every test picture, if they were logits.
const LOGIT_MAX: f32 = 10.0;

/// What is known about a model besides its settings and its outputs.
pub(super) struct Evidence<'a> {
    /// Of the test pictures.
    pub(super) size: Size,
    /// The number of images in each run.
    pub(super) batch: usize,
    pub(super) file: &'a [u8],
    /// Whether Ultralytics says so.
    pub(super) is_rtdetr: bool,
    /// The outputs that are no tensors of numbers, in words.
    pub(super) others: Vec<String>,
}

impl Evidence<'_> {
    /// The number of an image's values.
    pub(super) fn width(&self, array: &Array) -> usize {
        array.shape.iter().product::<usize>() / self.batch
    }

    /// Whether this height and width have about the proportions of the input.
    pub(super) fn is_map(&self, sides: &[usize]) -> bool {
        let factor = sides[0] as f64 / f64::from(self.size.height);
        sides[0] > 1 && (factor * f64::from(self.size.width) - sides[1] as f64).abs() < 2.0
    }

    /// Whether `imgcalc deploy` has written it. Such a file begins with its version in two bytes, and then names its producer.
    pub(super) fn is_deployed(&self) -> bool {
        self.file
            .get(2..)
            .is_some_and(|rest| rest.starts_with(b"\x12\x07imgcalc"))
    }

    pub(super) fn is_sigmoid(&self, array: &Array) -> bool {
        self.is_from(array, "Sigmoid")
    }

    pub(super) fn has_operator(&self, operator: &str) -> bool {
        memchr::memmem::find(self.file, &operator_field(operator)).is_some()
    }

    /// Whether it is this operator's last output. A node lists its outputs, perhaps its name, and then its operator.
    pub(super) fn is_from(&self, array: &Array, operator: &str) -> bool {
        let output = [&[0x12, array.name.len() as u8], array.name.as_bytes()].concat();
        memchr::memmem::find_iter(self.file, &output).any(|at| {
            let rest = match &self.file[at + output.len()..] {
                [0x1a, length, rest @ ..] => rest.get(usize::from(*length)..).unwrap_or_default(),
                rest => rest,
            };
            rest.starts_with(&operator_field(operator))
        })
    }

    /// Whether the values are probabilities of `classes` classes that do not exclude each other.
    pub(super) fn are_independent(&self, array: &Array, classes: usize) -> bool {
        let mean =
            array.values.iter().map(|&value| f64::from(value)).sum::<f64>() / array.values.len() as f64;
        let is_softmax = classes > 1 && (mean as f32 * classes as f32 - 1.0).abs() < SUM_TOLERANCE;
        self.is_sigmoid(array) || are_shares(array) && !is_softmax && !is_named(array, &["logit", "softmax"])
    }

    /// What one score for each label or pixel is. A guess is added to `assumed`.
    fn scores(
        &self,
        array: &Array,
        settings: &Settings,
        assumed: &mut Vec<String>,
    ) -> anyhow::Result<Scores> {
        if self.is_sigmoid(array) {
            return Ok(Scores::Probabilities);
        }
        let are_logits = settings
            .logits
            .unwrap_or(!are_shares(array) || is_named(array, &["logit"]));
        ensure!(
            are_logits || are_shares(array),
            "its output {array} has values outside 0 to 1, so they are no probabilities; --scores also takes logits and percentages"
        );
        let (name, words) = if are_logits {
            ("logits", &["logit"][..])
        } else {
            ("probabilities", &["prob", "sigmoid"][..])
        };
        if settings.logits.is_none() && !is_named(array, words) {
            ensure!(
                array.values.iter().any(|value| *value < LOGIT_MAX),
                "all values of its output {array} are above {LOGIT_MAX}, so its kind is probably `numbers`; if not, add --scores logits or percentages"
            );
            assumed.push(format!("--scores {name}"));
        }
        Ok(if are_logits {
            Scores::Logits
        } else {
            Scores::Probabilities
        })
    }
}

fn operator_field(operator: &str) -> Vec<u8> {
    [&[0x22, operator.len() as u8], operator.as_bytes()].concat()
}

pub(super) fn are_shares(array: &Array) -> bool {
    array.values.iter().all(|value| (0.0..=1.0).contains(value))
}

/// The rules for the arrays that a kind reads, and the number of classes or values; 0 if the arrays do not show it.
pub(super) fn of(
    kind: Kind,
    arrays: &[&Array],
    settings: &Settings,
    evidence: &Evidence,
    assumed: &mut Vec<String>,
) -> anyhow::Result<(Rules, usize)> {
    let answer = kind.facts().answer;
    for (option, is_set, needed) in [
        ("--tolerance", settings.tolerance.is_some(), Answer::Numbers),
        ("--blank", settings.blank.is_some(), Answer::Text),
        ("--loss", settings.loss.is_some(), Answer::Objects),
    ] {
        ensure!(
            !is_set || answer == needed,
            "{option} does not apply to its kind, {}",
            kind.name()
        );
    }
    for (option, is_set, applies) in [
        (
            "--iou",
            settings.iou.is_some(),
            kind.facts().overlap_max.is_finite(),
        ),
        ("--boxes", settings.boxes.is_some(), kind == Kind::ScoredBoxes),
        (
            "--background",
            settings.background.is_some(),
            kind == Kind::ScoredBoxes,
        ),
    ] {
        ensure!(
            !is_set || applies,
            "{option} does not apply to its kind, {}",
            kind.name()
        );
    }
    ensure!(
        !settings.percentages || matches!(answer, Answer::Class | Answer::Labels),
        "--scores percentages does not apply to its kind, {}",
        kind.name()
    );
    let array = arrays[0];
    let shape = &array.shape[..];
    let names = settings.names.as_ref().map(Vec::len);
    let mut rules = Rules::default();
    let width = match answer {
        Answer::Class => {
            ensure!(
                !evidence.is_sigmoid(array),
                "its output {array} comes from a sigmoid, so its classes do not exclude each other; its kind is `labels`"
            );
            rules.abstains = settings.threshold.is_some();
            (rules.scores, rules.scale) = scale::of_classes(array, settings, evidence)?.unzip();
            evidence.width(array)
        }
        Answer::Neighbour => array.vector_length().unwrap_or(shape[shape.len() - 1]),
        Answer::Labels => {
            rules.scale = scale::of_labels(array, settings, evidence, assumed)?;
            rules.scores = Some(if rules.scale.is_some() {
                Scores::Probabilities
            } else {
                evidence.scores(array, settings, assumed)?
            });
            evidence.width(array)
        }
        Answer::Numbers if settings.is_only_run && settings.tolerance.is_none() => 0,
        Answer::Numbers => {
            let [least, most] =
                [f32::min, f32::max].map(|pick| array.values.iter().copied().fold(f32::NAN, pick));
            rules.tolerance = Some(settings.tolerance.with_context(|| format!("it gives numbers, from {least} to {most} on test pictures; say with --tolerance how far one may move"))?);
            0
        }
        Answer::Regions => {
            rules.classes_last =
                shape.len() == 4 && evidence.is_map(&shape[1..3]) && !evidence.is_map(&shape[2..]);
            let classes = if shape.len() < 4 {
                1
            } else {
                shape[if rules.classes_last { 3 } else { 1 }]
            };
            let are_whole = array
                .values
                .iter()
                .all(|value| value.fract() == 0.0 && *value >= 0.0);
            if classes > 1 {
                ensure!(
                    !evidence.is_sigmoid(array),
                    "its output {array} comes from a sigmoid, so its regions can overlap; compare them as `numbers`, with --tolerance"
                );
                classes
            } else {
                let are_classes = array.is_integer()
                    || are_whole && settings.logits.is_none() && !evidence.is_sigmoid(array);
                rules.scores = Some(if are_classes {
                    Scores::Classes
                } else {
                    evidence.scores(array, settings, assumed)?
                });
                0
            }
        }
        Answer::Text => {
            rules.scores = array.is_integer().then_some(Scores::Classes);
            let has_names =
                |axis: usize| names.is_some_and(|names| (names..=names + 1).contains(&shape[axis]));
            rules.classes_last = array.is_integer() || has_names(2) || !has_names(1);
            let classes = if array.is_integer() {
                names.unwrap_or(0)
            } else {
                shape[1 + usize::from(rules.classes_last)]
            };
            if names.is_none() && !array.is_integer() {
                assumed.push(format!("--model-classes ({classes} of them, on the last axis)"));
            }
            assumed.extend(settings.blank.is_none().then(|| "--blank first".into()));
            rules.blank = match settings.blank.unwrap_or(Blank::First) {
                Blank::First => Some(0),
                Blank::Last => Some(
                    classes
                        .checked_sub(1)
                        .context("its last class is not known; name all with --model-classes")?
                        as u16,
                ),
                Blank::None => None,
            };
            classes
        }
        Answer::Objects => {
            let widths: Vec<f32> = match (kind, shape) {
                (Kind::Yolo, &[_, 5..=usize::MAX, anchors]) => array.values[2 * anchors..4 * anchors].into(),
                (Kind::Yolov5, &[_, _, columns @ 6..=usize::MAX]) => {
                    array.values.chunks(columns).map(|row| row[2]).collect()
                }
                _ => Vec::new(),
            };
            let negative = widths.iter().filter(|width| **width < 0.0).count();
            ensure!(
                5 * negative <= widths.len(),
                "many boxes in its output {array} have a negative width; export it with decoded boxes"
            );
            let values: Vec<&[f32]> = arrays.iter().map(|array| &array.values[..]).collect();
            if let Err(cause) = check_box_unit(kind, shape, &values, evidence.size) {
                let outputs: Vec<String> = arrays.iter().map(ToString::to_string).collect();
                bail!(
                    "the outputs {} are not those of the kind {}: {cause}",
                    outputs.join(", "),
                    kind.name()
                );
            }
            rules.loss = settings.loss.unwrap_or_default();
            rules.iou = settings.iou.filter(|iou| *iou != kind.facts().overlap_max);
            if kind == Kind::ScoredBoxes {
                boxes::read_layout(arrays, settings, &mut rules, assumed)?;
                return Ok((rules, 0));
            }
            let shown = match arrays[arrays.len() - 1].shape[..] {
                [_, _, _, _] => Some(Parts::Masks),
                [_, count, 3] if arrays.len() == 4 => Some(Parts::Points(count as u16, 3)),
                _ => None,
            };
            rules.parts = shown.or(settings.parts);
            ensure!(
                rules.parts != Some(Parts::Masks) || shown.is_some(),
                "it finds masks, which need both of its outputs"
            );
            0
        }
    };
    Ok((rules, width))
}
