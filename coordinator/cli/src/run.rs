//! The work that several commands share, with its options: the local coordinator, its workers, imports and deletions.

pub(crate) mod amendment;
pub(crate) mod build;
pub(crate) mod credentials;
pub(crate) mod gpus;
pub(crate) mod import;
pub(crate) mod job;
pub(crate) mod local;
pub(crate) mod members;
pub(crate) mod model;
pub(crate) mod named;
pub(crate) mod named_format;
pub(crate) mod names;
pub(crate) mod pools;
pub(crate) mod privacy;
pub(crate) mod protect;
pub(crate) mod scaling;
pub(crate) mod shrink;
pub(crate) mod source;
pub(crate) mod space;
pub(crate) mod weights;
pub(crate) mod worker_program;
