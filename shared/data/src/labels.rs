//! Works out each image's class, split and objects from folders, tables and COCO files, which gives a list of samples.

pub mod class_names;
mod coco;
pub mod coco_ids;
mod doubts;
mod groups;
mod index;
mod layout;
pub mod masks;
mod numbering;
mod open;
pub mod prompts;
pub mod run_lengths;
mod samples;
pub mod table;
mod unlabelled;
mod weigh;

pub use coco::moved;
pub use open::{open_scan, open_shard, open_source};
pub use table::{Form, FormRow};
