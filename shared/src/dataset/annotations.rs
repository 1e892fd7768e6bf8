//! The boxes and masks of a dataset for detection: a sealed list of the instances in each image.

use super::{Manifest, ObjectRef};
use crate::detection::Instance;
use crate::envelope::{self, BadEnvelope};
use serde::{Deserialize, Serialize};

/// Maximum number of instances in a dataset. With masks, they take less than [`envelope::VALUE_BYTES_MAX`].
pub const INSTANCES_MAX: usize = 2_000_000;

const WHAT: &str = "imgcalc-annotations";
const VERSION: u32 = 1;

/// Where the boxes and masks of a dataset are stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Annotations {
    /// The output of [`seal_instances`].
    pub object: ObjectRef,
    /// Number of instances in all images.
    pub instances: u64,
    /// Number of instances that have a mask.
    pub masks: u64,
}

/// What a dataset records about its images, and what a net learns to predict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Truth {
    /// One class per image.
    Classes,
    /// A class and a box for each object in an image.
    Boxes,
    /// A class, a box and a mask for each object in an image.
    Masks,
}

/// Serialises the instances of all images, in the order of the images.
pub fn seal_instances(images: &[Vec<Instance>]) -> Vec<u8> {
    envelope::seal_densely(WHAT, VERSION, &images)
}

/// Reads the output of [`seal_instances`] and checks the boxes.
pub fn open_instances(bytes: &[u8]) -> Result<Vec<Vec<Instance>>, BadEnvelope> {
    let images: Vec<Vec<Instance>> = envelope::open(WHAT, VERSION, bytes)?;
    let is_wrong = |image: &Vec<Instance>| image.iter().any(|instance| !instance.edges.is_valid());
    match images.iter().position(is_wrong) {
        None => Ok(images),
        Some(image) => Err(BadEnvelope::Content(format!(
            "a box in image {image} is empty or outside the image"
        ))),
    }
}

impl Manifest {
    /// What the dataset records about its images.
    pub fn truth(&self) -> Truth {
        match &self.annotations {
            None => Truth::Classes,
            Some(Annotations { masks: 0, .. }) => Truth::Boxes,
            Some(_) => Truth::Masks,
        }
    }

    /// Reads the instances of all images from the bytes of [`Annotations::object`].
    pub fn parse_instances(&self, bytes: &[u8]) -> Result<Vec<Vec<Instance>>, BadEnvelope> {
        let images = open_instances(bytes)?;
        let (total, classes) = (self.splits.total(), self.classes.len());
        if images.len() != total as usize {
            let why = format!("they describe {} images, not {total}", images.len());
            return Err(BadEnvelope::Content(why));
        }
        let highest = images.iter().flatten().map(|instance| instance.class).max();
        match highest.filter(|&class| usize::from(class) >= classes) {
            None => Ok(images),
            Some(class) => Err(BadEnvelope::Content(format!(
                "an instance has class {class}, but there are {classes} classes"
            ))),
        }
    }
}
