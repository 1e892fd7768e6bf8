//! The cells of a table's row, for each kind of prediction.

use imgcalc_data::predict::stretched_mask;
use imgcalc_infer::Prediction;
use imgcalc_infer::prediction::{ClassMap, class_name, input_extent};
use imgcalc_shared::format::Size;
use imgcalc_shared::model::Answer;
use imgcalc_shared::package::Package;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// With no more digits than it has.
fn real(number: f32) -> Value {
    number.to_string().parse::<f64>().map_or(Value::Null, Value::from)
}

fn reals(numbers: &[f32]) -> Value {
    numbers.iter().copied().map(real).collect()
}

/// `size` is that of the upright image, if it was decoded.
pub(super) fn of(prediction: &Prediction, package: &Package, size: Option<Size>) -> Map<String, Value> {
    let label = |class: u16, confidence: f32| json!({ "class": class_name(package, class), "confidence": real(confidence) });
    let cells = match prediction {
        Prediction::Probabilities(all) => {
            let counted = match &package.model {
                Some(model) => model.decision(all),
                None => prediction.best().map(|(class, _)| class).into_iter().collect(),
            };
            let mut labels = counted
                .into_iter()
                .map(|class| label(class, all[usize::from(class)]));
            if package.answer() == Answer::Labels {
                json!({ "labels": labels.collect::<Value>() })
            } else {
                // No class reaches the model's threshold.
                labels.next().unwrap_or_else(
                    || json!({ "confidence": prediction.best().map(|(_, share)| real(share)) }),
                )
            }
        }
        Prediction::Objects(objects, parts) => {
            let each = objects.iter().enumerate().map(|(at, one)| {
                let mut object = label(one.class, one.score);
                for (name, edge) in ["left", "top", "right", "bottom"].into_iter().zip(one.edges.0) {
                    object[name] = real(edge);
                }
                object["class_id"] = one.class.into();
                if let Some(mask) = one.mask {
                    object["mask"] = mask.0.into();
                } else if let Some(part) = parts.get(at) {
                    object["points"] = part.points.iter().map(|point| reals(point)).collect();
                }
                object
            });
            json!({ "objects": each.collect::<Value>(), "width": size.map(|own| own.width), "height": size.map(|own| own.height) })
        }
        Prediction::Vector(all) => json!({ "embedding": reals(all) }),
        Prediction::Numbers(all, _) => json!({ "values": reals(all) }),
        Prediction::Regions(map) => {
            json!({ "regions": regions(map, package), "width": map.size.width, "height": map.size.height, "extent": reals(&map.edges.0) })
        }
        Prediction::Text(..) => json!({ "text": prediction.spelled(package) }),
    };
    if let Value::Object(cells) = cells {
        cells
    } else {
        Map::new()
    }
}

/// The mask of each object in an image of this size, as COCO writes it. `None` unless the model gives masks.
pub(super) fn full_masks(prediction: &Prediction, package: &Package, size: Size) -> Option<Value> {
    prediction.part(0)?;
    let extent = input_extent(package, size)?;
    let mask = |object: usize| {
        let (grid, pixels) = prediction.part(object)?.bitmap()?;
        Some(stretched_mask(size, extent, grid, |row, column| {
            pixels[row * grid.width as usize + column]
        }))
    };
    (0..prediction.objects().len()).map(mask).collect()
}

/// For each class, its share of the map, and the start and length of each of its runs of pixels, which are numbered row by row.
fn regions(map: &ClassMap, package: &Package) -> Value {
    let mut runs: BTreeMap<u16, Vec<usize>> = BTreeMap::new();
    let mut start = 0;
    for run in map.classes.chunk_by(PartialEq::eq) {
        runs.entry(run[0]).or_default().extend([start, run.len()]);
        start += run.len();
    }
    let each = runs.into_iter().map(|(class, runs)| {
        let share = runs.iter().skip(1).step_by(2).sum::<usize>() as f32 / start as f32;
        json!({ "class": class_name(package, class), "share": real(share), "runs": runs })
    });
    each.collect()
}
