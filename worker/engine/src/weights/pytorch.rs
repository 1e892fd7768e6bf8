//! Converts files written by `torch.save` to safetensors. Such a file is a pickle that describes the tensors, and the
//! storages that hold their values:
//!
//! ```text
//!     since PyTorch 1.6    an uncompressed zip archive: NAME/data.pkl, and NAME/data/KEY for each storage
//!     before               five pickles: magic number, version, platform, the object, the list of keys;
//!                          then for each key the number of values (8 bytes) and the values
//! ```
//!
//! The source is `torch/serialization.py`. Nothing in the file is executed; see [`pickle`].

mod pickle;
#[cfg(test)]
mod tests;
mod zip;

use crate::EngineError;
use pickle::{Object, Pickle};
use safetensors::{Dtype, tensor::TensorView};
use std::collections::{BTreeMap, BTreeSet};

const ZIP_START: &[u8] = b"PK\x03\x04";
/// The pickled magic number of the older form.
const OLD_START: &[u8] = b"\x80\x02\x8a\x0a\x6c\xfc\x9c\x46\xf9\x20\x6a\xa8\x50\x19.";
/// Maximum number of dictionaries around a tensor.
const DEPTH_MAX: usize = 4;
/// Maximum size of the tensors, as a multiple of the file's size. They can be larger than it if they share values.
const GROWTH_MAX: usize = 3;
/// Longer keys are not names of layers.
const NAME_BYTES_MAX: usize = 512;
/// Maximum number of dimensions of a tensor.
const DIMENSIONS_MAX: usize = 8;
/// Classes of storages, with their types and the bytes per value.
const TYPES: [(&str, Dtype, usize); 10] = [
    ("FloatStorage", Dtype::F32, 4),
    ("HalfStorage", Dtype::F16, 2),
    ("BFloat16Storage", Dtype::BF16, 2),
    ("DoubleStorage", Dtype::F64, 8),
    ("LongStorage", Dtype::I64, 8),
    ("IntStorage", Dtype::I32, 4),
    ("ShortStorage", Dtype::I16, 2),
    ("CharStorage", Dtype::I8, 1),
    ("ByteStorage", Dtype::U8, 1),
    ("BoolStorage", Dtype::BOOL, 1),
];
const DAMAGED: &str = "the PyTorch file is damaged or incomplete; save or download it again";

/// The bytes of each storage, by key.
type Storages<'a> = BTreeMap<&'a str, &'a [u8]>;

/// The tensors in a file written by `torch.save`, as safetensors. Any other file is returned unchanged.
pub fn as_safetensors(bytes: Vec<u8>) -> Result<Vec<u8>, EngineError> {
    let opened = match bytes.strip_prefix(OLD_START) {
        Some(rest) => open_old(rest).ok_or_else(|| DAMAGED.to_string()),
        None if bytes.starts_with(ZIP_START) => open_zip(&bytes),
        None => return Ok(bytes),
    };
    let bytes_max = GROWTH_MAX * bytes.len();
    let converted = opened.and_then(|(pickle, storages)| convert(&pickle, &storages, bytes_max));
    converted.map_err(EngineError::BadWeights)
}

fn open_zip(bytes: &[u8]) -> Result<(Pickle<'_>, Storages<'_>), String> {
    let entries = zip::uncompressed_entries(bytes).ok_or(DAMAGED)?;
    let in_folder = entries
        .into_iter()
        .filter_map(|(name, content)| Some((name.split_once('/')?.1, content)));
    let entries: Storages = in_folder.collect();
    let is_program = entries.contains_key("constants.pkl");
    let Some(mut content) = entries.get("data.pkl").copied().filter(|_| !is_program) else {
        return Err(
            "the zip archive was not written by torch.save; for a TorchScript or torch.export file, use export_net.py"
                .into(),
        );
    };
    if entries.get("byteorder").is_some_and(|order| *order != b"little") {
        return Err("its values are big-endian; convert it with safetensors.torch.save_file".into());
    }
    let storages = entries
        .into_iter()
        .filter_map(|(name, content)| Some((name.strip_prefix("data/")?, content)));
    Ok((Pickle::read(&mut content).ok_or(DAMAGED)?, storages.collect()))
}

fn open_old(mut rest: &[u8]) -> Option<(Pickle<'_>, Storages<'_>)> {
    let mut next = || Pickle::read(&mut rest);
    let (_version, _platform, pickle, keys) = (next()?, next()?, next()?, next()?);
    let all = pickle.objects().filter_map(|object| Storage::of(&pickle, object));
    let widths: BTreeMap<&str, usize> = all.map(|storage| (storage.key, storage.width)).collect();
    let mut storages = Storages::new();
    for &key in keys.items(keys.root)? {
        let key = keys.text(key)?;
        let count = u64::from_le_bytes(*rest.split_off(..8)?.first_chunk()?);
        let len = usize::try_from(count).ok()?.checked_mul(*widths.get(key)?)?;
        storages.insert(key, rest.split_off(..len)?);
    }
    Some((pickle, storages))
}

fn convert(pickle: &Pickle, storages: &Storages, mut bytes_left: usize) -> Result<Vec<u8>, String> {
    let mut tensors = BTreeMap::new();
    for (name, layout) in state_dict(pickle)? {
        let len = layout.len().and_then(|len| len.checked_mul(layout.storage.width));
        bytes_left = len.and_then(|len| bytes_left.checked_sub(len)).ok_or(DAMAGED)?;
        let values = layout.values(storages).ok_or(DAMAGED)?;
        tensors.insert(name, (layout, values));
    }
    let mut views = Vec::new();
    for (name, (layout, values)) in &tensors {
        let view = TensorView::new(layout.storage.dtype, layout.shape.clone(), values);
        views.push((name, view.map_err(|error| format!("array `{name}`: {error}"))?));
    }
    safetensors::serialize(views, None).map_err(|error| error.to_string())
}

/// The tensors in all nested dictionaries, named by the keys that lead to them, as in `state_dict.fc.bias`. An optimiser's state
/// has numbers for keys, and is skipped with everything else.
fn state_dict<'a>(pickle: &Pickle<'a>) -> Result<Vec<(String, Layout<'a>)>, String> {
    let (mut tensors, mut open) = (Vec::new(), vec![(String::new(), pickle.root, 1)]);
    // A pickle can contain itself.
    let mut seen = BTreeSet::from([pickle.root]);
    while let Some((prefix, object, depth)) = open.pop() {
        for (name, entry) in pickle
            .entries(object)
            .into_iter()
            .filter(|(name, _)| name.len() <= NAME_BYTES_MAX)
        {
            match Layout::of(pickle, entry) {
                Some(layout) => tensors.push((format!("{prefix}{name}"), layout)),
                None if depth < DEPTH_MAX && seen.insert(entry) => {
                    open.push((format!("{prefix}{name}."), entry, depth + 1))
                }
                None => {}
            }
        }
    }
    if tensors.is_empty() {
        return Err(
            "the PyTorch file holds no state dict; write one with torch.save(net.state_dict(), FILE)".into(),
        );
    }
    Ok(tensors)
}

struct Storage<'a> {
    key: &'a str,
    dtype: Dtype,
    /// Bytes per value.
    width: usize,
}

impl<'a> Storage<'a> {
    /// From the persistent id ("storage", class, key, device, …).
    fn of(pickle: &Pickle<'a>, object: usize) -> Option<Self> {
        let &Object::Persistent(id) = pickle.get(object) else {
            return None;
        };
        let &[_, class, key, ..] = pickle.items(id)? else {
            return None;
        };
        let class = pickle.global(class)?;
        let (_, dtype, width) = TYPES.into_iter().find(|(name, ..)| *name == class)?;
        let key = pickle.text(key)?;
        Some(Storage { key, dtype, width })
    }
}

/// Where the values of a tensor are. The offset and the strides count values.
struct Layout<'a> {
    storage: Storage<'a>,
    offset: usize,
    shape: Vec<usize>,
    strides: Vec<usize>,
}

impl<'a> Layout<'a> {
    /// From the call that would rebuild a tensor, or a parameter around it.
    fn of(pickle: &Pickle<'a>, object: usize) -> Option<Self> {
        let (function, arguments) = match pickle.call(object)? {
            ("_rebuild_parameter" | "_rebuild_parameter_with_state", &[tensor, ..]) => pickle.call(tensor)?,
            call => call,
        };
        let ("_rebuild_tensor_v2" | "_rebuild_tensor", &[storage, offset, shape, strides, ..]) =
            (function, arguments)
        else {
            return None;
        };
        let counts = |tuple: usize| -> Option<Vec<usize>> {
            let items = pickle
                .items(tuple)
                .filter(|items| items.len() <= DIMENSIONS_MAX)?;
            items.iter().map(|&item| pickle.count(item)).collect()
        };
        Some(Layout {
            storage: Storage::of(pickle, storage)?,
            offset: pickle.count(offset)?,
            shape: counts(shape)?,
            strides: counts(strides)?,
        })
    }

    fn len(&self) -> Option<usize> {
        self.shape
            .iter()
            .try_fold(1_usize, |len, &side| len.checked_mul(side))
    }

    /// The values in row-major order; `None` if any lies outside the storage.
    fn values(&self, storages: &Storages) -> Option<Vec<u8>> {
        let (stored, width) = (*storages.get(self.storage.key)?, self.storage.width);
        let mut values = Vec::new();
        for mut index in 0..self.len()? {
            let mut place = self.offset;
            for (axis, side) in self.shape.iter().enumerate().rev() {
                place = place.checked_add(self.strides.get(axis)?.checked_mul(index % side)?)?;
                index /= side;
            }
            values.extend_from_slice(stored.get(place.checked_mul(width)?..)?.get(..width)?);
        }
        Some(values)
    }
}
