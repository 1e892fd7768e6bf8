//! Lists a prefix or a single file in an object store.

use super::{Entry, Scan, is_clutter, stamp};
use crate::Base;
use crate::base::object_version::ObjectVersion;
use crate::dataset::CONTENT;
use crate::files::image_file;
use crate::sources::blob::{Blob, Place, Store};
use crate::sources::names::ends_in;
use anyhow::ensure;

use imgcalc_shared::digest::Digest;
use std::collections::BTreeSet;
use std::sync::Arc;

#[derive(Debug, thiserror::Error)]
#[error("the store holds no object there")]
pub struct NoObjects;

/// Opens the store of a source. If its URL is named like a file, that is the folder around it, with the name of the file.
pub fn locate(url: &str) -> anyhow::Result<(Base, Option<String>)> {
    let is_file = |(folder, file): &(&str, &str)| {
        let is_image = || {
            let name = percent_encoding::percent_decode_str(file).decode_utf8_lossy();
            ends_in(file, &image_file::EXTENSIONS)
                && Base::open_existing(folder)
                    .is_ok_and(|base| base.head(&name).is_ok_and(|bytes| bytes > Some(0)))
        };
        !folder.ends_with('/') && (ends_in(file, &super::CONTAINERS) || is_image())
    };
    let file = url.rsplit_once('/').filter(is_file);
    let base = Base::open_existing(file.map_or(url, |(folder, _)| folder))?;
    let name = file.map(|(_, file)| {
        percent_encoding::percent_decode_str(file)
            .decode_utf8_lossy()
            .into()
    });
    Ok((base, name))
}

/// The folder, with its slash, that this key shows to be a base.
pub fn base_of(key: &str) -> Option<&str> {
    let (base, rest) = key.split_once(CONTENT)?;
    (base.ends_with('/') && rest.trim_start_matches('/').parse::<Digest>().is_ok()).then_some(base)
}

fn entry(store: &Arc<Store>, name: String, key: String, version: &ObjectVersion) -> Entry {
    let blob = Blob {
        place: Place::Object(store.clone(), key),
        bytes: version.length,
    };
    Entry::new(name, blob, stamp::of_tag(version.tag.as_deref()).into())
}

pub(super) fn list(url: &str, empty: Scan) -> anyhow::Result<Scan> {
    let (base, file) = locate(url)?;
    let name = file.clone().unwrap_or_default();
    let objects = match file
        .as_ref()
        .map(|file| base.version(file))
        .transpose()?
        .flatten()
    {
        Some(version) if version.length > 0 => vec![(name, version)],
        // Spark and Dask write folders that are named like files.
        _ => base.list_versions(&name)?,
    };
    ensure!(!objects.is_empty(), NoObjects);
    let store = Store::new(base);
    let mut scan = Scan {
        is_file: file.is_some() && objects.len() == 1,
        store: Some(store.clone()),
        ..empty
    };
    let bases = BTreeSet::from_iter(
        objects
            .iter()
            .filter_map(|(key, _)| base_of(key).map(String::from)),
    );
    bases
        .iter()
        .for_each(|base| scan.pass_over_base(imgcalc_program::printable(base)));
    // Consoles make an empty object for each folder.
    let folders = BTreeSet::from_iter(
        objects
            .iter()
            .filter_map(|(key, _)| Some(key.rsplit_once('/')?.0.to_string())),
    );
    for (key, version) in objects {
        let is_in_base = bases.iter().any(|base| key.starts_with(base));
        let is_hidden = key.split('/').any(is_clutter);
        if is_in_base || key.is_empty() || folders.contains(&key) {
            continue;
        }
        let name = scan.name_of(key.as_bytes());
        let entry = entry(&store, name, key, &version);
        if is_hidden {
            scan.hide(entry);
        } else {
            scan.add(entry)?;
        }
    }
    Ok(scan)
}
