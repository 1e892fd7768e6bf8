//! Codebooks and small files, with correct checksums.
//!
//! ```text
//! codebook   u8 which valid one │ piece: replaces its start │ piece: repeated as its probabilities │ piece: its fit │ coded values
//! small      u8 which codebook; bit 7: the rest is a whole file │ coded values
//! ```

use super::input::{Input, put_piece};
use super::memory::{assert_readable, decoding_bytes_max, within};
use super::sealed;
use imgcalc_codec::codebook::Codebook;
use imgcalc_codec::{Layout, encoded};
use imgcalc_shared::format::{Format, Size};
use std::sync::LazyLock;
use twox_hash::XxHash3_64;

/// More than the fields before the probabilities take.
const HEAD_BYTES: usize = 80;
/// Reading a codebook may take this much memory, whatever size its images have.
const CODEBOOK_BYTES_MAX: usize = 16 << 20;
/// Images with more values are not decoded.
const VALUES_MAX: usize = 1 << 12;

static VALID: LazyLock<[Codebook; 3]> = LazyLock::new(|| {
    let table = "1x1-b8-square-k4-q45-z30-tkiihhfgj.jijhefjk.7bcbijjk";
    [("1x1-b8-k2-q50", 1), ("2x2-r-b8-k5-q1", 3), (table, 3)].map(|(name, channels)| {
        let format: Format = name.parse().expect("a format");
        let layout = Layout::new(
            format.family(),
            Size {
                height: 16,
                width: 32,
            },
            channels,
        )
        .expect("the blocks fit");
        Codebook::fit(layout, format, &[]).expect("a codebook needs no images")
    })
});

/// Panics if reading this codebook, or a small file with it, reveals a bug.
pub fn check(input: &[u8]) {
    let mut input = Input(input);
    let mut bytes = VALID[usize::from(input.byte()) % VALID.len()].to_bytes();
    bytes.truncate(bytes.len() - size_of::<u64>());
    bytes
        .iter_mut()
        .zip(input.piece())
        .for_each(|(byte, new)| *byte = *new);
    bytes[HEAD_BYTES..]
        .iter_mut()
        .zip(input.piece().iter().cycle())
        .for_each(|(byte, new)| *byte = *new);
    let bytes = sealed(&bytes, input.piece(), &[]);
    match within(CODEBOOK_BYTES_MAX, "a codebook", || Codebook::from_bytes(&bytes)) {
        Ok(codebook) if values(&codebook) <= VALUES_MAX => {
            inspect(&codebook, &small_file(&bytes, input.0));
            let any = input.0.as_chunks().0.iter().map(|pair| i16::from_le_bytes(*pair));
            assert_round_trip(
                &codebook,
                any.chain(std::iter::repeat(0)).take(values(&codebook)).collect(),
            );
        }
        Ok(_) => {}
        Err(error) => assert_readable(&error),
    }
}

/// Panics if reading this small file reveals a bug.
pub fn check_small(input: &[u8]) {
    let mut input = Input(input);
    let how = input.byte();
    let codebook = &VALID[usize::from(how) % VALID.len()];
    if how >= 128 {
        return inspect(codebook, input.0);
    }
    inspect(codebook, &small_file(&codebook.to_bytes(), input.0));
}

fn values(codebook: &Codebook) -> usize {
    codebook.layout().values(codebook.format().keep())
}

pub fn small_file(codebook: &[u8], coded: &[u8]) -> Vec<u8> {
    let id: [u8; 8] = *codebook.last_chunk().expect("a checksum");
    let mut file = [&[0xf1, 0xc5, 1], &id[..2], coded].concat();
    file.extend((XxHash3_64::oneshot_with_seed(u64::from_le_bytes(id), &file) as u32).to_le_bytes());
    file
}

fn inspect(codebook: &Codebook, file: &[u8]) {
    match within(decoding_bytes_max(values(codebook)), "a small file", || {
        codebook.read(file)
    }) {
        Ok(values) => {
            match codebook.expand(file.to_vec()) {
                Ok(whole) => assert_eq!(
                    encoded::decode_values(&whole)
                        .expect("it was just written")
                        .values,
                    values
                ),
                Err(error) => assert_readable(&error),
            }
            assert_round_trip(codebook, values);
        }
        Err(error) => assert_readable(&error),
    }
}

pub fn assert_round_trip(codebook: &Codebook, values: Vec<i16>) {
    match codebook.write(values.clone()) {
        Ok(file) => assert_eq!(codebook.read(&file), Ok(values)),
        Err(error) => assert!(codebook.format().has_positions(), "{error}"),
    }
}

/// Each valid codebook, with each fit.
pub fn seeds() -> Vec<Vec<u8>> {
    let seed = |(small, fit): (Vec<u8>, &str)| {
        let mut seed = vec![small[0]];
        for piece in [
            &VALID[usize::from(small[0])].to_bytes()[..HEAD_BYTES],
            &[],
            fit.as_bytes(),
        ] {
            put_piece(piece, &mut seed);
        }
        [&seed, &small[1..]].concat()
    };
    small_seeds()
        .into_iter()
        .zip(["", "crop", "inset-8x8"].into_iter().cycle())
        .map(seed)
        .collect()
}

/// An empty, a quiet and a loud image for each valid codebook.
pub fn small_seeds() -> Vec<Vec<u8>> {
    let mut seeds = Vec::new();
    for (which, codebook) in (0..).zip(&*VALID) {
        for scale in [0, 1, 9000] {
            let image = (0..values(codebook))
                .map(|at| ((at * at % 7) as i16 - 2) * scale)
                .collect();
            let file = codebook.write(image).expect("the number of values is right");
            let coded = &file[5..file.len() - 4];
            assert_eq!(small_file(&codebook.to_bytes(), coded), file);
            seeds.push([&[which], coded].concat());
        }
    }
    seeds
}
