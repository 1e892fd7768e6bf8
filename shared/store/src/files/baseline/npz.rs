//! Images as one array in a compressed NumPy archive: a zip file with an `.npy` file for each array.

use crate::files::npy;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use flate2::{Compression, Crc};
use imgcalc_codec::Picture;
use std::io::{self, Read, Write};

const NAME: &[u8] = b"arr_0.npy";

/// Like `savez_compressed(file, images)`. The images must have the same shape.
pub fn write(images: &[Picture]) -> io::Result<Vec<u8>> {
    let first = images.first();
    let [height, width, channels] = first.map_or([0; 3], |image| {
        [image.size.height, image.size.width, image.channels.into()].map(|side| side as usize)
    });
    let levels: Vec<u8> = images.iter().flat_map(|image| &image.samples).copied().collect();
    let array = npy::write("|u1", &[images.len(), height, width, channels], &levels);
    let mut encoder = DeflateEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(&array)?;
    let packed = encoder.finish()?;
    // Version 2.0, no flags, DEFLATE, midnight on the earliest date that a zip file can store.
    let mut entry = vec![20, 0, 0, 0, 8, 0, 0, 0, 0x21, 0];
    for number in [checksum(&array) as usize, packed.len(), array.len(), NAME.len()] {
        entry.extend_from_slice(&(number as u32).to_le_bytes());
    }
    let file = [b"PK\x03\x04", &entry[..], NAME, &packed].concat();
    let directory = [b"PK\x01\x02\x14\0", &entry[..], &[0; 14], NAME].concat();
    let [length, start] = [&directory, &file].map(|part| (part.len() as u32).to_le_bytes());
    let end = [b"PK\x05\x06\0\0\0\0\x01\0\x01\0", &length[..], &start, &[0; 2]].concat();
    Ok([file, directory, end].concat())
}

/// The samples of all images in a file produced by [`write()`]; `None` if it is damaged.
pub fn read(file: &[u8]) -> Option<Vec<u8>> {
    let number = |at: usize| Some(u32::from_le_bytes(*file.get(at..)?.first_chunk()?));
    // The end of the file points to the directory, which holds the checksum and lengths.
    let directory = number(file.len().checked_sub(6)?)? as usize;
    let [sum, packed, size] = [16, 20, 24].map(|field| number(directory + field));
    let packed = file.get(30 + NAME.len()..)?.get(..packed? as usize)?;
    let mut array = Vec::new();
    let mut decoder = DeflateDecoder::new(packed).take(size?.into());
    decoder.read_to_end(&mut array).ok()?;
    (checksum(&array) == sum?).then(|| npy::numbers(&array).map(<[u8]>::to_vec))?
}

fn checksum(bytes: &[u8]) -> u32 {
    let mut sum = Crc::new();
    sum.update(bytes);
    sum.sum()
}
