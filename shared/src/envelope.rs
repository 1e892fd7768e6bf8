//! The envelope of every persisted JSON value: a first line with magic, version and checksum, followed by the value.
//!
//! ```text
//! imgcalc-manifest 1 8c5f…e2\n      what, version, BLAKE3 of everything after this line
//! {"name": …}                       the value
//! ```
//!
//! The first line is text, so the object is readable in any tool. The checksum covers the exact bytes of the
//! value, so a single flipped bit is detected.
//!
//! A reader accepts every version from 1 to its own. If the checksum holds, a higher version or an unknown field or
//! variant means that a newer release wrote the object.

use crate::digest::Digest;
use serde::{Serialize, de::DeserializeOwned};
use std::fmt::Display;

/// Maximum size of a value in bytes. A manifest of ten million images is smaller.
pub const VALUE_BYTES_MAX: usize = 1 << 30;

/// The words that every refusal of a newer release's data contains.
pub const NEWER: &str = "written by a newer release";

/// The sentence that refuses a newer release's data, in any format. `sign` says how it was recognised.
pub fn newer(sign: impl Display) -> String {
    format!("it was {NEWER} ({sign}); upgrade this program")
}

/// The sign of a newer release in a version number.
pub fn higher_version(found: impl Display, known: impl Display) -> String {
    format!("it has version {found}, but this program reads up to version {known}")
}

/// Why an object cannot be opened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadEnvelope {
    /// The first line is missing or names another kind of object.
    #[error("it does not start with `{what}`")]
    NotThis {
        /// The expected kind.
        what: String,
    },
    /// The version is not a number from 1 up, so no release wrote it.
    #[error("its version is {found:?}, not a number from 1 to {known}")]
    Version {
        /// The version in the first line, truncated to 40 characters.
        found: String,
        /// The highest version that this program reads.
        known: u32,
    },
    /// The object is intact, but a newer release wrote it. It must be neither replaced nor deleted.
    #[error("{}", newer(.sign))]
    Newer {
        /// The higher version, or the unknown field or variant.
        sign: String,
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

impl BadEnvelope {
    /// Whether a newer release wrote the object. All other errors mean damage, or an object of another kind.
    pub fn is_newer(&self) -> bool {
        matches!(self, BadEnvelope::Newer { .. })
    }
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

/// Reads the output of [`seal`] or [`seal_densely`] after checking size, kind and checksum. Accepts the versions from
/// 1 to `version`.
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
    let number = found.parse::<u32>().ok();
    let Some(number) = number.filter(|&number| number > 0 && number.to_string() == found) else {
        return Err(BadEnvelope::Version {
            found: found.chars().take(40).collect(),
            known: version,
        });
    };
    let body = &bytes[end + 1..];
    let stated = words.next().and_then(|word| word.parse::<Digest>().ok());
    if stated != Some(Digest::of(body)) {
        return Err(BadEnvelope::Checksum);
    }
    if number > version {
        let sign = higher_version(number, version);
        return Err(BadEnvelope::Newer { sign });
    }
    if words.next().is_some() {
        return Err(BadEnvelope::Checksum);
    }
    parse_intact(body)
}

/// Parses JSON whose checksum holds. An unknown field or variant is then the work of a newer release.
pub fn parse_intact<T: DeserializeOwned>(json: &[u8]) -> Result<T, BadEnvelope> {
    serde_json::from_slice(json).map_err(|error| {
        let message = error.to_string();
        match unknown_name(&message) {
            Some(unknown) => BadEnvelope::Newer {
                sign: shortened(format!("it has the {unknown}")),
            },
            None => BadEnvelope::Content(shortened(message)),
        }
    })
}

/// The start of a message from serde, such as ``unknown field `colour` ``, if it is about an unknown field or variant.
/// Serde reports these only as text.
pub fn unknown_name(message: &str) -> Option<&str> {
    let starts = ["unknown field `", "unknown variant `"];
    let name = starts.iter().find_map(|start| message.strip_prefix(start))?;
    Some(&message[..=message.len() - name.len() + name.find('`')?])
}

/// Keeps the start and the end of a text that may be very long. In a parser's message, the start says what is wrong, the
/// end says where, and the middle quotes the invalid value.
pub fn shortened(message: String) -> String {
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
    fn older_versions_are_read_and_newer_ones_are_told_from_damage() {
        #[derive(Debug, PartialEq, serde::Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Value {
            kind: Kind,
        }
        #[derive(Debug, PartialEq, serde::Deserialize)]
        enum Kind {
            Known,
        }
        // `None` if the value opens; otherwise whether it is newer.
        for (version, body, newer) in [
            (1, r#"{"kind":"Known"}"#, None),
            (2, r#"{"kind":"Known"}"#, None),
            (3, r#"{"kind":"Known"}"#, Some(true)),
            (3, "not even JSON", Some(true)),
            (1, r#"{"kind":"Known","more":1}"#, Some(true)),
            (1, r#"{"kind":"Other"}"#, Some(true)),
            (0, r#"{"kind":"Known"}"#, Some(false)),
            (1, r#""unknown field `x`""#, Some(false)),
            (1, "{}", Some(false)),
        ] {
            let mut bytes = wrap("imgcalc-test", version, body.as_bytes());
            let is_newer = |bytes: &[u8]| Some(open::<Value>("imgcalc-test", 2, bytes).err()?.is_newer());
            assert_eq!(is_newer(&bytes), newer, "{version} {body}");
            *bytes.last_mut().unwrap() ^= 1;
            assert_eq!(is_newer(&bytes), Some(false), "{version} {body}, damaged");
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
