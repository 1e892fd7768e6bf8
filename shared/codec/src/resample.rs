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
/// Number of rows that are scaled together. They are transposed, so that each source pixel is a long vector.
const TOGETHER: usize = 64;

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
}

/// Scales the rows, and then the columns.
#[multiversion(targets("x86_64+avx2"))]
fn convolved<const CHANNELS: usize>(picture: &Picture, across: &Taps, down: &Taps) -> Picture {
    // OpenCV keeps seven more bits between the passes, and shortens each product of the second.
    let is_opencv = down.bits == OPENCV_BITS;
    let (dropped, bits) = if is_opencv { (16, 2) } else { (0, down.bits) };
    let level = |sum: i32, bits: u32| ((sum + (1 << (bits - 1))) >> bits).clamp(0, 255);
    let width = across.each.len() * CHANNELS;
    let source_width = picture.size.width as usize * CHANNELS;
    let top = down.each.first().map_or(0, |(first, _)| *first);
    let bottom = down
        .each
        .last()
        .map_or(0, |(first, weights)| first + weights.len())
        .min(picture.size.height as usize);
    let mut rows = Vec::with_capacity((bottom - top) * across.each.len());
    let mut columns = vec![[[0_u8; CHANNELS]; TOGETHER]; picture.size.width as usize];
    let mut scaled = vec![[[0_i16; CHANNELS]; TOGETHER]; across.each.len()];
    for strip in picture.samples[top * source_width..bottom * source_width].chunks(TOGETHER * source_width) {
        let count = TOGETHER.min(strip.len() / source_width);
        for (nth, row) in (0..count).zip(strip.chunks_exact(source_width)) {
            for (column, pixel) in columns.iter_mut().zip(row.as_chunks().0) {
                column[nth] = *pixel;
            }
        }
        let mut sums = vec![0; count * CHANNELS];
        for ((first, weights), out) in across.each.iter().zip(&mut scaled) {
            sums.fill(0);
            for (column, &weight) in columns[*first..].iter().zip(weights) {
                for (sum, &sample) in sums.iter_mut().zip(column.as_flattened()) {
                    *sum += i32::from(sample) * weight;
                }
            }
            for (out, &sum) in out.as_flattened_mut().iter_mut().zip(&sums) {
                *out = if is_opencv {
                    sum >> 4
                } else {
                    level(sum, across.bits)
                } as i16;
            }
        }
        for nth in 0..count {
            rows.extend(scaled.iter().map(|column| column[nth]));
        }
    }
    let rows = rows.into_flattened();
    let mut samples = Vec::with_capacity(width * down.each.len());
    for (first, weights) in &down.each {
        let mut sums = vec![0; width];
        for (row, weight) in rows[(first - top) * width..].chunks_exact(width).zip(weights) {
            for (sum, &value) in sums.iter_mut().zip(row) {
                *sum += (i32::from(value) * weight) >> dropped;
            }
        }
        let start = samples.len();
        samples.resize(start + width, 0);
        for (sample, sum) in samples[start..].iter_mut().zip(sums) {
            *sample = level(sum, bits) as u8;
        }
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
fn weights(filter: Filter, pixel: u32, step: f64, from: u32) -> (usize, Vec<f64>) {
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
