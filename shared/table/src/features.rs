//! The features that a frozen net has found in images, by the checksums of their files. They can be computed again, so a damaged block
//! counts as missing.
//!
//! ```text
//! features/NET-WHITE/TIME-DIGEST   magic, version │ width: u16 │ for each image: checksum: u64, width × float16 │ checksum
//! ```

use anyhow::Context;
use half::f16;
use imgcalc_codec::sealed::{BadBytes, Magic, seal};
use imgcalc_program::now_ms;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::model::model_key;
use imgcalc_shared::package::feature_net;
use imgcalc_shared::predict::FrozenNet;
use imgcalc_store::Base;
use safetensors::{Dtype, SafeTensors};
use std::collections::{HashMap, HashSet};
use std::num::NonZeroU16;
use std::sync::{PoisonError, RwLock};

pub const FEATURES: &str = "features";
const MAGIC: Magic = Magic {
    name: "imgcalc-frozen",
    version: 1,
};
/// A process reads the features of about this many images at most, the latest first.
const LOADED_MAX: usize = 2 * FrozenNet::POOL_MAX as usize;
/// The number of blocks that are requested together.
const BLOCKS_AT_ONCE: usize = 32;

type Halves = Box<[f16]>;

/// Those of one net that a process holds.
pub struct Features {
    base: Base,
    folder: String,
    held: RwLock<Held>,
}

#[derive(Default)]
struct Held {
    keys: HashSet<String>,
    images: HashMap<u64, Halves>,
}

/// The features of 16-bit images depend on the level that becomes white.
fn folder(frozen: FrozenNet, white: Option<NonZeroU16>) -> String {
    format!(
        "{FEATURES}/{}-{}",
        frozen.0.short(),
        white.map_or(0, NonZeroU16::get)
    )
}

/// Makes the frozen net from timm's weights of MobileNetV4, and stores it like a model.
pub fn store_frozen_net(base: &Base, weights: &[u8]) -> anyhow::Result<FrozenNet> {
    let tensors = SafeTensors::deserialize(weights).context("the weights are no safetensors file")?;
    let values = |name: &str| {
        let tensor = tensors
            .tensor(name)
            .ok()
            .filter(|tensor| tensor.dtype() == Dtype::F32)?;
        let numbers = tensor
            .data()
            .as_chunks()
            .0
            .iter()
            .copied()
            .map(f32::from_le_bytes);
        let shape = tensor.shape().iter().map(|&side| side as i64);
        Some((shape.collect(), numbers.collect()))
    };
    let file = feature_net(&values, FrozenNet::SIDE).map_err(anyhow::Error::msg)?;
    let digest = Digest::of(&file);
    if base.head(&model_key(&digest))? != Some(file.len() as u64) {
        base.put(&model_key(&digest), file)?;
    }
    Ok(FrozenNet(digest))
}

impl Features {
    pub fn new(base: &Base, frozen: FrozenNet, white: Option<NonZeroU16>) -> Features {
        Features {
            base: base.clone(),
            folder: folder(frozen, white),
            held: RwLock::default(),
        }
    }

    /// Whether it holds the features of this net in this base.
    pub fn is(&self, base: &Base, frozen: FrozenNet, white: Option<NonZeroU16>) -> bool {
        self.folder == folder(frozen, white) && self.base.url() == base.url()
    }

    /// Reads the blocks that it does not hold yet.
    pub fn refresh(&self) -> anyhow::Result<()> {
        let mut held = self.held.write().unwrap_or_else(PoisonError::into_inner);
        let listed = self.base.list(&self.folder)?.into_iter();
        let mut keys = Vec::from_iter(listed.map(|(key, _)| key).filter(|key| !held.keys.contains(key)));
        keys.sort_unstable();
        let mut loaded = 0;
        for keys in keys.rchunks(BLOCKS_AT_ONCE) {
            if loaded >= LOADED_MAX {
                break;
            }
            for block in self.base.get_all(keys)? {
                let images = decode(&block).unwrap_or_default();
                loaded += images.len();
                held.images.extend(images);
            }
        }
        held.keys.extend(keys);
        Ok(())
    }

    pub fn get(&self, checksum: u64) -> Option<Vec<f32>> {
        let held = self.held.read().unwrap_or_else(PoisonError::into_inner);
        Some(
            held.images
                .get(&checksum)?
                .iter()
                .map(|value| value.to_f32())
                .collect(),
        )
    }

    /// Gives features the digits that they have once they are kept, so that a guess does not depend on that.
    pub fn round(features: &mut [f32]) {
        for value in features {
            *value = f16::from_f32(value.clamp(f16::MIN.to_f32(), f16::MAX.to_f32())).to_f32();
        }
    }

    /// Stores them as one block. All must have the same length.
    pub fn keep(&self, images: &[(u64, &[f32])]) -> anyhow::Result<()> {
        let Some((_, first)) = images.first() else {
            return Ok(());
        };
        let mut block = MAGIC.to_bytes();
        block.extend(u16::try_from(first.len())?.to_le_bytes());
        for (checksum, features) in images {
            block.extend(checksum.to_le_bytes());
            block.extend(
                features
                    .iter()
                    .flat_map(|&value| f16::from_f32(value).to_le_bytes()),
            );
        }
        seal(&mut block);
        let images = decode(&block)?;
        let key = format!("{}/{:013}-{}", self.folder, now_ms(), Digest::of(&block).short());
        self.base.put(&key, block)?;
        let mut held = self.held.write().unwrap_or_else(PoisonError::into_inner);
        held.keys.insert(key);
        held.images.extend(images);
        Ok(())
    }
}

fn decode(block: &[u8]) -> Result<Vec<(u64, Halves)>, BadBytes> {
    let mut fields = MAGIC.open(block)?;
    let width = usize::from(fields.u16()?);
    let mut images = Vec::new();
    while !fields.0.is_empty() {
        let checksum = fields.u64()?;
        let halves = fields.bytes(2 * width)?.as_chunks().0.iter().copied();
        images.push((checksum, halves.map(f16::from_le_bytes).collect()));
    }
    Ok(images)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_process_gets_the_rounded_features_of_every_intact_block() {
        let base = Base::open("memory://").unwrap();
        let frozen = FrozenNet(Digest::of(b"net"));
        let writer = Features::new(&base, frozen, None);
        let mut values = [0.1, -3.0, 1e9];
        Features::round(&mut values);
        writer.keep(&[(1, &values), (2, &[1.0; 3])]).unwrap();
        let intact = base.list(FEATURES).unwrap().remove(0).0;
        let mut damaged = base.get(&intact).unwrap().to_vec();
        damaged[Magic::BYTES + 2] = 3;
        base.put(&format!("{intact}0"), damaged).unwrap();

        let reader = Features::new(&base, frozen, None);
        reader.refresh().unwrap();
        assert_eq!(reader.get(1).unwrap(), values);
        assert!(values[2].is_finite() && reader.get(2).is_some() && reader.get(3).is_none());
        let other = Features::new(&base, frozen, NonZeroU16::new(4095));
        other.refresh().unwrap();
        assert_eq!(other.get(1), None);
    }
}
