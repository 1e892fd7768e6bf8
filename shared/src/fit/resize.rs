//! The ways in which timm, transformers, torchvision and YOLO bring an image to a model's input. Sizes are rounded as they round
//! them, because a shift of one pixel changes more answers than a good JPEG file does.

use super::{Padding, Placement, SIDE_MAX, Window, centred};
use crate::format::Size;
use std::fmt;
use std::str::FromStr;

/// How pixels are interpolated. Those without a library in their name are Pillow's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Filter {
    /// The pixel under the centre.
    Nearest,
    /// A triangle that covers all source pixels.
    Bilinear,
    /// Catmull-Rom.
    Bicubic,
    /// Three lobes.
    Lanczos,
    /// PyTorch's for 8-bit tensors, whose weights have fewer digits than Pillow's.
    TorchBilinear,
    /// The same for bicubic.
    TorchBicubic,
    /// OpenCV's `INTER_LINEAR`, which skips pixels when it shrinks.
    OpenCv,
}

/// What part of an image a model sees, and how large.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[expect(missing_docs, reason = "the fields are lengths in pixels")]
pub enum Frame {
    /// The whole image fills the input.
    Stretch,
    /// The shorter side gets this length, and the input is cut from the middle. Half a pixel is rounded to even, as in torchvision.
    Crop(u16),
    /// The same, but half a pixel is rounded down, as in transformers.
    CropFloor(u16),
    /// Like [`Frame::Crop`], but both sides get this length.
    Squash(u16),
    /// The whole image keeps its proportions, and is centred on [`Frame::GREY`].
    Letterbox,
    /// The shorter side gets the first length, unless the longer would exceed the second. The input has no fixed size.
    Shorter(u16, u16),
    /// The model takes the image as it is.
    Unchanged,
    /// Like [`Frame::Shorter`], but the sides are then rounded down to multiples of the third number, as for YOLOS.
    ShorterFloor(u16, u16, u16),
    /// The image's own sides are rounded down to multiples of this number, as for GLPN.
    Multiple(u16),
    /// The image keeps its proportions, and becomes as large as fits this size.
    Within { height: u16, width: u16 },
    /// The image is scaled to this height or this width, whichever changes it less. Its sides are rounded to multiples, as for DPT.
    Near { height: u16, width: u16, multiple: u16 },
    /// A [`Frame::Letterbox`] of this size, whose border is shortened by as many whole strides as it has.
    Strided { height: u16, width: u16, stride: u16 },
    /// The image becomes as large as `count` square patches allow, with its sides rounded up to whole patches, as for SigLIP 2 NaFlex.
    Patches { count: u16, side: u16 },
    /// A [`Frame::Letterbox`] with another border.
    Padded(Padding),
}

/// A frame and a filter, written `crop-256:bicubic`, or `crop-342:bicubic:299x299` with `via`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Resize {
    /// The sizes.
    pub frame: Frame,
    /// The interpolation.
    pub filter: Filter,
    /// If set, they make an input of this size, whose rows and columns are then repeated or left out. ONNX can do that exactly.
    pub via: Option<Size>,
}

/// What happens to one image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Steps {
    /// It is scaled to this size.
    pub scaled: Size,
    /// A part of that is copied to the result.
    pub copied: Placement,
    /// The size of the result.
    pub result: Size,
}

const FILTERS: [(Filter, &str); 7] = [
    (Filter::Nearest, "nearest"),
    (Filter::Bilinear, "bilinear"),
    (Filter::Bicubic, "bicubic"),
    (Filter::Lanczos, "lanczos"),
    (Filter::TorchBilinear, "torch-bilinear"),
    (Filter::TorchBicubic, "torch-bicubic"),
    (Filter::OpenCv, "opencv"),
];

impl Frame {
    /// The level of a letterbox's border, as in YOLO.
    pub const GREY: u8 = 114;
    /// Maximum length in a frame's name, in pixels.
    const LENGTH_MAX: u16 = 4096;

    /// Whether every image ends at the input's size.
    pub fn is_fixed(self) -> bool {
        matches!(
            self,
            Frame::Stretch
                | Frame::Crop(_)
                | Frame::CropFloor(_)
                | Frame::Squash(_)
                | Frame::Letterbox
                | Frame::Padded(_)
        )
    }

    /// The border, if it leaves one.
    pub fn padding(self) -> Padding {
        if let Frame::Padded(padding) = self {
            padding
        } else {
            Padding::USUAL
        }
    }

    /// Where a picture of this size lies in the result.
    fn place(self, size: Size, result: Size) -> Window {
        centred(size, if self.padding().is_at_end { size } else { result })
    }

    /// Whether it changes an image's proportions.
    pub fn stretches(self) -> bool {
        matches!(
            self,
            Frame::Stretch
                | Frame::Squash(_)
                | Frame::ShorterFloor(..)
                | Frame::Multiple(_)
                | Frame::Near { .. }
                | Frame::Patches { .. }
        )
    }

    /// For an image of the size `from`.
    pub fn steps(self, from: Size, input: Size) -> Steps {
        let scaled = self.scaled(from, input);
        let result = if let Frame::Strided {
            height,
            width,
            stride,
        } = self
        {
            let padded =
                |side: u32, most: u16| side + u32::from(most).saturating_sub(side) % u32::from(stride.max(1));
            Size {
                height: padded(scaled.height, height),
                width: padded(scaled.width, width),
            }
        } else if self.is_fixed() {
            input
        } else {
            scaled
        };
        let size = Size {
            height: scaled.height.min(result.height),
            width: scaled.width.min(result.width),
        };
        let half = |spare: u32| spare / 2 + u32::from(spare % 4 == 3 && !matches!(self, Frame::CropFloor(_)));
        let source = Window {
            top: half(scaled.height - size.height),
            left: half(scaled.width - size.width),
            size,
        };
        Steps {
            scaled,
            copied: Placement {
                source,
                target: self.place(size, result),
            },
            result,
        }
    }

    fn scaled(self, from: Size, input: Size) -> Size {
        let sides = [from.height, from.width].map(f64::from);
        let short = sides[0].min(sides[1]);
        let long = sides[0].max(sides[1]);
        let with_shorter = |length: f64| {
            sides.map(|side| {
                if side == short {
                    length.round_ties_even()
                } else {
                    length * side / short
                }
            })
        };
        let within = |height: f64, width: f64| {
            let factor = (height / sides[0]).min(width / sides[1]);
            sides.map(|side| side * factor)
        };
        let multiples = |sides: [f64; 2], multiple: u16, round: fn(f64) -> f64| {
            sides.map(|side| round(side / f64::from(multiple)).max(1.0) * f64::from(multiple))
        };
        let scaled = match self {
            Frame::Stretch => return input,
            Frame::Unchanged => sides,
            Frame::Squash(length) => [length.into(); 2],
            Frame::Crop(length) | Frame::CropFloor(length) => with_shorter(length.into()),
            Frame::Padded(padding) if padding.is_at_end => within(input.height.into(), input.width.into()),
            Frame::Letterbox | Frame::Padded(_) => {
                within(input.height.into(), input.width.into()).map(f64::round_ties_even)
            }
            Frame::Strided { height, width, .. } => {
                within(height.into(), width.into()).map(f64::round_ties_even)
            }
            Frame::Within { height, width } => within(height.into(), width.into()),
            Frame::Multiple(multiple) => multiples(sides, multiple, f64::floor),
            Frame::Patches { count, side } => {
                let times = |factor: f64| multiples(sides.map(|length| length * factor), side, f64::ceil);
                // transformers bisects this range. The exact factor would sometimes give one more row of patches.
                let mut low = 1e-6;
                let mut high = 100.0;
                while high - low >= 1e-5 {
                    let middle = (low + high) / 2.0;
                    let [height, width] = times(middle);
                    if height * width <= f64::from(count) * f64::from(side) * f64::from(side) {
                        low = middle;
                    } else {
                        high = middle;
                    }
                }
                times(low)
            }
            Frame::Near {
                height,
                width,
                multiple,
            } => {
                let down = f64::from(height) / sides[0];
                let across = f64::from(width) / sides[1];
                let factor = if (1.0 - across).abs() < (1.0 - down).abs() {
                    across
                } else {
                    down
                };
                multiples(sides.map(|side| side * factor), multiple, f64::round_ties_even)
            }
            Frame::ShorterFloor(length, most, multiple) => {
                let length = f64::from(length).min(f64::from(most) * short / long);
                // YOLOS scales a tall image even if its width is right already.
                let is_right = length.round_ties_even() == short && from.height <= from.width;
                multiples(
                    if is_right { sides } else { with_shorter(length) },
                    multiple,
                    f64::floor,
                )
            }
            Frame::Shorter(length, most) => {
                let length = f64::from(length).min(f64::from(most) * short / long);
                if length.round_ties_even() == short {
                    sides
                } else {
                    with_shorter(length)
                }
            }
        };
        let [height, width] = scaled.map(|side| (side as u32).max(1));
        Size { height, width }
    }
}

impl Resize {
    /// Stretching with this filter.
    pub fn stretch(filter: Filter) -> Resize {
        Resize {
            frame: Frame::Stretch,
            filter,
            via: None,
        }
    }

    /// See [`super::Fit::placement`]. The part of the image is rounded to whole pixels.
    pub(super) fn placement(self, from: Size, to: Size) -> Placement {
        let steps = self.frame.steps(from, self.via.unwrap_or(to));
        let Steps { scaled, copied, .. } = steps;
        let used = |own: u32, part: u32, whole: u32| {
            (u64::from(own) * u64::from(part)).div_ceil(whole.into()) as u32
        };
        let size = Size {
            height: used(from.height, copied.source.size.height, scaled.height),
            width: used(from.width, copied.source.size.width, scaled.width),
        };
        let filled = Size {
            height: used(to.height, copied.target.size.height, steps.result.height),
            width: used(to.width, copied.target.size.width, steps.result.width),
        };
        Placement {
            source: centred(size, from),
            target: self.via.map_or(copied.target, |_| self.frame.place(filled, to)),
        }
    }
}

impl fmt::Display for Filter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(FILTERS[*self as usize].1)
    }
}

impl FromStr for Filter {
    type Err = String;

    fn from_str(text: &str) -> Result<Filter, String> {
        let found = FILTERS.iter().find(|(_, name)| *name == text);
        found
            .map(|(filter, _)| *filter)
            .ok_or_else(|| format!("write one of {}", FILTERS.map(|(_, name)| name).join(", ")))
    }
}

impl fmt::Display for Frame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Frame::Stretch => f.write_str("stretch"),
            Frame::Crop(length) => write!(f, "crop-{length}"),
            Frame::CropFloor(length) => write!(f, "crop-{length}-floor"),
            Frame::Squash(length) => write!(f, "squash-{length}"),
            Frame::Letterbox => f.write_str("letterbox"),
            Frame::Padded(padding) => {
                let side = if padding.is_at_end { "-end" } else { "" };
                write!(f, "pad-{}{side}", padding.colour_text())
            }
            Frame::Shorter(length, most) => write!(f, "shorter-{length}-{most}"),
            Frame::Unchanged => f.write_str("none"),
            Frame::ShorterFloor(length, most, multiple) => write!(f, "shorter-{length}-{most}-{multiple}"),
            Frame::Multiple(multiple) => write!(f, "multiple-{multiple}"),
            Frame::Patches { count, side } => write!(f, "patches-{count}-{side}"),
            Frame::Within { height, width } => write!(f, "within-{height}x{width}"),
            Frame::Near {
                height,
                width,
                multiple,
            } => write!(f, "near-{height}x{width}-{multiple}"),
            Frame::Strided {
                height,
                width,
                stride,
            } => write!(f, "letterbox-{height}x{width}-{stride}"),
        }
    }
}

impl FromStr for Frame {
    type Err = String;

    fn from_str(text: &str) -> Result<Frame, String> {
        let pixels = |text: &str| {
            text.parse()
                .ok()
                .filter(|length| (1..=Frame::LENGTH_MAX).contains(length))
        };
        let sides = |text: &str| {
            let (height, width) = text.split_once('x')?;
            pixels(height).zip(pixels(width))
        };
        let frame = match Vec::from_iter(text.splitn(4, '-'))[..] {
            ["stretch"] => Some(Frame::Stretch),
            ["letterbox"] => Some(Frame::Letterbox),
            ["pad", colour, ref side @ ..] if matches!(side, [] | ["end"]) => {
                let is_at_end = !side.is_empty();
                Padding::parse_colour(colour).map(|colour| Padding { colour, is_at_end }.frame())
            }
            ["none"] => Some(Frame::Unchanged),
            ["crop", length] => pixels(length).map(Frame::Crop),
            ["crop", length, "floor"] => pixels(length).map(Frame::CropFloor),
            ["squash", length] => pixels(length).map(Frame::Squash),
            ["shorter", length, most] => pixels(length)
                .zip(pixels(most))
                .map(|(length, most)| Frame::Shorter(length, most)),
            ["shorter", length, most, multiple] => pixels(length)
                .zip(pixels(most))
                .zip(pixels(multiple))
                .map(|((length, most), multiple)| Frame::ShorterFloor(length, most, multiple)),
            ["multiple", multiple] => pixels(multiple).map(Frame::Multiple),
            ["patches", count, side] => pixels(count)
                .zip(pixels(side))
                .map(|(count, side)| Frame::Patches { count, side }),
            ["within", size] => sides(size).map(|(height, width)| Frame::Within { height, width }),
            ["near", size, multiple] => {
                sides(size)
                    .zip(pixels(multiple))
                    .map(|((height, width), multiple)| Frame::Near {
                        height,
                        width,
                        multiple,
                    })
            }
            ["letterbox", size, stride] => {
                sides(size)
                    .zip(pixels(stride))
                    .map(|((height, width), stride)| Frame::Strided {
                        height,
                        width,
                        stride,
                    })
            }
            _ => None,
        };
        frame.ok_or_else(|| format!("write stretch, crop-256, crop-256-floor, squash-256, letterbox, letterbox-640x640-32, shorter-800-1333, \
            shorter-512-864-16, within-480x480, near-518x518-14, multiple-32, patches-256-16 or none, with lengths from 1 to {}", Frame::LENGTH_MAX))
    }
}

impl fmt::Display for Resize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.frame, self.filter)?;
        self.via
            .map_or(Ok(()), |Size { height, width }| write!(f, ":{height}x{width}"))
    }
}

impl FromStr for Resize {
    type Err = String;

    fn from_str(text: &str) -> Result<Resize, String> {
        let (frame, filter) = text
            .split_once(':')
            .ok_or("write a frame and a filter, such as crop-256:bicubic")?;
        let size = |text: &str| {
            let side = |text: &str| text.parse().ok().filter(|side| (1..=SIDE_MAX).contains(side));
            let (height, width) = text.split_once('x')?;
            Some(Size {
                height: side(height)?,
                width: side(width)?,
            })
        };
        let (filter, via) = match filter.split_once(':') {
            Some((filter, via)) => (
                filter,
                Some(size(via).ok_or("only a size such as 299x299 may follow the filter")?),
            ),
            None => (filter, None),
        };
        Ok(Resize {
            frame: frame.parse()?,
            filter: filter.parse()?,
            via,
        })
    }
}

crate::format::serialize_as_text!(Filter, Frame, Resize);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_without_a_fixed_size_give_the_sizes_of_their_libraries() {
        let size = |[height, width]: [u32; 2]| Size { height, width };
        for (text, from, result, top) in [
            ("within-480x400", [371, 500], [296, 400], 0),
            ("shorter-512-864-16", [480, 640], [512, 672], 0),
            ("shorter-512-864-16", [1920, 1080], [864, 480], 0),
            ("near-518x518-14", [480, 640], [518, 686], 0),
            ("near-518x518-14", [371, 500], [378, 518], 0),
            ("multiple-32", [371, 500], [352, 480], 0),
            ("patches-256-16", [371, 500], [224, 288], 0),
            ("letterbox-640x640-32", [720, 1280], [384, 640], 12),
            ("letterbox-320x640-32", [1080, 810], [320, 256], 0),
        ] {
            let frame: Frame = text.parse().unwrap();
            assert_eq!(frame.to_string(), text);
            let steps = frame.steps(size(from), size([7, 7]));
            assert_eq!(
                (steps.result, steps.copied.target.top),
                (size(result), top),
                "{text}"
            );
        }
        for text in [
            "within-480",
            "near-518x518-0",
            "letterbox-640x640",
            "shorter-1-2-3-4",
        ] {
            assert!(text.parse::<Frame>().is_err(), "{text}");
        }
    }
}
