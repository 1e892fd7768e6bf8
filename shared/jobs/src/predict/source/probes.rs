//! Finds keys at which to divide a large source in a store, without listing it.
//!
//! The keys form a tree by their letters, whether or not those are slashes. A request for the first key after a branch finds the next
//! branch. The tree is explored level by level, and only where a branch has more than a page of keys.

use super::store::Prefix;
use super::{BRANCHES_ENOUGH, RANGES_MAX};
use imgcalc_data::sources::source::readers;
use imgcalc_shared::task::Failure;
use rayon::prelude::*;

/// Number of forks on the way to a key after which the search ends.
const LEVELS_MAX: usize = 16;

/// The keys that start with `stem`, from `first` on.
struct Branch {
    stem: String,
    first: String,
}

/// Keys of objects, in any order.
pub(super) fn cuts(source: &Prefix, after: &str) -> anyhow::Result<Vec<String>> {
    let threads = readers(true)?;
    let mut cuts = Vec::new();
    let mut level = vec![Branch {
        stem: String::new(),
        first: after.into(),
    }];
    for _ in 0..LEVELS_MAX {
        let forks: Result<Vec<_>, Failure> =
            threads.install(|| level.par_iter().map(|branch| fork(source, branch)).collect());
        level = forks?
            .into_iter()
            .flat_map(|branches| {
                cuts.extend(branches.first().map(|branch| branch.first.clone()));
                branches
            })
            .collect();
        if level.len() >= BRANCHES_ENOUGH {
            break;
        }
    }
    cuts.extend(level.into_iter().map(|branch| branch.first));
    Ok(cuts)
}

/// The branches into which the keys of a branch part after its first page; none if it ends there.
fn fork(source: &Prefix, branch: &Branch) -> Result<Vec<Branch>, Failure> {
    let mut page = source.page(Some(&branch.first), None)?;
    let is_inside = |key: &String| *key > branch.first && key.starts_with(&branch.stem);
    let Some((first, _)) = page
        .objects
        .pop()
        .filter(|(key, _)| page.next.is_some() && is_inside(key))
    else {
        return Ok(Vec::new());
    };
    // Also `None` if the store ignores where a listing should start.
    let key_after = |stem: &str| -> Result<Option<String>, Failure> {
        let end = format!("{stem}{}", char::MAX);
        let mut keys = source
            .page(Some(&end), Some(2))?
            .objects
            .into_iter()
            .map(|(key, _)| key);
        Ok(keys.find(|key| *key > end).filter(is_inside))
    };
    let stem_of = |key: &str, letters: usize| String::from_iter(key.chars().take(letters));
    // Bisects for the length of the shortest stem that not all keys share.
    let mut shared = branch.stem.chars().count();
    let mut letters = first.chars().count();
    while shared + 1 < letters {
        let middle = shared.midpoint(letters);
        if key_after(&stem_of(&first, middle))?.is_some() {
            letters = middle;
        } else {
            shared = middle;
        }
    }
    let mut branches = Vec::new();
    let mut next = Some(first);
    while let Some(first) = next.filter(|_| branches.len() < RANGES_MAX) {
        let stem = stem_of(&first, letters);
        next = key_after(&stem)?;
        branches.push(Branch { stem, first });
    }
    Ok(branches)
}
