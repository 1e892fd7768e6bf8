//! Embedding formats: computing a vector for each.

use super::kind::{Facts, Kind, is_share};
use super::{Guess, Outcome};
use crate::dataset::Subset;
use crate::digest::Digest;
use crate::format::{Format, Size};
use crate::training::Embedding;
use serde::{Deserialize, Serialize};

/// Vectors are rounded to multiples of 1/10,000. More digits would make the outcome longer and add no information.
const STEPS_PER_UNIT: f64 = 10_000.0;
/// Maximum number of points on a training curve.
const POINTS_MAX: usize = 1000;

/// Train one net, without labels, to recognise the same images in all formats, and compute a vector for each
/// format. Formats that the net finds similar get similar vectors.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EmbedTask {
    /// Digest of the dataset's contents.
    pub dataset: Digest,
    /// Number of images per split that the task may use.
    pub images: Subset,
    /// The formats to embed. Their columns are not needed: the task computes its inputs from pixels.
    pub formats: Vec<Format>,
    /// Training settings.
    pub embedding: Embedding,
    /// CPU threads. Their number is an input because floating-point sums depend on how they are split among threads.
    pub threads: u16,
}

/// Result of an embedding.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Embedded {
    /// One vector per requested format, in the order given in the task.
    pub rows: Vec<FormatVector>,
    /// Loss and accuracy during training; at most 1,000 points.
    pub curve: Vec<AgreementPoint>,
    /// Number of training images used.
    pub images: u32,
    /// Bytes of pixels requested from the base.
    pub bytes_read: u64,
    /// Wall time of the successful attempt, in seconds.
    pub seconds: f64,
}

/// A format and its vector.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FormatVector {
    /// The format that the vector describes.
    pub format: Format,
    /// Has length 1, or is all zeros if the net cannot tell images in this format apart.
    pub vector: Vec<f32>,
}

/// One interval of an embedding's training.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AgreementPoint {
    /// Steps completed at the end of the interval.
    pub step: u32,
    /// Mean loss over the interval, in nats.
    pub loss: f64,
    /// Each step reads a batch in two formats. This is the share of images that were matched to the same
    /// image in the other format, 0 to 1.
    pub found: f64,
}

impl Kind for EmbedTask {
    fn facts(&self) -> Facts<'_> {
        Facts {
            dataset: Some(self.dataset),
            has_checkpoints: true,
            ..Facts::default()
        }
    }

    fn cost(&self, size: Size) -> f64 {
        self.embedding.cost_epochs(&self.formats, size, self.images.train)
    }

    fn accepts(&self, outcome: &Outcome) -> bool {
        let Outcome::Embed(embedded) = outcome else {
            return false;
        };
        let is_vector = |row: &FormatVector| {
            row.vector.len() == usize::from(self.embedding.dimensions)
                && row.vector.iter().all(|number| (-1.0..=1.0).contains(number))
        };
        let is_point = |point: &AgreementPoint| {
            point.step <= self.embedding.steps && point.loss.is_finite() && is_share(point.found)
        };
        let mut rows = embedded.rows.iter().zip(&self.formats);
        embedded.rows.len() == self.formats.len()
            && rows.all(|(row, format)| row.format == *format && is_vector(row))
            && embedded.curve.len() <= POINTS_MAX
            && embedded.curve.iter().all(is_point)
            && embedded.seconds.is_finite()
    }

    /// Formats with similar features have similar vectors.
    fn guess(&self, guess: &Guess) -> Outcome {
        let row = |&format: &Format| {
            let mut vector: Vec<f64> = format.features().to_vec();
            // A short vector has room only for the features that vary in every space, and for this one.
            vector.insert(5, 1.0 + guess.accuracy);
            vector.resize(self.embedding.dimensions.into(), 0.0);
            FormatVector::new(format, &vector)
        };
        Outcome::Embed(Embedded {
            rows: self.formats.iter().map(row).collect(),
            curve: Vec::new(),
            images: 1,
            bytes_read: 1,
            seconds: 1.0,
        })
    }
}

impl std::fmt::Display for EmbedTask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "embed {} formats", self.formats.len())
    }
}

impl FormatVector {
    /// Scales a direction to length 1 and rounds it. Non-finite numbers are treated as 0.
    pub fn new(format: Format, direction: &[f64]) -> Self {
        let finite = |number: &f64| if number.is_finite() { *number } else { 0.0 };
        // Divide by the largest number first, so that squares of very large or very small numbers stay in range.
        let largest = direction
            .iter()
            .map(finite)
            .fold(0.0_f64, |largest, number| largest.max(number.abs()));
        let scaled = direction.iter().map(|number| match largest > 0.0 {
            true => finite(number) / largest,
            false => 0.0,
        });
        let scaled: Vec<f64> = scaled.collect();
        let length = scaled
            .iter()
            .map(|number| number * number)
            .sum::<f64>()
            .sqrt()
            .max(1.0);
        let rounded = scaled.iter().map(|number| {
            let steps = (number / length * STEPS_PER_UNIT).round();
            // Adding 0 turns −0 into 0; otherwise it would be written as `-0.0`.
            (steps / STEPS_PER_UNIT + 0.0) as f32
        });
        FormatVector {
            format,
            vector: rounded.collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dataset::Subset;
    use crate::space::Space;
    use crate::task::Task;

    fn task(formats: &[Format]) -> Task {
        Task::Embed(EmbedTask {
            dataset: Digest::of(b"d"),
            images: Subset::first(10, 5, 0),
            formats: formats.to_vec(),
            embedding: Embedding {
                dimensions: 3,
                ..Embedding::default()
            },
            threads: 1,
        })
    }

    fn embedded(formats: &[Format]) -> Embedded {
        let row = |&format: &Format| FormatVector::new(format, &[1.0, -2.0, 2.0]);
        Embedded {
            rows: formats.iter().map(row).collect(),
            curve: vec![AgreementPoint {
                step: 1,
                loss: 4.0,
                found: 0.5,
            }],
            images: 10,
            bytes_read: 1,
            seconds: 1.0,
        }
    }

    #[test]
    fn an_outcome_must_have_the_formats_of_the_task_in_order() {
        let formats: Vec<Format> = ["1x1-b8-k8-q20", "1x1-b8-k1-q20"]
            .map(|text| text.parse().unwrap())
            .into();
        let good = embedded(&formats);
        let task = task(&formats);
        assert!(task.accepts(&Outcome::Embed(good.clone())));
        let refused = |change: fn(&mut Embedded)| {
            let mut embedded = good.clone();
            change(&mut embedded);
            !task.accepts(&Outcome::Embed(embedded))
        };
        assert!(refused(|e| e.rows.swap(0, 1)));
        assert!(refused(|e| e.rows.truncate(1)));
        assert!(refused(|e| e.rows[1].vector.truncate(1)));
        assert!(refused(|e| e.rows[1].vector[0] = f32::NAN));
        assert!(refused(|e| e.rows[1].vector[0] = 1.5));
        assert!(refused(|e| e.curve[0].found = 1.5));
        assert!(refused(|e| e.curve[0].step = u32::MAX));
        assert!(refused(|e| e.seconds = f64::INFINITY));
        assert!(!task.is_profile());
        assert_eq!(task.to_string(), "embed 2 formats");
    }

    #[test]
    fn a_vector_has_length_one_and_four_decimals() {
        let format: Format = "1x1-b8-k8-q20".parse().unwrap();
        let vector = |direction: &[f64]| FormatVector::new(format, direction).vector;
        assert_eq!(vector(&[1.0, -2.0, 2.0]), [0.3333, -0.6667, 0.6667]);
        assert_eq!(vector(&[1e300, 0.0]), [1.0, 0.0]);
        assert_eq!(vector(&[3e-300, -4e-300]), [0.6, -0.8]);
        assert_eq!(vector(&[f64::NAN, f64::INFINITY]), [0.0, 0.0]);
        assert_eq!(
            serde_json::to_string(&vector(&[-1e-9, 2.0])).unwrap(),
            "[0.0,1.0]"
        );
    }

    #[test]
    fn the_outcome_for_the_whole_published_space_is_small() {
        let size = Size::square(256);
        let (formats, _) = Space::preset("sigmod24").unwrap().split(size);
        let direction: Vec<f64> = (1..=Embedding::DIMENSIONS_MAX)
            .map(|n| -(f64::from(n) / 7.0).sin().abs())
            .collect();
        let embedded = Embedded {
            rows: formats
                .iter()
                .map(|&format| FormatVector::new(format, &direction))
                .collect(),
            ..embedded(&[])
        };
        let text = serde_json::to_string(&Outcome::Embed(embedded)).unwrap();
        assert_eq!(formats.len(), 3744);
        assert!(text.len() < 3_000_000, "{} bytes", text.len());
    }
}
