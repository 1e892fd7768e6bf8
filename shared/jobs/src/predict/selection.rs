//! The files of a source that `--files`, `--exclude` and `--limit` choose. The others are treated as if they had left the source, so their
//! answers are kept.

mod list;
mod sample;

use super::Place;
use super::source::{Listed, Source};
use crate::pass;
use anyhow::anyhow;
use glob::{MatchOptions, Pattern};
use imgcalc_data::Base;
use imgcalc_program::printable;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::model::composed;
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::path::Path;

pub const NONE_CHOSEN: &str = "--files and --exclude leave no image of the source; their paths start at the source, such as north/1.jpg";
/// As in a shell, `*` does not match a slash.
const MATCHING: MatchOptions = MatchOptions {
    case_sensitive: true,
    require_literal_separator: true,
    require_literal_leading_dot: false,
};

/// The default chooses all files.
#[derive(Default)]
pub struct Selection {
    /// Files, folders, archives and their members, sorted, in Unicode's composed form. `None` stands for the whole source.
    paths: Option<Vec<String>>,
    /// One that starts with a slash matches whole paths, and any other the name of a file or folder.
    excluded: Vec<Pattern>,
}

/// A [`Selection`] in a request.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoredSelection {
    paths: Option<ObjectRef>,
    excluded: Vec<String>,
}

/// The folders above a path, and the path itself.
fn ancestors(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/')
        .map(|(slash, _)| &path[..slash])
        .chain([path])
}

impl Selection {
    /// `typed_source` is the source as the user has written it.
    pub fn new(
        source: &Source,
        typed_source: &str,
        list: Option<&Path>,
        excluded: &[String],
    ) -> anyhow::Result<Selection> {
        let roots = list::Roots::of(source, typed_source);
        let pattern = |text: &String| {
            let path = roots
                .below(text.trim_end_matches('/'))
                .filter(|path| !path.is_empty());
            let path =
                path.ok_or_else(|| anyhow!("--exclude {} is not below the source", Place::shown(text)))?;
            let is_anchored = text.trim_end_matches('/').contains('/');
            // A folder may be called `photos [old]`.
            let path = if roots.has(&path) {
                Pattern::escape(&path)
            } else {
                path
            };
            Pattern::new(&format!(
                "{}{}",
                if is_anchored { "/" } else { "" },
                composed(&path)
            ))
            .map_err(|why| anyhow!("--exclude {}: {}", printable(text), why.msg))
        };
        Ok(Selection {
            paths: list.map(|file| list::read(file, &roots)).transpose()?,
            excluded: excluded.iter().map(pattern).collect::<anyhow::Result<_>>()?,
        })
    }

    /// `None` if it chooses all files.
    pub fn store(&self, base: &Base) -> anyhow::Result<Option<StoredSelection>> {
        let store = |paths: &Vec<String>| anyhow::Ok(base.put_content("selections", pass::pack(paths)?)?);
        let stored = StoredSelection {
            paths: self.paths.as_ref().map(store).transpose()?,
            excluded: self.excluded.iter().map(Pattern::to_string).collect(),
        };
        Ok((stored.paths.is_some() || !stored.excluded.is_empty()).then_some(stored))
    }

    /// Whether a file of a listing gets a row, or holds any that do. The members of a source that is one archive are named without it.
    pub fn takes(&self, listed: &Listed, source: &Source) -> bool {
        match listed {
            Listed::Shard(_) if source.is_file => true,
            Listed::Shard(shard) => {
                self.has(&shard.name)
                    || !self.excludes(&shard.name) && !self.paths_in(&listed.key()).is_empty()
            }
            Listed::Bin(_) => true,
            Listed::Image(_) | Listed::Unusable(_) | Listed::Other(_) => self.has(&listed.key()),
        }
    }

    /// Whether the file with this name is chosen.
    pub(super) fn has(&self, name: &str) -> bool {
        (self.paths.is_none() || self.paths_to(name).next().is_some()) && !self.excludes(name)
    }

    fn excludes(&self, name: &str) -> bool {
        self.patterns_for(name).next().is_some()
    }

    /// The positions of the patterns that exclude this file.
    pub(super) fn patterns_for(&self, name: &str) -> impl Iterator<Item = usize> {
        let path = if self.excluded.is_empty() {
            String::new()
        } else {
            format!("/{}", composed(name))
        };
        (0..self.excluded.len()).filter(move |&position| {
            let pattern = &self.excluded[position];
            let matches = |text: &str| text == pattern.as_str() || pattern.matches_with(text, MATCHING);
            if pattern.as_str().starts_with('/') {
                ancestors(&path).skip(1).any(matches)
            } else {
                path.split('/').skip(1).any(matches)
            }
        })
    }

    pub(super) fn patterns(&self) -> &[Pattern] {
        &self.excluded
    }

    pub(super) fn paths(&self) -> &[String] {
        self.paths.as_deref().unwrap_or_default()
    }

    /// The positions of the paths that name this file, or a folder above it.
    pub(super) fn paths_to(&self, name: &str) -> impl Iterator<Item = usize> + use<> {
        let paths = self.paths();
        let name = composed(if paths.is_empty() { "" } else { name });
        let position = |path: &str| paths.binary_search_by(|known| known.as_str().cmp(path)).ok();
        Vec::from_iter(ancestors(&name).filter_map(position)).into_iter()
    }

    /// The positions of the paths that start with this folder and its slash.
    pub(super) fn paths_in(&self, folder: &str) -> Range<usize> {
        let folder = composed(folder);
        let start = self.paths().partition_point(|path| **path < *folder);
        start..start + self.paths()[start..].partition_point(|path| path.starts_with(&*folder))
    }
}

impl StoredSelection {
    pub(super) fn digest(&self) -> Digest {
        Digest::of_value(self)
    }

    pub(super) fn load(&self, base: &Base) -> anyhow::Result<Selection> {
        let load = |object: &ObjectRef| pass::open(base, &object.key, &base.get_verified(object)?);
        Ok(Selection {
            paths: self.paths.as_ref().map(load).transpose()?,
            excluded: self
                .excluded
                .iter()
                .map(|text| Pattern::new(text))
                .collect::<Result<_, _>>()?,
        })
    }
}
