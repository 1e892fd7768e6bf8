//! Turns the annotations of a file into boxes and masks, as shares of their images.

use super::fields::{Annotated, Annotation};
use crate::sources::note::{Findings, shown};
use anyhow::{bail, ensure};
use imgcalc_shared::detection::{Edges, Instance, Mask};
use imgcalc_shared::fit::Placement;
use imgcalc_shared::format::Size;
use std::collections::HashMap;

/// Maximum number of boxes in one image. The time that a training takes to match them grows with their square.
const IMAGE_BOXES_MAX: usize = 1000;
/// A box may exceed its image by this many pixels, due to rounding, before it counts as clipped.
const ROUNDING_PIXELS: f32 = 0.5;
/// The largest number that can be a share of an image, after rounding.
const SHARE_MAX: f32 = 1.01;

/// An [`Instance`] that takes no room for a mask that it lacks.
#[derive(serde::Serialize)]
pub(super) struct Object {
    pub(super) class: u16,
    edges: Edges,
    crowd: bool,
    mask: Option<Box<Mask>>,
}

/// How the annotations of all files are read.
pub(super) struct Rules<'a> {
    pub(super) labels: HashMap<&'a str, u16>,
    /// Whether any file has a mask.
    pub(super) has_masks: bool,
    pub(super) corner_boxes: Option<bool>,
}

/// Whether the positions in a file are shares of their images instead of pixels.
#[derive(Clone, Copy)]
pub(super) struct Units {
    pub(super) boxes_are_shares: bool,
    pub(super) polygons_are_shares: bool,
}

impl Units {
    /// Fails if the boxes seem to be given by two corners, and the user has not decided.
    pub(super) fn of(
        name: &str,
        annotations: &[Annotation],
        size_of: impl Fn(&Annotation) -> Option<[f32; 2]>,
        corner_boxes: Option<bool>,
    ) -> anyhow::Result<Units> {
        let are_shares = |numbers: fn(&Annotation) -> Option<[f32; 4]>| {
            let most = annotations.iter().filter_map(numbers).flatten().reduce(f32::max);
            most.is_some_and(|most| most > 0.0 && most <= SHARE_MAX)
        };
        let boxes_are_shares = are_shares(Annotation::numbers);
        let unit = |size: [f32; 2]| if boxes_are_shares { [1.0; 2] } else { size };
        let sized = annotations
            .iter()
            .filter_map(|one| Some((one.numbers()?, unit(size_of(one)?))));
        if corner_boxes.is_none() && look_like_corners(sized) {
            bail!(
                "many boxes in {name} leave their images, but none would if their last two numbers were a corner instead of the width and \
                 the height; decide with --box-format xyxy or --box-format xywh"
            );
        }
        Ok(Units {
            boxes_are_shares,
            polygons_are_shares: are_shares(bounds),
        })
    }
}

fn bounds(annotation: &Annotation) -> Option<[f32; 4]> {
    annotation.segmentation.as_ref()?.bounds()
}

/// The objects in each image of a file. `sizes` are the widths and heights of its images.
pub(super) fn objects(
    name: &str,
    file: &mut Annotated,
    sizes: &[[f32; 2]],
    rules: &Rules<'_>,
    findings: &mut Findings,
) -> anyhow::Result<Vec<Vec<Object>>> {
    let annotations = std::mem::take(&mut file.annotations);
    let mut images = HashMap::new();
    for (at, image) in file.images.iter().enumerate() {
        ensure!(
            images.insert(&image.id, at).is_none(),
            "{name} has several images with id {}, so their boxes cannot be told apart; give each image its own id",
            shown(&image.id.to_string())
        );
    }
    let mut classes = HashMap::new();
    for category in &file.categories {
        let class = rules.labels[&*super::class_name(category)];
        ensure!(
            *classes.entry(&category.id).or_insert(class) == class,
            "{name} has several categories with id {}, so their boxes cannot be told apart; give each category its own id",
            shown(&category.id.to_string())
        );
    }
    let size_of = |one: &Annotation| Some(sizes[*images.get(&one.image_id)?]);
    let Units {
        boxes_are_shares,
        polygons_are_shares,
    } = Units::of(name, &annotations, size_of, rules.corner_boxes)?;
    if boxes_are_shares || polygons_are_shares {
        findings.notes.add(
            "files whose positions all lie within the first pixel, and were read as shares of the image",
            name,
        );
    }
    let unit = |are_shares: bool, at: usize| if are_shares { [1.0; 2] } else { sizes[at] };
    let mut all = Vec::from_iter(file.images.iter().map(|_| Vec::new()));
    for annotation in annotations {
        let class = annotation.category_id.as_ref().and_then(|id| classes.get(id));
        let (Some(&at), Some(&class)) = (images.get(&annotation.image_id), class) else {
            let category = annotation.category_id.map_or("none".into(), |id| id.to_string());
            let what = "annotations left out, because their image or category is not listed";
            findings.notes.add(
                what,
                format!("image {} with category {category} in {name}", annotation.image_id),
            );
            continue;
        };
        let (image, size) = (file.images[at].name(), sizes[at]);
        let (numbers, scale) = match (annotation.numbers(), bounds(&annotation)) {
            (Some(corners), _) if rules.corner_boxes == Some(true) => (corners, unit(boxes_are_shares, at)),
            (Some([left, top, width, height]), _) => (
                [left, top, left + width, top + height],
                unit(boxes_are_shares, at),
            ),
            (None, Some(bounds)) => {
                findings
                    .notes
                    .add("boxes that were drawn around their polygons", image);
                (bounds, unit(polygons_are_shares, at))
            }
            (None, None) => ([0.0; 4], size),
        };
        let whole = Edges(std::array::from_fn(|edge| numbers[edge] / scale[edge % 2]));
        let edges = whole.clipped();
        if !edges.is_valid() {
            findings.notes.add(
                "boxes left out, because they are empty or outside their image",
                image,
            );
            continue;
        }
        if (0..4).any(|edge| (whole.0[edge] - edges.0[edge]).abs() * size[edge % 2] > ROUNDING_PIXELS) {
            findings.notes.add("boxes clipped to their image", image);
        }
        let mask = annotation
            .segmentation
            .and_then(|one| one.mask(edges, unit(polygons_are_shares, at)));
        if rules.has_masks && mask.is_none() {
            findings.notes.add("boxes without a usable mask", image);
        }
        ensure!(
            all[at].len() < IMAGE_BOXES_MAX,
            "{} in {name} has more than the {IMAGE_BOXES_MAX} boxes allowed per image; cut it into tiles or leave it out",
            shown(image)
        );
        let crowd = annotation.iscrowd.is_some_and(|crowd| crowd.0 == 1.0);
        all[at].push(Object {
            class,
            edges,
            crowd,
            mask: mask.map(Box::new),
        });
    }
    Ok(all)
}

/// Whether a tenth of these boxes leave their images as COCO defines them, while all are valid as two corners.
fn look_like_corners(boxes: impl Iterator<Item = ([f32; 4], [f32; 2])>) -> bool {
    let (mut count, mut outside) = (0, 0);
    for ([left, top, third, fourth], [width, height]) in boxes {
        if third <= left || fourth <= top || third > width * SHARE_MAX || fourth > height * SHARE_MAX {
            return false;
        }
        count += 1;
        outside += usize::from(leaves([left, top, third, fourth], [width, height]));
    }
    outside >= 3 && 10 * outside >= count
}

/// Whether boxes of an unknown form can only be a corner and the sides: a tenth are impossible as two corners, and hardly any leave
/// their images. Shares of an image are never certain, because they often give the centre.
pub(super) fn are_surely_sides(boxes: &[([f32; 4], [f32; 2])]) -> bool {
    let reversed = boxes
        .iter()
        .filter(|([left, top, third, fourth], _)| third < left || fourth < top);
    let outside = boxes.iter().filter(|(numbers, size)| leaves(*numbers, *size));
    let are_pixels = boxes
        .iter()
        .flat_map(|(numbers, _)| numbers)
        .any(|&number| number > SHARE_MAX);
    boxes.is_empty()
        || are_pixels && 10 * reversed.count() >= boxes.len() && 50 * outside.count() <= boxes.len()
}

/// Whether a box as COCO defines it clearly leaves an image of this size.
fn leaves([left, top, width, height]: [f32; 4], size: [f32; 2]) -> bool {
    left + width > size[0] * 1.05 || top + height > size[1] * 1.05
}

impl Object {
    /// The object after its image of the size `from` has been placed in one of the size `to`. `None` if it is cropped away.
    pub(super) fn placed(&self, placement: Placement, from: Size, to: Size) -> Option<Instance> {
        let Object {
            class, edges, crowd, ..
        } = *self;
        let (visible, mask) = placement.moved(edges, self.mask.as_deref(), from, to)?;
        Some(Instance {
            class,
            edges: visible,
            crowd,
            mask: mask.filter(|mask| mask.share() > 0.0),
        })
    }
}
