//! Orders pixels so that Zstandard compresses photographs to half the size it would otherwise achieve.
//!
//! The channels follow one another: green, red minus green, blue minus green. Each row is stored as its difference
//! from the row above. All differences are modulo 256.

/// Appends the pixels of an image in this order.
pub(super) fn append(samples: &[u8], width: usize, channels: u16, ordered: &mut Vec<u8>) {
    let start = ordered.len();
    if channels == 3 {
        let pixels = samples.as_chunks::<3>().0.iter();
        ordered.extend(pixels.clone().map(|[_, green, _]| *green));
        ordered.extend(pixels.clone().map(|[red, green, _]| red.wrapping_sub(*green)));
        ordered.extend(pixels.map(|[_, green, blue]| blue.wrapping_sub(*green)));
    } else {
        ordered.extend_from_slice(samples);
    }
    for plane in ordered[start..].chunks_exact_mut(samples.len() / usize::from(channels)) {
        // Start with the last row, because each row needs the original values of the row above.
        for row in (width..plane.len()).step_by(width).rev() {
            let (above, below) = plane.split_at_mut(row);
            for (value, above) in below[..width].iter_mut().zip(&above[row - width..]) {
                *value = value.wrapping_sub(*above);
            }
        }
    }
}

/// The pixels of an image that was ordered by [`append`].
pub(super) fn restore(ordered: &[u8], width: usize, channels: u16) -> Vec<u8> {
    let mut planes = ordered.to_vec();
    let area = planes.len() / usize::from(channels);
    for plane in planes.chunks_exact_mut(area) {
        for row in (width..plane.len()).step_by(width) {
            let (above, below) = plane.split_at_mut(row);
            for (value, above) in below[..width].iter_mut().zip(&above[row - width..]) {
                *value = value.wrapping_add(*above);
            }
        }
    }
    if channels != 3 {
        return planes;
    }
    let (greens, others) = planes.split_at(area);
    let (reds, blues) = others.split_at(area);
    let mut samples = vec![0; planes.len()];
    let pixels = samples.as_chunks_mut::<3>().0.iter_mut();
    for (((pixel, green), red), blue) in pixels.zip(greens).zip(reds).zip(blues) {
        *pixel = [red.wrapping_add(*green), *green, blue.wrapping_add(*green)];
    }
    samples
}
