//! A model: a net that the user brings as an ONNX file, and that is never trained here.
//!
//! ```text
//!     models/<digest>.onnx    the file
//!     models/names/<name>     the sealed facts, including the digest
//! ```

mod calibration;
mod classes;
mod graph;
mod identity;
mod kind;
mod rules;
mod settings;
mod students;

pub use calibration::Calibration;
#[cfg(feature = "class-names")]
pub use classes::{composed, outputs_of};
pub use classes::{served_names, short_name};
pub use graph::graph_digest;
pub use kind::{Answer, Kind, KindFacts};
pub use rules::{Blank, BoxForm, BoxLayout, DetectorLoss, Parts, Rules, Scale, Scores};
pub use settings::{Settings, Source};
pub use students::{AUDIT_SHARE, Verdict, is_audited_in_timing, is_sure, is_watched};

use crate::dataset::{CLASSES_MAX, SIDE_MAX};
use crate::digest::Digest;
use crate::envelope::{self, BadEnvelope};
use crate::fit::{Filter, Frame, Resize};
use crate::format::Size;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Maximum size of a model in bytes. No ONNX file can be larger.
pub const MODEL_BYTES_MAX: u64 = (2 << 30) - 1;
/// Prefix of the keys that map names to models.
pub const MODEL_NAMES: &str = "models/names";
/// The longest side of a WebP file, in pixels.
const FILE_SIDE_MAX: f64 = 16_383.0;
const WHAT: &str = "imgcalc-model";
const VERSION: u32 = 1;

/// Everything that determines a model's answer to an image.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Model {
    /// Digest of the ONNX file.
    pub digest: Digest,
    /// What its outputs mean.
    pub kind: Kind,
    /// The outputs that are read, in the order in which [`Kind`] names them.
    pub outputs: Vec<String>,
    /// The size of its input; a typical one if the frame is not fixed.
    pub size: Size,
    /// 1 or 3.
    pub channels: u16,
    /// How an image gets that size.
    pub resize: Resize,
    /// Whether it takes blue first.
    pub bgr: bool,
    /// An input is (level − mean) ÷ std, for levels from 0 to 255. Both are in the order of the model's channels.
    pub mean: [f64; 3],
    /// See `mean`.
    pub std: [f64; 3],
    /// The score from which an object or a label counts.
    pub threshold: f64,
    /// Usually, a format stores the model's input. If this is set, it stores the whole image instead, at this size.
    pub whole: Option<Size>,
    /// Whether the picture of the size `whole` is made of the model's input, which is all that a drop-in file gets. Not part of a
    /// build's identity.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub via_input: bool,
    /// Whether ordinary files keep the image's proportions and borders, whatever a format stores.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub whole_files: bool,
    /// The level of 16-bit images that becomes 255, from the dataset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub white: Option<std::num::NonZeroU16>,
    /// The normalised input is padded with zeros to this size, on the right and below.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub padded: Option<Size>,
    /// The only classes whose objects count, sorted; empty for all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub detected: Vec<u16>,
    /// How its outputs are read and compared.
    #[serde(default, skip_serializing_if = "Rules::are_default")]
    pub rules: Rules,
}

/// A model in a base.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ModelFacts {
    /// How it is run.
    pub model: Model,
    /// The name of each class, with any synonyms after commas. Empty if they are not known.
    pub names: Vec<String>,
    /// The number of classes, or the length of a vector; 0 if the outputs do not show it.
    pub width: u32,
    /// The settings that neither its files nor the user have stated, as options with the values that they got.
    pub assumed: Vec<String>,
    /// Identifies the files that it was converted from.
    pub origin: Digest,
    /// What one image took on one core when it was added.
    pub seconds: f64,
    /// The outputs, or parts of them, that are not compared.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unread: Vec<String>,
    /// Whether version 0.4 read its prompts, the ids of its classes, or the settings beside its file in another way.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_corrected: bool,
}

impl ModelFacts {
    /// Fails if nothing says how its input is normalised. Models of its kind differ in that, and a wrong guess gives wrong answers.
    pub fn check_normalisation(&self) -> Result<(), String> {
        let is_guess = |one: &String| one == "--range 1" || one == "--std 0.229,0.224,0.225";
        if self.model.kind.facts().is_normalised && self.assumed.iter().any(is_guess) {
            return Err("the model's files do not say how its input is normalised; give the values of your training code, such as \
                 --mean 0.485,0.456,0.406 --std 0.229,0.224,0.225 for ImageNet's, or --mean 0 --std 1 for none"
                .into());
        }
        Ok(())
    }
}

impl Model {
    /// What it says about an image.
    pub fn answer(&self) -> Answer {
        self.kind.facts().answer
    }

    /// The size of the pictures in a format.
    pub fn stored_size(&self) -> Size {
        self.whole.unwrap_or(self.size)
    }

    /// How an image gets that size.
    pub fn storing(&self) -> Resize {
        if self.via_input {
            return Resize {
                via: Some(self.size),
                ..self.resize
            };
        }
        self.whole
            .map_or(self.resize, |_| Resize::stretch(Filter::Lanczos))
    }

    /// How a format's picture becomes the input.
    pub fn reading(&self) -> Resize {
        if self.via_input {
            // This puts each row and column of a fixed input back in its place.
            return Resize::stretch(if self.resize.frame.is_fixed() {
                Filter::Nearest
            } else {
                self.resize.filter
            });
        }
        self.whole
            .map_or(Resize::stretch(Filter::Bicubic), |_| self.resize)
    }

    /// The same model, whose ordinary files store what a format does. Bytes are compared in this way.
    pub fn like_formats(&self) -> Model {
        Model {
            whole_files: false,
            ..self.clone()
        }
    }

    /// Whether ordinary files store the input, which must then not be preprocessed again.
    pub fn files_store_input(&self) -> bool {
        self.whole.is_none() && !self.whole_files
    }

    /// How an image of the size `from` becomes the picture of an ordinary file, and the size of that.
    pub fn storing_files(&self, from: Size) -> (Resize, Size) {
        if self.files_store_input() {
            return (self.resize, self.size);
        }
        let times = |factor: f64| {
            let [height, width] = [from.height, from.width]
                .map(|side| ((f64::from(side) * factor).round_ties_even() as u32).max(1));
            Size { height, width }
        };
        let longer = |size: Size| f64::from(size.height.max(size.width));
        let mut size = self.resize.frame.steps(from, self.size).scaled;
        if self.whole_files && self.resize.frame.stretches() {
            size = times(
                (f64::from(size.height) / f64::from(from.height))
                    .max(f64::from(size.width) / f64::from(from.width)),
            );
        }
        if size.height >= from.height && size.width >= from.width {
            size = from;
        }
        if self.whole_files && longer(size) > FILE_SIDE_MAX {
            size = times(FILE_SIDE_MAX / longer(from));
        }
        (Resize::stretch(self.resize.filter), size)
    }

    /// How the picture of an ordinary file becomes the input.
    pub fn reading_files(&self) -> Resize {
        if self.whole_files || self.via_input {
            self.resize
        } else {
            self.reading()
        }
    }

    /// Why a drop-in file cannot give students the pictures on which they are tested.
    pub fn drop_in_obstacle(&self) -> Option<&'static str> {
        if self.padded.is_some() && !self.resize.frame.is_fixed() {
            return Some("the model's input is padded, and does not show students where the image ends");
        }
        (self.whole.is_some() && !self.via_input).then_some(
            "an earlier release trained these students on whole images, not on the model's input; search again with another --name",
        )
    }

    /// Returns the reason if a setting is out of range.
    pub fn check(&self) -> Result<(), String> {
        let mut sides = [self.size, self.stored_size(), self.padded.unwrap_or(self.size)]
            .into_iter()
            .flat_map(|size| [size.height, size.width]);
        if !sides.all(|side| (1..=SIDE_MAX).contains(&side)) || ![1, 3].contains(&self.channels) {
            return Err(format!(
                "its input must have 1 or 3 channels, and sides from 1 to {SIDE_MAX} pixels"
            ));
        }
        if let Frame::Crop(length) | Frame::CropFloor(length) | Frame::Squash(length) = self.resize.frame
            && u32::from(length) < self.size.height.max(self.size.width)
        {
            return Err(format!(
                "--resize {} leaves less than its input of {}×{} pixels",
                self.resize.frame, self.size.height, self.size.width
            ));
        }
        if !self.mean.iter().chain(&self.std).all(|number| number.is_finite())
            || self.std.iter().any(|std| *std <= 0.0)
        {
            return Err("--mean must be finite, and --std above 0".into());
        }
        if self
            .rules
            .tolerance
            .is_some_and(|own| !(own > 0.0 && own.is_finite()))
        {
            return Err("--tolerance must be above 0".into());
        }
        if matches!(
            self.rules.parts,
            Some(Parts::Points(0, _) | Parts::Points(_, 0 | 1 | 4..))
        ) {
            return Err("its objects must have key points of 2 or 3 values each".into());
        }
        if self.rules.iou.is_some_and(|iou| !(iou > 0.0 && iou <= 1.0)) {
            return Err("--iou must be above 0, and at most 1".into());
        }
        if self.channels == 1 && self.resize.frame.padding().level().is_none() {
            return Err("it takes grey images, so --pad must be one level".into());
        }
        if self.resize.via.is_some() {
            return Err("its resizing must end at its input".into());
        }
        if self.rules.scale.is_some_and(|scale| scale.unit == 0) {
            return Err("the unit of its scores must be above 0".into());
        }
        if !(self.threshold > 0.0 && self.threshold < 1.0) {
            return Err("--threshold must be above 0 and below 1".into());
        }
        Ok(())
    }
}

/// The preprocessing in words.
impl fmt::Display for Model {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let size = format!("{}×{}", self.size.height, self.size.width);
        let filter = self.resize.filter;
        match self.resize.frame {
            Frame::Stretch => write!(f, "stretched to {size} ({filter})"),
            Frame::Crop(length) | Frame::CropFloor(length) => {
                write!(f, "shorter side to {length} ({filter}), centre crop of {size}")
            }
            Frame::Squash(length) => write!(
                f,
                "stretched to {length}×{length} ({filter}), centre crop of {size}"
            ),
            Frame::Letterbox => write!(f, "letterbox of {size} ({filter})"),
            Frame::Padded(padding) => write!(
                f,
                "letterbox of {size} ({filter}), padded with {} {}",
                padding.colour_text(),
                if padding.is_at_end {
                    "on the right and below"
                } else {
                    "on both sides"
                }
            ),
            Frame::Shorter(length, most) => {
                write!(f, "shorter side to {length}, longer at most {most} ({filter})")
            }
            Frame::ShorterFloor(length, most, multiple) => write!(
                f,
                "shorter side to {length}, longer at most {most}, in multiples of {multiple} ({filter})"
            ),
            Frame::Multiple(multiple) => write!(f, "scaled down to multiples of {multiple} ({filter})"),
            Frame::Patches { count, side } => {
                write!(f, "scaled to at most {count} patches of {side}×{side} ({filter})")
            }
            Frame::Within { height, width } => write!(f, "scaled to fit {height}×{width} ({filter})"),
            Frame::Near {
                height,
                width,
                multiple,
            } => write!(
                f,
                "height to {height} or width to {width}, in multiples of {multiple} ({filter})"
            ),
            Frame::Strided {
                height,
                width,
                stride,
            } => write!(
                f,
                "letterbox of at most {height}×{width}, with a stride of {stride} ({filter})"
            ),
            Frame::Unchanged => f.write_str("not resized"),
        }?;
        if let Some(Size { height, width }) = self.padded {
            write!(f, ", padded to {height}×{width}")?;
        }
        let colours = if self.channels == 1 {
            "grey"
        } else if self.bgr {
            "BGR"
        } else {
            "RGB"
        };
        let range = if self.std.iter().all(|std| *std == 1.0) {
            255.0
        } else {
            1.0
        };
        let [mean, std] = [self.mean, self.std].map(|levels| {
            levels.map(|level| ((level * range / 255.0 * 1e4).round() / 1e4).to_string())
                [..self.channels.into()]
                .join(",")
        });
        write!(f, "; {colours} from 0 to {range}, mean {mean}, std {std}")
    }
}

impl ModelFacts {
    /// The names that answers have. A class without a name has its number.
    pub fn classes(&self) -> Vec<String> {
        let mut classes = served_names(&self.names);
        if self.model.has_probabilities() {
            classes.extend((classes.len()..self.width as usize).map(|class| class.to_string()));
        }
        classes
    }

    /// The object under [`model_name_key`].
    pub fn to_bytes(&self) -> Vec<u8> {
        envelope::seal_densely(WHAT, VERSION, self)
    }

    /// Reads and checks that object.
    pub fn from_bytes(bytes: &[u8]) -> Result<ModelFacts, BadEnvelope> {
        let facts: ModelFacts = envelope::open(WHAT, VERSION, bytes)?;
        facts.model.check().map_err(BadEnvelope::Content)?;
        if facts.names.len().max(facts.width as usize) > CLASSES_MAX {
            return Err(BadEnvelope::Content(format!(
                "it has more than {CLASSES_MAX} outputs"
            )));
        }
        Ok(facts)
    }
}

/// Key of a model's file, relative to the base.
pub fn model_key(digest: &Digest) -> String {
    format!("models/{digest}.onnx")
}

/// Key of the facts about the model with this name.
pub fn model_name_key(name: &str) -> String {
    format!("{MODEL_NAMES}/{name}")
}
