//! From images to answers, without a server, a store or libtorch.

pub mod audit;
pub mod loss;
pub mod model;
pub mod net;
pub mod planes;
pub mod prediction;
pub mod runtime;
