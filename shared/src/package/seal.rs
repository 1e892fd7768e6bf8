//! The entry in an ONNX file's metadata that makes it a package: magic, version, checksum and description.

use super::{Package, onnx};
use crate::digest::Digest;
use crate::envelope::{self, BadEnvelope};
use prost::Message;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

const MAGIC: &str = "imgcalc-package";
/// Only a package whose format has a table needs version 2, and only that of a model, or with positions, version 3.
const VERSION: u32 = 3;
const KEY: &str = "imgcalc";

/// Why a file cannot be used as a package.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadPackage {
    /// A newer release wrote the package.
    #[error("{}", envelope::newer(.sign))]
    Newer {
        /// The higher version, or the unknown field or variant.
        sign: String,
    },
    /// The file is damaged, or is not a package. Holds the reason.
    #[error("{0}")]
    Invalid(String),
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Seal {
    magic: String,
    version: u32,
    checksum: Digest,
    package: Package,
}

/// The fields that the seals of all releases have.
#[derive(Deserialize)]
struct Head {
    magic: String,
    version: u32,
    checksum: Digest,
}

/// The bytes of the package that has this description and this graph.
pub(super) fn file(package: &Package, graph: Vec<u8>) -> Vec<u8> {
    let seal = Seal {
        magic: MAGIC.into(),
        version: 1 + u32::from(package.format.has_table()) + u32::from(package.format.has_positions()),
        checksum: checksum(&graph, &json(package)),
        package: package.clone(),
    };
    onnx::Model::new(graph, [(KEY, json(&seal))]).encode_to_vec()
}

/// The bytes of a model's package. The checksum covers the model's whole file.
pub(super) fn appended(package: &Package, model: &[u8]) -> Vec<u8> {
    let seal = Seal {
        magic: MAGIC.into(),
        version: VERSION,
        checksum: checksum(model, &json(package)),
        package: package.clone(),
    };
    [model, &onnx::Model::entry(KEY, json(&seal))].concat()
}

/// The description in a file, if the file is intact.
pub(super) fn is_present(bytes: &[u8]) -> bool {
    onnx::Model::decode(bytes).is_ok_and(|model| model.metadata(KEY).is_some())
}

pub(super) fn open(bytes: &[u8]) -> Result<Package, BadPackage> {
    let invalid = |why: &str| BadPackage::Invalid(why.into());
    let model =
        onnx::Model::decode(bytes).map_err(|error| invalid(&format!("it is not an ONNX file: {error}")))?;
    let text = model.metadata(KEY);
    let text = text.ok_or_else(|| invalid("it is an ONNX file, but was not made by `imgcalc deploy`"))?;
    let Head {
        magic,
        version,
        checksum: stated,
    } = serde_json::from_str(text).map_err(|error| invalid(&format!("its metadata is invalid: {error}")))?;
    if magic != MAGIC || version == 0 {
        return Err(invalid(&format!(
            "it is {magic:?} version {version}; this program reads {MAGIC:?} up to version {VERSION}"
        )));
    }
    let before = bytes
        .strip_suffix(&onnx::Model::entry(KEY, text.into())[..])
        .unwrap_or(bytes);
    let covers = |covered: &[u8]| {
        description(text).is_some_and(|description| checksum(covered, description) == stated)
    };
    if !covers(&model.graph) && !covers(before) {
        return Err(invalid("its checksum does not match: the file is damaged"));
    }
    if version > VERSION {
        let sign = envelope::higher_version(version, VERSION);
        return Err(BadPackage::Newer { sign });
    }
    let seal: Seal = envelope::parse_intact(text.as_bytes()).map_err(|error| match error {
        BadEnvelope::Newer { sign } => BadPackage::Newer { sign },
        other => invalid(&other.to_string()),
    })?;
    // The checksum covers the graph and the description, but not the version, the rest of the file or how it is encoded.
    let written = if seal.package.model.is_some() {
        appended(&seal.package, before)
    } else {
        file(&seal.package, model.graph)
    };
    if written != bytes {
        return Err(invalid(
            "it is not exactly as `imgcalc deploy` wrote it: the file is damaged or was edited",
        ));
    }
    Ok(seal.package)
}

/// The description in a seal as it was written, including the fields that this release does not know.
fn description(seal: &str) -> Option<&str> {
    let (_, rest) = seal.split_once(r#","package":"#)?;
    let mut values = serde_json::Deserializer::from_str(rest).into_iter::<IgnoredAny>();
    values.next()?.ok()?;
    rest.get(..values.byte_offset())
}

/// BLAKE3 hash of a JSON array of the graph's digest and the description.
fn checksum(graph: &[u8], description: &str) -> Digest {
    Digest::of(format!(r#"["{}",{description}]"#, Digest::of(graph)).as_bytes())
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("persisted values serialise")
}
