//! Works out each image's class, split and objects from folders, tables and COCO files, which gives a list of samples.

mod coco;
mod doubts;
mod index;
mod layout;
mod numbering;
mod open;
mod samples;
mod table;
mod unlabelled;
mod weigh;

pub(crate) use open::{open_shard, open_source};
