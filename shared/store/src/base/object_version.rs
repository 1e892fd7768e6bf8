//! Distinguishes successive versions of the object under one key.

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ObjectVersion {
    pub length: u64,
    /// The store's entity tag (ETag) for this content, if it has one.
    pub tag: Option<String>,
}
