//! Lists and reads the files of a source: folders, object stores, archives, Parquet and IDX files.

pub(crate) mod blob;
pub(crate) mod budget;
pub(crate) mod cells;
pub(crate) mod classes;
pub(crate) mod containers;
pub(crate) mod idx;
pub(crate) mod loaded;
pub(crate) mod names;
pub(crate) mod note;
pub(crate) mod options;
pub(crate) mod scan;
pub(crate) mod source;
pub(crate) mod spellings;
pub(crate) mod split;
pub(crate) mod text;
pub(crate) mod unread;
