//! Lists of loose images, which a run writes and reads several times. JSON would take a quarter of a row's bookkeeping.
//!
//! ```text
//! "imgcalc-items 1\n" │ a Zstandard frame with a checksum, of: for each item, u64 length, i64 time, u32 bytes of the name, name
//! ```

use crate::pass::listing::Item;
use imgcalc_codec::sealed::Fields;

const HEAD: &[u8] = b"imgcalc-items 1\n";

/// An entry of a list.
pub(super) trait Entry: Sized {
    /// Its item, if it is an image and nothing more is known of it.
    fn image(&self) -> Option<&Item>;

    fn of_image(item: Item) -> Self;
}

/// `None` unless all entries are loose images with printable names.
pub(super) fn pack(list: &[impl Entry]) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    for entry in list {
        let item = entry
            .image()
            .filter(|item| item.inode.is_none() && item.origin.is_none())?;
        body.extend(item.bytes.to_le_bytes());
        body.extend(item.changed.to_le_bytes());
        body.extend(u32::try_from(item.name.len()).ok()?.to_le_bytes());
        body.extend(item.name.as_bytes());
    }
    let mut compressor = zstd::bulk::Compressor::new(1).ok()?;
    compressor.include_checksum(true).ok()?;
    Some([HEAD, &compressor.compress(&body).ok()?].concat())
}

/// `None` unless these are the bytes of [`pack`], and intact.
pub(super) fn unpack<T: Entry>(bytes: &[u8]) -> Option<Vec<T>> {
    let body = crate::pass::unpacked(bytes.strip_prefix(HEAD)?).ok()?;
    let mut fields = Fields(&body);
    let mut list = Vec::new();
    while !fields.0.is_empty() {
        let bytes = fields.u64().ok()?;
        let changed = fields.u64().ok()?.cast_signed();
        let length = fields.u32().ok()?;
        let name = str::from_utf8(fields.bytes(length as usize).ok()?).ok()?.into();
        list.push(T::of_image(Item {
            name,
            bytes,
            changed,
            inode: None,
            origin: None,
        }));
    }
    Some(list)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::predict::Listed;

    #[test]
    fn a_list_comes_back_whole_or_not_at_all() {
        let item = |nth: i64| Item {
            name: format!("é/{nth}.jpg"),
            bytes: u64::MAX - nth as u64,
            changed: -nth,
            inode: None,
            origin: None,
        };
        let mut list = Vec::from_iter((0..40).map(item).map(Listed::Image));
        let bytes = pack(&list).unwrap();
        assert_eq!(unpack(&bytes).as_ref(), Some(&list));
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1;
            assert!(
                unpack::<Listed>(&damaged).is_none_or(|found| found == list),
                "{at}"
            );
            assert_eq!(unpack::<Listed>(&bytes[..at]), None, "{at}");
        }
        list.push(Listed::Image(Item {
            inode: Some(1),
            ..item(40)
        }));
        assert_eq!(pack(&list), None);
    }
}
