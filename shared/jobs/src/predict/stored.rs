//! Bookkeeping in a table's base. All of it can be made again, so damage counts as absence.

use super::plain_items::{self, Entry};
use crate::pass;
use imgcalc_data::Base;
use imgcalc_shared::digest::Digest;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub(super) use super::row_file::unless_damaged;

/// A shorter list is not worth a request.
const INLINE_MAX: usize = 4;

/// A list that others refer to.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum StoredList<T> {
    Inline(Vec<T>),
    Key(String),
}

impl<T: Entry + Clone + Serialize + DeserializeOwned> StoredList<T> {
    /// Stores a long list in this folder of the base.
    pub(super) fn new(base: &Base, folder: &str, list: Vec<T>) -> anyhow::Result<StoredList<T>> {
        if list.len() <= INLINE_MAX && serde_json::to_vec(&list)?.len() < 1 << 10 {
            return Ok(StoredList::Inline(list));
        }
        let bytes = plain_items::pack(&list).map_or_else(|| pass::pack(&list), Ok)?;
        let key = format!("{folder}/list-{}", Digest::of(&bytes));
        Ok(StoredList::Key(base.put(&key, bytes)?.key))
    }

    pub(super) fn key(&self) -> Option<&str> {
        match self {
            StoredList::Inline(_) => None,
            StoredList::Key(key) => Some(key),
        }
    }

    pub(super) fn read(&self, base: &Base) -> anyhow::Result<Vec<T>> {
        match self {
            StoredList::Inline(list) => Ok(list.clone()),
            StoredList::Key(key) => {
                let bytes = base.get(key)?;
                plain_items::unpack(&bytes).map_or_else(|| pass::open(base, key, &bytes), Ok)
            }
        }
    }
}

pub(super) fn load<T: DeserializeOwned>(base: &Base, key: &str) -> anyhow::Result<Option<T>> {
    unless_damaged(pass::read(base, key))
}
