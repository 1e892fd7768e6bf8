//! The engine: trains and runs nets on integer images. It is the only crate that uses libtorch.
//!
//! It knows nothing about tasks, files or other machines: it takes values as slices and returns weights and
//! checkpoints as bytes. Invalid input causes an [`EngineError`] that says what is wrong, never a panic.

mod augment;
mod container;
mod data;
mod detector;
mod device;
mod embed;
mod error;
mod evaluate;
mod head;
mod measure;
mod mirrors;
mod native;
mod net;
mod optimizer;
mod package;
pub mod research;
mod schedule;
mod shared_net;
mod steps;
mod stream;
mod team;
mod train;
mod transfer;
mod weights;

pub use augment::augment_times;
pub use data::{Blocks, Feed, Feeds, Mix, Planes, Stream, Targets};
pub use device::{
    DeviceMemory, device_memory, device_name, fingerprint, free_unused_memory, gpu_bus, gpus, load_cuda,
    set_threads, try_gpu,
};
pub use embed::embed;
pub use error::EngineError;
pub use evaluate::{Predictor, predict};
pub use head::{Examples, FrozenNet, Linear, Rows, features};
pub use measure::{Clock, Execution, execute_times, pixel_transfer_times, transfer_times};
pub use native::exit;
pub use net::{Definition, ScriptCheck, parameters};
pub use shared_net::{Judged, SharedNet, TableLearner};
pub use steps::step_times;
pub use stream::{OwnStream, finish_stream};
pub use team::Team;
pub use train::{
    Course, Init, Observer, Position, Trained, Wish, fit_head, fit_head_to_labels, test_mirrors, train,
};
pub use transfer::Window;
pub use weights::{Selected, as_safetensors, representation_of, select_weights, weights_file_of};
