//! The NumPy file format, version 1.0.
//!
//! ```text
//! magic    "\x93NUMPY" u8 major, u8 minor               8 bytes
//! length   u16 length of the header with its padding     2
//! header   a Python literal that describes the array     …
//!          spaces and a line break up to a multiple of 64
//! data     the numbers, the last dimension fastest       …
//! ```
//!
//! Numbers are little-endian.

const ALIGNMENT: usize = 64;
const FIXED_BYTES: usize = 10;

/// Encodes an array of this shape as a file. `kind` is the type of its numbers as NumPy writes it, such as `<i2`.
pub fn write(kind: &str, shape: &[usize], numbers: &[u8]) -> Vec<u8> {
    let sides: String = shape.iter().map(|side| format!("{side}, ")).collect();
    let mut header = format!(
        "{{'descr': '{kind}', 'fortran_order': False, 'shape': ({}), }}",
        sides.trim_end()
    );
    let unpadded = FIXED_BYTES + header.len() + 1;
    header.extend(std::iter::repeat_n(
        ' ',
        unpadded.next_multiple_of(ALIGNMENT) - unpadded,
    ));
    header.push('\n');
    let mut file = b"\x93NUMPY\x01\x00".to_vec();
    // At most four dimensions of 20 digits each: far below 64 KiB.
    file.extend_from_slice(&(header.len() as u16).to_le_bytes());
    file.extend_from_slice(header.as_bytes());
    file.extend_from_slice(numbers);
    file
}

/// The numbers in a file produced by [`write()`].
pub fn numbers(file: &[u8]) -> Option<&[u8]> {
    let (head, rest) = file.split_first_chunk::<FIXED_BYTES>()?;
    rest.get(usize::from(u16::from_le_bytes([head[8], head[9]]))..)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_header_describes_the_array_and_is_padded() {
        let values = [1_i16, -2, 3, 4, 5, 6].map(i16::to_le_bytes);
        let file = write("<i2", &[2, 3], values.as_flattened());
        let text = "{'descr': '<i2', 'fortran_order': False, 'shape': (2, 3,), }";
        assert_eq!(&file[..10], b"\x93NUMPY\x01\x00\x76\x00");
        assert!(file[10..].starts_with(text.as_bytes()));
        assert_eq!((file.len(), file[127]), (128 + 12, b'\n'));
        assert_eq!(file[128..132], [1, 0, 0xFE, 0xFF]);
        assert_eq!(numbers(&file), Some(values.as_flattened()));
    }
}
