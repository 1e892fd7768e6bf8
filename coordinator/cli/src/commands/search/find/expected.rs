//! What is known of a dataset before its import.

use super::HELD_OUT;
use imgcalc_data::files::avif;
use imgcalc_data::import::Survey;
use imgcalc_planning::confirm::USUAL_SIDE;
use imgcalc_planning::spec::DatasetFacts;
use imgcalc_shared::dataset::{Splits, Truth};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Size;

/// About what the import of a source will give.
pub(super) fn expected(found: &Survey, size: Size, channels: u16) -> DatasetFacts {
    let own = found.images;
    let taken = |own_images: u32| {
        if own_images > 0 {
            0
        } else {
            own.train / (100 / HELD_OUT)
        }
    };
    let (validation, test) = (taken(own.validation), taken(own.test));
    DatasetFacts {
        digest: Digest::of(b"expected"),
        size,
        channels,
        classes: found.classes,
        splits: Splits {
            train: (own.train - validation - test).max(1),
            validation: (own.validation + validation).max(1),
            test: (own.test + test).max(1),
        },
        has_jpeg_files: false,
        source: Default::default(),
        has_avif: avif::is_available(),
        // Whether there are masks too is checked after the import.
        truth: if found.boxes.is_some() {
            Truth::Masks
        } else {
            Truth::Classes
        },
        labels: Vec::new(),
    }
}

/// The size of the source, up to [`USUAL_SIDE`]. It is rounded up if no usual block tiles it, or if it is too small for most nets.
pub(super) fn usual_size(source: Size) -> Size {
    let sides = [source.height, source.width].map(|side| side.clamp(32, USUAL_SIDE));
    let is_tiled = (8..=16).any(|block| sides.iter().all(|side| side.is_multiple_of(block)));
    let [height, width] = if is_tiled {
        sides
    } else {
        sides.map(|side| side.next_multiple_of(8))
    };
    Size { height, width }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn images_are_never_shrunk_below_224_pixels() {
        for ([height, width], expected) in [
            ([64, 64], [64, 64]),
            ([533, 400], [224, 224]),
            ([100, 100], [100, 100]),
            ([101, 640], [104, 224]),
            ([28, 28], [32, 32]),
        ] {
            let size = usual_size(Size { height, width });
            assert_eq!([size.height, size.width], expected);
        }
    }
}
