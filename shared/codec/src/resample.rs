//! Resizes pictures to the very levels that Pillow and PyTorch give, and to within one level of OpenCV's. [`Picture::scaled`] is faster,
//! but rounds in another order, and a model notices that. All three scale one axis after the other, with weights in fixed point.

use crate::Picture;
use imgcalc_shared::fit::{Filter, Frame, Resize, Steps};
use imgcalc_shared::format::Size;
use multiversion::multiversion;
use std::f64::consts::PI;
use std::ops::Range;

/// The bits after the point in the weights of Pillow, and of OpenCV.
const PILLOW_BITS: u32 = 22;
const OPENCV_BITS: u32 = 11;
/// Number of sums that stay in registers. Rows are transposed, so that a source pixel of several rows fills them.
const LANES: usize = 48;
/// Number of pixels that are transposed after one check of bounds.
const RUN: usize = 8;

/// How one axis is scaled.
struct Taps {
    /// For each pixel of the result, its first source pixel and the weights from there on.
    each: Vec<(usize, Vec<i32>)>,
    bits: u32,
}

impl Picture {
    /// The picture as a model with this input gets it.
    ///
    /// # Panics
    /// If the picture is empty, or lacks samples.
    pub fn resized(&self, resize: Resize, input: Size) -> Picture {
        if let Some(via) = resize.via {
            return self.resized(Resize { via: None, ..resize }, via).picked(input);
        }
        let Steps {
            scaled,
            copied,
            result,
        } = resize.frame.steps(self.size, input);
        if scaled == self.size {
            return self
                .clone()
                .cropped(copied.source)
                .padded(copied.target, result, Frame::GREY);
        }
        let part = copied.source;
        let across = Taps::new(
            resize.filter,
            self.size.width,
            scaled.width,
            part.left..part.left + part.size.width,
        );
        let down = Taps::new(
            resize.filter,
            self.size.height,
            scaled.height,
            part.top..part.top + part.size.height,
        );
        let convolve = if self.channels == 1 {
            convolved::<1>
        } else {
            convolved::<3>
        };
        let same = |pixels: u32| Taps::new(Filter::Nearest, pixels, pixels, 0..pixels);
        // Pillow 13 scales the columns first if the height shrinks by more than twice as many pixels as the width.
        let is_tall =
            self.size.height.saturating_sub(scaled.height) > 2 * self.size.width.saturating_sub(scaled.width);
        let picture = if is_tall
            && matches!(
                resize.filter,
                Filter::Bilinear | Filter::Bicubic | Filter::Lanczos
            ) {
            convolve(
                &convolve(self, &same(self.size.width), &down),
                &across,
                &same(part.size.height),
            )
        } else {
            convolve(self, &across, &down)
        };
        picture.padded(copied.target, result, Frame::GREY)
    }

    /// The pixel under each centre. Unlike [`Filter::Nearest`], it is found in integers, as `worker/export/model_input.py` does.
    fn picked(&self, size: Size) -> Picture {
        let channels = usize::from(self.channels);
        let columns: Vec<usize> = picked(self.size.width, size.width).collect();
        let runs: Vec<&[usize]> = columns.chunk_by(|a, b| a + 1 == *b).collect();
        let mut samples = Vec::with_capacity(size.height as usize * columns.len() * channels);
        for row in picked(self.size.height, size.height) {
            for run in &runs {
                let first = row * self.size.width as usize + run[0];
                samples.extend_from_slice(&self.samples[first * channels..][..run.len() * channels]);
            }
        }
        Picture {
            size,
            channels: self.channels,
            samples,
        }
    }
}

/// For each of `to` pixels, which of `from` lies under its centre.
pub(crate) fn picked(from: u32, to: u32) -> impl Iterator<Item = usize> {
    (0..u64::from(to)).map(move |at| ((2 * at + 1) * u64::from(from) / (2 * u64::from(to))) as usize)
}

/// Scales the rows, and then the columns.
#[multiversion(targets("x86_64+avx2"))]
fn convolved<const CHANNELS: usize>(picture: &Picture, across: &Taps, down: &Taps) -> Picture {
    // OpenCV keeps seven more bits between the passes, and shortens each product of the second.
    let is_opencv = down.bits == OPENCV_BITS;
    let (dropped, bits) = if is_opencv { (16, 2) } else { (0, down.bits) };
    let shift = if is_opencv { 4 } else { across.bits };
    let half = if is_opencv { 0 } else { 1 << (shift - 1) };
    let most = if is_opencv { i16::MAX.into() } else { 255 };
    let level = |sum: i32| ((sum + (1 << (bits - 1))) >> bits).clamp(0, 255);
    let width = across.each.len() * CHANNELS;
    let source_width = picture.size.width as usize * CHANNELS;
    let top = down.each.first().map_or(0, |(first, _)| *first);
    let bottom = down
        .each
        .last()
        .map_or(0, |(first, weights)| first + weights.len())
        .min(picture.size.height as usize);
    // A pixel is moved as four samples, which takes one instruction. So rows and columns have room after their last pixel.
    let vectors = (width + RUN * CHANNELS + 4).div_ceil(LANES);
    let mut rows = vec![[0_i16; LANES]; (bottom - top) * vectors];
    let mut columns = vec![[0_u8; LANES + 4]; picture.size.width as usize];
    let mut scaled = vec![[0_i16; LANES + 4]; across.each.len().next_multiple_of(RUN)];
    let together = LANES / CHANNELS;
    let strips = picture.samples[top * source_width..bottom * source_width].chunks(together * source_width);
    for (strip, rows) in strips.zip(rows.chunks_mut(together * vectors)) {
        for (nth, row) in (0..together).zip(strip.chunks_exact(source_width)) {
            let lane = nth * CHANNELS;
            let mut done = 0;
            while let Some(pixels) = row.get(done * CHANNELS..(done + RUN) * CHANNELS + 4) {
                let columns = &mut columns[done..done + RUN];
                for at in 0..RUN {
                    columns[at][lane..lane + 4].copy_from_slice(&pixels[at * CHANNELS..][..4]);
                }
                done += RUN;
            }
            for (column, pixel) in columns[done..]
                .iter_mut()
                .zip(row[done * CHANNELS..].chunks_exact(CHANNELS))
            {
                column[lane..lane + CHANNELS].copy_from_slice(pixel);
            }
        }
        for ((first, weights), out) in across.each.iter().zip(&mut scaled) {
            let mut sums = [0; LANES];
            for (column, &weight) in columns[*first..].iter().zip(weights) {
                for lane in 0..LANES {
                    sums[lane] += i32::from(column[lane]) * weight;
                }
            }
            for lane in 0..LANES {
                out[lane] = ((sums[lane] + half) >> shift).max(0).min(most) as i16;
            }
        }
        for (nth, row) in (0..together).zip(rows.chunks_exact_mut(vectors)) {
            let row = row.as_flattened_mut();
            for (run, columns) in scaled.as_chunks::<RUN>().0.iter().enumerate() {
                let pixels = &mut row[run * RUN * CHANNELS..][..RUN * CHANNELS + 4];
                for at in 0..RUN {
                    pixels[at * CHANNELS..][..4].copy_from_slice(&columns[at][nth * CHANNELS..][..4]);
                }
            }
        }
    }
    let mut samples = Vec::with_capacity(width * down.each.len());
    let mut row = vec![[0; LANES]; vectors];
    for (first, weights) in &down.each {
        for (at, out) in row.iter_mut().enumerate() {
            let mut sums = [0; LANES];
            for (source, &weight) in (first - top..bottom - top).zip(weights) {
                let values = &rows[source * vectors + at];
                for lane in 0..LANES {
                    sums[lane] += (i32::from(values[lane]) * weight) >> dropped;
                }
            }
            for lane in 0..LANES {
                out[lane] = level(sums[lane]) as u8;
            }
        }
        samples.extend_from_slice(&row.as_flattened()[..width]);
    }
    Picture {
        size: Size {
            height: down.each.len() as u32,
            width: across.each.len() as u32,
        },
        channels: picture.channels,
        samples,
    }
}

impl Taps {
    /// For a part of the result of scaling `from` pixels to `to`.
    fn new(filter: Filter, from: u32, to: u32, part: Range<u32>) -> Taps {
        let step = f64::from(from) / f64::from(to);
        // PyTorch's precision depends on the largest weight, which is often at an edge.
        let edges = [0, to - 1].map(|pixel| weights(filter, pixel, step, from));
        let exact = Vec::from_iter(part.map(|pixel| weights(filter, pixel, step, from)));
        let largest = exact
            .iter()
            .chain(&edges)
            .flat_map(|(_, weights)| weights)
            .copied()
            .fold(0.0, f64::max);
        let fixed = |weight: f64, bits: u32| (weight * f64::from(1 << bits)).round() as i32;
        let bits = match filter {
            Filter::OpenCv => OPENCV_BITS,
            Filter::TorchBilinear | Filter::TorchBicubic => (1..PILLOW_BITS)
                .find(|bits| fixed(largest, bits + 1) > i16::MAX.into())
                .unwrap_or(PILLOW_BITS),
            _ => PILLOW_BITS,
        };
        let each = exact.into_iter().map(|(first, weights)| {
            (
                first,
                weights.into_iter().map(|weight| fixed(weight, bits)).collect(),
            )
        });
        Taps {
            each: each.collect(),
            bits,
        }
    }
}

/// The first source pixel for a pixel of the result, and weights that add up to 1.
pub(crate) fn weights(filter: Filter, pixel: u32, step: f64, from: u32) -> (usize, Vec<f64>) {
    let centre = (f64::from(pixel) + 0.5) * step;
    let (radius, kernel): (f64, fn(f64) -> f64) = match filter {
        Filter::Nearest => {
            // Pillow adds up the steps, and the errors of that sum decide between two equally near pixels.
            let centre = (0..pixel).fold(step / 2.0, |sum, _| sum + step);
            return (centre as usize, vec![1.0]);
        }
        Filter::Bilinear | Filter::TorchBilinear | Filter::OpenCv => (1.0, |x| 1.0 - x),
        Filter::Bicubic | Filter::TorchBicubic => (2.0, |x| {
            if x < 1.0 {
                (1.5 * x - 2.5) * x * x + 1.0
            } else {
                0.5 * (1.0 - x) * (2.0 - x).powi(2)
            }
        }),
        Filter::Lanczos => (3.0, |x| {
            if x == 0.0 {
                1.0
            } else {
                3.0 * (PI * x).sin() * (PI * x / 3.0).sin() / (PI * x).powi(2)
            }
        }),
    };
    let spread = if filter == Filter::OpenCv {
        1.0
    } else {
        step.max(1.0)
    };
    let [first, end] = [-radius, radius].map(|offset| ((centre + offset * spread + 0.5) as u32).min(from));
    let raw =
        Vec::from_iter((first..end).map(|source| kernel((f64::from(source) + 0.5 - centre).abs() / spread)));
    let sum: f64 = raw.iter().sum();
    (
        first as usize,
        raw.into_iter().map(|weight| weight / sum).collect(),
    )
}
