//! Lists a prefix or a single container in an object store.

use super::{Entry, Scan, is_clutter};
use crate::Base;
use crate::dataset::CONTENT;
use crate::sources::blob::{Blob, Place, Store};
use crate::sources::names::ends_in;
use anyhow::ensure;
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

pub(super) fn list(url: &str) -> anyhow::Result<Scan> {
    let halves = url.rsplit_once('/');
    let file = halves.filter(|(folder, file)| !folder.ends_with('/') && ends_in(file, &super::CONTAINERS));
    let base = Base::open_existing(file.map_or(url, |(folder, _)| folder))?;
    let name = percent_encoding::percent_decode_str(file.map_or("", |(_, file)| file)).decode_utf8_lossy();
    let objects = match file.map(|_| base.version(&name)).transpose()?.flatten() {
        Some(version) if version.length > 0 => vec![(name.into_owned(), version)],
        // Spark and Dask write folders that are named like files.
        _ => base.list_versions(&name)?,
    };
    ensure!(!objects.is_empty(), "the store holds no object there");
    let store = Arc::new(Store {
        base,
        outage: Default::default(),
    });
    let mut scan = Scan {
        is_file: file.is_some() && objects.len() == 1,
        store: Some(store.clone()),
        ..Scan::default()
    };
    let bases = objects
        .iter()
        .filter_map(|(key, _)| Some(key.split_once(CONTENT)?.0.to_string()));
    let bases = BTreeSet::from_iter(bases.filter(|base| base.ends_with('/')));
    // Consoles make an empty object for each folder.
    let folders = BTreeSet::from_iter(
        objects
            .iter()
            .filter_map(|(key, _)| Some(key.rsplit_once('/')?.0.to_string())),
    );
    for (key, version) in objects {
        let is_in_base = bases.iter().any(|base| key.starts_with(base));
        if is_in_base || key.is_empty() || folders.contains(&key) || key.split('/').any(is_clutter) {
            continue;
        }
        let mut changed = DefaultHasher::new();
        version.tag.hash(&mut changed);
        let name = scan.name_of(key.as_bytes());
        let blob = Blob {
            place: Place::Object(store.clone(), key),
            bytes: version.length,
        };
        scan.add(Entry::new(name, blob, changed.finish().into()))?;
    }
    Ok(scan)
}
