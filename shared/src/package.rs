//! Packages: a trained net with its format, ready to be served.
//!
//! A package is an ONNX file, so that other programs can run it too. Its input is the images' stored integers, laid out
//! as by the codec's `place` function; all later steps are part of its graph.
//!
//! ```text
//!     ModelProto   graph           planes → pictures → body → logits, probabilities
//!                                                        └─▶ features → a detector's heads → boxes, scores, labels, masks
//!                  metadata_props  `imgcalc`: {"magic": …, "version": 1, "checksum": …, "package": …}
//! ```
//!
//! The body is an ONNX file of its own until the package is put together, so that PyTorch can export it and ONNX Runtime can
//! quantise it. Its `pictures` are whatever the net reads, which may be standardised coefficients.
//!
//! The package of a model is the user's own file with that entry appended. A host decodes and preprocesses the images for it.

mod detector;
mod drop_in;
mod ensemble;
mod frozen;
mod graph;
mod hex;
mod net;
mod onnx;
pub mod order;
mod pixels;
mod plain;
mod seal;
mod students;

pub use detector::DetectorHeads;
pub use frozen::feature_net;
pub use hex::Hex;
pub use net::one_convolution;
pub use pixels::{GraphInput, Normalisation, PADS, PIXELS, graph_inputs};
pub use seal::BadPackage;
pub use students::Students;

use crate::dataset::{SIDE_MAX, Truth};
use crate::digest::Digest;
use crate::fit::Fit;
use crate::format::{BlockShape, Format, Size};
use crate::model::{Answer, Kind, Model};
use crate::net::Layer;
use crate::space::feasibility;
use crate::task::TaskId;
use crate::training::InputShape;
use serde::{Deserialize, Serialize};

/// A package's description of its net.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Package {
    /// Name of the build that made it, followed by `-first` if this is the net that answers first.
    pub name: String,
    /// Format of the images that the net accepts.
    pub format: Format,
    /// Images are scaled to this size before they are stored in the format.
    pub size: Size,
    /// How they are brought to that size.
    #[serde(default, skip_serializing_if = "Fit::is_stretch")]
    pub fit: Fit,
    /// 1 (grey) or 3 (RGB).
    pub channels: u16,
    /// Class names, in the order of the net's outputs.
    pub classes: Vec<String>,
    /// Share of the test images that the net classified correctly. Validation images are used if there are no test images.
    /// For the last step of a deployment, it includes the answers of the steps that [`Package::first`] leads to.
    pub accuracy: f64,
    /// Number of images on which the accuracy was measured.
    pub images: u32,
    /// The dataset.
    pub dataset: Digest,
    /// The training that produced the weights.
    pub task: TaskId,
    /// The package that answers first, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first: Option<First>,
    /// The codebook for small files. The codec reads it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub codebook: Option<Hex>,
    /// What its graph reads, computes with and returns.
    #[serde(default, skip_serializing_if = "Variant::is_default")]
    pub variant: Variant,
    /// How to run the file, if it is a user's model.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model: Option<Model>,
    /// The nets in the same file that answer before that model.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub students: Option<Students>,
}

/// The ways in which the graphs of packages differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Variant {
    /// Whether the net is a classifier or a detector.
    pub finds: Truth,
    /// That of the body.
    pub precision: Precision,
    /// The type of `planes`.
    pub input: InputType,
}

/// The numbers that a net computes with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Precision {
    /// As in training.
    Float32,
    /// Quantised after training.
    Int8,
    /// Rounded after training, for a GPU.
    Float16,
}

/// The type in which a graph takes the stored integers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum InputType {
    /// The smallest, but TensorRT has no such type.
    Int16,
    /// Every runtime has it.
    Float32,
    /// The levels of a picture minus 128, as 16-bit integers. The net takes ordinary image files, and its format means nothing.
    Pixels,
}

impl Default for Variant {
    fn default() -> Variant {
        Variant {
            finds: Truth::Classes,
            precision: Precision::Float32,
            input: InputType::Int16,
        }
    }
}

impl Variant {
    fn is_default(&self) -> bool {
        *self == Variant::default()
    }
}

/// A net that reads only the first anti-diagonals. Clients send these first, and the rest only if its answer is uncertain.
/// Its own package may name a first net too, which then answers before it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct First {
    /// Name of its package.
    pub model: String,
    /// Number of anti-diagonals in its format, which is otherwise the same.
    pub keep: u16,
    /// The lowest confidence, 0 to 1, at which its answer is accepted.
    pub threshold: f32,
}

/// How stored integers become the input of the layers.
#[derive(Clone, Debug, PartialEq)]
pub enum InputMap {
    /// (value − mean) × scale, with one pair of numbers for each value of an image.
    Scaled {
        /// Channels × rows × columns.
        mean: Vec<f32>,
        /// The same shape.
        scale: Vec<f32>,
    },
    /// The scaled inverse transform of each block, followed by colour conversion.
    Picture {
        /// Side of the square that a block fills. It is 1 if the stored values are pixels.
        side: u32,
        /// What each value is multiplied by first: channels × rows × columns. `None` if all coefficients have the
        /// same quantisation factor.
        factors: Option<Vec<f32>>,
        /// Frequency × pixel.
        inverse: Vec<f32>,
        /// Input channel × stored channel.
        colours: Vec<f32>,
        /// One per input channel.
        offsets: Vec<f32>,
    },
}

/// Maximum number of values in a row of blocks that is transformed by a single matrix. For longer rows, the extra
/// multiplications cost more than the many small products of the separate transforms.
const STRIP_VALUES_MAX: usize = 128;

/// The inverse transform of a whole row of blocks as one square matrix, stored value × pixel, for planes of this width.
/// `inverse` is the transform along one dimension of a block, with `side` × `side` numbers. `None` if transforming rows
/// and columns separately is faster, or if there is nothing to transform.
pub fn strip_inverse(inverse: &[f32], side: usize, width: usize) -> Option<Vec<f32>> {
    let len = side * width;
    let weight = |at: usize| {
        let [(i, from), (y, to)] = [at / len, at % len].map(|place| (place / width, place % width));
        match from / side == to / side {
            true => inverse[i * side + y] * inverse[from % side * side + to % side],
            false => 0.0,
        }
    };
    (side > 1 && len <= STRIP_VALUES_MAX).then(|| (0..len * len).map(weight).collect())
}

/// The bytes that add an entry to the metadata of an ONNX file when they are appended.
pub fn metadata_entry(key: &str, value: String) -> Vec<u8> {
    onnx::Model::entry(key, value)
}

/// Looks up the shape and values of a variable by name; `None` if there is no such variable.
pub type Values<'a> = &'a dyn Fn(&str) -> Option<(Vec<i64>, Vec<f32>)>;

impl Package {
    /// Shape of the integers of one image.
    pub fn shape(&self) -> InputShape {
        let plane = if self.reads_pixels() {
            self.size
        } else {
            self.format.plane(self.size)
        };
        InputShape {
            channels: self.channels,
            height: plane.height as u16,
            width: plane.width as u16,
        }
    }

    /// Whether its net takes only ordinary image files.
    pub fn reads_pixels(&self) -> bool {
        self.variant.input == InputType::Pixels
    }

    /// Whether its net gives a vector for each image.
    pub fn embeds(&self) -> bool {
        self.model
            .as_ref()
            .is_some_and(|model| model.kind == Kind::Embedder)
    }

    /// What its net says about an image.
    pub fn answer(&self) -> Answer {
        match (&self.model, self.variant.finds) {
            (Some(model), _) => model.answer(),
            (None, Truth::Classes) => Answer::Class,
            (None, Truth::Boxes | Truth::Masks) => Answer::Objects,
        }
    }

    /// Returns an error with the reason if no net can match this description.
    pub fn check(&self) -> Result<(), String> {
        let (sides, Size { height, width }) = (1..=SIDE_MAX, self.size);
        if !sides.contains(&height) || !sides.contains(&width) || ![1, 3].contains(&self.channels) {
            return Err(format!(
                "it is for images of {height}x{width} with {} channels; the limits are {SIDE_MAX}x{SIDE_MAX} and 1 or 3 channels",
                self.channels
            ));
        }
        if let Some(students) = &self.students {
            students.check(self)?;
        }
        if self.reads_pixels() && self.first.is_none() {
            return self.model.as_ref().map_or(Ok(()), Model::check);
        }
        feasibility(self.format.family(), self.size).map_err(|error| error.to_string())?;
        if let Some(model) = &self.model {
            model.check()?;
            if self.first.is_some()
                || self.format.family().shape != BlockShape::Square
                || self.channels != model.channels
            {
                return Err("its format does not suit its model".into());
            }
        }
        match &self.first {
            Some(_) if self.variant.finds != Truth::Classes => {
                Err("a detector cannot have a first net".into())
            }
            Some(first) if !(1..self.format.keep()).contains(&first.keep) => Err(format!(
                "the keep of its first net is {}, but must be at least 1 and below {}",
                first.keep,
                self.format.keep()
            )),
            _ => Ok(()),
        }
    }

    /// Writes the file of a classifier with these layers.
    pub fn write(&self, input: &InputMap, layers: &[Layer], values: Values<'_>) -> Result<Vec<u8>, String> {
        self.assemble(input, &self.body(layers, values)?, None)
    }

    /// The body of a built-in net. Fails with the reason if a variable that the layers need is missing.
    pub fn body(&self, layers: &[Layer], values: Values<'_>) -> Result<Vec<u8>, String> {
        net::body(self, layers, values)
    }

    /// Writes the file around a body.
    pub fn assemble(
        &self,
        input: &InputMap,
        body: &[u8],
        heads: Option<&DetectorHeads>,
    ) -> Result<Vec<u8>, String> {
        Ok(seal::file(self, net::graph(self, input, body, heads)?))
    }

    /// The file of a classifier whose logits are the mean of these packages'. They must all fit this description.
    pub fn ensemble(&self, members: &[&[u8]]) -> Result<Vec<u8>, String> {
        Ok(seal::file(self, ensemble::graph(self, members)?))
    }

    /// The package of a model, from its file.
    pub fn around(&self, model: &[u8]) -> Vec<u8> {
        seal::appended(self, model)
    }

    /// A file with this description and the graph of another package.
    pub fn describing(&self, file: &[u8]) -> Result<Vec<u8>, String> {
        Ok(seal::file(self, onnx::Model::graph_of(file)?))
    }

    /// Whether a file claims to be a package, as no other ONNX file does.
    pub fn is_one(bytes: &[u8]) -> bool {
        seal::is_present(bytes)
    }

    /// Reads and checks a file.
    pub fn open(bytes: &[u8]) -> Result<Package, BadPackage> {
        let package = seal::open(bytes)?;
        package.check().map_err(BadPackage::Invalid)?;
        if let Some(students) = &package.students {
            students.check_file(&package, bytes)?;
        }
        Ok(package)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::training::Net;
    use prost::Message;

    fn package() -> Package {
        Package {
            name: "test".into(),
            format: "1x1-b8-k2-q20".parse().unwrap(),
            size: Size::square(32),
            channels: 1,
            classes: vec!["a".into(), "b".into()],
            accuracy: 0.9,
            images: 10,
            dataset: Digest::of(b"d"),
            task: TaskId(Digest::of(b"t")),
            first: Some(First {
                model: "small".into(),
                keep: 1,
                threshold: 0.9,
            }),
            codebook: Some(Hex(vec![0, 15, 255])),
            fit: Default::default(),
            model: None,
            students: None,
            variant: Default::default(),
        }
    }

    fn written() -> Vec<u8> {
        let net = Net::SmallResnet {
            width: 2,
            blocks: vec![1],
        };
        let layers = crate::net::layers(&net, 1, 2).unwrap();
        let variables = crate::net::variables(&net, 1, 2).unwrap();
        let values = |name: &str| {
            let variable = variables.iter().find(|variable| variable.name == name)?;
            Some((variable.shape.clone(), vec![0.5; variable.count() as usize]))
        };
        let input = InputMap::Scaled {
            mean: vec![0.0; 64],
            scale: vec![1.0; 64],
        };
        package().write(&input, &layers, &values).unwrap()
    }

    #[test]
    fn a_package_returns_what_was_written_and_any_flipped_bit_is_found() {
        let mut bytes = written();
        assert_eq!(Package::open(&bytes), Ok(package()));
        for bit in 0..8 * bytes.len() {
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(Package::open(&bytes).is_err(), "bit {bit}");
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
        // A field that readers of ONNX skip.
        bytes.extend([0x28, 1]);
        assert!(Package::open(&bytes).unwrap_err().to_string().contains("edited"));
    }

    #[test]
    fn packages_of_a_newer_release_are_told_from_damaged_ones() {
        let graph = b"graph".to_vec();
        let known = serde_json::to_string(&package()).unwrap();
        let more = known.replacen('{', r#"{"padding":2,"#, 1);
        let other = known.replace("test", "best");
        // The version, more fields of the seal, the description, the one that the checksum is of, and whether it is newer.
        for (version, fields, described, summed, newer) in [
            (1, "", &known, &known, None),
            (4, "", &known, &known, Some(true)),
            (1, "", &more, &more, Some(true)),
            (1, r#","signed":true"#, &known, &known, Some(true)),
            (1, "", &more, &known, Some(false)),
            (1, "", &other, &known, Some(false)),
            (0, "", &known, &known, Some(false)),
        ] {
            let checksum = Digest::of(format!(r#"["{}",{summed}]"#, Digest::of(&graph)).as_bytes());
            let seal = format!(
                r#"{{"magic":"imgcalc-package","version":{version},"checksum":"{checksum}","package":{described}{fields}}}"#
            );
            let file = onnx::Model::new(graph.clone(), [("imgcalc", seal.clone())]).encode_to_vec();
            let error = Package::open(&file).err();
            let is_newer = error.map(|error| matches!(error, BadPackage::Newer { .. }));
            assert_eq!(is_newer, newer, "{seal}");
        }
    }

    #[test]
    fn other_files_are_refused_with_a_reason() {
        let reason = |bytes: &[u8]| Package::open(bytes).unwrap_err().to_string();
        assert!(reason(b"not a package").contains("not an ONNX file"));
        assert!(reason(&[]).contains("imgcalc deploy"));
    }
}
