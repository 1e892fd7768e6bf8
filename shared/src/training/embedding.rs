//! Settings for the self-supervised training that embeds formats.

use crate::field::{FieldError, ensure, within};
use crate::format::{Format, Size, by_family};
use serde::{Deserialize, Serialize};

/// Settings for an embedding. One net is trained, without labels, to recognise the same images in any format.
/// The codes that it computes for a few fixed images in a format then become the vector of that format.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Embedding {
    /// Number of training steps. Each step reads one batch in two formats.
    pub steps: u32,
    /// Images per step. The net learns to tell each image from all others in its batch.
    pub batch_size: u32,
    /// Peak learning rate of AdamW.
    pub learning_rate: f64,
    /// Similarities are divided by this temperature before the softmax (van den Oord, Li and Vinyals,
    /// "Representation Learning with Contrastive Predictive Coding", equation 4, with a temperature). A
    /// smaller value penalises near misses more.
    pub temperature: f64,
    /// Channels of the net's first stage.
    pub width: u16,
    /// Length of the code that the net computes for an image.
    pub code: u16,
    /// Length of a format's vector.
    pub dimensions: u16,
    /// Maximum number of training images. The first images of the split are used; they are a representative sample.
    pub images: u32,
    /// Number of images whose codes make up a format's vector: validation images, or training images if there are none.
    pub probes: u32,
    /// Share of the formats that are used in training, in (0, 1]. The others get vectors too.
    pub seen: f64,
    /// Seed for the initial weights and all random choices.
    pub seed: u64,
    /// Whether the net reads the pictures that the coefficients make.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pictures: bool,
}

impl Embedding {
    /// Maximum number of steps.
    pub const STEPS_MAX: u32 = 1_000_000;
    /// Maximum number of images per step, and of probes.
    pub const BATCH_MAX: u32 = 4096;
    /// Maximum number of channels in the first stage.
    pub const WIDTH_MAX: u16 = 256;
    /// Maximum length of an image's code.
    pub const CODE_MAX: u16 = 512;
    /// Maximum length of a vector. It keeps the outcome small even for the largest space.
    pub const DIMENSIONS_MAX: u16 = 64;

    /// Returns an error for a setting that is out of range.
    pub fn check(&self) -> Result<(), FieldError> {
        within("steps", self.steps, 1..=Self::STEPS_MAX)?;
        within("batch_size", self.batch_size, 2..=Self::BATCH_MAX)?;
        within("probes", self.probes, 2..=Self::BATCH_MAX)?;
        within("images", self.images, self.batch_size..=u32::MAX)?;
        within("width", self.width, 1..=Self::WIDTH_MAX)?;
        within("code", self.code, 2..=Self::CODE_MAX)?;
        within("dimensions", self.dimensions, 2..=Self::DIMENSIONS_MAX)?;
        let shares = [
            ("learning_rate", self.learning_rate, 1.0),
            ("temperature", self.temperature, 10.0),
            ("seen", self.seen, 1.0),
        ];
        for (field, value, most) in shares {
            let allowed = format!("must be above 0 and at most {most}");
            ensure(value > 0.0 && value <= most, field, value, allowed)?;
        }
        Ok(())
    }

    /// The formats that are used in training, by family. Each family contributes the configured share of its
    /// formats, evenly spaced in order of density and including both ends.
    pub fn seen_formats(&self, formats: &[Format]) -> Vec<Vec<Format>> {
        let seen = by_family(formats).into_values().map(|mut formats| {
            formats.sort_by(|a, b| a.density_order(*b));
            formats.dedup();
            let all = formats.len();
            let count = ((all as f64 * self.seen).ceil() as usize).clamp(all.min(2), all);
            let nth = |index: usize| index * (all - 1) / (count - 1).max(1);
            (0..count).map(|index| formats[nth(index)]).collect()
        });
        seen.collect()
    }

    /// Estimated cost of the whole embedding, in epochs over `train_images` images at full size, assuming that families
    /// are drawn uniformly, as are the formats within a family. Each probe is read once in every format without
    /// computing gradients, which counts as a third of a training pass.
    pub fn cost_epochs(&self, formats: &[Format], size: Size, train_images: u32) -> f64 {
        let share = |format: &Format| format.area_share(size);
        let families = by_family(formats);
        let mean_of = |formats: &Vec<Format>| formats.iter().map(share).sum::<f64>() / formats.len() as f64;
        let mean = families.values().map(mean_of).sum::<f64>() / families.len().max(1) as f64;
        let trained = 2.0 * f64::from(self.steps) * f64::from(self.batch_size) * mean;
        let probed = f64::from(self.probes) * formats.iter().map(share).sum::<f64>() / 3.0;
        (trained + probed) / f64::from(train_images.max(1))
    }
}

impl Default for Embedding {
    /// Values that worked on small grey images.
    fn default() -> Self {
        Embedding {
            steps: 300,
            batch_size: 128,
            learning_rate: 0.002,
            temperature: 0.1,
            width: 16,
            code: 32,
            dimensions: 32,
            images: 4096,
            probes: 256,
            seen: 1.0,
            seed: 0,
            pictures: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::space::Space;

    #[test]
    fn the_error_names_a_setting_out_of_range() {
        assert_eq!(Embedding::default().check(), Ok(()));
        let bad = |change: fn(&mut Embedding)| {
            let mut embedding = Embedding::default();
            change(&mut embedding);
            embedding.check().unwrap_err().to_string()
        };
        assert!(bad(|e| e.steps = 0).contains("steps = 0"));
        assert!(bad(|e| e.batch_size = 1).contains("batch_size"));
        assert!(bad(|e| e.images = 5).contains("images"));
        assert!(bad(|e| e.dimensions = 65).contains("2 to 64"));
        assert!(bad(|e| e.seen = f64::NAN).contains("seen"));
        assert!(bad(|e| e.temperature = 0.0).contains("temperature"));
        assert!(bad(|e| e.learning_rate = f64::INFINITY).contains("learning_rate"));
    }

    #[test]
    fn the_formats_used_in_training_include_both_ends_of_every_family() {
        let size = Size::square(32);
        let (formats, _) = Space::preset("sigmod24").unwrap().split(size);
        for seen in [0.001, 0.3, 1.0] {
            let embedding = Embedding {
                seen,
                ..Embedding::default()
            };
            let families = embedding.seen_formats(&formats);
            assert_eq!(families.len(), 9);
            for seen_of_family in &families {
                let all = &by_family(&formats)[&seen_of_family[0].family()];
                let wanted = ((all.len() as f64 * seen).ceil() as usize).max(2);
                assert_eq!(seen_of_family.len(), wanted);
                let ends = [seen_of_family[0], seen_of_family[wanted - 1]];
                assert!(all.iter().all(|format| ends[0].density_order(*format).is_le()));
                assert!(all.iter().all(|format| ends[1].density_order(*format).is_ge()));
                let distinct: std::collections::BTreeSet<_> = seen_of_family.iter().collect();
                assert_eq!(distinct.len(), wanted);
            }
        }
        assert_eq!(Embedding::default().seen_formats(&formats[..1]), [[formats[0]]]);
        assert!(Embedding::default().seen_formats(&[]).is_empty());
    }

    #[test]
    fn the_cost_includes_both_batches_of_a_step_and_the_probes() {
        let size = Size::square(32);
        let full: Vec<Format> = vec!["1x1-b8-k8-q20".parse().unwrap()];
        let embedding = Embedding {
            steps: 10,
            batch_size: 30,
            probes: 60,
            ..Embedding::default()
        };
        assert!((embedding.cost_epochs(&full, size, 100) - (600.0 + 20.0) / 100.0).abs() < 1e-12);
        let (formats, _) = Space::preset("sigmod24").unwrap().split(size);
        assert!(embedding.cost_epochs(&formats, size, 100) > 0.0);
        assert!(embedding.cost_epochs(&[], size, 100).is_finite());
    }
}
