//! Lists and reads the files of a source: folders, object stores, archives, Parquet and IDX files.

pub mod blob;
pub mod budget;
pub(crate) mod cells;
pub mod classes;
pub mod containers;
pub mod idx;
pub(crate) mod loaded;
pub mod names;
pub mod note;
pub mod options;
pub mod scan;
pub mod source;
pub(crate) mod spellings;
pub(crate) mod split;
pub mod text;
pub(crate) mod unread;
