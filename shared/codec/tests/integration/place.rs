//! Compares the placement of values in planes with its definition, for all families and, with small blocks, every keep.

use crate::common::placed_by_definition;
use imgcalc_codec::{Layout, place};
use imgcalc_shared::format::{BlockShape, Family, Sampling, Size};
use proptest::prelude::*;

fn check(family: Family, size: Size, channels: u16, keep: u16) {
    let layout = Layout::new(family, size, channels).unwrap();
    // Neighbours differ, and hardly any value equals the initial value of `out`.
    let values: Vec<i16> = (0..layout.values(keep) as u32)
        .map(|at| (at.wrapping_mul(40_503) + 1) as i16)
        .collect();
    let mut out = vec![7; layout.plane_values(keep)];
    place(&values, family, size, channels, keep, &mut out).unwrap();
    assert!(
        out == placed_by_definition(&values, family.format(keep, 1).unwrap(), size, channels),
        "{family}, {size:?}, {channels} channels, keep {keep}"
    );
}

#[test]
fn every_keep_of_small_blocks_is_placed_as_defined() {
    for block in [8u16, 16, 32] {
        for (down, across) in [(1, 1), (1, 3), (3, 5), (4, 4), (6, 7)] {
            let size = Size {
                height: u32::from(block) * down,
                width: u32::from(block) * across,
            };
            let family = Family::new(Sampling::Full, block);
            for keep in 1..2 * block {
                check(family, size, 3, keep);
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn any_family_is_placed_as_defined(
        sampling in prop::sample::select(&Sampling::ALL[..]),
        block in prop::sample::select(&[2u16, 3, 7, 8, 12, 16, 32, 64, 128, 256][..]),
        shape in prop::sample::select(&BlockShape::ALL[..]),
        keep in any::<prop::sample::Index>(),
        channels in prop::sample::select(&[1u16, 3][..]),
        (down, across) in (1u32..8, 1u32..8),
    ) {
        let (down, across) = if block > 32 { (down.div_ceil(2), across.div_ceil(2)) } else { (down, across) };
        let family = Family { sampling, block, shape };
        let size = Size {
            height: u32::from(block) * sampling.row_step() * down,
            width: u32::from(block) * sampling.column_step() * across,
        };
        check(family, size, channels, keep.index(family.rings().into()) as u16 + 1);
    }
}
