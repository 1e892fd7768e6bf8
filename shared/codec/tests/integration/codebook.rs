//! Small files and their codebooks.

use crate::common::picture;
use imgcalc_codec::Layout;
use imgcalc_codec::codebook::Codebook;
use imgcalc_codec::encoded::{self, EncodedError};
use imgcalc_codec::sealed::{BadBytes, seal};
use imgcalc_shared::format::{BlockShape, Family, Format, Sampling, Size};
use proptest::prelude::*;
use twox_hash::XxHash3_64;

const SIZE: Size = Size {
    height: 32,
    width: 48,
};

fn fitted(seeds: std::ops::Range<u64>) -> Codebook {
    let format: Format = "1x1-b16-square-k12-q20-z30-tkiihhfgj.jijhefjk.7bcbijjk"
        .parse()
        .unwrap();
    let pictures = Vec::from_iter(seeds.map(|seed| picture(SIZE.height, SIZE.width, 3, seed)));
    Codebook::of_pictures(Layout::new(format.family(), SIZE, 3).unwrap(), format, &pictures).unwrap()
}

#[test]
fn a_small_file_is_read_only_whole_and_with_its_own_codebook() {
    let (codebook, image) = (fitted(0..20), picture(SIZE.height, SIZE.width, 3, 99));
    let (small, whole) = (
        codebook.encode(image.clone()).unwrap(),
        encoded::encode(&image, codebook.format()).unwrap(),
    );
    let again = Codebook::from_bytes(&codebook.to_bytes()).unwrap();
    assert_eq!(again.expand(small.clone()).unwrap(), whole);
    assert!(
        small.len() + 80 < whole.len(),
        "{} and {}",
        small.len(),
        whole.len()
    );
    assert_eq!(fitted(0..19).read(&small), Err(EncodedError::OtherCodebook));
    assert_eq!(encoded::decode_values(&small), Err(EncodedError::NoCodebook));
    for at in 0..small.len() {
        assert!(codebook.read(&small[..at]).is_err(), "{at} bytes");
        for bit in (0..8).filter(|_| at >= 2) {
            let mut damaged = small.clone();
            damaged[at] ^= 1 << bit;
            assert_eq!(
                codebook.read(&damaged),
                Err(BadBytes::Checksum.into()),
                "byte {at}, bit {bit}"
            );
        }
    }
    assert!(
        codebook
            .read(b"\xf1\xc5\x02another layout")
            .unwrap_err()
            .is_newer()
    );
}

proptest! {
    #[test]
    fn any_values_survive_with_any_probabilities(
        shape in prop::sample::select(&BlockShape::ALL[..]),
        keep in 1..=4u16,
        values in prop::collection::vec(prop_oneof![8 => Just(0), 2 => -3..=3i16, 1 => any::<i16>(), 1 => Just(i16::MIN)], 288),
        probabilities in prop::collection::vec(any::<u8>(), 3237),
    ) {
        let family = Family { shape, ..Family::new(Sampling::Full, 4) };
        let layout = Layout::new(family, Size { height: 8, width: 12 }, 3).unwrap();
        let mut bytes = Codebook::fit(layout, family.format(keep, 1).unwrap(), &[]).unwrap().to_bytes();
        bytes.truncate(bytes.len() - 8 - probabilities.len());
        bytes.extend(probabilities);
        seal(&mut bytes);
        let (codebook, values) = (Codebook::from_bytes(&bytes).unwrap(), values[..layout.values(keep)].to_vec());
        prop_assert_eq!(codebook.read(&codebook.write(values.clone()).unwrap()), Ok(values));
    }

    #[test]
    fn made_up_codebooks_and_files_with_right_checksums_cause_no_panic(
        changes in prop::collection::vec((16..90usize, 0..40u8), 0..3),
        coded in prop::collection::vec(any::<u8>(), 0..200),
    ) {
        let mut bytes = fitted(0..0).to_bytes();
        bytes.truncate(bytes.len() - 8);
        for (at, byte) in changes {
            bytes[at] = byte;
        }
        let id = XxHash3_64::oneshot(&bytes);
        seal(&mut bytes);
        if let Ok(codebook) = Codebook::from_bytes(&bytes) {
            let mut file = [&[0xf1, 0xc5, 1], &id.to_le_bytes()[..2], &coded].concat();
            file.extend(&XxHash3_64::oneshot_with_seed(id, &file).to_le_bytes()[..4]);
            let read = codebook.read(&file).map(|values| values.len());
            let values = codebook.layout().values(codebook.format().keep());
            prop_assert!(read == Ok(values) || read == Err(BadBytes::Length.into()), "{read:?}");
        }
    }
}
