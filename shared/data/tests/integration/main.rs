//! The integration tests of this crate. They are one program, because each program is linked separately.

mod base_cache;
mod base_clouds;
mod base_conformance;
mod base_credentials;
mod base_faults;
mod base_oddities;
mod base_refusals;
mod base_support;
mod corpus;
mod data_accents;
mod data_bad_images;
mod data_boxes;
mod data_budget;
mod data_columns;
mod data_containers;
mod data_folders;
mod data_idx;
mod data_import;
mod data_joined;
mod data_kept_splits;
mod data_loader;
mod data_meaning;
mod data_near_duplicates;
mod data_published;
mod data_support;
mod data_tables;
