use super::*;
use proptest::prelude::*;

const FILTERS: [Filter; 6] = [
    Filter::Nearest,
    Filter::Bilinear,
    Filter::Bicubic,
    Filter::Lanczos,
    Filter::TorchBilinear,
    Filter::TorchBicubic,
];

/// Each sum as Pillow writes it down.
fn plainly(picture: &Picture, across: &Taps, down: &Taps) -> Vec<u8> {
    let channels = usize::from(picture.channels);
    let level = |taps: &Taps, weights: &[i32], sample: &dyn Fn(usize) -> u8| {
        let products = weights
            .iter()
            .enumerate()
            .map(|(nth, weight)| weight * i32::from(sample(nth)));
        ((products.sum::<i32>() + (1 << (taps.bits - 1))) >> taps.bits).clamp(0, 255) as u8
    };
    let mut rows = Vec::new();
    for row in picture.samples.chunks(picture.size.width as usize * channels) {
        for (first, weights) in across.each() {
            rows.extend(
                (0..channels).map(|at| level(across, weights, &|nth| row[(first + nth) * channels + at])),
            );
        }
    }
    let width = across.spans.len() * channels;
    let mut samples = Vec::new();
    for (first, weights) in down.each() {
        samples.extend((0..width).map(|at| level(down, weights, &|nth| rows[(first + nth) * width + at])));
    }
    samples
}

/// The length of an axis, its new length, and a part of that.
fn axis() -> impl Strategy<Value = (u32, u32, Range<u32>)> {
    (1..140_u32, 1..70_u32, 0..3_u32, 0..3_u32)
        .prop_map(|(from, to, before, after)| (from, to, before * (to - 1) / 5..to - after * (to - 1) / 5))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn every_way_to_scale_gives_the_plain_sums(
        across in axis(),
        down in axis(),
        filter in proptest::sample::select(&FILTERS[..]),
        channels in proptest::sample::select(&[1_u16, 3][..]),
    ) {
        let size = Size { height: down.0, width: across.0 };
        // Black beside white makes the sums overshoot.
        let level = |at: u32| [0, 255, (at * at / 7) as u8][(at.wrapping_mul(2_654_435_761) >> 20) as usize % 3];
        let samples = (0..size.height * size.width * u32::from(channels)).map(level).collect();
        let picture = Picture { size, channels, samples };
        let [across, down] = [across, down].map(|(from, to, part)| Taps::new(filter, from, to, part));
        let source = Source::of(&picture, window(0..size.width as usize, 0..size.height as usize));
        let expected = plainly(&picture, &across, &down);
        prop_assert!(convolved(&source, &across, &down).samples == expected);
        prop_assert!(portable(&source, &across, &down) == expected);
    }
}
