//! COCO's masks, which cover the whole image, sampled at the centres of the cells of a box.

use imgcalc_shared::detection::{Edges, MASK_SIDE, Mask};
use serde::Deserialize;
use serde::de::IgnoredAny;

#[derive(Deserialize)]
#[serde(untagged)]
pub(super) enum Segmentation {
    /// The x and y of each corner in turn, in pixels. The mask is the union of the polygons.
    Polygons(Vec<Vec<f32>>),
    /// Runs of uncovered and covered pixels in turn, column by column. `size` is height and width.
    Runs {
        size: [u32; 2],
        counts: Counts,
    },
    Unknown(IgnoredAny),
}

#[derive(Deserialize)]
#[serde(untagged)]
pub(super) enum Counts {
    Plain(Vec<u64>),
    Packed(String),
}

impl Segmentation {
    /// Datasets with only boxes often have an empty list of polygons.
    pub(super) fn is_given(&self) -> bool {
        !matches!(self, Segmentation::Polygons(polygons) if polygons.is_empty())
    }

    /// The mask of a box in an image with this width and height. `None` if it is empty or cannot be read.
    pub(super) fn mask(&self, edges: Edges, [width, height]: [f32; 2]) -> Option<Mask> {
        let centre = |row: usize, column: usize| edges.cell(MASK_SIDE, row, column);
        let mask = match self {
            Segmentation::Polygons(polygons) => {
                let mut covered = [[false; MASK_SIDE]; MASK_SIDE];
                // Fewer than three corners enclose nothing.
                for polygon in polygons.iter().filter(|polygon| polygon.len() >= 6) {
                    for (row, cells) in covered.iter_mut().enumerate() {
                        let xs = crossings(polygon, centre(row, 0)[1] * height);
                        for (column, cell) in cells.iter_mut().enumerate() {
                            let x = centre(row, column)[0] * width;
                            *cell |= xs.iter().filter(|&&at| at < x).count() % 2 == 1;
                        }
                    }
                }
                Mask::of(|row, column| covered[row][column])
            }
            Segmentation::Runs { size, counts } => {
                let mut ends = match counts {
                    Counts::Plain(counts) => counts.clone(),
                    Counts::Packed(text) => unpack(text)?,
                };
                let mut sum: u64 = 0;
                for end in &mut ends {
                    sum = sum.checked_add(*end)?;
                    *end = sum;
                }
                let [rows, columns] = size.map(u64::from);
                if sum == 0 || sum != rows * columns {
                    return None;
                }
                Mask::of(|row, column| {
                    let [x, y] = centre(row, column);
                    let pixel = |share: f32, side: u64| ((share * side as f32) as u64).min(side - 1);
                    let at = pixel(x, columns) * rows + pixel(y, rows);
                    ends.partition_point(|&end| end <= at) % 2 == 1
                })
            }
            Segmentation::Unknown(_) => return None,
        };
        (mask.share() > 0.0).then_some(mask)
    }
}

/// The x of each point where the outline of a polygon crosses a horizontal line.
fn crossings(polygon: &[f32], y: f32) -> Vec<f32> {
    let (corners, _) = polygon.as_chunks::<2>();
    let sides = corners.iter().zip(corners.iter().cycle().skip(1));
    let crossing = sides.filter(|(from, to)| (from[1] <= y) != (to[1] <= y));
    let x =
        |(from, to): (&[f32; 2], &[f32; 2])| from[0] + (y - from[1]) / (to[1] - from[1]) * (to[0] - from[0]);
    crossing.map(x).collect()
}

/// Reads packed runs. Each character from `0` holds five bits of a signed number, lowest first, and a sixth that says
/// whether more follow. From the fourth run on, the number is the difference from the run before the last.
fn unpack(text: &str) -> Option<Vec<u64>> {
    const BITS_MAX: u32 = 55;
    let mut counts: Vec<u64> = Vec::new();
    let (mut number, mut bits) = (0_i64, 0);
    for byte in text.bytes() {
        let digit = byte
            .checked_sub(b'0')
            .filter(|&digit| digit < 64 && bits < BITS_MAX)?;
        number |= i64::from(digit & 31) << bits;
        bits += 5;
        if digit & 32 == 0 {
            let signed = if digit & 16 == 0 {
                number
            } else {
                number - (1 << bits)
            };
            let before = if counts.len() > 2 {
                counts[counts.len() - 2]
            } else {
                0
            };
            counts.push(before.checked_add_signed(signed)?);
            (number, bits) = (0, 0);
        }
    }
    Some(counts)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mask(json: &str) -> Option<Mask> {
        let segmentation: Segmentation = serde_json::from_str(json).unwrap();
        segmentation.mask(Edges([0.25, 0.125, 0.75, 0.625]), [16.0, 64.0])
    }

    #[test]
    fn polygons_and_runs_give_the_same_mask() {
        // The shape of an L. The packed runs are what pycocotools makes of the polygon.
        let expected = Some(Mask::of(|row, column| column < 8 || row >= 24));
        assert_eq!(mask("[[4, 8, 6, 8, 6, 32, 12, 32, 12, 40, 4, 40]]"), expected);
        assert_eq!(
            mask(r#"{"size": [64, 16], "counts": "X8P1P10h0XO0000000000P7"}"#),
            expected
        );
        let counts = "[264, 32, 32, 32, 56, 8, 56, 8, 56, 8, 56, 8, 56, 8, 56, 8, 280]";
        assert_eq!(
            mask(&format!(r#"{{"size": [64, 16], "counts": {counts}}}"#)),
            expected
        );
        for unusable in [
            "[]",
            "[[1, 2, 3]]",
            "[[], [4, 8, 12, 40]]",
            "7",
            r#"{"size": [64, 16], "counts": [3, 4]}"#,
            r#"{"size": [0, 0], "counts": []}"#,
            r#"{"size": [64, 16], "counts": "oooooooooooooooooooo"}"#,
        ] {
            assert_eq!(mask(unusable), None, "{unusable}");
        }
    }
}
