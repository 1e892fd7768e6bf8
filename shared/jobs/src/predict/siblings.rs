//! A new table starts with the kept answers of a table beside it, so that another format or threshold runs no model.
//!
//! The command chooses that table, and a worker copies. Afterwards, either table can be deleted without harm to the other.

use super::features::FEATURES;
use super::files::Files;
use super::history::History;
use super::place::HIDDEN;
use super::released::ReleasedTable;
use super::row_file::{self, ANSWERS};
use super::source::Source;
use super::{Place, Request, stored};
use crate::pass;
use anyhow::{Context, ensure};
use imgcalc_data::Base;
use imgcalc_data::sources::source::readers;
use imgcalc_shared::location::Location;
use imgcalc_store::base::reach;
use rayon::prelude::*;
use std::collections::{BTreeSet, HashSet};
use std::os::unix::fs::MetadataExt;

/// The key of the URL of the chosen table's base. It is not in the request, which must be the same for a second command.
const CHOICE: &str = "sibling";
/// The folders of the objects that rounds refer to.
const LEARNED: [&str; 3] = ["lessons", "students", "tasks"];
/// How often a folder is listed while a run of the other table compacts its files.
const LISTINGS_MAX: usize = 3;

/// Chooses the table whose answers a new table takes over, and returns the URL of its base. That is one with the same model and the same
/// name before its extension. Without `--faster` and columns, it may also be any one with the same model and source.
pub fn choose_sibling(base: &Base, request: &Request) -> anyhow::Result<Option<String>> {
    if History::load(base)?.is_some() {
        return Ok(None);
    }
    let is_new = row_file::list(base)?.is_empty() && ReleasedTable::open(base)?.is_none();
    if !is_new {
        return stored::load(base, CHOICE);
    }
    let place = Place::of(&request.out)?;
    let Some((folder, name)) = folder_and_name(place.location()) else {
        return Ok(None);
    };
    let stem = if place.name.is_empty() {
        &name
    } else {
        without_extension(&name)
    };
    // Whoever may write a table need not be allowed to list its folder.
    let mut candidates = Vec::from_iter(hidden_folders(&folder, stem).unwrap_or_default());
    candidates.sort_by_key(|hidden| stem_of(hidden) != Some(stem));
    let takes_any = request.limits.is_none() && request.columns.is_none();
    for hidden in candidates {
        let has_same_stem = stem_of(&hidden) == Some(stem);
        let url = joined(&folder, &hidden).to_string();
        if (has_same_stem || takes_any) && suits(&url, base, request, has_same_stem).unwrap_or(false) {
            base.put(CHOICE, pass::seal(&url))?;
            return Ok(Some(url));
        }
    }
    Ok(None)
}

/// Takes over the features that the tables beside this one have of the same source, whatever their models.
pub fn adopt_features(base: &Base, request: &Request) -> anyhow::Result<()> {
    let Some((folder, name)) = folder_and_name(Place::of(&request.out)?.location()) else {
        return Ok(());
    };
    for hidden in hidden_folders(&folder, &name).unwrap_or_default() {
        let adopt = || {
            let sibling = Base::open_existing(&joined(&folder, &hidden).to_string())?;
            let is_related = sibling.url() != base.url()
                && has_same_owner(&sibling, base)
                && History::load(&sibling)?.is_some_and(|history| history.source == request.source);
            if is_related {
                copy_folder(&sibling, base, FEATURES)?;
            }
            anyhow::Ok(())
        };
        // They are computed again.
        let _ = adopt();
    }
    Ok(())
}

/// In a shared folder, anybody could leave made-up answers.
fn has_same_owner(one: &Base, other: &Base) -> bool {
    let owner = |base: &Base| Some(base.folder()?.metadata().ok()?.uid());
    owner(one) == owner(other)
}

fn suits(url: &str, base: &Base, request: &Request, has_same_stem: bool) -> anyhow::Result<bool> {
    let sibling = Base::open_existing(url)?;
    if !has_same_owner(&sibling, base) {
        return Ok(false);
    }
    let is_related = |source: Option<&str>| has_same_stem || source == Some(request.source.as_str());
    if let Some(history) = History::load(&sibling)? {
        return Ok(history.identity == request.identity && is_related(Some(&history.source)));
    }
    let table = ReleasedTable::open(&sibling)?.filter(|table| is_related(table.source()));
    table.map_or(Ok(false), |table| table.has_model_of(request))
}

/// The paths below a folder at which its tables may have their bases. Of a store's tables that are folders, only `stem` is found.
fn hidden_folders(folder: &Location, stem: &str) -> anyhow::Result<BTreeSet<String>> {
    let mut found = BTreeSet::from([format!("{stem}/{HIDDEN}")]);
    if let Location::Local(path) = folder {
        for entry in std::fs::read_dir(path)?.flatten() {
            let Ok(name) = entry.file_name().into_string() else {
                continue;
            };
            if stem_of(&name).is_some() {
                found.insert(name);
            } else if entry.file_type().is_ok_and(|kind| kind.is_dir()) && entry.path().join(HIDDEN).is_dir()
            {
                found.insert(format!("{name}/{HIDDEN}"));
            }
        }
        return Ok(found);
    }
    let store = Base::open_existing(&folder.to_string())?;
    found.extend(
        store
            .list_hidden_folders()?
            .into_iter()
            .filter(|name| stem_of(name).is_some()),
    );
    Ok(found)
}

/// `answers` for `.answers.csv.imgcalc` and for `answers/.imgcalc`; `None` if this is no table's hidden folder.
fn stem_of(hidden: &str) -> Option<&str> {
    let table = hidden.strip_suffix(HIDDEN)?;
    table
        .strip_suffix('/')
        .or(table.strip_prefix('.').map(without_extension))
}

fn without_extension(name: &str) -> &str {
    name.rsplit_once('.').map_or(name, |(stem, _)| stem)
}

fn folder_and_name(table: &Location) -> Option<(Location, String)> {
    match table.clone() {
        Location::Local(path) => Some((
            Location::Local(path.parent()?.into()),
            path.file_name()?.to_str()?.into(),
        )),
        Location::Store { cloud, place, prefix } => {
            let (folder, name) = prefix.rsplit_once('/').unwrap_or(("", &prefix));
            Some((
                Location::Store {
                    cloud,
                    place,
                    prefix: folder.into(),
                },
                name.into(),
            ))
        }
        Location::Memory => None,
    }
}

fn joined(folder: &Location, below: &str) -> Location {
    match folder.clone() {
        Location::Local(path) => Location::Local(path.join(below)),
        Location::Store { cloud, place, prefix } => {
            let prefix = format!("{prefix}/{below}").trim_start_matches('/').into();
            Location::Store { cloud, place, prefix }
        }
        Location::Memory => Location::Memory,
    }
}

/// Takes over the table that [`choose_sibling`] has chosen, and returns the bytes of its answers. If that table cannot be read, this one
/// goes on without it.
pub(super) fn adopt(base: &Base, request: &Request) -> anyhow::Result<u64> {
    let Some(url) = stored::load::<String>(base, CHOICE)? else {
        return Ok(0);
    };
    match copy_table(&url, base, request) {
        // The other table's `--white` is not this one's. The brightest image gives the white again.
        Ok(history) => History {
            white: None,
            is_white_fixed: false,
            ..history
        }
        .save(base)?,
        Err(error) => tracing::warn!("the answers in {url} are not taken over: {error:#}"),
    }
    base.delete(CHOICE)?;
    Ok(row_file::list(base)?.iter().map(|(_, bytes)| bytes).sum())
}

fn copy_table(url: &str, base: &Base, request: &Request) -> anyhow::Result<History> {
    let sibling = Base::open_existing(url)?;
    let history = if let Some(history) = History::load(&sibling)? {
        ensure!(history.identity == request.identity, "they are of another model");
        copy_folder(&sibling, base, ANSWERS)?;
        history
    } else {
        let table = ReleasedTable::open(&sibling)?.context("they have been deleted")?;
        ensure!(table.has_model_of(request)?, "they are of another model");
        let place = Place::of(&request.out)?;
        let source = Source::open(&request.source, &place)?;
        table.migrate_to(
            base,
            request,
            &place,
            &Files::new(source.root.clone(), source.is_file, Vec::new()),
        )?
    };
    LEARNED
        .iter()
        .try_for_each(|folder| copy_folder(&sibling, base, folder))?;
    Ok(history)
}

/// Copies the objects that `to` lacks.
fn copy_folder(from: &Base, to: &Base, folder: &str) -> anyhow::Result<()> {
    let threads = readers(to.folder().is_none())?;
    // False if the object has gone since it was listed.
    let copy = |(key, _): &(String, u64)| -> anyhow::Result<bool> {
        if link(from, to, key).is_none() {
            let Some(bytes) = stored::unless_damaged(from.get(key).map_err(Into::into))? else {
                return Ok(false);
            };
            to.put(key, bytes)?;
        }
        Ok(true)
    };
    for _ in 0..LISTINGS_MAX {
        let present = HashSet::<(String, u64)>::from_iter(to.list(folder)?);
        let mut missing = from.list(folder)?;
        missing.retain(|object| !present.contains(object));
        if threads.install(|| {
            missing
                .par_iter()
                .map(copy)
                .try_reduce(|| true, |first, second| Ok(first && second))
        })? {
            break;
        }
    }
    Ok(())
}

/// Makes a hard link if it can. That is safe, because a base replaces its files and never writes into one.
fn link(from: &Base, to: &Base, key: &str) -> Option<()> {
    let (folder, name) = key.rsplit_once('/').filter(|_| !from.is_linked(key))?;
    let source = reach::folder(&from.folder()?.join(folder)).ok()?;
    let target = reach::make_folder(&to.folder()?.join(folder)).ok()?;
    std::fs::hard_link(source.path.join(name), target.path.join(name)).ok()
}
