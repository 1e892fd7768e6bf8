//! Tests of the whole system. Those in a module named `extended` need root or user namespaces, a cluster or a
//! browser; `make test` leaves them to `make test-all`.

mod bad_input;
mod budget;
mod c;
mod confirm;
mod convert;
mod design;
mod detection;
mod documents;
mod engine;
mod examples;
mod extended;
mod figures;
mod group;
mod hub_nets;
mod kills;
mod main_job;
mod migrate;
mod models;
mod net_search;
mod object_store;
mod odd_images;
mod operations;
mod photos;
mod python;
mod reach;
mod refine;
mod releases;
mod search;
mod serve;
mod shape;
mod space;
mod steps;
mod wheel;
mod whole_columns;
mod workers;
