use imgcalc_codec::codebook::Codebook;
use imgcalc_codec::encoded::{self, EncodedError, Head};
use imgcalc_codec::{Layout, Picture, psnr};
use imgcalc_shared::format::{Format, Size};

#[test]
fn three_ways_to_use_the_codec() -> Result<(), EncodedError> {
    let size = Size::square(16);
    let ramp = Picture::new(size, 1, (0..=255).collect())?;
    let format: Format = "1x1-b8-square-k4-q8".parse().unwrap();

    // Write an `.ic` file, and get the picture back.
    let file = encoded::encode(&ramp, format)?;
    assert!(psnr(&ramp, &encoded::decode_picture(&file)?)? > 35.0);

    // Decode only the lowest frequency: one value for each block.
    let means = Head::open(&file)?.prefix(1)?;
    assert_eq!(means.len(), 4);

    // Make files smaller with a codebook that they share. Fit a real one to a few hundred pictures.
    let layout = Layout::new(format.family(), size, 1)?;
    let codebook = Codebook::of_pictures(layout, format, std::slice::from_ref(&ramp))?;
    let small = codebook.encode(ramp)?;
    assert!(small.len() < file.len());
    assert_eq!(codebook.read(&small)?, encoded::decode_values(&file)?.values);
    Ok(())
}
