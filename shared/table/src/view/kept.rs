//! What is kept of an answer: numbers of classes and scores, without names, and more than the table shows.
//!
//! ```text
//! [{"step":"model"},{"text":[3,0,7]}]
//!  └─ the header ─┘ └─ the finding ┘
//! ```
//!
//! The header says which views the answer serves, and can be read without the rest. Vectors and the scores of classes are kept
//! as binary numbers beside that text.

use crate::cells::Cells;
use anyhow::Context;
use imgcalc_shared::detection::{Edges, Mask};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Size;
use imgcalc_shared::model::{Answer, Scores};
use imgcalc_shared::package::Package;
use imgcalc_store::files::metadata::Capture;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// A floor that no threshold reaches.
const NO_FLOOR: f64 = 2.0;

/// What stands around the step in the text of most classifiers' answers, after its start and perhaps [`Header::log_sum`]. That text
/// is written and recognised without a parser.
const PLAIN: [&str; 2] = [r#""step":""#, r#""},{"classes":[]}]"#];
const START: &str = "[{";
/// A class and its score.
const SCORE_BYTES: usize = 6;

/// An answer as it is stored.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct KeptAnswer {
    pub json: String,
    /// The numbers of a [`Finding::Vector`] as float32, or [`Finding::Classes`] as pairs of uint16 and float32; all little-endian.
    /// Up to version 0.5, classes were in the text.
    pub values: Vec<u8>,
}

/// What a net has found in an image.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Finding {
    /// Classes or labels with their scores, the best first.
    Classes(Vec<(u16, f32)>),
    /// The score of the best class, from a released table that does not name that class.
    BestScore(f32),
    /// The most confident first, and the size of the upright image if it was decoded.
    Objects(Vec<KeptObject>, Option<Size>),
    /// An embedding, or plain numbers.
    Vector {
        #[serde(skip)]
        values: Vec<f32>,
    },
    Regions {
        /// For each class in ascending order, the start and the length of each run of its pixels, which are numbered row by row.
        runs: Vec<(u16, Vec<usize>)>,
        size: Size,
        /// Where the map lies in the image.
        extent: Edges,
    },
    /// The numbers of the symbols.
    Text(Vec<u16>),
    /// The cells of a released table, if numbers cannot be recovered from them.
    Cells(Cells),
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeptObject {
    pub class: u16,
    pub score: f32,
    pub edges: Edges,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mask: Option<Mask>,
    /// The mask at the image's size, as COCO writes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub full_mask: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub points: Option<Vec<[f32; 3]>>,
}

/// What a student has said about an image of a sample, where the model says something else.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Dissent {
    /// As in a [`Guess`](imgcalc_shared::predict::Guess).
    pub classes: Vec<u16>,
    /// `None` in the audit of a package, which compares only the answers of a sure student.
    pub confidence: Option<f32>,
}

/// The step that has answered, and the limits of its finding. Without any limit, the answer serves all views.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Header<'a> {
    #[serde(borrow)]
    pub(super) step: Cow<'a, str>,
    /// The lowest threshold that it serves for all classes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) floor: Option<f64>,
    /// A lower floor for the classes that `--detect` had named.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) detected: Option<(f64, Vec<u16>)>,
    /// The only threshold that it serves, because that has decided each pixel of a map.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) threshold: Option<f64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) lacks_full_masks: bool,
    /// The only names, threshold and classes that [`Finding::Cells`] serve.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) choices: Option<Digest>,
    /// A class's logit is the logarithm of its probability plus this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) log_sum: Option<f32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) capture: Option<Capture>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) lacks_capture: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) dissent: Option<Dissent>,
}

/// The score from which a class, a label, an object or a pixel counts. `None` if no threshold applies.
pub(super) fn threshold_of(package: &Package) -> Option<f64> {
    let model = package.model.as_ref()?;
    let applies = match model.answer() {
        Answer::Labels | Answer::Objects => true,
        Answer::Class => model.rules.abstains,
        Answer::Regions => matches!(model.rules.scores, Some(Scores::Probabilities | Scores::Logits)),
        Answer::Neighbour | Answer::Numbers | Answer::Text => false,
    };
    applies.then_some(model.threshold)
}

/// The only classes whose objects count; empty for all.
pub(super) fn detected_by(package: &Package) -> &[u16] {
    package.model.as_ref().map_or(&[], |model| &model.detected)
}

/// Stands for all that the user can choose about the cells.
pub(super) fn choices_of(package: &Package) -> Digest {
    Digest::of_value(&(&package.classes, threshold_of(package), detected_by(package)))
}

/// Whether JSON writes this text as it is.
fn is_plain(text: &str) -> bool {
    text.bytes()
        .all(|byte| byte >= b' ' && byte != b'"' && byte != b'\\')
}

fn bytes_of(scores: &[(u16, f32)]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(SCORE_BYTES * scores.len());
    for (class, score) in scores {
        bytes.extend(class.to_le_bytes());
        bytes.extend(score.to_le_bytes());
    }
    bytes
}

impl KeptAnswer {
    /// The finding must hold all that counts in `package`, and only finite numbers. If it also holds every label or object from some
    /// score, that score is `floor`. `has_full_masks` says whether such masks were asked for.
    pub fn new(
        finding: &Finding,
        floor: Option<f64>,
        step: &str,
        package: &Package,
        has_full_masks: bool,
    ) -> KeptAnswer {
        let threshold = threshold_of(package);
        let mut header = Header {
            step: step.into(),
            ..Header::default()
        };
        let mut has_masks = false;
        match finding {
            Finding::Classes(_) if package.answer() == Answer::Labels => header.floor = floor.or(threshold),
            Finding::BestScore(score) => header.floor = Some(f64::from(*score).next_up()),
            Finding::Objects(objects, _) => {
                has_masks = objects.iter().any(|object| object.mask.is_some());
                let detected = detected_by(package);
                if detected.is_empty() {
                    header.floor = floor.or(threshold);
                } else {
                    let floor = floor.unwrap_or(NO_FLOOR);
                    header.floor = Some(floor);
                    header.detected = threshold
                        .filter(|threshold| *threshold < floor)
                        .map(|threshold| (threshold, detected.into()));
                }
            }
            Finding::Regions { .. } => header.threshold = threshold,
            Finding::Cells(cells) => {
                has_masks = cells
                    .get("objects")
                    .is_some_and(|objects| !objects[0]["mask"].is_null());
                header.choices = Some(choices_of(package));
            }
            Finding::Classes(scores) if is_plain(step) => {
                return KeptAnswer {
                    json: [START, PLAIN[0], step, PLAIN[1]].concat(),
                    values: bytes_of(scores),
                };
            }
            Finding::Classes(_) | Finding::Vector { .. } | Finding::Text(_) => {}
        }
        // Our own detectors give only coarse masks.
        header.lacks_full_masks = has_masks && !has_full_masks && package.model.is_some();
        KeptAnswer::encode(&header, finding)
    }

    fn encode(header: &Header, finding: &Finding) -> KeptAnswer {
        let (finding, values) = match finding {
            Finding::Classes(scores) => (&Finding::Classes(Vec::new()), bytes_of(scores)),
            Finding::Vector { values } => (
                finding,
                values.iter().flat_map(|value| value.to_le_bytes()).collect(),
            ),
            other => (other, Vec::new()),
        };
        KeptAnswer {
            json: serde_json::to_string(&(header, finding)).expect("numbers and text serialise"),
            values,
        }
    }

    /// The step, if the header has nothing else but [`Header::log_sum`], and the finding is [`KeptAnswer::scores`].
    pub(super) fn plain_step(&self) -> Option<&str> {
        let mut fields = self.json.strip_prefix(START)?;
        if let Some(rest) = fields.strip_prefix(r#""log_sum":"#) {
            (_, fields) = rest.split_once(',')?;
        }
        fields
            .strip_prefix(PLAIN[0])?
            .strip_suffix(PLAIN[1])
            .filter(|step| is_plain(step))
    }

    pub(super) fn scores(&self) -> impl Iterator<Item = (u16, f32)> {
        let pair = |&[low, high, ref score @ ..]: &[u8; SCORE_BYTES]| {
            (u16::from_le_bytes([low, high]), f32::from_le_bytes(*score))
        };
        self.values.as_chunks().0.iter().map(pair)
    }

    pub fn note_log_sum(&mut self, log_sum: f32) {
        self.note("log_sum", &log_sum);
    }

    pub fn note_dissent(&mut self, dissent: &Dissent) {
        self.note("dissent", dissent);
    }

    /// A time or a place that is not wanted is not stored. Only the fact that there is one is.
    pub fn note_capture(&mut self, capture: &Capture, is_wanted: bool) {
        match *capture != Capture::default() {
            true if is_wanted => self.note("capture", capture),
            true => self.note("lacks_capture", &true),
            false => {}
        }
    }

    /// Adds a field that the header lacks, without reading the finding.
    fn note(&mut self, field: &str, value: &impl Serialize) {
        let value = serde_json::to_string(value).expect("numbers and text serialise");
        self.json
            .insert_str(START.len(), &format!("\"{field}\":{value},"));
    }

    pub fn dissent(&self) -> Option<Dissent> {
        self.limits_and_notes()?.dissent
    }

    /// Its header, which may lack [`Header::log_sum`].
    pub(super) fn limits_and_notes(&self) -> Option<Header<'_>> {
        if let Some(step) = self.plain_step() {
            return Some(Header {
                step: step.into(),
                ..Header::default()
            });
        }
        Header::deserialize(&mut serde_json::Deserializer::from_str(
            self.json.strip_prefix('[')?,
        ))
        .ok()
    }

    pub fn decode(&self) -> anyhow::Result<(Header<'_>, Finding)> {
        let (header, mut finding): (Header, Finding) = serde_json::from_str(&self.json)
            .context("a kept answer cannot be read; if a newer release wrote it, upgrade imgcalc")?;
        match &mut finding {
            Finding::Vector { values } => {
                values.extend(self.values.as_chunks().0.iter().copied().map(f32::from_le_bytes))
            }
            Finding::Classes(scores) => scores.extend(self.scores()),
            _ => {}
        }
        Ok((header, finding))
    }
}
