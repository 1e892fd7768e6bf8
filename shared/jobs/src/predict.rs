//! Gives each image of a source one row in a table. An answer belongs to an image's content, and the table is a view of the answers.
//!
//! ```text
//! source ─▶ sections ─▶ images without a valid row ─▶ units ─▶ kept answer, or net ─▶ row files ─▶ table
//!                                  ▲                                                     │
//!                                  └─────────────────────────────────────────────────────┘
//! ```
//!
//! A [`Run`] does the steps that a planner asks for, on any number of machines. Nothing here runs a net or chooses a round, and no
//! step holds more names than those of a few sections. In the table's base:
//!
//! ```text
//! answers/   the rows, in Parquet files
//! history    the rounds with their proofs, and the white of 16-bit images
//! catalog    what the last finished run knew about each section
//! latest     the request and the number of the latest run, for the report
//! features/  what a frozen net has seen in the images
//! runs/      what the steps of a run pass on to each other
//! ```

mod answer;
mod catalog;
mod check;
mod coco;
mod collect;
mod columns;
mod doubts;
mod draw;
mod files;
mod history;
mod identity;
mod index;
mod known_nets;
mod listing;
mod lock;
mod overview;
mod partial;
mod place;
mod plain_items;
mod pool;
mod publish;
mod records;
mod released;
mod request;
mod round;
mod rules;
mod run;
mod section;
mod selection;
mod shard;
mod siblings;
mod source;
mod stamper;
mod stored;
#[cfg(test)]
mod tests;
mod white;
mod write;

use imgcalc_table::{cells, corrections, features, parquet, row, row_file, text_formats, view};

pub use answer::{Fetch, Lane, Loaded, Reply, RoundFacts, Watcher};
pub use catalog::{LeftOut, PassedOver};
pub use cells::{Cells, Extras, FULL_MASKS};
pub use coco::CocoLabels;
pub use corrections::Correction;
pub use features::{Features, store_frozen_net};
pub use identity::identity_of_package;
pub use imgcalc_data::labels::run_lengths::stretched_mask;
pub use known_nets::{KnownNets, store_package};
pub use lock::TableLock;
pub use overview::{Example, Group, Overview, Thumbnail};
pub use place::Place;
pub use pool::{Pool, PoolImage};
pub use publish::TableSummary;
pub use released::{Earlier, keep_released_facts, released_identity};
pub use request::{Nets, Request};
pub use run::Run;
pub use selection::{NONE_CHOSEN, Selection, StoredSelection};
pub use siblings::{adopt_features, choose_sibling};
pub use source::{Listed, NameRange, Source, image_paths};
pub use view::{Dissent, Finding, KeptAnswer, KeptObject, View};
pub use write::Counts;
