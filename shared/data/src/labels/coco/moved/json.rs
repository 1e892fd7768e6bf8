//! Moves COCO's boxes, polygons, run lengths and key points. One annotation at a time is parsed into values.

use super::lines::move_points;
use super::{Geometry, Moved, NoImage, frame, rounded};
use crate::files::mapping::{Mapping, sides};
use crate::labels::coco::boxes::Units;
use crate::labels::coco::fields::{Annotation, Image};
use crate::labels::coco::others::is_position;
use crate::labels::coco::segmentation::Segmentation;
use crate::labels::index::Index;
use crate::labels::table::{NOT_FINITE, with_nan_as, without_nan};
use crate::sources::note::shown;
use crate::sources::scan::Entry;
use anyhow::{Context, bail, ensure};
use rayon::prelude::*;
use serde::Deserialize;
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, HashMap};

type Fields = Map<String, Value>;

/// Strings that stand for the values in [`NOT_FINITE`] while a file is rewritten.
const PLACEHOLDERS: [&str; 3] = [r#""\u0000-inf""#, r#""\u0000inf""#, r#""\u0000nan""#];

/// The first list may be so long that no other key is near the start.
pub(super) fn may_be_coco(start: &str) -> bool {
    let keys = [
        "\"images\"",
        "\"annotations\"",
        "\"annotation\"",
        "\"categories\"",
        "\"licenses\"",
    ];
    start.trim_start().starts_with('{') && keys.iter().any(|key| start.contains(key))
}

/// `None` if it is no COCO file.
pub(super) fn moved(
    file: &Entry,
    text: &str,
    files: &[Entry],
    corner_boxes: Option<bool>,
    geometry: &dyn Geometry,
) -> anyhow::Result<Option<Moved>> {
    let other = |why: serde_json::Error| {
        let has_positions = ["\"bbox\"", "\"segmentation\"", "\"keypoints\""]
            .iter()
            .any(|key| text.contains(key));
        ensure!(
            !has_positions,
            "it is not in COCO format: {}",
            shown(&why.to_string())
        );
        Ok(None)
    };
    #[derive(Deserialize)]
    struct Lists<I, A> {
        images: Vec<I>,
        #[serde(default = "Vec::new", alias = "annotation")]
        annotations: Vec<A>,
    }
    let typed: Lists<Image, Annotation> = match serde_json::from_str(&without_nan(text)) {
        Ok(lists) => lists,
        Err(why) => return other(why),
    };
    if typed.annotations.is_empty() && text.contains("\"image_id\"") && text.contains("\"category_id\"") {
        other(serde::de::Error::missing_field("annotations"))?;
    }
    let parts = vec![None; files.len()];
    let index = std::cell::LazyCell::new(|| Index::new(files, &parts));
    let paths = HashMap::from_iter(files.iter().map(Entry::path).zip(0..));
    let found = Vec::from_iter(
        typed
            .images
            .iter()
            .map(|image| super::super::find(file, image, &paths, &|| &*index).image()),
    );
    let frame_of = |(image, found): (&Image, Option<u32>)| {
        let known = found.and_then(|found| geometry.of_image(found as usize));
        match frame(
            known,
            [image.width, image.height].map(|side| Some(side?.0.into())),
            geometry,
        ) {
            Err(error) if error.is::<NoImage>() => Ok(None),
            frame => frame
                .map(Some)
                .with_context(|| format!("the entry for {}", shown(image.name()))),
        }
    };
    let frames: Vec<_> = typed
        .images
        .par_iter()
        .zip(found)
        .map(frame_of)
        .collect::<anyhow::Result<_>>()?;
    let mut by_id = HashMap::new();
    for (image, frame) in typed.images.iter().zip(&frames) {
        ensure!(
            by_id
                .insert(&image.id, *frame)
                .is_none_or(|other| other == *frame),
            "several images have the id {}",
            shown(&image.id.to_string())
        );
    }
    let size_of = |one: &Annotation| Some((*by_id.get(&one.image_id)?)?.1.map(|side| side as f32));
    let units = Units::of(&file.name, &typed.annotations, size_of, corner_boxes)?;

    let text = &*with_nan_as(text, PLACEHOLDERS);
    let raw: Lists<Fields, &RawValue> = serde_json::from_str(text)?;
    let mut images = raw.images;
    for (image, frame) in images.iter_mut().zip(&frames) {
        check_other_fields(image.iter())?;
        if let Some((mapping, _)) = frame {
            image.insert("width".into(), mapping.to.width.into());
            image.insert("height".into(), mapping.to.height.into());
        }
    }
    let move_one = |(raw, typed): (&&RawValue, &Annotation)| {
        let Some(&Some((mapping, before))) = by_id.get(&typed.image_id) else {
            return Ok((Some((*raw).to_owned()), 0));
        };
        let mut mover = Mover {
            mapping,
            before,
            units,
            has_corners: corner_boxes == Some(true),
            lost: 0,
        };
        let moved = mover.object(serde_json::from_str(raw.get())?, typed.segmentation.as_ref());
        let moved = moved
            .with_context(|| format!("an annotation of image {}", shown(&typed.image_id.to_string())))?;
        Ok((moved.as_ref().map(to_raw_value).transpose()?, mover.lost))
    };
    let moved: Vec<_> = raw
        .annotations
        .par_iter()
        .zip(&typed.annotations)
        .map(move_one)
        .collect::<anyhow::Result<_>>()?;
    let lost = moved.iter().map(|(_, lost)| lost).sum();
    let annotations = to_raw_value(&Vec::from_iter(moved.into_iter().filter_map(|(one, _)| one)))?;
    let images = to_raw_value(&images)?;
    let mut document: BTreeMap<String, &RawValue> = serde_json::from_str(text)?;
    document.insert("images".into(), &images);
    for key in ["annotations", "annotation"] {
        document.entry(key.into()).and_modify(|list| *list = &annotations);
    }
    let mut text = serde_json::to_string(&document)?;
    for (placeholder, value) in PLACEHOLDERS.into_iter().zip(NOT_FINITE) {
        if text.contains(placeholder) {
            text = text.replace(placeholder, value);
        }
    }
    Ok(Some(Moved { text, lost }))
}

fn check_other_fields<'a>(fields: impl Iterator<Item = (&'a String, &'a Value)>) -> anyhow::Result<()> {
    for (key, value) in fields {
        let is_turned = key == "rotation" && value.as_f64().is_some_and(|angle| angle != 0.0);
        let list = value.as_array().map_or(&[][..], Vec::as_slice);
        ensure!(
            !is_turned && (list.is_empty() || !is_position(key)),
            "it has positions in {:?}",
            shown(key)
        );
        for inner in list.iter().chain([value]).filter_map(Value::as_object) {
            check_other_fields(inner.iter())?;
        }
    }
    Ok(())
}

/// Moves the annotations of one image.
struct Mover {
    mapping: Mapping,
    before: [f64; 2],
    units: Units,
    has_corners: bool,
    lost: u64,
}

impl Mover {
    /// The width and height in the file's numbers, before and after.
    fn lengths(&self, are_shares: bool) -> [[f64; 2]; 2] {
        if are_shares {
            [[1.0; 2]; 2]
        } else {
            [self.before, sides(self.mapping.to)]
        }
    }

    /// `None` if it is cropped away.
    fn object(
        &mut self,
        mut fields: Fields,
        segmentation: Option<&Segmentation>,
    ) -> anyhow::Result<Option<Fields>> {
        let known = ["bbox", "segmentation", "keypoints", "segments_info"];
        check_other_fields(fields.iter().filter(|(key, _)| !known.contains(&key.as_str())))?;
        let [before, after] = self.lengths(self.units.boxes_are_shares);
        let mut growth: f64 = (0..2)
            .map(|axis| self.mapping.scale[axis] * after[axis] / before[axis])
            .product();
        let mut is_visible = true;
        if let Some(numbers) = numbers(&fields, "bbox")? {
            let old: [f64; 4] = numbers
                .try_into()
                .ok()
                .context("its box does not have four numbers")?;
            // Detectron2 states the form of each box.
            let has_corners = self.has_corners || fields.get("bbox_mode") == Some(&0.into());
            let start = |numbers: [f64; 4], edge: usize| {
                if edge < 2 || has_corners {
                    0.0
                } else {
                    numbers[edge - 2]
                }
            };
            let old: [f64; 4] = std::array::from_fn(|edge| old[edge] + start(old, edge));
            let shares = self
                .mapping
                .edges(std::array::from_fn(|edge| old[edge] / before[edge % 2]));
            is_visible = shares.is_some();
            let new: [f64; 4] =
                std::array::from_fn(|edge| shares.unwrap_or_default()[edge] * after[edge % 2]);
            let area = |[left, top, right, bottom]: [f64; 4]| (right - left) * (bottom - top);
            if area(old) > 0.0 {
                growth = area(new) / area(old);
            }
            fields["bbox"] = list((0..4).map(|edge| new[edge] - start(new, edge)), after);
        }
        if let Some(segmentation) = segmentation.filter(|one| one.is_given()) {
            let is_flat = fields["segmentation"][0].is_number();
            match self.segmentation(segmentation)? {
                Some(mut moved) => fields["segmentation"] = if is_flat { moved[0].take() } else { moved },
                None => is_visible = false,
            }
        }
        if !is_visible {
            self.lost += 1;
            return Ok(None);
        }
        if let Some(area) = fields.get("area").and_then(number) {
            fields["area"] = list([area * growth], after)[0].take();
        }
        if let Some(mut points) = numbers(&fields, "keypoints")? {
            let lost = move_points(&mut points, 3, &self.mapping, [before, after])?;
            if let Some(count) = fields.get_mut("num_keypoints").filter(|_| lost > 0) {
                *count = points.chunks(3).filter(|point| point[2] > 0.0).count().into();
            }
            fields["keypoints"] = list(points, after);
            self.lost += lost;
        }
        if let Some(Value::Array(segments)) = fields.get_mut("segments_info") {
            for segment in std::mem::take(segments) {
                segments.extend(
                    self.object(serde_json::from_value(segment)?, None)?
                        .map(Value::Object),
                );
            }
        }
        Ok(Some(fields))
    }

    /// `None` if it is cropped away.
    fn segmentation(&self, segmentation: &Segmentation) -> anyhow::Result<Option<Value>> {
        match segmentation {
            Segmentation::Polygons(polygons) => {
                let [before, after] = self.lengths(self.units.polygons_are_shares);
                let moved = |polygon: &Vec<f32>| {
                    let shares =
                        |corner: &[f32; 2]| [0, 1].map(|axis| f64::from(corner[axis]) / before[axis]);
                    let corners = self
                        .mapping
                        .polygon(&Vec::from_iter(polygon.as_chunks().0.iter().map(shares)));
                    let numbers = corners
                        .iter()
                        .flat_map(|corner| [0, 1].map(|axis| corner[axis] * after[axis]));
                    (polygon.is_empty() || !corners.is_empty()).then(|| list(numbers, after))
                };
                let visible = Vec::from_iter(polygons.iter().filter_map(moved));
                Ok((!visible.is_empty()).then(|| visible.into()))
            }
            Segmentation::Runs(runs) => {
                let counts = runs
                    .moved(&self.mapping)
                    .context("its run lengths do not add up to its size")?;
                Ok(Some(
                    json!({"size": [self.mapping.to.height, self.mapping.to.width], "counts": counts}),
                ))
            }
            Segmentation::Unknown => bail!("its segmentation has neither polygons nor run lengths"),
        }
    }
}

fn number(value: &Value) -> Option<f64> {
    value.as_f64().or_else(|| value.as_str()?.trim().parse().ok())
}

/// `None` if the field is absent or empty.
fn numbers(fields: &Fields, key: &str) -> anyhow::Result<Option<Vec<f64>>> {
    let Some(value) = fields.get(key).filter(|value| !value.is_null()) else {
        return Ok(None);
    };
    let all: Option<Vec<f64>> = value.as_array().and_then(|all| all.iter().map(number).collect());
    let all = all.with_context(|| format!("its {key} is not a list of numbers"))?;
    Ok(Some(all).filter(|all| !all.is_empty()))
}

/// Whole numbers stay whole, as the visibility of a key point must.
fn list(numbers: impl IntoIterator<Item = f64>, lengths: [f64; 2]) -> Value {
    let decimals = if lengths == [1.0; 2] { 6 } else { 3 };
    let value = |number: f64| {
        if number.fract() == 0.0 {
            json!(number as i64)
        } else {
            json!(number)
        }
    };
    numbers
        .into_iter()
        .map(|number| value(rounded(number, decimals)))
        .collect()
}
