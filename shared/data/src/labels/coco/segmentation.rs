//! COCO's masks, which cover the whole image, sampled at the centres of the cells of a box.

use super::fields::Number;
use crate::files::mapping::Mapping;
use crate::labels::run_lengths::pack;
use imgcalc_shared::detection::{Edges, MASK_SIDE, Mask};
use serde::de::{IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use std::fmt;

pub(super) enum Segmentation {
    /// The x and y of each corner in turn, in pixels. The mask is the union of the polygons.
    Polygons(Vec<Vec<f32>>),
    Runs(Box<Runs>),
    Unknown,
}

/// Runs of uncovered and covered pixels in turn, column by column. `size` is height and width.
pub(super) struct Runs {
    size: [u32; 2],
    counts: Counts,
}

enum Counts {
    Plain(Vec<u64>),
    Packed(String),
}

/// Any JSON value, with lists of numbers kept tightly. Serde's untagged enums would hold 32 bytes for each number.
enum Tree {
    Number(f64),
    Text(String),
    Numbers(Vec<f32>),
    Lists(Vec<Vec<f32>>),
    Runs(Box<Runs>),
    Other,
}

struct TreeVisitor;

impl<'de> Visitor<'de> for TreeVisitor {
    type Value = Tree;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("polygons or run lengths")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Tree, A::Error> {
        let (mut numbers, mut lists, mut is_other) = (Vec::new(), Vec::new(), false);
        while let Some(item) = items.next_element()? {
            match item {
                Tree::Number(number) => numbers.push(number as f32),
                Tree::Text(text) if text.parse::<f32>().is_ok() => numbers.extend(text.parse::<f32>()),
                Tree::Numbers(list) => lists.push(list),
                _ => is_other = true,
            }
        }
        numbers.shrink_to_fit();
        lists.shrink_to_fit();
        Ok(match (is_other, numbers.is_empty(), lists.is_empty()) {
            (false, _, true) => Tree::Numbers(numbers),
            (false, true, false) => Tree::Lists(lists),
            _ => Tree::Other,
        })
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Tree, A::Error> {
        let (mut size, mut counts) = (None, None);
        while let Some(field) = fields.next_key::<String>()? {
            match &*field {
                "size" => size = fields.next_value::<Option<[Number; 2]>>()?,
                "counts" => counts = fields.next_value::<Option<Counts>>()?,
                _ => drop(fields.next_value::<IgnoredAny>()?),
            }
        }
        let runs = |(size, counts): ([Number; 2], Counts)| Runs {
            size: size.map(|side| side.0 as u32),
            counts,
        };
        Ok(size
            .zip(counts)
            .map_or(Tree::Other, |both| Tree::Runs(runs(both).into())))
    }

    fn visit_str<E>(self, text: &str) -> Result<Tree, E> {
        Ok(Tree::Text(text.into()))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Tree, E> {
        Ok(Tree::Number(number))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Tree, E> {
        Ok(Tree::Number(number as f64))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Tree, E> {
        Ok(Tree::Number(number as f64))
    }

    fn visit_bool<E>(self, _: bool) -> Result<Tree, E> {
        Ok(Tree::Other)
    }

    fn visit_unit<E>(self) -> Result<Tree, E> {
        Ok(Tree::Other)
    }
}

impl<'de> Deserialize<'de> for Tree {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Tree, D::Error> {
        deserializer.deserialize_any(TreeVisitor)
    }
}

impl<'de> Deserialize<'de> for Counts {
    /// Runs can be too long for an `f32`, so they do not become a [`Tree`].
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Counts, D::Error> {
        let text = Box::<serde_json::value::RawValue>::deserialize(deserializer)?;
        let plain =
            serde_json::from_str::<Vec<f64>>(text.get()).map(|runs| runs.into_iter().map(|run| run as u64));
        let packed = || Counts::Packed(serde_json::from_str(text.get()).unwrap_or_default());
        Ok(plain.map_or_else(|_| packed(), |runs| Counts::Plain(runs.collect())))
    }
}

impl<'de> Deserialize<'de> for Segmentation {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Segmentation, D::Error> {
        Ok(match Tree::deserialize(deserializer)? {
            Tree::Lists(polygons) => Segmentation::Polygons(polygons),
            Tree::Numbers(corners) if !corners.is_empty() => Segmentation::Polygons(vec![corners]),
            Tree::Numbers(_) => Segmentation::Polygons(Vec::new()),
            Tree::Text(text) if text.is_empty() => Segmentation::Polygons(Vec::new()),
            Tree::Runs(runs) => Segmentation::Runs(runs),
            _ => Segmentation::Unknown,
        })
    }
}

impl Segmentation {
    /// Datasets with only boxes often have an empty list of polygons.
    pub(super) fn is_given(&self) -> bool {
        !matches!(self, Segmentation::Polygons(polygons) if polygons.is_empty())
    }

    /// Left, top, right and bottom of the polygons, if there are any.
    pub(super) fn bounds(&self) -> Option<[f32; 4]> {
        let Segmentation::Polygons(polygons) = self else {
            return None;
        };
        let corners = polygons.iter().flat_map(|polygon| polygon.as_chunks::<2>().0);
        let wider = |[left, top, right, bottom]: [f32; 4], [x, y, ..]: [f32; 4]| {
            [left.min(x), top.min(y), right.max(x), bottom.max(y)]
        };
        corners.map(|&[x, y]| [x, y, x, y]).reduce(wider)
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
            Segmentation::Runs(runs) => {
                let ends = runs.ends()?;
                let [rows, columns] = runs.size.map(u64::from);
                Mask::of(|row, column| {
                    let [x, y] = centre(row, column);
                    let pixel = |share: f32, side: u64| ((share * side as f32) as u64).min(side - 1);
                    let at = pixel(x, columns) * rows + pixel(y, rows);
                    ends.partition_point(|&end| end <= at) % 2 == 1
                })
            }
            Segmentation::Unknown => return None,
        };
        (mask.share() > 0.0).then_some(mask)
    }
}

impl Runs {
    /// Where each run ends. `None` unless they cover the image.
    fn ends(&self) -> Option<Vec<u64>> {
        let mut ends = match &self.counts {
            Counts::Plain(counts) => counts.clone(),
            Counts::Packed(text) => unpack(text)?,
        };
        let mut sum: u64 = 0;
        for end in &mut ends {
            sum = sum.checked_add(*end)?;
            *end = sum;
        }
        let [rows, columns] = self.size.map(u64::from);
        (sum > 0 && sum == rows * columns).then_some(ends)
    }

    /// The counts for the moved image, packed if these are.
    pub(super) fn moved(&self, mapping: &Mapping) -> Option<serde_json::Value> {
        let ends = self.ends()?;
        let [height, width] = self.size;
        let rows = mapping.nearest(1, height);
        let mut counts = vec![0];
        for column in mapping.nearest(0, width) {
            let top = column.map(|column| column as u64 * u64::from(height));
            let mut run = ends.partition_point(|&end| Some(end) <= top);
            for &row in &rows {
                let is_covered = top.zip(row).is_some_and(|(top, row)| {
                    run += ends[run..]
                        .iter()
                        .take_while(|&&end| end <= top + row as u64)
                        .count();
                    run % 2 == 1
                });
                if is_covered != counts.len().is_multiple_of(2) {
                    counts.push(0);
                }
                *counts.last_mut()? += 1;
            }
        }
        Some(match self.counts {
            Counts::Plain(_) => counts.into(),
            Counts::Packed(_) => pack(&counts).into(),
        })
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
        let runs = [264, 32, 32, 32, 56, 8, 56, 8, 56, 8, 56, 8, 56, 8, 56, 8, 280];
        assert_eq!(pack(&runs), "X8P1P10h0XO0000000000P7");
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
