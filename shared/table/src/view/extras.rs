//! The cells that follow the usual ones, and the rows of single objects.

use super::kept::Header;
use super::{EDGES, Finding, KeptAnswer, View, name, real};
use crate::cells::{CORNERS, Cells, is_yes_or_no, own_score_column, top_columns};
use serde_json::Value;

impl View {
    /// Version 0.4 kept only the classes that it showed.
    pub(super) fn reaches_extras(&self, answer: &KeptAnswer) -> bool {
        let classes = self.package.classes.len();
        let needs_logits = self.extras.own_scores && !is_yes_or_no(&self.package);
        let needed = if needs_logits {
            classes
        } else {
            classes.min(self.extras.top.into())
        };
        needed == 0
            || answer.decode().is_ok_and(|(header, finding)| {
                matches!(finding, Finding::Classes(scores) if scores.len() >= needed)
                    && (!needs_logits || header.log_sum.is_some())
            })
    }

    pub(super) fn extra_cells(&self, header: &Header<'_>, finding: &Finding) -> Vec<(String, Value)> {
        let mut cells = Vec::new();
        if let Finding::Classes(scores) = finding {
            if is_yes_or_no(&self.package) {
                cells.extend(scores.first().map(|(_, score)| ("score".into(), real(*score))));
            }
            for (rank, &(class, score)) in (1..=self.extras.top).zip(scores) {
                let values = [name(&self.package, class).into(), class.into(), real(score)];
                cells.extend(
                    top_columns(rank)
                        .map(|(column, _)| column)
                        .into_iter()
                        .zip(values),
                );
            }
            if let Some(log_sum) = header.log_sum.filter(|_| self.extras.own_scores) {
                for &(class, probability) in scores {
                    let logit = f64::from(probability).ln() + f64::from(log_sum);
                    let sigmoid = 1.0 / (1.0 + (-logit).exp());
                    cells.push((
                        own_score_column(&name(&self.package, class)),
                        real(sigmoid as f32),
                    ));
                }
            }
        }
        if let Some(capture) = header.capture.as_ref().filter(|_| self.extras.exif) {
            cells.extend([
                ("time".into(), capture.time.clone().into()),
                ("latitude".into(), capture.latitude.into()),
                ("longitude".into(), capture.longitude.into()),
                ("altitude".into(), capture.altitude.into()),
            ]);
        }
        cells
    }
}

/// A row for each object in an image's row, in pixels. An image without any keeps one row.
pub fn object_rows(mut image: Cells) -> Vec<Cells> {
    let sides = ["width", "height"].map(|side| image.get(side).and_then(Value::as_f64));
    // A hundredth of a pixel is about as fine as the shares are.
    let pixels = |share: &Value, axis: usize| -> Value {
        let pixels = share.as_f64().zip(sides[axis]).map(|(share, side)| share * side);
        pixels.map(|pixels| (pixels * 100.0).round() / 100.0).into()
    };
    let Some(Value::Array(objects)) = image
        .shift_remove("objects")
        .filter(|objects| !objects[0].is_null())
    else {
        return vec![image];
    };
    let row = |object: &Value| {
        let mut cells = image.clone();
        for field in ["class", "class_id", "confidence", "mask"] {
            cells.insert(field.into(), object[field].clone());
        }
        for (at, (corner, edge)) in CORNERS.into_iter().zip(EDGES).enumerate() {
            cells.insert(corner.into(), pixels(&object[edge], at % 2));
        }
        if let Some(points) = object["points"].as_array() {
            let point = |point: &Value| vec![pixels(&point[0], 0), pixels(&point[1], 1), point[2].clone()];
            cells.insert("points".into(), points.iter().map(point).collect());
        }
        cells
    };
    objects.iter().map(row).collect()
}
