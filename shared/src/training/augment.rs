//! Random changes to training images, applied to coefficients or pixels.

mod check;
mod grid;

pub use grid::{CROP_SIZES_MAX, Grid};

use serde::{Deserialize, Serialize};

/// Strengths of the augmentations; 0 disables one. New random values are drawn for every image and step.
///
/// Images are moved, cut and cropped in whole blocks, so the same strength can have a different effect in
/// another format. A format whose images consist of a single block cannot express these augmentations at all;
/// [`Augment::check`] reports this.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Augment {
    /// Probability of flipping the image horizontally.
    pub horizontal_flip: f64,
    /// Probability of flipping the image vertically.
    pub vertical_flip: f64,
    /// Probability of a rotation by 90, 180 or 270°; the three angles are equally likely.
    pub rotation: f64,
    /// Maximum share of the area that a crop removes before the rest is resized to the full size; in whole blocks.
    pub crop: f64,
    /// Maximum shift as a share of a side, in whole blocks. Uncovered areas are mid-grey.
    pub translation: f64,
    /// Side of a rectangle that is set to mid-grey, as a share of the image's side, in whole blocks.
    pub cutout: f64,
    /// Maximum change in brightness, as a share of the range of pixel values (255).
    pub brightness: f64,
    /// Maximum change in contrast: differences from the image's mean luma are multiplied by 1 ± this value.
    pub contrast: f64,
    /// Maximum change in colour: chroma is multiplied by 1 ± this value.
    pub chroma: f64,
}

impl Augment {
    /// Whether all augmentations are disabled.
    pub fn is_none(&self) -> bool {
        *self == Augment::default()
    }

    /// All strengths with their names in a spec, in the order of the fields.
    pub fn strengths(&self) -> [(&'static str, f64); 9] {
        // Destructure all fields, so that the compiler reports a missing strength.
        let Augment {
            horizontal_flip,
            vertical_flip,
            rotation,
            crop,
            translation,
            cutout,
            brightness,
            contrast,
            chroma,
        } = *self;
        [
            ("horizontal_flip", horizontal_flip),
            ("vertical_flip", vertical_flip),
            ("rotation", rotation),
            ("crop", crop),
            ("translation", translation),
            ("cutout", cutout),
            ("brightness", brightness),
            ("contrast", contrast),
            ("chroma", chroma),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_strength_enables_augmentation() {
        assert!(Augment::default().is_none());
        for field in [
            "horizontal_flip",
            "vertical_flip",
            "rotation",
            "crop",
            "translation",
            "cutout",
            "brightness",
            "contrast",
            "chroma",
        ] {
            let augment: Augment = serde_json::from_str(&format!(r#"{{"{field}":0.1}}"#)).unwrap();
            assert!(!augment.is_none(), "{field}");
            let on = augment
                .strengths()
                .into_iter()
                .filter(|(_, strength)| *strength != 0.0);
            assert!(on.eq([(field, 0.1)]), "{field}");
        }
    }
}
