//! Moves YOLO's boxes, polygons and key points.

use super::{Moved, rounded};
use crate::files::mapping::Mapping;
use crate::labels::coco::per_image::lines;
use crate::labels::coco::yolo::{SHARE_MAX, numbers, outline};
use crate::sources::note::shown;
use anyhow::{Context, ensure};
use imgcalc_shared::dataset::CLASSES_MAX;

/// Whether each line has shares of the image after its class, and not pixels.
pub(super) fn are_shares(text: &str) -> bool {
    lines(text)
        .filter_map(numbers)
        .all(|all| all.iter().skip(1).take(4).all(|share| share.abs() <= SHARE_MAX))
}

pub(super) fn moved(text: &str, mapping: &Mapping, point_values: Option<usize>) -> anyhow::Result<Moved> {
    let filled = || lines(text).filter(|line| !line.is_empty());
    let are_turned_boxes = filled().all(|line| line.split_whitespace().count() == 9);
    let mut moved = Moved::default();
    for line in filled() {
        let place = || format!("its line {:?} cannot be read", shown(line));
        let corners = outline(line, CLASSES_MAX, point_values.is_some())
            .with_context(place)?
            .corners;
        let corners = Vec::from_iter(corners.into_iter().map(f64::from));
        let mut all = Vec::new();
        if let Ok(edges) = corners[..].try_into() {
            if let Some([left, top, right, bottom]) = mapping.edges(edges) {
                all.extend([
                    (left + right) / 2.0,
                    (top + bottom) / 2.0,
                    right - left,
                    bottom - top,
                ]);
                all.extend(numbers(line).into_iter().flatten().skip(5).map(f64::from));
                if let Some(each) = point_values {
                    moved.lost +=
                        move_points(&mut all[4..], each, mapping, [[1.0; 2]; 2]).with_context(place)?;
                }
            }
        } else {
            let corners = corners.as_chunks().0;
            all = mapping.polygon(corners).concat();
            ensure!(
                !are_turned_boxes
                    || all.is_empty()
                    || corners.iter().all(|&corner| mapping.point(corner).is_some()),
                "the crop cuts off a corner of a turned box"
            );
        }
        if all.is_empty() {
            moved.lost += 1;
            continue;
        }
        moved.text.extend(line.split_whitespace().next());
        moved
            .text
            .extend(all.iter().map(|&number| format!(" {}", rounded(number, 6))));
        moved.text.push('\n');
    }
    Ok(moved)
}

/// Each point is x, y and perhaps its visibility, in the `units` before and after. One that is not labelled has only zeros, and one
/// that is cropped away gets them. Returns the number of those.
pub(super) fn move_points(
    values: &mut [f64],
    each: usize,
    mapping: &Mapping,
    units: [[f64; 2]; 2],
) -> anyhow::Result<u64> {
    ensure!(
        matches!(each, 2 | 3) && values.len().is_multiple_of(each),
        "its key points do not have {each} numbers each"
    );
    let mut lost = 0;
    for point in values
        .chunks_mut(each)
        .filter(|point| point.iter().any(|&value| value > 0.0))
    {
        if let Some(moved) = mapping.point([0, 1].map(|axis| point[axis] / units[0][axis])) {
            point[..2].copy_from_slice(&[0, 1].map(|axis| moved[axis] * units[1][axis]));
        } else {
            point.fill(0.0);
            lost += 1;
        }
    }
    Ok(lost)
}
