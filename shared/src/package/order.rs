//! What `imgcalc deploy` asks of the worker program, and what it gets back. None of it is stored.

use super::{Package, Precision};
use crate::dataset::{ObjectRef, Subset};
use crate::serving::Serving;
use crate::task::{Answers, Files, Storage};
use crate::training::{Net, Representation};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// Packages to write and to measure.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Order {
    /// Where the dataset and the weights are.
    pub base: String,
    /// The net that was asked for, and then the candidates for earlier steps, the smallest pictures first.
    pub nets: Vec<OrderedNet>,
    /// Every net is packaged in each of these. [`Precision::Float16`] stands alone, and is only a wish: see [`Delivery::precisions`].
    pub precisions: Vec<Precision>,
    /// The images for which answers are wanted.
    pub images: Subset,
    /// The images on which steps are chosen; empty if there is no choice.
    pub validation: Subset,
    /// The images on which float16 must give the answers of float32.
    pub compared: Subset,
    /// The files on which the spec's net is timed for comparison.
    pub reference: Files,
    /// The spec's net and the form of its input, if a search has replaced it.
    pub replaced_net: Option<(Net, Representation)>,
    /// How the packages should be timed.
    pub serving: Serving,
}

/// A trained net.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OrderedNet {
    /// Its description, without a codebook.
    pub package: Package,
    /// Its architecture.
    pub net: Net,
    /// What it was trained on.
    pub storage: Storage,
    /// The result of its training, or one for each net of an ensemble.
    pub weights: Vec<ObjectRef>,
    /// Its answers in floats, if they are already known.
    pub answers: Option<Answers>,
}

/// The result of an [`Order`]. Its lists follow the order's nets and precisions.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Delivery {
    /// Those of the order, but float32 in place of a float16 that harms the net or cannot be tested.
    pub precisions: Vec<Precision>,
    /// By net, then by precision.
    pub packages: Vec<Vec<Measured>>,
    /// What the spec's net costs on the reference's files. Empty if that could not be measured.
    pub reference: Vec<Cost>,
    /// What [`Order::replaced_net`] costs in floats, on the input of the net that was asked for.
    pub replaced_net: Option<Cost>,
    /// What the package that was asked for costs in its last precision, if it gets the reference's files instead of its own input.
    pub unconverted: Option<Cost>,
    /// How the packages were timed. It differs from the order if this machine lacks the GPU or the cores.
    pub serving: Serving,
}

/// A package in a temporary file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Measured {
    /// In the folder of the order.
    pub file: PathBuf,
    /// `None` if the order has no images.
    pub answers: Option<Answers>,
    /// A classifier's highest probability for each image, in the order of the answers. Empty if those were known.
    pub confidences: Vec<f32>,
    /// The same two for the order's validation images, in its last precision only.
    pub validated: Option<(Answers, Vec<f32>)>,
    /// The largest difference between a classifier's logits in floats and the engine's, on a few images.
    pub logit_difference: Option<f32>,
    /// In batches.
    pub cost: Cost,
}

/// What one image costs a host.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Cost {
    /// As a client sends it.
    pub bytes: f64,
    /// Decoding and the net, in each round. All packages take turns within a round. Empty without ONNX Runtime.
    pub times_us: Vec<f64>,
    /// The same for an image that comes alone.
    pub alone_us: Vec<f64>,
}
