//! Stores named arrays of 32-bit floats, with the kind of file and a checksum.
//!
//! The bytes are a safetensors file:
//!
//! ```text
//!     8 bytes    length of the header
//!     header     JSON: name → dtype F32, shape, range; and under `__metadata__` the single key `imgcalc`:
//!                  {"magic": …, "version": 1, "checksum": BLAKE3 in hexadecimal, "body": JSON of everything except the arrays}
//!     the rest   the arrays in the order of their names, little-endian
//! ```
//!
//! The checksum covers magic, version, body and every name, shape and number, so any flipped bit is detected.
//! Identical contents give identical bytes.

use crate::EngineError;
use crate::net::Values;
use imgcalc_shared::envelope::{self, BadEnvelope};
use safetensors::{Dtype, SafeTensors, tensor::TensorView};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::collections::HashMap;

const VERSION: u32 = 1;
const KEY: &str = "imgcalc";

/// The same in all releases. New fields belong in the body, where the checksum covers them.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Seal {
    magic: String,
    version: u32,
    checksum: String,
    body: String,
}

/// Why bytes cannot be used.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// A newer release wrote them. Holds the sign of that.
    Newer(String),
    /// They are damaged, or do not fit their use. Holds the reason.
    Bad(String),
}

impl Refusal {
    /// The error for weights.
    pub(crate) fn of_weights(self) -> EngineError {
        self.of("the file of weights", EngineError::BadWeights)
    }

    /// The error for a checkpoint.
    pub(crate) fn of_checkpoint(self) -> EngineError {
        self.of("the checkpoint", EngineError::BadCheckpoint)
    }

    /// The error for a file that is called `subject`. `bad` makes it unless a newer release wrote the file.
    pub(crate) fn of(self, subject: &str, bad: impl FnOnce(String) -> EngineError) -> EngineError {
        match self {
            Refusal::Newer(sign) => {
                EngineError::Newer(format!("{subject} cannot be read: {}", envelope::newer(sign)))
            }
            Refusal::Bad(reason) => bad(reason),
        }
    }
}

impl From<String> for Refusal {
    fn from(reason: String) -> Self {
        Refusal::Bad(reason)
    }
}

impl From<&str> for Refusal {
    fn from(reason: &str) -> Self {
        Refusal::Bad(reason.into())
    }
}

impl From<BadEnvelope> for Refusal {
    fn from(error: BadEnvelope) -> Self {
        match error {
            BadEnvelope::Newer { sign } => Refusal::Newer(sign),
            other => Refusal::Bad(other.to_string()),
        }
    }
}

/// `magic` names the kind of file.
pub(crate) fn write<B: Serialize>(magic: &str, body: &B, values: &Values) -> Result<Vec<u8>, String> {
    write_version(magic, VERSION, body, values)
}

fn write_version<B: Serialize>(
    magic: &str,
    version: u32,
    body: &B,
    values: &Values,
) -> Result<Vec<u8>, String> {
    let body = serde_json::to_string(body).map_err(|error| error.to_string())?;
    let bytes: Vec<(&String, Vec<usize>, Vec<u8>)> = values
        .iter()
        .map(|(name, (shape, numbers))| {
            let shape = shape.iter().map(|&side| side as usize).collect();
            (name, shape, packed(numbers))
        })
        .collect();
    let mut views = Vec::with_capacity(bytes.len());
    for (name, shape, bytes) in &bytes {
        views.push((
            *name,
            TensorView::new(Dtype::F32, shape.clone(), bytes).map_err(|error| error.to_string())?,
        ));
    }
    let checksum = checksum(
        magic,
        version,
        &body,
        views.iter().map(|(name, view)| (name.as_str(), view)),
    );
    let seal = Seal {
        magic: magic.into(),
        version,
        checksum,
        body,
    };
    let seal = serde_json::to_string(&seal).map_err(|error| error.to_string())?;
    // A single key, because several would be written in random order.
    safetensors::serialize(views, Some(HashMap::from([(KEY.to_string(), seal)])))
        .map_err(|error| error.to_string())
}

/// Returns the body and the arrays, or what is wrong with the bytes.
pub(crate) fn read<B: DeserializeOwned>(magic: &str, bytes: &[u8]) -> Result<(B, Values), Refusal> {
    let (_, header) =
        SafeTensors::read_metadata(bytes).map_err(|error| format!("no safetensors header: {error}"))?;
    let file = SafeTensors::deserialize(bytes).map_err(|error| format!("not a safetensors file: {error}"))?;
    let seal = header
        .metadata()
        .as_ref()
        .and_then(|all| all.get(KEY))
        .ok_or_else(|| format!("no metadata `{KEY}`"))?;
    let seal: Seal = serde_json::from_str(seal).map_err(|error| format!("metadata `{KEY}`: {error}"))?;
    if seal.magic != magic {
        return Err(format!("its kind is {:?}, not {magic:?}", seal.magic).into());
    }
    let mut views: Vec<(&str, TensorView)> = file.iter().collect();
    views.sort_by_key(|(name, _)| *name);
    let holds = |version| {
        let views = views.iter().map(|(name, view)| (*name, view));
        seal.checksum == checksum(magic, version, &seal.body, views)
    };
    // If the checksum holds for a known version, only the number was altered.
    if seal.version > VERSION && !(1..=VERSION).any(holds) {
        return Err(Refusal::Newer(envelope::higher_version(seal.version, VERSION)));
    }
    if let Some((name, view)) = views.iter().find(|(_, view)| view.dtype() != Dtype::F32) {
        return Err(format!("array `{name}` has type {:?}, not F32", view.dtype()).into());
    }
    if !holds(seal.version) {
        return Err("the checksum does not match: the bytes are damaged".into());
    }
    let body = envelope::parse_intact(seal.body.as_bytes())?;
    let array = |(name, view): (&str, TensorView)| {
        let shape = view.shape().iter().map(|&side| side as i64).collect();
        (name.to_string(), (shape, numbers(view.data())))
    };
    Ok((body, views.into_iter().map(array).collect()))
}

/// Whether the bytes have the header of any kind of file produced by [`write()`].
pub(crate) fn is_sealed(bytes: &[u8]) -> bool {
    SafeTensors::read_metadata(bytes).is_ok_and(|(_, header)| {
        header
            .metadata()
            .as_ref()
            .is_some_and(|all| all.contains_key(KEY))
    })
}

pub(crate) fn numbers(bytes: &[u8]) -> Vec<f32> {
    let (chunks, _) = bytes.as_chunks::<4>();
    chunks.iter().map(|four| f32::from_le_bytes(*four)).collect()
}

/// Fills a single allocation in place, which compiles to a copy. An iterator over single bytes would handle
/// them one by one.
fn packed(numbers: &[f32]) -> Vec<u8> {
    let mut bytes = vec![0; 4 * numbers.len()];
    let (chunks, _) = bytes.as_chunks_mut::<4>();
    for (chunk, number) in chunks.iter_mut().zip(numbers) {
        *chunk = number.to_le_bytes();
    }
    bytes
}

/// Reports an array that is missing, unexpected, wrongly shaped or not finite.
pub(crate) fn check<'a>(
    values: &Values,
    expected: impl Iterator<Item = (String, &'a [i64])>,
) -> Result<(), String> {
    let mut known = 0;
    for (name, shape) in expected {
        let (found, numbers) = values
            .get(&name)
            .ok_or_else(|| format!("array `{name}` is missing"))?;
        if found != shape {
            return Err(format!("array `{name}` has shape {found:?}, not {shape:?}"));
        }
        if !numbers.iter().all(|number| number.is_finite()) {
            return Err(format!("array `{name}` holds a number that is not finite"));
        }
        known += 1;
    }
    // Every expected name was found, so any other names are unexpected. The caller has already removed the
    // arrays that it checks separately.
    if values.len() > known {
        return Err(format!("{} arrays, but {known} are expected", values.len()));
    }
    Ok(())
}

fn checksum<'a>(
    magic: &str,
    version: u32,
    body: &str,
    views: impl Iterator<Item = (&'a str, &'a TensorView<'a>)>,
) -> String {
    let mut hasher = blake3::Hasher::new();
    let mut part = |bytes: &[u8]| {
        hasher.update(&(bytes.len() as u64).to_le_bytes());
        hasher.update(bytes);
    };
    part(magic.as_bytes());
    part(&version.to_le_bytes());
    part(body.as_bytes());
    for (name, view) in views {
        part(name.as_bytes());
        part(format!("{:?}", view.shape()).as_bytes());
        part(view.data());
    }
    hasher.finalize().to_hex().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::task::{Failure, FailureClass};

    #[test]
    fn numbers_are_stored_in_little_endian_and_read_back() {
        let all = [0.0, -1.5, f32::MIN_POSITIVE, f32::MAX, f32::NEG_INFINITY];
        let bytes = packed(&all);
        assert_eq!(bytes[4..8], [0, 0, 0xC0, 0xBF]);
        assert_eq!(numbers(&bytes), all);
    }

    #[test]
    fn files_of_a_newer_release_are_told_from_damaged_ones() {
        #[derive(Debug, Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Body {}
        let file = |version, field: Option<&str>| {
            let body: HashMap<&str, u8> = field.map(|field| (field, 1)).into_iter().collect();
            write_version("kind", version, &body, &Values::new()).unwrap()
        };
        let altered = |mut bytes: Vec<u8>, before: &[u8]| {
            let at = bytes.windows(before.len()).position(|window| window == before);
            bytes[at.unwrap() + before.len()] ^= 2;
            bytes
        };
        for (bytes, class) in [
            (file(1, None), None),
            (file(2, None), Some(FailureClass::Storage)),
            (file(1, Some("more")), Some(FailureClass::Storage)),
            (
                altered(file(1, None), br#"version\":"#),
                Some(FailureClass::BadData),
            ),
            (
                altered(file(1, Some("more")), b"mor"),
                Some(FailureClass::BadData),
            ),
        ] {
            let refusal = read::<Body>("kind", &bytes).err();
            let failure = refusal.map(|refusal| Failure::from(refusal.of_checkpoint()));
            assert_eq!(
                failure.as_ref().map(|failure| failure.class),
                class,
                "{failure:?}"
            );
        }
    }

    #[test]
    fn only_a_file_with_a_seal_is_sealed() {
        let values = Values::from([("a".to_string(), (vec![2], vec![1.0, 2.0]))]);
        let sealed = write("kind", &1, &values).unwrap();
        assert!(is_sealed(&sealed));
        let bytes = packed(&[1.0]);
        let view = TensorView::new(Dtype::F32, vec![1], &bytes).unwrap();
        let plain = safetensors::serialize([("a", view)], None).unwrap();
        assert!(!is_sealed(&plain) && !is_sealed(&sealed[..9]) && !is_sealed(b""));
    }
}
