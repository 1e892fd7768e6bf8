//! The entries of a column object are the values of its planes that are not zero.

use imgcalc_codec::Layout;
use imgcalc_codec::column::{self, Footer, Header};
use imgcalc_codec::sparse::Packing;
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

        let (packing, side, plane) = (Packing::new(layout, wanted), usize::from(format.side()), layout.plane(wanted));
        let (mut found, mut all) = (Vec::new(), vec![vec![1, 2]; 9]);
        footer.sparse(&object, wanted, format.quant(), &mut all).unwrap();
        for entries in all {
            let mut planes = vec![0; layout.plane_values(wanted)];
            for ([j, i, column, row, channel], value) in entries.into_iter().map(|entry| packing.unpack(entry)) {
                prop_assert_ne!(value, 0);
                planes[(channel * plane.height as usize + row * side + i) * plane.width as usize + column * side + j] += value as i16;
            }
            found.extend(planes);
        }
        prop_assert!(found == footer.planes(&object, wanted, format.quant()).unwrap());
    }
}
