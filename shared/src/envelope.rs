//! The envelope of every persisted JSON value: a first line with magic, version and checksum, followed by the value.
//!
//! ```text
//! imgcalc-manifest 1 8c5f…e2\n      what, version, BLAKE3 of everything after this line
//! {"name": …}                       the value
//! ```
//!
//! The first line is text, so the object is readable in any tool. The checksum covers the exact bytes of the
//! value, so a single flipped bit is detected.

use crate::digest::Digest;
use serde::{Serialize, de::DeserializeOwned};

/// Maximum size of a value in bytes. A manifest of ten million images is smaller.
pub const VALUE_BYTES_MAX: usize = 1 << 30;

/// Why an object cannot be opened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadEnvelope {
    /// The first line is missing or names another kind of object.
    #[error("it does not start with `{what}`")]
    NotThis {
        /// The expected kind.
        what: String,
    },
    /// The version is not the one that this program reads.
    #[error("it has version {found:?}, but this program reads version {known}")]
    Version {
        /// The version in the first line, truncated to 40 characters.
        found: String,
        /// The version that this program reads.
        known: u32,
    },
    /// The digest of the value differs from the one in the first line: the object is truncated or altered.
    #[error("its checksum does not match: it is truncated or altered")]
    Checksum,
    /// The object is longer than [`VALUE_BYTES_MAX`].
    #[error("it has {bytes} bytes, but at most {VALUE_BYTES_MAX} are allowed")]
    TooLong {
        /// Length of the object in bytes.
        bytes: usize,
    },
    /// The bytes are intact, but the value is not valid. Holds the reason; long parser messages are shortened.
    #[error("its content is not valid: {0}")]
    Content(String),
}

/// Wraps a value as an object of the kind `what`, for example `imgcalc-manifest`.
pub fn seal<T: Serialize>(what: &str, version: u32, value: &T) -> Vec<u8> {
    wrap(
        what,
        version,
        &serde_json::to_vec_pretty(value).expect("persisted values serialise"),
    )
}

/// Like [`seal`], but without line breaks or indentation. For multi-megabyte values that people never read.
pub fn seal_densely<T: Serialize>(what: &str, version: u32, value: &T) -> Vec<u8> {
    wrap(
        what,
        version,
        &serde_json::to_vec(value).expect("persisted values serialise"),
    )
}

fn wrap(what: &str, version: u32, body: &[u8]) -> Vec<u8> {
    let mut bytes = format!("{what} {version} {}\n", Digest::of(body)).into_bytes();
    bytes.extend_from_slice(body);
    bytes
}

/// Reads the output of [`seal`] or [`seal_densely`] after checking size, kind, version and checksum.
pub fn open<T: DeserializeOwned>(what: &str, version: u32, bytes: &[u8]) -> Result<T, BadEnvelope> {
    if bytes.len() > VALUE_BYTES_MAX {
        return Err(BadEnvelope::TooLong { bytes: bytes.len() });
    }
    open_long(what, version, bytes)
}

/// Like [`open`], but for a value of any length.
pub fn open_long<T: DeserializeOwned>(what: &str, version: u32, bytes: &[u8]) -> Result<T, BadEnvelope> {
    let not_this = || BadEnvelope::NotThis {
        what: what.to_string(),
    };
    let end = bytes
        .iter()
        .take(256)
        .position(|&byte| byte == b'\n')
        .ok_or_else(not_this)?;
    let line = std::str::from_utf8(&bytes[..end]).map_err(|_| not_this())?;
    let mut words = line.split(' ');
    if words.next() != Some(what) {
        return Err(not_this());
    }
    let found = words.next().unwrap_or_default();
    if found != version.to_string() {
        return Err(BadEnvelope::Version {
            found: found.chars().take(40).collect(),
            known: version,
        });
    }
    let body = &bytes[end + 1..];
    let stated = words.next().and_then(|word| word.parse::<Digest>().ok());
    if stated != Some(Digest::of(body)) || words.next().is_some() {
        return Err(BadEnvelope::Checksum);
    }
    serde_json::from_slice(body).map_err(|error| BadEnvelope::Content(shortened(error.to_string())))
}

/// Keeps the start of a parser's message, which says what is wrong, and the end, which says where. The middle
/// quotes the invalid value, which may be very long.
fn shortened(message: String) -> String {
    const START: usize = 200;
    const END: usize = 60;
    let length = message.chars().count();
    if length <= START + END {
        return message;
    }
    let start: String = message.chars().take(START).collect();
    let end: String = message.chars().skip(length - END).collect();
    format!("{start}…{end}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_flipped_bit_and_every_truncation_is_detected() {
        let bytes = seal("imgcalc-test", 1, &vec![1, 2, 3]);
        assert_eq!(open::<Vec<u8>>("imgcalc-test", 1, &bytes), Ok(vec![1, 2, 3]));
        for position in 0..bytes.len() {
            for bit in 0..8 {
                let mut damaged = bytes.clone();
                damaged[position] ^= 1 << bit;
                // A hexadecimal digit of the checksum may change case without changing its value; every
                // other change must be detected.
                if !damaged.eq_ignore_ascii_case(&bytes) {
                    assert!(
                        open::<Vec<u8>>("imgcalc-test", 1, &damaged).is_err(),
                        "byte {position} bit {bit}"
                    );
                }
            }
            assert!(open::<Vec<u8>>("imgcalc-test", 1, &bytes[..position]).is_err());
        }
    }

    #[test]
    fn messages_quote_only_a_part_of_a_long_value() {
        let long = "ü".repeat(10_000);
        let sealed = seal("imgcalc-test", 1, &long);
        let message = open::<Vec<u8>>("imgcalc-test", 1, &sealed)
            .unwrap_err()
            .to_string();
        assert!(message.chars().count() < 400, "{message}");
        assert!(
            message.contains("invalid type: string") && message.ends_with("at line 1 column 20002"),
            "{message}"
        );
        let long_version = format!("imgcalc-test {}\n", "1".repeat(200));
        let message = open::<Vec<u8>>("imgcalc-test", 1, long_version.as_bytes())
            .unwrap_err()
            .to_string();
        assert!(message.len() < 200, "{message}");
    }
}
