//! Image files as records in a TFRecord file, as written by TensorFlow's ImageNet scripts.
//!
//! ```text
//! length    u64 bytes of the record   8
//! checksum  u32 of the length         4
//! record    a `tf.train.Example`      …
//! checksum  u32 of the record         4
//! ```
//!
//! Numbers are little-endian.

use crc_fast::crc32_iscsi;
use prost::Message;
use std::collections::HashMap;

/// The field of an example that holds its image.
const IMAGE: &str = "image/encoded";

#[derive(Clone, PartialEq, Message)]
struct Example {
    #[prost(message, optional, tag = "1")]
    features: Option<Features>,
}

#[derive(Clone, PartialEq, Message)]
struct Features {
    #[prost(map = "string, message", tag = "1")]
    feature: HashMap<String, Feature>,
}

#[derive(Clone, PartialEq, Message)]
struct Feature {
    #[prost(message, optional, tag = "1")]
    bytes_list: Option<BytesList>,
}

#[derive(Clone, PartialEq, Message)]
struct BytesList {
    #[prost(bytes = "vec", repeated, tag = "1")]
    value: Vec<Vec<u8>>,
}

pub fn write(images: Vec<Vec<u8>>) -> Vec<u8> {
    let mut file = Vec::new();
    for image in images {
        let list = BytesList { value: vec![image] };
        let feature = Feature {
            bytes_list: Some(list),
        };
        let features = Features {
            feature: HashMap::from([(IMAGE.into(), feature)]),
        };
        let record = Example {
            features: Some(features),
        };
        let record = record.encode_to_vec();
        let length = (record.len() as u64).to_le_bytes();
        file.extend_from_slice(&length);
        file.extend_from_slice(&checksum(&length));
        file.extend_from_slice(&record);
        file.extend_from_slice(&checksum(&record));
    }
    file
}

/// The image files in the records; `None` if the file is damaged.
pub fn read(mut file: &[u8]) -> Option<Vec<Vec<u8>>> {
    let mut images = Vec::new();
    while !file.is_empty() {
        let (length, rest) = file.split_first_chunk::<8>()?;
        let (length_sum, rest) = rest.split_first_chunk::<4>()?;
        let (record, rest) = rest.split_at_checked(u64::from_le_bytes(*length).try_into().ok()?)?;
        let (record_sum, rest) = rest.split_first_chunk::<4>()?;
        if (*length_sum, *record_sum) != (checksum(length), checksum(record)) {
            return None;
        }
        let mut features = Example::decode(record).ok()?.features?.feature;
        images.push(features.remove(IMAGE)?.bytes_list?.value.pop()?);
        file = rest;
    }
    Some(images)
}

/// CRC-32C, masked as in TensorFlow, because a record may contain checksums.
fn checksum(bytes: &[u8]) -> [u8; 4] {
    let sum = crc32_iscsi(bytes).rotate_right(15);
    sum.wrapping_add(0xA282_EAD8).to_le_bytes()
}
