//! `make bench-codec`: how fast one core writes and reads columns, for generated images of 256×256 pixels and three channels.
//!
//! - `transform`: from pixels to coefficients, compared with rustdct; six block sizes in one pass, compared with one at a time.
//! - `columns`: writing a row group, decoding it (compared with copying memory), and decoding single images.
//!
//! `make bench-storage` uses real photographs and compares against other formats.

use imgcalc_bench::{Bench, Figures, Section, Table, anyhow, timed, timed_again};
use imgcalc_codec::column::{self, Decoding, Footer, Header};
use imgcalc_codec::encoded::{self, PlanesDecoder};
use imgcalc_codec::{Layout, Picture, Transform, Transforms, ycbcr_of};
use imgcalc_shared::format::{Family, Format, Sampling, Size};
use rustdct::{DctPlanner, TransformType2And3};
use std::hint::black_box;
use std::sync::Arc;

const SIZE: Size = Size {
    height: 256,
    width: 256,
};
const CHANNELS: u16 = 3;
const BLOCKS: [u16; 6] = [8, 16, 32, 64, 128, 256];
const SHAPES: [(u16, u16); 6] = [(8, 1), (8, 4), (8, 8), (32, 8), (128, 16), (256, 128)];
const QUANT: u16 = 50;
/// Number of images that are transformed in a round. Their pixels and values do not all fit into the L1 cache.
const TRANSFORMED: u64 = 4;
/// Number of values that are copied: more than fit into any cache.
const COPIED: usize = 1 << 25;
const SECTIONS: [Section<()>; 2] = [("transform", transform), ("columns", columns)];

fn main() -> anyhow::Result<()> {
    imgcalc_bench::run(file!(), &SECTIONS, |_| Ok(()))
}

fn transform(bench: &Bench, (): &mut ()) -> anyhow::Result<Vec<Table>> {
    let pictures: &Vec<Picture> = &(0..TRANSFORMED).map(picture).collect();
    let rounds = bench.quick_or(3, 15);
    let mut table = Table::new(
        "Pixels to coefficients, images/s",
        ["ours", "rustdct", "ours ÷ rustdct"],
    );
    for block in BLOCKS {
        for keep in [block / 2, block] {
            let mut ours = Transform::new(family(block), SIZE, CHANNELS)?;
            let mut theirs = RowColumn::new(block)?;
            let cells = speeds(
                pictures,
                rounds,
                [
                    &mut |picture| drop(black_box(ours.coefficients(picture, keep))),
                    &mut |picture| drop(black_box(theirs.coefficients(picture, keep))),
                ],
            );
            table.figures(format!("{block}/{keep}"), &cells);
        }
    }
    let families = BLOCKS.map(|block| (family(block), block));
    let mut together = Transforms::new(&families, SIZE, CHANNELS)?;
    let single = families.map(|(family, keep)| Ok((Transform::new(family, SIZE, CHANNELS)?, keep)));
    let mut single = single.into_iter().collect::<anyhow::Result<Vec<_>>>()?;
    let cells = speeds(
        pictures,
        rounds,
        [
            &mut |picture| drop(black_box(together.coefficients(picture))),
            &mut |picture| {
                for (transform, keep) in &mut single {
                    drop(black_box(transform.coefficients(picture, *keep)));
                }
            },
        ],
    );
    let mut passes = Table::new(
        "All six block sizes, images/s",
        ["in one pass", "one by one", "times faster"],
    );
    passes.figures("keep = block", &cells);
    Ok(vec![table, passes])
}

/// Images per second for two functions that are measured alternately, and their ratio.
fn speeds(pictures: &[Picture], rounds: usize, mut ways: [&mut dyn FnMut(&Picture); 2]) -> [f64; 3] {
    let mut speeds = Figures::default();
    for _ in 0..rounds {
        for (way, name) in ways.iter_mut().zip(["one", "other"]) {
            let ((), seconds) = timed_again(|| pictures.iter().for_each(&mut **way));
            speeds.push(name, pictures.len() as f64 / seconds);
        }
    }
    [
        speeds.median("one"),
        speeds.median("other"),
        speeds.ratio("one", "other"),
    ]
}

fn columns(bench: &Bench, (): &mut ()) -> anyhow::Result<Vec<Table>> {
    let pictures: Vec<Picture> = (0..bench.quick_or(64, 1024)).map(picture).collect();
    let title = format!(
        "{} images in one column object and in separate files, q = {QUANT}; a copy moves as many values as are decoded",
        pictures.len()
    );
    let head = [
        "column written, images/s",
        "chunk by chunk, images/s",
        "% of a copy's speed",
        "into planes, images/s",
        "% of a copy's speed",
        "`.ic` files into planes, images/s",
    ];
    let mut table = Table::new(title, head);
    let count = pictures.len();
    let (from, mut to) = (vec![1_i16; COPIED], vec![2_i16; COPIED]);
    for (block, keep) in SHAPES {
        bench.progress(&format!("columns: {block}/{keep}"));
        let format = Format::new(Sampling::Full, block, keep, QUANT)?;
        let layout = Layout::new(format.family(), SIZE, CHANNELS)?;
        let mut transform = Transform::new(format.family(), SIZE, CHANNELS)?;
        let images = pictures.iter().map(|picture| transform.values(picture, format));
        let images: Vec<Vec<i16>> = images.collect::<Result<_, _>>()?;
        let header = Header {
            family: format.family(),
            quant: QUANT.into(),
            size: SIZE,
            channels: CHANNELS,
            keep,
            first_image: 0,
            images: count as u32,
        };
        let object = column::write(&header, &images)?;
        let footer = footer(&object)?;
        let files = pictures.iter().map(|picture| encoded::encode(picture, format));
        let files: Vec<Vec<u8>> = files.collect::<Result<_, _>>()?;
        let mut chunks = vec![0; layout.values(keep) * count];
        let mut planes = vec![0; layout.plane_values(keep) * count];
        let (mut buffers, mut decoder) = (Decoding::default(), PlanesDecoder::default());
        let mut speeds = Figures::default();
        for _ in 0..bench.quick_or(3, 9) {
            let mut push = |name: &str, seconds: f64| speeds.push(name, count as f64 / seconds);
            let (done, seconds) = timed(|| column::write(&header, &images));
            done?;
            push("written", seconds);
            let (done, seconds) =
                timed_again(|| footer.chunks_into(&object, keep, QUANT, &mut chunks, &mut buffers));
            done?;
            push("chunks", seconds);
            let all = 0..count as u32;
            let (done, seconds) = timed_again(|| {
                footer.planes_into(&object, keep, QUANT, all.clone(), &mut planes, &mut buffers)
            });
            done?;
            push("planes", seconds);
            let (done, seconds) =
                timed(|| files.iter().try_for_each(|file| decoder.decode(file).map(|_| ())));
            done?;
            push("files", seconds);
            let ((), seconds) = timed_again(|| to.copy_from_slice(black_box(&from)));
            // Scaled to the number of decoded values.
            push("chunks copied", seconds * chunks.len() as f64 / COPIED as f64);
            push("planes copied", seconds * planes.len() as f64 / COPIED as f64);
        }
        let cells = [
            speeds.median("written"),
            speeds.median("chunks"),
            100.0 * speeds.ratio("chunks", "chunks copied"),
            speeds.median("planes"),
            100.0 * speeds.ratio("planes", "planes copied"),
            speeds.median("files"),
        ];
        table.figures(format!("{block}/{keep}"), &cells);
    }
    Ok(vec![table])
}

fn footer(object: &[u8]) -> anyhow::Result<Footer> {
    Ok(Footer::read(object.len() as u64, object)?)
}

fn family(block: u16) -> Family {
    Family::new(Sampling::Full, block)
}

/// Slopes at several scales, a weak colour cast and noise. As in photographs, coefficients decrease with frequency.
fn picture(seed: u64) -> Picture {
    let mut noise = seed;
    let mut samples = Vec::new();
    for row in 0..u64::from(SIZE.height) {
        for column in 0..u64::from(SIZE.width) {
            let slopes =
                [7_u64, 31, 97].map(|length| (seed * 31 + row * 2 + column * 3) % length * 60 / length);
            for channel in 0..u64::from(CHANNELS) {
                noise = noise.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                samples.push((slopes.iter().sum::<u64>() + channel * 10 + (noise >> 61)) as u8);
            }
        }
    }
    Picture::new(SIZE, CHANNELS, samples).expect("the number of samples matches the size")
}

/// Computes the same values with rustdct: block by block, first the rows, then the columns.
struct RowColumn {
    layout: Layout,
    dct: Arc<dyn TransformType2And3<f64>>,
    scale: Vec<f64>,
    scratch: Vec<f64>,
}

impl RowColumn {
    fn new(block: u16) -> anyhow::Result<RowColumn> {
        let dct = DctPlanner::new().plan_dct2(block.into());
        Ok(RowColumn {
            layout: Layout::new(family(block), SIZE, CHANNELS)?,
            scale: (0..block)
                .map(|frequency| (if frequency == 0 { 1.0 } else { 2.0 } / f64::from(block)).sqrt())
                .collect(),
            scratch: vec![0.0; dct.get_scratch_len()],
            dct,
        })
    }

    fn coefficients(&mut self, picture: &Picture, keep: u16) -> Vec<i16> {
        let side = self.scale.len();
        let (block, blocks) = (self.layout.family().block, self.layout.blocks());
        let (width, per_row) = (SIZE.width as usize, self.layout.grid().width as usize);
        let (pixels, _) = picture.samples.as_chunks::<3>();
        let levels: Vec<[f64; 3]> = pixels.iter().map(|&pixel| ycbcr_of(pixel)).collect();
        let mut values = vec![0; self.layout.values(keep)];
        let mut square = vec![0.0; side * side];
        let mut turned = vec![0.0; side * side];
        for channel in 0..CHANNELS {
            for at in 0..blocks {
                let (u, v) = (at / per_row, at % per_row);
                for (r, row) in square.chunks_exact_mut(side).enumerate() {
                    let levels = &levels[(u * side + r) * width + v * side..][..side];
                    for (pixel, level) in row.iter_mut().zip(levels) {
                        *pixel = level[usize::from(channel)];
                    }
                    self.dct.process_dct2_with_scratch(row, &mut self.scratch);
                }
                for (j, column) in turned.chunks_exact_mut(side).enumerate().take(keep.into()) {
                    for (level, row) in column.iter_mut().zip(square.chunks_exact(side)) {
                        *level = row[j];
                    }
                    self.dct.process_dct2_with_scratch(column, &mut self.scratch);
                }
                for diagonal in 0..keep {
                    let start = self.layout.run_start(diagonal, channel);
                    for (nth, (i, j)) in family(block).cells(diagonal).enumerate() {
                        let (i, j) = (usize::from(i), usize::from(j));
                        let coefficient = turned[j * side + i] * self.scale[i] * self.scale[j];
                        let snapped = (coefficient * 1_048_576.0).round() / 1_048_576.0;
                        values[start + nth * blocks + at] = snapped.round() as i16;
                    }
                }
            }
        }
        values
    }
}
