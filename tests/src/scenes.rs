//! A dataset for detection in COCO's layout: garments from Fashion-MNIST on textured backgrounds, with boxes and masks.

use crate::dice::Dice;
use crate::root;
use flate2::read::GzDecoder;
use image::imageops::{FilterType, resize};
use image::{GrayImage, Rgb, RgbImage};
use serde_json::{Value, json};
use std::io::Read;
use std::path::Path;

const CLASSES: [&str; 10] = [
    "t-shirt", "trousers", "pullover", "dress", "coat", "sandal", "shirt", "trainer", "bag", "boot",
];
/// Side of an image in Fashion-MNIST, in pixels.
const GARMENT_SIDE: u32 = 28;
const GARMENTS_MAX: u32 = 4;
/// Darker pixels of a garment's image are its background.
const LEVEL_MIN: u8 = 20;
/// Attempts to find a free place for a garment.
const TRIES: u32 = 20;

/// Writes square scenes with one to four garments each. No garment appears twice, so there can be at most 15,000
/// training and 2,500 validation images.
pub fn write(folder: &Path, side: u32, [train, validation]: [u32; 2]) -> anyhow::Result<()> {
    let mut dice = Dice::new(1);
    std::fs::create_dir_all(folder.join("annotations"))?;
    for (split, source, count) in [("train", "train", train), ("val", "t10k", validation)] {
        std::fs::create_dir_all(folder.join(split))?;
        let garments = (GARMENTS_MAX * count) as usize;
        let pixels = GARMENT_SIDE.pow(2) as usize;
        let levels = read(&format!("{source}-images-idx3-ubyte.gz"), 16, garments * pixels)?;
        let classes = read(&format!("{source}-labels-idx1-ubyte.gz"), 8, garments)?;
        let mut garments = levels.chunks(pixels).zip(classes);
        let (mut images, mut annotations) = (Vec::new(), Vec::new());
        for id in 0..count {
            let (mut scene, mut taken) = (background(side, &mut dice), Vec::new());
            for (levels, class) in garments
                .by_ref()
                .take(1 + dice.below(GARMENTS_MAX.into()) as usize)
            {
                if let Some(mut annotation) = place(&mut scene, levels, &mut taken, &mut dice) {
                    annotation["id"] = annotations.len().into();
                    (annotation["image_id"], annotation["category_id"]) = (id.into(), class.into());
                    annotations.push(annotation);
                }
            }
            let name = format!("{id}.png");
            scene.save(folder.join(split).join(&name))?;
            images.push(json!({ "id": id, "file_name": name, "width": side, "height": side }));
        }
        let categories = (0..)
            .zip(CLASSES)
            .map(|(id, name)| json!({ "id": id, "name": name }));
        let file =
            json!({ "images": images, "annotations": annotations, "categories": Vec::from_iter(categories) });
        std::fs::write(
            folder.join(format!("annotations/instances_{split}.json")),
            file.to_string(),
        )?;
    }
    Ok(())
}

/// The first bytes after the header of a file of Fashion-MNIST.
fn read(name: &str, header: usize, count: usize) -> anyhow::Result<Vec<u8>> {
    let file = std::fs::File::open(root().join(".deps/fashion-mnist").join(name))?;
    let mut bytes = vec![0; header + count];
    GzDecoder::new(file).read_exact(&mut bytes)?;
    Ok(bytes.split_off(header))
}

/// Waves of a random colour, direction and length, with noise.
fn background(side: u32, dice: &mut Dice) -> RgbImage {
    let colour = [0; 3].map(|_| 25.0 + 45.0 * dice.share());
    let [across, down] = [0; 2].map(|_| dice.share() - 0.5);
    RgbImage::from_fn(side, side, |x, y| {
        let texture = 15.0 * (across * f64::from(x) + down * f64::from(y)).sin() + 10.0 * dice.share();
        Rgb(colour.map(|level| (level + texture) as u8))
    })
}

/// Draws a garment in a random size and tint where there is no other one, and returns its box and mask. `taken` has
/// the left, top and side of the squares that are in use.
fn place(scene: &mut RgbImage, levels: &[u8], taken: &mut Vec<[u32; 3]>, dice: &mut Dice) -> Option<Value> {
    let side = scene.width();
    let mut squares = (0..TRIES).map(|_| {
        let size = (f64::from(side) * (0.3 + 0.25 * dice.share())) as u32;
        let [left, top] = [0; 2].map(|_| dice.below((side - size + 1).into()) as u32);
        [left, top, size]
    });
    let are_apart =
        |a: &[u32; 3], b: &[u32; 3]| (0..2).any(|at| a[at] + a[2] <= b[at] || b[at] + b[2] <= a[at]);
    let [left, top, size] = squares.find(|square| taken.iter().all(|other| are_apart(square, other)))?;
    taken.push([left, top, size]);
    let garment = GrayImage::from_raw(GARMENT_SIDE, GARMENT_SIDE, levels.to_vec())?;
    let garment = resize(&garment, size, size, FilterType::Triangle);
    let tint = [0; 3].map(|_| 0.55 + 0.2 * dice.share());
    // Column by column, the order of COCO's runs.
    let (mut counts, mut end, mut edges) = (Vec::<u32>::new(), 0, [side, side, 0, 0]);
    for (x, y) in (left..left + size).flat_map(|x| (top..top + size).map(move |y| (x, y))) {
        let level = garment[(x - left, y - top)][0];
        if level < LEVEL_MIN {
            continue;
        }
        scene[(x, y)] = Rgb(tint.map(|tint| (64.0 + tint * f64::from(level)) as u8));
        edges = [
            edges[0].min(x),
            edges[1].min(y),
            edges[2].max(x + 1),
            edges[3].max(y + 1),
        ];
        let at = x * side + y;
        match counts.last_mut() {
            Some(run) if at == end => *run += 1,
            _ => counts.extend([at - end, 1]),
        }
        end = at + 1;
    }
    counts.push(side * side - end);
    let [left, top, right, bottom] = edges;
    Some(json!({
        "bbox": [left, top, right.checked_sub(left)?, bottom - top],
        "segmentation": { "size": [side, side], "counts": counts },
        "iscrowd": 0,
    }))
}
