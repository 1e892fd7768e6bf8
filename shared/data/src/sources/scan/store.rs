//! Lists a prefix or a single file in an object store.

use super::{Entry, Scan, is_clutter, stamp};
use crate::Base;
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
pub(crate) struct NoObjects;

pub(super) fn list(url: &str, empty: Scan) -> anyhow::Result<Scan> {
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
    let name = percent_encoding::percent_decode_str(file.map_or("", |(_, file)| file)).decode_utf8_lossy();
    let objects = match file.map(|_| base.version(&name)).transpose()?.flatten() {
        Some(version) if version.length > 0 => vec![(name.into_owned(), version)],
        // Spark and Dask write folders that are named like files.
        _ => base.list_versions(&name)?,
    };
    ensure!(!objects.is_empty(), NoObjects);
    let store = Arc::new(Store {
        base,
        outage: Default::default(),
    });
    let mut scan = Scan {
        is_file: file.is_some() && objects.len() == 1,
        store: Some(store.clone()),
        ..empty
    };
    let bases = objects
        .iter()
        .filter_map(|(key, _)| key.split_once(CONTENT))
        .filter(|(_, rest)| rest.trim_start_matches('/').parse::<Digest>().is_ok())
        .map(|(base, _)| base.to_string());
    let bases = BTreeSet::from_iter(bases.filter(|base| base.ends_with('/')));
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
        let blob = Blob {
            place: Place::Object(store.clone(), key),
            bytes: version.length,
        };
        let entry = Entry::new(name, blob, stamp::of_tag(version.tag.as_deref()).into());
        if is_hidden {
            scan.hide(entry);
        } else {
            scan.add(entry)?;
        }
    }
    Ok(scan)
}
