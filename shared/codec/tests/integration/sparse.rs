//! The entries of a column object add up to its planes.

use imgcalc_codec::Layout;
use imgcalc_codec::coding::Coding;
use imgcalc_codec::column::{self, Footer, Header};
use imgcalc_codec::sparse::{Entries, Packing};
use imgcalc_shared::format::{Format, Size};
use proptest::prelude::*;

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn entries_add_up_to_the_planes(
        (family, stored, wanted) in (
            prop::sample::select(vec!["1x1-b8", "1x1-b12-square", "2x2-r-b16", "1x1-b8-wide"]),
            prop::sample::select(vec![1_u16, 20]),
            1..=8_u16,
        ),
        (down, across, channels, images) in (1..6_u32, 1..8_u32, prop::sample::select(vec![1_u16, 3]), 1..150_u32),
        pattern in prop::collection::vec(prop_oneof![8 => Just(0), 3 => -40..40_i16, 1 => any::<i16>()], 1..200),
    ) {
        let format: Format = format!("{family}-k{wanted}-q20").parse().unwrap();
        let block = u32::from(format.block());
        let size = Size { height: down * block * format.sampling().row_step(), width: across * block };
        let (layout, family, quant) = (Layout::new(format.family(), size, channels).unwrap(), format.family(), stored.into());
        let header = Header { family, quant, size, channels, keep: 8, first_image: 0, images };
        let mut values = pattern.into_iter().cycle();
        let all = Vec::from_iter((0..images).map(|_| Vec::from_iter(values.by_ref().take(layout.values(8)))));
        let object = column::write(&header, &all).unwrap();
        let footer = Footer::read(object.len() as u64, &object).unwrap();

        let mut all = Entries::default();
        footer.sparse(&object, wanted, format.quant(), &mut all, &mut Default::default()).unwrap();
        prop_assert!(planes(&all, images, layout, format) == footer.planes(&object, wanted, format.quant()).unwrap());
    }
}

/// Random values of the magnitudes that photographs have, which vary from block to block. They are stored as words.
#[test]
fn the_entries_of_words_and_classes_add_up_to_the_planes() {
    let format: Format = "1x1-b8-k8-q20".parse().unwrap();
    let size = Size {
        height: 104,
        width: 88,
    };
    let (family, quant, layout) = (
        format.family(),
        format.quant(),
        Layout::new(format.family(), size, 3).unwrap(),
    );
    let (mut buffers, mut all, mut codings) = (Default::default(), Entries::default(), Vec::new());
    let mut state = 1_u64;
    let mut random = move || {
        state = state
            .wrapping_mul(6364136223846793005)
            .wrapping_add(1442695040888963407);
        (state >> 32) as u32
    };
    for (images, scales) in [
        (1, &[1.0][..]),
        (41, &[0.4]),
        (37, &[30.0]),
        (67, &[0.0, 0.0, 0.3, 2.0, 50.0]),
    ] {
        let mut scale = 0.0;
        let mut value = |at: usize| {
            if at.is_multiple_of(100) {
                scale = scales[random() as usize % scales.len()];
            }
            let magnitude = -(f64::from(random()) / 2_f64.powi(32)).ln() * scale;
            let rare = if random().is_multiple_of(3000) { 500.0 } else { 1.0 };
            (magnitude * rare * if random().is_multiple_of(2) { 1.0 } else { -1.0 }) as i16
        };
        let values =
            Vec::from_iter((0..images).map(|_| Vec::from_iter((0..layout.values(8)).map(&mut value))));
        let header = Header {
            family,
            quant,
            size,
            channels: 3,
            keep: 8,
            first_image: 0,
            images,
        };
        let object = column::write_with(column::Coder::Runs, &header, &values).unwrap();
        let footer = Footer::read(object.len() as u64, &object).unwrap();
        codings.extend(
            footer
                .chunk_facts(&object)
                .unwrap()
                .iter()
                .map(|chunk| (chunk.coding, chunk.differences)),
        );
        footer.sparse(&object, 8, quant, &mut all, &mut buffers).unwrap();
        assert!(
            planes(&all, images, layout, format) == footer.planes(&object, 8, quant).unwrap(),
            "{scales:?}"
        );
    }
    assert!(codings.contains(&(Coding::Words, false)) && codings.contains(&(Coding::Classes, false)));
}

fn planes(entries: &Entries, images: u32, layout: Layout, format: Format) -> Vec<i16> {
    let (packing, values) = (
        Packing::new(layout, format.keep()),
        layout.plane_values(format.keep()),
    );
    let (places, mut all) = (packing.places(), vec![0; images as usize * values]);
    for (image, planes) in all.chunks_mut(values).enumerate() {
        for (position, value) in entries.image(image).flatten().map(|&entry| packing.unpack(entry)) {
            planes[places[position] as usize] += value as i16;
        }
    }
    all
}
