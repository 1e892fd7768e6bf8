//! Remembers objects that were looked up, so that the next read of each takes a single request.

use crate::base::object_version::ObjectVersion;
use bytes::Bytes;
use imgcalc_codec::column::Footer;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Estimated memory use, in bytes, above which everything is forgotten: enough for the footers of a few thousand
/// row groups.
const BYTES_MAX: usize = 64 << 20;
/// Estimated size, in bytes, of one object without a footer, and of one entry in a footer's chunk table.
const OBJECT_BYTES: usize = 512;
const CHUNK_BYTES: usize = 48;

#[derive(Debug, PartialEq, Eq)]
pub struct Tail {
    pub footer: Footer,
    /// The footer as stored, with everything after it.
    pub bytes: Bytes,
}

/// Objects by key. Memory is bounded; forgotten objects are looked up again.
#[derive(Debug, Default)]
pub struct SeenObjects {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    objects: HashMap<String, Object>,
    bytes: usize,
}

#[derive(Debug)]
struct Object {
    version: ObjectVersion,
    tail: Option<Arc<Tail>>,
}

impl SeenObjects {
    /// An object as last seen, and its footer if it was read.
    pub fn get(&self, key: &str) -> Option<(ObjectVersion, Option<Arc<Tail>>)> {
        let inner = self.inner();
        let object = inner.objects.get(key)?;
        Some((object.version.clone(), object.tail.clone()))
    }

    /// Records that an object was seen. If its content has changed, the old footer is forgotten.
    pub fn see(&self, key: &str, version: ObjectVersion) {
        let mut inner = self.inner();
        if inner.objects.get(key).is_none_or(|seen| seen.version != version) {
            inner.insert(key, version, None);
        }
    }

    /// Records the footer of an object.
    pub fn learn(&self, key: &str, version: ObjectVersion, tail: Arc<Tail>) {
        self.inner().insert(key, version, Some(tail));
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Inner {
    fn insert(&mut self, key: &str, version: ObjectVersion, tail: Option<Arc<Tail>>) {
        self.remove(key);
        let object = Object { version, tail };
        let bytes = object.bytes(key);
        if self.bytes + bytes > BYTES_MAX {
            // Evicting only the oldest would not help a reader that cycles through this many objects.
            *self = Inner::default();
        }
        self.bytes += bytes;
        self.objects.insert(key.to_string(), object);
    }

    fn remove(&mut self, key: &str) {
        if let Some(object) = self.objects.remove(key) {
            self.bytes -= object.bytes(key);
        }
    }
}

impl Object {
    fn bytes(&self, key: &str) -> usize {
        let tail = self.tail.as_ref().map_or(0, |tail| {
            let header = tail.footer.header();
            tail.bytes.len() + usize::from(header.keep) * usize::from(header.channels) * CHUNK_BYTES
        });
        OBJECT_BYTES + key.len() + tail
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_codec::column::{self, Header};
    use imgcalc_shared::format::Size;

    fn version(length: u64) -> ObjectVersion {
        ObjectVersion {
            length,
            tag: Some(format!("tag {length}")),
        }
    }

    fn tail() -> Arc<Tail> {
        let header = Header {
            family: "1x1-b8".parse().unwrap(),
            quant: 1.into(),
            size: Size { height: 8, width: 8 },
            channels: 1,
            keep: 1,
            first_image: 0,
            images: 1,
        };
        let object = column::write(&header, &[vec![7]]).unwrap();
        Arc::new(Tail {
            footer: Footer::read(object.len() as u64, &object).unwrap(),
            bytes: object.into(),
        })
    }

    #[test]
    fn a_footer_is_known_until_its_object_has_another_version() {
        let seen = SeenObjects::default();
        seen.learn("x", version(1), tail());
        seen.see("x", version(1));
        assert_eq!(seen.get("x"), Some((version(1), Some(tail()))));
        seen.see("x", version(2));
        assert_eq!(seen.get("x"), Some((version(2), None)));
        assert_eq!(seen.inner().bytes, OBJECT_BYTES + 1);
    }

    #[test]
    fn known_objects_stay_below_the_memory_limit() {
        let seen = SeenObjects::default();
        for number in 0..BYTES_MAX / OBJECT_BYTES * 2 {
            seen.see(&number.to_string(), version(1));
            assert!(seen.inner().bytes <= BYTES_MAX);
        }
        assert!(
            seen.get(&(BYTES_MAX / OBJECT_BYTES * 2 - 1).to_string())
                .is_some()
        );
    }
}
