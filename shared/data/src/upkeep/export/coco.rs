//! The boxes and masks of one split, in COCO format.

use imgcalc_shared::detection::{Instance, MASK_SIDE, Mask};
use imgcalc_shared::format::Size;
use serde_json::json;

/// Holds JSON text, which takes a fraction of the memory of values.
#[derive(Default)]
pub(super) struct Coco {
    images: Vec<String>,
    annotations: Vec<String>,
}

impl Coco {
    /// `labels` gives the dataset's label for each class of the image's part.
    pub(super) fn add(
        &mut self,
        path: &str,
        source: &str,
        size: Size,
        instances: &[Instance],
        labels: &[u16],
    ) {
        let id = self.images.len() + 1;
        let image = json!({"id": id, "file_name": path, "width": size.width, "height": size.height, "source": source});
        self.images.push(image.to_string());
        for instance in instances {
            let [left, top, ..] = instance.edges.0;
            let [width, height] = instance.edges.sides();
            let [across, down] = [size.width as f32, size.height as f32];
            let bbox = [left * across, top * down, width * across, height * down];
            let mut annotation = json!({
                "id": self.annotations.len() + 1,
                "image_id": id,
                "category_id": u32::from(labels[usize::from(instance.class)]) + 1,
                "bbox": bbox,
                "area": bbox[2] * bbox[3],
                "iscrowd": u8::from(instance.crowd),
            });
            if let Some(mask) = &instance.mask {
                let counts = run_lengths(mask, bbox, size);
                annotation["area"] = counts.iter().skip(1).step_by(2).sum::<u32>().into();
                annotation["segmentation"] = json!({"size": [size.height, size.width], "counts": counts});
            }
            self.annotations.push(annotation.to_string());
        }
    }

    pub(super) fn into_bytes(self, classes: &[String]) -> Vec<u8> {
        let category = |(name, id): (&String, u32)| json!({"id": id, "name": name}).to_string();
        let categories = classes.iter().zip(1..).map(category).collect();
        let [categories, images, annotations] =
            [categories, self.images, self.annotations].map(|list| list.join(",\n"));
        format!("{{\"info\":{{}},\"categories\":[{categories}],\n\"images\":[{images}],\n\"annotations\":[{annotations}]}}\n").into()
    }
}

/// The numbers of pixels outside and inside a mask in turn, column by column.
fn run_lengths(mask: &Mask, [left, top, width, height]: [f32; 4], size: Size) -> Vec<u32> {
    let cell = |pixel: u32, start: f32, length: f32| {
        let share = (pixel as f32 + 0.5 - start) / length;
        (0.0..1.0)
            .contains(&share)
            .then_some((share * MASK_SIDE as f32) as usize)
    };
    let mut counts = Vec::new();
    let mut run = 0;
    for column in 0..size.width {
        let across = cell(column, left, width);
        for row in 0..size.height {
            let is_inside = across
                .is_some_and(|across| cell(row, top, height).is_some_and(|down| mask.has(down, across)));
            if is_inside != (counts.len() % 2 == 1) {
                counts.push(std::mem::take(&mut run));
            }
            run += 1;
        }
    }
    counts.push(run);
    counts
}
