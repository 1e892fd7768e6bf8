//! Objects whose bytes were different in release 87673cb. Callers have checked them against their digests.

use imgcalc_data::{files, pixels};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Size;
use serde_json::{Map, Value, json};

/// Length of the name and the version with which pixels and kept files start.
const HEAD_BYTES: usize = 16;

/// Packs a row group of `images` images again.
///
/// ```text
/// head      "imgcalc-pixels" u16 0                                  16 bytes
/// shape     u32 images, height, width, channels, images per page    20
/// table     for each page u32 bytes, u64 checksum                   12
/// checksum                                                           8
/// pages     each one Zstandard frame of its images, row-major, the channels of a pixel adjacent
/// ```
pub(super) fn pixels(old: &[u8], size: Size, channels: u16, images: usize) -> Option<Vec<u8>> {
    let image_bytes = pixels::image_bytes(size, channels);
    let per_page = number(old, HEAD_BYTES + 16).filter(|images| *images > 0)?;
    let table = HEAD_BYTES + 20;
    let pages = images.div_ceil(per_page);
    let mut rest = old.get(table + 12 * pages + 8..)?;
    let mut all = Vec::with_capacity(images);
    for page in 0..pages {
        let frame = rest.split_off(..number(old, table + 12 * page)?)?;
        let bytes = per_page.min(images - all.len()) * image_bytes;
        let unpacked = zstd::bulk::decompress(frame, bytes).ok();
        let unpacked = unpacked.filter(|unpacked| unpacked.len() == bytes)?;
        let image = |samples: &[u8]| pixels::Image::Pixels(samples.to_vec());
        all.extend(unpacked.chunks(image_bytes).map(image));
    }
    Some(pixels::write(size, channels, &all))
}

/// Packs the kept JPEG files again. Only their version differs.
pub(super) fn kept_files(old: &[u8]) -> Option<Vec<u8>> {
    let count = number(old, HEAD_BYTES)?;
    let table = HEAD_BYTES + 4;
    let mut rest = old.get(table + 4 * count..)?;
    let file = |index| Some(rest.split_off(..number(old, table + 4 * index)?)?.to_vec());
    Some(files::write(&(0..count).map(file).collect::<Option<Vec<_>>>()?))
}

/// Converts the state at which a trial paused, so that a search can be extended. The trial trains on `images` images.
///
/// The state is a safetensors file whose metadata holds a body and a checksum. The arrays stay as they are.
pub(super) fn state(old: &[u8], images: u64) -> Option<Vec<u8>> {
    let (length, rest) = old.split_first_chunk()?;
    let (header, arrays) = rest.split_at_checked(u64::from_le_bytes(*length).try_into().ok()?)?;
    let mut header: Map<String, Value> = serde_json::from_slice(header).ok()?;
    let mut seal: Map<String, Value> =
        serde_json::from_str(header.remove("__metadata__")?["imgcalc"].as_str()?).ok()?;
    let body = state_body(serde_json::from_str(seal.get("body")?.as_str()?).ok()?, images)?.to_string();

    let mut covered = Vec::with_capacity(old.len());
    let mut cover = |part: &[u8]| {
        covered.extend((part.len() as u64).to_le_bytes());
        covered.extend(part);
    };
    cover(seal.get("magic")?.as_str()?.as_bytes());
    cover(&1u32.to_le_bytes());
    cover(body.as_bytes());
    header.sort_keys();
    for (name, array) in &header {
        let shape: Vec<usize> = serde_json::from_value(array["shape"].clone()).ok()?;
        let [start, end]: [usize; 2] = serde_json::from_value(array["data_offsets"].clone()).ok()?;
        cover(name.as_bytes());
        cover(format!("{shape:?}").as_bytes());
        cover(arrays.get(start..end)?);
    }
    seal.insert("checksum".into(), json!(Digest::of(&covered)));
    seal.insert("body".into(), body.into());

    let metadata = json!({ "imgcalc": Value::Object(seal).to_string() });
    header.insert("__metadata__".into(), metadata);
    let mut header = Value::Object(header).to_string().into_bytes();
    header.resize(header.len().next_multiple_of(8), b' ');
    Some([&(header.len() as u64).to_le_bytes(), &header[..], arrays].concat())
}

fn state_body(mut body: Map<String, Value>, images: u64) -> Option<Value> {
    let epochs = body.remove("epoch")?.as_u64()?;
    let identity = body.get_mut("identity")?;
    super::translate::hyper(identity.get_mut("hyper")?);
    let batch = identity["hyper"]["batch_size"].as_u64()?.max(1);
    let blocks = identity.get_mut("blocks")?.as_object_mut()?;
    let side = blocks.remove("side")?;
    blocks.insert("block".into(), side);
    // The number of steps was left out if it followed from the epochs.
    let steps = epochs.checked_mul(images.div_ceil(batch).min(images / 2).max(1))?;
    body.entry("optimizer_steps").or_insert(steps.into());
    let between_epochs = json!({ "step": 0, "images": 0, "loss_sum": 0.0 });
    body.entry("present").or_insert(between_epochs);
    Some(body.into())
}

/// The little-endian `u32` at an offset.
fn number(bytes: &[u8], at: usize) -> Option<usize> {
    Some(u32::from_le_bytes(*bytes.get(at..)?.first_chunk()?) as usize)
}
